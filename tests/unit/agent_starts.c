/* Roots of jobs with a start time. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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

/* Return the specification that 0.4.0 stored for --every 1d --at '2036-01-01 05:00' --timeout 60 in Berlin. */
static pxi_bytes *stored_series (void)
{
    char path[4096], bytes[1024];
    snprintf (path, sizeof path, "%s/schedule-1", getenv ("TESTS_STORED"));
    FILE *file = fopen (path, "rb");
    cr_assert_not_null (file, "%s", path);
    const size_t size = fread (bytes, 1, sizeof bytes, file);
    fclose (file);
    return pxi_bytes_copy (bytes, size);
}

Test (agent_starts, read_and_write_schedules_as_release_0_4_0)
{
    enum { FIRST_S = 2082772800, DAY_S = 86400 };
    pxi_schedule schedule;
    pxi_bytes *stored = stored_series (), *written;
    cr_assert (pxi_spec_schedule (stored, &schedule));
    cr_expect_eq (schedule.limit_ns, 60 * PXI_SECOND);
    cr_expect_eq (pxi_schedule_next (&schedule, 0), FIRST_S);
    cr_expect_eq (pxi_schedule_next (&schedule, FIRST_S + 180 * DAY_S),
                  FIRST_S + 181 * DAY_S - 3600);
    cr_assert_eq (pxi_spec_encode (&(px_job_options)PX_JOB_OPTIONS_INIT, 0, false, &written, NULL),
                  PX_OK);
    const size_t head_size = pxi_bytes_size (written);
    cr_assert_eq (pxi_spec_set_schedule (&written, &schedule, NULL), PX_OK);
    uint8_t *version =
        memmem (pxi_bytes_data (stored), pxi_bytes_size (stored),
                (char *)pxi_bytes_data (written) + head_size, pxi_bytes_size (written) - head_size);
    cr_assert_not_null (version, "the same bytes are written");
    *version = PXI_SCHEDULE_VERSION + 1;
    cr_expect_not (pxi_spec_schedule (stored, &schedule), "an unknown version is refused");
    pxi_bytes_release (stored);
    pxi_bytes_release (written);
}
