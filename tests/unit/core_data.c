/* Resident results at their owner, up to the limit. */
#include "core_rig.h"

enum { MAKES = 900, READS = 901 }; /* branches */

static void hand (struct rig *rig, uint64_t subtask, uint64_t branch, const px_data *named)
{
    const pxi_taken taken = {.subtask = subtask,
                             .branch = branch,
                             .attempt = {.key = {subtask, 0},
                                         .job = {ME, 1},
                                         .module = MODULE,
                                         .blob = subtask,
                                         .stays = named ? PXI_STAYS_NOT : PXI_STAYS_THERE,
                                         .n_data = named != NULL}};
    step (rig,
          (pxi_event){
              .kind = PXI_EV_HANDED, .job = {ME, 1}, .taken = &taken, .n_taken = 1, .data = named});
}

/* End a run with a result that stays. */
static void make (struct rig *rig, uint64_t run, uint64_t run_ns)
{
    step (rig, (pxi_event){.kind = PXI_EV_FINISHED,
                           .run = run,
                           .result = PXI_RESULT_OK,
                           .run_ns = run_ns,
                           .stayed = {.size_bytes = 8192,
                                      .sum = 1,
                                      .blob = UINT64_C (1) << 32 | run,
                                      .fits_disk = true}});
}

/* A root with one slot waits for its subtasks. */
static struct rig rig_waiting (void)
{
    pxi_core_config config = pxi_core_config_default ();
    config.data_bytes_max = 1;
    struct rig rig = rig_configured (config);
    submit_with_surplus (&rig, 0);
    active (&rig, ME, 1, 0, 0, 1);
    return rig;
}

static uint32_t count (const struct rig *rig, pxi_action_kind kind)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < rig->last.n; i++)
        n += rig->last.items[i].kind == kind;
    return n;
}

Test (data, up_to_the_limit_goes_to_disk_and_can_be_read_and_one_more_is_refused)
{
    struct rig rig = rig_waiting ();
    uint32_t n_spilled = 0;
    for (uint64_t i = 1; i <= PXI_DATA_MAX; i++) {
        hand (&rig, i, MAKES, NULL);
        if (!did (&rig, PXI_DO_RUN))
            cr_assert_fail ("subtask %u does not run", (unsigned)i);
        uint64_t run = did (&rig, PXI_DO_RUN)->run;
        active (&rig, ME, 1, 0, 0, i + 1);
        make (&rig, run, 0);
        n_spilled += count (&rig, PXI_DO_SPILL);
    }
    cr_expect_eq (n_spilled, PXI_DATA_MAX);
    const px_data last = did (&rig, PXI_DO_COMPLETE)->data;

    hand (&rig, PXI_DATA_MAX + 1, MAKES, NULL);
    cr_assert_not_null (did (&rig, PXI_DO_COMPLETE));
    cr_expect_eq (did (&rig, PXI_DO_COMPLETE)->err, PX_EFULL);
    hand (&rig, PXI_DATA_MAX + 2, READS, &last);
    cr_expect_not_null (did (&rig, PXI_DO_RUN));

    /* Each result has an input and its bytes, which are freed a few at a time. */
    step (&rig, (pxi_event){.kind = PXI_EV_BRANCH_CLOSED, .job = {ME, 1}, .branch = MAKES});
    uint32_t n_forgotten = count (&rig, PXI_DO_FORGET);
    cr_expect_lt (rig.last.n, PXI_DATA_MAX / 8);
    while (pxi_core_wake_ns (rig.core) <= rig.now_ns) {
        step (&rig, (pxi_event){.kind = PXI_EV_TICK});
        n_forgotten += count (&rig, PXI_DO_FORGET);
    }
    cr_expect_eq (n_forgotten, 2 * PXI_DATA_MAX);
    rig_free (&rig);
}

Test (data, of_a_short_subtask_is_followed_by_the_next_one_before_its_slot_is_free)
{
    struct rig rig = rig_waiting ();
    hand (&rig, 1, MAKES, NULL);
    uint64_t run = did (&rig, PXI_DO_RUN)->run;
    active (&rig, ME, 1, 1, 0, 2);
    for (uint64_t i = 2; i <= 4; i++)
        hand (&rig, i, MAKES, NULL);
    make (&rig, run, PXI_EARLY_NS / 2);
    cr_assert_eq (count (&rig, PXI_DO_RUN), 1);
    run = did (&rig, PXI_DO_RUN)->run;
    active (&rig, ME, 1, 1, 0, 3);
    make (&rig, run, 2 * PXI_EARLY_NS);
    cr_expect_eq (count (&rig, PXI_DO_RUN), 0);
    rig_free (&rig);
}

/* ---- copies ----------------------------------------------------------------------------------- */

/* Let a task read another peer's data. Return true if that peer was asked for it. */
static bool is_fetched (struct rig *rig, uint64_t run, const px_data *data, bool is_stored)
{
    step (rig, (pxi_event){.kind = PXI_EV_READ,
                           .job = {ME, 1},
                           .run = run,
                           .token = 1,
                           .data = data,
                           .is_stored = is_stored});
    const pxi_message *question = sent (rig, PXI_DATA);
    if (question) {
        pxi_message part = from (data->holder, PXI_DATA);
        part.data.word = PXI_DATA_PART;
        part.data.read = question->data.read;
        part.data.ref = *data;
        part.blob = 100;
        hear (rig, part);
    }
    cr_assert_not_null (did (rig, PXI_DO_READ));
    return question != NULL;
}

Test (data, that_a_task_writes_to_a_file_leaves_no_copy)
{
    enum { HOLDER = 7 };
    const px_data data = {
        .size = 9, .result_size = 9, .mark = PXI_DATA_MARK, .id = 11, .sum = 5, .holder = HOLDER};
    const pxi_attempt root = {.key = {0, 1}, .job = {ME, 1}, .module = MODULE, .blob = 500};
    struct rig rig = rig_configured (pxi_core_config_default ());
    meet (&rig, HOLDER);
    step (&rig, (pxi_event){.kind = PXI_EV_SUBMIT, .attempt = root});
    const uint64_t run = did (&rig, PXI_DO_RUN)->run;
    cr_expect (is_fetched (&rig, run, &data, true));
    cr_expect (is_fetched (&rig, run, &data, false));
    cr_expect_not (is_fetched (&rig, run, &data, true));
    rig_free (&rig);
}

/* ---- published files -------------------------------------------------------------------------- */

static void publish (struct rig *rig, uint64_t publisher, const px_data *data, uint64_t blob)
{
    step (rig, (pxi_event){.kind = PXI_EV_PUBLISH, .token = publisher, .data = data, .blob = blob});
}

/* Return the blob with which the core answers another peer's read; 0 = it has none. */
static uint64_t read_from (struct rig *rig, uint64_t reader, const px_data *data)
{
    pxi_message question = from (reader, PXI_DATA);
    question.data.word = PXI_DATA_READ;
    question.data.read = 1;
    question.data.ref = *data;
    hear (rig, question);
    cr_assert_not_null (sent (rig, PXI_DATA));
    return sent (rig, PXI_DATA)->blob;
}

Test (data, that_is_published_is_served_until_its_publisher_withdraws_it_or_ends)
{
    enum { READER = 7, OWN = 3, OTHER = 4 };
    struct rig rig = rig_configured (pxi_core_config_default ());
    px_data files[3];
    meet (&rig, READER);
    for (uint64_t i = 0; i < 3; i++) {
        files[i] = (px_data){
            .size = 9, .result_size = 9, .mark = PXI_DATA_MARK, .id = 2 + 2 * i, .sum = 5};
        cr_assert (pxi_core_may_publish (rig.core, &files[i]));
        publish (&rig, i < 2 ? OWN : OTHER, &files[i], 100 + i);
    }
    cr_expect_not (pxi_core_may_publish (rig.core, &files[0]));
    cr_expect_not (pxi_core_may_publish (rig.core, &(px_data){.id = 11})); /* the id of a result */
    publish (&rig, OTHER, &files[0], 0);
    cr_expect_eq (read_from (&rig, READER, &files[0]), 100);
    publish (&rig, OWN, &files[0], 0);
    cr_expect_eq (count (&rig, PXI_DO_FORGET), 1);
    cr_expect_eq (read_from (&rig, READER, &files[0]), 0);
    publish (&rig, OWN, NULL, 0);
    cr_expect_eq (read_from (&rig, READER, &files[1]), 0);
    cr_expect_eq (read_from (&rig, READER, &files[2]), 102);
    rig_free (&rig);
}
