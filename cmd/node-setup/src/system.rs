//! Runs programs, replaces files and logs.
//! Invariant: an error names the command or file, and no reader sees a partly written file.

use std::fs::{File, Permissions};
use std::io::{ErrorKind, Write};
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::ifaddrs::getifaddrs;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Writes a line to the container's log.
pub(crate) fn log(message: &str) {
    // Unlike eprintln, this does not panic if the log is closed.
    drop(writeln!(std::io::stderr(), "node-setup: {message}"));
}

/// A command from words that are separated by white space.
pub(crate) fn command(line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words);
    command
}

/// Runs a command and returns its standard output.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let line = words
        .map(|word| word.to_string_lossy())
        .collect::<Vec<_>>()
        .join(" ");
    let result = command
        .output()
        .with_context(|| format!("cannot run `{line}`"))?;
    let message = String::from_utf8_lossy(&result.stderr);
    ensure!(
        result.status.success(),
        "`{line}` failed: {}",
        message.trim()
    );
    Ok(String::from_utf8_lossy(&result.stdout).into_owned())
}

/// Runtimes pass on either 1,024 open files, too few for a route reflector, or a billion, for each of which FRR allocates memory.
pub(crate) fn set_file_limit() -> Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, hard.min(65535), hard)
        .context("cannot set the limit of open files")
}

/// The host's addresses, each with the name of its interface.
pub(crate) fn addresses() -> Result<impl Iterator<Item = (String, IpAddr)>> {
    Ok(getifaddrs()?.filter_map(|entry| {
        let address = entry.address?;
        let ipv4 = address.as_sockaddr_in().map(|a| IpAddr::from(a.ip()));
        let ip = ipv4.or_else(|| address.as_sockaddr_in6().map(|a| a.ip().into()))?;
        Some((entry.interface_name, ip))
    }))
}

/// Reads a text file.
pub(crate) fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// `path` with a suffix appended to its file name.
pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Replaces a file atomically. Container runtimes ignore the temporary file because of its extension.
pub(crate) fn replace(path: &Path, content: &[u8], mode: u32) -> Result<()> {
    let temporary = with_suffix(path, ".tmp");
    let write = || {
        let mut file = File::create(&temporary)?;
        file.write_all(content)?;
        file.set_permissions(Permissions::from_mode(mode))?;
        file.sync_all()?;
        drop(file);
        std::fs::rename(&temporary, path)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.with_context(|| format!("cannot remove {}", path.display())),
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "this program has no async runtime"
)]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Repeats `attempt` until it succeeds. After `timeout`, returns its last error.
pub(crate) fn retry<T>(timeout: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let start = now();
    loop {
        match attempt() {
            Err(_) if start.elapsed() < timeout => std::thread::sleep(Duration::from_millis(20)),
            result => return result,
        }
    }
}
