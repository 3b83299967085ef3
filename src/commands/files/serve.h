/* The submitter's replies to workers: facts about files, as records. No symbolic link is followed, and nothing is
 * revealed that the export policy withholds. Any thread. */
#ifndef PXI_COMMANDS_FILES_SERVE_H
#define PXI_COMMANDS_FILES_SERVE_H

#include "commands/files/exports.h"
#include "commands/files/recall.h"

/* Add what a command is likely to need at its start: RECORD_DISK, RECORD_SERVED, its start directory, the paths that it
 * names with the content of small files, and what earlier commands read. `earlier` may be NULL.
 * `submitted_ns` is as in facts.h. */
void serve_start (const exports *command, recall *earlier, uint64_t submitted_ns, text *to);
/* Add the replies to RECORD_WANT_ requests and to RECORD_SAW. Return false if they are malformed. */
bool serve_requests (const exports *command, const void *requests, size_t size, text *to);
/* Return a descriptor of a file that had this state before it was replaced. -1 = there is none. */
typedef int serve_version_fn (void *context, const file_state *wanted);
/* The same as serve_requests (), but blocks may come from replaced files. */
bool serve_with_versions (const exports *command, const void *requests, size_t size,
                          serve_version_fn *open_version, void *context, text *to);

#endif
