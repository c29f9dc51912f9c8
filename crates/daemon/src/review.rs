//! Who may read a daemon's metrics: the API server is asked (TokenReview, then SubjectAccessReview of `get /metrics`), as it is for the
//! kubelet's own. In: bearer tokens. Out: verdicts. Invariant: tokens that nobody knows cost the API server one call at a time, and
//! one that was allowed stays so while the API server does not answer, and does not queue behind unknown ones. Not here: the server of metrics (`telemetry`).

use std::collections::HashMap;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, UserInfo};
use k8s_openapi::api::authorization::v1::{
    NonResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client};
use telemetry::{Authorizer, Verdict, WarnOnce};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

/// How long an allowing verdict is cached, and a refusing one.
const ALLOWED_TTL: Duration = Duration::from_secs(60);
const REFUSED_TTL: Duration = Duration::from_secs(10);
/// How long an allowing one holds while the API server does not answer: metrics are looked at then.
const UNAVAILABLE_TTL: Duration = Duration::from_secs(3600);
/// The API server answers sooner, or does not.
const DEADLINE: Duration = Duration::from_secs(5);
/// Size of the cache.
const CACHE_SIZE: usize = 64;
/// Unknown tokens are reviewed one after the other, at least so far apart, and no more of them are queued.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_QUEUED: usize = 8;

/// Asks the API server.
pub(crate) struct Reviews {
    kubeconfig: Option<PathBuf>,
    client: OnceCell<Client>,
    verdicts: Mutex<HashMap<String, (Verdict, Instant)>>,
    /// Of tokens that were allowed before.
    known: Semaphore,
    unknown: Semaphore,
    waiting: Semaphore,
    said: Mutex<WarnOnce<()>>,
}

impl Reviews {
    /// `kubeconfig`: of the daemon's own account; `None`: the pod's. It is read when somebody comes.
    #[must_use]
    pub(crate) fn new(kubeconfig: Option<PathBuf>) -> Self {
        Self {
            kubeconfig,
            client: OnceCell::new(),
            verdicts: Mutex::new(HashMap::new()),
            known: Semaphore::new(1),
            unknown: Semaphore::new(1),
            waiting: Semaphore::new(MAX_QUEUED),
            said: Mutex::default(),
        }
    }

    fn kept(&self, token: &str) -> Option<(Verdict, Duration)> {
        let verdicts = self.verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        let (verdict, at) = verdicts.get(token)?;
        Some((*verdict, at.elapsed()))
    }

    fn fresh(&self, token: &str) -> Option<Verdict> {
        let (verdict, age) = self.kept(token)?;
        let holds = if verdict == Verdict::Allowed {
            ALLOWED_TTL
        } else {
            REFUSED_TTL
        };
        (age < holds).then_some(verdict)
    }

    fn keep(&self, token: &str, verdict: Verdict) {
        let mut verdicts = self.verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        verdicts.retain(|_, (verdict, at)| {
            let holds = if *verdict == Verdict::Allowed {
                UNAVAILABLE_TTL
            } else {
                REFUSED_TTL
            };
            at.elapsed() < holds
        });
        verdicts.remove(token);
        // Half of the cache is for allowed tokens; refused ones are reviewed again.
        if verdict != Verdict::Allowed && verdicts.len() >= CACHE_SIZE / 2
            || verdicts.len() >= CACHE_SIZE
        {
            return;
        }
        verdicts.insert(token.to_owned(), (verdict, Instant::now()));
    }

    async fn answer(&self, token: &str) -> Result<Verdict, String> {
        let connect = || async {
            kube_edge::connect(self.kubeconfig.as_deref())
                .await
                .map_err(|error| telemetry::Chain(&error).to_string())
        };
        let client = self.client.get_or_try_init(connect).await?;
        let said = |error: kube::Error| telemetry::Chain(&error).to_string();
        let review = TokenReview {
            spec: TokenReviewSpec {
                token: Some(token.to_owned()),
                audiences: None,
            },
            ..TokenReview::default()
        };
        let tokens: Api<TokenReview> = Api::all(client.clone());
        let params = PostParams::default();
        let review = tokens.create(&params, &review).await.map_err(said)?;
        let status = review.status.unwrap_or_default();
        let Some(user) = status.user.filter(|_| status.authenticated == Some(true)) else {
            return Ok(Verdict::Unauthenticated);
        };
        let access: Api<SubjectAccessReview> = Api::all(client.clone());
        let review = may_get_metrics(user);
        let review = access.create(&params, &review).await.map_err(said)?;
        let status = review.status.unwrap_or_default();
        Ok(if status.allowed {
            Verdict::Allowed
        } else {
            Verdict::Forbidden
        })
    }
}

fn may_get_metrics(user: UserInfo) -> SubjectAccessReview {
    SubjectAccessReview {
        spec: SubjectAccessReviewSpec {
            user: user.username,
            groups: user.groups,
            uid: user.uid,
            extra: user.extra,
            non_resource_attributes: Some(NonResourceAttributes {
                path: Some("/metrics".to_owned()),
                verb: Some("get".to_owned()),
            }),
            resource_attributes: None,
        },
        ..SubjectAccessReview::default()
    }
}

impl Reviews {
    /// Reviews a token whose verdict is not cached.
    async fn asked(&self, token: &str, was_allowed: bool) -> Result<Verdict, String> {
        let queue = if was_allowed {
            &self.known
        } else {
            &self.unknown
        };
        // It is never closed.
        let _permit = queue.acquire().await;
        // Whoever was before may have had the same.
        if let Some(verdict) = self.fresh(token) {
            return Ok(verdict);
        }
        let verdict = self.answer(token).await?;
        self.keep(token, verdict);
        if verdict != Verdict::Allowed {
            tokio::time::sleep(MIN_INTERVAL).await;
        }
        Ok(verdict)
    }

    fn say(&self, why: Option<String>) {
        let mut said = self.said.lock().unwrap_or_else(PoisonError::into_inner);
        match why {
            Some(why) => drop(said.warn(
                (),
                format!("cannot check access to metrics with the API server: {why}"),
            )),
            None => said.clear(&()),
        }
    }
}

impl Authorizer for Reviews {
    fn authorize<'a>(
        &'a self,
        token: &'a str,
    ) -> Pin<Box<dyn Future<Output = Verdict> + Send + 'a>> {
        Box::pin(async move {
            if let Some(verdict) = self.fresh(token) {
                return verdict;
            }
            let was_allowed = matches!(
                self.kept(token),
                Some((Verdict::Allowed, age)) if age < UNAVAILABLE_TTL
            );
            let queued = self.waiting.try_acquire();
            if queued.is_err() && !was_allowed {
                // Not logged: anybody may send tokens.
                return Verdict::Unavailable;
            }
            let asked = tokio::time::timeout(DEADLINE, self.asked(token, was_allowed));
            let why = match asked.await {
                Ok(Ok(verdict)) => {
                    self.say(None);
                    return verdict;
                }
                Ok(Err(why)) => why,
                Err(_) => format!("timed out after {} s", DEADLINE.as_secs()),
            };
            self.say(Some(why));
            if was_allowed {
                Verdict::Allowed
            } else {
                Verdict::Unavailable
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn whoever_was_allowed_is_while_the_api_server_does_not_answer_and_nobody_else() {
        // Nobody listens there.
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}], clusters: [{name: c, cluster: {server: 'http://127.0.0.1:9'}}], users: [{name: u, user: {}}]}";
        std::fs::write(file.path(), text).unwrap();
        let reviews = Reviews::new(Some(file.path().to_owned()));
        reviews.keep("known", Verdict::Allowed);
        reviews.keep("refused", Verdict::Forbidden);
        assert_eq!(reviews.authorize("known").await, Verdict::Allowed);
        assert_eq!(reviews.authorize("refused").await, Verdict::Forbidden);
        assert_eq!(reviews.authorize("new").await, Verdict::Unavailable);
        tokio::time::advance(ALLOWED_TTL).await;
        assert_eq!(reviews.authorize("known").await, Verdict::Allowed);
        assert_eq!(reviews.authorize("refused").await, Verdict::Unavailable);
        tokio::time::advance(UNAVAILABLE_TTL).await;
        assert_eq!(reviews.authorize("known").await, Verdict::Unavailable);
    }

    #[tokio::test(start_paused = true)]
    async fn those_who_are_refused_take_no_room_from_those_who_are_let_in() {
        let reviews = Reviews::new(None);
        for number in 0..1000 {
            reviews.keep(&format!("unknown {number}"), Verdict::Unauthenticated);
        }
        reviews.keep("known", Verdict::Allowed);
        assert_eq!(reviews.fresh("known"), Some(Verdict::Allowed));
        assert!(reviews.verdicts.lock().unwrap().len() <= CACHE_SIZE);
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_is_refused_now_is_not_let_in_for_what_it_was() {
        let reviews = Reviews::new(Some("/nowhere".into()));
        reviews.keep("known", Verdict::Allowed);
        tokio::time::advance(ALLOWED_TTL).await;
        for number in 0..CACHE_SIZE {
            reviews.keep(&format!("unknown {number}"), Verdict::Unauthenticated);
        }
        reviews.keep("known", Verdict::Forbidden);
        tokio::time::advance(REFUSED_TTL).await;
        assert_eq!(reviews.authorize("known").await, Verdict::Unavailable);
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_was_allowed_waits_for_no_stranger_and_few_strangers_wait() {
        let reviews = Reviews::new(Some("/nowhere".into()));
        reviews.keep("known", Verdict::Allowed);
        tokio::time::advance(ALLOWED_TTL).await;
        // A unknown's question that has no answer yet.
        let permit = reviews.unknown.acquire().await;
        let known = tokio::time::timeout(Duration::from_secs(1), reviews.authorize("known"));
        assert_eq!(known.await, Ok(Verdict::Allowed));
        let begun = Instant::now();
        let places = reviews.waiting.acquire_many(8).await;
        let said = |text: &str| reviews.said.lock().unwrap().warn((), text.to_owned());
        assert!(said("an outage"));
        assert_eq!(reviews.authorize("one more").await, Verdict::Unavailable);
        assert_eq!(begun.elapsed(), Duration::ZERO, "it does not wait");
        assert!(
            !said("an outage"),
            "a flood of tokens is a flood of the log"
        );
        drop((permit, places));
    }
}
