/* The user's files as one run shares them with remote hosts: the export policy, the paths that each command names, and
 * what the user hears of commands that had to run locally. */
#ifndef PXI_COMMANDS_CLIENT_SHARING_H
#define PXI_COMMANDS_CLIENT_SHARING_H

#include "commands/client/settings.h"
#include "commands/files/origin.h"
#include "commands/protocol/template.h"

enum { SHARING_OPTIONS = 2 /* --with, and --return with --workdir */ };

typedef struct sharing {
    exports *exports; /* NULL = all commands run in place */
    recall *earlier;
    bool is_ordered;                     /* -j 1: commands are committed in input order */
    template *program;                   /* of a persistent worker; NULL = there is none */
    template **options[SHARING_OPTIONS]; /* NULL last */
    text software;                       /* with --software host */
    const char **hosts_paths;
    uint64_t n_remote, n_local; /* commands that were committed; that remote hosts could not run */
    uint32_t n_aborts;          /* in a row, with the cause of `last` */
    desk_verdict last;
} sharing;

/* The memory of an exports_names. */
typedef struct sharing_names {
    char **words, **inputs, **options[SHARING_OPTIONS];
} sharing_names;

/* `workdir` may be NULL. False: what is wrong was said. */
bool sharing_open (sharing *made, const struct settings *settings, const char *workdir,
                   origin *from);
void sharing_close (sharing *of);
/* List the paths that a command names. False: out of memory. sharing_names_free () follows in any case. */
bool sharing_name (const sharing *by, const template *command, const template_values *values,
                   sharing_names *memory, exports_names *names);
void sharing_names_free (sharing_names *of);

void sharing_note_commit (sharing *in);
/* A command has to run locally. */
void sharing_note_abort (sharing *in, const desk_verdict *verdict);
/* Return true if so many commands in a row had to run locally that no more are sent to other hosts. */
bool sharing_stays_local (const sharing *of);
/* Say at the end why commands ran locally, and which variables remote commands lacked. */
void sharing_tell (const sharing *of, const origin *from);

#endif
