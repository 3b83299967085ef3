// Exceptions in tasks: those that a task handles while it waits, and those that leave a subtask.
//
//     throws moves|here|elsewhere [--px-...]
//
// Compiled by languages.py, with each compiler and several levels of optimisation.
#include <peerexec/peerexec.h>
#include <cstdio>
#include <cstring>
#include <stdexcept>
#include <string>
#include <sys/syscall.h>
#include <unistd.h>
#include <vector>

PX_MODULE ("throws", "1")

enum { TASKS = 16, MOVES = 5 };

static px_err nothing (px_task *task, const void *, size_t)
{
    return px_task_sleep (task, 10000);
}
PX_TASK (nothing)

/* Wait until the task goes on in another thread. */
static px_err move (px_task *task)
{
    px_err err = PX_OK;
    for (long thread = syscall (SYS_gettid); err == PX_OK && syscall (SYS_gettid) == thread;)
        err = px_for (task, "throws.moves", 0, 2, 1, nothing, NULL, 0, NULL, NULL);
    return err;
}

/* ---- exceptions that are being handled ---- */

static bool is_unwinding ()
{
#if __cplusplus >= 201703L
    return std::uncaught_exceptions () == 1;
#else
    return std::uncaught_exception ();
#endif
}

struct waits_while_unwinding {
    px_task *task;
    bool *right;
    ~waits_while_unwinding ()
    {
        *right = is_unwinding () && move (task) == PX_OK && is_unwinding ();
    }
};

static bool handles (px_task *task, const std::string &text)
{
    bool unwound = false;
    try {
        try {
            waits_while_unwinding object = {task, &unwound};
            throw std::runtime_error (text);
        } catch (const std::exception &outer) {
            try {
                throw std::logic_error ("inner " + text);
            } catch (const std::exception &inner) {
                if (move (task) != PX_OK || inner.what () != "inner " + text ||
                    outer.what () != text)
                    return false;
            }
            if (move (task) != PX_OK)
                return false;
            throw;
        }
    } catch (const std::runtime_error &again) {
        return unwound && again.what () == text && move (task) == PX_OK;
    }
}

static px_err in_flight (px_task *task, const void *input, size_t)
{
    std::string text = "exception of " + std::to_string (*static_cast<const int *> (input));
    for (int i = 0; i < MOVES; i++) {
        if (!handles (task, text))
            return px_task_fail (task, "it has not found its %s", text.c_str ());
    }
    return std::current_exception () ? px_task_fail (task, "one is left") : PX_OK;
}
PX_TASK (in_flight)

/* ---- exceptions that leave a subtask ---- */

static const char *const texts[] = {"std::runtime_error: item 0 is damaged",
                                    "item 1 is damaged",
                                    "threw int",
                                    "_M_range_check",
                                    "a typed task threw",
                                    "a chunk threw"};
enum { PLAIN = 4, KINDS = 6 };

struct guard { // its destructor must run
    int *n;
    ~guard ()
    {
        --*n;
    }
};

static px_err plain (px_task *, const void *input, size_t)
{
    int kind = *static_cast<const int *> (input);
    if (kind == 0)
        throw std::runtime_error ("item 0 is damaged");
    if (kind == 1)
        throw "item 1 is damaged";
    if (kind == 2)
        throw 2;
    return std::vector<px_err> (3).at (17);
}
PX_TASK (plain)

PX_TYPED_TASK (typed, int, int)
static px_err typed (px_task *, const int *, int *)
{
    throw std::runtime_error ("a typed task threw");
}

static px_err chunk (px_task *, const px_chunk *)
{
    throw std::runtime_error ("a chunk threw");
}
static const px_arg chunk_args[] = {PX_IN (int)};
PX_RANGE_TASK (chunks, chunk, chunk_args, NULL, NULL, 1)

/* A parent catches the exceptions of the last two kinds, and goes on. */
static px_err parent (px_task *task, const void *input, size_t)
{
    int numbers[64] = {}, result, alive = 1;
    px_err err;
    px_subtask subtask;
    try {
        guard one = {&alive};
        px_bind bind = PX_BIND_IN (numbers, sizeof numbers);
        if (*static_cast<const int *> (input) == PLAIN)
            err = px_spawn (task, &typed_task, numbers, &subtask) == PX_OK
                      ? px_sync (task, &subtask, &result)
                      : PX_OK;
        else
            err = px_range_branch (task, "throws.chunks", PX_RANGE (chunks), 0, 64, &bind, 1, NULL);
    } catch (...) {
        return px_task_fail (task, "the exception has passed the library");
    }
    return alive ? px_task_fail (task, "a destructor has not run") : err;
}
PX_TASK (parent)

/* Fail unless each subtask fails with its own text. *elsewhere = one of them ran on another peer. */
static px_err try_all (px_task *task, bool alone, bool *elsewhere)
{
    px_branch branch;
    px_outcome outcome;
    px_err err = px_branch_open (task, "throws.kinds", NULL, &branch);
    for (int kind = 0; kind < KINDS && err == PX_OK; kind++)
        err = px_branch_add (branch, kind < PLAIN ? plain : parent, &kind, sizeof kind);
    if (err != PX_OK || px_branch_join (branch) != PX_EFAILED)
        return px_task_fail (task, "the branch has not failed");
    for (int kind = 0; kind < KINDS; kind++) {
        char text[2000];
        err = px_branch_result (branch, kind, &outcome);
        px_outcome_print (&outcome, text, sizeof text);
        if (err != PX_OK || outcome.code != PX_EFAILED || !std::strstr (text, texts[kind]))
            return px_task_fail (task, "kind %d: %s", kind, text);
        if (alone && outcome.failures[0].attempt > 1)
            return px_task_fail (task, "kind %d was tried again", kind);
        *elsewhere |= std::strcmp (outcome.failures[0].peer, px_task_peer_name (task)) != 0;
    }
    return px_branch_close (branch);
}

static px_err leaving (px_task *task, const void *input, size_t)
{
    bool wanted = *static_cast<const bool *> (input), elsewhere = false;
    px_err err;
    do
        err = try_all (task, !wanted, &elsewhere);
    while (err == PX_OK && wanted && !elsewhere && !px_task_cancelled (task));
    return err;
}
PX_TASK (leaving)

static px_err all (px_task *task, const void *, size_t)
{
    int items[TASKS];
    for (int i = 0; i < TASKS; i++)
        items[i] = i;
    px_branch branch;
    px_err err = px_branch_open (task, "throws.all", NULL, &branch);
    for (int i = 0; i < TASKS && err == PX_OK; i++)
        err = px_branch_add (branch, in_flight, &items[i], sizeof items[i]);
    return err == PX_OK ? px_branch_join (branch) : err;
}
PX_TASK (all)

static int succeeds (px_peer *peer, const char *name, const void *input, size_t size)
{
    px_job *job;
    px_outcome outcome;
    char text[4000] = "";
    if (px_job_submit (peer, name, input, size, NULL, &job) != PX_OK ||
        px_job_wait (job, px_deadline_ns (UINT64_C (30000000000)), &outcome) != PX_OK)
        return std::fprintf (stderr, "%s did not end\n", name), 0;
    int good = outcome.code == PX_OK;
    if (!good)
        px_outcome_print (&outcome, text, sizeof text);
    std::fputs (text, stderr);
    px_job_free (&job);
    return good;
}

static int run (px_peer *peer, int argc, char **argv)
{
    bool elsewhere = argc > 1 && std::strcmp (argv[1], "elsewhere") == 0;
    bool moves = argc > 1 && std::strcmp (argv[1], "moves") == 0;
    return !(moves ? succeeds (peer, "throws.all", NULL, 0)
                   : succeeds (peer, "throws.leaving", &elsewhere, sizeof elsewhere));
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, &px_module_v1, run);
}
