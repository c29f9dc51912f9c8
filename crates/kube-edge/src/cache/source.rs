//! Lists and watches a collection, and yields each object as JSON text.
//!
//! Invariant: no object's content can fail a list or a watch, and a page that fails for a temporary reason is the only one
//! that is requested again.
//! Not here: decoding (`item`), and the pause after an error (`health`).

use std::collections::VecDeque;
use std::io::BufRead;
use std::pin::Pin;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use http::{Request, Response};
use hyper::body::{Body as _, Bytes};
use kube::api::{ListParams, WatchParams};
use kube::client::Body;
use kube::core::{ListMeta, Status};
use kube::runtime::watcher::{Error, Event};
use reconcile::Backoff;
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep, timeout};

use super::item::Identity;
use crate::repair;

/// Objects in the first page. Later pages aim at [`PAGE_BYTES`].
const FIRST_PAGE: u32 = 100;
const MAX_PAGE: u32 = 500;
const PAGE_BYTES: usize = 2 << 20;
/// A larger page is abandoned and requested with fewer objects.
const MAX_PAGE_BYTES: usize = 16 << 20;
/// How often a later page obeys `Retry-After` before the watch counts as broken.
const THROTTLED_RETRIES: u32 = 10;
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);
/// After a token expires, a list waits for a random part of the time that it has spent, up to this.
const MAX_EXPIRED_PAUSE: Duration = Duration::from_secs(600);
/// A watch lasts between half of this and all of it.
const LONGEST_WATCH: Duration = Duration::from_secs(1200);
/// The server sends a bookmark every minute, so a watch that is silent for this long is replaced.
const SILENCE: Duration = Duration::from_secs(65);
/// An API server that is starting answers 404 for custom resources, but not for this long.
const UNSERVED: Duration = Duration::from_secs(10);

pub(super) type Text = Box<RawValue>;

/// The objects to watch.
#[derive(Clone)]
pub(super) struct Collection {
    pub(super) client: kube::Client,
    pub(super) url: String,
    pub(super) is_metadata: bool,
    pub(super) selectors: ListParams,
}

enum State {
    /// The token has expired. If many clients shared the server, they would all expire again unless some of them wait.
    Expired,
    Start,
    /// With the token of the next page.
    Listing(Option<String>),
    Listed,
    Watching(Lines),
}

struct Source {
    collection: Collection,
    state: State,
    queue: VecDeque<Event<Text>>,
    limit: u32,
    version: String,
    unserved_since: Option<Instant>,
    /// When the first of the unfinished lists began.
    listing_since: Option<Instant>,
}

#[derive(Deserialize)]
struct Page {
    metadata: ListMeta,
    #[serde(deserialize_with = "Option::deserialize")]
    items: Option<Vec<Text>>,
}

#[derive(Deserialize)]
struct Line {
    #[serde(rename = "type")]
    kind: String,
    object: Text,
}

impl Collection {
    /// The stream never ends. The caller must pause after an error.
    pub(super) fn events(&self) -> BoxStream<'static, Result<Event<Text>, Error>> {
        self.stream(State::Start, String::new())
    }

    /// Like [`Self::events`], for a caller that has the objects as of a resource version.
    pub(super) fn events_after(
        &self,
        version: u64,
    ) -> BoxStream<'static, Result<Event<Text>, Error>> {
        self.stream(State::Listed, version.to_string())
    }

    fn stream(
        &self,
        state: State,
        version: String,
    ) -> BoxStream<'static, Result<Event<Text>, Error>> {
        let source = Source {
            collection: self.clone(),
            state,
            queue: VecDeque::new(),
            limit: FIRST_PAGE,
            version,
            unserved_since: None,
            listing_since: None,
        };
        let next = |mut source: Source| async move { Some((source.next().await, source)) };
        futures::stream::unfold(source, next).boxed()
    }

    /// `None` if the page is too large.
    async fn page(&self, limit: u32, token: Option<String>) -> kube::Result<Option<String>> {
        let mut retries = token.as_ref().map_or(0, |_| THROTTLED_RETRIES);
        let mut params = self.selectors.clone().limit(limit);
        params.continue_token = token;
        let builder = kube::core::Request::new(&self.url);
        let mut body = loop {
            let request = if self.is_metadata {
                builder.list_metadata(&params)
            } else {
                builder.list(&params)
            };
            let response = self.send(request).await?;
            let Some(pause) = retry_after(&response).filter(|_| retries > 0) else {
                break successful(response).await?;
            };
            // Reading the body keeps the connection usable.
            drop(successful(response).await);
            retries -= 1;
            sleep(pause).await;
        };
        let mut bytes = Vec::new();
        while let Some(chunk) = chunk(&mut body).await? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > MAX_PAGE_BYTES && limit > 1 {
                return Ok(None);
            }
        }
        Ok(Some(repair::unicode(bytes)))
    }

    async fn watch(&self, version: &str) -> kube::Result<Lines> {
        let duration = Backoff::new(LONGEST_WATCH, LONGEST_WATCH)
            .with_jitter()
            .pause();
        let mut params =
            WatchParams::default().timeout(u32::try_from(duration.as_secs()).unwrap_or(u32::MAX));
        params.field_selector = self.selectors.field_selector.clone();
        params.label_selector = self.selectors.label_selector.clone();
        let builder = kube::core::Request::new(&self.url);
        let request = if self.is_metadata {
            builder.watch_metadata(&params, version)
        } else {
            builder.watch(&params, version)
        };
        Ok(Lines {
            body: successful(self.send(request).await?).await?,
            unread: std::io::Cursor::default(),
        })
    }

    async fn send(
        &self,
        request: Result<Request<Vec<u8>>, kube::core::request::Error>,
    ) -> kube::Result<Response<Body>> {
        let request = request.map_err(kube::Error::BuildRequest)?;
        self.client.send(request.map(Body::from)).await
    }
}

impl Source {
    async fn next(&mut self) -> Result<Event<Text>, Error> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                tokio::task::consume_budget().await;
                return Ok(event);
            }
            // A step that sets no other state causes a new list.
            match std::mem::replace(&mut self.state, State::Start) {
                State::Expired => {
                    let spent = self.listing_since.map_or(Duration::ZERO, |at| at.elapsed());
                    let longest = spent.min(MAX_EXPIRED_PAUSE);
                    let jittered = Backoff::new(longest, longest).with_jitter().pause();
                    sleep(longest.saturating_sub(jittered) * 2).await;
                }
                State::Start => {
                    self.state = State::Listing(None);
                    return Ok(Event::Init);
                }
                State::Listing(token) => self.list(token).await?,
                State::Listed => self.start_watch().await?,
                State::Watching(lines) => self.read(lines).await?,
            }
        }
    }

    async fn list(&mut self, token: Option<String>) -> Result<(), Error> {
        let text = match self.collection.page(self.limit, token.clone()).await {
            Ok(Some(text)) => text,
            Ok(None) => {
                (self.limit, self.state) = (self.limit.div_ceil(10), State::Listing(token));
                return Ok(());
            }
            Err(error) => {
                self.state = match code(&error) {
                    // An outage of the server is no reason to wait after it.
                    None | Some(500..) => {
                        self.listing_since = None;
                        State::Listing(token)
                    }
                    Some(429) => State::Listing(token),
                    Some(410) => State::Expired,
                    Some(_) => State::Start,
                };
                return Err(Error::InitialListFailed(error));
            }
        };
        let page = serde_json::from_str::<Page>(&text).map_err(kube::Error::SerdeError);
        let Page { metadata, items } = page.map_err(Error::InitialListFailed)?;
        let items = items.unwrap_or_default();
        if let Some(average) = text.len().checked_div(items.len()) {
            let fitting = u32::try_from(PAGE_BYTES / average.max(1));
            self.limit = fitting.unwrap_or(MAX_PAGE).clamp(1, MAX_PAGE);
        }
        self.queue.extend(items.into_iter().map(Event::InitApply));
        if let Some(token) = metadata.continue_.filter(|token| !token.is_empty()) {
            self.listing_since.get_or_insert_with(Instant::now);
            self.state = State::Listing(Some(token));
            return Ok(());
        }
        self.advance(metadata.resource_version.unwrap_or_default())?;
        self.queue.push_back(Event::InitDone);
        self.listing_since = None;
        (self.state, self.unserved_since) = (State::Listed, None);
        Ok(())
    }

    fn advance(&mut self, version: String) -> Result<(), Error> {
        if version.is_empty() {
            self.state = State::Start;
            return Err(Error::NoResourceVersion);
        }
        self.version = version;
        Ok(())
    }

    async fn start_watch(&mut self) -> Result<(), Error> {
        let started = self.collection.watch(&self.version).await;
        let code = started.as_ref().err().and_then(code);
        let since = self.unserved_since.unwrap_or_else(Instant::now);
        self.unserved_since = (code == Some(404)).then_some(since);
        let is_unserved = code == Some(404) && since.elapsed() >= UNSERVED;
        if code != Some(410) && !is_unserved {
            self.state = State::Listed;
        }
        self.state = State::Watching(started.map_err(Error::WatchStartFailed)?);
        Ok(())
    }

    async fn read(&mut self, mut lines: Lines) -> Result<(), Error> {
        self.state = State::Listed;
        let line = timeout(SILENCE, lines.next()).await.unwrap_or(Ok(None));
        let Some(line) = line.map_err(Error::WatchFailed)? else {
            return Ok(());
        };
        // Only a new list can replace an event that is not understood.
        self.state = State::Start;
        let malformed = |error| Error::WatchFailed(kube::Error::SerdeError(error));
        let Line { kind, object } = serde_json::from_str(&line).map_err(malformed)?;
        if kind == "ERROR" {
            let status: Status = serde_json::from_str(object.get()).map_err(malformed)?;
            if status.code != 410 {
                self.state = State::Listed;
            }
            return Err(Error::WatchError(status.boxed()));
        }
        self.advance(Identity::read(object.get()).resource_version)?;
        match kind.as_str() {
            "ADDED" | "MODIFIED" => self.queue.push_back(Event::Apply(object)),
            "DELETED" => self.queue.push_back(Event::Delete(object)),
            _ => {}
        }
        self.state = State::Watching(lines);
        Ok(())
    }
}

struct Lines {
    body: Body,
    unread: std::io::Cursor<Bytes>,
}

impl Lines {
    /// The next complete line that is not blank, or `None` if the server has closed the response or the connection.
    async fn next(&mut self) -> kube::Result<Option<String>> {
        let mut line = Vec::new();
        loop {
            let read = self.unread.read_until(b'\n', &mut line);
            if line.ends_with(b"\n") && !line.trim_ascii().is_empty() {
                return Ok(Some(repair::unicode(line)));
            }
            if read.map_err(kube::Error::ReadEvents)? == 0 {
                match chunk(&mut self.body).await {
                    Ok(Some(chunk)) => self.unread = std::io::Cursor::new(chunk),
                    Err(error) if !is_end_of_file(&error) => return Err(error),
                    Ok(None) | Err(_) => return Ok(None),
                }
            }
        }
    }
}

/// Load balancers close idle connections.
fn is_end_of_file(error: &(dyn std::error::Error + 'static)) -> bool {
    std::iter::successors(Some(error), |error| error.source())
        .filter_map(|error| error.downcast_ref::<std::io::Error>())
        .any(|error| error.kind() == std::io::ErrorKind::UnexpectedEof)
}

async fn chunk(body: &mut Body) -> kube::Result<Option<Bytes>> {
    let frame = std::future::poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await;
    Ok(frame
        .transpose()?
        .map(|frame| frame.into_data().unwrap_or_default()))
}

async fn successful(response: Response<Body>) -> kube::Result<Body> {
    let (head, body) = response.into_parts();
    if head.status.is_success() {
        return Ok(body);
    }
    let text = repair::unicode(body.collect_bytes().await?.into());
    let reason = head.status.canonical_reason().unwrap_or_default();
    let status =
        serde_json::from_str(&text).unwrap_or_else(|_| Status::failure(text.trim(), reason));
    Err(kube::Error::Api(
        status.with_code(head.status.as_u16()).boxed(),
    ))
}

/// Between one and two times the requested pause, so that throttled nodes do not return together.
fn retry_after(response: &Response<Body>) -> Option<Duration> {
    let header = response.headers().get(http::header::RETRY_AFTER)?;
    let seconds = header.to_str().ok()?.parse().ok()?;
    let longest = 2 * Duration::from_secs(seconds).min(MAX_RETRY_AFTER);
    (response.status() == 429).then(|| Backoff::new(longest, longest).with_jitter().pause())
}

fn code(error: &kube::Error) -> Option<u16> {
    let kube::Error::Api(status) = error else {
        return None;
    };
    Some(status.code)
}
