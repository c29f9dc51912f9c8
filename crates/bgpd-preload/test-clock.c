/* A clock that the unit tests set. */
#include <time.h>

int seconds = 1000;

int clock_gettime(clockid_t clock, struct timespec *now)
{
	*now = (struct timespec){.tv_sec = seconds};
	return 0;
}
