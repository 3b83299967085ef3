/* Generated logs. A generator changes the files in the current directory as a local command would, and logs each change
 * that succeeds. So the kernel, and not a model, says what a commit of that log must produce. */
#ifndef PXT_COMMANDS_LOGS_H
#define PXT_COMMANDS_LOGS_H

#include "commands/protocol/records.h"

/* Replace all in the current directory by the files that generated commands start with. */
void logs_reset (void);
/* Run the command of a seed, and add its log. */
void logs_generate (uint64_t seed, text *log);
/* Return a line for each name below a directory, with its mode, links, chosen time and a checksum. The caller frees
 * it. */
char *logs_describe (const char *directory);
/* Append a marker to one of the regular files in the current directory, if there is any, and return true. */
bool logs_edit (uint64_t choice);
/* Return true if a file below the current directory contains that marker. */
bool logs_has_edit (void);
void logs_remove_all (const char *directory);

#endif
