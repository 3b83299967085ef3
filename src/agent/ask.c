/* Not in the loop, so this waits. */
#include "agent/ask.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "agent/process/process.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/wait.h"
#include "module/bundle.h"
#include "module/elf_file.h"
#include "module/told.h"

enum { NOTICES_MAX = 16 };
/* an executor says itself that a program has not answered, after 10 s */
#define ANSWER_NS (20 * PXI_SECOND)

/* Wait until the process has set *is_answered. Return true if it has died. */
static bool wait_for_answer (pxi_process *process, const bool *is_answered)
{
    const uint64_t until_ns = pxi_clock_ns () + ANSWER_NS;
    while (!*is_answered && pxi_clock_ns () < until_ns) {
        struct pollfd ends[] = {{.fd = process->pipe.channel.fd, .events = POLLIN},
                                {.fd = process->child.fd, .events = POLLIN}};
        pxi_poll_until (ends, 2, until_ns);
        pxi_process_step (process, NOTICES_MAX);
        if (!*is_answered && pxi_process_reap (process))
            return true;
    }
    return false;
}

static void end (pxi_process *process)
{
    if (process->ready)
        pxi_process_end (process);
    else
        pxi_process_kill (process);
    if (process->end_by_ns && !pxi_child_await (&process->child, process->end_by_ns + 1))
        pxi_process_insist (process);
    while (!pxi_process_reap (process))
        pxi_child_await (&process->child, UINT64_MAX);
}

static px_err ask (const pxi_program *program, const pxi_module *untold, pxi_module **module_p,
                   char *why)
{
    pxi_process *process = NULL;
    px_err err = pxi_process_start (program, untold, PXI_TABLE_SIZE_MAX, &process, why);
    if (err != PX_OK)
        return err;
    bool is_dead = wait_for_answer (process, &process->ready);
    if (process->ready)
        err = pxi_module_told (pxi_bytes_data (process->table), pxi_bytes_size (process->table),
                               untold->path, &untold->digest, module_p, why);
    else
        err = pxi_fail (PX_ENOMODULE, why, "%s: %s", untold->files ? untold->name : untold->path,
                        process->refused[0]
                            ? process->refused
                            : "the program was started to list its tasks, but did not list them: "
                              "check that it is a peerexec program (PX_PROGRAM) or module");
    if (!is_dead)
        end (process);
    pxi_process_free (&process);
    return err;
}

px_err pxi_ask_program (const pxi_program *program, const char *path, pxi_module **module_p,
                        char *why)
{
    pxi_digest digest;
    pxi_module *untold = NULL;
    pxi_program quiet = *program;
    char *absolute = realpath (path, NULL);
    if (!absolute || pxi_digest_file (absolute, &digest) != PX_OK) {
        free (absolute);
        return pxi_fail (PX_ENOMODULE, why, "cannot read the program %s: %s", path,
                         strerror (errno));
    }
    px_err err = pxi_module_told (NULL, 0, absolute, &digest, &untold, why);
    free (absolute);
    if (err != PX_OK)
        return err;
    quiet.is_heard = true; /* what the program prints is not for our output */
    err = ask (&quiet, untold, module_p, why);
    pxi_module_free (&untold);
    return err;
}

px_err pxi_ask_module (const char *executor, const char *path, pxi_module **module_p, char *why)
{
    bool is_told = executor && (pxi_is_executable (path) || pxi_is_bundle (path));
    if (!is_told)
        return pxi_module_load (path, module_p, why);
    pxi_program program = PXI_PROGRAM_NONE;
    pxi_program_open (&program, executor);
    px_err err = pxi_ask_program (&program, path, module_p, why);
    pxi_program_close (&program);
    return err;
}

px_err pxi_ask_variables (const char *executor, const pxi_module *module, uint32_t task,
                          uint64_t *key, char *why)
{
    pxi_program program = PXI_PROGRAM_NONE;
    pxi_process *process = NULL;
    pxi_program_open (&program, executor);
    program.is_heard = true;
    px_err err = pxi_process_start (&program, module, PXI_TABLE_SIZE_MAX, &process, why);
    if (err == PX_OK) {
        bool is_dead = wait_for_answer (process, &process->ready);
        if (process->ready) {
            pxi_process_ask_key (process, task);
            is_dead = wait_for_answer (process, &process->has_key);
        }
        *key = process->variables_key;
        if (!process->has_key)
            err = pxi_fail (PX_ENOMODULE, why,
                            "%s: the program was started to check its variables, but did not "
                            "answer: check that it runs on this host",
                            module->name);
        if (!is_dead)
            end (process);
        pxi_process_free (&process);
    }
    pxi_program_close (&program);
    return err;
}
