//! Keywords of nftables rules.

use model::address::Family;

pub(crate) fn nft_family(family: Family) -> &'static str {
    match family {
        Family::V4 => "ip",
        Family::V6 => "ip6",
    }
}
