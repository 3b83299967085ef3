#include "commands/cc/dispatcher.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/monitor/samples.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/fixed.h"
#include "base/number.h"
#include "base/wait.h"
#include "commands/cc/state.h"

#define END_NS (10 * PXI_SECOND) /* without a call */
#define FRESH_NS (100 * PXI_MS)  /* for which the list of hosts is reused */
#define IDLE_NS (50 * PXI_MS) /* a slot waits so long for the next call, before it takes one back */
#define ALONE_NS PXI_SECOND   /* until people hear that no other host is there */
#define LATE_NS PXI_SECOND /* beyond twice the longest call here, until a compiler is taken back */
#define QUIET_NS (500 * PXI_MS) /* for which the output of a remote recipe waits for its end */
enum {
    CLIENTS_MAX = 4096, /* further ones wait at the socket */
    BACKOFF_MS = 10,    /* while there is no descriptor for a client */
};

/* ---- clients ---------------------------------------------------------------------------------- */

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
    call->stays = call->asked.flags & CALL_STAYS;
    if (call->asked.kind == CALL_RECIPE) {
        call->key = fallback_key_of ((const char *const[]){"sh", "-c", call->request.bytes, NULL});
        call->kind = call->key.program | 1;
    }
    if (!by->build)
        answers_open_build (by, call->request.bytes);
    call->number = ++by->counts.known;
    answers_report (by, &by->counts);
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
        by->longest_ns = pxi_max (by->longest_ns, px_now_ns () - call->here_ns);
        if (!end.status && call->failed_at[0])
            away_blame (by, call);
        answers_count_end (by, call, &end);
    } else if (call->number && !call->is_over) {
        by->counts.known--;
        answers_report (by, &by->counts);
    }
    away_cancel (by, call);
    channel_close (&call->channel);
    call->is_over = true;
    call->here_ns = 0;
    EACH_CLIENT (at, by)
        at->lender = at->lender == call ? call->lender : at->lender;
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
    live_output_clear (&freed->early);
    free (freed->errors.bytes);
    free (freed->request.bytes);
    free (freed);
}

/* ---- deciding --------------------------------------------------------------------------------- */

static void run_here (client *call)
{
    call->here_ns = px_now_ns ();
    channel_put (&call->channel, DRIVER_GRANT, CALL_ID, NULL, 0, NULL, 0);
}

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
    /* A host may ask for files before the job knows that it has started. */
    if (call->host[0] && !is_due (by, call->started_ns + LATE_NS))
        return false;
    if (progress.attempts_away && (call->asked.kind != CALL_COMPILE ||
                                   !is_due (by, call->away_ns + 2 * by->longest_ns + LATE_NS))) {
        wake_at (by, px_deadline_ns (age_ns)); /* its host may still refuse it */
        return false;
    }
    away_discard (by, call, WASTE_LOST,
                  progress.attempts_away ? "it took much longer than the other commands"
                                         : AWAY_LOST);
    away_cancel (by, call);
    run_here (call);
    return true;
}

static void tell_alone (dispatcher *by)
{
    if (!by->alone_ns || by->hosts->has_others || !is_due (by, by->alone_ns))
        return;
    text_push (&by->lines, "commands run locally for now, because no other host is reachable");
    by->alone_ns = 0;
}

static bool is_piped (const call_packet *from, const call_packet *to)
{
    return from->pipes[1] && from->pipes[1] == to->pipes[0];
}

/* A running call may wait for those that it has started, and for its neighbours in a pipeline. So it lends them its
 * slot: the former one at a time. Return true if a call has started. */
static bool lend_slot (dispatcher *by, client *lender)
{
    bool is_lent = false, has_started = false;
    const call_packet *own = &lender->asked;
    EACH_CLIENT (at, by)
        is_lent |= at->lender == lender && at->here_ns && at->asked.parent == own->pid;
    EACH_CLIENT (at, by) {
        const bool is_child = at->asked.parent == own->pid;
        if (!waits (at) ||
            !((is_child && !is_lent) || is_piped (own, &at->asked) || is_piped (&at->asked, own)))
            continue;
        at->lender = lender;
        run_here (at);
        is_lent |= is_child;
        has_started = true;
    }
    return has_started;
}

static void lend_slots (dispatcher *by)
{
    for (bool goes_on = true; goes_on;) {
        goes_on = false;
        EACH_CLIENT (at, by)
            goes_on |= at->here_ns && lend_slot (by, at);
    }
}

/* Return false while recipes of its kind keep aborting on other hosts. */
static bool may_leave (dispatcher *by, client *call)
{
    const fallback_place place = fallback_choose (&by->kinds, &call->key, px_now_ns ());
    call->is_probe = place == FALLBACK_PROBE;
    return place != FALLBACK_LOCAL;
}

/* Calls that have to stay get the slots of this host first. */
static void decide (dispatcher *by)
{
    uint32_t n_here = 0, n_away = 0, slots = by->hosts->slots_here;
    if (by->is_full)
        by->full_ns = px_now_ns ();
    lend_slots (by);
    EACH_CLIENT (at, by) {
        n_here += at->here_ns && !at->lender;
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
    lend_slots (by);
    EACH_CLIENT (at, by) {
        if (at->away_ns)
            away_watch (by, at);
        if (at->away_ns && at->kind && is_due (by, at->away_ns + QUIET_NS))
            answers_send_early (at);
        if (waits (at))
            tell_alone (by);
        if (waits (at) && !at->stays && !at->job && n_away < by->hosts->slots_away &&
            may_leave (by, at)) {
            away_send (by, at);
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
    px_outcome outcome;
    size_t n_staged = 0, n_taken = 0; /* further results wait for the next batch */
    n = 2;
    EACH_CLIENT (at, by) {
        if (n_staged < COORDINATOR_BATCH_MAX && events[n + 1].revents &&
            px_job_wait (at->job, 0, &outcome) == PX_OK) {
            away_stage (by, at, &outcome);
            n_staged++;
        }
        n += 2;
    }
    n = 2;
    EACH_CLIENT (at, by) {
        if (events[n].revents)
            hear (by, at);
        if (at->job && px_job_wait (at->job, 0, &outcome) == PX_OK &&
            n_taken++ < COORDINATOR_BATCH_MAX)
            away_take_job (by, at, &outcome);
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

void dispatcher_run (int listener, hosts *with, const char *const *secrets, bool is_quiet)
{
    const coordinator_plan plan = {
        .peer = with->peer, .context = with, .wake = hosts_wake, .note_system = hosts_note_system};
    with->policy.tries_all = true;
    dispatcher own = {.hosts = with,
                      .counts = PX_REPORT_INIT,
                      .maker = {.coordinator = coordinator_open (&plan),
                                .secrets = secrets,
                                .may_lend = !with->wanted && !with->keeps_software},
                      .samples = pxi_samples_open (getenv (PXI_BENCH_VARIABLE)),
                      .alone_ns =
                          is_quiet ? 0 : px_deadline_ns (ALONE_NS + pxi_fixed_patience_ns ())};
    expect_signals ();
    pxi_list_init (&own.clients);
    if (!own.maker.coordinator)
        dispatcher_refuse (listener, strerror (errno));
    for (uint64_t end_ns = px_deadline_ns (END_NS);
         own.maker.coordinator && !is_due (&own, end_ns);) {
        bool had_clients = own.n_clients;
        wait_for_news (&own, listener);
        if (own.n_clients && px_now_ns () >= own.look_ns) {
            hosts_look (with);
            own.look_ns = px_deadline_ns (FRESH_NS);
        }
        coordinator_set_excess (own.maker.coordinator, with->excess_ns);
        own.wake_ns = coordinator_tick (own.maker.coordinator, 0);
        if (own.n_clients)
            wake_at (&own, px_deadline_ns (COORDINATOR_TICK_NS));
        away_take_output (&own);
        decide (&own);
        answers_flush (&own);
        answers_tell_sums (&own);
        if (own.samples >= 0)
            record_sample (&own);
        end_ns = own.n_clients || had_clients ? px_deadline_ns (END_NS) : end_ns;
    }
    close (listener);
    pxi_descriptor_close (own.samples);
    answers_close_build (&own);
    coordinator_close (&own.maker.coordinator);
    request_maker_free (&own.maker);
    px_peer_close (&with->peer, 0);
    rerun_free (&with->policy);
    table_clear (&own.told);
    free (own.lines.bytes);
}

void dispatcher_notify (int listener, const char *line)
{
    const bool has_client = poll (&(struct pollfd){.fd = listener, .events = POLLIN}, 1, 0) == 1;
    const int fd = has_client ? accept4 (listener, NULL, NULL, SOCK_CLOEXEC) : -1;
    if (fd < 0)
        return;
    channel with = channel_open (fd);
    channel_put (&with, DRIVER_WARNING, 0, line, strlen (line), NULL, 0);
    if (call_is_ours (fd))
        channel_flush (&with);
    channel_close (&with);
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
