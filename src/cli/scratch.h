/* The folder for temporary files of a job's tasks: TMPDIR of px_exec and of all that its tasks start. Only their user
 * can look into it, and it goes with the job. */
#ifndef PXI_CLI_SCRATCH_H
#define PXI_CLI_SCRATCH_H

#include <limits.h>
#include <sys/types.h>

typedef struct scratch {
    char path[PATH_MAX]; /* "" = there is none: tasks have the TMPDIR that the peer has */
} scratch;

/* Make a folder in $TMPDIR, or in /tmp where that is not possible. Return a descriptor, or -1, that keeps
 * scratch_sweep () from removing the folder as long as it is open. */
int scratch_make (scratch *folder);
/* Remove the folders of this user whose processes are gone, as after a power cut. */
void scratch_sweep (uid_t owner);
/* Remove what is in it: the next job finds an empty folder. */
void scratch_empty (const scratch *folder);
void scratch_remove (const scratch *folder);

#define SCRATCH_MARK_STEM ".peer-run-" /* begins the name of a mark */

/* Make an empty private file with a new name, and remove such files that killed processes have left in that directory.
 * Return a descriptor as scratch_make () does. `path` becomes "" on failure, and errno says why. */
int scratch_make_mark (const char *within, char path[PATH_MAX]);
/* The same for a private directory whose name begins with `stem`, of at most 20 bytes. */
int scratch_make_in (const char *within, const char *stem, scratch *directory);
/* Remove the files and directories with either stem that killed processes of `owner` have left in a directory.
 * `other_stem` may be NULL. */
void scratch_sweep_in (const char *within, const char *stem, const char *other_stem, uid_t owner);

#endif
