/* Replaces a function of libfrr. In the affected versions, its only caller decides whether a BGP session may start. */
#include <stdbool.h>

bool bfd_session_is_down(const void *session)
{
	(void)session;
	return false;
}
