/* Keeps a peer's BFD session Up while bfdd deletes and recreates its own end (RFC 5880).
 *
 * 1. bfdd announces a deletion with the state Down, the diagnostic "Neighbor Signaled Session Down" and the peer's discriminator.
 *    After a real Down, it clears that discriminator, unless the peer keeps sending AdminDown. The announcement becomes an Up
 *    with a long detection time.
 * 2. The next session's first Down packets are held back, because they would end the peer's session.
 * 3. The peer's packets for the deleted session reach bfdd as those of a new peer. bfdd answers with Init and its new
 *    discriminator, which a session in the state Up accepts.
 *
 * A new bgpd recreates the session once more when BGP connects, to bind it to an interface. If the session is already Up, bgpd
 * takes that for a failure, so step 3 waits for the bound session. A passive session sends nothing, so it waits for a time.
 *
 * Step 3 also applies to sessions that the library no longer knows, such as those from before a reboot. While FRR's session is Up,
 * it ignores the Down packets of a new one, and it would reset BGP at the end of the long detection time.
 *
 * Only bfdd's main thread handles BFD packets.
 */
#include <fcntl.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { VERSION_1 = 1 << 5, NEIGHBOR_DOWN = 3, STATE = 3 << 6, DOWN = 1 << 6, UP = 3 << 6, POLL = 1 << 5, INDEPENDENT = 1 << 3 };
/* The pause is BGP's default restart time. */
enum { PAUSE_SECONDS = 120, LONGEST_WAIT_MS = 90000, SHORTEST_WAIT_MS = 2000, MAX_PAUSES = 4096 };

/* These return the session or the S-BFD reflector of bfdd that has this discriminator. */
extern void *bfd_id_lookup(uint32_t discriminator) __attribute__((weak));
extern void *sbfd_discr_lookup(uint32_t discriminator) __attribute__((weak));

struct packet {
	uint8_t diagnostic, flags, multiplier, length;
	uint32_t sender, receiver, transmit_us, receive_us, echo_us;
};

/* A deleted session that is still Up at the peer. */
struct pause {
	/* The scope is the interface of a link-local address, and otherwise the VRF. */
	struct sockaddr_in6 peer;
	uint32_t discriminator;
	/* How long the next session waits for a packet. The peer may have deleted its end too. */
	uint32_t wait_ms;
	int64_t start_ms, end_ms;
	bool was_bound, has_successor;
};

struct table {
	uint64_t used;
	struct pause pauses[MAX_PAUSES];
};

static struct table in_memory, *table = &in_memory;
/* The peers' transmit intervals, by the remainder of our discriminator. They can be longer than the one that bfdd asks for.
 * If sessions share an entry, it belongs to the slowest one. */
static struct interval {
	uint32_t discriminator, us;
} peer_intervals[MAX_PAUSES];

/* The peers whose last packet was an AdminDown. */
static struct remote {
	struct sockaddr_in6 address;
	uint32_t discriminator;
} disabled[MAX_PAUSES];
static size_t disabled_count;

/* The file lets the next bfdd resume the sessions. It must not survive a reboot. */
__attribute__((constructor)) static void map_table(void)
{
	const char *path = getenv("NOVERLAY_BFD_STATE");
	int file = path ? open(path, O_RDWR | O_CREAT | O_NOFOLLOW, 0600) : -1;

	if (file >= 0 && posix_fallocate(file, 0, sizeof(*table)) == 0) {
		struct table *mapped = mmap(NULL, sizeof(*table), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);

		if (mapped != MAP_FAILED && mapped->used <= MAX_PAUSES)
			table = mapped;
	}
	if (path && table == &in_memory)
		dprintf(STDERR_FILENO, "warning: bfdd cannot use %s, so its restart may end BGP sessions; check AppArmor's log\n", path);
	if (file >= 0)
		close(file);
}

static int64_t now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Finds a pause by its peer, or else by its discriminator. Removes the expired ones on the way. */
static struct pause *find(const struct sockaddr_in6 *peer, uint32_t discriminator)
{
	int64_t now = now_ms();

	for (uint64_t index = table->used; index-- > 0;) {
		struct pause *pause = &table->pauses[index];

		if (pause->end_ms <= now)
			*pause = table->pauses[--table->used];
		else if (peer ? !memcmp(peer, &pause->peer, sizeof(*peer)) : discriminator == pause->discriminator)
			return pause;
	}
	return NULL;
}

/* Authenticated packets are longer, and cannot be changed. */
static bool decode(struct packet *packet, const void *data, size_t length)
{
	if (length != sizeof(*packet))
		return false;
	memcpy(packet, data, length);
	return packet->diagnostic >> 5 == 1 && packet->length == length;
}

static bool is_bound(int socket)
{
	char name[IF_NAMESIZE];
	socklen_t length = sizeof(name);

	return getsockopt(socket, SOL_SOCKET, SO_BINDTODEVICE, name, &length) == 0 && length > 0;
}

static bool read_attribute(const char *device, const char *name, char *text, size_t size)
{
	char path[64];
	ssize_t length;
	int file;

	snprintf(path, sizeof(path), "/sys/class/net/%s/%s", device, name);
	file = open(path, O_RDONLY | O_CLOEXEC);
	if (file < 0)
		return false;
	length = read(file, text, size - 1);
	close(file);
	text[length > 0 ? length : 0] = 0;
	return length > 0;
}

/* The index of the socket's VRF, or 0. bfdd binds a socket to its VRF first, and later to one of the VRF's interfaces. */
static uint32_t vrf_of(int socket)
{
	char name[IF_NAMESIZE + 1] = "", text[256];
	socklen_t length = IF_NAMESIZE;
	const char *index;

	if (getsockopt(socket, SOL_SOCKET, SO_BINDTODEVICE, name, &length) != 0 || !name[0])
		return 0;
	if (!read_attribute(name, "master/uevent", text, sizeof(text)) && !read_attribute(name, "uevent", text, sizeof(text)))
		return 0;
	index = strstr(text, "IFINDEX=");
	return index && strstr(text, "DEVTYPE=vrf") ? atoi(index + strlen("IFINDEX=")) : 0;
}

/* The port does not count, because a peer sends from another one than it listens on. */
static struct remote remote_of(const void *address, size_t length, uint32_t discriminator)
{
	struct remote remote = {.discriminator = discriminator};

	if (address && length <= sizeof(remote.address))
		memcpy(&remote.address, address, length);
	remote.address.sin6_port = 0;
	remote.address.sin6_scope_id = 0;
	return remote;
}

static struct remote *find_disabled(struct remote remote)
{
	for (size_t index = 0; index < disabled_count; index++)
		if (!memcmp(&disabled[index], &remote, sizeof(remote)))
			return &disabled[index];
	return NULL;
}

static void note_state(struct remote remote, bool is_disabled)
{
	struct remote *known = find_disabled(remote);

	if (known && !is_disabled) {
		*known = disabled[--disabled_count];
	} else if (!known && is_disabled) {
		/* A peer that is still disabled repeats its packet. */
		disabled_count %= MAX_PAUSES;
		disabled[disabled_count++] = remote;
	}
}

static bool is_unknown(uint32_t discriminator)
{
	return bfd_id_lookup && !bfd_id_lookup(discriminator) && !(sbfd_discr_lookup && sbfd_discr_lookup(discriminator));
}

static bool can_resume(uint32_t discriminator)
{
	const struct pause *pause = find(NULL, discriminator);
	int64_t age = pause ? now_ms() - pause->start_ms : 0;

	if (!pause)
		return is_unknown(ntohl(discriminator));
	return pause->has_successor || age < pause->wait_ms || age > LONGEST_WAIT_MS;
}

/* The time in which the peer must send its next packet for a deleted session. */
static uint32_t next_packet_ms(const struct packet *deletion)
{
	uint32_t own_us = ntohl(deletion->receive_us), peer_us = peer_intervals[ntohl(deletion->sender) % MAX_PAUSES].us;
	uint32_t wait_ms = SHORTEST_WAIT_MS + (own_us > peer_us ? own_us : peer_us) / 1000;

	return wait_ms < LONGEST_WAIT_MS ? wait_ms : LONGEST_WAIT_MS;
}

/* Returns whether to send the packet. */
static bool rewrite_outgoing(int socket, struct packet *packet, const struct sockaddr_in6 *peer)
{
	struct pause *pause = find(peer, 0);
	bool is_down = (packet->flags & STATE) == DOWN;
	bool is_deleted = is_down && packet->diagnostic == (VERSION_1 | NEIGHBOR_DOWN);

	if (is_deleted && find_disabled(remote_of(peer, sizeof(*peer), packet->receiver)))
		return true;
	if (is_deleted && packet->receiver) {
		uint32_t wait_ms = next_packet_ms(packet);

		if (!pause && table->used == MAX_PAUSES)
			return false;
		if (!pause)
			pause = &table->pauses[table->used++];
		*pause = (struct pause){*peer, packet->sender, wait_ms, now_ms(), now_ms() + PAUSE_SECONDS * 1000, is_bound(socket), false};
		packet->diagnostic = VERSION_1;
		packet->flags = UP | POLL | (packet->flags & INDEPENDENT);
		packet->multiplier = PAUSE_SECONDS;
		packet->transmit_us = htonl(1000000);
		packet->echo_us = 0;
	} else if (pause && is_down) {
		if (is_deleted) {
			/* The next session was deleted too, before the peer knew of it. */
			pause->has_successor = false;
			pause->end_ms = pause->start_ms + PAUSE_SECONDS * 1000;
		} else if (!pause->has_successor && (!pause->was_bound || is_bound(socket))) {
			pause->has_successor = true;
			pause->end_ms = now_ms() + pause->wait_ms;
		}
		return false;
	} else if (pause) {
		pause->end_ms = 0;
	}
	return true;
}

ssize_t sendto(int socket, const void *data, size_t length, int flags, const struct sockaddr *to, socklen_t to_length)
{
	struct sockaddr_in6 peer = {0};
	struct packet packet;

	if (to && to_length <= sizeof(peer) && decode(&packet, data, length)) {
		memcpy(&peer, to, to_length);
		/* bfdd learns the interface of a global address only after BGP has connected. */
		if (!IN6_IS_ADDR_LINKLOCAL(&peer.sin6_addr))
			peer.sin6_scope_id = table->used || (packet.flags & STATE) == DOWN ? vrf_of(socket) : 0;
		if (!rewrite_outgoing(socket, &packet, &peer))
			return length;
		data = &packet;
	}
	return syscall(SYS_sendto, socket, data, length, flags, to, to_length);
}

ssize_t recvmsg(int socket, struct msghdr *message, int flags)
{
	ssize_t length = syscall(SYS_recvmsg, socket, message, flags);
	struct iovec *part = message->msg_iov;
	struct interval *interval;
	struct packet packet;

	if (length <= 0 || message->msg_iovlen != 1 || part->iov_len < sizeof(packet) || !decode(&packet, part->iov_base, length))
		return length;
	note_state(remote_of(message->msg_name, message->msg_namelen, packet.sender), !(packet.flags & STATE));
	if (!(packet.flags & STATE) || !packet.receiver)
		return length;
	interval = &peer_intervals[ntohl(packet.receiver) % MAX_PAUSES];
	if (interval->discriminator == packet.receiver || interval->us < ntohl(packet.transmit_us))
		*interval = (struct interval){packet.receiver, ntohl(packet.transmit_us)};
	if (can_resume(packet.receiver)) {
		packet.flags = DOWN | (packet.flags & INDEPENDENT);
		packet.receiver = 0;
		memcpy(part->iov_base, &packet, sizeof(packet));
	}
	return length;
}
