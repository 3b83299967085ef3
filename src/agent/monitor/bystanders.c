/* Finds the peers that a job does not use, with their reasons (wire/reason.h). A peer's reason arrives just before its
 * CANNOT or BUSY, in a message of its own (PXI_REASON in wire/codec.h), because the core has no use for it. All calls
 * are the loop thread's. */
#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/state.h"
#include "agent/mail.h"
#include "agent/mismatches.h"
#include "agent/root.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/fixed.h"
#include "base/print.h"

/* ---- the reasons of peers --------------------------------------------------------------------- */

static uint32_t place_of (const pxi_reasons *reasons, uint64_t peer, uint64_t module)
{
    uint32_t at = 0;
    while (at < PXI_REASONS_MAX &&
           (reasons->latest[at].peer != peer || reasons->latest[at].module != module))
        at++;
    return at;
}

void pxi_reasons_note (pxi_agent *agent, uint64_t peer, uint64_t module, px_reason reason)
{
    pxi_reasons *reasons = &agent->look->reasons;
    uint32_t at = place_of (reasons, peer, module);
    if (at == PXI_REASONS_MAX)
        at = reasons->n++ % PXI_REASONS_MAX;
    reasons->latest[at].peer = peer;
    reasons->latest[at].module = module;
    reasons->latest[at].noted_ns = pxi_clock_ns ();
    reasons->latest[at].reason = reason;
}

const px_reason *pxi_reasons_find (const pxi_agent *agent, uint64_t peer, uint64_t module)
{
    const pxi_reasons *reasons = &agent->look->reasons;
    const uint32_t at = place_of (reasons, peer, module);
    return at < PXI_REASONS_MAX && reasons->latest[at].reason.code ? &reasons->latest[at].reason
                                                                   : NULL;
}

/* The frame has the code in one byte, and then the detail. */
pxi_bytes *pxi_reasons_encode (const px_reason *reason)
{
    char frame[1 + sizeof reason->detail];
    frame[0] = (char)(reason->code < PXI_WHY_CODES ? reason->code : PX_REASON_OTHER);
    return pxi_bytes_copy (frame, (size_t)(stpcpy (frame + 1, reason->detail) - frame));
}

bool pxi_reasons_receive (pxi_agent *agent, uint64_t peer, uint64_t module, const pxi_bytes *frame)
{
    char detail[PX_BYSTANDER_WHY_SIZE] = "";
    const uint8_t *bytes = pxi_bytes_data (frame);
    const size_t size = pxi_bytes_size (frame);
    if (!size || size > sizeof detail)
        return false;
    memcpy (detail, bytes + 1, size - 1);
    pxi_reasons_note (agent, peer, module, pxi_reason_of (bytes[0], detail));
    return true;
}

/* ---- the unused peers of a job ---------------------------------------------------------------- */

/* Name the private libraries of the job if they may be why the peer is not used. A peer that takes no programs may have
 * the same module with other libraries. */
static void blame_libraries (const pxi_module *module, pxi_unused *unused)
{
    const px_bystander_cause cause = unused->peer.cause;
    const bool is_fetching = cause == PX_BYSTANDER_LATE || cause == PX_BYSTANDER_UNABLE;
    if (module->withheld[0] && is_fetching) {
        unused->peer.cause = PX_BYSTANDER_UNABLE;
        unused->reason.code = PX_REASON_OTHER;
        pxi_format (unused->reason.detail, sizeof unused->reason.detail, "%s cannot be shipped: %s",
                    module->libraries, module->withheld);
    } else if (cause == PX_BYSTANDER_REFUSES || cause == PX_BYSTANDER_NO_KEY) {
        unused->reason = pxi_reason_of (PXI_WHY_NEEDS_LIBRARIES, module->libraries);
    }
}

/* A peer does not say when its pause has ended, so only a reason that has arrived during the job counts. */
static px_reason find_pause (const pxi_agent *agent, const pxi_root *root, uint64_t peer)
{
    const pxi_reasons *reasons = &agent->look->reasons;
    const uint32_t at = place_of (reasons, peer, PXI_REASON_PAUSED);
    return at < PXI_REASONS_MAX && reasons->latest[at].noted_ns >= root->started_ns
               ? reasons->latest[at].reason
               : (px_reason){0};
}

static void fill (pxi_agent *agent, const pxi_bystander_look *look, const pxi_root *root,
                  pxi_unused *unused)
{
    const uint64_t key = look->cause == PX_BYSTANDER_UNABLE  ? root->module->key
                         : look->cause == PX_BYSTANDER_UNFIT ? pxi_need_key (root->need)
                                                             : 0;
    const px_reason *given = key ? pxi_reasons_find (agent, look->peer, key) : NULL;
    const pxi_agent_job *job = pxi_jobs_find (agent, root->id);
    px_bystander *peer = &unused->peer;
    *unused =
        (pxi_unused){.peer = {.peer_id = look->peer, .cause = (px_bystander_cause)look->cause}};
    pxi_format (peer->peer_name, sizeof peer->peer_name, "%s", pxi_mail_name (agent, look->peer));
    if (given && (given->detail[0] || given->code != PX_REASON_OTHER)) {
        unused->reason = *given;
    } else if (job && job->has_resources && look->cause == PX_BYSTANDER_UNFIT) {
        peer->cause = PX_BYSTANDER_UNABLE;
        unused->reason.code = PXI_WHY_TOO_SMALL;
    } else if (job && job->has_broadcast && look->cause == PX_BYSTANDER_TOO_LARGE) {
        unused->reason.code = PXI_WHY_LARGE_BROADCAST;
    } else if (look->cause == PX_BYSTANDER_BUSY) {
        unused->reason = find_pause (agent, root, look->peer);
    }
    if (root->module->libraries[0])
        blame_libraries (root->module, unused);
    pxi_reason_word (&unused->reason, peer->why, sizeof peer->why);
}

static bool is_only_slow (const pxi_unused *unused)
{
    const px_bystander_cause cause = unused->peer.cause;
    return !unused->reason.code && (cause == PX_BYSTANDER_BUSY || cause == PX_BYSTANDER_LATE ||
                                    cause == PX_BYSTANDER_UNMET);
}

/* Allocate the results: the loop may run on the stack of a task, which has no room for arrays. */
static pxi_unused *look_at_members (pxi_agent *agent, const pxi_root *root, uint32_t *n,
                                    uint32_t *n_there)
{
    uint64_t now_ns = pxi_clock_ns ();
    *n = 0;
    pxi_core_bystanders (agent->core, now_ns, root->id, NULL, 0, n_there);
    if (!*n_there)
        return NULL;
    pxi_bystander_look *looks = malloc (*n_there * sizeof *looks);
    pxi_unused *all = malloc (*n_there * sizeof *all);
    if (looks && all)
        *n = pxi_core_bystanders (agent->core, now_ns, root->id, looks, *n_there, n_there);
    const bool is_patient =
        root->started_ns && now_ns < root->started_ns + pxi_fixed_patience_ns ();
    const uint32_t n_looks = *n;
    *n = 0;
    for (uint32_t i = 0; i < n_looks; i++) {
        fill (agent, &looks[i], root, &all[*n]);
        *n += !(is_patient && is_only_slow (&all[*n]));
    }
    free (looks);
    return all;
}

/* The core may still know a host that was upgraded, and takes it for silent. */
static uint32_t place_of_host (const pxi_unused *all, uint32_t n, const pxi_refuser *host)
{
    uint32_t at = 0;
    while (at < n && !(host->id && all[at].peer.peer_id == host->id))
        at++;
    return at;
}

/* A host of another version is listed even if the job has needed no help: it stays unused until somebody acts. */
pxi_unused *pxi_bystanders_look (pxi_agent *agent, const pxi_root *root, uint32_t *n,
                                 uint32_t *n_there)
{
    pxi_unused *all = look_at_members (agent, root, n, n_there);
    uint32_t next = 0;
    for (const pxi_refuser *host; (host = pxi_mismatches_next (agent, &next));) {
        char name[64];
        pxi_unused *larger = realloc (all, (*n + 1) * sizeof *all);
        if (!larger)
            break;
        all = larger;
        const uint32_t at = place_of_host (all, *n, host);
        *n_there += at == *n;
        *n += at == *n;
        px_bystander *peer = &all[at].peer;
        *peer = (px_bystander){.peer_id = host->id, .cause = PX_BYSTANDER_OLDER};
        pxi_refuser_print_name (host, name);
        pxi_format (peer->peer_name, sizeof peer->peer_name, "%s", name);
        pxi_mismatches_explain (agent, host, peer->why, sizeof peer->why);
        all[at].reason = pxi_reason_of (PX_REASON_OTHER, peer->why);
    }
    return all;
}

bool pxi_bystanders_are_news (pxi_agent *agent, const pxi_root *root)
{
    bool are_news = pxi_mismatches_take_news (agent);
    for (uint32_t i = 0; i < root->n_bystanders; i++)
        are_news |= root->bystanders[i].peer.cause != PX_BYSTANDER_OLDER;
    return are_news;
}

/* ---- lines for monitors and logs -------------------------------------------------------------- */

void pxi_bystanders_read (pxi_agent *agent, const pxi_root *root, char *text, size_t size)
{
    uint32_t n = 0, n_there = 0;
    pxi_unused *all = root ? pxi_bystanders_look (agent, root, &n, &n_there) : NULL;
    for (uint32_t i = n; i--;) {
        if (pxi_unused_is_spared (&all[i]))
            all[i] = all[--n];
    }
    pxi_unused_print (all, n, n_there, "--need", text, size);
    free (all);
}

void pxi_bystanders_name (pxi_agent *agent, const pxi_agent_job *job, bool only_unable, char *text,
                          size_t size)
{
    uint32_t n = 0, n_there;
    text[0] = '\0';
    const pxi_root root = {.id = job->id, .module = job->module};
    /* The core forgets a job that has ended, but its root keeps the bystanders. */
    const bool is_kept = job->root && job->root->n_bystanders;
    pxi_unused *looked =
        job->module && !is_kept ? pxi_bystanders_look (agent, &root, &n, &n_there) : NULL;
    const pxi_unused *all = is_kept ? job->root->bystanders : looked;
    n = is_kept ? job->root->n_bystanders : n;
    for (uint32_t i = 0; all && i < n; i++) {
        const bool is_other_release = all[i].peer.cause == PX_BYSTANDER_OLDER;
        if (pxi_unused_is_spared (&all[i]) ||
            (only_unable && all[i].peer.cause >= PX_BYSTANDER_BUSY && !is_other_release))
            continue;
        if (text[0])
            pxi_format (text + strlen (text), size - strlen (text), "; ");
        /* The list of all is for the job's line in the logs, which have named the releases before. */
        pxi_unused_name (&all[i], only_unable || !is_other_release, text + strlen (text),
                         size - strlen (text));
    }
    free (looked);
}
