/* Fetches the packs to which the submitter has referred a command (files/packs.h). Metadata joins the catalog as if it
 * had been prefetched, and small blocks go into the cache. Digests and grants wait in their file's fact. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/ask.h>

#include "commands/protocol/questions.h"
#include "commands/worker/root/state.h"
#include "core/limits.h"

typedef struct fetch {
    vroot *in;
    pack_referral to;
    uint64_t n_asked, n_taken;
    question_head question;
} fetch;

uint64_t vroot_next_pack (const vroot *of)
{
    return of && !of->plan.mounts && !of->plan.is_once ? 1 + of->model.referral.end : 0;
}

static int ask_next (void *context, const void **bytes, size_t *size)
{
    fetch *of = context;
    of->question = (question_head){QUESTION_PACK, .serial = of->to.first + of->n_asked++};
    *bytes = &of->question;
    *size = sizeof of->question;
    return of->question.serial < of->to.end;
}

static void take_pack (void *context, const void *bytes, size_t size)
{
    uint8_t digest[BLOCK_DIGEST_SIZE];
    fetch *of = context;
    const bool is_fresh = of->to.first + of->n_taken++ >= of->to.fresh;
    record told;
    for (record_reader from = records_of (bytes, size); record_next (&from, &told);) {
        fact *known = table_get (&of->in->model.facts, told.path, sizeof *known);
        if (known && told.kind == RECORD_BLOCK && blocks_put (of->in, &told, false, digest))
            told = (record){RECORD_DIGEST, 0,      told.offset,  told.state,
                            told.path,     digest, sizeof digest};
        if (known && (told.kind == RECORD_DIGEST || told.kind == RECORD_GRANT))
            record_add (&known->offers, &told);
        else if (known && is_fresh &&
                 (told.kind == RECORD_FILE ? !known->is_known && !known->view.is_renewed
                                           : told.kind == RECORD_LISTING && !known->listing.bytes))
            catalog_learn_one (&of->in->model, &told);
    }
}

bool packs_follow (vroot *in)
{
    fetch all = {in, .to = in->model.referral};
    if (all.to.first >= all.to.end || in->model.is_aborted)
        return false;
    in->model.referral.first = all.to.end;
    poll (NULL, 0, (int)(all.to.wait_ns / PXI_MS));
    px_task_ask_shared (in->plan.task, PX_ASK_AHEAD_MAX, ask_next, take_pack, &all);
    return true;
}

/* A digest is used only while it is wanted, and a grant only until it has failed. */
bool packs_answer (vroot *in, const record *wanted, text *reply)
{
    const fact *known = table_find (&in->model.facts, wanted->path);
    record told, best = {0};
    for (record_reader from = known ? records_of (known->offers.bytes, known->offers.size)
                                    : (record_reader){0};
         best.kind != RECORD_DIGEST && record_next (&from, &told);) {
        if (told.offset == wanted->offset && file_state_holds (&told.state, &wanted->state) &&
            (wanted->flags & (told.kind == RECORD_DIGEST ? WANT_DIGEST : WANT_GRANT)))
            best = told;
    }
    if (best.path)
        record_add (reply, &best);
    return best.path != NULL;
}
