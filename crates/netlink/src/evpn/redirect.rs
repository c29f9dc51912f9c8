//! Passes an IP-VRF's received frames to its bridge device without bridging them.
//!
//! FRR needs the bridge. But `br_netfilter` marks each bridged packet to skip the prerouting hooks once, and a VRF does not clear
//! that mark. A packet that later returns from OVN to the host, such as a node port's reply, would miss conntrack and NAT.

use std::io;

use model::kernel::LinkFact;
use netlink_packet_route::tc::{
    TcAction, TcActionAttribute, TcActionMirror, TcActionMirrorOption, TcActionOption,
    TcActionType, TcFilterU32Option, TcMirror, TcMirrorActionType, TcU32Key, TcU32Selector,
    TcU32SelectorFlags,
};
use rtnetlink::Handle;

const ETH_P_ALL: u16 = 3;

fn every_packet_to(device: u32) -> [TcFilterU32Option; 2] {
    let mut selector = TcU32Selector::default();
    selector.flags = TcU32SelectorFlags::Terminal;
    (selector.nkeys, selector.keys) = (1, vec![TcU32Key::default()]);
    let mut mirror = TcMirror::default();
    (mirror.eaction, mirror.ifindex) = (TcMirrorActionType::IngressRedir, device);
    mirror.generic.action = TcActionType::Stolen;
    let option = TcActionOption::Mirror(TcActionMirrorOption::Parms(mirror));
    let mut action = TcAction::default();
    action.attributes = vec![
        TcActionAttribute::Kind(TcActionMirror::KIND.to_owned()),
        TcActionAttribute::Options(vec![option]),
    ];
    [
        TcFilterU32Option::Selector(selector),
        TcFilterU32Option::Action(vec![action]),
    ]
}

/// Both devices must have the same MAC address.
pub(super) async fn install(
    handle: &Handle,
    vxlan: &LinkFact,
    bridge: &LinkFact,
) -> io::Result<()> {
    let index = vxlan.index.cast_signed();
    let steps = async {
        // An earlier filter may lead to a deleted bridge. This fails if there is none.
        let mut old = handle.qdisc().del(index);
        old.message_mut().header.parent = netlink_packet_route::tc::TcHandle::INGRESS;
        drop(old.execute().await);
        handle.qdisc().add(index).ingress().execute().await?;
        let filter = handle
            .traffic_filter(index)
            .add()
            .ingress()
            .protocol(ETH_P_ALL.to_be());
        filter.u32(&every_packet_to(bridge.index))?.execute().await
    };
    let result = tokio::time::timeout(crate::write::DEADLINE, steps).await?;
    result.map_err(|error| io::Error::other(format!("cannot add a filter to device {}, which needs the kernel modules sch_ingress, cls_u32 and act_mirred: {error}", vxlan.name)))
}
