/* Backups of the files that the user has changed since a detached job was submitted. --attach copies such a file before
 * any command can change it. At the end, the copy is put beside the file if its content is no longer there, and is
 * dropped otherwise. Until then it is outside the project, where commands can neither list nor remove it.
 *
 * Both the copies and the stamps of the files that --attach has written are stored formats: see
 * docs/reference/compatibility.md. */
#ifndef PXI_COMMANDS_CLIENT_BACKUPS_H
#define PXI_COMMANDS_CLIENT_BACKUPS_H

#include "commands/protocol/records.h"

typedef struct backups backups;

/* Wait until no other --attach of the job runs. `submitted_ns` is Unix time. The stamps are in the directory `cache`;
 * "" = there is none. NULL: out of memory. */
backups *backups_open (uint64_t job, int64_t submitted_ns, const char *cache);
/* Recognise by their content the files that a committed log has written, since a killed --attach leaves no stamps. Call
 * this before the following functions. */
void backups_note_committed (backups *in, record_reader log);
/* Copy the user's versions of the files that a log overwrites, moves or removes. False: an error was printed. */
bool backups_add_log (backups *to, record_reader log);
/* Copy the changed files below the current directory, within limits, since a command that runs now may write any file.
 * Further calls do nothing. */
void backups_add_directory (backups *to);
/* Put the copies in place, also those of an --attach that was killed, and name them. False: an error was printed. */
bool backups_close (backups **of);

#endif
