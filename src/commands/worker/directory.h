/* A directory of its own for a command, below TMPDIR. It stands for the directory of peer-run: files that travel have
 * the same paths from there. All files are looked at again to find what the command has written, changed or removed. */
#ifndef PXI_COMMANDS_WORKER_DIRECTORY_H
#define PXI_COMMANDS_WORKER_DIRECTORY_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include <peerexec/task.h>

#include "commands/protocol/archive.h"
#include "commands/protocol/shell.h"

typedef struct directory_file directory_file;

typedef struct directory {
    char root[PATH_MAX];
    const char *folder; /* in which the command starts: `path`, which is the root or below it */
    char path[2 * PATH_MAX];
    px_task *task;         /* large files come and go for it */
    px_err err;            /* of such a file, which the task has told; PX_OK = none */
    directory_file *files; /* that were unpacked, by path */
    size_t n;
    bool is_sorted;
    text added;        /* paths of what the command has made, each with a NUL byte behind it */
    size_t inside_max; /* bytes of files that come back inside the result */
    bool has_own;      /* files besides those that all commands have */
    bool is_changed;   /* or may be: no other command can have it */
} directory;

typedef struct directory_plan {
    const char *home; /* the directory of peer-run */
    const char *files[2];
    size_t sizes[2]; /* of `files`: those of all commands, and those of this one */
    bool is_whole;   /* the root stands for /, so that absolute paths have their places below it */
} directory_plan;

/* Return PX_OK, or the error of the task, which is told. */
px_err directory_open (directory *made, px_task *task, const directory_plan *plan);
/* Make a link to an absolute path of this host, at its place below the root. False: something else is there. */
bool directory_link (directory *in, const char *path);
/* Add what has changed: all of it, or only paths that fit one of these patterns. False: errno says why. */
bool directory_collect (directory *from, char *const *patterns, text *to);
/* Remove it with all that is in it, or keep it for another command. */
void directory_close (directory *of);

#endif
