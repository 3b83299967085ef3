/* Lets a test stop the items of loops at a known place. A remote item cannot use files, so it takes its orders from the
 * name of its host, and shows where it is by the length of its sleeps. loop_hosts.py has the test's side. */
#ifndef PX_TESTS_HOLD_H
#define PX_TESTS_HOLD_H

#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

enum { HOLD_NS = 23456000 };

/* Wait while the host's name contains `word`. The test can see `tag`, which is below 1000. */
static inline void hold (const char *word, int tag)
{
    const struct timespec pause = {0, HOLD_NS + tag};
    struct utsname names;
    while (uname (&names) == 0 && strstr (names.nodename, word))
        syscall (SYS_nanosleep, &pause, NULL);
}

/* Return a number that differs between the hosts of loop_hosts.py, and stays when they are renamed. */
static inline int this_host (void)
{
    struct utsname names;
    return uname (&names) == 0 ? atoi (names.domainname) : 0;
}

#endif
