/* Questions of tasks that run here, until their answers have come: the asking side of dialog.h.
 *
 * A question is sent at once, unless it is very large or the submitting peer is not known to be trusted. Then a
 * CHECK goes first. A shared question first waits for the core, which may get its answer from another peer. One thread,
 * the loop's. */
#include <stdlib.h>

#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/monitor/monitor.h"
#include "agent/process/executors.h"
#include "agent/transfer/state.h"

/* A larger question is not sent before the submitting peer has agreed to its size. */
#define AT_ONCE_MAX (16 * PXI_PART_BYTES)
/* Silence is counted in checks, so that a peer that was paused does not blame the other one. */

typedef struct pxi_ask {
    pxi_list in_asks;
    uint64_t executor, token;
    pxi_job_id job;
    uint64_t peer; /* that is asked */
    uint64_t number;
    pxi_bytes *bytes;
    /* From 1; rises whenever the question is sent. A CHECK has it only if it cannot overtake the question, so a LACK
     * that repeats it proves a loss. */
    uint64_t round;
    pxi_dialog_sent sent;
    uint64_t check_ns;
    uint32_t n_silent; /* checks since the submitting peer was last heard */
    bool is_trusted;   /* that peer is known to take questions from this one */
    bool is_shared;
    bool is_held;        /* until the core has decided where its answer comes from */
    pxi_piece_name name; /* of that answer */
} pxi_ask;

static void check_all (pxi_agent *agent, void *unused);

static void ask_free (pxi_ask *ask)
{
    pxi_list_remove (&ask->in_asks);
    pxi_bytes_release (ask->bytes);
    free (ask);
}

void pxi_asks_fini (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (pxi_ask, ask, in_asks, &agent->travel->asks.all)
        ask_free (ask);
}

static void answer_task (pxi_agent *agent, uint64_t number, uint64_t token, px_err err,
                         pxi_bytes *bytes)
{
    pxi_agent_executor *executor = pxi_map_pointer (&agent->executors, number);
    if (executor && executor->job) /* else its tasks are cancelled, and it may be closed */
        pxi_executors_submit (executor,
                              PXI_COMMAND (ANSWER, answer, .token = token, .err = err,
                                           .bytes = bytes ? pxi_bytes_acquire (bytes) : NULL));
}

static void finish (pxi_agent *agent, pxi_ask *ask, px_err err, pxi_bytes *answer)
{
    pxi_dialog_drop (agent, &ask->sent);
    answer_task (agent, ask->executor, ask->token, err, answer);
    ask_free (ask);
}

/* ---- the submitting peer --------------------------------------------------------------------- */

/* Fill asks.origin from the view, unless it is about this peer already. */
static void find_origin (pxi_agent *agent, uint64_t id)
{
    pxi_asks *asks = &agent->travel->asks;
    uint32_t n;
    if (asks->origin.id == id)
        return;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    uint32_t i = 0;
    while (i < n && looks[i].record.id != id)
        i++;
    asks->origin.id = id;
    asks->origin.address = i < n && !looks[i].leaving ? looks[i].record.address : (pxi_address){0};
    asks->origin.is_trusted = false;
    free (looks);
}

static bool trusts (pxi_agent *agent, uint64_t id)
{
    if (id == agent->id || pxi_core_trusts (agent->core, id))
        return true;
    find_origin (agent, id);
    return agent->travel->asks.origin.is_trusted;
}

static pxi_dialog_message message_of (pxi_agent *agent, const pxi_ask *ask, pxi_dialog_kind kind)
{
    pxi_dialog_message message = {.kind = kind,
                                  .peer = ask->peer,
                                  .number = ask->number,
                                  .job = ask->job,
                                  .size = pxi_bytes_size (ask->bytes),
                                  .bytes = kind == PXI_DIALOG_ASK ? ask->bytes : NULL};
    if (message.peer == agent->id)
        return message;
    const pxi_seen *seen = pxi_mail_seen (agent, message.peer);
    find_origin (agent, message.peer);
    message.link = seen ? seen->link : 0;
    message.address = agent->travel->asks.origin.address;
    return message;
}

/* ---- other peers ----------------------------------------------------------------------------- */

static void check_after (pxi_agent *agent, pxi_ask *ask, uint64_t wait_ns)
{
    ask->check_ns = pxi_clock_ns () + wait_ns;
    pxi_dialog_wake (agent, &agent->travel->asks.due, check_all, ask->check_ns);
}

static void send_question (pxi_agent *agent, pxi_ask *ask, uint64_t frame_max)
{
    pxi_dialog_message message = message_of (agent, ask, PXI_DIALOG_ASK);
    message.frame_max = frame_max;
    message.round = ask->is_shared;
    ask->round++;
    px_err err = pxi_dialog_send (agent, &message, &ask->sent);
    if (err == PX_ETOOBIG)
        finish (agent, ask, err, NULL);
    else
        check_after (agent, ask, err == PX_OK ? PXI_DIALOG_CHECK_NS : PXI_DIALOG_RETRY_NS);
}

static void send_check (pxi_agent *agent, pxi_ask *ask)
{
    pxi_dialog_message message = message_of (agent, ask, PXI_DIALOG_CHECK);
    message.round = pxi_dialog_is_sending (agent, &ask->sent) ? 0 : ask->round;
    ask->n_silent += !pxi_core_waits_for_peer (agent->core, ask->peer);
    pxi_dialog_send (agent, &message, NULL);
    check_after (agent, ask, PXI_DIALOG_CHECK_NS);
}

static void check_all (pxi_agent *agent, void *unused)
{
    pxi_asks *asks = &agent->travel->asks;
    uint64_t now_ns = pxi_clock_ns ();
    asks->origin.id = 0; /* it may have moved */
    PXI_LIST_EACH_OF_SAFE (pxi_ask, ask, in_asks, &asks->all) {
        if (ask->peer == agent->id || ask->is_held)
            continue;
        if (ask->check_ns > now_ns)
            pxi_dialog_wake (agent, &asks->due, check_all, ask->check_ns);
        else if (ask->n_silent * PXI_DIALOG_CHECK_NS < pxi_dialog_lost_ns (agent, ask->peer))
            send_check (agent, ask);
        else if (!ask->is_trusted && pxi_core_answers (agent->core, ask->peer))
            finish (agent, ask, PX_ESTATE, NULL);
        else
            finish (agent, ask, PX_ELOST, NULL);
    }
}

void pxi_asks_heard (pxi_agent *agent, uint64_t peer)
{
    PXI_LIST_EACH_OF (pxi_ask, ask, in_asks, &agent->travel->asks.all) {
        if (ask->peer == peer && ask->is_trusted)
            ask->n_silent = 0;
    }
}

void pxi_asks_receive (pxi_agent *agent, const pxi_dialog_message *message)
{
    pxi_asks *asks = &agent->travel->asks;
    pxi_ask *ask = PXI_LIST_FIND (pxi_ask, one, in_asks, &asks->all,
                                  one->number == message->number && one->peer == message->peer);
    if (!ask)
        return;
    if (!message->is_trusted) {
        if (!ask->is_trusted) /* else there is a better link, which a later CHECK finds */
            finish (agent, ask, PX_ESTATE, NULL);
        return;
    }
    if (!ask->is_trusted && asks->origin.id == message->peer)
        asks->origin.is_trusted = true;
    ask->is_trusted = true;
    ask->n_silent = 0;
    if (message->kind == PXI_DIALOG_ANSWER) {
        const pxi_ask was = *ask;
        finish (agent, ask, message->err == PX_OK && !message->bytes ? PX_ENOMEM : message->err,
                message->bytes);
        if (was.is_shared)
            pxi_relayed_came (agent, was.name, message->bytes);
    } else if (message->kind == PXI_DIALOG_LACK && message->round == ask->round) {
        send_question (agent, ask, message->frame_max);
    }
}

void pxi_asks_resume (pxi_agent *agent, pxi_piece_name name, pxi_bytes *answer)
{
    pxi_bytes *aligned = answer ? pxi_bytes_aligned (answer) : NULL;
    bool is_wanted = answer != NULL;
    PXI_LIST_EACH_OF_SAFE (pxi_ask, ask, in_asks, &agent->travel->asks.all) {
        if (!ask->is_shared || !pxi_same_request (&ask->name, &name))
            continue;
        is_wanted = true;
        if (answer) {
            finish (agent, ask, aligned ? PX_OK : PX_ENOMEM, aligned);
        } else if (ask->is_held) {
            ask->is_held = false;
            send_question (agent, ask, 0);
        }
    }
    pxi_bytes_release (aligned);
    if (!is_wanted) /* its task was cancelled, and other readers must not wait for this peer */
        pxi_relayed_came (agent, name, NULL);
}

/* ---- executors ------------------------------------------------------------------------------- */

void pxi_asks_forget (pxi_agent *agent, uint64_t executor, uint64_t token)
{
    PXI_LIST_EACH_OF_SAFE (pxi_ask, ask, in_asks, &agent->travel->asks.all) {
        if (ask->executor != executor || (token && ask->token != token))
            continue;
        const pxi_dialog_message message = message_of (agent, ask, PXI_DIALOG_FORGET);
        if (ask->is_trusted)
            pxi_dialog_send (agent, &message, NULL);
        pxi_dialog_drop (agent, &ask->sent);
        ask_free (ask);
    }
}

void pxi_asks_take (pxi_agent *agent, const pxi_agent_executor *executor, const pxi_note_ask *note)
{
    pxi_asks *asks = &agent->travel->asks;
    if (!note->bytes || !executor->job) {
        pxi_asks_forget (agent, executor->number, note->token);
        return;
    }
    const uint64_t peer = note->heir ? note->heir : executor->job_id.origin;
    const bool is_trusted = trusts (agent, peer);
    pxi_ask *ask = malloc (sizeof *ask);
    if (!ask) {
        answer_task (agent, executor->number, note->token, PX_ENOMEM, NULL);
        return;
    }
    *ask = (pxi_ask){.executor = executor->number,
                     .token = note->token,
                     .job = executor->job_id,
                     .peer = peer,
                     .number = agent->incarnation + ++asks->n_asked,
                     .bytes = pxi_bytes_acquire (note->bytes),
                     .round = 1,
                     .is_trusted = is_trusted};
    pxi_list_add_last (&asks->all, &ask->in_asks);
    if (ask->peer == agent->id) {
        const pxi_dialog_message message = message_of (agent, ask, PXI_DIALOG_ASK);
        pxi_dialog_send (agent, &message, NULL);
    } else if (!is_trusted || pxi_bytes_size (ask->bytes) > AT_ONCE_MAX) {
        send_check (agent, ask);
    } else if (note->is_shared) {
        ask->is_shared = ask->is_held = true;
        ask->name = pxi_dialog_name (ask->job, ask->bytes);
        pxi_agent_step (
            agent,
            &(pxi_event){.kind = PXI_EV_PIECE_WANTED, .piece = ask->name, .peer = ask->peer});
    } else {
        send_question (agent, ask, 0);
    }
}
