//! One pass after the other, until nothing changes.
//! In: objects, settings. Out: plans, and the objects that they lead to.
//! Invariant: what is written here has the fields that the manager writes.
//! Not here: decisions (`plan-cluster`), refusals of an API server.

use std::collections::BTreeMap;

use api::frr_configuration::FRRConfiguration;
use api::route_advertisements::RouteAdvertisements;
use model::intent::Condition;
use model::node::annotation::{NODE_ID, NODE_SUBNETS};
use model::user_network::Attachment;
use model::{NetworkName, NodeName, ObjectKey, intent};
use plan_cluster::attachments::{self, FINALIZER, NAME_LABEL, Wanted};
use plan_cluster::attachments::{Configured, DefaultWanted};
use plan_cluster::fabric::roles::ROLE_LABEL;
use plan_cluster::in_force::Memory;
use plan_cluster::transport::DefaultNetwork;
use plan_cluster::{
    Cluster, FABRIC_LABEL, MANAGED_BY, advertise, fabric, generated, networks, others, transport,
};
use serde_json::{Value, json};
use settings::{InForce, Settings};

use crate::apply;
use crate::kind::{CUDN, FRR, NAD, NODE, RA};
use crate::objects::{Objects, set};
use crate::worlds::remembering;

/// Most passes: each writes what the one before led to, and few things lead to more than three.
pub(crate) const PASSES: usize = 20;

/// Everything that is planned of one world.
#[derive(Debug)]
pub struct Plans {
    /// Node ids and node subnets.
    pub networks: networks::Plan,
    /// The managed fabric.
    pub fabric: fabric::Plan,
    /// Per-node FRRConfigurations, by RouteAdvertisements.
    pub advertisements: BTreeMap<String, advertise::Plan>,
    /// NetworkAttachmentDefinitions.
    pub attachments: attachments::Plan,
    /// `annotation` of RouteAdvertisements on the default network's object; `None` where there need be none.
    pub default_attachment: Option<DefaultWanted>,
    /// `NetworkCreated` and `TransportAccepted`, by ClusterUserDefinedNetwork.
    pub conditions: BTreeMap<String, Vec<Condition>>,
    /// The default network's transport.
    pub state: DefaultNetwork,
    /// Why the cluster-manager would not write the fabric or advertise anything new.
    pub hold: Option<model::Problem>,
}

impl Plans {
    /// The plans of a world as the API server has it.
    #[must_use]
    pub fn new(world: &Cluster, settings: &Settings) -> Self {
        Self::refusing(world, settings, Configured::default())
    }

    /// The same, where something else is asked for than what is in force.
    fn refusing(world: &Cluster, settings: &Settings, mut configured: Configured) -> Self {
        configured.in_force = settings.network_in_force();
        let complete = world.clone().map(fabric::complete);
        let advertisements = complete.plan_advertisements();
        let advertised = attachments::advertised(&complete, &advertisements);
        let attachments = complete.plan_attachments(&advertised);
        let conditions = complete.cudns.iter().map(|(name, cudn)| {
            let created = attachments.created.get(name).cloned();
            let accepted = if complete.beside && matches!(cudn.annotated, Some(Err(_))) {
                transport::beside(&complete, cudn, &advertisements, None)
            } else {
                complete.transport_accepted(cudn, &advertisements)
            };
            let support =
                plan_cluster::network_support::unsupported(cudn, &complete.transport(cudn))
                    .filter(|_| settings.pod_network.cni);
            let all = [created, accepted, support].into_iter().flatten();
            (
                name.clone(),
                all.chain(plan_cluster::tenants::conditions(&complete, cudn))
                    .collect(),
            )
        });
        let fabric = fabric::plan(world);
        let nad = &settings.network.nad;
        let hold = others::hold(world, &fabric, nad, configured.network_stays, None);
        // Nodes in a file need not have a node-agent yet, and these passes annotate NetworkAttachmentDefinitions themselves.
        let hold = hold.filter(|hold| matches!(hold.cause, others::Cause::Reported(_)));
        let mut networks = networks::plan_allocations(networks::Inputs::new(world));
        networks.problems.extend(world.mismatches.iter().cloned());
        Self {
            networks,
            fabric,
            hold: hold.map(|hold| hold.problem),
            state: transport::default_network(&complete, &advertisements),
            default_attachment: attachments::of_default_network(
                &complete,
                &settings.network.nad,
                &advertised,
                &configured,
            ),
            conditions: conditions.collect(),
            attachments,
            advertisements,
        }
    }
}

pub(crate) fn settle_remembering(
    in_force: &InForce,
    memory: &Memory,
    objects: &mut Objects,
) -> Result<Plans, String> {
    let configured = Configured {
        in_force: String::new(),
        refused: in_force.refused.clone(),
        network_stays: in_force.network_stays,
    };
    settled(&in_force.settings, &configured, memory, objects)
}

pub(crate) fn settled(
    settings: &Settings,
    configured: &Configured,
    memory: &Memory,
    objects: &mut Objects,
) -> Result<Plans, String> {
    for _ in 0..PASSES {
        let world = remembering(settings, objects, memory);
        let plans = Plans::refusing(&world, settings, configured.clone());
        let before = objects.clone();
        crate::vteps::write(&world.vteps, objects);
        write(&plans, settings, objects)?;
        if *objects == before {
            return Ok(plans);
        }
    }
    Err(format!(
        "the plan did not converge after {PASSES} reconciles"
    ))
}

/// Writes what is planned.
///
/// # Errors
/// Where an object has no kind or name, which is a defect of ours.
pub fn write(plans: &Plans, settings: &Settings, objects: &mut Objects) -> Result<(), String> {
    roles(plans, objects);
    allocations(plans, objects);
    routing(plans, objects)?;
    attached(&plans.attachments, objects)?;
    default_attached(plans, settings, objects)
}

/// Writes the managed fabric and the generated FRRConfigurations.
pub(crate) fn routing(plans: &Plans, objects: &mut Objects) -> Result<(), String> {
    of_fabric(plans, objects)?;
    plans
        .advertisements
        .values()
        .try_for_each(|plan| advertised(plan, objects))
}

pub(crate) fn advertised(plan: &advertise::Plan, objects: &mut Objects) -> Result<(), String> {
    for object in plan.desired.values() {
        put_frr(object, objects)?;
    }
    for key in &plan.surplus {
        objects.remove(FRR, &key.to_string());
    }
    Ok(())
}

pub(crate) fn roles(plans: &Plans, objects: &mut Objects) {
    let fabric = plans.advertisements.get(&fabric::base_name());
    let names: Vec<String> = objects
        .nodes()
        .into_iter()
        .map(|n| n.name.to_string())
        .collect();
    for name in names {
        let role = fabric.and_then(|plan| plan.roles.get(&NodeName::from(name.as_str())));
        let Some(node) = objects.get_mut(NODE, &name) else {
            continue;
        };
        match role {
            Some(role) => set(
                node,
                &["metadata", "labels", ROLE_LABEL],
                role.word().into(),
            ),
            None => {
                let labels = node.pointer_mut("/metadata/labels");
                if let Some(labels) = labels.and_then(Value::as_object_mut) {
                    labels.remove(ROLE_LABEL);
                }
            }
        }
    }
}

pub(crate) fn allocations(plans: &Plans, objects: &mut Objects) {
    for (name, allocation) in &plans.networks.allocations {
        let Some(node) = objects.get_mut(NODE, name.as_str()) else {
            continue;
        };
        if let Some(id) = allocation.node_id {
            set(
                node,
                &["metadata", "annotations", NODE_ID],
                id.to_string().into(),
            );
        }
        if let Some(subnets) = &allocation.subnets {
            let texts = |list: &Vec<model::Prefix>| -> Vec<String> {
                list.iter().map(ToString::to_string).collect()
            };
            let map: BTreeMap<&str, Vec<String>> = subnets
                .iter()
                .map(|(network, list)| (network.as_str(), texts(list)))
                .collect();
            set(
                node,
                &["metadata", "annotations", NODE_SUBNETS],
                json!(map).to_string().into(),
            );
        }
    }
}

/// What stands there as it is wanted is not written.
fn put_frr(object: &model::frr::FrrConfiguration, objects: &mut Objects) -> Result<(), String> {
    let existing = objects.get(FRR, &object.key.to_string());
    let existing = existing.and_then(|existing| {
        let typed = serde_json::from_value::<FRRConfiguration>(existing.clone()).ok()?;
        let source = api::decode_source(object.key.clone(), Ok(typed));
        source.object.ok()
    });
    let audience = api::audience::labels(&object.node_selector);
    let existing = existing.filter(|existing| {
        let mut labels = audience.iter();
        labels.all(|(key, value)| existing.labels.get(key) == Some(value))
    });
    if existing.is_some_and(|existing| generated::is_as_wanted(&existing, object)) {
        return Ok(());
    }
    let object = serde_json::to_value(api::audience::labeled(object));
    objects.add(object.map_err(|error| error.to_string())?)
}

fn of_fabric(plans: &Plans, objects: &mut Objects) -> Result<(), String> {
    let base = plans.fabric.base.as_ref();
    if let Some(base) = base {
        put_frr(base, objects)?;
    }
    remove_bases(objects, base.map(|base| base.key.to_string()));
    let wanted = &plans.fabric.advertisements;
    for ra in wanted.values() {
        if !objects
            .get(RA, &ra.name)
            .is_some_and(|o| is_advertisement(o, ra))
        {
            objects.add(advertisement(ra))?;
        }
    }
    remove_ours(objects, RA, |name| {
        name.starts_with("ovnk-managed-") && !wanted.contains_key(name)
    });
    for name in &plans.fabric.labelled {
        if let Some(cudn) = objects.get_mut(CUDN, name) {
            set(
                cudn,
                &["metadata", "labels", NAME_LABEL],
                generated::label_value(name).into(),
            );
        }
    }
    Ok(())
}

/// Whether an object is that RouteAdvertisements of the fabric already.
fn is_advertisement(existing: &Value, wanted: &intent::RouteAdvertisements) -> bool {
    let typed = serde_json::from_value::<RouteAdvertisements>(existing.clone()).ok();
    let Some(typed) = typed else {
        return false;
    };
    let labels = typed.metadata.labels.clone().unwrap_or_default();
    let spec = intent::RouteAdvertisements::try_from(&typed);
    fabric::labels()
        .iter()
        .all(|(key, value)| labels.get(key) == Some(value))
        && spec.is_ok_and(|mut spec| {
            (spec.generation, spec.created) = (wanted.generation, wanted.created);
            spec == *wanted
        })
}

/// A RouteAdvertisements of the fabric as the manager writes it.
#[must_use]
pub(crate) fn advertisement(ra: &intent::RouteAdvertisements) -> Value {
    json!({
        "apiVersion": "k8s.ovn.org/v1", "kind": RA,
        "metadata": {"name": ra.name, "labels": fabric::labels()},
        "spec": api::route_advertisements::spec_of(ra),
    })
}

/// Deletes the fabric's template in every namespace but that of `wanted`.
pub(crate) fn remove_bases(objects: &mut Objects, wanted: Option<String>) {
    let suffix = format!("/{}", fabric::base_name());
    remove_ours(objects, FRR, |key| {
        key.ends_with(&suffix) && Some(key) != wanted.as_deref()
    });
}

/// Deletes objects that bear our label and that of the fabric.
pub(crate) fn remove_ours(objects: &mut Objects, kind: &str, is_surplus: impl Fn(&str) -> bool) {
    let labelled = |object: &Value, (key, value): (&str, &str)| {
        let labels = object
            .pointer("/metadata/labels")
            .and_then(Value::as_object);
        labels.and_then(|l| l.get(key)).and_then(Value::as_str) == Some(value)
    };
    let found = objects
        .all(kind)
        .filter(|o| labelled(o, MANAGED_BY) && labelled(o, FABRIC_LABEL));
    let keys = found.filter_map(crate::objects::key_of);
    let keys: Vec<String> = keys.filter(|key| is_surplus(key)).collect();
    for key in keys {
        objects.remove(kind, &key);
    }
}

pub(crate) fn attached(plan: &attachments::Plan, objects: &mut Objects) -> Result<(), String> {
    for (key, wanted) in &plan.desired {
        put_attachment(key, wanted, objects)?;
    }
    for key in plan.surplus.keys() {
        objects.remove(NAD, &key.to_string());
    }
    for (name, wanted) in &plan.finalizers {
        let kind = model::user_network::tenant::kind_of(name);
        let Some(cudn) = objects.get_mut(kind, name) else {
            continue;
        };
        let gone = !wanted && cudn.pointer("/metadata/deletionTimestamp").is_some();
        if gone {
            objects.remove(kind, name);
        } else if *wanted {
            let list = cudn
                .pointer("/metadata/finalizers")
                .and_then(Value::as_array);
            let mut list = list.cloned().unwrap_or_default();
            if !list.iter().any(|entry| entry == FINALIZER) {
                list.push(FINALIZER.into());
            }
            set(cudn, &["metadata", "finalizers"], list.into());
        }
    }
    Ok(())
}

fn default_attached(
    plans: &Plans,
    settings: &Settings,
    objects: &mut Objects,
) -> Result<(), String> {
    let Some(wanted) = &plans.default_attachment else {
        return Ok(());
    };
    let key = &settings.network.nad;
    let existing = objects.get(NAD, &key.to_string());
    let existing = existing.map(api::read_attachment);
    let config = api::nad::default_config();
    if existing.is_some_and(|e| wanted.describes(&e) && same_json(&e.config, &config)) {
        return Ok(());
    }
    let metadata = json!({
        "namespace": key.namespace, "name": key.name,
        "labels": {MANAGED_BY.0: MANAGED_BY.1}, "annotations": wanted.0,
    });
    let object = json!({
        "apiVersion": "k8s.cni.cncf.io/v1", "kind": NAD, "metadata": metadata,
        "spec": {"config": config},
    });
    apply_attachment(key, object, objects)
}

/// Whether two texts say the same in JSON.
fn same_json(a: &str, b: &str) -> bool {
    let value = |text: &str| serde_json::from_str::<Value>(text).ok();
    a == b || value(a).is_some_and(|a| value(b) == Some(a))
}

fn put_attachment(key: &ObjectKey, wanted: &Wanted, objects: &mut Objects) -> Result<(), String> {
    let (network, spec): (&NetworkName, _) = (&wanted.network.0, &wanted.network.1);
    let config = api::nad::annotated_config(network, spec, key, &wanted.annotations);
    let existing = objects.get(NAD, &key.to_string());
    let attachment = existing.map(api::read_attachment);
    let is_right = |e: &Attachment| wanted.describes(e) && same_json(&e.config, &config);
    if attachment.as_ref().is_some_and(is_right) {
        return Ok(());
    }
    let uid = existing.and_then(|o| o.pointer("/metadata/uid")).cloned();
    let object = json!({
        "apiVersion": "k8s.cni.cncf.io/v1", "kind": NAD,
        "metadata": {
            "namespace": key.namespace, "name": key.name,
            "uid": uid.unwrap_or_else(|| format!("nad-{key}").into()),
            "labels": wanted.labels, "annotations": wanted.annotations, "finalizers": [FINALIZER],
            "ownerReferences": [api::nad::owner(&wanted.owner.0, &wanted.owner.1)],
        },
        "spec": {"config": config},
    });
    apply_attachment(key, object, objects)
}

/// Applies an object as the cluster-manager, which removes the fields that it no longer sets.
fn apply_attachment(key: &ObjectKey, object: Value, objects: &mut Objects) -> Result<(), String> {
    let stored = objects.get(NAD, &key.to_string());
    match stored.and_then(|stored| apply::server_side(stored, &object, "noverlay-cluster-manager"))
    {
        Some(merged) => objects.put(merged),
        None => objects.add(object),
    }
}
