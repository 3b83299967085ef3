/* Programs that travel: the side that gets one, the side that asks others to take its own. */
#include <peerexec/job.h>

#include "core/members/view.h"
#include "core/programs/programs.h"
#include "core/worker.h"
#include "core_rig.h"

enum { PROGRAM = 1000, FILE_BLOB = 600 };

enum { UNTRUSTED, TRUSTED };

/* A peer that takes programs. */
static struct rig taker_new (uint32_t slots, uint32_t n_modules)
{
    pxi_core_config config = pxi_core_config_default ();
    config.self = record_of (ME);
    config.self.incarnation = 5;
    config.self.slots = (uint16_t)slots;
    config.self.flags = PXI_PEER_PROGRAMS;
    config.self.n_modules = n_modules;
    for (uint32_t i = 0; i < n_modules; i++)
        config.self.modules[i] = MODULE + i;
    config.seed = 1;
    struct rig rig = {.core = pxi_core_new (&config)};
    cr_assert_not_null (rig.core);
    return rig;
}

static void meet_with (struct rig *rig, uint64_t id, uint16_t flags, bool is_trusted,
                       uint64_t module)
{
    pxi_peer_record record = record_of (id);
    record.flags = flags;
    record.modules[0] = module;
    pxi_message hello = from (id, PXI_HELLO);
    hello.is_trusted = is_trusted;
    hello.gossip.records = &record;
    hello.gossip.n_records = 1;
    hear (rig, hello);
}

static pxi_message probe_for (uint64_t id, uint64_t probe, uint64_t module)
{
    pxi_message message = probe_from (id, probe, NULL, id);
    message.probe.module = module;
    return message;
}

static pxi_message part_of (uint64_t id, uint64_t offset, uint64_t file_bytes)
{
    pxi_message part = from (id, PXI_PROGRAM);
    part.part.module = PROGRAM;
    part.has_bytes = true;
    part.blob = FILE_BLOB;
    part.part.offset = offset;
    part.part.file_bytes = file_bytes;
    return part;
}

/* In one part. */
static void program_comes (struct rig *rig, uint64_t id, uint64_t module, bool accepted)
{
    pxi_message program = part_of (id, 0, 100);
    program.part.module = module;
    program.has_bytes = accepted;
    program.blob = accepted ? FILE_BLOB : 0;
    hear (rig, program);
}

static void told (struct rig *rig, uint64_t module, bool cannot, px_err err)
{
    step (rig, (pxi_event){.kind = PXI_EV_MODULE, .module = module, .flag = cannot, .err = err});
}

static uint32_t n_sent (const struct rig *rig, pxi_message_kind kind)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < rig->last.n; i++)
        n += rig->last.items[i].kind == PXI_DO_SEND && rig->last.items[i].message.kind == kind;
    return n;
}

/* ---- getting one ---------------------------------------------------------------------------- */

Test (bring, asks_once_and_offers_slots_to_all_who_waited)
{
    struct rig rig = taker_new (2, 1);
    meet (&rig, 11);
    meet (&rig, 12);
    hear (&rig, probe_for (11, 1, PROGRAM));
    cr_assert_eq (sent (&rig, PXI_BUSY)->busy.coming_module, PROGRAM);
    cr_assert (sent (&rig, PXI_BUSY)->busy.is_reserved);
    cr_assert_eq (sent (&rig, PXI_BRING)->to, 11);
    hear (&rig, probe_for (12, 2, PROGRAM));
    cr_assert (sent (&rig, PXI_BUSY)->busy.is_reserved);
    cr_assert_null (sent (&rig, PXI_BRING), "it is asked for already");
    const pxi_message whole = part_of (11, 0, 100);
    cr_assert (pxi_core_awaits_part (rig.core, &whole.part));
    program_comes (&rig, 11, PROGRAM, true);
    cr_assert_eq (did (&rig, PXI_DO_PROGRAM)->module, PROGRAM);
    cr_assert_eq (did (&rig, PXI_DO_PROGRAM)->blob, FILE_BLOB);
    cr_assert_not (pxi_core_awaits_part (rig.core, &whole.part));
    program_comes (&rig, 12, PROGRAM, true);
    cr_assert_eq (did (&rig, PXI_DO_FORGET)->blob, FILE_BLOB, "one is enough");
    hear (&rig, probe_for (11, 3, PROGRAM));
    cr_assert_null (sent (&rig, PXI_BRING), "it is being tried");
    told (&rig, PROGRAM, false, PX_OK);
    cr_assert_eq (n_sent (&rig, PXI_OFFER), 2);
    cr_assert_eq (sent (&rig, PXI_OFFER)->offer.probe, 3, "the latest probe of the first master");
    rig_free (&rig);
}

Test (bring, tells_all_who_waited_that_it_cannot_run_it)
{
    struct rig rig = taker_new (1, 1);
    meet (&rig, 11);
    meet (&rig, 12);
    hear (&rig, probe_for (11, 1, PROGRAM));
    hear (&rig, probe_for (12, 2, PROGRAM));
    program_comes (&rig, 11, PROGRAM, true);
    told (&rig, PROGRAM, true, PX_EVERSION);
    cr_assert_eq (n_sent (&rig, PXI_CANNOT), 2);
    cr_assert_eq (sent (&rig, PXI_CANNOT)->cannot.err, PX_EVERSION);
    cr_assert_geq (sent (&rig, PXI_CANNOT)->cannot.pause_ns, 10 * PXI_SECOND,
                   "the same file fails again");
    advance (&rig, PXI_SECOND);
    hear (&rig, probe_for (12, 3, PROGRAM));
    cr_assert_eq (sent (&rig, PXI_CANNOT)->cannot.err, PX_EVERSION);
    cr_assert_null (sent (&rig, PXI_BRING));
    told (&rig, PROGRAM, false, PX_OK);
    hear (&rig, probe_for (12, 4, PROGRAM));
    cr_assert_not_null (sent (&rig, PXI_OFFER), "its library has come");
    rig_free (&rig);
}

Test (bring, asks_another_one_that_has_it_when_nobody_answers)
{
    struct rig rig = taker_new (1, 1);
    meet (&rig, 11);
    meet_with (&rig, 13, 0, UNTRUSTED, PROGRAM);
    meet_with (&rig, 14, 0, TRUSTED, PROGRAM);
    hear (&rig, probe_for (11, 1, PROGRAM));
    rig.now_ns += PXI_MS;
    hear (&rig, from (11, PXI_HANDSHAKE));
    uint64_t to = 0;
    for (uint32_t i = 0; i < 100 && !to; i++) {
        advance (&rig, 20 * PXI_MS);
        to = sent (&rig, PXI_BRING) ? sent (&rig, PXI_BRING)->to : 0;
    }
    cr_assert_eq (to, 14, "an untrusted peer is not asked");
    program_comes (&rig, 14, PROGRAM, false);
    cr_assert_eq (sent (&rig, PXI_BRING)->to, 11, "it waits, and may not have heard");
    program_comes (&rig, 11, PROGRAM, false);
    program_comes (&rig, 14, PROGRAM, false);
    const pxi_message whole = part_of (11, 0, 100);
    cr_assert_not (pxi_core_awaits_part (rig.core, &whole.part), "nobody has it");
    rig_free (&rig);
}

/* The master comes back with another build. */
Test (bring, gets_the_next_build_of_a_master_that_was_started_again)
{
    struct rig rig = taker_new (1, 1);
    meet (&rig, 11);
    hear (&rig, probe_for (11, 1, PROGRAM));
    pxi_message probe = probe_for (11, 1, PROGRAM + 1);
    probe.from_incarnation++;
    hear (&rig, probe);
    cr_assert_eq (sent (&rig, PXI_BRING)->part.module, PROGRAM + 1);
    cr_assert_eq (sent (&rig, PXI_BRING)->to_incarnation, 10);
    pxi_message program = part_of (11, 0, 100);
    program.from_incarnation++;
    program.part.module = PROGRAM + 1;
    hear (&rig, program);
    cr_assert_not_null (did (&rig, PXI_DO_PROGRAM));
    told (&rig, PROGRAM + 1, false, PX_OK);
    cr_assert_not_null (sent (&rig, PXI_OFFER));
    rig_free (&rig);
}

/* The offsets that were asked for in the last step, in their order; all from one peer, which is returned. */
static uint64_t asked_for (const struct rig *rig, uint64_t offsets[8], uint32_t *n)
{
    uint64_t to = 0;
    *n = 0;
    for (uint32_t i = 0; i < rig->last.n; i++) {
        const pxi_message *message = &rig->last.items[i].message;
        if (rig->last.items[i].kind != PXI_DO_SEND || message->kind != PXI_BRING)
            continue;
        cr_assert (!to || to == message->to);
        to = message->to;
        offsets[(*n)++] = message->part.offset / PXI_PART_BYTES;
    }
    return to;
}

/* The sender dies when two of ten parts have come, the second before the first. */
Test (bring, goes_on_at_another_peer_from_where_it_was)
{
    const uint64_t size = 10 * PXI_PART_BYTES - 1;
    struct rig rig = taker_new (1, 1);
    uint64_t offsets[8], to = 0;
    uint32_t n;
    meet (&rig, 11);
    meet_with (&rig, 14, 0, TRUSTED, PROGRAM);
    hear (&rig, probe_for (11, 1, PROGRAM));
    cr_assert (asked_for (&rig, offsets, &n) == 11 && n == PXI_PARTS_MAX && offsets[0] == 0 &&
               offsets[3] == 3);
    hear (&rig, part_of (11, 0, size));
    cr_assert (asked_for (&rig, offsets, &n) == 11 && n == 1 && offsets[0] == PXI_PARTS_MAX);
    cr_assert (did (&rig, PXI_DO_PROGRAM)->here_bytes == PXI_PART_BYTES &&
               !did (&rig, PXI_DO_PROGRAM)->flag);
    hear (&rig, part_of (11, 2 * PXI_PART_BYTES, size));
    cr_assert_eq (did (&rig, PXI_DO_PROGRAM)->here_bytes, PXI_PART_BYTES, "there is a gap");
    hear (&rig, part_of (11, 2 * PXI_PART_BYTES, size));
    cr_assert_eq (did (&rig, PXI_DO_FORGET)->blob, FILE_BLOB, "that has come");
    hear (&rig, part_of (11, PXI_PART_BYTES, size + 1));
    cr_assert_eq (did (&rig, PXI_DO_FORGET)->blob, FILE_BLOB, "another size");
    rig.now_ns += PXI_MS;
    hear (&rig, from (11, PXI_HANDSHAKE));
    for (uint32_t i = 0; i < 100 && !to; i++) {
        advance (&rig, 20 * PXI_MS);
        to = asked_for (&rig, offsets, &n);
    }
    cr_assert (to == 14 && n == PXI_PARTS_MAX, "%u parts of %llu", n, (unsigned long long)to);
    for (uint64_t part = 0; part < 10; part++) {
        if (part == 0 || part == 2)
            continue;
        cr_assert_null (did (&rig, PXI_DO_FORGET));
        hear (&rig, part_of (14, part * PXI_PART_BYTES, size));
    }
    cr_assert (did (&rig, PXI_DO_PROGRAM)->flag);
    cr_assert_eq (did (&rig, PXI_DO_PROGRAM)->here_bytes, size);
    rig_free (&rig);
}

Test (bring, asks_another_peer_first_when_what_came_is_another_program)
{
    struct rig rig = taker_new (1, 1);
    meet (&rig, 11);
    meet_with (&rig, 14, 0, TRUSTED, PROGRAM);
    hear (&rig, probe_for (11, 1, PROGRAM));
    for (uint32_t i = 1; i < PXI_FETCHES_MAX; i++) {
        program_comes (&rig, i % 2 ? 11 : 14, PROGRAM, true);
        step (&rig, (pxi_event){.kind = PXI_EV_PROGRAM_BAD, .module = PROGRAM});
        cr_assert_eq (sent (&rig, PXI_BRING)->to, i % 2 ? 14 : 11);
    }
    program_comes (&rig, 14, PROGRAM, true);
    step (&rig, (pxi_event){.kind = PXI_EV_PROGRAM_BAD, .module = PROGRAM});
    cr_assert_null (sent (&rig, PXI_BRING), "that will do");
    cr_assert_eq (sent (&rig, PXI_CANNOT)->cannot.err, PX_ENOMODULE);
    rig_free (&rig);
}

/* The driver sees it before it sends the question. */
Test (bring, waits_while_another_peer_of_the_host_gets_it)
{
    struct rig rig = taker_new (1, 1);
    pxi_event near = {.kind = PXI_EV_PROGRAM_NEAR, .module = PROGRAM};
    uint32_t n_looks = 0;
    rig.now_ns = PXI_MS;
    meet (&rig, 11);
    hear (&rig, probe_for (11, 1, PROGRAM));
    for (; !sent (&rig, PXI_BRING) || !sent (&rig, PXI_BRING)->part.alone; n_looks++) {
        cr_assert_lt (n_looks, 1000);
        near.progress = n_looks < 100 ? n_looks : 100;
        step (&rig, near);
        rig.now_ns += 5 * PXI_MS;
        hear (&rig, from (11, PXI_HANDSHAKE));
        for (uint32_t i = 0; i < 10 && !sent (&rig, PXI_BRING); i++)
            advance (&rig, pxi_core_wake_ns (rig.core) - rig.now_ns);
        cr_assert_not_null (sent (&rig, PXI_BRING));
    }
    cr_assert_gt (n_looks, 200, "it gave up after %u looks", n_looks);
    program_comes (&rig, 11, PROGRAM, true);
    cr_assert_not_null (did (&rig, PXI_DO_PROGRAM));
    rig_free (&rig);
}

Test (bring, gets_a_few_at_once_and_is_asked_again_for_the_others)
{
    struct rig rig = taker_new (1, 1);
    meet (&rig, 11);
    for (uint64_t i = 0; i <= PXI_BRINGS_MAX; i++) {
        hear (&rig, probe_for (11, 1 + i, PROGRAM + i));
        cr_assert_eq (sent (&rig, PXI_BRING) != NULL, i < PXI_BRINGS_MAX);
        cr_assert_eq (sent (&rig, PXI_BUSY)->busy.is_reserved, i < PXI_BRINGS_MAX);
    }
    rig_free (&rig);
}

Test (bring, is_not_for_devices_nor_for_untrusted_masters_nor_for_peers_that_take_none)
{
    struct rig rig = taker_new (1, 1);
    meet (&rig, 11);
    pxi_message probe = probe_for (11, 1, PROGRAM);
    probe.probe.for_device = true;
    probe.probe.reserve = false;
    probe.probe.n_items = 10;
    hear (&rig, probe);
    cr_assert_eq (sent (&rig, PXI_CANNOT)->cannot.err, PX_ENOMODULE);
    probe = probe_for (11, 2, PROGRAM);
    probe.is_trusted = false;
    hear (&rig, probe);
    cr_assert_eq (sent (&rig, PXI_CANNOT)->cannot.err, PX_ENOMODULE);
    rig_free (&rig);
    rig = rig_new (1);
    meet (&rig, 11);
    hear (&rig, probe_for (11, 1, PROGRAM));
    cr_assert_eq (sent (&rig, PXI_CANNOT)->cannot.err, PX_ENOMODULE);
    rig_free (&rig);
}

/* A long-running peer sees many builds. */
Test (bring, keeps_the_newest_programs_in_its_record_and_knows_the_others)
{
    struct rig rig = taker_new (1, 2);
    for (uint64_t i = 0; i < 20; i++)
        told (&rig, PROGRAM + i, false, PX_OK);
    const pxi_peer_record *self = &rig.core->self;
    cr_assert_eq (self->n_modules, PXI_PEER_MODULES_MAX);
    cr_assert_eq (self->modules[0], MODULE, "what it was started with stays");
    for (uint64_t i = 0; i < 20; i++)
        cr_assert (pxi_worker_can (rig.core, PROGRAM + i));
    cr_assert_not (pxi_worker_can (rig.core, PROGRAM + 20));
    bool named = false;
    for (uint32_t i = 0; i < self->n_modules; i++)
        named |= self->modules[i] == PROGRAM + 19;
    cr_assert (named);
    step (&rig, (pxi_event){.kind = PXI_EV_MODULE_GONE, .module = PROGRAM + 3});
    step (&rig, (pxi_event){.kind = PXI_EV_MODULE_GONE, .module = PROGRAM + 19});
    cr_assert_not (pxi_worker_can (rig.core, PROGRAM + 3));
    cr_assert_not (pxi_worker_can (rig.core, PROGRAM + 19));
    rig_free (&rig);
}

/* ---- giving one ----------------------------------------------------------------------------- */

static void answer (struct rig *rig, uint64_t id, pxi_message_kind kind, uint64_t probe,
                    uint64_t module)
{
    pxi_message message = from (id, kind);
    if (kind == PXI_OFFER)
        message.offer = (pxi_offer_message){
            .probe = probe, .job = {ME, 1}, .lease = 7, .n_slots = 1, .lease_ns = PXI_SECOND};
    else if (kind == PXI_BUSY)
        message.busy = (pxi_busy_message){
            .probe = probe, .coming_module = module, .is_reserved = true, .retry_ns = 50 * PXI_MS};
    else
        message.cannot =
            (pxi_cannot_message){.probe = probe, .err = PX_ENOMODULE, .pause_ns = 30 * PXI_SECOND};
    hear (rig, message);
}

/* 11 lacks the program and takes it, 12 takes none, 13 is not trusted. */
static struct rig master_new (void)
{
    struct rig rig = taker_new (1, 1);
    meet_with (&rig, 11, PXI_PEER_PROGRAMS, TRUSTED, OTHER_MODULE);
    meet_with (&rig, 12, 0, TRUSTED, OTHER_MODULE);
    meet_with (&rig, 13, PXI_PEER_PROGRAMS, UNTRUSTED, OTHER_MODULE);
    submit_with_surplus (&rig, 5);
    return rig;
}

Test (spread, asks_who_takes_programs_and_gives_work_once_slots_are_offered)
{
    struct rig rig = master_new ();
    cr_assert_eq (n_sent (&rig, PXI_PROBE), 1);
    const pxi_message probe = *sent (&rig, PXI_PROBE);
    cr_assert_eq (probe.to, 11);
    cr_assert (probe.probe.reserve && !probe.probe.n_attempts);
    answer (&rig, 11, PXI_BUSY, probe.probe.id, MODULE);
    cr_assert_null (did (&rig, PXI_DO_TAKE), "it cannot do anything yet");
    pxi_message bring = from (11, PXI_BRING);
    bring.part.module = MODULE;
    rig.now_ns++;
    hear (&rig, bring);
    cr_assert (sent (&rig, PXI_PROGRAM)->has_bytes);
    const uint64_t sending_ns = rig.now_ns;
    step (&rig, (pxi_event){.kind = PXI_EV_MESSAGE, .message = &bring, .sending_ns = sending_ns});
    cr_assert_null (sent (&rig, PXI_PROGRAM), "it is on its way");
    bring.part.offset = PXI_PART_BYTES;
    step (&rig, (pxi_event){.kind = PXI_EV_MESSAGE, .message = &bring, .sending_ns = sending_ns});
    cr_assert_eq (sent (&rig, PXI_PROGRAM)->part.offset, PXI_PART_BYTES);
    answer (&rig, 11, PXI_OFFER, probe.probe.id, 0);
    cr_assert_not_null (did (&rig, PXI_DO_TAKE));
    hand_over (&rig, rig.token, 1, 9, 8);
    cr_assert_eq (sent (&rig, PXI_DISPATCH)->to, 11);
    rig_free (&rig);
}

Test (spread, asks_a_peer_as_soon_as_it_is_trusted)
{
    struct rig rig = master_new ();
    rig.now_ns += PXI_MS;
    meet_with (&rig, 13, PXI_PEER_PROGRAMS, TRUSTED, OTHER_MODULE);
    cr_assert_eq (sent (&rig, PXI_PROBE)->to, 13);
    rig_free (&rig);
}

Test (spread, renews_its_reservation_while_the_program_is_on_its_way)
{
    struct rig rig = master_new ();
    answer (&rig, 11, PXI_BUSY, sent (&rig, PXI_PROBE)->probe.id, MODULE);
    uint32_t n_asked = 0;
    for (uint32_t i = 0; i < 40; i++) {
        advance (&rig, 50 * PXI_MS);
        if (!sent (&rig, PXI_PROBE))
            continue;
        n_asked++;
        answer (&rig, 11, PXI_BUSY, sent (&rig, PXI_PROBE)->probe.id, MODULE);
    }
    cr_assert_eq (n_asked, 1, "asked %u times in 2 s", n_asked);
    rig_free (&rig);
}

Test (spread, leaves_a_peer_alone_that_cannot_run_the_program)
{
    struct rig rig = master_new ();
    uint64_t probe = sent (&rig, PXI_PROBE)->probe.id;
    answer (&rig, 11, PXI_BUSY, probe, MODULE);
    answer (&rig, 11, PXI_CANNOT, probe, 0);
    for (uint32_t i = 0; i < 100; i++) {
        advance (&rig, 50 * PXI_MS);
        cr_assert_null (sent (&rig, PXI_PROBE));
    }
    rig_free (&rig);
}

Test (spread, gives_no_program_that_it_has_not)
{
    struct rig rig = master_new ();
    pxi_message bring = from (13, PXI_BRING);
    bring.part.module = PROGRAM;
    hear (&rig, bring);
    cr_assert_not (sent (&rig, PXI_PROGRAM)->has_bytes);
    rig_free (&rig);
}

/* ---- who did not help ----------------------------------------------------------------------- */

static uint32_t cause_of (struct rig *rig, uint64_t peer)
{
    pxi_bystander_look looks[8];
    uint32_t n_there;
    uint32_t n =
        pxi_core_bystanders (rig->core, rig->now_ns, (pxi_job_id){ME, 1}, looks, 8, &n_there);
    for (uint32_t i = 0; i < n; i++) {
        if (looks[i].peer == peer)
            return looks[i].cause;
    }
    return 0;
}

Test (bystander, is_nobody_while_subtasks_have_hardly_waited)
{
    struct rig rig = master_new ();
    answer (&rig, 11, PXI_BUSY, sent (&rig, PXI_PROBE)->probe.id, MODULE);
    rig.now_ns += 99 * PXI_MS;
    cr_assert_eq (cause_of (&rig, 12), 0);
    rig.now_ns += PXI_MS;
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_LATE);
    cr_assert_eq (cause_of (&rig, 12), PX_BYSTANDER_REFUSES);
    cr_assert_eq (cause_of (&rig, 13), PX_BYSTANDER_UNMET);
    meet_with (&rig, 13, PXI_PEER_PROGRAMS, UNTRUSTED, OTHER_MODULE);
    cr_assert_eq (cause_of (&rig, 13), PX_BYSTANDER_NO_KEY);
    rig_free (&rig);
}

Test (bystander, counts_only_the_time_when_subtasks_wait)
{
    struct rig rig = master_new ();
    for (uint32_t i = 0; i < 5; i++) {
        cr_assert_eq (cause_of (&rig, 12), 0);
        rig.now_ns += 20 * PXI_MS;
        step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}});
        rig.now_ns += PXI_SECOND;
        step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = {ME, 1}, .count = 1});
    }
    cr_assert_eq (cause_of (&rig, 12), PX_BYSTANDER_REFUSES);
    rig_free (&rig);
}

Test (bystander, cannot_run_the_program_or_does_not_answer)
{
    struct rig rig = master_new ();
    uint64_t probe = sent (&rig, PXI_PROBE)->probe.id;
    answer (&rig, 11, PXI_BUSY, probe, MODULE);
    answer (&rig, 11, PXI_CANNOT, probe, 0);
    rig.now_ns += 100 * PXI_MS;
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_UNABLE);
    advance (&rig, 6 * PXI_SECOND);
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_SILENT);
    rig_free (&rig);
}

Test (bystander, is_nobody_who_has_offered_slots)
{
    struct rig rig = master_new ();
    uint64_t probe = sent (&rig, PXI_PROBE)->probe.id;
    answer (&rig, 11, PXI_BUSY, probe, MODULE);
    answer (&rig, 11, PXI_OFFER, probe, 0);
    rig.now_ns += 100 * PXI_MS;
    cr_assert_eq (cause_of (&rig, 11), 0);
    rig_free (&rig);
}

Test (bystander, stays_unable_although_it_offers_the_slot_of_the_task_that_said_so)
{
    struct rig rig = taker_new (1, 1);
    meet_with (&rig, 11, 0, TRUSTED, MODULE);
    submit_with_surplus (&rig, 5);
    hand_over (&rig, did (&rig, PXI_DO_TAKE)->token, 100, 64, 4);
    const pxi_returned cannot = {.key = sent (&rig, PXI_PROBE)->probe.attempts[0].key,
                                 .result = PXI_RESULT_CANNOT};
    hear (&rig, result_from (11, &cannot));
    answer (&rig, 11, PXI_OFFER, 0, 0);
    rig.now_ns += 100 * PXI_MS;
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_UNABLE);
    rig.now_ns += PXI_SECOND;
    answer (&rig, 11, PXI_OFFER, 0, 0);
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_UNABLE, "also after its pause");
    rig_free (&rig);
}

Test (bystander, is_no_guest)
{
    struct rig rig = master_new ();
    meet_with (&rig, 15, PXI_PEER_GUEST, TRUSTED, OTHER_MODULE);
    rig.now_ns += 100 * PXI_MS;
    cr_assert_eq (cause_of (&rig, 15), 0, "a guest is not missed");
    rig_free (&rig);
}

/* One question without an answer makes a peer unresponsive. It may only be busy with a large message. */
Test (bystander, is_still_wanted_if_it_is_silent_for_a_moment)
{
    struct rig rig = taker_new (1, 1);
    uint32_t n_able;
    const pxi_attempt root = {.key = {0, 1}, .job = {ME, 1}, .module = MODULE, .blob = 500};
    meet_with (&rig, 11, 0, TRUSTED, MODULE);
    step (&rig, (pxi_event){.kind = PXI_EV_SUBMIT, .attempt = root, .count = 1});
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, root.job, &n_able));
    pxi_view_unresponsive (rig.core, pxi_view_find (rig.core, 11));
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, root.job, &n_able));
    advance (&rig, 6 * PXI_SECOND);
    cr_assert_not (pxi_core_has_wanted (rig.core, rig.now_ns, root.job, &n_able));
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_SILENT);
    rig_free (&rig);
}

Test (bystander, is_asked_before_subtasks_wait_if_it_is_wanted)
{
    struct rig rig = taker_new (1, 1);
    uint32_t n_able;
    meet_with (&rig, 11, PXI_PEER_PROGRAMS, TRUSTED, OTHER_MODULE);
    meet_with (&rig, 12, 0, TRUSTED, OTHER_MODULE);
    const pxi_attempt root = {.key = {0, 1}, .job = {ME, 1}, .module = MODULE, .blob = 500};
    step (&rig, (pxi_event){.kind = PXI_EV_SUBMIT, .attempt = root, .count = 1});
    uint64_t probe = sent (&rig, PXI_PROBE)->probe.id;
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, root.job, &n_able), "one may be able");
    cr_assert_eq (cause_of (&rig, 12), 0);
    answer (&rig, 11, PXI_BUSY, probe, MODULE);
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns, root.job, &n_able));
    answer (&rig, 11, PXI_CANNOT, probe, 0);
    cr_assert_not (pxi_core_has_wanted (rig.core, rig.now_ns, root.job, &n_able));
    cr_assert_eq (n_able, 0);
    cr_assert_eq (cause_of (&rig, 11), PX_BYSTANDER_UNABLE);
    cr_assert_eq (cause_of (&rig, 12), PX_BYSTANDER_REFUSES);
    rig_free (&rig);
}

/* ---- files that were offered ---------------------------------------------------------------- */

/* Let time pass until parts are asked for, or nobody asks any more. */
static void pass_time (struct rig *rig)
{
    for (uint32_t i = 0; i < 60000; i++) {
        rig->now_ns += PXI_MS;
        step (rig, (pxi_event){.kind = PXI_EV_TICK});
        if (sent (rig, PXI_BRING) || did (rig, PXI_DO_PROGRAM))
            return;
    }
}

static void want (struct rig *rig, uint64_t from, bool no_longer)
{
    step (rig,
          (pxi_event){.kind = PXI_EV_FILE, .module = PROGRAM, .peer = from, .flag = no_longer});
    if (!no_longer)
        pass_time (rig);
}

Test (bring, gets_a_file_only_from_the_peer_that_offers_it)
{
    struct rig rig = taker_new (1, 1);
    meet_with (&rig, 12, 0, TRUSTED, PROGRAM);
    meet_with (&rig, 11, 0, TRUSTED, MODULE);
    want (&rig, 11, false);
    cr_assert_eq (sent (&rig, PXI_BRING)->to, 11);
    cr_assert_eq (n_sent (&rig, PXI_BRING), PXI_PARTS_MAX);
    cr_assert_not (pxi_core_asks_again (rig.core, PROGRAM));
    for (int i = 1; i < PXI_FETCHES_MAX; i++) {
        pass_time (&rig);
        cr_assert_not_null (sent (&rig, PXI_BRING));
        cr_assert_eq (sent (&rig, PXI_BRING)->to, 11, "also if it is silent");
        cr_assert (pxi_core_asks_again (rig.core, PROGRAM), "so the driver can name another one");
    }
    pass_time (&rig);
    cr_assert_not_null (did (&rig, PXI_DO_PROGRAM));
    cr_assert_eq (did (&rig, PXI_DO_PROGRAM)->blob, 0);
    cr_assert_eq (did (&rig, PXI_DO_PROGRAM)->err, PX_ELOST);
    rig_free (&rig);
}

Test (bring, tells_why_a_file_does_not_come)
{
    struct rig rig = taker_new (1, 1);
    meet_with (&rig, 11, 0, TRUSTED, MODULE);
    want (&rig, 11, false);
    program_comes (&rig, 11, PROGRAM, false);
    cr_assert_eq (did (&rig, PXI_DO_PROGRAM)->err, PX_ESTALE, "it is not offered");
    want (&rig, 12, false);
    cr_assert_eq (did (&rig, PXI_DO_PROGRAM)->err, PX_ELOST, "nobody knows that peer");
    want (&rig, 11, false);
    want (&rig, 11, true);
    cr_assert_null (did (&rig, PXI_DO_PROGRAM), "the driver knows");
    cr_assert_not (
        pxi_core_awaits_part (rig.core, &(pxi_part_message){.module = PROGRAM, .file_bytes = 10}));
    rig_free (&rig);
}

Test (bring, gets_a_file_whole_and_tries_nothing)
{
    struct rig rig = taker_new (1, 1);
    meet_with (&rig, 11, 0, TRUSTED, MODULE);
    want (&rig, 11, false);
    program_comes (&rig, 11, PROGRAM, true);
    cr_assert (did (&rig, PXI_DO_PROGRAM)->flag);
    advance (&rig, 100 * PXI_SECOND);
    cr_assert_null (sent (&rig, PXI_BRING));
    cr_assert_not (pxi_bring_has (rig.core, PROGRAM), "it is no program");
    rig_free (&rig);
}
