//! The framing of OpenFlow 1.5, which ovn-controller needs on the integration bridge.

use std::io;
use std::path::Path;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

const VERSION: u8 = 6;
pub(crate) const HELLO: u8 = 0;
const ERROR: u8 = 1;
pub(crate) const EXPERIMENTER: u8 = 4;
const BARRIER_REQUEST: u8 = 20;
const BARRIER_REPLY: u8 = 21;

pub(crate) struct Message {
    pub(crate) kind: u8,
    pub(crate) body: Vec<u8>,
}

pub(crate) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Message> {
    let mut header = [0; 8];
    stream.read_exact(&mut header).await?;
    let [_, kind, high, low, ..] = header;
    let mut body = vec![0; usize::from(u16::from_be_bytes([high, low])).saturating_sub(8)];
    stream.read_exact(&mut body).await?;
    Ok(Message { kind, body })
}

/// Sends messages on a new connection, and returns whether all were processed before any error.
pub(crate) async fn send(socket: &Path, messages: &[u8]) -> io::Result<bool> {
    let mut stream = UnixStream::connect(socket).await?;
    let request = [
        &message(HELLO, &[]),
        messages,
        &message(BARRIER_REQUEST, &[]),
    ]
    .concat();
    stream.write_all(&request).await?;
    loop {
        let kind = read(&mut stream).await?.kind;
        if kind == BARRIER_REPLY || kind == ERROR {
            return Ok(kind == BARRIER_REPLY);
        }
    }
}

/// A message with transaction ID 0.
pub(crate) fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[VERSION, kind][..], &length(8 + body.len()), &[0; 4], body].concat()
}

pub(crate) fn length(bytes: usize) -> [u8; 2] {
    u16::try_from(bytes).unwrap_or(u16::MAX).to_be_bytes()
}
