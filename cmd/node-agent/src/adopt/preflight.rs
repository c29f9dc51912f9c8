//! Inspects the host for networks that wait for their first step.
//! In: ip rules, nftables, and the installed nft. Out: the findings for each requested network.
//! Invariant: nothing is changed; one inspection serves all requests. Not here: the verdict (`plan_node::adopt::preflight`).

use std::time::Duration;

use host::firewall::Firewall;
use host::nft;
use model::Prefix;
use model::nft::Table;
use plan_node::adopt::host::{between, no_rules};
use plan_node::adopt::preflight::{Findings, Request};
use plan_node::adopt::requests::{ByNetwork, Tagged};
use telemetry::Chain;

use super::reader;

const INTERVAL: Duration = Duration::from_secs(10);

pub(super) type Reader = reader::Reader<ByNetwork<Request>, ByNetwork<Findings>>;

/// Answers preflight requests.
pub(super) async fn run(mut task: reader::Task<ByNetwork<Request>, ByNetwork<Findings>>) {
    loop {
        let requests = task.requests();
        let answers = inspect(&requests).await;
        task.publish(answers);
        task.wait(INTERVAL).await;
    }
}

async fn inspect(requests: &ByNetwork<Request>) -> ByNetwork<Findings> {
    let mut answers = ByNetwork::new();
    if requests.is_empty() {
        return answers;
    }
    let rules = netlink::steering::foreign().await.map_err(text);
    let foreign_rules = rules.map(|found| (found.taken, found.is_table_taken));
    let held = nft::read(Table::Own).await.map_err(text);
    let subnets = requests.values().flat_map(|rules| between(&rules.value));
    let subnets: Vec<Prefix> = subnets.collect();
    let dropping = match held {
        Ok(_) => Firewall::read_forward()
            .await
            .and_then(|all| {
                all.knows_policies()
                    .map(|()| all.drop_policies(&subnets, None))
            })
            .map_err(text),
        Err(_) => Ok(Vec::new()),
    };
    // The rules of networks in VRFs need more of nft and the kernel, so they are checked separately.
    let (default, in_vrfs): (Vec<_>, Vec<_>) =
        requests.iter().partition(|(name, _)| name.is_default());
    for group in [default, in_vrfs] {
        let mut wanted = no_rules();
        for (_, request) in &group {
            wanted.extend(request.value.clone());
        }
        let nftables = match &held {
            Ok(held) => nft::check(held, &wanted).await.map_err(text),
            Err(error) => Err(error.clone()),
        };
        for (name, &Tagged { id, .. }) in group {
            let value = Findings {
                foreign_rules: foreign_rules.clone(),
                nftables: nftables.clone(),
                dropping: dropping.clone(),
            };
            answers.insert(name.clone(), Tagged { id, value });
        }
    }
    answers
}

fn text(error: impl std::error::Error + 'static) -> String {
    Chain(&error).to_string()
}
