/* The eventfd is edge-triggered and never read, so a wake-up costs two system calls, as with a condition variable. */
#include "commands/client/wakeup.h"

#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include "base/clock.h"
#include "base/number.h"

enum { AWAKE, RUNG, ASLEEP };

static atomic_int state;
static int poller = -1, bell = -1;
static bool has_watched;

static bool add (int fd, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.u64 = fd != bell};
    return epoll_ctl (poller, EPOLL_CTL_ADD, fd, &event) == 0;
}

bool wakeup_open (void)
{
    return (poller = epoll_create1 (EPOLL_CLOEXEC)) >= 0 &&
           (bell = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK)) >= 0 && add (bell, EPOLLIN | EPOLLET);
}

void wakeup_ring (void *unused)
{
    int error = errno;
    if (atomic_exchange (&state, RUNG) == ASLEEP)
        eventfd_write (bell, 1);
    errno = error;
}

bool wakeup_watch (int fd)
{
    has_watched = true;
    return add (fd, EPOLLIN);
}

void wakeup_unwatch (int fd)
{
    epoll_ctl (poller, EPOLL_CTL_DEL, fd, NULL);
}

bool wakeup_wait (uint64_t until_ns)
{
    struct epoll_event events[2];
    uint64_t left_ns = pxi_above (until_ns, pxi_clock_ns ());
    bool sleeps = left_ns && atomic_compare_exchange_strong (&state, &(int){AWAKE}, ASLEEP);
    int ms = sleeps ? (int)pxi_min ((left_ns - 1) / 1000000 + 1, INT_MAX) : 0;
    int n = sleeps || has_watched ? epoll_wait (poller, events, 2, ms) : 0;
    atomic_exchange (&state, AWAKE);
    return n > 1 || (n == 1 && events[0].data.u64);
}
