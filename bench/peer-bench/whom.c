/* If no option says which peers a run uses, those of the cluster file are taken, as by all tools. */

#include "agent/monitor/status.h"
#include "bench.h"
#include "cli/cluster.h"
#include "cli/output.h"
#include "store/cluster.h"

#define ANSWER_NS SECOND

static char answered[PXI_CLUSTER_ADDRESS_SIZE];

static void note (void *context, const char *address, const struct json_t *answer)
{
    (void)context;
    (void)answer;
    if (!*answered)
        snprintf (answered, sizeof answered, "%s", address);
}

static bool use (bench_t *bench, const pxi_cluster *cluster)
{
    const pxi_status_question question = {.addresses = cluster->addresses,
                                          .n_addresses = cluster->n_addresses,
                                          .is_any_enough = true,
                                          .n_hints = cluster->n_addresses - cluster->n_lines,
                                          .anchor = cluster->anchor,
                                          .key = cluster->path,
                                          .transport = bench->settings.transport,
                                          .timeout_ns = ANSWER_NS,
                                          .answer = note};
    char why[PX_WHY_SIZE] = "";
    px_err err = pxi_status_collect (&question, NULL, NULL, why);
    if (err == PX_OK) {
        bench->settings.join.items[bench->settings.join.n++] = answered;
        bench->settings.key = cluster->path;
    } else if (err == PX_ENOPEER) {
        output_tell ("peer-bench %s: no peer of the cluster '%s' answers, so only this host is "
                     "measured; start peerd on the other hosts to include them\n",
                     bench->command->name, cluster->name);
    } else {
        return complain (bench, cluster->path, why);
    }
    return true;
}

bool whom_find (bench_t *bench)
{
    static pxi_cluster cluster; /* its path is the key's as long as the program runs */
    const settings_t *settings = &bench->settings;
    bool is_told = settings->join.n || settings->key || settings->local || settings->workers ||
                   settings->curve || settings->no_key || settings->in_process || settings->hosts ||
                   settings->once;
    char path[PATH_MAX], why[PX_WHY_SIZE] = "";
    if (settings->cluster && is_told)
        return complain (bench, "--cluster",
                         "cannot be combined with options that select or start peers, such as "
                         "--join, --key and --local");
    const char *name = cluster_choose (settings->cluster, is_told);
    if (!name)
        return true;
    if (bench->command->company != COMPANY_ANY && !settings->cluster) {
        if (pxi_cluster_find (NULL, path))
            output_tell (
                "peer-bench %s: this benchmark measures this host only, and ignores your cluster; "
                "to measure the cluster, use 'peer-bench cluster' or 'peer-bench -- PROGRAM'\n",
                bench->command->name);
        return true;
    }
    if (bench->command->company != COMPANY_ANY)
        return complain (bench, "--cluster",
                         "this benchmark cannot use an existing cluster; omit the option");
    if (!pxi_cluster_find (*name ? name : NULL, path)) {
        bool is_hidden = cluster_warn ("peer-bench", name);
        return !settings->cluster ||
               (!is_hidden && complain (bench, path,
                                        "no such cluster file; check --cluster, or create a "
                                        "cluster with 'peerd --new-cluster'"));
    }
    return pxi_cluster_read (path, &cluster, why) == PX_OK ? use (bench, &cluster)
                                                           : complain (bench, path, why);
}
