/* Envelopes: core messages to bytes and back.
 *
 * Policy: one table says which fields a kind carries and which of them it needs; both directions follow it, so a field
 * that a kind does not use never travels and is zero when decoded. What arrives is hostile: its size is checked before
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
#include "base/error.h"
#include "wire/fields.h"
#include "wire/peerexec.pb-c.h"
#include "wire/text.h"

typedef Pxi__Wire__Envelope envelope;

/* A lease, a pause before the next try: nothing that one peer may ask of another lasts longer. */
#define DURATION_MAX_NS (3600 * PXI_SECOND)
/* But a job and its outcome may last. */
#define JOB_MAX_NS (366 * 24 * DURATION_MAX_NS)

enum {
    /* Largest forms on the wire, tags and lengths included. */
    /* every single field of an envelope at once, all best values, a need, steps, demands */
    PLAIN_SIZE_MAX = 1670 + 32 * PXI_DEMANDS_MAX,
    RECORD_SIZE_MAX = 75 + 8 * PXI_PEER_MODULES_MAX + PXI_NAME_SIZE,
    ATTEMPT_SIZE_MAX = 224,
    KEY_SIZE_MAX = 8 + 5, /* fixed64, varint of 32 bits */
    REPORT_SIZE_MAX = KEY_SIZE_MAX + 10 + 10,
    REQUEST_SIZE_MAX = 16 + 1 + 8,
    DEVICE_CLASS_MAX = 2, /* as device/message.h counts them */
    /* Keys and reports unpack to less than their size on the wire and the rest of a valid message
     * is a few KiB, so twice the envelope is ample; what would unpack to more (an empty submessage
     * grows from 2 bytes to over 100) is refused half-way, not after it has taken the memory. */
    UNPACK_MAX = 2 * PXI_ENVELOPE_SIZE_MAX,
};
static_assert (PLAIN_SIZE_MAX + PXI_KEYS_MAX * REPORT_SIZE_MAX <= PXI_ENVELOPE_SIZE_MAX,
               "a full handshake fits an envelope");
static_assert (PLAIN_SIZE_MAX + PXI_CARRIED_MAX * ATTEMPT_SIZE_MAX <= PXI_ENVELOPE_SIZE_MAX,
               "a full probe fits an envelope");
static_assert (PLAIN_SIZE_MAX + PXI_REQUESTS_MAX * REQUEST_SIZE_MAX <= PXI_ENVELOPE_SIZE_MAX,
               "a full request fits an envelope");
static_assert (PLAIN_SIZE_MAX + PXI_RECORDS_MAX * RECORD_SIZE_MAX <= PXI_ENVELOPE_SIZE_MAX,
               "a full sample of the view fits an envelope");
static_assert ((int)PXI_STEPS_SIZE == (int)PXI_REQUEST_STEPS_SIZE,
               "the core and executors name as many requests");
static_assert (PXI_KEYS_MAX * (8 + 4 + 8 + 8) + 16384 <= UNPACK_MAX, "a full handshake unpacks");

/* ---- which fields a kind carries ------------------------------------------------------------- */

enum {
    F_TO = 1 << 0, /* the receiver's id may not be 0: it is always carried */
    F_PROBE = 1 << 1,
    F_LEASE = 1 << 2,
    F_JOB = 1 << 3,
    F_MODULE = 1 << 4,
    F_SLOTS = 1 << 5,
    F_DURATION = 1 << 6,
    F_ERR = 1 << 7,
    F_RESERVE = 1 << 8,
    F_INLINE = 1 << 9, /* has_inline, and then attempts, up to PXI_CARRIED_MAX */
    F_ACCEPTED = 1 << 10,
    F_RESULTS = 1 << 11,
    F_QUIET = 1 << 12, /* also early and owner */
    F_SEQUENCE = 1 << 13,
    F_RECORDS = 1 << 14, /* and all else of gossip */
    F_ATTEMPTS = 1 << 15,
    F_KEYS = 1 << 16,
    F_REPORTS = 1 << 17,
    F_SHARED = 1 << 18,
    F_ASKS_DEVICE = 1 << 19, /* for_device, needs_device, task, n_items */
    F_DEVICE = 1 << 20,
    F_LOOKS = 1 << 21, /* of a device: class, memory, speed */
    F_OFFSET = 1 << 23,
    F_FILE = 1 << 24, /* file_bytes */
    F_NEED = 1 << 25,
    F_REQUESTS = 1 << 26,
    F_VERIFIED = 1 << 27,
    F_STEPS = 1 << 28,
    F_HEIRS = 1 << 29, /* also names of results */
    F_HOME = 1 << 30,  /* of an outcome */
};
#define F_DATA (UINT32_C (1) << 31) /* word and data */

typedef struct form {
    uint32_t uses;
    uint32_t needs; /* of these, not 0 (ids, counts) */
} form;

static const form forms[] = {
    [PXI_HELLO] = {F_RECORDS | F_SEQUENCE, F_RECORDS},
    [PXI_WELCOME] = {F_RECORDS | F_SEQUENCE, F_TO | F_RECORDS},
    [PXI_GOSSIP] = {F_RECORDS, F_TO | F_RECORDS},
    [PXI_GOSSIP_REPLY] = {F_RECORDS, F_TO | F_RECORDS},
    [PXI_LEAVE] = {0, F_TO},
    [PXI_REFUSED] = {F_ERR, F_TO | F_ERR},
    [PXI_PROBE] = {F_PROBE | F_JOB | F_MODULE | F_SLOTS | F_DURATION | F_RESERVE | F_QUIET |
                       F_INLINE | F_ASKS_DEVICE | F_NEED,
                   F_TO | F_PROBE | F_JOB | F_SLOTS},
    [PXI_OFFER] = {F_PROBE | F_LEASE | F_SLOTS | F_DURATION | F_ACCEPTED | F_JOB | F_DEVICE |
                       F_LOOKS,
                   F_TO},
    [PXI_BUSY] = {F_PROBE | F_RESERVE | F_DURATION | F_MODULE, F_TO | F_PROBE},
    [PXI_CANNOT] = {F_PROBE | F_ERR | F_DURATION | F_SEQUENCE, F_TO | F_PROBE | F_ERR},
    [PXI_DISPATCH] = {F_LEASE | F_ATTEMPTS | F_NEED, F_TO | F_LEASE | F_ATTEMPTS},
    [PXI_DECLINE] = {F_LEASE | F_PROBE | F_JOB | F_DEVICE | F_MODULE | F_ASKS_DEVICE, F_TO},
    [PXI_RESULT] = {F_RESULTS | F_SLOTS, F_TO | F_RESULTS},
    [PXI_CANCEL] = {F_KEYS, F_TO | F_KEYS},
    [PXI_HANDSHAKE] = {F_KEYS | F_SEQUENCE | F_DURATION | F_RESERVE, F_TO},
    [PXI_HANDSHAKE_ACK] = {F_REPORTS | F_SEQUENCE, F_TO},
    [PXI_FETCH] = {F_SHARED, F_TO | F_SHARED},
    [PXI_SHARED] = {F_SHARED | F_ACCEPTED, F_TO | F_SHARED},
    [PXI_BRING] = {F_MODULE | F_OFFSET, F_TO | F_MODULE},
    [PXI_PROGRAM] = {F_MODULE | F_OFFSET | F_ACCEPTED | F_FILE, F_TO | F_MODULE},
    [PXI_REQUEST] = {F_REQUESTS | F_ACCEPTED | F_FILE | F_DURATION, F_TO | F_REQUESTS},
    [PXI_ANSWER] = {F_REQUESTS | F_ACCEPTED | F_FILE | F_DURATION, F_TO},
    [PXI_VERIFIED] = {F_JOB | F_SEQUENCE | F_ACCEPTED | F_VERIFIED, F_TO | F_JOB},
    [PXI_CHASE] = {F_REQUESTS | F_SEQUENCE | F_STEPS, F_TO | F_REQUESTS},
    [PXI_INHERIT] = {F_JOB | F_SEQUENCE | F_HOME | F_DURATION | F_ATTEMPTS | F_NEED | F_HEIRS |
                         F_RESULTS | F_RESERVE,
                     F_TO | F_JOB},
    [PXI_HEIR] = {F_JOB | F_HOME | F_ACCEPTED | F_SEQUENCE | F_ERR, F_TO | F_JOB},
    [PXI_DATA] = {F_DATA | F_KEYS | F_SEQUENCE | F_ERR | F_ACCEPTED, F_TO},
};
#define N_FORMS (sizeof forms / sizeof forms[0])

static uint32_t payloads_of (const pxi_message *message)
{
    switch (message->kind) {
    case PXI_PROBE:
    case PXI_DISPATCH:
        return 2 * message->n_attempts; /* specification, input */
    case PXI_RESULT:
        return 2 * message->n_results; /* value, chain */
    case PXI_INHERIT:
        return 2 * (message->n_attempts + message->n_results);
    default:
        return pxi_message_has_file (message);
    }
}

/* ---- encode ---------------------------------------------------------------------------------- */

static uint64_t duration_max_ns (pxi_message_kind kind)
{
    return kind == PXI_INHERIT || kind == PXI_REQUEST || kind == PXI_ANSWER ? JOB_MAX_NS
                                                                            : DURATION_MAX_NS;
}

/* Fields of an envelope with the members of a message that they carry, each with the flag of the kinds that have it. */
#define PLAIN_FIELDS(FIELD)                                                                        \
    FIELD (F_TO, from, from)                                                                       \
    FIELD (F_TO, detect_ms, detect_ms)                                                             \
    FIELD (F_TO, from_incarnation, from_incarnation)                                               \
    FIELD (F_TO, to, to)                                                                           \
    FIELD (F_TO, to_incarnation, to_incarnation)                                                   \
    FIELD (F_TO, to_anchor, to_anchor)                                                             \
    FIELD (F_PROBE, probe, probe)                                                                  \
    FIELD (F_LEASE, lease, lease)                                                                  \
    FIELD (F_JOB, job_origin, job.origin)                                                          \
    FIELD (F_JOB, job_number, job.number)                                                          \
    FIELD (F_MODULE, module, module)                                                               \
    FIELD (F_SLOTS, n_slots, n_slots)                                                              \
    FIELD (F_DURATION, duration_ns, duration_ns)                                                   \
    FIELD (F_ERR, err, err)                                                                        \
    FIELD (F_RESERVE, reserve, reserve)                                                            \
    FIELD (F_QUIET, quiet, quiet)                                                                  \
    FIELD (F_QUIET, user, owner.user)                                                              \
    FIELD (F_QUIET, priority, owner.priority)                                                      \
    FIELD (F_QUIET, early, early)                                                                  \
    FIELD (F_RECORDS, checksum, checksum)                                                          \
    FIELD (F_RECORDS, linked, linked)                                                              \
    FIELD (F_RECORDS, wants_view, wants_view)                                                      \
    FIELD (F_RECORDS, telling, telling)                                                            \
    FIELD (F_INLINE, has_inline, has_inline)                                                       \
    FIELD (F_ACCEPTED, accepted, accepted)                                                         \
    FIELD (F_SEQUENCE, sequence, sequence)                                                         \
    FIELD (F_SHARED, shared_high, shared.digest[0])                                                \
    FIELD (F_SHARED, shared_low, shared.digest[1])                                                 \
    FIELD (F_SHARED, shared_size, shared.size_bytes)                                               \
    FIELD (F_ASKS_DEVICE, for_device, for_device)                                                  \
    FIELD (F_ASKS_DEVICE, needs_device, needs_device)                                              \
    FIELD (F_ASKS_DEVICE, task, task)                                                              \
    FIELD (F_ASKS_DEVICE, n_items, n_items)                                                        \
    FIELD (F_DEVICE, device, device)                                                               \
    FIELD (F_LOOKS, device_class, device_class)                                                    \
    FIELD (F_LOOKS, memory_bytes, memory_bytes)                                                    \
    FIELD (F_LOOKS, fixed_ns, fixed_ns)                                                            \
    FIELD (F_LOOKS, wave, wave)                                                                    \
    FIELD (F_LOOKS, item_cost, item_cost)                                                          \
    FIELD (F_LOOKS, queue_ns, queue_ns)                                                            \
    FIELD (F_OFFSET, offset, offset)                                                               \
    FIELD (F_FILE, file_bytes, file_bytes)                                                         \
    FIELD (F_HOME, home, home)                                                                     \
    FIELD (F_DATA, word, word)                                                                     \
    FIELD (F_DATA, data_id, data.id)                                                               \
    FIELD (F_DATA, data_sum, data.sum)                                                             \
    FIELD (F_DATA, data_offset, data.offset)                                                       \
    FIELD (F_DATA, data_size, data.size)                                                           \
    FIELD (F_DATA, data_result_size, data.result_size)                                             \
    FIELD (F_DATA, data_holder, data.holder)

static void set_plain (const pxi_message *message, uint32_t uses, envelope *out)
{
    uses &= message->for_device ? uses : ~(uint32_t)F_ASKS_DEVICE;
    uses &= message->device ? uses : ~(uint32_t)F_LOOKS;
#define SET_PLAIN(flag, field, member) SET (out, field, uses &(flag) ? message->member : 0);
    PLAIN_FIELDS (SET_PLAIN)
    out->duration_ns = at_most (duration_max_ns (message->kind), out->duration_ns);
    out->fixed_ns = at_most (DURATION_MAX_NS, out->fixed_ns);
    out->queue_ns = at_most (DURATION_MAX_NS, out->queue_ns);
    if (uses & F_HEIRS) {
        out->n_heirs = message->n_heirs;
        out->heirs = (uint64_t *)message->heirs;
    }
    if ((uses & F_STEPS) && message->steps)
        SET_BYTES (out, steps, message->steps, strnlen (message->steps, PXI_STEPS_SIZE - 1));
    if ((uses & F_NEED) && message->need)
        SET_BYTES (out, need, message->need, strnlen (message->need, PXI_NEED_SIZE - 1));
}

/* Fields that a record has under the same name on both sides. */
#define RECORD_FIELDS(FIELD)                                                                       \
    FIELD (id)                                                                                     \
    FIELD (incarnation)                                                                            \
    FIELD (slots)                                                                                  \
    FIELD (flags)                                                                                  \
    FIELD (input_max)                                                                              \
    FIELD (result_max)                                                                             \
    FIELD (anchor)                                                                                 \
    FIELD (beat)                                                                                   \
    FIELD (detect_ms)                                                                              \
    FIELD (processor)

static void set_record (const pxi_peer_record *record, Pxi__Wire__PeerRecord *out)
{
    PXI_ASSERT (record->n_modules <= PXI_PEER_MODULES_MAX);
    pxi__wire__peer_record__init (out);
#define SET_RECORD(field) SET (out, field, record->field);
    RECORD_FIELDS (SET_RECORD)
    SET_BYTES (out, ip, record->address.ip,
               record->address.kind == 4   ? 4
               : record->address.kind == 6 ? 16
                                           : 0);
    if (out->has_ip) {
        SET (out, port, record->address.port);
        SET (out, takes_streams, record->address.has_streams);
    }
    out->n_modules = record->n_modules;
    out->modules = (uint64_t *)record->modules;
    SET_TEXT (out, name, record->name);
}

/* Fields of an attempt with the members that they carry. */
#define ATTEMPT_FIELDS(FIELD)                                                                      \
    FIELD (subtask, key.subtask)                                                                   \
    FIELD (attempt, key.attempt)                                                                   \
    FIELD (job_origin, job.origin)                                                                 \
    FIELD (job_number, job.number)                                                                 \
    FIELD (module, module)                                                                         \
    FIELD (task, task)                                                                             \
    FIELD (size_bytes, size_bytes)                                                                 \
    FIELD (shared_high, shared.digest[0])                                                          \
    FIELD (shared_low, shared.digest[1])                                                           \
    FIELD (shared_size, shared.size_bytes)                                                         \
    FIELD (n_items, n_items)                                                                       \
    FIELD (device, device)                                                                         \
    FIELD (request_high, request.digest[0])                                                        \
    FIELD (request_low, request.digest[1])                                                         \
    FIELD (parent_high, parent.digest[0])                                                          \
    FIELD (parent_low, parent.digest[1])                                                           \
    FIELD (n_hops, trail.n_hops)                                                                   \
    FIELD (trail_high, trail.kept.digest[0])                                                       \
    FIELD (trail_low, trail.kept.digest[1])                                                        \
    FIELD (verify_ppm, verify_ppm)                                                                 \
    FIELD (once, once)                                                                             \
    FIELD (stays, stays)                                                                           \
    FIELD (n_data, n_data)

static void set_resources (const pxi_resources *resources, Pxi__Wire__Resources *out)
{
    pxi__wire__resources__init (out);
    SET (out, cpus, resources->cpus);
    SET (out, memory_mib, resources->memory_mib);
    SET (out, gpus, resources->gpus);
    SET (out, pinned_gpu, resources->pinned_gpu);
    SET (out, flags, resources->flags);
    SET (out, lapse_s, resources->lapse_s);
}

/* Return NULL if there are none to send. */
static Pxi__Wire__Resources *new_resources (pxi_arena *arena, const pxi_resources *resources)
{
    Pxi__Wire__Resources *out =
        resources->cpus || resources->flags ? pxi_arena_alloc (arena, sizeof *out) : NULL;
    if (out)
        set_resources (resources, out);
    return out;
}

static void set_demand (const pxi_demand *demand, Pxi__Wire__Resources *out)
{
    set_resources (&demand->each, out);
    SET (out, count, demand->count);
    SET (out, may_drain, demand->may_drain);
    SET (out, is_overdue, demand->is_overdue);
}

static bool has_demands (pxi_message_kind kind)
{
    return kind == PXI_PROBE || kind == PXI_DISPATCH || kind == PXI_DECLINE;
}

static bool has_resources (pxi_message_kind kind)
{
    return kind == PXI_OFFER || kind == PXI_BUSY;
}

static void set_attempt (pxi_arena *arena, const pxi_attempt *attempt, Pxi__Wire__Attempt *out)
{
    pxi__wire__attempt__init (out);
#define SET_ATTEMPT(field, member) SET (out, field, attempt->member);
    ATTEMPT_FIELDS (SET_ATTEMPT)
    out->resources = new_resources (arena, &attempt->resources);
    if (!attempt->shared.size_bytes)
        out->has_shared_high = out->has_shared_low = false;
}

static uint32_t attempts_max (pxi_message_kind kind)
{
    return kind == PXI_PROBE ? PXI_CARRIED_MAX : PXI_DISPATCH_MAX;
}

static void set_keys (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    size_t n = message->n_keys;
    PXI_ASSERT (n <= PXI_KEYS_MAX);
    SET_COLUMN (out, key_subtasks, arena, n, message->keys[at].subtask);
    SET_COLUMN (out, key_attempts, arena, n, message->keys[at].attempt);
}

static void set_reports (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    size_t n = message->n_reports;
    PXI_ASSERT (n <= PXI_KEYS_MAX);
    SET_COLUMN (out, key_subtasks, arena, n, message->reports[at].key.subtask);
    SET_COLUMN (out, key_attempts, arena, n, message->reports[at].key.attempt);
    SET_COLUMN (out, report_run_ns, arena, n, message->reports[at].run_ns);
    SET_COLUMN (out, report_progress, arena, n, message->reports[at].progress);
}

static void set_results (pxi_arena *arena, const pxi_message *message, bool with_names,
                         envelope *out)
{
    size_t n = message->n_results;
    const pxi_returned *results = message->results;
    bool any_device = false, any_stays = false;
    PXI_ASSERT (n <= PXI_RESULTS_MAX);
    SET_COLUMN (out, key_subtasks, arena, n, results[at].key.subtask);
    SET_COLUMN (out, key_attempts, arena, n, results[at].key.attempt);
    SET_COLUMN (out, results, arena, n, results[at].result);
    SET_COLUMN (out, result_run_ns, arena, n, results[at].run_ns);
    SET_COLUMN (out, result_sizes, arena, n, results[at].size_bytes);
    for (size_t i = 0; i < n; i++) {
        any_device |= results[i].device != 0 || results[i].first;
        any_stays |= results[i].stayed.sum != 0;
    }
    if (any_stays) {
        SET_COLUMN (out, stayed_sizes, arena, n, results[at].stayed.size_bytes);
        SET_COLUMN (out, stayed_sums, arena, n, results[at].stayed.sum);
    }
    if (any_device) { /* most results are of slots, and have nothing to say here */
        SET_COLUMN (out, result_devices, arena, n, results[at].device);
        SET_COLUMN (out, result_first, arena, n, results[at].first);
    }
    if (with_names) {
        SET_COLUMN (out, result_high, arena, n, results[at].name.digest[0]);
        SET_COLUMN (out, result_low, arena, n, results[at].name.digest[1]);
    }
}

static void set_requests (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    size_t n = message->n_requests;
    bool any_peer = false;
    PXI_ASSERT (n <= PXI_REQUESTS_MAX);
    SET_COLUMN (out, request_high, arena, n, message->requests[at].name.digest[0]);
    SET_COLUMN (out, request_low, arena, n, message->requests[at].name.digest[1]);
    SET_COLUMN (out, request_words, arena, n, message->requests[at].word);
    for (size_t i = 0; i < n; i++)
        any_peer |= message->requests[i].peer != 0;
    if (any_peer)
        SET_COLUMN (out, request_peers, arena, n, message->requests[at].peer);
}

static void set_arrays (pxi_arena *arena, const pxi_message *message, uint32_t uses, envelope *out)
{
    if (uses & F_RECORDS) {
        PXI_ASSERT (message->n_records <= PXI_RECORDS_MAX);
        SET_LIST (out, records, arena, message->n_records,
                  set_record (&message->records[at], out->records[at]));
    }
    if ((uses & F_ATTEMPTS) || ((uses & F_INLINE) && message->has_inline)) {
        PXI_ASSERT (message->n_attempts <= attempts_max (message->kind));
        SET_LIST (out, attempts, arena, message->n_attempts,
                  set_attempt (arena, &message->attempts[at], out->attempts[at]));
    }
    if (uses & F_KEYS)
        set_keys (arena, message, out);
    if (uses & F_REPORTS)
        set_reports (arena, message, out);
    if (uses & F_RESULTS)
        set_results (arena, message, uses & F_HEIRS, out);
    if (uses & F_REQUESTS)
        set_requests (arena, message, out);
    if (has_resources (message->kind))
        out->resources = new_resources (arena, &message->resources);
    if (has_demands (message->kind) && message->n_demands)
        SET_LIST (out, demands, arena, message->n_demands,
                  set_demand (&message->demands[at], out->demands[at]));
}

static void set_best (const pxi_best *best, Pxi__Wire__Best *out)
{
    pxi__wire__best__init (out);
    SET_TEXT (out, name, best->name);
    SET_ALWAYS (out, value, best->value);
}

static void set_bests (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    PXI_ASSERT (message->n_bests <= PXI_BESTS_MAX);
    if (!message->n_bests)
        return;
    SET_LIST (out, bests, arena, message->n_bests, set_best (&message->bests[at], out->bests[at]));
    SET (out, best_origin, message->best_job.origin);
    SET (out, best_number, message->best_job.number);
}

/* `counts` is room for them. */
static void set_verified (const pxi_message *message, uint32_t uses,
                          uint32_t counts[PXI_COMPARISONS + 1], envelope *out)
{
    if (!(uses & F_VERIFIED))
        return;
    counts[0] = message->verified.n_chosen;
    memcpy (counts + 1, message->verified.n, sizeof message->verified.n);
    out->verified = counts;
    out->n_verified = PXI_COMPARISONS + 1;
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
    PXI_ASSERT (message->kind < N_FORMS);
    uint32_t uses = forms[message->kind].uses;
    pxi_arena arena;
    envelope out = PXI__WIRE__ENVELOPE__INIT;
    out.version = PXI_WIRE_MAGIC | pxi_own_release.protocol;
    out.kind = (uint32_t)message->kind;
    set_plain (message, uses | F_TO, &out);
    uint32_t counts[PXI_COMPARISONS + 1];
    set_verified (message, uses, counts, &out);
    pxi_arena_init (&arena, UNPACK_MAX);
    set_arrays (&arena, message, uses, &out);
    set_bests (&arena, message, &out);
    return pack (&arena, &out);
}

/* ---- decode: sizes, version, unpacking ------------------------------------------------------- */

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

/* ---- decode: plain fields -------------------------------------------------------------------- */

#define CHECK(condition, ...)                                                                      \
    do {                                                                                           \
        if (!(condition))                                                                          \
            return pxi_fail (PX_EMALFORMED, why, __VA_ARGS__);                                     \
    } while (0)

/* Return an error to the caller. */
#define TRY(call)                                                                                  \
    do {                                                                                           \
        px_err failure = (call);                                                                   \
        if (failure != PX_OK)                                                                      \
            return failure;                                                                        \
    } while (0)

static void take_plain (const envelope *in, uint32_t uses, pxi_message *message)
{
#define TAKE_PLAIN(flag, field, member) message->member = uses & (flag) ? in->field : 0;
    PLAIN_FIELDS (TAKE_PLAIN)
}

static px_err check_plain (const pxi_message *message, uint32_t needs, char *why)
{
    CHECK (message->from != 0, "the sender's id is 0");
    CHECK (message->from_incarnation != 0, "the sender's incarnation is 0");
    CHECK (!(needs & F_TO) || message->to != 0, "the receiver's id is 0");
    CHECK (!(needs & F_PROBE) || message->probe != 0, "its field probe is 0");
    CHECK (!(needs & F_LEASE) || message->lease != 0, "its field lease is 0");
    CHECK (!(needs & F_JOB) || message->job.origin != 0, "the id of the job's submitter is 0");
    CHECK (!(needs & F_SLOTS) || message->n_slots != 0, "its field n_slots is 0");
    CHECK (!(needs & F_ERR) || message->err != 0, "its field err is 0");
    CHECK (!(needs & F_MODULE) || message->module != 0, "its field module is 0");
    CHECK (!(needs & F_SHARED) || message->shared.size_bytes != 0,
           "it refers to broadcast data of 0 bytes");
    CHECK (message->n_slots <= PXI_SLOTS_MAX, "its field n_slots is %u, but the limit is %d",
           message->n_slots, PXI_SLOTS_MAX);
    CHECK (message->duration_ns <= duration_max_ns (message->kind),
           "its field duration_ns is over %s",
           duration_max_ns (message->kind) == JOB_MAX_NS ? "a year" : "an hour");
    CHECK (pxi_err_is_known ((px_err)message->err), "its error code %u is not known", message->err);
    CHECK (message->device <= PXI_DEVICES_MAX, "its field device is %u, but the limit is %d",
           message->device, PXI_DEVICES_MAX);
    CHECK (message->device_class <= DEVICE_CLASS_MAX, "device class %u is not known",
           message->device_class);
    CHECK (message->for_device ||
               (message->task == 0 && message->n_items == 0 && !message->needs_device),
           "it has fields for an OpenCL device, but for_device is not set");
    CHECK (message->fixed_ns <= DURATION_MAX_NS, "its field fixed_ns is over an hour");
    CHECK (message->queue_ns <= DURATION_MAX_NS, "its field queue_ns is over an hour");
    return PX_OK;
}

static px_err check_device_probe (const pxi_message *message, char *why)
{
    CHECK (!message->for_device || message->n_items != 0, "a probe for a device asks for 0 items");
    CHECK (!message->for_device || (!message->has_inline && !message->reserve),
           "a probe for a device carries subtasks, or asks for a reservation");
    return PX_OK;
}

static px_err check_device_offer (const pxi_message *message, char *why)
{
    if (!message->device) {
        CHECK (message->device_class == 0 && message->memory_bytes == 0 && message->fixed_ns == 0 &&
                   message->item_cost == 0 && message->wave == 0 && message->queue_ns == 0,
               "an offer of CPU slots has fields for an OpenCL device");
        return PX_OK;
    }
    CHECK (message->probe != 0 && message->lease != 0 && !message->accepted,
           "it offers a device without a probe id or a lease id");
    CHECK (message->n_slots <= PXI_DEVICE_SLOTS_MAX,
           "it contains an offer of %u slots of a device, but the limit is %d", message->n_slots,
           PXI_DEVICE_SLOTS_MAX);
    CHECK (message->item_cost != 0 || message->fixed_ns == 0,
           "its field fixed_ns is set, but its field item_cost is 0");
    return PX_OK;
}

static px_err check_known (const pxi_message *message, char *why)
{
    if (!message->accepted) {
        CHECK (message->file_bytes == 0, "it gives the size of a result, but has no result");
        return PX_OK;
    }
    CHECK (
        message->n_requests == 1 && message->requests[0].word == PXI_REQUEST_KNOWN,
        "it contains a cached result with %u requests, but needs exactly one, marked as answered",
        message->n_requests);
    CHECK (message->file_bytes <= UINT32_MAX, "a result of %llu bytes is too large",
           (unsigned long long)message->file_bytes);
    return PX_OK;
}

static px_err check_data (const pxi_message *message, char *why)
{
    const px_data *data = &message->data;
    CHECK (message->word >= 1 && message->word <= PXI_DATA_WORD_LAST,
           "it contains an unknown data operation %u", message->word);
    CHECK (message->accepted == (message->word == PXI_DATA_PART),
           "data operation %u has unexpected bytes, or lacks them", message->word);
    CHECK ((message->err != 0) == (message->word == PXI_DATA_GONE),
           "its field err is %u with data operation %u", message->err, message->word);
    CHECK (pxi_data_is_within_result (data), "a data reference points outside its result");
    return PX_OK;
}

/* Check what the table cannot say. */
static px_err check_kind (const pxi_message *message, char *why)
{
    TRY (message->kind == PXI_PROBE          ? check_device_probe (message, why)
         : message->kind == PXI_OFFER        ? check_device_offer (message, why)
         : message->kind == PXI_DATA         ? check_data (message, why)
         : pxi_message_of_requests (message) ? check_known (message, why)
                                             : PX_OK);
    if (message->kind == PXI_OFFER)
        CHECK ((message->lease != 0) == (message->n_slots != 0),
               "it contains an offer of %u slots with%s lease", message->n_slots,
               message->lease ? " a" : "out");
    if (message->kind == PXI_INHERIT)
        CHECK (message->n_attempts <= 1, "it contains %u top-level tasks for one replica of a job",
               message->n_attempts);
    if (message->kind == PXI_DECLINE)
        CHECK (message->lease != 0 || message->probe != 0 || message->device != 0,
               "it is a refusal, but does not say what it refuses");
    if (message->kind == PXI_PROBE)
        CHECK (message->has_inline == (message->n_attempts > 0),
               "a probe's field has_inline is %d, but it carries %u subtasks", message->has_inline,
               message->n_attempts);
    if (message->kind == PXI_PROGRAM && message->accepted)
        CHECK (message->offset < message->file_bytes,
               "it contains a part at offset %llu of a program that has only %llu bytes",
               (unsigned long long)message->offset, (unsigned long long)message->file_bytes);
    for (uint32_t i = 0; message->kind == PXI_PROBE && i < message->n_attempts; i++)
        CHECK (message->attempts[i].device == 0, "a probe carries a subtask for an OpenCL device");
    return PX_OK;
}

/* ---- decode: arrays -------------------------------------------------------------------------- */

/* Copy a text into an array of `size` zeros. `what`: a text with its article. */
static px_err take_text (const ProtobufCBinaryData *in, char *text, size_t size, const char *what,
                         char *why)
{
    CHECK (in->len < size, "it contains %s of %zu bytes, but the limit is %zu", what, in->len,
           size - 1);
    CHECK (pxi_text_valid (in->data, in->len), "it contains %s that is not printable UTF-8", what);
    if (in->len)
        memcpy (text, in->data, in->len);
    return PX_OK;
}

static px_err take_address (const Pxi__Wire__PeerRecord *in, pxi_address *address, char *why)
{
    CHECK (in->ip.len == 0 || in->ip.len == 4 || in->ip.len == 16,
           "an address of %zu bytes is neither IPv4 nor IPv6", in->ip.len);
    if (in->ip.len == 0)
        return PX_OK;
    CHECK (in->port >= 1 && in->port <= UINT16_MAX, "port %u is out of range", in->port);
    address->kind = in->ip.len == 4 ? 4 : 6;
    address->port = (uint16_t)in->port;
    address->has_streams = in->takes_streams;
    memcpy (address->ip, in->ip.data, in->ip.len);
    return PX_OK;
}

static px_err take_record (const Pxi__Wire__PeerRecord *in, pxi_peer_record *record, char *why)
{
    CHECK (in->id != 0, "it contains a peer record with id 0");
    CHECK (in->incarnation != 0, "it contains a peer record with incarnation 0");
    CHECK (in->slots <= PXI_SLOTS_MAX,
           "it contains a peer record with %u slots, but the limit is %d", in->slots,
           PXI_SLOTS_MAX);
    CHECK (in->flags <= UINT16_MAX, "it contains a peer record with the invalid flags 0x%x",
           in->flags);
    CHECK (in->n_modules <= PXI_PEER_MODULES_MAX,
           "it contains a peer record with %zu modules, but the limit is %d", in->n_modules,
           PXI_PEER_MODULES_MAX);
    TRY (take_text (&in->name, record->name, sizeof record->name, "a name", why));
#define TAKE_RECORD(field) record->field = (__typeof__ (record->field))in->field;
    RECORD_FIELDS (TAKE_RECORD)
    record->n_modules = (uint32_t)in->n_modules;
    for (size_t i = 0; i < in->n_modules; i++)
        record->modules[i] = in->modules[i];
    return take_address (in, &record->address, why);
}

/* Make room for an array of the message, zeroed, which is the only one. */
#define MAKE_ARRAY(type, name, n)                                                                  \
    type *name = decoded->memory = (n) ? calloc (n, sizeof *name) : NULL;                          \
    if ((n) && !name)                                                                              \
        return pxi_fail (PX_ENOMEM, why, "out of memory");                                         \
    decoded->message.name = name;                                                                  \
    decoded->message.n_##name = (uint32_t)(n)

static px_err take_records (const envelope *in, pxi_decoded *decoded, char *why)
{
    const pxi_message *message = &decoded->message;
    CHECK (in->n_records >= 1 && in->n_records <= PXI_RECORDS_MAX,
           "it contains %zu peer records, not 1 to %d", in->n_records, PXI_RECORDS_MAX);
    MAKE_ARRAY (pxi_peer_record, records, in->n_records);
    for (size_t i = 0; i < in->n_records; i++)
        TRY (take_record (in->records[i], &records[i], why));
    CHECK (records[0].id == message->from && records[0].incarnation == message->from_incarnation,
           "the first peer record is not the sender's");
    return PX_OK;
}

static px_err take_resources (const Pxi__Wire__Resources *in, pxi_resources *resources, char *why)
{
    if (!in)
        return PX_OK;
    CHECK (in->cpus <= UINT16_MAX, "it contains resources with %u CPUs, but the limit is %d",
           in->cpus, UINT16_MAX);
    CHECK (in->gpus <= UINT8_MAX && in->pinned_gpu <= UINT8_MAX,
           "it contains resources with over %d GPUs", UINT8_MAX);
    CHECK (in->cpus || !(in->memory_mib || in->gpus || in->pinned_gpu),
           "it requests memory or GPUs, but no CPU");
    *resources = (pxi_resources){.memory_mib = in->memory_mib,
                                 .cpus = (uint16_t)in->cpus,
                                 .gpus = (uint8_t)in->gpus,
                                 .pinned_gpu = (uint8_t)in->pinned_gpu,
                                 .flags = (uint8_t)in->flags,
                                 .lapse_s = in->cpus ? (uint16_t)in->lapse_s : 0};
    return PX_OK;
}

static px_err take_demands (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_message *message = &decoded->message;
    if (has_resources (message->kind))
        return take_resources (in->resources, &message->resources, why);
    if (!has_demands (message->kind) || !in->n_demands)
        return PX_OK;
    CHECK (in->n_demands <= PXI_DEMANDS_MAX,
           "it contains %zu resource demands, but the limit is %d", in->n_demands, PXI_DEMANDS_MAX);
    for (size_t i = 0; i < in->n_demands; i++) {
        const Pxi__Wire__Resources *one = in->demands[i];
        CHECK (one->cpus && one->count, "it contains a resource demand that requests nothing");
        decoded->demands[i] = (pxi_demand){.count = (uint16_t)at_most (UINT16_MAX, one->count),
                                           .may_drain = one->may_drain,
                                           .is_overdue = one->is_overdue};
        TRY (take_resources (one, &decoded->demands[i].each, why));
    }
    message->n_demands = (uint32_t)in->n_demands;
    message->demands = decoded->demands;
    return PX_OK;
}

static px_err take_attempt (const Pxi__Wire__Attempt *in, pxi_attempt *attempt, char *why)
{
    CHECK (in->subtask != 0, "it contains a subtask whose id is 0");
    CHECK (in->attempt != 0, "it contains an attempt with number 0: attempts count from 1");
    CHECK (in->job_origin != 0, "it contains a subtask whose submitter's id is 0");
    CHECK (in->shared_size != 0 || (in->shared_high == 0 && in->shared_low == 0),
           "a subtask refers to broadcast data of 0 bytes");
    CHECK (in->device <= PXI_DEVICES_MAX,
           "it contains an attempt on device %u, but the limit is %d", in->device, PXI_DEVICES_MAX);
    CHECK (in->device == 0 || in->n_items != 0, "a subtask for an OpenCL device has 0 work items");
    CHECK (in->verify_ppm <= 1000000,
           "it contains an attempt with an invalid verification rate of %u ppm", in->verify_ppm);
    CHECK (in->stays <= PXI_STAYS_RECEIPT,
           "an attempt has the invalid value %u in the field 'stays'", in->stays);
    CHECK (in->n_data <= in->size_bytes / sizeof (px_data),
           "it contains an attempt with %u data references in %u bytes", in->n_data,
           in->size_bytes);
#define TAKE_ATTEMPT(field, member) attempt->member = (__typeof__ (attempt->member))in->field;
    ATTEMPT_FIELDS (TAKE_ATTEMPT)
    CHECK (!in->device || !in->resources || !in->resources->cpus,
           "a subtask for an OpenCL device also requests CPUs");
    return take_resources (in->resources, &attempt->resources, why);
}

static px_err take_attempts (const envelope *in, uint32_t needs, pxi_decoded *decoded, char *why)
{
    uint32_t most = attempts_max ((pxi_message_kind)in->kind);
    CHECK (in->n_attempts <= most, "it contains %zu attempts, but the limit is %u", in->n_attempts,
           most);
    CHECK (!(needs & F_ATTEMPTS) || in->n_attempts > 0, "it contains no attempts");
    MAKE_ARRAY (pxi_attempt, attempts, in->n_attempts);
    for (size_t i = 0; i < in->n_attempts; i++)
        TRY (take_attempt (in->attempts[i], &attempts[i], why));
    return PX_OK;
}

static px_err check_columns (const envelope *in, char *why)
{
    CHECK (in->n_key_subtasks <= PXI_KEYS_MAX, "it contains %zu subtask ids, but the limit is %d",
           in->n_key_subtasks, PXI_KEYS_MAX);
    CHECK (in->n_key_attempts == in->n_key_subtasks,
           "it contains %zu subtask ids, but %zu attempt numbers", in->n_key_subtasks,
           in->n_key_attempts);
    for (size_t i = 0; i < in->n_key_subtasks; i++) {
        CHECK (in->key_subtasks[i] != 0, "it contains the subtask id 0");
        CHECK (in->key_attempts[i] != 0, "it contains the attempt number 0: attempts count from 1");
    }
    return PX_OK;
}

static px_err take_keys (const envelope *in, uint32_t needs, pxi_decoded *decoded, char *why)
{
    CHECK (!(needs & F_KEYS) || in->n_key_subtasks > 0, "it contains no subtask ids");
    TRY (check_columns (in, why));
    MAKE_ARRAY (pxi_key, keys, in->n_key_subtasks);
    TAKE_COLUMN (in, key_subtasks, keys, subtask);
    TAKE_COLUMN (in, key_attempts, keys, attempt);
    return PX_OK;
}

static px_err take_reports (const envelope *in, pxi_decoded *decoded, char *why)
{
    size_t n = in->n_key_subtasks;
    TRY (check_columns (in, why));
    CHECK (in->n_report_run_ns == n && in->n_report_progress == n,
           "it reports on %zu subtasks, but has %zu run times and %zu progress counts", n,
           in->n_report_run_ns, in->n_report_progress);
    MAKE_ARRAY (pxi_report, reports, n);
    TAKE_COLUMN (in, key_subtasks, reports, key.subtask);
    TAKE_COLUMN (in, key_attempts, reports, key.attempt);
    TAKE_COLUMN (in, report_run_ns, reports, run_ns);
    TAKE_COLUMN (in, report_progress, reports, progress);
    return PX_OK;
}

static px_err take_result_devices (const envelope *in, pxi_returned *results, char *why)
{
    size_t n = in->n_result_devices;
    CHECK (n == 0 || n == in->n_results, "it contains %zu results, but %zu device numbers",
           in->n_results, n);
    CHECK (n == in->n_result_first, "it contains %zu device numbers, but %zu flags for them", n,
           in->n_result_first);
    for (size_t i = 0; i < n; i++)
        CHECK (in->result_devices[i] <= PXI_DEVICES_MAX,
               "it contains a result of device %u, but the limit is %d", in->result_devices[i],
               PXI_DEVICES_MAX);
    TAKE_COLUMN (in, result_devices, results, device);
    TAKE_COLUMN (in, result_first, results, first);
    return PX_OK;
}

static px_err take_stayed (const envelope *in, pxi_returned *results, char *why)
{
    size_t n = in->n_stayed_sums;
    CHECK ((n == 0 || n == in->n_results) && n == in->n_stayed_sizes,
           "it contains %zu results with %zu checksums and %zu sizes of data", in->n_results, n,
           in->n_stayed_sizes);
    TAKE_COLUMN (in, stayed_sizes, results, stayed.size_bytes);
    TAKE_COLUMN (in, stayed_sums, results, stayed.sum);
    return PX_OK;
}

static px_err take_results (const envelope *in, const form *kind, pxi_decoded *decoded, char *why)
{
    size_t n = in->n_key_subtasks;
    TRY (check_columns (in, why));
    CHECK (n >= (kind->needs & F_RESULTS ? 1 : 0) && n <= PXI_RESULTS_MAX,
           "it contains %zu results, not 1 to %d", n, PXI_RESULTS_MAX);
    CHECK (in->n_results == n && in->n_result_run_ns == n && in->n_result_sizes == n,
           "it contains %zu subtask ids, but %zu results, %zu run times and %zu sizes", n,
           in->n_results, in->n_result_run_ns, in->n_result_sizes);
    for (size_t i = 0; i < n; i++)
        CHECK (in->results[i] <= PXI_RESULT_CANNOT, "the result code %u is not known",
               in->results[i]);
    MAKE_ARRAY (pxi_returned, results, n);
    TAKE_COLUMN (in, key_subtasks, results, key.subtask);
    TAKE_COLUMN (in, key_attempts, results, key.attempt);
    TAKE_COLUMN (in, results, results, result);
    TAKE_COLUMN (in, result_sizes, results, size_bytes);
    TAKE_COLUMN (in, result_run_ns, results, run_ns);
    TRY (take_result_devices (in, results, why));
    if (!(kind->uses & F_HEIRS))
        return take_stayed (in, results, why);
    CHECK (in->n_result_high == n && in->n_result_low == n,
           "it contains %zu results, but their two checksum arrays have %zu and %zu entries", n,
           in->n_result_high, in->n_result_low);
    TAKE_COLUMN (in, result_high, results, name.digest[0]);
    TAKE_COLUMN (in, result_low, results, name.digest[1]);
    return PX_OK;
}

static px_err take_requests (const envelope *in, uint32_t needs, pxi_decoded *decoded, char *why)
{
    size_t n = in->n_request_words;
    CHECK (n <= PXI_REQUESTS_MAX, "it contains %zu requests, but the limit is %d", n,
           PXI_REQUESTS_MAX);
    CHECK (!(needs & F_REQUESTS) || n > 0, "it contains no requests");
    CHECK (in->n_request_high == n && in->n_request_low == n,
           "it contains %zu requests, but their two checksum arrays have %zu and %zu entries", n,
           in->n_request_high, in->n_request_low);
    CHECK (in->n_request_peers == 0 || in->n_request_peers == n,
           "it contains %zu requests, but %zu peer ids", n, in->n_request_peers);
    for (size_t i = 0; i < n; i++)
        CHECK (in->request_words[i] >= 1 && in->request_words[i] <= PXI_REQUEST_WORD_LAST,
               "it contains an unknown request operation %u", in->request_words[i]);
    MAKE_ARRAY (pxi_request_note, requests, n);
    TAKE_COLUMN (in, request_high, requests, name.digest[0]);
    TAKE_COLUMN (in, request_low, requests, name.digest[1]);
    TAKE_COLUMN (in, request_words, requests, word);
    TAKE_COLUMN (in, request_peers, requests, peer);
    return PX_OK;
}

/* No message has two arrays: one block of memory is enough. */
static px_err take_arrays (const envelope *in, const form *kind, pxi_decoded *decoded, char *why)
{
    if (kind->uses & F_RECORDS)
        return take_records (in, decoded, why);
    bool has_results = (kind->uses & F_RESULTS) && in->n_results;
    if ((kind->uses & (F_ATTEMPTS | F_INLINE)) && !has_results)
        return take_attempts (in, kind->needs, decoded, why);
    if (kind->uses & F_KEYS)
        return take_keys (in, kind->needs, decoded, why);
    if (kind->uses & F_REPORTS)
        return take_reports (in, decoded, why);
    if (kind->uses & F_RESULTS)
        return take_results (in, kind, decoded, why);
    if (kind->uses & F_REQUESTS)
        return take_requests (in, kind->needs, decoded, why);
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
    if (!in->n_bests)
        return PX_OK; /* then it is of no job */
    decoded->message.best_job = (pxi_job_id){in->best_origin, in->best_number};
    decoded->message.n_bests = (uint32_t)in->n_bests;
    decoded->message.bests = decoded->bests;
    return PX_OK;
}

/* The core understands the words of a need. */
static px_err take_texts (const envelope *in, uint32_t uses, pxi_decoded *decoded, char *why)
{
    if ((uses & F_NEED) && in->need.len) {
        TRY (take_text (&in->need, decoded->need, sizeof decoded->need, "a need", why));
        decoded->message.need = decoded->need;
    }
    if ((uses & F_STEPS) && in->steps.len) {
        TRY (
            take_text (&in->steps, decoded->steps, sizeof decoded->steps, "a chain of steps", why));
        decoded->message.steps = decoded->steps;
    }
    return PX_OK;
}

static px_err take_verified (const envelope *in, uint32_t uses, pxi_message *message, char *why)
{
    if (!(uses & F_VERIFIED))
        return PX_OK;
    CHECK (in->n_verified == PXI_COMPARISONS + 1, "it contains %zu counts of comparisons, not %d",
           in->n_verified, PXI_COMPARISONS + 1);
    message->verified.n_chosen = in->verified[0];
    memcpy (message->verified.n, in->verified + 1, sizeof message->verified.n);
    return PX_OK;
}

static px_err take_heirs (const envelope *in, uint32_t uses, pxi_message *message, char *why)
{
    if (!(uses & F_HEIRS))
        return PX_OK;
    CHECK (in->n_heirs <= 1 + PXI_COPIES_MAX,
           "it contains %zu replica holders, but the limit is %d", in->n_heirs, 1 + PXI_COPIES_MAX);
    message->n_heirs = (uint32_t)in->n_heirs;
    for (size_t i = 0; i < in->n_heirs; i++)
        message->heirs[i] = in->heirs[i];
    return PX_OK;
}

/* ---- decode ---------------------------------------------------------------------------------- */

static px_err take (const envelope *in, uint32_t n_payloads, pxi_decoded *decoded, char *why)
{
    pxi_message *message = &decoded->message;
    CHECK (in->kind >= 1 && in->kind < N_FORMS && forms[in->kind].needs,
           "the message type %u is not known", in->kind);
    const form *kind = &forms[in->kind];
    message->kind = (pxi_message_kind)in->kind;
    take_plain (in, kind->uses | F_TO, message);
    TRY (check_plain (message, kind->needs, why));
    TRY (take_arrays (in, kind, decoded, why));
    TRY (check_kind (message, why));
    TRY (take_bests (in, decoded, why));
    TRY (take_demands (in, decoded, why));
    TRY (take_texts (in, kind->uses, decoded, why));
    TRY (take_verified (in, kind->uses, message, why));
    TRY (take_heirs (in, kind->uses, message, why));
    CHECK (n_payloads == payloads_of (message), "it has %u payload frames instead of %u",
           n_payloads, payloads_of (message));
    return PX_OK;
}

px_err pxi_codec_decode (const void *data, size_t size, uint32_t n_payloads, pxi_decoded *decoded,
                         char *why)
{
    *decoded = (pxi_decoded){0};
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
