/* The temporary files and directories that the remote requests of a driver have created. They are exported to all later
 * requests, so a subtask can use those of its parent, and a worker can keep one open between two calls. So are
 * those of a command that publishes live files, since it goes on using them after a commit.
 *
 * The submitter derives them from its own commits, so a worker cannot claim a name that another program has made. A
 * name counts only while it has the inode that the last commit left there. Any thread may call these functions. */
#ifndef PXI_COMMANDS_FILES_TEMPORARIES_H
#define PXI_COMMANDS_FILES_TEMPORARIES_H

#include "commands/files/exports.h"

typedef struct temporaries temporaries;

/* NULL: out of memory. */
temporaries *temporaries_new (void);
void temporaries_free (temporaries *of);

/* Return true if a request has created this name, which is directly in a temporary directory. */
bool temporaries_have (temporaries *of, const char *path);
/* Before a commit: add the temporary names that the log changes and that are missing or ours.
 * They are exported from now on, since the commit tells the worker their new states. */
void temporaries_begin (const exports *command, const void *log, size_t size, text *names);
/* After that commit: note what these names are now. */
void temporaries_end (const exports *command, const text *names, bool is_committed);

#endif
