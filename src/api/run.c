/* A job in one call: for programs that have nothing else to do meanwhile. */
#include <string.h>

#include <peerexec/job.h>

#include "api/job.h"
#include "api/peer.h"
#include "base/error.h"
#include "base/sized.h"

enum { TEXT_SIZE = 8192 };

/* Each failure of the chain is a line of the log. */
static void log_lines (px_peer *peer, char *text)
{
    char *rest = NULL;
    for (char *line = strtok_r (text, "\n", &rest); line; line = strtok_r (NULL, "\n", &rest))
        pxi_log (pxi_agent_log (peer->agent), PX_LOG_ERROR, "job", "%s", line);
}

px_err pxi_outcome_explain (px_peer *peer, const px_outcome *outcome, char *why)
{
    char text[TEXT_SIZE];
    px_outcome_print (outcome, text, sizeof text);
    size_t size = strlen (text);
    if (size && text[size - 1] == '\n')
        text[size - 1] = '\0';
    pxi_fail (outcome->code, why, "%s", text);
    log_lines (peer, text);
    return outcome->code;
}

static px_err take_result (px_peer *peer, const char *task, const px_outcome *outcome, void *result,
                           size_t result_size, char *why)
{
    char text[PX_WHY_SIZE];
    if (outcome->code != PX_OK)
        return pxi_outcome_explain (peer, outcome, why);
    if (outcome->bytes_size == result_size) {
        if (result_size)
            memcpy (result, outcome->bytes, result_size);
        return PX_OK;
    }
    pxi_fail (PX_EMALFORMED, text,
              "%.64s: its result has %zu bytes, not %zu as the caller expects: use the same result "
              "type in the task and the caller",
              task, outcome->bytes_size, result_size);
    pxi_fail (PX_EMALFORMED, why, "%s", text);
    log_lines (peer, text);
    return PX_EMALFORMED;
}

px_err px_job_run (px_peer *peer, const char *task, const void *input, size_t input_size,
                   void *result, size_t result_size, const px_job_options *options)
{
    px_job *job;
    px_outcome outcome;
    char *why = options && PXI_HAS (options, why) ? options->why : NULL;
    if (!result && result_size)
        return pxi_job_refuse (peer, task, PX_EINVAL, "the pointer for the result is NULL", why);
    px_err err = px_job_submit (peer, task, input, input_size, options, &job);
    if (err != PX_OK)
        return err;
    err = px_job_wait (job, PX_FOREVER, &outcome);
    if (err == PX_OK)
        err = take_result (peer, task, &outcome, result, result_size, why);
    px_job_free (&job);
    pxi_log_deliver (pxi_agent_log (peer->agent), PXI_LOG_DELIVER_NS);
    return err;
}
