/* Chains of failures and accounts of shares, to bytes and back.
 *
 * Policy: encoding never fails for what it is given: too many are cut and counted, too long texts are cut between
 * characters, what is not UTF-8 becomes '?'. Decoding trusts nothing: limits first, then copies of everything, so what
 * comes out is valid text in one block of memory that depends on nothing else. */
#include "wire/chain.h"

#include <assert.h>
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/error.h"
#include "wire/fields.h"
#include "wire/peerexec.pb-c.h"
#include "wire/text.h"

enum {
    TASK_MAX = 2 * PX_NAME_SIZE_MAX + 1, /* "module.task" */
    FILE_MAX = 255,                      /* NAME_MAX of Linux; a path keeps its beginning */
    FAILURE_SIZE_MAX =
        TASK_MAX + PX_NAME_SIZE_MAX + FILE_MAX + PXI_TEXT_MAX + 64, /* 64: numbers, tags */
    SHARE_SIZE_MAX = PX_NAME_SIZE_MAX + 64,
    POINT_SIZE_MAX = PX_POINT_SIZE_MAX + 64,
    ANSWERS_SIZE_MAX = TASK_MAX + 10 * PX_ANSWERS_MAX + 16,
    DESCRIPTION_MAX = 8192,
    /* A full chain unpacks to less than twice its size. A hostile one of empty failures would
     * unpack to sixty times its size: it ends here, at four. */
    UNPACK_MAX = 4 * PXI_CHAIN_SIZE_MAX,
};
static_assert (PXI_FAILURES_MAX * FAILURE_SIZE_MAX + PXI_SHARES_MAX * SHARE_SIZE_MAX +
                       PXI_POINTS_MAX * (POINT_SIZE_MAX + ANSWERS_SIZE_MAX) + DESCRIPTION_MAX +
                       PX_THROWN_SIZE_MAX + 64 <=
                   PXI_CHAIN_SIZE_MAX,
               "whatever is encoded can be decoded");

/* ---- encode ---------------------------------------------------------------------------------- */

/* Put a cleaned text into a field. Return whether there is one. Without room pxi_fields_pack () tells. */
static bool put_text (pxi_arena *arena, const char *text, size_t size_max,
                      ProtobufCBinaryData *field)
{
    size_t size = text ? strlen (text) : 0;
    char *clean = size ? pxi_arena_alloc (arena, at_most (size_max, size) + 1) : NULL;
    field->len = clean ? pxi_text_clean (clean, size_max, text, size) : 0;
    field->data = (uint8_t *)clean;
    return clean != NULL;
}
#define SET_CLEAN(out, field, arena, text, size_max)                                               \
    ((out)->has_##field = put_text (arena, text, size_max, &(out)->field))

static void set_failure (pxi_arena *arena, const px_failure *failure, Pxi__Wire__Failure *out)
{
    pxi__wire__failure__init (out);
    SET_ALWAYS (out, code, pxi_err_is_known (failure->code) ? failure->code : PX_EFAILED);
    SET_ALWAYS (out, level, failure->level < PXI_LEVEL_MAX ? failure->level : PXI_LEVEL_MAX);
    SET (out, attempt, failure->attempt);
    SET (out, line, failure->line);
    SET (out, index, failure->index);
    SET_CLEAN (out, task, arena, failure->task, TASK_MAX);
    SET_CLEAN (out, peer, arena, failure->peer, PX_NAME_SIZE_MAX);
    SET_CLEAN (out, file, arena, failure->file, FILE_MAX);
    SET_CLEAN (out, message, arena, failure->message, PXI_TEXT_MAX);
}

static void set_share (pxi_arena *arena, const px_job_share *share, Pxi__Wire__Share *out)
{
    pxi__wire__share__init (out);
    SET_ALWAYS (out, peer_id, share->peer_id);
    SET_ALWAYS (out, subtasks, share->subtasks);
    SET_ALWAYS (out, work_ns, share->work_ns);
    SET_CLEAN (out, peer_name, arena, share->peer_name, PX_NAME_SIZE_MAX);
}

static void set_shares (pxi_arena *arena, const pxi_chain *chain, Pxi__Wire__Chain *out)
{
    px_job_share *merged = pxi_arena_alloc (arena, PXI_SHARES_MAX * sizeof *merged);
    size_t n = 0;
    if (merged)
        pxi_shares_add (merged, &n, chain->shares, chain->n_shares);
    SET_LIST (out, shares, arena, n, set_share (arena, &merged[at], out->shares[at]));
}

static void set_point (pxi_arena *arena, const px_job_point *point, Pxi__Wire__Point *out)
{
    pxi__wire__point__init (out);
    SET_ALWAYS (out, number, (uint32_t)point->number);
    SET (out, fixed, point->fixed != 0);
    SET_ALWAYS (out, branches, point->branches);
    SET_ALWAYS (out, offered, point->offered);
    SET_ALWAYS (out, elsewhere, point->elsewhere);
    out->has_least = out->has_most = out->has_last = point->last != 0;
    out->least = (uint32_t)point->least;
    out->most = (uint32_t)point->most;
    out->last = (uint32_t)point->last;
    SET (out, tunable, point->tunable != 0);
    SET_CLEAN (out, name, arena, point->point, PX_POINT_SIZE_MAX);
}

/* Without the zeros at the end. */
static void set_answers (pxi_arena *arena, const px_job_request *request, Pxi__Wire__Answers *out)
{
    pxi__wire__answers__init (out);
    for (size_t i = 0; i < PX_ANSWERS_MAX; i++)
        out->n_n = request->n[i] ? i + 1 : out->n_n;
    out->n = (uint64_t *)request->n;
    SET_CLEAN (out, task, arena, request->task, TASK_MAX);
}

pxi_bytes *pxi_chain_encode (const pxi_chain *chain)
{
    pxi_arena arena;
    Pxi__Wire__Chain out = PXI__WIRE__CHAIN__INIT;
    size_t n_failures = at_most (PXI_FAILURES_MAX, chain->n_failures);
    size_t n_points = at_most (PXI_POINTS_MAX, chain->n_points);
    size_t n_requests = at_most (PXI_POINTS_MAX, chain->n_requests);
    pxi_arena_init (&arena, UNPACK_MAX);
    out.has_bound = out.bound = chain->bound;
    out.has_has_written = out.has_written = chain->has_written;
    SET (&out, has_device_fault, chain->has_device_fault);
    SET (&out, scheduling_ns, chain->scheduling_ns);
    SET (&out, duplicate_ns, chain->duplicate_ns);
    SET (&out, next_s, chain->next_s);
    SET (&out, reason_code, chain->reason.code);
    SET_TEXT (&out, reason_detail, chain->reason.detail);
    SET (&out, n_repeats, chain->n_repeats);
    SET_CLEAN (&out, description, &arena, chain->description, DESCRIPTION_MAX);
    out.has_thrown = chain->thrown_size && chain->thrown_size <= PX_THROWN_SIZE_MAX;
    out.thrown = (ProtobufCBinaryData){chain->thrown_size, (uint8_t *)chain->thrown};
    SET (&out, n_failures_dropped, chain->n_failures_dropped + (chain->n_failures - n_failures));
    SET_LIST (&out, failures, &arena, n_failures,
              set_failure (&arena, &chain->failures[at], out.failures[at]));
    if (chain->n_shares)
        set_shares (&arena, chain, &out);
    SET_LIST (&out, points, &arena, n_points,
              set_point (&arena, &chain->points[at], out.points[at]));
    SET_LIST (&out, answers, &arena, n_requests,
              set_answers (&arena, &chain->requests[at], out.answers[at]));
    return pxi_fields_pack (&arena, &out.base);
}

/* ---- decode ---------------------------------------------------------------------------------- */

static bool is_failure_sound (const Pxi__Wire__Failure *in)
{
    return pxi_err_is_known ((px_err)in->code) && in->level <= PXI_LEVEL_MAX &&
           in->task.len <= TASK_MAX && in->peer.len <= PX_NAME_SIZE_MAX &&
           in->file.len <= FILE_MAX && in->message.len <= PXI_TEXT_MAX;
}

static bool is_point_sound (const Pxi__Wire__Point *in)
{
    return in->name.len <= PX_POINT_SIZE_MAX && in->number <= INT32_MAX && in->least <= INT32_MAX &&
           in->most <= INT32_MAX && in->last <= INT32_MAX;
}

static bool is_sound (const Pxi__Wire__Chain *in)
{
    if (in->n_failures > PXI_FAILURES_MAX || in->n_shares > PXI_SHARES_MAX ||
        in->n_points > PXI_POINTS_MAX || in->n_answers > PXI_POINTS_MAX ||
        in->description.len > DESCRIPTION_MAX || in->thrown.len > PX_THROWN_SIZE_MAX)
        return false;
    for (size_t i = 0; i < in->n_failures; i++)
        if (!is_failure_sound (in->failures[i]))
            return false;
    for (size_t i = 0; i < in->n_shares; i++)
        if (in->shares[i]->peer_name.len > PX_NAME_SIZE_MAX)
            return false;
    for (size_t i = 0; i < in->n_points; i++)
        if (!is_point_sound (in->points[i]))
            return false;
    for (size_t i = 0; i < in->n_answers; i++)
        if (in->answers[i]->task.len > TASK_MAX)
            return false;
    return true;
}

/* Room for the texts of a sound chain, each with its NUL. */
static size_t texts_size (const Pxi__Wire__Chain *in)
{
    size_t size = in->description.len ? in->description.len + 1 : 0;
    for (size_t i = 0; i < in->n_failures; i++) {
        const Pxi__Wire__Failure *failure = in->failures[i];
        size +=
            failure->task.len + failure->peer.len + failure->file.len + failure->message.len + 4;
    }
    return size;
}

static const char *take_text (char **next, const ProtobufCBinaryData *field)
{
    char *text = *next;
    *next += pxi_text_clean (text, field->len, field->data, field->len) + 1;
    return text;
}

static void take_failure (const Pxi__Wire__Failure *in, px_failure *failure, char **next)
{
    bool later = in->has_later_code && pxi_err_is_known ((px_err)in->later_code);
    *failure = (px_failure){
        .code = (px_err)(later ? in->later_code : in->code),
        .level = in->level,
        .attempt = in->attempt,
        .line = in->line,
        .index = in->index,
    };
    failure->task = take_text (next, &in->task);
    failure->peer = take_text (next, &in->peer);
    failure->file = take_text (next, &in->file);
    failure->message = take_text (next, &in->message);
}

static void take_share (const Pxi__Wire__Share *in, px_job_share *share)
{
    share->peer_id = in->peer_id;
    share->subtasks = in->subtasks;
    share->work_ns = in->work_ns;
    pxi_text_clean (share->peer_name, PX_NAME_SIZE_MAX, in->peer_name.data, in->peer_name.len);
}

static void take_point (const Pxi__Wire__Point *in, px_job_point *point)
{
    point->number = (int32_t)in->number;
    point->fixed = in->fixed != 0;
    point->branches = in->branches;
    point->offered = in->offered;
    point->elsewhere = in->elsewhere;
    point->least = (int32_t)in->least;
    point->most = (int32_t)in->most;
    point->last = (int32_t)in->last;
    point->tunable = in->tunable != 0;
    pxi_text_clean (point->point, PX_POINT_SIZE_MAX, in->name.data, in->name.len);
}

/* A later version may have more of them. */
static void take_answers (const Pxi__Wire__Answers *in, px_job_request *request)
{
    memset (request->n, 0, sizeof request->n);
    for (size_t i = 0; i < in->n_n && i < PX_ANSWERS_MAX; i++)
        request->n[i] = in->n[i];
    pxi_text_clean (request->task, TASK_MAX, in->task.data, in->task.len);
}

static px_err take (const Pxi__Wire__Chain *in, pxi_chain *chain)
{
    size_t failures_size = in->n_failures * sizeof (px_failure);
    size_t shares_size = in->n_shares * sizeof (px_job_share);
    size_t points_size = in->n_points * sizeof (px_job_point);
    size_t answers_size = in->n_answers * sizeof (px_job_request);
    size_t size =
        failures_size + shares_size + points_size + answers_size + texts_size (in) + in->thrown.len;
    chain->n_failures_dropped = in->n_failures_dropped;
    chain->bound = in->bound != 0;
    chain->has_written = in->has_written != 0;
    chain->has_device_fault = in->has_device_fault != 0;
    chain->scheduling_ns = in->scheduling_ns;
    chain->duplicate_ns = in->duplicate_ns;
    chain->next_s = in->next_s;
    chain->reason.code = in->reason_code;
    pxi_text_clean (chain->reason.detail, sizeof chain->reason.detail - 1, in->reason_detail.data,
                    in->reason_detail.len);
    chain->n_repeats = in->n_repeats;
    if (size == 0)
        return PX_OK;
    char *memory = malloc (size);
    if (!memory)
        return PX_ENOMEM;
    char *answers = memory + failures_size + shares_size + points_size,
         *texts = answers + answers_size;
    chain->memory = memory;
    chain->failures = (px_failure *)(void *)memory;
    chain->shares = (px_job_share *)(void *)(memory + failures_size);
    chain->points = (px_job_point *)(void *)(memory + failures_size + shares_size);
    chain->requests = (px_job_request *)(void *)answers;
    for (; chain->n_failures < in->n_failures; chain->n_failures++)
        take_failure (in->failures[chain->n_failures], &chain->failures[chain->n_failures], &texts);
    for (; chain->n_shares < in->n_shares; chain->n_shares++)
        take_share (in->shares[chain->n_shares], &chain->shares[chain->n_shares]);
    for (; chain->n_points < in->n_points; chain->n_points++)
        take_point (in->points[chain->n_points], &chain->points[chain->n_points]);
    for (; chain->n_requests < in->n_answers; chain->n_requests++)
        take_answers (in->answers[chain->n_requests], &chain->requests[chain->n_requests]);
    if (in->description.len)
        chain->description = take_text (&texts, &in->description);
    if (in->thrown.len)
        chain->thrown = memcpy (texts, in->thrown.data, in->thrown.len);
    chain->thrown_size = in->thrown.len;
    PXI_ASSERT (texts + in->thrown.len <= memory + size);
    return PX_OK;
}

static px_err decode (const void *data, size_t size, pxi_chain *chain)
{
    *chain = (pxi_chain){0};
    if (size == 0)
        return PX_OK;
    if (size > PXI_CHAIN_SIZE_MAX)
        return PX_EMALFORMED;
    pxi_arena arena;
    pxi_arena_init (&arena, UNPACK_MAX);
    Pxi__Wire__Chain *in = pxi__wire__chain__unpack (&arena.allocator, size, data);
    px_err err = arena.out_of_memory     ? PX_ENOMEM
                 : !in || !is_sound (in) ? PX_EMALFORMED
                                         : take (in, chain);
    pxi_arena_fini (&arena);
    return err;
}

px_err pxi_chain_decode (const pxi_bytes *bytes, pxi_chain *chain)
{
    return decode (pxi_bytes_data (bytes), pxi_bytes_size (bytes), chain);
}

void pxi_chain_fini (pxi_chain *chain)
{
    free (chain->memory);
    *chain = (pxi_chain){0};
}

/* ---- accounts -------------------------------------------------------------------------------- */

void pxi_shares_add (px_job_share *shares, size_t *n_shares, const px_job_share *more,
                     size_t n_more)
{
    PXI_ASSERT (*n_shares <= PXI_SHARES_MAX);
    for (size_t i = 0; i < n_more; i++) {
        size_t at = 0;
        while (at < *n_shares && shares[at].peer_id != more[i].peer_id)
            at++;
        if (at == *n_shares && at < PXI_SHARES_MAX) {
            shares[(*n_shares)++] = more[i];
            continue;
        }
        at -=
            at == PXI_SHARES_MAX; /* full: the sum stays right, the last one speaks for the rest */
        shares[at].subtasks += more[i].subtasks;
        shares[at].work_ns += more[i].work_ns;
    }
}

/* 0: it was the branch number all the time. */
static void add_in_force (px_job_point *point, const px_job_point *more)
{
    if (!more->last)
        return;
    point->least = point->last && point->least < more->least ? point->least : more->least;
    point->most = point->most > more->most ? point->most : more->most;
    point->last = more->last;
}

void pxi_points_add (px_job_point *points, size_t *n_points, const px_job_point *more,
                     size_t n_more)
{
    PXI_ASSERT (*n_points <= PXI_POINTS_MAX);
    for (size_t i = 0; i < n_more; i++) {
        size_t at = 0;
        while (at < *n_points && strcmp (points[at].point, more[i].point) != 0)
            at++;
        if (at == *n_points) {
            if (at < PXI_POINTS_MAX)
                points[(*n_points)++] = more[i];
            continue;
        }
        px_job_point *point = &points[at];
        point->number = point->number > more[i].number ? point->number : more[i].number;
        point->fixed = point->fixed || more[i].fixed;
        point->branches += more[i].branches;
        point->offered += more[i].offered;
        point->elsewhere += more[i].elsewhere;
        add_in_force (point, &more[i]);
    }
}

void pxi_answers_add (px_job_request *requests, size_t *n_requests, const px_job_request *more,
                      size_t n_more)
{
    PXI_ASSERT (*n_requests <= PXI_POINTS_MAX);
    for (size_t i = 0; i < n_more; i++) {
        size_t at = 0;
        while (at < *n_requests && strcmp (requests[at].task, more[i].task) != 0)
            at++;
        if (at == PXI_POINTS_MAX)
            continue;
        if (at == *n_requests)
            requests[(*n_requests)++] = more[i];
        else
            for (size_t k = 0; k < PX_ANSWERS_MAX; k++)
                requests[at].n[k] += more[i].n[k];
    }
}

/* ---- the whole outcome as one frame ----------------------------------------------------------- */

/* Layout, little-endian: u32 version = 1 | u32 code | u64 size of the value | u64 size of the chain | value | chain
 * | what tasks printed last (wire/batch.h) */
enum { VERSION = 1 };

typedef struct head {
    uint32_t version, code;
    uint64_t value_size, chain_size;
} head;
static_assert (sizeof (head) == PXI_OUTCOME_HEAD_SIZE, "no padding");

static uint8_t *put_bytes (uint8_t *at, const pxi_bytes *bytes)
{
    size_t size = pxi_bytes_size (bytes);
    if (size)
        memcpy (at, pxi_bytes_data (bytes), size);
    return at + size;
}

pxi_bytes *pxi_outcome_encode (const pxi_ended *ended)
{
    size_t value_size = pxi_bytes_size (ended->value), chain_size = pxi_bytes_size (ended->chain);
    pxi_bytes *frame = pxi_bytes_new (PXI_OUTCOME_HEAD_SIZE + value_size + chain_size +
                                      pxi_bytes_size (ended->printed));
    if (!frame)
        return NULL;
    head *begins = pxi_bytes_data (frame);
    *begins = (head){htole32 (VERSION), htole32 (ended->code), htole64 (value_size),
                     htole64 (chain_size)};
    uint8_t *at = put_bytes ((uint8_t *)(begins + 1), ended->value);
    put_bytes (put_bytes (at, ended->chain), ended->printed);
    return frame;
}

bool pxi_outcome_peek (const pxi_bytes *frame, uint32_t *code)
{
    const head *begins = pxi_bytes_data (frame);
    size_t size = pxi_bytes_size (frame);
    if (size < sizeof *begins || le32toh (begins->version) != VERSION)
        return false;
    uint64_t left = size - sizeof *begins, value_size = le64toh (begins->value_size);
    if (value_size > left || le64toh (begins->chain_size) > left - value_size)
        return false;
    *code = le32toh (begins->code);
    return true;
}

bool pxi_outcome_chain (const pxi_bytes *frame, uint32_t *code, pxi_chain *chain)
{
    const head *begins = pxi_bytes_data (frame);
    return pxi_outcome_peek (frame, code) &&
           decode ((const uint8_t *)(begins + 1) + le64toh (begins->value_size),
                   le64toh (begins->chain_size), chain) == PX_OK;
}

/* NULL = there are no such bytes, or no memory. */
static pxi_bytes *copy (const uint8_t *from, size_t size)
{
    return size ? pxi_bytes_copy (from, size) : NULL;
}

bool pxi_outcome_decode (const pxi_bytes *frame, pxi_ended *ended)
{
    pxi_ended read;
    if (!pxi_outcome_peek (frame, &read.code))
        return false;
    const head *begins = pxi_bytes_data (frame);
    const uint8_t *from = (const uint8_t *)(begins + 1);
    size_t value_size = le64toh (begins->value_size), chain_size = le64toh (begins->chain_size);
    size_t printed_size = pxi_bytes_size (frame) - PXI_OUTCOME_HEAD_SIZE - value_size - chain_size;
    read.value = pxi_bytes_copy (from, value_size);
    read.chain = copy (from + value_size, chain_size);
    read.printed = copy (from + value_size + chain_size, printed_size);
    if (!read.value || !read.chain != !chain_size || !read.printed != !printed_size) {
        pxi_bytes_release_all ((pxi_bytes *[]){read.value, read.chain, read.printed}, 3);
        return false;
    }
    *ended = read;
    return true;
}
