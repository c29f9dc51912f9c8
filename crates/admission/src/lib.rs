//! Validates an object without a cluster, as an API server with noverlay's CRDs would.
//! In: an object, and the one that it replaces. Out: the object with its defaults, and every violation with its field path.
//! Invariant: schemas and rules come from `manifests/crds` and from the Kubernetes API types. None is repeated here.
//! Not here: admission policies and webhooks, checks that need other objects, reading files (`input`).

mod functions;
mod kinds;
mod metadata;
mod rules;
mod schema;
mod violation;

use serde_json::Value;

pub use kinds::Kind;
pub use violation::{Cause, Violation};

/// Validates objects. It keeps compiled rules and patterns, so use one for all objects.
#[derive(Default)]
pub struct Validator {
    rules: rules::Rules,
    patterns: schema::Patterns,
}

impl Validator {
    /// Applies the API server's defaults to `object`, and returns why the server would reject it.
    ///
    /// With `old`, this is an update: transition rules apply, and unchanged values are not validated again.
    /// The status of a custom resource is not validated, because only controllers write it.
    pub fn review(
        &mut self,
        kind: &Kind,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Vec<Violation> {
        apply_defaults(kind, object);
        let root = schema::Field::root(kind.schema(), object, old);
        let mut out = Vec::new();
        root.visit(&mut |field| schema::check(field, &mut self.patterns, &mut out));
        // Rules and decoding assume the structure that the schema describes.
        if out.iter().all(|found| found.cause == Cause::UnknownField) {
            let unknown = out.len();
            root.visit(&mut |field| self.rules.check(field, &mut out));
            if out.len() == unknown {
                out.extend(kind.decode(object));
            }
        }
        metadata::check(kind, object, &mut out);
        out
    }
}

/// Applies the API server's defaults without validating.
pub fn apply_defaults(kind: &Kind, object: &mut Value) {
    metadata::apply_defaults(kind, object);
    schema::apply_defaults(kind.schema(), object);
}

/// What OVN-Kubernetes' CRD rejects in a ClusterUserDefinedNetwork, although noverlay's CRD allows it.
///
/// In adopt mode, the cluster has OVN-Kubernetes' CRD.
#[must_use]
pub fn not_in_ovn_kubernetes(kind: &Kind, object: &Value) -> Vec<Violation> {
    let network = object
        .pointer("/spec/network")
        .filter(|_| kind.name == "ClusterUserDefinedNetwork");
    let field = |key: &str| network.and_then(|network| network.get(key));
    let transport = field("transport")
        .filter(|transport| *transport == "Geneve")
        .map(|_| {
            let message =
                "OVN-Kubernetes' CRD does not allow \"Geneve\"; omit the field to use Geneve";
            Violation::new(Cause::Invalid, "spec.network.transport", message)
        });
    let options = field("noOverlayOptions").map(|_| {
        let message = "unknown field in OVN-Kubernetes' CRD; use noOverlay";
        Violation::new(
            Cause::UnknownField,
            "spec.network.noOverlayOptions",
            message,
        )
    });
    transport.into_iter().chain(options).collect()
}

#[cfg(test)]
mod recorded;
#[cfg(test)]
mod tests;
