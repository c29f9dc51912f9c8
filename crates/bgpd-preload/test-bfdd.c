/* For the unit tests: a clock and a socket's device that they set, and a bfdd that has the sessions 5 and 10. */
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int seconds = 1000;

void *bfd_id_lookup(uint32_t discriminator)
{
	return discriminator == 5 || discriminator == 10 ? &seconds : NULL;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
	*now = (struct timespec){.tv_sec = seconds};
	return 0;
}

char device[16];

int getsockopt(int socket, int level, int option, void *value, socklen_t *length)
{
	if (level != SOL_SOCKET || option != SO_BINDTODEVICE)
		return syscall(SYS_getsockopt, socket, level, option, value, length);
	*length = strlen(strcpy(value, device));
	return 0;
}

/* The working directory replaces the devices in sysfs. */
int open(const char *path, int flags, int mode)
{
	static const char devices[] = "/sys/class/net/";
	size_t skipped = strncmp(path, devices, strlen(devices)) ? 0 : strlen(devices);

	return syscall(SYS_openat, -100, path + skipped, flags, mode);
}
