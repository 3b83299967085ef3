/* The core gives back all that it holds, however a subtask ends: payloads, shared inputs that it keeps, slots. */
#include "core_rig.h"

/* ---- payloads ----------------------------------------------------------------------------------
 *
 * A handle is the core's from the event that brings it until one action names it: FORGET, COMPLETE or GIVE_BACK. */

enum { HANDLES_MAX = 64, ROOT_INPUT = 500, INPUT = 70, REPORT = 80, RESULT = 90, ROOT_RESULT = 95 };

typedef struct ledger {
    uint64_t handles[HANDLES_MAX];
    uint32_t n;
} ledger;

static void owes (ledger *held, uint64_t handle)
{
    cr_assert_lt (held->n, HANDLES_MAX);
    held->handles[held->n++] = handle;
}

static void gives_up (ledger *held, uint64_t handle)
{
    uint32_t at = 0;
    while (at < held->n && held->handles[at] != handle)
        at++;
    cr_assert_lt (at, held->n, "payload %llu is given up twice", (unsigned long long)handle);
    held->handles[at] = held->handles[--held->n];
}

/* After each step. */
static void settle (ledger *held, const struct rig *rig)
{
    for (uint32_t i = 0; i < rig->last.n; i++) {
        const pxi_action *action = &rig->last.items[i];
        bool gives = action->kind == PXI_DO_FORGET || action->kind == PXI_DO_COMPLETE ||
                     action->kind == PXI_DO_GIVE_BACK;
        if (gives && action->blob)
            gives_up (held, action->blob);
    }
}

/* How the story of a subtask ends that has crashed at some peers. */
typedef enum story_end {
    ENDS_WELL,    /* the next peer does it */
    ENDS_LATE,    /* nobody else tries it in time: the crash is its outcome */
    ENDS_CLOSED,  /* nobody wants it any more */
    ENDS_DROPPED, /* the same, while its branch goes on */
    ENDS_LOST,    /* the peer that tries it next falls silent */
    ENDS_STOPPED, /* its job is cancelled */
    N_ENDS
} story_end;

/* The attempt that the last step sent. Return whether there is one. */
static bool attempt_sent (const struct rig *rig, pxi_message *probe, pxi_key *key)
{
    const pxi_message *asked = sent (rig, PXI_PROBE);
    if (!asked || !asked->probe.n_attempts)
        return false;
    *probe = *asked;
    *key = asked->probe.attempts[0].key;
    return true;
}

static void accept_probe (struct rig *rig, ledger *held, const pxi_message *probe)
{
    pxi_message offer = from (probe->to, PXI_OFFER);
    offer.offer.probe = probe->probe.id;
    offer.offer.has_started = true;
    hear (rig, offer);
    settle (held, rig);
}

static void returns (struct rig *rig, ledger *held, uint64_t peer, const pxi_returned *returned)
{
    owes (held, returned->blob);
    hear (rig, result_from (peer, returned));
    settle (held, rig);
}

static void let_time_pass (struct rig *rig, ledger *held, uint64_t duration_ns)
{
    uint64_t until_ns = rig->now_ns + duration_ns;
    while (pxi_core_wake_ns (rig->core) <= until_ns) {
        rig->now_ns = pxi_core_wake_ns (rig->core);
        step (rig, (pxi_event){.kind = PXI_EV_TICK});
        settle (held, rig);
    }
    rig->now_ns = until_ns;
}

static void end_story (struct rig *rig, ledger *held, story_end end, const pxi_message *probe,
                       pxi_key key)
{
    if (end == ENDS_WELL) {
        accept_probe (rig, held, probe);
        returns (rig, held, probe->to, &(pxi_returned){.key = key, .blob = RESULT});
        cr_assert_eq (did (rig, PXI_DO_COMPLETE)->blob, RESULT);
    } else if (end == ENDS_LATE) {
        let_time_pass (rig, held, 20 * PXI_SECOND);
    } else if (end == ENDS_CLOSED) {
        step (rig, (pxi_event){.kind = PXI_EV_BRANCH_CLOSED, .branch = 900});
        settle (held, rig);
    } else if (end == ENDS_DROPPED) {
        step (rig, (pxi_event){.kind = PXI_EV_BRANCH_CLOSED, .subtask = key.subtask});
        cr_assert_eq (sent (rig, PXI_CANCEL)->to, probe->to);
        settle (held, rig);
    } else if (end == ENDS_LOST) {
        accept_probe (rig, held, probe);
        let_time_pass (rig, held, 20 * PXI_SECOND);
    } else {
        step (rig, (pxi_event){.kind = PXI_EV_JOB_CANCEL, .job = {ME, 1}});
        settle (held, rig);
    }
}

static void tell_story (uint32_t n_crashes, story_end end)
{
    struct rig rig = rig_new (1);
    ledger held = {.n = 0};
    pxi_message probe;
    pxi_key key;
    for (uint64_t id = 11; id <= 16; id++)
        meet (&rig, id);
    submit_with_surplus (&rig, 1);
    uint64_t root = 0, token = rig.token;
    pxi_run_look look;
    cr_assert_eq (pxi_core_runs (rig.core, &look, 1), 1);
    root = look.run;
    owes (&held, ROOT_INPUT);
    owes (&held, INPUT);
    hand_over (&rig, token, INPUT, 4, 100);
    settle (&held, &rig);
    cr_assert (attempt_sent (&rig, &probe, &key));
    nothing_left (&rig);
    for (uint32_t crash = 0; crash < n_crashes; crash++) {
        accept_probe (&rig, &held, &probe);
        returns (&rig, &held, probe.to,
                 &(pxi_returned){.key = key, .result = PXI_RESULT_CRASHED, .blob = REPORT + crash});
        cr_assert (attempt_sent (&rig, &probe, &key), "another peer is tried");
    }
    end_story (&rig, &held, end, &probe, key);
    owes (&held, ROOT_RESULT);
    finish (&rig, root, ROOT_RESULT);
    settle (&held, &rig);
    cr_assert_eq (held.n, 0, "%u crashes, end %d: payload %llu is kept", n_crashes, end,
                  (unsigned long long)held.handles[0]);
    rig_free (&rig);
}

Test (core_held, payloads_are_given_up_once_however_a_subtask_that_crashed_ends)
{
    for (uint32_t n_crashes = 0; n_crashes < PXI_CRASHES_MAX; n_crashes++) {
        for (story_end end = ENDS_WELL; end < N_ENDS; end++)
            tell_story (n_crashes, end);
    }
}

/* An executor that isolates its tasks has a subtask back after a crash where no other peer can try it. */
static struct rig rig_isolated (void)
{
    pxi_core_config config = pxi_core_config_default ();
    config.self = record_of (ME);
    config.self.incarnation = 5;
    config.isolated = true;
    struct rig rig = {.core = pxi_core_new (&config)};
    meet (&rig, 11);
    submit_with_surplus (&rig, 1);
    return rig;
}

/* The subtask goes to peer 11, and crashes there. */
static void crash_once (struct rig *rig, uint32_t attempts, uint32_t crashes)
{
    pxi_message probe;
    pxi_key key;
    ledger held = {.n = 0};
    const pxi_taken taken = {
        .subtask = 70,
        .branch = 900,
        .number = 4,
        .attempts = attempts,
        .crashes = crashes,
        .attempt = {.key = {70, 0}, .job = {ME, 1}, .module = MODULE, .size_bytes = 8}};
    step (rig, (pxi_event){.kind = PXI_EV_TAKEN,
                           .job = {ME, 1},
                           .token = rig->token,
                           .taken = &taken,
                           .n_taken = 1});
    cr_assert (attempt_sent (rig, &probe, &key));
    cr_assert_eq (key.attempt, attempts + 1);
    accept_probe (rig, &held, &probe);
    const pxi_returned crashed = {.key = key, .result = PXI_RESULT_CRASHED};
    hear (rig, result_from (probe.to, &crashed));
}

Test (core_held, crashes_of_a_subtask_are_counted_over_all_its_ways)
{
    for (uint32_t before = 0; before < PXI_CRASHES_MAX; before++) {
        struct rig rig = rig_isolated ();
        crash_once (&rig, 2 * before, before);
        const pxi_action *back = did (&rig, PXI_DO_GIVE_BACK);
        const pxi_action *complete = did (&rig, PXI_DO_COMPLETE);
        bool is_last = before + 1 == PXI_CRASHES_MAX;
        cr_assert_eq (complete != NULL, is_last, "%u crashes before", before);
        cr_assert_eq (back != NULL, !is_last, "%u crashes before", before);
        cr_assert_eq (back ? back->crashes : before + 1, before + 1);
        cr_assert_eq (back ? back->attempts : complete->attempts, 2 * before + 1);
        rig_free (&rig);
    }
}

/* ---- shared inputs -------------------------------------------------------------------------- */

static pxi_shared_name shared_of (uint64_t number, uint32_t size_bytes)
{
    return (pxi_shared_name){{number, number}, size_bytes};
}

/* A subtask that needs it comes, runs and ends. Return whether the input had to be asked for. */
static bool use_shared (struct rig *rig, pxi_shared_name name)
{
    static uint64_t subtask = 1000;
    pxi_attempt attempt = attempt_of (++subtask, 1);
    attempt.shared = name;
    hear (rig, probe_from (11, subtask, &attempt, 1));
    bool asked = sent (rig, PXI_FETCH) != NULL;
    if (asked) {
        pxi_message shared = from (11, PXI_SHARED);
        shared.shared.name = name;
        shared.has_bytes = true;
        shared.blob = 100000 + name.digest[0];
        hear (rig, shared);
    }
    cr_assert_eq (did (rig, PXI_DO_RUN)->attempt.shared_blob, 100000 + name.digest[0]);
    finish (rig, did (rig, PXI_DO_RUN)->run, 60);
    active (rig, THEM, 1, 0, 0, 1);
    step (rig, (pxi_event){.kind = PXI_EV_FLUSH});
    return asked;
}

/* As many as may be kept, by number or by size, stay here however often they are used. */
static void expect_kept (uint64_t n, uint32_t size_bytes)
{
    struct rig rig = rig_new (1);
    meet (&rig, 11);
    for (int turn = 0; turn < 4; turn++) {
        for (uint64_t i = 1; i <= n; i++)
            cr_assert_eq (use_shared (&rig, shared_of (i, size_bytes)), turn == 0,
                          "%llu of %u bytes, in turn %d", (unsigned long long)i, size_bytes, turn);
    }
    /* One more than there is room for: it takes the place of the one that was unused for longest. */
    cr_assert (use_shared (&rig, shared_of (n + 1, size_bytes)));
    cr_assert_not (use_shared (&rig, shared_of (2, size_bytes)));
    cr_assert (use_shared (&rig, shared_of (1, size_bytes)));
    rig_free (&rig);
}

Test (core_held, shared_inputs_are_kept_up_to_their_limits_however_often_they_are_used)
{
    expect_kept (PXI_SHARED_KEPT_MAX, 1000);
    expect_kept (4, PXI_SHARED_KEPT_BYTES / 4);
}

/* ---- slots ---------------------------------------------------------------------------------- */

static const pxi_device_look gpu = {
    .usable = true, .slots = 3, .processor = 1, .class = 1, .memory_bytes = 1 << 30};

/* A chunk for device 1 that waits for the shared input of its branch. */
static void send_chunk_that_waits (struct rig *rig, uint64_t subtask)
{
    pxi_message probe = probe_from (11, subtask, NULL, 1);
    probe.probe.reserve = false;
    probe.probe.for_device = true;
    probe.probe.n_items = 1000;
    hear (rig, probe);
    pxi_attempt attempt = attempt_of (subtask, 1);
    attempt.device = 1;
    attempt.n_items = 50;
    attempt.shared = shared_of (5, 1000);
    pxi_message dispatch = from (11, PXI_DISPATCH);
    dispatch.dispatch.lease = sent (rig, PXI_OFFER)->offer.lease;
    dispatch.dispatch.attempts = &attempt;
    dispatch.dispatch.n_attempts = 1;
    hear (rig, dispatch);
    cr_assert_null (did (rig, PXI_DO_RUN), "it waits");
}

static void cancel (struct rig *rig, uint64_t subtask)
{
    const pxi_key key = {subtask, 1};
    pxi_message message = from (11, PXI_CANCEL);
    message.cancel.keys = &key;
    message.cancel.n_keys = 1;
    hear (rig, message);
}

/* No thread takes up what is for a device, so its end frees no slot either. */
Test (core_held, slots_are_counted_without_the_chunks_of_devices)
{
    struct rig rig = rig_new (2);
    meet (&rig, 11);
    meet (&rig, 12);
    step (&rig, (pxi_event){.kind = PXI_EV_DEVICES, .devices = &gpu, .n_devices = 1});
    pxi_attempt attempt = attempt_of (3, 1);
    hear (&rig, probe_from (11, 7, &attempt, 1));
    uint64_t run = did (&rig, PXI_DO_RUN)->run;
    active (&rig, THEM, 1, 1, 0, 1);
    for (uint64_t subtask = 30; subtask < 33; subtask++) {
        send_chunk_that_waits (&rig, subtask);
        cancel (&rig, subtask);
        pxi_core_sizes sizes;
        pxi_core_sizes_read (rig.core, &sizes);
        cr_assert_eq (sizes.device_slots_held, 0);
        cr_assert_eq (sizes.slots_used, 1);
    }
    hear (&rig, probe_from (12, 8, NULL, 2));
    cr_assert_not_null (sent (&rig, PXI_OFFER), "one slot is free");
    cr_assert_eq (sent (&rig, PXI_OFFER)->offer.n_slots, 1);
    finish (&rig, run, 60);
    rig_free (&rig);
}
