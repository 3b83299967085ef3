/* Roots that outlive their peer: what one peer does as the root's, and as an heir. */
#include "core/requests/name.h"
#include "core/state.h"
#include "core_rig.h"

enum { ROOT = 700 }; /* blob of its input */

static struct rig rig_inheriting (void)
{
    pxi_core_config config = pxi_core_config_default ();
    config.inherits = true;
    return rig_configured (config);
}

static const pxi_job_id job = {THEM, 3};

/* The peer runs the root of the job, and this peer is its only heir. */
static pxi_message inherit_from (uint64_t id, uint64_t number, const pxi_attempt *root)
{
    pxi_message message = from (id, PXI_INHERIT);
    message.inherit.job = job;
    message.inherit.run = number;
    message.inherit.n_heirs = 2;
    message.inherit.heirs[0] = id;
    message.inherit.heirs[1] = ME;
    message.inherit.root = root;
    return message;
}

static pxi_attempt root_of (uint64_t blob)
{
    return (pxi_attempt){
        .key = {1, 1}, .job = job, .module = MODULE, .size_bytes = 8, .blob = blob};
}

static uint32_t n_kept (const struct rig *rig)
{
    pxi_core_sizes sizes;
    pxi_core_sizes_read (rig->core, &sizes);
    return sizes.kept_roots;
}

static void become_heir (struct rig *rig, uint64_t of)
{
    const pxi_attempt root = root_of (ROOT);
    hear (rig, inherit_from (of, 1, &root));
    cr_assert_not_null (sent (rig, PXI_HEIR));
    cr_expect (sent (rig, PXI_HEIR)->heir.has_root);
    cr_expect_eq (n_kept (rig), 1);
}

/* Steps until the root runs here, or the time is over. */
static bool begins_within (struct rig *rig, uint64_t ns)
{
    uint64_t until_ns = rig->now_ns + ns;
    while (pxi_core_wake_ns (rig->core) <= until_ns) {
        rig->now_ns = pxi_core_wake_ns (rig->core);
        step (rig, (pxi_event){.kind = PXI_EV_TICK});
        if (did (rig, PXI_DO_RUN))
            return true;
    }
    rig->now_ns = until_ns;
    return false;
}

Test (heir, begins_when_the_root_s_peer_is_silent)
{
    struct rig rig = rig_inheriting ();
    become_heir (&rig, 12);
    for (uint32_t i = 0; i < 20; i++) {
        cr_assert_not (begins_within (&rig, 400 * PXI_MS), "its peer is heard");
        hear (&rig, inherit_from (12, 1, NULL));
    }
    cr_expect (begins_within (&rig, 10 * PXI_SECOND));
    cr_expect (did (&rig, PXI_DO_RUN)->root && did (&rig, PXI_DO_RUN)->repeats);
    cr_expect_eq (did (&rig, PXI_DO_RUN)->attempt.blob, ROOT);
    rig_free (&rig);
}

Test (heir, that_is_not_listed_forgets_the_root)
{
    struct rig rig = rig_inheriting ();
    become_heir (&rig, 12);
    pxi_message others = inherit_from (12, 1, NULL);
    others.inherit.heirs[1] = 13;
    hear (&rig, others);
    cr_expect_eq (n_kept (&rig), 0);
    cr_assert_not_null (did (&rig, PXI_DO_FORGET));
    cr_expect_eq (did (&rig, PXI_DO_FORGET)->blob, ROOT);
    rig_free (&rig);
}

Test (heir, tells_an_older_run_that_it_has_been_taken_over)
{
    struct rig rig = rig_inheriting ();
    become_heir (&rig, 12);
    hear (&rig, inherit_from (13, 2, NULL));
    hear (&rig, inherit_from (12, 1, NULL));
    const pxi_message *answer = sent (&rig, PXI_HEIR);
    cr_assert_not_null (answer);
    cr_expect_eq (answer->heir.word, PXI_HEIR_OUTRUN);
    cr_expect_eq (answer->heir.runner, 13);
    cr_expect_eq (answer->heir.run, 2);
    rig_free (&rig);
}

/* The input of such a root would never come, and a device has no roots. */
Test (heir, takes_of_a_root_only_what_roots_have)
{
    struct rig rig = rig_inheriting ();
    pxi_attempt root = root_of (ROOT);
    root.shared = (pxi_shared_name){{1, 2}, 3};
    root.device = 1;
    root.n_items = 5;
    root.job = (pxi_job_id){THEM, 4};
    hear (&rig, inherit_from (12, 1, &root));
    cr_assert (begins_within (&rig, 10 * PXI_SECOND));
    const pxi_attempt *run = &did (&rig, PXI_DO_RUN)->attempt;
    cr_expect (run->shared.size_bytes == 0 && run->device == 0 && run->n_items == 0);
    cr_expect (pxi_same_job (run->job, job));
    rig_free (&rig);
}

Test (heir, is_no_peer_that_runs_the_root_itself_or_does_not_inherit)
{
    struct rig rig = rig_inheriting ();
    const pxi_attempt root = root_of (ROOT);
    step (&rig, (pxi_event){.kind = PXI_EV_SUBMIT,
                            .attempt = {.job = job, .module = MODULE, .blob = 500}});
    cr_assert_not_null (did (&rig, PXI_DO_RUN));
    hear (&rig, inherit_from (12, 1, &root));
    cr_expect_eq (sent (&rig, PXI_HEIR)->heir.err, PX_ESTATE);
    cr_expect_eq (did (&rig, PXI_DO_FORGET)->blob, ROOT);
    rig_free (&rig);
    rig = rig_new (1);
    hear (&rig, inherit_from (12, 1, &root));
    cr_expect_eq (sent (&rig, PXI_HEIR)->heir.err, PX_ESTATE);
    cr_expect_eq (n_kept (&rig), 0);
    rig_free (&rig);
}

/* Steps for so long, and counts the roots that are sent to heirs. */
static uint32_t n_asked_within (struct rig *rig, uint64_t ns)
{
    uint32_t n = 0;
    for (uint64_t until_ns = rig->now_ns + ns; pxi_core_wake_ns (rig->core) <= until_ns;) {
        rig->now_ns = pxi_core_wake_ns (rig->core);
        step (rig, (pxi_event){.kind = PXI_EV_TICK});
        const pxi_message *inherit = sent (rig, PXI_INHERIT);
        if (!inherit)
            continue;
        n += inherit->inherit.root != NULL;
        pxi_message refusal = from (inherit->to, PXI_HEIR);
        refusal.heir.word = PXI_HEIR_REFUSES;
        refusal.heir.job = inherit->inherit.job;
        refusal.heir.err = PX_ESTATE;
        hear (rig, refusal);
    }
    return n;
}

Test (root, is_not_sent_again_at_once_if_a_peer_refuses_it)
{
    struct rig rig = rig_inheriting ();
    meet (&rig, 12);
    step (&rig, (pxi_event){.kind = PXI_EV_SUBMIT,
                            .copies = 1,
                            .attempt = {.job = {ME, 1}, .module = MODULE, .blob = 500}});
    uint32_t n = n_asked_within (&rig, 2 * PXI_SECOND);
    cr_expect_eq (n, 1, "%u roots sent", n);
    rig_free (&rig);
}

/* Nobody waits for the job here who could cancel it. */
Test (heir, gives_a_job_up_whose_need_no_host_fits)
{
    struct rig rig = rig_inheriting ();
    pxi_attempt root = root_of (ROOT);
    pxi_message inherit = inherit_from (12, 1, &root);
    uint32_t n_able;
    inherit.inherit.need = "gpu=a100";
    hear (&rig, inherit);
    cr_assert (begins_within (&rig, 10 * PXI_SECOND));
    cr_assert (did (&rig, PXI_DO_RUN)->elsewhere);
    active (&rig, job.origin, job.number, 1, 0, 1);
    step (&rig, (pxi_event){.kind = PXI_EV_SURPLUS, .job = job, .count = 1});
    cr_assert (pxi_core_has_wanted (rig.core, rig.now_ns + 20 * PXI_SECOND, job, &n_able));
    cr_assert_not (pxi_core_has_wanted (rig.core, rig.now_ns + 40 * PXI_SECOND, job, &n_able));
    rig_free (&rig);
}

/* Return whether the application hears that the job is lost, while the home says this word at each handshake. */
static bool is_lost_within (struct rig *rig, uint64_t ns, pxi_request_word word)
{
    const pxi_request_note note = {pxi_outcome_name (job), word, 0};
    pxi_message answer = from (12, PXI_ANSWER);
    answer.request.notes = &note;
    answer.request.n_notes = 1;
    hear (rig, answer);
    for (uint64_t until_ns = rig->now_ns + ns; rig->now_ns < until_ns;) {
        rig->now_ns = pxi_core_wake_ns (rig->core);
        step (rig, (pxi_event){.kind = PXI_EV_TICK});
        if (did (rig, PXI_DO_OUTCOME))
            return true;
    }
    return false;
}

/* An application has the default detection time, and its cluster may have a longer one. */
Test (outcome, of_an_unknown_job_is_lost_though_its_home_takes_long_to_say_so)
{
    struct rig rig = rig_inheriting ();
    bool is_lost = false;
    meet (&rig, 12);
    step (&rig, (pxi_event){.kind = PXI_EV_OUTCOME, .job = job});
    for (uint32_t i = 1; i < 80 && !is_lost; i++)
        is_lost =
            is_lost_within (&rig, 400 * PXI_MS, i % 11 ? PXI_REQUEST_WAIT : PXI_REQUEST_COMPUTE);
    cr_expect (is_lost);
    rig_free (&rig);
}

/* ---- how long outcomes are kept -------------------------------------------------------------- */

#define MIB (UINT32_C (1) << 20)

static struct rig rig_with_quota (uint64_t quota_bytes)
{
    pxi_core_config config = pxi_core_config_default ();
    config.spills_outcomes = true;
    config.outcomes_bytes_max = quota_bytes;
    return rig_configured (config);
}

/* Another peer sends the outcome of job `number`, which is also its blob. Return the job that is evicted; 0 = none. */
static uint64_t arrives (struct rig *rig, uint64_t number, uint32_t size_bytes)
{
    const pxi_request_note note = {pxi_outcome_name ((pxi_job_id){THEM, number}), PXI_REQUEST_KNOWN,
                                   0};
    pxi_message answer = from (12, PXI_ANSWER);
    answer.request.notes = &note;
    answer.request.n_notes = 1;
    answer.has_bytes = true;
    answer.blob = number;
    answer.request.result_bytes = size_bytes;
    hear (rig, answer);
    const pxi_action *forget = did (rig, PXI_DO_FORGET);
    cr_assert (!forget || forget->count == PXI_OUTCOME_EVICTED);
    return forget ? forget->blob : 0;
}

Test (outcome, is_never_evicted_for_a_larger_one)
{
    static const struct {
        uint32_t size_bytes, evicts;
    } jobs[] = {{100, 0},      {10 * MIB, 0}, {40 * MIB, 0},
                {40 * MIB, 0}, {50 * MIB, 0}, /* over the quota, until the next large one */
                {200, 0},      {60 * MIB, 5}, {5 * MIB, 7},
                {30 * MIB, 3}, /* the older of two equal ones */
                {15 * MIB, 0}, {MIB, 4}};
    struct rig rig = rig_with_quota (100 * MIB);
    for (uint32_t i = 0; i < sizeof jobs / sizeof *jobs; i++) {
        cr_expect_eq (arrives (&rig, i + 1, jobs[i].size_bytes), jobs[i].evicts, "job %u", i + 1);
        cr_expect_eq (did (&rig, PXI_DO_SPILL) != NULL, jobs[i].size_bytes >= MIB, "job %u", i + 1);
    }
    rig_free (&rig);
}

Test (outcome, counts_towards_the_limit_of_its_own_size_class)
{
    enum { N = PXI_OUTCOMES_MAX, LARGE = PXI_OUTCOME_SMALL_BYTES + 1 };
    struct rig rig = rig_with_quota (PXI_OUTCOMES_BYTES);
    for (uint32_t i = 1; i <= 2 * N; i++)
        cr_assert_eq (arrives (&rig, i, i <= N ? LARGE - 1 : LARGE), 0);
    cr_expect_eq (arrives (&rig, 2 * N + 1, 2 * LARGE), 0);
    cr_expect_eq (arrives (&rig, 2 * N + 2, 3 * LARGE), 2 * N + 1);
    cr_expect_eq (arrives (&rig, 2 * N + 3, 1), 1);
    rig_free (&rig);
}

Test (outcome, that_no_disk_takes_is_bounded_in_memory_and_all_expire)
{
    struct rig rig = rig_with_quota (PXI_OUTCOMES_BYTES);
    arrives (&rig, 1, 60 * MIB);
    for (uint32_t i = 2; i <= 3; i++) {
        arrives (&rig, i, (42 - i) * MIB);
        step (&rig, (pxi_event){.kind = PXI_EV_UNSPILLED, .blob = i});
    }
    cr_assert_not_null (did (&rig, PXI_DO_FORGET));
    cr_expect_eq (did (&rig, PXI_DO_FORGET)->blob, 2);
    rig.now_ns += PXI_OUTCOME_NS;
    step (&rig, (pxi_event){.kind = PXI_EV_TICK});
    cr_assert_not_null (did (&rig, PXI_DO_FORGET));
    cr_expect_eq (did (&rig, PXI_DO_FORGET)->count, PXI_OUTCOME_EXPIRED);
    cr_expect (!pxi_core_outcome (rig.core, (pxi_job_id){THEM, 1}) &&
               !pxi_core_outcome (rig.core, (pxi_job_id){THEM, 3}));
    rig_free (&rig);
}
