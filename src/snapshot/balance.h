/* Whether other hosts make a nest of loops faster or slower, at all depths together. No I/O. */
#ifndef PXI_SNAPSHOT_BALANCE_H
#define PXI_SNAPSHOT_BALANCE_H

#include <stdbool.h>
#include <stdint.h>

/* The account of a nest, in elapsed time. All 0 = it has never run. */
typedef struct pxi_balance {
    double total_ns;  /* for which it has run */
    double gained_ns; /* by which other hosts have made that time shorter; negative = longer */
    double saved_ns;  /* that it may still lose, besides its credit */
    unsigned n_rests; /* in a row */
    bool is_resting;  /* the verdict: its loops stay local */
} pxi_balance;

/* A period in the life of a nest. */
typedef struct pxi_period {
    double passed_ns;
    double lost_ns;   /* slot time that branches have taken from local items */
    double remote_ns; /* work in the results of other hosts */
    uint32_t slots;   /* local ones */
} pxi_period;

/* Count a period. The nest begins to rest if it has lost more than its savings and `credit_ns`. */
void pxi_balance_book (pxi_balance *balance, const pxi_period *period, double credit_ns);
/* Count the end of an outermost call, which has taken `took_ns`. */
void pxi_balance_close (pxi_balance *balance, double took_ns);

/* The time for which the workers of a branch have waited for the program's data. All 0 = the branch has just begun. */
typedef struct pxi_traffic {
    double fetching_ns;
    double since_ns;     /* since the first such wait began */
    double pending_ns;   /* of the current wait, which may have another cause */
    uint64_t size_bytes; /* for each worker, in the waits that count */
} pxi_traffic;

/* Count a period after which `size_bytes` have been sent for each worker. With `is_stalled`, one waits for pages. */
void pxi_balance_watch (pxi_traffic *traffic, double passed_ns, bool is_stalled,
                        uint64_t size_bytes);

/* A branch that is open. */
typedef struct pxi_prospect {
    double age_ns;
    double away_ns;        /* age of its oldest chunk that a worker has; 0 = there is none */
    uint64_t peer;         /* that has this chunk */
    uint64_t stalled_peer; /* that waits for the branch's pages; 0 = none */
    pxi_traffic traffic;
    uint64_t n_chunks, n_open; /* all, and those without a result or a local thread */
} pxi_prospect;

/* Return whether the oldest chunk of a branch waits behind the data of another branch. It then promises nothing. */
bool pxi_balance_is_behind (const pxi_prospect *one, const pxi_prospect *other);

/* The time that the open branches of a nest may still repay. All 0 = there is none. */
typedef struct pxi_prospects {
    double promise_ns;  /* the longest time for which a worker has been computing */
    double expected_ns; /* for the rest of the outermost loop, on the local slots */
} pxi_prospects;

void pxi_balance_add_prospect (pxi_prospects *all, const pxi_prospect *one, bool is_outermost);

/* The cost of starting a program's workers, and the facts about the nest that pays for it. */
typedef struct pxi_start {
    double snapshots_ns; /* for the first few */
    double serving_ns;   /* for the questions of the workers */
    double sent_bytes;   /* in the answers, also since then */
    bool is_over;        /* a worker has returned a result */
    double output_bytes; /* that the outermost loop declares */
    double byte_ns;      /* work of its inner loops for each byte of their outputs; 0 = unknown */
} pxi_start;

/* Return the time that a nest on the submitter may lose beyond its savings. */
double pxi_balance_credit_ns (const pxi_prospects *of, const pxi_start *start);

/* Return the loss of a worker's branch, whose outer item has changed `changed_bytes`; negative = a gain. */
double pxi_balance_inner_loss_ns (double work_ns, double took_ns, double changed_bytes);

/* The times of a thread that runs items. */
typedef struct pxi_thread_times {
    double cpu_ns;
    double queued_ns; /* in which it has waited for a CPU */
} pxi_thread_times;

/* Return by how much other threads have delayed such a thread, by using `serving_ns` of CPU time for workers. */
double pxi_balance_delay_ns (pxi_thread_times times, double serving_ns);

#endif
