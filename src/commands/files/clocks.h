/* The clocks of file systems. A file server stamps files by its own clock, which may be hours off. So a time stamp is
 * compared only with the time of its own file system.
 *
 * `path` is an absolute path on `device`. Any thread may call these functions. */
#ifndef PXI_COMMANDS_FILES_CLOCKS_H
#define PXI_COMMANDS_FILES_CLOCKS_H

#include "commands/protocol/records.h"

/* Return the present time of the file system. It may be too low by the duration of a request and the granularity of
 * time stamps. It is this host's time if the clocks agree, or if the user cannot create a file to find out. */
int64_t clocks_now_ns (const char *path, uint64_t device);
/* Return the time stamp that a file would get now, so that no later change looks older. This may ask the server. */
int64_t clocks_stamp_ns (const char *path, uint64_t device);
/* Return true if a file's ctime is later than a Unix time of this host. Where the skew is too inexact to decide, the
 * first function returns true, and the second false. */
bool clocks_may_have_changed (const char *path, const file_state *state, int64_t since_ns);
bool clocks_has_changed (const char *path, const file_state *state, int64_t since_ns);

#endif
