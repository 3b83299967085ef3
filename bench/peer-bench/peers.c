#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "agent/monitor/status.h"
#include "bench.h"
#include "cli/executor.h"
#include "cli/hosts.h"
#include "cli/output.h"

#define JOIN_NS (10 * SECOND)
#define ASK_NS (5 * SECOND)
#define TOGETHER_NS (30 * SECOND)
enum { SHARES_MAX = 1024 };

bool peers_find (const char *name, char path[PATH_MAX])
{
    if (module_find (name, path))
        return true;
    output_tell (
        "peer-bench: %s: this file of peerexec is missing; reinstall or rebuild peerexec\n", path);
    return false;
}

static bool find_modules (peers_t *peers, const peers_plan_t *plan)
{
    if (plan->program) {
        peers->modules[0] = plan->program;
        return true;
    }
    if (!peers_find ("bench.so", peers->paths[0]) ||
        (plan->module && !peers_find (plan->module, peers->paths[1])))
        return false;
    for (uint32_t i = 0; i < MODULES_MAX; i++)
        peers->modules[i] = *peers->paths[i] ? peers->paths[i] : NULL;
    return true;
}

bool peers_start_others (peers_t *peers, const peers_plan_t *plan)
{
    if (!find_modules (peers, plan))
        return false;
    const bench_t *bench = peers->bench;
    peers->key = plan->n_others && !plan->join && !plan->is_open && *bench->key.path
                     ? bench->key.path
                     : NULL;
    const struct local_plan others = {.n = plan->n_others,
                                      .modules = peers->modules,
                                      .slots = plan->others_slots,
                                      .key = peers->key,
                                      .tcp_only = peers->key != NULL,
                                      .transport = bench->settings.transport,
                                      .second_host = bench->settings.hosts == 2,
                                      .devices = plan->devices,
                                      .in_process = bench->settings.in_process};
    return !plan->n_others || local_start (&peers->local, &others);
}

static bool open_own (peers_t *peers, const peers_plan_t *plan)
{
    const settings_t *settings = &peers->bench->settings;
    const char *first[] = {peers->local.peers[0].address, NULL};
    char executor[PATH_MAX], device_helper[PATH_MAX], why[PX_WHY_SIZE] = "";
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    if (plan->join)
        options.join = settings->join.items;
    else if (plan->n_others)
        options.join = first;
    else
        options.listen = ""; /* alone */
    if (settings->hosts == 2)
        options.listen = "tcp://" HOSTS_HERE ":*";
    options.key = peers->key ? peers->key : settings->key;
    options.transport = settings->transport;
    options.tcp_only = peers->key != NULL;
    options.slots = (uint32_t)(plan->slots ? plan->slots : settings->slots);
    options.modules = peers->modules;
    options.speculation = !plan->redo_only_lost;
    if (settings->executors && !executor_find (executor))
        return complain (peers->bench, executor,
                         "this file of peerexec is missing; reinstall or rebuild peerexec");
    options.executor = settings->executors ? executor : NULL;
    options.return_output = 1; /* as at a peerd */
    device_helper_find (device_helper);
    options.devices = plan->devices ? plan->devices : settings->devices;
    options.device_helper = device_helper;
    px_err err = px_peer_open (&options, &peers->peer, why);
    if (err == PX_OK)
        return true;
    if (plan->join && (err == PX_ENOPEER || err == PX_EVERSION)) {
        output_tell ("peer-bench: %s\n", why);
        exit (EXIT_NOBODY); /* nothing was started: they are there already */
    }
    return complain (peers->bench, "cannot start the local peer", *why ? why : px_err_text (err));
}

static bool open_joined (peers_t *peers, const peers_plan_t *plan)
{
    uint32_t n = plan->join ? 1 : plan->n_others;
    if (!open_own (peers, plan))
        return false;
    return px_peer_wait (peers->peer, n, px_deadline_ns (JOIN_NS)) == PX_OK ||
           complain (peers->bench, "cannot start measuring",
                     "the peers did not connect to each other in time; run the benchmark again "
                     "when the hosts are less busy");
}

bool peers_renew (const peers_plan_t *plan, peers_t *peers)
{
    px_peer_close (&peers->peer, 0);
    return open_joined (peers, plan);
}

bool peers_open (const bench_t *bench, const peers_plan_t *plan, peers_t *peers)
{
    *peers = (peers_t){.bench = bench, .is_joined = plan->join && !bench->settings.once};
    if (!peers_start_others (peers, plan) || !open_joined (peers, plan))
        return false;
    if (peers->is_joined) /* the first peer may be the one that cannot help */
        local_settle (peers->peer);
    return true;
}

void peers_close (peers_t *peers)
{
    px_peer_close (&peers->peer, 0);
    local_end (&peers->local);
}

/* ---- all know all ----------------------------------------------------------------------------- */

static uint32_t n_known (const char *address, const char *key)
{
    char *text = NULL;
    if (pxi_status_ask (address, key, ASK_NS, &text, NULL) != PX_OK)
        return 0;
    json_t *status = json_loads (text, 0, NULL);
    uint32_t n = (uint32_t)json_array_size (json_object_get (status, "peers"));
    json_decref (status);
    free (text);
    return n;
}

bool peers_know (const peers_t *peers)
{
    const struct local_cluster *cluster = &peers->local;
    uint64_t deadline_ns = px_deadline_ns (TOGETHER_NS);
    for (uint32_t i = 0; i < cluster->n; i++) {
        while (n_known (cluster->peers[i].address, peers->key) + 1 < cluster->n) {
            if (px_now_ns () >= deadline_ns)
                return complain (peers->bench, "cannot start measuring",
                                 "the peers did not connect to each other in time; run the "
                                 "benchmark again when the hosts are less busy");
        }
    }
    return true;
}

/* ---- jobs ------------------------------------------------------------------------------------- */

static double cpu_s (void)
{
    struct timespec now;
    clock_gettime (CLOCK_PROCESS_CPUTIME_ID, &now);
    return (double)now.tv_sec + (double)now.tv_nsec * 1e-9;
}

px_job *submit (peers_t *peers, const char *task, const void *input, size_t size)
{
    px_job *job = NULL;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.timeout_ns = (uint64_t)(peers->bench->settings.timeout_s * (double)SECOND);
    options.want = peers->is_joined;
    px_err err = px_job_submit (peers->peer, task, input, size, &options, &job);
    if (err != PX_OK)
        complain (peers->bench, task, px_err_text (err));
    return job;
}

static uint64_t elsewhere (const peers_t *peers, px_job *job)
{
    static px_job_share shares[SHARES_MAX];
    const char *own = px_peer_name (peers->peer);
    size_t n = px_job_shares (job, shares, SHARES_MAX);
    uint64_t n_subtasks = 0;
    for (size_t i = 0; i < n && i < SHARES_MAX; i++)
        n_subtasks += strcmp (shares[i].peer_name, own) != 0 ? shares[i].subtasks : 0;
    return n_subtasks;
}

/* Peers of a cluster that do not help change what the figures mean: said once. */
static void tell_bystanders (const peers_t *peers, px_job *job)
{
    static bool told;
    char text[1024];
    if (told || !peers->is_joined || !px_job_bystanders_print (job, text, sizeof text))
        return;
    told = true;
    output_tell ("peer-bench %s: %s\n", peers->bench->command->name, text);
}

bool finish (peers_t *peers, px_job **job, result_t *result)
{
    px_outcome outcome;
    bool fine = px_job_wait (*job, PX_FOREVER, &outcome) == PX_OK && outcome.code == PX_OK;
    *result = (result_t){.size = outcome.bytes_size};
    if (fine) {
        result->bytes = malloc (outcome.bytes_size + 1);
        if (!result->bytes)
            out_of_memory ();
        memcpy (result->bytes, outcome.bytes, outcome.bytes_size);
        result->n_elsewhere = elsewhere (peers, *job);
    } else {
        char text[4096] = "";
        px_outcome_print (&outcome, text, sizeof text);
        complain (peers->bench, px_err_text (outcome.code), text);
    }
    tell_bystanders (peers, *job);
    px_job_free (job);
    return fine;
}

bool run_root (peers_t *peers, const char *task, const void *input, size_t size, result_t *result)
{
    px_outcome outcome;
    uint64_t began_ns = px_now_ns ();
    double began_cpu_s = cpu_s ();
    px_job *job = submit (peers, task, input, size);
    if (!job)
        return false;
    px_job_wait (job, PX_FOREVER, &outcome);
    double s = (double)(px_now_ns () - began_ns) * 1e-9, used_s = cpu_s () - began_cpu_s;
    if (!finish (peers, &job, result))
        return false;
    result->s = s;
    result->cpu_s = used_s;
    return true;
}

bool run_fixed (peers_t *peers, const char *task, const void *input, size_t size, void *output,
                size_t output_size, result_t *result)
{
    if (!run_root (peers, task, input, size, result))
        return false;
    bool fits = result->size == output_size;
    if (fits)
        memcpy (output, result->bytes, output_size);
    else
        complain (peers->bench, task,
                  "this task's result has an unexpected size, so the other peers probably have "
                  "another version of the benchmark; restart them with the files that 'peer-bench "
                  "--modules' lists");
    result_fini (result);
    return fits;
}

void result_fini (result_t *result)
{
    free (result->bytes);
    result->bytes = NULL;
}
