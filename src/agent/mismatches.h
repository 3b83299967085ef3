/* Hosts that speak another version of the protocol. All calls are the loop thread's. */
#ifndef PXI_AGENT_MISMATCHES_H
#define PXI_AGENT_MISMATCHES_H

#include "agent/alarm.h"
#include "net/refuser.h"

/* Further hosts are neither logged nor listed until one of these has been upgraded. */
enum { PXI_MISMATCHES_MAX = 64 };

typedef struct pxi_mismatch {
    pxi_refuser host;    /* only its address, until it has refused */
    pxi_link link;       /* of its last refusal */
    uint64_t refused_ns; /* time of that refusal; 0 = there was none */
    uint32_t
        n_asks_left; /* before this peer stops asking; a count, so that its own pauses do not use them up */
} pxi_mismatch;

typedef struct pxi_mismatches {
    pxi_mismatch all[PXI_MISMATCHES_MAX];
    uint32_t n;
    bool has_news;     /* the log has no warning about one of them yet */
    bool has_attached; /* this peer has attached to a job, which may run on one of them */
    bool has_warned;   /* that such a job is out of reach */
    pxi_agent_alarm alarm;
} pxi_mismatches;

/* Take an envelope of another version, or a refusal of this one. Return false if it is neither. */
bool pxi_mismatches_receive (pxi_agent *agent, pxi_link link, const pxi_bytes *envelope);
/* Send the addresses of the refusing hosts, if there are any, to the peer of this version behind `link`. */
void pxi_mismatches_share (pxi_agent *agent, pxi_link link);
/* Take a PXI_MISMATCHES. Return false if it is malformed. */
bool pxi_mismatches_hear (pxi_agent *agent, pxi_link link, uint64_t from, uint64_t sequence,
                          const pxi_bytes *body);

/* Return the next host that refuses this version now; NULL = no further one. *at begins as 0. */
const pxi_refuser *pxi_mismatches_next (const pxi_agent *agent, uint32_t *at);
/* Write the sentence that names such a host, this one, and their releases. */
void pxi_mismatches_explain (const pxi_agent *agent, const pxi_refuser *host, char *text,
                             size_t size);
/* Return whether a host has refused since the last call, and the log has no warning about it. */
bool pxi_mismatches_take_news (pxi_agent *agent);
/* Warn once, now or when a refusing host is found, that the job to which this peer attaches may be out of reach. */
void pxi_mismatches_note_attached (pxi_agent *agent);

#endif
