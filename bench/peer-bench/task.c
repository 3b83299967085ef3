/* A task of the user's: how much sooner it is done with more slots and more peers. */
#include <stdlib.h>

#include "peer-bench/compare.h"
#include "common/program.h"

typedef struct task_run {
    compare_t compare;
    const char *word; /* the task, as on the command line */
    struct input input;
} task_run_t;

static bool run_task (compare_t *compare, peers_t *peers, const char *words, double *s)
{
    const task_run_t *run = (const task_run_t *)compare;
    char name[PX_TASK_NAME_SIZE], why[PX_WHY_SIZE] = "";
    result_t result;
    (void)words;
    if (px_peer_task_name (peers->peer, run->word, name, why) != PX_OK)
        return complain (compare->bench, run->word, why);
    if (!run_root (peers, name, run->input.bytes, run->input.size, &result))
        return false;
    *s = result.s;
    result_fini (&result);
    return true;
}

/* There is no serial twin: one slot stands for it. */
static bool run_one_slot (compare_t *compare, double *s)
{
    const peers_plan_t plan = {.program = compare->program, .slots = 1};
    peers_t peers;
    bool fine = peers_open (compare->bench, &plan, &peers) && run_task (compare, &peers, "", s);
    peers_close (&peers);
    return fine;
}

static int task_main (bench_t *bench)
{
    static task_run_t run;
    char **words = bench->words;
    if (!words[0] || !words[1] || (words[2] && words[3]))
        return complain (bench, "wrong number of arguments", "expected PROGRAM TASK [ARG|-]"),
               EXIT_USAGE;
    if (!program_input (words[2], &run.input))
        return complain (bench, "standard input", run.input.why), EXIT_USAGE;
    bench->settings.executors = true; /* a program runs in processes of its own only */
    bench->settings.in_process = false;
    run.word = words[1];
    run.compare = (compare_t){.bench = bench,
                              .title = words[1],
                              .program = words[0],
                              .serial = run_one_slot,
                              .parallel = run_task};
    int code = compare_run (&run.compare);
    free (run.input.bytes);
    return code;
}

const command_t command_task = {
    .name = "task",
    .purpose = "run time of your own task on one slot, on this host, and with other peers",
    .figures =
        "Results: seconds from job submission to the result (peer start-up is not counted), and\n"
        "the speedup over the one-slot run that precedes each repetition.\n"
        "  one slot            the local peer alone, with one slot\n"
        "  one peer            the local peer with --slots\n"
        "  peers of one slot   this process and other peers on loopback: first 1, then --local\n"
        "  the cluster         this process and the peers of --join; shows peers instead of slots\n"
        "PROGRAM is a module (MODULE.so), or a program that calls px_main (). TASK is 'name' or\n"
        "'module.name', and ARG is its input (- = standard input). Task results are not "
        "compared.\n",
    .words = "PROGRAM TASK [ARG|-]",
    .local = 3,
    .run = task_main,
};
