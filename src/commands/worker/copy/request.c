/* The arguments of a paused call. A path is resolved as the kernel is about to. On the way, the names in the private
 * directory are fetched, and the others judged. */
#include "commands/worker/copy/request.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/number.h"
#include "base/print.h"

enum { PAGE_MIN = 4096 };

/* A process that the observer cannot examine would see sparse and missing files. */
static void lose_sight (const request *of)
{
    if (errno == EPERM || errno == EACCES)
        copy_abort (of->in, ABORT_UNOBSERVABLE, "/");
}

/* Copy bytes from or to the memory of the process, and return their number. */
static size_t transfer (const request *of, uint64_t address, void *bytes, size_t size, bool writes)
{
    char path[32];
    const struct iovec here = {bytes, size}, there = {(void *)(uintptr_t)address, size};
    ssize_t n = (writes ? process_vm_writev : process_vm_readv) ((pid_t)of->asked.pid, &here, 1,
                                                                 &there, 1, 0);
    if (n < 0 && (errno == EPERM || errno == ENOSYS)) { /* as under the filter of an older Docker */
        pxi_format (path, sizeof path, "/proc/%u/mem", of->asked.pid);
        const int fd = open (path, (writes ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
        n = fd < 0 ? -1 : (writes ? pwritev : preadv) (fd, &here, 1, (off_t)address);
        pxi_descriptor_close (fd);
    }
    if (n < 0)
        lose_sight (of);
    return n < 0 ? 0 : (size_t)n;
}

size_t request_read (const request *of, uint64_t address, void *to, size_t size)
{
    return transfer (of, address, to, pxi_min (size, PAGE_MIN - address % PAGE_MIN), false);
}

bool request_write (const request *of, uint64_t address, void *bytes, size_t size)
{
    return transfer (of, address, bytes, size, true) == size;
}

bool request_read_string (request *of, uint64_t address, size_t size)
{
    size_t n = 0;
    for (size_t more; n < size; n += more) {
        if (!(more = request_read (of, address + n, of->rest + n, pxi_min (size - n, 256 + n))))
            return false;
        if (memchr (of->rest + n, 0, more))
            return true;
    }
    of->rest[n] = '\0';
    return size < PATH_MAX;
}

/* Return true if a link leads to a path. Those in /proc may stand for pipes and for removed files. */
static bool read_link (const request *of, const char *link, char target[PATH_MAX])
{
    static const char removed[] = " (deleted)";
    const ssize_t size = readlink (link, target, PATH_MAX - 1);
    const bool is_magic = is_within (link, "/proc");
    if (size <= 0) {
        if (is_magic && strtoul (link + strlen ("/proc/"), NULL, 10) == of->asked.pid)
            lose_sight (of);
        return false;
    }
    target[size] = '\0';
    const char *tail = target + pxi_above ((uint64_t)size, strlen (removed));
    return !is_magic || (strcmp (tail, removed) && (*target == '/' || !strchr (target, ':')));
}

bool request_begin_at (request *of, int fd)
{
    char link[48];
    if (fd == AT_FDCWD)
        pxi_format (link, sizeof link, "/proc/%u/cwd", of->asked.pid);
    else
        pxi_format (link, sizeof link, "/proc/%u/fd/%d", of->asked.pid, fd);
    return read_link (of, link, of->at);
}

static const char *private_part (const request *of)
{
    const copy_tree *in = of->in;
    return is_within (of->at, in->root.path) && of->at[in->root_size] ? of->at + in->root_size
                                                                      : NULL;
}

/* Examine `at`. False: the command is aborted. */
static bool visit (request *of, uint32_t uses)
{
    const char *path = private_part (of);
    of->copy = path ? fetch_name (of->in, path, uses) : NULL;
    of->exists = lstat (*of->at ? of->at : "/", &of->status) == 0;
    return !copy_is_aborted (of->in);
}

/* The way ends at a missing name. What the command was looking for is the whole path. */
static void add_remainder (request *of, const char *rest)
{
    char whole[FULL_SIZE + PATH_MAX], shortest[PATH_MAX];
    pxi_format (whole, sizeof whole, "%s/%s", of->at, rest);
    if (!strstr (rest, "..") && path_shorten ("/", whole, shortest) &&
        strlen (shortest) < PATH_MAX - 1)
        pxi_format (of->at, sizeof of->at, "/%s", shortest);
}

/* Go to the entry of `at` with this name. False: the path is too long. */
static bool step (request *of, const char *name, size_t size)
{
    const size_t n = strlen (of->at);
    char *slash = strrchr (of->at, '/');
    if (size == 2 && !strncmp (name, "..", 2)) {
        *(slash ? slash : of->at) = '\0';
    } else if (!strcmp (of->at, "/proc") &&
               (!strncmp (name, "self/", 5) || !strncmp (name, "thread-self/", 12))) {
        pxi_format (of->at + n, PATH_MAX - n, "/%u", of->asked.pid);
    } else if (size != 1 || *name != '.') {
        return size <= NAME_MAX &&
               pxi_format (of->at + n, PATH_MAX - n, "/%.*s", (int)size, name) < PATH_MAX - (int)n;
    }
    return true;
}

/* Take the errno that a call would get in a local run, or 0. The call then depends only on the status of `copy`. */
static bool is_allowed (request *of, int error)
{
    if (error) {
        of->error = of->error ? of->error : error;
        fetch_use (of->in, of->copy, USE_LOOK);
    }
    return !error && !copy_is_aborted (of->in);
}

/* Resolve `rest` from `at` on. False: there is nothing to judge, or the command is aborted. */
static bool resolve (request *of, uint32_t uses)
{
    char target[PATH_MAX], joined[FULL_SIZE];
    const copy_tree *in = of->in;
    const char *name = of->rest;
    for (int n_links = 0;;) {
        if (name == of->rest && *name == '/') {
            const size_t known = is_within (name, in->root.path) ? in->root_size : 0;
            *(char *)mempcpy (of->at, name, known) = '\0';
            name += known;
        }
        if (!strcmp (of->at, "/"))
            *of->at = '\0';
        name += strspn (name, "/");
        const size_t size = strcspn (name, "/");
        const char *next = name + size;
        const bool is_last = !next[strspn (next, "/")];
        if ((size && !step (of, name, size)) || !visit (of, is_last ? uses : uses & USE_CREATE))
            return false;
        name = next;
        if (of->exists && S_ISLNK (of->status.st_mode) && (*next || !(uses & NO_FOLLOW))) {
            if (n_links++ == LINKS_MAX || !read_link (of, of->at, target) ||
                pxi_format (joined, sizeof joined, "%s%s", target, next) >= FULL_SIZE)
                return false;
            *strrchr (of->at, '/') = '\0';
            name = strcpy (of->rest, joined);
        } else if (is_last && (!*next || !of->exists || S_ISDIR (of->status.st_mode))) {
            return true;
        } else if (!of->exists && !of->copy) {
            add_remainder (of, next);
            return true;
        } else if (!of->exists || !S_ISDIR (of->status.st_mode)) {
            if (of->copy)
                fetch_use (of->in, of->copy, USE_LOOK);
            if (of->copy && of->copy->is_guess && !of->exists) { /* saves further attempts */
                add_remainder (of, next);
                host_expect_missing (of->in, private_part (of));
            }
            return false;
        } else if (of->copy &&
                   !is_allowed (of, rights_check (&of->in->files, of->copy, &of->status, X_OK))) {
            return false;
        }
    }
}

/* Most calls only read the system, and need not be resolved. */
static bool is_harmless (const request *of, uint32_t uses)
{
    return !(uses & USES_THAT_CHANGE) && host_is_system (of->in, of->rest) &&
           !strstr (of->rest, "..") && !is_within (of->rest, "/proc") &&
           !is_within (of->rest, "/dev") && !is_within (of->in->root.path, "/usr");
}

/* The kernel checks the type of a file before its permissions. */
static int check_rights (const request *of, uint32_t uses)
{
    const struct stat *status = of->exists ? &of->status : NULL;
    const bool is_checked =
        status && of->access &&
        (S_ISDIR (status->st_mode) ? !(of->access & W_OK) : !of->needs_directory);
    const int error = is_checked ? rights_check (&of->in->files, of->copy, status, of->access) : 0;
    if (error)
        return error;
    char directory[PATH_MAX];
    struct stat above;
    const bool changes_names = uses & (status ? USE_REMOVE | USE_MOVE : USE_CREATE);
    if (changes_names)
        path_parent (of->at, directory);
    const bool has_above = changes_names && lstat (directory, &above) == 0;
    return rights_check_change (&of->in->files, of->copy, status, has_above ? &above : NULL, uses);
}

bool request_use_rest (request *of, int directory, uint32_t uses)
{
    of->copy = NULL;
    if (is_harmless (of, uses)) {
        if (of->in->plan.system && access (of->rest, F_OK) != 0 && errno == ENOENT)
            host_miss_software (of->in, of->rest);
        return false;
    }
    if (*of->rest != '/' && !request_begin_at (of, directory))
        return false;
    const bool is_descriptor = !*of->rest;
    if (!resolve (of, uses))
        return false;
    if (of->only_reads && !of->is_redirected && !of->exists && !of->copy &&
        host_lacks_file (of->in, of->at)) {
        of->is_redirected = true;
        copy_full_path (of->in, of->at, of->rest);
        return request_use_rest (of, directory, uses);
    }
    uses &= ~(uint32_t)NO_FOLLOW;
    if (of->exists && uses & USE_LOOK && uses & USE_CREATE) /* it will fail */
        uses = USE_LOOK;
    else if (!of->exists && !(uses & USE_CREATE))
        uses = uses & USE_LOOK ? USE_LOOK : USE_READ;
    if (of->copy && !is_allowed (of, check_rights (of, uses)))
        return false;
    if (of->copy)
        fetch_use (of->in, of->copy, of->exists || uses & USE_CREATE ? uses : USE_LOOK);
    else if (!strcmp (of->at, of->in->root.path) && uses & USE_LIST)
        copy_abort (of->in, ABORT_NOT_EXPORTED, "/");
    else if (strcmp (of->at, of->in->root.path) && (!is_descriptor || uses & USE_LIST))
        host_use (of->in, *of->at ? of->at : "/", of->exists ? &of->status : NULL, uses);
    if (of->copy && of->copy->is_listed && uses & USE_LIST)
        fetch_note_listing (of->in, of->copy, (pid_t)of->asked.pid);
    return !copy_is_aborted (of->in);
}

bool request_use_path (request *of, int directory, int path, uint32_t uses)
{
    const uint64_t *arguments = of->asked.arguments;
    *of->rest = '\0';
    of->copy = NULL;
    if (path != NONE && arguments[path] && !request_read_string (of, arguments[path], PATH_MAX))
        return false;
    if (!*of->rest && (directory == NONE || (uses & ~(uint32_t)NO_FOLLOW) == USE_LOOK))
        return false;
    return request_use_rest (of, directory == NONE ? AT_FDCWD : (int)arguments[directory], uses);
}

bool request_find_open_copy (request *of, int fd)
{
    const char *path = request_begin_at (of, fd) ? private_part (of) : NULL;
    of->copy = path ? table_find (&of->in->files.items, path) : NULL;
    return of->copy && lstat (of->at, &of->status) == 0;
}
