/* An abbreviation that a release understood keeps its meaning for ever.
 *
 * getopt_long () refuses an abbreviation that fits several options, so each new option would break some. Here an
 * abbreviation belongs to the oldest options that it fits: if that is one, then the abbreviation becomes an entry
 * of its own, which getopt_long () prefers to everything that is longer. A new option is found by what no older
 * one begins with.
 *
 * Only a name that is itself a released abbreviation ("--log" for "--log-level") cannot be given to a new option.
 * tests/compat/options.py finds such a name. */
#include "cli/abbreviations.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

typedef struct released {
    const char *program; /* "peer-bench" also stands for "peer-bench call" */
    const char *names;   /* options that came with this release, each between two blanks */
} released;

/* By release, the oldest first: a release adds rows and changes none. A row without a program ends a release. Options
 * in no row are the newest. */
static const released releases[] = {
    /* 0.1.0 */
    {"peerd", " listen join hosts beacon key new-key module slots devices name config ready-file "
              "load-max busy-file detect-ms stack-kib drain-ms no-speculation in-process tcp-only "
              "log-level help version "},
    {"peer-run", " join key local branch-number profile no-profile fixed-numbers slots devices "
                 "name timeout json trace quiet help version "},
    {"peer-top", " join key once only json help version "},
    {"peer-tune", " join local profile budget objective extra slots name key seed plot json grain "
                  "quiet help version "},
    {"peer-sim", " peers slots jobs tree load for-s mean-ms view number tune rtt-us loss-ppm "
                 "duplicate-ppm reorder-ppm faults without seed seeds swarm keep shrink wrong "
                 "unchecked trace messages json verbose help version "},
    {"peer-figures", " policies loads seeds seed jobs tasks peers points slots rtt-us law view "
                     "against demand checked trace json plot quiet help version "},
    {"peer-bench",
     " local join key repeats slots executors devices timeout json plot quiet help version "},
    {"peer-bench call", " sizes calls curve through-net "},
    {"peer-bench rate", " workers calls size curve "},
    {"peer-bench spawn", " fib "},
    {"peer-bench uts", " tree "},
    {"peer-bench stencil", " size parts "},
    {"peer-bench sort", " size parts "},
    {"peer-bench shared", " size tasks task-ms "},
    {"peer-bench tail", " faults tasks task-ms "},
    {"peer-bench startup", " once "},
    {"peer-bench memory", " seconds "},
    {"peer-bench devices", " size once "},
    {"peer-bench ranges", " what size stepped "},
    {0},
    /* 0.2.0. Its --at is left out: commands got it later, and must keep --a for --arg-file. */
    {"peerd",
     " announce cluster new-cluster add-key drop-old-keys programs commands attribute http "
     "http-token input-mib result-mib results-mib keep-results keep-results-mib keep-outcomes "
     "journal job-memory job-processes task-seconds task-files task-user confine log-file "},
    {"peer-run",
     " cluster want with also need verify input-mib result-mib stack-kib results-mib keep-results "
     "keep-results-mib compute-again copies detach attach result cancel output output-mib "},
    {"peer-run", /* -- COMMAND */
     " arg-file null delimiter colsep header max-args no-run-if-empty jobs not-here load memfree "
     "server packets shared return env pipe block keep-order tag tagstring results bar eta delay "
     "retries once halt joblog resume resume-failed verbose dry-run "},
    {"peer-jobs", " join key cluster all json help version "},
    {"peer-top", " cluster sort filter expect "},
    {"peer-tune", " cluster stack-kib with also "},
    {"peer-figures", " runs "},
    {"peer-bench", " cluster "},
    {"peer-bench call", " every hosts "},
    {"peer-bench rate", " hosts "},
    {"peer-bench known", " calls "},
    {"peer-bench survive", " calls seconds "},
    {"peer-bench rivals", " what small "},
    {0},
    /* 0.3.0 */
    {"peerd", " data-mib "},
    {"peer-run", " try data-mib "},
    {"peer-run", /* -- COMMAND */
     " csv fill link replace max-procs cpus memory same-programs software spool line-buffer lb "
     "group termseq print-command dryrun tmpdir will-cite "},
    {"peer-cc", " join key cluster need jobs help version "},
    {0},
    /* 0.4.0 */
    {"peerd",
     " desktop hand-back-after share preempt-after keep-outcomes-mib idle-exit task-group "},
    {"peer-run", " sshlogin sshloginfile launcher priority at every replicas "},
    {"peer-run", /* -- COMMAND */
     " multiple max-lines shuf plus quote workdir wd nice gpu slf persistent control copy "
     "linebuffer ungroup progress halt-on-error no-notice gnu citation "},
    {"peer-jobs", " users "},
    {"peer-tune", " ignore-output "},
    {"peer-up",
     " ssh sshloginfile launcher slurm max idle-exit slots cluster stop attached help version "},
    {"peer-bench", " in-process no-key "},
    {"peer-bench metg", " work hosts "},
    {"peer-bench slots", " each tasks task-ms hosts "},
    {"peer-bench rivals", " rival "},
    {0},
    /* 0.5.0 */
    {"peerd", " idle-file transport "},
    {"peer-run", " transport job-name "},
    {"peer-run", /* -- COMMAND */
     " driver no-shared isolate read save-export list-exports live "},
    {"peer-cc", " transport "},
    {"peer-sh", " join key cluster transport need jobs shell exec with env help version "},
    {"peer-cache", " clear kind set-limit directory json help version "},
    {"peer-jobs", " transport show "},
    {"peer-top", " transport nagios errors "},
    {"peer-tune", " transport "},
    {"peer-up", " transport backlog "},
    {"peer-bench", " transport "},
    {"peer-bench cluster", " sshlogin sshloginfile launcher time-limit "},
    {"peer-bench program", " sshlogin sshloginfile launcher hosts prepare show-output "},
    {0},
    /* 0.6.0 */
    {"peer-run", " no-learn "},
    {"peer-run --",
     " branch-number profile no-profile tune "}, /* the form for tasks has had three of these for longer */
    {"peer-tune", " learned forget "},
    {0},
};

/* Return the number of the release in which an option came, from 0. Options of no release have the highest one. A row
 * for one form of a program overrides that for the whole program. */
static unsigned release_of (const char *program, const char *name)
{
    char word[64];
    unsigned number = 0, found = 0;
    size_t found_length = 0;
    snprintf (word, sizeof word, " %s ", name);
    for (size_t i = 0; i < sizeof releases / sizeof *releases; i++) {
        const released *row = &releases[i];
        size_t length = row->program ? strlen (row->program) : 0;
        number += !length;
        if (length > found_length && strncmp (program, row->program, length) == 0 &&
            (!program[length] || program[length] == ' ') && strstr (row->names, word)) {
            found = number;
            found_length = length;
        }
    }
    return found_length ? found : number;
}

/* Does a newer option begin with these letters, and no other that is as old or older? */
static bool must_be_kept (const char *program, const struct option *options,
                          const struct option *own, size_t length)
{
    unsigned age = release_of (program, own->name);
    bool contested = false;
    for (; options->name; options++) {
        if (options == own || strncmp (options->name, own->name, length) != 0)
            continue;
        if (!options->name[length] || release_of (program, options->name) <= age)
            return false;
        contested = true;
    }
    return contested;
}

void abbreviations_keep (const char *program, const struct option *options, long_option_table *to)
{
    size_t n = 0, used = 0;
    for (; n < LONG_OPTIONS_MAX && options[n].name; n++)
        to->options[n] = options[n];
    for (const struct option *option = options; option->name; option++) {
        for (size_t length = 1; option->name[length]; length++) {
            if (n == LONG_OPTIONS_MAX || used + length >= sizeof to->texts ||
                !must_be_kept (program, options, option, length))
                continue;
            to->options[n] = *option;
            to->options[n++].name = memcpy (&to->texts[used], option->name, length);
            to->texts[used + length] = '\0';
            used += length + 1;
        }
    }
    to->options[n] = (struct option){0};
}
