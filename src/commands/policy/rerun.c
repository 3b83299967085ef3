#include "commands/policy/rerun.h"

#include <stdlib.h>

#include "base/print.h"

#define LONG_NS UINT64_C (1000000000)   /* from here on a trial, or a discarded attempt, is long */
#define AGAIN_NS UINT64_C (60000000000) /* a command that has run for longer gets no trial */

enum { CONFLICTS_MAX = 100 /* of a command that cannot run locally */, BLAMES_MAX = 3 };
enum { BORROWS_MAX = 16 /* hosts with different software lack different files */ };

typedef enum state { STATE_NEW, STATE_TRIED, STATE_DOUBTED, STATE_FINAL, STATE_REDONE } state;

rerun_host *rerun_find (rerun_policy *in, const char *name, bool adds)
{
    for (size_t i = 0; i < in->n; i++) {
        if (!strncmp (in->hosts[i].name, name, PX_NAME_SIZE_MAX))
            return &in->hosts[i];
    }
    rerun_host *hosts = adds ? reallocarray (in->hosts, in->n + 1, sizeof *hosts) : NULL;
    if (!hosts)
        return NULL;
    in->hosts = hosts;
    hosts[in->n] = (rerun_host){.n_successes = 0};
    pxi_format (hosts[in->n].name, sizeof hosts->name, "%.*s", PX_NAME_SIZE_MAX, name);
    return &hosts[in->n++];
}

static int status_of (const command_result *result)
{
    return command_status (result->exit_code, result->signal);
}

static rerun_place offer (const rerun_case *ended, rerun_place place)
{
    return ended->can_start (ended->context, place) ? place : RERUN_NEVER;
}

/* A long retry may conflict again while local slots are idle, and the run would take longer than on one host. With
 * --isolate, only an abort at a temporary file is cured by a local run. */
static rerun_place judge_discard (rerun_history *of, const rerun_case *ended)
{
    const bool is_conflict = ended->discard == DISCARD_CONFLICT;
    const bool may_roam =
        is_conflict
            ? !of->n_conflicts++ && !(ended->is_here_idle && ended->result->run_ns >= LONG_NS)
            : ended->discard == DISCARD_SOFTWARE && of->n_borrows++ < BORROWS_MAX;
    if (may_roam && offer (ended, RERUN_ANYWHERE))
        return RERUN_ANYWHERE;
    if (offer (ended, RERUN_HERE))
        return RERUN_HERE;
    if (is_conflict)
        return of->n_conflicts > CONFLICTS_MAX + ended->n_rivals ? RERUN_NEVER
                                                                 : offer (ended, RERUN_ANYWHERE);
    if (ended->discard == DISCARD_TEMPORARY && !of->needs_temporary &&
        (of->needs_temporary = offer (ended, RERUN_ISOLATED)))
        return RERUN_ISOLATED;
    if (!(ended->result->flags & RESULT_HOST_SHARES) || of->was_sent_in_place)
        return RERUN_NEVER;
    of->was_sent_in_place = offer (ended, RERUN_IN_PLACE);
    return of->was_sent_in_place ? RERUN_IN_PLACE : RERUN_NEVER;
}

static void explain (rerun_host *host, const char *why)
{
    if (!host->is_broken)
        pxi_format (host->why, sizeof host->why, "%s", why);
}

static rerun_place begin_trial (rerun_host *host, rerun_history *of, const rerun_case *ended,
                                uint64_t now_ns)
{
    const bool is_doubt = ended->fault == FAULT_MAYBE;
    if (is_doubt || (!host->redone_status && !host->n_doubts))
        explain (host, ended->why);
    host->states[status_of (ended->result) & 255] = is_doubt ? STATE_DOUBTED : STATE_TRIED;
    host->trial_ns = host->n_trials++ ? host->trial_ns : now_ns;
    host->n_doubts += is_doubt;
    of->is_trial = true;
    return RERUN_HERE;
}

/* A run that only checks a suspected fault of the host is no try of the command. */
static bool may_try (const rerun_case *ended)
{
    const command_result *result = ended->result;
    return !ended->is_once && !ended->is_unwanted && !ended->has_no_trial &&
           ended->fault != FAULT_SURE && result->exit_code >= 0 && status_of (result) &&
           (ended->fault || (result->run_ns <= AGAIN_NS && !ended->has_no_tries)) &&
           offer (ended, RERUN_HERE);
}

static rerun_place move (rerun_history *of, const rerun_case *ended, bool may_restart)
{
    of->has_moved = may_restart && offer (ended, RERUN_ANYWHERE);
    return of->has_moved ? RERUN_ANYWHERE : RERUN_NEVER;
}

/* A restarted executor may choose another file mode if no submitter keeps its first choice. */
static bool has_other_mode (rerun_host *host, const command_result *result)
{
    const uint32_t mode = result->flags & (RESULT_HAD_ROOT | RESULT_WAS_COPIED);
    host->mode = host->mode ? host->mode : mode;
    return mode && mode != host->mode;
}

rerun_place rerun_judge (rerun_policy *in, rerun_history *of, const rerun_case *ended,
                         uint64_t now_ns)
{
    const command_result *result = ended->result;
    const int status = status_of (result);
    const bool may_restart = (!ended->is_once || result->is_unstarted) && !ended->is_unwanted;
    if (ended->discard)
        return ended->is_once ? RERUN_NEVER : judge_discard (of, ended);
    if (in->tries_all && (status || ended->fault))
        return RERUN_HERE;
    if (ended->fault == FAULT_HUNGRY || ended->fault == FAULT_CROWDED)
        return may_restart
                   ? offer (ended, ended->fault == FAULT_HUNGRY ? RERUN_LARGER : RERUN_ANYWHERE)
                   : RERUN_NEVER;
    rerun_host *host = rerun_find (in, result->peer, true);
    if (!host)
        return RERUN_NEVER;
    const bool has_trial = may_try (ended);
    if (result->flags & RESULT_HOST_PAUSES)
        return has_trial ? RERUN_HERE : move (of, ended, may_restart);
    host->outage = (outage){0};
    const state known = host->states[status & 255];
    const bool is_doubt = ended->fault == FAULT_MAYBE && known != STATE_FINAL;
    if (has_other_mode (host, result) || ended->fault == FAULT_SURE ||
        (is_doubt && (!has_trial || known == STATE_REDONE))) {
        explain (host, ended->why);
        host->is_broken = true;
        return move (of, ended, may_restart);
    }
    host->n_successes += !status && !result->fault;
    host->n_failures += (status || result->fault) && result->exit_code >= 0;
    host->n_in_a_row = host->blamed_kind = 0;
    if (!has_trial || known == STATE_FINAL)
        return RERUN_NEVER;
    if (known == STATE_NEW)
        return begin_trial (host, of, ended, now_ns);
    host->n_redone += known == STATE_REDONE;
    return known == STATE_REDONE ? RERUN_HERE : RERUN_WAIT;
}

bool rerun_pause (rerun_policy *in, const char *name, const char *why, uint64_t now_ns)
{
    rerun_host *host = rerun_find (in, name, true);
    if (!host)
        return false;
    const bool is_first = !host->transient[0];
    pxi_format (host->transient, sizeof host->transient, "%s", why);
    outage_note (&host->outage, now_ns);
    return is_first;
}

void rerun_tried (rerun_policy *in, const command_result *failed, int status_here)
{
    const int status = status_of (failed);
    rerun_host *host = rerun_find (in, failed->peer, false);
    uint8_t *known = host ? &host->states[status & 255] : NULL;
    if (!known || (*known != STATE_TRIED && *known != STATE_DOUBTED))
        return;
    const bool is_doubt = *known == STATE_DOUBTED;
    host->n_trials--;
    host->n_doubts -= is_doubt;
    *known = status_here < 0 ? STATE_NEW : status_here == status ? STATE_FINAL : STATE_REDONE;
    if (*known != STATE_REDONE)
        return;
    host->n_redone++;
    host->is_broken |= is_doubt;
    host->redone_status = host->redone_status ? host->redone_status : status;
}

bool rerun_blame (rerun_policy *in, const char *name, uint64_t kind)
{
    rerun_host *host = rerun_find (in, name, true);
    if (!host)
        return false;
    host->n_in_a_row += !kind || kind != host->blamed_kind;
    host->blamed_kind = kind;
    return host->n_in_a_row >= BLAMES_MAX;
}

void rerun_compare (rerun_policy *in)
{
    bool has_success = false;
    for (size_t i = 0; i < in->n; i++)
        has_success |= in->hosts[i].n_successes != 0;
    for (size_t i = 0; has_success && i < in->n; i++)
        in->hosts[i].is_broken |= in->hosts[i].n_failures && !in->hosts[i].n_successes;
}

bool rerun_bars (const rerun_host *host, uint64_t now_ns)
{
    const bool is_long = host->n_trials && now_ns - host->trial_ns >= LONG_NS;
    return host->is_broken || host->n_doubts ||
           (!host->n_successes && (host->redone_status || is_long));
}

void rerun_free (rerun_policy *of)
{
    free (of->hosts);
    *of = (rerun_policy){0};
}
