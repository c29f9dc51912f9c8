/* The maps. `src/table.rs` has the same layouts for the settings, counters and buckets. */
#pragma once
#include "packet.h"

enum { WAYS = 4, BUCKETS = 16384, WITNESSES = 16384, TICKETS = 16384, TICKETS_PER_CPU = 64 };

struct settings {
	/* In nanoseconds. */
	u64 lease;
	/* A new value ends all entries. */
	u64 epoch;
	/* Keeps clients from choosing a bucket. */
	u64 seed;
	/* Whether UDP needs a reply too, because a packet could arrive with a ticket of its own. */
	u64 is_strict;
};

struct counters {
	u64 hits, misses, learned, rejected, tickets;
};

/* Hints for finding an entry, or a place for one. They are read without a lock, so only the entry itself is reliable. */
struct bucket {
	u64 expires[WAYS];
	u32 tags[WAYS];
};

/* One direction of a connection. The key includes the device of arrival, so no pod can use another pod's entries. */
struct entry {
	struct bpf_spin_lock lock;
	/* A FIN or RST has passed, and conntrack must see what follows until `expires`. */
	u32 is_closing;
	u64 expires, epoch;
	/* The witness of the opposite direction, or zero once that has been seen. */
	u64 awaited;
	struct tuple key;
	struct envelope envelope;
	struct result result;
};

/* A packet on the normal path, as it entered the node. */
struct arrival {
	u64 time, epoch, fingerprint;
	struct tuple tuple;
	struct envelope envelope;
};

struct ticket {
	struct bpf_spin_lock lock;
	u32 is_open;
	struct arrival arrival;
};

ARRAY(settings, SHARED, struct settings, 1);
ARRAY(counters, PER_CPU, struct counters, 1);
ARRAY(buckets, SHARED, struct bucket, BUCKETS);
ARRAY(entries, SHARED, struct entry, BUCKETS * WAYS);
ARRAY(tickets, SHARED, struct ticket, TICKETS);
/* Hashes of recent translations, without their devices: with ECMP, replies can arrive on another uplink. */
ARRAY(witnesses, SHARED, u64, WITNESSES);

INLINE u64 mix(u64 hash, u64 word)
{
	hash = (hash ^ word) * 0x9e3779b97f4a7c15;
	return hash ^ hash >> 32;
}

INLINE u64 hash_of(const struct tuple *key, u64 seed, const int v6)
{
	UNROLLED (int i = 0; i < WORDS(v6); i++)
		seed = mix(seed, key->addresses[i]);
	return mix(mix(seed, (u64)key->device_and_kind << 32 | key->ports), 0);
}

INLINE u32 bucket_index(u64 hash)
{
	return hash % BUCKETS;
}

INLINE u32 tag_of(u64 hash)
{
	return hash >> 32;
}

/* The way that probably holds a key, or WAYS. */
INLINE u32 find_way(const struct bucket *bucket, u64 hash)
{
	UNROLLED (u32 way = 0; way < WAYS; way++)
		if (bucket->tags[way] == tag_of(hash))
			return way;
	return WAYS;
}

/* The way that expired first, or WAYS. An entry in use is never evicted. */
INLINE u32 free_way(const struct bucket *bucket, u64 now)
{
	u32 oldest = WAYS;

	UNROLLED (u32 way = 0; way < WAYS; way++)
		if (bucket->expires[way] < now) {
			now = bucket->expires[way];
			oldest = way;
		}
	return oldest;
}

/* The offsets are constant, because the verifier restricts others without CAP_PERFMON. */
INLINE void set_hint(struct bucket *bucket, u32 chosen, u64 hash, u64 expires)
{
	UNROLLED (u32 way = 0; way < WAYS; way++) {
		OPAQUE(chosen);
		if (way == chosen) {
			bucket->tags[way] = tag_of(hash);
			bucket->expires[way] = expires;
		}
	}
}

INLINE struct entry *entry_at(u64 hash, u32 way)
{
	return way < WAYS ? element(&entries, bucket_index(hash) * WAYS + way) : 0;
}

INLINE u64 ends_differ(const struct tuple *a, const struct tuple *b, const int v6)
{
	u64 difference = a->ports ^ b->ports;

	UNROLLED (int i = 0; i < WORDS(v6); i++)
		difference |= a->addresses[i] ^ b->addresses[i];
	return difference;
}

INLINE int has_key(const struct entry *entry, const struct tuple *key, const int v6)
{
	return !(ends_differ(&entry->key, key, v6) | (entry->key.device_and_kind ^ key->device_and_kind));
}

INLINE u64 mix_ends(u64 hash, const struct tuple *tuple, const int is_reversed, const int v6)
{
	u64 first = tuple->addresses[0];
	u32 ports = tuple->ports;

	if (v6)
		UNROLLED (int i = 0; i < 4; i++)
			hash = mix(hash, tuple->addresses[is_reversed ? i ^ 2 : i]);
	else
		hash = mix(hash, is_reversed ? first << 32 | first >> 32 : first);
	return mix(hash, (u64)(tuple->device_and_kind & 3) << 32 | (is_reversed ? ports << 16 | ports >> 16 : ports));
}

/* Identifies the translation of `from` to `to`, or that of the replies. It is never zero. */
INLINE u64 witness_of(const struct tuple *from, const struct tuple *to, u64 seed, const int of_replies, const int v6)
{
	u64 hash = mix_ends(seed, of_replies ? to : from, of_replies, v6);

	return mix_ends(hash, of_replies ? from : to, of_replies, v6) | 1ull << 63;
}

INLINE u64 *witness_slot(u64 witness)
{
	return element(&witnesses, witness % WITNESSES);
}

INLINE int is_witnessed(u64 witness)
{
	u64 *slot = witness_slot(witness);

	return slot && *slot == witness;
}
