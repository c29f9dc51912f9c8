//! Makes bgpd try to connect to neighbors, without a change to its configuration.

use crate::Frr;
use crate::show::ShowError;

/// The VRF of a `router bgp` line, which is empty for the default VRF. A view has none.
fn vrf_of(router: &str) -> Option<&str> {
    match router.split(' ').collect::<Vec<_>>().as_slice() {
        ["router", "bgp", _, "view", ..] => None,
        ["router", "bgp", _, "vrf", "default", ..] => Some(""),
        ["router", "bgp", _, "vrf", name, ..] => Some(name),
        ["router", "bgp", ..] => Some(""),
        _ => None,
    }
}

/// The commands that set each neighbor's connect timer to what it is. bgpd then restarts the session, unless it is established.
/// `clear bgp` would also reset a session that has just come up, and the peer would drop its routes.
fn commands(running: &str, neighbors: &[(String, String)]) -> Vec<String> {
    let mut out = Vec::new();
    let mut lines = running.lines().peekable();
    while let Some(router) = lines.next() {
        let Some(vrf) = vrf_of(router) else {
            continue;
        };
        let section = std::iter::from_fn(|| lines.next_if(|line| line.starts_with(' ')));
        let section: Vec<&str> = section.map(str::trim).collect();
        let find = |start: &str| section.iter().find(|line| line.starts_with(start));
        for (_, peer) in neighbors.iter().filter(|(name, _)| name == vrf) {
            if find(&format!("neighbor {peer} ")).is_some() {
                let timer = format!("neighbor {peer} timers connect");
                let line = find(&timer).map_or_else(|| format!("no {timer}"), ToString::to_string);
                out.extend([router.to_owned(), line, "exit".to_owned()]);
            }
        }
    }
    out
}

impl Frr {
    /// Returns each neighbor to `Idle`, from where bgpd connects again. Established sessions and stale routes are left alone.
    /// A neighbor is a VRF, which is empty for the default VRF, and a name. No reload may run at the same time.
    ///
    /// # Errors
    /// If bgpd does not answer, or rejects a command.
    pub async fn reconnect(&self, neighbors: &[(String, String)]) -> Result<(), ShowError> {
        let running = self.ask("bgpd", "show running-config").await?;
        let commands = commands(&running, neighbors);
        if commands.is_empty() {
            return Ok(());
        }
        Ok(self.configure("bgpd", &commands).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_configured_neighbor_keeps_its_own_timer() {
        let running = "router bgp 1 view old\n neighbor 10.0.0.1 remote-as 1\nexit\n!\n\
            router bgp 1\n neighbor 10.0.0.1 remote-as 1\n neighbor 10.0.0.12 remote-as 1\n neighbor 10.0.0.12 timers connect 2\nexit\n!\n\
            router bgp 2 vrf red\n neighbor 10.0.0.1 remote-as 1\n !\n neighbor 10.0.0.1 timers connect 7\nexit\n";
        let commands_for = |vrf: &str, peer: &str| {
            commands(running, &[(vrf.to_owned(), peer.to_owned())]).join("; ")
        };
        assert_eq!(
            commands_for("", "10.0.0.1"),
            "router bgp 1; no neighbor 10.0.0.1 timers connect; exit"
        );
        assert_eq!(
            commands_for("", "10.0.0.12"),
            "router bgp 1; neighbor 10.0.0.12 timers connect 2; exit"
        );
        assert_eq!(
            commands_for("red", "10.0.0.1"),
            "router bgp 2 vrf red; neighbor 10.0.0.1 timers connect 7; exit"
        );
        assert_eq!(commands_for("red", "10.0.0.12"), "");
        assert_eq!(commands_for("blue", "10.0.0.1"), "");
    }
}
