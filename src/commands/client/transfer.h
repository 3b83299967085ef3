/* Files of commands on their way to other hosts and back. */
#ifndef PXI_COMMANDS_CLIENT_TRANSFER_H
#define PXI_COMMANDS_CLIENT_TRANSFER_H

#include "commands/client/fleet.h"
#include "commands/files/origin.h"
#include "commands/files/packing.h"
#include "commands/files/writeback.h"

typedef struct transfer transfer;

typedef struct transfer_plan {
    const char *const *with;    /* --with; NULL last */
    const char *const *returns; /* --return; NULL last */
    origin *origin;
    const needs *needs;
} transfer_plan;

/* Find the files of all commands when the peers of the fleet are there. NULL: out of memory, which was said. */
transfer *transfer_new (const transfer_plan *plan, fleet_plan *to);
void transfer_free (transfer **of);
/* Run a command with its files, as fleet_begin () does. They are noted in `own`, for manifest_free () while the
 * fleet is open. False: something is wrong with a file, and that was said; the command runs all the same. */
bool transfer_begin (transfer *by, fleet *to, const fleet_command *begun, manifest *own,
                     uint64_t *serial);
/* Return the files that all commands have. */
const manifest *transfer_shared (const transfer *of);
/* Put the files of a command at their places. If that fails, it was said. In a conflict, the files go to the folder
 * `rejects`, unless it is NULL. */
writeback_answer transfer_end (transfer *by, const manifest *own, const fleet_end *ended,
                               writeback_fault *fault, const char *rejects);
/* Write the path of a folder for files that the command of this number could not put at their places, and return it:
 * peer-run.returned/NUMBER. It is not there yet; one of an earlier run stays. */
const char *transfer_rejects (const char *home, uint64_t number, char path[PATH_MAX]);
/* Remove such a folder with all that is in it. */
void transfer_remove_rejects (const char *path);
/* Forget the bytes of these files. Outputs may wait long for their turn, and need less memory without them. */
void transfer_forget (fleet_end *of);

#endif
