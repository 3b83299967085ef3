#include "commands/files/commit/state.h"

/* ---- for all files of a commit ---------------------------------------------------------------- */

commit_answer transaction_refuse (transaction *in, abort_cause cause, const char *path)
{
    in->fault->cause = cause;
    in->fault->error = 0;
    in->fault->is_busy = false;
    strcpy (in->fault->path, path);
    return cause == ABORT_CHANGED ? COMMIT_CONFLICT : COMMIT_ABORT;
}

commit_answer transaction_fail (transaction *in, const char *path)
{
    transaction_refuse (in, ABORT_CHANGED, path);
    in->fault->error = errno ? errno : EIO;
    return COMMIT_FAILED;
}

bool transaction_add (transaction *in, const step *added)
{
    step unstaged = *added;
    unstaged.fd = -1;
    text_add (&in->steps, (const char *)&unstaged, sizeof unstaged);
    errno = ENOMEM;
    return !in->steps.failed;
}

void transaction_free (transaction *in)
{
    EACH_STEP (at, in) {
        pxi_descriptor_close (at->fd);
        free (at->owned);
    }
    TABLE_EACH (node, at, &in->nodes)
        free (at->writes.bytes);
    facts_close (&in->facts);
    table_clear (&in->nodes);
    table_clear (&in->slots);
    table_clear (&in->seen);
    table_clear (&in->modified);
    table_clear (&in->times.clocks);
    descriptors_close (&in->locks);
    /* NFS keeps a hidden name for a removed file as long as it is open, as for a lock. */
    if (in->has_leftovers && area_remove_all (in) && *in->redo.path)
        unlink (in->redo.path);
    redo_close (&in->redo);
    free (in->steps.bytes);
    free (in->areas.bytes);
}

bool descriptors_add (text *to, int fd)
{
    if (fd < 0)
        return false;
    text_add (to, (const char *)&fd, sizeof fd);
    if (to->failed)
        close (fd);
    errno = ENOMEM;
    return !to->failed;
}

void descriptors_close (text *all)
{
    const int *fds = (const void *)all->bytes;
    for (size_t i = 0; i < all->size / sizeof *fds; i++)
        pxi_descriptor_close (fds[i]);
    free (all->bytes);
    *all = (text){0};
}

/* ---- committing ------------------------------------------------------------------------------- */

static bool add_receipt (transaction *in, const commit_receipt *receipt)
{
    stamp now;
    stamp_read (in, receipt->path, &now);
    const redo_step append = {STEP_APPEND,
                              STEP_IS_INLINE | STEP_IS_OPTIONAL,
                              .mode = S_IRUSR | S_IWUSR,
                              .n_bytes = (uint32_t)receipt->size,
                              .offset = now.size,
                              .size = receipt->size};
    return transaction_add (in, &(step){append, .path = receipt->path, .bytes = receipt->bytes});
}

commit_answer transaction_begin (transaction *made, const commit_plan *plan, commit_fault *fault)
{
    *made = (transaction){fault,
                          {.command = plan->command},
                          .directory = exports_directory (plan->command),
                          .plan = plan};
    transaction_refuse (made, ABORT_CHANGED, "");
    fault->extent = COMMIT_UNCHANGED;
    commit_answer answer = model_check_form (made);
    made->is_refused = answer != COMMIT_DONE;
    return answer ? answer : model_build (made);
}

commit_answer transaction_stage (transaction *in)
{
    order_steps (in);
    if (in->plan->receipt.path && n_steps_of (in) && !add_receipt (in, &in->plan->receipt))
        return transaction_fail (in, "/");
    return stage_all (in);
}

/* The command's locks are still held, so these states are those that the commit has left. */
static void add_written (const commit_plan *plan)
{
    facts of = {.command = plan->command, .to = plan->written};
    record change;
    for (record_reader from = records_of (plan->log, plan->size); record_next (&from, &change);) {
        if (change.kind == RECORD_WRITE || change.kind == RECORD_LINK ||
            change.kind == RECORD_RENAME || change.kind == RECORD_SET)
            facts_add_entry (&of, change.path, 0);
    }
    facts_close (&of);
}

/* End a transaction that has got `answer` so far. A conflict takes precedence over other faults, since it may be their
 * cause. */
static commit_answer conclude (transaction *in, commit_answer answer, bool publishes)
{
    if (!answer && publishes)
        answer = sync_all (in);
    if (!answer && publishes)
        answer = stage_confirm (in);
    if (!answer && publishes && n_steps_of (in)) {
        answer = publish_all (in);
    } else if (!in->is_refused) {
        publish_end (in, true);
        commit_answer stale = reads_validate (in, RECORD_SAW_LISTING);
        stale = stale ? stale : reads_validate (in, RECORD_SAW);
        answer = stale ? stale : answer;
    }
    if (!answer && in->plan->written)
        add_written (in->plan);
    return answer;
}

commit_answer commit_validate (const commit_plan *plan, commit_fault *fault)
{
    transaction in;
    commit_answer answer = conclude (&in, transaction_begin (&in, plan, fault), false);
    transaction_free (&in);
    return answer;
}

commit_answer commit_run (const commit_plan *plan, commit_fault *fault)
{
    commit_early **early = plan->early;
    transaction in, *staged = early && *early ? early_resume (*early, plan, fault) : NULL;
    commit_answer answer;
    if (staged) {
        answer = conclude (staged, COMMIT_DONE, true);
        early_free (early);
        return answer;
    }
    if (early)
        commit_drop_early (early);
    answer = transaction_begin (&in, plan, fault);
    answer = conclude (&in, answer ? answer : transaction_stage (&in), true);
    transaction_free (&in);
    return answer;
}
