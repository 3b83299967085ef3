/* Parallel loops (peerexec/loop.h): checks the arguments, finds the peer, and gives C items the form of a px_loop.
 *
 * Unless the program nests loops, one loop at a time has the process's threads, and any other runs in its caller. */
#include <peerexec/loop.h>

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/agent.h"
#include "api/console.h"
#include "api/keep.h"
#include "api/loop_setup.h"
#include "api/main.h"
#include "api/peer.h"
#include "api/plugin.h"
#include "base/affinity.h"
#include "base/cgroup.h"
#include "base/number.h"
#include "base/sized.h"
#include "base/tsan.h"
#include "exec/port.h"
#include "module/scratch.h"
#include "snapshot/nest.h"
#include "snapshot/overlap.h"
#include "snapshot/run.h"
#include "snapshot/sandbox/sandbox.h"
#include "snapshot/slot.h"

static atomic_bool is_running;
static pxi_loops *_Atomic loops;
static pthread_mutex_t setup_lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_bool has_threads; /* pxi_loop_setup_threads () has run */

/* The threads do not exist in a child of fork (). */
static void after_fork (void)
{
    pxi_overlap_after_fork ();
    pthread_mutex_init (&setup_lock, NULL);
    loops = NULL;
    is_running = false;
}

static pxi_loop_hosts hosts_of (px_peer *peer)
{
    static const pxi_job_functions jobs = {px_job_submit, px_job_fd, px_job_wait, px_job_free};
    if (!peer)
        return (pxi_loop_hosts){.nests = pxi_nest_is_enabled ()};
    return (pxi_loop_hosts){.slots = pxi_agent_configuration (peer->agent)->slots,
                            .nests = pxi_nest_is_enabled (),
                            .counts_all = peer->reports,
                            .module = pxi_registry_builtin (pxi_agent_registry (peer->agent)),
                            .peer = peer->sends_no_snapshot ? NULL : peer,
                            .jobs = &jobs,
                            .agent = peer->agent,
                            .is_forced =
                                peer->stays_free || peer->need || peer->want || peer->is_tried,
                            .has_bar = peer->console && peer->console->has_bar};
}

static void warn_of_libraries (const pxi_loop_hosts *hosts)
{
    static atomic_bool has_checked;
    const bool checks = hosts->slots > 1 && !has_checked && !atomic_exchange (&has_checked, true);
    const char *blas = checks ? pxi_library_unlocked_blas () : NULL;
    if (!blas)
        return;
    pxi_log (
        pxi_agent_log (hosts->agent), PX_LOG_WARNING, "loop",
        "%s is a serial OpenBLAS without locks, which gives wrong results if the items of a "
        "parallel "
        "loop call it: use its pthread build with OPENBLAS_NUM_THREADS=1, or pass --px-slots 1",
        blas);
    pxi_log_deliver (pxi_agent_log (hosts->agent), PXI_LOG_DELIVER_NS);
}

/* `loop` is NULL in a task, whose executor handles faults itself. False: out of memory. */
static bool set_up (const px_peer *peer, const px_loop *loop)
{
    static bool handles_fork;
    if (loops && (has_threads || !loop))
        return true;
    pthread_mutex_lock (&setup_lock);
    handles_fork = handles_fork || pthread_atfork (NULL, NULL, after_fork) == 0;
    if (loop && !has_threads) {
        pxi_loop_setup_threads (peer);
        has_threads = true;
    }
    if (handles_fork && !loops)
        loops = pxi_loops_new ();
    pthread_mutex_unlock (&setup_lock);
    return loops != NULL;
}

/* Return how many of `slots` local threads the loop may use. Other hosts run one item at a time in each process. */
static uint32_t threads_for (const px_loop *loop, uint32_t slots)
{
    static atomic_bool has_warned;
    if (!PXI_HAS (loop, why_one_thread) || !loop->why_one_thread)
        return slots;
    const uint32_t n_threads = slots ? slots : (uint32_t)px_loop_slots () - 1;
    if (n_threads > 1 && !has_warned && !atomic_exchange (&has_warned, true))
        fprintf (stderr, "%s: loops use only one thread on this host, because %s\n",
                 program_invocation_name, loop->why_one_thread);
    return 1;
}

/* The author of a task has not agreed to send memory, so its loops use only the slots that its job leaves idle. */
static px_err run_in_task (const px_loop *loop, void **total)
{
    const pxi_task_threads task = pxi_pool_task_threads ();
    const pxi_loop_hosts hosts = {.slots = threads_for (loop, task.cpus ? task.cpus : task.slots),
                                  .nests = true,
                                  .task = task};
    if (task.stack_size > pxi_item_stack_size ()) {
        pthread_mutex_lock (&setup_lock);
        pxi_item_stack_raise (task.stack_size, hosts.slots);
        pthread_mutex_unlock (&setup_lock);
    }
    return set_up (NULL, NULL) ? pxi_loops_run (loops, &hosts, loop, total) : PX_ENOMEM;
}

/* A program cannot go on without the results of a loop, and need not check for this error. */
static px_err run_with_peer (const px_loop *loop, void **total)
{
    static atomic_bool has_warned;
    static atomic_int n_loads;
    px_peer *peer = px_default_peer ();
    if (!set_up (peer, loop))
        return PX_ENOMEM;
    pxi_loop_hosts hosts = hosts_of (peer);
    hosts.slots = threads_for (loop, hosts.slots);
    if (hosts.peer && pxi_plugin_is_loading (&n_loads)) {
        hosts.peer = NULL;
        if (pxi_agent_has_others (hosts.agent) != PXI_OTHERS_NONE &&
            !atomic_exchange (&has_warned, true))
            fprintf (stderr,
                     "%s: loops run on this host only while dlopen () runs the constructors of a "
                     "library: call them afterwards\n",
                     program_invocation_name);
    }
    warn_of_libraries (&hosts);
    if (peer)
        peer->n_unfinished++; /* before an item can call exit () */
    const px_err err = pxi_loops_run (loops, &hosts, loop, total);
    if (!peer)
        return err;
    peer->n_unfinished--;
    if (hosts.has_bar)
        pxi_console_erase (peer->console);
    if (err == PX_ENOBODY)
        pxi_start_exit (EXIT_NOBODY);
    return err;
}

void pxi_loop_report (pxi_log_sink *log)
{
    if (loops)
        pxi_loops_report (loops, log);
}

static bool is_valid (const px_loop *loop, void **total)
{
    if (!loop || !PXI_HAS (loop, unpack) || !loop->name || !*loop->name || !loop->run ||
        !loop->pack != !loop->unpack ||
        (loop->make_total && !(loop->combine && loop->free_total && loop->pack && total)))
        return false;
    for (const px_memory *at = loop->memory; at && at->kind != PX_MEMORY_END; at++) {
        if (at->kind < 0 || at->kind > PX_MEMORY_OWNERS || at->size > PTRDIFF_MAX ||
            (at->kind == PX_MEMORY_ANYWHERE &&
             (uint64_t)at->last > PTRDIFF_MAX / pxi_max (at->size, 1)) ||
            (at->kind == PX_MEMORY_OWNERS &&
             !(PXI_HAS (loop, destroy) && loop->survey && loop->destroy && loop->pack)) ||
            (!at->address && at->size && at->first < at->last && loop->begin < loop->end))
            return false;
    }
    return true;
}

px_err px_loop_run (const px_loop *loop, void **total)
{
    PXI_KEEP_ERRNO;
    if (!is_valid (loop, total))
        return PX_EINVAL;
    if (total)
        *total = NULL;
    if (loop->begin >= loop->end)
        return PX_OK;
    if (pxi_slot_is_in_sandbox ())
        return pxi_sandbox_run_loop (loop, total);
    if (pxi_slot_is_in_item () || (px_call_stack_inline () && !pxi_nest_is_enabled ()))
        return pxi_loops_run_inside (loop, total);
    pxi_loop_setup_process ();
    if (pxi_nest_is_enabled ())
        return px_call_stack_inline () ? run_in_task (loop, total) : run_with_peer (loop, total);
    if (is_running || atomic_exchange (&is_running, true))
        return pxi_loops_run_inside (loop, total);
    pxi_tsan_acquire (&is_running);
    const px_err err = run_with_peer (loop, total);
    pxi_tsan_release (&is_running);
    is_running = false;
    return err;
}

/* Return the number of threads that loops would get now. */
static uint32_t count_threads (void)
{
    PXI_KEEP_ERRNO;
    const px_peer *peer = px_default_peer ();
    if (peer)
        return pxi_agent_configuration (peer->agent)->slots;
    const pxi_affinity before = pxi_affinity_widen ();
    const uint32_t n = pxi_processors ();
    pxi_affinity_restore (&before);
    return n;
}

int px_loop_slots (void)
{
    return (int)pxi_slots_count (count_threads);
}

int px_loop_slot (void)
{
    return (int)pxi_slot_number (count_threads);
}

px_err px_snapshot_exclude (const void *address, size_t size)
{
    PXI_KEEP_ERRNO;
    const size_t before = (uintptr_t)address % (size_t)sysconf (_SC_PAGESIZE);
    if (!size || (size <= PTRDIFF_MAX &&
                  madvise ((char *)address - before, before + size, MADV_DONTDUMP) == 0))
        return PX_OK;
    return size <= PTRDIFF_MAX && errno == EAGAIN ? PX_ENOMEM : PX_EINVAL;
}

px_err px_scratch_library (const char *name)
{
    PXI_KEEP_ERRNO;
    return pxi_library_declare (name);
}

/* ---- items in C ------------------------------------------------------------------------------- */

typedef struct items {
    px_item_fn *item;
    px_accumulate_fn *accumulate;
    px_combine_fn *combine;
    void *context;
    const void *identity;
    size_t total_size;
} items;

/* A total is followed by these bytes, which reveal an item that takes it for a longer array. Sums change them. */
enum { GUARD_SIZE = 64, GUARD_BYTE = 1 };

static bool is_intact (const void *total, size_t size)
{
    const uint8_t *guard = (const uint8_t *)total + size;
    return guard[0] == GUARD_BYTE && !memcmp (guard, guard + 1, GUARD_SIZE - 1);
}

static int run_items (void *context, int64_t begin, int64_t end, void *total)
{
    const items of = *(const items *)context;
    for (int64_t i = begin; !total && i < end; i++)
        of.item ((size_t)i, of.context);
    for (int64_t i = begin; total && i < end; i++)
        of.accumulate ((size_t)i, of.context, total);
    return total && !is_intact (total, of.total_size);
}

/* A total has cache lines of its own, and any alignment that a vector type needs. The address of its block precedes it.
 * glibc's aligned_alloc () cannot reuse a freed block of the same size, so the heap would grow by many totals. */
static void *make_total (void *context)
{
    enum { LINE = 64 };
    const items *of = context;
    char *block = malloc (LINE + (of->total_size + GUARD_SIZE + LINE - 1) / LINE * LINE);
    if (!block)
        return NULL;
    void *total = block + LINE - (uintptr_t)block % LINE;
    ((void **)total)[-1] = block;
    memset ((char *)total + of->total_size, GUARD_BYTE, GUARD_SIZE);
    return of->identity ? memcpy (total, of->identity, of->total_size)
                        : memset (total, 0, of->total_size);
}

static int combine_totals (void *context, void *total, void *part)
{
    ((const items *)context)->combine (total, part);
    return 0;
}

static void free_total (void *context, void *total)
{
    free (((void **)total)[-1]);
}

static int pack_total (void *context, int64_t begin, int64_t end, void *total, px_packing *to)
{
    const size_t size = ((const items *)context)->total_size;
    memcpy (to->reserve (to, 0, size), total, size);
    return 0;
}

static int unpack_total (void *context, int64_t begin, int64_t end, void *total, const void *bytes,
                         size_t size)
{
    if (size != ((const items *)context)->total_size)
        return 1;
    memcpy (total, bytes, size);
    return 0;
}

static px_loop loop_of (const char *name, size_t begin, size_t end, items *of,
                        const px_memory *memory)
{
    return (px_loop){.size = sizeof (px_loop),
                     .name = name,
                     .code = of->item ? (void (*) (void))of->item : (void (*) (void))of->accumulate,
                     .begin = (int64_t)begin,
                     .end = (int64_t)end,
                     .memory = memory,
                     .context = of,
                     .run = run_items};
}

px_err px_loop_for (const char *name, size_t begin, size_t end, px_item_fn *item, void *context,
                    const px_memory *memory)
{
    items of = {.item = item, .context = context};
    const px_loop loop = loop_of (name, begin, end, &of, memory);
    return item && begin <= INT64_MAX && end <= INT64_MAX ? px_loop_run (&loop, NULL) : PX_EINVAL;
}

px_err px_loop_reduce (const char *name, size_t begin, size_t end, px_accumulate_fn *accumulate,
                       px_combine_fn *combine, void *total, size_t total_size, const void *identity,
                       void *context, const px_memory *memory)
{
    items of = {NULL, accumulate, combine, context, identity, total_size};
    px_loop loop = loop_of (name, begin, end, &of, memory);
    void *all = NULL;
    if (!accumulate || !combine || !total || !total_size || total_size > PTRDIFF_MAX ||
        begin > INT64_MAX || end > INT64_MAX)
        return PX_EINVAL;
    loop.make_total = make_total;
    loop.combine = combine_totals;
    loop.free_total = free_total;
    loop.pack = pack_total;
    loop.unpack = unpack_total;
    loop.total_size = total_size;
    const px_err err = px_loop_run (&loop, &all);
    if (all) {
        combine (total, all);
        free_total (&of, all);
    }
    if (err != PX_EFAILED)
        return err;
    /* No result is right without this total, so the message does not depend on a log. */
    fprintf (stderr,
             "%s: the loop '%s' writes beyond its total of %zu bytes: pass an array itself, not a "
             "pointer to its first element, or call px_loop_reduce () with the size of the total\n",
             program_invocation_short_name, name, total_size);
    return PX_EINVAL;
}
