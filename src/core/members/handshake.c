/* Handshakes: one exchange per pair of peers and interval, for all attempts between them.
 *
 * The master lists what it believes the worker has, and the worker answers with what it has. So one exchange shows to
 * both sides that the other one lives, and which attempts the worker no longer has. Any other message counts as a sign
 * of life, too. Silence past the pair's detection time (core/members/detection.h) ends the relation on the side that
 * hears nothing: the master repeats the subtasks, the worker abandons its runs (docs/protocol.md, rule 4). If no other
 * peer could take the work, both sides may wait longer (core/members/patience.c).
 *
 * A master that can only wait does not wait for the interval. It asks silent workers out of turn, and if one answers
 * none of several questions, its attempts are late (core/straggler.c), but the peer does not count as dead. A wrong
 * suspicion costs a second attempt on an idle slot, a wrong death much more. */

#include "core/branch.h"
#include "core/feed.h"
#include "core/forecast.h"
#include "core/members/handshake.h"
#include "core/members/patience.h"
#include "core/members/view.h"
#include "core/orphans/orphans.h"
#include "core/place.h"
#include "core/requests/requests.h"
#include "core/sent.h"
#include "core/state.h"
#include "core/straggler.h"
#include "core/subtree.h"
#include "core/worker.h"

enum {
    /* steps of the detection time without an answer: twice the limit of silence, so that loss alone is none */
    UNANSWERED_LOST = 12,
    MISSING_LOST = 2,   /* acks without an attempt that both orders of arrival can explain once */
    HURRIED_SILENT = 4, /* questions out of turn: the first is three pauses old then */
};

#define BETTER_NS (5 * PXI_MS)  /* between tellings of better values */
#define HURRY_NS (100 * PXI_MS) /* between questions out of turn, or two round trips */

static void relation_tick (pxi_core *core, void *owner);
static void offer_patience (pxi_core *core, void *owner);

void pxi_handshake_begin (pxi_core *core, pxi_peer *peer)
{
    if (pxi_timer_is_set (&peer->timer))
        return;
    peer->relation_ns = core->now_ns;
    if (core->config.patience_ns && peer->n_away)
        pxi_timer_set (core, &peer->timer, offer_patience, peer, core->now_ns + 1);
    else
        pxi_timer_set (core, &peer->timer, relation_tick, peer, core->now_ns + core->handshake_ns);
}

/* `checks`: an attempt that the answer does not list counts as missing. */
static void send_handshake (pxi_core *core, pxi_peer *peer, bool checks)
{
    uint32_t n_most = pxi_min (peer->n_away, PXI_KEYS_MAX);
    pxi_key *keys = pxi_core_scratch (core, n_most * sizeof *keys);
    if (!keys)
        return;
    pxi_handshake_message *message =
        &SEND (core, peer, PXI_HANDSHAKE, .handshake.number = ++peer->sequence)->handshake;
    PXI_LIST_EACH_OF (pxi_attempt_state, attempt, at_peer, &peer->away) {
        if (message->n_keys == n_most)
            break;
        if (checks && !attempt->handshake)
            attempt->handshake = peer->sequence;
        pxi_key *key = &keys[message->n_keys++];
        if (pxi_subtree_is_duplicate (attempt)) {
            if (key != &keys[message->n_duplicates])
                *key = keys[message->n_duplicates];
            key = &keys[message->n_duplicates++];
        }
        *key = (pxi_key){attempt->subtask->id, attempt->number};
    }
    message->keys = keys;
    pxi_patience_offer (core, peer, message);
}

/* A pause may begin before the first regular handshake. This one may overtake the attempts. */
static void offer_patience (pxi_core *core, void *owner)
{
    pxi_peer *peer = owner;
    if (peer->n_away)
        send_handshake (core, peer, false);
    pxi_timer_set (core, &peer->timer, relation_tick, peer, peer->relation_ns + core->handshake_ns);
}

static void lose_away (pxi_core *core, pxi_peer *peer)
{
    for (pxi_list *link; (link = pxi_list_first (&peer->away));)
        pxi_branch_lost (core, PXI_LIST_ENTRY (link, pxi_attempt_state, at_peer));
}

void pxi_handshake_lost (pxi_core *core, pxi_peer *peer, const char *why)
{
    peer->pins++;
    if (peer->n_away || peer->n_runs)
        SAY (core, "%s %s -> %u attempts there lost, %u for it abandoned", pxi_core_name (peer),
             why, peer->n_away, peer->n_runs);
    pxi_patience_end (peer);
    lose_away (core, peer);
    pxi_place_forget_peer (core, peer);
    pxi_worker_forget_peer (core, peer);
    peer->pins--;
}

/* Handshakes go on, so that the link is opened again. Their absence must not count once the peer is heard. */
static void await (pxi_core *core, pxi_peer *peer)
{
    peer->mastered_ns = core->now_ns;
    peer->n_unanswered = 0;
    if (peer->n_away)
        send_handshake (core, peer, true);
    pxi_timer_set (core, &peer->timer, relation_tick, peer, core->now_ns + core->handshake_ns);
}

static bool ignores_handshakes (const pxi_core *core, const pxi_peer *peer)
{
    return peer->n_unanswered * core->handshake_ns >=
           UNANSWERED_LOST * pxi_detection_step_ns (core, peer);
}

static void relation_tick (pxi_core *core, void *owner)
{
    pxi_peer *peer = owner;
    if (!peer->n_away && !peer->n_runs) {
        pxi_patience_end (peer);
        pxi_view_unref (core, peer);
        return;
    }
    uint64_t since_ns = pxi_max (peer->heard_ns, peer->relation_ns);
    const bool has_ended = pxi_ended_seems (core, peer, since_ns);
    if (has_ended || pxi_is_overdue (core, peer, since_ns)) {
        pxi_view_unresponsive (core, peer);
        peer->silent_ns = core->now_ns;
        if (!has_ended && pxi_patience_waits (core, peer, since_ns)) {
            await (core, peer);
            return;
        }
        pxi_handshake_lost (core, peer, "silent past the limit");
        pxi_view_unref (core, peer);
        return;
    }
    pxi_patience_end (peer);
    const bool arrives = pxi_view_arrives (core, peer); /* then handshakes may wait behind that */
    if (peer->n_runs && !arrives && !pxi_patience_misses (core, peer) &&
        pxi_is_overdue (core, peer, peer->mastered_ns)) {
        /* Alive, but no longer our master: its CANCEL was lost, and it has nothing else here. */
        SAY (core, "no handshake from %s -> %u attempts abandoned", pxi_core_name (peer),
             peer->n_runs);
        pxi_worker_abandon (core, peer);
    }
    if (!peer->n_away)
        peer->n_unanswered = 0;
    if (ignores_handshakes (core, peer) && !arrives && !pxi_patience_asks_on (core, peer)) {
        /* The peer is heard, but does not hear us: perhaps subtasks never reached it. It abandons the others. */
        SAY (core, "%s answers no handshake -> %u attempts there lost", pxi_core_name (peer),
             peer->n_away);
        peer->n_unanswered = 0;
        lose_away (core, peer);
    }
    if (peer->n_away) {
        peer->n_unanswered++;
        send_handshake (core, peer, true);
    }
    pxi_timer_set (core, &peer->timer, relation_tick, peer, core->now_ns + core->handshake_ns);
}

void pxi_handshake_hurry (pxi_core *core, pxi_peer *peer)
{
    uint64_t pause_ns = pxi_max (HURRY_NS, 2 * peer->rtt_ns);
    if (peer->heard_ns >= peer->hurried_ns)
        peer->n_hurried = 0;
    uint64_t since_ns = pxi_max (pxi_max (peer->heard_ns, peer->hurried_ns), peer->relation_ns);
    if (peer->n_hurried < HURRIED_SILENT && pxi_silent_ns (core, since_ns) >= pause_ns) {
        peer->n_hurried++;
        peer->hurried_ns = core->now_ns;
        send_handshake (core, peer, true);
    }
}

bool pxi_handshake_silent (const pxi_peer *peer)
{
    return peer->n_hurried == HURRIED_SILENT && peer->heard_ns < peer->hurried_ns;
}

static void tell_better (pxi_core *core, void *owner)
{
    core->better_ns = core->now_ns;
    PXI_LIST_EACH_OF (const pxi_peer, peer, in_core, &core->all_peers) {
        if (!peer->unresponsive && (peer->n_away || peer->n_runs))
            SEND (core, peer, PXI_HANDSHAKE_ACK, .best_job = core->better);
    }
}

/* Send better values by a message of their own. Messages about work carry them, too, but there may be none for a whole
 * interval, in which a search looks in the wrong places. An answer to no handshake, without reports, changes nothing
 * else. */
void pxi_handshake_better (pxi_core *core, const pxi_event *event)
{
    if (pxi_timer_is_set (&core->better_timer) && !pxi_same_job (core->better, event->job))
        tell_better (core, core); /* a message has the values of one job only */
    core->better = event->job;
    uint64_t next_ns = core->better_ns + BETTER_NS;
    if (!pxi_timer_is_set (&core->better_timer))
        pxi_timer_set (core, &core->better_timer, tell_better, core,
                       pxi_max (core->now_ns, next_ns));
}

static bool listed (const pxi_key *keys, uint32_t n, pxi_key key)
{
    for (uint32_t i = 0; i < n; i++) {
        if (pxi_same_key (keys[i], key))
            return true;
    }
    return false;
}

/* Stop runs that the master no longer lists: a CANCEL or an answer of ours was lost. Not at once, because the list may
 * be older than the attempt. */
static void abandon_unlisted (pxi_core *core, pxi_peer *master,
                              const pxi_handshake_message *message)
{
    if (message->n_keys == PXI_KEYS_MAX)
        return;
    PXI_LIST_EACH_OF_SAFE (pxi_run, run, at_master, &master->runs) {
        bool settled = core->now_ns - run->attached_ns > pxi_detection_step_ns (core, master);
        if (settled && !run->stopped && !listed (message->keys, message->n_keys, run->spec.key) &&
            !PXI_MUTANT (UNLISTED_RUNS_ON)) {
            SAY (core, "%s no longer wants s%llu.%u -> abandoned", pxi_core_name (master),
                 SAY_KEY (run->spec.key));
            pxi_worker_let_go (core, run, false);
        }
    }
}

void pxi_handshake_came (pxi_core *core, pxi_peer *master, const pxi_handshake_message *message)
{
    master->mastered_ns = core->now_ns;
    pxi_patience_take (master, message);
    abandon_unlisted (core, master, message);
    uint32_t n = 0, n_most = master->n_runs + message->n_keys;
    n_most = pxi_min (n_most, PXI_KEYS_MAX);
    pxi_report *reports = pxi_core_scratch (core, n_most * sizeof *reports);
    if (!reports)
        return;
    PXI_LIST_EACH_OF (pxi_run, run, at_master, &master->runs) {
        run->tree.is_duplicate = listed (message->keys, message->n_duplicates, run->spec.key);
        if (n < n_most && !run->stopped)
            reports[n++] = pxi_subtree_report (core, run);
    }
    for (uint32_t i = 0; i < message->n_keys && n < n_most; i++) {
        if (pxi_sent_again (core, master, message->keys[i]))
            reports[n++] = (pxi_report){.key = message->keys[i]};
    }
    n = pxi_orphans_report (core, master, reports, n, n_most);
    SEND (core, master, PXI_HANDSHAKE_ACK,
          .ack = {.number = message->number, .reports = reports, .n_reports = n});
}

static const pxi_report *report_of (const pxi_ack_message *message,
                                    const pxi_attempt_state *attempt)
{
    const pxi_key key = {attempt->subtask->id, attempt->number};
    for (uint32_t i = 0; i < message->n_reports; i++) {
        if (pxi_same_key (message->reports[i].key, key))
            return &message->reports[i];
    }
    return NULL;
}

/* Note that the worker has the attempt. Its answer to the probe may have been lost. */
static void confirm (pxi_core *core, pxi_attempt_state *attempt, const pxi_report *report)
{
    attempt->missing = 0;
    attempt->confirmed = true;
    attempt->returns = !report->run_ns;
    attempt->waits = report->waits;
    if (report->run_ns)
        attempt->runs_ns = core->now_ns;
    attempt->subtask->job->heard_of = true;
    attempt->spent_ns = pxi_max (attempt->spent_ns, report->spent_ns);
    attempt->family = report->family ? report->family : attempt->family;
}

void pxi_handshake_receipt (pxi_core *core, const pxi_peer *master,
                            const pxi_dispatch_message *dispatch)
{
    uint32_t n = 0;
    pxi_report *reports = NULL;
    for (uint32_t i = 0; i < dispatch->n_attempts; i++) {
        if (dispatch->attempts[i].size_bytes < PXI_BULK_BYTES)
            continue;
        if (reports || (reports = pxi_core_scratch (core, dispatch->n_attempts * sizeof *reports)))
            reports[n++] = (pxi_report){.key = dispatch->attempts[i].key, .run_ns = 1};
    }
    if (n)
        SEND (core, master, PXI_HANDSHAKE_ACK, .ack = {.reports = reports, .n_reports = n});
}

static void take_receipt (pxi_core *core, pxi_peer *worker, const pxi_ack_message *message)
{
    uint64_t bytes = 0, sent_ns = 0;
    for (uint32_t i = 0; i < message->n_reports; i++) {
        pxi_attempt_state *attempt = pxi_branch_find (core, worker, message->reports[i].key);
        if (!attempt || attempt->confirmed)
            continue;
        pxi_forecast_confirm (core, attempt);
        bytes += attempt->subtask->spec.size_bytes;
        sent_ns = attempt->sent_ns;
    }
    if (!bytes)
        return;
    pxi_forecast_received (core, worker, sent_ns, bytes);
    pxi_feed (core, worker);
}

void pxi_handshake_answered (pxi_core *core, pxi_peer *worker, const pxi_ack_message *message)
{
    worker->n_unanswered = 0;
    if (!message->number) {
        take_receipt (core, worker, message);
        return;
    }
    PXI_LIST_EACH_OF_SAFE (pxi_attempt_state, attempt, at_peer, &worker->away) {
        if (!attempt->handshake || attempt->handshake > message->number)
            continue;
        const pxi_report *report = report_of (message, attempt);
        if (report) {
            confirm (core, attempt, report);
            if (!pxi_branch_limit (core, attempt, report->run_ns))
                pxi_straggler_reported (core, attempt, report);
            continue;
        }
        if (core->sending_ns && attempt->sent_ns >= core->sending_ns &&
            !PXI_MUTANT (LARGE_INPUT_MISSED)) {
            attempt->travels_ns = core->now_ns;
            continue;
        }
        /* An answer that was on its way already would show the same order of arrival again. */
        attempt->handshake = worker->sequence + 1;
        bool ends = attempt->subtask->spec.once; /* the subtask, so it is waited for longer */
        if (++attempt->missing < MISSING_LOST || PXI_MUTANT (MISSING_IGNORED) ||
            (ends && core->now_ns - attempt->sent_ns < pxi_detection_ns (core, worker)))
            continue;
        SAY (core, "%s does not have s%llu.%u -> lost", pxi_core_name (worker),
             SAY_ID (attempt->subtask->id), attempt->number);
        pxi_branch_lost (core, attempt);
    }
}

/* A host that refuses connections at a peer's address is there, and has no process that takes them. So either the peer
 * has ended, or it never could be reached there and speaks by its own connections. In the second case it is heard soon,
 * since two peers that share work hear each other at every interval of handshakes. So a peer that is silent after a
 * refusal is lost after two intervals. Silence alone proves it after six, since a host or a link that is lost refuses
 * nothing. */
enum { REFUSED_LOST = 2 };

void pxi_ended_refused (pxi_core *core, pxi_peer *peer)
{
    SAY (core, "%s: its host refuses connections -> lost if it is not heard soon",
         pxi_core_name (peer));
    peer->refused_ns = core->now_ns;
    pxi_home_doubt (core, peer->record.id, REFUSED_LOST * pxi_detection_step_ns (core, peer));
}

bool pxi_ended_seems (const pxi_core *core, const pxi_peer *peer, uint64_t since_ns)
{
    if (!peer || !peer->refused_ns)
        return false;
    since_ns = pxi_max (since_ns, peer->refused_ns);
    return pxi_silent_ns (core, since_ns) >= REFUSED_LOST * pxi_detection_step_ns (core, peer);
}
