#include "commands/worker/in_place.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/print.h"
#include "commands/worker/attempt.h"
#include "commands/worker/download.h"
#include "commands/worker/setup.h"

in_place_answer in_place_check (work *of, char path[PATH_MAX])
{
    record_reader reply;
    record unshared;
    if (attempt_ask (of, QUESTION_PATHS, NULL, 0, &reply) != REPLY_GO)
        return IN_PLACE_UNWANTED;
    if (mounts_have_all (&of->setup->mounts, reply, &unshared))
        return IN_PLACE_FITS;
    strcpy (path, unshared.path);
    return unshared.flags & FILE_IS_INPUT ? IN_PLACE_LACKS_ARGUMENT : IN_PLACE_LACKS_WORD;
}

/* ---- the files of --spool --------------------------------------------------------------------- */

void in_place_name_spool (const work *of, char path[PATH_MAX])
{
    const char *within = getenv ("TMPDIR");
    pxi_format (path, PATH_MAX, "%s/spool-%" PRIx64, within && *within == '/' ? within : "/tmp",
                of->plan->nonce);
}

static bool fetch_content (work *of, const char *path, int fd)
{
    text request = {0};
    record_reader reply = {0};
    record file = {0};
    int error = 0;
    record_add (&request, &(record){RECORD_WANT_FILE, .path = path});
    attempt_look (of, &request, &reply);
    free (request.bytes);
    while (file.kind != RECORD_FILE && record_next (&reply, &file))
        continue;
    const bool is_whole =
        S_ISREG (file.state.mode) && !download_file (&(download){of->task, attempt_look, of, NULL},
                                                     path, &file.state, fd, &error);
    errno = error ? error : ESTALE;
    return is_whole && !error;
}

/* The workers of a host share the directory, so a file gets its name when it is whole. A file that the submitter
 * lacks is the worker's to report. */
static bool fetch (work *of, const char *directory, const char *name)
{
    char path[PATH_MAX], own[PATH_MAX], temporary[PATH_MAX];
    pxi_format (own, sizeof own, DRIVEN_FILE_PREFIX "%s", name);
    if (of->store && faccessat (of->store, own, F_OK, 0) == 0)
        return true;
    pxi_format (path, sizeof path, "%s/%s", of->place.spool, name);
    pxi_format (own, sizeof own, "%s/%s", directory, name);
    pxi_format (temporary, sizeof temporary, "%s/.XXXXXX", directory);
    if (access (own, F_OK) == 0 || !record_path_is_valid (path))
        return true;
    int fd = mkostemp (temporary, O_CLOEXEC);
    if (fd < 0)
        return false;
    if (pxi_file_close (fd, fetch_content (of, path, fd)) && rename (temporary, own) == 0)
        return true;
    const int error = errno;
    unlink (temporary);
    errno = error;
    return error == ESTALE;
}

bool in_place_fetch_spooled (work *of, const char *packet, size_t size)
{
    char directory[PATH_MAX];
    in_place_name_spool (of, directory);
    if (mkdir (directory, S_IRWXU) != 0 && errno != EEXIST)
        return false;
    bool is_done = true;
    for (const char *name = NULL;
         is_done && (name = driven_next_spooled (packet, size, of->plan->is_driven, name));)
        is_done = fetch (of, directory, name);
    return is_done;
}
