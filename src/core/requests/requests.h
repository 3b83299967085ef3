/* Requests as one peer knows them: subtasks whose results are shared by all that ask for the same.
 *
 * Each peer has three parts in this. request.c speaks for subtasks here, which wait until their peer knows that no
 * other peer computes the same. home.c answers for the requests whose home this peer is: which peer computes them, and
 * which peers wait. known.c keeps results, for both. chase.c finds requests that wait for each other.
 * replaced.c tells all peers of results that a job has computed again. */
#ifndef PXI_CORE_REQUESTS_REQUESTS_H
#define PXI_CORE_REQUESTS_REQUESTS_H

#include "core/requests/name.h"
#include "core/state.h"

/* A request of subtasks here whose result is not known yet. */
typedef struct pxi_request {
    pxi_request_name name;
    pxi_list in_all, in_fresh;
    pxi_list asks;        /* subtasks that want the result, in order of arrival */
    uint32_t n_computing; /* of these */
    uint64_t number;      /* in order of creation */
    uint64_t home;        /* peer that is asked; 0 = not chosen yet */
    uint64_t lacking;     /* peer that was said to have the result, and has not; 0 = none */
    /* a former home answered nothing: there may be more such peers, so be quicker */
    bool lost_home;
    uint32_t n_moved;   /* times that a home has named another one */
    uint64_t waits_ns;  /* time when a home said that another peer computes it; 0 = none has */
    bool late;          /* it has been computed there for too long */
    uint64_t asked_ns;  /* time when the home was first asked; 0 = not yet */
    bool failed;        /* it has failed here: whoever asks computes it */
    bool tells_failure; /* the home has not been told so */
    bool known;         /* the result is here, and the home has not said that it knows */
    bool bare;          /* homes are only told where the result is */
    bool second;        /* the home knows; the peer after it is told now */
    uint64_t since_ns;  /* time when a subtask first asked for it */
    uint64_t tell_ns;   /* time from which on homes are told again what needs it */
    pxi_list needers;   /* requests whose computation needs it here: see chase.c */
    char step[PXI_REQUEST_STEP_SIZE]; /* as in pxi_asked */
    bool of_root;                     /* it is the outcome of a job */
} pxi_request;

/* A subtask that asks. */
typedef struct pxi_ask {
    pxi_list in_request;
    pxi_request *request;
    pxi_job_id job;
    uint64_t subtask;
    uint32_t task;
    bool computes;
} pxi_ask;

/* A request that a peer computes, at its home. */
typedef struct pxi_claim {
    pxi_request_name name;
    pxi_list in_all;
    pxi_heap_node end; /* by the time when the claim lapses if it is not renewed */
    uint64_t peer;     /* that computes it; 0 = nobody in particular */
    uint64_t other;    /* that computes it, too, because the first one is late; 0 = none */
    uint64_t since_ns; /* time when it was last renewed */
    bool of_root;      /* it is the outcome of a job, */
    uint64_t number;   /* of the run of its root at `peer`, as in PXI_REQUEST_ROOT */
    bool failed;       /* it has failed somewhere: whoever asks computes it */
    uint32_t n_waiting;
    uint64_t waiting[PXI_AWAITING_MAX]; /* peers to be told, in order of arrival */
} pxi_claim;

/* A result, or at its home the peer that has it. */
typedef struct pxi_known {
    pxi_request_name name;
    uint64_t blob;   /* 0 = not here */
    uint64_t holder; /* then: the peer that has it */
    uint64_t home;   /* peer that has been told that the result is here; 0 = none */
    uint32_t size_bytes;
    uint64_t run_ns;     /* time that the result saves */
    uint64_t until_ns;   /* end of the time for which it is kept, if it is the outcome of a job */
    pxi_job_id written;  /* job whose outcome the journal has; origin 0 = it has not */
    bool in_memory;      /* it is a large outcome that no disk has taken */
    uint64_t from;       /* peer that has just sent it; 0 = it has been here for a while */
    pxi_heap_node order; /* in its pxi_known_room */
    pxi_list in_all, in_large;
} pxi_known;

/* Known results that share a bound. */
typedef struct pxi_known_room {
    pxi_heap order; /* the first one to go comes first */
    uint32_t n;
    uint64_t bytes;
} pxi_known_room;

enum { PXI_CHASE_AGES = 16, PXI_CHASES_SEEN = 8 };

/* A request here that another one needs. */
typedef struct pxi_needer {
    pxi_list in_request;
    pxi_request_name name; /* of the other one */
} pxi_needer;

/* At its home: a request whose computation waits. */
typedef struct pxi_blocked {
    pxi_request_name name;
    pxi_list in_all;
    pxi_request_name needs; /* one for which it waits, */
    uint64_t peer;          /* at this peer, */
    uint64_t reported_ns;   /* which has last said so then */
    uint64_t since_ns;
    uint64_t chase_ns; /* time from which on a cycle may be looked for again */
    /* The last messages that came by, and how far each had come: the network may bring them twice. */
    struct {
        uint64_t id, n;
    } seen[PXI_CHASES_SEEN];
    uint32_t n_seen;
} pxi_blocked;

typedef struct pxi_requests {
    pxi_map asks;     /* by subtask */
    pxi_map requests; /* by a hash of the name, as are the others */
    pxi_list all, fresh;
    pxi_map claims;
    pxi_list all_claims;
    pxi_heap ends;
    pxi_map known;
    pxi_list all_known;
    pxi_list all_large;                            /* large outcomes, in order of arrival */
    pxi_known_room results;                        /* by value */
    pxi_known_room small_outcomes, large_outcomes; /* by until_ns */
    pxi_map dropped;                               /* results that had to go lately */
    uint32_t n_here;     /* of known results: those whose bytes are here */
    uint64_t least;      /* value of the last result that had to go */
    bool homes_named;    /* by homes, and not known here yet */
    bool homes_missed;   /* a home of results that are here may be gone */
    bool homes_returned; /* or a peer has come that is the home of outcomes that are here */
    uint64_t n_ever;     /* requests and known results so far */
    pxi_map blocked;     /* requests whose computation waits for others: see chase.c */
    pxi_list all_blocked;
    uint32_t n_needers;
    /* By the logarithm of how long a request has waited: time from which on a cycle may be looked for again. */
    uint64_t chases_ns[PXI_CHASE_AGES];
    pxi_timer timer, claim_timer;
} pxi_requests;

static_assert (!offsetof (pxi_request, name) && !offsetof (pxi_claim, name) &&
                   !offsetof (pxi_known, name) && !offsetof (pxi_blocked, name),
               "pxi_request_entry () finds the name there");

void pxi_request_init (pxi_requests *requests, uint64_t seed);
void pxi_request_free_all (pxi_requests *requests);
/* Return the entry for a request in one of the tables of pxi_requests; NULL = there is none. Each entry begins with the
 * name of its request. */
void *pxi_request_entry (const pxi_map *table, const pxi_request_name *name);
/* Add such an entry, with all bytes behind its name 0. NULL = there is no room. */
void *pxi_request_entry_new (pxi_core *core, pxi_map *table, const pxi_request_name *name,
                             size_t size);

void pxi_request_asked (pxi_core *core, const pxi_event *event);
void pxi_request_settled (pxi_core *core, const pxi_event *event);
/* A run has ended that computed a request for its master. */
void pxi_request_ran (pxi_core *core, const pxi_run *run, const pxi_event *finished);
/* Return the home of a request, as far as this peer knows. */
uint64_t pxi_request_home (const pxi_core *core, const pxi_request_name *name);
/* The home, and the one that takes its place if it is lost. */
void pxi_request_homes (const pxi_core *core, const pxi_request_name *name, uint64_t homes[2]);
/* The result of a request is another one than before. Its home hears of it. */
void pxi_request_replaced (pxi_core *core, const pxi_request_name *name);
/* The home of a request has answered. `known` is the result; NULL = it did not come. */
void pxi_request_answered (pxi_core *core, const pxi_request_note *note, const pxi_known *known);
void pxi_request_receive (pxi_core *core, pxi_peer *from, const pxi_message *answer);
/* Tell homes what is new in this step. */
void pxi_request_flush (pxi_core *core);
/* NULL = none */
pxi_request *pxi_request_find (const pxi_core *core, const pxi_request_name *name);
/* A subtask that waits for it fails, since the request waits for itself. */
void pxi_request_fail (pxi_core *core, pxi_request *request, const char *steps);
/* the call above comes within an interval of handshakes */
void pxi_request_repeat_soon (pxi_core *core);
/* The peer has forgotten the results that it knew as a home. */
void pxi_request_restarted (pxi_core *core, const pxi_peer *peer);
/* Peers have come, or with `lost` gone: new homes hear what is wanted, computed and known here. */
void pxi_request_view_changed (pxi_core *core, bool lost);

/* Ask for the outcome of a job under the id `ask`; pxi_inherit_answered () hears the answer. computes: its root runs
 * here. False: no room. */
bool pxi_request_outcome (pxi_core *core, uint64_t ask, const pxi_request_name *name,
                          bool computes);

/* Return whether the outcome of a job is here, and its home has not said that it knows. */
bool pxi_request_tells_outcome (const pxi_core *core);
/* Return the home that is asked for this outcome; 0 = none yet. */
uint64_t pxi_request_home_asked (const pxi_core *core, uint64_t ask);
/* Ask this peer from now on, if it is there. */
void pxi_request_turn_to (pxi_core *core, uint64_t ask, uint64_t home);

/* Note what a peer says of a request. Returns what it is to be told; word 0 = nothing. */
pxi_request_note pxi_home_hears (pxi_core *core, uint64_t peer, const pxi_request_note *said);
void pxi_home_message (pxi_core *core, pxi_peer *from, const pxi_message *request);
/* The peer may have ended: what it computes is free soon, unless it renews its claims. */
void pxi_home_doubt (pxi_core *core, uint64_t peer, uint64_t ns);

/* by its parent */
void pxi_chase_needed (pxi_core *core, pxi_request *request, const pxi_asked *asked);
void pxi_chase_forget (pxi_core *core, pxi_request *request);
/* At regular intervals: tell homes, and forget what is old. Return whether anything is left to forget. */
bool pxi_chase_tell (pxi_core *core);
/* At the home of `needer`: its computation waits for another request, at this peer. */
void pxi_chase_hears (pxi_core *core, uint64_t peer, const pxi_request_name *needer,
                      const pxi_request_name *needed, uint64_t age_ns);
/* a peer is lost, and maybe a message with it: look for cycles anew */
void pxi_chase_again (pxi_core *core);
void pxi_chase_receive (pxi_core *core, pxi_peer *from, const pxi_chase_message *message);

void pxi_replaced_here (pxi_core *core, const pxi_event *event);
void pxi_replaced_message (pxi_core *core, const pxi_peer *from,
                           const pxi_request_message *message);

/* Return what is known of the result of a request, which then counts as used; NULL = nothing. */
pxi_known *pxi_known_use (pxi_core *core, const pxi_request_name *name);
/* The same; NULL also if only another peer has the bytes. */
pxi_known *pxi_known_here (pxi_core *core, const pxi_request_name *name);
/* Keep a result. Takes its blob. Returns NULL if there is no memory for it. */
pxi_known *pxi_known_keep (pxi_core *core, const pxi_known *result);
void pxi_known_forget (pxi_core *core, pxi_known *known);
void pxi_known_unspilled (pxi_core *core, const pxi_event *event);
/* The driver has kept the result from an earlier run, or with `flag` it replaces what is known. */
void pxi_known_recall (pxi_core *core, const pxi_event *event);
/* Put the result into a message about its request. */
void pxi_known_tell (const pxi_core *core, pxi_message *message, const pxi_known *known);
/* Return the result that a message brings, if it brings one; NULL = none, or it is not kept. */
pxi_known *pxi_known_take (pxi_core *core, const pxi_message *message);

#endif
