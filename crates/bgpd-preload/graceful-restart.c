/* Wraps functions of libfrr 10.7, so that zebra keeps forwarding while FRR restarts. Only bgpd's main thread calls them.
 *
 * 1. bgpd has a second connection to zebra, for MPLS labels. That connection has no graceful restart, so zebra deletes all EVPN
 *    entries when it closes. Here it stays anonymous until bgpd requests a label.
 * 2. bgpd reports that its routes are complete while they are still in its queue, and zebra then deletes the old ones. Here that
 *    report is delayed.
 * 3. The report for EVPN is omitted. zebra compares whole seconds, so it would delete the new entries from a fast neighbor too. Its
 *    own restart timer removes the VRFs' stale routes.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

enum { ZAPI_MARKER = 254, ZAPI_VERSION = 6, ZAPI_HELLO = 19 };
enum { ROUTES_COMPLETE = 2, AFI_L2VPN = 3, DELAY_SECONDS = 3, TIMER_EVENT = 2, SCHEDULING_XREF = 0x100 };

struct capability {
	uint32_t kind, stale_seconds, afi, safi, vrf;
};

/* libfrr keeps statistics by the place that scheduled an event. */
struct place {
	void *data;
	int kind, line;
	const char *file, *caller, *handler, *variable;
	uint32_t event;
};

struct report {
	struct report *next;
	uint32_t command;
	void *client;
	struct capability capability;
};

void _event_add_timer(const struct place *place, void *loop, void (*handler)(void *), void *argument, long seconds, void **handle);

static void *event_loop, *anonymous_client;
static int anonymous_socket = -1;
static struct report *delayed;

void *zclient_new(void *loop, const void *options, const void *handlers, size_t count)
{
	void *client = REAL(zclient_new)(loop, options, handlers, count);

	event_loop = loop;
	if (options == dlsym(RTLD_DEFAULT, "zclient_options_sync"))
		anonymous_client = client;
	return client;
}

int zclient_socket_connect(void *client)
{
	int socket = REAL(zclient_socket_connect)(client);

	if (client == anonymous_client)
		anonymous_socket = socket;
	return socket;
}

int zclient_send_hello(void *client)
{
	/* A hello with protocol 0. Its last byte marks the client as synchronous, or zebra would queue events for it forever. */
	static const uint8_t hello[18] = { 0, 18, ZAPI_MARKER, ZAPI_VERSION, [9] = ZAPI_HELLO, [17] = 1 };

	if (client != anonymous_client)
		return REAL(zclient_send_hello)(client);
	return write(anonymous_socket, hello, sizeof(hello)) == sizeof(hello) ? 0 : -1;
}

int lm_label_manager_connect(void *client, int is_asynchronous)
{
	return client == anonymous_client ? 0 : REAL(lm_label_manager_connect)(client, is_asynchronous);
}

int lm_get_label_chunk(void *client, uint8_t keep, uint32_t base, uint32_t size, uint32_t *first, uint32_t *last)
{
	if (client == anonymous_client) {
		if (REAL(zclient_send_hello)(client) < 0 || REAL(lm_label_manager_connect)(client, 0) != 0)
			return -1;
		anonymous_client = NULL;
	}
	return REAL(lm_get_label_chunk)(client, keep, base, size, first, last);
}

int zclient_capabilities_send(uint32_t command, void *client, struct capability *capability);

/* Each report has one timer, and all timers have the same delay. */
static void send_oldest(void *event)
{
	struct report *report = delayed;

	(void)event;
	delayed = report->next;
	REAL(zclient_capabilities_send)(report->command, report->client, &report->capability);
	free(report);
}

int zclient_capabilities_send(uint32_t command, void *client, struct capability *capability)
{
	static const struct place here = { NULL, SCHEDULING_XREF, __LINE__, __FILE__, __func__, "send_oldest", "", TIMER_EVENT };
	struct report *report = NULL, **end = &delayed;

	if (capability->kind == ROUTES_COMPLETE) {
		if (capability->afi == AFI_L2VPN)
			return 0;
		report = malloc(sizeof(*report));
	}
	if (!report)
		return REAL(zclient_capabilities_send)(command, client, capability);
	*report = (struct report){ NULL, command, client, *capability };
	while (*end)
		end = &(*end)->next;
	*end = report;
	REAL(_event_add_timer)(&here, event_loop, send_oldest, NULL, DELAY_SECONDS, NULL);
	return 0;
}
