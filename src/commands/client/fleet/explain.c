/* Explains why a job has ended before its commands, or why it waits. */
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "cli/output.h"
#include "commands/client/fleet/state.h"
#include "commands/protocol/unused.h"

/* Write why no host has run the commands of a lane. */
static void explain_unplaced (const fleet *of, const lane *ended, const px_outcome *outcome,
                              char *why, size_t size)
{
    char details[4096];
    const char *need = ended->terms.need;
    const bool is_typed = of->plan.need && !of->plan.head.memory && !strcmp (need, of->plan.need);
    px_job_progress progress = {.size = sizeof progress};
    size_t n, n_spared = 0;
    bool counts_own = of->local_peer; /* among the other peers, although it is not listed */
    pxi_unused *unused = unused_list (ended->job, &n);
    for (size_t i = 0; i < n; i++) {
        n_spared += of->plan.not_here && pxi_unused_is_spared (&unused[i]);
        counts_own &= !fleet_is_here (of, unused[i].peer.peer_name);
    }
    px_job_progress_read (ended->job, &progress);
    if (!pxi_unused_print (unused, n, pxi_max (n, pxi_above (progress.peers_there, counts_own)),
                           is_typed ? "--need" : "", details, sizeof details) &&
        outcome->n_failures)
        pxi_format (details, sizeof details, "%s", outcome->failures[0].message);
    free (unused);
    if (n_spared && n_spared == n)
        pxi_format (why, size, "%s, and no other host is reachable; start peerd on another host%s",
                    of->plan.is_left_out ? "the cluster file or -S excludes this host"
                                         : "--not-here was given",
                    of->plan.is_left_out ? "" : ", or remove --not-here");
    else
        pxi_format (why, size, "no reachable host can run the commands%s%s%s%s%s",
                    !*need     ? ""
                    : is_typed ? " with --need "
                               : " with the constraint ",
                    need, *details ? ": " : "", details,
                    n_spared ? "; with --not-here, no peer on this host is used" : "");
}

void fleet_explain (const fleet *of, int index, char *why, size_t size)
{
    px_outcome outcome = {0};
    px_job_wait (of->lanes[index].job, 0, &outcome);
    if (outcome.code == PX_ENOBODY) {
        explain_unplaced (of, &of->lanes[index], &outcome, why, size);
        return;
    }
    char details[4096] = "";
    px_outcome_print (&outcome, details, sizeof details);
    pxi_format (why, size, "%s\n%s", px_err_text (outcome.code), details);
}

void explain_early_end (const fleet *of)
{
    px_outcome outcome;
    char why[5000];
    if (px_job_wait (fleet_job (of), 0, &outcome) != PX_OK || outcome.code == PX_OK ||
        of->is_cancelled)
        return;
    fleet_explain (of, 0, why, sizeof why);
    (outcome.code == PX_ENOBODY ? output_tell : output_tell_lines) ("peer-run: %s\n", why);
}

void fleet_name_paused (const fleet *of, char *line, size_t size)
{
    size_t n, i = 0;
    pxi_unused *unused = unused_list (of->lanes[0].job, &n);
    while (i < n && unused[i].reason.code != PXI_WHY_PAUSED)
        i++;
    if (i < n)
        pxi_format (line + strlen (line), size - strlen (line), "; %s is %s",
                    unused[i].peer.peer_name, unused[i].peer.why);
    free (unused);
}
