/* The life of a file model: its one abort, its questions to the submitter, and its invariants. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "commands/worker/model/state.h"

void model_init (file_model *made, const model_feeder *feeder)
{
    PXI_ASSERT (feeder->node_size >= sizeof (node));
    *made = (file_model){.feeder = feeder};
    pxi_list_init (&made->nodes);
    pxi_list_init (&made->retired);
}

void model_fini (file_model *of)
{
    PXI_ASSERT (!of->locks.holders.size);
    tree_close (of);
    catalog_clear (of);
    table_clear (&of->acls);
    free (of->served.bytes);
    free (of->locks.holders.bytes);
    free (of->locks.released.bytes);
}

int model_abort (file_model *in, abort_cause cause, const char *path)
{
    if (!in->is_aborted) {
        in->cause = cause;
        pxi_format (in->path, sizeof in->path, "%s", record_path_is_valid (path) ? path : "/");
    }
    in->is_aborted = true;
    in->feeder->stop (in);
    return EIO;
}

int model_abort_at (file_model *in, abort_cause cause, const node *at, const char *leaf)
{
    char path[PATH_MAX];
    return model_abort (in, cause, tree_path (in, (node *)(uintptr_t)at, leaf, path) ? path : "/");
}

int model_fail (file_model *in)
{
    if (!in->is_aborted)
        in->failure = errno ? errno : EIO;
    return model_abort (in, ABORT_UNSUPPORTED, "/");
}

bool model_ask (file_model *in, const text *requests, record_reader *reply)
{
    errno = ENOMEM;
    if (requests->failed)
        model_fail (in);
    else if (!in->is_aborted && !in->plan.ask (in->plan.context, requests, reply))
        model_abort (in, ABORT_CHANGED, "/");
    record turn;
    if (!in->is_aborted && record_next (reply, &turn))
        in->view.turn = turn.flags;
    record_reader rest = in->is_aborted ? (record_reader){0} : *reply;
    if (record_next (&rest, &turn) && turn.kind == RECORD_PACKS)
        memcpy (&in->referral, turn.bytes, sizeof in->referral);
    return !in->is_aborted;
}

int64_t model_stamp_ns (const file_model *in)
{
    return (int64_t)in->feeder->unix_ns () + in->skew_ns;
}

void model_forget_processes (file_model *in)
{
    locks_release (in, NULL, LOCKS_ANY_OWNER);
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes)
        at->n_kernel = at->n_open = at->n_mappable = 0;
    PXI_LIST_EACH_OF_SAFE (node, at, in_model, &in->retired)
        tree_forget (in, at, at->n_kernel);
}

static void check_node (const file_model *in, const node *of)
{
    PXI_ASSERT (of->number <= in->n_nodes);
    PXI_ASSERT (!of->is_retired);
    PXI_ASSERT (!of->parent == !of->leaf);
    PXI_ASSERT (of->n_mappable <= of->n_open);
    PXI_ASSERT (!of->is_new || of->has_change);
    if (!S_ISREG (of->state.mode))
        return;
    /* The log has all bytes that differ from the submitter's. */
    PXI_ASSERT (of->kept <= of->state.size);
    PXI_ASSERT (of->kept <= of->cut);
    PXI_ASSERT (of->dirty == NOWHERE || of->has_change);
    PXI_ASSERT (of->cut == NOWHERE || of->has_change);
    PXI_ASSERT (of->cut == NOWHERE || !of->only_appends);
}

static void check_change (const change *step)
{
    PXI_ASSERT (step->kind >= RECORD_WRITE);
    PXI_ASSERT (step->kind <= RECORD_SET);
    PXI_ASSERT (*step->path == '/');
    PXI_ASSERT (!step->old_path == (step->kind != RECORD_LINK && step->kind != RECORD_RENAME));
    PXI_ASSERT (!step->node->is_retired);
    PXI_ASSERT (step->kind != RECORD_WRITE || step->node->has_change);
}

/* An abort may leave an operation half done. */
void model_check (const file_model *in)
{
    if (in->is_aborted)
        return;
    PXI_ASSERT (!in->failure);
    PXI_LIST_EACH_OF (const node, at, in_model, &in->nodes)
        check_node (in, at);
    EACH_CHANGE (at, in)
        check_change (at);
}
