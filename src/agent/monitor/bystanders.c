/* The words of a peer arrive just before its CANNOT or BUSY, in a message of their own (PXI_REASON in
 * wire/codec.h): the core has no use for text. All calls but pxi_bystanders_print () are the loop thread's. */
#include <stdio.h>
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
#include "wire/text.h"

#define TOO_SMALL "lacks the memory or GPUs that the tasks need"

/* ---- words ----------------------------------------------------------------------------------- */

static uint32_t place_of (const pxi_reasons *reasons, uint64_t peer, uint64_t module)
{
    uint32_t at = 0;
    while (at < PXI_REASONS_MAX &&
           (reasons->latest[at].peer != peer || reasons->latest[at].module != module))
        at++;
    return at;
}

/* Keep the text as a part of one line. */
void pxi_reasons_note (pxi_agent *agent, uint64_t peer, uint64_t module, const void *text,
                       size_t size)
{
    pxi_reasons *reasons = &agent->look->reasons;
    uint32_t at = place_of (reasons, peer, module);
    if (at == PXI_REASONS_MAX)
        at = reasons->n++ % PXI_REASONS_MAX;
    reasons->latest[at].peer = peer;
    reasons->latest[at].module = module;
    reasons->latest[at].noted_ns = pxi_clock_ns ();
    char *to = reasons->latest[at].text;
    pxi_text_clean (to, sizeof reasons->latest[at].text - 1, text, size);
    for (; *to; to++) {
        if (*to == '\n' || *to == '\t')
            *to = ' ';
    }
}

const char *pxi_reasons_find (const pxi_agent *agent, uint64_t peer, uint64_t module)
{
    const pxi_reasons *reasons = &agent->look->reasons;
    uint32_t at = place_of (reasons, peer, module);
    return at < PXI_REASONS_MAX && reasons->latest[at].text[0] ? reasons->latest[at].text : NULL;
}

/* ---- who they are ---------------------------------------------------------------------------- */

/* Name the private libraries of the job if they may be why the peer is not used. A peer that takes no programs may have
 * the same module with other libraries. */
static void name_libraries (const pxi_module *module, px_bystander *bystander)
{
    px_bystander_cause cause = bystander->cause;
    bool is_fetching = cause == PX_BYSTANDER_LATE || cause == PX_BYSTANDER_UNABLE;
    if (module->withheld[0] && is_fetching) {
        bystander->cause = PX_BYSTANDER_UNABLE;
        pxi_format (bystander->why, sizeof bystander->why, "%s cannot be shipped: %s",
                    module->libraries, module->withheld);
    } else if (cause == PX_BYSTANDER_REFUSES || cause == PX_BYSTANDER_NO_KEY) {
        pxi_format (bystander->why, sizeof bystander->why, "the job needs the submitter's %s",
                    module->libraries);
    }
}

/* A peer does not say when its pause has ended, so only a reason that has arrived during the job counts. */
static void name_pause (const pxi_agent *agent, const pxi_root *root, px_bystander *bystander)
{
    const pxi_reasons *reasons = &agent->look->reasons;
    const uint32_t at = place_of (reasons, bystander->peer_id, PXI_REASON_PAUSED);
    if (at < PXI_REASONS_MAX && reasons->latest[at].noted_ns >= root->started_ns)
        pxi_format (bystander->why, sizeof bystander->why, "paused: %s", reasons->latest[at].text);
}

static void fill (pxi_agent *agent, const pxi_bystander_look *look, const pxi_root *root,
                  px_bystander *bystander)
{
    uint64_t key = look->cause == PX_BYSTANDER_UNABLE  ? root->module->key
                   : look->cause == PX_BYSTANDER_UNFIT ? pxi_need_key (root->need)
                                                       : 0;
    const char *why = key ? pxi_reasons_find (agent, look->peer, key) : NULL;
    bystander->peer_id = look->peer;
    bystander->cause = (px_bystander_cause)look->cause;
    snprintf (bystander->peer_name, sizeof bystander->peer_name, "%s",
              pxi_mail_name (agent, look->peer));
    snprintf (bystander->why, sizeof bystander->why, "%s", why ? why : "");
    const pxi_agent_job *job = pxi_jobs_find (agent, root->id);
    if (job && job->has_resources && look->cause == PX_BYSTANDER_UNFIT && !why) {
        bystander->cause = PX_BYSTANDER_UNABLE;
        strcpy (bystander->why, "the program " TOO_SMALL);
    } else if (job && job->has_broadcast && look->cause == PX_BYSTANDER_TOO_LARGE) {
        pxi_format (bystander->why, sizeof bystander->why,
                    "large broadcast data (input shared by all subtasks) needs a "
                    "cluster key, and an --input-mib at least as large as the submitter's");
    }
    if (look->cause == PX_BYSTANDER_BUSY)
        name_pause (agent, root, bystander);
    if (root->module->libraries[0])
        name_libraries (root->module, bystander);
}

static bool is_only_slow (const px_bystander *bystander)
{
    const px_bystander_cause cause = bystander->cause;
    return !bystander->why[0] && (cause == PX_BYSTANDER_BUSY || cause == PX_BYSTANDER_LATE ||
                                  cause == PX_BYSTANDER_UNMET);
}

/* Allocate the results: the loop may run on the stack of a task, which has no room for arrays. */
static px_bystander *look_at_members (pxi_agent *agent, const pxi_root *root, uint32_t *n,
                                      uint32_t *n_there)
{
    uint64_t now_ns = pxi_clock_ns ();
    *n = 0;
    pxi_core_bystanders (agent->core, now_ns, root->id, NULL, 0, n_there);
    if (!*n_there)
        return NULL;
    pxi_bystander_look *looks = malloc (*n_there * sizeof *looks);
    px_bystander *bystanders = malloc (*n_there * sizeof *bystanders);
    if (looks && bystanders)
        *n = pxi_core_bystanders (agent->core, now_ns, root->id, looks, *n_there, n_there);
    const bool is_patient =
        root->started_ns && now_ns < root->started_ns + pxi_fixed_patience_ns ();
    const uint32_t n_looks = *n;
    *n = 0;
    for (uint32_t i = 0; i < n_looks; i++) {
        fill (agent, &looks[i], root, &bystanders[*n]);
        *n += !(is_patient && is_only_slow (&bystanders[*n]));
    }
    free (looks);
    return bystanders;
}

/* The core may still know a host that was upgraded, and takes it for silent. */
static uint32_t place_of_host (const px_bystander *all, uint32_t n, const pxi_refuser *host)
{
    uint32_t at = 0;
    while (at < n && !(host->id && all[at].peer_id == host->id))
        at++;
    return at;
}

/* A host of another version is listed even if the job has needed no help: it stays unused until somebody acts. */
px_bystander *pxi_bystanders_look (pxi_agent *agent, const pxi_root *root, uint32_t *n,
                                   uint32_t *n_there)
{
    px_bystander *all = look_at_members (agent, root, n, n_there);
    uint32_t next = 0;
    for (const pxi_refuser *host; (host = pxi_mismatches_next (agent, &next));) {
        char name[64];
        px_bystander *larger = realloc (all, (*n + 1) * sizeof *all);
        if (!larger)
            break;
        all = larger;
        const uint32_t at = place_of_host (all, *n, host);
        *n_there += at == *n;
        *n += at == *n;
        all[at] = (px_bystander){.peer_id = host->id, .cause = PX_BYSTANDER_OLDER};
        pxi_refuser_print_name (host, name);
        pxi_format (all[at].peer_name, sizeof all[at].peer_name, "%s", name);
        pxi_mismatches_explain (agent, host, all[at].why, sizeof all[at].why);
    }
    return all;
}

bool pxi_bystanders_are_news (pxi_agent *agent, const pxi_root *root)
{
    bool are_news = pxi_mismatches_take_news (agent);
    for (uint32_t i = 0; i < root->n_bystanders; i++)
        are_news |= root->bystanders[i].cause != PX_BYSTANDER_OLDER;
    return are_news;
}

/* ---- one line -------------------------------------------------------------------------------- */

static const char *const words[][2] = {
    /* for one peer, for several */
    [PX_BYSTANDER_UNABLE] = {"cannot run the program", "cannot run the program"},
    [PX_BYSTANDER_REFUSES] = {"does not accept programs (see peerd --programs)",
                              "do not accept programs (see peerd --programs)"},
    [PX_BYSTANDER_NO_KEY] = {"accepts programs from other hosts and users only with a key",
                             "accept programs from other hosts and users only with a key"},
    [PX_BYSTANDER_TOO_LARGE] = {"does not accept inputs or results of this size",
                                "do not accept inputs or results of this size"},
    [PX_BYSTANDER_BUSY] = {"was busy", "were busy"},
    [PX_BYSTANDER_LATE] = {"was still fetching the program", "were still fetching the program"},
    [PX_BYSTANDER_SILENT] = {"did not respond", "did not respond"},
    [PX_BYSTANDER_UNMET] = {"had not connected yet", "had not connected yet"},
    [PX_BYSTANDER_UNFIT] = {"does not match --need", "do not match --need"},
    [PX_BYSTANDER_OLDER] = {"runs another release", "run another release"},
};

/* Return whether two peers have the same cause. Hosts that do not fit a need differ in what they have, but count as one
 * cause. */
static const char *told_why (const px_bystander *bystander)
{
    return bystander->cause == PX_BYSTANDER_UNFIT ? "" : bystander->why;
}

static int by_cause (const void *a, const void *b)
{
    const px_bystander *left = a, *right = b;
    return left->cause != right->cause ? (left->cause < right->cause ? -1 : 1)
                                       : strcmp (told_why (left), told_why (right));
}

/* Return the library that the executor did not find, by its own words or those of the dynamic linker; 0 = none. */
static int find_lacking (const char *why, const char **name)
{
    static const char lacks[] = "the program lacks ";
    *name = why + sizeof lacks - 1;
    if (strncmp (why, lacks, sizeof lacks - 1) == 0)
        return (int)strlen (*name);
    const char *end = strstr (why, ": cannot open shared object file");
    for (*name = end; end && *name > why && (*name)[-1] != ' ';)
        (*name)--;
    return end ? (int)(end - *name) : 0;
}

static void print_cause (FILE *to, const px_bystander *first, size_t n)
{
    const char *name, *why = told_why (first);
    int size = find_lacking (why, &name);
    fprintf (to, "%zu ", n);
    if (size)
        fprintf (to, "%s %.*s", n == 1 ? "lacks" : "lack", size, name);
    else
        fprintf (to, "%s%s%s%s", words[first->cause][n > 1], why[0] ? " (" : "", why,
                 why[0] ? ")" : "");
}

static bool is_spared (const px_bystander *bystander)
{
    return strcmp (bystander->why, PXI_TEXT_SAME_HOST) == 0;
}

void pxi_bystanders_read (pxi_agent *agent, const pxi_root *root, char *text, size_t size)
{
    uint32_t n = 0, n_there;
    px_bystander *bystanders = root ? pxi_bystanders_look (agent, root, &n, &n_there) : NULL;
    text[0] = '\0';
    for (uint32_t i = n; bystanders && i--;) {
        if (is_spared (&bystanders[i]))
            bystanders[i] = bystanders[--n];
    }
    if (bystanders)
        pxi_bystanders_print (bystanders, n, n_there, text, size);
    free (bystanders);
}

void pxi_bystanders_name (pxi_agent *agent, const pxi_agent_job *job, bool only_unable, char *text,
                          size_t size)
{
    uint32_t n = 0, n_there;
    text[0] = '\0';
    const pxi_root root = {.id = job->id, .module = job->module};
    /* The core forgets a job that has ended, but its root keeps the bystanders. */
    const bool is_kept = job->root && job->root->n_bystanders;
    px_bystander *looked =
        job->module && !is_kept ? pxi_bystanders_look (agent, &root, &n, &n_there) : NULL;
    const px_bystander *all = is_kept ? job->root->bystanders : looked;
    n = is_kept ? job->root->n_bystanders : n;
    for (uint32_t i = 0; all && i < n; i++) {
        const size_t used = strlen (text);
        if (is_spared (&all[i]))
            continue;
        /* The list of all is for the job's line in the logs, which have named the releases before. */
        const bool is_told = !only_unable && all[i].cause == PX_BYSTANDER_OLDER;
        const char *why = is_told ? "" : all[i].why;
        if (strcmp (all[i].why, "the program " TOO_SMALL) == 0)
            pxi_format (text + used, size - used, "%s%s " TOO_SMALL, used ? "; " : "",
                        all[i].peer_name);
        else if (!only_unable || all[i].cause < PX_BYSTANDER_BUSY ||
                 all[i].cause == PX_BYSTANDER_OLDER)
            pxi_format (text + used, size - used, "%s%s %s%s%s", used ? "; " : "", all[i].peer_name,
                        words[all[i].cause][0], why[0] ? ": " : "", why);
    }
    free (looked);
}

size_t pxi_bystanders_print (px_bystander *bystanders, size_t n, size_t n_there, char *text,
                             size_t size)
{
    char *line = NULL;
    size_t length = 0;
    FILE *to = n ? open_memstream (&line, &length) : NULL;
    if (size)
        text[0] = 0;
    if (!to)
        return 0;
    qsort (bystanders, n, sizeof *bystanders, by_cause);
    fprintf (to, "%zu of %zu other peers %s not used: ", n, n_there, n == 1 ? "was" : "were");
    for (size_t i = 0, next; i < n; i = next) {
        for (next = i + 1; next < n && by_cause (&bystanders[i], &bystanders[next]) == 0;)
            next++;
        print_cause (to, &bystanders[i], next - i);
        fputs (next < n ? ", " : "", to);
    }
    if (fclose (to) == 0)
        snprintf (text, size, "%s", line);
    free (line);
    return length;
}
