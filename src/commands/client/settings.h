/* The options of peer-run where it runs commands. */
#ifndef PXI_COMMANDS_CLIENT_SETTINGS_H
#define PXI_COMMANDS_CLIENT_SETTINGS_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "cli/logins.h"
#include "commands/policy/control.h"
#include "commands/client/fleet.h"
#include "commands/client/joblog.h"
#include "cli/options.h"
#include "core/need.h"

struct settings {
    fleet_plan fleet; /* as far as options say it */
    sources_plan from;
    struct login_options logins;
    list_option files, join, environment, with, returns, reads, live, numbers;
    uint64_t take, tries, lines;
    const char *joblog, *halt, *timeout, *delay, *jobs, *delimiter, *separator, *header;
    const char *tag, *results, *block, *json, *load, *memory, *shared;
    const char *mark, *termseq, *reserved, *tmpdir, *software;
    const char *spool, *workdir, *profile;
    const char *saved_kind; /* --save-export */
    bool lists_exports;
    uint64_t driver;            /* a descriptor; 0 = none */
    char spool_path[PATH_MAX];  /* absolute; "" = none */
    char need[PXI_NEED_SIZE];   /* with that of --memory */
    bool has_tries, is_counted; /* --retries and -n were given */
    bool has_need;              /* --need was given */
    bool tunes, no_profile, no_learn;
    bool uses_hosts_software; /* --software host */
    bool csv, fills, groups, heads, ignored;
    bool repeats_unasked; /* -n alone repeats words, which it does not in GNU parallel */
    bool splits, is_plus, is_quoted, cites; /* -m, --plus, -q, --citation */
    bool is_attached; /* set by the caller: the options are those of a job that was detached */
    bool appends;     /* the job log is one that was there */
    bool bar, eta, in_order, resume, resume_failed, dry_run, not_empty, tagged, pipe, verbose;
};

/* Read all words up to `first`, the index of the command. `log` stays NULL without --joblog. */
options_end settings_read (int argc, char **argv, struct settings *read, control_limits *limits,
                           joblog **log, int *first);

/* Return true if the options in front of `first` are those of a call (commands/cc/call.h). */
bool settings_are_of_call (const struct settings *read, char **argv, int first);

/* Return the first word after the program's name that is neither an option of commands nor its value. */
char **settings_skip_options (char **argv);

/* Return true if the command line has an option that `others` lacks, and that commands have. `is_all` becomes true if
 * it has nothing but options. */
bool settings_are_among (char **argv, const option_table *others, bool *is_all);

#endif
