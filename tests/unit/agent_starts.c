/* Roots of jobs with a start time. */
#include <criterion/criterion.h>

#include "agent/blob.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "agent_rig.h"
#include "base/clock.h"

enum { RUN = 5 };

static uint64_t input; /* of the root */

/* The core has the root of a job run that starts so long after now. */
static pxi_agent_job *run_root (uint64_t wait_ns, bool begun)
{
    rig_open (false);
    rig.root = (pxi_root_look){.runs = true, .tells_outcome = true};
    cr_assert_eq (pxi_spec_set_start (&rig.spec, pxi_clock_unix_ns () + wait_ns, NULL), PX_OK);
    pxi_action run = run_of (RUN, ONE);
    run.peer = 0;
    run.root = true;
    run.begun = begun;
    run.limit_ns = PXI_SECOND;
    input = run.attempt.blob;
    does (run);
    return pxi_jobs_find (rig.agent, theirs);
}

Test (agent_starts, hold_a_root_back_until_the_clock_says_so)
{
    const pxi_agent_job *job = run_root (200 * PXI_MS, false);
    cr_expect (hears (PXI_EV_START)->event.flag);
    cr_expect_null (given (PXI_CMD_RUN));
    cr_assert_neq (pxi_starts_at_ns (job), 0);
    while (pxi_starts_at_ns (job))
        pxi_starts_alarm (rig.agent, (pxi_agent_job *)job);
    cr_expect_not (hears (PXI_EV_START)->event.flag);
    cr_assert_not_null (given (PXI_CMD_RUN));
    cr_expect_eq (given (PXI_CMD_RUN)->run.run, RUN);
    cr_expect (given (PXI_CMD_RUN)->run.once, "subtasks that start at most once may");
}

/* Starting a process takes milliseconds, in which this peer may be lost. */
Test (agent_starts, tell_heirs_before_the_root_begins)
{
    for (uint64_t wait_ns = 0; wait_ns <= 2 * PXI_MS; wait_ns += 2 * PXI_MS) {
        const pxi_agent_job *job = run_root (wait_ns, false);
        while (pxi_starts_at_ns (job))
            pxi_starts_alarm (rig.agent, (pxi_agent_job *)job);
        cr_assert_not_null (given (PXI_CMD_RUN));
        cr_expect (rig.left_before, "the root waits %u ns", (unsigned)wait_ns);
    }
}

Test (agent_starts, hold_no_root_back_that_has_begun)
{
    const pxi_agent_job *job = run_root (3600 * PXI_SECOND, true);
    cr_expect_eq (pxi_starts_at_ns (job), 0);
    cr_assert_not_null (given (PXI_CMD_RUN));
    cr_expect_not (given (PXI_CMD_RUN)->run.once);
}

/* Heirs hear that the job was cancelled, so that none of them waits on. */
Test (agent_starts, end_as_cancelled_if_they_are_stopped)
{
    const pxi_agent_job *job = run_root (3600 * PXI_SECOND, false);
    does ((pxi_action){.kind = PXI_DO_STOP, .run = RUN, .job = theirs});
    cr_expect_eq (pxi_starts_at_ns (job), 0);
    const heard *finished = hears (PXI_EV_FINISHED);
    cr_assert_not_null (finished);
    cr_expect_eq (finished->event.run, RUN);
    cr_expect_eq (pxi_blobs_get (&rig.agent->blobs, finished->event.blob).code, PX_ECANCELLED);
    cr_expect_neq (finished->event.outcome, 0);
    cr_expect_null (given (PXI_CMD_RUN));
    does ((pxi_action){.kind = PXI_DO_CLOSE_JOB, .job = theirs});
    forget (finished->event.outcome);
    forget (finished->event.blob);
    forget (input);
    rig_close ();
}
