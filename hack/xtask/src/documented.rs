//! What administrators see has its place in docs/reference/: reasons of conditions, events and problems, keys of the configuration, annotations and labels.
//! In: our sources, as text, and the pages. Out: nothing, or what is in one of both alone. Of reasons those of several words, of keys of one
//! word only whether what is documented exists.
//! Not here: metrics and flags (compared with the programs in test/lab), ports (test/kube).
use std::collections::BTreeSet;
use std::path::Path;

use crate::tidy::sources;
use crate::top;

/// Words in camel case that are no reasons, beside those that end in `List` and `Status`: kinds, operators and states of other programs,
/// names of rows and of types, a word that every object replaces by its own.
const NO_REASONS: [&str; 77] = [
    "NodePortFirstUse",
    "EgressQoS",
    "LoadBalancerIP",
    "PodReadyToStartContainers",
    "BGPConfiguration",
    "BGPFilter",
    "BGPPeer",
    "CiliumBGP",
    "CiliumBGPAdvertisement",
    "CiliumBGPClusterConfig",
    "CiliumBGPNodeConfig",
    "CiliumBGPPeerConfig",
    "CiliumBGPPeeringPolicy",
    "CiliumClusterwideNetworkPolicy",
    "CiliumEgressGatewayPolicy",
    "CiliumL2AnnouncementPolicy",
    "CiliumLoadBalancerIPPool",
    "CiliumLocalRedirectPolicy",
    "CiliumNetworkPolicy",
    "GlobalNetworkPolicy",
    "BGPAdvertisement",
    "IPAddressPool",
    "IPPool",
    "L2Advertisement",
    "CustomResourceDefinition",
    "PodCIDR",
    "ServiceCIDR",
    "AdminPolicyBasedExternalRoute",
    "AdvertisedNetwork",
    "BGPSessionState",
    "CRDs",
    "ClientIP",
    "ClusterConfiguration",
    "ClusterNetworkConnect",
    "ClusterNodeIPs",
    "ClusterUserDefinedNetwork",
    "ClusterUserDefinedNetworks",
    "ConfigMap",
    "DNSEx",
    "DNSOverTLS",
    "DNSSECNegativeTrustAnchors",
    "DaemonSet",
    "DefaultNetwork",
    "DefaultRoute",
    "DoesNotExist",
    "EgressIP",
    "EgressIPs",
    "EgressService",
    "ExternalName",
    "FRRConfiguration",
    "FilterWatcher",
    "IPsec",
    "IPv4",
    "IPv6",
    "InternalIP",
    "LoadBalancer",
    "NetworkAttachmentDefinition",
    "NoOverlay",
    "NoOverlayClusterSubnetSNAT",
    "NodeRoutes",
    "NotBuilt",
    "NotIn",
    "OVNKubernetes",
    "OpenConfirm",
    "OpenFlow10",
    "OpenFlow15",
    "OpenSent",
    "PodLinkWatcher",
    "PodNetwork",
    "PolicyWatcher",
    "QoS",
    "RouteAdvertisements",
    "RouteImport",
    "UDNEnabledService",
    "UserDefinedNetwork",
    "ValidatingWebhookConfiguration",
    "WireType",
];

/// Words of the pages that look like reasons and are none.
const OTHERS: [&str; 2] = ["EvpnReady", "SHA256SUMS"];

/// Whole string literals of the product's sources below these folders, without tests and comments.
fn literals(folders: &[&str]) -> BTreeSet<String> {
    let mut files = Vec::new();
    for folder in folders {
        sources(&top().join(folder), &mut files);
    }
    let mut found = BTreeSet::new();
    let is_test = |path: &Path| path.to_string_lossy().contains("test");
    for path in files
        .iter()
        .filter(|path| !is_test(path.strip_prefix(top()).unwrap()))
    {
        let text = std::fs::read_to_string(path).unwrap();
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let code = text
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"));
        for line in code {
            found.extend(line.split('"').skip(1).step_by(2).map(str::to_owned));
        }
    }
    found
}

/// `NetworkNotBuilt`, `ASNumberRefused`: letters and digits alone, a capital at the beginning and at least one more after a small letter.
fn is_camel(word: &str) -> bool {
    let mut letters = word.chars();
    let first = letters.next().is_some_and(|c| c.is_ascii_uppercase());
    let small = word.find(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit());
    let then = small.is_some_and(|at| word[at..].contains(|c: char| c.is_ascii_uppercase()));
    let acronym = word
        .chars()
        .skip(1)
        .take_while(char::is_ascii_uppercase)
        .count()
        > 0;
    first && (then || acronym) && small.is_some() && word.chars().all(|c| c.is_ascii_alphanumeric())
}

fn is_kebab(word: &str) -> bool {
    let parts = || word.split('-');
    let whole = |part: &str| {
        !part.is_empty()
            && part
                .chars()
                .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
    };
    parts().count() > 1 && parts().all(whole)
}

/// A page of docs/reference.
fn page(name: &str) -> String {
    std::fs::read_to_string(top().join("docs/reference").join(name)).unwrap()
}

/// The text of every page of docs/reference.
fn all_pages() -> String {
    let entries = std::fs::read_dir(top().join("docs/reference")).unwrap();
    entries
        .map(|entry| entry.unwrap().path())
        // This page is generated from the sources.
        .filter(|path| !path.ends_with("api.md"))
        .map(|path| std::fs::read_to_string(path).unwrap())
        .collect()
}

/// What stands between backticks, and each word of it.
fn code(page: &str) -> BTreeSet<String> {
    let lines = page.lines();
    let spans: Vec<&str> = lines
        .flat_map(|line| line.split('`').skip(1).step_by(2))
        .collect();
    let words = spans
        .iter()
        .flat_map(|span| span.split(|c: char| !c.is_ascii_alphanumeric()));
    words
        .chain(spans.iter().copied())
        .map(str::to_owned)
        .collect()
}

#[test]
fn reasons_are_documented_and_what_is_documented_exists() {
    let said = literals(&["crates", "cmd"]);
    let documented = code(
        &["status.md", "annotations.md", "frr.md", "cli.md"]
            .map(page)
            .concat(),
    );
    let is_type = |word: &str| word.ends_with("List") || word.ends_with("Status");
    let missing: Vec<&String> = (said.iter())
        .filter(|word| is_camel(word) && !is_type(word) && !documented.contains(*word))
        .filter(|word| !NO_REASONS.contains(&word.as_str()))
        .collect();
    assert!(
        missing.is_empty(),
        "not in status.md, frr.md or cli.md of docs/reference: {missing:?}"
    );
    let mentioned = code(&all_pages());
    let gone: Vec<&String> = (mentioned.iter())
        .filter(|word| is_camel(word) && !OTHERS.contains(&word.as_str()) && !said.contains(*word))
        .collect();
    assert!(
        gone.is_empty(),
        "in docs/reference, and nowhere in the sources: {gone:?}"
    );
}

/// The configuration keys: the first column of each section's table.
fn keys() -> BTreeSet<String> {
    let page = page("configuration.md");
    let tables = page.split("\n| Key |").skip(1);
    let rows = tables.flat_map(|table| table.lines().skip(2).take_while(|line| !line.is_empty()));
    let columns = rows.map(|line| line.split('|').nth(1).unwrap());
    columns
        .flat_map(|column| column.split('`').skip(1).step_by(2))
        .map(str::to_owned)
        .collect()
}

#[test]
fn keys_of_the_configuration_are_documented_and_what_is_documented_exists() {
    let said = literals(&["crates/settings"]);
    let documented = code(&page("configuration.md"));
    let missing: Vec<&String> = said
        .iter()
        .filter(|word| is_kebab(word) && !documented.contains(*word))
        .collect();
    assert!(
        missing.is_empty(),
        "not in docs/reference/configuration.md: {missing:?}"
    );
    let keys = keys();
    assert!(keys.len() > 50, "{keys:?}");
    let gone: Vec<&String> = keys.difference(&said).collect();
    assert!(
        gone.is_empty(),
        "in docs/reference/configuration.md, and nowhere in the settings: {gone:?}"
    );
}

/// Keys of `external_ids` in OVN and Open vSwitch, and the type of a condition.
const NO_METADATA: &[&str] = &[
    "k8s.ovn.org/cidr",
    "k8s.ovn.org/id",
    "k8s.ovn.org/kind",
    "k8s.ovn.org/nad",
    "k8s.ovn.org/name",
    "k8s.ovn.org/network",
    "k8s.ovn.org/node",
    "k8s.ovn.org/owner",
    "k8s.ovn.org/owner-controller",
    "k8s.ovn.org/owner-type",
    "k8s.ovn.org/role",
    "k8s.ovn.org/topology",
    "k8s.ovn.org/udn-enabled-default-service",
    "noverlay.io/Attached",
    "noverlay.io/TransportAccepted",
    "noverlay.io/addresses",
    "noverlay.io/component",
    "noverlay.io/container-id",
    "noverlay.io/direct-path",
    "noverlay.io/egress-kbps",
    "noverlay.io/ifname",
    "noverlay.io/tunnel-key",
    "noverlay.io/ingress-kbps",
    "noverlay.io/owner",
    "noverlay.io/peers",
    "noverlay.io/log",
    "noverlay.io/rate",
    "noverlay.io/pod-name",
    "noverlay.io/pod-uid",
    "noverlay.io/policy",
    "noverlay.io/role",
    "noverlay.io/shared-rule",
    "noverlay.io/topology",
    "noverlay.io/use_ct_inv_match",
];

#[test]
fn annotations_and_labels_are_documented_and_what_is_documented_exists() {
    let is_key = |word: &String| {
        word.split_once('/').is_some_and(|(domain, name)| {
            ["k8s.ovn.org", "noverlay.io", "frrk8s.metallb.io"].contains(&domain)
                && name.ends_with(|c: char| c.is_ascii_alphanumeric())
                && !name.starts_with("v1")
                && !NO_METADATA.contains(&word.as_str())
        })
    };
    let (said, documented) = (literals(&["crates", "cmd"]), code(&page("annotations.md")));
    assert!(said.iter().any(is_key));
    let alone: Vec<&String> = said
        .symmetric_difference(&documented)
        .filter(|word| is_key(word))
        .collect();
    assert!(
        alone.is_empty(),
        "only in the sources or only in docs/reference/annotations.md: {alone:?}"
    );
}

#[test]
fn words_are_told_apart() {
    for camel in [
        "NetworkBuilt",
        "ASNumberRefused",
        "OpenFlow15",
        "MTUTooLarge",
    ] {
        assert!(is_camel(camel), "{camel}");
    }
    for other in [
        "Network",
        "network",
        "networkBuilt",
        "MTU",
        "Network Built",
        "A",
        "",
    ] {
        assert!(!is_camel(other), "{other}");
    }
    assert!(is_kebab("v4-join-subnet") && !is_kebab("mode") && !is_kebab("a--b"));
}
