/* Opens the peers of this process, and joins the cluster. */
#include <ctype.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "api/joining.h"
#include "base/print.h"
#include "cli/cluster.h"
#include "cli/executor.h"
#include "cli/output.h"
#include "commands/client/fleet/state.h"
#include "commands/client/wakeup.h"
#include "commands/policy/describe.h"
#include "net/diagnosis.h"
#include "store/cluster.h"
#include "store/unread.h"

enum { OUTPUT_MAX = 1 << 30 /* bytes, of one command */ };
#define FIRST_NS UINT64_C (3000000000) /* for the first other peer to respond */

/* An error in the file is reported when the peers open. */
void fleet_read_cluster (fleet_plan *plan)
{
    char path[PATH_MAX];
    pxi_cluster file = {0};
    const char *name = cluster_choose (plan->cluster, plan->join || plan->n_local || plan->key);
    if (name && pxi_cluster_find (*name ? name : NULL, path) &&
        pxi_cluster_read (path, &file, NULL) == PX_OK) {
        plan->is_managed = file.is_managed;
        plan->has_only_listed = file.is_managed && file.not_here;
        plan->is_left_out = file.not_here;
        plan->not_here |= file.not_here;
        plan->local_slots = file.local_slots;
        plan->tunes = file.tunes;
    }
    pxi_cluster_fini (&file);
}

/* Open one of the two peers of this process. */
static px_peer *open_peer (px_peer_options *options, const fleet_plan *plan, const char *module)
{
    char why[PX_WHY_SIZE] = "";
    const char *modules[] = {module, NULL};
    px_peer *peer = NULL;
    options->key = plan->key;
    options->transport = plan->transport;
    options->listen = pxi_joining_listen (plan->key, plan->join);
    options->modules = modules;
    options->result_size_max = OUTPUT_MAX;
    options->guest = 1;
    if (px_peer_open (options, &peer, why) != PX_OK)
        output_complain (plan->join ? "cannot join the cluster" : "cannot start", why);
    return peer;
}

/* Notice changes of the view, and say that a peer is slow, or that nobody of the cluster file answers. */
static void take_log (void *context, px_log_level level, const char *scope, const char *line)
{
    fleet *of = context;
    const fleet_plan *plan = &of->plan;
    if (!strcmp (scope, "view")) {
        of->has_changed = true;
        wakeup_ring (NULL);
    }
    if (level == PX_LOG_WARNING && (!strcmp (scope, "journal") || !strcmp (scope, PXI_SLOW_SCOPE)))
        output_tell ("peer-run: %s\n", line);
    if (!strcmp (scope, PXI_UNREAD_SCOPE))
        output_tell ("peer-run: warning: %s\n", line);
    if (!strcmp (scope, PXI_ALONE_SCOPE))
        output_tell ("peer-run: %s%s\n",
                     plan->not_here ? "" : "commands run locally until a peer answers: ", line);
}

/* People find a run among others by the name of its program. */
static void name_submitter (const fleet_plan *plan, char name[PX_NAME_SIZE_MAX + 1])
{
    char program[PX_JOB_NAME_SIZE];
    describe_name (program, (char *const *)(uintptr_t)plan->words, plan->head.n_words);
    int size = 0;
    while (isascii (program[size]) && (isalnum (program[size]) || program[size] == '_'))
        size++;
    pxi_format (name, PX_NAME_SIZE_MAX + 1, COMMAND_SUBMITTER "%d%s%.*s", (int)getpid (),
                size ? "-" : "", size, program);
}

/* Open the peer that submits the job. The need of the job names this peer, which keeps the commands away from it. */
static bool open_submitter (fleet *of, const fleet_plan *plan, const char *module)
{
    char name[32];
    const char *local[] = {of->local.n ? of->local.peers[0].address : NULL, NULL};
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    name_submitter (plan, name);
    options.name = name;
    options.join = of->local.n ? local : plan->join;
    options.cluster = cluster_choose (plan->cluster, options.join || plan->key);
    if (options.cluster && !options.cluster[0] && fleet_is_alone (plan))
        cluster_warn ("peer-run", "");
    options.slots = 1;
    options.log = take_log;
    options.log_context = of;
    options.log_level = PX_LOG_INFO;
    /* A host gives back a command while it is over a limit. As the result of a speculative attempt, that would end the
     * first one. */
    const command_limits *limits = &plan->head.limits;
    options.speculation = !fleet_is_alone (plan) && !limits->memory && !limits->load &&
                          !limits->load_percent && !fleet_has_live_files (plan) &&
                          !plan->has_numbers;
    options.busy_file = "/"; /* always there: commands of others would keep the root waiting */
    of->submitter = open_peer (&options, plan, module);
    return of->submitter != NULL;
}

static bool open_local (fleet *of, const fleet_plan *plan, const char *module, const char *executor)
{
    const char *join[] = {px_peer_address (of->submitter), NULL};
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    options.join = join;
    options.guest_of = px_peer_name (of->submitter);
    options.cluster = cluster_choose (plan->cluster, plan->join || plan->n_local || plan->key);
    options.slots = fleet_local_slots (plan);
    options.executor = executor;
    options.name = *of->reserve ? of->reserve : NULL;
    of->local_peer = open_peer (&options, plan, module);
    return of->local_peer != NULL;
}

bool peers_open (fleet *of, const fleet_plan *plan)
{
    char executor[PATH_MAX], module[PATH_MAX];
    if (!executor_find (executor) || !module_find (COMMAND_MODULE, module))
        return output_complain (COMMAND_MODULE,
                                "this part of peerexec is missing: install peerexec again");
    bool has_slots = !plan->not_here && !plan->head.is_detached;
    const char *modules[] = {module, NULL};
    const struct local_plan local = {.n = (uint32_t)plan->n_local,
                                     .modules = modules,
                                     .key = plan->key,
                                     .transport = plan->transport};
    if ((local.n && !local_start (&of->local, &local)) || !open_submitter (of, plan, module) ||
        (has_slots && !open_local (of, plan, module, executor)))
        return false;
    uint32_t n_wanted = of->local.n + has_slots;
    if (!n_wanted && fleet_is_alone (plan))
        return output_complain (plan->head.is_detached ? "--detach" : "--not-here",
                                "there is no other host: name one with --join, or create a cluster "
                                "with 'peerd --new-cluster'");
    if ((!n_wanted && plan->is_managed) ||
        px_peer_wait (of->submitter, n_wanted ? n_wanted : 1,
                      px_deadline_ns (n_wanted ? FLEET_OWN_NS : FIRST_NS)) == PX_OK)
        return true;
    return output_complain (
        "hosts", n_wanted ? "the peers that peer-run started on this host cannot connect to each "
                            "other; check that no firewall blocks local connections"
                          : "no other peer answers; check that peerd runs on the other hosts, and "
                            "that no firewall blocks its port");
}

bool peers_open_reserve (fleet *of)
{
    char executor[PATH_MAX], module[PATH_MAX];
    if (!executor_find (executor) || !module_find (COMMAND_MODULE, module) ||
        !open_local (of, &of->plan, module, executor))
        return false;
    px_peer_wait (of->local_peer, 1, px_deadline_ns (FLEET_OWN_NS));
    return true;
}
