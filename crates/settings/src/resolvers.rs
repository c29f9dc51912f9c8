//! `[pod-network] dns-resolvers`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::ObjectKey;

use crate::SettingsError;
use crate::read::is_dns_label;
use crate::reader::Reader;

const SECTION: &str = "pod-network";
const KEY: &str = "dns-resolvers";

/// The DNS servers whose answers count for the names in policies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Resolvers {
    /// Services, which stand for their cluster IPs.
    pub services: BTreeSet<ObjectKey>,
    /// Other addresses.
    pub addresses: BTreeSet<IpAddr>,
}

impl Resolvers {
    pub(crate) fn cluster_dns() -> Self {
        Self {
            services: [ObjectKey::new("kube-system", "kube-dns")].into(),
            addresses: BTreeSet::new(),
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, SettingsError> {
        let Some(text) = reader.list_text(SECTION, KEY)? else {
            return Ok(Self::cluster_dns());
        };
        let mut all = Self::default();
        for item in text.split(',').map(str::trim) {
            match (item.parse(), item.split_once('/')) {
                (Ok(address), _) => all.addresses.insert(address),
                (_, Some((namespace, name))) if is_dns_label(namespace) && is_dns_label(name) => {
                    all.services.insert(ObjectKey::new(namespace, name))
                }
                _ => {
                    let why = "allowed: IP addresses and Services such as kube-system/kube-dns, separated by commas";
                    return Err(reader.wrong(SECTION, KEY, item, why));
                }
            };
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_resolver_is_a_service_or_an_address() {
        let parse = |value| {
            crate::parse_resolvers("f", &format!("[pod-network]\ndns-resolvers = {value}\n"))
        };
        let found = parse("dns/main, 169.254.20.10, fd00::a").unwrap();
        assert_eq!((found.services.len(), found.addresses.len()), (1, 2));
        assert!(
            parse("10.0.0.0/8")
                .unwrap_err()
                .to_string()
                .contains("allowed: IP addresses")
        );
    }
}
