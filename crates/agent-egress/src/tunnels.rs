//! Sends the probes that `plan_egress::tunnels` asks for.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::time::Duration;

use model::NodeName;
use model::kernel::LinkFact;
use plan_egress::tunnels::{Targets, Tunnels};
use probes::frame::{self, Echo, Request};
use socket2::{SockFilter, Socket};
use telemetry::WarnOnce;
use tokio::time::{Instant, sleep_until};

use crate::announce::packet_socket;

const INTERVAL: Duration = Duration::from_secs(2);
const IDENTIFIER: u16 = 0x6567;
const ETH_P_IP: u16 = 0x0800;
const ETH_P_IPV6: u16 = 0x86dd;
/// The most frames that are read in one round.
const BATCH: usize = 1024;

#[derive(Default)]
pub(crate) struct Prober {
    session: Option<Session>,
    warned: WarnOnce<()>,
}

struct Session {
    targets: Targets,
    link: LinkFact,
    socket: Socket,
    tunnels: Tunnels,
    due: Instant,
}

impl Prober {
    /// Probes `targets` from now on, if their device is among `links`.
    pub(crate) fn follow(&mut self, targets: Option<&Targets>, links: &[LinkFact]) {
        let before = self.session.take();
        let Some(targets) = targets else { return };
        let Some(link) = links.iter().find(|link| link.name == targets.device) else {
            return;
        };
        let is_same =
            |old: &Session| (old.link.index, old.targets.source) == (link.index, targets.source);
        let session = match before.filter(is_same) {
            Some(old) => Ok(Session {
                targets: targets.clone(),
                link: link.clone(),
                ..old
            }),
            None => Session::open(targets, link),
        };
        match session {
            Ok(session) => self.session = Some(session),
            Err(error) => {
                self.warned.warn(
                    (),
                    format!("cannot probe tunnels from {}: {error}", link.name),
                );
            }
        }
    }

    /// The nodes that do not answer. `None` without results.
    pub(crate) fn lost(&self) -> Option<BTreeSet<NodeName>> {
        self.session.as_ref()?.tunnels.lost()
    }

    /// Probes until [`Self::lost`] changes. It can be canceled.
    pub(crate) async fn changed(&mut self) {
        let Some(session) = &mut self.session else {
            return std::future::pending().await;
        };
        let before = session.tunnels.lost();
        while session.tunnels.lost() == before {
            sleep_until(session.due).await;
            session.round();
        }
    }
}

impl Session {
    fn open(targets: &Targets, link: &LinkFact) -> io::Result<Self> {
        let ether_type = if targets.source.is_ipv4() {
            ETH_P_IP
        } else {
            ETH_P_IPV6
        };
        let socket = packet_socket(link, ether_type)?;
        let filter = frame::filter(IDENTIFIER);
        socket.attach_filter(&filter.map(|(code, jt, jf, k)| SockFilter::new(code, jt, jf, k)))?;
        Ok(Self {
            targets: targets.clone(),
            link: link.clone(),
            socket,
            tunnels: Tunnels::default(),
            due: Instant::now(),
        })
    }

    fn round(&mut self) {
        let (mut replies, mut buffer) = (BTreeSet::new(), [0_u8; 128]);
        for _ in 0..BATCH {
            let Ok(length) = self.socket.read(&mut buffer) else {
                break;
            };
            if let Some(Echo::Reply(sequence)) = buffer.get(..length).and_then(frame::decode) {
                replies.insert(sequence);
            }
        }
        let (targets, socket, mac) = (&self.targets, &self.socket, self.link.mac);
        self.tunnels
            .advance(&targets.peers, &replies, |address, sequence| {
                let request = mac.map(|mac| Request {
                    source: (mac, targets.source),
                    destination: (targets.router, address),
                    identifier: IDENTIFIER,
                    sequence,
                    size: frame::SMALL,
                    ttl: frame::PODS_TTL,
                });
                request
                    .and_then(|request| request.encode())
                    .is_some_and(|bytes| socket.send(&bytes).is_ok())
            });
        self.due = Instant::now() + INTERVAL;
    }
}
