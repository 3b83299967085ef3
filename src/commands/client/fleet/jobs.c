/* Submits, cancels and finishes the jobs of a run. A detached job is submitted with all its commands. */
#include <errno.h>
#include <stdlib.h>

#include <peerexec/peerexec.h>

#include "agent/spec.h"
#include "base/error.h"
#include "base/print.h"
#include "cli/attached.h"
#include "cli/output.h"
#include "commands/client/fleet/state.h"
#include "commands/protocol/unused.h"
#include "commands/policy/describe.h"
#include "commands/protocol/detached.h"

enum { COPIES = 2 /* of a detached job */ };

px_job *fleet_job (const fleet *of)
{
    return of->lanes[0].job;
}

px_err jobs_submit (lane *to, px_job_options *options, const text *input, char *why)
{
    char need[3 * PXI_NEED_SIZE], name[PX_JOB_NAME_SIZE];
    pxi_printer needs = {need, sizeof need, 0};
    const fleet_plan *plan = &to->in->plan;
    px_point_number numbers[2] = {{PXI_SPEC_REST, PXI_SPEC_REST_ALWAYS}};
    size_t n = plan->head.server != COMMAND_ENDS;
    if (options->n_numbers)
        numbers[n++] = options->numbers[0];
    pxi_print (&needs, "name!=%s %s", px_peer_name (to->in->submitter), to->terms.need);
    if (to->terms.is_local || to->terms.is_isolated)
        pxi_print (&needs, " name=%s", px_peer_name (to->in->local_peer));
    else if (*to->in->reserve)
        pxi_print (&needs, " name!=%s", to->in->reserve);
    describe_name (name, (char *const *)(uintptr_t)plan->words, plan->head.n_words);
    px_job_options all = *options;
    all.name = name;
    terms_apply (&plan->terms, &all);
    all.priority = to->terms.priority;
    all.part_of = to->in->lanes[0].job;
    all.need = need;
    all.numbers = numbers;
    all.n_numbers = n;
    all.question_context = to->in->coordinator;
    all.why = why;
    return input->failed
               ? PX_ENOMEM
               : px_job_submit (to->in->submitter, all.talks ? COMMAND_TASK : COMMAND_DETACHED_TASK,
                                input->bytes, input->size, &all, &to->job);
}

size_t fleet_collected (const fleet *of)
{
    return of->input.size + of->collected.size;
}

bool fleet_detach (fleet *of, const control_limits *limits, const text *memo, bool is_private)
{
    char why[PX_WHY_SIZE] = "";
    of->input.size = 0;
    plan_complete (of); /* the place has the common snapshot by now */
    text input = {.failed = memo->failed || of->collected.failed || of->input.failed};
    const detached_head head = detached_head_of (limits, of->lanes[0].n_sent, DETACHED_MAGIC);
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.total = of->n_begun;
    options.copies = COPIES;
    options.leave_ns = ATTACHED_LEAVE_NS;
    options.numbers = &(const px_point_number){PXI_SPEC_PRIVATE, 1};
    options.n_numbers = is_private;
    text_add (&input, (const char *)&head, sizeof head);
    block_add (&input, memo->bytes, memo->size);
    block_add (&input, of->input.bytes, of->input.size);
    text_add (&input, of->collected.size ? of->collected.bytes : "", of->collected.size);
    px_err err = input.size > DETACHED_SIZE_MAX
                     ? pxi_fail (PX_ETOOBIG, why, FLEET_TOO_LARGE)
                     : jobs_submit (&of->lanes[0], &options, &input, why);
    free (input.bytes);
    if (err != PX_OK)
        return output_complain ("--detach", why[0] ? why : px_err_text (err));
    if (!watch_begin (&of->watch))
        return output_complain ("signals", strerror (errno));
    watch_job (&of->watch, of->lanes[0].job);
    err = attached_leave (&of->lanes[0].job, &of->watch);
    watch_end (&of->watch);
    px_job_free (&of->lanes[0].job);
    return err == PX_OK;
}

bool fleet_runs (const fleet *of)
{
    px_job_progress progress = {.size = sizeof progress};
    int i = 0;
    while (i < of->n_lanes &&
           (!of->lanes[i].job || (px_job_progress_read (of->lanes[i].job, &progress) == PX_OK &&
                                  !progress.attempts_away)))
        i++;
    return i < of->n_lanes;
}

void fleet_cancel (fleet *of)
{
    of->is_cancelled = true;
    EACH_LANE (at, of)
        px_job_cancel (at->job);
}

pxi_unused *fleet_finish (fleet *of, size_t *n)
{
    px_job *job = of->lanes[0].job;
    px_job_tell_end (job);
    px_job_wait (job, px_deadline_ns (FLEET_OWN_NS), &(px_outcome){0});
    return unused_list (job, n);
}
