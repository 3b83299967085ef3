/* Events, actions, commands and notices of the agent as text: whole structs, so that any wrong field shows. */
#include <criterion/criterion.h>
#include <string.h>

#include "agent/blob.h"
#include "agent/joins.h"
#include "agent/monitor/state.h"
#include "agent/mail.h"
#include "agent/state.h"
#include "agent_rig.h"
#include "base/clock.h"
#include "wire/batch.h"
#include "wire/chain.h"
#include "wire/codec.h"

/* ---- payloads --------------------------------------------------------------------------------- */

static void tell_size (const char *name, const pxi_bytes *bytes)
{
    if (bytes && bytes == rig.spec)
        tell (" %s=spec", name);
    else if (bytes)
        tell (" %s=%u bytes", name, (unsigned)pxi_bytes_size (bytes));
}

static void tell_result (uint64_t handle)
{
    pxi_blob blob = pxi_blobs_get (&rig.agent->blobs, handle);
    if (blob.code)
        tell (" code=%s", px_err_name ((px_err)blob.code));
    tell_size ("value", blob.first);
    tell_chain (blob.second, true);
}

static void tell_outcome (const pxi_outcome *outcome)
{
    tell (" code=%s", px_err_name ((px_err)outcome->code));
    tell_size ("value", outcome->value);
    tell_chain (outcome->chain, true);
}

static void tell_input (const pxi_attempt *attempt)
{
    pxi_blob blob = pxi_blobs_get (&rig.agent->blobs, attempt->blob);
    tell_size ("head", blob.first);
    tell_size ("input", blob.second);
    tell_size ("shared", pxi_blobs_get (&rig.agent->blobs, attempt->shared_blob).second);
}

/* ---- events ----------------------------------------------------------------------------------- */

static const told_field attempt_fields[] = {
    FIELD (pxi_attempt, key.subtask), FIELD (pxi_attempt, key.attempt),
    FIELD (pxi_attempt, job.origin),  FIELD (pxi_attempt, job.number),
    FIELD (pxi_attempt, module),      FIELD (pxi_attempt, task),
    FIELD (pxi_attempt, size_bytes),  FIELD (pxi_attempt, shared.size_bytes),
    FIELD (pxi_attempt, digest),      FIELD (pxi_attempt, n_items),
    FIELD (pxi_attempt, device),
};

static const told_field taken_fields[] = {
    FIELD (pxi_taken, subtask),   FIELD (pxi_taken, branch),   FIELD (pxi_taken, point),
    FIELD (pxi_taken, number),    FIELD (pxi_taken, most),     FIELD (pxi_taken, n_subtasks),
    FIELD (pxi_taken, n_done),    FIELD (pxi_taken, attempts), FIELD (pxi_taken, crashes),
    FIELD (pxi_taken, expect_ns), FIELD (pxi_taken, limit_ns),
};

static const told_field event_fields[] = {
    FIELD (pxi_event, sending_ns),    FIELD (pxi_event, address.kind),
    FIELD (pxi_event, peer),          FIELD (pxi_event, flag),
    FIELD (pxi_event, job.origin),    FIELD (pxi_event, job.number),
    FIELD (pxi_event, module),        FIELD (pxi_event, task),
    FIELD (pxi_event, token),         FIELD (pxi_event, count),
    FIELD (pxi_event, wanted),        FIELD (pxi_event, runs),
    FIELD (pxi_event, run),           FIELD (pxi_event, branch),
    FIELD (pxi_event, progress),      FIELD (pxi_event, digest),
    FIELD (pxi_event, result),        FIELD (pxi_event, run_ns),
    FIELD (pxi_event, size_bytes),    FIELD (pxi_event, result_bytes),
    FIELD (pxi_event, device),        FIELD (pxi_event, n_items),
    FIELD (pxi_event, device_failed), FIELD (pxi_event, device_banned),
    FIELD (pxi_event, first),
};

#define NAME(prefix, name) [prefix##name] = #name

static const char *const event_names[] = {
    NAME (PXI_EV_, TICK),       NAME (PXI_EV_, MESSAGE),      NAME (PXI_EV_, UNREACHABLE),
    NAME (PXI_EV_, ARRIVING),   NAME (PXI_EV_, JOIN),         NAME (PXI_EV_, HOST_BUSY),
    NAME (PXI_EV_, DRAIN),      NAME (PXI_EV_, MODULE),       NAME (PXI_EV_, SUBMIT),
    NAME (PXI_EV_, SURPLUS),    NAME (PXI_EV_, TAKEN),        NAME (PXI_EV_, ACTIVE),
    NAME (PXI_EV_, FINISHED),   NAME (PXI_EV_, PROGRESS),     NAME (PXI_EV_, BRANCH_CLOSED),
    NAME (PXI_EV_, JOB_CANCEL), NAME (PXI_EV_, FLUSH),        NAME (PXI_EV_, DURATION),
    NAME (PXI_EV_, DEVICES),    NAME (PXI_EV_, DEVICE_WRONG), NAME (PXI_EV_, BETTER),
};

static void tell_attempt (const pxi_attempt *attempt)
{
    TELL (attempt, attempt_fields);
    tell_input (attempt);
}

static void tell_payloads (const pxi_message *message)
{
    for (uint32_t i = 0; i < pxi_message_attempts (message).n; i++) {
        tell ("\n      attempt");
        tell_attempt (&pxi_message_attempts (message).items[i]);
    }
    for (uint32_t i = 0; i < pxi_message_results (message).n; i++) {
        tell ("\n      result %u of %u.%u", pxi_message_results (message).items[i].result,
              (unsigned)pxi_message_results (message).items[i].key.subtask,
              pxi_message_results (message).items[i].key.attempt);
        tell_result (pxi_message_results (message).items[i].blob);
    }
    tell_size ("shared", pxi_blobs_get (&rig.agent->blobs, message->blob).second);
}

void tell_event (const pxi_event *event)
{
    if (event->kind == PXI_EV_FLUSH)
        return;
    tell ("core      %s", event_names[event->kind]);
    TELL (event, event_fields);
    if (event->declared.work || event->declared.result_bytes)
        tell (" declared=%llu,%llu", (unsigned long long)event->declared.work,
              (unsigned long long)event->declared.result_bytes);
    if (event->kind == PXI_EV_SUBMIT)
        tell_attempt (&event->attempt);
    tell_result (event->blob);
    for (uint32_t i = 0; i < event->n_taken; i++) {
        tell ("\n      taken");
        TELL (&event->taken[i], taken_fields);
        tell ("\n     ");
        tell_attempt (&event->taken[i].attempt);
    }
    if (event->message) {
        tell (" %s from %u", pxi_message_name (event->message->kind),
              (unsigned)event->message->from);
        tell_payloads (event->message);
    }
    tell ("\n");
}

/* ---- commands --------------------------------------------------------------------------------- */

static const told_field run_fields[] = {FIELD (pxi_cmd_run, run), FIELD (pxi_cmd_run, task),
                                        FIELD (pxi_cmd_run, attempt), FIELD (pxi_cmd_run, more)};

static const told_field take_fields[] = {
    FIELD (pxi_cmd_take, token),        FIELD (pxi_cmd_take, count),
    FIELD (pxi_cmd_take, task),         FIELD (pxi_cmd_take, who.peer),
    FIELD (pxi_cmd_take, who.device),   FIELD (pxi_cmd_take, fixed_ns),
    FIELD (pxi_cmd_take, item_cost),    FIELD (pxi_cmd_take, queue_ns),
    FIELD (pxi_cmd_take, memory_bytes),
};

static const told_field complete_fields[] = {
    FIELD (pxi_cmd_complete, subtask), FIELD (pxi_cmd_complete, attempts),
    FIELD (pxi_cmd_complete, who.peer), FIELD (pxi_cmd_complete, who.device),
    FIELD (pxi_cmd_complete, run_ns)};

void tell_command (const pxi_command *command)
{
    tell ("executor  ");
    switch (command->kind) {
    case PXI_CMD_RUN:
        tell ("RUN");
        TELL (&command->run, run_fields);
        tell_size ("input", command->run.input);
        tell_size ("shared", command->run.shared);
        break;
    case PXI_CMD_TAKE:
        tell ("TAKE");
        TELL (&command->take, take_fields);
        break;
    case PXI_CMD_GIVE_BACK:
        tell ("GIVE_BACK");
        tell_number ("subtask", command->give_back.subtask);
        tell (" attempts=%u crashes=%u", command->give_back.attempts, command->give_back.crashes);
        tell_chain (command->give_back.why, true);
        break;
    case PXI_CMD_COMPLETE:
        tell ("COMPLETE");
        TELL (&command->complete, complete_fields);
        tell (" by %s", command->complete.peer_name);
        tell_outcome (&command->complete.outcome);
        break;
    case PXI_CMD_STOP:
        tell ("STOP run=%u", (unsigned)command->stop.run);
        break;
    case PXI_CMD_RANGE:
        tell ("RANGE task=%u use=%d", command->range.task, (int)command->range.use);
        break;
    case PXI_CMD_CAP:
        tell ("CAP %u number=%d", command->cap.capped, command->cap.number);
        tell_number ("branch", command->cap.branch);
        break;
    case PXI_CMD_SLOTS:
        tell ("SLOTS %u", command->slots.count);
        break;
    case PXI_CMD_TELL:
        tell ("TELL run=%u", (unsigned)command->tell.run);
        tell_size ("input", command->tell.bytes);
        break;
    case PXI_CMD_FILE:
        tell ("FILE token=%u err=%u", (unsigned)command->file.token, command->file.err);
        break;
    case PXI_CMD_CHECK:
    case PXI_CMD_ANSWER:
        break; /* no story asks */
    case PXI_CMD_READ:
        tell ("READ token=%u err=%u", (unsigned)command->read.token, command->read.err);
        break;
    case PXI_CMD_CLOSE:
        tell ("CLOSE");
        break;
    }
    tell ("\n");
}

void tell_config (const pxi_executor_config *config)
{
    static const told_field fields[] = {
        FIELD (pxi_executor_config, peer_id),        FIELD (pxi_executor_config, id_base),
        FIELD (pxi_executor_config, slots),          FIELD (pxi_executor_config, stack_size),
        FIELD (pxi_executor_config, input_size_max), FIELD (pxi_executor_config, result_size_max),
        FIELD (pxi_executor_config, branch_number),  FIELD (pxi_executor_config, n_points),
        FIELD (pxi_executor_config, fixed_numbers),  FIELD (pxi_executor_config, default_rises),
        FIELD (pxi_executor_config, devices)};
    tell ("executor  opened for %s, module %s:", config->peer_name, config->module->name);
    TELL (config, fields);
    for (uint32_t i = 0; i < config->n_points; i++)
        tell (" %s=%d", config->points[i], config->numbers[i]);
    tell ("\n");
}

/* ---- messages --------------------------------------------------------------------------------- */

static void tell_records (const pxi_bytes *body)
{
    static pxi_trace_batch batch;
    static const told_field fields[] = {
        FIELD (pxi_traced, master),      FIELD (pxi_traced, worker),
        FIELD (pxi_traced, key.subtask), FIELD (pxi_traced, key.attempt),
        FIELD (pxi_traced, begin_ns),    FIELD (pxi_traced, end_ns),
        FIELD (pxi_traced, task),        FIELD (pxi_traced, end),
        FIELD (pxi_traced, sent)};
    cr_assert_eq (pxi_trace_decode (pxi_bytes_data (body), pxi_bytes_size (body), &batch), PX_OK);
    tell ("TRACE of %u.%u, %u left out", (unsigned)batch.job.origin, (unsigned)batch.job.number,
          (unsigned)batch.n_left_out);
    for (uint32_t i = 0; i < batch.n; i++) {
        tell ("\n      record");
        TELL (&batch.records[i], fields);
        tell (" by %s", batch.records[i].worker_name);
    }
}

static void tell_output (const pxi_bytes *body)
{
    static pxi_output_batch batch;
    cr_assert_eq (pxi_output_decode (pxi_bytes_data (body), pxi_bytes_size (body), &batch), PX_OK);
    tell ("OUTPUT of %u.%u, after %u peers", (unsigned)batch.job.origin, (unsigned)batch.job.number,
          batch.n_hops);
    for (uint32_t i = 0; i < batch.n; i++) {
        const pxi_output *piece = &batch.pieces[i];
        tell ("\n      %u of %s on %s:", piece->stream, piece->task, piece->peer);
        tell_number ("left_out", piece->left_out);
        if (piece->size < 100)
            tell (" \"%.*s\"", (int)piece->size, piece->text);
        else
            tell (" %u bytes", (unsigned)piece->size);
    }
    pxi_output_fini (&batch);
}

static void tell_frames (pxi_bytes *const *frames, uint32_t n_frames)
{
    pxi_decoded decoded;
    const void *data = pxi_bytes_data (frames[0]);
    size_t size = pxi_bytes_size (frames[0]);
    pxi_status_message status;
    if (pxi_version_decode_refusal (data, size, &(pxi_refuser){0})) {
        tell ("refusal of its version");
    } else if (pxi_codec_peek_status (data, size, &status) == PX_OK && status.kind == PXI_TRACE) {
        tell_records (frames[1]);
    } else if (pxi_codec_peek_status (data, size, &status) == PX_OK && status.kind == PXI_OUTPUT) {
        tell_output (frames[1]);
    } else if (pxi_codec_peek_status (data, size, &status) == PX_OK) {
        tell ("status %u from %u, question %u", status.kind, (unsigned)status.from,
              (unsigned)status.sequence);
    } else {
        cr_assert_eq (pxi_codec_decode (data, size, n_frames - 1, &decoded, NULL), PX_OK);
        tell ("%s to %u,", pxi_message_name (decoded.message.kind), (unsigned)decoded.message.to);
        for (uint32_t i = 1; i < n_frames; i++)
            tell (" %u", (unsigned)pxi_bytes_size (frames[i]));
        pxi_codec_fini (&decoded);
    }
}

void tell_message (pxi_link link, pxi_bytes *const *frames, uint32_t n_frames)
{
    tell ("link %-4u ", (unsigned)link);
    tell_frames (frames, n_frames);
    tell ("\n");
}

/* ---- counts ----------------------------------------------------------------------------------- */

typedef struct count {
    const char *name;
    uint64_t now;
} count;

static uint64_t length_of (const pxi_list *list)
{
    uint64_t n = 0;
    for (const pxi_list *link = list->next; link != list; link = link->next)
        n++;
    return n;
}

static uint64_t before[21];

void tell_open (void)
{
    memset (before, 0, sizeof before);
    tell_begin ();
    told_key = rig.module->key;
}

void tell_step (const char *heading)
{
    const pxi_agent *agent = rig.agent;
    const count counts[] = {
        {"jobs", agent->n_jobs},
        {"roots", agent->n_roots},
        {"submitted", agent->n_submitted},
        {"executors", pxi_map_size (&agent->executors)},
        {"resting", agent->n_resting},
        {"processes", length_of (&agent->all_processes)},
        {"runs", pxi_map_size (&agent->runs)},
        {"branches", pxi_map_size (&agent->branches)},
        {"peers", pxi_map_size (&agent->mail->seen)},
        {"payloads", pxi_blobs_count (&agent->blobs)},
        {"alarms", agent->alarms.n_nodes},
        {"subtasks_run", agent->subtasks_run},
        {"refused", agent->mail->n_refused},
        {"joined", agent->joins->n_joined},
        {"self", agent->joins->n_self},
        {"duplicate", agent->joins->duplicate},
        {"drained", agent->drained},
        {"expects_result", agent->result_due_ns != 0},
        {"traced_sent", pxi_map_size (&agent->look->traced_sent)},
        {"tracing", agent->look->n_tracing},
        {"printing", agent->n_printing},
    };
    bool changed = false;
    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        if (counts[i].now == before[i])
            continue;
        tell (" %s=%u", counts[i].name, (unsigned)counts[i].now);
        changed = true;
        before[i] = counts[i].now;
    }
    tell ("%s\n# %s\n", changed ? "\n" : "", heading);
}
