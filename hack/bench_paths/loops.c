/* Traffic loops. Each returns 0, or -1 with errno set. */
#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

enum { SMALL = 64, LARGE = 64000 };

static int transfer(int sender, int receiver, ssize_t size)
{
	static char data[LARGE];

	return send(sender, data, size, 0) == size && recv(receiver, data, size, MSG_WAITALL) == size ? 0 : -1;
}

int exchanges(int client, int server, int count)
{
	for (int done = 0; done < count; done++)
		if (transfer(client, server, SMALL) || transfer(server, client, SMALL))
			return -1;
	return 0;
}

int writes(int client, int server, int count)
{
	for (int done = 0; done < count; done++)
		if (transfer(client, server, LARGE))
			return -1;
	return 0;
}

static int serve_stream(int client, int listener)
{
	char end;
	int server = accept(listener, NULL, NULL);

	return server < 0 || exchanges(client, server, 1) || close(server) || recv(client, &end, 1, 0);
}

static int serve_datagram(int client, int listener)
{
	char data[SMALL] = {0};
	struct sockaddr_in6 storage;
	struct sockaddr *peer = (struct sockaddr *)&storage;
	socklen_t length = sizeof(storage);

	return send(client, data, SMALL, 0) < 0 || recvfrom(listener, data, SMALL, 0, peer, &length) < 0 ||
	       sendto(listener, data, SMALL, 0, peer, length) < 0 || recv(client, data, SMALL, 0) < 0;
}

/* Each repetition opens a socket, exchanges one request and reply, and closes it. */
int connections(int type, int listener, const struct sockaddr *target, int length, int count)
{
	const struct timeval timeout = {.tv_sec = 10};

	for (int done = 0; done < count; done++) {
		int client = socket(target->sa_family, type, 0);
		int failed = setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) ||
			     setsockopt(client, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) ||
			     connect(client, target, length) ||
			     (type == SOCK_STREAM ? serve_stream : serve_datagram)(client, listener);

		close(client);
		if (failed)
			return -1;
	}
	return 0;
}
