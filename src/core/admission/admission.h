/* Subtasks that state CPUs, memory or GPUs, called *sized* here (docs/protocol.md, rule 22).
 *
 * They wait at their master, in a queue for each size (queues.c). The master tells the workers which sizes wait
 * (demand.c), and each worker keeps that as a *claim* (claims.c). A peer admits claims and its own queues by the same
 * rules (admit.c), and counts what its tasks hold (ledger.c). Ordinary subtasks get the slots that are left. */
#ifndef PXI_CORE_ADMISSION_ADMISSION_H
#define PXI_CORE_ADMISSION_ADMISSION_H

#include "core/data/data.h"
#include "core/lease.h"
#include "core/shares.h"
#include "core/state.h"

#define PXI_REVOKE_NS PXI_MS /* for an executor to report a thread that has started */

/* The one task of several CPUs that a peer makes room for. */
typedef struct pxi_turn {
    uint64_t since_ns; /* 0 = no task has the turn */
    uint64_t key;      /* a hash of its job and size */
    uint32_t user;
    bool is_binding; /* CPUs have been idle for it, or it is time to preempt */
    bool drains;     /* CPUs stay idle for it; otherwise it waits for preemption */
} pxi_turn;

typedef struct pxi_admission {
    pxi_list claims; /* the oldest first */
    uint32_t n_claims, n_runs, n_leases, n_queued;
    uint32_t n_extra;    /* CPUs of executing tasks beyond one for each thread */
    uint32_t n_withheld; /* CPUs that ordinary subtasks must leave for a drain */
    pxi_resources drain;
    uint32_t n_revoked;  /* slots that a thread may have taken just before its job lost them, */
    uint64_t revoked_ns; /* until this time */
    uint64_t drain_ticket;
    bool drains_wide; /* for a subtask of several CPUs, or against those of neighbours */
    bool has_neighbours, expects_hosts;
    bool keeps_slots; /* `flag` of PXI_EV_NEIGHBOURS: their drains do not stop ordinary subtasks */
    pxi_host_use beside;
    uint64_t run_ns; /* moving mean of the run times */
    uint64_t
        settles_ns; /* until then, the thread of a task that has ended may still count as busy */
    /* The cost of drains among equals: host time lost by the last drain, when that was counted, and CPUs idle now. */
    uint64_t lost_ns, counted_ns, drained_ns;
    uint32_t n_idle;
    uint32_t n_turn_idle;   /* CPUs that are idle for the turn now */
    uint64_t repaid_ns;     /* end of the pause that the idle time of turns has caused */
    uint64_t idle_since_ns; /* since when deferred subtasks leave CPUs idle; 0 = they do not */
    pxi_turn turn;
    pxi_timer timer;
} pxi_admission;

/* Waiting subtasks of about one size. The first one stands for all. */
typedef struct pxi_size_queue {
    pxi_queue base; /* its members are pxi_subtask.in_sized */
    uint64_t key;
    uint64_t served_ns, served_at; /* when one last started: the time, and the job's n_started */
    uint64_t hoped_ns;             /* last time when some host could fit them */
    uint32_t n_drain, n_overdue;   /* these flags of a demand go to the first so many workers */
} pxi_size_queue;

typedef struct pxi_job_sized {
    /* As a worker. */
    pxi_list runs; /* the widest first */
    uint32_t n_runs;
    uint32_t n_granted,
        cpus;       /* threads that may execute them, and the CPUs of so many of the widest */
    uint32_t n_new; /* runs that no thread has taken up, at most */
    uint64_t sent;  /* pxi_job.slots.sent with the last of them */
    uint64_t preempted_ns;
    /* As a master. */
    pxi_list queues;      /* nested ones first, then the least recently served */
    pxi_size_queue spare; /* for all sizes, if memory runs out */
    uint32_t n_queued;
    uint64_t n_started;
    uint64_t started_ns;   /* of the last one, or when subtasks began to wait */
    bool is_stalled;       /* that is longer ago than the lapse time of a waiting estimate */
    pxi_resources largest; /* of its subtasks that have run at other peers */
    pxi_list workers;
    pxi_map workers_by_id;
    bool has_changed; /* since the workers were last told */
    uint64_t told_ns, due_ns;
    pxi_timer timer;
} pxi_job_sized;

/* Return whether there is anything to decide. If not, slots are dealt as if resources did not exist. */
static inline bool pxi_admission_is_active (const pxi_core *core)
{
    const pxi_admission *all = core->admission;
    return all->n_claims || all->n_runs || all->n_leases || all->n_queued || all->n_withheld ||
           all->drain_ticket || all->beside.drain_ticket || all->turn.since_ns;
}

/* ---- queues.c ---- */
void pxi_sized_init (const pxi_core *core, pxi_job *job);
/* Note that a task below this run may wait for others. Return whether it, or a task above it, holds resources. */
bool pxi_sized_awaits (pxi_core *core, uint64_t run);
/* Let a subtask without an attempt wait. `near` is the peer that has its data; 0 = none. */
void pxi_sized_queue (pxi_core *core, pxi_subtask *subtask, uint64_t near);
void pxi_sized_remove (pxi_core *core, pxi_subtask *subtask);

/* ---- demand.c ---- */
/* Tell the workers what has changed, and fail subtasks that fit no host. */
void pxi_demand_seek (pxi_core *core, pxi_job *job);
/* Note the answer to a probe with demands; NULL = none came. */
void pxi_demand_answered (pxi_core *core, const pxi_probe *probe, const pxi_message *answer);
/* Use or decline an offer. Return false if it is for ordinary subtasks. */
bool pxi_demand_offered (pxi_core *core, pxi_job *job, pxi_peer *from,
                         const pxi_offer_message *offer);
void pxi_demand_result (const pxi_attempt_state *attempt, pxi_result result);
/* Return false if the subtask is sized, and the peer is not known to be large enough. */
bool pxi_demand_fits (const pxi_subtask *subtask, const pxi_peer *peer);
/* Withdraw the claims of a job that has no subtask left. */
void pxi_demand_end (pxi_core *core, pxi_job *job);
void pxi_demand_free (pxi_core *core, pxi_job *job);

/* ---- claims.c ---- */
void pxi_claims_probe (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe);
/* Replace the demands of the claim that a lease was given for. */
void pxi_claims_update (pxi_core *core, const pxi_lease *lease, pxi_demand_list demands);
/* End the claim that this probe has made; 0 = all claims of the master. */
void pxi_claims_withdraw (pxi_core *core, const pxi_peer *master, uint64_t probe);
/* Return a lease of the master that covers the attempt, preferably `id`; NULL = none. */
pxi_lease *pxi_claims_lease (pxi_core *core, const pxi_peer *master, uint64_t id,
                             const pxi_attempt *spec);
void pxi_claims_free_all (pxi_core *core);

/* ---- ledger.c ---- */
/* Return whether an attempt can start now, under `lease` or (NULL) in resources that nobody waits for. */
bool pxi_ledger_admits (const pxi_core *core, const pxi_job *job, const pxi_attempt *spec,
                        const pxi_lease *lease);
/* Reserve the resources of a run that pxi_ledger_admits () has accepted. The caller ends the lease. */
void pxi_ledger_add (pxi_core *core, pxi_run *run, const pxi_lease *lease);
void pxi_ledger_remove (pxi_core *core, pxi_run *run);
/* Grant the job up to `n` threads for its sized runs, as far as it can use them. */
void pxi_ledger_grant (pxi_core *core, pxi_job *job, uint32_t n);

/* ---- admit.c ---- */
/* Start, offer, resume and preempt; before the other slots are dealt. `all` is scratch space. */
void pxi_admit (pxi_core *core, pxi_claimant *all);
/* Set the lags by dominant resource, after slots were dealt. Return whether jobs compete. */
bool pxi_admit_weigh (pxi_core *core, pxi_claimant *all);

#endif
