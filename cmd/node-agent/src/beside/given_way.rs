//! Networks that OVN-Kubernetes led past the tunnels itself: they are not taken back before the admin allows it.
//! In: whether it does now, what NodeRoutes said before this process, what the admin allows. Out: why a network is left to it.
//! Invariant: what was its for a while stays its, over restarts of this process too, until the admin says otherwise.
//! Not here: by what it is told (`plan_node::beside::signs`).

use std::collections::BTreeMap;
use std::time::Duration;

use api::node_routes::{BUILT, NodeRoutes};
use model::node::annotation;
use model::{Network, NetworkName};
use tokio::time::Instant;

use crate::world::Unbuilt;

/// Signs come and go while OVN-Kubernetes starts; what lasts so long is meant.
const LASTS: Duration = Duration::from_secs(60);
/// It has done so for that long, whether it does now or not: by this reason the next process knows it.
pub(crate) const LEFT: &str = "LeftToOvnKubernetes";

/// Since when; a network is not here that never was OVN-Kubernetes' own. One that cannot be planned for a while, or has no annotation,
/// stays.
#[derive(Debug, Default)]
pub(super) struct GivenWay {
    networks: BTreeMap<NetworkName, Sign>,
}

#[derive(Debug, Clone, Copy)]
struct Sign {
    /// Of the network: another one of the same name begins anew.
    id: u16,
    since: Instant,
    lasted: bool,
}

impl GivenWay {
    /// Begins with a network, where another process reported something of it by that.
    pub(super) fn begin(&mut self, network: &Network, report: Option<&NodeRoutes>) {
        let (name, id) = (&network.name, network.id);
        if self.networks.get(name).is_some_and(|sign| sign.id == id) {
            return;
        }
        let is_another = self.networks.remove(name).is_some();
        let status = report.and_then(|report| report.status.as_ref());
        let mut networks = status.into_iter().flat_map(|status| &status.networks);
        let of_network = networks.find(|routes| routes.name == name.as_str());
        let mut conditions = of_network.into_iter().flat_map(|routes| &routes.conditions);
        let is_left =
            conditions.any(|condition| condition.type_ == BUILT && condition.reason == LEFT);
        if is_left && !is_another {
            let (since, lasted) = (Instant::now(), true);
            self.networks
                .insert(name.clone(), Sign { id, since, lasted });
        }
    }

    /// Of networks that are not here what lasted is kept: a sign that comes again later is another one.
    pub(super) fn retain(&mut self, is_here: impl Fn(&NetworkName) -> bool) {
        self.networks
            .retain(|name, sign| sign.lasted || is_here(name));
    }

    /// OVN-Kubernetes leads the network past the tunnels now.
    pub(super) fn note_sign(&mut self, network: &Network) {
        let (id, since, lasted) = (network.id, Instant::now(), false);
        let sign = self.networks.entry(network.name.clone());
        let sign = sign.or_insert(Sign { id, since, lasted });
        sign.lasted |= sign.since.elapsed() >= LASTS;
    }

    /// It does not now, or the admin wants the network to be led past the tunnels whoever did before.
    pub(super) fn note_no_sign(&mut self, network: &NetworkName, takeover: bool) {
        self.networks
            .retain(|name, sign| name != network || (sign.lasted && !takeover));
    }

    /// OVN-Kubernetes led the network past the tunnels, and not for a moment only; whether it does now or not.
    pub(super) fn has_lasted(&self, network: &NetworkName) -> bool {
        self.networks.get(network).is_some_and(|sign| sign.lasted)
    }

    /// Why the network stays in the tunnels beside what else forbids it, if anything; nothing where it never was OVN-Kubernetes'
    /// own, or for a moment. `is_its`: it is now.
    pub(super) fn keeps_away(
        &self,
        network: &NetworkName,
        is_its: bool,
        other: Option<&str>,
    ) -> Option<Unbuilt> {
        if !self.has_lasted(network) {
            return None;
        }
        let other = other.map(|other| format!("{other}; ")).unwrap_or_default();
        let message = if is_its {
            format!(
                "{other}after OVN-Kubernetes stops doing so, annotate the Node with {}=allow to let noverlay take over",
                annotation::TAKEOVER
            )
        } else {
            format!(
                "{other}OVN-Kubernetes previously ran this network in no-overlay mode; to let noverlay take over, annotate the Node with {}=allow",
                annotation::TAKEOVER
            )
        };
        Some(Unbuilt {
            reason: LEFT,
            message,
        })
    }
}

#[cfg(test)]
mod tests {
    use plan_node::beside::signs::OVN_KUBERNETES_ROUTES;
    use testkit::{mk_network, mk_user_network};

    use super::*;

    fn mk_report(reason: &str, network: &str) -> NodeRoutes {
        let report = serde_json::json!({
            "apiVersion": "noverlay.io/v1alpha1", "kind": "NodeRoutes",
            "metadata": {"name": "n1"}, "spec": {},
            "status": {"networks": [{
                "name": network, "expected": 0, "inKernel": 0, "inOvn": 0, "imported": 0, "digest": "",
                "conditions": [{
                    "type": "Built", "status": "False", "reason": reason, "message": "",
                    "lastTransitionTime": "2026-01-01T00:00:00Z",
                }],
            }]},
        });
        serde_json::from_value(report).unwrap()
    }

    fn left(given: &mut GivenWay, takeover: bool) -> Option<&'static str> {
        let default = NetworkName::default_network();
        given.note_no_sign(&default, takeover);
        let why = given.keeps_away(&default, false, None);
        why.map(|why| why.reason)
    }

    #[tokio::test(start_paused = true)]
    async fn what_lasted_is_not_taken_back_before_it_is_allowed() {
        let (mut given, default) = (GivenWay::default(), NetworkName::default_network());
        assert_eq!(left(&mut given, false), None, "it never was");
        // OVN-Kubernetes starts, and again after a while.
        for _ in 0..2 {
            given.note_sign(&mk_network());
            tokio::time::advance(LASTS / 2).await;
            given.note_sign(&mk_network());
            assert!(given.keeps_away(&default, true, None).is_none());
            assert_eq!(left(&mut given, false), None);
            tokio::time::advance(LASTS * 2).await;
        }
        given.note_sign(&mk_network());
        tokio::time::advance(LASTS).await;
        given.note_sign(&mk_network());
        let now = given.keeps_away(&default, true, Some("a NAT row")).unwrap();
        assert!(now.message.starts_with("a NAT row; after") && now.reason == LEFT);
        for _ in 0..2 {
            assert_eq!(left(&mut given, false), Some(LEFT));
        }
        let other = NetworkName::from("red");
        assert!(given.keeps_away(&other, false, None).is_none());
        let beside = given
            .keeps_away(&default, false, Some("no router"))
            .unwrap();
        assert!(beside.message.starts_with("no router; OVN-Kubernetes"));
        assert_eq!(left(&mut given, true), None, "the admin allows it");
        assert_eq!(left(&mut given, false), None, "and it is ours");
    }

    #[test]
    fn what_another_process_reported_counts() {
        for (reason, is_left) in [
            (OVN_KUBERNETES_ROUTES, false),
            (LEFT, true),
            ("HostDoesNotForward", false),
            ("Built", false),
        ] {
            let report = mk_report(reason, "default");
            let mut given = GivenWay::default();
            given.begin(&mk_network(), Some(&report));
            given.begin(&mk_red(3), Some(&report));
            assert_eq!(left(&mut given, false).is_some(), is_left, "{reason}");
            let red = given.keeps_away(&NetworkName::from("red"), false, None);
            assert!(red.is_none());
        }
        let mut given = GivenWay::default();
        given.begin(&mk_network(), None);
        assert_eq!(left(&mut given, false), None);
    }

    fn mk_red(id: u16) -> Network {
        mk_user_network("red", id, &["10.150.0.0/16"], &["100.65.0.0/16"])
    }

    #[tokio::test(start_paused = true)]
    async fn what_lasted_outlasts_an_annotation_that_goes_and_comes_but_not_the_network() {
        let (mut given, red) = (GivenWay::default(), NetworkName::from("red"));
        given.begin(&mk_red(3), None);
        given.note_sign(&mk_red(3));
        tokio::time::advance(LASTS).await;
        given.note_sign(&mk_red(3));
        // In between it has no annotation that can be read, and the report says so.
        let report = mk_report("NoOverlayAnnotationInvalid", "red");
        given.retain(|_| false);
        given.begin(&mk_red(3), Some(&report));
        assert!(given.keeps_away(&red, false, None).is_some());
        // What is reported still is the other one's.
        given.begin(&mk_red(4), Some(&mk_report(LEFT, "red")));
        assert!(given.keeps_away(&red, false, None).is_none());
        // Two moments, and the network was not here between them, do not last.
        given.note_sign(&mk_red(4));
        given.retain(|_| false);
        tokio::time::advance(LASTS).await;
        given.note_sign(&mk_red(4));
        assert!(given.keeps_away(&red, true, None).is_none());
    }
}
