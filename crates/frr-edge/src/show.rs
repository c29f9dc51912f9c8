//! What FRR shows of itself: sessions and the running configuration.
//! In: FRR's JSON and text. Out: model values. Invariant: a session that FRR shows is never left out; passwords are taken out of texts.
//! Not here: evaluating them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::Prefix;
use model::frr::SessionState;
use serde::Deserialize;
use serde_json::Value;

use crate::Frr;
pub use crate::compat::*;
use crate::file::DAEMONS;
use crate::forwarding;
use crate::program::{self, ProgramError};
use crate::vty::VtyError;

/// The name of the VRF that no device stands for.
const DEFAULT_VRF: &str = "default";

/// Status of a command that bgpd knows and cannot do: `CMD_WARNING` of FRR's lib/command.h. It has no router for the VRF.
const CANNOT_DO: u8 = 1;
/// One that has run for so long without a router has none by its configuration; before, it may not have read it.
const READ_BY: Duration = Duration::from_secs(60);
/// A node's configuration is shown within a second; a daemon that is frozen holds up vtysh.
const SHOW_DEADLINE: Duration = Duration::from_secs(5);

/// Why sessions are not known.
#[derive(Debug, thiserror::Error)]
pub enum ShowError {
    /// bgpd did not answer.
    #[error(transparent)]
    Vty(#[from] VtyError),
    /// vtysh cannot run or does not end.
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// vtysh says that something is wrong.
    #[error("vtysh cannot show the running configuration: {0}")]
    Vtysh(String),
    /// Its answer is not the JSON that we know.
    #[error("bgpd's list of neighbors cannot be read")]
    Json(#[source] serde_json::Error),
}

/// What the daemons run, each by its name.
#[derive(Debug, Default)]
pub struct Running {
    /// Digests: one changes when somebody reconfigures its daemon.
    pub digests: BTreeMap<String, String>,
    /// Daemons that may run, and cannot be asked; why.
    pub silent: BTreeMap<String, VtyError>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Neighbor {
    bgp_state: String,
    #[serde(default)]
    peer_bfd_info: Option<BfdInfo>,
    #[serde(default)]
    address_family_info: BTreeMap<String, FamilyInfo>,
}

#[derive(Deserialize)]
struct Shown {
    #[serde(default)]
    paths: Vec<Path>,
}

#[derive(Deserialize)]
struct Path {
    /// bgpd's own, or taken in from another VRF (`import vrf`), whoever originated it there.
    #[serde(default)]
    sourced: bool,
    /// The VRF that it was taken in from.
    #[serde(default, rename = "nhVrfName")]
    from: Option<String>,
    /// Its next hop is reachable.
    #[serde(default)]
    valid: bool,
    /// Its session has ended, and it is kept for a graceful restart.
    #[serde(default)]
    stale: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FamilyInfo {
    #[serde(default)]
    accepted_prefix_counter: u64,
    #[serde(default)]
    sent_prefix_counter: u64,
}

#[derive(Deserialize)]
struct BfdInfo {
    #[serde(default)]
    status: Option<String>,
}

impl Frr {
    /// Whether this bgpd originates a prefix, as by `network`, in a VRF or where the VRF takes routes in from; `None`: in the default one.
    ///
    /// # Errors
    /// When bgpd does not answer, or not in the form that we know; or has run for less than a minute and has no router at all, as before it
    /// has read its configuration.
    pub async fn originates(&self, vrf: Option<&str>, prefix: &Prefix) -> Result<bool, ShowError> {
        let vrf = vrf.unwrap_or(DEFAULT_VRF);
        let found = match self.sources(vrf, prefix).await {
            Err(error) if has_no_router(&error) => return self.has_read(vrf, prefix, error).await,
            found => found?,
        };
        if found.contains(vrf) {
            return Ok(true);
        }
        for other in found {
            if self.sources(&other, prefix).await?.contains(&other) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// That a bgpd without a router for a VRF originates nothing there, where it has one for another or has had the time to make one.
    async fn has_read(
        &self,
        vrf: &str,
        prefix: &Prefix,
        error: ShowError,
    ) -> Result<bool, ShowError> {
        let error = if vrf == DEFAULT_VRF {
            error
        } else {
            match self.sources(DEFAULT_VRF, prefix).await {
                Err(error) if has_no_router(&error) => error,
                found => return found.map(|_| false),
            }
        };
        let is_over = self.up("bgpd").is_some_and(|time| time >= READ_BY);
        if is_over { Ok(false) } else { Err(error) }
    }

    /// The VRFs from which a VRF has a prefix that is not a neighbor's there; itself where it originates it.
    async fn sources(&self, vrf: &str, prefix: &Prefix) -> Result<BTreeSet<String>, ShowError> {
        let text = self.show_route(vrf, prefix).await?;
        read_sources(vrf, &text).map_err(ShowError::Json)
    }

    /// Whether bgpd has a valid path from a live session for exactly this prefix. `None` is the default VRF.
    ///
    /// # Errors
    /// If bgpd does not answer, has no router for the VRF, or answers in an unknown format.
    pub async fn has_route(&self, vrf: Option<&str>, prefix: &Prefix) -> Result<bool, ShowError> {
        let text = self.show_route(vrf.unwrap_or(DEFAULT_VRF), prefix).await?;
        let paths = read_paths(&text).map_err(ShowError::Json)?;
        Ok(paths.iter().any(|path| path.valid && !path.stale))
    }

    async fn show_route(&self, vrf: &str, prefix: &Prefix) -> Result<String, VtyError> {
        let version = prefix.family().version();
        let command = format!("show bgp vrf {vrf} ip{version} unicast {prefix} json");
        self.ask("bgpd", &command).await
    }

    /// FRR's running configuration as vtysh shows it, with passwords taken out.
    ///
    /// # Errors
    /// When vtysh or a daemon does not answer.
    pub async fn running_config(&self) -> Result<String, ShowError> {
        let mut vtysh = self.vtysh();
        vtysh.args(["-c", "show running-config"]);
        let output = program::run("vtysh", &mut vtysh, SHOW_DEADLINE).await?;
        if output.status.success() {
            Ok(model::frr::without_passwords(up_to_end(&output.text)))
        } else {
            Err(ShowError::Vtysh(model::frr::without_passwords(
                &output.text,
            )))
        }
    }

    /// What each daemon runs, passwords included. Daemons that do not run are absent.
    pub async fn running(&self) -> Running {
        let mut running = Running::default();
        for daemon in DAEMONS {
            let shown = match self.runs(daemon).await {
                Ok(false) => continue,
                Ok(true) => self.ask(daemon, "show running-config").await,
                Err(error) => Err(error),
            };
            match shown {
                Ok(text) => {
                    let text = without_empty_vrfs(&forwarding::without(&text));
                    let digest = model::hash::short(&text);
                    running.digests.insert(daemon.to_owned(), digest);
                }
                Err(error) => {
                    running.silent.insert(daemon.to_owned(), error);
                }
            }
        }
        running
    }

    /// The same for one daemon.
    pub async fn is_unresponsive(&self, daemon: &str) -> bool {
        let answer = self.ask(daemon, "show version").await;
        matches!(answer, Err(VtyError::Deadline { .. }))
    }
}

/// In FRR 10.7, bgpd lists every VRF of the kernel. A new network therefore changes its output, but not its configuration.
fn without_empty_vrfs(running: &str) -> String {
    let is_empty_vrf = |block: &str| {
        let lines = Vec::from_iter(block.lines());
        matches!(lines[..], [first, "exit-vrf", "!"] if first.starts_with("vrf "))
    };
    let blocks = running.split_inclusive("\n!\n");
    blocks.filter(|block| !is_empty_vrf(block)).collect()
}

/// vtysh's output without the warnings that follow the configuration's last line.
fn up_to_end(output: &str) -> &str {
    const END: &str = "\nend\n";
    let configuration = output
        .rfind(END)
        .and_then(|at| output.get(..at + END.len()));
    configuration.unwrap_or(output)
}

fn has_no_router(error: &ShowError) -> bool {
    matches!(
        error,
        ShowError::Vty(VtyError::Refused {
            status: CANNOT_DO,
            ..
        })
    )
}

/// The VRFs from which those paths of `show bgp vrf VRF ipv4 unicast PREFIX json` come that are no neighbor's; a prefix that has none is
/// nowhere in the answer.
fn read_sources(vrf: &str, text: &str) -> Result<BTreeSet<String>, serde_json::Error> {
    let sourced = read_paths(text)?.into_iter().filter(|path| path.sourced);
    let from = sourced.map(|path| path.from.unwrap_or_else(|| vrf.to_owned()));
    Ok(from.collect())
}

fn read_paths(text: &str) -> Result<Vec<Path>, serde_json::Error> {
    if !text.trim_start().starts_with('{') {
        return Ok(Vec::new());
    }
    serde_json::from_str(text).map(|shown: Shown| shown.paths)
}

/// The sessions, each with what `more` reads from its JSON.
pub(crate) fn read_with<T>(
    text: &str,
    more: fn(&Value) -> T,
) -> Result<Vec<(SessionState, T)>, serde_json::Error> {
    let vrfs: BTreeMap<String, BTreeMap<String, Value>> = if text.trim().is_empty() {
        BTreeMap::new()
    } else {
        // Beside VRFs stand members that are no maps of neighbors.
        let all: BTreeMap<String, Value> = serde_json::from_str(text)?;
        all.into_iter()
            .filter_map(|(name, value)| Some((name, serde_json::from_value(value).ok()?)))
            .collect()
    };
    let mut out = Vec::new();
    for (vrf, members) in vrfs {
        for (peer, value) in members {
            // Members such as vrfId and vrfName stand beside the neighbors.
            if !value.is_object() {
                continue;
            }
            let details = more(&value);
            let neighbor: Neighbor = serde_json::from_value(value)?;
            let families = neighbor.address_family_info.values();
            let session = SessionState {
                received: families.clone().map(|f| f.accepted_prefix_counter).sum(),
                sent: families.map(|f| f.sent_prefix_counter).sum(),
                vrf: if vrf == "default" {
                    String::new()
                } else {
                    vrf.clone()
                },
                peer,
                bgp: neighbor.bgp_state,
                bfd: neighbor
                    .peer_bfd_info
                    .and_then(|b| b.status)
                    .unwrap_or_else(|| "N/A".to_owned()),
            };
            out.push((session, details));
        }
    }
    out.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(out)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_daemon_that_cannot_be_asked_hides_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let frr = Frr::new(folder.path().to_owned(), folder.path().join("frr.conf"));
        let socket = |daemon: &str| folder.path().join(format!("{daemon}.vty"));
        std::os::unix::fs::symlink(socket("bgpd"), socket("bgpd")).unwrap();
        let zebra = tokio::net::UnixListener::bind(socket("zebra")).unwrap();
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = zebra.accept().await.unwrap();
                let mut buffer = [0_u8; 64];
                while stream.read(&mut buffer).await.is_ok_and(|n| n > 0) {
                    if stream.write_all(b"text\0\0\0\0").await.is_err() {
                        break;
                    }
                }
            }
        });
        let running = frr.running().await;
        let reported: Vec<&String> = running.digests.keys().collect();
        assert_eq!(reported, ["zebra"]);
        let silent: Vec<&String> = running.silent.keys().collect();
        assert_eq!(silent, ["bgpd"], "bfdd does not run");
    }

    #[test]
    fn warnings_after_the_running_configuration_are_dropped() {
        let shown = "Current configuration:\nhostname end\n!\nend\n";
        let warning = "vtysh_pam: Failed in account validation: Success(0)";
        assert_eq!(up_to_end(&format!("{shown}{warning}")), shown);
        assert_eq!(up_to_end(shown), shown);
        assert_eq!(up_to_end("hostname a\n"), "hostname a\n");
    }

    #[test]
    fn sessions_of_all_vrfs_are_decoded_and_other_members_are_passed_over() {
        let text = r#"{"default":{"vrfId":0,"vrfName":"default",
            "172.30.0.2":{"remoteAs":1,"bgpState":"Established","addressFamilyInfo":{
                "ipv4Unicast":{"acceptedPrefixCounter":3,"sentPrefixCounter":1},
                "ipv6Unicast":{"acceptedPrefixCounter":4}}},
            "172.30.0.3":{"bgpState":"Active","peerBfdInfo":{"status":"Down"}}},
            "blue":{"vrfId":5,"vrfName":"blue","10.0.0.1":{"bgpState":"Idle"}}}"#;
        let seen: Vec<String> = read_sessions(text)
            .unwrap()
            .iter()
            .map(|s| {
                let count = (s.received, s.sent);
                format!("{}/{} {} {} {count:?}", s.vrf, s.peer, s.bgp, s.bfd)
            })
            .collect();
        assert_eq!(
            seen,
            [
                "/172.30.0.2 Established N/A (7, 1)",
                "/172.30.0.3 Active Down (0, 0)",
                "blue/10.0.0.1 Idle N/A (0, 0)"
            ]
        );
        assert!(read_sessions("").unwrap().is_empty());
        assert!(read_sessions("{}").unwrap().is_empty());
        assert!(
            read_sessions("{\"default\":{\"1.1.1.1\":{}}}").is_err(),
            "a session without state is not passed over"
        );
        assert!(read_sessions("nonsense").is_err());
    }

    #[test]
    fn only_a_vrf_without_settings_is_no_part_of_the_configuration() {
        let (start, end) = ("hostname a\n!\n", "vrf red\n vni 200\nexit-vrf\n!\nend\n");
        let empty = "vrf blue\nexit-vrf\n!\nvrf green\nexit-vrf\n!\n";
        assert_eq!(
            super::without_empty_vrfs(&format!("{start}{empty}{end}")),
            format!("{start}{end}")
        );
    }
}
