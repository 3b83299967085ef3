/* Batches that go up the tree of a job: records of a traced job's attempts (agent/monitor/tracing.c), and text that
 * tasks have printed (agent/process/printing.c). */
#ifndef PXI_WIRE_BATCH_H
#define PXI_WIRE_BATCH_H

#include <peerexec/error.h>

#include "base/bytes.h"
#include "core/message.h"

/* ---- records of traced jobs ------------------------------------------------------------------- */

enum {
    PXI_TRACE_BATCH_MAX = 256,    /* records of one message: some 25 KB */
    PXI_TRACE_SIZE_MAX = 1 << 16, /* bytes of one message */
};

/* How an attempt ended: as pxi_result, or not wanted any more. Values are on the wire. */
enum { PXI_TRACED_CANCELLED = 6, PXI_TRACED_END_MAX = 6 };

/* One attempt that has ended, as one of its two peers saw it. */
typedef struct pxi_traced {
    uint64_t master, worker;
    pxi_key key; /* the master's */
    uint64_t begin_ns, end_ns;
    uint32_t task;
    uint8_t end;
    bool sent; /* the master's side: from sending it until its result came, or was given up */
    char worker_name[PXI_NAME_SIZE];
} pxi_traced;

/* Return true if the master has made the record: the worker has, or should have, one of its own. */
static inline bool pxi_traced_ran (const pxi_traced *record)
{
    return record->end != PXI_RESULT_RETURNED && record->end != PXI_RESULT_CANNOT;
}

typedef struct pxi_trace_batch {
    pxi_job_id job;
    uint64_t n_left_out; /* records that found no room below */
    uint32_t n;
    pxi_traced records[PXI_TRACE_BATCH_MAX];
} pxi_trace_batch;

/* NULL when out of memory. */
pxi_bytes *pxi_trace_encode (const pxi_trace_batch *batch);
/* PX_EMALFORMED, PX_ETOOBIG, PX_ENOMEM: *batch is undefined then. */
px_err pxi_trace_decode (const void *data, size_t size, pxi_trace_batch *batch);

/* ---- text that tasks have printed ------------------------------------------------------------- */

enum {
    PXI_OUTPUT_BATCH_MAX = 64,      /* pieces of one message, */
    PXI_OUTPUT_TEXT_MAX = 32 << 10, /* bytes of their texts together, */
    PXI_OUTPUT_SIZE_MAX = 48 << 10, /* and of all: no result overtakes a message so small */
    PXI_OUTPUT_HOPS_MAX = 64, /* peers on the way: work may come back to a peer that it left */
    PXI_TASK_NAME_SIZE = 2 * PXI_NAME_SIZE, /* "module.task" */
};

/* Text from one source, in the order in which it was printed there. */
typedef struct pxi_output {
    char peer[PXI_NAME_SIZE];
    char task[PXI_TASK_NAME_SIZE]; /* "" = not known */
    uint32_t stream;               /* 1 = standard output, 2 = standard error */
    uint64_t left_out;             /* bytes before it that found no room somewhere */
    const char *text;              /* any bytes, as they were printed */
    size_t size;
    pxi_key key;     /* of the attempt at whose result it is used; subtask 0 = it is used at once */
    uint64_t master; /* of that attempt; not on the wire */
} pxi_output;

typedef struct pxi_output_batch {
    pxi_job_id job;
    uint32_t n_hops;
    uint32_t n;
    pxi_output pieces[PXI_OUTPUT_BATCH_MAX];
    void *memory; /* of a decoded one: its texts lie in it */
} pxi_output_batch;

/* NULL when out of memory. */
pxi_bytes *pxi_output_encode (const pxi_output_batch *batch);
/* PX_EMALFORMED, PX_ETOOBIG, PX_ENOMEM: *batch is undefined then, and nothing is to be freed. */
px_err pxi_output_decode (const void *data, size_t size, pxi_output_batch *batch);
void pxi_output_fini (pxi_output_batch *batch);

#endif
