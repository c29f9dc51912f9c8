//! Released items that have a successor. No product code calls them.

use crate::network::Routing;
use crate::user_network::UserTransport;

/// What OVN does with an EVPN network's packets.
#[deprecated(note = "use `NetworkTransport::in_ovn`")]
pub const TRANSPORT: UserTransport = UserTransport::NoOverlay {
    outbound_snat: false,
    routing: Routing::Unmanaged,
};
