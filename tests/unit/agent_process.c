/* The duties of an executor process to its peer. */
#include <criterion/criterion.h>
#include <poll.h>
#include <signal.h>
#include <string.h>

#include "module/told.h"
#include "process_rig.h"

enum { ECHO_TASK, HOLDS, TELL_MEMORY, TELL_SHARED, N_TASKS, SHARED_SIZE = 30000 };
_Static_assert((int)SHARED_SIZE < PXI_ARENA_GRANULE, "the tests count the bytes in the socket");

static void open_held (void)
{
    static const char *names[] = {"echo", "holds", "tell_memory", "tell_shared"};
    static char path[] = TEST_MODULES "/held.so";
    static pxi_module module = {
        .name = "held", .path = path, .task_names = names, .n_tasks = N_TASKS};
    pxi_digest digest;
    cr_assert_eq (pxi_digest_file (module.path, &digest), PX_OK);
    module.key = pxi_digest_key (&digest);
    module.file = (pxi_kept){module.path, -1};
    rig_open (&(pxi_program){.executor = {TEST_EXECUTOR, -1},
                             .library = PXI_KEPT_NONE,
                             .inside = PXI_KEPT_NONE},
              &module);
}

/* ---- what it must do -------------------------------------------------------------------------- */

static pxi_notice take_one (uint64_t token)
{
    rig_submit (PXI_COMMAND (TAKE, take, .token = token, .count = 1));
    pxi_notice taken = rig_wait_for (PXI_NOTE_TAKEN);
    cr_assert_eq (taken.taken.token, token);
    return taken;
}

Test (process, a_subtask_keeps_how_often_it_was_tried_and_leaves_until_it_has_crashed,
      .timeout = 60)
{
    open_held ();
    rig_submit (PXI_COMMAND (SLOTS, slots, .count = 1));
    rig_run (HOLDS, NULL, 0);
    pxi_notice surplus = rig_wait_for (PXI_NOTE_SURPLUS);
    cr_assert_eq (surplus.surplus.count, 1);
    for (uint32_t turn = 0; turn < 3; turn++) {
        pxi_notice taken = take_one (7 + turn);
        cr_assert_eq (taken.taken.n, 1);
        cr_assert_eq (taken.taken.items[0].attempts, 5 * turn);
        cr_assert_str_eq (pxi_bytes_data (taken.taken.inputs[0]), "subtask");
        rig_submit (PXI_COMMAND (GIVE_BACK, give_back, .subtask = taken.taken.items[0].subtask,
                                 .attempts = 5 * (turn + 1), .crashes = turn == 2));
        pxi_notice_release (&taken);
    }
    pxi_notice none = take_one (10);
    cr_assert_eq (none.taken.n, 0);
    pxi_notice_release (&none);
    rig_submit (PXI_COMMAND (STOP, stop, .run = rig.runs));
    pxi_notice finished = rig_wait_for (PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.result, PXI_RESULT_LOST);
    pxi_notice_release (&finished);
    rig_close ();
}

/* A run whose shared input has this id, and bytes to match. Return whether these bytes had to pass. */
static bool passes (uint64_t id)
{
    pxi_bytes *shared = pxi_bytes_new (SHARED_SIZE);
    memset (pxi_bytes_data (shared), (int)id, SHARED_SIZE);
    uint64_t size = rig_submit (PXI_COMMAND (RUN, run, .run = ++rig.runs, .task = TELL_SHARED,
                                             .attempt = 1, .shared = shared, .shared_id = id));
    pxi_notice finished = rig_wait_for (PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.outcome.code, PX_OK);
    cr_assert_eq (*(const char *)pxi_bytes_data (finished.finished.outcome.value), (char)id);
    pxi_notice_release (&finished);
    return size >= SHARED_SIZE;
}

/* Those used last stay in the process; each run sees its own. */
Test (process, shared_inputs_pass_once_while_they_are_kept, .timeout = 60)
{
    static const struct {
        uint64_t id;
        bool passes;
    } rows[] = {{1, true}, {2, true},  {3, true},  {4, true},  {1, false}, {2, false},
                {5, true}, {1, false}, {2, false}, {4, false}, {3, true},  {5, true}};
    open_held ();
    rig_submit (PXI_COMMAND (SLOTS, slots, .count = 1));
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        cr_assert_eq (passes (rows[i].id), rows[i].passes, "row %zu", i);
    rig_close ();
}

static uint64_t memory_in_use (void)
{
    uint64_t in_use;
    rig_run (TELL_MEMORY, NULL, 0);
    pxi_notice finished = rig_wait_for (PXI_NOTE_FINISHED);
    memcpy (&in_use, pxi_bytes_data (finished.finished.outcome.value), sizeof in_use);
    pxi_notice_release (&finished);
    return in_use;
}

/* It serves many jobs: what each leaves would add up. */
Test (process, shared_inputs_that_make_room_are_freed, .timeout = 60)
{
    uint64_t id = 0, before = 0;
    open_held ();
    rig_submit (PXI_COMMAND (SLOTS, slots, .count = 1));
    for (; id < 40; id++) {
        if (id == 10)
            before = memory_in_use ();
        cr_assert (passes (id + 1));
    }
    cr_assert_lt (memory_in_use (), before + 3 * SHARED_SIZE);
    rig_close ();
}

/* The first run lets the process attach the arena. */
Test (process, large_payloads_bypass_the_socket, .timeout = 60)
{
    enum { SIZE = 1 << 20, ROUNDS = 70 };
    open_held ();
    rig_submit (PXI_COMMAND (SLOTS, slots, .count = 1));
    memory_in_use ();
    memory_in_use ();
    for (int round = 0; round < ROUNDS; round++) { /* more than the arena holds at once */
        pxi_bytes *input = pxi_bytes_new (SIZE);
        memset (pxi_bytes_data (input), round, SIZE);
        uint64_t size = rig_submit (PXI_COMMAND (RUN, run, .run = ++rig.runs, .task = ECHO_TASK,
                                                 .attempt = 1, .input = pxi_bytes_acquire (input)));
        cr_assert_lt (size, 1000, "round %d", round);
        pxi_notice finished = rig_wait_for (PXI_NOTE_FINISHED);
        cr_assert (pxi_bytes_are_same (finished.finished.outcome.value, input));
        pxi_notice_release (&finished);
        pxi_bytes_release (input);
    }
    rig_close ();
}

/* As a peer does that has never loaded the module. */
Test (process, tells_the_tasks_of_its_module, .timeout = 60)
{
    static const pxi_digest digest;
    pxi_module *module = NULL;
    char why[PX_WHY_SIZE] = "";
    open_held ();
    rig_submit (PXI_COMMAND (SLOTS, slots, .count = 1));
    rig_run (ECHO_TASK, NULL, 0);
    pxi_notice finished = rig_wait_for (PXI_NOTE_FINISHED);
    pxi_notice_release (&finished);
    const pxi_bytes *table = rig.process->table;
    px_err err = pxi_module_told (pxi_bytes_data (table), pxi_bytes_size (table),
                                  rig.process->module->path, &digest, &module, why);
    cr_assert_eq (err, PX_OK, "%s", why);
    cr_assert_str_eq (module->name, "held");
    cr_assert_eq (module->n_tasks, N_TASKS);
    for (uint32_t i = 0; i < N_TASKS; i++)
        cr_assert_str_eq (module->task_names[i], rig.process->module->task_names[i]);
    pxi_module_free (&module);
    rig_close ();
}

/* The process's last output comes first, then the task that is to blame. */
Test (process, that_is_killed_is_told_after_its_last_words, .timeout = 60)
{
    open_held ();
    rig_submit (PXI_COMMAND (SLOTS, slots, .count = 1));
    rig_run (HOLDS, NULL, 0);
    pxi_notice surplus = rig_wait_for (PXI_NOTE_SURPLUS);
    cr_assert_eq (surplus.surplus.count, 1);
    rig_submit (PXI_COMMAND (TAKE, take, .token = 7, .count = 1));
    pxi_process_flush (rig.process);
    struct pollfd words = {.fd = rig.process->pipe.channel.fd, .events = POLLIN};
    cr_assert_eq (poll (&words, 1, 30000), 1);
    kill (rig.process->child.pid, SIGKILL);
    rig_wait_for_death ();
    pxi_notice *last = &rig.notices[rig.n - 1];
    cr_assert_eq (last->kind, PXI_NOTE_DIED);
    cr_assert_eq (last->died.run, 0, "killed from outside: nobody's fault");
    cr_assert_str_eq (last->died.text, "signal 9 in a task of module held");
    cr_assert_geq (rig.n, 2);
    rig_forget ();
}
