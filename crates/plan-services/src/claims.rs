//! Decides which Service gets an external frontend that several have. The result does not depend on the order of updates.

use std::collections::{BTreeMap, BTreeSet};

use model::ObjectKey;
use pod_network::Networks;

use crate::frontends::{self, Frontend, Kind};
use crate::input::Service;

/// Ordered by precedence: node ports first, then the oldest Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    kind: Kind,
    created: i64,
    service: ObjectKey,
}

/// The external frontends of all Services.
#[derive(Debug, Default)]
pub struct Claims {
    /// Each list is sorted and not empty.
    by_frontend: BTreeMap<Frontend, Vec<Claim>>,
    by_service: BTreeMap<ObjectKey, Box<[Frontend]>>,
    revision: u64,
}

impl Claims {
    /// Records a Service's frontends, or its deletion. Returns the other Services that must be planned again.
    pub fn update(
        &mut self,
        key: &ObjectKey,
        service: Option<&Service>,
        networks: &Networks,
    ) -> BTreeSet<ObjectKey> {
        let old = self.by_service.remove(key).unwrap_or_default();
        let new = service.map(|service| frontends::external(service, networks));
        let new = new.unwrap_or_default();
        let mut affected = BTreeSet::new();
        let touched: BTreeSet<Frontend> = old.iter().chain(new.keys()).copied().collect();
        for frontend in touched {
            let mut claims = self.by_frontend.remove(&frontend).unwrap_or_default();
            let owner = claims.first().cloned();
            claims.retain(|claim| claim.service != *key);
            if let Some((service, (kind, _))) = service.zip(new.get(&frontend)) {
                claims.reserve_exact(1);
                claims.push(Claim {
                    kind: *kind,
                    created: service.created,
                    service: key.clone(),
                });
                claims.sort();
            }
            if claims.first() != owner.as_ref() {
                self.revision += 1;
                affected.extend(claims.iter().map(|claim| claim.service.clone()));
            }
            if !claims.is_empty() {
                self.by_frontend.insert(frontend, claims);
            }
        }
        if !new.is_empty() {
            self.by_service
                .insert(key.clone(), new.into_keys().collect());
        }
        affected.remove(key);
        affected
    }

    /// Changes whenever a frontend gets or loses an owner.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    pub(crate) fn kind(&self, frontend: &Frontend) -> Option<Kind> {
        Some(self.by_frontend.get(frontend)?.first()?.kind)
    }

    pub(crate) fn owner(&self, frontend: &Frontend) -> Option<&ObjectKey> {
        Some(&self.by_frontend.get(frontend)?.first()?.service)
    }
}
