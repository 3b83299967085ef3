/* Speculative execution of the chunks of a launch on devices.
 *
 * A launch begins without knowing which devices will take part, so a slow one may get a chunk that lasts longer than
 * the whole launch should. Once all chunks are cut, an idle device therefore repeats each chunk that it would finish
 * sooner, with the transfer. A further device then costs a launch little more than a round trip, however slow it is.
 *
 * A chunk that is past its estimate, or has none, is expected to need as long again as it is overdue. A chunk whose
 * device seems to have stopped is repeated on any device, even one that is not measured. */
#include "core/branch.h"
#include "core/cost.h"
#include "core/devices/devices.h"
#include "core/members/handshake.h"
#include "core/straggler.h"

enum {
    STALLED_MULTIPLE = 8, /* of a chunk's expected time */
    RESEND_MULTIPLE = 32, /* of the time to send a chunk again, which that has to save */
    STALLED_FIRST =
        4, /* times detect_ns, for a device that is not measured, and may be compiling */
};
#define MARGIN_NS PXI_MS
#define JITTER_NS (50 * PXI_MS) /* delay that is not worth sending a chunk's data again */
#define LINK_BYTES_PER_S UINT64_C (100000000) /* until it is measured */

/* Return the attempt of a launch's chunk that runs on one device only; otherwise NULL. */
static const pxi_attempt_state *only_of (const pxi_subtask *subtask)
{
    const bool is_single = subtask->n_attempts == 1 && subtask->state == SUBTASK_AWAY;
    const pxi_attempt_state *only =
        is_single ? PXI_LIST_FIRST (pxi_attempt_state, in_subtask, &subtask->attempts) : NULL;
    return only && only->device && subtask->range_flags ? only : NULL;
}

/* Without an estimate, the last chunk that has ended is the measure: the slowest one includes a compiler's time. */
static bool is_stalled (const pxi_core *core, const pxi_attempt_state *attempt)
{
    const pxi_subtask *subtask = attempt->subtask;
    const pxi_speed last = {.item_cost = subtask->job->range->last_cost};
    const uint64_t age_ns = pxi_straggler_age_ns (core, attempt);
    const uint64_t expect_ns =
        subtask->expect_ns ? subtask->expect_ns : pxi_speed_ns (&last, subtask->spec.n_items);
    return subtask->range_flags & PXI_RANGE_NEEDS_DEVICE && age_ns / STALLED_MULTIPLE > expect_ns &&
           age_ns > (subtask->expect_ns ? 1 : STALLED_FIRST) * core->config.detect_ns;
}

/* Return the time until the device would deliver the chunk. Its result is assumed to be as large as its input. */
static uint64_t needed_ns (const pxi_core *core, const pxi_subtask *subtask,
                           const pxi_repeater *repeater)
{
    const uint64_t most_ns = UINT64_MAX / 8;
    const uint64_t ns = pxi_min (pxi_speed_ns (&repeater->speed, subtask->spec.n_items), most_ns) +
                        pxi_min (pxi_above (repeater->free_ns, core->now_ns), most_ns) + MARGIN_NS;
    if (!repeater->peer)
        return ns;
    const uint64_t rate = pxi_cost_link_rate (repeater->peer->link, core->now_ns);
    return ns + 2 * repeater->peer->rtt_ns +
           2 * pxi_cost_move_ns (subtask->spec.size_bytes, rate ? rate : LINK_BYTES_PER_S);
}

static bool pays (const pxi_core *core, const pxi_subtask *subtask, const pxi_repeater *repeater)
{
    const pxi_attempt_state *only = only_of (subtask);
    const pxi_peer *peer = repeater->peer;
    if (!only || (only->peer == peer && (!repeater->device || only->device == repeater->device)) ||
        (peer && pxi_branch_full (subtask->branch)))
        return false;
    if (is_stalled (core, only) || (!peer && only->peer && pxi_handshake_silent (only->peer)))
        return true;
    if (subtask->job->range->n_items || subtask->spec.verify_ppm == PXI_CHUNK_VERIFIED)
        return false;
    const uint64_t need_ns =
        needed_ns (core, subtask, repeater) +
        (peer ? RESEND_MULTIPLE * pxi_cost_move_ns (subtask->spec.size_bytes, LINK_BYTES_PER_S)
              : 0);
    const uint64_t age_ns = core->now_ns - only->sent_ns, expect_ns = subtask->expect_ns;
    if (age_ns < expect_ns)
        return expect_ns - age_ns > need_ns + need_ns / 4 + (peer ? JITTER_NS / 4 : 0);
    return age_ns - expect_ns > need_ns + (peer && expect_ns ? JITTER_NS : 0);
}

pxi_subtask *pxi_repeat_find (const pxi_core *core, const pxi_job *job, uint64_t key,
                              const pxi_repeater *repeater)
{
    if (!core->config.speculation || job->away.n_extra >= pxi_max (core->self.slots, 1))
        return NULL;
    return PXI_LIST_FIND (pxi_subtask, subtask, in_job, &job->away.subtasks,
                          pays (core, subtask, repeater) &&
                              pxi_device_key (job->module, subtask->spec.task) == key);
}

/* A device of this peer needs no transfer, and so comes first. */
void pxi_repeat_look (pxi_core *core, pxi_job *job)
{
    uint32_t looked = UINT32_MAX;
    PXI_LIST_EACH_OF (const pxi_subtask, subtask, in_job, &job->away.subtasks) {
        if (!only_of (subtask) || subtask->spec.task == looked)
            continue;
        looked = subtask->spec.task;
        pxi_device_repeat (core, job, pxi_device_key (job->module, looked));
        pxi_ask_repeat (core, job, pxi_device_key (job->module, looked));
    }
}
