/* Whether a file is still as a command saw it. Private to this directory. */
#ifndef PXI_COMMANDS_FILES_CHANGES_H
#define PXI_COMMANDS_FILES_CHANGES_H

#include "commands/files/facts.h"

typedef enum change_extent {
    CHANGES_NONE,
    CHANGES_CTIME, /* as by a new hard link: content and permissions are the same */
    CHANGES_REAL,
} change_extent;

/* Compare a file with a RECORD_SAW, and set its present state. A hidden path has changed whatever the record claims, so
 * the answer reveals nothing. */
change_extent changes_since (facts *of, const record *saw, file_state *now);
/* Add a RECORD_CHANGED unless the file is as in a RECORD_SAW. */
void changes_report (facts *of, const record *saw);
/* Add a RECORD_CHANGED for each writable name, except directories, that has changed since it was added to the reply.
 * The others then had their states at one instant. */
void changes_report_added (facts *of);

#endif
