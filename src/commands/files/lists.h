/* Export lists as text: the default one, and the one that the user saves (docs/reference/exports.md). */
#ifndef PXI_COMMANDS_FILES_LISTS_H
#define PXI_COMMANDS_FILES_LISTS_H

#include <limits.h>
#include <stdbool.h>

#include <peerexec/peer.h>

#include "commands/support/text.h"

/* default-exports explains the kinds. */
typedef enum list_kind {
    LIST_READ,
    LIST_WRITE,
    LIST_CACHE,
    LIST_NAMES,
    LIST_PRIVATE,
    /* Only in the default list. */
    LIST_SETTINGS,
    LIST_SCRATCH,
    LIST_SECRET,
    LIST_EXAMINE,
    LIST_EXAMINE_SAVED,
    LIST_ALIAS,
    LIST_KINDS
} list_kind;

enum { LISTS_SAVED_MAX = 1 << 20 /* bytes */ };

/* The text of default-exports. */
extern const char lists_default[];

/* Lines that were parsed are strings in a `text`. Each is its kind plus one as a byte, and then its operand. */
typedef struct list_line {
    list_kind kind;
    const char *operand;
    size_t next;
} list_line;

/* Go to the next of these lines. Start with a zeroed `line`. */
bool lists_next (const text *lines, list_line *line);
/* Add the lines of the default list. */
void lists_read_default (text *lines);
/* Write the path of the saved list, given $HOME and $XDG_CONFIG_HOME, which may be NULL. "" = there is none. */
void lists_find_saved (const char *home, const char *config, char path[PATH_MAX]);
/* Add the lines of a saved list, which may be missing. False: `why` has the fault, and nothing is added. */
bool lists_read_saved (const char *path, text *lines, char why[PX_WHY_SIZE]);
/* Write the operand of a line for a path that the user has typed. False: `why` says what is wrong with the path. */
bool lists_spell (const char *typed, const char *home, char operand[PATH_MAX],
                  char why[PX_WHY_SIZE]);
/* Add a line to a saved list, unless the list has it. False: `why` says why the list is unchanged. */
bool lists_save (const char *path, const char *kind, const char *operand, char why[PX_WHY_SIZE]);

#endif
