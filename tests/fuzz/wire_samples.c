#include "wire_samples.h"

#include <string.h>

#include <peerexec/peer.h>

#include "base/best.h"
#include "base/bulletin.h"
#include "base/steps.h"
#include "core/need.h"

static pxi_peer_record records[PXI_RECORDS_MAX];
static pxi_attempt attempts[PXI_CARRIED_MAX];
static pxi_key keys[PXI_KEYS_MAX];
static pxi_report reports[PXI_KEYS_MAX];
static pxi_orphan orphans[PXI_ORPHANS_MAX];
static pxi_returned results[PXI_RESULTS_MAX];
static pxi_request_note requests[PXI_REQUESTS_MAX];

static const pxi_resources LARGEST = {UINT32_MAX,   UINT16_MAX, UINT8_MAX,
                                      PXI_GPUS_MAX, 3,          UINT16_MAX};

static bool resources_same (const pxi_resources *a, const pxi_resources *b)
{
    return a->memory_mib == b->memory_mib && a->cpus == b->cpus && a->gpus == b->gpus &&
           a->pinned_gpu == b->pinned_gpu && a->flags == b->flags;
}

static bool demands_same (pxi_demand_list a, pxi_demand_list b)
{
    bool same = a.n == b.n;
    for (uint32_t i = 0; same && i < a.n; i++) {
        const pxi_demand *x = &a.items[i], *y = &b.items[i];
        same = resources_same (&x->each, &y->each) && x->count == y->count &&
               x->may_drain == y->may_drain && x->is_overdue == y->is_overdue;
    }
    return same;
}

static pxi_demand_list all_demands (void)
{
    static pxi_demand demands[PXI_DEMANDS_MAX];
    for (uint32_t i = 0; i < PXI_DEMANDS_MAX; i++)
        demands[i] = (pxi_demand){LARGEST, (uint16_t)(UINT16_MAX - i), i % 2, i % 3};
    return (pxi_demand_list){demands, PXI_DEMANDS_MAX};
}

static void fill_records (void)
{
    for (uint32_t i = 0; i < PXI_RECORDS_MAX; i++) {
        pxi_peer_record *record = &records[i];
        *record = (pxi_peer_record){.id = i == 0 ? 11 : UINT64_MAX - i, .incarnation = 22};
        record->address.kind = (uint8_t[]){4, 6, 0}[i % 3];
        record->address.port = record->address.kind ? 65535 : 0;
        for (int j = 0; j < (record->address.kind == 4   ? 4
                             : record->address.kind == 6 ? 16
                                                         : 0);
             j++)
            record->address.ip[j] = (uint8_t)(200 + j);
        record->slots = i % 2 ? PXI_SLOTS_MAX : 0;
        record->input_max = i % 2 ? UINT32_MAX : 0;
        record->result_max = i % 3 ? UINT32_MAX : 0;
        record->processor = i % 2 ? UINT32_MAX - i : 0;
        record->detect_ms = i % 3 ? UINT32_MAX >> i : 0;
        record->flags = (uint16_t)(i == 15 ? PXI_PEER_UNREACHED : i);
        record->n_modules = i % (PXI_PEER_MODULES_MAX + 1);
        for (uint32_t j = 0; j < record->n_modules; j++)
            record->modules[j] = UINT64_MAX / (j + 1);
        strcpy (record->name, i % 2 ? "w\xc3\xb6rker-with-a-name-of-31-byte" : "");
    }
}

static void fill_arrays (void)
{
    fill_records ();
    for (uint32_t i = 0; i < PXI_CARRIED_MAX; i++)
        attempts[i] = (pxi_attempt){
            .key = {UINT64_MAX - i, i % 2 ? UINT32_MAX : 1},
            .job = {UINT64_MAX, i},
            .module = UINT64_MAX,
            .task = i % 2 ? UINT32_MAX : 0,
            .size_bytes = i % 2 ? UINT32_MAX : 0,
            .shared = {{i % 2 ? UINT64_MAX : 0, i % 2 ? UINT64_MAX - i : 0},
                       i % 2 ? UINT32_MAX - i : 0},
            .n_items = i % 3 ? UINT64_MAX - i : 0,
            .request = {{i % 2 ? UINT64_MAX : 0, i % 2 ? i : 0}},
            .parent = {{i % 2 ? UINT64_MAX : 0, i % 2 ? i : 0}},
            .trail = {i % 2 ? UINT32_MAX : i,
                      i % 16,
                      i % 2 ? UINT32_MAX : 0,
                      i,
                      i % 2 ? UINT32_MAX : 0,
                      i % 2 ? UINT64_MAX : 0,
                      {{i % 2 ? UINT64_MAX : 0, i % 2 ? i : 0}}},
            .verify_ppm = i % 2 ? 1000000 : 0,
            .once = i % 3 == 1,
            .name = {{i % 2 ? UINT64_MAX : 0, i % 2 ? i : 0}},
            .family = i % 2 ? UINT64_MAX - i : 0,
            .has_orphans = i % 2,
            .resources = i % 2 ? LARGEST : (pxi_resources){.flags = (uint8_t)i},
        };
    for (uint32_t i = 0; i < PXI_KEYS_MAX; i++) {
        keys[i] = (pxi_key){UINT64_MAX - i, UINT32_MAX - i};
        reports[i] = (pxi_report){keys[i],
                                  UINT64_MAX - i,
                                  UINT64_MAX - i,
                                  i % 2 ? UINT64_MAX - i : 0,
                                  i % 3 ? UINT64_MAX - i : 0,
                                  i % 2};
    }
    for (uint32_t i = 0; i < PXI_ORPHANS_MAX; i++)
        orphans[i] =
            (pxi_orphan){UINT64_MAX - i, UINT64_MAX - 2 * i, UINT64_MAX - 3 * i, UINT32_MAX - i};
    for (uint32_t i = 0; i < PXI_REQUESTS_MAX; i++)
        requests[i] = (pxi_request_note){
            {{UINT64_MAX - i, i}},
            (pxi_request_word)(1 + (i + PXI_REQUEST_KNOWN - 1) % PXI_REQUEST_WORD_LAST),
            i % 2 ? UINT64_MAX : 0};
    for (uint32_t i = 0; i < PXI_RESULTS_MAX; i++)
        results[i] = (pxi_returned){.key = keys[i],
                                    .result = (pxi_result)(i % (PXI_RESULT_CANNOT + 1)),
                                    .size_bytes = i % 2 ? UINT32_MAX : 0,
                                    .run_ns = UINT64_MAX - i,
                                    .beyond_ns = i % 2 ? INT64_MIN : i,
                                    .device = i > 1 ? i % (PXI_DEVICES_MAX + 1) : 0,
                                    .first = i > 1 && i % 2};
}

enum { OF_DEVICES = 4 };

static const struct {
    pxi_message_kind kind;
    uint32_t n; /* elements of its array; 0 where it has none */
    uint32_t n_payloads;
} samples[] = {
    {PXI_PROBE, 0, 0}, /* these, of a device */
    {PXI_OFFER, 0, 0},
    {PXI_DISPATCH, PXI_DISPATCH_MAX, 2 * PXI_DISPATCH_MAX},
    {PXI_DECLINE, 0, 0},
    {PXI_HELLO, 1, 0},
    {PXI_WELCOME, PXI_RECORDS_MAX, 0},
    {PXI_GOSSIP, 2, 0},
    {PXI_GOSSIP_REPLY, PXI_RECORDS_MAX, 0},
    {PXI_LEAVE, 0, 0},
    {PXI_REFUSED, 0, 0},
    {PXI_PROBE, 0, 0},
    {PXI_PROBE, 1, 2},
    {PXI_PROBE, PXI_CARRIED_MAX, 2 * PXI_CARRIED_MAX},
    {PXI_OFFER, 0, 0},
    {PXI_BUSY, 0, 0},
    {PXI_CANNOT, 0, 0},
    {PXI_DISPATCH, 1, 2},
    {PXI_DISPATCH, PXI_DISPATCH_MAX, 2 * PXI_DISPATCH_MAX},
    {PXI_DECLINE, 0, 0},
    {PXI_RESULT, 1, 2},
    {PXI_RESULT, PXI_RESULTS_MAX, 2 * PXI_RESULTS_MAX},
    {PXI_CANCEL, 1, 0},
    {PXI_HANDSHAKE, 0, 0},
    {PXI_HANDSHAKE, PXI_KEYS_MAX, 0},
    {PXI_HANDSHAKE_ACK, 3, 0},
    {PXI_HANDSHAKE_ACK, PXI_KEYS_MAX, 0},
    {PXI_FETCH, 0, 0},
    {PXI_SHARED, 0, 1},
    {PXI_BRING, 0, 0},
    {PXI_PROGRAM, 0, 1},
    {PXI_REQUEST, 1, 1},
    {PXI_REQUEST, PXI_REQUESTS_MAX, 0},
    {PXI_ANSWER, 0, 0},
    {PXI_ANSWER, 1, 1},
    {PXI_VERIFIED, 0, 0},
    {PXI_VERIFIED, 0, 1},
    {PXI_CHASE, 0, 0},
    {PXI_INHERIT, 0, 0},
    {PXI_INHERIT, 1, 2},
    {PXI_INHERIT, PXI_RESULTS_MAX, 2 * PXI_RESULTS_MAX},
    {PXI_HEIR, 0, 0},
    {PXI_DATA, 0, 1},
    {PXI_DATA, 1, 0},
    {PXI_DATA, PXI_KEYS_MAX, 0},
    {PXI_ORPHANS, 0, 0},
    {PXI_ORPHANS, PXI_ORPHANS_MAX, 0},
};

uint32_t wire_sample_count (void)
{
    return sizeof samples / sizeof samples[0];
}

#define MOST UINT64_MAX
#define HOUR_NS (3600 * PXI_SECOND)
#define YEAR_NS (366 * 24 * HOUR_NS)

static const pxi_job_id JOB = {MOST, MOST - 1};
static const uint64_t PROBE = 0x1122334455667788;

/* The longest text that fits `size` bytes. */
static const char *longest (size_t size)
{
    static char text[PXI_NEED_SIZE + PXI_STEPS_SIZE];
    memset (text, 'n', sizeof text - 1);
    return text + sizeof text - size;
}

/* `n`: elements of its array. */
static void add_body_of_work (pxi_message *message, uint32_t n)
{
    const pxi_message_kind kind = message->kind;
    const char *need = longest (PXI_NEED_SIZE);
    const pxi_orphan_list listed = {n > 1 ? orphans : NULL, n > 1 ? PXI_ORPHANS_MAX : 0};
    if (kind == PXI_PROBE)
        message->probe = (pxi_probe_message){.id = PROBE,
                                             .job = JOB,
                                             .module = 77,
                                             .owner = {UINT32_MAX, INT32_MIN},
                                             .need = need,
                                             .n_slots = PXI_SLOTS_MAX,
                                             .reserve = true,
                                             .quiet = n == 1,
                                             .early = n > 1,
                                             .n_attempts = n,
                                             .attempts = attempts,
                                             .each_ns = HOUR_NS,
                                             .demands = all_demands (),
                                             .orphans = listed};
    else if (kind == PXI_OFFER)
        message->offer = (pxi_offer_message){.probe = PROBE,
                                             .job = JOB,
                                             .lease = MOST,
                                             .lease_ns = HOUR_NS,
                                             .n_slots = PXI_SLOTS_MAX,
                                             .has_started = true,
                                             .resources = LARGEST};
    else if (kind == PXI_BUSY)
        message->busy = (pxi_busy_message){PROBE, true, HOUR_NS, 77, LARGEST};
    else if (kind == PXI_CANNOT)
        message->cannot = (pxi_cannot_message){
            .probe = PROBE, .err = PX_ENOMODULE, .pause_ns = HOUR_NS, .distance = MOST};
    else if (kind == PXI_DISPATCH)
        message->dispatch = (pxi_dispatch_message){MOST, n, attempts, need, all_demands (), listed};
    else if (kind == PXI_DECLINE)
        message->decline = (pxi_decline_message){
            .job = JOB, .lease = MOST, .probe = PROBE, .demands = all_demands ()};
    else if (kind == PXI_RESULT)
        message->result = (pxi_result_message){n, results, PXI_SLOTS_MAX};
    else if (kind == PXI_CANCEL)
        message->cancel = (pxi_cancel_message){n, keys, true};
    else if (kind == PXI_HANDSHAKE)
        message->handshake = (pxi_handshake_message){MOST, n, keys, n / 2, HOUR_NS, true};
    else if (kind == PXI_HANDSHAKE_ACK)
        message->ack = (pxi_ack_message){MOST, n, reports};
}

/* One element is the root, several are results. */
static pxi_inherit_message inherit_of (uint32_t n)
{
    for (uint32_t i = 0; i < PXI_RESULTS_MAX; i++)
        results[i].name = (pxi_request_name){{MOST - i, i}};
    return (pxi_inherit_message){.job = JOB,
                                 .run = MOST,
                                 .home = MOST - 2,
                                 .n_heirs = 1 + PXI_COPIES_MAX,
                                 .heirs = {[0] = MOST, [PXI_COPIES_MAX] = MOST},
                                 .is_waiting = true,
                                 .root = n == 1 ? attempts : NULL,
                                 .need = longest (PXI_NEED_SIZE),
                                 .limit_ns = YEAR_NS,
                                 .n_results = n > 1 ? n : 0,
                                 .results = results};
}

static pxi_data_message data_of (uint32_t n, bool has_bytes)
{
    return (pxi_data_message){.word = has_bytes ? PXI_DATA_PART
                                      : n == 1  ? PXI_DATA_READ
                                                : PXI_DATA_DROP,
                              .ref = {.size = INT64_MAX,
                                      .offset = INT64_MAX,
                                      .id = MOST,
                                      .result_size = MOST,
                                      .sum = MOST - 1,
                                      .holder = MOST - 2},
                              .read = MOST,
                              .n_keys = n,
                              .keys = keys,
                              .fault = UINT32_MAX,
                              .checksum = MOST - 3};
}

static pxi_orphans_message orphans_of (uint32_t n)
{
    return (pxi_orphans_message){.word = n ? PXI_ORPHANS_LIST : PXI_ORPHANS_ADOPT,
                                 .job = JOB,
                                 .family = MOST,
                                 .reported_ns = YEAR_NS,
                                 .list = {n ? orphans : NULL, n},
                                 .name = {{MOST - 1, MOST - 2}},
                                 .key = keys[0],
                                 .new_family = MOST - 3};
}

static void add_body (pxi_message *message, uint32_t n)
{
    const pxi_message_kind kind = message->kind;
    const bool has_bytes = message->has_bytes;
    if (pxi_message_is_gossip (message))
        message->gossip =
            (pxi_gossip_message){n, records, MOST, MOST - 1, n > 1, n == 2, PXI_TELLS_VIEW};
    else if (kind == PXI_REFUSED)
        message->refused.err = PX_ENOMODULE;
    else if (kind == PXI_FETCH || kind == PXI_SHARED)
        message->shared.name = (pxi_shared_name){{MOST, 1}, UINT32_MAX};
    else if (kind == PXI_BRING || kind == PXI_PROGRAM)
        message->part = (pxi_part_message){
            .module = 77, .offset = MOST - 1, .file_bytes = has_bytes ? MOST : 0};
    else if (pxi_message_of_requests (message)) /* the first note is KNOWN */
        message->request = (pxi_request_message){n, requests, has_bytes ? UINT32_MAX : 0,
                                                 has_bytes * HOUR_NS, has_bytes * YEAR_NS};
    else if (kind == PXI_VERIFIED)
        message->verified = (pxi_verified_message){JOB,
                                                   MOST,
                                                   {has_bytes ? UINT32_MAX : 0,
                                                    {[PXI_COMPARED_ALIKE] = UINT32_MAX,
                                                     [PXI_COMPARED_IMPURE] = has_bytes,
                                                     [PXI_COMPARED_LATE] = UINT32_MAX}}};
    else if (kind == PXI_CHASE)
        message->chase = (pxi_chase_message){MOST, {{1, 2}}, {{3, 4}}, true,
                                             true, MOST - 1, MOST - 2, longest (PXI_STEPS_SIZE)};
    else if (kind == PXI_INHERIT)
        message->inherit = inherit_of (n);
    else if (kind == PXI_HEIR)
        message->heir = (pxi_heir_message){PXI_HEIR_WORD_LAST, JOB,      true,    true, MOST,
                                           PX_ENOMODULE,       MOST - 1, MOST - 2};
    else if (kind == PXI_DATA)
        message->data = data_of (n, has_bytes);
    else if (kind == PXI_ORPHANS)
        message->orphans = orphans_of (n);
    else
        add_body_of_work (message, n);
}

static void make_for_device (pxi_message *message)
{
    if (message->kind == PXI_PROBE) {
        message->probe.reserve = false;
        message->probe.for_device = message->probe.needs_device = true;
        message->probe.task = UINT32_MAX;
        message->probe.n_items = MOST;
    } else if (message->kind == PXI_OFFER) {
        pxi_offer_message *offer = &message->offer;
        offer->has_started = false;
        offer->device = PXI_DEVICES_MAX;
        offer->n_slots = PXI_DEVICE_SLOTS_MAX;
        offer->device_class = 2;
        offer->memory_bytes = offer->item_cost = offer->wave = MOST;
        offer->fixed_ns = offer->queue_ns = HOUR_NS;
    } else if (message->kind == PXI_DECLINE) {
        message->decline.device = PXI_DEVICES_MAX;
        message->decline.task = UINT32_MAX;
        message->decline.module = 77;
    }
    for (uint32_t i = 0; i < pxi_message_attempts (message).n; i++) {
        attempts[i].resources = (pxi_resources){0};
        attempts[i].device = 1 + i % PXI_DEVICES_MAX;
        attempts[i].n_items = MOST - i;
    }
}

static void add_bests (pxi_message *message, uint32_t n)
{
    static const pxi_best bests[PXI_BESTS_MAX] = {
        {"length", 812}, {"of-31-bytes-with-\xff-and-\n-in-it-", -1e300}, {"c", 0}, {"d", -0.5}};
    message->best_job = n ? (pxi_job_id){UINT64_MAX, UINT64_MAX} : (pxi_job_id){0};
    static const pxi_bulletin bulletin = {UINT64_MAX, PXI_BULLETIN_SIZE_MAX, "stop\0now"};
    message->bulletin = n % 2 ? &bulletin : NULL;
    message->bests = bests;
    message->n_bests = n < 4 ? n : 4;
}

void wire_sample (uint32_t index, pxi_message *message, uint32_t *n_payloads)
{
    fill_arrays ();
    *message = (pxi_message){.kind = samples[index].kind};
    message->from = 11;
    message->from_incarnation = 22;
    message->detect_ms = 30000;
    message->to = message->kind == PXI_HELLO ? 0 : 33;
    message->to_incarnation = message->kind == PXI_HELLO ? 0 : 44;
    message->to_anchor = UINT32_MAX;
    message->has_bytes = samples[index].n_payloads == 1;
    add_body (message, samples[index].n);
    if (index < OF_DEVICES)
        make_for_device (message);
    add_bests (message, index % (PXI_BESTS_MAX + 1));
    *n_payloads = samples[index].n_payloads;
}

/* ---- judge ----------------------------------------------------------------------------------- */

static const char *record_fault (const pxi_peer_record *record)
{
    if (record->id == 0 || record->incarnation == 0)
        return "record id or incarnation";
    if (record->address.kind != 0 && record->address.kind != 4 && record->address.kind != 6)
        return "address kind";
    if ((record->address.kind == 0) != (record->address.port == 0))
        return "port";
    if (record->slots > PXI_SLOTS_MAX)
        return "record slots";
    if (record->n_modules > PXI_PEER_MODULES_MAX)
        return "n_modules";
    if (!memchr (record->name, 0, sizeof record->name))
        return "name without an end";
    for (const char *at = record->name; *at; at++)
        if ((unsigned char)*at < 0x20 || *at == 0x7f)
            return "control character in a name";
    return NULL;
}

/* Members that several kinds have, side by side. */
typedef struct common {
    uint32_t n_records, n_keys, n_reports, n_notes, n_slots, err, device;
    const pxi_peer_record *records;
    const pxi_key *keys;
    const pxi_report *reports;
    const pxi_request_note *notes;
    pxi_demand_list demands;
    pxi_resources resources;
    uint64_t duration_ns, lasting_ns;
    const char *need, *steps;
} common;

static common common_of (const pxi_message *of)
{
    if (pxi_message_is_gossip (of))
        return (common){.n_records = of->gossip.n_records, .records = of->gossip.records};
    switch (of->kind) {
    case PXI_REFUSED:
        return (common){.err = of->refused.err};
    case PXI_PROBE:
        return (common){.n_slots = of->probe.n_slots,
                        .demands = of->probe.demands,
                        .duration_ns = of->probe.each_ns,
                        .need = of->probe.need};
    case PXI_OFFER:
        return (common){.n_slots = of->offer.n_slots,
                        .device = of->offer.device,
                        .resources = of->offer.resources,
                        .duration_ns = of->offer.lease_ns};
    case PXI_BUSY:
        return (common){.resources = of->busy.capacity, .duration_ns = of->busy.retry_ns};
    case PXI_CANNOT:
        return (common){.err = of->cannot.err, .duration_ns = of->cannot.pause_ns};
    case PXI_DISPATCH:
        return (common){.demands = of->dispatch.demands, .need = of->dispatch.need};
    case PXI_DECLINE:
        return (common){.device = of->decline.device, .demands = of->decline.demands};
    case PXI_RESULT:
        return (common){.n_slots = of->result.n_free_slots};
    case PXI_CANCEL:
        return (common){.n_keys = of->cancel.n_keys, .keys = of->cancel.keys};
    case PXI_HANDSHAKE:
        return (common){.n_keys = of->handshake.n_keys,
                        .keys = of->handshake.keys,
                        .duration_ns = of->handshake.patience_ns};
    case PXI_HANDSHAKE_ACK:
        return (common){.n_reports = of->ack.n_reports, .reports = of->ack.reports};
    case PXI_REQUEST:
    case PXI_ANSWER:
        return (common){.n_notes = of->request.n_notes,
                        .notes = of->request.notes,
                        .lasting_ns = of->request.kept_ns};
    case PXI_CHASE:
        return (common){.steps = of->chase.steps};
    case PXI_INHERIT:
        return (common){.lasting_ns = of->inherit.limit_ns, .need = of->inherit.need};
    case PXI_HEIR:
        return (common){.err = of->heir.err};
    case PXI_DATA:
        return (common){.n_keys = of->data.n_keys, .keys = of->data.keys, .err = of->data.err};
    default:
        return (common){0};
    }
}

static const char *payloads_fault (const pxi_message *message)
{
    const pxi_attempt_list all = pxi_message_attempts (message);
    const pxi_result_list ended = pxi_message_results (message);
    if (all.n > PXI_CARRIED_MAX || ended.n > PXI_RESULTS_MAX)
        return "a count";
    for (uint32_t i = 0; i < all.n; i++) {
        const pxi_attempt *one = &all.items[i];
        if (one->key.subtask == 0 || one->key.attempt == 0 || one->job.origin == 0 ||
            one->blob != 0 || one->shared_blob != 0 || one->device > PXI_DEVICES_MAX ||
            one->verify_ppm > 1000000 || (one->device && !one->n_items))
            return "an attempt";
        if (one->device && message->kind == PXI_PROBE)
            return "a chunk of a device in a probe";
    }
    for (uint32_t i = 0; i < ended.n; i++) {
        const pxi_returned *one = &ended.items[i];
        if (one->key.subtask == 0 || one->key.attempt == 0 || one->result > PXI_RESULT_CANNOT ||
            one->blob != 0 || one->device > PXI_DEVICES_MAX)
            return "a result";
    }
    return NULL;
}

static const char *common_fault (common of)
{
    if (of.n_records > PXI_RECORDS_MAX || of.n_keys > PXI_KEYS_MAX || of.n_reports > PXI_KEYS_MAX ||
        of.n_notes > PXI_REQUESTS_MAX)
        return "a count";
    for (uint32_t i = 0; i < of.n_records; i++)
        if (record_fault (&of.records[i]))
            return record_fault (&of.records[i]);
    for (uint32_t i = 0; i < of.n_keys; i++)
        if (of.keys[i].subtask == 0 || of.keys[i].attempt == 0)
            return "a key";
    for (uint32_t i = 0; i < of.n_reports; i++)
        if (of.reports[i].key.subtask == 0 || of.reports[i].key.attempt == 0)
            return "a report";
    for (uint32_t i = 0; i < of.n_notes; i++)
        if (of.notes[i].word < PXI_REQUEST_WANTED || of.notes[i].word > PXI_REQUEST_WORD_LAST)
            return "a word of a request";
    if (of.n_slots > PXI_SLOTS_MAX || of.device > PXI_DEVICES_MAX)
        return "slots, or a device";
    if (of.duration_ns > HOUR_NS || of.lasting_ns > YEAR_NS)
        return "a duration";
    if (of.err > PX_ECYCLE)
        return "err";
    if (of.need && (!of.need[0] || strlen (of.need) >= PXI_NEED_SIZE))
        return "need";
    if (of.steps && (!of.steps[0] || strlen (of.steps) >= PXI_STEPS_SIZE))
        return "steps";
    return NULL;
}

static bool body_is_valid (const pxi_message *of)
{
    const bool has_result = pxi_message_of_requests (of) && of->has_bytes;
    if (has_result)
        return of->request.n_notes == 1 && of->request.notes[0].word == PXI_REQUEST_KNOWN;
    switch (of->kind) {
    case PXI_PROBE:
        return !of->probe.for_device ||
               (!of->probe.n_attempts && !of->probe.reserve && of->probe.n_items);
    case PXI_OFFER:
        return of->offer.fixed_ns <= HOUR_NS &&
               (!of->offer.device ||
                (of->offer.lease && of->offer.n_slots <= PXI_DEVICE_SLOTS_MAX &&
                 !of->offer.has_started));
    case PXI_DISPATCH:
        return of->dispatch.n_attempts && of->dispatch.lease;
    case PXI_RESULT:
        return of->result.n_results;
    case PXI_FETCH:
    case PXI_SHARED:
        return of->shared.name.size_bytes;
    case PXI_BRING:
    case PXI_PROGRAM:
        return of->part.module && (!of->has_bytes || of->part.offset < of->part.file_bytes);
    case PXI_REQUEST:
        return of->request.n_notes;
    case PXI_INHERIT:
        return of->inherit.n_heirs <= 1 + PXI_COPIES_MAX &&
               !(of->inherit.root && of->inherit.n_results);
    case PXI_HEIR:
        return of->heir.word >= PXI_HEIR_HAS && of->heir.word <= PXI_HEIR_WORD_LAST;
    default:
        return !pxi_message_is_gossip (of) || of->gossip.n_records;
    }
}

const char *wire_message_fault (const pxi_message *message)
{
    if (message->kind < PXI_HELLO || message->kind > PXI_MESSAGE_LAST)
        return "kind";
    if (message->from == 0 || message->from_incarnation == 0)
        return "sender";
    if (message->to == 0 && message->kind != PXI_HELLO)
        return "receiver";
    if (message->n_bests > PXI_BESTS_MAX)
        return "best values";
    if (!body_is_valid (message))
        return "a rule of its kind";
    return payloads_fault (message) ? payloads_fault (message) : common_fault (common_of (message));
}

static bool records_same (const pxi_peer_record *a, const pxi_peer_record *b)
{
    return a->id == b->id && a->incarnation == b->incarnation &&
           memcmp (&a->address, &b->address, sizeof a->address) == 0 && a->slots == b->slots &&
           a->flags == b->flags && a->detect_ms == b->detect_ms && a->processor == b->processor &&
           a->n_modules == b->n_modules &&
           memcmp (a->modules, b->modules, sizeof a->modules) == 0 &&
           strcmp (a->name, b->name) == 0;
}

static bool keys_same (pxi_key a, pxi_key b)
{
    return a.subtask == b.subtask && a.attempt == b.attempt;
}

static bool attempts_same (const pxi_attempt *a, const pxi_attempt *b)
{
    return keys_same (a->key, b->key) && a->job.origin == b->job.origin &&
           a->job.number == b->job.number && a->module == b->module && a->task == b->task &&
           a->size_bytes == b->size_bytes && pxi_same_shared (&a->shared, &b->shared) &&
           a->n_items == b->n_items && a->device == b->device &&
           pxi_same_request (&a->request, &b->request) &&
           pxi_same_request (&a->parent, &b->parent) && a->trail.n_hops == b->trail.n_hops &&
           pxi_same_request (&a->trail.kept, &b->trail.kept) && a->verify_ppm == b->verify_ppm &&
           a->once == b->once && resources_same (&a->resources, &b->resources);
}

static bool results_same (const pxi_returned *a, const pxi_returned *b)
{
    return keys_same (a->key, b->key) && a->result == b->result && a->size_bytes == b->size_bytes &&
           a->run_ns == b->run_ns && a->device == b->device && a->first == b->first &&
           pxi_same_request (&a->name, &b->name);
}

static bool payloads_same (const pxi_message *a, const pxi_message *b)
{
    const pxi_attempt_list all[] = {pxi_message_attempts (a), pxi_message_attempts (b)};
    const pxi_result_list ended[] = {pxi_message_results (a), pxi_message_results (b)};
    bool same = all[0].n == all[1].n && ended[0].n == ended[1].n;
    for (uint32_t i = 0; same && i < all[0].n; i++)
        same = attempts_same (&all[0].items[i], &all[1].items[i]);
    for (uint32_t i = 0; same && i < ended[0].n; i++)
        same = results_same (&ended[0].items[i], &ended[1].items[i]);
    return same;
}

static bool texts_same (const char *a, const char *b)
{
    return a && b ? strcmp (a, b) == 0 : a == b;
}

/* For members without padding. */
#define SAME(member) (memcmp (&a->member, &b->member, sizeof a->member) == 0)

static bool common_same (const common *a, const common *b)
{
    bool same = SAME (n_records) && SAME (n_keys) && SAME (n_reports) && SAME (n_notes) &&
                SAME (n_slots) && SAME (err) && SAME (device) && SAME (duration_ns) &&
                SAME (lasting_ns) && texts_same (a->need, b->need) &&
                texts_same (a->steps, b->steps) && demands_same (a->demands, b->demands) &&
                resources_same (&a->resources, &b->resources);
    for (uint32_t i = 0; same && i < a->n_records; i++)
        same = records_same (&a->records[i], &b->records[i]);
    for (uint32_t i = 0; same && i < a->n_keys; i++)
        same = keys_same (a->keys[i], b->keys[i]);
    for (uint32_t i = 0; same && i < a->n_reports; i++)
        same = keys_same (a->reports[i].key, b->reports[i].key) && SAME (reports[i].run_ns) &&
               SAME (reports[i].progress);
    for (uint32_t i = 0; same && i < a->n_notes; i++)
        same = SAME (notes[i].name) && SAME (notes[i].word) && SAME (notes[i].peer);
    return same;
}

/* Compare the members that are neither common nor payloads. */
static bool rest_same (const pxi_message *a, const pxi_message *b)
{
    switch (a->kind) {
    case PXI_PROBE:
        return SAME (probe.id) && SAME (probe.job) && SAME (probe.module) && SAME (probe.owner) &&
               SAME (probe.reserve) && SAME (probe.quiet) && SAME (probe.early) &&
               SAME (probe.for_device) && SAME (probe.needs_device) && SAME (probe.task) &&
               SAME (probe.n_items);
    case PXI_OFFER:
        return SAME (offer.probe) && SAME (offer.job) && SAME (offer.lease) &&
               SAME (offer.has_started) && SAME (offer.device_class) && SAME (offer.memory_bytes) &&
               SAME (offer.fixed_ns) && SAME (offer.item_cost) && SAME (offer.wave) &&
               SAME (offer.queue_ns);
    case PXI_BUSY:
        return SAME (busy.probe) && SAME (busy.is_reserved) && SAME (busy.coming_module);
    case PXI_CANNOT:
        return SAME (cannot.probe) && SAME (cannot.distance);
    case PXI_DISPATCH:
        return SAME (dispatch.lease);
    case PXI_DECLINE:
        return SAME (decline.job) && SAME (decline.lease) && SAME (decline.probe) &&
               SAME (decline.task) && SAME (decline.module);
    case PXI_HANDSHAKE:
        return SAME (handshake.number) && SAME (handshake.is_only_choice);
    case PXI_HANDSHAKE_ACK:
        return SAME (ack.number);
    case PXI_FETCH:
    case PXI_SHARED:
        return SAME (shared.name.digest) && SAME (shared.name.size_bytes);
    case PXI_BRING:
    case PXI_PROGRAM:
        return SAME (part.module) && SAME (part.offset) && SAME (part.file_bytes);
    case PXI_REQUEST:
    case PXI_ANSWER:
        return SAME (request.result_bytes) && SAME (request.run_ns);
    case PXI_VERIFIED:
        return SAME (verified.job) && SAME (verified.number) && SAME (verified.counts);
    case PXI_CHASE:
        return SAME (chase.id) && SAME (chase.at) && SAME (chase.kept) && SAME (chase.is_home) &&
               SAME (chase.names) && SAME (chase.n) && SAME (chase.every_ns);
    case PXI_INHERIT:
        return SAME (inherit.job) && SAME (inherit.run) && SAME (inherit.home) &&
               SAME (inherit.n_heirs) && SAME (inherit.heirs) && SAME (inherit.is_waiting);
    case PXI_HEIR:
        return SAME (heir.word) && SAME (heir.job) && SAME (heir.has_root) &&
               SAME (heir.is_journal_failing) && SAME (heir.last_result) && SAME (heir.runner) &&
               SAME (heir.run);
    case PXI_DATA:
        return SAME (data.word) && SAME (data.ref) && SAME (data.read) && SAME (data.fault) &&
               SAME (data.checksum);
    default:
        return !pxi_message_is_gossip (a) ||
               (SAME (gossip.checksum) && SAME (gossip.join) && SAME (gossip.linked) &&
                SAME (gossip.wants_view) && SAME (gossip.telling));
    }
}

bool wire_message_same (const pxi_message *a, const pxi_message *b)
{
    const common of[] = {common_of (a), common_of (b)};
    bool same = SAME (kind) && SAME (from) && SAME (from_incarnation) && SAME (to) &&
                SAME (to_incarnation) && SAME (to_anchor) && SAME (detect_ms) && SAME (has_bytes) &&
                SAME (best_job) && SAME (n_bests) && !a->bulletin == !b->bulletin &&
                (!a->bulletin || !memcmp (a->bulletin, b->bulletin, sizeof *a->bulletin));
    for (uint32_t i = 0; same && i < a->n_bests; i++)
        same = strcmp (a->bests[i].name, b->bests[i].name) == 0 &&
               !(a->bests[i].value < b->bests[i].value || a->bests[i].value > b->bests[i].value);
    return same && common_same (&of[0], &of[1]) && payloads_same (a, b) && rest_same (a, b);
}

/* ---- chains ---------------------------------------------------------------------------------- */

void wire_chain_sample (pxi_chain *chain)
{
    static px_failure failures[] = {
        {PX_EFAILED, 0, 1, 42, 7, "price.portfolio", "w1", "price.c",
         "one of 3 instruments failed"},
        {PX_EFAILED, 1, 2, 17, 1, "price.one", "w\xc3\xb6rker", "",
         "negative volatility\n\tof bond 7"},
        {PX_ECRASH, 1, 0, 0, UINT64_MAX, "price.one", "", "", ""},
    };
    static px_job_share shares[] = {{1, "w1", 10, 1000}, {2, "", UINT64_MAX, 0}};
    static px_job_point points[] = {{"m.loop", 64, 0, 1, 9, 8, 0, 0, 0, 0},
                                    {"m.inner", 65535, 1, UINT64_MAX, 0, 1, 2, 65536, 3, 1}};
    static px_job_request asked[] = {{"m.shared", {0, 1, 2, UINT64_MAX}}, {"m.other", {0}}};
    asked[1].n[PX_ANSWERS_MAX - 1] = 4;
    *chain = (pxi_chain){.failures = failures,
                         .n_failures = 3,
                         .n_failures_dropped = 5,
                         .shares = shares,
                         .n_shares = 2,
                         .points = points,
                         .n_points = 2,
                         .requests = asked,
                         .n_requests = 2,
                         .thrown = "\0\xff any bytes",
                         .thrown_size = 12,
                         .n_repeats = 2,
                         .has_device_fault = true};
}

static bool text_is_bad (const char *text, size_t size_max)
{
    return !text || strlen (text) > size_max;
}

const char *wire_chain_fault (const pxi_chain *chain)
{
    if (chain->n_failures > PXI_FAILURES_MAX || chain->n_shares > PXI_SHARES_MAX ||
        chain->n_points > PXI_POINTS_MAX || chain->n_requests > PXI_POINTS_MAX)
        return "a count";
    for (size_t i = 0; i < chain->n_failures; i++) {
        const px_failure *failure = &chain->failures[i];
        if ((uint32_t)failure->code > PX_ECYCLE || failure->level > PXI_LEVEL_MAX)
            return "code or level";
        if (text_is_bad (failure->task, 63) || text_is_bad (failure->peer, PX_NAME_SIZE_MAX) ||
            text_is_bad (failure->file, 255) || text_is_bad (failure->message, PXI_TEXT_MAX))
            return "a text";
    }
    for (size_t i = 0; i < chain->n_shares; i++)
        if (!memchr (chain->shares[i].peer_name, 0, sizeof chain->shares[i].peer_name))
            return "a name without an end";
    for (size_t i = 0; i < chain->n_points; i++)
        if (!memchr (chain->points[i].point, 0, sizeof chain->points[i].point) ||
            chain->points[i].number < 0)
            return "a branch point";
    for (size_t i = 0; i < chain->n_requests; i++)
        if (!memchr (chain->requests[i].task, 0, sizeof chain->requests[i].task))
            return "a task without an end";
    return NULL;
}

static bool failures_same (const px_failure *a, const px_failure *b)
{
    return a->code == b->code && a->level == b->level && a->attempt == b->attempt &&
           a->line == b->line && a->index == b->index && strcmp (a->task, b->task) == 0 &&
           strcmp (a->peer, b->peer) == 0 && strcmp (a->file, b->file) == 0 &&
           strcmp (a->message, b->message) == 0;
}

static bool points_same (const px_job_point *a, const px_job_point *b)
{
    return strcmp (a->point, b->point) == 0 && a->number == b->number && a->fixed == b->fixed &&
           a->branches == b->branches && a->offered == b->offered && a->elsewhere == b->elsewhere &&
           a->least == b->least && a->most == b->most && a->last == b->last &&
           a->tunable == b->tunable;
}

bool wire_chain_same (const pxi_chain *a, const pxi_chain *b)
{
    bool same = a->n_failures == b->n_failures && a->n_shares == b->n_shares &&
                a->n_points == b->n_points && a->n_requests == b->n_requests &&
                a->n_failures_dropped == b->n_failures_dropped &&
                a->thrown_size == b->thrown_size && a->n_repeats == b->n_repeats &&
                a->has_device_fault == b->has_device_fault &&
                (!a->thrown_size || memcmp (a->thrown, b->thrown, a->thrown_size) == 0);
    for (size_t i = 0; same && i < a->n_failures; i++)
        same = failures_same (&a->failures[i], &b->failures[i]);
    for (size_t i = 0; same && i < a->n_shares; i++)
        same = a->shares[i].peer_id == b->shares[i].peer_id &&
               strcmp (a->shares[i].peer_name, b->shares[i].peer_name) == 0 &&
               a->shares[i].subtasks == b->shares[i].subtasks &&
               a->shares[i].work_ns == b->shares[i].work_ns;
    for (size_t i = 0; same && i < a->n_points; i++)
        same = points_same (&a->points[i], &b->points[i]);
    for (size_t i = 0; same && i < a->n_requests; i++)
        same = strcmp (a->requests[i].task, b->requests[i].task) == 0 &&
               memcmp (a->requests[i].n, b->requests[i].n, sizeof a->requests[i].n) == 0;
    return same;
}

void wire_trace_sample (pxi_trace_batch *batch)
{
    *batch = (pxi_trace_batch){.job = {7, 8}, .n_left_out = 9, .n = 2 * (PXI_TRACED_END_MAX + 1)};
    for (uint32_t i = 0; i < batch->n; i++)
        batch->records[i] = (pxi_traced){.master = 11,
                                         .worker = 12 + i,
                                         .key = {UINT64_C (1) << 40 | i, 1 + i},
                                         .begin_ns = 1000 * i,
                                         .end_ns = 1000 * i + 700,
                                         .task = i,
                                         .end = (uint8_t)(i / 2),
                                         .sent = i % 2,
                                         .worker_name = "worker"};
}

const char *wire_trace_fault (const pxi_trace_batch *batch)
{
    if (batch->n > PXI_TRACE_BATCH_MAX)
        return "a count";
    for (uint32_t i = 0; i < batch->n; i++) {
        const pxi_traced *record = &batch->records[i];
        if (!record->master || !record->worker || record->end > PXI_TRACED_END_MAX)
            return "peers, or the end";
        if (record->end_ns < record->begin_ns || record->end_ns > INT64_MAX)
            return "a time";
        if (!memchr (record->worker_name, 0, sizeof record->worker_name))
            return "a name without an end";
    }
    return NULL;
}

void wire_output_sample (pxi_output_batch *batch)
{
    static const char text[] = "any \0 \x1b[2J bytes\n";
    *batch = (pxi_output_batch){.job = {7, 8}, .n_hops = PXI_OUTPUT_HOPS_MAX, .n = 4};
    for (uint32_t i = 0; i < batch->n; i++)
        batch->pieces[i] = (pxi_output){.peer = "worker",
                                        .stream = 1 + i % 2,
                                        .left_out = i ? UINT64_MAX / i : 0,
                                        .text = text,
                                        .size = i * 6};
    strcpy (batch->pieces[1].task, "module.task");
}

const char *wire_output_fault (const pxi_output_batch *batch)
{
    size_t size = 0;
    if (batch->n > PXI_OUTPUT_BATCH_MAX || batch->n_hops > PXI_OUTPUT_HOPS_MAX)
        return "a count";
    for (uint32_t i = 0; i < batch->n; i++) {
        const pxi_output *piece = &batch->pieces[i];
        const char *names[] = {piece->peer, piece->task};
        if (piece->stream != 1 && piece->stream != 2)
            return "a stream";
        if (!memchr (piece->peer, 0, sizeof piece->peer) ||
            !memchr (piece->task, 0, sizeof piece->task))
            return "a name without an end";
        for (int j = 0; j < 2; j++)
            for (const char *at = names[j]; *at; at++)
                if ((unsigned char)*at < 0x20 || *at == 0x7f)
                    return "control character in a name";
        size += piece->size;
    }
    return size > PXI_OUTPUT_TEXT_MAX ? "too much text" : NULL;
}

/* ---- differences ------------------------------------------------------------------------------ */

px_difference wire_difference_sample (void)
{
    return (px_difference){.task = "clock.look",
                           .input = "\"room \xc3\xb6\"",
                           .peers = {"w1", "w2"},
                           .results = {"\"12:01:33\"", "0x0102..."},
                           .sizes = {8, UINT64_MAX},
                           .at = 7,
                           .failed = 1};
}

const char *wire_difference_fault (const px_difference *difference)
{
    const struct {
        const char *text;
        size_t size;
    } all[] = {{difference->task, sizeof difference->task},
               {difference->input, sizeof difference->input},
               {difference->peers[0], sizeof difference->peers[0]},
               {difference->peers[1], sizeof difference->peers[1]},
               {difference->results[0], sizeof difference->results[0]},
               {difference->results[1], sizeof difference->results[1]}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (!memchr (all[i].text, 0, all[i].size))
            return "a text without an end";
        for (const char *at = all[i].text; *at; at++)
            if ((unsigned char)*at < 0x20 || *at == 0x7f)
                return "control character in a text";
    }
    return NULL;
}
