//! The tiers and priorities of all ACLs on a pod's switch.
//!
//! OVN starts in tier 0, and continues in the next tier if no ACL matches or the action is `pass`.
//!
//! | Tier | Priority | ACLs | Reason |
//! |--:|--:|---|---|
//! | 0 | 32767 | Fabric guard | No policy may let a pod act as its node. |
//! | 0 | 1500, 1501 | Locked ports (`agent-pods`) | No policy may open them. |
//! | 0 | 1050 | Network isolation (`plan-node`) | No policy may connect two networks. |
//! | 0 | 1050 | Ingress: denied hairpin, forged DNS answers | They override the exemptions of all policies. |
//! | 0 | 1049 | EgressFirewall exemptions | The pod's own network is not filtered. |
//! | 0 | 1048 to 1 | EgressFirewall rules | Allow is `pass`, so it overrides no policy. It must not skip network isolation. |
//! | 0 | 1, 2 | Source ranges (`agent-services`) | They apply before load balancing, in a stage without policies. |
//! | 0 | 999 to 1 | Ingress: `pass` for known sources, then the admin rules for unknown pods | A Deny rule might select a pod that this node does not know. |
//! | 1 | 32767 | Exemptions | Probes, hairpin and neighbor discovery pass any Deny. |
//! | 1 | 32766 to 1 | Admin rules | They are numbered by rank, so that every `spec.priority` fits. |
//! | 2 | 1001, 1000 | NetworkPolicy allow and drop | The drop keeps isolated pods out of the baseline. |
//! | 2 | 999 to 1 | Ingress: `pass` for known sources, then the baseline rules for unknown pods | As in tier 0. They follow the NetworkPolicies. |
//! | 3 | 32767 to 1 | Baseline exemptions and rules | As in tier 1. Pass allows, because no tier follows. |
//! | 3 | 0 | Ingress: allow after a Pass | OVN neither commits nor unblocks a connection that ends with `pass`. |
//! | 0 to 2 | 0 | `pass` for blocked connections | OVN would unblock them in the first tier in which no ACL matches. |
//!
//! OVN before 23.06 has neither tiers nor `pass`. Only Deny rules apply there: the baseline's at 999, the others at 1048, and
//! all exemptions at 1049.
//!
//! A node-agent from before tiers moves NetworkPolicies back to tier 0, and deletes the other port groups by their name prefix.

use crate::admin::{Action, Tier};

pub(crate) const NETWORK_POLICY_TIER: u8 = 2;
pub(crate) const LAST_TIER: u8 = 3;
pub(crate) const NETWORK_POLICY_ALLOW: u16 = 1001;
pub(crate) const NETWORK_POLICY_DROP: u16 = 1000;
const BELOW_ISOLATION: u16 = 1049;
const KNOWN_SOURCE: u16 = NETWORK_POLICY_DROP - 1;
const HIGHEST: u16 = 32_767;
/// Shared by the rules for which a tier has no priority left.
const OVERFLOW: u16 = 1;

/// The position and action of an ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    pub(crate) tier: u8,
    pub(crate) priority: u16,
    pub(crate) action: Action,
}

impl Rank {
    pub(crate) const FABRIC_GUARD: Self = Self {
        tier: 0,
        priority: HIGHEST,
        action: Action::Deny,
    };
    pub(crate) const HAIRPIN: Self = Self {
        tier: 0,
        priority: BELOW_ISOLATION + 1,
        action: Action::Deny,
    };
    pub(crate) const FORGED_ANSWER: Self = Self::HAIRPIN;
    pub(crate) const AFTER_PASS: Self = Self {
        tier: LAST_TIER,
        priority: 0,
        action: Action::Accept,
    };

    /// Above all rules of a tier.
    pub(crate) fn exemption(tier: Tier, has_tiers: bool) -> Self {
        let (tier, priority) = match (tier, has_tiers) {
            (Tier::Firewall, _) | (_, false) => (0, BELOW_ISOLATION),
            (Tier::Admin, true) => (1, HIGHEST),
            (Tier::Baseline, true) => (LAST_TIER, HIGHEST),
        };
        Self {
            tier,
            priority,
            action: Action::Accept,
        }
    }

    /// A rule below `level` other priorities, or `None` if the tier is full.
    pub(crate) fn rule(tier: Tier, level: usize, action: Action) -> Option<Self> {
        let top = Self::exemption(tier, true);
        let priority = top.priority.checked_sub(u16::try_from(level + 1).ok()?)?;
        let is_allow = (tier, action) == (Tier::Firewall, Action::Accept);
        let action = if is_allow { Action::Pass } else { action };
        (priority > OVERFLOW).then_some(Self {
            priority,
            action,
            ..top
        })
    }

    /// Lets known sources skip the rules of [`Self::for_unknown_sources`], which end the tier before `tier`.
    pub(crate) fn known_source(tier: Tier) -> Self {
        Self {
            tier: Self::exemption(tier, true).tier.saturating_sub(1),
            priority: KNOWN_SOURCE,
            action: Action::Pass,
        }
    }

    /// Where the rule of this rank applies to unknown pods. If no priority is left, only a Deny applies.
    pub(crate) fn for_unknown_sources(self, action: Action) -> Option<Self> {
        let priority = KNOWN_SOURCE.saturating_sub(HIGHEST - self.priority);
        (priority > OVERFLOW || action == Action::Deny).then_some(Self {
            tier: self.tier.saturating_sub(1),
            priority: priority.max(OVERFLOW),
            action,
        })
    }

    pub(crate) fn overflow(tier: Tier) -> Self {
        Self {
            priority: OVERFLOW,
            action: Action::Deny,
            ..Self::exemption(tier, true)
        }
    }

    pub(crate) fn deny_without_tiers(tier: Tier) -> Self {
        let above = match tier {
            Tier::Firewall | Tier::Admin => BELOW_ISOLATION,
            Tier::Baseline => NETWORK_POLICY_DROP,
        };
        Self {
            tier: 0,
            priority: above - 1,
            action: Action::Deny,
        }
    }

    pub(crate) fn pass_blocked(tier: u8) -> Self {
        Self {
            tier,
            priority: 0,
            action: Action::Pass,
        }
    }
}
