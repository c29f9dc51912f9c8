//! What an object says of a layer-2 network beside what it says of any.
//! In: the object's annotations and configuration. Out: keys and subnets that nodes build of, or what is wrong with them.
//! Invariant: a layout that would make pods' addresses or gateways others than pods have is not built.
//! Not here: which addresses pods get (the CNI).

use model::address::Prefix;
use model::network::Layer2;
use model::user_network::attachment::TUNNEL_KEYS;
use model::user_network::{Attachment, TRANSIT_SUBNETS, UserNetwork};

/// Keys that a datapath can have (ovn-sb(5), `Datapath_Binding.tunnel_key`).
const KEYS: std::ops::Range<u32> = 1..1 << 24;

/// Keys and transit subnets, or why there are none, in one sentence.
pub(super) fn read(attachment: &Attachment, network: &UserNetwork) -> Result<Layer2, String> {
    let keys = attachment.stored_tunnel_keys();
    let (switch_key, router_key) = match keys.as_slice() {
        [switch, router]
            if switch != router && [switch, router].iter().all(|key| KEYS.contains(key)) =>
        {
            (*switch, *router)
        }
        _ => {
            let stored = attachment.annotations.get(TUNNEL_KEYS);
            let said = stored.map_or("absent".to_owned(), |said| format!("{said:?}"));
            let last = KEYS.end - 1;
            return Err(format!(
                "annotation {TUNNEL_KEYS} is {said}; allowed: two numbers from 1 to {last}, for the switch and the router"
            ));
        }
    };
    let said = &network.layer2.transit;
    let transit: Option<Vec<Prefix>> = if said.is_empty() {
        TRANSIT_SUBNETS
            .iter()
            .map(|text| text.parse().ok())
            .collect()
    } else {
        said.iter().map(|text| text.parse().ok()).collect()
    };
    let transit_subnets = transit.ok_or_else(|| {
        let said = said.join(",");
        format!("spec.config: transitSubnet is {said}; allowed: comma-separated subnets")
    })?;
    let of_a_family = |subnet: &Prefix| {
        let mut all = network.subnets.iter();
        all.any(|own| own.cidr.family() == subnet.family())
    };
    Ok(Layer2 {
        switch_key,
        router_key,
        excluded: model::user_network::layer2::excluded(network),
        transit_subnets: transit_subnets.into_iter().filter(of_a_family).collect(),
    })
}
