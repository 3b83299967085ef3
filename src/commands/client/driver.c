/* --driver: the server's side of protocol/driver.h, on the main thread. The socket is always read, also while requests
 * cannot start, so that a cancellation or a fetch never waits behind them. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "base/capacity.h"
#include "base/fixed.h"
#include "base/number.h"
#include "base/print.h"
#include "cli/output.h"
#include "commands/client/state.h"
#include "commands/client/wakeup.h"
#include "core/limits.h"

#define FAILED_ON "this call, which ran on %s, has failed: "
#define KILL_NS (150 * PXI_MS) /* for a request to kill to reach its worker, before the next one */
#define SLOW_START_NS                                                                              \
    (5 * PXI_SECOND) /* of a worker, after which the user learns why its host was not used */

/* A request that has not started. */
typedef struct pending {
    pxi_list in_driver;
    queue_item item;
    driver_request options;
    call_info call;
    bool is_cancelled;
    char need[];
} pending;

/* ---- to the driver ---------------------------------------------------------------------------- */

/* Requests that are read meanwhile no longer make the socket readable. */
static void drain (struct run *in, const char *bytes, size_t size)
{
    if (channel_drain (&in->driver.channel, bytes, size))
        wakeup_ring (NULL);
}

void driver_notify (struct run *in, driver_kind kind, uint64_t id, const void *bytes, size_t size)
{
    channel_put (&in->driver.channel, kind, id, bytes, size, NULL, 0);
    drain (in, NULL, 0);
}

static void warn (void *context, const char *message)
{
    driver_notify (context, DRIVER_WARNING, 0, message, strlen (message));
}

static driver_status explain_failure (const struct command *of, const fleet_end *ended,
                                      const control_death *death, pxi_printer *to)
{
    const command_result *result = ended->result;
    if (result->err != PX_OK) {
        if (result->err != PX_ENOBODY)
            pxi_print (to, FAILED_ON, result->peer);
        pxi_print (to, "%.*s", (int)pxi_min (result->error_size, PX_WHY_SIZE), ended->errors);
        return result->err == PX_ENOBODY ? DRIVER_UNPLACED
               : result->err == PX_ELOST ? DRIVER_LOST
                                         : DRIVER_FAILED;
    }
    if (ended->verdict.answer != COMMIT_DONE) {
        pxi_print (to, FAILED_ON "%s%s", result->peer, ended->verdict.why.what,
                   ended->verdict.why.advice);
        return DRIVER_UNCOMMITTED;
    }
    if (death->signal)
        pxi_print (to, "the process of this call has exited: killed by signal %d", death->signal);
    else
        pxi_print (to, "the process of this call has exited: exit code %d", death->exit_code);
    if (result->fault == FAULT_HUNGRY || result->fault == FAULT_CROWDED)
        pxi_print (to, ", for lack of memory on %s", result->peer);
    return of->is_cancelled       ? DRIVER_CANCELLED
           : death->exit_code < 0 ? DRIVER_TIMED_OUT
                                  : DRIVER_FAILED;
}

void driver_report_files (struct run *in, const struct command *of, const fleet_end *ended)
{
    const command_result *result = ended->result;
    const uint32_t flags =
        (result->flags & (RESULT_HAD_ROOT | RESULT_IS_OBSERVED) ? DRIVER_IS_OBSERVED : 0) |
        (ended->is_own ? DRIVER_IS_HERE : 0);
    channel_put (&in->driver.channel, DRIVER_FILES, of->item.number, &flags, sizeof flags,
                 ended->accesses, ended->accesses_size);
}

void driver_complete (struct run *in, const struct command *of, const fleet_end *ended,
                      const control_death *death)
{
    char why[PX_WHY_SIZE];
    channel *to = &in->driver.channel;
    const command_result *result = ended->result;
    driver_completion head = {.exit_code = death->exit_code,
                              .signal = death->signal,
                              .error =
                                  ended->verdict.answer == COMMIT_FAILED ? ended->verdict.error : 0,
                              .has_effects = ended->verdict.extent != COMMIT_UNCHANGED,
                              .run_ns = result->run_ns,
                              .cpu_ns = command_cpu_ns (result),
                              .memory_bytes = command_peak_bytes (result)};
    strcpy (head.peer, result->peer);
    *why = '\0';
    if (death->exit_code || death->signal)
        head.status = explain_failure (of, ended, death, &(pxi_printer){why, sizeof why, 0});
    if (result->err == PX_OK && result->error_size)
        channel_put (to, DRIVER_ERRORS, of->item.number, ended->errors, result->error_size, NULL,
                     0);
    /* After a commit that stopped halfway, the answer shows which calls of a batch have not run. */
    const bool needs_answer = head.has_effects && in->settings.fleet.head.is_driven &&
                              !result->exit_code && !result->signal;
    size_t size = head.status == DRIVER_UNCOMMITTED && !needs_answer ? 0 : result->output_size;
    size_t skipped = in->settings.from.packets ? pxi_min (size, COMMAND_PACKET_HEAD) : 0;
    channel_complete (to, of->item.number, head, why, NULL, size - skipped);
    drain (in, ended->output + skipped, size - skipped);
    if (of->item.number == in->driver.killed)
        in->driver.kill_ns = 0;
}

static driven_task head_of (const struct run *in, const queue_item *item)
{
    driven_task head = {0};
    if (in->settings.fleet.head.is_driven && item->inputs.block)
        driven_read (item->inputs.block, item->inputs.block_size, &head);
    return head;
}

bool driver_is_counted (const struct run *in, const queue_item *item)
{
    return !(head_of (in, item).flags & (DRIVEN_EXITS | DRIVEN_PREPARES));
}

bool driver_is_upkeep (const struct run *in, const queue_item *item)
{
    return head_of (in, item).flags & (DRIVEN_EXITS | DRIVEN_DROPS | DRIVEN_RELEASES);
}

static bool prepares (const struct run *in, const queue_item *item)
{
    return head_of (in, item).flags & DRIVEN_PREPARES;
}

static void pending_free (pending *of)
{
    pxi_list_remove (&of->in_driver);
    inputs_free (&of->item.inputs);
    free (of->call.paths);
    free (of->call.strings);
    free (of);
}

static void complete_unstarted (struct run *in, pending *of, driver_status status, const char *why)
{
    channel_complete (&in->driver.channel, of->item.number, (driver_completion){.status = status},
                      why, NULL, 0);
    in->driver.n_requests -= driver_is_counted (in, &of->item);
    pending_free (of);
}

/* ---- from the driver -------------------------------------------------------------------------- */

/* Return NULL, or why the input is invalid. */
static const char *read_input (const struct run *in, const channel_message *from, inputs *to)
{
    if (in->settings.from.packets) {
        const uint32_t length = htobe32 ((uint32_t)from->size);
        to->block_size = sizeof length + from->size;
        if (to->block_size > SOURCES_PACKET_MAX)
            return "the input exceeds 64 MiB: pass it as a file";
        if (!(to->block = malloc (to->block_size)))
            return strerror (ENOMEM);
        memcpy (mempcpy (to->block, &length, sizeof length), from->bytes, from->size);
        return NULL;
    }
    if (from->size > SOURCES_INPUT_MAX || memchr (from->bytes, 0, from->size) ||
        (in->settings.from.lines && memchr (from->bytes, '\n', from->size)))
        return "the input is too long, or contains a NUL byte or newline: use --persistent "
               "--packets";
    to->items = malloc (sizeof *to->items);
    to->n = to->items && (to->items[0] = strndup (from->bytes, from->size));
    return to->n ? NULL : strerror (ENOMEM);
}

/* Return NULL, or why the description is invalid. */
static const char *read_call (channel_message *from, call_info *to)
{
    driver_call head;
    if (!channel_take (from, &head, sizeof head) || !head.size || head.size > from->size ||
        from->bytes[head.size - 1])
        return "the request sets flag 8, which announces a function name and paths, but these are "
               "missing or do not end with a NUL byte";
    if (!(to->strings = malloc (head.size)))
        return strerror (ENOMEM);
    channel_take (from, to->strings, head.size);
    const size_t name_size = strlen (to->strings) + 1;
    to->kind = head.kind;
    to->name = to->strings;
    to->paths =
        text_list (&(text){.bytes = to->strings + name_size, .size = head.size - name_size});
    return to->paths ? NULL : strerror (ENOMEM);
}

static bool take_request (struct run *in, channel_message *from)
{
    char why[PX_WHY_SIZE];
    driver_request options;
    if (in->driver.has_ended || !channel_take (from, &options, sizeof options) ||
        options.need_size > from->size)
        return false;
    pending *made = calloc (1, sizeof *made + options.need_size + 1);
    if (!made)
        exit (run_complain ("--driver", strerror (ENOMEM)));
    made->item.number = from->id;
    made->options = options;
    channel_take (from, made->need, options.need_size);
    pxi_list_add_last (&in->driver.pending, &made->in_driver);
    const char *fault =
        options.flags & ~DRIVER_FLAGS
            ? "the request has unknown flags; use a peer-run that is at least as new as the driver"
        : *made->need && !pxi_need_check (made->need, why) ? why
        : options.flags & DRIVER_HAS_CALL                  ? read_call (from, &made->call)
                                                           : NULL;
    made->options.flags &= (uint16_t)~DRIVER_HAS_CALL;
    if (!fault)
        fault = read_input (in, from, &made->item.inputs);
    in->driver.n_requests += driver_is_counted (in, &made->item);
    if (fault)
        complete_unstarted (in, made, DRIVER_REFUSED, fault);
    return true;
}

/* A request for one particular worker still goes there, since that worker keeps a suspended task for it. */
static void cancel (struct run *in, uint64_t id)
{
    PXI_LIST_EACH_OF_SAFE (pending, at, in_driver, &in->driver.pending) {
        if (at->item.number != id)
            continue;
        at->is_cancelled = true;
        if (!head_of (in, &at->item).worker.peer || prepares (in, &at->item))
            complete_unstarted (in, at, DRIVER_CANCELLED,
                                "the call was cancelled before it started");
        return;
    }
    EACH_COMMAND (at, in)
    at->is_cancelled |= id && at->item.number == id;
    if (in->driver.kill_ns == PX_FOREVER)
        in->driver.kill_ns = 0;
}

static bool take_report (struct run *in, channel_message *from)
{
    driver_report head;
    px_report told = PX_REPORT_INIT;
    const char **const strings[] = {&told.name, &told.peer, &told.error};
    if (!channel_take (from, &head, sizeof head))
        return false;
    const char *at = from->bytes, *end = at + from->size;
    for (size_t i = 0; i < sizeof strings / sizeof *strings; i++, at += strlen (at) + 1) {
        if (!memchr (at, 0, (size_t)(end - at)))
            return false;
        *strings[i] = *at ? at : NULL;
    }
    told.name = in->settings.fleet.terms.name ? NULL : told.name;
    told.known = head.known;
    told.done = in->driver.n_done = head.done;
    told.failed = head.failed;
    told.is_total = head.is_total != 0;
    told.number = from->id;
    told.run_ns = head.run_ns;
    told.cpu_ns = head.cpu_ns;
    told.memory_bytes = head.memory_bytes;
    told.detail = at;
    told.detail_size = (size_t)(end - at);
    in->driver.reports = true;
    run_send_report (in, told);
    return true;
}

static void take_name (struct run *in, channel_message *from)
{
    EACH_COMMAND (at, in)
    {
        if (at->item.number == from->id && at->call.name &&
            channel_take (from, &at->call.number, sizeof at->call.number))
            pxi_format (at->input, sizeof at->input, "%.*s",
                        (int)pxi_min (from->size, sizeof at->input), from->bytes);
    }
}

/* Return false if the message violates the protocol. */
static bool take_message (struct run *in, channel_message *message)
{
    px_data value;
    if (message->kind == DRIVER_REQUEST || message->kind == DRIVER_FETCH) {
        if (message->id <= in->driver.last_id || message->id > INT64_MAX)
            return false;
        in->driver.last_id = message->id;
    }
    if (message->kind == DRIVER_REQUEST)
        return take_request (in, message);
    if (message->kind == DRIVER_CANCEL)
        cancel (in, message->id);
    else if (message->kind == DRIVER_NAME)
        take_name (in, message);
    else if (message->kind == DRIVER_END)
        in->driver.has_ended = true;
    else if (message->kind == DRIVER_FETCH && !in->driver.has_ended &&
             in->settings.fleet.head.is_driven && channel_take (message, &value, sizeof value))
        fetches_add (in, message->id, &value);
    else
        return message->kind == DRIVER_REPORT && take_report (in, message);
    return true;
}

/* End a cancelled DRIVEN_PREPARES without its host, which may be slow, unless its files are being committed. */
static void withdraw (struct run *in, struct command *start)
{
    const char *host = start->attempts[0].last.peer;
    const uint64_t age_ns = px_now_ns () - start->begun_ns;
    const rerun_host *known = rerun_find (&in->policy, host, false);
    if (!start->is_away || !fleet_accept (in->fleet, start->serial))
        return;
    if (age_ns >= SLOW_START_NS + pxi_fixed_patience_ns () && *host &&
        !fleet_is_here (in->fleet, host) && !(known && known->n_successes) &&
        !in->driver.has_told_of_start) {
        output_tell ("peer-run: %s was not used: its workers were still starting after %.0f s\n",
                     host, (double)age_ns / 1e9);
        in->driver.has_told_of_start = true;
    }
    channel_complete (&in->driver.channel, start->item.number,
                      (driver_completion){.status = DRIVER_CANCELLED}, "", NULL, 0);
    in->driver.has_withdrawn = true;
    control_drop (in->control, start->item.number);
    numbers_release (in, start, 0);
    run_forget (start);
    wakeup_ring (NULL);
}

/* Workers see only the latest request to kill, and may miss it. So the cancelled commands take turns until they have
 * ended. */
static void kill_next (struct run *in)
{
    uint64_t first = UINT64_MAX, next = UINT64_MAX;
    uint32_t n = 0;
    EACH_COMMAND (at, in)
    {
        if (at->is_cancelled && prepares (in, &at->item) &&
            !(head_of (in, &at->item).flags & DRIVEN_INTERRUPTS))
            withdraw (in, at);
        if (!at->is_cancelled)
            continue;
        n++;
        first = pxi_min (first, at->item.number);
        if (at->item.number > in->driver.killed)
            next = pxi_min (next, at->item.number);
    }
    in->driver.killed = next < UINT64_MAX ? next : first;
    in->driver.kill_ns = n ? px_deadline_ns (KILL_NS) : PX_FOREVER;
    if (!n)
        return;
    in->order.killed = in->driver.killed;
    fleet_order (in->fleet, &in->order);
}

static void hang_up (struct run *in, const char *fault)
{
    wakeup_unwatch (in->driver.channel.fd);
    output_divert (NULL, NULL);
    in->driver.is_gone = true;
    if (!fault) {
        stopping_lose_reader (SIGPIPE);
        return;
    }
    run_complain ("--driver", fault);
    in->failed = true;
    control_halt_now (in->control);
    wakeup_ring (NULL);
}

void driver_serve (struct run *in, bool is_readable)
{
    char why[PX_WHY_SIZE];
    channel *with = &in->driver.channel;
    driver_status status;
    if (is_readable)
        channel_read (with);
    for (channel_message next; !in->driver.is_gone && channel_next (with, &next);) {
        if (take_message (in, &next))
            continue;
        pxi_format (
            why, sizeof why,
            "the message of kind %u with id %" PRIu64
            " is unknown, too short or out of order; check the program on the --driver socket",
            (unsigned)next.kind, next.id);
        hang_up (in, why);
    }
    if (with->is_closed && !in->driver.is_gone)
        hang_up (in, with->is_foreign ? "the first message must be HELLO with version 1; use a "
                                        "peer-run that is at least as new as the driver"
                                      : NULL);
    for (uint64_t id; fetches_next (in, &id, &status, why);)
        channel_complete (with, id, (driver_completion){.status = status}, why, NULL, 0);
    if (memcmp (&in->driver.hosts, &in->hosts, sizeof in->hosts)) {
        in->driver.hosts = in->hosts;
        channel_put (with, DRIVER_HOSTS, 0, &in->hosts, sizeof in->hosts, NULL, 0);
    }
    if (in->driver.kill_ns != PX_FOREVER && px_now_ns () >= in->driver.kill_ns)
        kill_next (in);
    drain (in, NULL, 0);
}

/* ---- starting requests ------------------------------------------------------------------------ */

static bool is_lane_used (const void *context, int lane)
{
    const struct run *in = context;
    EACH_COMMAND (at, in)
    {
        if (at->home == lane || at->lane == lane ||
            at->before.serial >> COMMAND_LANE_SHIFT == (uint64_t)lane)
            return true;
    }
    return false;
}

static px_resources resources_of (const command_plan *plan, px_resources given)
{
    if (!given.cpus && !given.gpus && !given.memory)
        return given;
    return (px_resources){.cpus = given.cpus ? given.cpus : (uint32_t)plan->cpus,
                          .gpus = given.gpus ? given.gpus : plan->needs_gpu,
                          .memory = given.memory ? given.memory : plan->memory};
}

static bool admit (struct run *in, const pending *request, tokens *granted)
{
    const px_resources *needs = &request->options.resources;
    const uint64_t peer = head_of (in, &request->item).worker.peer;
    const numbers_request wanted = {
        .functions = request->call.name,
        .is_local = (request->options.flags & DRIVER_LOCAL) || (peer && peer == in->local.id),
        .is_bound = peer || *request->need || needs->gpus ||
                    (needs->memory && needs->memory > pxi_capacity_memory_bytes ())};
    *granted = (tokens){0};
    return driver_is_upkeep (in, &request->item) || prepares (in, &request->item) ||
           numbers_admit (in, &wanted, granted);
}

/* A request for which there is no lane or token now lets later ones pass. */
queue_answer driver_next (struct run *in, struct command *next)
{
    char why[PX_WHY_SIZE];
    PXI_LIST_EACH_OF_SAFE (pending, at, in_driver, &in->driver.pending) {
        if (!admit (in, at, &next->tokens))
            continue;
        int home = fleet_home (in->fleet, &at->options, at->need, is_lane_used, in, why);
        if (home == FLEET_REFUSED) {
            complete_unstarted (in, at, DRIVER_REFUSED, why);
            drain (in, NULL, 0);
        }
        if (home < 0)
            continue;
        next->item = at->item;
        next->call = at->call;
        next->home = home;
        next->resources = resources_of (&in->settings.fleet.head, at->options.resources);
        next->is_cancelled = at->is_cancelled;
        in->driver.kill_ns = at->is_cancelled ? 0 : in->driver.kill_ns;
        pxi_list_remove (&at->in_driver);
        free (at);
        return QUEUE_ITEM;
    }
    return in->driver.has_ended && pxi_list_is_empty (&in->driver.pending) && !in->fetches.size
               ? QUEUE_END
               : QUEUE_LATER;
}

bool driver_open (struct run *in)
{
    const int fd = (int)in->settings.driver;
    pxi_list_init (&in->driver.pending);
    in->driver.kill_ns = PX_FOREVER;
    if (!fd || fcntl (fd, F_SETFD, FD_CLOEXEC) != 0 || !wakeup_watch (fd))
        return !fd;
    in->driver.channel = channel_open (fd);
    output_divert (warn, in);
    return true;
}

void driver_close (struct run *in)
{
    output_divert (NULL, NULL);
    PXI_LIST_EACH_OF_SAFE (pending, at, in_driver, &in->driver.pending)
        pending_free (at);
    fetches_close (in);
    if (in->driver.channel.fd)
        channel_close (&in->driver.channel);
}
