/* Messages between peers. A received message is checked whole before the core hears of it, and its payloads become
 * blobs; the core forgets those that it does not keep. A message of the core gets its payloads here. This file also
 * remembers the names of peers, and the links to them. */
#include "agent/mail.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/apply.h"
#include "agent/device/bans.h"
#include "agent/host.h"
#include "agent/jobs.h"
#include "agent/joins.h"
#include "agent/failover/failover.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/report.h"
#include "agent/loop.h"
#include "agent/mismatches.h"
#include "agent/process/executors.h"
#include "agent/process/printing.h"
#include "agent/progress.h"
#include "agent/recall.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/error.h"
#include "core/requests/name.h"
#include "net/address.h"
#include "net/socket.h"
#include "wire/chain.h"
#include "wire/codec.h"
#include "wire/difference.h"

/* that the actions of one step take, with room for a busy host */
#define STEP_MAX_NS (100 * PXI_MS)
#define REST_NS (10 * PXI_SECOND)  /* so links are closed after 30 to 40 s without use */
#define REFUSED_LINE_NS PXI_SECOND /* one line for all that was refused meanwhile */

/* ---- who has been heard of ------------------------------------------------------------------- */

pxi_seen *pxi_mail_seen (pxi_agent *agent, uint64_t id)
{
    return pxi_map_pointer (&agent->mail->seen, id);
}

const char *pxi_mail_name (pxi_agent *agent, uint64_t id)
{
    if (id == agent->id)
        return agent->name;
    pxi_seen *seen = pxi_mail_seen (agent, id);
    if (seen && !seen->name[0]) /* it was heard before anybody had said who it is */
        snprintf (seen->name, sizeof seen->name, "%s", pxi_core_name_of (agent->core, id));
    return seen && seen->name[0] ? seen->name : "?";
}

static void seen_free (pxi_agent *agent, pxi_seen *seen)
{
    pxi_list_remove (&seen->in_mail);
    pxi_map_remove (&agent->mail->seen, seen->id, NULL);
    free (seen);
}

/* Return the record of a peer. If there are too many, the oldest one goes: its link comes again with its next
 * message. */
static pxi_seen *seen_ensure (pxi_agent *agent, uint64_t id)
{
    pxi_seen *seen = pxi_mail_seen (agent, id);
    if (seen)
        return seen;
    if (pxi_map_size (&agent->mail->seen) == PXI_SEEN_MAX)
        seen_free (agent,
                   PXI_LIST_ENTRY (pxi_list_first (&agent->mail->all_seen), pxi_seen, in_mail));
    seen = calloc (1, sizeof *seen);
    if (!seen || !pxi_map_put_pointer (&agent->mail->seen, id, seen)) {
        free (seen);
        return NULL;
    }
    seen->id = id;
    pxi_list_add_last (&agent->mail->all_seen, &seen->in_mail);
    return seen;
}

static void note_sender (pxi_agent *agent, const pxi_message *message, pxi_link link)
{
    pxi_seen *seen = seen_ensure (agent, message->from);
    if (!seen)
        return;
    if (seen->incarnation && message->from_incarnation > seen->incarnation)
        pxi_members_restarted (agent, seen->id);
    if (message->from_incarnation != seen->incarnation)
        seen->former = 0;
    else if (link != seen->link)
        seen->former = seen->link;
    seen->link = link;
    /* with its own record, which may name another address */
    seen->has_spoken = pxi_message_is_gossip (message);
    seen->incarnation = message->from_incarnation;
    if (seen->has_spoken)
        memcpy (seen->name, message->gossip.records[0].name, sizeof seen->name);
}

void pxi_mail_fini (pxi_agent *agent)
{
    for (pxi_list *link; (link = pxi_list_first (&agent->mail->all_seen));)
        seen_free (agent, PXI_LIST_ENTRY (link, pxi_seen, in_mail));
    pxi_map_fini (&agent->mail->seen);
}

/* A probe without an answer makes a peer unresponsive long before a raised detection time is over. */
static bool is_awaited (const pxi_agent *agent, const pxi_peer_look *look)
{
    return pxi_core_waits_for_peer (agent->core, look->record.id) ||
           (look->worker && pxi_core_detection_excess_ns (agent->core, look->record.id));
}

/* Log which peers answer now, or have ceased to. */
static void log_changes (pxi_agent *agent, const pxi_peer_look *looks, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        const pxi_peer_record *record = &looks[i].record;
        pxi_seen *seen = seen_ensure (agent, record->id);
        bool answers = !looks[i].unresponsive;
        if (!seen || seen->answers == answers)
            continue;
        seen->answers = answers;
        memcpy (seen->name, record->name, sizeof seen->name);
        char address[64] = "no address";
        if (record->address.kind)
            pxi_address_print (&record->address, address);
        /* Programs come and go with their jobs, so only members that are missed are worth a notice. */
        bool is_normal = (answers && !seen->is_missed) || record->flags & PXI_PEER_GUEST;
        pxi_log (&agent->log, is_normal ? PX_LOG_INFO : PX_LOG_NOTICE, "view",
                 seen->is_missed ? "peer %s at %s is back"
                 : answers       ? "peer %s at %s has joined"
                 : looks[i].left ? "peer %s at %s has left"
                 : is_awaited (agent, &looks[i])
                     ? "peer %s at %s is unresponsive: waiting for it to respond again before its "
                       "tasks are retried"
                     : "peer %s at %s is unresponsive: its tasks are retried on other peers",
                 record->name, address);
        seen->is_missed = !answers;
    }
}

void pxi_mail_view_changed (pxi_agent *agent, const pxi_action *action)
{
    pthread_mutex_lock (&agent->lock);
    agent->n_peers = action->count;
    agent->has_had_peers |= action->count > 0;
    pthread_cond_broadcast (&agent->changed);
    pthread_mutex_unlock (&agent->lock);
    pxi_roster_look (agent);
    uint32_t n;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    if (!looks)
        return;
    pxi_members_look (agent, looks, n);
    pxi_summaries_look (agent, looks, n);
    if (pxi_log_wants (&agent->log, PX_LOG_NOTICE))
        log_changes (agent, looks, n);
    free (looks);
}

static void trace_line (void *context, uint64_t now_ns, const char *line)
{
    pxi_agent *agent = context;
    pxi_log (&agent->log, PX_LOG_DEBUG, "core", "%s", line);
}

void pxi_mail_trace (pxi_agent *agent)
{
    pxi_core_trace (agent->core, pxi_log_wants (&agent->log, PX_LOG_DEBUG) ? trace_line : NULL,
                    agent);
}

/* ---- where others reach us ------------------------------------------------------------------- */

static px_err announced (pxi_agent *agent, pxi_address *address, char *why)
{
    char reason[PX_WHY_SIZE];
    px_err err = pxi_address_parse (agent->config.announce, address, reason);
    if (err != PX_OK)
        return pxi_fail (err, why, "the address to announce to other peers is invalid: %.400s",
                         reason);
    if (pxi_address_is_wildcard (address))
        return pxi_fail (PX_EADDRESS, why,
                         "cannot announce the address %.200s, because other peers cannot connect "
                         "to a wildcard address: give a specific address of this host",
                         agent->config.announce);
    return PX_OK;
}

px_err pxi_mail_own_address (pxi_agent *agent, const pxi_address *toward, uint32_t n_toward,
                             pxi_address *address, char *why)
{
    const char *endpoint = pxi_transport_endpoint (agent->transport);
    if (!endpoint[0] && agent->config.announce)
        return pxi_fail (
            PX_EINVAL, why,
            "an address to announce is set, but no address to listen on: set both, or neither");
    if (!endpoint[0])
        return PX_OK;
    px_err err = agent->config.announce ? announced (agent, address, why)
                                        : pxi_address_parse (endpoint, address, why);
    if (err != PX_OK)
        return err;
    if (pxi_address_is_wildcard (address))
        pxi_own_choose (address, toward, n_toward);
    pxi_address_print (address, agent->endpoint);
    address->has_streams = pxi_transport_takes_streams (agent->transport);
    return PX_OK;
}

const char *pxi_mail_address (const pxi_agent *agent)
{
    return agent->mail->moved_to[0] ? agent->mail->moved_to : agent->endpoint;
}

/* A host that has slept may wake with another address. Without any but loopback, its network is not back yet. */
static void follow_host (pxi_agent *agent, void *unused)
{
    pxi_event moved = {.kind = PXI_EV_MOVED};
    pxi_address stated;
    if (agent->config.announce ||
        pxi_address_parse (pxi_mail_address (agent), &stated, NULL) != PX_OK ||
        pxi_address_parse (pxi_transport_endpoint (agent->transport), &moved.address, NULL) !=
            PX_OK ||
        !pxi_address_is_wildcard (&moved.address) || pxi_near_is_this_host (&stated))
        return;
    pxi_own_choose (&moved.address, &stated, 1);
    if (pxi_address_is_loopback (&moved.address))
        return;
    moved.address.has_streams = pxi_transport_takes_streams (agent->transport);
    pxi_address_print (&moved.address, agent->mail->moved_to);
    pxi_log (&agent->log, PX_LOG_NOTICE, "net",
             "the address of this host has changed: peers now reach this peer at %s",
             agent->mail->moved_to);
    pxi_transport_reset (agent->transport);
    PXI_LIST_EACH_OF (pxi_seen, seen, in_mail, &agent->mail->all_seen)
        seen->link = seen->former = 0;
    pxi_agent_step (agent, &moved);
}

void pxi_mail_cut_off (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_alarm_after (agent, &agent->mail->follow, follow_host, NULL, 0);
}

void pxi_mail_rest (pxi_agent *agent, void *unused)
{
    follow_host (agent, NULL);
    if (!pxi_core_is_hidden (agent->core))
        pxi_transport_rest (agent->transport);
    pxi_agent_alarm_after (agent, &agent->mail->rest, pxi_mail_rest, NULL, REST_NS);
}

/* ---- receiving ------------------------------------------------------------------------------- */

static void refuse (pxi_agent *agent, const char *why, const char *advice)
{
    agent->mail->n_refused++;
    uint64_t now_ns = pxi_clock_ns ();
    if (now_ns - agent->mail->refused_logged_ns < REFUSED_LINE_NS && agent->mail->refused_logged_ns)
        return;
    pxi_log (&agent->log, PX_LOG_WARNING, "wire", "message refused (%" PRIu64 " so far): %s; %s",
             agent->mail->n_refused, why, advice);
    agent->mail->refused_logged_ns = now_ns;
}

static void refuse_malformed (pxi_agent *agent, const char *fault)
{
    char why[PX_WHY_SIZE];
    snprintf (why, sizeof why,
              "this peer received a malformed message (detail for developers: %.400s)", fault);
    refuse (agent, why,
            "if this repeats, check which other programs connect to this port, or report a bug");
}

static void refuse_undecoded (pxi_agent *agent, px_err err, const char *why)
{
    if (err == PX_ENOMEM)
        refuse (agent, why, "free some memory on this host");
    else
        refuse_malformed (agent, why);
}

/* Return whether payloads are what the envelope says: a specification that parses, an input of the stated size. */
static bool attempts_are_valid (const pxi_agent *agent, const pxi_message *message,
                                pxi_bytes *const *payloads, pxi_spec *spec)
{
    const pxi_attempt_list attempts = pxi_message_attempts (message);
    for (uint32_t i = 0; i < attempts.n; i++) {
        const pxi_bytes *head = payloads[2 * i], *input = payloads[2 * i + 1];
        bool as_before = i && pxi_bytes_size (head) == 0;
        if ((!as_before && !pxi_spec_decode (pxi_bytes_data (head), pxi_bytes_size (head), spec)) ||
            pxi_bytes_size (input) != attempts.items[i].size_bytes ||
            pxi_bytes_size (input) > agent->config.input_size_max)
            return false;
    }
    return true;
}

static bool results_are_valid (const pxi_agent *agent, const pxi_message *message,
                               pxi_bytes *const *payloads)
{
    const pxi_result_list results = pxi_message_results (message);
    for (uint32_t i = 0; i < results.n; i++) {
        uint64_t size = pxi_bytes_size (payloads[2 * i]);
        if (size != results.items[i].size_bytes || size > agent->config.result_size_max ||
            pxi_bytes_size (payloads[2 * i + 1]) > PXI_CHAIN_SIZE_MAX)
            return false;
    }
    return true;
}

/* Return whether the core does not wait for this payload: then it is dropped as if it had been lost. */
static bool is_idle_gift (const pxi_agent *agent, const pxi_message *message)
{
    if (message->has_bytes && message->kind == PXI_SHARED)
        return !pxi_core_awaits (agent->core, &message->shared.name);
    return message->has_bytes && message->kind == PXI_PROGRAM &&
           !pxi_core_awaits_part (agent->core, &message->part);
}

/* The bytes of a part are checked with the whole file. */
static bool file_is_valid (const pxi_agent *agent, const pxi_message *message,
                           const pxi_bytes *bytes)
{
    size_t size = pxi_bytes_size (bytes);
    if (message->kind == PXI_VERIFIED)
        return size <= PXI_DIFFERENCE_SIZE_MAX;
    if (message->kind == PXI_DATA)
        return size == message->data.ref.size && size <= agent->config.result_size_max;
    if (message->kind == PXI_SHARED) { /* the message names its size and its digest */
        if (size != message->shared.name.size_bytes || size > agent->config.input_size_max)
            return false;
        const pxi_shared_name name = pxi_blob_shared_name (bytes);
        return pxi_same_shared (&name, &message->shared.name);
    }
    if (message->kind == PXI_PROGRAM)
        return size == pxi_min (message->part.file_bytes - message->part.offset, PXI_PART_BYTES);
    size_t more = pxi_is_outcome (&message->request.notes[0].name) ? PXI_OUTCOME_MORE_MAX : 0;
    return size == message->request.result_bytes && size <= agent->config.result_size_max + more;
}

static bool payloads_are_valid (const pxi_agent *agent, const pxi_message *message,
                                pxi_bytes *const *payloads)
{
    if (pxi_message_results (message).n)
        return results_are_valid (agent, message, payloads);
    if (message->has_bytes)
        return file_is_valid (agent, message, payloads[0]);
    if (!pxi_message_attempts (message).n)
        return true;
    pxi_spec *spec = malloc (sizeof *spec);
    bool valid = spec && attempts_are_valid (agent, message, payloads, spec);
    free (spec);
    return valid;
}

/* Make a blob of a pair of frames, which are taken. */
static uint64_t make_blob (pxi_agent *agent, pxi_bytes **pair, uint32_t code)
{
    pxi_blob blob = {pair[0], pair[1], code};
    pair[0] = pair[1] = NULL;
    return pxi_blobs_put (&agent->blobs, blob);
}

/* Make blobs of inputs. Return false if out of memory: the message counts as lost, and its blobs go. */
static bool take_inputs (pxi_agent *agent, const pxi_message *message, pxi_bytes **payloads)
{
    /* The array lies in the memory of the decoded message, which is ours. */
    pxi_attempt *attempts = (pxi_attempt *)pxi_message_attempts (message).items;
    for (uint32_t i = 0; i < pxi_message_attempts (message).n; i++) {
        if (i && pxi_bytes_size (payloads[2 * i]) == 0) {
            pxi_bytes_release (payloads[2 * i]);
            payloads[2 * i] =
                pxi_bytes_acquire (pxi_blobs_get (&agent->blobs, attempts[i - 1].blob).first);
        }
        attempts[i].owner = pxi_spec_owner (payloads[2 * i], NULL);
        attempts[i].digest = pxi_jobs_digest (agent, attempts[i].job, payloads[2 * i + 1]);
        attempts[i].blob = make_blob (agent, payloads + 2 * i, PX_OK);
        if (attempts[i].blob)
            continue;
        while (i--)
            pxi_blobs_forget (&agent->blobs, attempts[i].blob);
        return false;
    }
    return true;
}

/* Make blobs of values and chains. Errors as above. */
static bool take_results (pxi_agent *agent, const pxi_message *message, pxi_bytes **payloads)
{
    pxi_returned *results = (pxi_returned *)pxi_message_results (message).items;
    for (uint32_t i = 0; i < pxi_message_results (message).n; i++) {
        uint32_t code = pxi_apply_code (results[i].result, payloads[2 * i + 1]);
        results[i].err = code;
        bool stays = message->kind == PXI_RESULT && code == PX_OK && !results[i].stayed.sum &&
                     pxi_core_stays (agent->core, results[i].key.subtask);
        if (!stays || pxi_data_keep (agent, &payloads[2 * i], 0, &results[i].stayed))
            results[i].blob = make_blob (agent, payloads + 2 * i, code);
        results[i].size_bytes = stays ? PXI_RECEIPT_BYTES : results[i].size_bytes;
        if (results[i].blob)
            continue;
        for (uint32_t j = 0; j <= i; j++) {
            pxi_blobs_forget (&agent->blobs, results[j].blob);
            pxi_blobs_forget (&agent->blobs, results[j].stayed.blob);
        }
        return false;
    }
    return true;
}

static bool take_file (pxi_agent *agent, pxi_message *message, pxi_bytes **payloads)
{
    if (!message->has_bytes)
        return true;
    bool is_value = pxi_message_of_requests (message) || message->kind == PXI_VERIFIED;
    pxi_bytes *bytes = message->kind == PXI_SHARED || is_value ? pxi_bytes_aligned (payloads[0])
                                                               : pxi_bytes_acquire (payloads[0]);
    pxi_blob blob = {.second = bytes};
    if (is_value || message->kind == PXI_DATA)
        blob = (pxi_blob){.first = bytes};
    if (pxi_message_of_requests (message) && bytes)
        pxi_recall_hear (agent, &message->request, bytes);
    message->blob = bytes ? pxi_blobs_put (&agent->blobs, blob) : 0;
    return message->blob != 0;
}

/* Return since when messages for the peer have waited, by the core's clock, which stands still during its actions. */
static uint64_t sending_ns (pxi_agent *agent, uint64_t peer, pxi_link link)
{
    const pxi_seen *seen = pxi_mail_seen (agent, peer);
    uint64_t since_ns = pxi_transport_sending_since_ns (agent->transport, link);
    uint64_t former_ns = seen ? pxi_transport_sending_since_ns (agent->transport, seen->former) : 0;
    if (former_ns && (!since_ns || former_ns < since_ns))
        since_ns = former_ns;
    return since_ns > STEP_MAX_NS ? since_ns - STEP_MAX_NS : since_ns;
}

bool pxi_link_is_trusted (const pxi_agent *agent, pxi_link link)
{
    return agent->config.key || pxi_transport_is_near (agent->transport, link);
}

void pxi_mail_deliver (pxi_agent *agent, pxi_link link, pxi_message *message, pxi_bytes **payloads)
{
    if (message->kind == PXI_BRING)
        message->part.is_offered = pxi_offers_has (agent, message->part.module);
    message->is_trusted = pxi_link_is_trusted (agent, link);
    if (!pxi_message_is_allowed (message)) {
        refuse (agent,
                "programs are exchanged with other hosts or users only if the cluster has a key",
                "give all peers the same key file with --key FILE");
        return;
    }
    if (is_idle_gift (agent, message)) {
        pxi_relayed_receive (agent, message, NULL);
        return;
    }
    if (!payloads_are_valid (agent, message, payloads)) {
        refuse_malformed (agent, "its payload does not match its envelope");
        return;
    }
    note_sender (agent, message, link);
    pxi_borders_tell (agent, link, message);
    pxi_relayed_receive (agent, message, message->has_bytes ? payloads[0] : NULL);
    if (message->has_bytes && pxi_files_take (agent, message, payloads[0]))
        return;
    if (!take_inputs (agent, message, payloads) || !take_results (agent, message, payloads) ||
        !take_file (agent, message, payloads))
        return;
    pxi_tracing_hears (agent, message);
    for (uint32_t i = 0; message->kind == PXI_REQUEST && i < message->request.n_notes; i++) {
        if (pxi_says_replaced (&message->request.notes[i]))
            pxi_recall_outdate (agent, &message->request.notes[i]);
    }
    if (message->kind == PXI_CANCEL)
        pxi_transfers_cancel (agent, message->from, true, &message->cancel);
    if (message->kind == PXI_INHERIT && message->inherit.root)
        pxi_roster_note (agent, message->inherit.job, message->inherit.root);
    pxi_event event = {.kind = PXI_EV_MESSAGE,
                       .message = message,
                       .sending_ns = sending_ns (agent, message->from, link)};
    if (pxi_message_is_gossip (message))
        pxi_transport_link_address (agent->transport, link, &event.address);
    pxi_agent_step (agent, &event);
    if (message->kind == PXI_PROBE && message->probe.for_device)
        pxi_bans_send (agent, message->from, message->probe.module, message->probe.task);
    if (message->kind == PXI_HELLO || message->kind == PXI_GOSSIP)
        pxi_mismatches_share (agent, link);
    if (message->kind == PXI_HEIR)
        pxi_progress_tell_heirs (agent, message->heir.job);
    pxi_best_hear (agent, message); /* a job that begins with this message is there now */
}

static void answer_status (pxi_agent *agent, pxi_link link, uint64_t sequence,
                           const pxi_bytes *question, bool is_alone)
{
    pxi_follow_masters (agent);
    if (pxi_activity_asked (agent, link, sequence, question, is_alone))
        return;
    pxi_bytes *obeyed = pxi_cancel_answer (agent, link, question);
    if (!obeyed)
        obeyed = pxi_borders_answer (agent, question);
    pxi_tell (agent, &(pxi_address){0}, link, PXI_STATUS, sequence,
              obeyed
                  ? obeyed
                  : pxi_report_make (agent, question, is_alone, pxi_link_is_trusted (agent, link)));
}

/* Take a message about a job or a file. Return false if it is malformed. */
static bool take_job_status (pxi_agent *agent, pxi_link link, const pxi_status_message *status,
                             const pxi_bytes *body)
{
    switch (status->kind) {
    case PXI_CANCEL_JOB:
        return pxi_cancel_receives (agent, link, body);
    case PXI_JOB_CANCELLED:
        return pxi_cancel_hears (agent, body);
    case PXI_JOB_ASK:
        return pxi_follow_answers (agent, link, body) &&
               (status->sequence != PXI_RETENTION_SEQUENCE ||
                pxi_retention_answers (agent, link, body));
    case PXI_JOB_TOLD:
        return status->sequence == PXI_RETENTION_SEQUENCE
                   ? pxi_retention_hears (agent, status->from, body)
                   : pxi_follow_hears (agent, status->from, body);
    case PXI_FILE_GIVE:
        return pxi_offers_given (agent, link, status->from, body);
    case PXI_FILE_GIVEN:
        return pxi_offers_arrived (agent, link, status->from, body);
    default:
        return false;
    }
}

/* Take a message that is not for the core. Return false if it is for the core. */
static bool take_status (pxi_agent *agent, pxi_link link, pxi_bytes *const *frames,
                         uint32_t n_frames)
{
    const pxi_bytes *envelope = frames[0];
    pxi_status_message status;
    px_err err =
        pxi_codec_peek_status (pxi_bytes_data (envelope), pxi_bytes_size (envelope), &status);
    if (err != PX_OK)
        return false;
    if (status.kind == PXI_STATUS_ASK)
        answer_status (agent, link, status.sequence, n_frames > 1 ? frames[1] : NULL, n_frames > 2);
    if (status.kind == PXI_STATUS && n_frames == 2)
        pxi_monitor_receive (agent, link, status.from, status.sequence, frames[1]);
    if (status.kind == PXI_TRACE && (n_frames != 2 || !pxi_tracing_receives (agent, frames[1])))
        refuse_malformed (agent, "it contains invalid trace records");
    if (status.kind == PXI_OUTPUT &&
        (n_frames != 2 || !pxi_printing_receives (agent, status.from, frames[1])))
        refuse_malformed (agent, "it contains invalid records of task output");
    if (status.kind == PXI_DIALOG &&
        !pxi_dialog_receive (agent, link, status.from, frames, n_frames))
        refuse_malformed (agent, "it contains an invalid request or reply");
    if (status.kind == PXI_MISMATCHES &&
        (n_frames != 2 ||
         !pxi_mismatches_hear (agent, link, status.from, status.sequence, frames[1])))
        refuse_malformed (agent, "it contains an invalid list of hosts with other versions");
    if (status.kind == PXI_REMOVED && (n_frames != 2 || !pxi_borders_hear (agent, frames[1])))
        refuse_malformed (agent, "it contains an invalid list of removed hosts");
    if (status.kind >= PXI_CANCEL_JOB && status.kind < PXI_DIALOG &&
        (n_frames != 2 || !take_job_status (agent, link, &status, frames[1])))
        refuse_malformed (agent, "it contains an invalid request or reply about a job");
    if (status.kind == PXI_REASON && n_frames == 3 &&
        !pxi_bans_receive (agent, status.sequence, frames + 1))
        refuse_malformed (agent, "it contains an invalid report of a disabled OpenCL kernel");
    if (status.kind == PXI_REASON && n_frames == 2 &&
        !pxi_reasons_receive (agent, status.from, status.sequence, frames[1]))
        refuse_malformed (agent, "it contains an invalid reason");
    return true;
}

void pxi_mail_received (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    pxi_agent *agent = context;
    agent->activity++;
    char why[PX_WHY_SIZE];
    pxi_decoded decoded;
    if (!pxi_mismatches_receive (agent, link, frames[0]) &&
        !take_status (agent, link, frames, n_frames)) {
        px_err err = pxi_codec_decode (pxi_bytes_data (frames[0]), pxi_bytes_size (frames[0]),
                                       n_frames - 1, &decoded, why);
        if (err == PX_OK) {
            if (!pxi_recall_holds (agent, link, frames, n_frames, &decoded.message))
                pxi_mail_deliver (agent, link, &decoded.message, frames + 1);
            pxi_codec_fini (&decoded);
        } else {
            refuse_undecoded (agent, err, why);
        }
    }
    pxi_bytes_release_all (frames, n_frames);
}

/* Tell the core that a large message is arriving: so its sender is not silent. */
void pxi_mail_arriving (void *context, pxi_link link)
{
    pxi_agent *agent = context;
    PXI_LIST_EACH_OF (const pxi_seen, seen, in_mail, &agent->mail->all_seen) {
        if (seen->link != link && seen->former != link)
            continue;
        pxi_asks_heard (agent, seen->id);
        const pxi_arrival arrival = pxi_transport_arrival (agent->transport, link);
        pxi_event event = {.kind = PXI_EV_ARRIVING,
                           .peer = seen->id,
                           .token = seen->incarnation,
                           .progress = arrival.got_bytes,
                           .left_bytes = arrival.left_bytes,
                           .run_ns = arrival.began_ns ? pxi_clock_ns () - arrival.began_ns : 0};
        pxi_agent_step (agent, &event);
        return;
    }
}

void pxi_mail_unreachable (void *context, const pxi_address *address, pxi_link link)
{
    pxi_agent *agent = context;
    char text[64] = "a peer whose address is unknown";
    if (address && address->kind)
        pxi_address_print (address, text);
    pxi_log (&agent->log, PX_LOG_DEBUG, "net", "%s cannot be reached now", text);
    pxi_executors_trim (agent);
}

void pxi_mail_unreached (void *context, const pxi_address *address, bool refused)
{
    pxi_event event = {.kind = PXI_EV_UNREACHED, .address = *address, .flag = refused};
    pxi_agent_step (context, &event);
}

void pxi_mail_reached (void *context, const pxi_address *address)
{
    pxi_agent_step (context, &(pxi_event){.kind = PXI_EV_REACHED, .address = *address});
}

void pxi_mail_log_unreached (pxi_agent *agent, const pxi_action *action)
{
    char text[64];
    if (agent->mail->unreached_logged || pxi_address_is_loopback (&action->address))
        return;
    agent->mail->unreached_logged = true;
    pxi_address_print (&action->address, text);
    pxi_log (&agent->log, PX_LOG_WARNING, "net",
             "%s cannot reach this peer at %s, so other peers can send work to this peer only "
             "after it has connected to them; if this host is reachable at a different address, "
             "set --announce ADDRESS",
             pxi_mail_name (agent, action->peer), text);
}

void pxi_mail_notice (void *context, int level, const char *text)
{
    pxi_agent *agent = context;
    pxi_log (&agent->log, (px_log_level)level, "net", "%s", text);
}

/* Log that nobody answers at an address. Most of these peers are programs that have ended; the owner asked for the
 * others. */
void pxi_mail_absent (void *context, const pxi_address *address, const char *text)
{
    pxi_agent *agent = context;
    const px_log_level level = pxi_joins_has (agent, address) ? PX_LOG_NOTICE : PX_LOG_INFO;
    char at[64];
    pxi_address_print (address, at);
    if (pxi_members_was_at (agent, at))
        pxi_log (&agent->log, level, "net", "%s: lost the connection to the peer at this address",
                 at);
    else
        pxi_log (&agent->log, level, "net", "%s", text);
}

/* ---- sending --------------------------------------------------------------------------------- */

static pxi_bytes *frame_of (const pxi_agent *agent, pxi_bytes *bytes)
{
    return pxi_bytes_acquire (bytes ? bytes : agent->empty);
}

/* Add an input with its specification, or a value with its chain. A specification that is the one of the attempt before
 * is left out: `before` is that attempt's handle, or 0. */
static uint32_t add_pair (pxi_agent *agent, uint64_t handle, uint64_t before, pxi_bytes **frames)
{
    pxi_blob blob = pxi_blobs_get (&agent->blobs, handle);
    bool as_before = before && pxi_blobs_get (&agent->blobs, before).first == blob.first;
    frames[0] = frame_of (agent, as_before ? NULL : blob.first);
    frames[1] = frame_of (agent, blob.second);
    return 2;
}

/* If the peer has moved, its link leads to where it was, unless it has spoken since the last message to it. */
static void follow_peer (pxi_seen *seen, const pxi_address *address)
{
    if (seen->address.kind && address->kind && !seen->has_spoken &&
        !pxi_address_same (&seen->address, address))
        seen->link = 0;
    seen->address = *address;
    seen->has_spoken = false;
}

static void send_frames (pxi_agent *agent, const pxi_action *action, pxi_bytes **frames, uint32_t n)
{
    /* Two processes may claim one id for a while: a link leads to the one that it came from. */
    const pxi_message *message = &action->message;
    pxi_seen *seen = pxi_mail_seen (agent, message->to);
    if (seen)
        follow_peer (seen, &action->address);
    bool same = seen && seen->incarnation == message->to_incarnation;
    /* We do not connect anew to a peer that leaves: it may have gone, and the log would call it no peer. */
    const pxi_address *address =
        pxi_core_leaves (agent->core, message->to) ? NULL : &action->address;
    pxi_transport_send (agent->transport, address, same ? seen->link : 0, frames, n);
    if (same && address && address->kind && message->kind == PXI_GOSSIP_REPLY &&
        message->gossip.linked)
        pxi_transport_try (agent->transport, address, seen->link);
}

/* Send the answer to a BRING. The core does not know the files of programs: their parts are added here, or the
 * answer is that there is none. */
static void send_program (pxi_agent *agent, const pxi_action *action)
{
    pxi_action sent = *action;
    if (pxi_offers_give (agent, action))
        return;
    pxi_bytes *part = sent.message.has_bytes ? pxi_programs_give (agent, &sent.message.part) : NULL;
    if (!sent.message.part.file_bytes || sent.message.part.offset < sent.message.part.file_bytes)
        pxi_mail_send_part (agent, &sent, part);
}

void pxi_mail_send_part (pxi_agent *agent, const pxi_action *action, pxi_bytes *part)
{
    pxi_message message = action->message;
    message.has_bytes = part != NULL;
    pxi_relayed_send (agent, &message, part);
    pxi_bytes *frames[] = {pxi_codec_encode (&message), part};
    if (frames[0])
        send_frames (agent, action, frames, part ? 2 : 1);
    else
        pxi_bytes_release (part);
}

/* Before a CANNOT, say why this peer cannot run the program, or what it has instead of what the job needs. Before a
 * BUSY, say why its host is paused. */
static void send_reason (pxi_agent *agent, const pxi_action *action)
{
    char lacks[PX_BYSTANDER_WHY_SIZE];
    const pxi_message *message = &action->message;
    const bool is_paused = message->kind == PXI_BUSY;
    const char *need = is_paused ? NULL : message->cannot.need;
    uint64_t key = is_paused ? PXI_REASON_PAUSED
                   : need    ? pxi_need_key (need)
                             : message->cannot.module;
    const px_reason *kept = is_paused || need ? NULL : pxi_reasons_find (agent, agent->id, key);
    if (need)
        pxi_need_explain (need, agent->facts ? agent->facts : "", lacks, sizeof lacks);
    else if (!is_paused && !kept)
        return;
    const px_reason reason = kept   ? *kept
                             : need ? pxi_reason_of (PX_REASON_OTHER, lacks)
                                    : pxi_reason_of (PXI_WHY_PAUSED, agent->host->why);
    pxi_bytes *frames[2] = {pxi_codec_encode_status (PXI_REASON, agent->id, key),
                            pxi_reasons_encode (&reason)};
    if (frames[0] && frames[1]) {
        send_frames (agent, action, frames, 2);
        return;
    }
    pxi_bytes_release (frames[0]);
    pxi_bytes_release (frames[1]);
}

void pxi_mail_send (pxi_agent *agent, const pxi_action *action)
{
    const pxi_message *message = &action->message;
    const pxi_attempt_list attempts = pxi_message_attempts (message);
    const pxi_result_list results = pxi_message_results (message);
    if ((message->kind == PXI_CANNOT && (message->cannot.module || message->cannot.need)) ||
        (message->kind == PXI_BUSY && agent->host->why && !agent->config.guest))
        send_reason (agent, action);
    if (message->kind == PXI_BRING && !pxi_files_want (agent, message->part.module) &&
        pxi_programs_near (agent, &message->part))
        return;
    if (message->kind == PXI_PROGRAM) {
        send_program (agent, action);
        return;
    }
    if (message->kind == PXI_DATA && message->has_bytes) {
        pxi_bytes *part =
            pxi_data_part (agent, message->blob, message->data.offset, message->data.ref.size);
        if (part) /* else the reader asks again */
            pxi_mail_send_part (agent, action, part);
        return;
    }
    pxi_tracing_sends (agent, action);
    pxi_printing_sends (agent, action);
    pxi_bytes *frames[PXI_FRAMES_MAX];
    pxi_best bests[PXI_BESTS_MAX];
    pxi_bulletin bulletin;
    pxi_message told = *message;
    pxi_best_tell (agent, &told, bests, &bulletin);
    frames[0] = pxi_codec_encode (&told);
    if (!frames[0])
        return; /* out of memory: as good as lost on the way */
    uint32_t n = 1;
    PXI_ASSERT (1 + 2 * (attempts.n + results.n) <= PXI_FRAMES_MAX);
    for (uint32_t i = 0; i < attempts.n; i++)
        n += add_pair (agent, attempts.items[i].blob, i ? attempts.items[i - 1].blob : 0,
                       frames + n);
    for (uint32_t i = 0; i < results.n; i++)
        n += add_pair (agent, results.items[i].blob, 0, frames + n);
    if (message->kind == PXI_SHARED && message->has_bytes) {
        frames[n] = frame_of (agent, pxi_blobs_get (&agent->blobs, message->blob).second);
        pxi_relayed_send (agent, message, frames[n++]);
    }
    if ((pxi_message_of_requests (message) || message->kind == PXI_VERIFIED) && message->has_bytes)
        frames[n++] = frame_of (agent, pxi_blobs_get (&agent->blobs, message->blob).first);
    send_frames (agent, action, frames, n);
    pxi_transfers_note (agent, message);
    if (message->kind == PXI_CANCEL)
        pxi_transfers_cancel (agent, message->to, false, &message->cancel);
}
