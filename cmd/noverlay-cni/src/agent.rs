//! The connection to the node-agent.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use cni_protocol::{Answer, Code, Failure, MAX_MESSAGE, Reply, Request, encode};

/// One connection, for one CNI call.
pub(crate) struct Agent {
    stream: BufReader<UnixStream>,
    timeout: Duration,
    /// That of the last reply.
    pub(crate) overhead: u32,
}

impl Agent {
    /// Connects. Each reply may take up to `timeout`.
    pub(crate) fn connect(socket: &Path, timeout: Duration) -> Result<Self, Failure> {
        let connect = || {
            let stream = UnixStream::connect(socket)?;
            stream.set_read_timeout(Some(timeout))?;
            stream.set_write_timeout(Some(timeout))?;
            io::Result::Ok(BufReader::new(stream))
        };
        let stream = connect().map_err(|error| {
            Failure::try_again(format!(
                "the node-agent is not ready: cannot connect to {}: {error}",
                socket.display()
            ))
        })?;
        Ok(Self {
            stream,
            timeout,
            overhead: 0,
        })
    }

    /// Sends a request and returns the reply, or the node-agent's error.
    pub(crate) fn ask(&mut self, request: &Request) -> Result<Reply, Failure> {
        let line = self.exchange(request).map_err(|error| {
            Failure::try_again(if error.kind() == ErrorKind::WouldBlock {
                format!("the node-agent did not answer within {:?}", self.timeout)
            } else {
                format!("lost the connection to the node-agent: {error}")
            })
        })?;
        match serde_json::from_slice(&line) {
            Ok(Answer {
                reply: Reply::Failed(failure),
                ..
            }) => Err(failure),
            Ok(Answer {
                reply, overhead, ..
            }) => {
                self.overhead = overhead;
                Ok(reply)
            }
            Err(error) => {
                let message = format!("cannot decode the node-agent's reply: {error}");
                Err(Failure::new(Code::DECODING, message))
            }
        }
    }

    /// Sends a request whose reply has no content.
    pub(crate) fn request(&mut self, request: &Request) -> Result<(), Failure> {
        let reply = self.ask(request)?;
        if reply == Reply::Done {
            Ok(())
        } else {
            Err(unexpected(&reply))
        }
    }

    fn exchange(&mut self, request: &Request) -> io::Result<Vec<u8>> {
        // The node-agent may have sent an error and closed the connection, so read even if the write fails.
        let sent = self.stream.get_mut().write_all(&encode(request)?);
        let mut line = Vec::new();
        let mut limited = self.stream.by_ref().take(MAX_MESSAGE);
        limited.read_until(b'\n', &mut line)?;
        if line.ends_with(b"\n") {
            return Ok(line);
        }
        sent?;
        Err(ErrorKind::UnexpectedEof.into())
    }
}

/// The error for a reply that does not match its request.
pub(crate) fn unexpected(reply: &Reply) -> Failure {
    let message = format!("unexpected reply from the node-agent: {reply:?}");
    Failure::new(Code::DECODING, message)
}
