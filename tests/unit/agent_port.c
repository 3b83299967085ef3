/* The agent between core and executors: what stands in a field on one side has to stand in it on the other. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "agent/alarm.h"
#include "agent/apply.h"
#include "agent/blob.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/process/executors.h"
#include "agent/process/pipe.h"
#include "agent/process/process.h"
#include "agent/process/processes.h"
#include "agent/progress.h"
#include "agent/root.h"
#include "agent/state.h"
#include "agent_rig.h"
#include "base/clock.h"
#include "emulated.h"
#include "wire/batch.h"
#include "wire/codec.h"

/* ---- subtasks handed over -------------------------------------------------------------------- */

/* Says that it hands over one subtask, with an input of so many bytes and a shared one. */
static void hand_over (uint64_t token, pxi_taken taken, size_t shared_size)
{
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN, .taken = {.token = token, .n = 1}};
    notice.taken.items = malloc (sizeof taken);
    notice.taken.inputs = malloc (sizeof *notice.taken.inputs);
    notice.taken.shared = malloc (sizeof *notice.taken.shared);
    notice.taken.items[0] = taken;
    notice.taken.items[0].attempt.shared.size_bytes = (uint32_t)shared_size;
    notice.taken.inputs[0] = bytes_of (8);
    notice.taken.shared[0] = shared_size ? bytes_of (shared_size) : NULL;
    says (notice);
}

static void take (uint64_t token)
{
    does ((pxi_action){.kind = PXI_DO_TAKE, .job = theirs, .token = token, .count = 1});
    cr_assert_eq (given (PXI_CMD_TAKE)->take.token, token);
}

Test (agent_port, what_a_subtask_has_behind_it_passes_both_ways)
{
    rig_open (false);
    uint64_t input = begin (1, 0, false);
    take (5);
    pxi_taken taken = {.subtask = id_here (1), .branch = id_here (2), .attempts = 4, .crashes = 2};
    taken.attempt.device = 3; /* not the executor's to say */
    hand_over (5, taken, 0);
    const heard *event = hears (PXI_EV_TAKEN);
    cr_assert_eq (event->event.n_taken, 1);
    cr_assert_eq (event->taken[0].attempts, 4);
    cr_assert_eq (event->taken[0].crashes, 2);
    cr_assert_eq (event->taken[0].attempt.device, 0);
    cr_assert_eq (event->taken[0].attempt.size_bytes, 8);
    cr_assert_eq (event->taken[0].attempt.module, rig.module->key);
    forget (event->taken[0].attempt.blob);

    does ((pxi_action){.kind = PXI_DO_GIVE_BACK,
                       .job = theirs,
                       .subtask = taken.subtask,
                       .attempts = 5,
                       .crashes = 3});
    cr_assert_eq (given (PXI_CMD_GIVE_BACK)->give_back.subtask, taken.subtask);
    cr_assert_eq (given (PXI_CMD_GIVE_BACK)->give_back.attempts, 5);
    cr_assert_eq (given (PXI_CMD_GIVE_BACK)->give_back.crashes, 3);

    take (6);
    taken.attempts = 5;
    taken.crashes = 1;
    taken.attempt.task = 99; /* there is none: the executor keeps the subtask */
    hand_over (6, taken, 0);
    cr_assert_eq (hears (PXI_EV_TAKEN)->event.n_taken, 0);
    cr_assert_eq (given (PXI_CMD_GIVE_BACK)->give_back.attempts, 5);
    cr_assert_eq (given (PXI_CMD_GIVE_BACK)->give_back.crashes, 1);
    forget (input);
    rig_close ();
}

Test (agent_port, a_branch_is_closed_once_and_only_if_something_of_it_was_handed_over)
{
    rig_open (false);
    uint64_t input = begin (1, 0, false);
    says (PXI_NOTICE (BRANCH_CLOSED, branch_closed, id_here (2)));
    const pxi_event unknown = hears (PXI_EV_BRANCH_CLOSED)->event; /* it may be a subtask */
    cr_assert (unknown.branch == 0 && unknown.subtask == id_here (2));
    take (5);
    hand_over (5, (pxi_taken){.subtask = id_here (1), .branch = id_here (2)}, 0);
    forget (hears (PXI_EV_TAKEN)->taken[0].attempt.blob);
    says (PXI_NOTICE (BRANCH_CLOSED, branch_closed, id_here (2)));
    cr_assert_eq (hears (PXI_EV_BRANCH_CLOSED)->event.branch, id_here (2));
    says (PXI_NOTICE (BRANCH_CLOSED, branch_closed, id_here (2)));
    cr_assert_eq (hears (PXI_EV_BRANCH_CLOSED)->event.branch, 0);
    forget (input);
    rig_close ();
}

/* Say that the executor hands over `n` subtasks, of branches 2 and 3 in turn, each with a shared input. */
static void hand_over_many (uint64_t token, uint32_t first, uint32_t n)
{
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN, .taken = {.token = token, .n = n, .n_waiting = 7}};
    notice.taken.items = calloc (n + 1, sizeof *notice.taken.items);
    notice.taken.inputs = calloc (n + 1, sizeof *notice.taken.inputs);
    notice.taken.shared = calloc (n + 1, sizeof *notice.taken.shared);
    for (uint32_t i = 0; i < n; i++) {
        notice.taken.items[i] =
            (pxi_taken){.subtask = id_here (first + i), .branch = id_here (2 + i % 2)};
        notice.taken.items[i].attempt.blob = i;
        notice.taken.items[i].attempt.shared.size_bytes = 4;
        notice.taken.inputs[i] = bytes_of (8);
        notice.taken.shared[i] = i < 2 ? bytes_of (4) : NULL;
    }
    says (notice);
}

/* A probe has more subtasks than a frame of the pipe. The core hears of them at once, or of as many as there are. */
Test (agent_port, a_process_hands_over_in_parts_what_one_frame_cannot_hold)
{
    static const struct {
        uint32_t last; /* subtasks in the second part */
        bool ends;     /* a branch ends before it */
        uint32_t n;    /* that the core hears of */
    } rows[] = {{32, false, 64}, {5, false, 37}, {0, false, 32}, {32, true, 48}};
    rig_open (false);
    uint64_t input = begin (1, 0, false);
    pxi_agent_executor *executor =
        pxi_map_pointer (&rig.agent->executors, rig.agent->last_executor);
    pxi_agent_process process = {0};
    for (uint64_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        executor->process = &process;
        rig.n_heard = 0;
        does ((pxi_action){
            .kind = PXI_DO_TAKE, .job = theirs, .token = 5 + i, .count = PXI_CARRIED_MAX});
        cr_assert_eq (given (PXI_CMD_TAKE)->take.count, PXI_PIPE_TAKEN_MAX);
        hand_over_many (5 + i, 10, PXI_PIPE_TAKEN_MAX);
        cr_assert_null (hears (PXI_EV_TAKEN), "the rest is awaited");
        cr_assert_eq (given (PXI_CMD_TAKE)->take.count, PXI_CARRIED_MAX - PXI_PIPE_TAKEN_MAX);
        if (rows[i].ends)
            says (PXI_NOTICE (BRANCH_CLOSED, branch_closed, id_here (3)));
        hand_over_many (5 + i, 50, rows[i].last);
        executor->process = NULL;
        const heard *event = hears (PXI_EV_TAKEN);
        cr_assert_eq (event->event.n_taken, rows[i].n, "row %d: %u", (int)i, event->event.n_taken);
        cr_assert_eq (event->event.count, 7);
        cr_assert_eq (event->taken[0].subtask, id_here (10));
        rig_forget_all ();
    }
    does ((pxi_action){.kind = PXI_DO_TAKE, .job = theirs, .token = 20, .count = PXI_CARRIED_MAX});
    cr_assert_eq (given (PXI_CMD_TAKE)->take.count, PXI_CARRIED_MAX, "no pipe is between");
    executor->process = &process;
    does ((pxi_action){.kind = PXI_DO_TAKE, .job = theirs, .token = 21, .count = PXI_CARRIED_MAX});
    hand_over_many (21, 10, PXI_PIPE_TAKEN_MAX); /* and the process dies: see rig_close () */
    executor->process = NULL;
    forget (input);
    rig_close ();
}

/* ---- limits ---------------------------------------------------------------------------------- */

static void receive (const pxi_message *message, pxi_bytes *first, pxi_bytes *second)
{
    pxi_message copy = *message;
    copy.from = THEM;
    copy.from_incarnation = 1;
    copy.to = ME;
    copy.to_incarnation = INCARNATION;
    pxi_bytes *frames[3] = {pxi_codec_encode (&copy), first, second};
    pxi_mail_received (rig.agent, LINK, frames, second ? 3 : 2);
}

typedef enum carried { AN_INPUT, A_RESULT, A_SHARED_INPUT } carried;

/* Whether the core hears of a message with a payload of this size. */
static bool is_let_in (carried what, uint32_t size)
{
    const pxi_attempt attempt = {.key = {1, 1}, .job = theirs, .size_bytes = size};
    const pxi_returned returned = {.key = {1, 1}, .size_bytes = size};
    pxi_message message = {.kind = PXI_DISPATCH,
                           .dispatch = {.lease = 1, .attempts = &attempt, .n_attempts = 1}};
    pxi_bytes *payload = bytes_of (size);
    rig.n_heard = 0;
    if (what == AN_INPUT) {
        receive (&message, pxi_bytes_acquire (rig.spec), payload);
    } else if (what == A_RESULT) {
        message =
            (pxi_message){.kind = PXI_RESULT, .result = {.results = &returned, .n_results = 1}};
        receive (&message, payload, pxi_bytes_new (0));
    } else {
        message = (pxi_message){.kind = PXI_SHARED, .has_bytes = true};
        message.shared.name = pxi_blob_shared_name (payload);
        receive (&message, payload, NULL);
    }
    const heard *event = hears (PXI_EV_MESSAGE);
    uint64_t blob = !event             ? 0
                    : what == AN_INPUT ? event->attempt.blob
                    : what == A_RESULT ? event->returned.blob
                                       : event->event.blob;
    cr_assert_eq (event != NULL, blob != 0);
    forget (blob);
    return event != NULL;
}

/* A payload that one peer accepts from its programs must be accepted by the next peer, too. */
Test (agent_port, the_largest_payload_that_is_allowed_comes_through)
{
    rig_open (false);
    for (carried what = AN_INPUT; what <= A_SHARED_INPUT; what++) {
        uint32_t limit = what == A_RESULT ? RESULT_LIMIT : LIMIT;
        for (uint32_t size = limit - 1; size <= limit + 1; size++)
            cr_assert_eq (is_let_in (what, size), size <= limit, "kind %d, %u bytes", what, size);
    }
    cr_assert_eq (rig.agent->mail->n_refused, 3);
    uint64_t input = begin (1, 0, false);
    for (uint32_t size = LIMIT - 1; size <= LIMIT + 1; size++) {
        take (size);
        hand_over (size, (pxi_taken){.subtask = id_here (size), .branch = id_here (5000 + size)},
                   size);
        const heard *event = hears (PXI_EV_TAKEN);
        cr_assert_eq (event->event.n_taken, size <= LIMIT, "%u shared bytes", size);
        for (uint32_t i = 0; i < event->event.n_taken; i++) {
            forget (event->taken[i].attempt.blob);
            forget (event->taken[i].attempt.shared_blob);
        }
    }
    forget (input);
    rig_close ();
}

/* ---- slots and runs -------------------------------------------------------------------------- */

static uint64_t runs_told (void)
{
    return hears (PXI_EV_ACTIVE)->event.runs;
}

/* The core compares how many runs it has sent with how many were taken up: a difference is a slot in use. */
Test (agent_port, runs_that_never_begin_are_counted_as_taken_up)
{
    rig_open (false);
    uint64_t inputs[4] = {begin (1, 0, true)};
    cr_assert_eq (runs_told (), 1, "before there is an executor");
    cr_assert_eq (hears (PXI_EV_FINISHED)->event.result, PXI_RESULT_CRASHED);
    inputs[1] = begin (2, 0, false);
    says (PXI_NOTICE (ACTIVE, active, .executing = 1, .runs = 1));
    cr_assert_eq (runs_told (), 2);
    inputs[2] = begin (3, 0, true);
    inputs[3] = begin (4, 1, false);
    says (PXI_NOTICE (ACTIVE, active, .executing = 1, .runs = 2));
    cr_assert_eq (runs_told (), 4);
    says ((pxi_notice){.kind = PXI_NOTE_CLOSED});
    cr_assert_eq (runs_told (), 4, "nothing of it waits for a slot any more");
    cr_assert_eq (hears (PXI_EV_ACTIVE)->event.count, 0);
    for (int i = 0; i < 4; i++)
        forget (inputs[i]);
    rig_close ();
}

/* The pool need not wake anybody between the runs of one step. */
Test (agent_port, runs_say_whether_another_follows_and_are_stopped_once)
{
    rig_open (false);
    const pxi_action items[] = {run_of (1, 0), run_of (2, 0), run_of (3, 0)};
    pxi_apply_all (rig.agent, &(pxi_actions){.items = items, .n = 3});
    cr_assert_eq (rig.n_commands, 3);
    for (uint32_t i = 0; i < 3; i++) {
        cr_assert_eq (rig.commands[i].run.more, i < 2);
        forget (items[i].attempt.blob);
    }
    for (int i = 0; i < 3; i++)
        does ((pxi_action){.kind = PXI_DO_STOP, .run = 2});
    cr_assert_eq (rig.n_commands, 4);
    cr_assert_eq (given (PXI_CMD_STOP)->stop.run, 2);
    rig_close ();
}

Test (agent_port, slots_are_told_to_an_executor_that_comes_later)
{
    rig_open (false);
    does ((pxi_action){.kind = PXI_DO_SLOTS, .job = theirs, .count = 1});
    uint64_t input = begin (1, 0, false);
    cr_assert_eq (given (PXI_CMD_SLOTS)->slots.count, 1);
    does ((pxi_action){.kind = PXI_DO_SLOTS, .job = theirs, .count = 0});
    cr_assert_eq (given (PXI_CMD_SLOTS)->slots.count, 0);
    forget (input);
    rig_close ();
}

/* The runs of an executor process that has died, by whom its crash handler named. */
static void die (uint64_t named, pxi_result first, pxi_result second)
{
    rig_open (false);
    uint64_t inputs[2] = {begin (1, 0, false), begin (2, 1, false)};
    pxi_process client = {.child = {.pid = 1, .fd = -1}};
    pxi_agent_process process = {.client = &client, .dead = true};
    pxi_agent_executor *executor =
        PXI_LIST_ENTRY (pxi_list_first (&rig.agent->all_executors), pxi_agent_executor, in_agent);
    executor->process = &process;
    says (PXI_NOTICE (DIED, died, .run = named, .task = 1, .text = "signal 11"));
    for (uint32_t i = 0; i < rig.n_heard; i++) {
        const pxi_event *event = &rig.heard[i].event;
        if (event->kind != PXI_EV_FINISHED)
            continue;
        cr_assert_eq (event->result, event->run == 1 ? first : second, "run %llu, %llu named",
                      (unsigned long long)event->run, (unsigned long long)named);
        cr_assert_eq (event->digest != 0, event->run == named, "only who was named is remembered");
    }
    forget (inputs[0]);
    forget (inputs[1]);
    rig_close ();
}

Test (agent_port, the_run_that_is_named_has_crashed_or_all_where_none_is)
{
    die (1, PXI_RESULT_CRASHED, PXI_RESULT_LOST);
    die (2, PXI_RESULT_LOST, PXI_RESULT_CRASHED);
    die (0, PXI_RESULT_CRASHED, PXI_RESULT_CRASHED);
}

/* ---- roots ------------------------------------------------------------------------------------ */

static pxi_root *submit_root (uint64_t timeout_ns)
{
    pxi_root *root = pxi_root_new (rig.module, 0, false);
    root->id = (pxi_job_id){ME, 1};
    root->spec = pxi_bytes_acquire (rig.spec);
    root->input = bytes_of (8);
    root->timeout_ns = timeout_ns;
    rig.agent->n_submitted++;
    pxi_jobs_submit (rig.agent, pxi_root_acquire (root));
    return root;
}

/* The core runs the root here, as run 1. */
static uint64_t begin_root (void)
{
    pxi_action run = {
        .kind = PXI_DO_RUN, .run = 1, .job = {ME, 1}, .root = true, .attempt.key = {0, 1}};
    run.attempt = hears (PXI_EV_SUBMIT)->event.attempt;
    does (run);
    return run.attempt.blob;
}

static void complete_root (void)
{
    does (
        (pxi_action){.kind = PXI_DO_COMPLETE,
                     .job = {ME, 1},
                     .root = true,
                     .blob = pxi_blobs_put (&rig.agent->blobs, (pxi_blob){.first = bytes_of (3)})});
}

Test (agent_port, progress_counts_what_is_elsewhere_and_what_is_done_again)
{
    rig_open (false);
    pxi_root *root = submit_root (0);
    uint64_t input = begin_root ();
    const pxi_away_look away[] = {{.job = {ME, 1}, .peer = THEM},
                                  {.job = {ME, 1}, .peer = THEM},
                                  {.job = {ME, 1}, .peer = ME}, /* a straggler, here */
                                  {.job = {ME, 2}, .peer = 20},
                                  {.job = {ME, 1}, .peer = 21}};
    memcpy (rig.away, away, sizeof away);
    rig.n_away = sizeof away / sizeof *away;
    for (uint32_t attempts = 1; attempts <= 3; attempts++)
        does ((pxi_action){
            .kind = PXI_DO_COMPLETE,
            .subtask = id_here (attempts),
            .attempts = attempts,
            .peer = THEM,
            .blob = pxi_blobs_put (&rig.agent->blobs, (pxi_blob){.first = bytes_of (3)})});
    cr_assert_eq (given (PXI_CMD_COMPLETE)->complete.attempts, 3);
    pxi_progress_alarm (rig.agent, NULL);
    cr_assert_eq (root->progress.attempts_away, 3);
    cr_assert_eq (root->progress.peers_working, 2);
    cr_assert_eq (root->progress.redone, 0 + 1 + 2);
    complete_root ();
    cr_assert (pxi_root_is_done (root));
    pxi_root_release (root);
    forget (input);
    rig_close ();
}

Test (agent_port, a_root_that_is_done_has_no_time_limit_any_more)
{
    rig_open (false);
    pxi_root *root = submit_root (PXI_SECOND);
    uint64_t input = begin_root ();
    pxi_agent_alarm_off (rig.agent, &rig.agent->progress);
    cr_assert_leq (pxi_heap_deadline (&rig.agent->alarms), pxi_clock_ns () + PXI_SECOND);
    complete_root ();
    cr_assert_eq (pxi_heap_deadline (&rig.agent->alarms), UINT64_MAX);
    cr_assert_eq (rig.agent->n_submitted, 0);
    cr_assert_eq (rig.agent->n_roots, 0);
    pxi_root_release (root);
    forget (input);
    rig_close ();
}

/* A run without an account did nothing but itself. */
Test (agent_port, the_subtasks_of_a_run_are_counted_where_they_ran)
{
    px_job_share shares[] = {{.peer_id = ME, .subtasks = 5}, {.peer_id = THEM, .subtasks = 3}};
    const pxi_chain account = {.shares = shares, .n_shares = 2};
    const struct {
        pxi_result result;
        pxi_bytes *chain;
        uint64_t n;
    } table[] = {{PXI_RESULT_OK, NULL, 1},
                 {PXI_RESULT_LOST, NULL, 0},
                 {PXI_RESULT_OK, pxi_chain_encode (&account), 5},
                 {PXI_RESULT_FAILED, pxi_chain_encode (&account), 5}};
    rig_open (false);
    for (uint64_t i = 0; i < sizeof table / sizeof *table; i++) {
        uint64_t before = rig.agent->subtasks_run, input = begin (i + 1, 0, false);
        says (PXI_NOTICE (FINISHED, finished, .run = i + 1, .result = table[i].result,
                          .outcome.chain = table[i].chain));
        forget (hears (PXI_EV_FINISHED)->event.blob);
        forget (input);
        cr_expect_eq (rig.agent->subtasks_run, before + table[i].n, "row %lu", (unsigned long)i);
    }
    rig_close ();
}

/* ---- links and traces -------------------------------------------------------------------------- */

static void hear_from_them (void)
{
    const pxi_message message = {.kind = PXI_LEAVE};
    pxi_message copy = message;
    copy.from = THEM;
    copy.from_incarnation = 1;
    copy.to = ME;
    copy.to_incarnation = INCARNATION;
    pxi_bytes *frame = pxi_codec_encode (&copy);
    pxi_mail_received (rig.agent, LINK, &frame, 1);
}

static void send_result (uint64_t to_incarnation, const pxi_returned *returned)
{
    pxi_action send = {.kind = PXI_DO_SEND};
    send.message = (pxi_message){.kind = PXI_RESULT,
                                 .from = ME,
                                 .from_incarnation = INCARNATION,
                                 .to = THEM,
                                 .to_incarnation = to_incarnation,
                                 .result = {.results = returned, .n_results = 1}};
    does (send);
}

/* Two processes may have one name for a while. */
Test (agent_port, a_link_leads_to_the_process_that_it_came_from)
{
    const pxi_returned returned = {.key = {1, 1}};
    rig_open (false);
    hear_from_them ();
    send_result (1, &returned);
    cr_assert_eq (rig.sent[rig.n_sent - 1].link, LINK);
    send_result (2, &returned);
    cr_assert_eq (rig.sent[rig.n_sent - 1].link, 0);
    rig_close ();
}

/* A CANCEL that THEY send, or get. */
static void cancel_attempt (bool is_theirs, pxi_key key)
{
    pxi_message message = {.kind = PXI_CANCEL,
                           .from = is_theirs ? THEM : ME,
                           .from_incarnation = is_theirs ? 1 : INCARNATION,
                           .to = is_theirs ? ME : THEM,
                           .to_incarnation = is_theirs ? INCARNATION : 1,
                           .cancel = {.keys = &key, .n_keys = 1}};
    if (is_theirs) {
        pxi_bytes *frame = pxi_codec_encode (&message);
        pxi_mail_received (rig.agent, LINK, &frame, 1);
    } else {
        does ((pxi_action){.kind = PXI_DO_SEND, .message = message});
    }
}

/* Ours and theirs may have one key: only the result of their attempt is on its way. */
Test (agent_port, what_is_cancelled_is_not_sent_on)
{
    static const struct {
        bool is_theirs;
        pxi_key key;
        uint32_t dropped;
    } table[] = {{false, {1, 2}, 0},
                 {true, {1, 1}, 0},
                 {true, {2, 2}, 0},
                 {true, {1, 2}, 7},
                 {true, {1, 2}, 0}};
    const pxi_returned returned = {.key = {1, 2}};
    rig_open (false);
    hear_from_them ();
    rig.large = 7;
    send_result (1, &returned);
    rig.large = 0;
    for (size_t i = 0; i < sizeof table / sizeof *table; i++) {
        rig.dropped = 0;
        cancel_attempt (table[i].is_theirs, table[i].key);
        cr_expect_eq (rig.dropped, table[i].dropped, "row %zu: %u", i, rig.dropped);
    }
    rig_close ();
}

/* How many records of a trace have left since the last time. */
static uint32_t records_sent (void)
{
    static pxi_trace_batch batch;
    uint32_t n = 0;
    for (uint32_t i = 0; i < rig.n_sent; i++) {
        const pxi_bytes *envelope = rig.sent[i].frames[0];
        pxi_status_message status;
        if (pxi_codec_peek_status (pxi_bytes_data (envelope), pxi_bytes_size (envelope), &status) !=
            PX_OK)
            continue;
        cr_assert_eq (i + 1, rig.n_sent - 1, "directly before the result");
        cr_assert_eq (pxi_trace_decode (pxi_bytes_data (rig.sent[i].frames[1]),
                                        pxi_bytes_size (rig.sent[i].frames[1]), &batch),
                      PX_OK);
        n += batch.n;
    }
    release_all ();
    return n;
}

Test (agent_port, each_record_of_a_trace_leaves_once_before_the_result)
{
    const pxi_returned returned = {.key = {1, 1}};
    rig_open (true);
    hear_from_them ();
    uint64_t inputs[3] = {begin (1, 0, false), begin (2, 0, false), begin (3, 0, false)};
    for (uint64_t run = 1; run <= 3; run++) {
        says (PXI_NOTICE (FINISHED, finished, .run = run, .result = PXI_RESULT_OK));
        forget (hears (PXI_EV_FINISHED)->event.blob);
        if (run == 1)
            continue;
        send_result (1, &returned);
        cr_assert_eq (records_sent (), run == 2 ? 2 : 1);
    }
    for (int i = 0; i < 3; i++)
        forget (inputs[i]);
    rig_close ();
}

/* ---- processes --------------------------------------------------------------------------------- */

Test (agent_port, a_warm_process_is_for_its_own_module_and_limits_only)
{
    skip_if_emulated ();
    rig_open (false);
    const pxi_module other = {.name = "other"};
    pxi_process client = {.module = &other, .state = PXI_PROCESS_IDLE};
    pxi_agent_process process = {.client = &client};
    char why[PX_WHY_SIZE] = "";
    pxi_list_add_last (&rig.agent->all_processes, &process.in_agent);
    cr_assert_null (pxi_processes_get (rig.agent, rig.module, NULL, why));
    cr_assert (strstr (why, "/nonexistent/px_exec"), "%s", why);
    cr_assert_eq (pxi_processes_get (rig.agent, &other, NULL, why), &process);
    rig.agent->program.limits.task_files = 77;
    cr_assert_null (pxi_processes_get (rig.agent, &other, NULL, why));
    client.limits.task_files = 77;
    cr_assert_eq (pxi_processes_get (rig.agent, &other, NULL, why), &process);
    client.state = PXI_PROCESS_OPEN;
    cr_assert_null (pxi_processes_get (rig.agent, &other, NULL, why));
    pxi_list_remove (&process.in_agent);
    rig_close ();
}

/* ---- events while the core decides ------------------------------------------------------------- */

Test (agent_port, events_that_arise_from_an_action_come_after_it)
{
    rig_open (false);
    rig.agent->stepping = true;
    pxi_agent_step (rig.agent, &(pxi_event){.kind = PXI_EV_BETTER});
    cr_expect_eq (rig.n_heard, 0, "an action is being carried out");
    rig.agent->stepping = false;
    pxi_agent_step (rig.agent, &(pxi_event){.kind = PXI_EV_TICK});
    cr_assert_eq (rig.n_heard, 2);
    cr_expect_eq (rig.heard[0].event.kind, PXI_EV_TICK);
    cr_expect_eq (rig.heard[1].event.kind, PXI_EV_BETTER);
    rig_close ();
}
