//! Replaces generated FRRConfigurations without deleting the old ones before the new ones can be stored.
//! In: the jobs of one RouteAdvertisements or of the fabric. Out: applies, then deletions.
//! Invariant: a replaced object is deleted only if its replacements are stored, or only a conflict keeps them out.
//! Not here: which objects are wanted (`plan_cluster::advertise`).
//!
//! An object's name depends on its source, its namespace and the fabric's AS number. frr-k8s' webhook fails closed and does not
//! guard deletions, so while it is down the old objects could be deleted and the new ones not created. While it is up, it rejects
//! new objects that conflict with the old ones on a node, so deletions cannot simply wait. A dry run tells the two cases apart:
//! an object that selects no node conflicts with nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::frr_configuration::FRRConfiguration;
use kube::Resource;
use model::frr::FrrConfiguration;
use model::node::HOSTNAME_LABEL;
use model::selector::{LabelSelector, Labels, Operator, Requirement};
use model::{NodeName, ObjectKey};
use plan_cluster::{World, fabric};
use telemetry::Chain;

use super::ClusterReconciler;
use super::frr::node_of;
use super::writes::{Done, Job, What, body};
use crate::key::Key;

/// New objects, and the deletions that wait for them.
#[derive(Debug, Default)]
struct Replacement {
    new: Vec<Arc<FrrConfiguration>>,
    old: Vec<Job>,
}

/// Splits deletions into those that wait for nothing and those of replaced objects.
///
/// The fabric is replaced as a `whole`, because its nodes peer with each other. Other objects are replaced node by node.
fn split(
    world: &World,
    whole: bool,
    applies: &[Job],
    deletions: Vec<Job>,
) -> (Vec<Job>, Vec<Replacement>) {
    let scope = |node: NodeName| (!whole).then_some(node);
    let mut replacements: BTreeMap<Option<NodeName>, Replacement> = BTreeMap::new();
    for job in applies {
        if let (What::Configure(object), Some(node)) = (&job.what, &job.node)
            && !world.frr.contains_key(&job.key)
        {
            let replacement = replacements.entry(scope(node.clone())).or_default();
            replacement.new.push(Arc::clone(object));
        }
    }
    let mut free = Vec::new();
    for job in deletions {
        let object = world.frr.get(&job.key).and_then(|o| o.as_ref().ok());
        let node = object.and_then(|object| node_of(object));
        let node = node.filter(|node| world.nodes.contains_key(node));
        match node.and_then(|node| replacements.get_mut(&scope(node))) {
            Some(replacement) => replacement.old.push(job),
            None => free.push(job),
        }
    }
    let replacements = replacements.into_values().filter(|r| !r.old.is_empty());
    (free, replacements.collect())
}

/// A copy with a node selector that matches no node.
fn on_no_node(object: &FrrConfiguration) -> FrrConfiguration {
    let requirement = |operator| Requirement {
        key: HOSTNAME_LABEL.to_owned(),
        operator,
        values: Vec::new(),
    };
    let contradiction = [Operator::DoesNotExist, Operator::Exists].map(requirement);
    FrrConfiguration {
        node_selector: LabelSelector {
            match_labels: Labels::new(),
            match_expressions: contradiction.into(),
        },
        ..object.clone()
    }
}

impl ClusterReconciler {
    /// Does all FRRConfiguration jobs of a subject.
    pub(super) async fn write_replacing(
        &mut self,
        world: &World,
        subject: &Key,
        jobs: Vec<Job>,
    ) -> Done {
        let kind = FRRConfiguration::kind(&());
        let keys = jobs.iter().map(|job| job.key.clone()).collect();
        self.refusals.retain(subject, &kind, &keys);
        let is_deletion = |job: &Job| matches!(job.what, What::Delete { .. });
        let (deletions, applies): (Vec<Job>, Vec<Job>) = jobs.into_iter().partition(is_deletion);
        let whole = *subject == Key::Advertisement(fabric::base_name());
        let (mut deletions, replacements) = split(world, whole, &applies, deletions);
        let applied = self.write_more::<FRRConfiguration>(subject, applies).await;
        let mut unblocked = BTreeSet::new();
        let mut may_probe = true;
        for Replacement { mut new, old } in replacements {
            new.retain(|object| !applied.written.contains(&object.key));
            if new.is_empty()
                || self
                    .only_conflicts(subject, &new, &applied, &mut may_probe)
                    .await
            {
                unblocked.extend(new.iter().map(|object| object.key.clone()));
                deletions.extend(old);
            }
        }
        let deleted = self
            .write_more::<FRRConfiguration>(subject, deletions)
            .await;
        if !deleted.written.is_empty() {
            // The nodes have no configuration until the replacements are stored.
            self.refusals.retry_now(subject, &kind, &unblocked);
        }
        applied.and(deleted)
    }

    /// Whether the API server denied all `missing` objects, but accepts one of them if it selects no node.
    ///
    /// The dry run follows a denial of this pass, and so shares its backoff. After one that times out, `may_probe` is false.
    async fn only_conflicts(
        &self,
        subject: &Key,
        missing: &[Arc<FrrConfiguration>],
        applied: &Done,
        may_probe: &mut bool,
    ) -> bool {
        let kind = FRRConfiguration::kind(&());
        let is_denied = |key: &ObjectKey| self.refusals.is_denied(subject, &kind, key);
        let latest = missing.iter().find(|o| applied.rejected.contains(&o.key));
        let all_denied = missing.iter().all(|object| is_denied(&object.key));
        let Some(object) = latest.filter(|_| all_denied && *may_probe) else {
            return false;
        };
        let (writer, probe) = (&self.clients.writer, body(&on_no_node(object)));
        let result = writer.dry_run::<FRRConfiguration>(&object.key, probe).await;
        if let Err(error) = &result {
            *may_probe = !error.is_unavailable();
            tracing::info!(error = %Chain(error), "keeping old FRRConfigurations until their replacements can be stored");
        }
        result.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Node;
    use plan_cluster::RA_KEY;
    use serde_json::json;

    use super::*;

    /// The object `NODE-SUFFIX`, generated for that node.
    fn object(name: &str) -> Arc<FrrConfiguration> {
        let (node, _) = name.split_once('-').unwrap();
        Arc::new(FrrConfiguration {
            key: ObjectKey::new("ns", name),
            labels: Labels::new(),
            annotations: [(RA_KEY.to_owned(), format!("ra/source/{node}"))].into(),
            node_selector: LabelSelector::label(HOSTNAME_LABEL, node),
            routers: Vec::new(),
            bfd_profiles: Vec::new(),
            raw: None,
        })
    }

    /// Names of the free deletions, and of those of each replacement. Node n3 does not exist.
    fn deletions(whole: bool, applied: &[&str]) -> (String, Vec<String>) {
        let mut world = World::default();
        for name in ["n1", "n2"] {
            let node: Node = serde_json::from_value(json!({"metadata": {"name": name}})).unwrap();
            world.nodes.insert(name.into(), api::decode_node(&node));
        }
        let surplus = ["n1-old", "n2-old", "n3-old"].map(object);
        for stored in surplus.iter().cloned().chain([object("n2-stored")]) {
            world.frr.insert(stored.key.clone(), Ok(stored));
        }
        let apply = |object: Arc<FrrConfiguration>| Job {
            key: object.key.clone(),
            node: node_of(&object),
            what: What::Configure(object),
        };
        let applies: Vec<Job> = applied.iter().copied().map(object).map(apply).collect();
        let deletions = surplus.map(|object| Job {
            key: object.key.clone(),
            node: None,
            what: What::Delete { uid: String::new() },
        });
        let (free, replacements) = split(&world, whole, &applies, deletions.into());
        let names = |jobs: &[Job]| {
            let names: Vec<&str> = jobs.iter().map(|job| job.key.name.as_str()).collect();
            names.join(" ")
        };
        let held = replacements.iter().map(|r| names(&r.old)).collect();
        (names(&free), held)
    }

    #[test]
    fn a_deletion_waits_only_for_new_objects_of_its_own_node() {
        let (free, held) = deletions(false, &["n1-new", "n2-stored"]);
        assert_eq!(free, "n2-old n3-old");
        assert_eq!(held, ["n1-old"]);
    }

    #[test]
    fn the_fabric_is_replaced_as_a_whole_except_for_deleted_nodes() {
        let (free, held) = deletions(true, &["n1-new"]);
        assert_eq!(free, "n3-old");
        assert_eq!(held, ["n1-old n2-old"]);
    }

    #[test]
    fn a_rollback_waits_for_nothing() {
        let (free, held) = deletions(true, &[]);
        assert_eq!(free, "n1-old n2-old n3-old");
        assert!(held.is_empty());
    }
}
