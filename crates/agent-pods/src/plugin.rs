//! The messages on one connection from the CNI plugin.

use std::io;
use std::time::Duration;

use cni_protocol::{Answer, Attachment, Code, Failure, MAX_MESSAGE, Reply, Request, encode};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// How long the plugin may take to send a message.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The connection to one call of the plugin.
pub(crate) struct Plugin {
    stream: BufReader<UnixStream>,
    /// See [`Answer::overhead`].
    pub(crate) overhead: u32,
}

impl Plugin {
    pub(crate) fn new(stream: UnixStream) -> Self {
        Self {
            stream: BufReader::new(stream),
            overhead: 0,
        }
    }

    /// Has the plugin create the veth pairs.
    pub(crate) async fn create(&mut self, attachment: &Attachment) -> Result<(), Failure> {
        let sent = self.send(&Reply::Attachment(attachment.clone())).await;
        sent.map_err(|_| disconnected())?;
        if self.receive().await? == Request::Connect {
            Ok(())
        } else {
            Err(out_of_order())
        }
    }

    /// Returns when the plugin closes the connection or sends something. It can be cancelled.
    pub(crate) async fn closed(&mut self) -> Failure {
        drop(self.stream.fill_buf().await);
        disconnected()
    }

    /// Sends the last reply. Later replies are discarded.
    pub(crate) async fn finish(&mut self, reply: &Reply) {
        drop(self.send(reply).await);
        drop(self.stream.shutdown().await);
    }

    async fn send(&mut self, reply: &Reply) -> io::Result<()> {
        let mut answer = Answer::from(reply.clone());
        answer.overhead = self.overhead;
        timeout(PLUGIN_TIMEOUT, self.stream.write_all(&encode(&answer)?)).await?
    }

    pub(crate) async fn receive(&mut self) -> Result<Request, Failure> {
        let (mut line, mut limited) = (Vec::new(), (&mut self.stream).take(MAX_MESSAGE));
        let read = timeout(PLUGIN_TIMEOUT, limited.read_until(b'\n', &mut line)).await;
        if read.is_err() {
            let message = format!("the plugin sent nothing for {PLUGIN_TIMEOUT:?}");
            return Err(Failure::try_again(message));
        }
        if line.is_empty() {
            return Err(disconnected());
        }
        serde_json::from_slice(&line).map_err(|error| {
            let message = format!("the node-agent cannot decode the request: {error}");
            Failure::new(Code::DECODING, message)
        })
    }
}

fn disconnected() -> Failure {
    Failure::try_again("the plugin closed the connection")
}

pub(crate) fn out_of_order() -> Failure {
    Failure::new(Code::DECODING, "the plugin sent a request out of order")
}
