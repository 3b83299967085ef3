/* The export policy: which of the submitter's files a remote command may read and write. A worker is not trusted, so
 * every request and every log is checked against this. A policy that is too narrow only costs a local run.
 *
 * Its rules never change after it was made, so any thread may use it. */
#ifndef PXI_COMMANDS_FILES_EXPORTS_H
#define PXI_COMMANDS_FILES_EXPORTS_H

#include <stdbool.h>

#include "commands/protocol/records.h"

typedef struct exports exports;

/* Lists end with NULL, and may be NULL. */
typedef struct exports_plan {
    const char *directory;      /* absolute; commands start there */
    char *const *environment;   /* of the user */
    const char *const *words;   /* of the command, possibly with replacement strings */
    const char *const *secrets; /* the key and the cluster file, which are never exported */
    const char *const *served;  /* directories of hosts that commands see from the submitter */
    const char *spool;          /* --spool, absolute; NULL or "" = none */
    const char *const *reads;   /* --read */
    bool has_options;           /* the user can add --with, so advice may name it */
    bool may_lend;              /* its system software (lending.h) */
} exports_plan;

/* The paths that one command names. */
typedef struct exports_names {
    const char *const *words;  /* as they are executed: a shell command is behind `/bin/sh -c` */
    const char *const *inputs; /* of the command */
    const char *const *with, *const *returns; /* --with and --return, filled in */
    const char *const *arguments;             /* possible paths among the arguments of calls */
} exports_names;

/* Make the policy of a job: its project, its software, temporary files, and the export lists. If the saved list cannot
 * be read, no file is exported, and advice says so. The plan is copied. NULL: out of memory. */
exports *exports_new (const exports_plan *plan);
/* The same for the compilers of peer-cc, which has no --with. Their inputs are read-only, and hide what a host has at
 * the same paths, even if they are missing. An input that is a directory includes the repository around it. */
exports *exports_new_for_compiler (const exports_plan *plan);
/* Make the policy of one command of a job, which must outlive it. NULL: out of memory. */
exports *exports_for_command (const exports *job, const exports_names *names);
/* Make the policy of a command for a host that has proved to run under the user's account (marks.h). Below `reach`,
 * it may see every file that is not private, and change those that the project's rules would allow. It still gets only
 * exported content, and reads the rest from its own mounts. "" reaches everywhere; any other directory leaves out the
 * user's home. Both arguments must outlive the policy, which is for free (). NULL: out of memory. */
exports *exports_widen (const exports *command, const char *reach);
void exports_free (exports **of);
/* Return false if the user's saved list has changed since the policy of a job was made. */
bool exports_are_current (const exports *job);

/* Return the present time of the file system on which commands start. */
int64_t exports_now_ns (const exports *of);
/* Return true if a canonical path lies in /tmp or the like, but not in a home directory there. `of` may be NULL. */
bool exports_is_temporary (const exports *of, const char *path);

/* Add the directories of the user's software outside the project and the system, each with a NUL byte. */
void exports_list_software (const exports *job, text *to);
/* Return true if a log has a symbolic link that leads to a data file which each host has for itself. Add the paths that
 * have to be inputs of a compiler to prevent that, as far as they may be, each with a NUL byte. */
bool exports_list_unserved (const exports *command, const void *log, size_t size, text *to);

#endif
