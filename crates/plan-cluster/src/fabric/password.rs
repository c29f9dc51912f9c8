//! Decides whether the managed fabric uses the generated password.
//! In: the settings and all FRRConfigurations. Out: the settings to plan with.
//! Invariant: it is never added to existing sessions without a password, because that would reset them.
//! Not here: the Secret, which the cluster-manager creates.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::frr::{GENERATED_SECRET, Peer, Session};

use super::base_name;
use crate::generated::{self, label_value};
use crate::world::{FabricSettings, World};

pub(super) fn in_effect(world: &World, mut settings: FabricSettings) -> FabricSettings {
    if settings.password_secret.as_deref() == Some(GENERATED_SECRET) && !may_use_generated(world) {
        settings.password_secret = None;
    }
    settings
}

fn may_use_generated(world: &World) -> bool {
    let sessions = sessions_with_nodes(world);
    let is_generated = |s: &&Session| s.password_secret.as_deref() == Some(GENERATED_SECRET);
    let has_password = |s: &&Session| s.password_secret.is_some() || s.password.is_some();
    // Once it is in use, an edited or added object must not remove it from all sessions.
    sessions.iter().any(is_generated)
        || (sessions.iter().all(has_password) && !has_unreadable_object(world))
}

/// This includes a mesh that the user or OVN-Kubernetes configured, which the fabric takes over.
fn sessions_with_nodes(world: &World) -> Vec<&Session> {
    let nodes = world.nodes.values();
    let addresses: BTreeSet<IpAddr> = nodes.flat_map(|node| &node.internal_ips).copied().collect();
    let objects = world.frr.values().flatten();
    objects
        .flat_map(|object| &object.routers)
        .flat_map(|router| &router.neighbors)
        .filter(|neighbor| match &neighbor.peer {
            Peer::Address(text) => text
                .parse::<IpAddr>()
                .is_ok_and(|ip| addresses.contains(&ip)),
            Peer::Interface(_) => false,
        })
        .map(|neighbor| &neighbor.session)
        .collect()
}

/// Such an object shows that a fabric exists, but not whether it has a password.
fn has_unreadable_object(world: &World) -> bool {
    let base = base_name();
    let label = label_value(&base);
    let mut objects = world.frr.iter();
    objects.any(|(key, object)| key.name == base && object.is_err())
        || generated::all(world).any(|o| o.label() == Some(label.as_str()) && o.object().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fabric::{base_key, plan};
    use crate::samples::{add, mk_source, mk_world, settle};

    fn configure(world: &mut World, secret: Option<&str>) {
        world.fabric.as_mut().unwrap().password_secret = secret.map(str::to_owned);
    }

    fn planned(world: &World) -> Option<String> {
        plan(world).settings.unwrap().password_secret
    }

    #[test]
    fn a_new_fabric_gets_the_password_and_keeps_it() {
        let mut world = mk_world();
        configure(&mut world, Some(GENERATED_SECRET));
        add(&mut world, mk_source("router", &["172.30.0.254"]));
        settle(&mut world);
        let sessions = sessions_with_nodes(&world);
        assert!(sessions.len() >= world.nodes.len());
        for session in sessions {
            assert_eq!(session.password_secret.as_deref(), Some(GENERATED_SECRET));
        }
        add(&mut world, mk_source("mesh", &["172.30.0.2"]));
        assert_eq!(planned(&world).as_deref(), Some(GENERATED_SECRET));
        configure(&mut world, None);
        assert_eq!(planned(&world), None);
    }

    #[test]
    fn an_upgrade_changes_nothing_even_if_the_base_object_is_missing() {
        let mut world = mk_world();
        settle(&mut world);
        let before = plan(&world);
        configure(&mut world, Some(GENERATED_SECRET));
        assert_eq!(plan(&world), before);
        world.frr.remove(&base_key(world.fabric.as_ref().unwrap()));
        assert_eq!(planned(&world), None);
    }

    #[test]
    fn an_existing_fabric_takes_a_named_secret_and_stays_protected_without_it() {
        let mut world = mk_world();
        settle(&mut world);
        configure(&mut world, Some("own"));
        assert_eq!(planned(&world).as_deref(), Some("own"));
        settle(&mut world);
        configure(&mut world, Some(GENERATED_SECRET));
        assert_eq!(planned(&world).as_deref(), Some(GENERATED_SECRET));
    }

    #[test]
    fn a_users_mesh_and_an_unreadable_fabric_are_not_new() {
        let mut meshed = mk_world();
        configure(&mut meshed, Some(GENERATED_SECRET));
        let mut unreadable = meshed.clone();
        add(&mut meshed, mk_source("mesh", &["172.30.0.2"]));
        assert_eq!(planned(&meshed), None);
        let key = base_key(unreadable.fabric.as_ref().unwrap());
        unreadable.frr.insert(key, Err(Vec::new()));
        assert_eq!(planned(&unreadable), None);
    }
}
