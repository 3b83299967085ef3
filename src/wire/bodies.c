/* The body of each kind of message, both ways.
 *
 * A table for each body pairs the fields of an envelope with the members that they carry, and both directions follow
 * it. A NEEDED one may not be 0. A member that is in no table is not sent, and is 0 when decoded. */
#include "base/assert.h"
#include "wire/envelope.h"

/* A lease, a pause before the next try: nothing that one peer may ask of another lasts longer. */
#define DURATION_MAX_NS (3600 * PXI_SECOND)
/* But a job and its outcome may last. */
#define JOB_MAX_NS (366 * 24 * DURATION_MAX_NS)

enum { DEVICE_CLASS_MAX = 2 }; /* as device/message.h counts them */

#define SET_FIELD(field, member) SET (out, field, body->member);
#define TAKE_FIELD(field, member) body->member = (__typeof__ (body->member))in->field;
#define TAKE_NEEDED(field, member)                                                                 \
    CHECK (in->field != 0, "its field %s is 0", #field);                                           \
    TAKE_FIELD (field, member)

static void set_need (const char *need, envelope *out)
{
    if (need)
        SET_BYTES (out, need, need, strnlen (need, PXI_NEED_SIZE - 1));
}

/* The core understands the words of a need. */
static px_err take_need (const envelope *in, pxi_decoded *decoded, const char **need, char *why)
{
    *need = in->need.len ? decoded->need : NULL;
    return pxi_take_text (&in->need, decoded->need, sizeof decoded->need, "a need", why);
}

/* ---- members --------------------------------------------------------------------------------- */

#define GOSSIP_FIELDS(FIELD, NEEDED)                                                               \
    FIELD (checksum, checksum)                                                                     \
    FIELD (sequence, join)                                                                         \
    FIELD (linked, linked)                                                                         \
    FIELD (wants_view, wants_view)                                                                 \
    FIELD (telling, telling)

static void set_gossip (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_gossip_message *body = &message->gossip;
    GOSSIP_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_records (arena, body->records, body->n_records, out);
}

static px_err take_gossip (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_gossip_message *body = &decoded->message.gossip;
    GOSSIP_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    TRY (pxi_take_records (in, decoded, &body->n_records, why));
    body->records = decoded->memory;
    return PX_OK;
}

#define REFUSED_FIELDS(FIELD, NEEDED) NEEDED (err, err)

static void set_refused (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_refused_message *body = &message->refused;
    REFUSED_FIELDS (SET_FIELD, SET_FIELD)
}

static px_err take_refused (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_refused_message *body = &decoded->message.refused;
    REFUSED_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    return PX_OK;
}

/* ---- placing subtasks ------------------------------------------------------------------------ */

#define PROBE_FIELDS(FIELD, NEEDED)                                                                \
    NEEDED (probe, id)                                                                             \
    NEEDED (job_origin, job.origin)                                                                \
    FIELD (job_number, job.number)                                                                 \
    FIELD (module, module)                                                                         \
    FIELD (user, owner.user)                                                                       \
    FIELD (priority, owner.priority)                                                               \
    NEEDED (n_slots, n_slots)                                                                      \
    FIELD (reserve, reserve)                                                                       \
    FIELD (quiet, quiet)                                                                           \
    FIELD (early, early)                                                                           \
    FIELD (duration_ns, each_ns)                                                                   \
    FIELD (for_device, for_device)                                                                 \
    FIELD (needs_device, needs_device)                                                             \
    FIELD (task, task)                                                                             \
    FIELD (n_items, n_items)

static px_err check_device_probe (const pxi_probe_message *probe, char *why)
{
    for (uint32_t i = 0; i < probe->n_attempts; i++)
        CHECK (probe->attempts[i].device == 0, "a probe carries a subtask for an OpenCL device");
    if (!probe->for_device) {
        CHECK (probe->task == 0 && probe->n_items == 0 && !probe->needs_device,
               "it has fields for an OpenCL device, but for_device is not set");
        return PX_OK;
    }
    CHECK (probe->n_items != 0, "a probe for a device asks for 0 items");
    CHECK (!probe->n_attempts && !probe->reserve,
           "a probe for a device carries subtasks, or asks for a reservation");
    return PX_OK;
}

static void set_probe (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_probe_message *body = &message->probe;
    PROBE_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_attempts (arena, pxi_message_attempts (message), out);
    set_need (body->need, out);
    pxi_set_orphans (arena, body->orphans, false, out);
    pxi_set_demands (arena, body->demands, out);
}

static px_err take_probe (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_probe_message *body = &decoded->message.probe;
    PROBE_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    TRY (pxi_take_attempts (in, PXI_CARRIED_MAX, decoded, &body->n_attempts, why));
    body->attempts = decoded->memory;
    TRY (check_device_probe (body, why));
    TRY (take_need (in, decoded, &body->need, why));
    TRY (pxi_take_orphans (in, decoded, &body->orphans, why));
    return pxi_take_demands (in, decoded, &body->demands, why);
}

#define OFFER_FIELDS(FIELD, NEEDED)                                                                \
    FIELD (probe, probe)                                                                           \
    FIELD (job_origin, job.origin)                                                                 \
    FIELD (job_number, job.number)                                                                 \
    FIELD (lease, lease)                                                                           \
    FIELD (duration_ns, lease_ns)                                                                  \
    FIELD (n_slots, n_slots)                                                                       \
    FIELD (accepted, has_started)                                                                  \
    FIELD (device, device)                                                                         \
    FIELD (device_class, device_class)                                                             \
    FIELD (memory_bytes, memory_bytes)                                                             \
    FIELD (fixed_ns, fixed_ns)                                                                     \
    FIELD (item_cost, item_cost)                                                                   \
    FIELD (wave, wave)                                                                             \
    FIELD (queue_ns, queue_ns)

static px_err check_device_offer (const pxi_offer_message *offer, char *why)
{
    if (!offer->device) {
        CHECK (offer->device_class == 0 && offer->memory_bytes == 0 && offer->fixed_ns == 0 &&
                   offer->item_cost == 0 && offer->wave == 0 && offer->queue_ns == 0,
               "an offer of CPU slots has fields for an OpenCL device");
        return PX_OK;
    }
    CHECK (offer->probe != 0 && offer->lease != 0 && !offer->has_started,
           "it offers a device without a probe id or a lease id");
    CHECK (offer->n_slots <= PXI_DEVICE_SLOTS_MAX,
           "it contains an offer of %u slots of a device, but the limit is %d", offer->n_slots,
           PXI_DEVICE_SLOTS_MAX);
    CHECK (offer->item_cost != 0 || offer->fixed_ns == 0,
           "its field fixed_ns is set, but its field item_cost is 0");
    return PX_OK;
}

static void set_offer (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_offer_message *body = &message->offer;
    OFFER_FIELDS (SET_FIELD, SET_FIELD)
    out->resources = pxi_new_resources (arena, &body->resources);
}

static px_err take_offer (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_offer_message *body = &decoded->message.offer;
    OFFER_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    TRY (check_device_offer (body, why));
    CHECK ((body->lease != 0) == (body->n_slots != 0),
           "it contains an offer of %u slots with%s lease", body->n_slots,
           body->lease ? " a" : "out");
    return pxi_take_resources (in->resources, &body->resources, why);
}

#define BUSY_FIELDS(FIELD, NEEDED)                                                                 \
    NEEDED (probe, probe)                                                                          \
    FIELD (reserve, is_reserved)                                                                   \
    FIELD (duration_ns, retry_ns)                                                                  \
    FIELD (module, coming_module)

static void set_busy (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_busy_message *body = &message->busy;
    BUSY_FIELDS (SET_FIELD, SET_FIELD)
    out->resources = pxi_new_resources (arena, &body->capacity);
}

static px_err take_busy (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_busy_message *body = &decoded->message.busy;
    BUSY_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    return pxi_take_resources (in->resources, &body->capacity, why);
}

#define CANNOT_FIELDS(FIELD, NEEDED)                                                               \
    NEEDED (probe, probe)                                                                          \
    NEEDED (err, err)                                                                              \
    FIELD (duration_ns, pause_ns)                                                                  \
    FIELD (sequence, distance)

static void set_cannot (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_cannot_message *body = &message->cannot;
    CANNOT_FIELDS (SET_FIELD, SET_FIELD)
}

static px_err take_cannot (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_cannot_message *body = &decoded->message.cannot;
    CANNOT_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    return PX_OK;
}

#define DISPATCH_FIELDS(FIELD, NEEDED) NEEDED (lease, lease)

static void set_dispatch (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_dispatch_message *body = &message->dispatch;
    DISPATCH_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_attempts (arena, pxi_message_attempts (message), out);
    set_need (body->need, out);
    pxi_set_orphans (arena, body->orphans, false, out);
    pxi_set_demands (arena, body->demands, out);
}

static px_err take_dispatch (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_dispatch_message *body = &decoded->message.dispatch;
    DISPATCH_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (in->n_attempts > 0, "it contains no attempts");
    TRY (pxi_take_attempts (in, PXI_DISPATCH_MAX, decoded, &body->n_attempts, why));
    body->attempts = decoded->memory;
    TRY (take_need (in, decoded, &body->need, why));
    TRY (pxi_take_orphans (in, decoded, &body->orphans, why));
    return pxi_take_demands (in, decoded, &body->demands, why);
}

#define DECLINE_FIELDS(FIELD, NEEDED)                                                              \
    FIELD (job_origin, job.origin)                                                                 \
    FIELD (job_number, job.number)                                                                 \
    FIELD (lease, lease)                                                                           \
    FIELD (probe, probe)                                                                           \
    FIELD (device, device)                                                                         \
    FIELD (task, task)                                                                             \
    FIELD (module, module)

static void set_decline (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_decline_message *body = &message->decline;
    DECLINE_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_demands (arena, body->demands, out);
}

static px_err take_decline (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_decline_message *body = &decoded->message.decline;
    DECLINE_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (body->lease != 0 || body->probe != 0 || body->device != 0,
           "it is a refusal, but does not say what it refuses");
    return pxi_take_demands (in, decoded, &body->demands, why);
}

/* ---- subtasks that run ----------------------------------------------------------------------- */

#define RESULT_FIELDS(FIELD, NEEDED) FIELD (n_slots, n_free_slots)

static void set_result (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_result_message *body = &message->result;
    RESULT_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_results (arena, body->results, body->n_results, out);
}

static px_err take_result (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_result_message *body = &decoded->message.result;
    RESULT_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    TRY (pxi_take_results (in, decoded, &body->n_results, why));
    body->results = decoded->memory;
    return PX_OK;
}

static void set_cancel (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_cancel_message *body = &message->cancel;
    SET (out, is_lost, body->is_lost);
    pxi_set_keys (arena, body->keys, body->n_keys, out);
}

static px_err take_cancel (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_cancel_message *body = &decoded->message.cancel;
    CHECK (in->n_key_subtasks > 0, "it contains no subtask ids");
    body->is_lost = in->is_lost;
    TRY (pxi_take_keys (in, decoded, &body->n_keys, why));
    body->keys = decoded->memory;
    return PX_OK;
}

#define HANDSHAKE_FIELDS(FIELD, NEEDED)                                                            \
    FIELD (sequence, number)                                                                       \
    FIELD (duration_ns, patience_ns)                                                               \
    FIELD (n_duplicates, n_duplicates)                                                             \
    FIELD (reserve, is_only_choice)

static void set_handshake (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_handshake_message *body = &message->handshake;
    HANDSHAKE_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_keys (arena, body->keys, body->n_keys, out);
}

static px_err take_handshake (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_handshake_message *body = &decoded->message.handshake;
    HANDSHAKE_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (in->n_duplicates <= in->n_key_subtasks, "it marks %u of %zu attempts as duplicates",
           in->n_duplicates, in->n_key_subtasks);
    TRY (pxi_take_keys (in, decoded, &body->n_keys, why));
    body->keys = decoded->memory;
    return PX_OK;
}

#define ACK_FIELDS(FIELD, NEEDED) FIELD (sequence, number)

static void set_ack (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_ack_message *body = &message->ack;
    ACK_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_reports (arena, body->reports, body->n_reports, out);
}

static px_err take_ack (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_ack_message *body = &decoded->message.ack;
    ACK_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    TRY (pxi_take_reports (in, decoded, &body->n_reports, why));
    body->reports = decoded->memory;
    return PX_OK;
}

#define VERIFIED_FIELDS(FIELD, NEEDED)                                                             \
    NEEDED (job_origin, job.origin)                                                                \
    FIELD (job_number, job.number)                                                                 \
    FIELD (sequence, number)

static void set_verified (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_verified_message *body = &message->verified;
    VERIFIED_FIELDS (SET_FIELD, SET_FIELD)
    SET_COLUMN (out, verified, arena, PXI_COMPARISONS + 1,
                at ? body->counts.n[at - 1] : body->counts.n_chosen);
}

static px_err take_verified (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_verified_message *body = &decoded->message.verified;
    VERIFIED_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (in->n_verified == PXI_COMPARISONS + 1, "it contains %zu counts of comparisons, not %d",
           in->n_verified, PXI_COMPARISONS + 1);
    body->counts.n_chosen = in->verified[0];
    memcpy (body->counts.n, in->verified + 1, sizeof body->counts.n);
    return PX_OK;
}

/* ---- bytes ----------------------------------------------------------------------------------- */

#define SHARED_FIELDS(FIELD, NEEDED)                                                               \
    FIELD (shared_high, name.digest[0])                                                            \
    FIELD (shared_low, name.digest[1])                                                             \
    FIELD (shared_size, name.size_bytes)

static void set_shared (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_shared_message *body = &message->shared;
    SHARED_FIELDS (SET_FIELD, SET_FIELD)
}

static px_err take_shared (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_shared_message *body = &decoded->message.shared;
    SHARED_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (body->name.size_bytes != 0, "it refers to broadcast data of 0 bytes");
    return PX_OK;
}

#define PART_FIELDS(FIELD, NEEDED)                                                                 \
    NEEDED (module, module)                                                                        \
    FIELD (offset, offset)                                                                         \
    FIELD (file_bytes, file_bytes)

static void set_part (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_part_message *body = &message->part;
    PART_FIELDS (SET_FIELD, SET_FIELD)
}

static px_err take_part (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_part_message *body = &decoded->message.part;
    PART_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (!in->with_bytes || body->offset < body->file_bytes,
           "it contains a part at offset %llu of a program that has only %llu bytes",
           (unsigned long long)body->offset, (unsigned long long)body->file_bytes);
    return PX_OK;
}

#define DATA_FIELDS(FIELD, NEEDED)                                                                 \
    FIELD (word, word)                                                                             \
    FIELD (data_id, ref.id)                                                                        \
    FIELD (data_sum, ref.sum)                                                                      \
    FIELD (data_offset, ref.offset)                                                                \
    FIELD (data_size, ref.size)                                                                    \
    FIELD (data_result_size, ref.result_size)                                                      \
    FIELD (data_holder, ref.holder)                                                                \
    FIELD (sequence, read)                                                                         \
    FIELD (err, err)                                                                               \
    FIELD (fault, fault)                                                                           \
    FIELD (checksum, checksum)

static void set_data (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_data_message *body = &message->data;
    DATA_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_keys (arena, body->keys, body->n_keys, out);
}

static px_err take_data (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_data_message *body = &decoded->message.data;
    DATA_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (in->word >= 1 && in->word <= PXI_DATA_WORD_LAST,
           "it contains an unknown data operation %u", in->word);
    CHECK (decoded->message.has_bytes == (in->word == PXI_DATA_PART),
           "data operation %u has unexpected bytes, or lacks them", in->word);
    CHECK ((in->err != 0) == (in->word == PXI_DATA_GONE),
           "its field err is %u with data operation %u", in->err, in->word);
    CHECK (pxi_data_is_within_result (&body->ref), "a data reference points outside its result");
    TRY (pxi_take_keys (in, decoded, &body->n_keys, why));
    body->keys = decoded->memory;
    return PX_OK;
}

/* ---- requests -------------------------------------------------------------------------------- */

#define REQUEST_FIELDS(FIELD, NEEDED)                                                              \
    FIELD (file_bytes, result_bytes)                                                               \
    FIELD (run_ns, run_ns)                                                                         \
    FIELD (lasting_ns, kept_ns)

static void set_request (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_request_message *body = &message->request;
    REQUEST_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_notes (arena, body->notes, body->n_notes, out);
}

static px_err take_request (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_request_message *body = &decoded->message.request;
    REQUEST_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (in->kind == PXI_ANSWER || in->n_request_words > 0, "it contains no requests");
    TRY (pxi_take_notes (in, decoded, &body->n_notes, why));
    body->notes = decoded->memory;
    CHECK (in->with_bytes || in->file_bytes == 0,
           "it gives the size of a result, but has no result");
    CHECK (
        !in->with_bytes || (body->n_notes == 1 && body->notes[0].word == PXI_REQUEST_KNOWN),
        "it contains a cached result with %u requests, but needs exactly one, marked as answered",
        body->n_notes);
    CHECK (in->file_bytes <= UINT32_MAX, "a result of %llu bytes is too large",
           (unsigned long long)in->file_bytes);
    return PX_OK;
}

#define CHASE_FIELDS(FIELD)                                                                        \
    FIELD (id, id)                                                                                 \
    FIELD (at_high, at.digest[0])                                                                  \
    FIELD (at_low, at.digest[1])                                                                   \
    FIELD (kept_high, kept.digest[0])                                                              \
    FIELD (kept_low, kept.digest[1])                                                               \
    FIELD (is_home, is_home)                                                                       \
    FIELD (names, names)                                                                           \
    FIELD (n, n)                                                                                   \
    FIELD (every_ns, every_ns)

static void set_chase (pxi_arena *arena, const pxi_message *message, envelope *whole)
{
    const pxi_chase_message *body = &message->chase;
    Pxi__Wire__Chase *out = whole->chase = pxi_arena_alloc (arena, sizeof *out);
    if (!out)
        return;
    pxi__wire__chase__init (out);
    CHASE_FIELDS (SET_FIELD)
    if (body->steps)
        SET_BYTES (out, steps, body->steps, strnlen (body->steps, PXI_STEPS_SIZE - 1));
}

static px_err take_chase (const envelope *whole, pxi_decoded *decoded, char *why)
{
    pxi_chase_message *body = &decoded->message.chase;
    const Pxi__Wire__Chase *in = whole->chase;
    CHECK (in, "its field chase is missing");
    CHASE_FIELDS (TAKE_FIELD)
    body->steps = in->steps.len ? decoded->steps : NULL;
    return pxi_take_text (&in->steps, decoded->steps, sizeof decoded->steps, "a chain of steps",
                          why);
}

/* ---- heirs ----------------------------------------------------------------------------------- */

#define INHERIT_FIELDS(FIELD, NEEDED)                                                              \
    NEEDED (job_origin, job.origin)                                                                \
    FIELD (job_number, job.number)                                                                 \
    FIELD (run, run)                                                                               \
    FIELD (home, home)                                                                             \
    FIELD (reserve, is_waiting)                                                                    \
    FIELD (lasting_ns, limit_ns)

static void set_inherit (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_inherit_message *body = &message->inherit;
    INHERIT_FIELDS (SET_FIELD, SET_FIELD)
    out->n_heirs = body->n_heirs;
    out->heirs = (uint64_t *)body->heirs;
    pxi_set_attempts (arena, pxi_message_attempts (message), out);
    set_need (body->need, out);
    if (body->n_results)
        pxi_set_results (arena, body->results, body->n_results, out);
}

static px_err take_inherit (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_inherit_message *body = &decoded->message.inherit;
    INHERIT_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (in->n_heirs <= 1 + PXI_COPIES_MAX,
           "it contains %zu replica holders, but the limit is %d", in->n_heirs, 1 + PXI_COPIES_MAX);
    for (body->n_heirs = 0; body->n_heirs < in->n_heirs; body->n_heirs++)
        body->heirs[body->n_heirs] = in->heirs[body->n_heirs];
    if (in->n_results) {
        TRY (pxi_take_results (in, decoded, &body->n_results, why));
        body->results = decoded->memory;
    } else {
        uint32_t n_roots;
        TRY (pxi_take_attempts (in, 1, decoded, &n_roots, why));
        body->root = decoded->memory;
    }
    return take_need (in, decoded, &body->need, why);
}

#define HEIR_FIELDS(FIELD, NEEDED)                                                                 \
    FIELD (word, word)                                                                             \
    NEEDED (job_origin, job.origin)                                                                \
    FIELD (job_number, job.number)                                                                 \
    FIELD (accepted, has_root)                                                                     \
    FIELD (is_journal_failing, is_journal_failing)                                                 \
    FIELD (sequence, last_result)                                                                  \
    FIELD (err, err)                                                                               \
    FIELD (home, runner)                                                                           \
    FIELD (run, run)

static void set_heir (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_heir_message *body = &message->heir;
    HEIR_FIELDS (SET_FIELD, SET_FIELD)
}

static px_err take_heir (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_heir_message *body = &decoded->message.heir;
    HEIR_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (in->word >= 1 && in->word <= PXI_HEIR_WORD_LAST,
           "it contains an unknown operation %u of a replica", in->word);
    return PX_OK;
}

/* ---- orphans --------------------------------------------------------------------------------- */

#define ORPHANS_FIELDS(FIELD, NEEDED)                                                              \
    NEEDED (job_origin, job.origin)                                                                \
    FIELD (job_number, job.number)                                                                 \
    FIELD (word, word)                                                                             \
    FIELD (lasting_ns, reported_ns)

#define FAMILY_FIELDS(FIELD, NEEDED)                                                               \
    NEEDED (family, family)                                                                        \
    FIELD (new_family, new_family)                                                                 \
    FIELD (name_high, name.digest[0])                                                              \
    FIELD (name_low, name.digest[1])                                                               \
    FIELD (subtask, key.subtask)                                                                   \
    FIELD (attempt, key.attempt)

static void set_family (const pxi_orphans_message *body, Pxi__Wire__Orphans *out)
{
    FAMILY_FIELDS (SET_FIELD, SET_FIELD)
}

static px_err take_family (const Pxi__Wire__Orphans *in, pxi_orphans_message *body, char *why)
{
    CHECK (in, "it is about orphans, but names no family");
    FAMILY_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    CHECK (body->word != PXI_ORPHANS_ADOPT || (in->subtask && in->attempt),
           "it adopts an orphan, but names no attempt");
    return PX_OK;
}

static void set_orphans (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const pxi_orphans_message *body = &message->orphans;
    ORPHANS_FIELDS (SET_FIELD, SET_FIELD)
    pxi_set_orphans (arena, body->list, true, out);
    if (out->orphans)
        set_family (body, out->orphans);
}

static px_err take_orphans (const envelope *in, pxi_decoded *decoded, char *why)
{
    pxi_orphans_message *body = &decoded->message.orphans;
    CHECK (in->word >= 1 && in->word <= PXI_ORPHANS_ADOPT,
           "it contains an unknown operation %u on orphans", in->word);
    ORPHANS_FIELDS (TAKE_FIELD, TAKE_NEEDED)
    TRY (take_family (in->orphans, body, why));
    return pxi_take_orphans (in, decoded, &body->list, why);
}

/* ---- all kinds ------------------------------------------------------------------------------- */

static const struct form {
    void (*set) (pxi_arena *arena, const pxi_message *message, envelope *out);
    px_err (*take) (const envelope *in, pxi_decoded *decoded, char *why);
    bool may_have_bytes;
} forms[PXI_MESSAGE_LAST + 1] = {
    [PXI_HELLO] = {.set = set_gossip, .take = take_gossip},
    [PXI_WELCOME] = {.set = set_gossip, .take = take_gossip},
    [PXI_GOSSIP] = {.set = set_gossip, .take = take_gossip},
    [PXI_GOSSIP_REPLY] = {.set = set_gossip, .take = take_gossip},
    [PXI_REFUSED] = {.set = set_refused, .take = take_refused},
    [PXI_PROBE] = {.set = set_probe, .take = take_probe},
    [PXI_OFFER] = {.set = set_offer, .take = take_offer},
    [PXI_BUSY] = {.set = set_busy, .take = take_busy},
    [PXI_CANNOT] = {.set = set_cannot, .take = take_cannot},
    [PXI_DISPATCH] = {.set = set_dispatch, .take = take_dispatch},
    [PXI_DECLINE] = {.set = set_decline, .take = take_decline},
    [PXI_RESULT] = {.set = set_result, .take = take_result},
    [PXI_CANCEL] = {.set = set_cancel, .take = take_cancel},
    [PXI_HANDSHAKE] = {.set = set_handshake, .take = take_handshake},
    [PXI_HANDSHAKE_ACK] = {.set = set_ack, .take = take_ack},
    [PXI_FETCH] = {.set = set_shared, .take = take_shared},
    [PXI_SHARED] = {.set = set_shared, .take = take_shared, .may_have_bytes = true},
    [PXI_BRING] = {.set = set_part, .take = take_part},
    [PXI_PROGRAM] = {.set = set_part, .take = take_part, .may_have_bytes = true},
    [PXI_REQUEST] = {.set = set_request, .take = take_request, .may_have_bytes = true},
    [PXI_ANSWER] = {.set = set_request, .take = take_request, .may_have_bytes = true},
    [PXI_VERIFIED] = {.set = set_verified, .take = take_verified, .may_have_bytes = true},
    [PXI_CHASE] = {.set = set_chase, .take = take_chase},
    [PXI_INHERIT] = {.set = set_inherit, .take = take_inherit},
    [PXI_HEIR] = {.set = set_heir, .take = take_heir},
    [PXI_DATA] = {.set = set_data, .take = take_data, .may_have_bytes = true},
    [PXI_ORPHANS] = {.set = set_orphans, .take = take_orphans},
};

/* The core may wait for longer than a message may say. */
void pxi_set_body (pxi_arena *arena, const pxi_message *message, envelope *out)
{
    const struct form *form = &forms[message->kind];
    PXI_ASSERT (form->may_have_bytes || !message->has_bytes);
    PXI_ASSERT (form->set || message->kind == PXI_LEAVE);
    if (form->set)
        form->set (arena, message, out);
    out->duration_ns = at_most (DURATION_MAX_NS, out->duration_ns);
    out->fixed_ns = at_most (DURATION_MAX_NS, out->fixed_ns);
    out->queue_ns = at_most (DURATION_MAX_NS, out->queue_ns);
    out->lasting_ns = at_most (JOB_MAX_NS, out->lasting_ns);
}

/* A field has the same range in all kinds. */
static px_err check_ranges (const envelope *in, char *why)
{
    CHECK (in->n_slots <= PXI_SLOTS_MAX, "its field n_slots is %u, but the limit is %d",
           in->n_slots, PXI_SLOTS_MAX);
    CHECK (in->duration_ns <= DURATION_MAX_NS, "its field duration_ns is over an hour");
    CHECK (in->fixed_ns <= DURATION_MAX_NS, "its field fixed_ns is over an hour");
    CHECK (in->queue_ns <= DURATION_MAX_NS, "its field queue_ns is over an hour");
    CHECK (in->lasting_ns <= JOB_MAX_NS, "its field lasting_ns is over a year");
    CHECK (pxi_err_is_known ((px_err)in->err), "its error code %u is not known", in->err);
    CHECK (in->device <= PXI_DEVICES_MAX, "its field device is %u, but the limit is %d", in->device,
           PXI_DEVICES_MAX);
    CHECK (in->device_class <= DEVICE_CLASS_MAX, "device class %u is not known", in->device_class);
    return PX_OK;
}

px_err pxi_take_body (const envelope *in, pxi_decoded *decoded, char *why)
{
    const struct form *form = &forms[decoded->message.kind];
    CHECK (form->may_have_bytes || !in->with_bytes, "a message of its type cannot have bytes");
    TRY (check_ranges (in, why));
    return form->take ? form->take (in, decoded, why) : PX_OK;
}
