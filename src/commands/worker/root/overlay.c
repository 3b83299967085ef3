/* Observes what a command misses in the host's system software, at almost no cost for what it finds. Each directory of
 * that software is a read-only overlay: the host's files are on top, and below them is a tree of this file system that
 * has only directories. The kernel asks the lower layer for each name that the host lacks, and misses.c decides.
 *
 * A user namespace cannot make a layer of a directory that has mounts below it. Such a directory gets a skeleton in
 * its place, with a mount on each entry.
 *
 * No overlay can write into its host's directory, so the host's writable mounts are bound over it where that is safe.
 *
 * If the hosts differ, a third layer lies on top. It has only the watched directories, so the kernel asks it for each
 * name that is used in them.
 *
 * The nodes of the lower and the third layer live as long as the mount, and belong to no transaction. */
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <glob.h>
#include <mntent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>

#include "base/descriptor.h"
#include "base/names.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

#define LOWER ".peerexec-lower" /* in the top directory, which does not list it */
#define UPPER ".peerexec-upper" /* the same. The keys of its nodes begin with UPPER_MARK */
#define UPPER_MARK "+"
#define SKELETONS "/sys" /* of the old root, which nothing needs any more */

#ifndef SYS_open_tree
#define SYS_open_tree 428
#endif

enum { DEPTH_MAX = 8, AUTOFS_MAGIC = 0x187, TREE_CLONE = 1 };

/* ---- the lower layer -------------------------------------------------------------------------- */

static bool ask (void *context, const text *requests, record_reader *reply)
{
    return model_ask (&((vroot *)context)->model, requests, reply);
}

static misses misses_of (vroot *in)
{
    return (misses){in->system, &in->plan.place->from, ask, in, in->plan.key};
}

bool overlay_is_observing (const vroot *in)
{
    return in->system != SYSTEM_UNOBSERVED && in->system != SYSTEM_BORROWED;
}

bool overlay_note_miss (vroot *in, const char *path)
{
    abort_cause cause;
    const misses all = misses_of (in);
    if (overlay_is_observing (in) && in->plan.ask && !misses_note (&all, path, &cause))
        vroot_abort (in, cause, path);
    return !in->model.is_aborted;
}

bool overlay_has_name (const vroot *in, const node *parent, const char *leaf)
{
    return backing_of (parent)->is_lower || (parent == in->model.top && in->mount < 0 &&
                                             (!strcmp (leaf, LOWER) || !strcmp (leaf, UPPER)));
}

void overlay_find_watched (vroot *in)
{
    if (in->plan.differences)
        fingerprint_list_programs (in->plan.place->path, &in->watched);
    for (const char *const *path = fingerprint_fonts;
         *path && (in->plan.differences & 1U << FINGERPRINT_FONTS); path++)
        text_push (&in->watched, *path);
}

/* Return true if a path is watched, or with `or_above` also if it leads to such a directory. */
static bool is_watched (const vroot *in, const char *path, bool or_above)
{
    const size_t size = strlen (path);
    EACH_PATH (at, in->watched) {
        if (!strncmp (at, path, size) && (!at[size] || (or_above && at[size] == '/')))
            return true;
    }
    return false;
}

/* Return true if the upper layer has this directory. Any other name in a watched directory counts as used. */
static bool look_from_above (vroot *in, const char *directory, const char *path)
{
    if (is_watched (in, path, true))
        return true;
    if (is_watched (in, directory, false))
        text_push (in->plan.used, path);
    return false;
}

int overlay_lookup (vroot *in, const node *parent, const char *leaf, node **found)
{
    char key[PATH_MAX];
    struct stat status = {.st_mode = S_IFDIR};
    if (!backing_of (parent)->is_lower)
        strcpy (key, strcmp (leaf, UPPER) ? "" : UPPER_MARK);
    else if (pxi_format (key, sizeof key, "%s/%s", table_key (parent), leaf) >= PATH_MAX)
        return 0;
    const bool is_upper = *key == *UPPER_MARK;
    const char *path = key + is_upper;
    if (*path && is_upper && !look_from_above (in, table_key (parent) + 1, path))
        return 0;
    if (*path && lstat (path, &status) != 0)
        return errno != ENOENT || is_upper || overlay_note_miss (in, path) ? 0 : EIO;
    if (!S_ISDIR (status.st_mode))
        return 0;
    backing *made = table_get (&in->lower, key, sizeof *made);
    if (!made)
        return model_fail (&in->model);
    if (!made->is_lower)
        *made = (backing){.node = {.number = UINT32_MAX - in->lower.n,
                                   .state = {.mode = S_IFDIR | 0755,
                                             .n_links = 2,
                                             .mtime_ns = file_state_of (&status).mtime_ns},
                                   .flags = FILE_MAY_READ | FILE_MAY_EXECUTE},
                          .is_lower = true};
    *found = &made->node;
    return 0;
}

int overlay_list (vroot *in, const node *directory, text *to)
{
    const misses all = misses_of (in);
    const char *path = table_key (directory);
    if (*path == '/' && in->plan.ask && !misses_list (&all, path, to))
        return model_abort (&in->model, ABORT_CHANGED, path);
    errno = ENOMEM;
    return to->failed ? model_fail (&in->model) : 0;
}

void overlay_tell_unobserved (vroot *in)
{
    text request = {0};
    record_add (&request, &(record){RECORD_NOTICE, NOTICE_UNOBSERVED,
                                    .path = in->unobserved ? in->writable.bytes + in->unobserved - 1
                                                           : "/usr"});
    refresh_ask (&in->model, &request);
}

/* The lookups that make the mount are not the command's. */
void overlay_note_hidden (vroot *in, const char *path, const text *listing)
{
    const misses all = misses_of (in);
    if (vroot_borrows (in) && in->plan.ask && in->mount >= 0)
        misses_note_hidden (&all, path, listing);
}

/* ---- writable mounts -------------------------------------------------------------------------- */

static bool is_below (const char *const *list, const char *path)
{
    return system_has (list, path) && pxi_names_find (list, path) < 0;
}

/* Without an overlay, the binds of the host's directories already include these mounts. */
void overlay_find_writable (vroot *in)
{
    char line[2 * PATH_MAX];
    struct mntent entry;
    FILE *all = in->system && in->plan.ask ? setmntent ("/proc/self/mounts", "re") : NULL;
    while (all && getmntent_r (all, &entry, line, sizeof line)) {
        if (hasmntopt (&entry, MNTOPT_RW) &&
            (is_below (system_software, entry.mnt_dir) ||
             (vroot_borrows (in) && is_below (system_settings, entry.mnt_dir))))
            text_push (&in->writable, entry.mnt_dir);
    }
    if (all)
        endmntent (all);
}

/* Return true if a path is a place for software rather than for the data of commands. */
static bool holds_software (const vroot *in, const char *path)
{
    char programs[PATH_MAX];
    const char *searched = in->plan.place->path;
    pxi_format (programs, sizeof programs, "%s/bin", path);
    return fnmatch ("*/@(?(s)bin|games|lib?(32|x32|64|exec)|share|include|etc|man)?(/*)", path,
                    FNM_EXTMATCH) == 0 ||
           access (programs, F_OK) == 0 || (searched && strstr (searched, path));
}

/* Add a path if its bind hides no miss, if commands may keep data there, or if the job never borrows. Return
 * true if it was added. */
static bool choose (vroot *in, const char *path, bool is_mount)
{
    struct stat status;
    const misses all = misses_of (in);
    const bool is_wanted =
        in->plan.keeps_software ? is_mount : !holds_software (in, path) && access (path, W_OK) == 0;
    if ((!is_mount && !is_wanted) || lstat (path, &status) != 0 || S_ISLNK (status.st_mode))
        return false;
    const bool hides =
        (S_ISDIR (status.st_mode) || vroot_borrows (in)) && misses_are_possible (&all, path);
    if (hides && is_wanted)
        in->unobserved = in->writable.size + 1;
    if (!hides || is_wanted)
        text_push (&in->writable, path);
    return !hides || is_wanted;
}

/* A mount that stays read-only may have writable entries, as /usr/local may have /usr/local/scratch. */
void overlay_choose_writable (vroot *in)
{
    char pattern[PATH_MAX];
    const text found = in->writable;
    in->writable = (text){.failed = found.failed};
    EACH_PATH (at, found) {
        glob_t entries;
        pxi_format (pattern, sizeof pattern, "%s/*", at);
        if (choose (in, at, true) || glob (pattern, GLOB_ONLYDIR, NULL, &entries) != 0)
            continue;
        for (size_t i = 0; i < entries.gl_pathc; i++)
            choose (in, entries.gl_pathv[i], false);
        globfree (&entries);
    }
    free (found.bytes);
    errno = ENOMEM;
    if (in->writable.failed)
        model_fail (&in->model);
}

/* ---- in the child ----------------------------------------------------------------------------- */

typedef struct laying {
    const vroot *in;
    char path[sizeof LOWER + PATH_MAX]; /* LOWER, and then the host's path */
    uint32_t n_skeletons;
    bool is_whole; /* all directories so far are observed */
} laying;

static const char *host_path (const laying *of)
{
    return of->path + strlen (LOWER);
}

/* Mount an overlay at the present path, with `own` in place of the host's directory. */
static bool lay (const laying *at, const char *own, const struct statfs *disk)
{
    char upper[sizeof UPPER + PATH_MAX], options[128];
    pxi_printer to = {options, sizeof options, 0};
    pxi_format (upper, sizeof upper, UPPER "%s", host_path (at));
    const int flags = O_PATH | O_CLOEXEC,
              layers[] = {is_watched (at->in, host_path (at), true) ? open (upper, flags) : -1,
                          open (own, flags), open (at->path, flags)};
    pxi_print (&to, "lowerdir=");
    for (int i = layers[0] < 0; i < 3; i++)
        pxi_print (&to, "/proc/self/fd/%d%s", layers[i], i < 2 ? ":" : "");
    const bool is_laid =
        mount ("overlay", host_path (at) + 1, "overlay",
               MS_RDONLY | (disk->f_flags & (ST_NOSUID | ST_NODEV | ST_NOEXEC)), options) == 0;
    for (int i = 0; i < 3; i++)
        pxi_descriptor_close (layers[i]);
    return is_laid;
}

static bool has_mounts_below (const char *path)
{
    const int tree = (int)syscall (SYS_open_tree, AT_FDCWD, path, TREE_CLONE | O_CLOEXEC);
    pxi_descriptor_close (tree);
    return tree < 0 && errno == EINVAL;
}

static bool cover (laying *at, int depth);

static bool add_to_skeleton (int skeleton, const char *path, const char *leaf, mode_t mode)
{
    char target[PATH_MAX];
    const ssize_t size = S_ISLNK (mode) ? readlink (path, target, sizeof target - 1) : 0;
    target[size > 0 ? size : 0] = '\0';
    return (S_ISLNK (mode)   ? symlinkat (target, skeleton, leaf)
            : S_ISDIR (mode) ? mkdirat (skeleton, leaf, 0755)
                             : mknodat (skeleton, leaf, S_IFREG | 0644, 0)) == 0;
}

/* Add the entries of the present directory to a skeleton, or with -1 mount them. The child may not allocate memory. */
static bool visit_entries (laying *at, int skeleton, int depth)
{
    _Alignas(struct dirent64) char entries[2048];
    struct stat status;
    const size_t end = strlen (at->path);
    const int fd = open (host_path (at), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_done = fd >= 0;
    for (long n; is_done && (n = syscall (SYS_getdents64, fd, entries, sizeof entries)) > 0;) {
        for (char *next = entries; is_done && next < entries + n;) {
            const struct dirent64 *entry = (const void *)next;
            const char *leaf = entry->d_name, *path = host_path (at);
            next += entry->d_reclen;
            pxi_format (at->path + end, sizeof at->path - end, "/%s", leaf);
            if (!strcmp (leaf, ".") || !strcmp (leaf, "..") || lstat (path, &status) != 0)
                continue;
            is_done = skeleton >= 0 ? add_to_skeleton (skeleton, path, leaf, status.st_mode)
                      : S_ISDIR (status.st_mode) ? cover (at, depth + 1)
                                                 : binds_add_host (path);
        }
    }
    at->path[end] = '\0';
    pxi_descriptor_close (fd);
    return is_done;
}

static bool lay_skeleton (laying *at, const struct statfs *disk)
{
    char top[32];
    if (!at->n_skeletons++ && mount ("none", SKELETONS, "tmpfs", 0, "mode=755") != 0)
        return false;
    pxi_format (top, sizeof top, SKELETONS "/%u", at->n_skeletons);
    const int skeleton = mkdir (top, 0755) == 0 ? open (top, O_PATH | O_CLOEXEC) : -1;
    const bool is_laid = skeleton >= 0 && visit_entries (at, skeleton, 0) && lay (at, top, disk);
    pxi_descriptor_close (skeleton);
    return is_laid;
}

/* An overlay cannot trigger an automount. */
static bool cover (laying *at, int depth)
{
    struct statfs disk;
    const char *path = host_path (at);
    const bool is_fit = statfs (path, &disk) == 0 && disk.f_type != AUTOFS_MAGIC;
    if (is_fit && lay (at, path, &disk))
        return true;
    if (is_fit && depth < DEPTH_MAX && errno == EINVAL && has_mounts_below (path) &&
        lay_skeleton (at, &disk))
        return visit_entries (at, -1, depth);
    at->is_whole = false;
    return binds_add_host (path);
}

bool overlay_mount_all (const vroot *in, bool *is_whole)
{
    laying at = {in, .is_whole = true};
    struct stat status;
    bool is_done = true;
    for (const char *const *path = system_software; is_done && *path; path++) {
        pxi_format (at.path, sizeof at.path, LOWER "%s", *path);
        is_done = lstat (*path, &status) == 0 && S_ISDIR (status.st_mode) ? cover (&at, 0) : true;
    }
    *is_whole = at.is_whole;
    return is_done;
}
