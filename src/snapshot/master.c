/* The life of the job, and of its rounds. The pool exists only while the root runs, so it is called with the master's
 * lock, under which the root ends. */
#include "snapshot/master.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include <peerexec/wait.h>

#include "agent/spec.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/print.h"
#include "exec/away.h"
#include "snapshot/job.h"

enum { BAR_MS = 200 };

/* ---- the job ---------------------------------------------------------------------------------- */

/* Return the job's outcome if it has ended, else PX_OK. This also draws the progress bar. */
static px_err await_job (pxi_master *master, uint64_t deadline_ns)
{
    px_outcome outcome = {.code = PX_ECANCELLED};
    pthread_mutex_lock (&master->waiting);
    const bool has_ended =
        !master->job || master->jobs->wait (master->job, deadline_ns, &outcome) == PX_OK;
    pthread_mutex_unlock (&master->waiting);
    return !has_ended ? PX_OK : outcome.code == PX_OK ? PX_ECANCELLED : outcome.code;
}

/* This is also an exit handler, which runs before that of the peer's tuning has reported on the jobs. */
static void end_job (void *argument)
{
    pxi_master *master = argument;
    if (master->process != getpid () || master->n_rounds)
        return;
    pthread_mutex_lock (&master->lock);
    master->is_closing = true;
    px_task_wake (master->root);
    pthread_mutex_unlock (&master->lock);
    await_job (master, PX_FOREVER);
    pthread_mutex_lock (&master->waiting);
    master->jobs->free (&master->job);
    pthread_mutex_unlock (&master->waiting);
}

static bool has_idle_slot (void *context)
{
    pxi_master *master = context;
    pthread_mutex_lock (&master->lock);
    pxi_pool *pool = master->root ? master->root->fiber->pool : NULL;
    const bool is_idle =
        pool && !pool->elsewhere && pxi_pool_idle_slots (pool) > pxi_overlap_n_threads ();
    pthread_mutex_unlock (&master->lock);
    return is_idle;
}

static int compare_nothing (const void *a, const void *b)
{
    return 0;
}

/* Before glibc 2.37, the first qsort () of at least 1 KiB makes a system call, which would stop a remote item. */
static void initialize_qsort (void)
{
    uint64_t elements[128] = {0};
    qsort (elements, sizeof elements / sizeof *elements, sizeof *elements, compare_nothing);
}

static bool prepare (pxi_master *master, const pxi_call *call)
{
    pxi_module *module = call->hosts.module;
    pxi_standard_fill ();
    initialize_qsort ();
    pxi_digest_file ("/proc/self/exe", &module->digest);
    module->file.fd = pxi_descriptor_memory ("peerexec-loop");
    return module->file.fd >= 0 && __cxa_atexit (end_job, master, master) == 0 &&
           pxi_file_write (module->file.fd, pxi_worker_module, pxi_worker_module_size) &&
           (master->started_fd = eventfd (0, EFD_CLOEXEC)) >= 0 &&
           (master->capture = pxi_capture_new ()) &&
           (master->answerer = pxi_answerer_new (
                master->capture,
                call->outermost->hosts.is_forced ? 0 : pxi_team_processors (call->loops->team),
                has_idle_slot, master));
}

/* Submit the job, and wait until its root has started or it has ended. */
static px_err submit (pxi_master *master, const pxi_call *call, char *why)
{
    const px_point_number rest = {PXI_SPEC_REST, PXI_SPEC_REST_ALWAYS};
    px_job_options options = PX_JOB_OPTIONS_INIT;
    char task[PX_TASK_NAME_SIZE];
    PXI_ASSERT (master->jobs);
    if (!prepare (master, call))
        return pxi_fail (PX_ESYSTEM, why,
                         "cannot prepare to take snapshots of the program's memory: %s",
                         strerror (errno));
    struct pollfd events[] = {{master->started_fd, POLLIN, 0}, {-1, POLLIN, 0}};
    options.numbers = &rest;
    options.n_numbers = 1;
    options.question_context = master->answerer;
    options.why = why;
    pxi_format (task, sizeof task, "%s.loops", call->hosts.module->name);
    pxi_levels_show (master->agent, call->loops->sites.levels);
    const px_err err =
        master->jobs->submit (call->hosts.peer, task, NULL, 0, &options, &master->job);
    if (err != PX_OK)
        return err;
    master->jobs->fd (master->job, &events[1].fd);
    while (!events[0].revents && await_job (master, 0) == PX_OK)
        poll (events, 2, BAR_MS);
    return PX_OK;
}

/* Set round->master, and count the round. A master without a job remains, so that a failure is not repeated. */
static px_err join_master (pxi_round *round)
{
    pxi_module *module = round->call->hosts.module;
    pxi_master *master = round->master = module->master;
    if (master) {
        master->n_rounds++;
        return PX_OK;
    }
    if (!(master = round->master = malloc (sizeof *master)))
        return pxi_fail (PX_ENOMEM, round->why, "%s", px_err_text (PX_ENOMEM));
    *master = (pxi_master){.process = getpid (),
                           .agent = round->call->hosts.agent,
                           .jobs = round->call->hosts.jobs,
                           .started_fd = -1,
                           .n_rounds = 1};
    pthread_mutex_init (&master->lock, NULL);
    pthread_mutex_init (&master->waiting, NULL);
    PXI_LISTS_INIT (&master->rounds, &master->repeats);
    __atomic_store_n (&module->master, master, __ATOMIC_RELEASE);
    const px_err err = submit (master, round->call, round->why);
    round->began_ns = pxi_clock_ns ();
    return err;
}

void pxi_master_end (pxi_master *master)
{
    if (!master)
        return;
    __cxa_finalize (master);
    if (master->answerer)
        pxi_answerer_end (master->answerer);
}

void pxi_master_free (pxi_master **master_p)
{
    pxi_master *master = *master_p;
    *master_p = NULL;
    if (!master)
        return;
    pxi_answerer_free (&master->answerer);
    pxi_capture_free (&master->capture);
    pxi_descriptor_close (master->started_fd);
    pthread_mutex_destroy (&master->lock);
    pthread_mutex_destroy (&master->waiting);
    free (master);
}

/* ---- rounds ----------------------------------------------------------------------------------- */

static pxi_round_end fail (pxi_round *round, const char *why)
{
    pxi_format (round->why, sizeof round->why, "%s", why);
    return PXI_ROUND_FAILED;
}

static pxi_round_end explain_end_of_job (pxi_round *round)
{
    const px_err err = await_job (round->master, PX_FOREVER);
    pxi_format (round->why, sizeof round->why,
                "its items can no longer be sent to other hosts, because the program's job has "
                "ended (%s): restart the program to use those hosts again",
                px_err_text (err));
    return err == PX_ENOBODY ? PXI_ROUND_NOBODY : PXI_ROUND_FAILED;
}

/* With the lock. */
static void occupy (const pxi_master *master)
{
    if (master->root)
        pxi_proxy_occupy (master->root, master->n_rounds ? pxi_overlap_n_threads () : 0);
}

/* With the lock. If this host is not to run items, an outer item is here only because it cannot run elsewhere. */
static pxi_round_end open_branch (pxi_master *master, pxi_round *round)
{
    const pxi_call *call = round->call;
    char name[PX_POINT_SIZE_MAX + 1];
    bool rises;
    if (!master->root)
        return PXI_ROUND_NOBODY;
    const pxi_pool *pool = master->root->fiber->pool;
    const int32_t number = pxi_away_number (pool, call->site->point, &rises);
    pxi_format (name, sizeof name, "%s.grain", call->site->point);
    round->grain = pxi_away_tunable (master->root, name, round->grain);
    round->may_run_here = !pool->elsewhere || !number || call->outer;
    round->width_max = rises ? SIZE_MAX : (size_t)number + (round->may_run_here ? call->slots : 0);
    round->answerer = master->answerer;
    if (!pxi_round_cut (round))
        return fail (round, px_err_text (PX_ENOMEM));
    occupy (master);
    pxi_list_init (&round->in_master);
    if (pxi_proxy_open (master->root, &round->proxy))
        pxi_list_add_last (&master->rounds, &round->in_master);
    else
        pxi_round_stop (round, PXI_ROUND_FAILED, "this host",
                        (pxi_stop){.kind = PXI_STOP_FAILURE, .path = "out of memory"});
    return PXI_ROUND_DONE;
}

static pxi_round_end open_round (pxi_master *master, pxi_round *round)
{
    pxi_loop *loop = round->call->loop;
    if (await_job (master, 0) != PX_OK)
        return PXI_ROUND_NOBODY;
    pthread_mutex_lock (&master->lock);
    px_task_wake (master->lingering ? master->root : NULL);
    pthread_mutex_unlock (&master->lock);
    if ((round->overlap = pxi_overlap_of (&loop->def)) == PXI_OVERLAP_OBJECTS)
        return fail (round, pxi_overlap_explain_objects (&loop->def));
    const pxi_traps *traps =
        pxi_traps_find (&round->call->loops->traps, round->call->outermost->loop->def.code);
    if (!traps)
        return fail (round, px_err_text (PX_ENOMEM));
    round->may_wait = traps->may_wait;
    if (!pxi_slot_reserve (loop))
        return PXI_ROUND_DECLINED;
    round->snapshot = pxi_capture_take (master->capture, loop, traps, round->why);
    pxi_slot_release (loop);
    if (!round->snapshot)
        return round->why[0] ? PXI_ROUND_FAILED : PXI_ROUND_DECLINED;
    round->fork_ns = round->snapshot->fork_ns;
    round->snapshot->n_workers = (uint32_t)round->homes.n - 1;
    round->work_ns = round->unit_ns * (double)pxi_loop_left (loop);
    round->may_yield = round->snapshot->n_workers >= PXI_CROWD_MIN && !round->call->nests &&
                       round->call->slots >= pxi_team_processors (round->call->loops->team);
    pxi_answerer_open (master->answerer,
                       pxi_payoff_advance_ns (round->work_ns,
                                              pxi_payoff_snapshot_ns (0, (double)round->fork_ns),
                                              (double)round->call->site->remote_ns),
                       master->n_rounds == 1);
    pthread_mutex_lock (&master->lock);
    const pxi_round_end end = open_branch (master, round);
    pthread_mutex_unlock (&master->lock);
    return end;
}

bool pxi_master_open (pxi_round *round)
{
    pthread_mutex_lock (&round->call->loops->starting);
    const px_err err = join_master (round);
    pthread_mutex_unlock (&round->call->loops->starting);
    const pxi_round_end end = err == PX_OK ? open_round (round->master, round) : PXI_ROUND_FAILED;
    if (end == PXI_ROUND_DONE)
        return true;
    round->end = end == PXI_ROUND_NOBODY ? explain_end_of_job (round) : end;
    pxi_snapshot_drop (round->snapshot);
    if (round->master)
        round->master->n_rounds--;
    return false;
}

void pxi_master_close (pxi_round *round)
{
    pthread_mutex_lock (&round->master->lock);
    pxi_master_close_locked (round);
    pthread_mutex_unlock (&round->master->lock);
}

/* Workers read ahead from the last snapshot until the next loop, whose chunks continue that. */
void pxi_master_finish (pxi_round *round)
{
    pxi_master *master = round->master;
    bool is_wanted = false;
    pxi_round_finish (round);
    if (round->end == PXI_ROUND_NOBODY)
        round->end = explain_end_of_job (round);
    round->is_filling = round->new_bytes >= PXI_SEGMENT * pxi_max (round->homes.n - 1, 1);
    for (size_t i = 0; i < PXI_READERS_MAX; i++) {
        struct pxi_reader *reader = &round->snapshot->readers[i];
        round->has_stalled |= reader->is_stalled;
        round->is_filling |= reader->is_stalled && !pxi_homes_n_done (&round->homes, reader->peer);
        if (pxi_homes_has_kept_up (&round->homes, reader->peer))
            reader->is_stalled = false; /* it would read ahead in another host's range */
        is_wanted |= reader->wants_more;
    }
    is_wanted |= round->has_stalled && round->is_filling;
    pthread_mutex_lock (&master->lock);
    if (is_wanted && round->end == PXI_ROUND_DONE && master->root && !master->lingering &&
        !master->root->fiber->pool->elsewhere) {
        master->lingering = round->snapshot;
        round->snapshot->is_spare = true;
        px_task_wake (master->root);
    } else {
        pxi_snapshot_drop (round->snapshot);
    }
    master->n_rounds--;
    occupy (master);
    pthread_mutex_unlock (&master->lock);
    if (pxi_team_processors (round->call->loops->team) == 1)
        pxi_capture_await_exits (master->capture);
}

/* NULL = no loop has left yet. */
static pxi_master *master_of (const pxi_module *module)
{
    return module ? __atomic_load_n (&module->master, __ATOMIC_ACQUIRE) : NULL;
}

/* With the lock. */
static bool is_behind_another (pxi_master *master, const pxi_round *round)
{
    PXI_LIST_EACH_OF (pxi_round, other, in_master, &master->rounds) {
        if (other != round && pxi_balance_is_behind (&round->prospect, &other->prospect))
            return true;
    }
    return false;
}

/* Once a worker has returned a result, its chunks may well compute with the pages that it has kept. */
pxi_survey pxi_master_survey (const pxi_call *outermost, uint64_t passed_ns)
{
    pxi_master *master = master_of (outermost->hosts.module);
    pxi_survey survey = {0};
    if (!master)
        return survey;
    pthread_mutex_lock (&master->lock);
    const pxi_service service =
        master->root ? pxi_answerer_service (master->answerer) : (pxi_service){0};
    survey.served_ns = service.cpu_ns;
    survey.sent_bytes = service.sent_bytes;
    PXI_LIST_EACH_OF (pxi_round, round, in_master, &master->rounds) {
        if (round->call->outermost == outermost)
            pxi_round_update_prospect (round, passed_ns);
    }
    PXI_LIST_EACH_OF (pxi_round, round, in_master, &master->rounds) {
        if (round->call->outermost != outermost)
            continue;
        pxi_prospect prospect = round->prospect;
        if (!outermost->loops->is_warm && is_behind_another (master, round))
            prospect.away_ns = 0;
        pxi_balance_add_prospect (&survey.prospects, &prospect, round->call == outermost);
        survey.n_rounds++;
    }
    pthread_mutex_unlock (&master->lock);
    return survey;
}

void pxi_master_withdraw (const pxi_call *outermost)
{
    pxi_master *master = master_of (outermost->hosts.module);
    pthread_mutex_lock (&master->lock);
    PXI_LIST_EACH_OF_SAFE (pxi_round, round, in_master, &master->rounds) {
        if (round->call->outermost != outermost || round->call->hosts.is_forced)
            continue;
        pxi_master_close_locked (round);
        pxi_round_stop (round, PXI_ROUND_DECLINED, "", (pxi_stop){.kind = PXI_STOP_FAILURE});
    }
    pthread_mutex_unlock (&master->lock);
}

void pxi_master_note_chunk (pxi_round *round, pxi_proxy_stint *stint, bool has_ended)
{
    pxi_master *master = round->master;
    pthread_mutex_lock (&master->lock);
    if (master->root && has_ended)
        pxi_proxy_end (master->root, &round->proxy, stint);
    else if (master->root)
        pxi_proxy_begin (master->root, &round->proxy, stint);
    if (has_ended && stint->was_away)
        pxi_master_wake_locked (master);
    pthread_mutex_unlock (&master->lock);
}

void pxi_master_note_threads (const pxi_module *module)
{
    pxi_master *master = master_of (module);
    if (!master || !master->n_rounds)
        return;
    pthread_mutex_lock (&master->lock);
    occupy (master);
    pthread_mutex_unlock (&master->lock);
}

void pxi_master_draw (const pxi_round *round)
{
    await_job (round->master, 0);
}
