/* All interfaces read the cluster file that PEEREXEC_CLUSTER names, so --join becomes such a file. That needs a
 * key, though. Without one, C and C++ programs get PX_OPTIONS. A `peer-run` line always gets the options themselves,
 * with which it also uses peers on loopback. */
#include "peer-bench/scaling/handover.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/print.h"
#include "base/text.h"
#include "base/zpl.h"
#include "cli/output.h"
#include "common/words.h"
#include "net/key.h"
#include "store/cluster.h"

static bool use_file (const char *name)
{
    char path[PATH_MAX], absolute[PATH_MAX];
    if (!strcmp (name, "none"))
        return output_complain (
            "--cluster none",
            "other hosts are needed to measure a speed-up; name a cluster, or omit the option");
    if (!pxi_cluster_find (name, path) || !realpath (path, absolute))
        return !cluster_warn ("peer-bench", name) &&
               output_complain (path, "no such cluster file; check --cluster, or create a cluster "
                                      "with 'peerd --new-cluster'");
    return setenv ("PEEREXEC_CLUSTER", absolute, 1) == 0;
}

/* The key may be in a cluster file, whose addresses are left out. */
static bool copy_key (const char *from, const char *to)
{
    char why[PX_WHY_SIZE];
    pxi_text text;
    if (pxi_text_read (from, PXI_KEY_FILE_SIZE_MAX, &text, why) != PX_OK)
        return output_complain (from, why);
    const int fd = open (to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_copied = fd >= 0, is_skipped = false;
    for (char *rest = text.bytes, *at; is_copied && (at = strsep (&rest, "\n"));) {
        const pxi_zpl_line line = pxi_zpl_split (at, PXI_ZPL_WORDS);
        if (!line.is_empty && !line.is_indented)
            is_skipped = pxi_zpl_has_name (&line, "cluster");
        is_copied = is_skipped || dprintf (fd, "%s\n", at) >= 0;
    }
    if (!is_copied)
        output_complain (to, strerror (errno));
    pxi_descriptor_close (fd);
    pxi_text_free (&text);
    return is_copied;
}

static bool make_file (handover *of, const struct asked *cluster, const char *key)
{
    char why[PX_WHY_SIZE];
    pxi_cluster file = {.name = "bench",
                        .addresses = (const char **)cluster->join.items,
                        .n_addresses = cluster->join.n};
    of->lock = scratch_make (&of->directory);
    if (!*of->directory.path)
        return output_complain ("a temporary directory", strerror (errno));
    pxi_format (file.path, sizeof file.path, "%s/bench.conf", of->directory.path);
    return copy_key (key, file.path) &&
           (pxi_cluster_add (&file, why) == PX_OK || output_complain ("--join", why)) &&
           use_file (file.path);
}

static void add_option (const char *name, const char *value)
{
    const char *before = getenv ("PX_OPTIONS");
    char *all;
    if (asprintf (&all, "%s %s %s", before ? before : "", name, value) < 0 ||
        setenv ("PX_OPTIONS", all, 1) != 0)
        out_of_memory ();
    free (all);
}

bool handover_begin (handover *made, const struct asked *cluster, char *const *words)
{
    const char *slash = strrchr (words[0], '/');
    const bool is_peer_run = !strcmp (slash ? slash + 1 : words[0], "peer-run");
    static const option_entry entries[] = {ASKED_ENTRIES (0)};
    struct asked forwarded = *cluster;
    forwarded.cluster = NULL; /* use_file () puts it into the environment */
    *made = (handover){.lock = -1};
    command_line_add (&made->line, *words++);
    if (is_peer_run)
        command_line_forward (&made->line, entries, sizeof entries / sizeof *entries, &forwarded);
    else if (cluster->transport)
        add_option ("--px-transport", cluster->transport);
    while (*words)
        command_line_add (&made->line, *words++);
    if (made->line.failed)
        out_of_memory ();
    if (cluster->key && !cluster->join.n)
        return output_complain ("--key",
                                "this option needs --join; to name a cluster file, use --cluster");
    if (cluster->cluster && cluster->join.n)
        return output_complain ("--cluster", "cannot be combined with --join");
    if (!cluster->join.n || is_peer_run)
        return !cluster->cluster || use_file (cluster->cluster);
    const char *key = cluster_key (cluster->key, NULL, cluster->join.items);
    if (!key)
        add_option ("--px-join", cluster->join.items[0]);
    return !key || make_file (made, cluster, key);
}

void handover_end (handover *of)
{
    if (*of->directory.path)
        scratch_remove (&of->directory);
    pxi_descriptor_close (of->lock);
    command_line_fini (&of->line);
}
