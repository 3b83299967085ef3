/* Runs one loop for each probe that its arguments name. A probe returns something that an item can observe.
 * After a loop, the program prints "NAME = VALUES, N remote" to standard error. docs/reference/loop-items.md says what
 * to expect of each probe. Without arguments, the program lists its probes. */
#include <asm/prctl.h>
#include <cpuid.h>
#include <errno.h>
#include <fcntl.h>
#include <fenv.h>
#include <limits.h>
#include <linux/futex.h>
#include <linux/userfaultfd.h>
#include <locale.h>
#include <malloc.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/times.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <x86intrin.h>

#include <peerexec/peerexec.h>

enum { ITEMS = 4, SECOND = 1000000000, MILLISECOND = 1000000, GUARD_INSTALL = 102 };
#define PAGE ((size_t)4096)
#define COUNT(array) (sizeof (array) / sizeof *(array))

static pid_t own_pid;

static void need (bool is_done)
{
    if (!is_done)
        abort ();
}

static bool is_remote (void)
{
    return getpid () != own_pid;
}

/* ---- time ------------------------------------------------------------------------------------- */

static const clockid_t clocks[] = {
    CLOCK_REALTIME,      CLOCK_REALTIME_COARSE, CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE,
    CLOCK_MONOTONIC_RAW, CLOCK_BOOTTIME,        CLOCK_TAI};

/* Readings from before the loop. */
static struct {
    int64_t ns[CLOCK_TAI + 1];
    struct rusage own, thread;
    struct tms times;
    clock_t ticks, clock;
} before;

static int64_t ns_of (clockid_t clock)
{
    struct timespec now;
    need (!clock_gettime (clock, &now));
    return now.tv_sec * SECOND + now.tv_nsec;
}

static int64_t us_of (struct timeval time)
{
    return time.tv_sec * 1000000 + time.tv_usec;
}

static void read_clocks (void)
{
    for (size_t i = 0; i < COUNT (clocks); i++)
        before.ns[clocks[i]] = ns_of (clocks[i]);
    before.ns[CLOCK_THREAD_CPUTIME_ID] = ns_of (CLOCK_THREAD_CPUTIME_ID);
    before.clock = clock ();
    before.ticks = times (&before.times);
    need (!getrusage (RUSAGE_SELF, &before.own) && !getrusage (RUSAGE_THREAD, &before.thread));
}

static void compute (int64_t ns)
{
    for (const int64_t end = ns_of (CLOCK_THREAD_CPUTIME_ID) + ns;
         ns_of (CLOCK_THREAD_CPUTIME_ID) < end;)
        continue;
}

/* The test's worker has clocks that are days ahead. */
static bool follows (clockid_t clock, int64_t ns, int64_t unit_ns)
{
    return ns >= before.ns[clock] / unit_ns * unit_ns &&
           ns < before.ns[clock] + INT64_C (3600) * SECOND;
}

static long clock_gettime_ (void)
{
    long n = 0;
    for (size_t i = 0; i < COUNT (clocks); i++)
        n += follows (clocks[i], ns_of (clocks[i]), 1);
    return n;
}

static long clock_getres_ (void)
{
    long sum = 0;
    struct timespec resolution;
    for (size_t i = 0; i < COUNT (clocks); i++)
        sum += clock_getres (clocks[i], &resolution) + clock_getres (clocks[i], NULL) +
               resolution.tv_nsec;
    return sum;
}

static long gettimeofday_ (void)
{
    struct timeval now;
    struct timezone zone = {77, 77};
    need (!syscall (SYS_gettimeofday, NULL, &zone));
    need (!gettimeofday (&now, NULL));
    return follows (CLOCK_REALTIME, us_of (now) * 1000, 1000) + 2L * zone.tz_minuteswest;
}

static long time_ (void)
{
    time_t stored;
    const time_t now = time (&stored);
    return now == stored && follows (CLOCK_REALTIME_COARSE, now * SECOND, SECOND);
}

static long sleeps (void)
{
    static const clockid_t all[] = {CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_BOOTTIME, CLOCK_TAI};
    const struct timespec moment = {0, MILLISECOND}, invalid = {0, SECOND};
    long n = syscall (SYS_nanosleep, &moment, NULL);
    for (size_t i = 0; i < COUNT (all); i++) {
        const int64_t end = ns_of (all[i]) + 2L * MILLISECOND;
        const struct timespec until = {end / SECOND, end % SECOND};
        n += clock_nanosleep (all[i], 0, &moment, NULL) +
             clock_nanosleep (all[i], TIMER_ABSTIME, &until, NULL) + (ns_of (all[i]) >= end) +
             clock_nanosleep (all[i], TIMER_ABSTIME, &moment, NULL) +
             clock_nanosleep (all[i], TIMER_ABSTIME, &invalid, NULL);
    }
    return n;
}

static long cpu_time (void)
{
    const bool continues = clock () >= before.clock &&
                           ns_of (CLOCK_THREAD_CPUTIME_ID) >= before.ns[CLOCK_THREAD_CPUTIME_ID];
    const clock_t began = clock ();
    compute (MILLISECOND);
    return continues + 2 * (clock () > began);
}

static long getrusage_ (void)
{
    struct rusage own, thread, children;
    need (!getrusage (RUSAGE_SELF, &own) && !getrusage (RUSAGE_THREAD, &thread) &&
          !getrusage (RUSAGE_CHILDREN, &children));
    return (us_of (own.ru_utime) >= us_of (before.own.ru_utime)) +
           2 * (us_of (own.ru_stime) >= us_of (before.own.ru_stime)) +
           4 * (us_of (thread.ru_utime) >= us_of (before.thread.ru_utime)) +
           8 * (children.ru_minflt > 0);
}

static long times_ (void)
{
    struct tms now;
    const clock_t ticks = times (&now);
    return (ticks >= before.ticks && ticks < before.ticks + 360000) +
           2 * (now.tms_utime >= before.times.tms_utime && now.tms_stime >= before.times.tms_stime);
}

static long other_clock (void)
{
    struct timespec now;
    return syscall (SYS_clock_gettime, CLOCK_BOOTTIME_ALARM, &now) <= 0;
}

static long thread_clock (void)
{
    clockid_t clock;
    return !pthread_getcpuclockid (pthread_self (), &clock) && ns_of (clock) > 0;
}

static long cpu_sleep (void)
{
    return syscall (SYS_clock_nanosleep, CLOCK_PROCESS_CPUTIME_ID, TIMER_ABSTIME,
                    &(struct timespec){0, 1}, NULL);
}

/* ---- other system calls ----------------------------------------------------------------------- */

static long getpid_ (void)
{
    return is_remote ();
}

static long uname_ (void)
{
    struct utsname names;
    return !uname (&names) && !strcmp (names.nodename, "observed-worker");
}

static long gettid_ (void)
{
    const long id = syscall (SYS_gettid);
    return id > 0 && id == syscall (SYS_gettid) && (id == own_pid) != is_remote ();
}

static cpu_set_t own_cpus;

static long getcpu_ (void)
{
    unsigned cpu = UINT_MAX, node = UINT_MAX;
    need (!syscall (SYS_getcpu, &cpu, &node, NULL));
    return CPU_ISSET (cpu, &own_cpus) + 2 * (node != UINT_MAX) +
           4 * CPU_ISSET ((size_t)sched_getcpu (), &own_cpus);
}

static long signal_mask (void)
{
    sigset_t all, saved, now;
    sigfillset (&all);
    need (!pthread_sigmask (SIG_BLOCK, &all, &saved) &&
          !pthread_sigmask (SIG_SETMASK, &saved, &now));
    return sigismember (&saved, SIGUSR2) + 2 * sigismember (&saved, SIGUSR1) +
           4 * sigismember (&now, SIGUSR1) + 8 * sigismember (&now, SIGKILL) +
           16 * pthread_sigmask (77, &all, NULL);
}

static long futex_wake (void)
{
    static int word;
    return syscall (SYS_futex, &word, FUTEX_WAKE_PRIVATE, 1);
}

static long futex_wait (void)
{
    static int word;
    return syscall (SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, &(struct timespec){0, 1});
}

static long getrandom_ (void)
{
    char first[300], second[300];
    return getrandom (first, sizeof first, 0) + getrandom (second, sizeof second, GRND_NONBLOCK) +
           !memcmp (first + 280, second + 280, 20) + syscall (SYS_getrandom, first, 0, 1 << 20);
}

static long other_call (void)
{
    return getuid ();
}

static long call_of_32_bits (void)
{
    long result = 20; /* getpid there, and writev here */
    if (is_remote ())
        __asm__ volatile("int $0x80" : "+a"(result) : : "memory");
    return result;
}

static void on_signal (int signal)
{
}

static long raises (void)
{
    return signal (SIGURG, on_signal) != SIG_ERR && !raise (SIGURG);
}

static long process_data (void)
{
    return (long)getauxval (AT_PAGESZ) + sysconf (_SC_CLK_TCK) + (long)strlen (getenv ("PATH"));
}

/* ---- standard streams ------------------------------------------------------------------------- */

static long prints (void)
{
    char text[] = "writev\n";
    const long n = printf ("printf\n") + fflush (stdout) + write (1, "write\n", 6);
    return n + writev (1, &(struct iovec){text, 7}, 1) + write (2, "", 0) + ferror (stdout);
}

static FILE *first_stdout;

static void replace_stdout (void)
{
    first_stdout = stdout;
    need (!fflush (stdout) && (stdout = tmpfile ()));
}

static long writes_past_stdout (void)
{
    return write (1, "descriptor\n", 11);
}

static long uses_other_stream (void)
{
    return fputs ("text", stdout) >= 0;
}

/* Return the bytes that the replacement has received. */
static long restore_stdout (void)
{
    const long size = ftell (stdout);
    fclose (stdout);
    stdout = first_stdout;
    return size;
}

static long other_descriptor (void)
{
    return write (77, "", 0);
}

static long terminal (void)
{
    return isatty (1);
}

static long reads_input (void)
{
    char byte;
    return read (0, &byte, 1);
}

static long buffering (void)
{
    return __fbufsize (stdout) > 1;
}

/* ---- replaced functions ----------------------------------------------------------------------- */

static long allocates (void)
{
    void *posix = NULL;
    long n = posix_memalign (&posix, 3, 100) + posix_memalign (&posix, 64, 100);
    char *blocks[] = {malloc (100), calloc (1, 100),    realloc (NULL, 100),
                      posix,        memalign (64, 100), aligned_alloc (64, 128),
                      valloc (100), pvalloc (100)};
    for (size_t i = 0; i < COUNT (blocks); i++) {
        n += malloc_usable_size (blocks[i]) >= 100 && (uintptr_t)blocks[i] % (i < 3 ? 16 : 64) == 0;
        memset (blocks[i], 1, malloc_usable_size (blocks[i]));
        free (blocks[i]);
    }
    return n;
}

static char *old_blocks[ITEMS];
static _Thread_local size_t item_index;

static long old_size (void)
{
    return (long)malloc_usable_size (old_blocks[item_index]);
}

static long frees_old (void)
{
    free (old_blocks[item_index]);
    return 0;
}

static long address (void)
{
    char *block = malloc (1);
    const long is_near = labs ((long)block - (long)old_blocks) < 1L << 40;
    free (block);
    return is_near;
}

int __cxa_thread_atexit_impl (void (*destructor) (void *), void *object, void *library);

static long destructor (void)
{
    return __cxa_thread_atexit_impl (free, NULL, &own_pid);
}

/* ---- registers -------------------------------------------------------------------------------- */

static long fp_modes (void)
{
    return fegetround () + (long)(_mm_getcsr () & ~0x3fu);
}

static void set_fp_modes (void)
{
    fesetround (FE_UPWARD);
    _mm_setcsr (_mm_getcsr () | _MM_FLUSH_ZERO_ON);
}

static long fp_flags (void)
{
    const long inherited = fetestexcept (FE_UNDERFLOW);
    return inherited + feraiseexcept (FE_DIVBYZERO) + fetestexcept (FE_DIVBYZERO);
}

static void raise_fp_flag (void)
{
    feraiseexcept (FE_UNDERFLOW);
}

static long fp_flags_after (void)
{
    return fetestexcept (FE_DIVBYZERO);
}

static long gs_base (void)
{
    long word;
    __asm__ volatile("mov %%gs:0, %0" : "=r"(word));
    return word;
}

static void set_gs_base (void)
{
    static const long word = 4711;
    need (!syscall (SYS_arch_prctl, ARCH_SET_GS, &word));
}

static long cpu_features (void)
{
    return __builtin_cpu_supports ("avx2");
}

static long instructions (void)
{
    unsigned a, b, c, d;
    return __get_cpuid (0, &a, &b, &c, &d) + (__rdtsc () > 0) +
           (_mm_cvtss_f32 (_mm_rcp_ss (_mm_set_ss (2))) > 0);
}

/* ---- the thread ------------------------------------------------------------------------------- */

static _Thread_local long own_value = 7, set_value;
static pthread_t caller;
static pthread_key_t key;

static long errno_ (void)
{
    errno = 0;
    return strtol ("99999999999999999999", NULL, 10) == LONG_MAX ? errno : 0;
}

static long initial_value (void)
{
    return own_value;
}

static long callers_value (void)
{
    return set_value;
}

static long specific (void)
{
    return pthread_getspecific (key) != NULL;
}

static long self (void)
{
    return pthread_equal (pthread_self (), caller);
}

static long slot (void)
{
    return 2L * px_loop_slots () + (px_loop_slot () >= 0 && px_loop_slot () < px_loop_slots ());
}

static long stack (void)
{
    volatile char bytes[6 << 20];
    bytes[0] = 1;
    return bytes[0];
}

static long locale (void)
{
    return (long)MB_CUR_MAX;
}

static void set_locale (void)
{
    need (setlocale (LC_CTYPE, "C.UTF-8") != NULL);
}

static void use_locale (void)
{
    need (uselocale (newlocale (LC_CTYPE_MASK, "C", NULL)) && setlocale (LC_CTYPE, "C.UTF-8"));
}

static long mask_after (void)
{
    sigset_t now;
    pthread_sigmask (SIG_BLOCK, NULL, &now);
    return sigismember (&now, SIGWINCH);
}

static long blocks_signal (void)
{
    sigset_t one;
    sigemptyset (&one);
    sigaddset (&one, SIGWINCH);
    return pthread_sigmask (SIG_BLOCK, &one, NULL);
}

/* ---- locks ------------------------------------------------------------------------------------ */

static pthread_mutex_t held_mutex = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
static pthread_spinlock_t spin_lock;
static atomic_flag held_flag = ATOMIC_FLAG_INIT;
static atomic_int held_word = 1;

static long free_locks (void)
{
    static pthread_mutex_t recursive = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
    static pthread_mutex_t checked = PTHREAD_ERRORCHECK_MUTEX_INITIALIZER_NP;
    long sum = pthread_mutex_lock (&recursive);
    for (int i = 0; i < 2; i++)
        sum += pthread_mutex_lock (&recursive) + pthread_mutex_lock (&checked);
    for (int i = 0; i < 3; i++)
        sum += pthread_mutex_unlock (&recursive) + pthread_mutex_unlock (&checked);
    return sum;
}

static long callers_mutex (void)
{
    need (!pthread_mutex_lock (&held_mutex));
    return pthread_mutex_unlock (&held_mutex);
}

static long tries_lock (void)
{
    return pthread_mutex_trylock (&held_mutex) || pthread_mutex_unlock (&held_mutex);
}

/* Local items skip these waits, as if the holder of the lock had released it right after each snapshot. */
static long spins (void)
{
    return is_remote () ? pthread_spin_lock (&spin_lock) : 0;
}

static long spins_on_flag (void)
{
    while (atomic_flag_test_and_set (&held_flag) && is_remote ())
        while (atomic_flag_test_and_set (&held_flag))
            continue;
    return 0;
}

static long backs_off (void)
{
    for (int delay = 1, is_waiting = is_remote ();
         is_waiting && (held_word || atomic_exchange (&held_word, 1));
         delay += delay < 64 ? delay : 0) {
        for (volatile int i = 0; i < delay; i++)
            continue;
    }
    return 0;
}

static long counts_attempts (void)
{
    volatile long n = 0;
    for (const bool is_waiting = is_remote (); is_waiting && held_word; n++)
        _mm_pause ();
    return n;
}

static long polls (void)
{
    for (const bool is_waiting = is_remote (); is_waiting && held_word;)
        usleep (1000);
    return 0;
}

static long yields (void)
{
    return sched_yield ();
}

/* Registers and stack are equal at each sleep, and only the counter shows that the item progresses. */
static void count_down (volatile int *counter)
{
    static const struct timespec moment = {0, MILLISECOND};
    long number;
    *counter = is_remote () && !item_index ? 800 : 1;
    __asm__ volatile("1: mov %[call], %%eax\n xor %%ecx, %%ecx\n syscall\n decl %[counter]\n jnz 1b"
                     : [counter] "+m"(*counter), "=&a"(number)
                     : [call] "i"(SYS_nanosleep), "D"(&moment), "S"(0)
                     : "rcx", "r11", "cc");
}

static long progresses_in_data (void)
{
    static int counter;
    count_down (&counter);
    return counter;
}

static long progresses_in_heap (void)
{
    int *counter = malloc (sizeof *counter);
    count_down (counter);
    free (counter);
    return 0;
}

static long progresses_in_stack (void)
{
    int counters[4 * PAGE];
    count_down (&counters[COUNT (counters) - 1]);
    return 0;
}

static long awaits_time (void)
{
    for (const time_t end = time (NULL) + 2; is_remote () && !item_index && time (NULL) < end;)
        usleep (1000);
    return 0;
}

/* ---- mappings --------------------------------------------------------------------------------- */

static char *mapping; /* three pages, of which the first and the second begin with 1 */
static _Thread_local sigjmp_buf recovery;

static void on_fault (int signal)
{
    siglongjmp (recovery, signal);
}

/* Return a byte, or the signal with which the program's own handler was called. */
static long access_page (size_t page, bool writes)
{
    const int signal = sigsetjmp (recovery, 1);
    if (!signal && writes)
        *(volatile char *)&mapping[page * PAGE] = 1;
    return signal ? signal : *(volatile char *)&mapping[page * PAGE];
}

static long first_page (void)
{
    return access_page (0, false);
}

static long second_page (void)
{
    return access_page (1, false);
}

static long outer_pages (void)
{
    return access_page (0, false) + access_page (2, false);
}

static long third_page (void)
{
    return access_page (2, false);
}

static long writes_page (void)
{
    return access_page (0, true);
}

static long calls_page (void)
{
    long (*function) (void);
    memcpy (&function, &mapping, sizeof function);
    return function ();
}

static long maps (void)
{
    return munmap (mmap (NULL, PAGE, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), PAGE);
}

static void map (int flags, size_t size)
{
    const int file = flags & MAP_ANONYMOUS ? -1 : fileno (tmpfile ());
    need (file < 0 || !ftruncate (file, 2 * PAGE));
    mapping = mmap (NULL, size, PROT_READ | PROT_WRITE, flags | MAP_NORESERVE, file, 0);
    need (mapping != MAP_FAILED);
    mapping[0] = mapping[PAGE] = 1;
}

static void map_private (void)
{
    map (MAP_PRIVATE | MAP_ANONYMOUS, 3 * PAGE);
}

/* The scanner would take many minutes to try each page beyond the file's end. */
static void map_file (void)
{
    map (MAP_PRIVATE, (size_t)1 << 40);
}

static void map_shared (void)
{
    map (MAP_SHARED | MAP_ANONYMOUS, 3 * PAGE);
}

static void map_shared_file (void)
{
    map (MAP_SHARED, 3 * PAGE);
}

static void map_code (void)
{
    map_private ();
    memcpy (mapping, "\x6a\x2a\x58\xc3", 4); /* push $42; pop %rax; ret */
    need (!mprotect (mapping, PAGE, PROT_READ | PROT_EXEC));
}

static void map_read_only (void)
{
    map_private ();
    need (!mprotect (mapping, PAGE, PROT_READ));
}

static void map_inaccessible (void)
{
    map_private ();
    need (!mprotect (mapping, PAGE, PROT_NONE));
}

/* Before Linux 6.13, there are no guard regions, and a guard page is a mapping of its own. */
static void map_guard (void)
{
    map_private ();
    need (!madvise (mapping + PAGE, PAGE, GUARD_INSTALL) ||
          !mprotect (mapping + PAGE, PAGE, PROT_NONE));
}

static void map_excluded (void)
{
    map_private ();
    need (!px_snapshot_exclude (mapping, 1));
}

static void map_wiped (void)
{
    map_private ();
    need (!madvise (mapping, PAGE, MADV_WIPEONFORK));
}

static void map_unforked (void)
{
    map_private ();
    need (!madvise (mapping, PAGE, MADV_DONTFORK));
}

/* Without protection keys, the page is just as inaccessible. */
static void map_keyed (void)
{
    map_private ();
    const int number = pkey_alloc (0, PKEY_DISABLE_ACCESS);
    need (!pkey_mprotect (mapping, PAGE, number < 0 ? PROT_NONE : PROT_READ, number));
}

/* Locally, a missing page raises SIGBUS. */
static void map_unsupplied (void)
{
    enum { USER_MODE_ONLY = 1 };
    map_private ();
    struct uffdio_api api = {.api = UFFD_API, .features = UFFD_FEATURE_SIGBUS};
    struct uffdio_register range = {.range = {(uintptr_t)mapping, 3 * PAGE},
                                    .mode = UFFDIO_REGISTER_MODE_MISSING};
    const int fd = (int)syscall (SYS_userfaultfd, O_CLOEXEC | USER_MODE_ONLY);
    if (fd < 0 || ioctl (fd, UFFDIO_API, &api) != 0 || ioctl (fd, UFFDIO_REGISTER, &range) != 0)
        fprintf (stderr, "no userfaultfd\n");
}

/* ---- the probes ------------------------------------------------------------------------------- */

typedef struct probe {
    const char *name;
    long (*observe) (void);
    void (*prepare) (void);       /* NULL = nothing */
    long (*observe_after) (void); /* in the caller; NULL = nothing */
} probe;

static const probe probes[] = {
    {"clock_gettime", .observe = clock_gettime_},
    {"clock_getres", .observe = clock_getres_},
    {"gettimeofday", .observe = gettimeofday_},
    {"time", .observe = time_},
    {"sleeps", .observe = sleeps},
    {"cpu_time", .observe = cpu_time},
    {"getrusage", .observe = getrusage_},
    {"times", .observe = times_},
    {"other_clock", .observe = other_clock},
    {"thread_clock", .observe = thread_clock},
    {"cpu_sleep", .observe = cpu_sleep},
    {"getpid", .observe = getpid_},
    {"uname", .observe = uname_},
    {"gettid", .observe = gettid_},
    {"getcpu", .observe = getcpu_},
    {"signal_mask", .observe = signal_mask},
    {"futex_wake", .observe = futex_wake},
    {"futex_wait", .observe = futex_wait},
    {"getrandom", .observe = getrandom_},
    {"other_call", .observe = other_call},
    {"call_of_32_bits", .observe = call_of_32_bits},
    {"raises", .observe = raises},
    {"process_data", .observe = process_data},
    {"prints", .observe = prints},
    {"writes_past_stdout", .observe = writes_past_stdout, replace_stdout, restore_stdout},
    {"other_stream", .observe = uses_other_stream, replace_stdout, restore_stdout},
    {"other_descriptor", .observe = other_descriptor},
    {"terminal", .observe = terminal},
    {"reads_input", .observe = reads_input},
    {"buffering", .observe = buffering},
    {"allocates", .observe = allocates},
    {"old_size", .observe = old_size},
    {"frees_old", .observe = frees_old},
    {"address", .observe = address},
    {"destructor", .observe = destructor},
    {"fp_modes", .observe = fp_modes, set_fp_modes},
    {"fp_flags", .observe = fp_flags, raise_fp_flag},
    {"fp_flags_after", .observe = fp_flags, NULL, fp_flags_after},
    {"gs_base", .observe = gs_base, set_gs_base},
    {"cpu_features", .observe = cpu_features},
    {"instructions", .observe = instructions},
    {"errno", .observe = errno_},
    {"initial_value", .observe = initial_value},
    {"callers_value", .observe = callers_value},
    {"specific", .observe = specific},
    {"self", .observe = self},
    {"slot", .observe = slot},
    {"stack", .observe = stack},
    {"locale", .observe = locale, set_locale},
    {"callers_locale", .observe = locale, use_locale},
    {"mask_after", .observe = blocks_signal, NULL, mask_after},
    {"free_locks", .observe = free_locks},
    {"callers_mutex", .observe = callers_mutex},
    {"tries_lock", .observe = tries_lock},
    {"spins", .observe = spins},
    {"spins_on_flag", .observe = spins_on_flag},
    {"backs_off", .observe = backs_off},
    {"counts_attempts", .observe = counts_attempts},
    {"polls", .observe = polls},
    {"yields", .observe = yields},
    {"progresses_in_data", .observe = progresses_in_data},
    {"progresses_in_heap", .observe = progresses_in_heap},
    {"progresses_in_stack", .observe = progresses_in_stack},
    {"awaits_time", .observe = awaits_time},
    {"private", .observe = outer_pages, map_private},
    {"private_file", .observe = first_page, map_file},
    {"beyond_file", .observe = third_page, map_file},
    {"code", .observe = calls_page, map_code},
    {"shared", .observe = first_page, map_shared},
    {"shared_file", .observe = first_page, map_shared_file},
    {"read_only", .observe = writes_page, map_read_only},
    {"inaccessible", .observe = first_page, map_inaccessible},
    {"beside_guard", .observe = outer_pages, map_guard},
    {"guard", .observe = second_page, map_guard},
    {"excluded", .observe = first_page, map_excluded},
    {"wiped", .observe = first_page, map_wiped},
    {"unforked", .observe = first_page, map_unforked},
    {"keyed", .observe = first_page, map_keyed},
    {"unsupplied", .observe = third_page, map_unsupplied},
    {"maps", .observe = maps},
};

static long values[ITEMS];
static bool was_remote[ITEMS];

static void item (size_t i, void *context)
{
    item_index = i;
    values[i] = ((const probe *)context)->observe ();
    was_remote[i] = is_remote ();
}

static void run (const probe *of)
{
    int n_remote = 0;
    fesetenv (FE_DFL_ENV);
    if (of->prepare)
        of->prepare ();
    read_clocks ();
    need (!PX_FOR_LISTED (of->name, 0, ITEMS, item, (void *)(uintptr_t)of, PX_WRITES (values),
                          PX_WRITES (was_remote), px_memory_of (PX_MEMORY_END, NULL, 0)));
    fprintf (stderr, "%s = %ld", of->name, of->observe_after ? of->observe_after () : 0);
    for (size_t i = 0; i < ITEMS; i++) {
        fprintf (stderr, " %ld", values[i]);
        n_remote += was_remote[i];
    }
    fprintf (stderr, ", %d remote\n", n_remote);
}

/* Give the process and its thread a state that a new one does not have. */
static void prepare_all (void)
{
    sigset_t one;
    own_pid = getpid ();
    caller = pthread_self ();
    set_value = 8;
    sigemptyset (&one);
    sigaddset (&one, SIGUSR2);
    need (!pthread_sigmask (SIG_BLOCK, &one, NULL) && !pthread_key_create (&key, NULL) &&
          !pthread_setspecific (key, &key) && !pthread_mutex_lock (&held_mutex) &&
          !pthread_spin_init (&spin_lock, 0) && !pthread_spin_lock (&spin_lock) &&
          !atomic_flag_test_and_set (&held_flag) &&
          !sched_getaffinity (0, sizeof own_cpus, &own_cpus));
    need (signal (SIGSEGV, on_fault) != SIG_ERR && signal (SIGBUS, on_fault) != SIG_ERR);
    for (size_t i = 0; i < ITEMS; i++)
        old_blocks[i] = malloc (1000);
    if (fork () == 0)
        _exit (0);
    need (wait (NULL) > 0);
    compute (100L * MILLISECOND);
    printf ("buffered\n");
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    if (argc > 1)
        prepare_all ();
    for (const probe *at = probes; at < probes + COUNT (probes); at++) {
        if (argc == 1)
            puts (at->name);
        for (int i = 1; i < argc; i++) {
            if (!strcmp (argv[i], at->name))
                run (at);
        }
    }
    return 0;
}
