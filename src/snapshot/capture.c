/* The child is made by clone () without an exit signal. So the program sees neither SIGCHLD nor a child to wait for,
 * and its fork handlers, which may end thread pools, do not run. */
#include "snapshot/capture.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "agent/transfer/transfer.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/number.h"
#include "base/secrets.h"
#include "base/thread.h"
#include "snapshot/scan.h"

/* The memory of an answer is no part of later snapshots, which would otherwise send it again. */
typedef struct buffer {
    struct buffer *next;
    pxi_capture *capture;
    size_t size; /* of the mapping */
    _Alignas(16) char bytes[];
} buffer;

enum { BUFFER_SIZE = PXI_SEGMENT + PXI_PAGE };

struct pxi_capture {
    pthread_t thread;
    pthread_mutex_t lock; /* of the next four fields */
    pthread_cond_t changed;
    pxi_pieces questions; /* their addresses */
    buffer *spare;
    bool is_ended;
    pthread_mutex_t child_lock; /* of the next three fields, also while the child answers */
    int socket;                 /* -1 = there is no snapshot */
    uint64_t number, changed_bytes;
    /* Only the thread that runs the loop uses these. */
    pid_t child; /* that has not been reaped; 0 = none */
    int versions;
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
    pthread_mutex_lock (&capture->lock);
    used->next = capture->spare;
    capture->spare = used;
    pthread_mutex_unlock (&capture->lock);
}

static pxi_bytes *new_answer (pxi_capture *capture, size_t size)
{
    const size_t room = pxi_max (sizeof (buffer) + size, BUFFER_SIZE);
    pthread_mutex_lock (&capture->lock);
    buffer *found = room == BUFFER_SIZE ? capture->spare : NULL;
    if (found)
        capture->spare = found->next;
    pthread_mutex_unlock (&capture->lock);
    if (!found) {
        found = mmap (NULL, room, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if (found == MAP_FAILED)
            return NULL;
        madvise (found, room, MADV_DONTFORK);
        *found = (buffer){.capture = capture, .size = room};
    }
    pxi_bytes *answer = pxi_bytes_borrow (found->bytes, size, give_back, found);
    if (!answer)
        give_back (found);
    return answer;
}

/* With child_lock. NULL: the child is gone, or will not be asked again. */
static pxi_bytes *ask_child (pxi_capture *capture, const pxi_snapshot_question *question)
{
    uint64_t size;
    if (send (capture->socket, question, sizeof *question, MSG_NOSIGNAL) != sizeof *question ||
        pxi_file_read (capture->socket, &size, sizeof size) != sizeof size || !size)
        return NULL;
    pxi_bytes *answer = new_answer (capture, size);
    if (!answer ||
        pxi_file_read (capture->socket, pxi_bytes_data (answer), size) != (ssize_t)size) {
        shutdown (capture->socket, SHUT_RDWR);
        pxi_bytes_release (answer);
        return NULL;
    }
    if (question->address == PXI_ASK_LAYOUT)
        capture->changed_bytes = ((const pxi_layout *)pxi_bytes_data (answer))->changed_bytes;
    return answer;
}

static void answer (pxi_capture *capture, px_question *question)
{
    const pxi_snapshot_question *asked = question->bytes;
    pthread_mutex_lock (&capture->child_lock);
    const bool is_current = question->size == sizeof *asked && capture->socket >= 0 &&
                            asked->snapshot == capture->number;
    pxi_bytes *bytes = is_current ? ask_child (capture, asked) : NULL;
    pthread_mutex_unlock (&capture->child_lock);
    pxi_questions_answer_bytes (question, PX_OK, bytes);
}

static void *answer_all (void *argument)
{
    pxi_capture *capture = argument;
    for (;;) {
        pthread_mutex_lock (&capture->lock);
        pxi_bytes *next;
        while (!(next = pxi_pieces_take (&capture->questions)) && !capture->is_ended)
            pthread_cond_wait (&capture->changed, &capture->lock);
        pthread_mutex_unlock (&capture->lock);
        if (!next)
            return NULL;
        answer (capture, *(px_question **)pxi_bytes_data (next));
        pxi_bytes_release (next);
    }
}

bool pxi_capture_ask (px_question *question, bool *is_fetching)
{
    *is_fetching = question->size != 0;
    pxi_capture *capture = question->context;
    pxi_bytes *address = pxi_bytes_copy (&question, sizeof (px_question *));
    pthread_mutex_lock (&capture->lock);
    const bool is_queued =
        address && !capture->is_ended && pxi_pieces_add (&capture->questions, address);
    pthread_mutex_unlock (&capture->lock);
    pthread_cond_signal (&capture->changed);
    if (!is_queued)
        pxi_bytes_release (address);
    return is_queued;
}

/* ---- snapshots -------------------------------------------------------------------------------- */

typedef struct cloning {
    pxi_capture *capture;
    const pxi_loop *loop;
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
    of->origin.thread_id = syscall (SYS_gettid);
    of->capture->plan.origin = of->origin;
    const long child = of->obstacle ? -1 : syscall (SYS_clone, 0L, NULL, NULL, NULL, 0L);
    if (child == 0)
        pxi_scan_serve (&of->scan);
    of->error = child < 0 ? errno : 0;
    of->capture->child = child < 0 ? 0 : (pid_t)child;
    return NULL;
}

/* The child must be gone before the next one updates the table of versions. */
static void reap (pxi_capture *capture)
{
    while (capture->child && waitpid (capture->child, NULL, __WALL) < 0 && errno == EINTR)
        continue;
    capture->child = 0;
}

static int start_child (cloning *of)
{
    pxi_capture *capture = of->capture;
    pthread_t thread;
    int ends[2];
    pxi_standard_fill ();
    if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return errno;
    of->scan = (pxi_scan){ends[1],   capture->versions, capture->number + 1,
                          getpid (), &capture->plan,    NULL};
    pxi_origin_read (&of->origin);
    int error = pxi_background_start (&thread, clone_process, of);
    if (!error)
        pthread_join (thread, NULL);
    pxi_snapshot_plan_fini (&capture->plan);
    close (ends[1]);
    pthread_mutex_lock (&capture->child_lock);
    capture->number++;
    capture->changed_bytes = 0;
    capture->socket = capture->child ? ends[0] : pxi_descriptor_close (ends[0]);
    pthread_mutex_unlock (&capture->child_lock);
    return error ? error : of->error;
}

uint64_t pxi_capture_take (pxi_capture *capture, const pxi_loop *loop, char *why)
{
    cloning of = {.capture = capture, .loop = loop};
    struct rlimit limit;
    reap (capture);
    if (getrlimit (RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY)
        of.obstacle = "a snapshot of the program's memory needs large sparse files, but the file "
                      "size is limited: run the program with 'ulimit -f unlimited'";
    if (!pxi_secrets_are_known ())
        of.obstacle = "out of memory while removing the cluster's secret keys from a snapshot of "
                      "the program's memory";
    const int error = of.obstacle ? 0 : start_child (&of);
    if (of.obstacle)
        pxi_fail (PX_ESTATE, why, "%s", of.obstacle);
    else if (error)
        pxi_fail (PX_ESYSTEM, why, "cannot fork to take a snapshot of the program's memory: %s",
                  strerror (error));
    return capture->child ? capture->number : 0;
}

/* The signal comes first, because it ends a scan that holds the lock. */
uint64_t pxi_capture_drop (pxi_capture *capture)
{
    if (capture->child)
        kill (capture->child, SIGKILL);
    pthread_mutex_lock (&capture->child_lock);
    capture->socket = pxi_descriptor_close (capture->socket);
    const uint64_t changed_bytes = capture->changed_bytes;
    pthread_mutex_unlock (&capture->child_lock);
    return changed_bytes;
}

/* ---- life ------------------------------------------------------------------------------------- */

pxi_capture *pxi_capture_new (void)
{
    pxi_capture *capture = calloc (1, sizeof *capture);
    if (!capture)
        return NULL;
    pxi_wait_init (&capture->lock, &capture->changed);
    pthread_mutex_init (&capture->child_lock, NULL);
    capture->socket = -1;
    capture->versions = pxi_descriptor_memory ("peerexec-versions");
    const int error = capture->versions < 0
                          ? errno
                          : pxi_background_start (&capture->thread, answer_all, capture);
    if (error) {
        pxi_capture_free (&capture);
        errno = error;
    }
    return capture;
}

void pxi_capture_end (pxi_capture *capture)
{
    pthread_mutex_lock (&capture->lock);
    capture->is_ended = true;
    pthread_mutex_unlock (&capture->lock);
    pthread_cond_signal (&capture->changed);
    pthread_join (capture->thread, NULL);
    reap (capture);
}

void pxi_capture_free (pxi_capture **capture_p)
{
    pxi_capture *capture = *capture_p;
    *capture_p = NULL;
    if (!capture)
        return;
    for (buffer *spare; (spare = capture->spare);) {
        capture->spare = spare->next;
        munmap (spare, spare->size);
    }
    pxi_descriptor_close (capture->versions);
    pthread_mutex_destroy (&capture->child_lock);
    pthread_mutex_destroy (&capture->lock);
    pthread_cond_destroy (&capture->changed);
    free (capture);
}
