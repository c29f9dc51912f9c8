//! Connections of which there are not too many, and none for long.
//! In: connections. Out: the same, which end by themselves. Invariant: the newest is served, whoever holds how many others open: the
//! kubelet asks for health at the same address. Not here: what is served.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;

/// So many at once; for one more the oldest is closed.
pub(crate) const MAX_CONNECTIONS: usize = 64;
/// So long at most: whoever scrapes connects anew.
const MAX_AGE: Duration = Duration::from_secs(60);

/// The open connections, the oldest first; cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connections(Arc<Mutex<VecDeque<Weak<Notify>>>>);

impl Connections {
    /// A slot for a new connection; where all are taken the oldest connection is closed.
    pub(crate) fn admit(&self) -> Slot {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|one| one.strong_count() > 0);
        while all.len() >= MAX_CONNECTIONS {
            if let Some(oldest) = all.pop_front().and_then(|one| one.upgrade()) {
                oldest.notify_one();
            }
        }
        let closed = Arc::new(Notify::new());
        all.push_back(Arc::downgrade(&closed));
        Slot(Box::pin(async move {
            tokio::select! {
                () = closed.notified() => {}
                () = tokio::time::sleep(MAX_AGE) => {}
            }
        }))
    }
}

/// A connection's slot; resolves when the connection has to end.
pub(crate) struct Slot(Pin<Box<dyn Future<Output = ()> + Send>>);

impl Slot {
    /// Waits for something, unless the connection has to end before.
    pub(crate) async fn within<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            done = work => Some(done),
            () = &mut self.0 => None,
        }
    }

    fn is_over(&mut self, context: &mut Context<'_>) -> bool {
        self.0.as_mut().poll(context).is_ready()
    }
}

/// A connection that ends with its slot.
pub(crate) struct Limited<S> {
    stream: S,
    slot: Option<Slot>,
}

impl<S> Limited<S> {
    pub(crate) fn new(stream: S, slot: Slot) -> Self {
        let slot = Some(slot);
        Self { stream, slot }
    }

    fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        // A future that has resolved is not asked again.
        if self.slot.as_mut().is_none_or(|slot| slot.is_over(context)) {
            self.slot = None;
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Limited<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(context)?;
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Limited<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check(context)?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check(context)?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
