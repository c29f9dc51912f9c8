//! Connections that fall silent when this replica leads no longer.
//! In: a connection, [`Leadership`]. Out: a connection. Invariant: leadership is asked at each write to a socket: what
//! was handed over before, and waited while the process was frozen, never leaves.
//! Not here: whether a call may begin (`write`), when leadership ends (`leadership`).

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};

use crate::leadership::Leadership;

/// Wraps a connection so that it refuses writes while this replica is not the leader. Without a `Leadership` it never refuses.
pub(crate) fn gated<S>(stream: S, leadership: Option<Leadership>) -> Gated<S> {
    Gated { stream, leadership }
}

/// A connection, below its encryption.
pub(crate) struct Gated<S> {
    stream: S,
    leadership: Option<Leadership>,
}

impl<S> Gated<S> {
    fn allowed(&self) -> io::Result<()> {
        if self.leadership.as_ref().is_none_or(Leadership::leads) {
            return Ok(());
        }
        let why = "another replica is the leader";
        Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
    }
}

impl<S: Connection> Connection for Gated<S> {
    fn connected(&self) -> Connected {
        self.stream.connected()
    }
}

impl<S: Read + Unpin> Read for Gated<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: Write + Unpin> Write for Gated<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Err(refused) = self.allowed() {
            return Poll::Ready(Err(refused));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Err(refused) = self.allowed() {
            return Poll::Ready(Err(refused));
        }
        Pin::new(&mut self.stream).poll_write_vectored(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
