#include "commands/cc/dispatcher.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <peerexec/talk.h>

#include "agent/monitor/samples.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/list.h"
#include "base/number.h"
#include "base/print.h"
#include "base/wait.h"
#include "commands/cc/request.h"
#include "commands/protocol/causes.h"
#include "commands/protocol/describe.h"
#include "commands/protocol/outputs.h"
#include "core/limits.h"
#include "wire/text.h"

#define END_NS (10 * PXI_SECOND) /* without a call */
#define FRESH_NS (100 * PXI_MS)  /* for which the list of hosts is reused */
#define IDLE_NS (50 * PXI_MS) /* a slot waits so long for the next call, before it takes one back */
#define ALONE_NS PXI_SECOND   /* until people hear that no other host is there */
#define LATE_NS PXI_SECOND /* beyond twice the longest call here, until a compiler is taken back */
enum {
    CLIENTS_MAX = 4096,           /* further ones wait at the socket */
    BACKOFF_MS = 10,              /* while there is no descriptor for a client */
    STARTS_MAX = 3,               /* of one call on other hosts */
    TOLD_OBSTACLE = ABORT_CAUSES, /* among the causes that were reported */
};

typedef struct client {
    pxi_list in_all;
    channel channel; /* closed = the client has gone, and only its job is left */
    uint64_t number; /* among all calls */
    call_packet asked;
    text request;     /* size 0 = it has not come yet */
    bool stays;       /* on this host */
    bool is_over;     /* the command has ended */
    uint64_t here_ns; /* when it got a slot of this host; 0 = it has none */
    px_job *job;      /* NULL = none */
    uint64_t away_ns; /* when the job began; 0 = its result is not wanted */
    request sent;
    uint32_t n_starts;
    text errors; /* of a remote failure. A local compiler writes to the terminal directly */
    char failed_at[PX_NAME_SIZE_MAX + 1], failure[LIMITS_WHY_SIZE];
} client;

typedef struct dispatcher {
    hosts *hosts;
    request_maker maker;
    pxi_list clients;
    size_t n_clients;
    px_job
        *build; /* the job that monitors show, with those of all calls as its parts; NULL = none */
    px_report counts;
    uint64_t wake_ns, look_ns; /* when a decision is due, and when the list of hosts expires */
    bool is_full;
    uint64_t longest_ns; /* time of a call here */
    uint64_t full_ns;    /* when all slots of this host were last taken */
    uint64_t alone_ns;   /* from when on a call that waits is news; 0 = never */
    uint32_t told;       /* a bit for each cause for which a call has stayed here */
    text lines;          /* for people, each with a NUL byte, until a client is there */
    int samples;         /* file of peer-bench; -1 = it does not measure this build */
} dispatcher;

#define EACH_CLIENT(at, in) PXI_LIST_EACH_OF_SAFE (client, at, in_all, &(in)->clients)

/* ---- the build -------------------------------------------------------------------------------- */

/* The root of this job only waits for the end of the build. Without it, calls are jobs of their own. */
static void open_build (dispatcher *by, char *program)
{
    static const command_plan plan;
    char name[PX_JOB_NAME_SIZE];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    describe_name (name, &program, 1);
    options.name = name;
    options.talks = 1;
    px_job_submit (by->hosts->peer, COMMAND_TASK, &plan, sizeof plan, &options, &by->build);
}

static void report (const dispatcher *by, const px_report *told)
{
    if (by->build)
        px_job_report (by->build, told);
}

static void count_end (dispatcher *by, client *call, const driver_completion *end)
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
    report (by, &told);
}

static void close_build (dispatcher *by)
{
    by->counts.is_total = 1;
    report (by, &by->counts);
    if (by->build && px_job_tell_end (by->build) == PX_OK)
        px_job_wait (by->build, px_deadline_ns (END_NS), &(px_outcome){0});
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
static void tell (dispatcher *by)
{
    client *to = NULL;
    EACH_CLIENT (at, by)
        to = at->request.size && !at->is_over ? at : to;
    for (size_t at = 0; to && at < by->lines.size; at += strlen (by->lines.bytes + at) + 1)
        send_line (&to->channel, by->lines.bytes + at);
    by->lines.size = to ? 0 : by->lines.size;
}

static void complete (dispatcher *by, client *call, const command_result *result, const char *host)
{
    const char *output = (const char *)(result + 1);
    driver_completion head = {.run_ns = result->run_ns,
                              .cpu_ns = command_cpu_ns (result),
                              .memory_bytes = command_peak_bytes (result)};
    strcpy (head.peer, host);
    channel_put (&call->channel, DRIVER_ERRORS, CALL_ID, output + result->output_size,
                 result->error_size, NULL, 0);
    channel_complete (&call->channel, CALL_ID, head, "", output, result->output_size);
    count_end (by, call, &head);
}

static void run_here (client *call)
{
    call->here_ns = px_now_ns ();
    channel_put (&call->channel, DRIVER_GRANT, CALL_ID, NULL, 0, NULL, 0);
}

static void tell_stay (dispatcher *by, const client *call, unsigned cause, const char *why)
{
    if (by->told >> cause & 1)
        return;
    by->told |= 1U << cause;
    text_put (&by->lines, call->sent.subject);
    text_put (&by->lines, " stays on this host: ");
    text_push (&by->lines, why);
}

static void leave_out (dispatcher *by, const char *host, const char *why, bool is_transient)
{
    char line[PX_WHY_SIZE];
    if (hosts_leave_out (by->hosts, host, why, is_transient, line))
        text_push (&by->lines, line);
}

/* ---- other hosts ------------------------------------------------------------------------------ */

/* From here on, no result of another host counts. */
static void give_up (dispatcher *by, client *call)
{
    request_end (&by->maker, &call->sent);
    call->away_ns = 0;
}

static void cancel (dispatcher *by, client *call)
{
    if (call->away_ns)
        px_job_cancel (call->job);
    give_up (by, call);
}

static void send_away (dispatcher *by, client *call)
{
    char why[PX_WHY_SIZE] = "";
    const text *input = &call->sent.bytes;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.need = by->hosts->need;
    options.why = why;
    options.part_of = by->build;
    options.question_context = by->maker.desk;
    call->stays = true; /* it leaves once */
    call->n_starts++;
    const char *obstacle = request_make (&by->maker, &call->asked, &call->request, &call->sent);
    if (!obstacle && px_job_submit (by->hosts->peer, COMMAND_CALL_TASK, input->bytes, input->size,
                                    &options, &call->job) == PX_OK)
        call->away_ns = px_now_ns ();
    else if (obstacle || *why)
        tell_stay (by, call, TOLD_OBSTACLE, obstacle ? obstacle : why);
    if (!call->away_ns)
        give_up (by, call);
}

static void take_bystanders (dispatcher *by, px_job *job)
{
    static px_bystander all[HOSTS_MAX];
    size_t n = px_job_bystanders (job, all, HOSTS_MAX);
    for (size_t i = 0; i < n && i < HOSTS_MAX; i++) {
        char line[PX_WHY_SIZE];
        const char *why = causes_explain (&all[i]);
        if (all[i].cause != PX_BYSTANDER_SILENT) {
            if (why || all[i].cause == PX_BYSTANDER_UNFIT)
                leave_out (by, all[i].peer_name, why, false);
        } else if (hosts_note_silence (by->hosts, all[i].peer_name)) {
            causes_print (line, sizeof line, all[i].peer_name, "is not used for now", why);
            text_push (&by->lines, line);
        }
    }
}

/* Return the result of a job, if it is whole. */
static const command_result *result_of (const px_outcome *outcome)
{
    command_result head;
    const char *at = outcome->bytes;
    return outcome->code == PX_OK && at && outputs_next (at, at + outcome->bytes_size, &head) &&
                   (!head.err || (head.flags & RESULT_HOST_PAUSES)) &&
                   !(head.flags & (RESULT_LARGE_OUTPUT | RESULT_LARGE_ERRORS | RESULT_LARGE_FILES |
                                   RESULT_IS_RECEIPT))
               ? outcome->bytes
               : NULL;
}

/* Return true if the files of a result are on this host now. The log of an abort changes nothing. */
static bool commit (dispatcher *by, const client *call, const void *log, size_t size)
{
    desk_verdict verdict;
    desk_commit (by->maker.desk, call->sent.serial, log, size, false, NULL, &verdict);
    if (verdict.answer == COMMIT_ABORT)
        tell_stay (by, call, pxi_min (verdict.cause, ABORT_CAUSES), verdict.why);
    return verdict.answer == COMMIT_DONE;
}

static void take_result (dispatcher *by, client *call, const command_result *result)
{
    char host[sizeof call->failed_at];
    size_t size = sizeof *result + result->output_size + result->error_size;
    const char *log = (const char *)result + size;
    bool has_log = call->sent.serial != 0, is_aborted = result->flags & RESULT_IS_ABORTED;
    pxi_format (host, sizeof host, "%.*s", PX_NAME_SIZE_MAX, result->peer);
    if (result->flags & RESULT_HOST_PAUSES) {
        causes_last_words (result, call->failure);
        leave_out (by, host, call->failure, true);
    } else if (has_log && request_has_escaped (&by->maker, &call->sent, log, result->files_size)) {
        call->stays = call->n_starts >= STARTS_MAX;
        if (call->stays)
            tell_stay (by, call, TOLD_OBSTACLE, "its headers are links to files of the system");
    } else if (result->fault ||
               (!is_aborted && command_status (result->exit_code, result->signal))) {
        text_add (&call->errors, log - result->error_size, result->error_size);
        strcpy (call->failed_at, host);
        causes_last_words (result, call->failure);
    } else if ((!has_log || commit (by, call, log, result->files_size)) && !is_aborted) {
        hosts_count (by->hosts, host, true);
        complete (by, call, result, host);
    }
}

static void take_job (dispatcher *by, client *call, const px_outcome *outcome)
{
    const command_result *result = call->away_ns ? result_of (outcome) : NULL;
    take_bystanders (by, call->job);
    if (result)
        take_result (by, call, result);
    give_up (by, call);
    px_job_free (&call->job);
}

/* ---- clients ---------------------------------------------------------------------------------- */

static void take_end (dispatcher *by, client *call, uint32_t status)
{
    char why[PX_WHY_SIZE];
    by->longest_ns = pxi_max (by->longest_ns, px_now_ns () - call->here_ns);
    pxi_format (why, sizeof why, "commands fail there, and not here: %s", call->failure);
    if (!status && call->failed_at[0] && hosts_count (by->hosts, call->failed_at, false))
        leave_out (by, call->failed_at, why, false);
}

/* The options of a dispatcher hold for all its calls, so a request has none. */
static bool take_request (dispatcher *by, client *call, channel_message *from)
{
    static const driver_request none;
    driver_request options;
    if (call->request.size || from->id != CALL_ID ||
        !channel_take (from, &options, sizeof options) || memcmp (&options, &none, sizeof none) ||
        !channel_take (from, &call->asked, sizeof call->asked))
        return false;
    text_add (&call->request, from->bytes, from->size);
    if (!call->request.size)
        return false;
    if (!by->build)
        open_build (by, call->request.bytes);
    call->number = ++by->counts.known;
    report (by, &by->counts);
    return true;
}

/* Any message but the request ends the call, and so does the end of the stream. */
static void hear (dispatcher *by, client *call)
{
    channel_message next;
    driver_completion end;
    bool has_next;
    channel_read (&call->channel);
    while ((has_next = channel_next (&call->channel, &next)) && next.kind == DRIVER_REQUEST &&
           take_request (by, call, &next))
        continue;
    if (!has_next && !call->channel.is_closed)
        return;
    if (has_next && call->here_ns && next.kind == DRIVER_COMPLETION &&
        channel_take (&next, &end, sizeof end)) {
        take_end (by, call, end.status);
        count_end (by, call, &end);
    } else if (call->number && !call->is_over) {
        by->counts.known--;
        report (by, &by->counts);
    }
    cancel (by, call);
    channel_close (&call->channel);
    call->is_over = true;
    call->here_ns = 0;
}

static void accept_one (dispatcher *by, int listener)
{
    int fd = accept4 (listener, NULL, NULL, SOCK_CLOEXEC);
    client *made = fd >= 0 && call_is_ours (fd) ? calloc (1, sizeof *made) : NULL;
    if (!made) {
        pxi_descriptor_close (fd);
        poll (NULL, 0, fd < 0 ? BACKOFF_MS : 0);
        return;
    }
    made->channel = channel_open (fd);
    pxi_list_add_last (&by->clients, &made->in_all);
    by->n_clients++;
}

static void client_free (dispatcher *in, client *freed)
{
    pxi_list_remove (&freed->in_all);
    in->n_clients--;
    free (freed->errors.bytes);
    free (freed->request.bytes);
    free (freed);
}

/* ---- deciding --------------------------------------------------------------------------------- */

static bool waits (const client *call)
{
    return call->request.size && !call->is_over && !call->here_ns && !call->away_ns;
}

static void wake_at (dispatcher *by, uint64_t at_ns)
{
    by->wake_ns = pxi_min (by->wake_ns, at_ns);
}

/* Return true if this time has come. Otherwise decide again then. */
static bool is_due (dispatcher *by, uint64_t at_ns)
{
    if (px_now_ns () >= at_ns)
        return true;
    wake_at (by, at_ns);
    return false;
}

/* A command in a shared directory may have written files, so only a compiler is taken back once it has started. Its
 * work is lost then, and some sources take much longer than others: so it has to be very late. */
static bool take_back (dispatcher *by, client *call)
{
    px_job_progress progress = {.size = sizeof progress};
    uint64_t age_ns = px_now_ns () - call->away_ns;
    if (!call->away_ns || !is_due (by, pxi_max (call->away_ns, by->full_ns) + IDLE_NS) ||
        px_job_progress_read (call->job, &progress) != PX_OK || progress.subtasks_done)
        return false;
    if (progress.attempts_away && (call->asked.kind != CALL_COMPILE ||
                                   !is_due (by, call->away_ns + 2 * by->longest_ns + LATE_NS))) {
        wake_at (by, px_deadline_ns (age_ns)); /* its host may still refuse it */
        return false;
    }
    cancel (by, call);
    run_here (call);
    return true;
}

static void tell_alone (dispatcher *by)
{
    if (!by->alone_ns || by->hosts->has_others || !is_due (by, by->alone_ns))
        return;
    text_push (&by->lines, "all commands run here: no other host is in reach");
    by->alone_ns = 0;
}

/* Calls that have to stay get the slots of this host first. */
static void decide (dispatcher *by)
{
    uint32_t n_here = 0, n_away = 0, slots = by->hosts->slots_here;
    if (by->is_full)
        by->full_ns = px_now_ns ();
    EACH_CLIENT (at, by) {
        n_here += at->here_ns != 0;
        n_away += at->away_ns != 0;
    }
    for (int all = 0; all < 2; all++) {
        EACH_CLIENT (at, by) {
            if (waits (at) && (at->stays || all) && n_here < slots) {
                run_here (at);
                n_here++;
            }
        }
    }
    EACH_CLIENT (at, by) {
        if (waits (at))
            tell_alone (by);
        if (waits (at) && !at->stays && n_away < by->hosts->slots_away) {
            send_away (by, at);
            n_away += at->away_ns != 0;
        }
        if (n_here < slots)
            n_here += take_back (by, at);
    }
    by->is_full = n_here >= slots;
}

/* Record the calls that are no jobs: the peer records the others. */
static void record_sample (const dispatcher *by)
{
    pxi_sample now = {
        .at_ns = px_now_ns (), .slots = by->hosts->slots_here, .known = by->counts.known};
    EACH_CLIENT (at, by) {
        now.running += at->here_ns != 0;
        now.waiting += waits (at);
    }
    now.open = now.running + now.waiting;
    pxi_sample_write (by->samples, (uint64_t)getpid (), &now);
}

/* ---- the loop --------------------------------------------------------------------------------- */

static void wait_for_news (dispatcher *by, int listener)
{
    static struct pollfd events[2 + 2 * CLIENTS_MAX];
    size_t n = 2;
    events[1] = (struct pollfd){.fd = by->hosts->bell, .events = POLLIN};
    events[0] =
        (struct pollfd){.fd = by->n_clients < CLIENTS_MAX ? listener : -1, .events = POLLIN};
    EACH_CLIENT (at, by) {
        int job = -1;
        if (at->job)
            px_job_fd (at->job, &job);
        short wanted = channel_flush (&at->channel) ? POLLIN : POLLIN | POLLOUT;
        events[n++] = (struct pollfd){.fd = at->channel.fd, .events = wanted};
        events[n++] = (struct pollfd){.fd = job, .events = POLLIN};
    }
    pxi_poll_until (events, n, by->wake_ns);
    if (events[1].revents && eventfd_read (by->hosts->bell, &(eventfd_t){0}) == 0)
        by->look_ns = 0;
    n = 2;
    EACH_CLIENT (at, by) {
        px_outcome outcome;
        if (events[n].revents)
            hear (by, at);
        if (at->job && px_job_wait (at->job, 0, &outcome) == PX_OK)
            take_job (by, at, &outcome);
        if (at->channel.fd < 0 && !at->job)
            client_free (by, at);
        n += 2;
    }
    if (events[0].revents)
        accept_one (by, listener);
}

static void die (int number)
{
    commit_stop ();
    signal (number, SIG_DFL);
    raise (number);
}

/* The committing thread blocks signals, but any other thread could take one and kill the process. */
static void expect_signals (void)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        if (signal (numbers[i], die) == SIG_IGN)
            signal (numbers[i], SIG_IGN);
    }
}

void dispatcher_run (int listener, hosts *with, const char *const *secrets, bool is_alone)
{
    const desk_plan plan = {.peer = with->peer, .context = with, .wake = hosts_wake};
    dispatcher own = {.hosts = with,
                      .counts = PX_REPORT_INIT,
                      .maker = {.desk = desk_open (&plan), .secrets = secrets},
                      .samples = pxi_samples_open (getenv (PXI_BENCH_VARIABLE)),
                      .alone_ns = is_alone ? 0 : px_deadline_ns (ALONE_NS)};
    expect_signals ();
    pxi_list_init (&own.clients);
    if (!own.maker.desk)
        dispatcher_refuse (listener, strerror (errno));
    for (uint64_t end_ns = px_deadline_ns (END_NS); own.maker.desk && !is_due (&own, end_ns);) {
        bool had_clients = own.n_clients;
        wait_for_news (&own, listener);
        if (own.n_clients && px_now_ns () >= own.look_ns) {
            hosts_look (with);
            own.look_ns = px_deadline_ns (FRESH_NS);
        }
        own.wake_ns = desk_tick (own.maker.desk, 0);
        if (own.n_clients)
            wake_at (&own, px_deadline_ns (DESK_TICK_NS));
        decide (&own);
        tell (&own);
        if (own.samples >= 0)
            record_sample (&own);
        end_ns = own.n_clients || had_clients ? px_deadline_ns (END_NS) : end_ns;
    }
    close (listener);
    pxi_descriptor_close (own.samples);
    close_build (&own);
    desk_close (&own.maker.desk);
    request_maker_free (&own.maker);
    px_peer_close (&with->peer, 0);
    free (own.lines.bytes);
}

void dispatcher_refuse (int listener, const char *why)
{
    enum { NEXT_MS = 100 };
    while (poll (&(struct pollfd){.fd = listener, .events = POLLIN}, 1, NEXT_MS) == 1) {
        int fd = accept4 (listener, NULL, NULL, SOCK_CLOEXEC);
        if (fd < 0)
            return;
        channel with = channel_open (fd);
        channel_complete (&with, CALL_ID, (driver_completion){.status = DRIVER_REFUSED}, why, NULL,
                          0);
        if (call_is_ours (fd))
            channel_flush (&with);
        channel_close (&with);
    }
}
