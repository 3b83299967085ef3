/* Envelopes: core messages to bytes and back.
 *
 * Policy: the kind of a message chooses its body (wire/bodies.c). What arrives is hostile: its size is checked before
 * it is touched, its version before it is unpacked, unpacking happens in a capped arena, and then every count and every
 * range is checked against core/limits.h. Refusals name the field. Nothing that a peer sends reaches an assertion; what
 * the own core hands over does. */
#include "wire/codec.h"

#include <assert.h>
#include <endian.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "wire/envelope.h"

enum {
    /* Largest forms on the wire, tags and lengths included. */
    /* every single field of an envelope at once, all best values, a bulletin, a need, steps, demands */
    PLAIN_SIZE_MAX = 1870 + 32 * PXI_DEMANDS_MAX,
    RECORD_SIZE_MAX = 75 + 8 * PXI_PEER_MODULES_MAX + PXI_NAME_SIZE,
    ATTEMPT_SIZE_MAX = 260,
    ORPHAN_SIZE_MAX = 3 * 8 + 5,
    KEY_SIZE_MAX = 8 + 5, /* fixed64, varint of 32 bits */
    REPORT_SIZE_MAX = KEY_SIZE_MAX + 3 * 10 + 8 + 1,
    REQUEST_SIZE_MAX = 16 + 1 + 8,
    /* Keys and reports unpack to less than their size on the wire and the rest of a valid message
     * is a few KiB, so twice the envelope is ample; what would unpack to more (an empty submessage
     * grows from 2 bytes to over 100) is refused half-way, not after it has taken the memory. */
    UNPACK_MAX = 2 * PXI_ENVELOPE_SIZE_MAX,
};
static_assert (PLAIN_SIZE_MAX + PXI_KEYS_MAX * REPORT_SIZE_MAX <= PXI_ENVELOPE_SIZE_MAX,
               "a full handshake fits an envelope");
static_assert (PLAIN_SIZE_MAX + PXI_CARRIED_MAX * ATTEMPT_SIZE_MAX <= PXI_ENVELOPE_SIZE_MAX,
               "a full probe fits an envelope");
static_assert (PLAIN_SIZE_MAX + PXI_DISPATCH_MAX * ATTEMPT_SIZE_MAX +
                       PXI_ORPHANS_MAX * ORPHAN_SIZE_MAX <=
                   PXI_ENVELOPE_SIZE_MAX,
               "a full dispatch fits an envelope with its orphans");
static_assert (PLAIN_SIZE_MAX + PXI_REQUESTS_MAX * REQUEST_SIZE_MAX <= PXI_ENVELOPE_SIZE_MAX,
               "a full request fits an envelope");
static_assert (PLAIN_SIZE_MAX + PXI_RECORDS_MAX * RECORD_SIZE_MAX <= PXI_ENVELOPE_SIZE_MAX,
               "a full sample of the view fits an envelope");
static_assert ((int)PXI_STEPS_SIZE == (int)PXI_REQUEST_STEPS_SIZE,
               "the core and executors name as many requests");
static_assert (PXI_KEYS_MAX * (8 + 4 + 8 + 8) + 16384 <= UNPACK_MAX, "a full handshake unpacks");

/* Fields that all kinds have, under the same name on both sides. */
#define HEADER_FIELDS(FIELD)                                                                       \
    FIELD (from)                                                                                   \
    FIELD (from_incarnation)                                                                       \
    FIELD (to)                                                                                     \
    FIELD (to_incarnation)                                                                         \
    FIELD (to_anchor)                                                                              \
    FIELD (detect_ms)

/* An attempt has a specification and an input, a result has a value and a chain. */
static uint32_t payloads_of (const pxi_message *message)
{
    return message->has_bytes +
           2 * (pxi_message_attempts (message).n + pxi_message_results (message).n);
}

/* ---- encode ---------------------------------------------------------------------------------- */

static void set_best (const pxi_best *best, Pxi__Wire__Best *out)
{
    pxi__wire__best__init (out);
    SET_TEXT (out, name, best->name);
    SET_ALWAYS (out, value, best->value);
}

static void set_bests (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    PXI_ASSERT (message->n_bests <= PXI_BESTS_MAX);
    if (message->bulletin) {
        SET (out, bulletin_version, message->bulletin->version);
        SET_BYTES (out, bulletin, message->bulletin->bytes, message->bulletin->size);
    } else if (!message->n_bests) {
        return;
    }
    SET_LIST (out, bests, arena, message->n_bests, set_best (&message->bests[at], out->bests[at]));
    SET (out, best_origin, message->best_job.origin);
    SET (out, best_number, message->best_job.number);
}

static pxi_bytes *pack (pxi_arena *arena, const envelope *out)
{
    pxi_bytes *bytes = pxi_fields_pack (arena, &out->base);
    PXI_ASSERT (pxi_bytes_size (bytes) <= PXI_ENVELOPE_SIZE_MAX);
    return bytes;
}

pxi_bytes *pxi_codec_encode (const pxi_message *message)
{
    PXI_ASSERT (message->kind >= 1);
    PXI_ASSERT (message->kind <= PXI_MESSAGE_LAST);
    pxi_arena arena;
    envelope out = PXI__WIRE__ENVELOPE__INIT;
    out.version = PXI_WIRE_MAGIC | pxi_own_release.protocol;
    out.kind = (uint32_t)message->kind;
#define SET_HEADER(field) SET (&out, field, message->field);
    HEADER_FIELDS (SET_HEADER)
    SET (&out, with_bytes, message->has_bytes);
    pxi_arena_init (&arena, UNPACK_MAX);
    pxi_set_body (&arena, message, &out);
    set_bests (&arena, message, &out);
    return pack (&arena, &out);
}

/* ---- decode ---------------------------------------------------------------------------------- */

static px_err check_header (const uint8_t *data, size_t size, char *why)
{
    uint16_t version;
    if (size > PXI_ENVELOPE_SIZE_MAX)
        return pxi_fail (PX_ETOOBIG, why, "its envelope has %zu bytes, but the limit is %d", size,
                         PXI_ENVELOPE_SIZE_MAX);
    if (size < PXI_WIRE_HEADER_SIZE)
        return pxi_fail (PX_EMALFORMED, why, "its envelope is truncated after %zu bytes", size);
    if (!pxi_version_read (data, size, &version))
        return pxi_fail (PX_EMALFORMED, why, "it does not begin with a peerexec header");
    if (version == PXI_WIRE_REFUSAL)
        return pxi_fail (PX_EMALFORMED, why, "it rejects a message that this peer has not sent");
    if (version != pxi_own_release.protocol)
        return pxi_fail (PX_EVERSION, why,
                         "the sender uses protocol version %u, but this peer uses version %d",
                         version, pxi_own_release.protocol);
    return PX_OK;
}

static px_err unpack (pxi_arena *arena, const uint8_t *data, size_t size, envelope **in, char *why)
{
    *in = pxi__wire__envelope__unpack (&arena->allocator, size, data);
    if (arena->out_of_memory)
        return pxi_fail (PX_ENOMEM, why, "out of memory");
    if (arena->over_cap)
        return pxi_fail (PX_EMALFORMED, why, "it unpacks to more than %d bytes", UNPACK_MAX);
    if (!*in)
        return pxi_fail (PX_EMALFORMED, why, "it does not match peerexec's protobuf schema");
    /* A later copy of field 1 replaces the first one. */
    if ((*in)->version != (PXI_WIRE_MAGIC | pxi_own_release.protocol))
        return pxi_fail (PX_EMALFORMED, why, "it states its protocol version twice");
    return PX_OK;
}

static px_err take_bests (const envelope *in, pxi_decoded *decoded, char *why)
{
    CHECK (in->n_bests <= PXI_BESTS_MAX, "it contains %zu px_best () values, but the limit is %d",
           in->n_bests, PXI_BESTS_MAX);
    for (size_t i = 0; i < in->n_bests; i++) {
        const ProtobufCBinaryData *name = &in->bests[i]->name;
        CHECK (name->len >= 1 && name->len < PXI_BEST_NAME_SIZE,
               "it contains a px_best () value whose name has %zu bytes", name->len);
        CHECK (!memchr (name->data, 0, name->len),
               "it contains a px_best () value with a NUL in its name");
        CHECK (!isnan (in->bests[i]->value), "it contains a px_best () value that is not a number");
        memcpy (decoded->bests[i].name, name->data, name->len);
        decoded->bests[i].value = in->bests[i]->value;
    }
    CHECK (in->bulletin.len <= PXI_BULLETIN_SIZE_MAX && !in->bulletin.len == !in->bulletin_version,
           "it contains a bulletin of %zu bytes, or one without a version", in->bulletin.len);
    if (in->bulletin_version) {
        decoded->bulletin =
            (pxi_bulletin){.version = in->bulletin_version, .size = in->bulletin.len};
        memcpy (decoded->bulletin.bytes, in->bulletin.data, in->bulletin.len);
        decoded->message.bulletin = &decoded->bulletin;
    } else if (!in->n_bests)
        return PX_OK; /* then it is of no job */
    decoded->message.best_job = (pxi_job_id){in->best_origin, in->best_number};
    decoded->message.n_bests = (uint32_t)in->n_bests;
    decoded->message.bests = decoded->bests;
    return PX_OK;
}

static px_err take (const envelope *in, uint32_t n_payloads, pxi_decoded *decoded, char *why)
{
    pxi_message *message = &decoded->message;
    CHECK (in->kind >= 1 && in->kind <= PXI_MESSAGE_LAST, "the message type %u is not known",
           in->kind);
    CHECK (in->from != 0, "the sender's id is 0");
    CHECK (in->from_incarnation != 0, "the sender's incarnation is 0");
    CHECK (in->to != 0 || in->kind == PXI_HELLO, "the receiver's id is 0");
    message->kind = (pxi_message_kind)in->kind;
#define TAKE_HEADER(field) message->field = in->field;
    HEADER_FIELDS (TAKE_HEADER)
    message->has_bytes = in->with_bytes;
    TRY (pxi_take_body (in, decoded, why));
    TRY (take_bests (in, decoded, why));
    CHECK (n_payloads == payloads_of (message), "it has %u payload frames instead of %u",
           n_payloads, payloads_of (message));
    return PX_OK;
}

px_err pxi_codec_decode (const void *data, size_t size, uint32_t n_payloads, pxi_decoded *decoded,
                         char *why)
{
    memset (decoded, 0, sizeof *decoded); /* every member of the union */
    TRY (check_header (data, size, why));
    pxi_arena arena;
    envelope *in = NULL;
    pxi_arena_init (&arena, UNPACK_MAX);
    px_err err = unpack (&arena, data, size, &in, why);
    if (err == PX_OK)
        err = take (in, n_payloads, decoded, why);
    pxi_arena_fini (&arena);
    if (err != PX_OK)
        pxi_codec_fini (decoded);
    return err;
}

void pxi_codec_fini (pxi_decoded *decoded)
{
    free (decoded->memory);
    free (decoded->orphans);
    *decoded = (pxi_decoded){0};
}

/* ---- questions beside the protocol ----------------------------------------------------------- */

pxi_bytes *pxi_codec_encode_status (uint32_t kind, uint64_t from, uint64_t sequence)
{
    PXI_ASSERT (kind >= PXI_STATUS_ASK);
    PXI_ASSERT (kind <= PXI_STATUS_LAST);
    envelope out = PXI__WIRE__ENVELOPE__INIT;
    out.version = PXI_WIRE_MAGIC | pxi_own_release.protocol;
    out.kind = kind;
    SET (&out, from, from);
    SET (&out, sequence, sequence);
    return pack (NULL, &out);
}

/* Kind is field 2 and so lies behind the header, one byte for kinds below 128: most messages are
 * told apart here without unpacking them. */
static bool looks_like_status (const uint8_t *data, size_t size)
{
    enum { KIND_TAG = 0x10 };
    return size >= PXI_WIRE_HEADER_SIZE + 2 && data[PXI_WIRE_HEADER_SIZE] == KIND_TAG &&
           data[PXI_WIRE_HEADER_SIZE + 1] >= PXI_STATUS_ASK;
}

px_err pxi_codec_peek_status (const void *data, size_t size, pxi_status_message *status)
{
    TRY (check_header (data, size, NULL));
    if (!looks_like_status (data, size))
        return PX_EAGAIN;
    pxi_arena arena;
    envelope *in = NULL;
    pxi_arena_init (&arena, UNPACK_MAX);
    px_err err = unpack (&arena, data, size, &in, NULL);
    if (err == PX_OK && (in->kind < PXI_STATUS_ASK || in->kind > PXI_STATUS_LAST))
        err = PX_EMALFORMED;
    if (err == PX_OK)
        *status = (pxi_status_message){in->kind, in->from, in->sequence};
    pxi_arena_fini (&arena);
    return err;
}

pxi_bytes *pxi_words_encode (const uint64_t *words, uint32_t n)
{
    pxi_bytes *frame = pxi_bytes_new (n * sizeof *words);
    uint64_t *to = pxi_bytes_data (frame);
    for (uint32_t i = 0; frame && i < n; i++)
        to[i] = htole64 (words[i]);
    return frame;
}

bool pxi_words_decode (const pxi_bytes *frame, uint64_t *words, uint32_t n)
{
    const uint64_t *from = pxi_bytes_data (frame);
    if (pxi_bytes_size (frame) != n * sizeof *words)
        return false;
    for (uint32_t i = 0; i < n; i++)
        words[i] = le64toh (from[i]);
    return true;
}
