/* The part of an outcome that is not the result's bytes: the chain of failures, and the accounts of
 * which peers did how much for it and which branch points offered subtasks to others.
 * Encoded as a protobuf message of its own (non-recursive). */
#ifndef PXI_WIRE_CHAIN_H
#define PXI_WIRE_CHAIN_H

#include <stdbool.h>

#include <peerexec/call.h>
#include <peerexec/error.h>
#include <peerexec/job.h>

#include <stdint.h>

#include "base/bytes.h"

#include "wire/batch.h"
#include "wire/reason.h"

enum {
    PXI_FAILURES_MAX = 64, /* kept of one outcome: what a person reads; the rest is counted */
    PXI_SHARES_MAX = 256,  /* peers listed in one outcome; the rest is added to the last */
    PXI_POINTS_MAX = 64,   /* branch points listed in one outcome; others are left out */
    PXI_TEXT_MAX = 1024,   /* bytes of one message */
    PXI_LEVEL_MAX = 65535, /* deeper failures say this one: a printer indents by it */
    PXI_CHAIN_SIZE_MAX = 262144,
};

typedef struct pxi_chain {
    px_failure *failures; /* flat, pre-order; levels relative to the outcome */
    size_t n_failures, n_failures_dropped;
    px_job_share *shares;
    size_t n_shares;
    px_job_point *points;
    size_t n_points;
    px_job_request *requests;
    size_t n_requests;
    uint64_t scheduling_ns, duplicate_ns; /* overhead, as in px_job_progress */
    uint32_t next_s; /* in the outcome of a periodic job: its next start; 0 = none */
    /* in the outcome of a job with copies: JSON of agent/description.h, without details; NULL = none */
    const char *description;
    /* of a call without a value: the bytes of px_call_threw (); more than PX_THROWN_SIZE_MAX are left out */
    const void *thrown;
    size_t thrown_size;
    uint32_t n_repeats; /* the most times that a subtree below it has run again (exec/call.c) */
    bool bound;         /* the result may depend on the job: others must not reuse it */
    bool has_written, has_device_fault; /* as in pxi_pool_run */
    px_reason reason;                   /* of px_task_refuse () */
    void *memory;                       /* everything above lies in it */
} pxi_chain;

/* NULL when out of memory. Over the limits: cut and counted, never an error. */
pxi_bytes *pxi_chain_encode (const pxi_chain *chain);
/* PX_EMALFORMED, PX_ENOMEM. NULL bytes = an empty chain. */
px_err pxi_chain_decode (const pxi_bytes *bytes, pxi_chain *chain);
void pxi_chain_fini (pxi_chain *chain);

/* Add `more` to an account: same peer_id is summed. `shares` has room for PXI_SHARES_MAX. */
void pxi_shares_add (px_job_share *shares, size_t *n_shares, const px_job_share *more,
                     size_t n_more);
/* The same for branch points, by name. `points` has room for PXI_POINTS_MAX. */
void pxi_points_add (px_job_point *points, size_t *n_points, const px_job_point *more,
                     size_t n_more);

/* The same for shared tasks, by name. `requests` has room for PXI_POINTS_MAX. */
void pxi_answers_add (px_job_request *requests, size_t *n_requests, const px_job_request *more,
                      size_t n_more);

/* The outcome of a job as one frame, for peers that did not run its root. */
enum {
    PXI_OUTCOME_HEAD_SIZE = 24,
    /* bytes of a frame without the value, which may be as large as any result */
    PXI_OUTCOME_MORE_MAX = PXI_OUTCOME_HEAD_SIZE + PXI_CHAIN_SIZE_MAX + PXI_OUTPUT_SIZE_MAX,
};

/* The end of a job. `code` is a px_err. Value and chain may be NULL, as may `printed`: the last text that its tasks
 * printed (wire/batch.h), if no application has heard it. */
typedef struct pxi_ended {
    uint32_t code;
    pxi_bytes *value, *chain, *printed;
} pxi_ended;

/* Return the frame; NULL when out of memory. */
pxi_bytes *pxi_outcome_encode (const pxi_ended *ended);
/* Read only the code. Return false if the frame is malformed. */
bool pxi_outcome_peek (const pxi_bytes *frame, uint32_t *code);
/* Read only the code and the chain. Return false if they are malformed, or without memory. */
bool pxi_outcome_chain (const pxi_bytes *frame, uint32_t *code, pxi_chain *chain);
/* Return false if the frame is malformed, or if there is no memory for a copy. On true, all bytes are the caller's, and
 * the value is not NULL. */
bool pxi_outcome_decode (const pxi_bytes *frame, pxi_ended *ended);

#endif
