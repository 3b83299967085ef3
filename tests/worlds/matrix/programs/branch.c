/* The matrix's C program: branch serial|parallel|once COUNT CPUS MIB [TABLE]
 *
 * It prints a line "NUMBER ANSWER" for each task that succeeds. Tasks add the size of the file TABLE, if it exists. */
#include "../../../lib/attend.h"
#include <peerexec/peerexec.h>
#include <string.h>
#include <sys/stat.h>

enum { TASKS_MAX = 4096 };

typedef struct item {
    int number, is_once;
    char table[64];
    px_resources each;
} item_t;

typedef struct answers {
    long of[TASKS_MAX]; /* 0 = the task has failed */
} answers_t;

static long compute (const item_t *item)
{
    struct stat table;
    attend (item->number);
    return 7919L * item->number + (stat (item->table, &table) == 0 ? table.st_size : 0);
}

static px_err one (px_task *task, const void *input, size_t input_size)
{
    if (input_size != sizeof (item_t))
        return px_task_fail (task, "the input has %zu bytes", input_size);
    const long answer = compute (input);
    return px_task_return (task, &answer, sizeof answer);
}
PX_TASK (one)

PX_TYPED_TASK (all, item_t, answers_t)
static px_err all (px_task *task, const item_t *last, answers_t *answers)
{
    px_branch branch;
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    options.once = last->is_once;
    memset (answers, 0, sizeof *answers);
    PX_TRY (px_branch_open (task, "branch.all", &options, &branch));
    PX_TRY (px_task_require (task, &last->each));
    item_t item = *last;
    for (item.number = 1; item.number <= last->number; item.number++)
        PX_TRY (px_branch_add (branch, one, &item, sizeof item));
    px_outcome outcome;
    uint64_t index;
    px_err err;
    while ((err = px_branch_next (branch, &index, &outcome)) == PX_OK)
        if (outcome.code == PX_OK)
            memcpy (&answers->of[index], outcome.bytes, sizeof (long));
        else {
            char text[512];
            px_outcome_print (&outcome, text, sizeof text);
            fprintf (stderr, "%s\n", text);
        }
    return err == PX_EEND ? PX_OK : err;
}

static int run (px_peer *peer, int argc, char **argv)
{
    static answers_t answers;
    const int count = argc > 4 ? (int)strtol (argv[2], NULL, 10) : 0;
    if (count < 1 || count > TASKS_MAX)
        return 2;
    item_t item = {.number = count, .is_once = strcmp (argv[1], "once") == 0};
    snprintf (item.table, sizeof item.table, "%s", argc > 5 ? argv[5] : "");
    item.each.cpus = (uint32_t)strtoul (argv[3], NULL, 10);
    item.each.memory = strtoull (argv[4], NULL, 10) * PX_MIB;
    if (strcmp (argv[1], "serial") == 0)
        for (item.number = 1; item.number <= count; item.number++)
            answers.of[item.number - 1] = compute (&item);
    else
        PX_TRY (PX_RUN (peer, all, item, &answers));
    int code = 0;
    for (int i = 0; i < count; i++)
        if (answers.of[i] != 0)
            printf ("%d %ld\n", i + 1, answers.of[i]);
        else
            code = 1;
    return code;
}
PX_PROGRAM ("branch", run)
