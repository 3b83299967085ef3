/* Roots that outlive their peer: what the peer that runs a root knows of it, and each of its heirs. */
#ifndef PXI_CORE_FAILOVER_FAILOVER_H
#define PXI_CORE_FAILOVER_FAILOVER_H

#include "core/requests/requests.h"

/* The outcome of a job is asked for like the result of a subtask, under an id that no driver gives to one. */
#define PXI_ASK_OF_ROOT (UINT64_C (1) << 63)

/* The result of a subtask of a root. */
typedef struct pxi_finished {
    pxi_request_name name;
    uint64_t number; /* in order of arrival here, from 1 */
    uint64_t blob;
    uint32_t size_bytes;
    uint64_t run_ns;
    pxi_list in_root;
} pxi_finished;

/* Another peer that gets the root and all that has finished. */
typedef struct pxi_heir {
    uint64_t peer; /* 0 = none is chosen */
    uint64_t incarnation;
    uint64_t heard_ns; /* time when it was chosen, or last answered */
    uint64_t sent_ns;  /* time of the last message to it */
    bool has_root;
    bool has_journal, is_journal_failing;
    const pxi_list *has;  /* last result that it has, */
    const pxi_list *sent; /* and last one that was sent to it; the head of the list = none */
} pxi_heir;

/* A root that was submitted here with `copies`, or whose heir this peer is; or a job whose outcome is wanted here. */
typedef struct pxi_kept_root {
    pxi_list in_core;
    pxi_job_id job;
    uint64_t ask;     /* PXI_ASK_OF_ROOT and a number */
    bool has_root;    /* spec and need are those of the root */
    bool runs;        /* the root runs here, and its run owns the input */
    bool over;        /* it runs here, and the outcome came from another peer */
    bool declines;    /* the home wants it to run here, and it cannot */
    bool searches;    /* it has declined: another peer may know more than the home */
    bool handed_over; /* it runs here, and this peer leaves: an heir goes on */
    bool due;         /* the home wants it to run here, but its runner was heard a moment ago, */
    uint64_t due_ns;  /* at this time */
    bool yields;      /* it runs here until it has stopped: another peer goes on */
    bool wanted;      /* the driver wants to hear the outcome */
    bool began_here;  /* no other peer has run it before */
    bool lost;        /* no peer knows the job */
    bool is_written;  /* the journal has the root */
    /* it is from the journal: its home is not asked before, as few peers are known yet */
    uint64_t asks_from_ns;
    /* of the protocol, from the journal; 0 = the root is not from there, or has run under this version since */
    uint16_t stored_version;
    uint64_t refused_ns; /* time when one of its hosts last refused this version; 0 = never */
    uint64_t check_ns;   /* time of the next question for a tombstone */
    uint64_t unknown_ns; /* time since which no peer asked has known the job; 0 = one has, */
    uint64_t asked_ns;   /* when the last one said so, */
    uint64_t took_ns;    /* and how long after the one before */
    pxi_attempt spec;
    char *need; /* NULL = none */
    /* as far as is known here, the root does not wait for the start time of its job */
    bool begun;
    uint64_t limit_ns; /* time that the job has from its beginning; 0 = any, */
    uint64_t until_ns; /* and when it ends; 0 = the root has not begun */
    /* of its run here or at `runner`: 1, and one more each time that it is taken over */
    uint64_t number;
    /* peer that runs the root, as far as this one has heard; 0 = none has said so */
    uint64_t runner;
    bool knows_runner;  /* it is a known peer, and stays known while this root is kept */
    uint64_t runner_ns; /* time when it was last heard of the root; 0 = never */
    uint32_t n_copies;
    pxi_heir heirs[PXI_COPIES_MAX];
    uint64_t choose_ns; /* a peer has refused to be an heir: no other one is asked before */
    uint64_t co_heirs[PXI_COPIES_MAX]; /* heirs that `runner` has chosen */
    pxi_list finished;
    pxi_map finished_by_name;
    uint64_t finished_bytes;
} pxi_kept_root;

typedef struct pxi_lasting {
    pxi_list roots;
    uint32_t n_roots, n_finished;
    uint64_t n_asks; /* questions for outcomes so far */
    pxi_timer heir_timer, outcome_timer;
    uint64_t refused_ns; /* time when any host last refused this version; 0 = never */
    uint32_t n_cancelled;
    pxi_job_id
        *cancelled; /* room for PXI_CANCELLED_MAX tombstones, the oldest first; NULL = none yet */
} pxi_lasting;

pxi_kept_root *pxi_kept_find (const pxi_core *core, pxi_job_id job);
/* Return NULL if there is no room. */
pxi_kept_root *pxi_kept_new (pxi_core *core, pxi_job_id job);
/* Free a root whose question has been answered or given up. */
void pxi_kept_free (pxi_core *core, pxi_kept_root *kept);
/* Without the driver's blobs. */
void pxi_kept_free_all (pxi_core *core);
/* Give it the root. Only what roots have is taken, because a peer may send anything. The blob is the run's as long as
 * the root runs here. */
bool pxi_kept_set_root (pxi_core *core, pxi_kept_root *kept, const pxi_attempt *spec,
                        const char *need, uint32_t n_copies);
/* 0 = none. In a small view the peer would be forgotten, and could not be asked. */
void pxi_kept_set_runner (pxi_core *core, pxi_kept_root *kept, uint64_t id);
/* Takes the blob. What there is no room for is computed again if the root is. */
void pxi_kept_add_result (pxi_core *core, pxi_kept_root *kept, const pxi_finished *result);
void pxi_kept_forget_results (pxi_core *core, pxi_kept_root *kept);
void pxi_kept_keep (pxi_core *core, const pxi_event *event);
void pxi_kept_recall (pxi_core *core, const pxi_event *event);
/* Have the journal keep an entry. Return false if there is no journal, or no memory. */
bool pxi_kept_record (pxi_core *core, const pxi_entry *what);
/* Have the journal keep the root, which `runner` runs. */
void pxi_kept_write_root (pxi_core *core, pxi_kept_root *kept, uint64_t runner);
/* This peer no longer keeps the root. Have the journal keep the outcome instead, if it is here. */
void pxi_kept_write_end (pxi_core *core, pxi_kept_root *kept);
/* Return whether the journal has the root of the job with this outcome, and so is going to get the outcome. */
bool pxi_kept_is_written (const pxi_core *core, const pxi_request_name *outcome);
void pxi_kept_restore (pxi_core *core, const pxi_event *event);

/* A root with copies has been submitted, and runs here. */
void pxi_inherit_submitted (pxi_core *core, const pxi_event *event);
/* Return whether another peer has begun the root of this job before. */
bool pxi_inherit_repeats (pxi_core *core, pxi_job_id job);
/* The run of a root has ended for good. Returns false if the outcome of its job had come from another peer. */
bool pxi_inherit_ended (pxi_core *core, const pxi_run *root, const pxi_event *finished);
/* The home of an outcome has answered. `known` NULL: the root is to run here. */
void pxi_inherit_answered (pxi_core *core, uint64_t ask, const pxi_known *known);
/* Return the number of the run of a root here; 0 = it is to begin. */
uint64_t pxi_inherit_number (const pxi_core *core, uint64_t ask);
/* Another peer, `runner`, has taken over the root, as run `number`; UINT64_MAX = not known. */
void pxi_inherit_yield (pxi_core *core, uint64_t ask, uint64_t runner, uint64_t number);
/* The driver wants to hear the outcome of this job. */
void pxi_inherit_want (pxi_core *core, const pxi_event *event);
void pxi_inherit_receive (pxi_core *core, pxi_peer *from, const pxi_inherit_message *inherit);
/* Look at kept roots within this time. */
void pxi_inherit_wake_within (pxi_core *core, uint64_t ns);
/* This peer leaves; with `at_once` it stops its roots. */
void pxi_inherit_leave (pxi_core *core, bool at_once);
/* Leave the roots of other peers' jobs to their heirs. */
void pxi_inherit_hand_over (pxi_core *core);

/* The job of a kept root has this outcome. If it is periodic, ask the driver for its next occurrence. */
void pxi_periodic_ended (pxi_core *core, const pxi_kept_root *kept, uint64_t outcome);
void pxi_periodic_keep (pxi_core *core, const pxi_event *event);

/* The job has ended as cancelled: keep a tombstone, and send it to all peers. */
void pxi_cancelled_announce (pxi_core *core, pxi_job_id job);
void pxi_cancelled_restore (pxi_core *core, const pxi_entry *entry);
/* Ask other peers for a tombstone of the job, if that is due. */
void pxi_cancelled_ask (pxi_core *core, pxi_kept_root *kept);
/* Return false if the HEIR is neither a tombstone nor a question for one. */
bool pxi_cancelled_message (pxi_core *core, const pxi_peer *from, const pxi_heir_message *heir);

/* Choose heirs for the root, replace those that are lost, and tell all of them what they lack. */
void pxi_heir_tell_all (pxi_core *core, pxi_kept_root *kept);
void pxi_heir_receive (pxi_core *core, pxi_peer *from, const pxi_heir_message *heir);
/* Tell the heirs at once which peer runs the root, and whether it has begun. */
void pxi_heir_hand_on (pxi_core *core, const pxi_kept_root *kept);
/* Home or not, this peer knows the outcome. A large one is fetched from here. */
void pxi_heir_send_outcome (pxi_core *core, const pxi_peer *to, const pxi_known *outcome);
/* Tell heirs the outcome, if it is here: its home may be lost, or another one than theirs. */
void pxi_heir_tell_outcome (pxi_core *core, const pxi_kept_root *kept,
                            const pxi_request_name *name);
/* Add an action that sends a HEIR to a peer. The caller fills in the message. With a journal, it leaves once all that
 * was written is on disk. */
void pxi_heir_confirm (pxi_core *core, const pxi_peer *to, const pxi_heir_message *what);
/* Ask the peer that is thought to run the root whether it does. */
void pxi_heir_ask_runner (pxi_core *core, const pxi_kept_root *kept);
/* Return how many other peers have confirmed that they have the root, which runs here. */
uint32_t pxi_heir_count (const pxi_kept_root *kept);
void pxi_heir_forget_all (pxi_core *core, pxi_kept_root *kept);

void pxi_mismatch_event (pxi_core *core, const pxi_event *event);
/* Send the job's outcome, if it is here, to a peer that still has the root. */
void pxi_mismatch_tell_outcome (pxi_core *core, const pxi_peer *to, pxi_job_id job);
/* Return whether the root must not be taken over yet, because a host of another version may run it. */
bool pxi_mismatch_postpones (const pxi_core *core, const pxi_kept_root *kept);

void pxi_start_event (pxi_core *core, const pxi_event *event);
/* The root has begun, here or at another peer. */
void pxi_start_begun (pxi_core *core, pxi_kept_root *kept);
/* Note the time that the job has left, from its beginning. A peer may state any number. */
void pxi_start_set_limit (const pxi_core *core, pxi_kept_root *kept, uint64_t limit_ns);
/* Return how long the job may still take; 0 = any time. `kept` may be NULL. */
uint64_t pxi_start_limit_ns (const pxi_core *core, const pxi_kept_root *kept);

#endif
