/* A unit of software: a file, a symbolic link, or a folder with all that is in it, which commands find at the same
 * absolute path on every host. Its key is a digest of the names, modes and contents of its files. */
#ifndef PXI_COMMANDS_PROTOCOL_UNIT_H
#define PXI_COMMANDS_PROTOCOL_UNIT_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/file.h>

#include "commands/protocol/shell.h"

enum { UNIT_KEY_SIZE = 32 /* digits */ };
#define UNIT_NAME "unit" /* of the unit itself in its archive */

typedef struct unit {
    char key[UNIT_KEY_SIZE + 1];
    uint64_t size;     /* of all its files */
    uint64_t identity; /* tells it from other files of this kernel */
    const char *path;
} unit;

/* Return the identity of what is at the path; 0 = nothing is. */
uint64_t unit_identity (const char *path);
/* Describe the unit at the path. A large one is read only if it has changed since the last call on this host.
 * False: errno says why. */
bool unit_look (const char *path, unit *seen);
/* Write a unit to an open file, as an archive. False: errno says why; ESTALE = it has changed. */
bool unit_pack (const unit *packed, int to);
/* Make UNIT_NAME in an open folder from such an archive. False: errno says why. */
bool unit_unpack (int archive, int folder);

/* Return a unit as one string, which the caller frees. NULL: out of memory. */
char *unit_print (const unit *printed);
/* Read such a string, which keeps the path. False: it is none. */
bool unit_read (const char *string, unit *read);

/* Add the text of a note (NOTE_UNIT) that names the archive of a unit. With `why`, it says why there is none. */
void unit_add_note (text *to, const unit *of, const px_file *archive, const char *why);
/* Return true if the note is about this unit. `*why` becomes NULL if it names an archive. */
bool unit_read_note (const char *note, const unit *of, px_file *archive, const char **why);

#endif
