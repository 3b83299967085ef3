/* Steps, which are pinned to one device, at the core of their task. */
#include "core_rig.h"

enum { DEVICE = 2 };

static void hand_step (struct rig *rig, uint64_t peer)
{
    const px_data anchor = {.mark = PXI_DATA_MARK, .holder = peer, .spare = DEVICE};
    const pxi_taken taken = {
        .subtask = 1,
        .branch = 900,
        .number = 1,
        .attempt = {
            .key = {1, 0}, .job = {ME, 1}, .module = MODULE, .blob = 1, .once = true, .n_data = 1}};
    step (
        rig,
        (pxi_event){
            .kind = PXI_EV_HANDED, .job = {ME, 1}, .taken = &taken, .n_taken = 1, .data = &anchor});
}

static struct rig rig_beside (void)
{
    struct rig rig = rig_new (1);
    pxi_peer_record record = record_of (THEM);
    pxi_message hello = from (THEM, PXI_HELLO);
    record.flags |= PXI_PEER_DEVICES;
    hello.gossip.records = &record;
    hello.gossip.n_records = 1;
    hear (&rig, hello);
    submit_with_surplus (&rig, 0);
    return rig;
}

Test (steps, run_on_their_device_although_all_slots_are_busy)
{
    const pxi_device_look gpu = {.usable = true, .slots = 3}, devices[] = {gpu, gpu};
    struct rig rig = rig_beside ();
    step (&rig, (pxi_event){.kind = PXI_EV_DEVICES, .devices = devices, .n_devices = 2});
    active (&rig, ME, 1, 1, 0, 1);
    hand_step (&rig, ME);
    cr_assert_not_null (did (&rig, PXI_DO_RUN));
    cr_expect_eq (did (&rig, PXI_DO_RUN)->attempt.device, DEVICE);
    rig_free (&rig);
}

Test (steps, need_no_probe_and_are_lost_with_a_silent_peer)
{
    struct rig rig = rig_beside ();
    const uint64_t until_ns = rig.now_ns + 2 * pxi_core_config_default ().detect_ns;
    hand_step (&rig, THEM);
    cr_assert_not_null (sent (&rig, PXI_DISPATCH));
    cr_expect_eq (sent (&rig, PXI_DISPATCH)->dispatch.attempts[0].device, DEVICE);
    while (!did (&rig, PXI_DO_COMPLETE)) {
        cr_assert (rig.now_ns < until_ns && !did (&rig, PXI_DO_RUN));
        rig.now_ns = pxi_core_wake_ns (rig.core);
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
    }
    cr_expect_eq (did (&rig, PXI_DO_COMPLETE)->result, PXI_RESULT_LOST);
    rig_free (&rig);
}
