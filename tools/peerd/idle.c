/* Peers with --idle-file change the file's time while they are busy, and each takes any change as work of its own. They
 * compare the time only with its last value, since clocks differ. The first peer that exits removes the file. */
#include "peerd/idle.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/output.h"
#include "cli/say.h"

#define SECOND_NS UINT64_C (1000000000)
#define LOOK_NS (SECOND_NS / 2)

static struct {
    struct loop *loop; /* NULL = it has ended */
    struct loop_source timer;
    struct background question; /* the main thread must not wait for the peer or for the file */
    uint64_t limit_ns, since_ns, n_run;
    const char *file;
    time_t file_s; /* its modification time at the last look */
    bool is_over, is_file_gone, has_ended;
} idle;

static bool has_worked (struct loop *loop)
{
    px_stats stats = {.size = sizeof stats};
    const uint64_t n_before = idle.n_run;
    px_peer *peer = hold_take (loop);
    if (peer)
        px_peer_stats (peer, &stats);
    hold_give (loop);
    idle.n_run = stats.subtasks_run;
    return stats.slots_used || stats.attempts_here || stats.attempts_away || stats.waiting ||
           idle.n_run != n_before;
}

/* Return whether another peer has worked. The time counts in whole seconds, which is all that some file systems store.
 * NFS reads it from the server only when the file is opened. */
static bool share_work (bool has_own)
{
    struct stat status;
    const int fd = open (idle.file, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    idle.is_file_gone = fd < 0 && errno == ENOENT;
    if (fd < 0)
        return false;
    const bool has_changed = fstat (fd, &status) == 0 && status.st_mtime != idle.file_s;
    const struct timespec next = {.tv_sec = idle.file_s + 1};
    if (has_changed)
        idle.file_s = status.st_mtime;
    else if (has_own && futimens (fd, (const struct timespec[]){next, next}) == 0)
        idle.file_s = next.tv_sec;
    close (fd);
    return has_changed;
}

static void ask (void *loop)
{
    const bool has_own = has_worked (loop) || !idle.since_ns;
    if ((idle.file && share_work (has_own)) || has_own)
        idle.since_ns = px_now_ns ();
    idle.is_over = px_now_ns () - idle.since_ns >= idle.limit_ns;
    if (idle.is_over && idle.file)
        unlink (idle.file);
}

static void answered (void *unused)
{
    if (!idle.loop || !(idle.is_over || idle.is_file_gone))
        return;
    idle.has_ended = true;
    say_log (NULL, PX_LOG_NOTICE, "peerd",
             idle.is_file_gone
                 ? "exiting, because the file named by --idle-file was removed"
                 : "exiting, because this peer has been idle for the time set by --idle-exit");
    loop_end (idle.loop);
}

static void step (struct loop_source *timer)
{
    timer->due_ns = px_deadline_ns (LOOK_NS);
    if (!idle.question.is_busy)
        background_start (&idle.question, idle.loop);
}

bool idle_prepare (uint64_t limit_s, const char *file)
{
    struct stat status;
    idle.limit_ns = limit_s * SECOND_NS;
    idle.file = file;
    if (!file)
        return true;
    if (!limit_s)
        return output_complain ("--idle-file", "needs --idle-exit");
    const int fd = open (file, O_WRONLY | O_CREAT | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd < 0)
        return output_complain (file, strerror (errno));
    const bool is_ours = fstat (fd, &status) == 0 && S_ISREG (status.st_mode) && !status.st_size;
    idle.file_s = is_ours ? status.st_mtime : 0;
    close (fd);
    return is_ours ||
           output_complain (
               file, "--idle-file needs a new or empty file, because peerd deletes it at exit");
}

void idle_begin (struct loop *loop)
{
    if (!idle.limit_ns)
        return;
    idle.loop = loop;
    idle.question = (struct background){.work = ask, .finished = answered, .context = loop};
    idle.timer = (struct loop_source){.fd = -1, .due_ns = px_now_ns (), .step = step};
    loop_add (loop, &idle.timer);
}

bool idle_end (struct loop *loop)
{
    idle.loop = NULL;
    loop_remove (loop, &idle.timer);
    return idle.has_ended && idle.file;
}
