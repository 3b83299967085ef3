/* Attempts change hands only by the rules, whatever a message says.
 *
 *   cancelled   what a master lets go of (its subtask has an outcome, its branch was closed) it cancels in
 *               the same step; only what ended, or the peer that it was at, needs no word
 *   result      what comes for an attempt that is not at its sender changes nothing
 *   said        once a worker has said what became of an attempt, it does not run there
 *   restarted   with the first word of a peer's new self, all that was shared with the former one ends
 *   stopped     what runs without a master is a root, a redo, an orphan, or was told to stop
 *
 * Looks are taken only around the events that can change them. */
#include "sim/state.h"

static bool is_result (const pxi_event *event)
{
    return event->kind == PXI_EV_MESSAGE && event->message->kind == PXI_RESULT;
}

static bool may_let_go (const pxi_event *event)
{
    return is_result (event) || event->kind == PXI_EV_BRANCH_CLOSED ||
           event->kind == PXI_EV_FINISHED;
}

/* The first word of a new self that this peer hears. */
static bool is_new_self (const pxi_sim_peer *peer, const pxi_message *message)
{
    if (message->from_incarnation < 2 || message->from == peer->id || message->to != peer->id ||
        message->to_incarnation != peer->incarnation)
        return false;
    const pxi_peer_look *look = pxi_sim_peer_find (peer, message->from);
    return look && look->record.incarnation < message->from_incarnation;
}

void pxi_custody_before_step (pxi_sim_peer *peer, const pxi_event *event)
{
    pxi_custody *custody = &peer->world->custody;
    custody->new_self = event->kind == PXI_EV_MESSAGE && is_new_self (peer, event->message);
    custody->looked = false;
    if (!may_let_go (event) && !custody->new_self)
        return;
    custody->n_before = pxi_core_away (peer->core, custody->before, SIM_LOOKS_MAX);
    custody->looked = custody->n_before <= SIM_LOOKS_MAX;
    custody->n_runs =
        custody->new_self ? pxi_core_runs (peer->core, custody->runs, SIM_LOOKS_MAX) : 0;
}

static bool holds (const pxi_away_look *looks, uint32_t n, uint64_t peer, pxi_key key)
{
    for (uint32_t i = 0; i < n; i++) {
        if (looks[i].peer == peer && pxi_same_key (looks[i].key, key))
            return true;
    }
    return false;
}

static bool is_cancelled (const pxi_actions *actions, uint64_t peer, pxi_key key)
{
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_message *message = &actions->items[i].message;
        if (actions->items[i].kind != PXI_DO_SEND || message->kind != PXI_CANCEL ||
            message->to != peer)
            continue;
        for (uint32_t k = 0; k < message->cancel.n_keys; k++) {
            if (pxi_same_key (message->cancel.keys[k], key))
                return true;
        }
    }
    return false;
}

static void check_cancelled (pxi_sim_peer *peer, const pxi_event *event, const pxi_actions *actions)
{
    pxi_custody *custody = &peer->world->custody;
    uint64_t from = is_result (event) ? event->message->from : 0;
    uint32_t n_after = pxi_core_away (peer->core, custody->after, SIM_LOOKS_MAX);
    if (n_after > SIM_LOOKS_MAX)
        return;
    for (uint32_t i = 0; i < custody->n_before; i++) {
        const pxi_away_look *look = &custody->before[i];
        if (look->peer == peer->id || look->peer == from ||
            holds (custody->after, n_after, look->peer, look->key) ||
            is_cancelled (actions, look->peer, look->key))
            continue;
        pxi_check_broken (peer, "cancelled: s%llu.%u at w%llu is let go without a word",
                          (ull)look->key.subtask, look->key.attempt, (ull)look->peer);
    }
}

/* One of its results is of an attempt that its sender holds of this subtask. */
static bool held_one_of (const pxi_custody *custody, const pxi_message *message, uint64_t subtask)
{
    for (uint32_t i = 0; i < message->result.n_results; i++) {
        pxi_key key = message->result.results[i].key;
        if (key.subtask == subtask &&
            holds (custody->before, custody->n_before, message->from, key))
            return true;
    }
    return false;
}

/* A subtask without attempts may be given back by a timer of the same step. */
static bool had_attempt (const pxi_custody *custody, uint64_t subtask)
{
    for (uint32_t i = 0; i < custody->n_before; i++) {
        if (custody->before[i].key.subtask == subtask)
            return true;
    }
    return false;
}

static void check_result (pxi_sim_peer *peer, const pxi_message *message,
                          const pxi_returned *returned, const pxi_actions *actions)
{
    pxi_custody *custody = &peer->world->custody;
    uint64_t from = message->from;
    if (holds (custody->before, custody->n_before, from, returned->key)) {
        /* Only an invented one has no payload: this time it was the liar's own attempt. */
        peer->world->falsified |= returned->result == PXI_RESULT_OK && !returned->blob;
        return;
    }
    if (held_one_of (custody, message, returned->key.subtask))
        return;
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_action *action = &actions->items[i];
        bool outcome = (action->kind == PXI_DO_COMPLETE && !action->root) ||
                       (action->kind == PXI_DO_GIVE_BACK && had_attempt (custody, action->subtask));
        if (outcome && action->subtask == returned->key.subtask)
            pxi_check_broken (peer, "result: of s%llu.%u, which w%llu does not have",
                              (ull)returned->key.subtask, returned->key.attempt, (ull)from);
    }
}

/* The new incarnation may have adopted the run, under another key. */
static bool is_unchanged (pxi_sim_peer *peer, const pxi_run_look *before)
{
    pxi_run_look *looks = peer->world->run_looks;
    uint32_t n = pxi_core_runs (peer->core, looks, SIM_LOOKS_MAX);
    for (uint32_t i = 0; i < n && i < SIM_LOOKS_MAX; i++) {
        if (looks[i].run == before->run)
            return looks[i].master == before->master && pxi_same_key (looks[i].key, before->key);
    }
    return false;
}

static void check_restarted (pxi_sim_peer *peer, uint64_t from)
{
    pxi_custody *custody = &peer->world->custody;
    uint32_t n_after = pxi_core_away (peer->core, custody->after, SIM_LOOKS_MAX);
    for (uint32_t i = 0; i < custody->n_before && n_after <= SIM_LOOKS_MAX; i++) {
        const pxi_away_look *look = &custody->before[i];
        if (look->peer == from && holds (custody->after, n_after, from, look->key))
            pxi_check_broken (peer, "restarted: s%llu.%u stays with a former w%llu",
                              (ull)look->key.subtask, look->key.attempt, (ull)from);
    }
    for (uint32_t i = 0; i < custody->n_runs && i < SIM_LOOKS_MAX; i++) {
        const pxi_run_look *look = &custody->runs[i];
        if (look->master == from && is_unchanged (peer, look))
            pxi_check_broken (peer, "restarted: s%llu.%u runs on for a former w%llu",
                              (ull)look->key.subtask, look->key.attempt, (ull)from);
    }
}

static void check_said (pxi_sim_peer *peer, const pxi_message *message)
{
    pxi_run_look *looks = peer->world->custody.runs;
    uint32_t n = pxi_core_runs (peer->core, looks, SIM_LOOKS_MAX);
    for (uint32_t i = 0; i < n && i < SIM_LOOKS_MAX; i++) {
        for (uint32_t k = 0; k < message->result.n_results && looks[i].master == message->to; k++) {
            const pxi_returned *said = &message->result.results[k];
            if (pxi_same_key (looks[i].key, said->key))
                pxi_check_broken (peer, "said: s%llu.%u of w%llu runs here after its result (%d)",
                                  (ull)said->key.subtask, said->key.attempt, (ull)message->to,
                                  said->result);
        }
    }
}

void pxi_custody_after_step (pxi_sim_peer *peer, const pxi_event *event, const pxi_actions *actions)
{
    const pxi_custody *custody = &peer->world->custody;
    if (custody->looked && custody->new_self)
        check_restarted (peer, event->message->from);
    if (custody->looked && may_let_go (event)) {
        /* a CANCEL needs memory; without it, the next handshake tells */
        if (!peer->world->config.short_of_memory)
            check_cancelled (peer, event, actions);
        /* those of a former self are lost in this step */
        uint32_t n = is_result (event) && !custody->new_self ? event->message->result.n_results : 0;
        for (uint32_t i = 0; i < n; i++)
            check_result (peer, event->message, &event->message->result.results[i], actions);
    }
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_action *action = &actions->items[i];
        if (action->kind == PXI_DO_SEND && action->message.kind == PXI_RESULT)
            check_said (peer, &action->message);
    }
}

/* ---- stopped ---------------------------------------------------------------------------------- */

static bool is_redo (const pxi_away_look *looks, uint32_t n, uint64_t run)
{
    for (uint32_t i = 0; i < n; i++) {
        if (looks[i].run == run)
            return true;
    }
    return false;
}

void pxi_custody_sweep (pxi_sim_peer *peer, const pxi_run_look *runs, uint32_t n_runs)
{
    pxi_custody *custody = &peer->world->custody;
    uint32_t n_away = pxi_core_away (peer->core, custody->after, SIM_LOOKS_MAX);
    if (n_away > SIM_LOOKS_MAX)
        return;
    for (uint32_t i = 0; i < n_runs; i++) {
        const pxi_run_look *look = &runs[i];
        pxi_sim_executor *executor = pxi_sim_peer_executor (peer, look->job);
        if (look->master || look->is_orphan || !executor || executor->root == look->run ||
            is_redo (custody->after, n_away, look->run))
            continue;
        if (pxi_virtual_runs (executor->virtual, look->run))
            pxi_check_broken (peer, "stopped: run %llu of s%llu.%u is nobody's, and goes on",
                              (ull)look->run, (ull)look->key.subtask, look->key.attempt);
    }
}
