/* Fair shares of this peer's slots, between users and between the jobs of a user. */
#ifndef PXI_CORE_SHARES_H
#define PXI_CORE_SHARES_H

#include "core/state.h"

/* Slot time that somebody was entitled to and did not get. It is negative after getting more. */
typedef struct pxi_lag {
    int64_t ns;
    int64_t drift; /* slots by which it grows now, in units of 1 / PXI_RATIO_ONE */
} pxi_lag;

/* A user among users, or a job among those of its user and priority, as of pxi_shares_weigh (). */
typedef struct pxi_standing {
    int32_t unused; /* entitlement minus dominant share held, in units of 1 / PXI_RATIO_ONE slots */
    bool is_alone;
    bool is_behind; /* its lag is at least the mean of those that hold or want slots */
} pxi_standing;

typedef struct pxi_user {
    pxi_list in_shares;
    uint32_t id, weight, n_accounts;
    pxi_lag lag;
    uint64_t used_ns;
    pxi_standing standing;
    uint32_t n_suspended; /* tasks, which resume before another one starts */
    /* first and last time of the current period in which it held fewer slots than it was dealt */
    uint64_t short_since_ns, short_last_ns;
} pxi_user;

/* The standing of a job at this peer. It outlasts the job's runs and reservations for a while. */
typedef struct pxi_account {
    pxi_list in_shares;
    pxi_job_id id;
    pxi_user *user;
    pxi_job *job; /* NULL = the job has no run here */
    int32_t priority;
    uint16_t n_references; /* the job, its reservations, and leases that came of these */
    uint16_t n_claims, n_leased;
    bool nests : 1; /* as pxi_job.nests, when the job was last here */
    /* From here to `promised`: for core/admission/admit.c. */
    bool has_candidate : 1; /* a subtask with resources waits */
    bool is_outranked : 1;  /* ordinary subtasks of a higher priority wait */
    bool is_at_limit : 1;   /* of the memory of one job */
    bool owes_slot : 1;     /* to its own ordinary subtasks */
    bool defers : 1;        /* to a larger subtask of its user, and starts nothing */
    bool has_stalled : 1;   /* CPUs were idle while its user's subtasks deferred to it */
    pxi_standing standing;
    uint32_t n_unmet;  /* slots that its ordinary subtasks lack */
    uint32_t senior;   /* pxi_size_tag () of the size that CPUs are drained for; 0 = none */
    uint32_t promised; /* the same for memory and GPUs */
    pxi_lag lag;
} pxi_account;

typedef struct pxi_shares {
    pxi_list accounts, idle; /* with references, and without: the oldest first */
    pxi_list users;
    uint32_t n_accounts, n_idle, n_users;
    bool drifts;     /* some lag changes with time */
    bool has_rivals; /* several users compete for slots */
    uint64_t charged_ns, decayed_ns;
} pxi_shares;

/* A job that takes part in a deal. All fields count slots. */
typedef struct pxi_claimant {
    pxi_account *account;
    uint32_t held;   /* executing, promised or leased */
    uint32_t demand; /* usable here at once, including those that are held */
    uint32_t claims; /* reservations */
    uint32_t fill;   /* dealt */
} pxi_claimant;

enum { PXI_CLAIMANTS_MAX = PXI_JOBS_MAX + 2 * PXI_RESERVATIONS_MAX };

void pxi_shares_init (pxi_core *core);
void pxi_shares_free_all (pxi_core *core);
/* Return the account of a job with one more reference. NULL = no room. */
pxi_account *pxi_shares_acquire (pxi_core *core, pxi_job_id id, pxi_job_owner owner);
void pxi_shares_release (pxi_core *core, pxi_account *account);
/* Add the slot time up to now. Call this before the slots of a job change. */
void pxi_shares_charge (pxi_core *core);
/* Deal *n_slots on top of each `fill`, and sort the claimants, the most entitled first. *n_slots becomes the number
 * that is left. Return whether some demand stays unmet. */
bool pxi_shares_deal (pxi_core *core, pxi_claimant *all, uint32_t n, uint32_t *n_slots);
/* After a deal: return the job that should give up a slot for a user who has waited too long; NULL = none. */
pxi_job *pxi_shares_victim (pxi_core *core, pxi_claimant *all, uint32_t n);
/* Set the standings, and how the lags change, without dealing slots. */
void pxi_shares_weigh (pxi_core *core, pxi_claimant *all, uint32_t n);
/* Return whether a task of this dominant share goes before those of rivals. */
bool pxi_shares_is_due (const pxi_standing *standing, uint32_t share);
/* Note that the user lacks CPUs now, and return whether it is time to preempt. */
bool pxi_shares_has_waited (const pxi_core *core, pxi_user *user);
/* Return whether a task of `holder` may be suspended to free one CPU for `user`. */
bool pxi_shares_gives_way (const pxi_core *core, const pxi_user *holder, const pxi_user *user);
/* Return whether the job's user is about to get a slot by preemption, if it keeps waiting. */
bool pxi_shares_will_preempt (const pxi_core *core, const pxi_account *account);
/* Return whether a slot should wait for the job's next subtask, which is a round trip away. */
bool pxi_shares_is_owed (const pxi_core *core, const pxi_account *account);

static inline pxi_job_owner pxi_owner_of (const pxi_job *job)
{
    return (pxi_job_owner){job->account->user->id, job->account->priority};
}

#endif
