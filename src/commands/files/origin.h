/* The directory and the environment of peer-run, as hosts of commands need to know them: see protocol/place.h. */
#ifndef PXI_COMMANDS_FILES_ORIGIN_H
#define PXI_COMMANDS_FILES_ORIGIN_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include "commands/protocol/place.h"
#include "commands/support/text.h"
#include "commands/host/variables.h"

typedef struct origin_plan {
    const char *shared;       /* --shared: directory that all hosts have; NULL = none */
    const char *workdir;      /* as in command_place; NULL = none */
    bool alone;               /* no other host takes part */
    const char *const *names; /* --env: of variables; "_" = all */
    size_t n_names;
    const char *const *words; /* of the command */
    size_t n_words;
    uint64_t cpus; /* --cpus */
    bool is_detached;
    bool uses_hosts_software; /* --software host */
} origin_plan;

enum { ORIGIN_LOCALES_MAX = 5 };

typedef struct origin {
    command_place place;
    char folder[PATH_MAX], mark[PATH_MAX], home[PATH_MAX];
    int mark_lock; /* descriptor that shows that the mark is in use; -1 = none */
    char zone[NAME_MAX + 1], zone_rule[NAME_MAX + 1];
    char user[1024], group[256];
    variables environment, ambient;
    text withheld;    /* the names of variables that look like secrets, and are not sent */
    bool has_private; /* variables that may be secrets */
    char **programs, **versions;
    const char *locales[ORIGIN_LOCALES_MAX + 1];
} origin;

/* False: what is wrong was said on standard error. */
bool origin_open (origin *made, const origin_plan *plan);
void origin_close (origin *of);

#endif
