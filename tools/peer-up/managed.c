#include "peer-up/managed.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "cli/cluster.h"
#include "cli/output.h"
#include "store/cluster.h"
#include "store/rendezvous.h"

static bool is_managed (const char *path)
{
    pxi_cluster file;
    const bool is_ours = pxi_cluster_read (path, &file, NULL) == PX_OK && file.is_managed;
    pxi_cluster_fini (&file);
    return is_ours;
}

/* Return false with a message, for a file that is in the way of a new cluster. */
static bool refuse_file (const char *path)
{
    pxi_cluster file;
    const bool is_valid = pxi_cluster_read (path, &file, NULL) == PX_OK;
    pxi_cluster_fini (&file);
    return output_complain (
        path, is_valid
                  ? "this file belongs to another cluster: name the new one with --cluster NAME"
                  : "this cluster file is damaged or unreadable: delete it, or name the new "
                    "cluster with --cluster NAME");
}

static void remove_entries (const char *cluster)
{
    char directory[PATH_MAX], **names = pxi_rendezvous_list (cluster, "");
    for (char **name = names; name && *name; name++)
        pxi_rendezvous_set (cluster, "", *name, false);
    free (names);
    pxi_rendezvous_path (cluster, "", "", directory);
    rmdir (directory);
}

/* Return a descriptor that holds the lock, or -1. A file system without locks has no such protection. */
static int take_lock (const char *cluster, int how)
{
    char path[PATH_MAX];
    pxi_rendezvous_path (cluster, "", "", path);
    mkdir (path, 0700);
    pxi_rendezvous_path (cluster, PXI_RENDEZVOUS_LOCK, "", path);
    const int fd = open (path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    return fd >= 0 && pxi_file_lock (fd, LOCK_EX | how) != 0 && errno == EWOULDBLOCK
               ? pxi_descriptor_close (fd)
               : fd;
}

/* Return the detection time in the usual cluster file; 0 = none. It also holds for the hosts that peer-up starts. */
static uint64_t usual_detect_ns (void)
{
    char path[PATH_MAX];
    pxi_cluster usual = {0};
    const bool is_read =
        pxi_cluster_find (NULL, path) && pxi_cluster_read (path, &usual, NULL) == PX_OK;
    pxi_cluster_fini (&usual);
    if (is_read && !usual.is_managed)
        cluster_warn_of_lines (path);
    return is_read ? usual.detect_ns : 0;
}

static bool write_file (managed *made, const logins *hosts)
{
    char why[PX_WHY_SIZE];
    pxi_cluster file = {.name = "peer-up",
                        .is_managed = true,
                        .not_here = !hosts->has_local,
                        .local_slots = hosts->local_slots};
    const uint64_t detect_ns = usual_detect_ns ();
    memcpy (file.path, made->path, sizeof file.path);
    if ((made->lock = take_lock (made->path, LOCK_NB)) < 0)
        return output_complain (made->path, strerror (errno));
    if (px_key_make (file.path, why) == PX_OK && pxi_cluster_add (&file, why) == PX_OK &&
        pxi_cluster_add_detection (file.path, detect_ns, why) == PX_OK &&
        realpath (file.path, made->path))
        return true;
    managed_remove (made);
    return output_complain ("cluster file", why);
}

/* The usual file is always the user's own, so that it hides the one of the host. */
static bool find_own (const char *name, char path[PATH_MAX])
{
    pxi_cluster_own_path (name, path);
    return path[0] || output_complain (
                          "cluster file",
                          "there is no directory for it: set HOME, or give a path with --cluster");
}

bool managed_make (managed *made, const char *name, const logins *hosts)
{
    char why[PX_WHY_SIZE];
    *made = (managed){.lock = -1};
    if (!find_own (name, made->path))
        return false;
    if (access (made->path, F_OK) == 0) {
        if (!is_managed (made->path))
            return refuse_file (made->path);
        if ((made->lock = take_lock (made->path, LOCK_NB)) < 0)
            return output_complain (made->path,
                                    "this cluster is already running: stop it with 'peer-up "
                                    "--stop', or name a new one with --cluster NAME");
        managed_remove (made); /* of a peer-up that was killed */
    }
    return pxi_cluster_make_folder (made->path, why) == PX_OK
               ? write_file (made, hosts)
               : output_complain ("cluster file", why);
}

bool managed_make_temporary (managed *made, bool is_shared, const logins *hosts)
{
    char own[PATH_MAX] = "";
    *made = (managed){.lock = -1};
    if (is_shared && (!find_own ("cluster", own) || pxi_cluster_make_folder (own, NULL) != PX_OK))
        return own[0] && output_complain (own, strerror (errno));
    const char *parents[] = {getenv ("TMPDIR"), "/tmp", "/dev/shm"};
    if (is_shared)
        *strrchr (own, '/') = '\0';
    for (size_t i = 0; i < sizeof parents / sizeof *parents; i++) {
        const char *parent = is_shared ? own : parents[i];
        pxi_format (made->temporary, sizeof made->temporary, "%s/peer-up-XXXXXX",
                    parent ? parent : "");
        if (!parent || parent[0] != '/' || !mkdtemp (made->temporary))
            continue;
        pxi_format (made->path, sizeof made->path, "%s/cluster.conf", made->temporary);
        return write_file (made, hosts);
    }
    return output_complain (made->temporary, strerror (errno));
}

/* A log beside the file stays. */
void managed_remove (managed *of)
{
    unlink (of->path);
    of->lock = pxi_descriptor_close (of->lock);
    remove_entries (of->path);
    if (of->temporary[0])
        rmdir (of->temporary);
}

bool managed_stop (const char *name)
{
    char path[PATH_MAX];
    managed found = {.lock = -1};
    if (!find_own (name, path))
        return false;
    if (!realpath (path, found.path) || !is_managed (found.path))
        return output_complain (path, "there is no cluster that peer-up has started with this "
                                      "file, so there is nothing to stop");
    if (unlink (found.path) != 0)
        return output_complain (path, strerror (errno));
    found.lock = take_lock (found.path, 0);
    managed_remove (&found);
    return true;
}
