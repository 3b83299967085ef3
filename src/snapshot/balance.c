/* A single branch of a recursion cannot be judged: the time of its local items includes the waits of their inner
 * branches, and each level may lose a little. So the whole nest has one account. It earns a small part of the time that
 * passes, and the work of other hosts. It pays for the time in which local slots work or wait for those hosts. A nest
 * in debt rests until it has earned the debt back, so that its losses stay that small part, plus one credit. */
#include "snapshot/balance.h"

#include "base/number.h"
#include "snapshot/payoff.h"

#define RISKED_PART 0.04 /* of its time that a nest may lose */
#define REMOTE_PART 0.75 /* of remote work that counts, since a sandbox slows items down */
#define CREDIT_NS 1.5e8  /* so that one unlucky wait does not end a gain */
#define KEPT_NS 1e10     /* of the savings after a shorter call */

enum {
    DOUBLINGS_MAX = 5,
    LOST_SNAPSHOTS_MAX = 4,
    START_BYTES = 384 << 10, /* about twice of what a sandbox fetches to start */
    LARGE_BYTES = 1 << 20,   /* less costs little beside the program's runtime */
    FETCH_FACTOR = 3,        /* what was slow to fetch is often changed, and slow to send back */
    FORESIGHT_MAX = 16,      /* expected rest of a loop, as a multiple of its age */
};

static double least (double a, double b)
{
    return a < b ? a : b;
}

static double most (double a, double b)
{
    return a > b ? a : b;
}

/* Each rest in a row saves more for the next attempt, in case the gain begins late. */
static double wanted_ns (const pxi_balance *balance)
{
    return CREDIT_NS * ((1 << pxi_min (balance->n_rests - 1, DOUBLINGS_MAX)) - 1);
}

void pxi_balance_book (pxi_balance *balance, const pxi_period *period, double credit_ns)
{
    balance->total_ns += period->passed_ns;
    balance->gained_ns += (period->remote_ns - period->lost_ns) / period->slots;
    balance->saved_ns += (REMOTE_PART * period->remote_ns - period->lost_ns) / period->slots +
                         RISKED_PART * period->passed_ns;
    if (balance->is_resting) {
        balance->is_resting =
            balance->saved_ns + most (credit_ns - CREDIT_NS, 0) < wanted_ns (balance);
    } else if (balance->saved_ns + credit_ns < 0) {
        balance->is_resting = true;
        balance->n_rests = balance->gained_ns > 0 ? 1 : balance->n_rests + 1;
    }
}

/* Old gains must not hide for long that the data or the network have changed. */
void pxi_balance_close (pxi_balance *balance, double took_ns)
{
    balance->saved_ns = least (balance->saved_ns, most (took_ns, KEPT_NS));
}

/* A worker also stalls whenever it starts a sandbox, which says nothing about the items. So a wait counts only if
 * more bytes have flowed than that needs. */
void pxi_balance_watch (pxi_traffic *traffic, double passed_ns, bool is_stalled,
                        uint64_t size_bytes)
{
    traffic->pending_ns = is_stalled && size_bytes ? traffic->pending_ns + passed_ns : 0;
    traffic->since_ns =
        traffic->fetching_ns > 0 ? traffic->since_ns + passed_ns : traffic->pending_ns;
    if (size_bytes < traffic->size_bytes + START_BYTES)
        return;
    traffic->size_bytes = size_bytes;
    traffic->fetching_ns += traffic->pending_ns;
    traffic->pending_ns = 0;
}

/* Waiting for a worker that computes is no loss, because a local thread would need as long. */
static double promise_ns (const pxi_prospect *of)
{
    const pxi_traffic *traffic = &of->traffic;
    return traffic->fetching_ns > 0
               ? least (traffic->since_ns - FETCH_FACTOR * traffic->fetching_ns, of->away_ns)
               : of->away_ns;
}

/* Branches share the link to a worker. While one fills it, a later chunk may not even learn that it lacks pages. */
bool pxi_balance_is_behind (const pxi_prospect *one, const pxi_prospect *other)
{
    const pxi_traffic *traffic = &other->traffic;
    return one->peer == other->stalled_peer &&
           traffic->since_ns < FETCH_FACTOR * traffic->fetching_ns &&
           one->away_ns < traffic->since_ns + CREDIT_NS;
}

void pxi_balance_add_prospect (pxi_prospects *all, const pxi_prospect *one, bool is_outermost)
{
    const uint64_t n_begun = pxi_max (one->n_chunks - one->n_open, 1);
    all->promise_ns = most (all->promise_ns, promise_ns (one));
    if (is_outermost)
        all->expected_ns =
            one->age_ns * least ((double)one->n_open / (double)n_begun, FORESIGHT_MAX);
}

/* A nest with large outputs is likely to lose, unless it computes much longer than it takes to send them. Otherwise, it
 * must be long enough to pay for the start. */
static bool affords (const pxi_start *start)
{
    return start->output_bytes < LARGE_BYTES ||
           RISKED_PART * start->byte_ns * most (start->output_bytes, start->sent_bytes) >
               start->serving_ns;
}

/* A long call may spend early what it is expected to earn; an estimate from bytes is rough, so it has a limit. The
 * start of the workers shows nothing about the items, so it is on credit too. Any nest may take the snapshots on its
 * way to the first inner loop that shows its length. */
double pxi_balance_credit_ns (const pxi_prospects *of, const pxi_start *start)
{
    const double credit_ns = CREDIT_NS + RISKED_PART * of->expected_ns;
    const double start_ns = start->snapshots_ns + start->serving_ns;
    if (affords (start))
        return credit_ns + of->promise_ns + start_ns +
               least (RISKED_PART * start->byte_ns * start->output_bytes, start_ns);
    return credit_ns + (start->is_over ? of->promise_ns : 0) +
           (start->byte_ns > 0 ? 0 : start->snapshots_ns);
}

/* With little to copy, a larger loss than a few snapshots has other causes, such as waiting for a slot. */
double pxi_balance_inner_loss_ns (double work_ns, double took_ns, double changed_bytes)
{
    const double most_ns = LOST_SNAPSHOTS_MAX * pxi_payoff_inner_snapshot_ns (changed_bytes);
    return changed_bytes < LARGE_BYTES ? least (took_ns - work_ns, most_ns) : took_ns - work_ns;
}

/* Serving costs nothing while a CPU is idle. Under a CPU quota, or beside other programs, it costs more than its CPU
 * time: its share of the time in which the thread could have run. */
double pxi_balance_delay_ns (pxi_thread_times times, double serving_ns)
{
    const double share_ns =
        (times.cpu_ns + times.queued_ns) * serving_ns / (times.cpu_ns + serving_ns + 1);
    return least (share_ns, times.queued_ns);
}
