/* Every field of a command and a notice passes the pipe, where kinds share the fields of one flat header. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "agent/process/frame.h"
#include "agent/process/pipe.h"
#include "agent/process/process.h"
#include "agent/process/verdict.h"
#include "leak.h"

enum { LARGE = 70000 }; /* more than 16 bits */

static pxi_bytes *saying (const char *text)
{
    return pxi_bytes_copy (text, strlen (text) + 1);
}

static void expect_bytes (const pxi_bytes *bytes, const char *text)
{
    cr_assert_not_null (bytes, "%s", text);
    cr_assert_str_eq (pxi_bytes_data (bytes), text);
}

static pxi_command pass_command (pxi_command command)
{
    pxi_frame frame = {0};
    pxi_command passed;
    pxi_frame_put_command (&frame, &command);
    cr_assert (pxi_frame_get_command (&frame, &passed));
    cr_assert_eq (passed.kind, command.kind);
    pxi_frame_fini (&frame);
    return passed;
}

static pxi_notice pass_notice (pxi_notice notice)
{
    pxi_frame frame = {0};
    pxi_notice passed;
    pxi_frame_put_notice (&frame, &notice);
    cr_assert (pxi_frame_get_notice (&frame, &passed));
    cr_assert_eq (passed.kind, notice.kind);
    pxi_frame_fini (&frame);
    return passed;
}

static void expect_who (pxi_who who, uint64_t peer, uint32_t device)
{
    cr_assert_eq (who.peer, peer);
    cr_assert_eq (who.device, device);
}

static void expect_outcome (const pxi_outcome *outcome)
{
    cr_assert_eq (outcome->code, PX_EFAILED);
    expect_bytes (outcome->value, "value");
    expect_bytes (outcome->chain, "chain");
}

/* ---- commands --------------------------------------------------------------------------------- */

Test (frame, a_command_to_run_passes_whole)
{
    pxi_command passed =
        pass_command (PXI_COMMAND (RUN, run, .run = 1, .task = 2, .attempt = 3, .more = true,
                                   .elsewhere = true, .input = saying ("input")));
    const pxi_cmd_run *run = &passed.run;
    cr_assert (run->run == 1 && run->task == 2 && run->attempt == 3 && run->more && run->elsewhere);
    expect_bytes (run->input, "input");
    cr_assert_null (run->shared, "it is for the caller to add");
    cr_assert_not (run->is_asked);
    pxi_command_release (&passed);
    cr_assert (pass_command (PXI_COMMAND (RUN, run, .is_asked = true)).run.is_asked);
    TEST_NO_LEAKS ();
}

Test (frame, a_command_to_take_passes_whole)
{
    pxi_command passed = pass_command (PXI_COMMAND (TAKE, take, .token = 1, .count = 2, .task = 3,
                                                    .who = {4, 5}, .fixed_ns = 6, .item_cost = 7,
                                                    .queue_ns = 8, .memory_bytes = 9));
    const pxi_cmd_take *take = &passed.take;
    cr_assert (take->token == 1 && take->count == 2 && take->task == 3);
    expect_who (take->who, 4, 5);
    cr_assert (take->fixed_ns == 6 && take->item_cost == 7);
    cr_assert (take->queue_ns == 8 && take->memory_bytes == 9);
}

Test (frame, what_became_of_a_subtask_passes_whole)
{
    pxi_command passed = pass_command (PXI_COMMAND (
        GIVE_BACK, give_back, .subtask = 1, .attempts = 2, .crashes = 3, .why = saying ("why")));
    cr_assert_eq (passed.give_back.subtask, 1);
    cr_assert_eq (passed.give_back.attempts, 2);
    cr_assert_eq (passed.give_back.crashes, 3);
    expect_bytes (passed.give_back.why, "why");
    pxi_command_release (&passed);
    pxi_outcome outcome = {PX_EFAILED, saying ("value"), saying ("chain")};
    passed = pass_command (PXI_COMMAND (COMPLETE, complete, .subtask = 4, .attempts = 5,
                                        .outcome = outcome, .who = {6, 7}, .run_ns = 8,
                                        .peer_name = "there"));
    cr_assert_eq (passed.complete.subtask, 4);
    cr_assert_eq (passed.complete.attempts, 5);
    expect_outcome (&passed.complete.outcome);
    expect_who (passed.complete.who, 6, 7);
    cr_assert_eq (passed.complete.run_ns, 8);
    cr_assert_str_eq (passed.complete.peer_name, "there");
    cr_assert_not (passed.complete.known);
    pxi_command_release (&passed);
    passed = pass_command (PXI_COMMAND (COMPLETE, complete, .subtask = 9,
                                        .outcome.value = saying ("value"), .known = true,
                                        .answer = PX_ANSWER_DISK));
    cr_assert (passed.complete.subtask == 9 && passed.complete.known);
    expect_bytes (passed.complete.outcome.value, "value");
    pxi_command_release (&passed);
    TEST_NO_LEAKS ();
}

Test (frame, small_commands_pass_whole)
{
    cr_assert_eq (pass_command (PXI_COMMAND (STOP, stop, .run = 1)).stop.run, 1);
    cr_assert_eq (pass_command (PXI_COMMAND (SLOTS, slots, .count = 2)).slots.count, 2);
    pass_command ((pxi_command){.kind = PXI_CMD_CLOSE});
    pxi_command passed =
        pass_command (PXI_COMMAND (RANGE, range, .task = 3, .use = PXI_RANK_TRIAL));
    cr_assert (passed.range.task == 3 && passed.range.use == PXI_RANK_TRIAL);
    passed = pass_command (PXI_COMMAND (CAP, cap, 4, true, 5));
    cr_assert (passed.cap.branch == 4 && passed.cap.capped && passed.cap.number == 5);
}

Test (frame, what_an_application_tells_passes_whole)
{
    pxi_command passed = pass_command (PXI_COMMAND (TELL, tell, .run = 1, .bytes = saying ("news"),
                                                    .n_heard = LARGE, .ended = true));
    cr_assert (passed.tell.run == 1 && passed.tell.n_heard == LARGE && passed.tell.ended);
    expect_bytes (passed.tell.bytes, "news");
    pxi_command_release (&passed);
    cr_assert (pass_command (PXI_COMMAND (RUN, run, .talks = true)).run.talks);
    TEST_NO_LEAKS ();
}

/* ---- notices ---------------------------------------------------------------------------------- */

static pxi_resources pass_resources (uint64_t token, pxi_resources resources)
{
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN, .taken = {.token = token, .n = 1}};
    notice.taken.items = calloc (1, sizeof *notice.taken.items);
    notice.taken.inputs = calloc (1, sizeof *notice.taken.inputs);
    notice.taken.shared = calloc (1, sizeof *notice.taken.shared);
    notice.taken.items->attempt.resources = resources;
    notice.taken.inputs[0] = saying ("input");
    pxi_notice passed = pass_notice (notice);
    resources = passed.taken.items->attempt.resources;
    pxi_notice_release (&passed);
    return resources;
}

Test (frame, resources_pass_only_if_they_are_valid_and_handed_over)
{
    const pxi_resources valid = {
        .memory_mib = 70000, .cpus = 3, .gpus = 1, .pinned_gpu = 2, .lapse_s = 9};
    const pxi_resources passed = pass_resources (0, valid);
    cr_expect (passed.memory_mib == 70000 && passed.cpus == 3 && passed.gpus == 1 &&
               passed.pinned_gpu == 2 && passed.lapse_s == 9);
    cr_expect_eq (pass_resources (1, valid).cpus, 0);
    cr_expect_eq (pass_resources (0, (pxi_resources){.cpus = 1, .flags = 1}).flags, 0);
    cr_expect_eq (pass_resources (0, (pxi_resources){.cpus = 1, .gpus = PXI_GPUS_MAX + 1}).cpus, 0);
    cr_expect_eq (pass_resources (0, (pxi_resources){.memory_mib = 1}).memory_mib, 0);
    TEST_NO_LEAKS ();
}

/* The second subtask's input lies first, as a pool may leave them. */
Test (frame, subtasks_pass_with_their_inputs)
{
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN, .taken = {.token = 1, .n = 2, .n_waiting = 3}};
    notice.taken.items = calloc (2, sizeof *notice.taken.items);
    notice.taken.inputs = calloc (2, sizeof *notice.taken.inputs);
    notice.taken.shared = calloc (2, sizeof *notice.taken.shared);
    for (uint32_t i = 0; i < 2; i++) {
        notice.taken.items[i].subtask = 10 + i;
        notice.taken.items[i].attempt.blob = 1 - i;
        notice.taken.inputs[i] = saying (i ? "first" : "second");
    }
    notice.taken.shared[1] = saying ("shared");
    pxi_notice passed = pass_notice (notice);
    const pxi_note_taken *taken = &passed.taken;
    cr_assert (taken->token == 1 && taken->n == 2 && taken->n_waiting == 3);
    for (uint32_t i = 0; i < 2; i++) {
        cr_assert_eq (taken->items[i].subtask, 10 + i);
        expect_bytes (taken->inputs[taken->items[i].attempt.blob], i ? "second" : "first");
    }
    cr_assert_null (taken->shared[0]);
    expect_bytes (taken->shared[1], "shared");
    pxi_notice_release (&passed);
    TEST_NO_LEAKS ();
}

Test (frame, the_end_of_a_run_passes_whole)
{
    pxi_outcome outcome = {PX_EFAILED, saying ("value"), saying ("chain")};
    pxi_notice passed =
        pass_notice (PXI_NOTICE (FINISHED, finished, .run = 1, .result = PXI_RESULT_CRASHED,
                                 .run_ns = 2, .outcome = outcome));
    cr_assert (passed.finished.run == 1 && passed.finished.run_ns == 2);
    cr_assert_eq (passed.finished.result, PXI_RESULT_CRASHED);
    expect_outcome (&passed.finished.outcome);
    pxi_notice_release (&passed);
    TEST_NO_LEAKS ();
}

Test (frame, requests_pass_whole)
{
    pxi_notice passed = pass_notice (PXI_NOTICE (REQUEST, request, .subtask = 1, .task = 2,
                                                 .version = 5, .shared = 6, .name = {{3, 4}}));
    const pxi_note_request *request = &passed.request;
    cr_assert (request->subtask == 1 && request->task == 2 && request->version == 5 &&
               request->shared == 6);
    cr_assert (request->name.digest[0] == 3 && request->name.digest[1] == 4);
    passed = pass_notice (PXI_NOTICE (SETTLED, settled, .subtask = 5, .result = PXI_RESULT_LOST,
                                      .run_ns = 6, .value = saying ("value")));
    cr_assert (passed.settled.subtask == 5 && passed.settled.result == PXI_RESULT_LOST);
    cr_assert_eq (passed.settled.run_ns, 6);
    expect_bytes (passed.settled.value, "value");
    pxi_notice_release (&passed);
    TEST_NO_LEAKS ();
}

Test (frame, a_duration_passes_whole)
{
    pxi_notice passed = pass_notice (PXI_NOTICE (
        DURATION, duration, .task = 1, .nests = true, .run_ns = 2, .input_bytes = LARGE,
        .result_bytes = 2 * LARGE, .n_items = 3, .declared = {.work = 4, .result_bytes = 5}));
    const pxi_note_duration *duration = &passed.duration;
    cr_assert (duration->task == 1 && duration->nests && duration->run_ns == 2);
    cr_assert (duration->input_bytes == LARGE && duration->result_bytes == 2 * LARGE);
    cr_assert_eq (duration->n_items, 3);
    cr_assert (duration->declared.work == 4 && duration->declared.result_bytes == 5);
}

Test (frame, small_notices_pass_whole)
{
    pxi_notice passed =
        pass_notice (PXI_NOTICE (SURPLUS, surplus, .count = 1, .task = 2, .n_items = 3));
    cr_assert (passed.surplus.count == 1 && passed.surplus.task == 2 &&
               passed.surplus.n_items == 3);
    passed = pass_notice (PXI_NOTICE (ACTIVE, active, 1, 2, 3, true));
    cr_assert (passed.active.executing == 1 && passed.active.wanted == 2);
    cr_assert (passed.active.runs == 3 && passed.active.none_waits);
    cr_assert_eq (pass_notice (PXI_NOTICE (BRANCH_CLOSED, branch_closed, 4)).branch_closed.branch,
                  4);
    passed = pass_notice (PXI_NOTICE (PROGRESS, progress, 5, 6, 7, 0, 8));
    cr_assert_eq (passed.progress.run_ns, 8);
    cr_assert (passed.progress.run == 5 && passed.progress.n_done == 6 &&
               passed.progress.n_known == 7);
    passed = pass_notice (PXI_NOTICE (DEVICE_WRONG, device_wrong, (pxi_who){8, 9}, 10));
    expect_who (passed.device_wrong.who, 8, 9);
    cr_assert_eq (passed.device_wrong.task, 10);
    pass_notice ((pxi_notice){.kind = PXI_NOTE_CLOSED});
}

Test (frame, what_a_root_tells_passes_whole)
{
    pxi_notice passed =
        pass_notice (PXI_NOTICE (TOLD, told, .run = 1, .bytes = saying ("news"), .n_heard = LARGE));
    cr_assert (passed.told.run == 1 && passed.told.n_heard == LARGE);
    expect_bytes (passed.told.bytes, "news");
    pxi_notice_release (&passed);
    TEST_NO_LEAKS ();
}

/* A process runs task code, and may say anything. */
Test (frame, what_is_no_notice_is_refused)
{
    static const pxi_frame_header rows[] = {
        {.sub = PXI_NOTE_DIED},
        {.sub = 1000},
        {.sub = PXI_NOTE_FINISHED, .n_parts = 1},
        {.sub = PXI_NOTE_CLOSED, .n_parts = 1},
        {.sub = PXI_NOTE_FINISHED, .n_parts = 2, .result = PXI_RESULT_CANNOT + 1},
        {.sub = PXI_NOTE_TAKEN, .n_taken = 1, .n_parts = 2},
        {.sub = PXI_NOTE_TAKEN, .n_taken = 1, .n_parts = 2, .meta_size = sizeof (pxi_taken)},
        {.sub = PXI_NOTE_TAKEN, .n_taken = PXI_DISPATCH_MAX + 1},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        pxi_frame frame = {.header = rows[i]};
        pxi_notice notice;
        cr_assert_not (pxi_frame_get_notice (&frame, &notice), "row %zu", i);
    }
}

/* ---- a process, of which the test is the far end ------------------------------------------------ */

static uint32_t n_notices;

static void count_notice (void *context, pxi_notice *notice)
{
    n_notices++;
    pxi_notice_release (notice);
}

static void open_process (pxi_process *process, pxi_pipe *far)
{
    static px_executor_page page[PXI_SHARED_PAGE_SIZE / sizeof (px_executor_page) + 1];
    int fds[2];
    cr_assert_eq (socketpair (AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    *process = (pxi_process){.child = PXI_CHILD_NONE, .page = page};
    cr_assert_eq (pxi_pipe_init (&process->pipe, fds[0], 1000), PX_OK);
    cr_assert_eq (pxi_pipe_init (far, fds[1], 1000), PX_OK);
    n_notices = 0;
}

static void open_job (pxi_process *process)
{
    const pxi_executor_config config = {.peer_name = "here",
                                        .peer_id = 1,
                                        .id_base = 2,
                                        .slots = 3,
                                        .stack_size = 4,
                                        .input_size_max = 5,
                                        .result_size_max = 6,
                                        .branch_number = 7,
                                        .devices = true,
                                        .notify = count_notice};
    pxi_bytes *spec = saying ("spec");
    cr_assert_eq (pxi_process_open (process, &config, spec), PX_OK);
    pxi_bytes_release (spec);
    pxi_process_flush (process);
}

static void close_process (pxi_process *process, pxi_pipe *far)
{
    pxi_pipe_fini (&process->pipe);
    pxi_pipe_fini (far);
    TEST_NO_LEAKS ();
}

Test (frame, a_process_is_told_all_of_its_job)
{
    pxi_process process;
    pxi_pipe far;
    pxi_frame frame = {0};
    open_process (&process, &far);
    open_job (&process);
    cr_assert_eq (pxi_pipe_receive (&far, &frame), PXI_CHANNEL_DONE);
    cr_assert_eq (frame.header.kind, PXI_FRAME_OPEN);
    const pxi_open *open = frame.meta;
    cr_assert (open->peer_id == 1 && open->id_base == 2 && open->slots == 3);
    cr_assert (open->stack_size == 4 && open->input_size_max == 5 && open->result_size_max == 6);
    cr_assert (open->branch_number == 7 && open->devices);
    cr_assert_str_eq (open->peer_name, "here");
    expect_bytes (frame.parts[0], "spec");
    pxi_frame_fini (&frame);
    close_process (&process, &far);
}

/* It runs task code, and may say anything at any time. */
Test (frame, what_a_process_says_of_itself_is_kept)
{
    static const struct {
        pxi_frame_kind kind;
        uint32_t sub;
        bool open, ready, refused, starved, goes_on;
        uint32_t n_notices;
    } rows[] = {
        {PXI_FRAME_READY, 0, false, .ready = true, .goes_on = true},
        {PXI_FRAME_REFUSED, 0, false, .refused = true, .goes_on = true},
        {PXI_FRAME_STARVED, 0, true, .starved = true, .goes_on = true},
        {PXI_FRAME_NOTICE, PXI_NOTE_CLOSED, true, .goes_on = true, .n_notices = 1},
        {PXI_FRAME_NOTICE, PXI_NOTE_CLOSED, false, .n_notices = 0},
        {PXI_FRAME_NOTICE, PXI_NOTE_DIED, true, .n_notices = 0},
        {PXI_FRAME_OPEN, 0, true, .n_notices = 0},
        {PXI_FRAME_COMMAND, PXI_CMD_CLOSE, true, .n_notices = 0},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        pxi_process process;
        pxi_pipe far;
        pxi_frame frame = {.header = {.kind = rows[i].kind, .sub = rows[i].sub}};
        open_process (&process, &far);
        if (rows[i].open)
            open_job (&process);
        frame.header.meta_size = rows[i].refused ? 3 : 0;
        frame.meta = rows[i].refused ? strdup ("no!") : NULL;
        cr_assert (pxi_pipe_send (&far, &frame));
        cr_assert_eq (pxi_pipe_flush (&far), PXI_CHANNEL_DONE);
        cr_expect_eq (pxi_process_step (&process, 1), rows[i].goes_on, "row %zu", i);
        cr_expect_eq (process.ready, rows[i].ready, "row %zu", i);
        cr_expect_eq (process.starved, rows[i].starved, "row %zu", i);
        cr_expect_str_eq (process.refused, rows[i].refused ? "no!" : "", "row %zu", i);
        cr_expect_eq (process.refused_err, rows[i].refused ? PX_ENOMODULE : PX_OK, "row %zu", i);
        cr_expect_eq (n_notices, rows[i].n_notices, "row %zu", i);
        close_process (&process, &far);
    }
}
