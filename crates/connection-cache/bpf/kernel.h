/* The part of the kernel's stable BPF interface that the cache uses, so that the build needs no headers. */
#pragma once

typedef unsigned char u8;
typedef unsigned short u16;
typedef unsigned int u32;
typedef unsigned long long u64;

#define INLINE static inline __attribute__((always_inline))
#define SECTION(name) __attribute__((section(name), used))

#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define NETWORK16(value) __builtin_bswap16(value)
#else
#define NETWORK16(value) ((u16)(value))
#endif

/* The loader reads the definition from the members' types. */
#define ARRAY(name, kind, element, length) \
	struct {                           \
		int (*type)[kind];         \
		int (*max_entries)[length]; \
		u32 *key;                  \
		element *value;            \
	} name SECTION(".maps")

enum { SHARED = 2, PER_CPU = 6 };
enum { NEXT = -1, DROP = 2 };
enum { PACKET_HOST = 0 };
enum { PSEUDO_HEADER = 1 << 4, KEEP_ZERO = 1 << 5 };
enum { LEVEL_QUERY = 0 };

struct __sk_buff {
	u32 len, pkt_type, mark, queue_mapping, protocol, vlan_present, vlan_tci, vlan_proto, priority;
	u32 ingress_ifindex, ifindex, tc_index, cb[5], hash, tc_classid, data, data_end;
	u32 unused[23];
	u32 gso_size;
};

struct bpf_spin_lock {
	u32 val;
};

static void *(*const bpf_map_lookup_elem)(void *map, const void *key) = (void *)1;
static u32 (*const bpf_get_smp_processor_id)(void) = (void *)8;
static long (*const bpf_skb_store_bytes)(struct __sk_buff *, u32 offset, const void *from, u32 length, u64 flags) = (void *)9;
static long (*const bpf_l4_csum_replace)(struct __sk_buff *, u32 offset, u64 from, u64 to, u64 flags) = (void *)11;
static long (*const bpf_redirect)(u32 device, u64 flags) = (void *)23;
static long (*const bpf_skb_load_bytes)(struct __sk_buff *, u32 offset, void *to, u32 length) = (void *)26;
static long (*const bpf_csum_diff)(void *from, u32 from_length, void *to, u32 to_length, u32 seed) = (void *)28;
static long (*const bpf_skb_change_type)(struct __sk_buff *, u32 type) = (void *)32;
static long (*const bpf_csum_update)(struct __sk_buff *, u32 sum) = (void *)40;
static long (*const bpf_skb_change_head)(struct __sk_buff *, u32 length, u64 flags) = (void *)43;
static long (*const bpf_spin_lock)(struct bpf_spin_lock *) = (void *)93;
static long (*const bpf_spin_unlock)(struct bpf_spin_lock *) = (void *)94;
static long (*const bpf_csum_level)(struct __sk_buff *, u64 level) = (void *)135;
static long (*const bpf_redirect_peer)(u32 device, u64 flags) = (void *)155;
static u64 (*const bpf_ktime_get_coarse_ns)(void) = (void *)160;

/* Keeps the compiler from moving memory accesses, or from merging the branches that use a value. */
#define OPAQUE(value) asm volatile("" : "+r"(value) : : "memory")

INLINE void *element(void *map, u32 index)
{
	return bpf_map_lookup_elem(map, &index);
}
