//! One OVSDB session: a decoded view of its replica, and a writer that merges concurrent changes into one transaction.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use agent_core::transact::{TransactionFailed, transact};
use cni_protocol::Failure;
use ovsdb::{AccessError, Client, Connection, OperationError, Replica, TransactError, Transaction};
use prometheus::IntCounterVec;
use telemetry::Chain;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// How long a request waits for a session. It covers the restart of a local database.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a transaction may take.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a transaction is planned if its guards keep failing.
const ATTEMPTS: usize = 8;
/// The maximum number of changes in one transaction.
const BATCH: usize = 256;

/// The result of each change, if the transaction commits.
pub(crate) type Outcomes<T> = Vec<Result<T, Failure>>;

/// How to read and write one database.
pub(crate) trait Schema: Send + 'static {
    /// The value of the metric label `database`.
    const LABEL: &'static str;
    /// The database's name in messages.
    const TITLE: &'static str;
    type View: Send + Sync;
    type Change: Send + Sync;
    type Output: Send;

    fn decode(replica: &Replica) -> Result<Self::View, AccessError>;

    /// Plans changes, each for a different pod. There is no transaction if nothing must be written.
    fn plan(
        &mut self,
        view: &Self::View,
        changes: &[&Self::Change],
    ) -> (Option<Transaction>, Outcomes<Self::Output>);
}

type Request<S> = (
    <S as Schema>::Change,
    oneshot::Sender<Result<<S as Schema>::Output, Failure>>,
);

/// The handle for reading and writing.
pub(crate) struct Database<S: Schema> {
    client: Client,
    /// The last view, with the generation of the replica that it shows.
    view: Mutex<Option<(u64, Arc<S::View>)>>,
    requests: mpsc::Sender<Request<S>>,
    transactions: IntCounterVec,
}

impl<S: Schema> Database<S> {
    /// Returns the handle and the writer's task.
    pub(crate) fn new(
        client: Client,
        mut schema: S,
        transactions: IntCounterVec,
    ) -> (Arc<Self>, impl Future<Output = ()> + Send) {
        let (requests, mut queue) = mpsc::channel(BATCH);
        let database = Arc::new(Self {
            client,
            view: Mutex::default(),
            requests,
            transactions,
        });
        let writer = Arc::clone(&database);
        let task = async move {
            let mut batch = Vec::new();
            while queue.recv_many(&mut batch, BATCH).await > 0 {
                writer.write(&mut schema, std::mem::take(&mut batch)).await;
            }
        };
        (database, task)
    }

    /// Follows the connection and the replica.
    pub(crate) fn watch(&self) -> tokio::sync::watch::Receiver<ovsdb::Status> {
        self.client.watch()
    }

    /// The current view, or why there is none.
    pub(crate) fn now(&self) -> Result<Arc<S::View>, Failure> {
        let connection = self.client.watch().borrow().connection.clone();
        match connection {
            Connection::Synced => {}
            Connection::Disconnected {
                error: Some(error), ..
            } => return Err(Self::not_answering(&Chain(&*error))),
            Connection::Disconnected { .. } | Connection::Connecting => {
                return Err(Self::not_answering(&"still connecting"));
            }
        }
        let view = self.client.with_replica(|replica| {
            let mut cached = self.view.lock().unwrap_or_else(PoisonError::into_inner);
            let current = cached.take().filter(|(at, _)| *at == replica.generation());
            let view = match current {
                Some((_, view)) => view,
                None => Arc::new(S::decode(replica)?),
            };
            *cached = Some((replica.generation(), Arc::clone(&view)));
            Ok::<_, AccessError>(view)
        });
        let view = view.ok_or_else(|| Self::not_answering(&"still connecting"))?;
        view.map_err(|e| Failure::try_again(format!("cannot read {}: {}", S::TITLE, Chain(&e))))
    }

    /// The current view. Waits briefly if there is no session.
    pub(crate) async fn view(&self) -> Result<Arc<S::View>, Failure> {
        let mut status = self.client.watch();
        let synced = status.wait_for(|status| status.connection.is_synced());
        drop(timeout(CONNECT_TIMEOUT, synced).await);
        self.now()
    }

    /// Waits until `look` finds something in a view.
    pub(crate) async fn until<T>(&self, look: impl Fn(&S::View) -> Option<T>) -> T {
        let mut status = self.client.watch();
        loop {
            if let Some(found) = self.now().ok().and_then(|view| look(&view)) {
                return found;
            }
            // `self.client` keeps the sender alive.
            drop(status.changed().await);
        }
    }

    /// Writes a change. On success, the next view shows it. After an error, it may or may not have been applied.
    pub(crate) async fn apply(&self, change: S::Change) -> Result<S::Output, Failure> {
        let (reply, result) = oneshot::channel();
        drop(self.requests.send((change, reply)).await);
        let stopping = |_| Failure::try_again("the node-agent is stopping");
        result.await.map_err(stopping)?
    }

    async fn write(&self, schema: &mut S, batch: Vec<Request<S>>) {
        let (changes, replies): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let changes: Vec<&S::Change> = changes.iter().collect();
        let outcomes = match self.commit(schema, &changes).await {
            Ok(outcomes) => outcomes,
            // One change that the database rejects must not fail the others.
            Err(CommitError::Rejected(_)) if changes.len() > 1 => {
                let mut outcomes = Vec::new();
                for change in changes {
                    let alone = self.commit(schema, &[change]).await;
                    outcomes.extend(alone.unwrap_or_else(|error| error.for_all(1)));
                }
                outcomes
            }
            Err(error) => error.for_all(changes.len()),
        };
        for (reply, outcome) in replies.into_iter().zip(outcomes) {
            drop(reply.send(outcome));
        }
    }

    async fn commit(
        &self,
        schema: &mut S,
        changes: &[&S::Change],
    ) -> Result<Outcomes<S::Output>, CommitError> {
        for _ in 0..ATTEMPTS {
            let view = self.view().await.map_err(CommitError::Unavailable)?;
            let (transaction, outcomes) = schema.plan(&view, changes);
            let Some(transaction) = transaction else {
                return Ok(outcomes);
            };
            match transact(S::LABEL, &self.client, &transaction, &self.transactions).await {
                // A row that was to be changed may have been deleted meanwhile. The sweep repairs that.
                Ok(()) | Err(TransactionFailed::Count(_)) => return Ok(outcomes),
                // A guard failed. The server sends updates before replies, so the next view shows why.
                Err(TransactionFailed::Transact(TransactError::Operation {
                    error: OperationError::TimedOut,
                    ..
                })) => {}
                Err(TransactionFailed::Transact(
                    error @ (TransactError::Operation { .. } | TransactError::Commit { .. }),
                )) => {
                    let message = format!("{} rejected the transaction: {error}", S::TITLE);
                    return Err(CommitError::Rejected(Failure::try_again(message)));
                }
                Err(TransactionFailed::Transact(error)) => {
                    let failure = Self::not_answering(&Chain(&error));
                    return Err(CommitError::Unavailable(failure));
                }
            }
        }
        let message = format!("another client keeps changing the ports in {}", S::TITLE);
        Err(CommitError::Unavailable(Failure::try_again(message)))
    }

    fn not_answering(cause: &dyn std::fmt::Display) -> Failure {
        Failure::try_again(format!("{} is not answering: {cause}", S::TITLE))
    }
}

enum CommitError {
    Unavailable(Failure),
    Rejected(Failure),
}

impl CommitError {
    fn for_all<T>(self, count: usize) -> Outcomes<T> {
        let (Self::Unavailable(failure) | Self::Rejected(failure)) = self;
        (0..count).map(|_| Err(failure.clone())).collect()
    }
}
