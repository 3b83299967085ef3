/* Commands that run in place on a remote host, because it shares the submitter's directory. */
#ifndef PXI_COMMANDS_WORKER_IN_PLACE_H
#define PXI_COMMANDS_WORKER_IN_PLACE_H

#include "commands/worker/work.h"

#define IN_PLACE_VARIABLE                                                                          \
    "PEEREXEC_IN_PLACE" /* tells a persistent worker that it sees the user's files */

typedef enum in_place_answer {
    IN_PLACE_FITS,
    IN_PLACE_LACKS_WORD,     /* a path in the words or options of the command is not shared */
    IN_PLACE_LACKS_ARGUMENT, /* an argument of a call is not, or the path of an earlier abort */
    IN_PLACE_UNWANTED,       /* the submitter does not want this attempt */
} in_place_answer;

/* Check that this host shares every path that the command names. If not, write the first other one. */
in_place_answer in_place_check (work *of, char path[PATH_MAX]);

/* The directory of --spool is usually in the submitter's memory. Write the one that stands for it on this host. */
void in_place_name_spool (const work *of, char path[PATH_MAX]);
/* Copy the files that a packet names into that directory, unless this host's store has them. False: errno says why. */
bool in_place_fetch_spooled (work *of, const char *packet, size_t size);

#endif
