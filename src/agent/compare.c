/* Comparisons of two results of a subtask, byte by byte. The core decides which are compared (core/verify.c). This
 * file finds out whether a difference is excused, and describes it. */
#include "agent/compare.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/root.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "base/print.h"
#include "wire/difference.h"
#include "wire/text.h"

/* ---- comparing ------------------------------------------------------------------------------- */

/* Return whether the result may depend on more than the input: on its job, or on hosts of several kinds that worked for
 * it. Without a chain, one peer has done all of it, and that one is known to be of the right kind. */
static bool is_exempt (const pxi_agent *agent, const pxi_bytes *account, uint32_t processor)
{
    pxi_chain chain;
    if (!pxi_bytes_size (account))
        return false;
    if (pxi_chain_decode (account, &chain) != PX_OK)
        return true;
    bool exempt = chain.bound;
    for (size_t i = 0; i < chain.n_shares; i++)
        exempt = exempt || pxi_core_processor (agent->core, chain.shares[i].peer_id) != processor;
    pxi_chain_fini (&chain);
    return exempt;
}

/* Return the number of bytes before the first one that differs; SIZE_MAX = the results are equal. */
static size_t first_difference (const pxi_bytes *a, const pxi_bytes *b)
{
    size_t size_a = pxi_bytes_size (a), size_b = pxi_bytes_size (b), at = 0;
    size_t least = size_a < size_b ? size_a : size_b;
    const char *data_a = pxi_bytes_data (a), *data_b = pxi_bytes_data (b);
    if (size_a == size_b && (!least || memcmp (data_a, data_b, least) == 0))
        return SIZE_MAX;
    while (at < least && data_a[at] == data_b[at])
        at++;
    return at;
}

static void name_peer (pxi_agent *agent, uint64_t peer, char name[PX_NAME_SIZE_MAX + 1])
{
    snprintf (name, PX_NAME_SIZE_MAX + 1, "%s",
              peer == agent->id ? agent->name : pxi_mail_name (agent, peer));
}

/* Describe how the repeat failed, in the words of its last failure. */
static void describe_failure (const pxi_blob *other, char text[PX_EXCERPT_SIZE])
{
    pxi_chain chain = {0};
    bool told = pxi_bytes_size (other->second) &&
                pxi_chain_decode (other->second, &chain) == PX_OK && chain.n_failures;
    const char *message =
        told ? chain.failures[chain.n_failures - 1].message : px_err_text ((px_err)other->code);
    pxi_text_clean (text, PX_EXCERPT_SIZE - 1, message, strcspn (message, "\n\t"));
    pxi_chain_fini (&chain);
}

static pxi_bytes *describe (pxi_agent *agent, const pxi_action *action, const pxi_blob *first,
                            const pxi_blob *other, size_t at)
{
    const pxi_module *module = pxi_programs_find (agent, action->attempt.module);
    px_difference difference = {
        .at = at,
        .sizes = {pxi_bytes_size (first->first), pxi_bytes_size (other->first)},
        .failed = action->result != PXI_RESULT_OK};
    if (module && action->attempt.task < module->n_tasks)
        snprintf (difference.task, sizeof difference.task, "%s.%s", module->name,
                  module->task_names[action->attempt.task]);
    name_peer (agent, action->peer, difference.peers[0]);
    name_peer (agent, action->other_peer, difference.peers[1]);
    pxi_excerpt (difference.input, pxi_blobs_get (&agent->blobs, action->attempt.blob).second, 0);
    pxi_excerpt (difference.results[0], first->first, at);
    if (difference.failed)
        describe_failure (other, difference.results[1]);
    else
        pxi_excerpt (difference.results[1], other->first, at);
    return pxi_difference_encode (&difference);
}

/* *at: as first_difference (). */
static pxi_comparison compare (const pxi_agent *agent, const pxi_action *action,
                               const pxi_blob *first, const pxi_blob *other, size_t *at)
{
    bool done = action->result == PXI_RESULT_OK;
    uint32_t processor = pxi_core_processor (agent->core, action->peer);
    *at = done ? first_difference (first->first, other->first) : 0;
    if (*at == SIZE_MAX)
        return PXI_COMPARED_ALIKE;
    if (is_exempt (agent, first->second, processor) ||
        (done && is_exempt (agent, other->second, processor)))
        return PXI_COMPARED_EXEMPT;
    return done ? PXI_COMPARED_IMPURE : PXI_COMPARED_FAILED;
}

void pxi_compare_results (pxi_agent *agent, const pxi_action *action)
{
    size_t at;
    pxi_blob first = pxi_blobs_get (&agent->blobs, action->blob);
    pxi_blob other = pxi_blobs_get (&agent->blobs, action->other_blob);
    pxi_event event = {.kind = PXI_EV_COMPARED,
                       .job = action->job,
                       .comparison = compare (agent, action, &first, &other, &at)};
    bool differs =
        event.comparison == PXI_COMPARED_IMPURE || event.comparison == PXI_COMPARED_FAILED;
    pxi_bytes *bytes = differs ? describe (agent, action, &first, &other, at) : NULL;
    if (bytes)
        event.blob = pxi_blobs_put (&agent->blobs, (pxi_blob){.first = bytes});
    pxi_agent_step (agent, &event);
}

/* ---- text ------------------------------------------------------------------------------------ */

/* Return how many of the differences say the same of the same task as `one`. */
static size_t n_alike (const px_difference *all, size_t n, const px_difference *one)
{
    size_t found = 0;
    for (size_t i = 0; i < n; i++)
        found += all[i].failed == one->failed && !strcmp (all[i].task, one->task);
    return found;
}

/* n_more: further inputs for which the same was found. */
static void print_difference (pxi_printer *to, const px_difference *one, size_t n_more)
{
    if (one->failed)
        pxi_print (
            to,
            "%s failed when it was repeated: for input %s, %s returned %s, but %s failed with: %s",
            one->task, one->input, one->peers[0], one->results[0], one->peers[1], one->results[1]);
    else
        pxi_print (to,
                   "%s is impure: for input %s, %s returned %s, but %s returned %s (they differ "
                   "from byte %" PRIu64 " on)",
                   one->task, one->input, one->peers[0], one->results[0], one->peers[1],
                   one->results[1], one->at + 1);
    if (n_more)
        pxi_print (to, "; this also happened for %zu more input%s", n_more, n_more > 1 ? "s" : "");
}

/* Print one difference of each task. */
static void print_differences (pxi_printer *to, const pxi_compared *compared)
{
    const px_difference *all = compared->differences;
    for (size_t i = 0; i < compared->n; i++) {
        if (n_alike (all, i, &all[i]))
            continue;
        pxi_print (to, "%s", to->needed ? "\n" : "");
        print_difference (to, &all[i], n_alike (all, compared->n, &all[i]) - 1);
    }
}

static void print_part (pxi_printer *to, uint64_t n, const char *what)
{
    if (n)
        pxi_print (to, ", %" PRIu64 " %s", n, what);
}

static void print_counts (pxi_printer *to, const pxi_compared *compared)
{
    const px_job_verified one = pxi_compared_read (compared), *of = &one;
    uint32_t n_chosen = compared->counts.n_chosen;
    uint64_t n = of->alike + of->impure + of->failed + of->exempt, ended = n + of->alone + of->late;
    if (!n_chosen && compared->has_kernels) {
        pxi_print (to, "no subtask was repeated on another peer, because the results of OpenCL "
                       "kernels are checked on their devices instead");
        return;
    }
    if (!n_chosen) {
        pxi_print (to, "nothing was compared: none of the subtasks that were sampled for "
                       "verification ran on another peer");
        return;
    }
    if (n)
        pxi_print (to, "%" PRIu64 " subtask%s compared", n, n > 1 ? "s were" : " was");
    else
        pxi_print (to, "nothing was compared");
    print_part (to, of->impure, "impure");
    print_part (to, of->failed, "failed when repeated");
    print_part (to, of->exempt,
                "allowed to differ: their results depend on the job, or were computed on several "
                "kinds of hosts");
    print_part (to, of->alone,
                "not compared: no second peer that may run them has the same CPU features and C "
                "library as the first");
    print_part (to, of->late + (n_chosen > ended ? n_chosen - ended : 0),
                "not compared: no worker was free for their second run, or their results did not "
                "fit in memory");
}

/* ---- what the core has told ------------------------------------------------------------------ */

/* Keep a difference for the application. Return whether it is the first of its kind: then the log gets it, too. */
static bool take_difference (pxi_root *root, const px_difference *difference)
{
    pxi_compared *compared = &root->compared;
    pthread_mutex_lock (&root->lock);
    bool is_news = !n_alike (compared->differences, compared->n, difference);
    if (!compared->differences)
        compared->differences = malloc (PXI_DIFFERENCES_MAX * sizeof *compared->differences);
    if (compared->differences && compared->n < PXI_DIFFERENCES_MAX)
        compared->differences[compared->n++] = *difference;
    pthread_mutex_unlock (&root->lock);
    return is_news;
}

static void log_difference (pxi_agent *agent, const px_difference *difference)
{
    char text[PXI_LOG_TEXT_MAX] = "";
    pxi_printer to = {text, sizeof text, 0};
    print_difference (&to, difference, 0);
    pxi_log (&agent->log, PX_LOG_WARNING, difference->failed ? "verify" : "impure", "%s", text);
}

void pxi_compare_keep (pxi_agent *agent, const pxi_action *action)
{
    px_difference difference;
    const pxi_agent_job *job = pxi_jobs_find (agent, action->job);
    pxi_blob blob = pxi_blobs_take (&agent->blobs, action->blob);
    /* The chunks of a loop have an empty result where they run locally. */
    const bool is_of_loops = job && job->module && job->module->is_builtin;
    bool differs = !is_of_loops && blob.first && pxi_difference_decode (blob.first, &difference);
    if (job && job->root) {
        pthread_mutex_lock (&job->root->lock);
        job->root->compared.counts = action->verified;
        pthread_mutex_unlock (&job->root->lock);
    }
    if (differs && (!job || !job->root || take_difference (job->root, &difference)))
        log_difference (agent, &difference);
    pxi_bytes_release (blob.first);
    pxi_bytes_release (blob.second);
}

px_job_verified pxi_compared_read (const pxi_compared *compared)
{
    const uint32_t *n = compared->counts.n;
    return (px_job_verified){.size = sizeof (px_job_verified),
                             .alike = n[PXI_COMPARED_ALIKE],
                             .impure = n[PXI_COMPARED_IMPURE],
                             .failed = n[PXI_COMPARED_FAILED],
                             .exempt = n[PXI_COMPARED_EXEMPT],
                             .alone = n[PXI_COMPARED_ALONE],
                             .late = n[PXI_COMPARED_LATE]};
}

size_t pxi_compared_print (const pxi_compared *compared, char *text, size_t size)
{
    pxi_printer to = {text, size, 0};
    print_differences (&to, compared);
    if (compared->wanted > 0 && compared->n)
        pxi_print (&to, "\n");
    if (compared->wanted > 0)
        print_counts (&to, compared);
    return to.needed;
}

void pxi_compare_summary (pxi_agent *agent, pxi_root *root)
{
    char text[PXI_LOG_TEXT_MAX] = "";
    pxi_printer to = {text, sizeof text, 0};
    pthread_mutex_lock (&root->lock);
    if (root->compared.wanted > 0)
        print_counts (&to, &root->compared);
    pthread_mutex_unlock (&root->lock);
    if (text[0])
        pxi_log (&agent->log, PX_LOG_NOTICE, "verify", "%s", text);
}
