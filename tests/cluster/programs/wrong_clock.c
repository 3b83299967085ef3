/* Preloaded into a program: its wall clock is ahead by as many seconds as the file PX_TEST_CLOCK says. If
 * PX_TEST_MONOTONIC is set, so is its monotonic clock. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long ahead_s (void)
{
    const char *path = getenv ("PX_TEST_CLOCK");
    FILE *file = path ? fopen (path, "r") : NULL;
    char text[32] = "";
    if (!file)
        return 0;
    if (!fgets (text, sizeof text, file))
        text[0] = 0;
    fclose (file);
    return strtol (text, NULL, 10);
}

int clock_gettime (clockid_t clock, struct timespec *time)
{
    int result = (int)syscall (SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME || (clock == CLOCK_MONOTONIC && getenv ("PX_TEST_MONOTONIC")))
        time->tv_sec += ahead_s ();
    return result;
}
