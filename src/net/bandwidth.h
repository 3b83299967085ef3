/* Decides whether a link is slow enough for compression to pay, and at which level. It does no I/O and reads no clock:
 * the sender passes in the kernel's counters, and what each compression has cost and saved. */
#ifndef PXI_NET_BANDWIDTH_H
#define PXI_NET_BANDWIDTH_H

#include <stdbool.h>
#include <stdint.h>

/* The kernel's counters of a TCP connection. */
typedef struct pxi_tcp_sample {
    uint64_t acked_bytes;  /* since the connection was made */
    uint64_t busy_ns;      /* with unacknowledged data, unless the receiver's window was full */
    uint64_t queued_bytes; /* written, and not yet acknowledged */
    uint64_t rtt_ns;       /* the shortest round trip */
    bool has_unsent;       /* some of the queued bytes wait for the network */
} pxi_tcp_sample;

/* Recent work of the compressor at its fastest level, for all links of a peer. All 0 at first. */
typedef struct pxi_effort {
    uint64_t bytes, took_ns; /* elapsed time, so with waiting for a CPU */
    uint64_t queued_bytes;   /* of all large parts, compressed or not; they define periods */
    uint32_t n_links[2];     /* that have queued one in this period, and in the one before */
} pxi_effort;

/* The sizes and the cost of a part or a small message. */
typedef struct pxi_queued {
    uint64_t plain_bytes, wire_bytes; /* equal if it is sent as it is */
    uint64_t cpu_ns;
    int level; /* 0 = compression was not tried */
    uint64_t took_ns;
} pxi_queued;

/* The measurements that make one estimate. */
typedef struct pxi_link_window {
    uint64_t acked_bytes;
    int64_t link_ns;                          /* the time that the network needed for them */
    uint64_t plain_bytes, wire_bytes, cpu_ns; /* sums of what was queued */
} pxi_link_window;

/* One link. All 0 at first. */
typedef struct pxi_bandwidth {
    uint64_t rates[2]; /* bytes per second, the newer first; 0 = unknown */
    pxi_link_window window;
    pxi_tcp_sample last;
    uint64_t last_ns;
    bool has_large_write; /* since the last sample */

    uint64_t compressed_bytes;  /* of messages, since a window without compression */
    uint32_t n_rechecks;        /* of the estimate, since the link became slow */
    uint32_t n_gains, n_losses; /* windows in a row in which compression paid, or did not */
    uint32_t n_pauses;          /* after losses; each is four times as long as the one before */
    uint32_t pause_windows;     /* that pass before compression is used again */

    uint64_t period;           /* of the effort, when this link last queued a large part */
    uint32_t n_incompressible; /* attempts in a row that saved too little */
    uint64_t skipped_bytes;    /* that pass before the next attempt */
} pxi_bandwidth;

/* Return whether a sample is needed before `size_bytes` are written. A link with only small writes needs none. */
bool pxi_bandwidth_wants_sample (const pxi_bandwidth *link, uint64_t size_bytes);
/* Update the estimate of the link's rate. */
void pxi_bandwidth_sample (pxi_bandwidth *link, const pxi_tcp_sample *sample, uint64_t now_ns);
/* Record a write to the socket. */
void pxi_bandwidth_wrote (pxi_bandwidth *link, uint64_t size_bytes);
/* Record a part or a small message, whether or not it was compressed. */
void pxi_bandwidth_queued (pxi_bandwidth *link, pxi_effort *effort, const pxi_queued *queued);

/* Return the zstd level for the next part of a large message; 0 = send it as it is. */
int pxi_bandwidth_part_level (const pxi_bandwidth *link, const pxi_effort *effort);
/* The same for a small message. */
int pxi_bandwidth_whole_level (const pxi_bandwidth *link, const pxi_effort *effort,
                               uint64_t size_bytes);

/* Return the largest compressed size that is worth the receiver's work. */
static inline uint64_t pxi_bandwidth_worthwhile (uint64_t size_bytes)
{
    return size_bytes - size_bytes / 16;
}

#endif
