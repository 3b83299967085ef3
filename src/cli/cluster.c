#include "cli/cluster.h"

#include <stdio.h>
#include <string.h>

#include "api/joining.h"
#include "cli/output.h"
#include "net/search.h"
#include "store/cluster.h"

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

const char *cluster_key (const char *key, const char *cluster, const char *const *join)
{
    static char path[PATH_MAX];
    return pxi_joining_key (key, cluster, join, path);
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

bool asked_find (const char *program, struct asked *asked)
{
    static pxi_cluster file;
    char why[PX_WHY_SIZE], path[PATH_MAX];
    const char *name = cluster_choose (asked->cluster, asked->join.n != 0);
    asked->key = cluster_key (asked->key, asked->cluster, asked->join.items);
    asked->is_any_enough = !asked->join.n || asked->join.n > PXI_SHORT_LIST_MAX;
    if (!name)
        return true;
    if (!pxi_cluster_find (name[0] ? name : NULL, path) &&
        (cluster_warn (program, name) || !name[0]))
        return !name[0];
    if (pxi_cluster_read (path, &file, why) != PX_OK) {
        output_tell ("%s: %s\n", program, why);
        return false;
    }
    asked->key = asked->key ? asked->key : file.path;
    for (uint32_t i = 0; i < file.n_addresses && !asked->join.n; i++)
        asked->join.items[i] = file.addresses[i];
    asked->join.n = asked->join.n ? asked->join.n : file.n_addresses;
    return true;
}

bool asked_read (const option_table *table, int argc, char **argv, void *settings,
                 struct asked *asked, int *code)
{
    const char *program = table->program;
    int first;
    options_end end = options_parse (table, argc, argv, false, settings, &first);
    *code = end == OPTIONS_SHOWN ? 0 : 2;
    if (end == OPTIONS_RUN && first < argc)
        fprintf (stderr, "%s: unexpected argument; see '%s --help'\n", program, program);
    if (end != OPTIONS_RUN || first < argc || !asked_find (program, asked))
        return false;
    if (!asked->join.n)
        output_tell ("%s: --join ADDRESS: name a peer to ask; peerd prints its address\n", program);
    return asked->join.n != 0;
}
