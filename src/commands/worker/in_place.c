#include "commands/worker/in_place.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/print.h"
#include "commands/worker/attempt.h"
#include "commands/worker/setup.h"

enum { TOO_NEW_MS = 10 };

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

/* Send one request, and return the first record of this kind in its reply. */
static bool ask_for (work *of, const record *request, record_kind kind, record *told)
{
    text question = {0};
    record_reader reply = {0};
    record_add (&question, request);
    bool is_found = false;
    if (!question.failed &&
        attempt_ask (of, QUESTION_LOOK, question.bytes, question.size, &reply) == REPLY_GO) {
        while (!is_found && record_next (&reply, told))
            is_found = told->kind == kind;
    }
    free (question.bytes);
    errno = ESTALE;
    return is_found;
}

static bool fetch_content (work *of, const char *path, int fd)
{
    record file, block;
    if (!ask_for (of, &(record){RECORD_WANT_FILE, .path = path}, RECORD_FILE, &file) ||
        !S_ISREG (file.state.mode))
        return false;
    for (record want = {RECORD_WANT_BLOCK, .state = file.state, .path = path};
         want.offset < file.state.size;) {
        if (!ask_for (of, &want, RECORD_BLOCK, &block) ||
            (block.flags ? block.flags != BLOCK_TOO_NEW
                         : !pxi_file_write (fd, block.bytes, block.size)))
            return false;
        if (block.flags)
            poll (NULL, 0, TOO_NEW_MS);
        else
            want.offset += BLOCK_BYTES;
    }
    return true;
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
