/* The last lines of a run: one for each host that did not help, or not as it should, with what it lacks. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/client/state.h"
#include "cli/output.h"

enum { BYSTANDERS_MAX = 1024 };
#define SILENT_NS                                                                                  \
    UINT64_C (5000000000) /* in a shorter run, one late answer may have made a host silent */

static void tell (const char *host, const char *verb, const char *why)
{
    output_tell ("peer-run: %s %s: %s\n", host, verb, why);
}

/* Return why a peer did not help; NULL = that is no news. */
static const char *explain (const struct run *in, const pxi_unused *unused)
{
    const px_bystander *peer = &unused->peer;
    if (fleet_is_here (in->fleet, peer->peer_name) || pxi_unused_is_spared (unused) ||
        (peer->cause == PX_BYSTANDER_SILENT && px_now_ns () - in->loop_ns < SILENT_NS))
        return NULL;
    return peer->cause == PX_BYSTANDER_UNFIT && in->settings.reserved && peer->why[0]
               ? peer->why
               : pxi_unused_explain (peer);
}

/* Tell of a host at which commands have ended. Return true if it was barred, and write why. */
static bool tell_judged (const rerun_host *host, char why[PX_BYSTANDER_WHY_SIZE])
{
    bool is_out = host->is_broken || host->outage.pause_ns;
    if (is_out)
        pxi_format (why, PX_BYSTANDER_WHY_SIZE, "%s",
                    host->is_broken ? host->why : host->transient);
    else
        pxi_format (why, PX_BYSTANDER_WHY_SIZE,
                    "%" PRIu64
                    " command%s failed on it with exit code %d, and ran again locally%s%s",
                    host->n_redone, host->n_redone == 1 ? "" : "s", host->redone_status,
                    host->why[0] ? ": " : "", host->why);
    if (host->is_reported)
        return !host->n_successes;
    if (is_out || host->redone_status)
        tell (host->name,
              !host->n_successes ? "was not used"
              : is_out           ? "was excluded"
                                 : "was used for only some commands",
              why);
    else if (host->differs[0])
        output_tell (
            "peer-run: %s has another version of '%s'; add --same-programs to exclude such hosts\n",
            host->name, host->differs);
    return !host->n_successes && (is_out || host->redone_status);
}

/* An office may have many paused hosts, so only one is named. */
static void tell_paused (struct run *in, const pxi_unused *all, size_t n)
{
    const px_bystander *first = NULL;
    size_t n_more = 0;
    for (size_t i = 0; i < n; i++) {
        if (all[i].reason.code != PXI_WHY_PAUSED ||
            rerun_find (&in->policy, all[i].peer.peer_name, false))
            continue;
        n_more += first != NULL;
        first = first ? first : &all[i].peer;
    }
    if (first && n_more)
        output_tell ("peer-run: %s was not used: %s; %zu other %s paused too (see peer-top)\n",
                     first->peer_name, first->why, n_more, n_more == 1 ? "host is" : "hosts are");
    else if (first)
        tell (first->peer_name, "was not used", first->why);
}

static void tell_missing_key (struct run *in)
{
    if (!in->has_told_of_key)
        output_tell (
            "peer-run: all commands ran locally: other hosts accept them only with a key; see "
            "--key, or make a cluster with 'peerd --new-cluster'\n");
    in->has_told_of_key = true;
}

void helpers_report_early (struct run *in)
{
    char why[PX_BYSTANDER_WHY_SIZE];
    sharing_tell (&in->sharing, &in->origin);
    if (!in->has_told_of_key && in->hosts.is_settled && in->driver.last_id && !in->policy.n &&
        fleet_lacks_key (in->fleet))
        tell_missing_key (in);
    for (size_t i = 0; i < in->policy.n; i++) {
        rerun_host *host = &in->policy.hosts[i];
        if (host->is_broken) {
            tell_judged (host, why);
            host->is_reported = true;
        }
    }
}

/* If the job has ended for want of hosts, its own line has named them. */
bool helpers_report (struct run *in, int exit_code)
{
    static px_bystander all[BYSTANDERS_MAX];
    const char *path = in->settings.json;
    bool is_whole, is_told = in->fleet && fleet_is_over (in->fleet);
    bool has_others = in->fleet && !fleet_is_alone (&in->settings.fleet) && !loop_interrupted;
    bool lacks_key = has_others && !in->policy.n && !is_told && fleet_lacks_key (in->fleet);
    report_finish (in->report, run_count (in, &is_whole), queue_skipped (in->queue));
    if (in->fleet && (in->cancel_ns || in->has_no_hosts))
        fleet_cancel (in->fleet);
    else if (in->driver.has_withdrawn)
        fleet_abandon (in->fleet);
    size_t n = 0, n_left = 0;
    pxi_unused *unused = has_others ? fleet_finish (in->fleet, &n) : NULL;
    if (lacks_key)
        tell_missing_key (in);
    if (in->payoff.n_kept > in->payoff.n_remote && in->n_remote_slots && !lacks_key &&
        !in->settings.fleet.head.is_driven)
        output_tell ("peer-run: commands ran locally, which is faster than sending their files; to "
                     "run them remotely anyway, add --not-here\n");
    tell_paused (in, unused, is_told ? 0 : n);
    for (size_t i = 0; i < n && n_left < BYSTANDERS_MAX; i++) {
        const px_bystander *peer = &unused[i].peer;
        const char *why = is_told ? NULL : explain (in, &unused[i]);
        if (rerun_find (&in->policy, peer->peer_name, false))
            continue;
        if (why && !(lacks_key && peer->cause == PX_BYSTANDER_NO_KEY))
            tell (peer->peer_name,
                  peer->cause == PX_BYSTANDER_SILENT && losses_has_host (in, peer->peer_name)
                      ? "was lost"
                      : "was not used",
                  why);
        all[n_left++] = *peer;
    }
    free (unused);
    const bool has_told_versions = in->fleet && fleet_tell_versions (in->fleet);
    for (size_t i = 0; i < in->policy.n && n_left < BYSTANDERS_MAX; i++) {
        if (has_told_versions)
            *in->policy.hosts[i].differs = '\0';
        all[n_left] = (px_bystander){.cause = PX_BYSTANDER_UNABLE};
        strcpy (all[n_left].peer_name, in->policy.hosts[i].name);
        n_left += tell_judged (&in->policy.hosts[i], all[n_left].why);
    }
    return !path || report_write (in->report, path, exit_code, all, n_left) ||
           !run_complain (path, strerror (errno));
}
