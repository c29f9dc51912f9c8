//! Extracts DNS messages from the frames that one pod receives: UDP datagrams, their fragments, and TCP segments. No I/O.
//!
//! Invariant: a TCP stream counts only from its SYN, because data in a record could otherwise pass for a message.

use std::collections::VecDeque;
use std::net::IpAddr;

use etherparse::{
    IpNumber, Ipv6ExtensionSlice, NetSlice, SlicedPacket, TcpSlice, TransportSlice, UdpSlice,
};

use super::answer::PORT;

/// Beyond these limits, the buffer that has been idle longest is discarded.
const MAX_BUFFERS: usize = 512;
const MAX_BYTES: usize = 512 << 10;
/// The most pieces that wait behind a gap.
const MAX_AHEAD: usize = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    Datagram,
    /// With the IP identification.
    Fragments(u32),
    /// With the pod's port.
    Stream(u16),
}

#[derive(Debug)]
pub(super) struct Received {
    pub(super) source: IpAddr,
    pub(super) flow: Flow,
    /// The messages that this frame completes.
    pub(super) messages: Vec<Vec<u8>>,
}

#[derive(Debug, Default)]
struct Buffer {
    data: Vec<u8>,
    /// The position after `data`.
    next: u32,
    ahead: Vec<(u32, Vec<u8>)>,
    end: Option<u32>,
}

impl Buffer {
    fn add(&mut self, position: u32, bytes: &[u8], is_last: bool) {
        let after = |position: u32, bytes: &[u8]| {
            position.wrapping_add(u32::try_from(bytes.len()).unwrap_or_default())
        };
        self.end = self.end.or(is_last.then(|| after(position, bytes)));
        self.ahead
            .extend((!bytes.is_empty()).then(|| (position, bytes.to_vec())));
        while let Some(index) = self
            .ahead
            .iter()
            .position(|(start, _)| self.next.wrapping_sub(*start).cast_signed() >= 0)
        {
            let (start, piece) = self.ahead.swap_remove(index);
            let new = piece
                .get(self.next.wrapping_sub(start) as usize..)
                .unwrap_or_default();
            self.data.extend(new);
            self.next = after(self.next, new);
        }
        self.ahead.truncate(MAX_AHEAD);
    }

    fn is_complete(&self) -> bool {
        self.end == Some(self.next)
    }

    fn size(&self) -> usize {
        self.data.len()
            + self
                .ahead
                .iter()
                .map(|(_, piece)| piece.len())
                .sum::<usize>()
    }

    fn take_messages(&mut self) -> Vec<Vec<u8>> {
        let (mut messages, mut rest) = (Vec::new(), self.data.as_slice());
        while let Some((length, body)) = rest.split_first_chunk()
            && let Some((message, after)) =
                body.split_at_checked(u16::from_be_bytes(*length).into())
        {
            messages.push(message.to_vec());
            rest = after;
        }
        self.data = rest.to_vec();
        messages
    }
}

#[derive(Debug, Default)]
pub(super) struct Reassembly(VecDeque<((IpAddr, Flow), Buffer)>);

impl Reassembly {
    pub(super) fn receive(&mut self, frame: &[u8]) -> Option<Received> {
        let packet = SlicedPacket::from_ethernet(frame).ok()?;
        let net = packet.net?;
        let v4 = net.ipv4_ref().map(|ip| ip.header().source_addr().into());
        let source = v4.or(net.ipv6_ref().map(|ip| ip.header().source_addr().into()))?;
        let (flow, messages) = match &packet.transport {
            Some(TransportSlice::Udp(udp)) => (Flow::Datagram, datagram(udp)),
            Some(TransportSlice::Tcp(tcp)) if tcp.source_port() == PORT => {
                let flow = Flow::Stream(tcp.destination_port());
                (flow, self.segment((source, flow), tcp).unwrap_or_default())
            }
            _ => self.fragment(source, &net)?,
        };
        Some(Received {
            source,
            flow,
            messages,
        })
    }

    fn segment(&mut self, key: (IpAddr, Flow), tcp: &TcpSlice<'_>) -> Option<Vec<Vec<u8>>> {
        let position = tcp.sequence_number().wrapping_add(tcp.syn().into());
        let new = tcp.syn().then(|| Buffer {
            next: position,
            ..Buffer::default()
        });
        let mut buffer = new.or(self.take(key))?;
        buffer.add(position, tcp.payload(), tcp.fin());
        let messages = buffer.take_messages();
        if !buffer.is_complete() && !tcp.rst() {
            self.keep(key, buffer);
        }
        Some(messages)
    }

    fn fragment(&mut self, source: IpAddr, net: &NetSlice<'_>) -> Option<(Flow, Vec<Vec<u8>>)> {
        let payload = net
            .ip_payload_ref()
            .filter(|payload| payload.ip_number == IpNumber::UDP)?;
        let (id, offset, has_more) = match net.ipv4_ref().map(etherparse::Ipv4Slice::header) {
            Some(ip) => (
                ip.identification().into(),
                ip.fragments_offset(),
                ip.more_fragments(),
            ),
            None => net
                .ipv6_ref()?
                .extensions()
                .clone()
                .into_iter()
                .find_map(|extension| {
                    let Ipv6ExtensionSlice::Fragment(header) = extension else {
                        return None;
                    };
                    Some((
                        header.identification(),
                        header.fragment_offset(),
                        header.more_fragments(),
                    ))
                })?,
        };
        let flow = Flow::Fragments(id);
        let mut buffer = self.take((source, flow)).unwrap_or_default();
        buffer.add(offset.byte_offset().into(), payload.payload, !has_more);
        if !buffer.is_complete() {
            self.keep((source, flow), buffer);
            return None;
        }
        Some((flow, datagram(&UdpSlice::from_slice(&buffer.data).ok()?)))
    }

    fn take(&mut self, key: (IpAddr, Flow)) -> Option<Buffer> {
        let index = self.0.iter().rposition(|(own, _)| *own == key)?;
        self.0.remove(index).map(|(_, buffer)| buffer)
    }

    fn keep(&mut self, key: (IpAddr, Flow), buffer: Buffer) {
        self.0.push_back((key, buffer));
        while self.0.len() > MAX_BUFFERS
            || self
                .0
                .iter()
                .map(|(_, buffer)| buffer.size())
                .sum::<usize>()
                > MAX_BYTES
        {
            self.0.pop_front();
        }
    }
}

fn datagram(udp: &UdpSlice<'_>) -> Vec<Vec<u8>> {
    Vec::from_iter((udp.source_port() == PORT).then(|| udp.payload().to_vec()))
}
