//! Keeps the bypass router's routes equal to the gateway router's routes to pods, including retained ones.

use import::copies;
use model::{Prefix, bypass};
use ovn::north::{RouteChange, RouteFollower};
use plan_node::PodBypass;

use super::{Import, ImportError, Inputs};
use crate::transact::transact;

pub(super) struct Bypass {
    follower: RouteFollower,
    /// The cluster subnets for which the routers were equal, unless a route has changed since.
    equal_for: Option<Vec<Prefix>>,
}

impl Bypass {
    pub(super) fn new() -> Self {
        Self {
            follower: RouteFollower::new(bypass::target()),
            equal_for: None,
        }
    }

    /// Records changes of the gateway router.
    pub(super) fn note(&mut self, changes: &[RouteChange]) {
        let mut rows = changes.iter().flat_map(|c| c.before.iter().chain(&c.after));
        self.equal_for
            .take_if(|pods| rows.any(|row| copies::is_relevant(row, pods)));
    }
}

impl Import {
    pub(super) async fn copy_to_bypass(&mut self, inputs: &Inputs) -> Result<(), ImportError> {
        let (
            Bypass {
                follower,
                equal_for,
            },
            pods,
        ) = (&mut self.bypass, &inputs.scope.cluster_subnets);
        if !self.config.target.network.is_default() {
            return Ok(());
        }
        let changes = self.north.with_replica(|replica| follower.follow(replica));
        let Some((changes, router)) = changes.transpose()?.zip(follower.router()) else {
            *equal_for = None;
            return Ok(());
        };
        if changes.is_empty() && equal_for.as_ref() == Some(pods) {
            return Ok(());
        }
        let (mut add, remove) = copies::difference(self.follower.rows(), follower.rows(), pods);
        *equal_for = (add.is_empty() && remove.is_empty()).then(|| pods.clone());
        if inputs.bypass == PodBypass::Off {
            add.clear();
        }
        let comment = format!("noverlay node-agent import {}", bypass::ROUTER);
        for transaction in
            ovn::encode::imports(&bypass::target(), router, &add, &remove, &[], &comment)
        {
            transact(
                "north",
                &self.north,
                &transaction,
                &self.metrics.transactions,
            )
            .await?;
        }
        Ok(())
    }
}
