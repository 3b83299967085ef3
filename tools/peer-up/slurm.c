/* Runs and nodes publish their loads in the rendezvous directory (loads.c), scaling.c decides, and this file calls
 * Slurm, one command at a time. The peers of an allocation exit together when all of them are idle, so an allocation
 * ends even if peer-up was killed. Slurm is asked for the state of allocations only while there are any. */
#include "peer-up/slurm.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "cli/executor.h"
#include "cli/output.h"
#include "core/limits.h"
#include "peer-up/helper.h"
#include "peer-up/loads.h"
#include "peer-up/sbatch.h"
#include "peer-up/waits.h"
#include "store/rendezvous.h"

enum {
    ASK_PART = 8, /* of the time since the last change, after which Slurm is asked again */
    NUMBER_SIZE = 24,
    IDS_SIZE = ALLOCATIONS_MAX * NUMBER_SIZE,
};
#define LOOK_NS (250 * PXI_MS)
#define LOOK_EACH_NS (4 * PXI_MS) /* more for each node, to spare the file server */
#define ASK_MAX_NS (30 * PXI_SECOND)
#define CALL_NS (120 * PXI_SECOND) /* after which a command of Slurm is killed */
#define BLIND_NS (5 * PXI_SECOND)  /* from the last peer to the end of a job, if squeue fails */

#define NODE_LAUNCHER                                                                              \
    "srun --overlap --whole --nodes=1 --ntasks=1 --cpu-bind=none --export=ALL --nodelist={}"

/* In all scripts, $1 has the names of the variables that Slurm must not see. Then come the user's options, which may
 * still use those variables, and which override all of ours but the name. The batch script gets the arguments after the
 * log. */
static const char CHECK[] = "hidden=$1; eval \"set -- $2\" && printf '%s\\n' \"$@\" && "
                            "unset $hidden && sbatch --test-only \"$@\" --wrap=true >/dev/null";
static const char SUBMIT[] =
    "hidden=$1 options=$2 name=$3 log=$4; shift 4; "
    "eval \"set -- $options --job-name=\\\"\\$name\\\" /dev/stdin \\\"\\$@\\\"\" && "
    "unset $hidden && "
    "exec sbatch --parsable --no-kill --no-requeue --output=\"$log\" --open-mode=append \"$@\" "
    "<<'END'\n"
    "#!/bin/sh\n"
    "exec srun --whole --nodes=\"$SLURM_JOB_NUM_NODES\" --ntasks=\"$SLURM_JOB_NUM_NODES\" "
    "--ntasks-per-node=1 --no-kill --kill-on-bad-exit=0 --wait=0 --cpu-bind=none --export=ALL "
    "sh -c 'exec \"$1\" --cluster \"$2\" --idle-exit \"$3\" --idle-file \"$4$SLURM_JOB_ID\" "
    "--slots \"${5:-$SLURM_CPUS_ON_NODE}\" --drain-ms 10000 ${6:+--transport \"$6\"}' sh \"$@\"\n"
    "END\n";
/* Here $2 has the clusters, and the rest selects jobs. squeue fails if its only job has ended long ago. */
static const char ASK[] =
    "unset $1; exec squeue ${2:+\"--clusters=$2\"} \"$3\" --user=\"$(id -u)\" --all --states=all "
    "--noheader --format='%A %T %D'";
#define NO_SUCH_JOB "Invalid job id"
static const char CANCEL[] =
    "unset $1; exec scancel ${2:+\"--clusters=$2\"} --quiet --user=\"$(id -u)\" $3 $4";

typedef enum call { CALL_NONE, CALL_ASK, CALL_SEARCH, CALL_SUBMIT, CALL_CANCEL } call;

static struct {
    const slurm_plan *plan; /* NULL = no allocations are managed */
    const char *cluster;
    char *options, *hidden;       /* for the scripts */
    char clusters[CLUSTERS_SIZE]; /* of --clusters; "" = the default */
    char by_name[48];             /* the option that selects our jobs */
    char log[PATH_MAX + 8];
    scaling scaling;
    helper helper;
    call call;
    char asked[CLUSTERS_SIZE];                 /* the cluster of the last CALL_ASK */
    char refusal[sizeof ((helper *)0)->error]; /* the last error of sbatch */
    char warning[sizeof ((helper *)0)->error]; /* the last one that was printed */
    bool is_unsure; /* a call of sbatch gave no job id, but may have submitted a job */
    bool is_stopped, has_warned_of_size;
    size_t n_live; /* nodes */
    uint32_t n_asks, n_ask_failures;
    uint64_t look_ns, called_ns, asked_ns, changed_ns;
} state;

bool slurm_list_nodes (logins *to)
{
    helper *asked = &state.helper;
    if (!helper_run (asked, "scontrol show hostnames", (const char *[]){NULL}))
        return output_complain ("scontrol", asked->error);
    to->launcher = NODE_LAUNCHER;
    to->has_local =
        getenv ("SLURMD_NODENAME") != NULL; /* salloc runs its command on the login node */
    for (char *rest = asked->output, *node; (node = strsep (&rest, "\n"));) {
        if (!logins_add (to, node))
            return false;
    }
    return true;
}

/* Return the names of the variables that Slurm must not see, with spaces between them. */
static char *list_hidden (void)
{
    char *names = must_resize (NULL, 1);
    size_t size = 0;
    for (char **entry = environ; *entry; entry++) {
        const size_t length = strcspn (*entry, "=");
        names = must_resize (names, size + length + 2);
        pxi_format (names + size, length + 1, "%s", *entry);
        if (sbatch_hides (names + size, getenv ("SLURM_JOB_ID") != NULL)) {
            size += length;
            names[size++] = ' ';
        }
    }
    names[size] = '\0';
    return names;
}

bool slurm_check (const slurm_plan *plan)
{
    const char *clusters = getenv ("SBATCH_CLUSTERS");
    state.options = must_resize (NULL, 2 * strlen (plan->options) + 1);
    sbatch_escape (plan->options, state.options);
    state.hidden = list_hidden ();
    if (!helper_run (&state.helper, CHECK, (const char *[]){state.hidden, state.options, NULL}))
        return output_complain ("--slurm", state.helper.error);
    pxi_format (state.clusters, sizeof state.clusters, "%s", clusters ? clusters : "");
    sbatch_find_clusters (state.helper.output, state.clusters, sizeof state.clusters);
    return true;
}

void slurm_begin (const slurm_plan *plan, const char *cluster)
{
    state.plan = plan;
    state.cluster = cluster;
    state.scaling.n_max = plan->n_max;
    state.scaling.backlog = pxi_max (plan->backlog, 1);
    state.scaling.idle_ns = plan->idle_s * PXI_SECOND;
    pxi_format (state.by_name, sizeof state.by_name, "--name=peer-up-%08x",
                (unsigned)pxi_system_seed ());
    pxi_format (state.log, sizeof state.log, "%s.log", cluster);
}

/* ---- calling Slurm ---------------------------------------------------------------------------- */

static void begin_call (call kind, const char *script, const char *const *arguments)
{
    state.call = kind;
    state.called_ns = pxi_clock_ns ();
    helper_start (&state.helper, script, arguments);
}

static void submit (void)
{
    char peerd[PATH_MAX], idle_file[PATH_MAX], idle[NUMBER_SIZE], slots[NUMBER_SIZE] = "";
    sibling_find ("peerd", peerd);
    pxi_rendezvous_path (state.cluster, PXI_RENDEZVOUS_IDLE, "", idle_file);
    pxi_format (idle, sizeof idle, "%" PRIu64, state.plan->idle_s);
    if (state.plan->slots)
        pxi_format (slots, sizeof slots, "%" PRIu64, state.plan->slots);
    begin_call (CALL_SUBMIT, SUBMIT,
                (const char *[]){state.hidden, state.options, strchr (state.by_name, '=') + 1,
                                 state.log, peerd, state.cluster, idle, idle_file, slots,
                                 state.plan->transport, NULL});
}

/* Print the ids of the allocations in one cluster, each after `first` or `separator`. */
static void list_ids (const char *cluster, const char *first, const char *separator,
                      char text[IDS_SIZE])
{
    pxi_printer to = {text, IDS_SIZE, 0};
    for (uint32_t i = 0; i < state.scaling.n; i++) {
        if (strcmp (state.scaling.all[i].cluster, cluster) == 0)
            pxi_print (&to, "%s%" PRIu64, to.needed ? separator : first, state.scaling.all[i].id);
    }
}

/* An id means one job only within its cluster, so the clusters take turns. */
static void ask (void)
{
    char jobs[IDS_SIZE];
    memcpy (state.asked, state.scaling.all[state.n_asks++ % state.scaling.n].cluster,
            sizeof state.asked);
    list_ids (state.asked, "--jobs=", ",", jobs);
    begin_call (CALL_ASK, ASK, (const char *[]){state.hidden, state.asked, jobs, NULL});
}

/* A pending job may just have started, and have tasks. */
static void cancel (allocation *one)
{
    char id[NUMBER_SIZE];
    pxi_format (id, sizeof id, "%" PRIu64, one->id);
    const bool is_queued =
        strcmp (one->state_name, "CONFIGURING") != 0 && one->state == JOB_PENDING;
    one->cancelled_ns = state.changed_ns = pxi_clock_ns ();
    begin_call (
        CALL_CANCEL, CANCEL,
        (const char *[]){state.hidden, one->cluster, id, is_queued ? "--state=PENDING" : "", NULL});
}

/* Print the error of the last command, unless it repeats the last warning. */
static void warn (const char *command)
{
    if (strcmp (state.warning, state.helper.error) != 0)
        output_tell ("peer-up: warning: %s failed: %s\n", command, state.helper.error);
    memcpy (state.warning, state.helper.error, sizeof state.warning);
}

/* sbatch may time out after Slurm has accepted the job, and with --quiet it prints no id. */
static void end_submit (uint64_t now_ns)
{
    state.changed_ns = state.asked_ns = now_ns;
    if (sbatch_take_job (&state.scaling, state.helper.output, state.clusters))
        return;
    if (!state.helper.has_succeeded)
        warn ("sbatch");
    pxi_format (state.refusal, sizeof state.refusal, "%s",
                state.helper.has_succeeded ? "it printed no job id" : state.helper.error);
    scaling_refused (&state.scaling, now_ns);
    state.is_unsure = true;
}

static void end_search (uint64_t now_ns)
{
    state.is_unsure = !state.helper.has_succeeded;
    if (state.helper.has_succeeded) {
        sbatch_take_states (&state.scaling, state.helper.output, state.clusters, false);
        return;
    }
    warn ("squeue");
    scaling_refused (&state.scaling, now_ns);
}

/* While squeue fails, jobs keep their states, unless all their peers are gone. */
static void end_ask (uint64_t now_ns)
{
    state.asked_ns = now_ns;
    if (state.helper.has_succeeded || strstr (state.helper.error, NO_SUCH_JOB)) {
        state.n_ask_failures = 0;
        if (sbatch_take_states (&state.scaling, state.helper.output, state.asked, true))
            state.changed_ns = now_ns;
        return;
    }
    warn ("squeue");
    state.n_ask_failures++;
    for (allocation *one = state.scaling.all; one < state.scaling.all + state.scaling.n; one++) {
        if (one->n_peers && one->n_left == one->n_peers && now_ns - one->last_peer_ns >= BLIND_NS) {
            one->state = JOB_GONE;
            one->state_name[0] = '\0';
        }
    }
}

static void end_call (void)
{
    const uint64_t now_ns = pxi_clock_ns ();
    if (state.call == CALL_SUBMIT)
        end_submit (now_ns);
    else if (state.call == CALL_SEARCH)
        end_search (now_ns);
    else if (state.call == CALL_ASK)
        end_ask (now_ns);
    else if (state.call == CALL_CANCEL && !state.helper.has_succeeded)
        warn ("scancel");
    state.call = CALL_NONE;
}

/* ---- reporting -------------------------------------------------------------------------------- */

/* Runs that have no host fail with this text. */
static void report_stop (void)
{
    char cause[SCALING_WHY_SIZE], why[SCALING_WHY_SIZE + PATH_MAX], path[PATH_MAX];
    const scaling *of = &state.scaling;
    pxi_rendezvous_path (state.cluster, PXI_RENDEZVOUS_STOPPED, "", path);
    state.is_stopped = of->stopped_ns != 0;
    if (!state.is_stopped) {
        unlink (path);
        return;
    }
    scaling_explain (&of->wasted, of->cause, cause);
    if (of->n_refused)
        pxi_format (why, sizeof why, "sbatch has failed %u times in a row: %s", of->n_refused,
                    state.refusal);
    else if (of->cause == WASTE_NO_PEER)
        pxi_format (why, sizeof why, "%u allocations in a row have started no peer; see %s",
                    of->n_wasted, state.log);
    else
        pxi_format (why, sizeof why, "%u allocations in a row have finished no task: %s",
                    of->n_wasted, cause);
    output_tell ("peer-up: %s\n", why);
    pxi_file_put (path, why, strlen (why), PXI_FILE_USUAL);
}

/* Tasks that ask for too many CPUs run all the same, so nothing else would tell their user. */
static void warn_of_size (void)
{
    char why[SCALING_WHY_SIZE];
    for (uint32_t i = 0; i < state.scaling.n && !state.has_warned_of_size; i++) {
        const allocation *one = &state.scaling.all[i];
        state.has_warned_of_size = one->too_large.cpus > 0;
        if (!state.has_warned_of_size)
            continue;
        scaling_explain (one, WASTE_TOO_SMALL, why);
        output_tell ("peer-up: warning: %s\n", why);
    }
}

/* ---- deciding --------------------------------------------------------------------------------- */

static void observe (scaling_view *view)
{
    char cause[SCALING_WHY_SIZE];
    const uint64_t wasted = state.scaling.wasted.id;
    size_t n_live = 0;
    loads_read (state.cluster, &state.scaling, view);
    for (uint32_t i = 0; i < state.scaling.n; i++) {
        char id[NUMBER_SIZE];
        pxi_format (id, sizeof id, "%" PRIu64, state.scaling.all[i].id);
        if (state.scaling.all[i].state == JOB_GONE)
            pxi_rendezvous_set (state.cluster, PXI_RENDEZVOUS_IDLE, id, false);
    }
    scaling_observe (&state.scaling, view);
    for (size_t i = 0; i < view->n_nodes; i++)
        n_live += view->nodes[i].is_live;
    state.changed_ns = n_live != state.n_live ? view->now_ns : state.changed_ns;
    state.n_live = n_live;
    warn_of_size ();
    if (state.is_stopped != (state.scaling.stopped_ns != 0)) {
        report_stop ();
    } else if (wasted != state.scaling.wasted.id) {
        scaling_explain (&state.scaling.wasted, state.scaling.cause, cause);
        output_tell ("peer-up: warning: %s\n", cause);
    }
}

static bool is_ask_due (uint64_t now_ns)
{
    const uint64_t pause_ns = (PXI_SECOND << pxi_min (state.n_ask_failures, 5)) +
                              pxi_above (now_ns, state.changed_ns) / ASK_PART;
    return state.scaling.n && now_ns - state.asked_ns >= pxi_min (pause_ns, ASK_MAX_NS);
}

static void act (const scaling_view *view)
{
    const scaling_decision decided = scaling_decide (&state.scaling, view);
    if (decided.cancel)
        cancel (scaling_find (&state.scaling, decided.cancel->id));
    else if (is_ask_due (view->now_ns))
        ask ();
    else if (state.is_unsure && view->now_ns >= state.scaling.retry_ns && !state.is_stopped)
        begin_call (CALL_SEARCH, ASK,
                    (const char *[]){state.hidden, state.clusters, state.by_name, NULL});
    else if (decided.n_submit && !state.is_unsure)
        submit ();
}

void slurm_wait (void)
{
    helper_wait (&state.helper);
}

void slurm_step (void)
{
    scaling_view view;
    if (!state.plan)
        return;
    if (helper_has_ended (&state.helper))
        end_call ();
    else if (pxi_clock_ns () - state.called_ns >= CALL_NS)
        pxi_child_signal (&state.helper.child, SIGKILL);
    if (pxi_clock_ns () < state.look_ns)
        return;
    observe (&view);
    state.look_ns = view.now_ns + LOOK_NS + view.n_nodes * LOOK_EACH_NS;
    if (state.call == CALL_NONE)
        act (&view);
}

bool slurm_is_elastic (void)
{
    return state.plan && !state.is_stopped;
}

static void cancel_now (const char *clusters, const char *jobs)
{
    if (!helper_run (&state.helper, CANCEL, (const char *[]){state.hidden, clusters, jobs, NULL}))
        output_tell ("peer-up: warning: scancel %s failed: %s\n", jobs, state.helper.error);
}

void slurm_end (void)
{
    char ids[IDS_SIZE];
    if (!state.plan)
        return;
    if (state.call == CALL_ASK || state.call == CALL_SEARCH)
        pxi_child_signal (&state.helper.child, SIGKILL);
    helper_finish (&state.helper);
    if (state.call == CALL_SUBMIT)
        end_call ();
    for (const allocation *one = state.scaling.all; one < state.scaling.all + state.scaling.n;
         one++) {
        const allocation *first = state.scaling.all;
        while (strcmp (first->cluster, one->cluster) != 0)
            first++;
        if (first != one)
            continue;
        list_ids (one->cluster, "", " ", ids);
        cancel_now (one->cluster, ids);
    }
    if (state.is_unsure)
        cancel_now (state.clusters, state.by_name);
}

void slurm_remove_log (void)
{
    if (state.plan && !(state.is_stopped && state.scaling.cause == WASTE_NO_PEER))
        unlink (state.log);
}
