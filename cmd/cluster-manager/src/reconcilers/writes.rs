//! Many writes of one subject, none of which waits for another, and what the API server said to each.
//! In: what to apply and delete. Out: how it went; refusals are remembered by subject and object.
//! Invariant: what was refused is tried again after a growing time, or at once where something else is wanted; nothing else waits for it.
//! Not here: what to write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kube_edge::{Only, WriteError, Writer};
use model::frr::FrrConfiguration;
use model::{NodeName, ObjectKey};
use plan_cluster::refused::Refusal;
use reconcile::{Action, Backoff};
use serde_json::Value;
use tokio::time::Instant;

use super::ClusterReconciler;
use crate::key::Key;

mod pacing;

/// From a refusal to the next attempt: doubling from the first to the second.
const AGAIN: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(30));

/// What to do with an object.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum What {
    /// Apply these fields; to this uid and resource version only, where they are given.
    Apply {
        uid: Option<String>,
        version: Option<String>,
        body: Value,
    },
    /// Apply this FRRConfiguration. It is encoded only when it is sent: a JSON tree is several times larger, and a pass can have
    /// two jobs per node.
    Configure(Arc<FrrConfiguration>),
    /// Delete the object with this uid.
    Delete { uid: String },
    /// Leave this version of the object these finalizers, whoever put the one there that goes.
    Release {
        uid: String,
        version: String,
        finalizers: Vec<String>,
    },
    /// Take this label off this version of the object, whoever put it there.
    Unlabel {
        uid: String,
        version: String,
        label: &'static str,
    },
}

/// One write.
#[derive(Debug, Clone)]
pub(super) struct Job {
    pub(super) key: ObjectKey,
    /// Whose object it is, for the words.
    pub(super) node: Option<NodeName>,
    pub(super) what: What,
}

impl What {
    fn verb(&self) -> &'static str {
        match self {
            Self::Apply { .. } | Self::Configure(_) => "apply",
            Self::Delete { .. } => "delete",
            Self::Release { .. } => "release",
            Self::Unlabel { .. } => "unlabel",
        }
    }

    /// Whether the same is wanted; of whichever version.
    fn same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Apply { body: a, .. }, Self::Apply { body: b, .. }) => a == b,
            (Self::Configure(a), Self::Configure(b)) => a == b,
            (Self::Delete { uid: a }, Self::Delete { uid: b })
            | (Self::Release { uid: a, .. }, Self::Release { uid: b, .. })
            | (Self::Unlabel { uid: a, .. }, Self::Unlabel { uid: b, .. }) => a == b,
            _ => false,
        }
    }

    /// Whether another version of the object is a conflict.
    fn is_versioned(&self) -> bool {
        match self {
            Self::Apply { version, .. } => version.is_some(),
            Self::Configure(_) | Self::Delete { .. } => false,
            Self::Release { .. } | Self::Unlabel { .. } => true,
        }
    }
}

/// A refusal, and when the same is tried again.
#[derive(Debug)]
struct Refused {
    refusal: Refusal,
    /// HTTP status; `None`: no answer.
    code: Option<u16>,
    /// See [`WriteError::is_unavailable`].
    unavailable: bool,
    what: What,
    again: Instant,
    backoff: Backoff,
}

/// All refusals, by subject and object.
#[derive(Debug, Default)]
pub(super) struct Refusals(BTreeMap<Key, BTreeMap<(String, ObjectKey), Refused>>);

impl Refusals {
    /// Those of one subject.
    pub(super) fn of(&self, subject: &Key) -> BTreeSet<Refusal> {
        let all = self.0.get(subject).into_iter().flat_map(BTreeMap::values);
        all.map(|r| r.refusal.clone()).collect()
    }

    /// How many objects there are.
    pub(super) fn count(&self) -> usize {
        self.0.values().map(BTreeMap::len).sum()
    }

    /// Forgets what is no longer wanted of one kind: all but these objects.
    pub(super) fn retain(&mut self, subject: &Key, kind: &str, wanted: &BTreeSet<ObjectKey>) {
        if let Some(map) = self.0.get_mut(subject) {
            map.retain(|(k, key), _| k != kind || wanted.contains(key));
        }
        self.0.retain(|_, map| !map.is_empty());
    }

    /// Forgets everything: another replica leads.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Whether the same was refused, and its time has not come.
    pub(super) fn waits(&self, subject: &Key, target: &(String, ObjectKey), what: &What) -> bool {
        let refused = self.0.get(subject).and_then(|map| map.get(target));
        refused.is_some_and(|r| r.what.same(what) && Instant::now() < r.again)
    }

    /// When a failed write may be retried; `None` if it has not failed.
    fn retry_at(&self, subject: &Key, target: &(String, ObjectKey)) -> Option<Instant> {
        Some(self.0.get(subject)?.get(target)?.again)
    }

    /// Whether the API server's last response to this write was a decision against the object.
    pub(super) fn is_denied(&self, subject: &Key, kind: &str, key: &ObjectKey) -> bool {
        let target = (kind.to_owned(), key.clone());
        let refused = self.0.get(subject).and_then(|map| map.get(&target));
        refused.is_some_and(|r| !r.unavailable && matches!(r.code, Some(400..500)))
    }

    /// Whether a write of this kind and verb, of any subject, is still failing with a timeout or a failed webhook call.
    fn is_unavailable(&self, kind: &str, verb: &str) -> bool {
        let mut all = self.0.values().flatten();
        all.any(|((of, _), r)| r.unavailable && of == kind && r.what.verb() == verb)
    }

    /// Resets the backoff of these objects, because the cause of their rejection was removed.
    pub(super) fn retry_now(&mut self, subject: &Key, kind: &str, keys: &BTreeSet<ObjectKey>) {
        for ((of, key), refused) in self.0.get_mut(subject).into_iter().flatten() {
            if of == kind && keys.contains(key) {
                refused.again = Instant::now();
                refused.backoff.reset();
            }
        }
    }

    fn written(&mut self, subject: &Key, target: &(String, ObjectKey)) {
        if let Some(map) = self.0.get_mut(subject) {
            map.remove(target);
        }
    }

    /// The words of the first refusal are kept while the same is tried and refused with the same code: some, like those of a
    /// webhook that cannot be reached, are others at each attempt, and would be reported again each time.
    fn refuse(
        &mut self,
        subject: &Key,
        target: (String, ObjectKey),
        job: Job,
        code: Option<u16>,
        words: String,
    ) -> &mut Refused {
        let object = if target.1.namespace.is_empty() {
            format!("{} {}", target.0, target.1.name)
        } else {
            format!("{} {}", target.0, target.1)
        };
        let map = self.0.entry(subject.clone()).or_default();
        let known = map.get(&target).filter(|r| r.what.same(&job.what));
        let first = known.filter(|r| r.code == code);
        let refusal = Refusal {
            object,
            node: job.node,
            verb: job.what.verb(),
            words: first.map_or(words, |r| r.refusal.words.clone()),
        };
        if known.is_none_or(|r| r.refusal != refusal) {
            tracing::warn!(object = refusal.object, node = ?refusal.node, said = refusal.words, "cannot {}", refusal.verb);
        }
        let mut backoff =
            known.map_or_else(|| Backoff::new(AGAIN.0, AGAIN.1), |r| r.backoff.clone());
        let again = Instant::now() + backoff.pause();
        let refused = Refused {
            refusal,
            code,
            unavailable: false,
            what: job.what,
            again,
            backoff,
        };
        map.entry(target).insert_entry(refused).into_mut()
    }
}

/// How the writes of one kind went.
#[derive(Debug, Default)]
pub(super) struct Done {
    /// Objects whose writes were made.
    pub(super) written: BTreeSet<ObjectKey>,
    /// Objects whose writes failed in this pass.
    pub(super) rejected: BTreeSet<ObjectKey>,
    /// Writes that have to be tried again: refused now or a moment ago, or not tried.
    pub(super) bad: usize,
    /// Those of `bad` that are applies.
    pub(super) unapplied: usize,
}

impl Done {
    /// `Done` where nothing has to be tried again.
    pub(super) fn action(&self) -> Action {
        if self.bad == 0 {
            Action::Done
        } else {
            Action::Requeue
        }
    }

    fn missed(&mut self, what: &What) {
        self.bad += 1;
        self.unapplied += usize::from(matches!(what, What::Apply { .. } | What::Configure(_)));
    }

    /// Whether none of so many wanted objects stands. Where some stand, all is done that this replica can do.
    pub(super) fn is_nothing_of(&self, wanted: usize) -> bool {
        wanted > 0 && self.unapplied >= wanted
    }

    /// Both together.
    pub(super) fn and(mut self, other: Self) -> Self {
        self.written.extend(other.written);
        self.rejected.extend(other.rejected);
        self.bad += other.bad;
        self.unapplied += other.unapplied;
        self
    }
}

impl ClusterReconciler {
    /// Does all jobs of a subject for one kind; they are all there are, so refusals of others are forgotten.
    pub(super) async fn write_all<K>(&mut self, subject: &Key, jobs: Vec<Job>) -> Done
    where
        K: kube::Resource<DynamicType = ()>,
    {
        let kind = K::kind(&()).into_owned();
        let wanted = jobs.iter().map(|job| job.key.clone()).collect();
        self.refusals.retain(subject, &kind, &wanted);
        self.write_more::<K>(subject, jobs).await
    }

    /// Does some of the jobs of a subject for a kind; refusals stay remembered until [`Refusals::retain`] forgets them.
    pub(super) async fn write_more<K>(&mut self, subject: &Key, jobs: Vec<Job>) -> Done
    where
        K: kube::Resource<DynamicType = ()>,
    {
        let kind = K::kind(&()).into_owned();
        let mut done = Done::default();
        let due = self.due(subject, &kind, jobs, &mut done);
        let verbs: BTreeSet<&str> = due.iter().map(|job| job.what.verb()).collect();
        let serial = (verbs.into_iter()).any(|verb| self.refusals.is_unavailable(&kind, verb));
        let writer = &self.clients.writer;
        let attempts = pacing::run(due, serial, |job| async move {
            let outcome = write::<K>(writer, &job).await;
            (job, outcome)
        });
        for (job, outcome) in attempts.await {
            self.evaluate(subject, &kind, job, outcome, &mut done);
        }
        done
    }

    /// The jobs whose time has come; what failed the last time comes last, so that it never holds up what may go well.
    fn due(&self, subject: &Key, kind: &str, jobs: Vec<Job>, done: &mut Done) -> Vec<Job> {
        let target = |job: &Job| (kind.to_owned(), job.key.clone());
        let (waiting, mut due): (Vec<Job>, Vec<Job>) = jobs
            .into_iter()
            .partition(|job| self.refusals.waits(subject, &target(job), &job.what));
        waiting.iter().for_each(|job| done.missed(&job.what));
        due.sort_by_key(|job| self.refusals.retry_at(subject, &target(job)));
        due
    }

    /// Counts a job, and remembers what the API server said against it.
    fn evaluate(
        &mut self,
        subject: &Key,
        kind: &str,
        job: Job,
        outcome: Option<Result<(), WriteError>>,
        done: &mut Done,
    ) {
        match outcome {
            Some(Ok(())) => {
                let target = (kind.to_owned(), job.key);
                self.refusals.written(subject, &target);
                done.written.insert(target.1);
            }
            Some(Err(error)) if error.is_not_leading() => done.missed(&job.what),
            Some(Err(error)) => {
                done.missed(&job.what);
                if job.what.is_versioned() && error.is_conflict() {
                    tracing::info!(key = %job.key, "the object was modified concurrently, reading it again");
                } else {
                    let target = (kind.to_owned(), job.key.clone());
                    let (code, words) = (error.code(), error.words());
                    done.rejected.insert(job.key.clone());
                    let refused = self.refusals.refuse(subject, target, job, code, words);
                    refused.unavailable = error.is_unavailable();
                }
            }
            None => done.missed(&job.what),
        }
    }
}

/// Does one job.
async fn write<K>(writer: &Writer, job: &Job) -> Result<(), WriteError>
where
    K: kube::Resource<DynamicType = ()>,
{
    tracing::info!(kind = %K::kind(&()), key = %job.key, "{}", job.what.verb());
    match &job.what {
        What::Apply { uid, version, body } => {
            let only = Only {
                uid: uid.as_deref(),
                version: version.as_deref(),
            };
            let applied = writer.apply_only::<K>(&job.key, only, body.clone());
            applied.await
        }
        What::Configure(object) => writer.apply::<K>(&job.key, None, body(object)).await,
        What::Delete { uid } => writer.delete::<K>(&job.key, uid).await,
        What::Release {
            uid,
            version,
            finalizers,
        } => {
            let only = Only {
                uid: Some(uid),
                version: Some(version),
            };
            let released = writer.set_finalizers::<K>(&job.key, only, finalizers);
            released.await
        }
        What::Unlabel {
            uid,
            version,
            label,
        } => {
            let only = Only {
                uid: Some(uid),
                version: Some(version),
            };
            writer.remove_label::<K>(&job.key, only, label).await
        }
    }
}

/// The object as the body of an apply.
pub(super) fn body(object: &FrrConfiguration) -> Value {
    serde_json::to_value(api::audience::labeled(object)).unwrap_or_default()
}

#[cfg(test)]
mod tests;
