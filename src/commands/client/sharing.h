/* The user's files as one run shares them with remote hosts: the export policy, the paths that each command names, and
 * their scratch files. */
#ifndef PXI_COMMANDS_CLIENT_SHARING_H
#define PXI_COMMANDS_CLIENT_SHARING_H

#include "commands/client/settings.h"
#include "commands/files/origin.h"
#include "commands/support/table.h"
#include "commands/template/template.h"

enum { SHARING_OPTIONS = 2 /* --with, and --return with --live and --workdir */ };

typedef struct sharing {
    exports *exports; /* NULL = all commands run in place */
    recall *earlier;
    bool is_ordered;                     /* -j 1: commands are committed in input order */
    template *program;                   /* of a persistent worker; NULL = there is none */
    template **options[SHARING_OPTIONS]; /* NULL last */
    text software;                       /* with --software host */
    const char **hosts_paths;
    char **live;       /* the patterns of --live */
    uint64_t n_remote; /* commands that were committed */
    table scratch;     /* the number of the first command that has reported each scratch file */
    bool has_warned_of_scratch, has_warned_of_secrets;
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
/* Add the temporary directories to those paths, as with --with. False: out of memory. */
bool sharing_name_temporary (sharing_names *memory, exports_names *names);
void sharing_names_free (sharing_names *of);

/* Take the scratch files in the note of a result (FAULT_NONE). Return one that another command has used too, once in a
 * run; else NULL. */
const char *sharing_find_scratch (sharing *in, uint64_t number, const char *note, size_t size);
/* Say once which variables remote commands lacked. */
void sharing_tell (sharing *of, const origin *from);

#endif
