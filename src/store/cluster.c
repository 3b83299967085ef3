/* The user's own file comes before that of the host.
 *
 * A daemon publishes its address as the name of an abstract Unix socket, which every user can list and which goes with
 * its process. Anybody can take such a name, so it is only a hint, and never leads to another host. */
#include "store/cluster.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/boolean.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/error.h"
#include "base/file.h"
#include "base/names.h"
#include "base/print.h"
#include "base/text.h"
#include "base/zpl.h"
#include "core/limits.h"
#include "net/key.h"
#include "net/socket.h"
#include "store/rendezvous.h"
#include "store/unread.h"

enum { FORMAT = 1, FOLDER_MODE = 0700 };
#define USUAL_NAME "cluster"
#define HOST_FOLDER "/etc/peerexec"
#define DAEMON "peerexec/daemon/" /* then the tags, a slash and the address */

/* ---- finding ---------------------------------------------------------------------------------- */

static bool put_path (char path[PATH_MAX], const char *folder, const char *below, const char *name)
{
    int size = folder && folder[0] == '/'
                   ? snprintf (path, PATH_MAX, "%s%s/%s.conf", folder, below, name)
                   : 0;
    if (size > 0 && size < PATH_MAX)
        return true;
    path[0] = '\0';
    return false;
}

/* A name may also be the path of the only place. */
static void put_places (const char *name, char own[PATH_MAX], char of_host[PATH_MAX])
{
    const char *chosen = getenv ("PEEREXEC_CLUSTER");
    name = name || !chosen || !*chosen ? name : chosen;
    of_host[0] = '\0';
    if (name && strchr (name, '/')) {
        snprintf (own, PATH_MAX, "%s", name);
        return;
    }
    name = name ? name : USUAL_NAME;
    if (!put_path (own, getenv ("XDG_CONFIG_HOME"), "/peerexec", name))
        put_path (own, getenv ("HOME"), "/.config/peerexec", name);
    put_path (of_host, HOST_FOLDER, "", name);
}

bool pxi_cluster_find (const char *name, char path[PATH_MAX])
{
    char of_host[PATH_MAX];
    put_places (name, path, of_host);
    if (path[0] && access (path, F_OK) == 0)
        return true;
    if (!of_host[0] || access (of_host, R_OK) != 0)
        return false;
    memcpy (path, of_host, sizeof of_host);
    return true;
}

void pxi_cluster_own_path (const char *name, char path[PATH_MAX])
{
    char of_host[PATH_MAX];
    put_places (name, path, of_host);
}

uint32_t pxi_cluster_anchor (const char *address)
{
    pxi_digest digest;
    if (!address)
        return PXI_ANCHOR_NONE;
    if (strncmp (address, "tcp://", strlen ("tcp://")) == 0)
        address += strlen ("tcp://");
    pxi_digest_bytes (address, strlen (address), &digest);
    return 1 + (uint32_t)(pxi_digest_key (&digest) % (PXI_ANCHOR_NONE - 1));
}

bool pxi_cluster_state_path (const char *kind, uint64_t id, bool may_use_home, char path[PATH_MAX])
{
    char name[32];
    pxi_format (name, sizeof name, "%s-%016llx", kind, (unsigned long long)id);
    return put_path (path, getenv ("STATE_DIRECTORY"), "", name) ||
           (may_use_home && (put_path (path, getenv ("XDG_STATE_HOME"), "/peerexec", name) ||
                             put_path (path, getenv ("HOME"), "/.local/state/peerexec", name)));
}

/* A link that leads nowhere is there, too. In a folder that we may not look into, a file may be. */
static bool is_hidden (const char *path, char *why)
{
    struct stat status;
    if (!path[0] || access (path, R_OK) == 0)
        return false;
    int reason = errno;
    if ((reason == ENOENT || reason == ENOTDIR) && lstat (path, &status) != 0)
        return false;
    pxi_fail (PX_ESYSTEM, why, "cluster file %s: %s", path, strerror (reason));
    return true;
}

bool pxi_cluster_is_hidden (const char *name, char *why)
{
    char own[PATH_MAX], of_host[PATH_MAX];
    put_places (name, own, of_host);
    return is_hidden (own, why) || is_hidden (of_host, why);
}

/* ---- the daemons of this host ----------------------------------------------------------------- */

static void fill_tags (const char *text, pxi_cluster *cluster)
{
    char key[PXI_KEY_TEXT_SIZE], hex[PXI_DIGEST_HEX_SIZE];
    pxi_digest digest;
    for (pxi_zpl keys = {.at = text};
         pxi_zpl_next (&keys, "curve", "public-key", key, sizeof key);) {
        const pxi_digest_part parts[] = {{key, strlen (key)},
                                         {cluster->name, strlen (cluster->name)},
                                         {&cluster->anchor, sizeof cluster->anchor}};
        const size_t size = strlen (cluster->tags);
        pxi_digest_parts (parts, 3, &digest);
        pxi_digest_hex (&digest, hex);
        pxi_format (cluster->tags + size, sizeof cluster->tags - size, "%.8s,", hex);
    }
}

int pxi_cluster_publish (const char *tags, const char *address)
{
    struct sockaddr_un name;
    char text[sizeof name.sun_path - 1];
    pxi_format (text, sizeof text, DAEMON "%s/%s", tags, address);
    const socklen_t size = pxi_near_name (&name, text);
    const int fd = pxi_socket_new (AF_UNIX);
    return fd >= 0 && bind (fd, (struct sockaddr *)&name, size) == 0 ? fd
                                                                     : pxi_descriptor_close (fd);
}

/* Return whether a line of /proc/net/unix is that of a daemon with one of the cluster's keys, and write its address.
 * Loopback stands in for a wildcard, and for an address that the host has lost. */
static bool parse_daemon (const char *line, const pxi_cluster *cluster, char text[64])
{
    char tags[sizeof cluster->tags], *rest = tags;
    bool is_ours = false, is_numeric;
    pxi_address address;
    const char *name = strstr (line, " @" DAEMON);
    if (!name || sscanf (name, " @" DAEMON "%36[^/]/%63s", tags, text) != 2)
        return false;
    for (const char *tag; (tag = strsep (&rest, ","));)
        is_ours |= strlen (tag) == 8 && strstr (cluster->tags, tag);
    if (!is_ours || pxi_address_check (text, &is_numeric, NULL) != PX_OK || !is_numeric ||
        pxi_address_parse (text, &address, NULL) != PX_OK)
        return false;
    if (!pxi_near_is_this_host (&address))
        pxi_format (text, 64, "tcp://127.0.0.1:%u", address.port);
    return true;
}

static void add_daemons (pxi_cluster *cluster)
{
    char line[256];
    uint32_t n = 0;
    FILE *sockets = fopen ("/proc/self/net/unix", "re");
    if (!sockets)
        return;
    while (n < PXI_CLUSTER_LOCAL_MAX && cluster->n_addresses < PXI_LISTED_MAX &&
           fgets (line, sizeof line, sockets)) {
        if (parse_daemon (line, cluster, cluster->local[n]) &&
            pxi_names_find (cluster->addresses, cluster->local[n]) < 0)
            cluster->addresses[cluster->n_addresses++] = cluster->local[n++];
    }
    cluster->n_local = n;
    fclose (sockets);
}

/* ---- reading ---------------------------------------------------------------------------------- */

static px_err wrong (const char *path, const char *what, char *why)
{
    return pxi_fail (PX_ECONFIG, why, "cluster file %s: %s", path, what);
}

/* One allocation has the pointers, and the texts after them. */
static px_err parse_addresses (const char *text, pxi_cluster *cluster, char *why)
{
    char value[PXI_CLUSTER_ADDRESS_SIZE];
    size_t n = 0, size = 0;
    pxi_zpl counted = {.at = text}, copied = {.at = text};
    for (; pxi_zpl_next (&counted, "cluster", "address", value, sizeof value); n++)
        size += strlen (value) + 1;
    if (!n && !cluster->is_managed)
        return wrong (cluster->path,
                      "has no address: add a line 'address = \"tcp://HOST:PORT\"' for a running "
                      "peer to its section 'cluster'",
                      why);
    if (n > PXI_LISTED_MAX)
        return pxi_fail (PX_ECONFIG, why,
                         "cluster file %s: has %zu addresses, and the limit is %d: remove some",
                         cluster->path, n, PXI_LISTED_MAX);
    cluster->n_lines = (uint32_t)n;
    cluster->announced = pxi_rendezvous_list (cluster->real_path, PXI_RENDEZVOUS_PEER);
    for (char **name = cluster->announced; name && *name; name++)
        n++;
    n += PXI_CLUSTER_LOCAL_MAX;
    cluster->addresses = calloc (1, (n + 1) * sizeof *cluster->addresses + size);
    if (!cluster->addresses)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    char *to = (char *)(cluster->addresses + n + 1);
    while (pxi_zpl_next (&copied, "cluster", "address", value, sizeof value)) {
        cluster->addresses[cluster->n_addresses++] = to;
        to = stpcpy (to, value) + 1;
    }
    cluster->anchor = cluster->is_managed ? 0 : pxi_cluster_anchor (cluster->addresses[0]);
    fill_tags (text, cluster);
    add_daemons (cluster);
    for (char **name = cluster->announced; name && *name && cluster->n_addresses < PXI_LISTED_MAX;
         name++) {
        bool is_numeric;
        if (pxi_address_check (*name, &is_numeric, NULL) == PX_OK && is_numeric)
            cluster->addresses[cluster->n_addresses++] = *name;
    }
    return PX_OK;
}

static bool expects_hosts (const pxi_cluster *cluster)
{
    return pxi_rendezvous_is_fresh (cluster->real_path, PXI_RENDEZVOUS_STARTING, "",
                                    PXI_RENDEZVOUS_FRESH_S) ||
           pxi_rendezvous_is_fresh (cluster->real_path, PXI_RENDEZVOUS_ELASTIC, "",
                                    PXI_RENDEZVOUS_FRESH_S);
}

static px_err parse_detection (const char *text, pxi_cluster *cluster, char *why)
{
    char value[PXI_CLUSTER_ADDRESS_SIZE], *end;
    const unsigned long least_ms = PXI_DETECT_MIN_NS / PXI_MS, most_ms = PXI_DETECT_MAX_NS / PXI_MS;
    if (!pxi_zpl_next (&(pxi_zpl){.at = text}, "cluster", "detect-ms", value, sizeof value))
        return PX_OK;
    const unsigned long detect_ms = strtoul (value, &end, 10);
    if (*end || detect_ms < least_ms || detect_ms > most_ms)
        return pxi_fail (PX_ECONFIG, why,
                         "cluster file %s: the value of 'detect-ms' must be a number of "
                         "milliseconds from %lu to %lu",
                         cluster->path, least_ms, most_ms);
    cluster->detect_ns = detect_ms * PXI_MS;
    return PX_OK;
}

static px_err parse (const char *text, pxi_cluster *cluster, char *why)
{
    char value[PXI_CLUSTER_ADDRESS_SIZE] = "";
    pxi_zpl formats = {.at = text}, names = {.at = text};
    if (!pxi_zpl_next (&formats, "cluster", "format", value, sizeof value))
        return wrong (cluster->path,
                      "has no section 'cluster' with a 'format' line, so it is incomplete or not a "
                      "cluster file: copy it again from a host of the cluster, or create a new "
                      "cluster with 'peerd --new-cluster'",
                      why);
    if (atoi (value) != FORMAT)
        return wrong (
            cluster->path,
            "it was written by a later release of peerexec: upgrade peerexec on this host", why);
    pxi_zpl_next (&names, "cluster", "name", cluster->name, sizeof cluster->name);
    const struct {
        const char *name;
        bool *value;
    } flags[] = {{"tune", &cluster->tunes},
                 {"managed", &cluster->is_managed},
                 {"not-here", &cluster->not_here}};
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (!pxi_zpl_next (&(pxi_zpl){.at = text}, "cluster", flags[i].name, value, sizeof value))
            continue;
        if (!pxi_boolean_read (value, flags[i].value))
            return pxi_fail (PX_ECONFIG, why,
                             "cluster file %s: the value of '%s' must be yes or no", cluster->path,
                             flags[i].name);
    }
    if (pxi_zpl_next (&(pxi_zpl){.at = text}, "cluster", "local-slots", value, sizeof value)) {
        char *end;
        const unsigned long slots = strtoul (value, &end, 10);
        if (*end || !slots || slots > PXI_SLOTS_MAX)
            return wrong (cluster->path,
                          "the value of 'local-slots' must be a number from 1 to 1024", why);
        cluster->local_slots = (uint32_t)slots;
    }
    const px_err err = parse_detection (text, cluster, why);
    if (err != PX_OK)
        return err;
    /* peer-up announces a host before it stops saying that hosts are starting, so this reads in the opposite order. */
    cluster->expects_hosts = cluster->is_managed && expects_hosts (cluster);
    return parse_addresses (text, cluster, why);
}

static void keep_first (void *first, const char *warning)
{
    if (!*(char *)first)
        pxi_format (first, PX_WHY_SIZE, "%s", warning);
}

px_err pxi_cluster_read (const char *path, pxi_cluster *cluster, char *why)
{
    char reason[PX_WHY_SIZE] = "";
    pxi_text text = {0};
    struct stat status;
    memset (cluster, 0, sizeof *cluster);
    snprintf (cluster->path, sizeof cluster->path, "%s", path);
    if (stat (path, &status) != 0)
        return pxi_fail (PX_ESYSTEM, why, "cluster file %s: %s", path, strerror (errno));
    if (!realpath (path, cluster->real_path))
        memcpy (cluster->real_path, cluster->path, PATH_MAX);
    if (!S_ISREG (status.st_mode)) /* a pipe must not be waited for */
        return wrong (path, "not a file", why);
    px_err err = pxi_text_read (path, PXI_KEY_FILE_SIZE_MAX, &text, reason);
    if (err != PX_OK)
        return pxi_fail (err, why, "cluster file %s: %s", path, reason);
    err = parse (text.bytes, cluster, why);
    pxi_text_free (&text);
    if (err == PX_ECONFIG && why) { /* a line that seems to be missing may only be misplaced */
        pxi_unread_report (path, false, keep_first, reason);
        if (*reason)
            pxi_format (why + strlen (why), PX_WHY_SIZE - strlen (why), "; line %s",
                        reason + strnlen (path, PXI_UNREAD_PATH_MAX) + 1);
    }
    return err;
}

void pxi_cluster_fini (pxi_cluster *cluster)
{
    free (cluster->addresses);
    free (cluster->announced);
    cluster->announced = NULL;
    cluster->addresses = NULL;
    cluster->n_addresses = 0;
}

/* ---- making ----------------------------------------------------------------------------------- */

static px_err cannot_write (const char *path, char *why)
{
    return pxi_fail (PX_ESYSTEM, why, "cluster file %s: cannot be written: %s", path,
                     strerror (errno));
}

px_err pxi_cluster_make_folder (const char *path, char *why)
{
    char folder[PATH_MAX];
    snprintf (folder, sizeof folder, "%s", path);
    char *slash = strrchr (folder, '/');
    if (!slash || slash == folder)
        return PX_OK;
    *slash = '\0';
    return pxi_folder_make (folder, FOLDER_MODE, FOLDER_MODE) ? PX_OK : cannot_write (path, why);
}

px_err pxi_cluster_add (const pxi_cluster *cluster, char *why)
{
    FILE *file = fopen (cluster->path, "a");
    if (!file)
        return cannot_write (cluster->path, why);
    fprintf (file, "\ncluster\n    format = %d\n    name = \"%s\"\n", FORMAT, cluster->name);
    if (cluster->is_managed)
        fprintf (file, "    managed = yes\n    not-here = %s\n", cluster->not_here ? "yes" : "no");
    if (cluster->local_slots)
        fprintf (file, "    local-slots = %u\n", cluster->local_slots);
    for (uint32_t i = 0; i < cluster->n_addresses; i++)
        fprintf (file, "    address = \"%s\"\n", cluster->addresses[i]);
    bool written = fflush (file) == 0 && !ferror (file) && fsync (fileno (file)) == 0;
    written = fclose (file) == 0 && written;
    return written ? PX_OK : cannot_write (cluster->path, why);
}

px_err pxi_cluster_add_detection (const char *path, uint64_t detect_ns, char *why)
{
    FILE *file = detect_ns ? fopen (path, "ae") : NULL;
    if (!file)
        return detect_ns ? cannot_write (path, why) : PX_OK;
    const bool written =
        fprintf (file, "    detect-ms = %u\n", (unsigned)(detect_ns / PXI_MS)) > 0 &&
        fflush (file) == 0 && fsync (fileno (file)) == 0;
    return fclose (file) == 0 && written ? PX_OK : cannot_write (path, why);
}
