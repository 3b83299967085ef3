/* The struct behind px_peer, for the files of the api. */
#ifndef PXI_API_PEER_H
#define PXI_API_PEER_H

#include <peerexec/job.h>

#include "agent/agent.h"
#include "api/fault.h"

struct px_peer {
    pxi_agent *agent;
    struct pxi_console *console; /* of px_main (); NULL = there is none */
    bool wants_processes;        /* all jobs have a process for each slot */
    uint32_t want;               /* of jobs whose options have none */
    int32_t priority;            /* the same */
    const char *need;            /* the same */
    const char *bench_need;      /* that peer-bench adds to all jobs; NULL = it does not measure */
    const char *job_name;        /* the same */
    int compute_again;           /* in all jobs */
    double verify;               /* the same */
    bool lent;                   /* px_main () or exit () closes it */
    atomic_uint n_unfinished;    /* jobs of a peer with a console whose outcome nobody has seen */
    pxi_fault_fn *on_fault; /* handles SIGSEGV while the application has jobs; NULL = none does */
    struct pxi_tuning *tuning;     /* NULL = no profile applies, and nothing is measured */
    struct pxi_presence *presence; /* NULL = no rendezvous directory, and no last peers */
    int published;                 /* the socket of pxi_membership_publish (); -1 = none */
    pthread_mutex_t async_lock;
    struct pxi_async_job *async_job; /* under async_lock; NULL = none */
    pthread_mutex_t launcher_lock;
    struct pxi_launcher *launcher; /* under launcher_lock; NULL = none */
    bool stays_free;               /* subtasks of its jobs run only on other peers */
    bool number_rises;             /* nobody has set the default branch number */
    bool sends_no_snapshot;        /* its parallel loops run on this host */
    bool is_tried;                 /* it belongs to the run of --px-try with other peers */
    bool reports;                  /* PXI_OPEN_REPORTS */
    bool keeps_costs;              /* api/tuning/costs.h */
    size_t n_shipped;
    uint64_t shipped[]; /* pxi_record_key_of_path () of each file of the option `with` */
};

/* loop.c: log the lines of --px-report about the parallel loops of this process. */
void pxi_loop_report (pxi_log_sink *log);

/* Fill the caller's options up to those that this version knows. PX_EINVAL, with `why`. */
px_err pxi_options_copy (const px_peer_options *given, px_peer_options *options, char *why);
/* Make the configuration of an agent, which points into `options`, and check it. Errors as of px_peer_open (). */
px_err pxi_options_use (const px_peer_options *options, const char *name, pxi_agent_config *config,
                        char *why);
/* Check the number and the syntax of the addresses to join. PX_EINVAL, PX_EADDRESS with `why`. */
px_err pxi_options_check_joins (const px_peer_options *options, char *why);
/* Join these addresses, which end with NULL, for as long as the peer is open. PX_EADDRESS, PX_ENOMEM with `why`. */
struct pxi_membership;
px_err pxi_keep_joining (pxi_agent *agent, const struct pxi_membership *membership,
                         const char *const *texts, char *why);
enum {
    /* A peer that finds its own address among those to join needs no answer from another one, so that all hosts can
     * have the same command line. */
    PXI_OPEN_MAY_BE_FIRST = 1,
    PXI_OPEN_REPORTS = 2, /* the peer logs a report of its jobs when it closes */
    PXI_OPEN_LOOPS = 4,   /* the peer has the module of parallel loops */
};

/* As px_peer_open (), with the flags above. */
px_err pxi_peer_open (const px_peer_options *given, unsigned flags, px_peer **peer_p, char *why);

#endif
