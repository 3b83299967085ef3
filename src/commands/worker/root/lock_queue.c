/* The kernel's requests for file locks. A request waits in a queue, so the file system is served meanwhile, and is
 * tried again at growing intervals. */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/number.h"
#include "commands/worker/root/state.h"

#define RETRY_MIN_NS UINT64_C (2000000)
#define RETRY_MAX_NS UINT64_C (100000000)

static size_t n_waiting (const vroot *in)
{
    return in->waiting_locks.size / sizeof (lock_call);
}

int lock_queue_add (vroot *in, const lock_call *call)
{
    lock_call queued = *call;
    if (call->asked.type == F_UNLCK) {
        locks_unlock (&in->model, call->file, call->asked);
        return 0;
    }
    queued.since_ns = queued.retry_ns = pxi_clock_ns ();
    text_add (&in->waiting_locks, (const char *)&queued, sizeof queued);
    errno = ENOMEM;
    return in->waiting_locks.failed ? model_fail (&in->model) : LOCKS_WAITS;
}

static void answer (vroot *in, size_t index, int error)
{
    lock_call *all = (void *)in->waiting_locks.bytes, answered = all[index];
    in->waiting_locks.size -= sizeof *all;
    memmove (all + index, all + index + 1, in->waiting_locks.size - index * sizeof *all);
    fuse_answer_lock (&answered, error);
}

/* Requests that arrive meanwhile are added at the end, which may move the array. */
void lock_queue_tend (vroot *in)
{
    for (size_t i = 0; i < n_waiting (in) && !in->model.is_aborted;) {
        lock_call call = ((lock_call *)(void *)in->waiting_locks.bytes)[i];
        uint64_t now_ns = pxi_clock_ns ();
        bool is_due = now_ns >= call.retry_ns;
        locks_note_wait (&in->model, call.file, &call.asked, now_ns - call.since_ns);
        int error = call.waits && fuse_is_interrupted (&call) ? EINTR
                    : is_due ? locks_try (&in->model, call.file, &call.asked, call.waits)
                             : LOCKS_WAITS;
        if (i >= n_waiting (in))
            return; /* the mount has ended */
        if (is_due)
            call.retry_ns = pxi_clock_ns () +
                            pxi_min (RETRY_MIN_NS + (now_ns - call.since_ns) / 8, RETRY_MAX_NS);
        ((lock_call *)(void *)in->waiting_locks.bytes)[i] = call;
        if (error == LOCKS_WAITS && !fuse_is_interrupted (&call))
            i++;
        else
            answer (in, i, error == LOCKS_WAITS ? EINTR : error);
    }
    locks_tend (&in->model);
}

uint64_t lock_queue_due_ns (const vroot *in)
{
    const lock_call *all = (const void *)in->waiting_locks.bytes;
    uint64_t due_ns = locks_due_ns (&in->model);
    for (size_t i = 0; i < n_waiting (in); i++)
        due_ns = pxi_min (due_ns, all[i].retry_ns);
    return due_ns;
}

void lock_queue_refuse_all (vroot *in)
{
    while (n_waiting (in))
        answer (in, 0, EIO);
}
