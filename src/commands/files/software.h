/* The user's software on its way to other hosts. All hosts hear which units the commands need (needs.h). A unit is
 * packed and offered only when a host has given a command back for want of it. */
#ifndef PXI_COMMANDS_FILES_SOFTWARE_H
#define PXI_COMMANDS_FILES_SOFTWARE_H

#include "commands/files/needs.h"
#include "commands/files/origin.h"

typedef struct software_unit software_unit;

typedef struct software {
    needs needs;
    software_unit *units;
    char **printed; /* as unit_print () has them; NULL last */
    size_t n;
    text notes; /* for each command: which units are offered */
} software;

/* Find the software of a command, and tell the origin of it. False: what is wrong was said. */
bool software_open (software *made, const char *const *words, size_t n_words, origin *to);
/* After the peer has been closed. */
void software_close (software *of);
/* Offer the units of these keys, each of which has a NUL byte behind it. */
void software_offer (software *of, px_peer *by, const char *keys, size_t size);

#endif
