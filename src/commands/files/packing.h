/* Which files travel with commands: files that are named by a word of the command, by an input, by --with or --return,
 * and those that the same command has brought here before. Inputs and --with can also name folders.
 *
 * peer-run sends the files of all commands once to each host, and the others with their command. An absolute path to
 * such a file is replaced by one that leads there from the directory of peer-run, since on other hosts it leads
 * elsewhere. The programs and libraries of a system are those of each host, and the user's software keeps its paths. */
#ifndef PXI_COMMANDS_FILES_PACKING_H
#define PXI_COMMANDS_FILES_PACKING_H

#include <peerexec/peer.h>

#include "commands/files/history.h"
#include "commands/files/manifest.h"
#include "commands/files/needs.h"
#include "commands/protocol/template.h"
#include "commands/input/sources.h"

typedef struct packing packing;

typedef struct packing_plan {
    const char *home;           /* the directory of peer-run */
    const char *const *words;   /* of the command; they outlive the packing */
    size_t n_words, n_inputs;   /* inputs of one command, at most */
    const char *const *with;    /* --with, as of template_text (); NULL last */
    const char *const *returns; /* --return, the same */
    const history *history;     /* in earlier runs; NULL = not known */
    const char *spool;          /* --spool; "" or NULL = none */
    const needs *needs;         /* programs that keep their paths; NULL = none */
    const manifest_carrier *carrier;
    bool stays;   /* --server: inputs are no words, and name no files */
    bool repeats; /* as in template_values */
} packing_plan;

/* NULL: `why` says what is wrong. */
packing *packing_new (const packing_plan *plan, char why[PX_WHY_SIZE]);
void packing_free (packing **of);
/* Return the words with other paths in them, as many as there were. */
const char *const *packing_words (const packing *of);
/* Return what all commands have. */
const manifest *packing_shared (const packing *of);
/* Take what one command has besides. `told` becomes its inputs with other paths, for inputs_free (); none = they name
 * no files. `notes` gets those of absolute paths (commands/protocol/protocol.h). False: `why` says what is wrong. */
bool packing_take (const packing *by, const inputs *with, uint64_t number, manifest *to,
                   inputs *told, text *notes, char why[PX_WHY_SIZE]);

#endif
