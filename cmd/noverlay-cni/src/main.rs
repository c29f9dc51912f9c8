//! The CNI plugin. It creates a pod's veth pairs, and asks the node-agent for the addresses and the ports.
//!
//! It keeps no state. Standard output carries the result or the error, as JSON.

mod agent;
mod call;
mod check;
mod commands;
mod host_clients;
mod netlink;
mod offload;
mod output;
mod restorer;
mod veth;

use std::io::{Read, Write};
use std::process::ExitCode;

use cni_protocol::{Code, Failure, MAX_MESSAGE};

use crate::call::Call;

fn main() -> ExitCode {
    if std::env::args_os()
        .nth(1)
        .is_some_and(|word| word == restorer::COMMAND)
    {
        let result = restorer::run()
            .inspect_err(|error| eprintln!("noverlay-cni: cannot watch nftables: {error}"));
        return result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    if std::env::var_os("CNI_COMMAND").is_none() {
        eprintln!(
            "noverlay-cni {}: a CNI plugin for the container runtime to call\nCNI versions: {}",
            env!("CARGO_PKG_VERSION"),
            call::VERSIONS.join(", ")
        );
        return ExitCode::SUCCESS;
    }
    let mut input = Vec::new();
    let read = std::io::stdin().take(MAX_MESSAGE).read_to_end(&mut input);
    let outcome = read
        .map_err(|error| Failure::new(Code::IO, format!("cannot read standard input: {error}")))
        .and_then(|_| Call::parse(&|key| std::env::var(key).ok(), &input))
        .and_then(|call| commands::run(&call));
    let (output, status) = match outcome {
        Ok(output) => (output, ExitCode::SUCCESS),
        Err(failure) => {
            let error = output::error(&call::requested_version(&input), &failure);
            (Some(error), ExitCode::FAILURE)
        }
    };
    match output.map(|output| writeln!(std::io::stdout(), "{output}")) {
        Some(Err(_)) => ExitCode::FAILURE,
        Some(Ok(())) | None => status,
    }
}
