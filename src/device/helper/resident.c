/* A chunk that runs in place, on the storages of resident buffers. Nothing is copied, except the few bytes beside the
 * rows that it writes, which must not change.
 *
 * Checks and trials must leave the storages as they are. They copy the windows of some rows, and stage them as an
 * ordinary chunk. If the device has no room for a second set of buffers, the storages are saved and lent to it.
 * If that fails, too, the check is skipped. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/number.h"
#include "device/helper/chunk.h"

enum {
    FLANK_BYTES = 64,
    FLANKS_MAX = 1 << 18,
    SMALL_INPUT = 1 << 16,
    BLOCK_BYTES = 1 << 20,
    TRIAL_RUNS = 5,
    LIMIT_FACTOR = 4
};
#define TRIAL_NS UINT64_C (10000000) /* after which a trial is not repeated */

typedef struct staged_copy {
    pxi_helper_chunk run;
    pxi_stage stage;
    char *input, *result;
    void *saved[PX_KERNEL_ARGS_MAX]; /* contents of lent storages, and of whole inputs */
    uint32_t lent;
    bool has_copied_whole;
} staged_copy;

static px_err lack_memory (const pxi_helper_chunk *run)
{
    pxi_fail (PX_ENOMEM, run->why, "%s", px_err_text (PX_ENOMEM));
    return PX_ENOMEM;
}

/* Read a span that may wrap, of all planes. */
static px_err read_span (pxi_helper_chunk *run, uint32_t index, pxi_span span, char *to)
{
    pxi_span pieces[2];
    pxi_span_pieces (span, run->launch.args[index].size, pieces);
    for (uint32_t i = 0; i < 2; i++) {
        if (pieces[i].size)
            PX_TRY (pxi_helper_read (run, index, pieces[i], to + i * pieces[0].size, span.size));
    }
    return PX_OK;
}

/* ---- copies ---------------------------------------------------------------------------------- */

static bool is_lent (const staged_copy *copy, cl_mem mem)
{
    bool any = false;
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        any |= copy->run.mems[i] == mem;
    return any;
}

static px_err copy_buffer (staged_copy *copy, pxi_helper_chunk *from, uint32_t index,
                           uint64_t *room)
{
    pxi_helper_chunk *run = &copy->run;
    const pxi_launch_arg *arg = &run->launch.args[index];
    const uint64_t size = pxi_launch_size (&run->launch, index);
    const bool is_whole = arg->kind == PXI_LAUNCH_WHOLE;
    if (is_whole && run->mems[index])
        return PX_OK;
    if (pxi_launch_is_in_input (&run->launch, index))
        PX_TRY (read_span (from, index, run->layout.window[index],
                           copy->input + run->layout.in_at[index]));
    const bool lends = size > *room && !is_lent (copy, from->mems[index]);
    *room = pxi_above (*room, lends ? 0 : size);
    if (!lends && !is_whole)
        return PX_OK;
    run->wholes[index] = copy->saved[index] = malloc (size);
    if (!copy->saved[index])
        return lack_memory (run);
    PX_TRY (read_span (from, index, (pxi_span){0, arg->size}, copy->saved[index]));
    run->mems[index] = lends ? from->mems[index] : NULL;
    copy->lent |= (uint32_t)lends << index;
    copy->has_copied_whole |= is_whole;
    return PX_OK;
}

/* Stage some rows of a chunk. end_copy () must follow in any case. */
static px_err begin_copy (staged_copy *copy, pxi_helper_chunk *from, uint64_t begin, uint64_t end,
                          uint64_t room)
{
    pxi_helper_chunk *run = &copy->run;
    pxi_launch *launch = &run->launch;
    *copy = (staged_copy){.run = *from};
    launch->begin = begin;
    launch->end = end;
    launch->extension.is_resident = false;
    launch->extension.named = UINT32_MAX;
    pxi_launch_lay_out (launch, begin, end, &run->layout);
    run->input = copy->input = malloc (run->layout.input_size);
    copy->result = malloc (run->layout.result_size);
    if (!copy->input || !copy->result)
        return lack_memory (run);
    for (uint32_t i = 0; i < launch->n_args; i++) {
        if (launch->args[i].kind != PXI_LAUNCH_WHOLE || !(run->read_only >> i & 1))
            run->mems[i] = NULL;
    }
    for (uint32_t i = 0; i < launch->n_args; i++) {
        if (launch->args[i].kind == PXI_LAUNCH_SCALAR)
            memcpy (copy->input + run->layout.in_at[i], from->input + from->layout.in_at[i],
                    launch->args[i].size);
        else if (from->mems[i])
            PX_TRY (copy_buffer (copy, from, i, &room));
    }
    return pxi_helper_stage (run, &copy->stage);
}

/* If a lent storage cannot be restored, the helper ends, so that its rows count as lost. */
static px_err end_copy (staged_copy *copy, px_err err)
{
    pxi_helper_chunk *run = &copy->run;
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        const pxi_span all = {0, run->launch.args[i].size};
        if (copy->lent >> i & 1 &&
            pxi_helper_write (run, i, all, copy->saved[i], all.size) != PX_OK) {
            run->helper->has_failed = true;
            err = PX_ECRASH;
        }
        free (copy->saved[i]);
    }
    free (copy->input);
    free (copy->result);
    pxi_helper_release_launch (run->helper);
    return err;
}

typedef px_err copy_fn (staged_copy *copy, void *context);

/* Call a function with a copy of some rows. Other programs may hold the memory that seems to be free. */
static px_err with_copy (pxi_helper_chunk *run, uint64_t begin, uint64_t end, copy_fn *function,
                         void *context)
{
    const pxi_helper *helper = run->helper;
    for (uint64_t room = pxi_above (helper->info.memory_size / 4 * 3, helper->memory_used);;
         room = 0) {
        staged_copy copy;
        px_err err = begin_copy (&copy, run, begin, end, room);
        err = end_copy (&copy, err == PX_OK ? function (&copy, context) : err);
        run->is_noisy |= copy.run.is_noisy;
        if (!room || helper->has_failed || (err != PX_ETOOBIG && err != PX_ECRASH))
            return err;
    }
}

/* ---- checks and trials ----------------------------------------------------------------------- */

/* A check without room must not fail a launch that has room. */
static px_err excuse (pxi_helper_chunk *run, px_err err)
{
    if (err != PX_ETOOBIG && err != PX_ENOMEM)
        return err;
    snprintf (run->skipped, sizeof run->skipped, "%s", run->why);
    return PX_OK;
}

static px_err verify_copy (staged_copy *copy, void *unused)
{
    PX_TRY (pxi_stage_compute (&copy->stage, copy->result, copy->run.why));
    return pxi_stage_check (&copy->stage, copy->run.why);
}

static px_err verify (pxi_helper_chunk *run)
{
    return excuse (run, with_copy (run, run->launch.begin, run->launch.end, verify_copy, NULL));
}

static bool may_write_input (const pxi_helper_chunk *run)
{
    bool may = false;
    for (uint32_t i = 0; i < run->launch.n_args; i++)
        may |= run->mems[i] && !pxi_launch_is_written (&run->launch.args[i]) &&
               !(run->read_only >> i & 1);
    return may;
}

static px_err sample_copy (staged_copy *copy, void *check)
{
    if (copy->has_copied_whole)
        PX_TRY (pxi_stage_compute (&copy->stage, copy->result, copy->run.why));
    return pxi_stage_sample (&copy->stage, check, copy->run.why);
}

/* The chunk may be the whole launch. The last run of its kernel tells how long it may take. */
static void extend_limit (const pxi_helper_chunk *run)
{
    const uint64_t n_items =
        (run->launch.end - run->launch.begin) * pxi_launch_row_items (&run->launch);
    pxi_helper_renew_limit (run, LIMIT_FACTOR * run->program->item_ns * (double)n_items);
}

/* The work groups of a launch that is not split may wait for each other, so they run only all together. */
static px_err sample (pxi_helper_chunk *run, pxi_check *check)
{
    const uint64_t end = check->row + run->launch.local[run->launch.split];
    px_err err = PX_OK;
    check->has_written = true;
    run->is_checked = !check->only_times;
    if (pxi_launch_is_splittable (&run->launch))
        err = excuse (run, with_copy (run, check->row, end, sample_copy, check));
    else if (!check->only_times)
        err = verify (run);
    check->sum = run->skipped[0] ? 0 : check->sum;
    extend_limit (run); /* for each row, because one at an edge may have no work */
    return err;
}

/* Add what the checked row reads, and the first and the last row. */
static px_err add_data (pxi_helper_chunk *run, pxi_check *check)
{
    const pxi_launch *launch = &run->launch;
    const uint64_t local = launch->local[launch->split],
                   rows[] = {check->row, launch->begin, launch->end - local};
    pxi_launch_layout layout;
    px_err err = PX_OK;
    char *block = malloc (BLOCK_BYTES);
    pxi_history_add_data (check, run->input, run->layout.input_size);
    for (uint32_t i = 0; i < 3 * launch->n_args && block; i++) {
        const pxi_launch_arg *arg = &launch->args[i / 3];
        const uint64_t planes = pxi_launch_planes (launch, i / 3), most = BLOCK_BYTES / planes;
        if (!run->mems[i / 3] || arg->kind == PXI_LAUNCH_OUT || (i % 3 && !arg->stride))
            continue;
        pxi_launch_lay_out (launch, rows[i % 3], rows[i % 3] + local, &layout);
        const pxi_span window = layout.window[i / 3];
        for (uint64_t at = 0; at < window.size && err == PX_OK; at += most) {
            const pxi_span span = {(window.at + at) % arg->size, pxi_min (most, window.size - at)};
            err = read_span (run, i / 3, span, block);
            pxi_history_add_data (check, block, planes * span.size);
        }
    }
    check->sum = block ? check->sum : 0;
    free (block);
    return err;
}

/* A trial has only middle rows, so its check does not count for the chunks after it. The rows of a check that has
 * passed in an earlier job still run, because the chunk's time limit comes from their duration. */
static px_err check_if_due (pxi_helper_chunk *run, bool is_trial)
{
    pxi_check check = {.history = &run->program->checked,
                       .launch = &run->launch,
                       .passed = &run->program->passed,
                       .kernel = run->request->job + is_trial,
                       .job = run->request->job};
    if (run->request->verifies)
        return verify (run);
    if (!pxi_launch_is_splittable (&run->launch) && !may_write_input (run))
        return PX_OK;
    for (uint32_t i = 0; i < run->launch.n_args; i++) {
        char value[PX_SCALAR_SIZE_MAX];
        if (!pxi_history_is_parameter (&run->launch.args[i]))
            continue;
        if (run->mems[i])
            PX_TRY (read_span (run, i, run->layout.window[i], value));
        pxi_history_add_parameter (&check, i,
                                   run->mems[i] ? value : run->input + run->layout.in_at[i]);
    }
    if (!pxi_history_plan (&check, pxi_clock_ns ()))
        return PX_OK;
    PX_TRY (check.is_whole ? add_data (run, &check) : PX_OK);
    check.only_times = pxi_history_has_passed (&check);
    do
        PX_TRY (sample (run, &check));
    while (pxi_history_passed (&check, pxi_clock_ns ()));
    return PX_OK;
}

/* Measure the fastest of a few runs. */
static px_err time_copy (staged_copy *copy, void *fastest_ns)
{
    uint64_t spent_ns = 0, *ns = fastest_ns;
    *ns = UINT64_MAX;
    for (uint32_t i = 0; i < TRIAL_RUNS && spent_ns < TRIAL_NS; i++) {
        copy->run.compiled = false;
        PX_TRY (pxi_stage_compute (&copy->stage, copy->result, copy->run.why));
        *ns = pxi_min (*ns, copy->run.kernel_ns);
        spent_ns += copy->run.compiled ? 0 : copy->run.kernel_ns;
    }
    return PX_OK;
}

/* ---- in place -------------------------------------------------------------------------------- */

/* The bytes on one side of the rows that a chunk writes in an argument: before its run, and after it. */
typedef struct flank {
    pxi_span span;
    size_t size;
    char *bytes;
} flank;

/* An input that the kernel could write is compared, too: always if it is small, and otherwise after a check. */
static bool is_watched (const pxi_helper_chunk *run, uint32_t index)
{
    return run->mems[index] && !(run->read_only >> index & 1) &&
           (run->is_checked ||
            run->layout.window[index].size * pxi_launch_planes (&run->launch, index) <=
                SMALL_INPUT);
}

static px_err save_flank (pxi_helper_chunk *run, uint32_t index, uint32_t side, flank *saved)
{
    const pxi_launch_arg *arg = &run->launch.args[index];
    const uint64_t planes = pxi_launch_planes (&run->launch, index);
    pxi_span spans[2];
    pxi_span_flanks (run->layout.own[index],
                     pxi_min (arg->stride + FLANK_BYTES, FLANKS_MAX / planes), arg->size, spans);
    if (!pxi_launch_is_written (arg))
        spans[side] = !side && is_watched (run, index) ? run->layout.window[index] : (pxi_span){0};
    if (!spans[side].size)
        return PX_OK;
    *saved = (flank){.span = spans[side], .size = planes * spans[side].size};
    saved->bytes = malloc (2 * saved->size);
    return saved->bytes ? read_span (run, index, saved->span, saved->bytes) : lack_memory (run);
}

static px_err compare_flank (pxi_helper_chunk *run, uint32_t index, const flank *saved)
{
    const pxi_launch *launch = &run->launch;
    const uint64_t size = launch->args[index].size;
    char *after = saved->bytes + saved->size;
    size_t at = 0;
    PX_TRY (read_span (run, index, saved->span, after));
    if (memcmp (saved->bytes, after, saved->size) == 0)
        return PX_OK;
    while (saved->bytes[at] == after[at])
        at++;
    return pxi_stage_blame_write (
        launch, (pxi_span){launch->begin, launch->end - launch->begin}, index,
        run->layout.own[index],
        at / saved->span.size * size + (saved->span.at + at % saved->span.size) % size, run->why);
}

static px_err run_in_place (pxi_helper_chunk *run)
{
    flank flanks[2 * PX_KERNEL_ARGS_MAX] = {0};
    px_err err = pxi_helper_bind (run);
    for (uint32_t i = 0; i < 2 * run->launch.n_args && err == PX_OK; i++)
        err = save_flank (run, i / 2, i % 2, &flanks[i]);
    run->prints = true;
    if (err == PX_OK)
        err = pxi_helper_run_rows (run, run->launch.begin, run->launch.end, false);
    run->has_run = err == PX_OK;
    for (uint32_t i = 0; i < 2 * PX_KERNEL_ARGS_MAX; i++) {
        if (err == PX_OK && flanks[i].bytes)
            err = compare_flank (run, i / 2, &flanks[i]);
        free (flanks[i].bytes);
    }
    return err;
}

px_err pxi_helper_run_resident (pxi_helper_chunk *run, bool is_trial)
{
    PX_TRY (pxi_helper_admit (run));
    PX_TRY (check_if_due (run, is_trial));
    extend_limit (run);
    return is_trial
               ? with_copy (run, run->launch.begin, run->launch.end, time_copy, &run->kernel_ns)
               : run_in_place (run);
}
