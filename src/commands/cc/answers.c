/* Messages of the dispatcher to its clients and the monitors. */
#include <string.h>

#include <peerexec/talk.h>

#include "base/print.h"
#include "commands/cc/state.h"
#include "commands/policy/describe.h"
#include "wire/text.h"

#define CLOSE_NS (10 * PXI_SECOND) /* for the job of the build to end */
enum { TOLD_MAX = 32 };

/* ---- the build -------------------------------------------------------------------------------- */

/* The root of this job only waits for the end of the build. Without it, calls are jobs of their own. */
void answers_open_build (dispatcher *by, char *program)
{
    static const command_plan plan;
    char name[PX_JOB_NAME_SIZE];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    describe_name (name, &program, 1);
    options.name = name;
    options.talks = 1;
    px_job_submit (by->hosts->peer, COMMAND_TASK, &plan, sizeof plan, &options, &by->build);
}

void answers_report (const dispatcher *by, const px_report *told)
{
    if (by->build)
        px_job_report (by->build, told);
}

void answers_count_end (dispatcher *by, client *call, const driver_completion *end)
{
    char error[DESCRIBE_ERROR_SIZE];
    call->is_over = true;
    by->counts.done++;
    by->counts.failed += end->status != DRIVER_SUCCEEDED;
    pxi_format (error, sizeof error, end->signal ? "signal %d" : "exit code %d",
                end->signal ? end->signal : end->exit_code);
    px_report told = by->counts;
    told.number = call->number;
    told.peer = call->here_ns ? px_peer_name (by->hosts->peer) : end->peer;
    told.run_ns = call->here_ns ? px_now_ns () - call->here_ns : end->run_ns;
    told.cpu_ns = end->cpu_ns;
    told.memory_bytes = end->memory_bytes;
    told.error = end->status == DRIVER_SUCCEEDED ? NULL : error;
    told.detail = call->errors.bytes;
    told.detail_size = call->errors.size;
    answers_report (by, &told);
}

void answers_close_build (dispatcher *by)
{
    by->counts.is_total = 1;
    answers_report (by, &by->counts);
    if (by->build && px_job_tell_end (by->build) == PX_OK)
        px_job_wait (by->build, px_deadline_ns (CLOSE_NS), &(px_outcome){0});
    px_job_free (&by->build);
}

/* ---- answers ---------------------------------------------------------------------------------- */

static void send_line (channel *to, const char *line)
{
    char clean[PX_WHY_SIZE];
    pxi_text_clean (clean, sizeof clean - 1, line, strlen (line));
    channel_put (to, DRIVER_WARNING, 0, clean, strlen (clean), NULL, 0);
}

/* The oldest client may end before it reads a line, so the latest one prints it. */
void answers_flush (dispatcher *by)
{
    client *to = NULL;
    hosts_take_notices (by->hosts, &by->lines);
    EACH_CLIENT (at, by)
        to = at->request.size && !at->is_over ? at : to;
    for (size_t at = 0; to && at < by->lines.size; at += strlen (by->lines.bytes + at) + 1)
        send_line (&to->channel, by->lines.bytes + at);
    by->lines.size = to ? 0 : by->lines.size;
}

void answers_complete (dispatcher *by, client *call, const command_result *result, const char *host)
{
    const char *output = (const char *)(result + 1);
    driver_completion head = {.run_ns = result->run_ns,
                              .cpu_ns = command_cpu_ns (result),
                              .memory_bytes = command_peak_bytes (result)};
    strcpy (head.peer, host);
    channel_put (&call->channel, DRIVER_ERRORS, CALL_ID, output + result->output_size,
                 result->error_size, NULL, 0);
    channel_complete (&call->channel, CALL_ID, head, "", output, result->output_size);
    answers_count_end (by, call, &head);
}

void answers_fail (dispatcher *by, client *call, const char *why)
{
    char line[PX_WHY_SIZE];
    const driver_completion head = {
        .status = DRIVER_UNCOMMITTED, .exit_code = EXIT_ABORTED, .has_effects = 1};
    pxi_format (line, sizeof line, "%s: %s", call->sent.subject, why);
    channel_complete (&call->channel, CALL_ID, head, line, NULL, 0);
    answers_count_end (by, call, &head);
}

/* Return true the first time that it is asked about a text. */
bool answers_is_news (dispatcher *by, const char *about)
{
    return by->told.n < TOLD_MAX && !table_find (&by->told, about) &&
           table_get (&by->told, about, 1);
}

void answers_tell_stay (dispatcher *by, client *call, const char *why)
{
    char line[PX_WHY_SIZE];
    pxi_format (line, sizeof line, "%s runs locally: %s", call->sent.subject, why);
    if (*why && answers_is_news (by, why))
        send_line (&call->channel, line);
}

/* A short recipe's output comes with its result, so that a failed attempt leaves no trace. */
void answers_send_early (client *call)
{
    for (uint64_t i = 0; i < LIVE_STREAMS; i++) {
        const text *stream = &call->early.streams[i];
        const size_t n_sent = call->early.n_taken[i];
        if (stream->size > n_sent && (i || (call->asked.flags & CALL_STREAMS_OUTPUT))) {
            channel_put (&call->channel, (driver_kind)CALL_EARLY, i, stream->bytes + n_sent,
                         stream->size - n_sent, NULL, 0);
            call->has_printed = true;
        }
        call->early.n_taken[i] = stream->size;
    }
}

void answers_tell_withheld (dispatcher *by, client *call)
{
    char line[PX_WHY_SIZE];
    const char *names = call->request.bytes + strlen (call->request.bytes) + 1;
    pxi_format (line, sizeof line,
                "remote commands did not get these variables, which look like secrets: %s; to send "
                "one, add --env NAME",
                names);
    if (*names && answers_is_news (by, names))
        send_line (&call->channel, line);
}

static void tell_waste (void *context, const char *line)
{
    client *to = context;
    send_line (&to->channel, line);
    to->is_told = true;
}

/* A compiler is quick, and is cheap to repeat. The user has to know about a recipe whose output has begun. */
void answers_tell_discarded (dispatcher *by, client *call, waste_loss loss)
{
    char line[PX_WHY_SIZE];
    if (!call->kind && (loss.run_ns < WASTE_LONG_NS || loss.cause == WASTE_ABORT))
        return;
    loss.subject = call->sent.subject;
    by->waste.tell = tell_waste;
    by->waste.context = call;
    call->is_told = false;
    waste_add (&by->waste, &loss, px_now_ns ());
    pxi_format (line, sizeof line, "%s runs again, because its run on %s was discarded: %s",
                loss.subject, loss.host, loss.why);
    if (call->has_printed && !call->is_told)
        send_line (&call->channel, line);
}

/* The dispatcher cannot see the end of a build. So it reports the sums whenever only one call is left. */
void answers_tell_sums (dispatcher *by)
{
    client *last = NULL;
    EACH_CLIENT (at, by) {
        if (last && !at->is_over)
            return;
        last = at->is_over ? last : at;
    }
    by->waste.context = last;
    if (last && last->number && by->waste.tell)
        waste_finish (&by->waste);
}
