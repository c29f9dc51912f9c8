//! Reads the diverted frames, learns from them, and sends each to its pod once OVN has the addresses that it completes.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use model::numbers::mark::{DNS_HEARTBEAT, DNS_RELEASED};
use netlink::packet_log::PacketLog;
use nix::sys::socket::{
    AddressFamily, LinkAddr, MsgFlags, SockFlag, SockType, sendto, setsockopt, socket, sockopt,
};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};

use super::addresses::Needed;
use super::answer::Answer;
use super::frame::without_offloads;
use super::history::Seen;
use super::hooks::LOG_GROUP;
use super::reassembly::{Flow, Reassembly};
use super::state::State;

const HEARTBEAT: Duration = Duration::from_millis(500);
/// If OVN takes longer, the answer must still arrive before the client's usual timeout of 5 s. That of a denied name is dropped.
pub(super) const MAX_HOLD: Duration = Duration::from_millis(3500);
/// Per pod. Further frames that would have to wait are dropped.
const MAX_HELD_BYTES: usize = 256 << 10;

/// A pod's end of the veth pair in the host.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Device {
    pub(super) name: String,
    pub(super) port: String,
    pub(super) address: LinkAddr,
}

/// By interface index.
pub(super) type Devices = BTreeMap<u32, Device>;

struct Held {
    frame: Vec<u8>,
    stream: Option<(IpAddr, Flow)>,
    revision: Needed,
    deadline: Instant,
}

/// The frames of one pod.
#[derive(Default)]
pub(super) struct Queue {
    reassembly: Reassembly,
    held: VecDeque<Held>,
}

impl Queue {
    pub(super) fn push(&mut self, state: &State, port: &str, frame: Vec<u8>, now: Instant) {
        let (mut revision, mut stream) = (Needed::default(), None);
        if let Some(received) = self.reassembly.receive(&frame) {
            // A retransmission must not overtake the segment that waits.
            stream = matches!(received.flow, Flow::Stream(_))
                .then_some((received.source, received.flow));
            revision = self
                .held
                .iter()
                .rfind(|held| stream.is_some() && held.stream == stream)
                .map_or(revision, |held| held.revision);
            let is_authentic = state.guarded.borrow().covers(port, received.source);
            for answer in received
                .messages
                .iter()
                .filter_map(|message| Answer::parse(message))
            {
                let seen = Seen {
                    answer,
                    at: now,
                    is_authentic,
                };
                revision = revision.and(state.learn(port, received.source, seen));
            }
        }
        if revision.all <= *state.installed.borrow()
            || self.held.iter().map(|held| held.frame.len()).sum::<usize>() < MAX_HELD_BYTES
        {
            self.held.push_back(Held {
                frame,
                stream,
                revision,
                deadline: now + MAX_HOLD,
            });
        }
    }

    pub(super) fn release(&mut self, installed: u64, now: Instant) -> Vec<Vec<u8>> {
        let due: VecDeque<Held>;
        (due, self.held) = self
            .held
            .drain(..)
            .partition(|held| held.revision.all <= installed || held.deadline <= now);
        due.into_iter()
            .filter(|held| held.revision.denied <= installed)
            .flat_map(|held| without_offloads(held.frame))
            .collect()
    }
}

/// A packet socket that marks what it sends.
struct Sender(OwnedFd);

impl Sender {
    fn open(mark: u32) -> io::Result<Self> {
        let socket = socket(
            AddressFamily::Packet,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK,
            None,
        )?;
        setsockopt(&socket, sockopt::Mark, &mark)?;
        Ok(Self(socket))
    }

    /// Fails for a deleted pod and for each heartbeat, which the hook drops.
    fn send(&self, device: &Device, frame: &[u8]) {
        if let Err(error) = sendto(
            self.0.as_raw_fd(),
            frame,
            &device.address,
            MsgFlags::empty(),
        ) {
            tracing::trace!(device = device.name, %error, "a frame was not delivered");
        }
    }
}

pub(super) struct Relay {
    log: PacketLog,
    answers: Sender,
    heartbeats: Sender,
    devices: watch::Sender<Devices>,
}

impl Relay {
    pub(super) fn open() -> io::Result<Self> {
        Ok(Self {
            log: PacketLog::open(LOG_GROUP)?,
            answers: Sender::open(DNS_RELEASED)?,
            heartbeats: Sender::open(DNS_HEARTBEAT)?,
            devices: watch::Sender::default(),
        })
    }

    /// Their hooks divert from now on.
    pub(super) fn serve(&self, devices: Devices) {
        self.devices.send_replace(devices);
        self.beat();
    }

    fn beat(&self) {
        for device in self.devices.borrow().values() {
            self.heartbeats.send(device, &[0; 60]);
        }
    }

    pub(super) async fn run(&self, state: &State) -> io::Result<()> {
        let (mut queues, mut installed) =
            (BTreeMap::<u32, Queue>::new(), state.installed.subscribe());
        let mut heartbeat = tokio::time::interval(HEARTBEAT);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                packet = self.log.next() => {
                    let (index, frame) = packet?;
                    if let Some(device) = self.devices.borrow().get(&index) {
                        let queue = queues.entry(index).or_default();
                        queue.push(state, &device.port, frame, Instant::now());
                        self.release(state, device, queue);
                    }
                    continue;
                }
                _ = heartbeat.tick() => self.beat(),
                _ = installed.changed() => {}
            }
            let devices = self.devices.borrow();
            queues.retain(|index, queue| {
                devices
                    .get(index)
                    .inspect(|device| self.release(state, device, queue))
                    .is_some()
            });
        }
    }

    fn release(&self, state: &State, device: &Device, queue: &mut Queue) {
        let installed = *state.installed.borrow();
        for frame in queue.release(installed, Instant::now()) {
            self.answers.send(device, &frame);
        }
    }
}
