/* No event announces that a program has grown, so one thread samples the running programs. It looks less often the
 * longer a program keeps its size, and ends when there are none. Programs that end within FIRST_NS cost no sample. */
#include "commands/worker/gate.h"

#include <unistd.h>

#include "base/cgroup.h"
#include "base/number.h"
#include "base/thread.h"
#include "commands/worker/attempt.h"
#include "commands/worker/limits.h"
#include "commands/worker/sampling.h"
#include "commands/worker/setup.h"
#include "commands/worker/wait.h"

#define FIRST_NS (10 * PXI_MS)     /* between two samples, at least, while tasks wait; */
#define USUAL_NS (25 * PXI_MS)     /* otherwise; */
#define SMALL_NS (100 * PXI_MS)    /* or for a program that is expected to stay small */
#define AWAITED_NS (250 * PXI_MS)  /* at most, while tasks wait; */
#define LONGEST_NS (2000 * PXI_MS) /* and otherwise */
#define LINGER_NS (200 * PXI_MS)   /* for the thread to wait for further programs */
#define FRESH_NS (5 * PXI_MS)      /* for which a look at the host's memory is used */
#define PATIENCE_MS 1000           /* of a task that has no estimate */

enum {
    COST_FACTOR = 20, /* a program is sampled for at most this part of the time */
    LARGE_MIB = 32,   /* the kernel is not suspected of killing a smaller program */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows, and work.gate */
static pthread_cond_t changed;
static pacing host = {.running = {&host.running, &host.running}};
static pxi_list queue = {&queue, &queue};          /* work, in the order of arrival */
static pxi_list sleepers = {&sleepers, &sleepers}; /* the same, for wait_on () */
static uint64_t wake_ns;                           /* of the thread; 0 = there is none */
static uint64_t n_watches;
static uint32_t n_sending; /* tasks that only have outputs left to send */
static uint64_t looked_ns, kernel_free_mib, own_mib;

/* The persistent workers, by slot. */
static struct {
    uint64_t idle_mib; /* 0 while it works for a task */
    uint64_t peak_mib; /* as in `sampled` */
} workers[RUN_SLOTS_MAX];
static uint32_t n_workers;

#define EACH_RUNNING(at) PXI_LIST_EACH_OF (work, at, gate.task.in_running, &host.running)

/* Only the first task in the queue can start, and it wakes the next one when it leaves. */
static void wake_first (void)
{
    const work *first = PXI_LIST_FIRST (work, gate.in_queue, &queue);
    if (first)
        px_task_wake (first->task);
}

/* ---- the sampling thread ---------------------------------------------------------------------- */

static uint64_t find_due_ns (const gated *of)
{
    const pacing_task *task = &of->task;
    const bool is_awaited = !pxi_list_is_empty (&queue);
    const bool is_dormant = task->is_asleep && task->used_mib <= PACING_TINY_MIB;
    const uint64_t quiet_ns = task->seen_ns - task->grown_ns;
    const uint64_t pause_ns = !is_dormant ? quiet_ns / 4 : is_awaited ? quiet_ns : 4 * quiet_ns;
    const uint64_t least_ns = of->is_small && task->used_mib <= PACING_SMALL_MIB ? SMALL_NS
                              : is_awaited                                       ? FIRST_NS
                                                                                 : USUAL_NS;
    return task->seen_ns + pxi_max (pxi_min (pause_ns, is_awaited ? AWAITED_NS : LONGEST_NS),
                                    pxi_max (least_ns, COST_FACTOR * of->cost_ns));
}

static void take_sample (gated *of, const sampled *found, uint64_t now_ns)
{
    of->runnable_ns += found->n_runnable * (now_ns - of->task.seen_ns);
    of->sampled_ns += now_ns - of->task.seen_ns;
    of->peak_mib = pxi_max (of->peak_mib, found->used_mib);
    of->files_mib = pxi_max (of->files_mib, found->files_mib);
    pacing_observe (&of->task, found->used_mib, !found->n_runnable, now_ns);
}

/* The lock is released meanwhile, so the task may end. */
static void sample (const gated *of)
{
    const pid_t pid = of->pid;
    const uint64_t watch = of->watch, began_ns = pxi_clock_ns ();
    const bool has_mark = of->n_kills != 0;
    pthread_mutex_unlock (&lock);
    const sampled found = sampling_read_tree (pid);
    const uint64_t n_kills =
        !has_mark && found.used_mib >= LARGE_MIB ? sampling_count_kills () + 1 : 0;
    pthread_mutex_lock (&lock);
    work *same = PXI_LIST_FIND (work, at, gate.task.in_running, &host.running,
                                at->gate.pid && at->gate.watch == watch);
    if (!same)
        return;
    const uint64_t now_ns = pxi_clock_ns ();
    /* On a busy host, one slow sample says little about the next. */
    same->gate.cost_ns = pxi_min (now_ns - began_ns, 2 * same->gate.cost_ns + PXI_MS / 4);
    same->gate.n_kills = has_mark ? same->gate.n_kills : n_kills;
    take_sample (&same->gate, &found, now_ns);
    wake_first ();
}

static void *sample_all (void *unused)
{
    pthread_mutex_lock (&lock);
    for (uint64_t n_seen = 0, idle_ns = 0;;) {
        const uint64_t now_ns = pxi_clock_ns ();
        const gated *next = NULL;
        uint64_t due_ns = PX_FOREVER;
        EACH_RUNNING (at) {
            if (at->gate.pid && find_due_ns (&at->gate) < due_ns)
                due_ns = find_due_ns (next = &at->gate);
        }
        if (next && due_ns <= now_ns) {
            sample (next);
            continue;
        }
        /* While short programs come and go, the thread wakes by itself, so that they need not wake it. */
        const bool is_busy = n_watches != n_seen;
        const uint64_t tick_ns = next && next->is_small ? SMALL_NS : USUAL_NS;
        idle_ns = next || is_busy ? now_ns : idle_ns;
        n_seen = n_watches;
        if (now_ns - idle_ns >= LINGER_NS)
            break;
        wake_ns = pxi_min (due_ns, is_busy ? now_ns + tick_ns
                                   : next  ? due_ns
                                           : idle_ns + LINGER_NS);
        pxi_wait (&lock, &changed, wake_ns);
    }
    wake_ns = 0;
    pthread_cond_destroy (&changed);
    pthread_mutex_unlock (&lock);
    return NULL;
}

/* Have the thread run by this time. If it cannot start, running tasks keep their first estimates. */
static void wake_by (uint64_t due_ns)
{
    if (wake_ns > due_ns) {
        wake_ns = due_ns;
        pthread_cond_signal (&changed);
    } else if (!wake_ns) {
        pxi_wait_init_condition (&changed);
        wake_ns = pxi_background_start (NULL, sample_all, NULL) == 0 ? due_ns : 0;
        if (!wake_ns)
            pthread_cond_destroy (&changed);
    }
}

/* ---- starts ----------------------------------------------------------------------------------- */

static uint64_t find_free_mib (uint64_t now_ns)
{
    const uint64_t limit_mib = sampling_limit_mib ();
    if (!looked_ns || now_ns - looked_ns >= FRESH_NS) {
        kernel_free_mib = pxi_memory_left () >> 20;
        own_mib = limit_mib ? sampling_read_process (getpid ()).used_mib : 0;
        looked_ns = now_ns;
    }
    uint64_t used_mib = own_mib + pacing_used_mib (&host);
    for (uint32_t i = 0; i < n_workers; i++)
        used_mib += workers[i].idle_mib;
    return limit_mib ? pxi_min (kernel_free_mib, pxi_above (limit_mib, used_mib)) : kernel_free_mib;
}

/* Return the size of the idle persistent worker that the task will probably get. */
static uint64_t find_worker_mib (const work *of)
{
    uint32_t i = 0;
    if (work_wanted_slot (of))
        return workers[work_wanted_slot (of) - 1].idle_mib;
    while (i < n_workers && !workers[i].idle_mib)
        i++;
    return i < n_workers ? workers[i].idle_mib : 0;
}

/* Explicit options win. A task for a particular worker continues or releases what that worker keeps. */
static bool is_paced (const work *of)
{
    const command_plan *plan = of->plan;
    return !of->needs.memory && (!work_wanted_slot (of) || (of->driven.flags & DRIVEN_PREPARES)) &&
           !(of->driven.flags & (DRIVEN_DROPS | DRIVEN_RELEASES | DRIVEN_EXITS)) &&
           !(of->setup->is_own ? plan->fixes_local_slots : plan->fixes_remote_slots);
}

static bool may_start (work *of)
{
    pacing_task *task = &of->gate.task;
    const uint64_t now_ns = pxi_clock_ns ();
    task->used_mib = find_worker_mib (of);
    /* A call that its driver has cancelled is ended right after its start. */
    if (pacing_is_small (task) || work_is_killed (of, of->request->number))
        return true;
    /* A task that was killed beside outputs would be killed again. */
    if (queue.next != &of->gate.in_queue ||
        (n_sending && (task->expected.flags & ESTIMATE_WAS_KILLED)))
        return false;
    return pxi_list_is_empty (&host.running) ||
           pacing_admits (&host, task, find_free_mib (now_ns), now_ns);
}

/* If a speculative attempt were given back, that result would end the first attempt. */
static bool may_give_back (work *of)
{
    pthread_mutex_unlock (&lock);
    const bool has_twin = attempt_has_twin (of);
    pthread_mutex_lock (&lock);
    return !has_twin;
}

/* The first task in the queue speaks for all. The lock is released meanwhile. */
static void tell_waiting (work *of)
{
    uint32_t n = 0;
    if (queue.next != &of->gate.in_queue)
        return;
    PXI_LIST_EACH_OF (const work, at, gate.in_queue, &queue)
        n++;
    pthread_mutex_unlock (&lock);
    attempt_tell_waiting (of, PX_IDLE_LEARNED, n);
    pthread_mutex_lock (&lock);
}

/* The task keeps its slot, so that the host does not attract further tasks. Other programs free memory without an
 * event, so the first task in the queue looks again by itself. */
static bool wait_for_memory (work *of)
{
    const uint64_t patience_ns = of->gate.task.expected.patience_ms * PXI_MS;
    uint64_t until_ns = patience_ns ? pxi_clock_ns () + patience_ns : PX_FOREVER;
    bool starts;
    pxi_list_add_last (&queue, &of->gate.in_queue);
    for (bool is_new = true; !(starts = may_start (of)) && !work_orders (of).stop; is_new = false) {
        const uint64_t now_ns = pxi_clock_ns ();
        if (is_new && wake_ns)
            wake_by (now_ns);
        if (now_ns >= until_ns) {
            if (may_give_back (of))
                break;
            until_ns = now_ns + patience_ns;
        } else if (!wait_on (&sleepers, &lock, of->task, pxi_min (until_ns, now_ns + AWAITED_NS))) {
            break;
        }
        tell_waiting (of);
    }
    pxi_list_remove (&of->gate.in_queue);
    wake_first ();
    return starts;
}

bool gate_enter (work *of)
{
    gated *own = &of->gate;
    estimate expected = {.patience_ms = PATIENCE_MS};
    if (!of->plan->learns)
        return true;
    work_read_estimate (of->notes, (size_t)(of->notes_end - of->notes), &expected);
    expected.flags |= of->plan->once ? ESTIMATE_IS_ONCE : 0;
    /* For a task that would not run again after a kill, an unconfirmed value is only a lower bound. */
    if ((expected.flags & ESTIMATE_IS_UNCONFIRMED) && (of->plan->once || of->setup->is_own))
        expected.flags &= ~(uint32_t)(ESTIMATE_IS_KNOWN | ESTIMATE_IS_SPECIFIC);
    own->is_paced = is_paced (of);
    pthread_mutex_lock (&lock);
    pacing_prepare (&host, &own->task, of->plan->nonce + expected.kind, &expected,
                    find_worker_mib (of), pxi_clock_ns ());
    own->is_running = !own->is_paced || wait_for_memory (of);
    own->is_small = pacing_is_small (&own->task) && !own->task.used_mib;
    if (own->is_running)
        pacing_start (&host, &own->task, pxi_clock_ns ());
    own->task.has_shared |= n_sending > 0;
    pthread_mutex_unlock (&lock);
    return own->is_running;
}

void gate_leave (work *of)
{
    gated *own = &of->gate;
    if (!own->is_running)
        return;
    pthread_mutex_lock (&lock);
    pacing_end (&own->task, own->task.peak_mib, own->has_finished);
    own->is_running = false;
    own->is_sending = !of->plan->server;
    n_sending += own->is_sending;
    looked_ns = own->task.used_mib > PACING_SMALL_MIB ? 0 : looked_ns;
    wake_first ();
    pthread_mutex_unlock (&lock);
}

void gate_end (work *of)
{
    gate_leave (of);
    if (!of->gate.is_sending)
        return;
    pthread_mutex_lock (&lock);
    n_sending--;
    wake_first ();
    pthread_mutex_unlock (&lock);
}

/* ---- measurements ----------------------------------------------------------------------------- */

void gate_watch (work *of, pid_t pid)
{
    gated *own = &of->gate;
    if (!own->is_running)
        return;
    pthread_mutex_lock (&lock);
    own->pid = pid;
    own->watch = ++n_watches;
    own->peak_mib = own->runnable_ns = own->sampled_ns = 0;
    own->watched_ns = own->task.seen_ns = own->task.grown_ns = pxi_clock_ns ();
    if (of->plan->server) {
        own->task.used_mib = own->task.mark_mib = workers[of->slot - 1].idle_mib;
        workers[of->slot - 1].idle_mib = 0;
    }
    wake_by (find_due_ns (own));
    pthread_mutex_unlock (&lock);
}

/* A peak between two samples shows in the kernel's own one, if that has risen. Return it, or 0. */
static uint64_t leave_worker (work *of)
{
    gated *own = &of->gate;
    const uint32_t i = of->slot - 1;
    uint64_t peak_mib = 0;
    workers[i].idle_mib = own->task.used_mib;
    n_workers = pxi_max (n_workers, i + 1);
    if (pxi_clock_ns () - own->watched_ns >= FIRST_NS) {
        const sampled found = sampling_read_process (own->pid);
        peak_mib =
            found.peak_mib > workers[i].peak_mib ? pxi_above (found.peak_mib, found.files_mib) : 0;
        workers[i].peak_mib = found.peak_mib;
        workers[i].idle_mib = found.used_mib;
    }
    own->task.used_mib = 0;
    return pxi_max (peak_mib, workers[i].idle_mib);
}

void gate_unwatch (work *of, const pxi_child_death *death, command_result *result)
{
    gated *own = &of->gate;
    if (!own->pid)
        return;
    pthread_mutex_lock (&lock);
    const uint64_t run_ns = pxi_max (pxi_clock_ns () - own->watched_ns, 1);
    const uint64_t last_mib =
        death ? pxi_above (command_peak_bytes (result) >> 20, own->files_mib) : leave_worker (of);
    const uint64_t peak_mib = pxi_max (own->peak_mib, last_mib);
    /* On a crowded host, CPU time understates the threads that a program keeps busy. */
    const uint64_t tenths = pxi_max (own->sampled_ns ? 11 * own->runnable_ns / own->sampled_ns : 0,
                                     death && run_ns >= SMALL_NS ? 11 * death->cpu_ns / run_ns : 0);
    own->task.peak_mib = pxi_max (own->task.peak_mib, peak_mib);
    own->has_finished = !result->was_ended && !(death && (death->signal || death->code > 128));
    own->task.has_failed = death && death->code;
    own->pid = 0;
    pthread_mutex_unlock (&lock);
    if (of->plan->is_detached)
        return;
    result->used_memory = command_pack_mib (peak_mib);
    result->used_cpus = (uint8_t)pxi_min (tenths / 10, UINT8_MAX);
}

void gate_forget_worker (uint32_t slot)
{
    pthread_mutex_lock (&lock);
    workers[slot - 1].idle_mib = workers[slot - 1].peak_mib = 0;
    pthread_mutex_unlock (&lock);
}

bool gate_has_seen_kill (const work *of)
{
    return of->gate.n_kills && sampling_count_kills () >= of->gate.n_kills;
}

bool gate_has_shared (const work *of)
{
    pthread_mutex_lock (&lock);
    const bool has_shared = of->gate.task.has_shared;
    pthread_mutex_unlock (&lock);
    return has_shared;
}
