//! The packet marks, conntrack zones and priorities that components share on a node.
//!
//! Invariant: no two uses overlap within a table, and `docs/reference/numbers.md` lists all of them.
//! Add each new number to the list in `numbers/tests.rs`, which checks both. That list also has the numbers of other modules.

#[cfg(test)]
mod tests;

/// Packet marks.
pub mod mark {
    /// Replies and exempt destinations of a pod with an EgressIP.
    pub const EGRESS_EXEMPT: u32 = 42;
    /// The host's own connections to local pods through a Service, which NetworkPolicies admit.
    pub const OWN_NODE: u32 = 0x3f8;
    /// Load-balanced packets that need SNAT and have had no reply.
    pub const UNANSWERED: u32 = 0x3f9;
    /// A DNS answer that the node-agent has read.
    pub const DNS_RELEASED: u32 = 0x3fa;
    /// A frame which proves that the node-agent still reads DNS answers.
    pub const DNS_HEARTBEAT: u32 = 0x3fb;
    /// Packets for another node's host that must be encrypted.
    pub const ENCRYPT: u32 = 0x3fc;
    /// The same for a host's own UDP packets over IPv6.
    pub const ENCRYPT_SMALL: u32 = 0x3fd;
    /// A user-defined network's mark is this plus its ID.
    pub const NETWORKS: u32 = 0x1000;
    /// The bit with which the portmap plugin asks for masquerading.
    pub const PORTMAP: u32 = 0x2000;
    /// The bit for host traffic that may not reach a locked `eth0`.
    pub const UNTRUSTED_CLIENT: u32 = 1 << 21;
    /// The bit for host traffic that may.
    pub const TRUSTED_CLIENT: u32 = 1 << 22;
}

/// Conntrack zones.
pub mod zone {
    /// An egress device's zone is this plus its slot.
    pub const EGRESS: u16 = 56_000;
    /// Connections of the node's address on the external bridge.
    pub const NODE: u16 = 64_000;
    /// From the host to OVN.
    pub const HOST: u16 = 64_001;
    /// From OVN to the host.
    pub const OVN: u16 = 64_002;
}

/// Priorities of router policies, in addition to [`crate::nb::priority`].
pub mod policy {
    /// On the gateway router, sets [`super::mark::UNANSWERED`].
    pub const MARK_UNANSWERED: i64 = 10;
    /// On the gateway router, sets [`super::mark::OWN_NODE`].
    pub const MARK_OWN_NODE: i64 = 11;
    /// A route of the host has this priority plus its prefix length.
    pub const HOST_ROUTES: i64 = 700;
    /// Leads pods to their own node's addresses.
    pub const OWN_HOST: i64 = 1004;
    /// Adopt mode: drops pod traffic that would otherwise use a tunnel.
    pub const NO_TUNNEL: i64 = 1009;
}

/// Priorities of ACLs that are not a policy's.
pub mod acl {
    /// Exempts external traffic from conntrack on the management port.
    pub const MANAGEMENT_STATELESS: i64 = 0;
    /// Drops traffic for a load-balancer IP that has source ranges.
    pub const SOURCE_RANGE_DROP: u8 = 1;
    /// Admits those ranges.
    pub const SOURCE_RANGE_ALLOW: u8 = 2;
    /// Isolates advertised networks from each other.
    pub const NETWORK_ISOLATION: i64 = 1050;
    /// Adopt mode: closes the direct path.
    pub const DIRECT_DROP: i64 = 1190;
    /// Adopt mode: opens it for pods.
    pub const DIRECT_ALLOW: i64 = 1191;
    /// Closes a locked `eth0`.
    pub const LOCKED_DROP: i64 = 1500;
    /// Opens it for the kubelet.
    pub const LOCKED_ALLOW: i64 = 1501;
    /// Holds back the first packets for another node's node port until it has a VIP. It must precede every `pass`.
    pub const FIRST_USE: i64 = 32_765;
    /// Keeps VXLAN inside a network, and a MAC-VRF's external hosts away from the node.
    pub const EVPN_GUARD: i64 = 32_766;
    /// Keeps pods from the BGP and tunnel ports of nodes.
    pub const FABRIC_GUARD: u16 = 32_767;
}

/// Priorities of [`crate::qos`] rules.
pub mod qos {
    /// Sets [`super::mark::EGRESS_EXEMPT`].
    pub const EXEMPT: i64 = 103;
    /// Leaves traffic within the pod's network unmarked.
    pub const UNMARKED: i64 = 104;
    /// Bandwidth limits.
    pub const LIMIT: i64 = 1000;
    /// EgressQoS has about 3,000 priorities above this one.
    pub const DSCP: i64 = 2000;
}

/// Preferences of ip rules, in addition to those in [`crate::kernel`] and [`crate::steering`].
pub mod rule {
    /// Packets from an egress device.
    pub const EGRESS_DEVICE: u32 = 27;
    /// Packets with an egress device's mark.
    pub const EGRESS_MARK: u32 = 28;
    /// Skips the next one for the default network's pods.
    pub const ENCRYPT_ISOLATED: u32 = 980;
    /// With loose isolation, leads from a VRF to the pods of all routed networks.
    pub const ENCRYPT_LOOSE: u32 = 985;
    /// Leads from a VRF into WireGuard, before the kernel's rule for VRFs.
    pub const ENCRYPT_VRF: u32 = 990;
    /// Skips the next one for the devices on which pods' packets may arrive.
    pub const ENCRYPTED_INPUT: u32 = 1980;
    /// Drops the pods' packets that have arrived in clear text.
    pub const ENCRYPTED_DROP: u32 = 1985;
    /// Leads everything else into WireGuard.
    pub const ENCRYPT_HOST: u32 = 1990;
    /// The host's packets that may enter an advertised user-defined network.
    pub const HOST_GUARD_EXEMPT: u32 = 1998;
    /// Discards the others.
    pub const HOST_GUARD: u32 = 1999;
    /// Gives VXLAN its own route to the nodes' segment, just before the main table.
    pub const VXLAN: u32 = 32_764;
    /// The same for Geneve and WireGuard.
    pub const GENEVE: u32 = 32_765;

    /// The first and last UDP destination port that the rules of this preference match, in addition to their selector.
    #[must_use]
    pub fn udp_ports(preference: u32) -> Option<(u16, u16)> {
        match preference {
            VXLAN => Some((crate::evpn::PORT, crate::evpn::PORT)),
            GENEVE => Some((6081, 6083)),
            _ => None,
        }
    }
}
