//! The CNI commands: the order of the plugin's own steps and its requests to the node-agent.

use std::time::Duration;

use cni_protocol::{Attachment, Code, Failure, PodArgs, Reply, Request, Sandbox};
use serde_json::Value;

use crate::agent::{Agent, unexpected};
use crate::call::{Call, Command};
use crate::veth::{self, Namespaces};
use crate::{check, host_clients, output, restorer};

/// Longer than the node-agent's own timeouts, whose errors name the cause, and shorter than the kubelet's two minutes.
const ADD_TIMEOUT: Duration = Duration::from_secs(115);
const TIMEOUT: Duration = Duration::from_secs(30);
/// `kubeadm reset` kills a DEL after two seconds, and then leaves the sandbox and its veth pair on the host.
const DEL_TIMEOUT: Duration = Duration::from_secs(1);
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a call, and returns what to print.
pub(crate) fn run(call: &Call) -> Result<Option<Value>, Failure> {
    match &call.command {
        Command::Version => return Ok(Some(output::versions(&call.version))),
        Command::Add {
            sandbox,
            netns,
            pod,
        } => {
            let attachment = add(call, sandbox, netns, pod)?;
            return Ok(Some(output::result(call, netns, &attachment)));
        }
        Command::Del(sandbox) => del(call, sandbox)?,
        Command::Check { sandbox, netns } => {
            let namespaces = Namespaces::open(netns)?;
            let sandbox = sandbox.clone();
            let mut agent = Agent::connect(&call.socket, TIMEOUT)?;
            let attachment = attachment(agent.ask(&Request::Check { sandbox })?)?;
            check::check(call, &namespaces, &attachment)?;
        }
        Command::Gc(valid) => gc(call, valid.clone())?,
        Command::Status => Agent::connect(&call.socket, STATUS_TIMEOUT)
            .and_then(|mut agent| agent.request(&Request::Status))
            .map_err(|failure| Failure::new(Code::NOT_AVAILABLE, failure.msg))?,
    }
    Ok(None)
}

fn add(call: &Call, sandbox: &Sandbox, netns: &str, pod: &PodArgs) -> Result<Attachment, Failure> {
    let namespaces = Namespaces::open(netns)?;
    let mut agent = Agent::connect(&call.socket, ADD_TIMEOUT)?;
    let attachment = attachment(agent.ask(&Request::Add {
        sandbox: sandbox.clone(),
        pod: pod.clone(),
    })?)?;
    if attachment.interfaces.len() > 1 {
        host_clients::mark().map_err(|error| {
            let message = format!(
                "a pod on a user-defined network needs the host's nft, which failed: {error}"
            );
            Failure::new(Code::IO, message)
        })?;
    }
    let connected = veth::create(&namespaces, &attachment, agent.overhead)
        .and_then(|()| agent.request(&Request::Connect));
    if connected.is_err() && !attachment.existing {
        // Closing the connection makes the node-agent roll back. The first error is the one to report.
        drop(veth::delete(sandbox));
    }
    // Running pods depend on the new rules even if this ADD failed. The userspace datapath does not see the marks.
    if !attachment.userspace
        && let Err(error) = restorer::start()
    {
        eprintln!(
            "noverlay-cni: cannot start the process that restores the nftables rules: {error}"
        );
    }
    connected.map(|()| attachment)
}

/// Succeeds without the node-agent's reply. The node-agent completes a request that it has received, and also removes the
/// ports of a sandbox that has no veth pair. The addresses stay reserved until then.
fn del(call: &Call, sandbox: &Sandbox) -> Result<(), Failure> {
    let request = Request::Del {
        sandbox: sandbox.clone(),
    };
    let removed = Agent::connect(&call.socket, DEL_TIMEOUT).and_then(|mut a| a.request(&request));
    if let Err(failure) = removed {
        eprintln!("noverlay-cni: the node-agent will remove the ports later: {failure}");
    }
    veth::delete(sandbox)
}

fn gc(call: &Call, valid: Vec<Sandbox>) -> Result<(), Failure> {
    let reply = Agent::connect(&call.socket, TIMEOUT)?.ask(&Request::Gc { valid })?;
    let Reply::Collected { removed } = reply else {
        return Err(unexpected(&reply));
    };
    // One failure does not stop the others.
    let results: Vec<_> = removed.iter().map(veth::delete).collect();
    results.into_iter().collect()
}

fn attachment(reply: Reply) -> Result<Attachment, Failure> {
    let Reply::Attachment(attachment) = reply else {
        return Err(unexpected(&reply));
    };
    Ok(attachment)
}
