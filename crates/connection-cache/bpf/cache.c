/* Repeats what the node did to a connection's last packet. See docs/decisions/0029-connection-cache.md.
 *
 * A packet that misses gets a ticket where it enters the node, and takes the normal path. If it leaves the node with that ticket,
 * the difference becomes an entry. An entry lasts for one lease, and only the normal path can renew it.
 */
#include "table.h"

char terms[] SECTION("license") = "Apache-2.0";

/* Every path carries packets of this size. The normal path checks each larger one, and sends the ICMP errors. */
#define SMALL(v6) ((v6) ? 1280 : 576)

/* A single query would not repay its entry, so one in 16 unknown UDP packets gets a ticket. */
INLINE int is_sampled(u64 misses)
{
	return !(mix(misses, 0) >> 60);
}

INLINE int fits(const struct envelope *packet, const struct envelope *learned)
{
	return packet->macs[0] == learned->macs[0] && packet->macs[1] == learned->macs[1] && packet->macs[2] == learned->macs[2] &&
	       packet->ttl == learned->ttl && packet->dscp == learned->dscp && packet->size <= learned->size;
}

enum outcome { HIT, UNCONFIRMED, RENEW, PASS, CLOSED };

/* Decides what happens to a packet with the entry's key. The caller holds the lock. */
INLINE enum outcome judge(struct entry *entry, const struct packet *packet, const struct settings *set, u64 now)
{
	int is_current = now < entry->expires;

	if (packet->flags & (FIN | RST)) {
		entry->is_closing = 1;
		entry->expires = now + set->lease;
		return CLOSED;
	}
	if (packet->flags & SYN) {
		entry->is_closing = 0;
		entry->awaited = 1;
	} else if (is_current && entry->is_closing) {
		return PASS;
	} else if (is_current && packet->flags == ACK && entry->epoch == set->epoch && fits(&packet->envelope, &entry->envelope)) {
		return entry->awaited ? UNCONFIRMED : HIT;
	}
	/* Later packets must not overtake this one. */
	entry->expires = 0;
	return RENEW;
}

/* Whether the opposite direction has been seen by now. */
INLINE int confirm(struct entry *entry, u64 awaited)
{
	if (!is_witnessed(awaited))
		return 0;
	bpf_spin_lock(&entry->lock);
	if (entry->awaited == awaited)
		entry->awaited = 0;
	bpf_spin_unlock(&entry->lock);
	return 1;
}

INLINE void issue_ticket(struct __sk_buff *skb, u8 *data, const struct packet *packet, const struct settings *set,
			 struct counters *count, const int v6)
{
	u32 number = (bpf_get_smp_processor_id() * TICKETS_PER_CPU + count->tickets++ % TICKETS_PER_CPU) % TICKETS;
	u64 print = fingerprint(skb, data, packet, v6), now = bpf_ktime_get_coarse_ns();
	struct ticket *ticket = element(&tickets, number);

	if (!ticket)
		return;
	bpf_spin_lock(&ticket->lock);
	ticket->is_open = 1;
	ticket->arrival.time = now;
	ticket->arrival.epoch = set->epoch;
	ticket->arrival.fingerprint = print;
	ticket->arrival.tuple = packet->tuple;
	ticket->arrival.envelope = packet->envelope;
	bpf_spin_unlock(&ticket->lock);
	/* Unlike the mark, this field is neither read nor cleared by Open vSwitch and netfilter. */
	skb->tc_index = number + 1;
}

INLINE int enter(struct __sk_buff *skb, const int link, const int v6)
{
	struct packet packet;
	u8 *data = start_of(skb);

	packet.link = link;
	/* The node-agent must see all DNS answers. */
	if (!read_tuple(skb, data, &packet, v6) || has_dns_port(&packet.tuple))
		return NEXT;

	struct settings *set = element(&settings, 0);
	struct counters *count = element(&counters, 0);

	if (!set || !count)
		return NEXT;

	u64 hash = hash_of(&packet.tuple, set->seed, v6);
	struct bucket *bucket = element(&buckets, bucket_index(hash));

	if (!bucket)
		return NEXT;

	u32 way = find_way(bucket, hash);
	struct entry *entry = entry_at(hash, way);
	enum outcome outcome = RENEW;

	if ((!entry && packet.is_udp && !is_sampled(count->misses)) || !read_envelope(skb, data, &packet, v6)) {
		count->misses++;
		return NEXT;
	}
	if (entry) {
		u64 now = bpf_ktime_get_coarse_ns(), awaited;
		struct result result;

		bpf_spin_lock(&entry->lock);
		if (has_key(entry, &packet.tuple, v6))
			outcome = judge(entry, &packet, set, now);
		result = entry->result;
		awaited = entry->awaited;
		bpf_spin_unlock(&entry->lock);
		if (outcome == HIT || (outcome == UNCONFIRMED && confirm(entry, awaited))) {
			count->hits++;
			return forward(skb, data, &packet, &result, v6);
		}
		if (outcome == UNCONFIRMED && packet.is_udp && is_sampled(count->misses))
			outcome = RENEW;
		if (outcome == CLOSED)
			set_hint(bucket, way, hash, 0);
	}
	count->misses++;
	/* Conntrack must see the whole handshake, so the client's direction starts with its ACK. */
	if (outcome == RENEW && (packet.flags & ~SYN) == ACK)
		issue_ticket(skb, data, &packet, set, count, v6);
	return NEXT;
}

/* Takes the ticket if it is this packet's. A packet that was tunneled, encrypted or replaced has another fingerprint. */
INLINE int redeem(u32 number, u64 print, const struct packet *packet, struct arrival *arrival)
{
	struct ticket *ticket = element(&tickets, number - 1);
	int is_own;

	if (!ticket)
		return 0;
	bpf_spin_lock(&ticket->lock);
	*arrival = ticket->arrival;
	is_own = ticket->is_open && arrival->fingerprint == print &&
		 !((arrival->tuple.device_and_kind ^ packet->tuple.device_and_kind) & 3);
	if (is_own)
		ticket->is_open = 0;
	bpf_spin_unlock(&ticket->lock);
	return is_own;
}

INLINE void store(const struct arrival *arrival, const struct result *result, int is_udp, const int v6)
{
	struct settings *set = element(&settings, 0);
	struct counters *count = element(&counters, 0);

	if (!set || !count)
		return;

	const struct tuple *key = &arrival->tuple;
	u64 hash = hash_of(key, set->seed, v6), own = witness_of(key, &result->tuple, set->seed, 0, v6);
	u64 awaited = witness_of(key, &result->tuple, set->seed, 1, v6);
	struct bucket *bucket = element(&buckets, bucket_index(hash));
	u64 *slot = witness_slot(own);

	if (!bucket || !slot)
		return;

	/* One sample is never enough, because a delayed packet can find its ticket reissued to a similar one. */
	int is_repeated = *slot == own;
	u32 way = find_way(bucket, hash);

	*slot = own;
	if (is_witnessed(awaited) || (is_udp && is_repeated && !set->is_strict))
		awaited = 0;
	/* UDP does not wait for replies in an entry, since there may be none. */
	else if (is_udp && way == WAYS)
		return;
	if (way == WAYS)
		way = free_way(bucket, arrival->time);

	struct entry *entry = entry_at(hash, way);
	u64 expires = arrival->time + set->lease;
	u16 size = arrival->envelope.size > SMALL(v6) ? arrival->envelope.size : SMALL(v6);

	if (!entry) {
		count->rejected++;
		return;
	}
	bpf_spin_lock(&entry->lock);
	if (has_key(entry, key, v6)) {
		/* An entry that was written while this packet was under way stays. */
		if (arrival->time < entry->expires &&
		    (entry->is_closing || (!entry->awaited && entry->epoch >= arrival->epoch && entry->envelope.size >= size))) {
			bpf_spin_unlock(&entry->lock);
			return;
		}
		if (!entry->awaited && !ends_differ(&entry->result.tuple, &result->tuple, v6))
			awaited = 0;
	}
	entry->is_closing = 0;
	entry->expires = expires;
	entry->epoch = arrival->epoch;
	entry->awaited = awaited;
	entry->key = *key;
	entry->envelope = arrival->envelope;
	entry->envelope.size = size;
	entry->result = *result;
	bpf_spin_unlock(&entry->lock);
	set_hint(bucket, way, hash, expires);
	count->learned++;
}

INLINE void learn(struct __sk_buff *skb, u32 number, const int is_for_pod, const int link, const int v6)
{
	struct packet packet;
	u8 *data = start_of(skb);

	packet.link = link;
	/* A Service may have translated the port. */
	if (!read_tuple(skb, data, &packet, v6) || has_dns_port(&packet.tuple) || !read_envelope(skb, data, &packet, v6))
		return;

	/* Other devices may get a copy of a multicast frame. */
	int is_unicast = !link || !(data[0] & 1);
	u64 print = fingerprint(skb, data, &packet, v6);
	struct arrival arrival;

	if (!is_unicast || !is_valid(skb, data, &packet, v6) || !redeem(number, print, &packet, &arrival))
		return;

	struct result result = {
		.tuple = packet.tuple,
		.envelope = packet.envelope,
		.is_for_pod = is_for_pod,
		.mark = skb->mark,
		.priority = skb->priority,
	};

	compute_sums(&result, &arrival.tuple, &arrival.envelope, v6);
	/* Conntrack can reject a well-formed TCP packet, which then passes untranslated. The replies would not match it. */
	store(&arrival, &result, packet.is_udp, v6);
}

INLINE int leave(struct __sk_buff *skb, const int is_for_pod, const int link)
{
	u32 number = skb->tc_index;

	if (!number)
		return NEXT;
	skb->tc_index = 0;
	if (skb->vlan_present)
		return NEXT;
	if (skb->protocol == NETWORK16(TYPE_IPV4))
		learn(skb, number, is_for_pod, link, 0);
	else if (skb->protocol == NETWORK16(TYPE_IPV6))
		learn(skb, number, is_for_pod, link, 1);
	return NEXT;
}

INLINE int arrive(struct __sk_buff *skb, const int link)
{
	/* A pod must not bring a ticket of its own. */
	skb->tc_index = 0;
	/* The VLAN's own device sees the frame next. */
	if (skb->vlan_present)
		return NEXT;
	if (skb->protocol == NETWORK16(TYPE_IPV4))
		return enter(skb, link, 0);
	return skb->protocol == NETWORK16(TYPE_IPV6) ? enter(skb, link, 1) : NEXT;
}

SECTION("classifier") int noverlay_enter(struct __sk_buff *skb)
{
	return arrive(skb, ETHERNET);
}

SECTION("classifier") int noverlay_wg_in(struct __sk_buff *skb)
{
	return arrive(skb, 0);
}

/* A container could forge a ticket, or forward a packet together with its ticket. */
SECTION("classifier") int noverlay_clear(struct __sk_buff *skb)
{
	skb->tc_index = 0;
	return NEXT;
}

SECTION("classifier") int noverlay_to_pod(struct __sk_buff *skb)
{
	return leave(skb, 1, ETHERNET);
}

SECTION("classifier") int noverlay_to_nic(struct __sk_buff *skb)
{
	return leave(skb, 0, ETHERNET);
}

SECTION("classifier") int noverlay_to_wg(struct __sk_buff *skb)
{
	return leave(skb, 0, 0);
}
