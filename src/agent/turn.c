/* No wake-up is lost, by Dekker's rule. A sender posts a letter, then reads `busy`. A thread that gives the turn up
 * clears `busy`, then looks into the inbox. All four steps are sequentially consistent, so at least one thread sees the
 * other.
 *
 * * Linux wakes only one thread for an edge-triggered event, and it chooses the thread that began to wait last: threads
 * wait exclusively, and a new one becomes the head of epoll's wait queue. So the loop's own thread sleeps on while a
 * thread of a pool waits for events. */
#include "agent/turn.h"

#include <errno.h>
#include <limits.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/compat.h"
#include "base/delay.h"
#include "base/descriptor.h"
#include "core/limits.h"
#include "exec/port.h"

px_err pxi_turn_init (pxi_turn *turn, void *data)
{
    pthread_mutex_init (&turn->lock, NULL);
    pthread_mutex_init (&turn->relief, NULL);
    pthread_cond_init (&turn->relieved, NULL);
    atomic_init (&turn->busy, false);
    atomic_init (&turn->alarm_ns, UINT64_MAX);
    pxi_inbox_init (&turn->inbox);
    turn->epoll = epoll_create1 (EPOLL_CLOEXEC);
    turn->bell = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    turn->call = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    turn->timer = timerfd_create (CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    bool made = turn->epoll >= 0 && turn->bell >= 0 && turn->call >= 0 && turn->timer >= 0 &&
                pxi_turn_watch (turn, turn->bell, data) &&
                pxi_turn_watch (turn, turn->timer, data) && pxi_turn_watch (turn, turn->call, NULL);
    return made ? PX_OK : PX_ESYSTEM;
}

void pxi_turn_fini (pxi_turn *turn)
{
    pxi_descriptor_close (turn->epoll);
    pxi_descriptor_close (turn->bell);
    pxi_descriptor_close (turn->call);
    pxi_descriptor_close (turn->timer);
    pthread_mutex_destroy (&turn->lock);
    pthread_mutex_destroy (&turn->relief);
    pthread_cond_destroy (&turn->relieved);
}

bool pxi_turn_watch (const pxi_turn *turn, int fd, void *data)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.ptr = data};
    return epoll_ctl (turn->epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

/* ---- any thread ------------------------------------------------------------------------------ */

/* Each write to an eventfd is an edge, so its count is never read. It does not overflow in the life of a process. */
static void touch (int fd)
{
    uint64_t one = 1;
    if (write (fd, &one, sizeof one) < 0)
        pxi_descriptor_check (errno);
}

static int wait_ms (const pxi_turn *turn, struct epoll_event *events, int n_max, int ms)
{
    int n = epoll_wait (turn->epoll, events, n_max, ms);
    if (n < 0)
        pxi_descriptor_check (errno);
    return n;
}

void pxi_turn_ring (const pxi_turn *turn)
{
    PXI_DELAY ("turn.ring");
    touch (turn->bell);
}

void pxi_turn_call (const pxi_turn *turn)
{
    touch (turn->call);
}

/* The timer is relative: a preloaded library may shift the process's clock, which then differs from the kernel's. */
static void set_timer (const pxi_turn *turn, uint64_t at_ns)
{
    const uint64_t now_ns = pxi_clock_ns ();
    const uint64_t wait_ns = at_ns > now_ns ? at_ns - now_ns : 1; /* 0 would disarm the timer */
    const struct itimerspec wait = {.it_value = pxi_clock_timespec (wait_ns)};
    timerfd_settime (turn->timer, 0, &wait, NULL);
}

/* Two threads may set the timer at once, the later time last. Each thread therefore repeats until alarm_ns is what it
 * has set. */
void pxi_turn_alarm (pxi_turn *turn, uint64_t at_ns)
{
    uint64_t set_ns = atomic_load (&turn->alarm_ns);
    while (at_ns < set_ns && !atomic_compare_exchange_weak (&turn->alarm_ns, &set_ns, at_ns))
        continue;
    if (at_ns >= set_ns)
        return;
    do {
        set_ns = atomic_load (&turn->alarm_ns);
        if (set_ns != UINT64_MAX)
            set_timer (turn, set_ns);
    } while (set_ns != atomic_load (&turn->alarm_ns));
}

void pxi_turn_post (pxi_turn *turn, pxi_letter *letter, uint64_t wait_ns)
{
    uint64_t due_ns = wait_ns && wait_ns != PXI_NOTE_MINE ? pxi_clock_ns () + wait_ns : 0;
    pxi_inbox_push (&turn->inbox, letter, due_ns);
    PXI_DELAY ("turn.posted");
    if (wait_ns == PXI_NOTE_MINE || atomic_load (&turn->busy))
        return;
    if (due_ns)
        pxi_turn_alarm (turn, due_ns);
    else if (!atomic_exchange (&turn->woken, true))
        pxi_turn_ring (turn);
}

/* Call this before reading the inbox or a descriptor. */
static void begin (pxi_turn *turn)
{
    atomic_store (&turn->busy, true);
    atomic_store (&turn->woken, false);
}

void pxi_turn_start (pxi_turn *turn)
{
    pthread_mutex_lock (&turn->lock);
    begin (turn);
}

/* If the lock is taken while `busy` is clear, its holder may have read the inbox already: wake another thread. */
bool pxi_turn_claim (pxi_turn *turn)
{
    if (atomic_load (&turn->busy))
        return false;
    if (pthread_mutex_trylock (&turn->lock) != 0) {
        pxi_turn_ring (turn);
        return false;
    }
    begin (turn);
    return true;
}

/* ---- the thread that has the turn ------------------------------------------------------------ */

/* A thread that was woken while the caller kept the turn never reaches begin (). So `woken` is cleared here too, or no
 * later sender would ring. */
bool pxi_turn_give (pxi_turn *turn)
{
    atomic_store (&turn->woken, false);
    atomic_store (&turn->busy, false);
    PXI_DELAY ("turn.give");
    uint64_t due_ns = pxi_inbox_due_ns (&turn->inbox);
    if (!due_ns || atomic_load (&turn->news)) {
        atomic_store (&turn->busy, true);
        return false;
    }
    PXI_DELAY ("turn.unlock");
    pxi_turn_alarm (turn, due_ns);
    pthread_mutex_unlock (&turn->lock);
    return true;
}

void pxi_turn_drop (pxi_turn *turn)
{
    atomic_store (&turn->busy, false);
    pthread_mutex_unlock (&turn->lock);
    pxi_turn_ring (turn);
}

/* Clear an alarm that has gone off. This comes before reading letters, so that a later sender sets a new alarm. */
static void end_alarm (pxi_turn *turn)
{
    if (atomic_load (&turn->alarm_ns) <= pxi_clock_ns ())
        atomic_store (&turn->alarm_ns, UINT64_MAX);
}

int pxi_turn_peek (pxi_turn *turn, struct epoll_event *events, int n_max)
{
    int n = wait_ms (turn, events, n_max, 0);
    end_alarm (turn);
    return n;
}

bool pxi_turn_has_news (pxi_turn *turn)
{
    if (!atomic_load (&turn->news) || !atomic_exchange (&turn->news, false))
        return false;
    end_alarm (turn);
    return true;
}

/* ---- a thread of a pool ---------------------------------------------------------------------- */

bool pxi_turn_begin_watch (pxi_turn *turn)
{
    return !atomic_exchange (&turn->watched, true);
}

void pxi_turn_end_watch (pxi_turn *turn)
{
    atomic_store (&turn->watched, false);
    if (!atomic_load (&turn->stands_by))
        return;
    pthread_mutex_lock (&turn->relief);
    pthread_cond_signal (&turn->relieved);
    pthread_mutex_unlock (&turn->relief);
}

bool pxi_turn_is_call (const struct epoll_event *event)
{
    return event->data.ptr == NULL;
}

void pxi_turn_pass_on (const pxi_turn *turn, const struct epoll_event *events, int n)
{
    for (int i = 0; i < n; i++) {
        if (pxi_turn_is_call (&events[i]) && atomic_load (&turn->watched))
            pxi_turn_call (turn);
    }
}

/* Linux before 5.11 has no epoll_pwait2 (). The kernel then answers ENOSYS, and some containers EPERM or
 * another error: after any of them the older call is used from then on. */
int pxi_turn_wait (pxi_turn *turn, uint64_t until_ns, struct epoll_event *events, int n_max)
{
    if (until_ns == 0 || until_ns == UINT64_MAX)
        return wait_ms (turn, events, n_max, until_ns ? -1 : 0);
    uint64_t now_ns = pxi_clock_ns (), wait_ns = until_ns > now_ns ? until_ns - now_ns : 0;
    struct timespec timeout = pxi_clock_timespec (wait_ns);
    if (!atomic_load (&turn->whole_ms)) {
        int n = pxi_epoll_pwait2 (turn->epoll, events, n_max, &timeout);
        if (n >= 0 || errno == EINTR)
            return n;
        atomic_store (&turn->whole_ms, true);
    }
    uint64_t ms = (wait_ns + PXI_MS - 1) / PXI_MS;
    return wait_ms (turn, events, n_max, ms < INT_MAX ? (int)ms : INT_MAX);
}

/* If the holder is busy, the caller leaves the events to it. Waiting could take long: the holder may be preempted. */
bool pxi_turn_take (pxi_turn *turn)
{
    PXI_DELAY ("turn.take");
    atomic_store (&turn->news, true);
    if (pthread_mutex_trylock (&turn->lock) != 0) {
        if (atomic_load (&turn->busy))
            return false;
        pthread_mutex_lock (&turn->lock);
    }
    begin (turn);
    atomic_store (&turn->news, false);
    end_alarm (turn);
    return true;
}

/* ---- the loop's own thread ------------------------------------------------------------------- */

/* Sleep while a thread of a pool watches. If this thread waited for events too, it would be woken before that one. */
static void stand_by (pxi_turn *turn)
{
    if (!atomic_load (&turn->watched))
        return;
    pthread_mutex_lock (&turn->relief);
    atomic_store (&turn->stands_by, true);
    while (atomic_load (&turn->watched))
        pthread_cond_wait (&turn->relieved, &turn->relief);
    atomic_store (&turn->stands_by, false);
    pthread_mutex_unlock (&turn->relief);
}

int pxi_turn_rest (pxi_turn *turn, struct epoll_event *events, int n_max)
{
    int n;
    do {
        stand_by (turn);
        n = pxi_turn_wait (turn, UINT64_MAX, events, n_max);
        pxi_turn_pass_on (turn, events, n);
    } while (!pxi_turn_take (turn));
    return n;
}
