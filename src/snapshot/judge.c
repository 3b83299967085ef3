/* Measures an outermost call with inner loops for balance.c, and carries out the verdict. A program may make only one
 * such call, so the ticker does both while the call runs. */
#include "snapshot/call.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/compat.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/fixed.h"
#include "base/print.h"
#include "snapshot/round.h"

enum { START_ROUNDS = 8 }; /* a recursion opens one on each level before any result can come */

/* Return zeros if the kernel does not tell. */
static pxi_thread_times times_of (pid_t thread)
{
    char path[64], text[64] = "", *end;
    pxi_format (path, sizeof path, "/proc/self/task/%d/schedstat", (int)thread);
    const int fd = open (path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0)
        pxi_file_read (fd, text, sizeof text - 1);
    pxi_descriptor_close (fd);
    const uint64_t cpu_ns = strtoull (text, &end, 10);
    return (pxi_thread_times){(double)cpu_ns, (double)strtoull (end, NULL, 10)};
}

/* Return the slot time that serving workers has cost since the last sample. The caller's thread stands for all that
 * run items. Serving is counted in lumps, so the delay follows from the sums since it began. */
static double serving_delay_ns (pxi_judge *judge, const pxi_survey *survey, double busy_part,
                                uint32_t slots)
{
    const uint64_t served_ns = pxi_above (survey->served_ns, judge->served_ns);
    judge->served_ns = survey->served_ns;
    if (!survey->n_rounds && !served_ns) {
        judge->is_serving = false;
        return 0;
    }
    const pxi_thread_times now = times_of (judge->thread);
    if (!judge->is_serving) {
        judge->is_serving = true;
        judge->first = now;
        judge->serving_ns = judge->delay_ns = 0;
    }
    judge->serving_ns += (double)served_ns * busy_part / slots;
    const double before_ns = judge->delay_ns;
    judge->delay_ns =
        pxi_balance_delay_ns ((pxi_thread_times){now.cpu_ns - judge->first.cpu_ns,
                                                 now.queued_ns - judge->first.queued_ns},
                              judge->serving_ns);
    return (judge->delay_ns - before_ns) * slots;
}

/* Slots also idle without a cluster, so that counts only while a thread waits for a worker. */
static pxi_period measure (pxi_call *of, const pxi_survey *survey)
{
    pxi_judge *judge = &of->judge;
    pxi_loops *loops = of->loops;
    const uint32_t slots = of->hosts.slots;
    const uint64_t now_ns = pxi_clock_ns ();
    const double passed_ns = (double)(now_ns - judge->sampled_ns);
    const double n_idle =
        judge->n_awaiting ? (double)pxi_above (slots, pxi_overlap_n_threads ()) : 0;
    const double delay_ns = serving_delay_ns (judge, survey, 1 - n_idle / slots, slots);
    const double overhead_ns = (double)atomic_exchange (&judge->overhead_ns, 0);
    judge->sampled_ns = now_ns;
    if (!loops->is_warm) {
        loops->first_serving_ns = loops->first_serving_ns + delay_ns / slots;
        if (loops->n_rounds <= START_ROUNDS)
            loops->first_snapshots_ns = loops->first_snapshots_ns + overhead_ns / slots;
    }
    return (pxi_period){.passed_ns = passed_ns,
                        .lost_ns = n_idle * passed_ns + overhead_ns + delay_ns,
                        .remote_ns = (double)atomic_exchange (&judge->remote_ns, 0),
                        .slots = slots};
}

static double output_bytes (const pxi_loop *loop)
{
    return pxi_loop_unit_bytes (loop) * (double)loop->n_units;
}

static void sample (void *context)
{
    pxi_call *of = context;
    if (!of->site->has_inner_loops)
        return;
    const pxi_survey survey = pxi_master_survey (of, pxi_clock_ns () - of->judge.sampled_ns);
    const pxi_period period = measure (of, &survey);
    const pxi_start start = {.snapshots_ns = of->loops->first_snapshots_ns,
                             .serving_ns = of->loops->first_serving_ns,
                             .sent_bytes = (double)survey.sent_bytes,
                             .is_over = of->loops->is_warm,
                             .output_bytes = of->judge.output_bytes,
                             .byte_ns = (double)of->site->nested_ns /
                                        (double)pxi_max (of->site->nested_bytes, 1)};
    pthread_mutex_lock (&of->loops->sites.lock);
    pxi_balance_book (&of->site->balance, &period,
                      pxi_balance_credit_ns (&survey.prospects, &start));
    const pxi_balance balance = of->site->balance;
    pthread_mutex_unlock (&of->loops->sites.lock);
    if (!balance.is_resting)
        return;
    if (survey.n_rounds && !pxi_is_fixed (PXI_FIXED_SPECULATION))
        pxi_master_withdraw (of);
    pxi_call_explain_loss (of, &balance);
}

static bool is_judged (const pxi_call *call)
{
    return !call->outer && call->nests && call->hosts.peer && !pxi_is_fixed (PXI_FIXED_PLACEMENT);
}

void pxi_judge_begin (pxi_call *call)
{
    pxi_judge *judge = &call->judge;
    if (!is_judged (call))
        return;
    judge->tick = (pxi_tick){.function = sample, .context = call};
    judge->thread = pxi_gettid ();
    judge->output_bytes = output_bytes (call->loop);
    judge->began_ns = judge->sampled_ns = pxi_clock_ns ();
    judge->served_ns = pxi_master_survey (call, 0).served_ns;
    pxi_ticker_add (&call->loops->ticker, &judge->tick);
}

void pxi_judge_end (pxi_call *call)
{
    if (!is_judged (call))
        return;
    pxi_ticker_remove (&call->loops->ticker, &call->judge.tick);
    sample (call);
    pthread_mutex_lock (&call->loops->sites.lock);
    pxi_balance_close (&call->site->balance, (double)(pxi_clock_ns () - call->judge.began_ns));
    pthread_mutex_unlock (&call->loops->sites.lock);
}

bool pxi_judge_keeps_local (const pxi_call *call)
{
    pthread_mutex_lock (&call->loops->sites.lock);
    const bool is_resting = call->outermost->site->balance.is_resting;
    pthread_mutex_unlock (&call->loops->sites.lock);
    return is_resting;
}

/* A wait for a worker that has not even started would use up the credit, and show nothing. */
void pxi_judge_await (pxi_call *call, uint64_t epoch, uint64_t deadline_ns)
{
    pxi_call *outermost = call->outermost;
    const bool counts =
        outermost->site->has_inner_loops && is_judged (outermost) && !call->hosts.is_forced;
    if (counts && !pxi_is_fixed (PXI_FIXED_SPECULATION) && pxi_round_recall (call->round))
        return;
    outermost->judge.n_awaiting += counts;
    pxi_call_wait (call, epoch, deadline_ns);
    outermost->judge.n_awaiting -= counts;
}

void pxi_judge_note_work (const pxi_loop *inner, double work_ns)
{
    pxi_site *site = inner->call->outermost->site;
    const double bytes = output_bytes (inner);
    if (!(bytes > 0))
        return;
    site->nested_bytes += (uint64_t)bytes;
    site->nested_ns += (uint64_t)work_ns;
}

void pxi_judge_charge (const pxi_call *call, uint64_t began_ns)
{
    call->outermost->judge.overhead_ns += pxi_clock_ns () - began_ns;
}
