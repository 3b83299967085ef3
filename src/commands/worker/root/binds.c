/* The bind mounts of a virtual root: the host's system directories, and the submitter's paths that cover parts of them.
 * They are made by the child that has mounted the file system (mount.c). */
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/statvfs.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/policy/outage.h"
#include "commands/host/paths.h"
#include "commands/worker/root/state.h"

enum { SERVED_MAX = 256 };

/* The paths that are the host's even if the command borrows: the kernel's, and what name resolution needs. */
static const char *const HOST_PATHS[] = {"/dev",
                                         "/proc",
                                         "/sys",
                                         "/var/lib/sss",
                                         "/run/NetworkManager",
                                         "/run/avahi-daemon",
                                         "/run/netconfig",
                                         "/run/nscd",
                                         "/run/resolvconf",
                                         "/run/systemd/resolve",
                                         "/run/systemd/userdb",
                                         NULL};

/* A library is also shown here, because the submitter's loader may not search the host's directory. */
static const char *const DRIVER_PLACES[] = {"/usr/lib", "/usr/lib64", NULL};

enum { HOST_LISTS = 4 };

/* Write the lists of the host's paths. The first one has those that overlay.c may cover. */
static void list_host (const vroot *in, const char *const *lists[HOST_LISTS])
{
    const bool borrows = vroot_borrows (in);
    lists[0] = borrows ? NULL : system_software;
    lists[1] = borrows ? system_identity : system_settings;
    lists[2] = HOST_PATHS;
    lists[3] = in->plan.place->software;
}

static bool is_driver (const vroot *in, const char *path)
{
    return vroot_borrows (in) && system_has (system_software, path) &&
           fnmatch (MISSES_DRIVER, strrchr (path, '/') + 1, FNM_EXTMATCH) == 0;
}

/* Return the host's driver that is shown at a path; NULL = none. */
static const char *find_driver (const vroot *in, const char *path)
{
    const char *leaf = strrchr (path, '/');
    bool is_common = false;
    for (const char *const *place = DRIVER_PLACES; *place && leaf[1] == 'l'; place++)
        is_common |= path + strlen (*place) == leaf && !strncmp (path, *place, strlen (*place));
    EACH_PATH (at, in->drivers) {
        if (is_common ? !strcmp (strrchr (at, '/'), leaf) : !strcmp (at, path))
            return at;
    }
    return NULL;
}

/* The target of a symbolic link would be missing among the borrowed files, so the link is followed. */
bool binds_examine (const vroot *in, const char *path, struct stat *status)
{
    const bool follows = vroot_borrows (in) && !system_has (HOST_PATHS, path);
    const char *source = is_driver (in, path) ? find_driver (in, path) : path;
    return source && (follows ? stat : lstat) (source, status) == 0;
}

static host_part part_among (const char *const *all, const char *path)
{
    host_part found = HOST_NONE;
    for (size_t size = strlen (path); all && *all && found != HOST_ITSELF; all++) {
        size_t own = strlen (*all);
        const char *longer = own > size ? *all + size : path + own;
        if (!strncmp (*all, path, own > size ? size : own) && (!*longer || *longer == '/'))
            found = own > size ? HOST_ABOVE : own < size ? HOST_BELOW : HOST_ITSELF;
    }
    return found;
}

host_part mount_host_part (const vroot *in, const char *path)
{
    const char *const *lists[HOST_LISTS];
    host_part found = is_driver (in, path) ? HOST_ITSELF : HOST_NONE;
    list_host (in, lists);
    for (int i = 0; i < HOST_LISTS; i++)
        found = (host_part)pxi_max (found, part_among (lists[i], path));
    EACH_PATH (at, in->writable)
        found = (host_part)pxi_max (found, part_among ((const char *[]){at, NULL}, path));
    return found;
}

bool vroot_is_hosts_software (const command_place *place, const char *path)
{
    return part_among (place->software, path) >= HOST_BELOW;
}

bool vroot_is_hosts (const command_place *place, const char *path)
{
    return system_has (system_software, path) || system_has (system_settings, path) ||
           system_has (HOST_PATHS, path) || vroot_is_hosts_software (place, path);
}

/* ---- in the child ----------------------------------------------------------------------------- */

/* A write into the host's system would stay on the host. A user namespace has to keep the other flags of a mount. */
static bool protect (const char *point)
{
    struct statvfs disk;
    return statvfs (point, &disk) == 0 &&
           mount (NULL, point, NULL,
                  MS_BIND | MS_REMOUNT | MS_RDONLY |
                      (disk.f_flag & (ST_NOSUID | ST_NODEV | ST_NOEXEC)),
                  NULL) == 0;
}

static bool bind_at (const char *source, const char *path)
{
    if (mount (source, path + 1, NULL, MS_BIND | MS_REC, NULL) != 0)
        return false;
    if (!path_is_of_kernel (path))
        protect (path + 1);
    return true;
}

bool binds_add_host (const char *path)
{
    struct stat status;
    return lstat (path, &status) != 0 || S_ISLNK (status.st_mode) || bind_at (path, path);
}

static bool bind_list (const vroot *in, const char *const *paths)
{
    struct stat status;
    for (; paths && *paths; paths++) {
        if (binds_examine (in, *paths, &status) && !S_ISLNK (status.st_mode) &&
            !bind_at (*paths, *paths))
            return false;
    }
    return true;
}

/* The submitter may lack the directory of a driver. */
static bool bind_drivers (const vroot *in)
{
    char path[PATH_MAX];
    EACH_PATH (at, in->drivers) {
        for (const char *const *place = DRIVER_PLACES;; place++) {
            pxi_format (path, sizeof path, "%s%s", *place ? *place : "",
                        *place ? strrchr (at, '/') : at);
            if (is_driver (in, path) && find_driver (in, path) == at && !bind_at (at, path) &&
                outage_is_shortage (errno))
                return false;
            if (!*place)
                break;
        }
    }
    return true;
}

/* Open the submitter's version of a path in a directory of the host, or of its nearest ancestor that the host has.
 * `path` becomes that one. -1: the submitter has none, and the host's is hidden if it is a directory. */
static int open_served (char *path)
{
    struct stat hosts, own;
    bool is_there = lstat (path + 1, &own) == 0;
    while (is_there && strrchr (path, '/') > path &&
           (lstat (path, &hosts) != 0 || (hosts.st_mode & S_IFMT) != (own.st_mode & S_IFMT) ||
            S_ISLNK (own.st_mode))) {
        *strrchr (path, '/') = '\0';
        own.st_mode = S_IFDIR;
    }
    return is_there ? open (path + 1, O_PATH | O_CLOEXEC) : -1;
}

static bool bind_served (const char *path, int fd)
{
    char source[32];
    pxi_format (source, sizeof source, "/proc/self/fd/%d", fd);
    return fd >= 0 ? mount (source, path + 1, NULL, MS_BIND, NULL) == 0 && close (fd) == 0
                   : mount ("none", path + 1, "tmpfs", MS_RDONLY, "mode=755") == 0 ||
                         errno == ENOENT || errno == ENOTDIR;
}

/* Put the submitter's entry in front of the host's, unless the host has the same. False: a resource is exhausted. The
 * copy must live as long as the mount, so it is on a tmpfs, which covers /etc of the old root. */
static bool bind_entry (const char *path, const char *line, bool *has_tmpfs)
{
    char first[1024] = "";
    errno = 0;
    int from = *line ? open (path + 1, O_RDONLY | O_CLOEXEC) : -1;
    if (from >= 0 && read (from, first, sizeof first - 1) > 0 &&
        !strncmp (first, line, strlen (line)))
        from = pxi_descriptor_close (from);
    if (from >= 0 && !*has_tmpfs)
        *has_tmpfs = mount ("none", "/etc", "tmpfs", 0, "mode=755") == 0;
    int fd =
        from >= 0 && *has_tmpfs ? open (path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644) : -1;
    bool is_bound = fd >= 0 && pxi_file_write (fd, line, strlen (line)) &&
                    pxi_file_copy (from, 0, PXI_FILE_REST, fd) &&
                    mount (path, path + 1, NULL, MS_BIND, NULL) == 0 && protect (path + 1);
    pxi_descriptor_close (from);
    pxi_descriptor_close (fd);
    return is_bound || !outage_is_shortage (errno);
}

/* The submitter's paths are opened before the host's hide them. */
bool binds_make (const vroot *in, bool *is_observed)
{
    char memory[] = "/dev/shm", *served[SERVED_MAX + 1] = {memory};
    int fds[SERVED_MAX + 1];
    size_t n = 1;
    const command_place *place = in->plan.place;
    for (size_t at = 0; at < in->model.served.size; at += strlen (served[n++]) + 1)
        served[n] = in->model.served.bytes + at;
    for (size_t i = 0; i < n; i++)
        fds[i] = open_served (served[i]);
    bool is_bound = true, has_tmpfs = false;
    const char *const *lists[HOST_LISTS];
    list_host (in, lists);
    for (int i = overlay_is_observing (in); is_bound && i < HOST_LISTS; i++)
        is_bound = bind_list (in, lists[i]);
    is_bound = is_bound && bind_drivers (in) &&
               (!overlay_is_observing (in) || overlay_mount_all (in, is_observed));
    EACH_PATH (at, in->writable)
        is_bound &=
            mount (at, at + 1, NULL, MS_BIND | MS_REC, NULL) == 0 || !outage_is_shortage (errno);
    *is_observed &= !in->unobserved;
    is_bound = is_bound && bind_entry ("/etc/passwd", place->user, &has_tmpfs) &&
               bind_entry ("/etc/group", place->group, &has_tmpfs);
    for (size_t i = 0; is_bound && i < n; i++)
        is_bound = bind_served (served[i], fds[i]);
    return is_bound;
}

/* ---- in the parent ---------------------------------------------------------------------------- */

void binds_limit (vroot *in)
{
    size_t n_served = 0;
    for (size_t i = 0; i < in->model.served.size; i++)
        n_served += !in->model.served.bytes[i];
    if (n_served > SERVED_MAX) {
        vroot_abort (in, ABORT_UNSUPPORTED, in->model.served.bytes);
        in->model.served.size = 0;
    }
}

static void describe_path (const char *path, text *to)
{
    struct stat status = {0};
    lstat (path, &status);
    const uint64_t identity[] = {
        status.st_dev, status.st_ino, status.st_mode,
        S_ISDIR (status.st_mode) ? 0 : (uint64_t)file_state_of (&status).ctime_ns};
    text_push (to, path);
    text_add (to, (const char *)identity, sizeof identity);
}

uint64_t binds_key (const vroot *in)
{
    const command_place *place = in->plan.place;
    text all = {0};
    text_add (&all, (const char *)&place->from, sizeof place->from);
    text_push (&all, place->home);
    text_push (&all, place->user);
    text_push (&all, place->group);
    describe_path ("/etc/passwd", &all);
    describe_path ("/etc/group", &all);
    text_add (&all, (const char *)&in->system, sizeof in->system);
    EACH_PATH (at, in->watched)
        text_push (&all, at);
    const char *const *lists[HOST_LISTS];
    list_host (in, lists);
    for (int i = 0; i < HOST_LISTS; i++) {
        for (const char *const *path = lists[i]; path && *path; path++)
            describe_path (*path, &all);
    }
    EACH_PATH (at, in->writable)
        describe_path (at, &all);
    EACH_PATH (at, in->model.served)
        describe_path (at, &all);
    const uint64_t key = all.failed ? pxi_clock_ns () : pxi_checksum (all.bytes, all.size);
    free (all.bytes);
    return key;
}
