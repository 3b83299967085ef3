#include "peerd/files.h"

#include <ctype.h>
#include <grp.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/key.h>

#include "base/clock.h"
#include "base/file.h"
#include "commands/template/shell.h"
#include "cli/cluster.h"
#include "core/limits.h"
#include "store/cluster.h"
#include "api/joining.h"
#include "cli/output.h"
#include "cli/say.h"
#include "net/search.h"

int make_key (const char *path)
{
    char why[PX_WHY_SIZE] = "";
    px_err err = px_key_make (path, why);
    if (err == PX_OK)
        return 0;
    output_tell ("peerd: --new-key: %s\n", *why ? why : px_err_text (err));
    return EXIT_RUN;
}

static px_err find_file (const struct settings *from, char path[PX_PATH_SIZE], char *why)
{
    const char *name = cluster_choose (from->cluster, false);
    if (from->key) {
        snprintf (path, PX_PATH_SIZE, "%s", from->key);
        return PX_OK;
    }
    if (name)
        return px_cluster_find (name, path, why);
    snprintf (why, PX_WHY_SIZE, "needs a cluster file, or --key FILE");
    return PX_EINVAL;
}

int change_keys (const struct settings *from)
{
    char why[PX_WHY_SIZE] = "", path[PX_PATH_SIZE] = "";
    const char *option = from->add_key ? "--add-key" : "--drop-old-keys";
    if (from->add_key && from->drop_old_keys) {
        fprintf (stderr, "peerd: --add-key cannot be combined with --drop-old-keys: add the key "
                         "first, and drop the old ones when all peers have the new key\n");
        return EXIT_USAGE;
    }
    px_err err = find_file (from, path, why);
    if (err == PX_OK)
        err = from->add_key ? px_key_add (path, why) : px_key_drop (path, why);
    if (err != PX_OK) {
        output_tell ("peerd: %s: %s\n", option, *why ? why : px_err_text (err));
        return EXIT_RUN;
    }
    output_tell ("peerd: %s %s: copy it to each other host, and reload peerd on all hosts%s\n",
                 path,
                 from->add_key ? "now has a new key, in addition to the old one"
                               : "now has only its newest key",
                 from->add_key ? "; then 'peerd --drop-old-keys' completes the change" : "");
    return 0;
}

/* Print the line that copies the cluster file to another host. The key goes through a pipe, where no list of processes
 * shows it. A file of the user goes below the home there, which may have another path. */
static void tell_copy (const char *name, const char *path)
{
    char place[PX_PATH_SIZE + 32];
    text once = {0}, words = {0};
    bool is_own = !strchr (name, '/'), is_service = !strncmp (path, "/etc/peerexec/", 14);
    snprintf (place, sizeof place, "%s%s", is_own ? ".config/peerexec" : "",
              is_own ? strrchr (path, '/') : path);
    shell_print (&once, place);
    shell_print (&words, once.failed ? "" : once.bytes); /* ssh gives it to a second shell */
    text_put (&words, " < ");
    shell_print (&words, path);
    output_tell ("peerd: the file of the new cluster is %s. Copy it to each other host, and start "
                 "peerd there without --new-cluster:\n",
                 path);
    if (!once.failed && !words.failed)
        output_tell ("    ssh %shost-b install -D -m %s /dev/stdin %s\n", is_service ? "root@" : "",
                     is_service && getgrnam ("peerexec") ? "640 -g peerexec" : "600", words.bytes);
    free (once.bytes);
    free (words.bytes);
}

bool make_cluster (const struct settings *from)
{
    char why[PX_WHY_SIZE] = "", path[PX_PATH_SIZE];
    const char *name = cluster_choose (from->cluster, false);
    px_err err = name ? px_cluster_make (name, from->listen, path, why) : PX_EINVAL;
    if (err == PX_OK)
        err = pxi_cluster_add_detection (path, from->detect_ms * PXI_MS, why);
    if (err != PX_OK) {
        output_tell ("peerd: --new-cluster: %s\n",
                     name ? why : "cannot be combined with --cluster none");
        return false;
    }
    tell_copy (name, path);
    return true;
}

/* A peer that stays does not guess: the peer to join may be off at its next start. This is only a hint,
 * so a long list is not searched for it. */
void warn_of_key (const struct settings *from)
{
    const char *first[PXI_SHORT_LIST_MAX + 1] = {NULL};
    for (uint32_t i = 0; i < from->join.n && i < PXI_SHORT_LIST_MAX; i++)
        first[i] = from->join.items[i];
    char found[PATH_MAX];
    const char *path = from->key ? NULL : pxi_joining_key (NULL, from->cluster, first, NULL, found);
    if (path)
        output_tell (
            "peerd: --join: the peer at this address requires a key: add --key %s, "
            "or run peerd without --join, which also listens where other hosts can reach it\n",
            path);
}

void explain_no_cluster (const struct settings *from)
{
    char path[PATH_MAX], line[PATH_MAX + 200];
    if (from->cluster || from->new_cluster || from->key || from->join.n)
        return;
    const char *option = from->listen ? "--listen" : from->beacon ? "--beacon" : NULL;
    const bool has_file = pxi_cluster_find (NULL, path);
    if (option && has_file) {
        snprintf (
            line, sizeof line,
            "with %s, the cluster file is ignored, so this peer has no key and has not joined "
            "your cluster: to join it, add --cluster %s",
            option, path);
        say_log (NULL, PX_LOG_WARNING, "cluster", line);
    } else if (!option && !has_file) {
        say_log (NULL, PX_LOG_NOTICE, "cluster",
                 "there is no cluster file, so other hosts cannot reach this peer: run 'peerd "
                 "--new-cluster' on one host, and copy its file to the others");
    }
}

bool line_file_write (const char *path, const char *line, pxi_file_rule rule)
{
    pxi_new_file file;
    if (!pxi_file_begin (&file, path, rule))
        return false;
    fprintf (file.file, "%s\n", line);
    return pxi_file_end (&file);
}

void line_file_remove (const char *path)
{
    struct stat status;
    if (stat (path, &status) == 0 && S_ISREG (status.st_mode))
        unlink (path);
}

/* Write the first label of the host's name; at most 20 bytes, so that a number fits behind it. */
static void read_host (char host[21])
{
    char name[HOST_NAME_MAX + 1] = "";
    size_t size = 0;
    gethostname (name, sizeof name - 1);
    while (size < 20 && (isalnum ((unsigned char)name[size]) || (size && name[size] == '-')))
        size++;
    snprintf (host, 21, "%.*s", size ? (int)size : 4, size ? name : "peer");
}

/* A copy of another host's disk has the name of that host. */
static bool read_name (const char *path, const char *host, char name[PX_NAME_SIZE_MAX + 1])
{
    FILE *file = fopen (path, "re");
    size_t size = strlen (host);
    bool read = file && fgets (name, PX_NAME_SIZE_MAX + 1, file);
    if (file)
        fclose (file);
    name[strcspn (name, "\n")] = '\0';
    return read && strncmp (name, host, size) == 0 && name[size] == '-' &&
           strlen (name) == size + 9;
}

bool name_of_service (char name[PX_NAME_SIZE_MAX + 1], bool anew)
{
    const char *folder = getenv ("STATE_DIRECTORY");
    char path[PATH_MAX], host[21];
    if (!folder || folder[0] != '/' ||
        snprintf (path, sizeof path, "%s/name", folder) >= (int)sizeof path)
        return false;
    read_host (host);
    name[0] = '\0';
    if (!anew && read_name (path, host, name))
        return true;
    snprintf (name, PX_NAME_SIZE_MAX + 1, "%s-%08x", host, (unsigned)pxi_system_seed ());
    return line_file_write (path, name, PXI_FILE_SYNCED);
}
