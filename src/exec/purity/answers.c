/* The submitter's answers to the questions of workers. Each has a thread of its own, because all slots may be busy, and
 * because reading a large table or file must delay neither the event loop nor other answers. Questions come from other
 * hosts, so they are validated. */
#include "exec/purity/state.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "base/print.h"
#include "base/thread.h"
#include "exec/pool.h"
#include "exec/purity/facts.h"

#define PAUSE_MAX_NS (50 * PXI_MS)
#define WAIT_MAX_NS (5 * PXI_SECOND)

typedef struct answering {
    pxi_pool *pool;
    uint64_t token;
    pxi_bytes *question;
} answering;

/* Return false if the job is ending, or the time is over. */
static bool pause_until (pxi_pool *pool, uint64_t until_ns, uint64_t pause_ns)
{
    poll (NULL, 0, (int)(pxi_min (pause_ns, PAUSE_MAX_NS) / PXI_MS) + 1);
    pthread_mutex_lock (&pool->lock);
    const bool goes_on = !pool->close_asked && !pxi_list_is_empty (&pool->runs);
    pthread_mutex_unlock (&pool->lock);
    return goes_on && pxi_clock_ns () < until_ns;
}

/* A worker may have built a table before the tasks here have. They get about as much time as it has needed. */
static pxi_bytes *judge_variables (pxi_pool *pool, const pxi_query *check, const char *more,
                                   size_t size)
{
    pxi_judgement judgement;
    const pxi_circumstances circumstances = {.is_homeless = check->is_homeless,
                                             .has_processes = pool->config.has_processes,
                                             .is_exhausted = check->is_exhausted,
                                             .is_once = check->is_once};
    if (check->task >= pool->config.module->n_tasks)
        return NULL;
    const uint64_t wait_ns =
        check->number ? 2 * pxi_min (check->number, WAIT_MAX_NS) + PAUSE_MAX_NS : 0;
    const uint64_t began_ns = pxi_clock_ns ();
    do
        pxi_variables_judge (pool->config.module->variables, check->task, &circumstances,
                             check->worker, more, size, &judgement);
    while (judgement.may_catch_up && wait_ns &&
           pause_until (pool, began_ns + wait_ns, (pxi_clock_ns () - began_ns) / 2));
    const pxi_query_verdict verdict = {judgement.verdict, judgement.version};
    const bool has_list = judgement.verdict == PXI_VERDICT_UNLISTED;
    const size_t rest = has_list ? pxi_bytes_size (judgement.list) : strlen (judgement.why);
    pxi_bytes *answer = pxi_bytes_new (sizeof verdict + rest);
    if (answer) {
        char *to = mempcpy (pxi_bytes_data (answer), &verdict, sizeof verdict);
        memcpy (to, has_list ? pxi_bytes_data (judgement.list) : judgement.why, rest);
    }
    pxi_bytes_release (judgement.list);
    return answer;
}

static pxi_bytes *describe_path (const char *path)
{
    pxi_path_facts facts;
    pxi_path_facts_read (path, &facts);
    return pxi_bytes_copy (&facts, offsetof (pxi_path_facts, directory) + strlen (facts.directory));
}

static pxi_bytes *find_temporary (const pxi_pool *pool, const char *rest)
{
    char path[PATH_MAX];
    const char *directory = pool->config.temporary ? pool->config.temporary : getenv ("TMPDIR");
    pxi_format (path, sizeof path, "%s%s", directory ? directory : "/tmp", rest);
    return pxi_bytes_copy (&(uint8_t){access (path, F_OK) == 0}, 1);
}

/* NULL = the question is malformed, or memory is short. */
static pxi_bytes *answer_to (pxi_pool *pool, const pxi_bytes *question)
{
    pxi_query check;
    if (pxi_bytes_size (question) < sizeof check)
        return NULL;
    memcpy (&check, pxi_bytes_data (question), sizeof check);
    check.worker[sizeof check.worker - 1] = '\0';
    const char *more = (const char *)pxi_bytes_data (question) + sizeof check;
    const size_t size = pxi_bytes_size (question) - sizeof check;
    if (check.kind == PXI_QUERY_VARIABLES)
        return judge_variables (pool, &check, more, size);
    if (!size || more[size - 1] || check.kind > PXI_QUERY_ZONE)
        return NULL;
    if (check.kind == PXI_QUERY_TEMPORARY)
        return find_temporary (pool, more);
    if (check.kind == PXI_QUERY_ENVIRONMENT)
        pxi_changes_note_variable (pool, more);
    if (check.kind == PXI_QUERY_ZONE)
        pxi_changes_note_variable (pool, "TZ");
    if (check.kind == PXI_QUERY_FILE) {
        if (check.number)
            pool->purity->changes.is_likely = true;
        else if (*more)
            pxi_changes_note_file (pool, more);
        else
            pxi_changes_note_directory (pool);
        return describe_path (more);
    }
    if (check.kind == PXI_QUERY_CONTENT)
        return pxi_bytes_copy (
            &(uint8_t){check.number && pxi_files_checksum (pool, more) == check.number}, 1);
    return pxi_settings_answer (check.kind, more);
}

static void *answer (void *context)
{
    answering *one = context;
    pxi_pool *pool = one->pool;
    pxi_notice notice =
        PXI_NOTICE (CHECKED, ask, .token = one->token, .bytes = answer_to (pool, one->question));
    pxi_bytes_release (one->question);
    free (one);
    pthread_mutex_lock (&pool->lock);
    pxi_pool_notify (pool, &notice);
    pool->purity->n_answering--;
    pxi_pool_maybe_closed (pool);
    pthread_mutex_unlock (&pool->lock);
    return NULL;
}

void pxi_purity_answer (pxi_pool *pool, pxi_cmd_answer *question)
{
    answering *one = pool->purity && !pool->close_asked ? malloc (sizeof *one) : NULL;
    if (one)
        *one = (answering){pool, question->token, question->bytes};
    if (one && pxi_background_start (NULL, answer, one) == 0) {
        question->bytes = NULL;
        pool->purity->n_answering++;
        return;
    }
    free (one);
    if (!pool->closed_told)
        pxi_pool_notify (pool, &PXI_NOTICE (CHECKED, ask, .token = question->token));
}

bool pxi_purity_is_answering (const pxi_pool *pool)
{
    return pool->purity && pool->purity->n_answering;
}
