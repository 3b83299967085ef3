/* Decides when a local thread pauses between two chunks, so that its CPU serves the workers that wait for pages. A
 * moment of serving that lets several hosts start gains more than the same moment in an item. No I/O. */
#ifndef PXI_SNAPSHOT_YIELD_H
#define PXI_SNAPSHOT_YIELD_H

#include <stdbool.h>
#include <stdint.h>

typedef struct pxi_yield_facts {
    uint64_t now_ns;
    uint64_t cpu_ns; /* of the process and its snapshots so far */
    uint64_t
        n_turns; /* questions for pages and answers so far, of another worker than the previous one */
    bool has_queue;     /* another worker than that of the last turn waits for an answer */
    uint32_t n_stalled; /* workers */
    uint32_t slots;     /* local ones */
    double work_ns;     /* that these would need alone */
    double remote_ns;   /* that workers have done in this round and the previous one */
} pxi_yield_facts;

/* The state of one round; all 0 in the first. */
typedef struct pxi_yield {
    pxi_yield_facts last;        /* at the last decision */
    uint64_t until_ns;           /* of the pause that it has begun; 0 = none */
    uint64_t n_runs;             /* other decisions, */
    uint64_t run_ns, run_cpu_ns; /* and the time and the CPU time that have followed them */
    double lost_ns;              /* of the pauses, in which nothing has used the CPU */
    bool has_had_queue;
    bool expects_queue; /* as the last round had, until the workers ask */
} pxi_yield;

/* Return the state in which the loop's next round begins. */
pxi_yield pxi_yield_after (const pxi_yield *last);
/* Return until when the thread pauses; 0 = it runs its next chunk. */
uint64_t pxi_yield_until_ns (pxi_yield *yield, const pxi_yield_facts *facts);

#endif
