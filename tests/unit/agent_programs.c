/* Programs of px_main () as executors of their own tasks, and those that cannot be one. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "emulated.h"
#include "libexec/linker.h"
#include "module/elf_file.h"
#include "module/told.h"
#include "process_rig.h"

enum { CRASH, SAY, SPIN, SURROUNDINGS, N_TASKS };

#define FILE_OF(name) TEST_PROGRAMS "/" name

static pxi_module *module;

static const pxi_program plain = {
    .executor = {TEST_EXECUTOR, -1}, .library = {NULL, -1}, .is_heard = true};

/* As a peer does that was brought the file and knows nothing of it. */
static void open_program (const pxi_program *executor, const char *path)
{
    pxi_digest digest;
    char why[PX_WHY_SIZE];
    cr_assert_eq (pxi_digest_file (path, &digest), PX_OK);
    cr_assert_eq (pxi_module_told (NULL, 0, path, &digest, &module, why), PX_OK, "%s", why);
    cr_assert (module->is_program);
    rig_open (executor, module);
}

/* The peer then has the names of the tasks. */
static void take_table (void)
{
    char why[PX_WHY_SIZE];
    while (!rig.process->ready && !rig.process->refused[0])
        rig_step ();
    cr_assert (rig.process->ready, "%s", rig.process->refused);
    cr_assert_eq (pxi_module_learn (module, rig.process->table, NULL, why), PX_OK, "%s", why);
    cr_assert_str_eq (module->name, "served");
    cr_assert_eq (module->n_tasks, N_TASKS);
}

static void expect_printed (int fd, const char *text, bool is_there)
{
    char printed[4096] = "";
    ssize_t size = read (fd, printed, sizeof printed);
    cr_assert_eq (memmem (printed, size > 0 ? (size_t)size : 0, text, strlen (text)) != NULL,
                  is_there, "%s", text);
}

static void run_tasks (const pxi_program *executor, const char *path)
{
    open_program (executor, path);
    rig_submit (PXI_COMMAND (SLOTS, slots, .count = 1));
    take_table ();
    cr_assert_not_null (
        strstr (pxi_bytes_data (rig.process->printed_first), "before px_main ()\nnot ended"));
    rig_run (SAY, NULL, 0);
    pxi_notice finished = rig_wait_for (PXI_NOTE_FINISHED);
    cr_assert_eq (finished.finished.outcome.code, PX_OK);
    cr_assert_str_eq (pxi_bytes_data (finished.finished.outcome.value), "said");
    pxi_notice_release (&finished);
    expect_printed (rig.process->printed[0], PX_EXECUTOR_MARK, true);
    expect_printed (rig.process->printed[1], "px_main", false);
    rig_run (SURROUNDINGS, NULL, 0);
    finished = rig_wait_for (PXI_NOTE_FINISHED);
    cr_assert_str_eq (pxi_bytes_data (finished.finished.outcome.value), "||peerexec 0 1 2 3\n",
                      "a folder of the job, and no file but the one that ls reads");
    pxi_notice_release (&finished);
}

Test (programs, run_their_own_tasks, .timeout = 60)
{
    pxi_program confined = plain;
    confined.rights.is_confined = true;
    const struct {
        const pxi_program *executor;
        const char *path;
    } rows[] = {{&plain, FILE_OF ("prints")},
                {&plain, FILE_OF ("fixed")},
                {&plain, FILE_OF ("stranger")},
                {&confined, FILE_OF ("prints")}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        run_tasks (rows[i].executor, rows[i].path);
        pxi_module_free (&module);
        rig_close ();
    }
}

static void in_shell (const char *script, const char *folder)
{
    char command[1000];
    snprintf (command, sizeof command, "set -e; folder='%s'; built=$(dirname %s); %s", folder,
              TEST_EXECUTOR, script);
    cr_assert_eq (system (command), 0, "%s", command);
}

/* The peer goes on with the files that it began with. */
Test (programs, run_their_tasks_after_an_upgrade, .timeout = 60)
{
    char folder[] = "/tmp/peerexec programs-XXXXXX", path[100];
    pxi_program executor = plain;
    cr_assert_not_null (mkdtemp (folder));
    snprintf (path, sizeof path, "%s/tools/px_exec", folder);
    in_shell ("mkdir \"$folder/tools\"; ln -s \"$built/../src\" \"$folder/src\"; "
              "cp \"$built/px_exec\" \"$built/px_program.so\" \"$folder/tools\"",
              folder);
    pxi_program_open (&executor, path);
    run_tasks (&executor, FILE_OF ("prints"));
    pxi_module_free (&module);
    rig_close ();
    in_shell ("cd \"$folder/tools\"; for file in *; do echo new >new; mv new \"$file\"; done",
              folder);
    run_tasks (&executor, FILE_OF ("prints"));
    pxi_module_free (&module);
    rig_close ();
    pxi_program_close (&executor);
    in_shell ("rm -r \"$folder\"", folder);
}

Test (programs, are_told_with_the_task_that_ends_them, .timeout = 60)
{
    static const struct {
        uint32_t task;
        const char *how;
    } rows[] = {{CRASH, "signal 6 in task served.crash of module served"},
                {SPIN, "time limit in served.spin: over 0.3 s without finishing or waiting for "
                       "subtasks; raise --task-seconds"}};
    pxi_program limited = plain;
    limited.limits.task_ms = 300;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        open_program (&limited, FILE_OF ("prints"));
        rig_submit (PXI_COMMAND (SLOTS, slots, .count = 1));
        take_table ();
        rig_run (rows[i].task, NULL, 0);
        pxi_process_flush (rig.process);
        rig_wait_for_death ();
        const pxi_notice *last = &rig.notices[rig.n - 1];
        cr_assert_eq (last->kind, PXI_NOTE_DIED);
        cr_assert_eq (last->died.run, rig.runs);
        cr_assert_str_eq (last->died.text, rows[i].how);
        cr_assert_str_eq (rig.process->refused, "");
        pxi_module_free (&module);
        rig_forget ();
    }
}

Test (programs, that_cannot_serve_say_why, .timeout = 60)
{
    skip_if_emulated ();
    static const struct {
        const char *path, *why;
    } rows[] = {
        {FILE_OF ("ends"), "the program exited with code 3 before px_main (): before px_main ()"},
        {FILE_OF ("crashes"),
         "the program was killed by signal 6 before px_main (): before px_main ()"},
        {FILE_OF ("hangs"), "the program has not called px_main () in 10 s: before px_main ()"},
        {FILE_OF ("lacks"), "the program lacks libabsent.so.27"},
        {FILE_OF ("embeds"), "the program calls neither px_start () nor px_main (), so only its "
                             "own process can run its tasks: call px_start () first in main ()"},
        {FILE_OF ("has_library"),
         "the program is not linked with the shared library of peerexec, libpeerexec.so"},
        {"/bin/true",
         "the program is not linked with the shared library of peerexec, libpeerexec.so"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        open_program (&plain, rows[i].path);
        rig_wait_for_death ();
        PXI_ASSERT (rig.process);
        cr_expect_str_eq (rig.process->refused, rows[i].why);
        cr_expect_eq (rig.process->refused_err, PX_ENOMODULE);
        cr_expect_str_eq (rig.process->lacked.detail, i == 3 ? "libabsent.so.27" : "");
        pxi_module_free (&module);
        rig_forget ();
    }
}

Test (programs, lack_what_the_dynamic_linker_names)
{
    static const struct {
        const char *words, *lack; /* "" = not the linker's words */
    } rows[] = {
        {"./a: error while loading shared libraries: libgsl.so.27: file too short\n",
         "cannot load libgsl.so.27: file too short"},
        {"./a: /lib/libc.so.6: version `GLIBC_2.9' not found (required by ./a)\n"
         "./a: /lib/libc.so.6: version `GLIBC_2.99' not found (required by ./a)\n"
         "./a: /lib/libstdc++.so.6: version `GLIBCXX_3.4.99' not found (required by ./a)\n",
         "needs GLIBC_2.99, but the host has "},
        {"./a: /lib/libstdc++.so.6: version `GLIBCXX_3.4.99' not found (required by ./a)\n",
         "needs GLIBCXX_3.4.99, which the host's libraries lack"},
        {"./a: symbol lookup error: ./a: undefined symbol: px_new, version PX_2\n",
         "needs the function px_new, which the host's libraries lack"},
        {"./a: CPU ISA level is lower than required\n", "is built for a newer CPU than the host's"},
        {"usage: a FILE\n", ""},
        {"", ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char text[200] = "";
        cr_expect_eq (linker_explain (rows[i].words, text, sizeof text), rows[i].lack[0] != 0);
        cr_expect_eq (strncmp (text, rows[i].lack, strlen (rows[i].lack)), 0, "%s", text);
    }
}
