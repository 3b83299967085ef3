/* Roots that talk with their application. The story in tests/unit/exec/talk.txt has one slot, so things happen in one
 * order: the agent does the next thing when no task runs. */
#include <peerexec/branch.h>
#include <peerexec/talk.h>

#include "exec_rig.h"
#include "told.h"

#define CALL(call) tell ("%-44s %s\n", #call, px_err_name (call))

enum {
    LARGE = 700000,       /* two of them are more than may wait */
    ALONE = (1 << 20) + 1 /* so is one of these, which goes if nothing else waits */
};

static char large[ALONE];

/* ---- tasks ------------------------------------------------------------------------------------ */

static px_err echo (px_task *task, const void *input, size_t input_size)
{
    return px_task_return (task, input, input_size);
}

static px_err pass_on (void *context, uint64_t index, const px_outcome *outcome)
{
    const void *bytes;
    size_t size;
    px_task *task = context;
    tell ("  reaction to %u\n", (unsigned)index);
    CALL (px_task_hear (task, &bytes, &size));
    return px_task_tell (task, outcome->bytes, outcome->bytes_size);
}

/* Have a subtask for each piece, and tell its result. */
static px_err serves (px_task *task, const void *input, size_t input_size)
{
    const void *bytes;
    size_t size;
    px_err err;
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = pass_on;
    options.react_context = task;
    CALL (px_branch_open (task, "talk.a", &options, &branch));
    while ((err = px_task_hear (task, &bytes, &size)) == PX_OK) {
        tell ("heard %.*s\n", (int)size, (const char *)bytes);
        CALL (px_branch_add (branch, echo, bytes, size));
    }
    tell ("heard %s\n", px_err_name (err));
    CALL (px_branch_join (branch));
    return PX_OK;
}

static px_err says (px_task *task, const void *input, size_t input_size)
{
    const void *bytes;
    size_t size;
    CALL (px_task_tell (task, large, LARGE));
    CALL (px_task_tell (task, large, LARGE));
    CALL (px_task_hear (task, &bytes, &size));
    return PX_OK;
}

static px_err tries (px_task *task, const void *input, size_t input_size)
{
    const void *bytes;
    size_t size;
    CALL (px_task_hear (task, &bytes, NULL));
    CALL (px_task_hear (task, &bytes, &size));
    CALL (px_task_tell (task, "", 0));
    CALL (px_task_tell (task, large, (2 << 20)));
    CALL (px_task_tell (task, large, ALONE));
    return PX_OK;
}

static px_err forward (void *context, uint64_t index, const px_outcome *outcome)
{
    (void)index;
    return px_task_tell (context, outcome->bytes, outcome->bytes_size);
}

static px_err relays (px_task *task, const void *input, size_t input_size)
{
    const void *bytes;
    size_t size;
    px_err err;
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = forward;
    options.react_context = task;
    err = px_branch_open (task, "talk.b", &options, &branch);
    while (err == PX_OK && (err = px_task_hear (task, &bytes, &size)) == PX_OK)
        err = px_branch_add (branch, echo, bytes, size);
    return err == PX_EEND ? px_branch_join (branch) : err;
}

enum { ECHO_TASK, SERVES, SAYS, TRIES, RELAYS, N_TASKS };

static struct rig_tasks rig_tasks (void)
{
    static const char *const names[] = {"echo", "serves", "says", "tries", "relays"};
    static px_task_fn *const functions[] = {echo, serves, says, tries, relays};
    return (struct rig_tasks){names, functions, N_TASKS};
}

/* ---- the story -------------------------------------------------------------------------------- */

static void tell_notice (const pxi_notice *notice)
{
    if (notice->kind == PXI_NOTE_TOLD)
        tell ("agent     TOLD %u bytes, %u heard\n", (unsigned)pxi_bytes_size (notice->told.bytes),
              (unsigned)notice->told.n_heard);
    else if (notice->kind == PXI_NOTE_TAKEN)
        tell ("agent     TAKEN %u\n", notice->taken.n);
    else if (notice->kind == PXI_NOTE_FINISHED)
        tell ("agent     FINISHED, result %d, %s\n", notice->finished.result,
              px_err_name ((px_err)notice->finished.outcome.code));
}

static void begin (struct rig *rig, uint32_t task, bool talks)
{
    submit (rig,
            PXI_COMMAND (RUN, run, .run = ++rig->runs, .task = task, .attempt = 1, .talks = talks));
}

/* Wait until the task waits, which has just been woken. */
static void wait_idle (struct rig *rig)
{
    for (bool has_run = false;;) {
        pxi_notice notice = wait_notice (rig, PXI_NOTE_ACTIVE);
        if (has_run && !notice.active.executing)
            return;
        has_run |= notice.active.executing > 0;
    }
}

static void say (struct rig *rig, const char *text)
{
    submit (rig, PXI_COMMAND (TELL, tell, .run = rig->runs,
                              .bytes = pxi_bytes_copy (text, strlen (text))));
}

static void wait_end (struct rig *rig)
{
    pxi_notice finished = wait_notice (rig, PXI_NOTE_FINISHED);
    pxi_notice_release (&finished);
}

static void tell_pieces (struct rig *rig)
{
    tell ("\n# pieces become subtasks\n");
    begin (rig, SERVES, true);
    wait_idle (rig);
    say (rig, "one");
    wait_idle (rig);
    say (rig, "two");
    wait_idle (rig);
    submit (rig, PXI_COMMAND (TELL, tell, .run = rig->runs, .ended = true));
    wait_end (rig);
}

static void tell_bound (struct rig *rig)
{
    tell ("\n# a task waits until enough was heard\n");
    begin (rig, SAYS, true);
    wait_idle (rig);
    submit (rig, PXI_COMMAND (TELL, tell, .run = rig->runs, .n_heard = LARGE));
    wait_idle (rig);
    tell ("# and then for news, until it is stopped\n");
    submit (rig, PXI_COMMAND (STOP, stop, .run = rig->runs));
    wait_end (rig);
    tell ("\n# or is stopped before\n");
    begin (rig, SAYS, true);
    wait_idle (rig);
    submit (rig, PXI_COMMAND (STOP, stop, .run = rig->runs));
    wait_end (rig);
}

Test (exec_talk, a_root_talks_with_its_application)
{
    tell_begin ();
    rig_at_notice = tell_notice;
    struct rig *rig = rig_new (1, 65536);
    tell_pieces (rig);
    tell_bound (rig);
    tell ("\n# what cannot be told\n");
    begin (rig, TRIES, true);
    wait_idle (rig);
    submit (rig, PXI_COMMAND (TELL, tell, .run = rig->runs, .ended = true));
    wait_end (rig);
    tell ("\n# an application that does not talk\n");
    begin (rig, TRIES, false);
    wait_end (rig);
    say (rig, "too late");
    rig_free (rig);
    rig_at_notice = NULL;
    told_check (TEST_STORIES, "talk");
}

/* ---- many pieces, with several slots ---------------------------------------------------------- */

enum { PIECES = 20000, AT_ONCE = 64 };

static void say_number (struct rig *rig, uint64_t number)
{
    submit (rig, PXI_COMMAND (TELL, tell, .run = rig->runs,
                              .bytes = pxi_bytes_copy (&number, sizeof number), .n_heard = 8,
                              .ended = number == PIECES));
}

/* Return the next number that the root tells. */
static uint64_t hear_number (struct rig *rig)
{
    for (;;) {
        pxi_notice notice = wait_notice (rig, PXI_NOTE_TOLD);
        uint64_t number = notice.told.bytes ? number_in (pxi_bytes_data (notice.told.bytes)) : 0;
        pxi_notice_release (&notice);
        if (number)
            return number;
    }
}

Test (exec_talk, each_piece_arrives_once)
{
    for (uint32_t slots = 1; slots <= 4; slots++) {
        struct rig *rig = rig_new (slots, 65536);
        uint64_t sum = 0;
        begin (rig, RELAYS, true);
        for (uint64_t n = 1; n <= PIECES + AT_ONCE; n++) {
            if (n <= PIECES)
                say_number (rig, n);
            if (n > AT_ONCE)
                sum += hear_number (rig);
        }
        wait_end (rig);
        cr_assert_eq (sum, (uint64_t)PIECES * (PIECES + 1) / 2, "%u slots", slots);
        rig_free (rig);
    }
}
