/* Names that a command misses in this host's system software (protocol/system.h). The submitter is asked whether it has
 * them. Its answers are kept for the run, since programs probe for the same optional files at each start. */
#ifndef PXI_COMMANDS_WORKER_MISSES_H
#define PXI_COMMANDS_WORKER_MISSES_H

#include "commands/protocol/place.h"
#include "commands/protocol/records.h"
#include "commands/protocol/system.h"

typedef struct misses {
    system_use use;
    const place_process *from;
    bool (*ask) (void *context, const text *requests, record_reader *reply);
    void *context;
} misses;

/* Note that a path is missing. Return false if the command must be aborted, with *cause. */
bool misses_note (const misses *of, const char *path, abort_cause *cause);
/* Add the names that only the submitter has in a directory, as in RECORD_LISTING. Programs such as Python look only for
 * the names that a listing shows. False: the submitter is lost. */
bool misses_list (const misses *of, const char *directory, text *to);
/* Return false if the submitter has no files of its own at a path: it has nothing there, an empty directory, or the
 * very directory that this host has. */
bool misses_are_possible (const misses *of, const char *path);
/* Add a RECORD_NOTICE. */
void misses_add_notice (text *to, system_notice kind, const char *about);

#endif
