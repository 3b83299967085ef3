/* A detached job as releases before 0.8.0 have stored it. Its input has no version, and is read by its layout. */
#ifndef PXI_COMMANDS_MIGRATION_STATE_H
#define PXI_COMMANDS_MIGRATION_STATE_H

#include "commands/files/version1.h"
#include "commands/protocol/detached.h"
#include "commands/protocol/place.h"

typedef enum old_release {
    RELEASE_0_3,
    RELEASE_0_4,
    RELEASE_0_5,
    RELEASE_0_6,
    RELEASE_0_7,
    RELEASES
} old_release;

/* A plan in today's form. Its texts are those of the stored one. */
typedef struct old_plan {
    old_release release;
    command_plan head;
    const char *words;
    size_t words_size;
    command_place place;
} old_plan;

/* ---- plans.c ---------------------------------------------------------------------------------- */

/* False: no release has stored these bytes, or memory ran out. Otherwise the caller frees the place. */
bool old_plan_read (const char *bytes, size_t size, old_plan *read);

/* ---- archives.c: release 0.3.0 ---------------------------------------------------------------- */

/* Read the manifest of all commands from a memo, and move *at to the first command. False: it is malformed. */
bool archive_read_shared (const char **at, const char *end, version1_manifest *read);
/* Read the manifest of the next command. False: it is malformed. */
bool archive_read_own (const char **at, const char *end, version1_manifest *read);
/* Add a snapshot with the files of an archive, whose paths are relative to `home`. False: it is malformed. */
bool archive_convert (const char *home, const version1_manifest *manifest, const char *archive,
                      size_t size, text *to);
/* Add a piece in today's form. Set *is_local if the command writes to absolute paths, which only a host of 0.3.0 could
 * redirect. False: it is malformed. */
bool archive_convert_piece (const char *home, const version1_manifest *manifest, const char *piece,
                            size_t size, text *to, bool *is_local);

#endif
