/* For the unit tests: a clock that they set, and a bfdd that has the sessions 5 and 10. */
#include <stdint.h>
#include <time.h>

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
