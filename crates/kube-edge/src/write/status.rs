//! Status writes, including the removal of conditions that another field manager also owns.
//! In: a status and obsolete condition types. Out: one apply, and a JSON patch if a condition survives it.
//! Invariant: the patch removes only conditions of the given types. Not here: which conditions are wanted.

use http::HeaderValue;
use http::header::CONTENT_TYPE;
use kube::Resource;
use kube::api::{Patch, PatchParams};
use kube::core::{ApiResource, DynamicObject, Request};
use model::ObjectKey;
use serde_json::{Value, json};

use super::{Only, WriteError, Writer};
use crate::outcome::Outcome;

impl Writer {
    /// Applies `status` of an object.
    ///
    /// # Errors
    /// When the server refuses or does not answer.
    pub async fn apply_status<K>(&self, key: &ObjectKey, status: Value) -> Result<(), WriteError>
    where
        K: Resource<DynamicType = ()>,
    {
        self.apply_status_without::<K>(key, status, &[]).await
    }

    /// Applies `status` and removes the conditions of the `obsolete` types.
    ///
    /// An apply removes a condition only if no other field manager owns it. OVN-Kubernetes applies every condition that it
    /// finds, and so becomes a second owner of ours.
    ///
    /// # Errors
    /// If the API server rejects a write or does not respond.
    pub async fn apply_status_without<K>(
        &self,
        key: &ObjectKey,
        status: Value,
        obsolete: &[&str],
    ) -> Result<(), WriteError>
    where
        K: Resource<DynamicType = ()>,
    {
        self.apply_status_of(&ApiResource::erase::<K>(&()), key, status, obsolete)
            .await
    }

    /// [`Self::apply_status_without`] for a kind that has no Rust type.
    ///
    /// # Errors
    /// If the API server rejects a write or does not respond.
    pub async fn apply_status_of(
        &self,
        resource: &ApiResource,
        key: &ObjectKey,
        status: Value,
        obsolete: &[&str],
    ) -> Result<(), WriteError> {
        let api = self.api_of(resource, key);
        let body = self.body(resource, key, Only::default(), json!({"status": status}));
        let params = PatchParams::apply(self.manager).force();
        let patch = Patch::Apply(&body);
        let call = api.patch_status(&key.name, &params, &patch);
        let stored = self.call("apply status of", &resource.kind, key, call);
        let stored = self.ended(resource, Outcome::Status, stored.await)?;
        let operations = removals(&stored.data, obsolete);
        if operations.is_empty() {
            return Ok(());
        }
        let call = self.patch_status(api.resource_url(), &key.name, operations);
        let done = self.call("patch status of", &resource.kind, key, call);
        self.ended(resource, Outcome::Status, done.await.map(drop))
    }

    /// Sends a JSON patch. `kube` offers that content type only with another dependency.
    async fn patch_status(
        &self,
        url: &str,
        name: &str,
        operations: Vec<Value>,
    ) -> kube::Result<DynamicObject> {
        let params = PatchParams {
            field_manager: Some(self.manager.to_owned()),
            ..PatchParams::default()
        };
        let patch = Patch::Merge(operations);
        let request = Request::new(url).patch_subresource("status", name, &params, &patch);
        let mut request = request.map_err(kube::Error::BuildRequest)?;
        let json_patch = HeaderValue::from_static("application/json-patch+json");
        request.headers_mut().insert(CONTENT_TYPE, json_patch);
        // The client repairs only the responses to named calls.
        request.extensions_mut().insert("patch_status");
        self.client.request(request).await
    }
}

/// JSON patch operations, last index first. Each removal fails if another condition has moved to its index.
fn removals(object: &Value, obsolete: &[&str]) -> Vec<Value> {
    let conditions = object.pointer("/status/conditions");
    let conditions = conditions.and_then(Value::as_array);
    let conditions = conditions.map(Vec::as_slice).unwrap_or_default();
    let mut operations = Vec::new();
    for (index, condition) in conditions.iter().enumerate().rev() {
        let kind = condition.get("type").and_then(Value::as_str);
        if let Some(kind) = kind.filter(|kind| obsolete.contains(kind)) {
            let path = format!("/status/conditions/{index}");
            operations.push(json!({"op": "test", "path": format!("{path}/type"), "value": kind}));
            operations.push(json!({"op": "remove", "path": path}));
        }
    }
    operations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn obsolete_conditions_are_removed_from_the_end_and_each_is_tested_first() {
        let object =
            json!({"status": {"conditions": [{"type": "A"}, {"type": "B"}, {"type": "C"}]}});
        let expected = [
            json!({"op": "test", "path": "/status/conditions/2/type", "value": "C"}),
            json!({"op": "remove", "path": "/status/conditions/2"}),
            json!({"op": "test", "path": "/status/conditions/0/type", "value": "A"}),
            json!({"op": "remove", "path": "/status/conditions/0"}),
        ];
        assert_eq!(removals(&object, &["A", "C", "D"]), expected);
        assert!(removals(&json!({}), &["A"]).is_empty());
    }
}
