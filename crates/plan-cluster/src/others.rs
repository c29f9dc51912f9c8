//! Whether OVN-Kubernetes advertises networks itself beside us.
//! In: the world. Out: by which object it is known, and what follows. Invariant: what we write ourselves is no sign.
//! Not here: which objects may be written meanwhile (`hold`).

mod hold;

use std::collections::{BTreeMap, BTreeSet};

use model::ObjectKey;
use model::problem::Problem;
use model::user_network::attachment::ROUTE_ADVERTISEMENTS;
use model::user_network::{Attachment, ClusterUserDefinedNetwork};

pub use self::hold::{Cause, Hold, hold};
use crate::world::World;
use crate::{fabric, generated};

/// Reason of the problem: two programs would answer the same RouteAdvertisements.
pub const ADVERTISED: &str = "AdvertisedByOvnKubernetes";

/// The NetworkAttachmentDefinition that shows that OVN-Kubernetes serves RouteAdvertisements itself; see `served`.
#[must_use]
pub fn advertises(world: &World, default: &ObjectKey) -> Option<(ObjectKey, Problem)> {
    let (key, names) = served(world, default).into_iter().next()?;
    let names = Vec::from_iter(names).join(", ");
    let text = format!(
        "annotation {ROUTE_ADVERTISEMENTS} names RouteAdvertisements {names}: OVN-Kubernetes advertises networks itself, so noverlay only withdraws subnets and deletes its own objects; set enable-route-advertisements=false in OVN-Kubernetes, then remove the annotation manually"
    );
    let subject = format!("NetworkAttachmentDefinition/{key}");
    Some((key.clone(), Problem::new(subject, ADVERTISED, text)))
}

/// For each network, the RouteAdvertisements that OVN-Kubernetes serves, and a NetworkAttachmentDefinition whose annotation names
/// them. In adopt mode ([`World::beside`]) only OVN-Kubernetes is meant to write that annotation.
///
/// The default network's object (`default`, `[default] cluster-default-nad`) is trusted. A tenant may be able to edit the objects of a
/// ClusterUserDefinedNetwork, so those count only if OVN-Kubernetes has also generated an FRRConfiguration for the
/// RouteAdvertisements, which it does first. Names of RouteAdvertisements that do not exist are ignored.
fn served<'a>(world: &'a World, default: &ObjectKey) -> Vec<(&'a ObjectKey, BTreeSet<String>)> {
    if !world.beside {
        return Vec::new();
    }
    let generated = generated::all(world)
        .filter(|object| !object.is_ours() && object.key.namespace == world.frr_namespace);
    let generated: BTreeSet<&str> = generated.filter_map(|object| object.label()).collect();
    let cudns: BTreeMap<&str, &ClusterUserDefinedNetwork> =
        (world.cudns.values().map(|cudn| (cudn.uid.as_str(), cudn))).collect();
    let selects = |cudn: &ClusterUserDefinedNetwork, namespace: &str| {
        let labels = world.namespaces.get(namespace).map(|of| &of.labels);
        let selector = cudn.namespaces.as_ref();
        // One that cannot be read takes no network's word away.
        selector.map_or(true, |selector| {
            labels.is_some_and(|of| selector.matches(of))
        })
    };
    let is_of_network = |key: &ObjectKey, attachment: &Attachment| {
        let owner = attachment.owner.as_deref();
        let cudn = owner.and_then(|uid| cudns.get(uid));
        key == default || cudn.is_some_and(|cudn| selects(cudn, &key.namespace))
    };
    // One of the fabric that somebody deletes is made again by nobody but us.
    let networks = fabric::managed_networks(world).into_iter();
    let networks = networks.filter(|_| world.fabric.is_some());
    let of_fabric: BTreeSet<String> = networks
        .map(|network| fabric::advertisement_name(&network.name))
        .collect();
    let is_there = |name: &String| world.ras.contains_key(name) || of_fabric.contains(name);
    let attachments = world.attachments.iter();
    let attachments = attachments.filter(|(key, of)| is_of_network(key, of));
    let mut networks: BTreeMap<Option<&str>, (&ObjectKey, BTreeSet<String>)> = BTreeMap::new();
    for (key, attachment) in attachments {
        let mut named = attachment.advertisements();
        named
            .retain(|name| is_there(name) && (key == default || generated.contains(name.as_str())));
        if named.is_empty() {
            continue;
        }
        let network = (key != default)
            .then_some(attachment.owner.as_deref())
            .flatten();
        let said = networks.entry(network);
        said.and_modify(|(_, all)| all.extend(named.iter().cloned()))
            .or_insert((key, named));
    }
    networks.into_values().collect()
}

#[cfg(test)]
mod tests {
    use model::user_network::Namespace;

    use super::*;
    use crate::samples::{add, mk_cudn, mk_managed, mk_source, mk_world};
    use crate::{MANAGED_BY, RA_KEY};

    /// An FRRConfiguration as OVN-Kubernetes generates it for a RouteAdvertisements.
    fn generated_for(ra: &str) -> model::frr::FrrConfiguration {
        let mut object = mk_source(&format!("ovnk-generated-{ra}"), &[]);
        object.labels = [(RA_KEY.to_owned(), ra.to_owned())].into();
        object
    }

    #[test]
    fn a_tenants_annotation_counts_only_with_an_frrconfiguration_of_ovn_kubernetes() {
        let mut world = mk_managed();
        world.beside = true;
        let name = world.ras.keys().next().unwrap().clone();
        let red = mk_cudn("red", 1);
        let attachment = Attachment {
            annotations: [(ROUTE_ADVERTISEMENTS.to_owned(), format!("[{name:?}]"))].into(),
            owner: Some(red.uid.clone()),
            ..Attachment::default()
        };
        world.cudns = [("red".to_owned(), red)].into();
        select(&mut world, "tenant");
        world.attachments = [(ObjectKey::new("tenant", "red"), attachment)].into();
        let default = ObjectKey::new("ovn-kubernetes", "default");
        assert_eq!(advertises(&world, &default), None);
        let (mut ours, mut tenants) = (generated_for(&name), generated_for(&name));
        let (key, value) = MANAGED_BY;
        ours.labels.insert(key.to_owned(), value.to_owned());
        tenants.key = ObjectKey::new("tenant", "ovnk-generated-x");
        for object in [ours, tenants, generated_for("another")] {
            add(&mut world, object);
            assert_eq!(advertises(&world, &default), None);
        }
        add(&mut world, generated_for(&name));
        assert!(advertises(&world, &default).is_some());
    }

    #[test]
    fn what_ovn_kubernetes_serves_is_known_by_its_annotation_and_beside_it_only() {
        let mut world = mk_world();
        world.ras.insert("a".to_owned(), Err("unread".to_owned()));
        let key = ObjectKey::new("ovn-kubernetes", "default");
        let said = |names: &str| Attachment {
            annotations: [(ROUTE_ADVERTISEMENTS.to_owned(), names.to_owned())].into(),
            ..Attachment::default()
        };
        for (beside, names, is_sign) in [
            (true, r#"["a"]"#, true),
            (true, "[]", false),
            (true, r#"["gone"]"#, false),
            (true, "", false),
            // Where the topology is built here, we name them ourselves.
            (false, r#"["a"]"#, false),
        ] {
            world.beside = beside;
            world.attachments = [(key.clone(), said(names))].into();
            let found = advertises(&world, &key);
            assert_eq!(found.is_some(), is_sign, "{beside} {names}");
            let Some((of, problem)) = found else { continue };
            assert_eq!(of, key);
            let text = problem.to_string();
            assert!(text.contains("RouteAdvertisements a:"), "{text}");
        }
    }

    #[test]
    fn an_advertisement_of_the_fabric_that_was_deleted_counts_as_there() {
        let mut world = mk_managed();
        world.beside = true;
        let (name, _) = world.ras.pop_first().unwrap();
        let key = ObjectKey::new("ovn-kubernetes", "default");
        let annotations = [(ROUTE_ADVERTISEMENTS.to_owned(), format!("[{name:?}]"))].into();
        let said = Attachment {
            annotations,
            ..Attachment::default()
        };
        world.attachments = [(key.clone(), said)].into();
        assert!(advertises(&world, &key).is_some());
        world.fabric = None;
        assert!(advertises(&world, &key).is_none());
    }

    #[test]
    fn what_somebody_annotates_in_some_namespace_is_no_sign() {
        let mut world = mk_world();
        world.ras.insert("a".to_owned(), Err("unread".to_owned()));
        world.beside = true;
        let red = mk_cudn("red", 1);
        let owner = red.uid.clone();
        world.cudns = [("red".to_owned(), red)].into();
        select(&mut world, "tenant");
        add(&mut world, generated_for("a"));
        let said = |owner: Option<&str>| Attachment {
            annotations: [(ROUTE_ADVERTISEMENTS.to_owned(), r#"["a"]"#.to_owned())].into(),
            owner: owner.map(str::to_owned),
            ..Attachment::default()
        };
        let default = ObjectKey::new("ovn-kubernetes", "default");
        for (owner, is_sign) in [(None, false), (Some("x"), false), (Some(&*owner), true)] {
            let key = ObjectKey::new("tenant", "default");
            world.attachments = [(key, said(owner))].into();
            assert_eq!(advertises(&world, &default).is_some(), is_sign, "{owner:?}");
        }
    }

    /// A namespace of network red.
    fn select(world: &mut World, name: &str) {
        let namespace = Namespace {
            labels: [("tenant".to_owned(), "red".to_owned())].into(),
            ..Namespace::default()
        };
        world.namespaces.insert(name.to_owned(), namespace);
    }

    #[test]
    fn of_a_networks_namespaces_one_that_says_something_is_enough() {
        let mut world = mk_world();
        for name in ["a", "b"] {
            world.ras.insert(name.to_owned(), Err("unread".to_owned()));
            add(&mut world, generated_for(name));
        }
        world.beside = true;
        let red = mk_cudn("red", 1);
        let owner = red.uid.clone();
        world.cudns = [("red".to_owned(), red)].into();
        let said = |names: &str| Attachment {
            annotations: [(ROUTE_ADVERTISEMENTS.to_owned(), names.to_owned())].into(),
            owner: Some(owner.clone()),
            ..Attachment::default()
        };
        let default = ObjectKey::new("ovn-kubernetes", "default");
        select(&mut world, "x");
        select(&mut world, "y");
        for (first, second, third, named) in [
            // It is on its way to the second, or to the first.
            (r#"["a"]"#, "", "", "a"),
            ("", r#"["a"]"#, "", "a"),
            // It is on its way from one to another.
            (r#"["a"]"#, r#"["b"]"#, "", "a, b"),
            (r#"["a"]"#, r#"["a","b"]"#, "", "a, b"),
            // Of a namespace that is none of the network's.
            ("", "", r#"["a"]"#, ""),
            (r#"["a"]"#, r#"["a"]"#, r#"["b"]"#, "a"),
        ] {
            let of = |namespace: &str, names| (ObjectKey::new(namespace, "red"), said(names));
            world.attachments = [of("x", first), of("y", second), of("z", third)].into();
            let found = advertises(&world, &default);
            assert_eq!(found.is_some(), !named.is_empty(), "{first} {second}");
            let Some((_, problem)) = found else { continue };
            let text = problem.to_string();
            assert!(
                text.contains(&format!("RouteAdvertisements {named}:")),
                "{text}"
            );
        }
    }
}
