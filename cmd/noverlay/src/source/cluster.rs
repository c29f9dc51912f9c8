//! Requests to the API server.
//! In: a kubeconfig, a context and a time limit. Out: objects as JSON text, one page at a time.
//! Invariant: every request has the time limit, and no error quotes the kubeconfig's contents.
//! Not here: which objects and fields are needed (`kinds`).

use std::io::Read;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use http::{StatusCode, header};
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::SourceArguments;
use super::answer::{Answer, Page, Visitor, failure};
pub(crate) use super::kubeconfig::NotConfigured;
use crate::kinds::Kind;

/// The limit for one decompressed response.
const LARGEST_RESPONSE: u64 = 1 << 30;
/// The API server answers 429 while it starts to serve a kind, or when it is overloaded.
const THROTTLED_PAUSE: Duration = Duration::from_millis(250);
const THROTTLED_RETRIES: u32 = 20;
/// A collection with more objects than this is read from the watch cache.
const LARGE_COLLECTION: i64 = 250;

/// A connection to an API server.
pub(crate) struct Cluster {
    pub(crate) client: kube::Client,
    /// Host and port, for errors.
    server: String,
    timeout: Option<Duration>,
    compress: bool,
}

struct Response {
    status: StatusCode,
    date: Option<Timestamp>,
    body: Vec<u8>,
}

impl Cluster {
    /// Loads the configuration. It sends no request.
    pub(super) async fn connect(
        kubeconfig: Option<&Path>,
        arguments: &SourceArguments,
    ) -> anyhow::Result<Self> {
        let config = super::kubeconfig::load(kubeconfig, arguments.context.clone()).await?;
        let host = config.cluster_url.host().unwrap_or_default();
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
        let is_local = host == "localhost" || address.is_ok_and(|ip| ip.is_loopback());
        let port = config.cluster_url.port();
        Ok(Self {
            server: port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")),
            timeout: Some(arguments.request_timeout).filter(|limit| !limit.is_zero()),
            // Compression only costs time if there is no network in between.
            compress: !config.disable_compression && !is_local,
            client: super::login::client(config)?,
        })
    }

    /// Applies the time limit to a request.
    pub(crate) async fn limited<T>(&self, request: impl Future<Output = T>) -> anyhow::Result<T> {
        let Some(limit) = self.timeout else {
            return Ok(request.await);
        };
        tokio::time::timeout(limit, request).await.map_err(|_| {
            let server = &self.server;
            anyhow!("timed out after {limit:?} waiting for the API server at {server}")
        })
    }

    /// Runs a request of `kube` with the time limit.
    pub(crate) async fn call<T>(
        &self,
        request: impl Future<Output = Result<T, kube::Error>>,
    ) -> anyhow::Result<T> {
        let result = self.limited(request).await?;
        result.map_err(|error| self.describe(error))
    }

    /// The API server's message, or the cause of a failed connection.
    pub(crate) fn describe(&self, error: kube::Error) -> anyhow::Error {
        if let kube::Error::Api(status) = &error {
            return anyhow!("{}", status.message);
        }
        let error = anyhow::Error::new(error);
        let (server, cause) = (&self.server, error.root_cause());
        let hint = certificate_hint(&cause.to_string());
        anyhow!("cannot reach the API server at {server}: {cause}{hint}")
    }

    /// Visits the complete objects of a kind. `namespace` overrides the kind's own.
    pub(crate) async fn each(
        &self,
        kind: Kind,
        namespace: Option<&str>,
        visit: Visitor<'_>,
    ) -> anyhow::Result<Answer> {
        let path = kind.path(namespace.or(kind.row().namespace));
        let answer = match kind.row().object {
            Some(name) => self.get(&path, name, visit).await,
            None if kind.row().is_per_node => self.list_cached(&path, kind.page(), visit).await,
            None => self.list(&path, kind.page(), visit).await,
        };
        answer.with_context(|| failure(kind))
    }

    /// Visits the objects of a collection.
    pub(crate) async fn list(
        &self,
        path: &str,
        mut params: ListParams,
        visit: Visitor<'_>,
    ) -> anyhow::Result<Answer> {
        let mut first_date = None;
        loop {
            let request = kube::core::Request::new(path).list(&params)?;
            let response = self.fetch(request.uri()).await?;
            if let Some(refusal) = response.refusal()? {
                return Ok(refusal);
            }
            first_date = first_date.or(response.date);
            let page: Page<'_> = serde_json::from_slice(&response.body)
                .context("the response is not a list of Kubernetes objects")?;
            page.items().try_for_each(&mut *visit)?;
            match page.next() {
                Some(token) => params = params.continue_token(token),
                None => return Ok(Answer::Read(first_date)),
            }
        }
    }

    /// Like [`Self::list`], but reads a large collection from the API server's watch cache, which spares it from decoding every
    /// object. The cache can lag by a moment. The first request fails if the server has lost etcd.
    async fn list_cached(
        &self,
        path: &str,
        params: ListParams,
        visit: Visitor<'_>,
    ) -> anyhow::Result<Answer> {
        #[derive(Deserialize)]
        struct Head {
            metadata: kube::core::ListMeta,
        }
        let request = kube::core::Request::new(path).list(&ListParams::default().limit(1))?;
        let response = self.fetch(request.uri()).await?;
        let head = serde_json::from_slice::<Head>(&response.body).ok();
        let count = head.and_then(|head| head.metadata.remaining_item_count);
        let params = if count.is_some_and(|count| count >= LARGE_COLLECTION) {
            ListParams::default().match_any()
        } else {
            params
        };
        self.list(path, params, visit).await
    }

    /// Visits one object, if it exists.
    pub(super) async fn get(
        &self,
        path: &str,
        name: &str,
        visit: Visitor<'_>,
    ) -> anyhow::Result<Answer> {
        let response = self.fetch(&format!("{path}/{name}").parse()?).await?;
        match response.refusal()? {
            Some(Answer::NotInstalled) => {}
            Some(refusal) => return Ok(refusal),
            None => {
                let object: &RawValue = serde_json::from_slice(&response.body)
                    .context("the response is not a Kubernetes object")?;
                visit(object)?;
            }
        }
        Ok(Answer::Read(response.date))
    }

    async fn fetch(&self, uri: &http::Uri) -> anyhow::Result<Response> {
        let attempts = async {
            for _ in 0..THROTTLED_RETRIES {
                let response = self.send(uri).await?;
                if response.status != StatusCode::TOO_MANY_REQUESTS {
                    return Ok(response);
                }
                tokio::time::sleep(THROTTLED_PAUSE).await;
            }
            self.send(uri).await
        };
        self.limited(attempts).await?
    }

    async fn send(&self, uri: &http::Uri) -> anyhow::Result<Response> {
        let mut request = http::Request::get(uri).header(header::ACCEPT, "application/json");
        if self.compress {
            request = request.header(header::ACCEPT_ENCODING, "gzip");
        }
        let request = request.body(kube::client::Body::empty())?;
        let response = self.client.send(request).await;
        let (head, body) = response.map_err(|e| self.describe(e))?.into_parts();
        let body = body.collect_bytes().await.map_err(|e| self.describe(e))?;
        let text = |name| head.headers.get(name)?.to_str().ok();
        let date = text(header::DATE).and_then(|date| httpdate::parse_http_date(date).ok());
        let body = match text(header::CONTENT_ENCODING) {
            Some("gzip") => gunzip(&body).context("cannot decompress the response")?,
            _ => body.into(),
        };
        Ok(Response {
            status: head.status,
            date: date.and_then(|date| Timestamp::try_from(date).ok()),
            body: kube_edge::repair::json(body).into_bytes(),
        })
    }
}

impl Response {
    /// `None` on success.
    fn refusal(&self) -> anyhow::Result<Option<Answer>> {
        #[derive(Deserialize)]
        struct Status {
            message: String,
        }
        if self.status.is_success() {
            return Ok(None);
        }
        let status = serde_json::from_slice::<Status>(&self.body);
        let message = status.map_or_else(|_| self.status.to_string(), |status| status.message);
        match self.status {
            StatusCode::NOT_FOUND => Ok(Some(Answer::NotInstalled)),
            StatusCode::FORBIDDEN => Ok(Some(Answer::Denied(message))),
            StatusCode::UNAUTHORIZED => bail!("the API server rejected the credentials: {message}"),
            status => bail!("the API server answered {}: {message}", status.as_u16()),
        }
    }
}

/// kubectl also trusts a server whose own certificate is given as the authority. rustls reports that only in its text.
fn certificate_hint(cause: &str) -> &'static str {
    if cause.contains("UnknownIssuer") || cause.contains("CaUsedAsEndEntity") {
        "; the kubeconfig's certificate-authority must be the CA that signed the server's certificate, \
         not that certificate itself; see docs/reference/cli.md#kubeconfig"
    } else {
        ""
    }
}

fn gunzip(compressed: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let decoder = flate2::read::GzDecoder::new(compressed);
    decoder.take(LARGEST_RESPONSE).read_to_end(&mut bytes)?;
    Ok(bytes)
}
