/* The child is made by clone () without an exit signal. So the program sees neither SIGCHLD nor a child to wait for,
 * and its fork handlers, which may end thread pools, do not run. */
#include "snapshot/capture.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/capacity.h"
#include "base/cgroup.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/number.h"
#include "base/secrets.h"
#include "base/thread.h"
#include "core/limits.h"
#include "snapshot/scan.h"

/* The memory of an answer is no part of later snapshots, which would otherwise send it again. */
typedef struct buffer {
    struct buffer *next;
    pxi_capture *capture;
    size_t size; /* of the mapping; 0 = it is one of the shared buffers */
    _Alignas(16) uint8_t bytes[];
} buffer;

/* Children write large answers straight to these, as long as one is free. Two copies through the socket would take a
 * fifth of the time that it takes to send a page. */
enum { SHARED_BUFFERS = 16, SHARED_PAGES_MIN = 16 };
enum {
    BUFFER_SIZE = (sizeof (buffer) + PXI_PAGES_ANSWER_MAX + PXI_PAGE - 1) / PXI_PAGE * PXI_PAGE
};

typedef struct shared {
    pxi_held held;
    _Alignas(PXI_PAGE) char buffers[SHARED_BUFFERS][BUFFER_SIZE];
} shared;

struct pxi_capture {
    pthread_mutex_t lock;    /* of the next three fields */
    pxi_snapshot *snapshots; /* also dropped ones, until their children are reaped */
    buffer *spare, *spare_shared;
    pthread_mutex_t asking; /* held while a child answers */
    shared *shared;
    pthread_mutex_t taking; /* of the fields below; without it, no snapshot is added or freed */
    pthread_cond_t taken;
    pthread_t watcher;
    bool is_closed, is_watching;
    uint64_t room_bytes, room_ns; /* the last reading of the free memory, and its time */
    uint64_t reserve_bytes;       /* that must stay free while there are snapshots */
    uint64_t copy_rate;           /* most bytes that the program rewrites in a nanosecond */
    uint64_t n_taken;
    pxi_snapshot_plan plan;
};

/* ---- answers ---------------------------------------------------------------------------------- */

static void give_back (void *owner)
{
    buffer *used = owner;
    pxi_capture *capture = used->capture;
    if (used->size > BUFFER_SIZE) {
        munmap (used, used->size);
        return;
    }
    buffer **spare = used->size ? &capture->spare : &capture->spare_shared;
    pthread_mutex_lock (&capture->lock);
    used->next = *spare;
    *spare = used;
    pthread_mutex_unlock (&capture->lock);
}

static buffer *take_spare (pxi_capture *capture, buffer **spare)
{
    pthread_mutex_lock (&capture->lock);
    buffer *found = *spare;
    if (found)
        *spare = found->next;
    pthread_mutex_unlock (&capture->lock);
    return found;
}

/* Return a buffer with an answer from the socket. NULL = there is none. */
static buffer *receive (const pxi_snapshot *snapshot, size_t size)
{
    pxi_capture *capture = snapshot->capture;
    const size_t room = pxi_max (sizeof (buffer) + size, BUFFER_SIZE);
    buffer *found = room == BUFFER_SIZE ? take_spare (capture, &capture->spare) : NULL;
    if (!found) {
        found = mmap (NULL, room, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if (found == MAP_FAILED)
            return NULL;
        madvise (found, room, MADV_DONTFORK);
        *found = (buffer){.capture = capture, .size = room};
    }
    if (pxi_file_read (snapshot->socket, found->bytes, size) == (ssize_t)size)
        return found;
    give_back (found);
    return NULL;
}

static bool exchange (pxi_snapshot *snapshot, pxi_scan_request request,
                      const pxi_snapshot_question *question, pxi_scan_reply *reply)
{
    struct iovec parts[] = {{&request, sizeof request},
                            {(void *)(uintptr_t)question, pxi_question_size (question)}};
    const struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
    if (sendmsg (snapshot->socket, &message, MSG_NOSIGNAL) !=
            (ssize_t)(sizeof request + parts[1].iov_len) ||
        pxi_file_read (snapshot->socket, reply, sizeof *reply) != sizeof *reply)
        return false;
    snapshot->is_void = reply->is_void;
    snapshot->has_read_files = reply->has_read_files;
    return !reply->is_void;
}

static pxi_bytes *ask_child (pxi_snapshot *snapshot, const pxi_snapshot_question *question,
                             uint64_t *cpu_ns)
{
    pxi_capture *capture = snapshot->capture;
    pxi_scan_reply reply = {0};
    buffer *found =
        question->n_pages >= SHARED_PAGES_MIN ? take_spare (capture, &capture->spare_shared) : NULL;
    const bool has_reply = exchange (
        snapshot, (pxi_scan_request){.answer = found ? found->bytes : NULL}, question, &reply);
    *cpu_ns = reply.cpu_ns;
    if (has_reply && !found)
        found = receive (snapshot, reply.size);
    pxi_bytes *answer =
        has_reply && found ? pxi_bytes_borrow (found->bytes, reply.size, give_back, found) : NULL;
    if (found && !answer)
        give_back (found);
    return answer;
}

pxi_bytes *pxi_snapshot_ask (pxi_snapshot *snapshot, const pxi_snapshot_question *question,
                             uint64_t *cpu_ns)
{
    *cpu_ns = 0;
    pthread_mutex_lock (&snapshot->capture->asking);
    pxi_bytes *answer = ask_child (snapshot, question, cpu_ns);
    if (!answer)
        shutdown (snapshot->socket, SHUT_RDWR);
    pthread_mutex_unlock (&snapshot->capture->asking);
    return answer;
}

bool pxi_snapshot_check_files (pxi_snapshot *snapshot, uint64_t *address)
{
    uint64_t cpu_ns;
    if (!snapshot->has_read_files)
        return true;
    pxi_bytes *answer =
        pxi_snapshot_ask (snapshot, &(pxi_snapshot_question){.kind = PXI_ASK_FILES}, &cpu_ns);
    *address = answer ? *(const uint64_t *)pxi_bytes_data (answer) : 0;
    const bool is_unchanged = answer && !*address;
    pxi_bytes_release (answer);
    return is_unchanged;
}

pxi_trial_state pxi_snapshot_try (pxi_snapshot *snapshot, pxi_trial trial)
{
    pxi_scan_reply reply;
    pxi_trial_state state;
    pthread_mutex_lock (&snapshot->capture->asking);
    const bool has_state = exchange (snapshot, (pxi_scan_request){.trial = trial},
                                     &(pxi_snapshot_question){.kind = PXI_ASK_TRIAL}, &reply) &&
                           pxi_file_read (snapshot->socket, &state, sizeof state) == sizeof state;
    pthread_mutex_unlock (&snapshot->capture->asking);
    return has_state ? state : PXI_TRIAL_FAILED;
}

/* ---- free memory ------------------------------------------------------------------------------ */

/* The reserve covers what the program can rewrite between two readings. */
enum { COPY_RATE_PER_CPU = 4, RESERVE_BYTES_MIN = 24 << 20 };
#define WATCH_MIN_NS (2 * PXI_MS)
#define WATCH_MAX_NS (200 * PXI_MS) /* other programs take memory, too */

/* With `taking`. Kill all children, or those that no loop needs, and wait until their memory is free. */
static void evict (pxi_capture *capture, bool is_all)
{
    for (pxi_snapshot *at = capture->snapshots; at; at = at->next) {
        if (is_all || at->is_spare) {
            at->is_evicted = true;
            kill (at->child, SIGKILL);
        }
    }
    for (const pxi_snapshot *at = capture->snapshots; at; at = at->next) {
        if (at->is_evicted)
            waitid (P_PID, (id_t)at->child, &(siginfo_t){0}, WEXITED | WNOWAIT | __WALL);
    }
}

/* With `taking`. Return whether this much memory is free. A reading is too slow to take one for each short loop. */
static bool make_room (pxi_capture *capture, uint64_t size)
{
    const uint64_t age_ns = pxi_clock_ns () - capture->room_ns;
    if (age_ns < WATCH_MAX_NS && capture->room_bytes >= size + age_ns * capture->copy_rate)
        return true;
    if ((capture->room_bytes = pxi_memory_left ()) < size) {
        evict (capture, false);
        capture->room_bytes = pxi_memory_left ();
    }
    capture->room_ns = pxi_clock_ns ();
    return capture->room_bytes >= size;
}

/* With `taking`. */
static bool has_children (const pxi_capture *capture)
{
    const pxi_snapshot *at = capture->snapshots;
    while (at && (at->is_dropped || at->is_evicted))
        at = at->next;
    return at != NULL;
}

/* It reads files only with `taking`, so that no snapshot contains a lock of stdio that it holds. */
static void *watch_memory (void *argument)
{
    pxi_capture *capture = argument;
    pthread_mutex_lock (&capture->taking);
    while (!capture->is_closed) {
        capture->is_watching = has_children (capture);
        if (capture->is_watching && !make_room (capture, capture->reserve_bytes))
            evict (capture, true);
        const uint64_t safe_ns =
            pxi_above (capture->room_bytes, capture->reserve_bytes) / capture->copy_rate;
        pxi_wait (&capture->taking, &capture->taken,
                  capture->is_watching
                      ? pxi_max (capture->room_ns + pxi_min (safe_ns, WATCH_MAX_NS),
                                 pxi_clock_ns () + WATCH_MIN_NS)
                      : PX_FOREVER);
    }
    pthread_mutex_unlock (&capture->taking);
    return NULL;
}

/* With `taking`. Return whether the old rows of a loop fit. A snapshot never grows beyond the program's size. */
static bool has_room_for (pxi_capture *capture, const pxi_loop *loop, char *why)
{
    const uint64_t resident = pxi_capacity_resident_bytes (0);
    capture->reserve_bytes =
        pxi_min (RESERVE_BYTES_MIN + WATCH_MIN_NS * capture->copy_rate, resident);
    const uint64_t size = pxi_min (pxi_loop_row_bytes (loop) + capture->reserve_bytes, resident);
    if (make_room (capture, size))
        return true;
    pxi_fail (PX_ENOMEM, why,
              "a snapshot keeps the old contents of all memory that the loop writes, and so needs "
              "%llu MB, but this host or the program's memory limit leaves %llu MB. Give the "
              "program more memory, or write less in one loop",
              (unsigned long long)size / 1000000 + 1,
              (unsigned long long)capture->room_bytes / 1000000);
    return false;
}

const char *pxi_snapshot_loss (const pxi_snapshot *snapshot)
{
    siginfo_t death = {0};
    if (snapshot->is_evicted)
        return "its snapshot was ended because the program was about to run out of memory: a "
               "snapshot keeps the old contents of all memory that the program writes. Give the "
               "program more memory, or write less in one loop";
    waitid (P_PID, (id_t)snapshot->child, &death, WEXITED | WNOHANG | WNOWAIT | __WALL);
    return death.si_code == CLD_KILLED && death.si_status == SIGKILL
               ? "the process px_snapshot, which holds its snapshot, was killed. The kernel does "
                 "that when memory runs out: give the program more memory"
               : NULL;
}

/* ---- snapshots -------------------------------------------------------------------------------- */

typedef struct cloning {
    pxi_capture *capture;
    pxi_snapshot *snapshot;
    const pxi_loop *loop;
    const pxi_traps *traps;
    pxi_origin origin;
    pxi_scan scan;
    const char *obstacle;
    int error;
} cloning;

/* This runs in a new thread, so that sandboxes start with the thread-local variables of a new thread. */
static void *clone_process (void *argument)
{
    cloning *of = argument;
    pxi_withheld withheld;
    pxi_withhold_find (&withheld);
    of->scan.withheld = &withheld;
    of->obstacle = pxi_snapshot_plan_init (&of->capture->plan, of->loop);
    of->capture->plan.traps = of->traps->all;
    of->capture->plan.n_traps = of->traps->n;
    of->capture->plan.origin = of->origin;
    const uint64_t began_ns = pxi_clock_thread_ns ();
    const long child = of->obstacle ? -1 : syscall (SYS_clone, 0L, NULL, NULL, NULL, 0L);
    if (child == 0)
        pxi_scan_serve (&of->scan);
    of->error = child < 0 ? errno : 0;
    of->snapshot->child = child < 0 ? 0 : (pid_t)child;
    of->snapshot->fork_ns = pxi_clock_thread_ns () - began_ns;
    return NULL;
}

static int start_child (cloning *of)
{
    pthread_t thread;
    int ends[2];
    pxi_standard_fill ();
    if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return errno;
    of->scan.socket = ends[1];
    pxi_origin_read (&of->origin);
    int error = pxi_background_start (&thread, clone_process, of);
    if (!error)
        pthread_join (thread, NULL);
    pxi_snapshot_plan_fini (&of->capture->plan);
    close (ends[1]);
    of->snapshot->socket = of->snapshot->child ? ends[0] : pxi_descriptor_close (ends[0]);
    return error ? error : of->error;
}

/* With the lock. A large child takes long to exit, so only the program's end waits for it. */
static void reap (pxi_capture *capture, int options)
{
    for (pxi_snapshot **at = &capture->snapshots, *one; (one = *at);) {
        const pid_t reaped = one->n_users ? 0 : waitpid (one->child, NULL, __WALL | options);
        if (!reaped) {
            at = &one->next;
        } else if (reaped > 0 || errno != EINTR) {
            *at = one->next;
            pxi_spread_free (&one->spread);
            free (one);
        }
    }
}

/* Return whether there is room for another snapshot. */
static bool list_live (pxi_capture *capture, uint64_t live[PXI_SNAPSHOTS_MAX])
{
    size_t n = 0;
    pthread_mutex_lock (&capture->lock);
    reap (capture, WNOHANG);
    for (const pxi_snapshot *at = capture->snapshots; at; at = at->next) {
        if (!at->is_dropped)
            live[n++] = at->number;
    }
    pthread_mutex_unlock (&capture->lock);
    return n < PXI_SNAPSHOTS_MAX;
}

static pxi_snapshot *take (pxi_capture *capture, const pxi_loop *loop, const pxi_traps *traps,
                           char *why)
{
    cloning of = {
        .capture = capture,
        .loop = loop,
        .traps = traps,
        .scan = {.parent = getpid (), .plan = &capture->plan, .held = &capture->shared->held}};
    why[0] = '\0';
    if (!list_live (capture, of.scan.live) || !has_room_for (capture, loop, why))
        return NULL;
    if (!pxi_secrets_are_known () || !(of.snapshot = malloc (sizeof *of.snapshot))) {
        pxi_fail (PX_ENOMEM, why, "out of memory while taking a snapshot");
        return NULL;
    }
    *of.snapshot = (pxi_snapshot){.capture = capture, .number = ++capture->n_taken, .n_users = 1};
    const int error = start_child (&of);
    if (of.obstacle)
        pxi_fail (PX_ESTATE, why, "%s", of.obstacle);
    else if (error)
        pxi_fail (PX_ESYSTEM, why, "cannot fork to take a snapshot of the program's memory: %s",
                  strerror (error));
    if (!of.snapshot->child) {
        free (of.snapshot);
        return NULL;
    }
    pthread_mutex_lock (&capture->lock);
    of.snapshot->next = capture->snapshots;
    capture->snapshots = of.snapshot;
    pthread_mutex_unlock (&capture->lock);
    if (!capture->is_watching)
        pthread_cond_signal (&capture->taken);
    return of.snapshot;
}

pxi_snapshot *pxi_capture_take (pxi_capture *capture, const pxi_loop *loop, const pxi_traps *traps,
                                char *why)
{
    pthread_mutex_lock (&capture->taking);
    pxi_snapshot *snapshot = take (capture, loop, traps, why);
    pthread_mutex_unlock (&capture->taking);
    return snapshot;
}

void pxi_snapshot_drop (pxi_snapshot *snapshot)
{
    if (!snapshot)
        return;
    pthread_mutex_lock (&snapshot->capture->lock);
    snapshot->is_dropped = snapshot->is_spare = true;
    pthread_mutex_unlock (&snapshot->capture->lock);
    kill (snapshot->child, SIGKILL);
    pxi_snapshot_release (snapshot);
}

void pxi_capture_await_exits (pxi_capture *capture)
{
    pthread_mutex_lock (&capture->lock);
    const pxi_snapshot *newest = capture->snapshots;
    const pid_t child = newest && newest->is_dropped ? newest->child : 0;
    pthread_mutex_unlock (&capture->lock);
    if (child)
        waitid (P_PID, (id_t)child, &(siginfo_t){0}, WEXITED | WNOWAIT | __WALL);
}

pxi_snapshot *pxi_snapshot_acquire (pxi_capture *capture, uint64_t number)
{
    pthread_mutex_lock (&capture->lock);
    pxi_snapshot *found = capture->snapshots;
    while (found && (found->number != number || found->is_dropped))
        found = found->next;
    if (found)
        found->n_users++;
    pthread_mutex_unlock (&capture->lock);
    return found;
}

void pxi_snapshot_release (pxi_snapshot *snapshot)
{
    pxi_capture *capture = snapshot->capture;
    pthread_mutex_lock (&capture->lock);
    if (!--snapshot->n_users)
        close (snapshot->socket);
    pthread_mutex_unlock (&capture->lock);
}

/* ---- life ------------------------------------------------------------------------------------- */

pxi_capture *pxi_capture_new (void)
{
    pxi_capture *capture = calloc (1, sizeof *capture);
    if (!capture)
        return NULL;
    capture->shared =
        mmap (NULL, sizeof (shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (capture->shared == MAP_FAILED) {
        free (capture);
        return NULL;
    }
    for (size_t i = 0; i < SHARED_BUFFERS; i++) {
        buffer *one = (void *)capture->shared->buffers[i];
        *one = (buffer){capture->spare_shared, capture, 0};
        capture->spare_shared = one;
    }
    pthread_mutex_init (&capture->lock, NULL);
    pthread_mutex_init (&capture->asking, NULL);
    pxi_wait_init (&capture->taking, &capture->taken);
    capture->copy_rate = (uint64_t)COPY_RATE_PER_CPU * pxi_processors ();
    const int error = pxi_background_start (&capture->watcher, watch_memory, capture);
    if (error) {
        capture->is_closed = true;
        pxi_capture_free (&capture);
        errno = error;
    }
    return capture;
}

void pxi_capture_free (pxi_capture **capture_p)
{
    pxi_capture *capture = *capture_p;
    *capture_p = NULL;
    if (!capture)
        return;
    pthread_mutex_lock (&capture->taking);
    const bool has_watcher = !capture->is_closed;
    capture->is_closed = true;
    pthread_cond_signal (&capture->taken);
    pthread_mutex_unlock (&capture->taking);
    if (has_watcher)
        pthread_join (capture->watcher, NULL);
    reap (capture, 0);
    for (buffer *spare; (spare = capture->spare);) {
        capture->spare = spare->next;
        munmap (spare, spare->size);
    }
    munmap (capture->shared, sizeof (shared));
    pthread_cond_destroy (&capture->taken);
    pthread_mutex_destroy (&capture->taking);
    pthread_mutex_destroy (&capture->asking);
    pthread_mutex_destroy (&capture->lock);
    free (capture);
}
