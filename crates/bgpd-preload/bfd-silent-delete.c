/* Drops the packet with which bfdd announces that it has deleted a session (RFC 5880, section 4.1).
 *
 * That packet has the state Down, the diagnostic "Neighbor Signaled Session Down" and the peer's discriminator. After a real Down
 * from the peer, bfdd clears the discriminator. A dropped packet delays the peer by at most its detection time.
 */
#include <sys/socket.h>

enum { HEADER = 24, VERSION_1 = 1 << 5, NEIGHBOR_DOWN = 3, STATE_DOWN = 1 };

ssize_t sendto(int socket, const void *data, size_t length, int flags, const struct sockaddr *to, socklen_t to_length)
{
	const unsigned char *byte = data;
	struct iovec part = {(void *)data, length};
	struct msghdr message = {.msg_name = (void *)to, .msg_namelen = to_length, .msg_iov = &part, .msg_iovlen = 1};

	if (length >= HEADER && byte[0] == (VERSION_1 | NEIGHBOR_DOWN) && byte[1] >> 6 == STATE_DOWN && byte[3] == length &&
	    (byte[8] | byte[9] | byte[10] | byte[11]))
		return length;
	return sendmsg(socket, &message, flags);
}
