/* The tasks in the journals of the samples. This compiles with the headers of every release from 0.2.0 on, as a module
 * and, with -DPROGRAM, as a program that detaches a job. Each result names the host that has computed it. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { N_STEPS = 4, N_EARLY = 2, LARGE_BYTES = 40000, WORK_US = 50000 };

typedef struct line {
    char text[32];
} line;

static int factor = 1;
#ifdef PROGRAM
#ifdef PX_GLOBAL
PX_GLOBAL (factor);
#define FACTOR factor
#else
#define FACTOR 10
#endif
#define KIND "program"
#else
#define FACTOR factor
#define KIND "module"
#endif

/* The later steps never end on the host "old". */
static line step (int number)
{
    char host[8] = "";
    line made = {""};
    gethostname (host, sizeof host - 1);
    usleep (WORK_US);
    while (number > N_EARLY && !strcmp (host, "old"))
        pause ();
    snprintf (made.text, sizeof made.text, KIND " %d %s\n", FACTOR * number, host);
    return made;
}
PX_FUNCTION (step, int, line)

PX_TYPED_TASK (fib, int, int)
static px_err fib (px_task *task, const int *n, int *result)
{
    PX_SUBTASK (fib) first;
    int second = *n - 2, more;
    if (*n < 2)
        return *result = *n, PX_OK;
    PX_TRY (PX_SPAWN (task, fib, *n - 1, &first));
    PX_TRY (fib (task, &second, &more));
    PX_TRY (PX_SYNC (task, &first, result));
    *result += more;
    return PX_OK;
}

static px_err append (void *text, uint64_t index, const px_outcome *outcome)
{
    (void)index;
    if (outcome->code == PX_OK)
        strcat (text, outcome->bytes);
    return outcome->code;
}

static px_err greet (px_task *task, const void *input, size_t size)
{
    line read = {"no file\n"};
    const char *path = px_task_file (task, "greeting");
    (void)input, (void)size;
    FILE *file = path ? fopen (path, "r") : NULL;
    if (file && !fgets (read.text, sizeof read.text, file))
        read.text[0] = '\0';
    if (file)
        fclose (file);
    return px_task_return (task, &read, sizeof read);
}
PX_TASK (greet)

/* Use each way to start subtasks, because their macros and inline functions are compiled into the module. */
static px_err steps (px_task *task, const void *input, size_t size)
{
    const int numbers[N_STEPS] = {1, 2, 3, 4}, n = 15;
    line lines[N_STEPS];
    char text[256] = "";
    int result;
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.react = append;
    options.react_context = text;
    PX_TRY (PX_MAP (task, step, numbers, N_STEPS, lines));
    for (int i = 0; i < N_STEPS; i++)
        strcat (text, lines[i].text);
    PX_TRY (px_branch_open (task, "tasks.greet", &options, &branch));
    PX_TRY (px_branch_add (branch, greet, NULL, 0));
    PX_TRY (px_branch_join (branch));
    PX_TRY (fib (task, &n, &result));
    sprintf (text + strlen (text), "%d %.*s\n", result, (int)size, (const char *)input);
    return px_task_return (task, text, strlen (text));
}
PX_TASK (steps)

/* Return a result that gets a file of its own in the journal directory. */
static px_err large (px_task *task, const void *input, size_t size)
{
    static char text[LARGE_BYTES];
    (void)input, (void)size;
    return px_task_return (task, memset (text, 'x', sizeof text), sizeof text);
}
PX_TASK (large)

static line remembered (int number)
{
    return step (number);
}
PX_FUNCTION_SHARED (remembered, int, line)

static px_err memoized (px_task *task, const void *input, size_t size)
{
    const int number = 1;
    line found;
    (void)input, (void)size;
    PX_TRY (PX_MAP (task, remembered, &number, 1, &found));
    return px_task_return (task, found.text, strlen (found.text));
}
PX_TASK (memoized)

#ifdef PROGRAM
static int run (px_peer *peer, int argc, char **argv)
{
    char id[PX_JOB_ID_SIZE];
    px_job *job;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    (void)argc, (void)argv;
    options.copies = 1;
    factor = 10;
    PX_TRY (px_job_submit (peer, "program.steps", "input", strlen ("input"), &options, &job));
    px_job_id (job, id);
    puts (id);
    fflush (stdout);
    _exit (px_job_detach (&job, PX_FOREVER)); /* closing the peer would wait for the steps */
}
PX_PROGRAM ("program", run)
#else
PX_MODULE ("module", "1")
#endif
