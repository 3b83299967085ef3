/* The parallel loops in a program's code, and what their calls have shown. Any thread. */
#ifndef PXI_SNAPSHOT_SITE_H
#define PXI_SNAPSHOT_SITE_H

#include <pthread.h>

#include "agent/monitor/levels.h"
#include "snapshot/balance.h"
#include "snapshot/homes.h"
#include "snapshot/loop.h"
#include "snapshot/openmp.h"
#include "snapshot/payoff.h"
#include "snapshot/yield.h"

enum { PXI_SITE_BUCKETS = 64 };

/* A loop at one depth of a nest. Concurrent calls may lose each other's estimates. */
typedef struct pxi_site {
    struct pxi_site *next; /* in its bucket */
    uint64_t id;
    char point[PX_POINT_SIZE_MAX + 1];
    pxi_level *level;
    _Atomic double item_ns;       /* slot time of an item in a recent call; 0 = unknown */
    _Atomic uint64_t sizes;       /* for pxi_payoff_is_new_size () */
    _Atomic uint64_t inner_ns;    /* of its serial inner loops, while slots were idle */
    _Atomic uint64_t confined_ns; /* in fewer threads, for their variables */
    _Atomic uint64_t locals_ns;   /* to copy and search them */
    atomic_bool fills_locals;     /* its items have stored a pointer in a copy of them */
    _Atomic uint64_t remote_ns;   /* work of other hosts in its last branch */
    _Atomic int64_t n_watched;    /* calls that may be long although they seem short */
    atomic_int n_paused;          /* calls that still stay local after a stop */
    atomic_bool needs_pause;      /* a round has stopped that began while items were running */
    atomic_bool has_inner_loops;  /* it is an outermost loop, and its items have called loops */
    _Atomic uint64_t nested_ns, nested_bytes; /* work and outputs of all their calls */
    atomic_bool has_lost;                     /* time to other hosts, and a warning has said so */
    /* Which local threads its items may use, if it is an outermost loop. */
    _Atomic enum {
        PXI_THREADS_UNKNOWN,
        PXI_THREADS_ANY,
        PXI_THREADS_OPENMP,
        PXI_THREADS_CALLER
    } threads;
    pxi_openmp openmp; /* constant once `threads` is known */
    /* Under the lock of the sites. */
    int pause;            /* calls that stay local after the next stop */
    double alone_item_ns; /* item_ns of the last long call that stayed local */
    uint64_t n_stalled;   /* rounds at whose end a worker was waiting for pages */
    pxi_payoff payoff;
    pxi_balance balance; /* of that nest */
    pxi_homes *homes;    /* NULL = it has not been a branch */
    pxi_yield yield;     /* after its last branch */
} pxi_site;

typedef struct pxi_sites {
    pthread_mutex_t lock;
    pxi_site *_Atomic buckets[PXI_SITE_BUCKETS];
    pxi_levels *levels;
    struct pxi_warned_point *warned;
} pxi_sites;

void pxi_sites_init (pxi_sites *sites);
/* Return the site of a loop after pxi_loop_nest (), which is added if it is new. NULL = out of memory. */
pxi_site *pxi_sites_find (pxi_sites *sites, const pxi_loop *loop);
/* Return the estimate for a unit of the loop; 0 = there is none. */
double pxi_site_unit_ns (pxi_site *site, const pxi_loop *loop);
void pxi_site_measure (pxi_site *site, const pxi_loop *loop, double unit_ns);
/* Return true only once for each branch point. */
bool pxi_sites_should_warn (pxi_sites *sites, const char *point);

#endif
