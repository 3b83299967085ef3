/* Advice comes from a table of common mistakes, a table of synonyms, and the spelling of the options, in that order. */
#include "cli/hints.h"

#include <string.h>

#include "base/print.h"
#include "base/spelling.h"

/* Names that other tools have for our options. The first row whose option the tool has is used. */
static const struct {
    const char *words, *option;
} SYNONYMS[] = {
    {" peer peers seed seeds connect address master scheduler host ", "join"},
    {" ssh host hosts nodes ", "sshlogin"},
    {" sshlogin host hosts nodes ", "ssh"},
    {" hostfile machinefile ", "sshloginfile"},
    {" port bind ", "listen"},
    {" dashboard web metrics ", "http"},
    {" threads workers cores procs processes parallel ", "jobs"},
    {" threads workers cores procs processes cpus jobs nthreads nworkers nprocs num-cpus ",
     "slots"},
    {" transferfile tf basefile bf ", "with"},
    {" c ", "cpus"},
    {" retry attempts ", "retries"},
    {" retry-failed ", "resume-failed"},
    {" xargs ", "multiple"},
    {" files ", "results"},
    {" pipepart ", "pipe"},
    {" skip-first-line ", "header"},
    {" clean purge prune ", "clear"},
    {" size max-size ", "set-limit"},
    {" verbose debug ", "log-level"},
};

/* Words that users try with a tool, and what to do instead. */
static const struct {
    const char *program, *words, *advice;
} ELSEWHERE[] = {
    {"peer-run", " transfer cleanup trc ",
     "leave it out: remote commands read and write your files, and leave no copies"},
    {"peer-run", " filter-hosts ", "leave it out: unreachable hosts are skipped anyway"},
    {"peer-top", " watch ", "leave it out: peer-top refreshes every second"},
    {"peer-jobs", " cancel kill stop rm delete ", "to cancel a job, run 'peer-run --cancel ID'"},
    {"peer-jobs", " wait attach result ", "to wait for a job, run 'peer-run --attach ID'"},
    {"peer-jobs", " list ls ", "to list the jobs, run peer-jobs without this word"},
    {"peerd", " start run daemon ", "to start the daemon, run peerd without this word"},
    {"peerd", " stop ", "to stop the daemon, send it SIGTERM"},
    {"peerd", " status ", "peer-top shows the state of the cluster"},
    {"peerd", " cache-dir cache ",
     "to choose the cache directory, set the environment variable CACHE_DIRECTORY"},
    {"peer-sh", " ssh sshlogin S hosts ",
     "peer-up starts ssh hosts, as in peer-up --ssh lab1 -- make SHELL=peer-sh"},
    {"peer-cc", " ssh sshlogin hosts ",
     "peer-up starts ssh hosts, as in peer-up --ssh lab1 -- make CC='peer-cc gcc'"},
    {"peer-cc", " c o I D O g W f ", "name the compiler first, as in peer-cc gcc -c main.c"},
};

static bool is_among (const char *name, const char *words)
{
    char spaced[64];
    pxi_format (spaced, sizeof spaced, " %.*s ", (int)strcspn (name, "="), name);
    return strstr (words, spaced) != NULL;
}

const char *hint_for_option (const option_table *table, const char *word, const char *dashes,
                             char hint[HINT_SIZE])
{
    const char *name = word + strspn (word, "-");
    name += strncmp (name, "px-", 3) ? 0 : 3;
    for (size_t i = 0; i < sizeof ELSEWHERE / sizeof *ELSEWHERE; i++) {
        if (!strcmp (table->program, ELSEWHERE[i].program) && is_among (name, ELSEWHERE[i].words)) {
            pxi_format (hint, HINT_SIZE, "; %s", ELSEWHERE[i].advice);
            return hint;
        }
    }
    pxi_spelling meant = {.typed = name};
    for (size_t i = 0; i < sizeof SYNONYMS / sizeof *SYNONYMS && !meant.n_names; i++) {
        if (is_among (name, SYNONYMS[i].words) && options_find (table, SYNONYMS[i].option))
            meant.names[meant.n_names++] = SYNONYMS[i].option;
    }
    for (size_t i = 0; i < table->n_entries; i++)
        pxi_spelling_consider (&meant, table->entries[i].name);
    pxi_spelling_consider (&meant, "help");
    pxi_spelling_consider (&meant, "version");
    pxi_spelling_print (&meant, dashes, hint, HINT_SIZE);
    return hint;
}

const char *hint_for_argument (const option_table *table, const char *word, char hint[HINT_SIZE])
{
    if (*hint_for_option (table, word, "--", hint))
        return hint;
    if (strchr (word, ':') && options_find (table, "new-cluster"))
        pxi_format (hint, HINT_SIZE,
                    "; to join a cluster, copy its cluster file to this host, and run peerd "
                    "without an address");
    else if (strchr (word, ':') && options_find (table, "join"))
        pxi_format (hint, HINT_SIZE, "; to name a peer, write --join %.100s", word);
    else if (options_find (table, "show"))
        pxi_format (hint, HINT_SIZE, "; to show one job, write --show %.100s", word);
    else
        pxi_format (hint, HINT_SIZE, "; see '%s --help'", table->program);
    return hint;
}
