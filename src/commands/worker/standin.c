#include "commands/worker/standin.h"

#include <dirent.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/file.h"
#include "base/print.h"
#include "commands/protocol/absolute.h"
#include "commands/worker/blame.h"
#include "commands/worker/setup.h"
#include "commands/worker/unpack.h"

enum { DEPTH_MAX = 8 /* of folders below one that --return names */ };

static const char kinds[] = {NOTE_OWN, NOTE_LINKED, NOTE_STAYS, '\0'},
                  returns[] = {NOTE_RETURNS, '\0'};
#define PATH_OF(note) ((note) + strnlen (note, ABSOLUTE_IDENTITY_SIZE))

/* A host needs no stand-in for a folder that is the very one of peer-run. */
static bool is_wanted (const work *of, const char *note)
{
    char folder[PATH_MAX], identity[ABSOLUTE_IDENTITY_SIZE + 1];
    const place_host *own = &of->setup->host;
    if (note[-1] == NOTE_STAYS || of->setup->is_own)
        return false;
    absolute_folder (PATH_OF (note), folder, identity);
    return strncmp (own->boot, of->place.from.host.boot, sizeof own->boot) ||
           strncmp (note, identity, ABSOLUTE_IDENTITY_SIZE);
}

bool standins_are_wanted (const work *of)
{
    const char *note = NULL, all[] = {NOTE_OWN, NOTE_LINKED, NOTE_RETURNS, '\0'};
    while ((note = work_note (of, all, note)) && !is_wanted (of, note))
        continue;
    return note != NULL;
}

/* Return the longest note that the path begins with; NULL = none. */
static const char *find_note (const work *of, const char *path)
{
    const char *found = NULL;
    for (const char *note = NULL; (note = work_note (of, kinds, note));) {
        if (!strncmp (path, PATH_OF (note), strlen (PATH_OF (note))) &&
            (!found || strlen (note) > strlen (found)))
            found = note;
    }
    return found;
}

/* The user may have put a copy of the data on this host. Link to all that begins as the note does. */
static void link_all (standins *in, const char *note)
{
    char folder[PATH_MAX], path[PATH_MAX];
    struct stat status;
    bool is_folder = stat (note, &status) == 0 && S_ISDIR (status.st_mode);
    const char *slash = strrchr (note, '/'),
               *name = is_folder || !slash ? strchr (note, '\0') : slash + 1;
    pxi_format (folder, sizeof folder, "%.*s", (int)(name - note), note);
    DIR *all = opendir (folder);
    for (const struct dirent *next; (next = pxi_folder_next (&all));) {
        pxi_format (path, sizeof path, "%s/%s", folder, next->d_name);
        if (!strncmp (next->d_name, name, strlen (name)) && directory_link (in->own, path))
            text_push (&in->linked, path);
    }
}

static const char *visit (void *context, const absolute_word *found)
{
    standins *in = context;
    const char *note = find_note (in->of, found->path);
    if (!note || !is_wanted (in->of, note))
        return NULL;
    if (note[-1] == NOTE_LINKED)
        link_all (in, PATH_OF (note));
    in->is_used = true;
    return in->own->root;
}

char **standins_replace (standins *in, char *const *words, text *bytes)
{
    struct timespec now;
    clock_gettime (CLOCK_REALTIME_COARSE, &now);
    in->start_ns = archive_time (&now);
    absolute_visit (words, in->of->environment, visit, in, bytes);
    const char *at = text_end (bytes);
    bytes->bytes = (char *)(uintptr_t)at;
    return at ? (char **)(uintptr_t)text_strings (&at, at + bytes->size,
                                                  text_count ((const char *const *)words))
              : NULL;
}

/* An output with a NUL byte is no text: its parts may have their sizes written in front. */
static void remove_root (int fd, const char *root)
{
    struct stat status;
    size_t size = fstat (fd, &status) == 0 ? (size_t)status.st_size : 0, n = strlen (root);
    char *bytes = size ? mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;
    if (bytes == MAP_FAILED)
        return;
    char *end = bytes + size,
         *to = memchr (bytes, '\0', size) ? NULL : memmem (bytes, size, root, n);
    for (const char *from = to; to && from < end;) {
        const char *next = memmem (from + n, (size_t)(end - from) - n, root, n);
        next = next ? next : end;
        memmove (to, from + n, (size_t)(next - from) - n);
        to += (size_t)(next - from) - n;
        from = next;
    }
    off_t left = to ? to - bytes : status.st_size;
    munmap (bytes, size);
    if (left < status.st_size && ftruncate (fd, left) != 0)
        return;
}

/* Copy the files that fit a pattern, and that were written while the command ran, to their places below the root. */
static void copy_written (const standins *of, const char *pattern, int depth)
{
    glob_t found;
    struct stat status;
    char path[2 * PATH_MAX];
    if (glob (pattern, GLOB_NOSORT, NULL, &found) != 0)
        return;
    for (size_t i = 0; i < found.gl_pathc && stat (found.gl_pathv[i], &status) == 0; i++) {
        const char *name = found.gl_pathv[i];
        if (S_ISDIR (status.st_mode) && depth < DEPTH_MAX) {
            pxi_format (path, sizeof path, "%s%s", of->own->root, name);
            mkdir (path, status.st_mode | S_IRWXU);
            pxi_format (path, sizeof path, "%s/*", name);
            copy_written (of, path, depth + 1);
        } else if (S_ISREG (status.st_mode) && archive_time (&status.st_mtim) >= of->start_ns) {
            pxi_format (path, sizeof path, "%s%s", of->own->root, name);
            unlink (path);
            if (unpack_copy (name, path))
                chmod (path, status.st_mode);
        }
    }
    globfree (&found);
}

void standins_end (standins *of, const int outputs[2])
{
    struct stat status;
    for (int i = 0; i < 2 && of->is_used; i++)
        remove_root (outputs[i], of->own->root);
    for (const char *note = NULL; of->start_ns && (note = work_note (of->of, returns, note));) {
        if (is_wanted (of->of, note))
            copy_written (of, PATH_OF (note), 0);
    }
    for (const char *path; !of->of->result.fault && (path = text_pop (&of->linked));) {
        if (stat (path, &status) == 0 && archive_time (&status.st_mtim) >= of->start_ns)
            blame_note (of->of, FAULT_SURE, "a command has written to its own %s", path);
    }
    free (of->linked.bytes);
}
