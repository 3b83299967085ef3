/* Runs say in the rendezvous directory that they want slots. Then one allocation at a time is submitted, as long as
 * none is pending. Its peers announce themselves in that directory, and exit when they are idle. Slurm is asked for the
 * state of allocations only while there are any. */
#include "peer-up/slurm.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "cli/executor.h"
#include "cli/output.h"
#include "core/limits.h"
#include "peer-up/helper.h"
#include "store/rendezvous.h"

enum {
    WANTED_S = 5,     /* for which a run's entry counts; it refreshes the entry every second */
    FAILURES_MAX = 3, /* allocations in a row without a peer */
    ASK_PART = 8,     /* of the time since the last change, after which Slurm is asked again */
};
#define LOOK_NS (250 * PXI_MS)
#define ASK_MAX_NS (30 * PXI_SECOND)
#define RESTS_NS (60 * PXI_SECOND) /* after these failures */

#define NODE_LAUNCHER                                                                              \
    "srun --overlap --whole --nodes=1 --ntasks=1 --cpu-bind=none --export=ALL --nodelist={}"

/* $1 has the user's options, which override our name and output. The batch script gets the other arguments. */
static const char SUBMIT[] =
    "options=$1 name=$2 log=$3; shift 3; eval \"set -- $options --job-name=\\\"\\$name\\\" "
    "/dev/stdin \\\"\\$@\\\"\" &&"
    "sbatch --parsable --output=\"$log\" --open-mode=append \"$@\" <<'END'\n"
    "#!/bin/sh\n"
    "exec srun --whole --nodes=\"$SLURM_JOB_NUM_NODES\" --ntasks=\"$SLURM_JOB_NUM_NODES\" "
    "--ntasks-per-node=1 "
    "--cpu-bind=none --export=ALL sh -c "
    "'exec \"$1\" --cluster \"$2\" --idle-exit \"$3\" --slots \"${4:-$SLURM_CPUS_ON_NODE}\" "
    "--drain-ms 10000 ${5:+--transport \"$5\"}' sh \"$@\"\n"
    "END\n";
static const char CHECK[] = "eval \"sbatch --test-only $1 --wrap=true\"";
static const char ASK[] = "squeue --noheader --user=\"$(id -u)\" --name=\"$1\" --format=%t";
static const char CANCEL[] = "scancel --user=\"$(id -u)\" --name=\"$1\" $2";

typedef enum call { CALL_NONE, CALL_ASK, CALL_SUBMIT, CALL_CANCEL } call;

static struct {
    const slurm_plan *plan; /* NULL = no allocations are managed */
    const char *cluster;
    char name[32], log[PATH_MAX + 8];
    helper helper;
    call call;
    uint32_t n_pending, n_running;
    uint32_t n_fruitless; /* allocations since a peer was last seen */
    uint64_t looked_ns, asked_ns, changed_ns, wanted_ns, rests_until_ns;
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

bool slurm_check (const slurm_plan *plan)
{
    return helper_run (&state.helper, CHECK, (const char *[]){plan->options, NULL}) ||
           output_complain ("--slurm", state.helper.error);
}

void slurm_begin (const slurm_plan *plan, const char *cluster)
{
    state.plan = plan;
    state.cluster = cluster;
    pxi_format (state.name, sizeof state.name, "peer-up-%08x", (unsigned)pxi_system_seed ());
    pxi_format (state.log, sizeof state.log, "%s.log", cluster);
}

/* ---- calling Slurm ---------------------------------------------------------------------------- */

static void begin_call (call kind, const char *script, const char *const *arguments)
{
    state.call = kind;
    helper_start (&state.helper, script, arguments);
}

static void submit (void)
{
    char peerd[PATH_MAX], idle[24], slots[24] = "";
    sibling_find ("peerd", peerd);
    pxi_format (idle, sizeof idle, "%u", (unsigned)state.plan->idle_s);
    if (state.plan->slots)
        pxi_format (slots, sizeof slots, "%u", (unsigned)state.plan->slots);
    state.n_fruitless++;
    begin_call (CALL_SUBMIT, SUBMIT,
                (const char *[]){state.plan->options, state.name, state.log, peerd, state.cluster,
                                 idle, slots, state.plan->transport, NULL});
}

/* An allocation that is ending counts until it is gone, so that --max holds. */
static void count_allocations (char *states)
{
    uint32_t n_pending = 0, n_running = 0;
    for (char *line; (line = strsep (&states, "\n"));) {
        const bool is_pending = !strcmp (line, "PD") || !strcmp (line, "CF");
        n_pending += is_pending;
        n_running += *line && !is_pending;
    }
    if (n_pending != state.n_pending || n_running != state.n_running)
        state.changed_ns = pxi_clock_ns ();
    state.n_pending = n_pending;
    state.n_running = n_running;
}

static void end_call (void)
{
    helper *asked = &state.helper;
    state.asked_ns = pxi_clock_ns ();
    if (!asked->has_succeeded)
        output_tell ("peer-up: warning: %s\n", asked->error);
    else if (state.call == CALL_ASK)
        count_allocations (asked->output);
    else if (state.call == CALL_SUBMIT)
        state.n_pending++, state.changed_ns = state.asked_ns;
    else
        state.n_pending = state.n_fruitless = 0;
    state.call = CALL_NONE;
}

/* ---- deciding --------------------------------------------------------------------------------- */

/* Entries of killed runs are removed on the way. */
static bool is_wanted (void)
{
    bool found = false;
    char **names = pxi_rendezvous_list (state.cluster, PXI_RENDEZVOUS_WANTED);
    for (char **name = names; name && *name; name++) {
        if (pxi_rendezvous_is_fresh (state.cluster, PXI_RENDEZVOUS_WANTED, *name, WANTED_S))
            found = true;
        else
            pxi_rendezvous_set (state.cluster, PXI_RENDEZVOUS_WANTED, *name, false);
    }
    free (names);
    return found;
}

/* Without a running allocation, entries are those of peers that were killed. */
static void check_peers (void)
{
    char **names = pxi_rendezvous_list (state.cluster, PXI_RENDEZVOUS_PEER);
    for (char **name = names; name && *name; name++) {
        if (state.n_running + state.n_pending)
            state.n_fruitless = 0;
        else
            pxi_rendezvous_set (state.cluster, PXI_RENDEZVOUS_PEER, *name, false);
    }
    free (names);
}

static void decide (uint64_t now_ns)
{
    const bool wants = is_wanted ();
    const uint32_t n = state.n_pending + state.n_running;
    state.wanted_ns = wants ? now_ns : state.wanted_ns;
    check_peers ();
    if (n && now_ns - state.asked_ns >=
                 pxi_min (PXI_SECOND + (now_ns - state.changed_ns) / ASK_PART, ASK_MAX_NS)) {
        begin_call (CALL_ASK, ASK, (const char *[]){state.name, NULL});
    } else if (state.n_pending && now_ns - state.wanted_ns >= state.plan->idle_s * PXI_SECOND) {
        begin_call (CALL_CANCEL, CANCEL, (const char *[]){state.name, "--state=PENDING", NULL});
    } else if (!n && state.n_fruitless >= FAILURES_MAX) {
        output_tell ("peer-up: %d allocations in a row have started no peer; see %s\n",
                     FAILURES_MAX, state.log);
        state.n_fruitless = 0;
        state.rests_until_ns = now_ns + RESTS_NS;
    } else if (wants && !state.n_pending && n < state.plan->n_max &&
               state.n_fruitless < FAILURES_MAX && slurm_is_elastic ()) {
        submit ();
    }
}

void slurm_wait (void)
{
    helper_wait (&state.helper);
}

void slurm_step (void)
{
    const uint64_t now_ns = pxi_clock_ns ();
    if (!state.plan || !helper_has_ended (&state.helper))
        return;
    if (state.call != CALL_NONE)
        end_call ();
    if (now_ns - state.looked_ns < LOOK_NS)
        return;
    state.looked_ns = now_ns;
    decide (pxi_clock_ns ());
}

bool slurm_is_elastic (void)
{
    return state.plan && pxi_clock_ns () >= state.rests_until_ns;
}

void slurm_end (void)
{
    if (!state.plan)
        return;
    helper_finish (&state.helper); /* which may be sbatch */
    if (!helper_run (&state.helper, CANCEL, (const char *[]){state.name, NULL}))
        output_tell ("peer-up: warning: %s\n", state.helper.error);
}

void slurm_remove_log (void)
{
    if (state.plan)
        unlink (state.log);
}
