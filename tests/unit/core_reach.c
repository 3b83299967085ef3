/* Peers that cannot be reached at the address that they state, and peers whose clock was set back. */
#include "core_rig.h"

static const pxi_address elsewhere = {.kind = 4, .port = 7000, .ip = {10, 9, 0, 1}};

/* Time 0 would mean that a peer has never been heard. */
static struct rig late_rig (void)
{
    struct rig rig = rig_new (1);
    rig.now_ns = PXI_SECOND;
    return rig;
}

static void hear_of (struct rig *rig, pxi_message_kind kind, uint64_t id,
                     const pxi_peer_record *records, uint32_t n, pxi_address called)
{
    pxi_message message = from (id, kind);
    message.gossip.records = records;
    message.gossip.n_records = n;
    step (rig, (pxi_event){.kind = PXI_EV_MESSAGE, .message = &message, .address = called});
}

static pxi_peer_record far_record (uint64_t id)
{
    pxi_peer_record record = record_of (id);
    memcpy (record.address.ip, (uint8_t[]){172, 17, 0, (uint8_t)id}, 4);
    return record;
}

/* The next message of this kind to this peer; NULL = none within ten seconds. */
static const pxi_action *next_to (struct rig *rig, pxi_message_kind kind, uint64_t id)
{
    for (uint64_t end_ns = rig->now_ns + 10 * PXI_SECOND; pxi_core_wake_ns (rig->core) < end_ns;) {
        rig->now_ns = pxi_core_wake_ns (rig->core);
        step (rig, (pxi_event){.kind = PXI_EV_TICK});
        for (uint32_t i = 0; i < rig->last.n; i++) {
            const pxi_action *action = &rig->last.items[i];
            if (action->kind == PXI_DO_SEND && action->message.kind == kind &&
                action->message.to == id)
                return action;
        }
    }
    return NULL;
}

static const pxi_peer_record *told_of (const pxi_message *message, uint64_t id)
{
    for (uint32_t i = 0; i < message->gossip.n_records; i++) {
        if (message->gossip.records[i].id == id)
            return &message->gossip.records[i];
    }
    return NULL;
}

static pxi_peer_look look_at (const struct rig *rig)
{
    pxi_peer_look look;
    cr_assert_eq (pxi_core_peers (rig->core, rig->now_ns, &look, 1), 1);
    return look;
}

Test (core, a_peer_that_is_not_at_its_address_is_called_where_it_has_answered)
{
    struct rig rig = late_rig ();
    pxi_peer_record them = far_record (THEM % 256), other = far_record (2);
    them.id = THEM;
    hear_of (&rig, PXI_WELCOME, THEM, &them, 1, elsewhere);
    const pxi_action *gossip = next_to (&rig, PXI_GOSSIP, THEM);
    cr_assert (pxi_address_same (&gossip->address, &them.address),
               "its address has not failed yet");
    step (&rig, (pxi_event){.kind = PXI_EV_UNREACHED, .address = them.address});
    gossip = next_to (&rig, PXI_GOSSIP, THEM);
    cr_assert (pxi_address_same (&gossip->address, &elsewhere));
    cr_assert (told_of (&gossip->message, THEM)->flags & PXI_PEER_UNREACHED,
               "it learns that itself");
    hear_of (&rig, PXI_HELLO, 2, &other, 1, (pxi_address){0});
    const pxi_peer_record *told = told_of (sent (&rig, PXI_WELCOME), THEM);
    cr_assert (pxi_address_same (&told->address, &elsewhere), "and so do others");
    cr_assert_not (told->flags & PXI_PEER_UNREACHED);
    /* The peer is reached at its own address after all. */
    hear_of (&rig, PXI_GOSSIP, THEM, &them, 1, them.address);
    gossip = next_to (&rig, PXI_GOSSIP, THEM);
    cr_assert (pxi_address_same (&gossip->address, &them.address));
    rig_free (&rig);
}

Test (core, a_peer_that_only_calls_others_is_passed_on_with_a_mark)
{
    struct rig rig = late_rig ();
    pxi_peer_record them = far_record (3), other = far_record (2);
    hear_of (&rig, PXI_HELLO, 3, &them, 1, (pxi_address){0});
    step (&rig, (pxi_event){.kind = PXI_EV_UNREACHED, .address = them.address});
    cr_assert_not (look_at (&rig).unresponsive, "it is used by its own connection");
    hear_of (&rig, PXI_HELLO, 2, &other, 1, (pxi_address){0});
    cr_assert (told_of (sent (&rig, PXI_WELCOME), 3)->flags & PXI_PEER_UNREACHED);
    rig_free (&rig);
}

Test (core, a_peer_that_was_down_is_not_told_that_others_do_not_reach_it)
{
    struct rig rig = late_rig ();
    pxi_peer_record them = far_record (3);
    hear_of (&rig, PXI_HELLO, 3, &them, 1, (pxi_address){0});
    step (&rig, (pxi_event){.kind = PXI_EV_UNREACHED, .address = them.address, .flag = true});
    them.incarnation++;
    hear_of (&rig, PXI_HELLO, 3, &them, 1, (pxi_address){0});
    cr_assert_null (told_of (sent (&rig, PXI_WELCOME), 3));
    cr_assert_null (told_of (&next_to (&rig, PXI_GOSSIP, 3)->message, 3));
    rig_free (&rig);
}

Test (core, a_marked_peer_is_of_no_use_until_it_speaks)
{
    struct rig rig = late_rig ();
    pxi_peer_record records[] = {record_of (2), far_record (3)};
    records[1].flags = PXI_PEER_UNREACHED;
    hear_of (&rig, PXI_WELCOME, 2, records, 2, (pxi_address){0});
    cr_assert_eq (did (&rig, PXI_DO_VIEW)->count, 1);
    cr_assert_not_null (next_to (&rig, PXI_GOSSIP, 3), "it is asked, so that it can speak");
    hear_of (&rig, PXI_GOSSIP, 3, &records[1], 1, (pxi_address){0});
    cr_assert_eq (did (&rig, PXI_DO_VIEW)->count, 2);
    rig_free (&rig);
}

Test (core, a_peer_known_from_others_only_is_given_up_when_nobody_is_at_its_address)
{
    struct rig rig = late_rig ();
    pxi_peer_record records[] = {record_of (2), far_record (3)};
    hear_of (&rig, PXI_WELCOME, 2, records, 2, (pxi_address){0});
    cr_assert_eq (did (&rig, PXI_DO_VIEW)->count, 2);
    step (&rig, (pxi_event){.kind = PXI_EV_UNREACHED, .address = records[1].address});
    cr_assert_eq (did (&rig, PXI_DO_VIEW)->count, 1);
    /* Somebody knows it by another address. */
    rig.now_ns += 3 * PXI_SECOND;
    records[1].address = elsewhere;
    hear_of (&rig, PXI_GOSSIP, 2, records, 2, (pxi_address){0});
    cr_assert (pxi_address_same (&next_to (&rig, PXI_GOSSIP, 3)->address, &elsewhere));
    rig_free (&rig);
}

Test (core, a_peer_is_told_once_a_round_that_others_do_not_reach_it)
{
    struct rig rig = late_rig ();
    pxi_peer_record records[] = {record_of (2),
                                 {.id = ME, .incarnation = 5, .flags = PXI_PEER_UNREACHED}};
    records[1].address = (pxi_address){.kind = 4, .port = 1};
    hear_of (&rig, PXI_GOSSIP, 2, records, 2, (pxi_address){0});
    cr_assert_eq (did (&rig, PXI_DO_UNREACHED)->peer, 2);
    records[1].address.port = 3; /* of a former address of ours */
    hear_of (&rig, PXI_GOSSIP, 2, records, 2, (pxi_address){0});
    cr_assert_null (did (&rig, PXI_DO_UNREACHED));
    rig_free (&rig);
}

/* The other half of a cluster that was cut for a weekend. */
Test (core, a_peer_that_is_gone_for_days_is_still_asked)
{
    struct rig rig = late_rig ();
    pxi_peer_record them = record_of (2);
    hear_of (&rig, PXI_HELLO, 2, &them, 1, (pxi_address){0});
    for (uint64_t day = 1; day <= 3; day++) {
        uint32_t n_asked = 0;
        while (rig.now_ns < day * 86400 * PXI_SECOND) {
            rig.now_ns = pxi_core_wake_ns (rig.core);
            step (&rig, (pxi_event){.kind = PXI_EV_TICK});
            n_asked += sent (&rig, PXI_GOSSIP) != NULL;
        }
        cr_assert (n_asked >= 100 && (day == 1 || n_asked <= 200), "%u times on day %d", n_asked,
                   (int)day);
    }
    hear_of (&rig, PXI_GOSSIP_REPLY, 2, &them, 1, (pxi_address){0});
    cr_assert_eq (did (&rig, PXI_DO_VIEW)->count, 1);
    rig_free (&rig);
}

/* Both of two peers may give each other up while all others reach both. */
Test (core, a_peer_that_was_given_up_is_back_when_another_objects)
{
    struct rig rig = late_rig ();
    pxi_peer_record records[] = {record_of (2), record_of (3)};
    hear_of (&rig, PXI_HELLO, 3, &records[1], 1, (pxi_address){0});
    for (uint64_t until_ns = rig.now_ns + 50 * PXI_SECOND; rig.now_ns < until_ns;) {
        rig.now_ns = pxi_core_wake_ns (rig.core);
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
        hear_of (&rig, PXI_GOSSIP, 2, records, 1, (pxi_address){0});
    }
    rig.now_ns += 3 * PXI_SECOND;
    hear_of (&rig, PXI_GOSSIP_REPLY, 2, records, 2, (pxi_address){0});
    cr_assert_null (did (&rig, PXI_DO_VIEW), "its teller has not heard of the death yet");
    records[1].beat++;
    hear_of (&rig, PXI_GOSSIP_REPLY, 2, records, 2, (pxi_address){0});
    cr_assert_eq (did (&rig, PXI_DO_VIEW)->count, 2);
    rig_free (&rig);
}

/* ---- clocks --------------------------------------------------------------------------------- */

static struct rig clocked_rig (uint64_t id, uint64_t incarnation)
{
    pxi_core_config config = pxi_core_config_default ();
    config.self = record_of (id);
    config.self.incarnation = incarnation;
    config.seed = 1;
    config.clocked = true;
    struct rig rig = {.core = pxi_core_new (&config)};
    cr_assert_not_null (rig.core);
    return rig;
}

/* Carry the messages that one peer has sent to the other since its last step. */
static void carry (const struct rig *from, struct rig *to, pxi_message_kind kind)
{
    const pxi_message *message = sent (from, kind);
    cr_assert_not_null (message, "no %s", pxi_message_name (kind));
    hear (to, *message);
}

Test (core, a_peer_whose_clock_was_set_back_is_welcome_at_once)
{
    struct rig first = clocked_rig (1, 100), second = clocked_rig (2, 900),
               again = clocked_rig (2, 500);
    const pxi_event join = {.kind = PXI_EV_JOIN, .address = record_of (1).address};
    step (&second, join);
    carry (&second, &first, PXI_HELLO);
    cr_assert_not_null (sent (&first, PXI_WELCOME));
    first.now_ns = again.now_ns = 10 * PXI_SECOND; /* it has been gone for a while */
    step (&again, join);
    carry (&again, &first, PXI_HELLO);
    cr_assert_null (sent (&first, PXI_WELCOME));
    carry (&first, &again, PXI_GOSSIP);
    step (&again, (pxi_event){.kind = PXI_EV_TICK});
    cr_assert_eq (sent (&again, PXI_HELLO)->from_incarnation, 901);
    carry (&again, &first, PXI_HELLO);
    carry (&first, &again, PXI_WELCOME);
    cr_assert_not_null (did (&again, PXI_DO_JOINED));
    /* A peer that was welcomed does not rise again: its name may be another's. */
    pxi_peer_record records[] = {record_of (1), record_of (2)};
    records[1].incarnation = 2000;
    pxi_message gossip = from (1, PXI_GOSSIP);
    gossip.from_incarnation = 100;
    gossip.to = 2;
    gossip.to_incarnation = 901;
    gossip.gossip.records = records;
    gossip.gossip.n_records = 2;
    hear (&again, gossip);
    cr_assert_eq (sent (&again, PXI_GOSSIP_REPLY)->from_incarnation, 901);
    rig_free (&first);
    pxi_core_free (&second.core);
    pxi_core_free (&again.core);
}

/* Another peer has welcomed the new process, so that one says no HELLO here and cannot be told of the later
 * incarnation. */
static void follow_former_self (pxi_message_kind last_word)
{
    struct rig rig = clocked_rig (1, 100);
    pxi_peer_record record = record_of (2), own = record;
    pxi_message former = from (2, PXI_GOSSIP), present = former;
    former.from_incarnation = record.incarnation = 900;
    present.from_incarnation = own.incarnation = 500;
    former.to_incarnation = present.to_incarnation = 100;
    former.gossip.records = &record;
    present.gossip.records = &own;
    former.gossip.n_records = present.gossip.n_records = 1;
    rig.now_ns = PXI_SECOND;
    hear (&rig, former);
    former.kind = last_word;
    hear (&rig, former);
    uint32_t n_dropped = 0;
    for (bool dropped = true; dropped; n_dropped += dropped) {
        uint64_t wake_ns = pxi_core_wake_ns (rig.core), next_ns = rig.now_ns + PXI_SECOND;
        rig.now_ns = wake_ns < next_ns ? wake_ns : next_ns;
        cr_assert_leq (rig.now_ns, 30 * PXI_SECOND);
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
        hear (&rig, present);
        dropped = !sent (&rig, PXI_GOSSIP_REPLY);
    }
    cr_assert_gt (n_dropped, 0, "it could be late mail of a former self");
    cr_assert_eq (sent (&rig, PXI_GOSSIP_REPLY)->to_incarnation, 500);
    cr_assert_not (look_at (&rig).unresponsive || look_at (&rig).leaving);
    rig_free (&rig);
}

Test (core, a_lower_incarnation_counts_once_the_higher_one_is_over)
{
    follow_former_self (PXI_GOSSIP);
    follow_former_self (PXI_LEAVE);
}

/* The first peer of a cluster has never been welcomed, and keeps its name all the same. */
Test (core, a_later_peer_of_the_same_name_is_refused_by_the_first)
{
    struct rig rig = clocked_rig (2, 500);
    pxi_peer_record later = record_of (2), records[] = {record_of (1), later};
    pxi_message hello = from (2, PXI_HELLO), gossip = from (1, PXI_GOSSIP);
    later.incarnation = hello.from_incarnation = 900;
    later.address.port = 7;
    hello.to = hello.to_incarnation = 0;
    hello.gossip.records = &later;
    hello.gossip.n_records = 1;
    hear (&rig, hello);
    cr_assert_eq (sent (&rig, PXI_REFUSED)->refused.err, PX_EDUPLICATE);
    records[1] = later;
    gossip.to = 2;
    gossip.to_incarnation = 500;
    gossip.gossip.records = records;
    gossip.gossip.n_records = 2;
    hear (&rig, gossip);
    cr_assert_eq (sent (&rig, PXI_REFUSED)->to_incarnation, 900);
    rig_free (&rig);
}

/* Peers that it meets later would take each rise for a restart. */
Test (core, a_peer_that_nobody_answers_keeps_its_incarnation)
{
    struct rig rig = clocked_rig (2, 500);
    uint32_t n_hellos = 0;
    step (&rig, (pxi_event){.kind = PXI_EV_JOIN, .address = record_of (1).address});
    while (rig.now_ns < 60 * PXI_SECOND) {
        rig.now_ns = pxi_core_wake_ns (rig.core);
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
        const pxi_message *hello = sent (&rig, PXI_HELLO);
        cr_assert (!hello || hello->from_incarnation == 500);
        n_hellos += hello != NULL;
    }
    cr_assert_gt (n_hellos, 16);
    rig_free (&rig);
}

/* Peer 2 has joined this one, whose own join at peer 3 has no answer. */
static struct rig joined_while_joining (void)
{
    struct rig rig = clocked_rig (ME, 5);
    step (&rig, (pxi_event){.kind = PXI_EV_JOIN, .address = record_of (3).address});
    meet (&rig, 2);
    return rig;
}

/* Peer 2 would take a new incarnation for a restart, and abandon its work. */
Test (core, a_peer_that_another_has_joined_guesses_no_incarnation)
{
    struct rig rig = joined_while_joining ();
    uint32_t n_hellos = 0;
    while (rig.now_ns < 10 * PXI_SECOND) {
        rig.now_ns = pxi_core_wake_ns (rig.core);
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
        const pxi_message *hello = sent (&rig, PXI_HELLO);
        cr_assert (!hello || hello->from_incarnation == 5);
        n_hellos += hello != NULL;
    }
    cr_assert_geq (n_hellos, 16);
    rig_free (&rig);
}

/* Return the incarnation of the peer after it has heard, in both ways, that its name is known with a higher one. */
static uint64_t hear_of_former_self (struct rig *rig)
{
    pxi_peer_record records[] = {record_of (3), record_of (ME)};
    records[1].incarnation = 900;
    records[1].flags |= PXI_PEER_FORMER;
    hear_of (rig, PXI_GOSSIP, 3, records, 2, (pxi_address){0});
    cr_assert_null (sent (rig, PXI_REFUSED));
    pxi_message stale = from (3, PXI_GOSSIP);
    stale.to_incarnation = 900;
    hear (rig, stale);
    return sent (rig, PXI_WELCOME)->from_incarnation;
}

Test (core, a_peer_keeps_its_incarnation_while_it_shares_a_job)
{
    struct rig idle = joined_while_joining (), busy = joined_while_joining ();
    const pxi_attempt attempt = attempt_of (7, 1);
    hear (&busy, probe_from (2, 1, &attempt, 1));
    cr_assert_not_null (did (&busy, PXI_DO_RUN));
    cr_assert_eq (hear_of_former_self (&idle), 901);
    cr_assert_eq (hear_of_former_self (&busy), 5);
    pxi_core_free (&idle.core);
    rig_free (&busy);
}

Test (core, guests_that_have_left_hide_no_peer_from_the_next_one)
{
    struct rig rig = rig_new (1);
    advance (&rig, PXI_MS);
    meet (&rig, 11);
    for (uint64_t guest = 100; guest < 600; guest++) {
        pxi_peer_record record = record_of (guest);
        pxi_message hello = from (guest, PXI_HELLO);
        record.flags = PXI_PEER_GUEST;
        hello.gossip.records = &record;
        hello.gossip.n_records = 1;
        hear (&rig, hello);
        cr_assert_eq (sent (&rig, PXI_WELCOME)->gossip.n_records, 2);
        cr_assert_eq (sent (&rig, PXI_WELCOME)->gossip.records[1].id, 11);
        hear (&rig, from (guest, PXI_LEAVE));
    }
    rig_free (&rig);
}
