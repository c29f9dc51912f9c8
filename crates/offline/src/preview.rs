//! The cluster-manager's writes in either mode, including the conditions that follow from objects.
//! In: the settings and objects. Out: the objects after those writes, and what was assumed of other components.
//! Invariant: an assumed write affects the plans, but is not in the returned objects.
//! Not here: conditions that follow from the nodes' reports, such as `RoutesReady`.

use model::intent::Condition;
use plan_cluster::others::{self, Cause, Hold};
use plan_cluster::{World, advertise, fabric, transport};
use serde_json::{Value, json};
use settings::{InForce, OvnTopology, Settings};

use crate::assumed::{self, Assumptions};
use crate::changes::Changes;
use crate::kind::{CUDN, RA};
use crate::objects::{Objects, set};
use crate::passes::{self, PASSES, Plans};
use crate::worlds::cluster;

/// The result of [`preview_changes`].
#[derive(Debug)]
pub struct Preview {
    /// The plans once nothing is left to write.
    pub plans: Plans,
    /// What other components must do first. Each completes the sentence "The plan assumes that".
    pub assumptions: Vec<&'static str>,
}

/// Writes what the cluster-manager would write, and changes the default network to the `requested` transport and routing.
///
/// # Errors
/// If the writes do not converge, which is a bug.
pub fn preview_changes(
    in_force: &InForce,
    requested: &InForce,
    objects: &mut Objects,
) -> Result<(Preview, Changes), String> {
    let mut changes = Changes::new(in_force);
    let preview = if in_force.settings.ovn.topology == OvnTopology::Adopt {
        adopt(&in_force.settings, objects)?
    } else {
        let plans = changes.complete(requested, objects)?;
        for (name, conditions) in &plans.conditions {
            set_conditions(objects.get_mut(CUDN, name), conditions);
        }
        Preview {
            plans,
            assumptions: changes.assumptions(),
        }
    };
    let plans = &preview.plans;
    for (name, plan) in plans.advertisements.iter().filter(|_| plans.hold.is_none()) {
        if let Some(object) = objects.get_mut(RA, name) {
            set(
                object,
                &["status", "status"],
                advertise::status_line(&plan.conditions).into(),
            );
            set_conditions(Some(object), &plan.conditions);
        }
    }
    Ok((preview, changes))
}

fn adopt(settings: &Settings, objects: &mut Objects) -> Result<Preview, String> {
    let (mut expected, mut assumptions, mut hold) = (objects.clone(), Assumptions::new(), None);
    for _ in 0..PASSES {
        let before = expected.clone();
        let world = cluster(settings, &expected);
        let mut plans = Plans::new(&world, settings);
        hold = others::hold(
            &world,
            &plans.fabric,
            &settings.network.nad,
            false,
            hold.as_ref(),
        )
        .filter(|hold| hold.cause != Cause::Unreported);
        assumed::ovn_kubernetes(&world, &plans, &mut expected, &mut assumptions)?;
        if expected == before && hold.is_none() && world.mismatches.is_empty() {
            assumed::node_agents(&world, &plans, &mut expected, &mut assumptions);
        }
        if expected != before {
            continue;
        }
        let complete = fabric::completed(world.world, &plans.fabric);
        for objects in [&mut expected, &mut *objects] {
            passes::roles(&plans, objects);
            match &hold {
                Some(hold) => write_held(hold, &complete, &plans, objects)?,
                None => passes::routing(&plans, objects)?,
            }
        }
        if expected == before {
            plans.hold = hold.map(|hold| hold.problem);
            finish_networks(&complete, &plans, objects);
            return Ok(Preview {
                plans,
                assumptions: assumptions.into_iter().collect(),
            });
        }
    }
    Err(format!(
        "the plan did not converge after {PASSES} reconciles"
    ))
}

/// While OVN-Kubernetes advertises networks itself, the cluster-manager only withdraws and deletes.
fn write_held(
    hold: &Hold,
    world: &World,
    plans: &Plans,
    objects: &mut Objects,
) -> Result<(), String> {
    for plan in plans
        .advertisements
        .keys()
        .filter_map(|name| hold.plan(world, name))
    {
        passes::advertised(&plan, objects)?;
    }
    passes::remove_ours(objects, RA, |name| {
        !hold.keeps_fabric || !hold.advertisements.contains(name)
    });
    if !hold.keeps_fabric {
        passes::remove_bases(objects, None);
    }
    Ok(())
}

/// Writes adopt mode's condition, and completes the deletions that waited for OVN-Kubernetes' finalizer.
fn finish_networks(world: &World, plans: &Plans, objects: &mut Objects) {
    let names: Vec<String> = objects
        .all(CUDN)
        .filter_map(crate::objects::key_of)
        .collect();
    for name in names {
        if let Some(cudn) = world.cudns.get(&name) {
            let condition =
                transport::beside(world, cudn, &plans.advertisements, plans.hold.as_ref());
            set_conditions(objects.get_mut(CUDN, &name), condition.as_slice());
        } else {
            objects.remove(CUDN, &name);
        }
    }
}

/// Updates the wanted conditions, and keeps those of other writers.
fn set_conditions(object: Option<&mut Value>, wanted: &[Condition]) {
    let Some(object) = object else { return };
    let stored = object
        .pointer("/status/conditions")
        .and_then(Value::as_array);
    let stored = stored.cloned().unwrap_or_default();
    let is = |entry: &Value, kind: &str| entry.get("type").is_some_and(|found| found == kind);
    let mut list = stored.clone();
    if wanted
        .iter()
        .all(|condition| condition.kind != transport::BESIDE)
    {
        list.retain(|entry| !is(entry, transport::BESIDE));
    }
    for condition in wanted {
        if !list.iter().any(|entry| is(entry, condition.kind)) {
            // The type requires a time.
            list.push(
                json!({"type": condition.kind, "lastTransitionTime": "1970-01-01T00:00:00Z"}),
            );
        }
        for entry in list.iter_mut().filter(|entry| is(entry, condition.kind)) {
            set(entry, &["status"], condition.word().into());
            set(entry, &["reason"], condition.reason.as_str().into());
            set(entry, &["message"], condition.message.as_str().into());
        }
    }
    if !list.is_empty() {
        set(object, &["status", "conditions"], list.into());
    } else if !stored.is_empty()
        && let Some(Value::Object(status)) = object.get_mut("status")
    {
        status.remove("conditions");
    }
}
