/* Bytes that arrive are hostile: sizes first, unpacking in a capped arena, then every count and range. Names end up on
 * terminals, so they hold no control characters. Printed texts stay as they are: whoever shows one escapes it. Times
 * are as their peer's clock says; an end before its beginning cannot be stated. */
#include "wire/batch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "wire/fields.h"
#include "wire/peerexec.pb-c.h"
#include "wire/text.h"

/* ---- records of traced jobs ------------------------------------------------------------------- */

enum {
    RECORD_SIZE_MAX = 3 * 9 + 3 * 6 + 2 * 11 + 2 + 2 + PXI_NAME_SIZE + 3, /* with its tags */
    TRACE_UNPACK_MAX = 4 * PXI_TRACE_SIZE_MAX,
};
#define CLOCK_MAX_NS (UINT64_C (1) << 62) /* 146 years: differences of readings fit 64 bits */
static_assert (PXI_TRACE_BATCH_MAX * RECORD_SIZE_MAX + 64 <= PXI_TRACE_SIZE_MAX,
               "a full batch fits a message");
static_assert (PXI_TRACE_BATCH_MAX * (sizeof (Pxi__Wire__Traced) + 2 * sizeof (void *)) +
                       PXI_TRACE_SIZE_MAX + 4096 <=
                   TRACE_UNPACK_MAX,
               "a full batch unpacks");

static void set_record (const pxi_traced *record, Pxi__Wire__Traced *out)
{
    pxi__wire__traced__init (out);
    SET (out, master, record->master);
    SET (out, worker, record->worker);
    SET (out, subtask, record->key.subtask);
    SET (out, attempt, record->key.attempt);
    SET (out, task, record->task);
    SET (out, begin_ns, record->begin_ns);
    SET (out, duration_ns,
         record->end_ns > record->begin_ns ? record->end_ns - record->begin_ns : 0);
    SET (out, end, record->end);
    SET (out, sent, record->sent);
    SET_TEXT (out, worker_name, record->worker_name);
}

pxi_bytes *pxi_trace_encode (const pxi_trace_batch *batch)
{
    PXI_ASSERT (batch->n <= PXI_TRACE_BATCH_MAX);
    pxi_arena arena;
    Pxi__Wire__Trace out = PXI__WIRE__TRACE__INIT;
    SET (&out, job_origin, batch->job.origin);
    SET (&out, job_number, batch->job.number);
    SET (&out, n_left_out, batch->n_left_out);
    pxi_arena_init (&arena, TRACE_UNPACK_MAX);
    SET_LIST (&out, records, &arena, batch->n, set_record (&batch->records[at], out.records[at]));
    return pxi_fields_pack (&arena, &out.base);
}

static bool is_sound_trace (const Pxi__Wire__Traced *in)
{
    return in->master && in->worker && in->end <= PXI_TRACED_END_MAX &&
           in->begin_ns < CLOCK_MAX_NS && in->duration_ns < CLOCK_MAX_NS &&
           in->worker_name.len < PXI_NAME_SIZE;
}

static void take_record (const Pxi__Wire__Traced *in, pxi_traced *record)
{
    *record = (pxi_traced){
        .master = in->master,
        .worker = in->worker,
        .key = {in->subtask, in->attempt},
        .begin_ns = in->begin_ns,
        .end_ns = in->begin_ns + in->duration_ns,
        .task = in->task,
        .end = (uint8_t)in->end,
        .sent = in->sent,
    };
    pxi_text_clean (record->worker_name, PXI_NAME_SIZE - 1, in->worker_name.data,
                    in->worker_name.len);
}

static px_err take_trace (const Pxi__Wire__Trace *in, pxi_trace_batch *batch)
{
    if (in->n_records > PXI_TRACE_BATCH_MAX || in->n_left_out >= CLOCK_MAX_NS)
        return PX_EMALFORMED;
    batch->job = (pxi_job_id){in->job_origin, in->job_number};
    batch->n_left_out = in->n_left_out;
    batch->n = (uint32_t)in->n_records;
    for (uint32_t i = 0; i < batch->n; i++) {
        if (!is_sound_trace (in->records[i]))
            return PX_EMALFORMED;
        take_record (in->records[i], &batch->records[i]);
    }
    return PX_OK;
}

px_err pxi_trace_decode (const void *data, size_t size, pxi_trace_batch *batch)
{
    if (size > PXI_TRACE_SIZE_MAX)
        return PX_ETOOBIG;
    pxi_arena arena;
    pxi_arena_init (&arena, TRACE_UNPACK_MAX);
    const Pxi__Wire__Trace *in = pxi__wire__trace__unpack (&arena.allocator, size, data);
    px_err err = arena.out_of_memory ? PX_ENOMEM : in ? take_trace (in, batch) : PX_EMALFORMED;
    pxi_arena_fini (&arena);
    return err;
}

/* ---- text that tasks have printed ------------------------------------------------------------- */

enum {
    PIECE_SIZE_MAX = PXI_NAME_SIZE + PXI_TASK_NAME_SIZE + 60, /* without its text, with its tags */
    OUTPUT_UNPACK_MAX = 4 * PXI_OUTPUT_SIZE_MAX,
};
static_assert (PXI_OUTPUT_BATCH_MAX * PIECE_SIZE_MAX + PXI_OUTPUT_TEXT_MAX + 64 <=
                   PXI_OUTPUT_SIZE_MAX,
               "a full batch fits a message");
static_assert (PXI_OUTPUT_BATCH_MAX * (sizeof (Pxi__Wire__Printed) + 2 * sizeof (void *)) +
                       PXI_OUTPUT_SIZE_MAX + 4096 <=
                   OUTPUT_UNPACK_MAX,
               "a full batch unpacks");

static void set_piece (const pxi_output *piece, Pxi__Wire__Printed *out)
{
    pxi__wire__printed__init (out);
    SET_TEXT (out, peer_name, piece->peer);
    SET_TEXT (out, task_name, piece->task);
    SET (out, stream, piece->stream);
    SET (out, left_out, piece->left_out);
    SET_BYTES (out, text, piece->text, piece->size);
    if (piece->key.subtask) {
        SET (out, subtask, piece->key.subtask);
        SET (out, attempt, piece->key.attempt);
    }
}

pxi_bytes *pxi_output_encode (const pxi_output_batch *batch)
{
    PXI_ASSERT (batch->n <= PXI_OUTPUT_BATCH_MAX);
    pxi_arena arena;
    Pxi__Wire__Output out = PXI__WIRE__OUTPUT__INIT;
    SET (&out, job_origin, batch->job.origin);
    SET (&out, job_number, batch->job.number);
    SET (&out, n_hops, batch->n_hops);
    size_t text_size = 0;
    for (uint32_t i = 0; i < batch->n; i++)
        text_size += batch->pieces[i].size;
    PXI_ASSERT (text_size <= PXI_OUTPUT_TEXT_MAX);
    pxi_arena_init (&arena, OUTPUT_UNPACK_MAX);
    SET_LIST (&out, pieces, &arena, batch->n, set_piece (&batch->pieces[at], out.pieces[at]));
    return pxi_fields_pack (&arena, &out.base);
}

static bool is_name (const ProtobufCBinaryData *name, size_t size)
{
    return name->len < size && pxi_text_valid (name->data, name->len);
}

static bool is_sound_output (const Pxi__Wire__Output *in, size_t *text_size)
{
    *text_size = 0;
    if (in->n_pieces > PXI_OUTPUT_BATCH_MAX || in->n_hops > PXI_OUTPUT_HOPS_MAX)
        return false;
    for (size_t i = 0; i < in->n_pieces; i++) {
        const Pxi__Wire__Printed *piece = in->pieces[i];
        if (!is_name (&piece->peer_name, PXI_NAME_SIZE) ||
            !is_name (&piece->task_name, PXI_TASK_NAME_SIZE) || piece->stream < 1 ||
            piece->stream > 2)
            return false;
        *text_size += piece->text.len;
    }
    return *text_size <= PXI_OUTPUT_TEXT_MAX;
}

static void copy (void *to, const ProtobufCBinaryData *from)
{
    if (from->len)
        memcpy (to, from->data, from->len);
}

static void take_pieces (const Pxi__Wire__Output *in, pxi_output_batch *batch)
{
    char *at = batch->memory;
    for (size_t i = 0; i < in->n_pieces; i++) {
        const Pxi__Wire__Printed *from = in->pieces[i];
        pxi_output *piece = &batch->pieces[i];
        *piece = (pxi_output){.stream = from->stream,
                              .left_out = from->left_out,
                              .text = at,
                              .size = from->text.len,
                              .key = {from->subtask, from->attempt}};
        copy (piece->peer, &from->peer_name);
        copy (piece->task, &from->task_name);
        copy (at, &from->text);
        at += piece->size;
    }
}

static px_err take_output (const Pxi__Wire__Output *in, pxi_output_batch *batch)
{
    size_t text_size;
    if (!is_sound_output (in, &text_size))
        return PX_EMALFORMED;
    batch->job = (pxi_job_id){in->job_origin, in->job_number};
    batch->n_hops = in->n_hops;
    batch->n = (uint32_t)in->n_pieces;
    batch->memory = malloc (text_size + 1);
    if (!batch->memory)
        return PX_ENOMEM;
    take_pieces (in, batch);
    return PX_OK;
}

px_err pxi_output_decode (const void *data, size_t size, pxi_output_batch *batch)
{
    if (size > PXI_OUTPUT_SIZE_MAX)
        return PX_ETOOBIG;
    pxi_arena arena;
    pxi_arena_init (&arena, OUTPUT_UNPACK_MAX);
    const Pxi__Wire__Output *in = pxi__wire__output__unpack (&arena.allocator, size, data);
    px_err err = arena.out_of_memory ? PX_ENOMEM : in ? take_output (in, batch) : PX_EMALFORMED;
    pxi_arena_fini (&arena);
    return err;
}

void pxi_output_fini (pxi_output_batch *batch)
{
    free (batch->memory);
    batch->memory = NULL;
}
