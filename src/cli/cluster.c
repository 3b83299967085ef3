#include "cli/cluster.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/joining.h"
#include "base/number.h"
#include "cli/hints.h"
#include "cli/output.h"
#include "net/search.h"
#include "store/cluster.h"
#include "store/rendezvous.h"
#include "store/unread.h"

static_assert ((int)ADDRESS_LIST_MAX == (int)PXI_LISTED_MAX, "a list takes any cluster file");

const char *cluster_choose (const char *given, bool is_told)
{
    if (given)
        return strcmp (given, "none") == 0 ? NULL : given;
    return is_told ? NULL : "";
}

bool cluster_is_none (const char *given, bool is_told)
{
    char path[PATH_MAX];
    const char *cluster = cluster_choose (given, is_told);
    return !is_told && !(cluster && pxi_cluster_find (*cluster ? cluster : NULL, path));
}

bool cluster_expects_hosts (const char *given, bool is_told)
{
    static pxi_cluster file;
    char path[PATH_MAX];
    const char *cluster = cluster_choose (given, is_told);
    const bool expects = cluster && pxi_cluster_find (*cluster ? cluster : NULL, path) &&
                         pxi_cluster_read (path, &file, NULL) == PX_OK && file.expects_hosts;
    pxi_cluster_fini (&file);
    return expects;
}

uint64_t cluster_detection_excess_ns (px_peer *peer)
{
    uint64_t longest_ns = 0;
    const size_t n_max = px_peer_others (peer, NULL, 0);
    px_peer_other *others = calloc (n_max + 1, sizeof *others);
    const size_t n = others ? pxi_min (px_peer_others (peer, others, n_max), n_max) : 0;
    for (size_t i = 0; i < n; i++)
        longest_ns = pxi_max (longest_ns, others[i].detect_ns);
    free (others);
    return pxi_above (longest_ns, PXI_DETECT_NS);
}

void cluster_note_slow (const char *notice)
{
    output_tell ("%s: %s\n", program_invocation_short_name, notice);
}

const char *cluster_key (const char *key, const char *cluster, const char *const *join)
{
    static char path[PATH_MAX];
    static const char *const *asked;
    static const char *found;
    if (key || cluster)
        return key;
    if (join != asked)
        found = pxi_joining_key (NULL, NULL, join, cluster_note_slow, path);
    asked = join;
    return found;
}

const char *cluster_local_key (const char *key, const char *transport, uint64_t n_local)
{
    static char path[PATH_MAX];
    return n_local ? pxi_joining_local_key (key, transport, path) : key;
}

bool cluster_warn (const char *program, const char *name)
{
    char why[PX_WHY_SIZE];
    bool is_hidden = pxi_cluster_is_hidden (name[0] ? name : NULL, why);
    if (is_hidden)
        fprintf (stderr, "%s: %s\n", program, why);
    return is_hidden;
}

static void print_unread (void *context, const char *warning)
{
    output_tell ("%s: warning: %s\n", program_invocation_short_name, warning);
}

void cluster_warn_of_lines (const char *path)
{
    pxi_unread_report (path, false, print_unread, NULL);
}

/* peer-up starts its command before the hosts, so wait for the first of them. */
static px_err read_with_hosts (const char *path, pxi_cluster *file, char *why)
{
    enum { LOOK_MS = 50 };
    for (;; poll (NULL, 0, LOOK_MS)) {
        const bool are_starting = realpath (path, file->real_path) &&
                                  pxi_rendezvous_is_fresh (file->real_path, PXI_RENDEZVOUS_STARTING,
                                                           "", PXI_RENDEZVOUS_FRESH_S);
        const px_err err = pxi_cluster_read (path, file, why);
        if (err != PX_OK || file->n_addresses || !are_starting)
            return err;
        pxi_cluster_fini (file);
    }
}

bool asked_find (const char *program, struct asked *asked)
{
    static pxi_cluster file;
    char why[PX_WHY_SIZE], path[PATH_MAX];
    const char *name = cluster_choose (asked->cluster, asked->join.n != 0);
    asked->key = cluster_key (asked->key, asked->cluster, asked->join.items);
    asked->is_any_enough = !asked->join.n || asked->join.n > PXI_SHORT_LIST_MAX;
    if (asked->key)
        cluster_warn_of_lines (asked->key);
    if (!name)
        return true;
    if (!pxi_cluster_find (name[0] ? name : NULL, path) &&
        (cluster_warn (program, name) || !name[0]))
        return !name[0];
    if ((asked->join.n ? pxi_cluster_read : read_with_hosts) (path, &file, why) != PX_OK) {
        output_tell ("%s: %s\n", program, why);
        return false;
    }
    if (!asked->key || strcmp (asked->key, path) != 0)
        cluster_warn_of_lines (path);
    asked->key = asked->key ? asked->key : file.path;
    if (asked->join.n)
        return true;
    for (uint32_t i = 0; i < file.n_addresses; i++)
        asked->join.items[i] = file.addresses[i];
    asked->join.n = file.n_addresses;
    asked->n_hints = file.n_addresses - file.n_lines;
    asked->anchor = file.anchor;
    return true;
}

bool asked_read (const option_table *table, int argc, char **argv, void *settings,
                 struct asked *asked, int *code)
{
    const char *program = table->program;
    char hint[HINT_SIZE];
    int first;
    options_end end = options_parse (table, argc, argv, false, settings, &first);
    *code = end == OPTIONS_SHOWN ? 0 : 2;
    if (end == OPTIONS_RUN && first < argc)
        output_tell ("%s: %s: unexpected argument%s\n", program, argv[first],
                     hint_for_argument (table, argv[first], hint));
    if (end != OPTIONS_RUN || first < argc || !asked_find (program, asked))
        return false;
    if (!asked->join.n && !cluster_is_none (asked->cluster, false))
        output_tell ("%s: peer-up has no running host in this cluster now; with --slurm, it starts "
                     "hosts only when tasks are waiting\n",
                     program);
    else if (!asked->join.n)
        output_tell ("%s: no cluster file was found: name a peer with --join ADDRESS (peerd prints "
                     "its address), or create a cluster with 'peerd --new-cluster'\n",
                     program);
    return asked->join.n != 0;
}
