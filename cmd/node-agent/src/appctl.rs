//! Sends commands to the control sockets of OVN's daemons, as ovn-appctl does.

use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

pub(crate) const SOUTHBOUND: &str = "ovnsb_db";

/// OVN's run directory, if the Northbound database is local.
pub(crate) fn run_directory(northbound_address: &str) -> Option<PathBuf> {
    let socket = Path::new(northbound_address.strip_prefix("unix:")?);
    socket.parent().map(Path::to_owned)
}

pub(crate) async fn connect(directory: &Path, daemon: &str) -> io::Result<UnixStream> {
    if daemon == SOUTHBOUND {
        return UnixStream::connect(directory.join(format!("{daemon}.ctl"))).await;
    }
    let pid = tokio::fs::read_to_string(directory.join(format!("{daemon}.pid"))).await?;
    let pid: u32 = pid.trim().parse().map_err(io::Error::other)?;
    UnixStream::connect(directory.join(format!("{daemon}.{pid}.ctl"))).await
}

/// Returns the command's output. It has no time limit.
pub(crate) async fn call(directory: &Path, daemon: &str, command: &str) -> io::Result<String> {
    let mut stream = connect(directory, daemon).await?;
    let request = json!({"id": 0, "method": command, "params": []});
    stream.write_all(request.to_string().as_bytes()).await?;
    let mut bytes = Vec::new();
    while stream.read_buf(&mut bytes).await? > 0 {
        if let Ok(reply) = serde_json::from_slice::<Value>(&bytes) {
            let result = reply
                .get("result")
                .and_then(Value::as_str)
                .map(str::to_owned);
            return result.ok_or_else(|| io::Error::other(reply.to_string()));
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}
