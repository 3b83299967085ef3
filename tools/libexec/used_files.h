/* The files outside the system directories that a program uses in an executor. */
#ifndef TOOLS_LIBEXEC_USED_FILES_H
#define TOOLS_LIBEXEC_USED_FILES_H

#include <stdbool.h>

#include <peerexec/executor.h>

/* Start recording. `temporary` is the job's directory, or NULL. `has_files`: files were shipped with the program. */
void used_files_begin (const char *temporary, bool has_files);
/* The program has initialized itself, and runs tasks from now on. */
void used_files_tasks_begin (void);
px_used_file_fn used_files_get;

#endif
