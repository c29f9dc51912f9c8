/* Reads, validates and rewrites TCP and UDP packets. `v6` is always a constant, so each family gets its own code. */
#pragma once
#include "kernel.h"

enum { ETHERNET = 14, TYPE_IPV4 = 0x0800, TYPE_IPV6 = 0x86dd, TCP = 6, UDP = 17, DNS = 53 };
enum { FIN = 1, SYN = 2, RST = 4, ACK = 16, DSCP = 0xfc };

#define IP_HEADER(v6) ((v6) ? 40 : 20)
/* These need a variable `packet`. */
#define LINK (packet->link)
#define TRANSPORT(v6) (LINK + IP_HEADER(v6))
#define ADDRESSES(v6) (LINK + ((v6) ? 8 : 12))
/* The number of 64-bit words that both addresses fill. */
#define WORDS(v6) ((v6) ? 4 : 1)
#define AT(type, data, offset) (*(type *)((data) + (offset)))
#define UNROLLED _Pragma("unroll") for

/* Addresses and ports, in network byte order. */
struct tuple {
	u64 addresses[4];
	u32 ports;
	/* Twice the index of a device, plus one for IPv6. The result is doubled again, plus one for UDP. */
	u32 device_and_kind;
};

/* The fields besides the tuple that forwarding depends on, or changes. */
struct envelope {
	u32 macs[3];
	u8 ttl, dscp;
	/* The size that must fit the MTU. */
	u16 size;
};

struct packet {
	struct tuple tuple;
	struct envelope envelope;
	/* TCP's FIN, SYN, RST and ACK. A UDP packet has ACK. */
	u32 flags;
	u32 is_udp;
	/* The length of the link-layer header: ETHERNET, or zero on a WireGuard device. It is always a constant. */
	u32 link;
};

INLINE u8 *start_of(struct __sk_buff *skb)
{
	return (u8 *)(long)skb->data;
}

INLINE int has_bytes(struct __sk_buff *skb, u8 *data, u32 count)
{
	return data + count <= (u8 *)(long)skb->data_end;
}

INLINE u32 device_of(const struct tuple *tuple)
{
	return tuple->device_and_kind >> 2;
}

/* Fails for a fragment, another protocol, IP options and extension headers. */
INLINE int read_tuple(struct __sk_buff *skb, u8 *data, struct packet *packet, const int v6)
{
	if (!has_bytes(skb, data, TRANSPORT(v6) + 8))
		return 0;
	if (v6 ? data[LINK] >> 4 != 6 : data[LINK] != 0x45 || AT(u16, data, LINK + 6) & NETWORK16(0x3fff))
		return 0;

	u8 protocol = data[LINK + (v6 ? 6 : 9)];

	if (protocol != TCP && protocol != UDP)
		return 0;
	packet->is_udp = protocol == UDP;
	UNROLLED (int i = 0; i < 4; i++)
		packet->tuple.addresses[i] = i < WORDS(v6) ? AT(u64, data, ADDRESSES(v6) + 8 * i) : 0;
	packet->tuple.ports = AT(u32, data, TRANSPORT(v6));
	packet->tuple.device_and_kind = skb->ifindex << 2 | v6 << 1 | packet->is_udp;
	return 1;
}

/* Completes a packet whose tuple has been read. */
INLINE int read_envelope(struct __sk_buff *skb, u8 *data, struct packet *packet, const int v6)
{
	struct envelope *envelope = &packet->envelope;
	u32 header = 8;

	packet->flags = ACK;
	if (!packet->is_udp) {
		if (!has_bytes(skb, data, TRANSPORT(v6) + 20))
			return 0;
		header = (data[TRANSPORT(v6) + 12] >> 4) * 4;
		packet->flags = data[TRANSPORT(v6) + 13] & (FIN | SYN | RST | ACK);
	}
	UNROLLED (int i = 0; i < 3; i++)
		envelope->macs[i] = LINK ? AT(u32, data, 4 * i) : 0;
	envelope->ttl = data[LINK + (v6 ? 7 : 8)];
	envelope->dscp = (v6 ? NETWORK16(AT(u16, data, LINK)) >> 4 : data[LINK + 1]) & DSCP;

	u32 segment = skb->gso_size;
	u32 size = segment ? IP_HEADER(v6) + header + segment : skb->len - LINK;

	envelope->size = size;
	return size <= 0xffff;
}

INLINE int has_dns_port(const struct tuple *tuple)
{
	return (u16)tuple->ports == NETWORK16(DNS) || tuple->ports >> 16 == NETWORK16(DNS);
}

/* The length according to the IP header. */
INLINE u32 ip_length(u8 *data, const struct packet *packet, const int v6)
{
	return v6 ? NETWORK16(AT(u16, data, LINK + 4)) + 40 : NETWORK16(AT(u16, data, LINK + 2));
}

/* What neither routing nor NAT changes: the length, the IP ID or flow label, and TCP's sequence number or UDP's outermost data. */
INLINE u64 fingerprint(struct __sk_buff *skb, u8 *data, const struct packet *packet, const int v6)
{
	u64 header = ip_length(data, packet, v6) << 16 | AT(u16, data, LINK + (v6 ? 2 : 4));
	u32 length = ip_length(data, packet, v6), first = 0, last = 0;

	if (!packet->is_udp) {
		first = AT(u32, data, TRANSPORT(v6) + 4);
	} else if (length >= IP_HEADER(v6) + 12) {
		bpf_skb_load_bytes(skb, TRANSPORT(v6) + 8, &first, 4);
		bpf_skb_load_bytes(skb, LINK + length - 4, &last, 4);
	}
	return header << 32 | (first * 3 + last);
}

INLINE u64 halves(u64 word)
{
	return (word & 0xffffffff) + (word >> 32);
}

/* The one's complement sum of a number's 16-bit words. */
INLINE u16 fold(u64 sum)
{
	sum = halves(sum);
	sum = (sum & 0xffff) + (sum >> 16);
	sum = (sum & 0xffff) + (sum >> 16);
	return (sum & 0xffff) + (sum >> 16);
}

INLINE u32 checksum_offset(const struct packet *packet, const int v6)
{
	return TRANSPORT(v6) + (packet->is_udp ? 6 : 16);
}

/* Whether the checksum is left to the sending device. The kernel then ignores changes outside the pseudo-header. */
INLINE int is_offloaded(struct __sk_buff *skb, u32 offset, u16 checksum)
{
	u16 after = 0;

	if (bpf_l4_csum_replace(skb, offset, 0, 1, 0) || bpf_skb_load_bytes(skb, offset, &after, 2))
		return 0;
	if (after != checksum)
		bpf_skb_store_bytes(skb, offset, &checksum, 2, 0);
	return after == checksum;
}

/* Adds `count` bytes to `sum`, for packets up to a jumbo frame. It returns zero on failure. */
INLINE u16 add_bytes(struct __sk_buff *skb, u64 sum, u32 offset, u32 count)
{
	enum { CHUNK = 128, CHUNKS = 72 };

	_Pragma("nounroll") for (u32 done = 0; done < CHUNK * CHUNKS; done += CHUNK) {
		u64 chunk[CHUNK / 8] = {};
		u64 length = (u32)(count - done - 1);

		if (length >= CHUNK)
			length = CHUNK - 1;
		OPAQUE(length);
		if (bpf_skb_load_bytes(skb, offset + done, chunk, (length & (CHUNK - 1)) + 1))
			return 0;
		sum += (u32)bpf_csum_diff(0, 0, chunk, CHUNK, 0);
		if (done + CHUNK >= count)
			return fold(sum);
	}
	return 0;
}

/* Whether the lengths and checksums are right. Afterward, `data` is no longer valid. */
INLINE int is_valid(struct __sk_buff *skb, u8 *data, const struct packet *packet, const int v6)
{
	u32 total = ip_length(data, packet, v6), length = total - IP_HEADER(v6);
	u64 sum = 0;
	u16 checksum;

	if (total < IP_HEADER(v6) + 8 || LINK + total > skb->len)
		return 0;
	if (!v6) {
		UNROLLED (int i = 0; i < 5; i++)
			sum += AT(u32, data, LINK + 4 * i);
		if (fold(sum) != 0xffff)
			return 0;
	}
	if (packet->is_udp) {
		if (NETWORK16(AT(u16, data, TRANSPORT(v6) + 4)) != length)
			return 0;
		checksum = AT(u16, data, TRANSPORT(v6) + 6);
		if (!checksum)
			return !v6;
	} else {
		if (!has_bytes(skb, data, TRANSPORT(v6) + 20))
			return 0;

		u32 header = (data[TRANSPORT(v6) + 12] >> 4) * 4;

		if (header < 20 || header > length)
			return 0;
		checksum = AT(u16, data, TRANSPORT(v6) + 16);
	}
	/* Conntrack trusts the same three kinds of packets. */
	if (skb->gso_size || bpf_csum_level(skb, LEVEL_QUERY) >= 0 || is_offloaded(skb, checksum_offset(packet, v6), checksum))
		return 1;
	sum = NETWORK16(packet->is_udp ? UDP : TCP) + NETWORK16(length);
	UNROLLED (int i = 0; i < WORDS(v6); i++)
		sum += halves(packet->tuple.addresses[i]);
	return add_bytes(skb, sum, TRANSPORT(v6), length) == 0xffff;
}

/* How a packet left the node. */
struct result {
	struct tuple tuple;
	struct envelope envelope;
	/* What the changes add to the checksums. They are the same for all packets of a connection. */
	u16 header_sum, address_sum, port_sum;
	u16 is_for_pod;
	u32 mark, priority;
};

INLINE void compute_sums(struct result *to, const struct tuple *from, const struct envelope *before, const int v6)
{
	const struct envelope *after = &to->envelope;
	u64 addresses = 0, difference = 0, header;

	UNROLLED (int i = 0; i < WORDS(v6); i++) {
		addresses += halves(~from->addresses[i]) + halves(to->tuple.addresses[i]);
		difference |= from->addresses[i] ^ to->tuple.addresses[i];
	}
	to->address_sum = difference ? fold(addresses) : 0;
	to->port_sum = from->ports != to->tuple.ports ? fold((u64)~from->ports + to->tuple.ports) : 0;
	if (v6)
		header = (u16)~NETWORK16(before->ttl + (before->dscp << 4)) + NETWORK16(after->ttl + (after->dscp << 4));
	else
		header = to->address_sum + (u16)~NETWORK16(before->ttl << 8 | before->dscp) + NETWORK16(after->ttl << 8 | after->dscp);
	to->header_sum = fold(header);
}

INLINE void set_macs(u8 *data, const struct result *result)
{
	UNROLLED (int i = 0; i < 3; i++)
		AT(u32, data, 4 * i) = result->envelope.macs[i];
}

/* A redirection to a WireGuard device removes the header again. */
INLINE int add_ethernet(struct __sk_buff *skb, const struct result *result, const int v6)
{
	if (bpf_skb_change_head(skb, ETHERNET, 0))
		return 0;

	u8 *data = start_of(skb);

	if (!has_bytes(skb, data, ETHERNET))
		return 0;
	set_macs(data, result);
	AT(u16, data, 12) = NETWORK16(v6 ? TYPE_IPV6 : TYPE_IPV4);
	return 1;
}

/* Rewrites a packet and sends it where `result` went. */
INLINE int forward(struct __sk_buff *skb, u8 *data, const struct packet *packet, const struct result *result, const int v6)
{
	u64 flags = packet->is_udp ? KEEP_ZERO : 0, pseudo_header = PSEUDO_HEADER;
	u32 offset = checksum_offset(packet, v6);

	if (LINK)
		set_macs(data, result);
	UNROLLED (int i = 0; i < WORDS(v6); i++)
		AT(u64, data, ADDRESSES(v6) + 8 * i) = result->tuple.addresses[i];
	AT(u32, data, TRANSPORT(v6)) = result->tuple.ports;
	data[LINK + (v6 ? 7 : 8)] = result->envelope.ttl;
	if (v6) {
		AT(u16, data, LINK) = (AT(u16, data, LINK) & ~NETWORK16(DSCP << 4)) | NETWORK16(result->envelope.dscp << 4);
		/* A NIC's sum of the whole packet changes with this header, while addresses and checksum cancel out. */
		if (bpf_csum_update(skb, result->header_sum) >= 0)
			pseudo_header = 0;
	} else {
		data[LINK + 1] = (data[LINK + 1] & ~DSCP) | result->envelope.dscp;
		AT(u16, data, LINK + 10) = ~fold((u16)~AT(u16, data, LINK + 10) + result->header_sum);
	}
	if (result->address_sum && bpf_l4_csum_replace(skb, offset, 0, result->address_sum, flags | pseudo_header))
		return DROP;
	if (result->port_sum && bpf_l4_csum_replace(skb, offset, 0, result->port_sum, flags))
		return DROP;
	if (!LINK && !add_ethernet(skb, result, v6))
		return DROP;
	if (!result->is_for_pod) {
		skb->mark = result->mark;
		skb->priority = result->priority;
		return bpf_redirect(device_of(&result->tuple), 0);
	}
	if (skb->pkt_type != PACKET_HOST)
		bpf_skb_change_type(skb, PACKET_HOST);
	return bpf_redirect_peer(device_of(&result->tuple), 0);
}
