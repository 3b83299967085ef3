/* The system calls that an item may make. Answers come from the snapshot's pxi_origin, so they are those of the
 * submitter. The exceptions are getpid, gettid and uname, by which an item asks where it runs.
 *
 * Each call needs a row in docs/reference/loop-items.md, which a test compares with the table below. The kernel cannot
 * write to the snapshot's read-only pages, so its results are copied from the handler's stack. */
#include "snapshot/sandbox/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <asm/prctl.h>
#include <errno.h>
#include <limits.h>
#include <linux/futex.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <sys/utsname.h>

#include "base/number.h"

#define ORIGIN (&SANDBOX->plan->origin)
#define STOPS LONG_MIN /* the result of a call whose arguments are not allowed */
enum { SECOND = 1000000000, MICROSECOND = 1000, TICK = SECOND / 100 };

/* Store a result if the item wants it, and return 0. */
static long store (long address, const void *value, size_t size)
{
    if (address)
        memcpy ((void *)address, value, size);
    return 0;
}

/* ---- time ------------------------------------------------------------------------------------- */

static int64_t ns_of (struct timespec time)
{
    return time.tv_sec * SECOND + time.tv_nsec;
}

static struct timespec timespec_of (int64_t ns)
{
    return (struct timespec){ns / SECOND, ns % SECOND};
}

static struct timeval timeval_of (int64_t ns)
{
    return (struct timeval){ns / SECOND, ns % SECOND / MICROSECOND};
}

int64_t pxi_sandbox_clock_ns (clockid_t clock)
{
    struct timespec now; /* an initializer could call memset () for pager.c */
    now.tv_sec = now.tv_nsec = 0;
    CALL (SYS_clock_gettime, clock, &now);
    return ns_of (now);
}

/* Return the time since the snapshot. */
static int64_t elapsed_ns (void)
{
    return pxi_sandbox_clock_ns (CLOCK_MONOTONIC) + SANDBOX->start->clock_offset_ns -
           ns_of (ORIGIN->clocks[CLOCK_MONOTONIC].time);
}

/* Return the CPU time of this sandbox. The process's clock is coarse while watch.c has a timer on it. */
static int64_t used_ns (void)
{
    return pxi_sandbox_clock_ns (CLOCK_THREAD_CPUTIME_ID);
}

static bool is_allowed (clockid_t clock)
{
    return clock >= 0 && clock < PXI_CLOCKS && ns_of (ORIGIN->clocks[clock].resolution);
}

/* Each clock continues from its value in the snapshot, in steps of its resolution. */
static int64_t now_ns (clockid_t clock)
{
    const bool is_cpu_time = clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
    const int64_t step_ns = ns_of (ORIGIN->clocks[clock].resolution);
    const int64_t ns = is_cpu_time ? used_ns () : elapsed_ns ();
    return ns_of (ORIGIN->clocks[clock].time) + (step_ns ? ns - ns % step_ns : ns);
}

static long on_clock_gettime (const long *a)
{
    if (!is_allowed ((clockid_t)a[0]) || !a[1])
        return STOPS;
    const struct timespec now = timespec_of (now_ns ((clockid_t)a[0]));
    return store (a[1], &now, sizeof now);
}

static long on_clock_getres (const long *a)
{
    if (!is_allowed ((clockid_t)a[0]))
        return STOPS;
    return store (a[1], &ORIGIN->clocks[(clockid_t)a[0]].resolution, sizeof (struct timespec));
}

static long on_gettimeofday (const long *a)
{
    const struct timeval now = timeval_of (now_ns (CLOCK_REALTIME));
    store (a[1], &ORIGIN->zone, sizeof ORIGIN->zone);
    return store (a[0], &now, sizeof now);
}

static long on_time (const long *a)
{
    const time_t now = now_ns (CLOCK_REALTIME_COARSE) / SECOND;
    store (a[0], &now, sizeof now);
    return now;
}

static long on_times (const long *a)
{
    struct tms times = ORIGIN->times;
    times.tms_utime += used_ns () / TICK;
    store (a[0], &times, sizeof times);
    return ORIGIN->ticks + elapsed_ns () / TICK;
}

static long on_getrusage (const long *a)
{
    const int who = (int)a[0];
    if (!a[1] || (who != RUSAGE_SELF && who != RUSAGE_THREAD && who != RUSAGE_CHILDREN))
        return STOPS;
    if (who == RUSAGE_CHILDREN)
        return store (a[1], &ORIGIN->child_usage, sizeof (struct rusage));
    struct rusage usage = who == RUSAGE_SELF ? ORIGIN->own_usage : ORIGIN->thread_usage;
    usage.ru_utime = timeval_of (usage.ru_utime.tv_sec * SECOND +
                                 usage.ru_utime.tv_usec * MICROSECOND + used_ns ());
    return store (a[1], &usage, sizeof usage);
}

/* No signal interrupts a sleep, so the remaining time is never stored. The kernel would not fetch a page. */
static long on_nanosleep (const long *a)
{
    struct timespec duration;
    return CALL (SYS_nanosleep,
                 a[0] ? memcpy (&duration, (const void *)a[0], sizeof duration) : NULL);
}

/* Only other threads could advance a CPU-time clock during a sleep. */
static long on_clock_nanosleep (const long *a)
{
    const clockid_t clock = (clockid_t)a[0];
    if (!is_allowed (clock) || (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC &&
                                clock != CLOCK_BOOTTIME && clock != CLOCK_TAI))
        return STOPS;
    const struct timespec *given = (const struct timespec *)a[2];
    if (!(a[1] & TIMER_ABSTIME) || !given || (uint64_t)given->tv_nsec >= SECOND ||
        (uint64_t)given->tv_sec >= INT64_MAX / SECOND) /* relative, invalid or endless */
        return on_nanosleep (a + 2);
    const int64_t left_ns = ns_of (*given) - now_ns (clock);
    const struct timespec left = timespec_of (left_ns);
    return left_ns > 0 ? CALL (SYS_nanosleep, &left) : 0;
}

/* ---- the thread and its host ------------------------------------------------------------------ */

/* Programs seed generators with a thread's ids, so each sandbox draws its own. No real thread has such a number. The C
 * library takes a pthread_t for the address of the thread's descriptor, which is therefore copied. */
static void draw_identity (void)
{
    enum { REAL_IDS = 1 << 22, IDS = 1 << 30, DESCRIPTOR_SIZE = 1024 };
    uint32_t numbers[2] = {0};
    NEED (SYS_getrandom, numbers, sizeof numbers, 0);
    SANDBOX->thread_id = REAL_IDS + numbers[0] % (IDS - REAL_IDS);
    SANDBOX->thread = IDENTITY_ADDRESS + (numbers[1] & -(uint32_t)sizeof (void *));
    NEED (SYS_mmap, PXI_PAGE_OF (SANDBOX->thread), 2 * PXI_PAGE, PROT_READ | PROT_WRITE,
          MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1);
    memcpy ((void *)SANDBOX->thread, __builtin_thread_pointer (), DESCRIPTOR_SIZE);
}

uintptr_t pxi_sandbox_thread (void)
{
    return SANDBOX->thread;
}

void pxi_sandbox_inherit (void)
{
    draw_identity ();
    SANDBOX->signal_mask = ORIGIN->signal_mask;
    if (ORIGIN->gs_base)
        NEED (SYS_arch_prctl, ARCH_SET_GS, ORIGIN->gs_base);
}

static long on_getpid (const long *a)
{
    return CALL (SYS_getpid);
}

static long on_uname (const long *a)
{
    struct utsname names;
    CALL (SYS_uname, &names);
    return a[0] ? store (a[0], &names, sizeof names) : STOPS;
}

static long on_gettid (const long *a)
{
    return SANDBOX->thread_id;
}

/* Programs index tables with these numbers, and have sized the tables for the submitter. */
static long on_getcpu (const long *a)
{
    store (a[0], &ORIGIN->cpu, sizeof ORIGIN->cpu);
    return store (a[1], &ORIGIN->node, sizeof ORIGIN->node);
}

/* No signal comes from outside, so the mask is only a value. */
static long on_sigprocmask (const long *a)
{
    const uint64_t unblockable = 1u << (SIGKILL - 1) | 1u << (SIGSTOP - 1);
    const uint64_t before = SANDBOX->signal_mask;
    const int how = a[1] ? (int)a[0] : SIG_BLOCK;
    uint64_t given = 0;
    if (a[3] != sizeof given || (how != SIG_BLOCK && how != SIG_UNBLOCK && how != SIG_SETMASK))
        return -EINVAL;
    if (a[1])
        memcpy (&given, (const void *)a[1], sizeof given);
    SANDBOX->signal_mask = ~unblockable & (how == SIG_BLOCK     ? before | given
                                           : how == SIG_UNBLOCK ? before & ~given
                                                                : given);
    return store (a[2], &before, sizeof before);
}

/* No other thread exists that could be woken, or could wake this one. */
static long on_futex (const long *a)
{
    return (a[1] & FUTEX_CMD_MASK) == FUTEX_WAKE ? 0 : STOPS;
}

static long on_getrandom (const long *a)
{
    char buffer[256];
    const size_t size = (size_t)a[1];
    size_t at = 0;
    do {
        const long n = CALL (SYS_getrandom, buffer, pxi_min (size - at, sizeof buffer), a[2]);
        if (n <= 0)
            return at ? (long)at : n;
        memcpy ((char *)a[0] + at, buffer, (size_t)n);
        at += (size_t)n;
    } while (at < size);
    return (long)size;
}

/* ---- text ------------------------------------------------------------------------------------- */

static long print (int stream, const struct iovec *pieces, long n)
{
    size_t size = 0;
    if ((stream != 1 && stream != 2) || n < 0 || n > IOV_MAX)
        return STOPS;
    for (const struct iovec *at = pieces; at < pieces + n; size += at++->iov_len) {
        if (!SANDBOX->is_muted)
            memcpy (pxi_sandbox_note (PXI_CHUNK_TEXT, (uint64_t)stream, at->iov_len), at->iov_base,
                    at->iov_len);
    }
    return (long)size;
}

static long on_write (const long *a)
{
    return print ((int)a[0], &(struct iovec){(void *)a[1], (size_t)a[2]}, 1);
}

static long on_writev (const long *a)
{
    return print ((int)a[0], (const struct iovec *)a[1], (int)a[2]);
}

bool pxi_sandbox_emulate (long number, const long *arguments, long *result)
{
    static const struct {
        long number;
        long (*emulate) (const long *arguments);
    } calls[] = {
        {SYS_clock_gettime, on_clock_gettime},
        {SYS_clock_getres, on_clock_getres},
        {SYS_gettimeofday, on_gettimeofday},
        {SYS_time, on_time},
        {SYS_times, on_times},
        {SYS_getrusage, on_getrusage},
        {SYS_nanosleep, on_nanosleep},
        {SYS_clock_nanosleep, on_clock_nanosleep},
        {SYS_getpid, on_getpid},
        {SYS_uname, on_uname},
        {SYS_gettid, on_gettid},
        {SYS_getcpu, on_getcpu},
        {SYS_rt_sigprocmask, on_sigprocmask},
        {SYS_futex, on_futex},
        {SYS_getrandom, on_getrandom},
        {SYS_write, on_write},
        {SYS_writev, on_writev},
    };
    *result = STOPS;
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        if (calls[i].number == number)
            *result = calls[i].emulate (arguments);
    }
    return *result != STOPS;
}

#endif
