//! Lists in pages, so that memory use does not grow with the number of objects.
//! In: an API and list parameters. Out: each object once, from one consistent snapshot.
//! Invariant: at most one page is held, and each page has its own deadline. Not here: watches (`cache`).

use std::fmt::Debug;
use std::time::Duration;

use kube::Api;
use kube::api::ListParams;
use serde::de::DeserializeOwned;

use crate::client::CALL_DEADLINE;

/// Objects per page. A decoded Node or FRRConfiguration takes tens of kilobytes.
const PAGE: u32 = 100;
/// How often a page after the first is repeated after a 429.
const THROTTLED_RETRIES: u32 = 3;
const THROTTLED_PAUSE: Duration = Duration::from_secs(1);

/// Why a list is incomplete.
#[derive(Debug, thiserror::Error)]
pub enum ListError {
    /// The API server returned an error or could not be reached.
    #[error(transparent)]
    Api(Box<kube::Error>),
    /// A page did not arrive in time.
    #[error("timed out after {CALL_DEADLINE:?}")]
    Deadline,
}

impl ListError {
    /// Whether the API server does not serve the kind.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Api(error) if matches!(error.as_ref(), kube::Error::Api(s) if s.code == 404))
    }
}

/// Passes every object to `visit`. With `K` = `PartialObjectMeta<_>`, the API server sends only metadata.
///
/// # Errors
/// If a page cannot be read. `visit` has then seen only some of the objects.
pub async fn each<K>(
    api: &Api<K>,
    params: ListParams,
    mut visit: impl FnMut(K),
) -> Result<(), ListError>
where
    K: Clone + DeserializeOwned + Debug,
{
    let mut params = params.limit(PAGE);
    let mut retries = 0;
    loop {
        let page = tokio::time::timeout(CALL_DEADLINE, api.list(&params)).await;
        let page = page.map_err(|_| ListError::Deadline)?;
        if retries > 0 && matches!(&page, Err(kube::Error::Api(status)) if status.code == 429) {
            retries -= 1;
            tokio::time::sleep(THROTTLED_PAUSE).await;
            continue;
        }
        retries = THROTTLED_RETRIES;
        let page = page.map_err(|error| ListError::Api(Box::new(error)))?;
        page.items.into_iter().for_each(&mut visit);
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params = params.continue_token(&token),
            None => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use k8s_openapi::api::core::v1::Node;
    use kube::client::Body;
    use kube::core::PartialObjectMeta;
    use serde_json::json;

    use super::*;

    /// Lists node metadata from a server that returns the second page with this status.
    async fn two_pages(second: u16) -> (Vec<String>, Result<(), ListError>) {
        let (service, mut server) = tower_test::mock::pair::<Request<Body>, Response<Body>>();
        let api: Api<PartialObjectMeta<Node>> = Api::all(kube::Client::new(service, "default"));
        let serve = async {
            for (name, query, next, code) in [
                ("n1", "limit=100", "t", 200),
                ("n2", "continue=t", "", 429),
                ("n2", "continue=t", "", second),
            ] {
                let (request, send) = server.next_request().await.unwrap();
                assert!(request.uri().query().unwrap().contains(query));
                let accept = request.headers().get("accept").unwrap().to_str().unwrap();
                assert!(accept.contains("as=PartialObjectMetadataList"), "{accept}");
                let page = json!({"code": code, "metadata": {"continue": next}, "items": [{"metadata": {"name": name}}]});
                let body = Body::from(page.to_string().into_bytes());
                send.send_response(Response::builder().status(code).body(body).unwrap());
            }
        };
        let mut names = Vec::new();
        let list = each(&api, ListParams::default(), |node| {
            names.extend(node.metadata.name);
        });
        let (result, ()) = tokio::join!(list, serve);
        (names, result)
    }

    #[tokio::test(start_paused = true)]
    async fn all_pages_are_read() {
        let (names, result) = two_pages(200).await;
        result.unwrap();
        assert_eq!(names, ["n1", "n2"]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_expired_page_is_an_error_and_not_the_end_of_the_list() {
        let (_, result) = two_pages(410).await;
        assert!(!result.unwrap_err().is_not_found());
    }
}
