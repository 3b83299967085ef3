/* Directories in which hosts that share a file system with the submitter write large outputs (worker/root/staging.c).
 * The commit renames those files into place, so their bytes never pass the submitter.
 *
 * A run has one hidden area on each such file system, with a directory for each command. The submitter makes and
 * removes both, so a lost host leaves nothing behind. The areas of a killed run are removed by the next one. Any
 * thread. */
#ifndef PXI_COMMANDS_FILES_STAGING_H
#define PXI_COMMANDS_FILES_STAGING_H

#include <pthread.h>

#include "commands/files/streams.h"
#include "commands/support/table.h"

/* Zeros: none. */
typedef struct staging {
    pthread_mutex_t lock;
    table areas; /* by the directory that holds them */
} staging;

/* Answer a RECORD_WANT_STAGING, and add the directory to those of the command. */
void staging_serve (staging *of, const exports *command, uint64_t serial, const record *request,
                    streams *outputs, text *to);
void staging_remove (staging *of);
/* Remove the areas and marks that killed runs have left in ~/.cache, in the start directory and in its parent, even
 * if this run has made none. */
void staging_sweep (void);

#endif
