/* The store of this process: values that persistent workers leave on their host (protocol/driven.h). */
#ifndef PXI_COMMANDS_WORKER_STORE_H
#define PXI_COMMANDS_WORKER_STORE_H

#include "commands/protocol/driven.h"
#include "commands/worker/work.h"

/* Return the directory of the store, which stays open. 0 = there is none, and values are sent inside packets. */
int store_open (const work *of);
/* Fetch those of `n` values that the store is missing. The worker reports a value that could not be fetched. The
 * references need not be aligned. */
void store_fetch (const work *of, const char *values, size_t n);
/* Copy those of `n` files of --spool that the store is missing, as far as there is room. `files` are driven_file. */
void store_fetch_files (const work *of, const char *files, size_t n);
/* The task no longer needs these files. They stay until others need the room. */
void store_release_files (const work *of, const char *files, size_t n);
/* Remove files that no further task will name. One that is still in use is evicted later. */
void store_remove_files (const work *of, const char *files, size_t n);
/* Remove `n` values. */
void store_drop (const work *of, const char *values, size_t n);
/* Publish the file that a worker has named by value->id, and complete the reference. If that fails, the file is removed
 * and the reference is left without a size. */
void store_publish (const work *of, px_data *value);

#endif
