//! Keeps the API servers' shared addresses on `lo` while this node's API server is ready. FRR advertises what is there.
//!
//! Invariant: it needs no cluster and no credentials, and an address expires if this process stops renewing it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use model::NodeName;
use netlink::loopback::lease;
use telemetry::WarnOnce;
use tokio::time::{Instant, sleep, timeout};

use crate::bootstrap::{File, POLL_INTERVAL};

const INTERVAL: Duration = Duration::from_millis(500);
/// A stopped server fails at once. A shorter limit would take the address from all servers of a busy cluster.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The address goes after this many failures in a row.
const FAILURES: u8 = 2;
/// Each renewal is an address event for zebra and the node-agent, so renewals are rare.
const RENEWAL: Duration = Duration::from_secs(20);
const LIFETIME_SECONDS: u32 = 60;

/// Follows the bootstrap file's API server addresses. While the file is invalid, it keeps the previous ones, which `saved` stores.
///
/// # Errors
/// If the kernel refuses an address.
pub async fn hold_api_server_address(path: PathBuf, saved: &Path, node: &str) -> Result<()> {
    let (file, node) = (File::new(path), NodeName::from(node));
    let text = input::read_path(saved, 1 << 10).unwrap_or_default();
    let mut addresses = frr::api_server::parse(&text).unwrap_or_default();
    loop {
        let next = tokio::select! {
            Err(error) = try_join_all(addresses.iter().copied().map(hold)) => return Err(error),
            next = next_addresses(&file, &node) => next,
        };
        for old in addresses.difference(&next) {
            lease(old.ip(), None).await?;
        }
        let text = Vec::from_iter(next.iter().map(ToString::to_string)).join(",");
        if next != addresses
            && let Err(error) = std::fs::write(saved, text)
        {
            tracing::warn!("cannot write {}: {error}", saved.display());
        }
        addresses = next;
    }
}

async fn next_addresses(file: &File, node: &NodeName) -> BTreeSet<SocketAddr> {
    loop {
        if file.has_changed().await {
            match file.load(node).await {
                Ok(bootstrap) => return bootstrap.map(|own| own.api_servers).unwrap_or_default(),
                Err(error) => tracing::error!("{error:#}"),
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

#[derive(Debug, Default)]
struct State {
    failures: u8,
    renewed: Option<Instant>,
}

impl State {
    /// Returns true to add or renew the address, and false to remove it.
    fn next(&mut self, is_ready: bool, now: Instant) -> Option<bool> {
        self.failures = if is_ready {
            0
        } else {
            self.failures.saturating_add(1)
        };
        if self.failures == FAILURES {
            self.renewed = None;
            Some(false)
        } else if is_ready && self.renewed.is_none_or(|at| now >= at + RENEWAL) {
            self.renewed = Some(now);
            Some(true)
        } else {
            None
        }
    }
}

async fn hold(address: SocketAddr) -> Result<()> {
    let (client, mut state, mut warned) = (
        local_client(address)?,
        State::default(),
        WarnOnce::default(),
    );
    loop {
        let (result, was_held) = (check(&client).await, state.renewed.is_some());
        if let Some(is_wanted) = state.next(result.is_ok(), Instant::now()) {
            let changed = lease(address.ip(), is_wanted.then_some(LIFETIME_SECONDS)).await;
            changed.with_context(|| format!("cannot change the address {} on lo", address.ip()))?;
        }
        match result {
            Err(error) if state.failures >= FAILURES => {
                warned.warn((), format!("not advertising {}: {error:#}", address.ip()));
            }
            Ok(()) if !was_held => {
                warned.clear(&());
                tracing::info!("the API server is ready; advertising {}", address.ip());
            }
            Ok(()) | Err(_) => {}
        }
        sleep(INTERVAL).await;
    }
}

/// Like the kubelet's probes, it sends no secret and does not verify the certificate.
fn local_client(address: SocketAddr) -> Result<kube::Client> {
    let ip: IpAddr = if address.is_ipv4() {
        Ipv4Addr::LOCALHOST.into()
    } else {
        Ipv6Addr::LOCALHOST.into()
    };
    let mut config =
        kube::Config::new(format!("https://{}", SocketAddr::new(ip, address.port())).parse()?);
    (config.accept_invalid_certs, config.root_cert) = (true, Some(Vec::new()));
    Ok(config.try_into()?)
}

async fn check(client: &kube::Client) -> Result<()> {
    let request = async {
        let response = client
            .send(http::Request::get("/readyz").body(kube::client::Body::empty())?)
            .await?;
        let status = response.status();
        // Reading the body keeps the connection open.
        response.into_body().collect_bytes().await?;
        ensure!(
            status.is_success(),
            "the API server answers an anonymous request for /readyz with {status}"
        );
        Ok(())
    };
    timeout(TIMEOUT, request)
        .await
        .context("the API server does not answer")?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_failures_remove_the_address_and_one_success_restores_it() {
        let (mut state, start) = (State::default(), Instant::now());
        // The first removal is that of an earlier process's address.
        for (second, is_ready, expected) in [
            (0, false, None),
            (1, false, Some(false)),
            (2, true, Some(true)),
            (3, false, None),
            (4, true, None),
            (22, true, Some(true)),
            (23, false, None),
            (24, false, Some(false)),
            (25, false, None),
            (26, true, Some(true)),
        ] {
            assert_eq!(
                state.next(is_ready, start + Duration::from_secs(second)),
                expected,
                "{second}"
            );
        }
    }
}
