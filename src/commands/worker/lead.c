/* The roots. Each runs commands as subtasks, and waits without a slot. */
#include <math.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peerexec.h>

#include "commands/policy/control.h"
#include "base/clock.h"
#include "base/number.h"
#include "commands/policy/describe.h"
#include "commands/protocol/detached.h"
#include "commands/policy/rerun.h"
#include "commands/worker/spooled.h"
#include "commands/worker/work.h"

static px_err open_branch (px_task *task, const command_plan *plan, size_t size,
                           px_reaction_fn *react, void *context, px_branch *branch)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = react;
    options.react_context = context;
    options.shared = plan;
    options.shared_size = size;
    options.once = size >= sizeof *plan && plan->once;
    if (size >= sizeof *plan &&
        plan->branch_number) /* add_waiting () keeps to it; this tells the monitors */
        options.number = (int32_t)plan->branch_number;
    return px_branch_open (task, "command.all", &options, branch);
}

enum {
    LAPSE_S = 10 /* beyond twice its run time, a command loses the reservation of an estimate */
};

/* State the resources of the piece that is added next. A persistent worker keeps its GPU. */
static px_err request (px_task *task, const command_plan *plan, const void *piece, size_t size)
{
    driven_task head = {0};
    command_head first = {0};
    estimate expected = {0};
    memcpy (&first, piece, pxi_min (size, sizeof first));
    work_read_estimate ((const char *)piece + pxi_min (size, sizeof first),
                        pxi_min (first.notes_size, pxi_above (size, sizeof first)), &expected);
    if (expected.flags & ESTIMATE_RESERVES) {
        const px_resources each = {.cpus = expected.cpus + !expected.cpus,
                                   .memory = (uint64_t)expected.usual_mib * PX_MIB};
        return px_task_expect (task, &each, expected.run_ms / 500 + LAPSE_S);
    }
    const px_resources needs = work_read_needs (plan, piece, size);
    if (plan->is_driven && needs.gpus)
        work_read_driven (piece, size, &head);
    return px_task_request (task, &needs, head.worker.slot ? head.worker.gpu - 1 : -1);
}

/* The root counts failed commands for peer-top and the page: a worker forgets a job when it has nothing of it. */
static void count_failure (px_task *task, const px_outcome *outcome)
{
    command_result result;
    if (outcome->code != PX_OK || outcome->bytes_size < sizeof result)
        return;
    memcpy (&result, outcome->bytes, sizeof result);
    if (command_has_failed (&result))
        px_task_show_failure (task, NULL);
}

/* ---- with peer-run ---------------------------------------------------------------------------- */

enum { PLACING_MAX = 64 /* values of a request that decide where it runs */ };

typedef struct failure_piece {
    command_result result;
    char why[4096];
} failure_piece;

/* The subtask has no result: it crashed again and again, its output was too large, or it is lost with its host and must
 * not start again. */
static void describe (uint64_t serial, const px_outcome *outcome, failure_piece *piece)
{
    const px_failure *failure = outcome->n_failures ? outcome->failures : NULL;
    piece->result = (command_result){.serial = serial, .err = outcome->code};
    snprintf (piece->result.peer, sizeof piece->result.peer, "%s", failure ? failure->peer : "");
    snprintf (piece->why, sizeof piece->why, "%s",
              failure && failure->message[0] ? failure->message : px_err_text (outcome->code));
    piece->result.error_size = strlen (piece->why);
}

/* Subtasks are numbered as commands are. */
static px_err tell_end (void *context, uint64_t index, const px_outcome *outcome)
{
    failure_piece piece;
    spooled_offers *offers = context;
    spooled_withdraw (offers, index);
    count_failure (offers->task, outcome);
    if (outcome->code == PX_OK)
        return px_task_tell (offers->task, outcome->bytes, outcome->bytes_size);
    describe (index, outcome, &piece);
    return px_task_tell (offers->task, &piece, command_result_size (&piece.result));
}

/* Without a driver, all commands need the same resources. So if one fits no host, the job ends. */
static px_err tell_end_or_fail (void *context, uint64_t index, const px_outcome *outcome)
{
    if (outcome->code != PX_ENOBODY || !outcome->n_failures)
        return tell_end (context, index, outcome);
    px_task_fail_at (((spooled_offers *)context)->task, "", 0, "%s", outcome->failures->message);
    return PX_ENOBODY;
}

/* The library places the subtask by its values, or by its anchor. */
static px_err add_driven (px_branch to, spooled_offers *offers, const void *piece, size_t size)
{
    driven_task head;
    px_data named[PLACING_MAX + 1];
    const char *values = work_read_driven (piece, size, &head);
    size_t n = head.worker.peer ? 0 : pxi_min (head.n_values, PLACING_MAX);
    memcpy (named, values, n * sizeof *named);
    if (head.flags & DRIVEN_IS_ANCHORED)
        named[n++] = px_data_anchor (head.worker.peer);
    void *completed = spooled_offer (offers, piece, size);
    px_err err = px_branch_add_data (to, run, completed ? completed : piece, size, named, n);
    free (completed);
    return err;
}

/* Run each command that the root hears of, and tell how it ended. */
static px_err lead (px_task *task, const void *input, size_t input_size)
{
    px_branch commands;
    const void *piece;
    size_t size;
    const command_plan *plan = input;
    if (input_size < sizeof *plan)
        return px_task_fail (
            task, "malformed request: expected a command_plan; please report this as a bug");
    spooled_offers offers = spooled_begin (task, input, input_size);
    px_err err = open_branch (task, input, input_size,
                              plan->has_driver ? tell_end : tell_end_or_fail, &offers, &commands);
    while (err == PX_OK && (err = px_task_hear (task, &piece, &size)) == PX_OK) {
        command_head head = {0};
        memcpy (&head, piece, size < sizeof head ? size : sizeof head);
        if (head.kind == MESSAGE_ABANDON) {
            px_branch_close (commands);
            break;
        }
        if (head.kind == MESSAGE_ORDERS)
            err = px_task_post (task, (const char *)piece + sizeof head,
                                pxi_above (size, sizeof head));
        else if ((err = request (task, plan, piece, size)) != PX_OK)
            break;
        else if (plan->is_driven)
            err = add_driven (commands, &offers, piece, size);
        else
            err = px_branch_add (commands, run, piece, size);
    }
    if (err == PX_EEND)
        err = px_branch_join (commands);
    spooled_end (&offers);
    return err == PX_EFAILED ? PX_OK : err; /* each failure was told */
}
PX_TASK (lead)

/* ---- for a dispatcher ------------------------------------------------------------------------- */

static px_err call (px_task *task, const void *input, size_t input_size)
{
    uint64_t plan_size, size, index;
    px_branch one;
    px_outcome outcome;
    const char *at = input, *end = at + input_size, *plan = block_next (&at, end, &plan_size),
               *piece = plan ? block_next (&at, end, &size) : NULL;
    if (!piece)
        return px_task_fail (
            task,
            "malformed request: expected a command_plan and a piece; please report this as a bug");
    PX_TRY (open_branch (task, (const void *)plan, plan_size, NULL, NULL, &one));
    PX_TRY (px_branch_add (one, run, piece, size));
    PX_TRY (px_branch_next (one, &index, &outcome));
    return outcome.code == PX_OK ? px_task_return (task, outcome.bytes, outcome.bytes_size)
                                 : outcome.code;
}
PX_TASK (call)

/* ---- detached --------------------------------------------------------------------------------- */

/* The root has no host of the user at which to try a failed command. So it compares hosts with each other: if one has
 * had nothing but failures, and another one a success, its commands run again without it. Whatever has no result in the
 * end, or is in doubt, runs at --attach. */

enum { TIMES_MAX = 1024, TIMES_MIN = 3 };
#define PATIENCE_NS UINT64_C (30000000000) /* while hosts only refuse */

typedef struct entry {
    const char *piece;
    uint64_t size;
    uint32_t n_starts, n_tries;
    bool is_done, has_failed; /* as reported */
    command_result *result;   /* the last one, with all behind it; NULL = none */
} entry;

typedef struct root {
    px_task *task;
    const command_plan *plan;
    const char *magic; /* of the result */
    control_limits limits;
    px_branch branch;
    entry *entries;
    uint64_t n_entries, n_done, n_failed;
    text started;   /* index of the entry of each subtask */
    text waiting;   /* the same for entries that wait for the branch number, */
    size_t n_taken; /* of which so many have started since */
    uint64_t n_away;
    size_t size; /* of the result so far */
    rerun_policy policy;
    uint32_t n_successes;
    uint64_t times_ns[TIMES_MAX], ended_ns;
    halt_tally tally;
    command_orders order;
} root;

static atomic_uint n_roots;

bool work_has_root (void)
{
    return n_roots > 0;
}

/* Report the counts, and the end of a command unless `result` is NULL: then it has to run, perhaps again. */
static void report (root *in, entry *of, const command_result *result)
{
    char error[DESCRIBE_ERROR_SIZE];
    px_report told = PX_REPORT_INIT;
    if (result) {
        told.number = (uint64_t)(of - in->entries) + 1;
        describe_result (&told, result, error);
    }
    told.known = in->n_entries;
    told.is_total = 1;
    told.done = in->n_done = in->n_done - of->is_done + (result != NULL);
    told.failed = in->n_failed = in->n_failed - of->has_failed + (told.error != NULL);
    of->is_done = result != NULL;
    of->has_failed = told.error != NULL;
    px_task_report (in->task, &told);
}

static px_err add (root *in, entry *command)
{
    text piece = {0};
    const uint64_t index = (uint64_t)(command - in->entries);
    detached_start start = {.label = index + 1, .serial = command->n_starts++};
    for (size_t i = 0; i < in->policy.n; i++) {
        if (!rerun_has_given_up (&in->policy.hosts[i]))
            continue;
        text_add (&start.barred, &(char){NOTE_BARRED}, 1);
        text_push (&start.barred, in->policy.hosts[i].name);
    }
    detached_write_start (&piece, command->piece, command->size, &start);
    text_add (&in->started, (const char *)&index, sizeof index);
    px_err err = piece.failed || in->started.failed
                     ? PX_ENOMEM
                     : request (in->task, in->plan, command->piece, command->size);
    if (err == PX_OK)
        err = px_branch_add (in->branch, run, piece.bytes, piece.size);
    free (piece.bytes);
    free (start.barred.bytes);
    return err;
}

/* Add the waiting commands that --branch-number allows. */
static px_err add_waiting (root *in)
{
    px_err err = in->waiting.failed ? PX_ENOMEM : PX_OK;
    for (uint64_t index;
         err == PX_OK && in->n_taken * sizeof index < in->waiting.size && !in->order.stop &&
         (!in->plan->branch_number || in->n_away < in->plan->branch_number);
         in->n_away++) {
        memcpy (&index, in->waiting.bytes + in->n_taken++ * sizeof index, sizeof index);
        err = add (in, &in->entries[index]);
    }
    return err;
}

static px_err start (root *in, const entry *command)
{
    const uint64_t index = (uint64_t)(command - in->entries);
    text_add (&in->waiting, (const char *)&index, sizeof index);
    return add_waiting (in);
}

/* Post the orders unless they are the bulletin already. That may still be one of an earlier run of the root. */
static void post_orders (root *in)
{
    command_orders posted = {0};
    px_task_bulletin (in->task, &posted, sizeof posted);
    if (memcmp (&posted, &in->order, sizeof posted))
        px_task_post (in->task, &in->order, sizeof in->order);
}

static void stop (root *in, command_stop how)
{
    if (in->order.stop >= how)
        return;
    in->order.stop = how;
    post_orders (in);
}

static int by_time (const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

/* --timeout in per cent is of the median of the first successful commands. */
static void count_success (root *in, uint64_t run_ns)
{
    if (in->n_successes++ >= TIMES_MAX || !in->limits.timeout_percent)
        return;
    in->times_ns[in->n_successes - 1] = run_ns;
    if (in->n_successes < TIMES_MIN)
        return;
    qsort (in->times_ns, in->n_successes, sizeof *in->times_ns, by_time);
    uint64_t limit_ms =
        in->times_ns[in->n_successes / 2] / 100 * in->limits.timeout_percent / 1000000;
    in->order.timeout_ms = limit_ms < UINT32_MAX ? (uint32_t)limit_ms + 1 : UINT32_MAX;
    post_orders (in);
}

/* Keep a result in place of the one before; NULL = none. Without room for it, no further command starts. */
static void keep (root *in, entry *of, const command_result *result)
{
    size_t size = result ? command_result_size (result) : 0, blocks = 4 * sizeof (uint64_t);
    in->size -= of->result ? command_result_size (of->result) + blocks : 0;
    free (of->result);
    of->result = size && in->size + size + blocks <= DETACHED_SIZE_MAX ? malloc (size) : NULL;
    if (of->result) {
        memcpy (of->result, result, size);
        in->size += size + blocks;
    } else if (size) {
        stop (in, COMMAND_START_NONE);
    }
}

static bool is_any_host (void *context, rerun_place place)
{
    return place == RERUN_ANYWHERE;
}

/* Return true if the command is to start again. Nothing can confirm a fault of a host, so only comparisons bar it. */
static bool take_result (root *in, entry *of, const command_result *result)
{
    const int status = command_status (result->exit_code, result->signal);
    const uint64_t now_ns = pxi_clock_ns ();
    const bool is_unstarted = result->err == PX_EAGAIN, pauses = result->flags & RESULT_HOST_PAUSES;
    if (pauses)
        rerun_pause (&in->policy, result->peer, "", now_ns);
    if (pauses ? !rerun_has_given_up (rerun_find (&in->policy, result->peer, false))
               : !is_unstarted)
        in->ended_ns = now_ns;
    if (is_unstarted)
        return pauses || !result->fault || now_ns - in->ended_ns < PATIENCE_NS;
    if (in->order.stop == COMMAND_END_ALL)
        return false;
    const bool is_aborted = (result->flags & RESULT_IS_ABORTED) && !result->fault;
    const rerun_case judged = {result,
                               is_aborted ? DISCARD_ABORT : DISCARD_NONE,
                               result->fault == FAULT_CROWDED ? FAULT_CROWDED : FAULT_NONE,
                               "",
                               in->plan->once,
                               .can_start = is_any_host};
    const bool restarts = rerun_judge (&in->policy, &(rerun_history){0}, &judged, now_ns);
    if (!restarts || result->fault == FAULT_CROWDED)
        keep (in, of, result);
    if (restarts || is_aborted)
        return restarts;
    if (!status && !result->fault)
        count_success (in, result->run_ns);
    else if (status && (!in->limits.tries || ++of->n_tries < in->limits.tries))
        return true;
    halt_count (&in->tally, status);
    if (in->tally.applies)
        stop (in, in->limits.halt.when == HALT_NOW ? COMMAND_END_ALL : COMMAND_START_NONE);
    return false;
}

/* Wait for all commands that have started. */
static px_err wait_for_all (root *in)
{
    uint64_t number, index;
    px_outcome outcome;
    px_err err;
    while ((err = px_branch_next (in->branch, &number, &outcome)) == PX_OK) {
        if (px_task_cancelled (in->task))
            return PX_ECANCELLED; /* the command was stopped, and has not failed */
        memcpy (&index, in->started.bytes + number * sizeof index, sizeof index);
        entry *of = &in->entries[index];
        const command_result *result = outcome.bytes;
        in->n_away--;
        post_orders (in);
        count_failure (in->task, &outcome);
        bool is_whole = outcome.code == PX_OK && outcome.bytes_size >= sizeof *result &&
                        outcome.bytes_size == command_result_size (result);
        if (!is_whole) {
            failure_piece lost;
            describe (number, &outcome, &lost);
            report (in, of, &lost.result);
        } else if (!take_result (in, of, result) || in->order.stop) {
            report (in, of, of->result);
        } else {
            err = start (in, of);
        }
        if (err != PX_OK || (err = add_waiting (in)) != PX_OK)
            return err;
    }
    return err == PX_EEND ? PX_OK : err;
}

/* Bar the hosts that have only failed, and start their commands again. Return how many those are. */
static uint64_t start_doubtful (root *in, px_err *err)
{
    uint64_t n = 0;
    rerun_compare (&in->policy);
    for (uint64_t i = 0; i < in->n_entries && *err == PX_OK; i++) {
        entry *of = &in->entries[i];
        const rerun_host *host =
            of->result ? rerun_find (&in->policy, of->result->peer, false) : NULL;
        if (!host || !host->is_broken || (in->plan->once && !of->result->is_unstarted))
            continue;
        keep (in, of, NULL);
        report (in, of, NULL);
        *err = start (in, of);
        n++;
    }
    return n;
}

static px_err return_results (const root *in, const char *memo, uint64_t memo_size)
{
    text all = {0};
    text_add (&all, in->magic, DETACHED_MAGIC_SIZE);
    block_add (&all, memo, memo_size);
    for (uint64_t i = 0; i < in->n_entries; i++) {
        if (!in->entries[i].result)
            continue;
        block_add (&all, &i, sizeof i);
        block_add (&all, in->entries[i].result, command_result_size (in->entries[i].result));
    }
    px_err err = all.failed ? PX_ENOMEM : px_task_return (in->task, all.bytes, all.size);
    free (all.bytes);
    return err;
}

/* Without a branch number, all commands are added at once: while the root's own slots run commands, it can add none. */
static px_err run_entries (root *in, const char *at, const char *end)
{
    uint64_t memo_size, plan_size;
    const char *memo = block_next (&at, end, &memo_size);
    const command_plan *plan = memo ? (const void *)block_next (&at, end, &plan_size) : NULL;
    if (!plan || plan_size < sizeof *plan)
        return px_task_fail (
            in->task,
            "malformed request: expected a memo and a command_plan; please report this as a bug");
    report (in, in->entries, NULL);
    in->plan = plan;
    in->size = DETACHED_MAGIC_SIZE + memo_size + 2 * sizeof memo_size;
    px_err err = open_branch (in->task, plan, plan_size, NULL, NULL, &in->branch);
    for (uint64_t i = 0; i < in->n_entries && err == PX_OK; i++) {
        entry *next = &in->entries[i];
        if (!(next->piece = detached_next_piece (&at, end, &next->size)))
            return px_task_fail (in->task, "malformed request: expected a piece for each command; "
                                           "please report this as a bug");
        err = start (in, next);
    }
    do
        err = err == PX_OK ? wait_for_all (in) : err;
    while (err == PX_OK && !in->order.stop && start_doubtful (in, &err));
    return err == PX_OK ? return_results (in, memo, memo_size) : err;
}

static px_err all (px_task *task, const void *input, size_t input_size)
{
    const detached_head *head = input;
    if (input_size < sizeof *head || head->n_commands > input_size)
        return px_task_fail (
            task, "malformed request: expected a detached_head; please report this as a bug");
    root *in = calloc (1, sizeof *in);
    entry *entries = calloc (head->n_commands + 1, sizeof *entries);
    px_err err = PX_ENOMEM;
    if (in && entries) {
        in->task = task;
        in->magic = head->result_magic;
        in->limits = head->limits;
        in->entries = entries;
        in->n_entries = head->n_commands;
        in->ended_ns = pxi_clock_ns ();
        in->tally = (halt_tally){.rule = head->limits.halt, .total = head->n_commands};
        n_roots++;
        err = run_entries (in, (const char *)(head + 1), (const char *)input + input_size);
        n_roots--;
        for (uint64_t i = 0; i < head->n_commands; i++)
            free (entries[i].result);
        rerun_free (&in->policy);
        free (in->started.bytes);
        free (in->waiting.bytes);
    }
    free (entries);
    free (in);
    return err;
}
PX_TASK (all)
