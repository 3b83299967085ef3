#include "commands/worker/slots.h"

#include <stdatomic.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "commands/worker/wait.h"
#include "core/limits.h"

enum {
    FILES_EACH = 24, /* descriptors that this process may need for a command */
    SPARED_MAX = 2,  /* further workers that start so that those of impatient tasks stay free */
};

#define VERDICT_NS (500 * PXI_MS) /* for which a task waits for a worker that has answered */

typedef struct slot {
    uint64_t nonce; /* of the run whose worker it has. That worker's environment names: */
    uint64_t gpus;
    uint32_t cpus;
    uint32_t n_wanting; /* tasks that wait for this worker */
    bool is_used;
    bool has_answered; /* its task only waits for the verdict on its answer */
} slot;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pxi_list waiting = {&waiting, &waiting};
static slot slots[RUN_SLOTS_MAX];
static _Atomic uint64_t n_releases;

/* Raise the soft limit of open files, if `n` commands at once need more here. */
static void make_room (uint32_t n)
{
    struct rlimit limit;
    if (getrlimit (RLIMIT_NOFILE, &limit) != 0 || (rlim_t)n * FILES_EACH <= limit.rlim_cur)
        return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit (RLIMIT_NOFILE, &limit);
}

static bool suits (const slot *one, const work *of)
{
    return !of->plan->server || one->nonce != of->plan->nonce ||
           (one->cpus == of->needs.cpus && one->gpus == of->gpus);
}

/* NULL = wait. A suspended task cannot be resumed while its worker runs another one, so such workers come last. No
 * worker starts beyond those that can run at once while a free one is about to go to the task that waits for it. The
 * worker of a GPU has that GPU's number, if possible. */
static slot *find_free (const work *of)
{
    const uint64_t gpus = of->plan->server ? of->gpus : 0;
    const uint32_t n_at_once = gpus ? 1 : px_task_peer_slots (of->task);
    slot *second = NULL;
    uint32_t n_spared = 0;
    bool is_awaited = false;
    for (uint32_t i = gpus ? (uint32_t)__builtin_ctzll (gpus) : 0, n = 0; i < RUN_SLOTS_MAX; i++) {
        if (!suits (&slots[i], of))
            continue;
        if (n++ >= n_at_once + n_spared && (second || is_awaited))
            break;
        if (slots[i].is_used)
            continue;
        if (slots[i].n_wanting)
            is_awaited = true;
        else if (!server_has_suspended (i + 1))
            return &slots[i];
        else if (n_at_once > 1 && n_spared < SPARED_MAX && server_is_impatient (i + 1))
            n_spared++;
        else if (!second)
            second = &slots[i];
    }
    return second;
}

static slot *await_wanted (const work *of, slot *wanted)
{
    wanted->n_wanting++;
    while (wanted->is_used && wait_parked (&waiting, &lock, of->task, UINT64_MAX))
        continue;
    wanted->n_wanting--;
    wait_notify (&waiting);
    return wanted->is_used ? NULL : wanted;
}

/* A driver sends its next call as soon as it has an answer, so the call can overtake the verdict. It must not start a
 * further worker for that reason. */
static bool is_overtaking (const work *of)
{
    const slot *next = of->driven.flags & DRIVEN_NEEDS_READY ? find_free (of) : NULL;
    if (!next || server_is_idle ((uint32_t)(next - slots) + 1))
        return false;
    for (const slot *at = slots; at < next; at++) {
        if (at->has_answered && suits (at, of))
            return true;
    }
    return false;
}

void slots_note_answer (const work *of)
{
    pthread_mutex_lock (&lock);
    slots[of->slot - 1].has_answered = true;
    pthread_mutex_unlock (&lock);
}

bool slots_take (work *of)
{
    const uint32_t wanted = work_wanted_slot (of);
    const uint64_t until_ns = pxi_clock_ns () + VERDICT_NS;
    pthread_mutex_lock (&lock);
    while (!wanted && is_overtaking (of) && pxi_clock_ns () < until_ns &&
           wait_on (&waiting, &lock, of->task, until_ns))
        continue;
    slot *taken = wanted ? await_wanted (of, &slots[wanted - 1]) : find_free (of);
    while (!wanted && !taken && wait_parked (&waiting, &lock, of->task, UINT64_MAX))
        taken = find_free (of);
    if (taken && taken->nonce != of->plan->nonce)
        *taken = (slot){of->plan->nonce, of->gpus, of->needs.cpus, taken->n_wanting, false, false};
    if (taken)
        taken->is_used = true;
    pthread_mutex_unlock (&lock);
    of->result.slot = of->slot = taken ? (uint32_t)(taken - slots) + 1 : 0;
    if (!wanted)
        make_room (of->slot);
    return taken != NULL;
}

bool slots_borrow (uint32_t number)
{
    slot *wanted = &slots[number - 1];
    pthread_mutex_lock (&lock);
    const bool is_free = !wanted->is_used && !wanted->n_wanting;
    wanted->is_used |= is_free;
    pthread_mutex_unlock (&lock);
    return is_free;
}

void slots_return (uint32_t number)
{
    pthread_mutex_lock (&lock);
    slots[number - 1].is_used = slots[number - 1].has_answered = false;
    n_releases++;
    wait_notify (&waiting);
    pthread_mutex_unlock (&lock);
}

void slots_release (work *of)
{
    if (of->slot)
        slots_return (of->slot);
}

uint64_t slots_count_releases (void)
{
    return n_releases;
}

void slots_await_release (const work *of, uint64_t n_seen, uint64_t until_ns)
{
    pthread_mutex_lock (&lock);
    if (n_releases == n_seen)
        wait_on (&waiting, &lock, of->task, until_ns);
    pthread_mutex_unlock (&lock);
}
