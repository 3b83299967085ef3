/* A link's rate is the bytes that the other end has acknowledged, divided by the time for which the kernel waited for
 * the network. That time excludes pauses between messages, a slow sender, and a receiver whose window is full. The
 * kernel counts it in timer ticks of up to 10 ms, so the intervals between samples are added up into windows.
 *
 * A receiver without CPU time also delays its acknowledgements, which looks like a slow link. But a slow link keeps its
 * rate when its data is compressed, so messages arrive sooner. If they do not, compression pauses, for four times as
 * long each time. */
#include "net/bandwidth.h"

#include "base/number.h"
#include "core/limits.h"

enum {
    MEASURED_MIN = 4096, /* bytes; TCP delays the acknowledgement of less than two segments */
    WINDOW_BYTES = 8 << 20,
    BURST_BYTES = 256 << 10, /* that a traffic shaper may pass at any speed */
    RECHECK_BYTES = 1 << 20, /* that are compressed before a doubtful estimate is checked */
    RECHECKS_MAX = 6,        /* doublings of that; every estimate is checked after 64 MiB */
    LOSSES_MAX = 2,          /* a single window may contain a stall */
    GAINS_TRUSTED = 8,
    PAUSES_MAX = 4, /* the longest has 128 windows */

    WHOLE_MIN = 512,         /* bytes of a message; smaller ones hardly shrink */
    TIMED_MIN = 32 << 10,    /* bytes of a compression that shows the compressor's speed */
    EFFORT_BYTES = 8 << 20,  /* over which that speed is averaged */
    INCOMPRESSIBLE_FREE = 2, /* so an incompressible message does not stop those beside it */
    DOUBLINGS_MAX = 5,       /* one part in 33 of incompressible data is tried */

    LEVEL_FAST = 1,
    LEVEL_DEFAULT = 3, /* about 0.7 times as fast */
    LEVEL_STRONG = 6,  /* about 0.2 times as fast */
};
#define WINDOW_NS (20 * PXI_MS)
#define DELAYED_ACK_MIN_NS (36 * PXI_MS) /* Linux's 40 ms, as ticks measure them */
#define DELAYED_ACK_MAX_NS (50 * PXI_MS)
#define RATE_MAX (UINT64_C (100) << 30)
/* Until it is measured, the compressor is assumed to have this speed. */
#define ASSUMED_BYTES (UINT64_C (1) << 20)
#define ASSUMED_NS (4 * PXI_MS)

/* Return bytes per second, from 1 to RATE_MAX. */
static uint64_t rate_of (uint64_t size_bytes, uint64_t time_ns)
{
    double rate = (double)size_bytes * (double)PXI_SECOND / (double)(time_ns + 1);
    return rate < (double)RATE_MAX ? (uint64_t)rate + 1 : RATE_MAX;
}

/* One stall does not make a link slow, and one fast window ends a mistake. */
static uint64_t estimate (const pxi_bandwidth *link)
{
    return link->rates[0] ? pxi_max (link->rates[0], link->rates[1]) : RATE_MAX;
}

/* ---- measuring -------------------------------------------------------------------------------- */

static bool is_loaded (const pxi_bandwidth *link)
{
    return link->has_large_write || link->last.queued_bytes >= MEASURED_MIN;
}

bool pxi_bandwidth_wants_sample (const pxi_bandwidth *link, uint64_t size_bytes)
{
    return size_bytes >= MEASURED_MIN || is_loaded (link) || link->window.cpu_ns >= WINDOW_NS;
}

/* Return whether the interval since the last sample shows the link's rate. If the queue has drained, the interval may
 * include the wait for a delayed acknowledgement: after a small write, or if it took just that long. */
static bool is_reliable (const pxi_bandwidth *link, const pxi_tcp_sample *sample, uint64_t busy_ns)
{
    if (sample->queued_bytes >= MEASURED_MIN)
        return is_loaded (link);
    return link->has_large_write && (busy_ns < DELAYED_ACK_MIN_NS || busy_ns > DELAYED_ACK_MAX_NS);
}

static bool is_full (const pxi_link_window *window)
{
    return (window->link_ns >= (int64_t)WINDOW_NS && window->acked_bytes >= MEASURED_MIN) ||
           window->acked_bytes >= WINDOW_BYTES || window->cpu_ns >= WINDOW_NS;
}

/* Return the link's rate in the window, or else the earlier estimate. */
static uint64_t measured (const pxi_bandwidth *link)
{
    const pxi_link_window *window = &link->window;
    uint64_t least = window->link_ns >= (int64_t)WINDOW_NS ? MEASURED_MIN : BURST_BYTES;
    return window->acked_bytes < least
               ? estimate (link)
               : rate_of (window->acked_bytes, window->link_ns > 0 ? (uint64_t)window->link_ns : 0);
}

static void end_plain_window (pxi_bandwidth *link)
{
    uint64_t rate = measured (link);
    link->rates[1] = link->rates[0];
    link->rates[0] = rate;
    link->n_rechecks = link->pause_windows ? link->n_rechecks : 0;
    link->compressed_bytes = 0;
    link->pause_windows -= link->pause_windows > 0;
}

/* The link may have waited for the compressor, so this window does not change the estimate. An estimate that is too
 * low makes every window seem a gain, so windows without compression check it: soon if the link seems faster. */
static void end_compressed_window (pxi_bandwidth *link)
{
    const pxi_link_window *window = &link->window;
    uint64_t rate = measured (link);
    if (!window->plain_bytes || link->pause_windows)
        return;
    uint64_t sending_ns =
        (uint64_t)((double)window->wire_bytes * (double)PXI_SECOND / (double)rate);
    uint64_t goodput = rate_of (window->plain_bytes, pxi_max (sending_ns, window->cpu_ns));
    bool has_paid = goodput > estimate (link) + estimate (link) / 4;
    link->n_gains = has_paid ? link->n_gains + 1 : 0;
    link->n_losses = has_paid ? 0 : link->n_losses + 1;
    link->compressed_bytes += window->plain_bytes;
    uint32_t doublings = rate > 2 * estimate (link) ? link->n_rechecks : RECHECKS_MAX;
    if (link->n_gains >= GAINS_TRUSTED)
        link->n_pauses = 0;
    if (link->n_losses >= LOSSES_MAX) {
        link->n_pauses += link->n_pauses < PAUSES_MAX;
        link->pause_windows = 1u << (2 * link->n_pauses - 1);
        link->n_losses = 0;
    } else if (link->compressed_bytes >= (uint64_t)RECHECK_BYTES << doublings) {
        link->n_rechecks += link->n_rechecks < RECHECKS_MAX;
        link->pause_windows = 2; /* in the first one, compressed parts still drain */
    }
}

/* A window in which nothing was queued is like the one before it. */
static bool was_compressed (const pxi_bandwidth *link)
{
    const pxi_link_window *window = &link->window;
    return window->plain_bytes ? window->wire_bytes < window->plain_bytes - window->plain_bytes / 4
                               : link->compressed_bytes > 0;
}

void pxi_bandwidth_sample (pxi_bandwidth *link, const pxi_tcp_sample *sample, uint64_t now_ns)
{
    uint64_t busy_ns = pxi_above (sample->busy_ns, link->last.busy_ns);
    if (is_reliable (link, sample, busy_ns)) {
        /* Latency is not bandwidth. A single difference may be negative, because of the ticks. */
        uint64_t latency_ns =
            sample->has_unsent ? 0 : pxi_min (sample->rtt_ns, now_ns - link->last_ns);
        link->window.link_ns += (int64_t)busy_ns - (int64_t)latency_ns;
        link->window.acked_bytes += pxi_above (sample->acked_bytes, link->last.acked_bytes);
    }
    link->last = *sample;
    link->last_ns = now_ns;
    link->has_large_write = false;
    if (!is_full (&link->window))
        return;
    if (was_compressed (link))
        end_compressed_window (link);
    else
        end_plain_window (link);
    link->window = (pxi_link_window){0};
}

void pxi_bandwidth_wrote (pxi_bandwidth *link, uint64_t size_bytes)
{
    if (size_bytes >= MEASURED_MIN)
        link->has_large_write = true;
}

static void back_off (pxi_bandwidth *link, uint64_t size_bytes)
{
    link->n_incompressible += link->n_incompressible <= INCOMPRESSIBLE_FREE + DOUBLINGS_MAX;
    if (link->n_incompressible > INCOMPRESSIBLE_FREE)
        link->skipped_bytes = size_bytes << (link->n_incompressible - INCOMPRESSIBLE_FREE - 1);
}

/* A stronger level counts as the time that the fastest one would have taken. */
static void add_effort (pxi_effort *effort, const pxi_queued *queued)
{
    const uint64_t percent = queued->level == LEVEL_STRONG    ? 20
                             : queued->level == LEVEL_DEFAULT ? 70
                                                              : 100;
    effort->bytes += queued->plain_bytes;
    effort->took_ns += queued->took_ns * percent / 100;
    if (effort->bytes > EFFORT_BYTES) {
        effort->bytes /= 2;
        effort->took_ns /= 2;
    }
}

static void count_link (pxi_bandwidth *link, pxi_effort *effort, uint64_t size_bytes)
{
    const uint64_t period = 1 + effort->queued_bytes / EFFORT_BYTES;
    effort->n_links[period % 2] += link->period != period;
    link->period = period;
    effort->queued_bytes += size_bytes;
    if (1 + effort->queued_bytes / EFFORT_BYTES != period)
        effort->n_links[(period + 1) % 2] = 0;
}

static uint64_t speed_of (const pxi_effort *effort)
{
    return rate_of (effort->bytes + ASSUMED_BYTES, effort->took_ns + ASSUMED_NS);
}

/* Return whether the link would have needed longer for the saved bytes than the compressor usually needs for a part.
 * A small saving takes CPU time from tasks, and from the other links of a busy peer. */
static bool saves_time (const pxi_bandwidth *link, const pxi_effort *effort,
                        const pxi_queued *queued)
{
    const double speed = (double)speed_of (effort);
    return 2 * queued->wire_bytes < queued->plain_bytes ||
           (double)(queued->plain_bytes - queued->wire_bytes) * speed >
               (double)queued->plain_bytes * (double)estimate (link);
}

void pxi_bandwidth_queued (pxi_bandwidth *link, pxi_effort *effort, const pxi_queued *queued)
{
    link->window.plain_bytes += queued->plain_bytes;
    link->window.wire_bytes += queued->wire_bytes;
    link->window.cpu_ns += queued->cpu_ns;
    if (queued->plain_bytes >= TIMED_MIN)
        count_link (link, effort, queued->plain_bytes);
    if (!queued->level) {
        link->skipped_bytes = pxi_above (link->skipped_bytes, queued->plain_bytes);
    } else if (queued->wire_bytes == queued->plain_bytes) {
        back_off (link, queued->plain_bytes);
    } else {
        if (saves_time (link, effort, queued))
            link->n_incompressible = 0;
        else
            back_off (link, queued->plain_bytes);
        if (queued->plain_bytes >= TIMED_MIN)
            add_effort (effort, queued);
    }
}

/* ---- deciding --------------------------------------------------------------------------------- */

/* The link's share of the compressor must have at least `margin_percent` of its speed. Links that share one network
 * interface each seem slow, but the compressor has to keep up with their sum. */
static int level_of (const pxi_bandwidth *link, const pxi_effort *effort, uint64_t margin_percent)
{
    uint64_t rate = estimate (link);
    if (rate == RATE_MAX || link->pause_windows || link->skipped_bytes)
        return 0;
    uint64_t speed =
        speed_of (effort) / pxi_max (pxi_max (effort->n_links[0], effort->n_links[1]), 1);
    if (speed * 100 < rate * margin_percent)
        return 0;
    return speed > 64 * rate ? LEVEL_STRONG : speed > 16 * rate ? LEVEL_DEFAULT : LEVEL_FAST;
}

/* A part is compressed while the previous one is sent. The margin is for encryption, which uses the same thread. */
int pxi_bandwidth_part_level (const pxi_bandwidth *link, const pxi_effort *effort)
{
    return level_of (link, effort, 125);
}

/* Nothing overlaps with the compression of a small message, and its latency matters, so it needs a slower link. */
int pxi_bandwidth_whole_level (const pxi_bandwidth *link, const pxi_effort *effort,
                               uint64_t size_bytes)
{
    return size_bytes < WHOLE_MIN ? 0 : level_of (link, effort, 1000);
}
