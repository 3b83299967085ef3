#include "commands/client/verdicts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TRIAL_NS UINT64_C (1000000000) /* from here on a trial is long */

typedef enum state { STATE_NEW, STATE_TRIED, STATE_DOUBTED, STATE_FINAL, STATE_REDONE } state;

verdict_host *verdicts_host (verdicts *in, const char *name)
{
    for (size_t i = 0; i < in->n; i++) {
        if (!strcmp (in->hosts[i].name, name))
            return &in->hosts[i];
    }
    verdict_host *hosts = reallocarray (in->hosts, in->n + 1, sizeof *hosts);
    if (!hosts)
        return NULL;
    in->hosts = hosts;
    hosts[in->n] = (verdict_host){.n_successes = 0};
    snprintf (hosts[in->n].name, sizeof hosts->name, "%s", name);
    return &hosts[in->n++];
}

static void explain (verdict_host *host, const char *why)
{
    if (!host->is_broken)
        snprintf (host->why, sizeof host->why, "%s", why);
}

static verdict begin_trial (verdict_host *host, const verdict_case *ended, uint64_t now_ns)
{
    bool is_doubt = ended->fault == FAULT_MAYBE;
    if (is_doubt || (!host->redone_status && !host->n_doubts))
        explain (host, ended->why);
    host->states[ended->status & 255] = is_doubt ? STATE_DOUBTED : STATE_TRIED;
    host->trial_ns = host->n_trials++ ? host->trial_ns : now_ns;
    host->n_doubts += is_doubt;
    return VERDICT_TRIAL;
}

verdict verdicts_judge (verdicts *in, const verdict_case *ended, uint64_t now_ns)
{
    verdict_host *host = verdicts_host (in, ended->host);
    if (!host)
        return VERDICT_FINAL;
    state known = host->states[ended->status & 255];
    if (ended->is_transient)
        return ended->may_try ? VERDICT_HERE : ended->may_move ? VERDICT_MOVE : VERDICT_FINAL;
    host->outage = (outage){0};
    bool is_doubt = ended->fault == FAULT_MAYBE && known != STATE_FINAL;
    if (ended->fault == FAULT_SURE || (is_doubt && (!ended->may_try || known == STATE_REDONE))) {
        explain (host, ended->why);
        host->is_broken = true;
        return ended->may_move ? VERDICT_MOVE : VERDICT_FINAL;
    }
    host->n_successes += !ended->status;
    if (!ended->status || !ended->may_try || known == STATE_FINAL)
        return VERDICT_FINAL;
    if (known == STATE_NEW)
        return begin_trial (host, ended, now_ns);
    host->n_redone += known == STATE_REDONE;
    return known == STATE_REDONE ? VERDICT_HERE : VERDICT_WAIT;
}

bool verdicts_pause (verdicts *in, const char *name, const char *why, uint64_t now_ns)
{
    verdict_host *host = verdicts_host (in, name);
    if (!host)
        return false;
    bool is_first = !host->transient[0];
    snprintf (host->transient, sizeof host->transient, "%s", why);
    outage_note (&host->outage, now_ns);
    return is_first;
}

void verdicts_tried (verdicts *in, const char *name, int status, int status_here)
{
    verdict_host *host = verdicts_host (in, name);
    uint8_t *known = host ? &host->states[status & 255] : NULL;
    if (!known || (*known != STATE_TRIED && *known != STATE_DOUBTED))
        return;
    bool is_doubt = *known == STATE_DOUBTED;
    host->n_trials--;
    host->n_doubts -= is_doubt;
    *known = status_here < 0 ? STATE_NEW : status_here == status ? STATE_FINAL : STATE_REDONE;
    if (*known != STATE_REDONE)
        return;
    host->n_redone++;
    host->is_broken |= is_doubt;
    host->redone_status = host->redone_status ? host->redone_status : status;
}

bool verdicts_bar (const verdict_host *host, uint64_t now_ns)
{
    bool is_long = host->n_trials && now_ns - host->trial_ns >= TRIAL_NS;
    return host->is_broken || host->n_doubts ||
           (!host->n_successes && (host->redone_status || is_long));
}

void verdicts_free (verdicts *of)
{
    free (of->hosts);
    *of = (verdicts){0};
}
