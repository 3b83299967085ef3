/* A worker's checks before and after each run, and the end of a run that does not count. */
#include "exec/purity/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "exec/fiber.h"
#include "exec/notes.h"
#include "exec/pool.h"
#include "exec/purity/record.h"
#include "exec/talk.h"
#include "exec/task.h"

enum {
    LISTS_MAX = 4, /* that the submitter may send for one run, while it finds further variables */
    VOID_MORE = 2, /* void runs in a row, beyond one for each slot */
};

static pxi_pool_run *run_of (const pxi_user *user)
{
    return user->task ? user->task->fiber->run : NULL;
}

/* ---- refusals --------------------------------------------------------------------------------- */

/* With the lock. If this process dies, its peer hands back the runs of this task instead of blaming them. */
static void foresee_death (const pxi_user *user, const char *why)
{
    pxi_handback *handback = user->pool->config.handback;
    if (!handback)
        return;
    handback->task = user->task ? run_of (user)->task : PXI_HANDBACK_ALL;
    pxi_format (handback->why, sizeof handback->why, PXI_DIFFERS "%s", why);
    handback->is_set = true;
}

/* With the lock. */
static void refuse (pxi_pool_run *run, const char *why)
{
    if (run->is_refused)
        return;
    run->is_refused = run->cannot = true;
    if (asprintf (&run->refusal, PXI_DIFFERS "%s", why) < 0)
        run->refusal = NULL;
}

/* An exit would also end the other subtasks here, which may be of those that start at most once. */
bool pxi_user_refuse (const pxi_user *user, const char *format, ...)
{
    pxi_pool *pool = user->pool;
    pxi_pool_run *own = run_of (user);
    char why[PX_WHY_SIZE];
    va_list arguments;
    va_start (arguments, format);
    pxi_format_list (why, sizeof why, format, arguments);
    va_end (arguments);
    pxi_print_plain (why);
    pthread_mutex_lock (&pool->lock);
    PXI_LIST_EACH_OF (pxi_pool_run, run, in_pool, &pool->runs) {
        if (!own || run == own)
            refuse (run, why);
    }
    if (!own || own->has_started) {
        foresee_death (user, why);
        if (pool->config.handback && (!pool->purity->has_once || (own && own->once)))
            _exit (1);
    }
    pthread_mutex_unlock (&pool->lock);
    return false;
}

static void make_void (const pxi_user *user)
{
    pthread_mutex_lock (&user->pool->lock);
    PXI_LIST_EACH_OF (pxi_pool_run, run, in_pool, &user->pool->runs)
        run->is_void |= !user->task || run == run_of (user);
    pthread_mutex_unlock (&user->pool->lock);
}

void pxi_user_writes (const pxi_user *user)
{
    if (user->task) {
        run_of (user)->has_written = true;
    } else if (user->pool) {
        pthread_mutex_lock (&user->pool->lock);
        PXI_LIST_EACH_OF (pxi_pool_run, run, in_pool, &user->pool->runs)
            run->has_written = true;
        pthread_mutex_unlock (&user->pool->lock);
    }
}

bool pxi_user_counts (const pxi_user *user)
{
    const pxi_pool_run *own = run_of (user);
    pthread_mutex_lock (&user->pool->lock);
    const bool counts = own ? !own->is_refused && !own->is_void
                            : PXI_LIST_FIND (pxi_pool_run, run, in_pool, &user->pool->runs,
                                             !run->is_refused && !run->is_void) != NULL;
    pthread_mutex_unlock (&user->pool->lock);
    return counts;
}

/* --verify lets bound results differ, so none is bound without need. */
void pxi_user_binds (const pxi_user *user)
{
    if (user->pool ? !user->pool->config.module->n_shared : !pxi_is_memoizing)
        return;
    pxi_n_strays += !user->pool;
    if (!user->task || user->task->item->owner || run_of (user)->trail.n_hops)
        pxi_has_loaded = true;
    if (user->task)
        pxi_fiber_bind (user->task->fiber);
    else
        pxi_n_bound_by_threads++;
}

static void mark_process (pxi_pool *pool)
{
    if (!pool->purity->has_marked)
        pxi_pool_notify (pool, &PXI_NOTICE (TOLD, told, .run = 0));
    pool->purity->has_marked = true;
}

void pxi_user_marks_process (const pxi_user *user)
{
    pthread_mutex_lock (&user->pool->lock);
    mark_process (user->pool);
    pthread_mutex_unlock (&user->pool->lock);
}

/* ---- questions -------------------------------------------------------------------------------- */

static px_err ask (const pxi_user *user, pxi_query check, const void *more, size_t size,
                   pxi_bytes **answer)
{
    pxi_query sent;
    memset (&sent, 0, sizeof sent); /* with its padding */
    sent.mark = PXI_CHECK_MARK;
    sent.number = check.number;
    sent.kind = check.kind;
    sent.task = check.task;
    sent.is_homeless = (user->flags & PXI_TRAIL_HOMELESS) != 0;
    sent.is_exhausted = check.is_exhausted;
    sent.is_once = check.is_once;
    pxi_format (sent.worker, sizeof sent.worker, "%s", user->pool->config.peer_name);
    pxi_bytes *question = pxi_bytes_new (sizeof sent + size);
    if (!question)
        return PX_ENOMEM;
    memcpy (mempcpy (pxi_bytes_data (question), &sent, sizeof sent), more, size);
    return pxi_question_ask (user->pool, user->task, user->heir, question, answer);
}

/* Variables of PX_GLOBAL () need no comparison. In other cases the task must not go on without an answer, or the record
 * in its place. */
pxi_bytes *pxi_user_ask (const pxi_user *user, pxi_query question, const void *more, size_t size,
                         const char *what)
{
    pxi_bytes *answer = NULL;
    const bool is_recorded = question.kind >= PXI_QUERY_FILE;
    const px_err err = is_recorded && pxi_user_is_alone (user)
                           ? PX_ESTATE
                           : ask (user, question, more, size, &answer);
    if (err == PX_OK)
        return answer;
    if (err == PX_ESTATE)
        user->pool->purity->is_unheard = true;
    if (is_recorded && pxi_user_is_alone (user))
        return question.kind >= PXI_QUERY_ENVIRONMENT
                   ? pxi_record_answer (user, question.kind, more)
                   : NULL;
    if (err == PX_ESTATE && !what)
        return NULL;
    if (err == PX_ESTATE && question.kind == PXI_QUERY_VARIABLES &&
        pxi_variables_watch_sent (user->pool->config.module->variables, question.task))
        return NULL;
    const bool is_gone = err == PX_ECANCELLED || err == PX_ELOST;
    if (is_gone && !user->is_sure)
        make_void (user);
    else if (!is_gone)
        pxi_user_refuse (user, "it uses %.200s, which %s cannot compare with the submitter's: %s",
                         what ? what : "files", user->pool->config.peer_name,
                         err == PX_ESTATE ? "give the hosts a cluster key" : px_err_text (err));
    return NULL;
}

/* ---- variables -------------------------------------------------------------------------------- */

/* Ask once. Return UNLISTED if another question has to follow, and SAME if there is no answer. */
static pxi_verdict_kind ask_verdict (const pxi_user *user, pxi_query check, uint32_t *version,
                                     char why[PX_WHY_SIZE])
{
    pxi_variables *variables = user->pool->config.module->variables;
    pxi_query_verdict said = {PXI_VERDICT_DIFFERS, 0};
    pxi_bytes *described = pxi_variables_describe (variables, check.task, &run_of (user)->stamp);
    pxi_format (why, PX_WHY_SIZE, "its variables cannot be compared: %s", px_err_text (PX_ENOMEM));
    if (!described)
        return PXI_VERDICT_DIFFERS;
    pxi_bytes *answer = pxi_user_ask (user, check, pxi_bytes_data (described),
                                      pxi_bytes_size (described), "global variables");
    pxi_bytes_release (described);
    if (!answer)
        return PXI_VERDICT_SAME;
    if (pxi_bytes_size (answer) >= sizeof said) {
        const char *rest = (const char *)pxi_bytes_data (answer) + sizeof said;
        const size_t size = pxi_bytes_size (answer) - sizeof said;
        memcpy (&said, pxi_bytes_data (answer), sizeof said);
        if (said.verdict != PXI_VERDICT_UNLISTED)
            pxi_format (why, PX_WHY_SIZE, "%.*s", (int)pxi_min (size, PX_WHY_SIZE), rest);
        else if (!pxi_variables_watch (variables, check.task, rest, size))
            said.verdict = PXI_VERDICT_DIFFERS;
    }
    pxi_bytes_release (answer);
    *version = said.version;
    return (pxi_verdict_kind)pxi_min (said.verdict, PXI_VERDICT_DIFFERS);
}

/* While the first runs build a table, each slot may have a void run. After that, the submitter has to have it. */
static void compare_variables (const pxi_user *user)
{
    pxi_pool *pool = user->pool;
    pxi_pool_run *run = run_of (user);
    pxi_query check = {.task = run->trail.first_task, .is_once = run->once};
    pxi_verdict_kind verdict = PXI_VERDICT_UNLISTED;
    uint32_t version = run->trail.version;
    char why[PX_WHY_SIZE] = "";
    run->stamp = pxi_variables_stamp (pool->config.module->variables, check.task);
    pthread_mutex_lock (&pool->lock);
    pxi_task_purity *of = pxi_purity_of_task (pool, check.task);
    if (of && of->heir != user->heir)
        *of = (pxi_task_purity){.heir = user->heir, .is_kept = of->is_kept};
    if (!of || of->why[0]) {
        verdict = PXI_VERDICT_DIFFERS;
        pxi_format (why, sizeof why, "%s", of ? of->why : "memory is short");
    } else if (of->version >= version && of->stamp == run->stamp && !run->once && !of->n_void) {
        verdict = PXI_VERDICT_SAME;
    }
    check.is_exhausted = of && of->n_void >= pool->config.slots + VOID_MORE;
    check.number = of && of->n_void >= pool->config.slots ? of->void_ns + 1 : 0;
    pthread_mutex_unlock (&pool->lock);
    if (verdict == PXI_VERDICT_SAME)
        return;
    for (int i = 0; verdict == PXI_VERDICT_UNLISTED && i < LISTS_MAX; i++)
        verdict = ask_verdict (user, check, &version, why);
    pxi_print_plain (why);
    run->free_chunks = pxi_heap_take ();
    pthread_mutex_lock (&pool->lock);
    if (verdict == PXI_VERDICT_SAME && !run->is_void && !run->is_refused &&
        of->heir == user->heir) {
        of->version = version;
        of->stamp = run->stamp;
    } else if (verdict == PXI_VERDICT_UNSURE && !run->once) {
        run->is_void = run->builds = true;
        foresee_death (user, why);
    } else if (verdict != PXI_VERDICT_SAME) {
        refuse (run, why);
        if (of && !run->once)
            pxi_format (of->why, sizeof of->why, "%s", why);
    }
    pthread_mutex_unlock (&pool->lock);
}

/* ---- runs ------------------------------------------------------------------------------------- */

/* The heir stands for the submitter only if its variables are the same. */
static void inherit (const pxi_user *user)
{
    const pxi_executor_config *config = &user->pool->config;
    if (config->variables_key &&
        pxi_variables_lenient_key (config->module->variables, run_of (user)->task) !=
            config->variables_key)
        pxi_user_refuse (user,
                         "it reads global variables that have other values on %s than they had "
                         "at the submitter: add PX_GLOBAL (), or pass the values as input",
                         config->peer_name);
}

/* Return whether the run's variables are compared with those of another pool. */
static bool has_variables (const pxi_pool *pool, const pxi_pool_run *run)
{
    return (run->trail.flags & PXI_TRAIL_CHECKED) && !pxi_purity_is_reference (pool, &run->trail) &&
           run->trail.version && run->trail.first_task < pool->config.module->n_tasks;
}

/* Keep the trail for the threads that tasks start. */
static void follow_trail (pxi_pool *pool, const pxi_pool_run *run)
{
    pxi_purity *purity = pool->purity;
    pthread_mutex_lock (&pool->lock);
    const bool has_news =
        run->trail.heir != purity->trail.heir || run->trail.changes > purity->trail.changes;
    purity->changes.version += has_news && !purity->is_heir;
    if (has_news || !purity->trail.flags)
        purity->trail = run->trail;
    purity->has_once |= run->once;
    pthread_mutex_unlock (&pool->lock);
}

static void begin_checks (const pxi_user *user)
{
    pxi_pool *pool = user->pool;
    follow_trail (pool, run_of (user));
    if (pool->config.handback)
        pxi_claim_all_threads (pool);
    if (!pxi_hooks_install ())
        pxi_user_refuse (user, "the files that it uses cannot be watched on %s",
                         pool->config.peer_name);
    else if (user->flags & PXI_TRAIL_NEW_LOCALE)
        pxi_user_refuse (
            user, "it runs in a locale that a task has set: call setlocale () before the job");
    else if (pxi_settings_use_locale (user) && has_variables (pool, run_of (user)))
        compare_variables (user);
}

/* A memoized result must not outlive the files and settings that it was computed from. */
static void begin_memoizing (pxi_pool *pool, const pxi_pool_run *run)
{
    pool->shares_nothing = !pxi_hooks_install ();
    pxi_is_memoizing = true;
    if (!run->trail.n_hops && !pxi_settings_is_cxx_classic ())
        pool->purity->nonce = pxi_system_seed ();
    pxi_changes_look (pool);
}

bool pxi_purity_begin_run (px_task *root)
{
    pxi_pool *pool = root->fiber->pool;
    pxi_pool_run *run = root->fiber->run;
    const pxi_module *module = pool->config.module;
    if (!pool->purity)
        return true;
    const bool inherits = !run->trail.n_hops && !pool->config.is_submitter;
    if (inherits && pool->purity->record) {
        pool->purity->is_heir = true;
        run->trail.heir = pool->config.peer_id;
        run->trail.flags |= PXI_TRAIL_CHECKED | PXI_TRAIL_LOCALE;
    }
    const pxi_user user = pxi_user_of (pool, root, &run->trail);
    root->fiber->thread->is_in_library = true;
    if (inherits)
        inherit (&user);
    if (user.flags)
        begin_checks (&user);
    else if (!pool->config.is_submitter && module->files)
        pxi_hooks_install ();
    if (module->n_shared)
        begin_memoizing (pool, run);
    root->fiber->thread->is_in_library = false;
    pthread_mutex_lock (&pool->lock);
    const bool may_start = run->has_started = !run->is_refused && (!run->is_void || run->builds);
    pthread_mutex_unlock (&pool->lock);
    if (may_start && !run->trail.n_hops && pxi_purity_is_reference (pool, &run->trail)) {
        root->fiber->thread->is_in_library = true;
        pxi_variables_begin_job (module->variables);
        root->fiber->thread->is_in_library = false;
    }
    return may_start;
}

/* With the lock. */
static void replace_outcome (pxi_pool *pool, pxi_item *root)
{
    pxi_pool_run *run = root->run;
    char name[PX_TASK_NAME_SIZE];
    if (run->once && run->has_started)
        refuse (run, "it has changed a global variable, or has lost contact with the submitter: "
                     "return values as results");
    root->code = run->is_refused ? PX_EDIFFERS : PX_ELOST;
    run->is_void = !run->is_refused && !run->once;
    run->cannot = !run->is_void && run->trail.n_hops && !(run->once && run->has_started) &&
                  !(run->is_refused && (run->trail.flags & PXI_TRAIL_HOMELESS));
    pxi_failures_fini (&root->failures);
    pxi_failures_fini (&run->failed);
    pxi_failures_fini (&run->notes);
    pxi_pool_name_task (pool, root, name);
    const px_failure failure = {.code = PX_EDIFFERS,
                                .attempt = run->attempt,
                                .task = name,
                                .peer = pool->config.peer_name,
                                .message = run->refusal ? run->refusal
                                                        : PXI_DIFFERS
                                               "it uses something that differs there"};
    if (run->is_refused)
        pxi_failures_add (&root->failures, &failure, 0);
}

static bool has_left_traces (const pxi_pool *pool, const pxi_pool_run *run)
{
    return pool->purity->keeps_all ||
           pxi_variables_lenient_key (pool->config.module->variables, run->task) !=
               pool->config.variables_key;
}

void pxi_purity_end_run (pxi_pool *pool, pxi_item *root)
{
    pxi_pool_run *run = root->run;
    if (!pool->purity)
        return;
    pxi_heap_give_back (run->free_chunks);
    run->free_chunks = NULL;
    if (!run->trail.n_hops && run->has_started && pxi_purity_is_reference (pool, &run->trail))
        pxi_variables_end_job (pool->config.module->variables);
    if (pool->purity->is_heir && !run->trail.n_hops && has_left_traces (pool, run))
        pxi_settings_spend_process ();
    root->bound |= run->trail.n_hops && run->has_started && pxi_purity_is_bound (pool, run->task);
    const bool is_watched = run->has_started && has_variables (pool, run);
    const bool has_changed =
        is_watched && !pxi_variables_are_unchanged (pool->config.module->variables,
                                                    run->trail.first_task, run->stamp);
    pthread_mutex_lock (&pool->lock);
    pxi_task_purity *of = is_watched ? pxi_purity_of_task (pool, run->trail.first_task) : NULL;
    run->is_void |= has_changed;
    if (has_changed)
        mark_process (pool);
    if (of) {
        of->n_void = run->is_void ? of->n_void + 1 : 0;
        of->void_ns = run->is_void ? pxi_max (of->void_ns, atomic_load (&run->slot_ns)) : 0;
    }
    if (run->is_void || run->is_refused)
        replace_outcome (pool, root);
    else if (pool->config.handback && pool->config.handback->task == run->task)
        pool->config.handback->is_set = false;
    pthread_mutex_unlock (&pool->lock);
}
