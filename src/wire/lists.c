/* The arrays in an envelope, both ways: records, attempts, keys, reports, results, notes, demands and orphans. */
#include <stdlib.h>

#include "base/assert.h"
#include "wire/envelope.h"
#include "wire/text.h"

/* ---- encode ---------------------------------------------------------------------------------- */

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

void pxi_set_records (pxi_arena *arena, const pxi_peer_record *records, size_t n, envelope *out)
{
    PXI_ASSERT (n <= PXI_RECORDS_MAX);
    SET_LIST (out, records, arena, n, set_record (&records[at], out->records[at]));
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
    FIELD (trail_flags, trail.flags)                                                               \
    FIELD (first_task, trail.first_task)                                                           \
    FIELD (variables_version, trail.version)                                                       \
    FIELD (changes, trail.changes)                                                                 \
    FIELD (heir, trail.heir)                                                                       \
    FIELD (trail_high, trail.kept.digest[0])                                                       \
    FIELD (trail_low, trail.kept.digest[1])                                                        \
    FIELD (name_high, name.digest[0])                                                              \
    FIELD (name_low, name.digest[1])                                                               \
    FIELD (family, family)                                                                         \
    FIELD (with_orphans, has_orphans)                                                              \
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

Pxi__Wire__Resources *pxi_new_resources (pxi_arena *arena, const pxi_resources *resources)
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

void pxi_set_demands (pxi_arena *arena, pxi_demand_list demands, envelope *out)
{
    if (demands.n)
        SET_LIST (out, demands, arena, demands.n,
                  set_demand (&demands.items[at], out->demands[at]));
}

static void set_attempt (pxi_arena *arena, const pxi_attempt *attempt, Pxi__Wire__Attempt *out)
{
    pxi__wire__attempt__init (out);
#define SET_ATTEMPT(field, member) SET (out, field, attempt->member);
    ATTEMPT_FIELDS (SET_ATTEMPT)
    out->resources = pxi_new_resources (arena, &attempt->resources);
    if (!attempt->shared.size_bytes)
        out->has_shared_high = out->has_shared_low = false;
}

void pxi_set_attempts (pxi_arena *arena, pxi_attempt_list attempts, envelope *out)
{
    PXI_ASSERT (attempts.n <= (out->kind == PXI_PROBE ? PXI_CARRIED_MAX : PXI_DISPATCH_MAX));
    if (attempts.n)
        SET_LIST (out, attempts, arena, attempts.n,
                  set_attempt (arena, &attempts.items[at], out->attempts[at]));
}

void pxi_set_keys (pxi_arena *arena, const pxi_key *keys, size_t n, envelope *out)
{
    PXI_ASSERT (n <= PXI_KEYS_MAX);
    SET_COLUMN (out, key_subtasks, arena, n, keys[at].subtask);
    SET_COLUMN (out, key_attempts, arena, n, keys[at].attempt);
}

void pxi_set_reports (pxi_arena *arena, const pxi_report *reports, size_t n, envelope *out)
{
    PXI_ASSERT (n <= PXI_KEYS_MAX);
    SET_COLUMN (out, key_subtasks, arena, n, reports[at].key.subtask);
    SET_COLUMN (out, key_attempts, arena, n, reports[at].key.attempt);
    SET_COLUMN (out, report_run_ns, arena, n, reports[at].run_ns);
    SET_COLUMN (out, report_progress, arena, n, reports[at].progress);
    bool any_tree = false;
    for (size_t i = 0; i < n; i++)
        any_tree |= reports[i].spent_ns || reports[i].family || reports[i].waits;
    if (!any_tree)
        return;
    SET_COLUMN (out, report_spent_ns, arena, n, reports[at].spent_ns);
    SET_COLUMN (out, report_families, arena, n, reports[at].family);
    SET_COLUMN (out, report_waits, arena, n, reports[at].waits);
}

void pxi_set_orphans (pxi_arena *arena, pxi_orphan_list list, bool always, envelope *out)
{
    PXI_ASSERT (list.n <= PXI_ORPHANS_MAX);
    if (!(list.n || always) || !(out->orphans = pxi_arena_alloc (arena, sizeof *out->orphans)))
        return;
    pxi__wire__orphans__init (out->orphans);
    SET_COLUMN (out->orphans, keys, arena, list.n, list.items[at].key);
    SET_COLUMN (out->orphans, holders, arena, list.n, list.items[at].holder);
    SET_COLUMN (out->orphans, families, arena, list.n, list.items[at].family);
    SET_COLUMN (out->orphans, orders, arena, list.n, list.items[at].order);
}

void pxi_set_results (pxi_arena *arena, const pxi_returned *results, size_t n, envelope *out)
{
    bool any_device = false, any_stays = false, any_tree = false;
    PXI_ASSERT (n <= PXI_RESULTS_MAX);
    SET_COLUMN (out, key_subtasks, arena, n, results[at].key.subtask);
    SET_COLUMN (out, key_attempts, arena, n, results[at].key.attempt);
    SET_COLUMN (out, results, arena, n, results[at].result);
    SET_COLUMN (out, result_run_ns, arena, n, results[at].run_ns);
    SET_COLUMN (out, result_sizes, arena, n, results[at].size_bytes);
    for (size_t i = 0; i < n; i++) {
        any_device |= results[i].device != 0 || results[i].first;
        any_stays |= results[i].stayed.sum != 0;
        any_tree |= results[i].beyond_ns != 0;
    }
    if (any_tree)
        SET_COLUMN (out, result_beyond_ns, arena, n, results[at].beyond_ns);
    if (any_stays) {
        SET_COLUMN (out, stayed_sizes, arena, n, results[at].stayed.size_bytes);
        SET_COLUMN (out, stayed_sums, arena, n, results[at].stayed.sum);
    }
    if (any_device) { /* most results are of slots, and have nothing to say here */
        SET_COLUMN (out, result_devices, arena, n, results[at].device);
        SET_COLUMN (out, result_first, arena, n, results[at].first);
    }
    if (out->kind == PXI_INHERIT) {
        SET_COLUMN (out, result_high, arena, n, results[at].name.digest[0]);
        SET_COLUMN (out, result_low, arena, n, results[at].name.digest[1]);
    }
}

void pxi_set_notes (pxi_arena *arena, const pxi_request_note *notes, size_t n, envelope *out)
{
    bool any_peer = false;
    PXI_ASSERT (n <= PXI_REQUESTS_MAX);
    SET_COLUMN (out, request_high, arena, n, notes[at].name.digest[0]);
    SET_COLUMN (out, request_low, arena, n, notes[at].name.digest[1]);
    SET_COLUMN (out, request_words, arena, n, notes[at].word);
    for (size_t i = 0; i < n; i++)
        any_peer |= notes[i].peer != 0;
    if (any_peer)
        SET_COLUMN (out, request_peers, arena, n, notes[at].peer);
}

/* ---- decode ---------------------------------------------------------------------------------- */

px_err pxi_take_text (const ProtobufCBinaryData *in, char *text, size_t size, const char *what,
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
    TRY (pxi_take_text (&in->name, record->name, sizeof record->name, "a name", why));
#define TAKE_RECORD(field) record->field = (__typeof__ (record->field))in->field;
    RECORD_FIELDS (TAKE_RECORD)
    record->n_modules = (uint32_t)in->n_modules;
    for (size_t i = 0; i < in->n_modules; i++)
        record->modules[i] = in->modules[i];
    return take_address (in, &record->address, why);
}

/* Make room for an array of the message, zeroed, which is the only one. */
#define MAKE_ARRAY(type, name, length)                                                             \
    type *name = decoded->memory = (length) ? calloc (length, sizeof *name) : NULL;                \
    if ((length) && !name)                                                                         \
        return pxi_fail (PX_ENOMEM, why, "out of memory");                                         \
    *n_taken = (uint32_t)(length)

px_err pxi_take_records (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why)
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

px_err pxi_take_resources (const Pxi__Wire__Resources *in, pxi_resources *resources, char *why)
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

px_err pxi_take_demands (const envelope *in, pxi_decoded *decoded, pxi_demand_list *demands,
                         char *why)
{
    CHECK (in->n_demands <= PXI_DEMANDS_MAX,
           "it contains %zu resource demands, but the limit is %d", in->n_demands, PXI_DEMANDS_MAX);
    for (size_t i = 0; i < in->n_demands; i++) {
        const Pxi__Wire__Resources *one = in->demands[i];
        CHECK (one->cpus && one->count, "it contains a resource demand that requests nothing");
        decoded->demands[i] = (pxi_demand){.count = (uint16_t)at_most (UINT16_MAX, one->count),
                                           .may_drain = one->may_drain,
                                           .is_overdue = one->is_overdue};
        TRY (pxi_take_resources (one, &decoded->demands[i].each, why));
    }
    *demands = (pxi_demand_list){decoded->demands, (uint32_t)in->n_demands};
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
    return pxi_take_resources (in->resources, &attempt->resources, why);
}

px_err pxi_take_attempts (const envelope *in, uint32_t most, pxi_decoded *decoded,
                          uint32_t *n_taken, char *why)
{
    CHECK (in->n_attempts <= most, "it contains %zu attempts, but the limit is %u", in->n_attempts,
           most);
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

px_err pxi_take_keys (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why)
{
    TRY (check_columns (in, why));
    MAKE_ARRAY (pxi_key, keys, in->n_key_subtasks);
    TAKE_COLUMN (in, key_subtasks, keys, subtask);
    TAKE_COLUMN (in, key_attempts, keys, attempt);
    return PX_OK;
}

px_err pxi_take_reports (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why)
{
    size_t n = in->n_key_subtasks;
    TRY (check_columns (in, why));
    CHECK (in->n_report_run_ns == n && in->n_report_progress == n,
           "it reports on %zu subtasks, but has %zu run times and %zu progress counts", n,
           in->n_report_run_ns, in->n_report_progress);
    const size_t n_trees = in->n_report_spent_ns;
    CHECK ((n_trees == 0 || n_trees == n) && in->n_report_families == n_trees &&
               in->n_report_waits == n_trees,
           "it reports on %zu subtasks, but on another number of subtrees", n);
    MAKE_ARRAY (pxi_report, reports, n);
    TAKE_COLUMN (in, report_spent_ns, reports, spent_ns);
    TAKE_COLUMN (in, report_families, reports, family);
    TAKE_COLUMN (in, report_waits, reports, waits);
    TAKE_COLUMN (in, key_subtasks, reports, key.subtask);
    TAKE_COLUMN (in, key_attempts, reports, key.attempt);
    TAKE_COLUMN (in, report_run_ns, reports, run_ns);
    TAKE_COLUMN (in, report_progress, reports, progress);
    return PX_OK;
}

px_err pxi_take_orphans (const envelope *all, pxi_decoded *decoded, pxi_orphan_list *list,
                         char *why)
{
    const Pxi__Wire__Orphans *in = all->orphans;
    const size_t n = in ? in->n_keys : 0;
    CHECK (n <= PXI_ORPHANS_MAX, "it contains %zu orphans, but the limit is %d", n,
           PXI_ORPHANS_MAX);
    CHECK (!in || (in->n_holders == n && in->n_families == n && in->n_orders == n),
           "it contains %zu orphans, but another number of their fields", n);
    if (!n)
        return PX_OK;
    pxi_orphan *items = decoded->orphans = calloc (n, sizeof *items);
    if (!items)
        return pxi_fail (PX_ENOMEM, why, "out of memory");
    TAKE_COLUMN (in, keys, items, key);
    TAKE_COLUMN (in, holders, items, holder);
    TAKE_COLUMN (in, families, items, family);
    TAKE_COLUMN (in, orders, items, order);
    *list = (pxi_orphan_list){items, (uint32_t)n};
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

px_err pxi_take_results (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why)
{
    size_t n = in->n_key_subtasks;
    TRY (check_columns (in, why));
    CHECK (n >= 1 && n <= PXI_RESULTS_MAX, "it contains %zu results, not 1 to %d", n,
           PXI_RESULTS_MAX);
    CHECK (in->n_results == n && in->n_result_run_ns == n && in->n_result_sizes == n,
           "it contains %zu subtask ids, but %zu results, %zu run times and %zu sizes", n,
           in->n_results, in->n_result_run_ns, in->n_result_sizes);
    for (size_t i = 0; i < n; i++)
        CHECK (in->results[i] <= PXI_RESULT_CANNOT, "the result code %u is not known",
               in->results[i]);
    CHECK (in->n_result_beyond_ns == 0 || in->n_result_beyond_ns == n,
           "it contains %zu results, but the times of %zu subtrees", n, in->n_result_beyond_ns);
    MAKE_ARRAY (pxi_returned, results, n);
    TAKE_COLUMN (in, result_beyond_ns, results, beyond_ns);
    TAKE_COLUMN (in, key_subtasks, results, key.subtask);
    TAKE_COLUMN (in, key_attempts, results, key.attempt);
    TAKE_COLUMN (in, results, results, result);
    TAKE_COLUMN (in, result_sizes, results, size_bytes);
    TAKE_COLUMN (in, result_run_ns, results, run_ns);
    TRY (take_result_devices (in, results, why));
    if (in->kind != PXI_INHERIT)
        return take_stayed (in, results, why);
    CHECK (in->n_result_high == n && in->n_result_low == n,
           "it contains %zu results, but their two checksum arrays have %zu and %zu entries", n,
           in->n_result_high, in->n_result_low);
    TAKE_COLUMN (in, result_high, results, name.digest[0]);
    TAKE_COLUMN (in, result_low, results, name.digest[1]);
    return PX_OK;
}

px_err pxi_take_notes (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why)
{
    size_t n = in->n_request_words;
    CHECK (n <= PXI_REQUESTS_MAX, "it contains %zu requests, but the limit is %d", n,
           PXI_REQUESTS_MAX);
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
