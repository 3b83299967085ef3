/* The files that a compilation may read, as another host needs them to put up the same paths (worker/mirror.h). What
 * each file includes is kept between compilations, as long as its size and its times stay.
 *
 * Headers travel in packs, which a host gets once. A few new ones go with their compilation, as the source does. */
#ifndef PXI_COMMANDS_CC_READS_H
#define PXI_COMMANDS_CC_READS_H

#include <peerexec/peer.h>

#include "commands/cc/toolchain.h"

typedef struct reads reads;

typedef struct reads_list {
    text archive; /* commands/protocol/archive.h, with ARCHIVE_LARGE for a mirror_packed */
    text notes;   /* NOTE_COVERED, NOTE_WRITTEN */
} reads_list;

/* Packs are offered by this peer. NULL: out of memory. */
reads *reads_new (px_peer *peer);
/* After the peer has been closed. */
void reads_free (reads **of);
/* List what a compilation in this folder needs. Return NULL, or why it has to stay here; "" = that is no news to the
 * user. The caller frees the list. */
const char *reads_find (reads *by, const char *folder, const compilation *of, const toolchain *with,
                        reads_list *found);

#endif
