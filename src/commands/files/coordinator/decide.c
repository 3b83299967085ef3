/* Which attempt of a command may start in place, send chunks, and hand in its result. The coordinator is locked. */
#include <errno.h>
#include <signal.h>
#include <string.h>

#include "base/clock.h"
#include "base/print.h"
#include "commands/files/coordinator/state.h"

#define SILENT_NS (5 * QUESTION_ALIVE_NS) /* after which an attempt counts as lost, */
#define OWN_SILENT_NS                                                                              \
    (60 * QUESTION_ALIVE_NS)   /* or one of this process's slots, which is more likely slow */
#define TURN_NS (300 * PXI_MS) /* for the command whose turn it is to start somewhere */
#define SENDER_NS (10 * QUESTION_ALIVE_NS) /* without a chunk, until other senders get their turn */

static bool is_claimed (const coordinator *in, const ticket *of)
{
    return of->claimant && !of->is_done && in->now_ns < of->lost_ns &&
           (!of->pid || kill (of->pid, 0) == 0 || errno != ESRCH);
}

/* A command waits in its slot for its turn as long as the earlier one makes progress without that slot. */
static int wait_for_turn (const coordinator *in)
{
    const ticket *first = NULL;
    PXI_LIST_EACH_OF (ticket, at, in_coordinator, &in->tickets)
        first = at->told.number == in->turn ? at : first;
    if (first && (first->is_done || in->now_ns < first->quiet_ns))
        return WAITS;
    return in->turn && !(first && first->told.is_local) && in->now_ns - in->turn_ns < TURN_NS
               ? WAITS
               : REPLY_BACK;
}

static int decide_claim (const coordinator *in, const ticket *of, bool is_local)
{
    uint32_t n_claims = 0;
    if (in->plan.is_ordered)
        return of->told.number == in->turn ? REPLY_GO : wait_for_turn (in);
    if (!in->plan.claims_max || !is_local)
        return REPLY_GO;
    PXI_LIST_EACH_OF (ticket, at, in_coordinator, &in->tickets)
        n_claims += at->pid && is_claimed (in, at);
    return n_claims < in->plan.claims_max ? REPLY_GO : WAITS;
}

static bool has_sender (const coordinator *in, const ticket *of)
{
    return of && !of->is_done && in->now_ns < of->sender_ns;
}

/* One attempt of a command sends at a time, so that the disk needs room for its output only once. */
static int decide_chunk (coordinator *in, ticket *of, uint64_t attempt)
{
    if (!has_sender (in, of)) {
        size_t i = 0;
        while (i < SENDERS_MAX &&
               has_sender (in, pxi_map_pointer (&in->by_serial, in->senders[i] - 1)))
            i++;
        if (i == SENDERS_MAX)
            return WAITS;
        in->senders[i] = of->told.serial + 1;
    } else if (of->sender != attempt && of->claimant != attempt) {
        return WAITS;
    }
    of->sender = attempt;
    of->sender_ns = in->now_ns + SENDER_NS;
    return REPLY_GO;
}

/* A worker sends no heartbeats while it collects files, which may take as long as the command took to write them. */
static void note_progress (const coordinator *in, ticket *of, question_kind kind, const char *peer)
{
    if (!of->claimant && kind != QUESTION_FINISH) /* which may return an unstarted command */
        pxi_format (of->progress.peer, sizeof of->progress.peer, "%s", peer);
    if (kind == QUESTION_ENDED || kind == QUESTION_CHUNK)
        of->expected_ns =
            in->now_ns + SENDER_NS + (kind == QUESTION_ENDED ? in->now_ns - of->added_ns : 0);
}

lease_client decide_client (const coordinator *in, const ticket *of, const question_head *head)
{
    return (lease_client){.serial = of->told.serial,
                          .attempt = head->attempt,
                          .now_ns = in->now_ns,
                          .age_ns = in->now_ns - of->added_ns,
                          .excess_ns = in->excess_ns,
                          .is_ordered = in->plan.is_ordered,
                          .is_ahead = in->plan.is_ordered && of->told.number != in->turn,
                          .has_claimant = of->claimant != head->attempt && is_claimed (in, of)};
}

/* Only the attempt that asks first gets the permission for a direct result. It ends with that attempt's first
 * heartbeat, so a long command can still be repeated in place. */
static void note_direct (ticket *of, const question_head *head)
{
    if (of->told.allows_direct && head->kind == QUESTION_BEGIN) {
        of->direct = head->attempt;
        of->direct_proof = head->proof;
    } else if (of->direct == head->attempt && !question_keeps_direct (head->kind)) {
        of->direct = 0;
    }
    of->told.allows_direct &= head->kind == QUESTION_ALONE;
}

int decide_question (coordinator *in, ticket *of, const question_head *head, const char *peer)
{
    bool is_own = in->plan.own_peer && !strcmp (peer, in->plan.own_peer);
    if (of->is_done || in->is_closing || (of->told.is_private && !is_own) ||
        (head->kind > QUESTION_ALONE && head->kind != QUESTION_SETTLE &&
         head->kind != QUESTION_PATHS))
        return REPLY_DONE;
    if (head->kind == QUESTION_PATHS)
        return REPLY_GO;
    in->has_claims |= head->kind == QUESTION_CLAIM;
    note_direct (of, head);
    if (head->kind == QUESTION_CLAIM && (of->told.refuses_claims || of->direct))
        return REPLY_BACK;
    const lease_client visit = decide_client (in, of, head);
    leases_renew (in->leases, &visit);
    bool is_oldest = of->runner == head->attempt || in->now_ns >= of->runner_lost_ns;
    if (head->kind == QUESTION_ALONE || (head->kind == QUESTION_STREAM && !is_oldest))
        return is_oldest ? REPLY_GO : REPLY_BACK;
    if (is_oldest) {
        of->runner = head->attempt;
        of->runner_lost_ns = in->now_ns + SILENT_NS + in->excess_ns;
    }
    if (head->kind == QUESTION_CLAIM && of->claimant && of->claimant < head->attempt && is_own &&
        of->is_own && (uint32_t)of->pid == head->pid)
        of->claimant = head->attempt;
    bool is_claimant = of->claimant == head->attempt, is_twin = !is_claimant && is_claimed (in, of);
    if (is_twin && (head->kind == QUESTION_STREAM || head->kind == QUESTION_PUBLISH))
        return REPLY_BACK;
    if (is_twin)
        return head->kind == QUESTION_LOOK || head->kind == QUESTION_ALIVE ? REPLY_GO : WAITS;
    int reply = head->kind == QUESTION_CLAIM && !is_claimant ? decide_claim (in, of, head->pid != 0)
                                                             : REPLY_GO;
    if (reply != REPLY_GO)
        return reply;
    if (head->kind == QUESTION_CLAIM)
        leases_revoke (in->leases, of->told.serial);
    if ((head->kind == QUESTION_FINISH || head->kind == QUESTION_SETTLE) &&
        !leases_settle (in->leases, &visit))
        return WAITS;
    if (in->plan.note_resumed && !live_decide (in, of, head, peer))
        return REPLY_BACK;
    if (!is_claimant) {
        of->claimant = head->kind == QUESTION_CLAIM ? head->attempt : 0;
        of->pid = (pid_t)(head->pid & INT32_MAX);
        of->is_own = is_own;
    }
    of->lost_ns = in->now_ns + (is_own ? OWN_SILENT_NS : SILENT_NS + in->excess_ns);
    of->quiet_ns = in->now_ns + QUESTION_ALIVE_NS + TURN_NS;
    of->is_done = head->kind == QUESTION_FINISH;
    of->proof = head->proof;
    note_progress (in, of, (question_kind)head->kind, peer);
    return head->kind == QUESTION_CHUNK ? decide_chunk (in, of, head->attempt) : REPLY_GO;
}
