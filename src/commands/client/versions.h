/* The programs and fonts that remote commands have used in another version than the submitter has. One thread at a
 * time. */
#ifndef PXI_COMMANDS_CLIENT_VERSIONS_H
#define PXI_COMMANDS_CLIENT_VERSIONS_H

#include <stdbool.h>

#include "commands/protocol/table.h"

/* Zeros: there are none. */
typedef struct versions {
    table hosts, programs;
    bool has_fonts;
} versions;

/* `name` is that of a program, or SYSTEM_FONTS. */
void versions_add (versions *to, const char *host, const char *name);
/* Print one warning about all of them, and forget them. Return false if there were none. */
bool versions_tell (versions *of);

#endif
