/* Sending a step, and what its outcome says about its device. Each step is the only subtask of a branch, so that its
 * result can be dropped by itself. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/publish.h>

#include "base/print.h"
#include "exec/branch.h"
#include "exec/resident/state.h"
#include "exec/task.h"

enum { STALE_MAX = 3 };
#define FULL_MAX_NS (600 * PXI_SECOND)
#define FULL_PAUSE_MIN_NS (50 * PXI_MS)
#define FULL_PAUSE_MAX_NS (4 * PXI_SECOND)

const void *pxi_sent_result (const pxi_sent *sent)
{
    return sent->item->result ? pxi_bytes_data (sent->item->result) : sent->item->inline_result;
}

static px_data name_of (const pxi_sent *sent)
{
    px_data name;
    memcpy (&name, pxi_sent_result (sent), sizeof name);
    return name;
}

/* ---- sending --------------------------------------------------------------------------------- */

/* Count the references of a step's writes, and write them unless `names` is NULL. Adjacent bytes share one. */
static uint32_t put_names (const pxi_step_spec *spec, px_data *names)
{
    const pxi_move *last = NULL;
    uint32_t n = 0;
    for (size_t i = 0; i < spec->n_writes; i++) {
        const pxi_move *move = &spec->writes[i];
        if (!move->exported)
            continue;
        const bool continues = last && last->exported == move->exported &&
                               last->offset + last->span.size == move->offset;
        if (names && continues)
            names[n - 1].size += move->span.size;
        else if (names)
            names[n] = px_data_part (name_of (move->exported), move->offset, move->span.size);
        n += !continues;
        last = move;
    }
    return n;
}

static void put_copies (const pxi_step_spec *spec, pxi_step_copy *copies, char *data,
                        uint64_t data_size)
{
    uint64_t inline_at = 0, named_at = data_size;
    for (size_t i = 0; i < spec->n_writes + spec->n_reads; i++) {
        const pxi_move *move =
            i < spec->n_writes ? &spec->writes[i] : &spec->reads[i - spec->n_writes];
        copies[i] =
            (pxi_step_copy){move->buffer->storages[spec->device].id, move->span, PXI_STEP_ZEROS};
        if (i >= spec->n_writes || !(move->exported || move->memory))
            continue;
        uint64_t *at = move->exported ? &named_at : &inline_at;
        if (!move->exported)
            memcpy (data + *at, move->memory, move->span.size);
        copies[i].from = *at;
        *at += move->span.size;
    }
}

static void describe_chunk (const pxi_step_spec *spec, pxi_step *head, pxi_launch *chunk)
{
    const pxi_kernel_call *call = spec->launch->call;
    pxi_launch_layout layout;
    *chunk = call->launch;
    chunk->extension.is_resident = true;
    pxi_launch_lay_out (chunk, 0, 0, &layout);
    head->launch_size = (uint32_t)layout.input_size;
    head->key = call->is_queued ? pxi_queue_batch_key (spec->launch) : 0;
    for (uint32_t i = 0; i < chunk->n_args; i++)
        head->storages[i] = call->buffers[i] ? call->buffers[i]->storages[spec->device].id : 0;
}

size_t pxi_step_put_queued (const pxi_resident_launch *launch, uint32_t device, void *to,
                            size_t room)
{
    pxi_step head = {.kind = PXI_STEP_WORK};
    pxi_launch chunk;
    describe_chunk (&(pxi_step_spec){.device = device, .launch = launch}, &head, &chunk);
    if (sizeof head + head.launch_size > room)
        return 0;
    pxi_launch_put_input (&chunk, 0, chunk.global[chunk.split], launch->call->data,
                          mempcpy (to, &head, sizeof head));
    return sizeof head + head.launch_size;
}

static pxi_bytes *make_input (const pxi_resident *all, const pxi_step_spec *spec, uint32_t n_names)
{
    pxi_step head = {.kind = spec->kind,
                     .n_writes = (uint32_t)spec->n_writes,
                     .n_reads = (uint32_t)spec->n_reads};
    const size_t n_copies = spec->n_writes + spec->n_reads;
    pxi_launch chunk;
    uint64_t data_size = spec->batch ? spec->batch->size : 0;
    for (size_t i = 0; i < spec->n_writes; i++)
        data_size += spec->writes[i].memory ? spec->writes[i].span.size : 0;
    if (spec->launch)
        describe_chunk (spec, &head, &chunk);
    if (spec->batch)
        head.storage_size = spec->batch->limit_s;
    if (spec->opens) {
        head.storages[0] = spec->opens->storages[spec->device].id;
        head.storage_size = spec->opens->size;
        head.key = all->id;
    }
    pxi_bytes *input =
        pxi_bytes_new (n_names * sizeof (px_data) + sizeof head +
                       n_copies * sizeof (pxi_step_copy) + head.launch_size + data_size);
    px_data *names = pxi_bytes_data (input);
    if (!names)
        return NULL;
    names[0] = px_data_anchor (all->devices[spec->device].who.peer);
    names[0].spare = all->devices[spec->device].who.device;
    names[1] = spec->launch && spec->launch->source ? *spec->launch->source : px_data_anchor (0);
    put_names (spec, names + PXI_STEP_NAMES);
    pxi_step_copy *copies = mempcpy (names + n_names, &head, sizeof head);
    if (spec->launch)
        pxi_launch_put_input (&chunk, spec->rows.at, spec->rows.at + spec->rows.size,
                              spec->launch->call->data, copies + n_copies);
    if (spec->batch)
        memcpy (copies, pxi_bytes_data (spec->batch->steps), data_size);
    put_copies (spec, copies, (char *)(copies + n_copies) + head.launch_size, data_size);
    return input;
}

px_err pxi_sent_begin (pxi_resident *all, const pxi_step_spec *spec, pxi_sent **sent_p)
{
    const uint32_t n_names = PXI_STEP_NAMES + put_names (spec, NULL);
    pxi_sent *sent = malloc (sizeof *sent);
    if (!sent)
        return PX_ENOMEM;
    *sent = (pxi_sent){.device = spec->device,
                       .kind = spec->kind,
                       .storage_size = spec->opens ? spec->opens->size : 0,
                       .n_references = 1,
                       .sent_ns = pxi_clock_ns (),
                       .read_size = spec->kind == PXI_STEP_GREET ? sizeof (pxi_step_greeting) : 0};
    sent->read_size += spec->batch ? sizeof (uint64_t) : 0;
    for (size_t i = 0; i < spec->n_reads; i++)
        sent->read_size += spec->reads[i].span.size;
    pxi_bytes *input = make_input (all, spec, n_names);
    const px_err err = input ? pxi_branch_step (all->task, all->def->function, input, n_names,
                                                spec->stays, &sent->item)
                             : PX_ENOMEM;
    if (err != PX_OK) {
        free (sent);
        return err;
    }
    for (uint32_t i = 0; spec->kind == PXI_STEP_TRIAL && i < PX_KERNEL_ARGS_MAX; i++) {
        const pxi_buffer *buffer = spec->launch->call->buffers[i];
        sent->needs[i] = buffer ? buffer->storages[spec->device].step : NULL;
        if (sent->needs[i])
            sent->needs[i]->n_references++;
    }
    *sent_p = sent;
    return PX_OK;
}

static void release_text (pxi_sent *sent)
{
    if (sent->text_size && sent->item->branch->stays)
        px_data_release (sent->item->owner, sent->text);
    sent->text_size = 0;
}

void pxi_sent_release (pxi_sent **sent_p)
{
    pxi_sent *sent = *sent_p;
    *sent_p = NULL;
    if (!sent || --sent->n_references)
        return;
    release_text (sent);
    pxi_branch_finish (sent->item->owner, sent->item->branch);
    for (uint32_t i = 0; i < PX_KERNEL_ARGS_MAX; i++)
        pxi_sent_release (&sent->needs[i]);
    free (sent);
}

/* ---- outcomes -------------------------------------------------------------------------------- */

bool pxi_sent_has_ended (const pxi_sent *sent)
{
    pxi_branch_drain (sent->item->branch);
    return sent->item->finished;
}

static uint64_t result_size (const pxi_sent *sent)
{
    return sent->item->branch->stays ? name_of (sent).size : sent->item->result_size;
}

bool pxi_sent_has_text (const pxi_sent *sent)
{
    return result_size (sent) > sent->read_size;
}

/* Return whether a device has no room only because of other tasks. It is then tried again after a random pause, so
 * that one of several waiting tasks gets all its buffers. */
static bool awaits_memory (pxi_resident *all, const pxi_sent *sent)
{
    pxi_resident_device *device = &all->devices[sent->device];
    const uint64_t now_ns = pxi_clock_ns (),
                   since_ns = device->full_since_ns ? device->full_since_ns : now_ns;
    if (sent->kind != PXI_STEP_OPEN || sent->item->code != PX_ETOOBIG ||
        sent->storage_size > device->alloc_size_max || all->live_bytes > device->memory_size ||
        now_ns - since_ns > FULL_MAX_NS)
        return false;
    const uint64_t pause_ns =
        FULL_PAUSE_MIN_NS + pxi_min ((now_ns - since_ns) / 4, FULL_PAUSE_MAX_NS);
    device->full_since_ns = since_ns;
    device->full_until_ns = now_ns + pause_ns + pxi_resident_new_id (all) % pause_ns;
    return true;
}

/* Return whether the device would fail with this kernel again. One crash may have another cause. */
static bool is_lasting (const pxi_sent *sent, pxi_resident_kernel *kernel)
{
    const px_err code = sent->item->code;
    const bool has_crashed = kernel->crashed & PXI_BIT (sent->device);
    kernel->crashed |= (uint64_t)(code == PX_ECRASH) << sent->device;
    return code == PX_ECRASH ? has_crashed
                             : code == PX_EFAILED || code == PX_ETOOBIG || code == PX_ETIMEOUT;
}

static px_err fail (pxi_resident *all, pxi_sent *sent, pxi_resident_kernel *kernel)
{
    const pxi_item *item = sent->item;
    const px_failure *cause = item->failures.n ? &item->failures.items[0] : NULL;
    const px_err code = item->code;
    /* The launches of a queue are repeated one by one, so that an error is found in its own launch. */
    if (sent->kind == PXI_STEP_QUEUE &&
        (code == PX_ESTALE || code == PX_EINVAL || code == PX_ETOOBIG)) {
        sent->is_refused = code == PX_ESTALE;
        return PX_EAGAIN;
    }
    if (code == PX_EINVAL || code == PX_EFULL) {
        pxi_task_keep_causes (all->task, item);
        return code;
    }
    if (awaits_memory (all, sent)) {
        pxi_resident_drop (all, sent->device, false);
        return PX_EAGAIN;
    }
    const bool refuses = kernel && cause && is_lasting (sent, kernel);
    sent->is_refused =
        refuses && sent->kind != PXI_STEP_OPEN && (code == PX_EFAILED || code == PX_ETOOBIG);
    if (refuses) {
        kernel->refused |= PXI_BIT (sent->device);
        pxi_format (kernel->refusal, sizeof kernel->refusal, "%s: %s", cause->peer, cause->message);
    }
    /* If a step cannot fetch its data, the other host is usually to blame. */
    const bool is_excused = code == PX_ESTALE && ++all->devices[sent->device].n_stale % STALE_MAX;
    if (cause && !is_excused)
        pxi_kernel_note (all->task, all->def, cause->peer, code == PX_ETOOBIG ? PX_EFAILED : code,
                         cause->message);
    if (!sent->is_refused)
        pxi_resident_drop (all, sent->device, !refuses && !is_excused);
    return PX_EAGAIN;
}

px_err pxi_sent_wait (pxi_resident *all, pxi_sent *sent, pxi_resident_kernel *kernel)
{
    const pxi_item *item = sent->item;
    pxi_step_times times;
    px_branch_join (pxi_branch_handle (item->branch));
    if (px_task_cancelled (all->task))
        return PX_ECANCELLED;
    if (item->code != PX_OK || (item->branch->stays && item->result_size != sizeof (px_data)) ||
        result_size (sent) < sent->read_size)
        return fail (all, sent, kernel);
    memcpy (&times, item->inline_input, sizeof times);
    sent->run_ns = times.run_ns;
    if (sent->kind == PXI_STEP_GREET && all->devices[sent->device].is_ready)
        all->devices[sent->device].queue_ns = times.ended_ns - sent->sent_ns;
    uint64_t *lag_ns = &all->devices[sent->device].lag_ns;
    *lag_ns = pxi_min (*lag_ns, pxi_above (times.ended_ns - sent->sent_ns, times.run_ns));
    return PX_OK;
}

px_err pxi_sent_fetch_text (pxi_sent *sent)
{
    const uint64_t size = result_size (sent) - sent->read_size;
    if (!sent->item->branch->stays) {
        sent->text = (const char *)pxi_sent_result (sent) + sent->read_size;
    } else if (size) {
        const px_data part = px_data_part (name_of (sent), sent->read_size, size);
        if (px_data_read (sent->item->owner, &part, &sent->text, NULL) != PX_OK)
            return PX_EAGAIN;
    }
    sent->text_size = size;
    return PX_OK;
}

void pxi_sent_print (pxi_sent *sent, const pxi_kernel_call *call)
{
    pxi_kernel_print (call, sent->text, sent->text_size);
    release_text (sent);
}
