/* Data: results that stay at their workers (docs/protocol.md, rule 18).
 *
 * The master of a subtask is the *owner* of its result, and keeps the subtask as a *recipe* (recipe.c). The worker is
 * its *holder* (hold.c). A peer whose task wants the bytes is a *reader* (read.c). Subtasks that make or name data wait
 * in the core, which sends each to where its bytes are (near.c). lineage.c frees the rounds of an iteration. */
#ifndef PXI_CORE_DATA_DATA_H
#define PXI_CORE_DATA_DATA_H

#include "core/data/relay.h"
#include "core/state.h"

enum { PXI_SHUNNED_MAX = 8 };

/* All data of one core. */
typedef struct pxi_core_data {
    pxi_map recipes, held, wanted; /* by the id of the data */
    pxi_map branches;              /* by their id: those with recipes */
    pxi_map reads;                 /* by their number */
    pxi_list all_branches, owners, all_reads;
    pxi_list changed; /* recipes whose lineage is to be settled */
    pxi_list copies;  /* of bytes that other peers hold, least recently used first */
    /* The latest holders that have not answered a question. They are not asked for a while. */
    struct {
        uint64_t peer, until_ns;
    } shunned[PXI_SHUNNED_MAX];
    uint32_t n_shunned; /* so far */
    pxi_timer hold_timer, copy_timer;
    uint64_t held_bytes, copy_bytes; /* in memory */
    uint32_t n_recipes, n_named, n_copies, n_published;
    uint32_t n_queued; /* subtasks of all jobs */
    uint32_t n_redone; /* subtasks that compute lost data again: their executors do not know them */
    bool overdraws;    /* a subtask starts here now, with or without room for its attempt */
    pxi_relay *relay;  /* NULL = this peer does not relay */
} pxi_core_data;

/* Waiting subtasks of a job, oldest first. */
typedef struct pxi_queue {
    pxi_list in_job, recipes;
    uint64_t peer; /* that has most of their bytes; 0 = none */
    uint32_t n;
    uint64_t moved_ns; /* time when it began, or when its peer last took one */
} pxi_queue;

/* The subtasks of one job that wait for a slot. */
typedef struct pxi_job_data {
    pxi_list queues;    /* one for each peer that is nearest to some */
    pxi_list closed;    /* recipes of closed branches that later results need */
    pxi_list pinned;    /* recipes of steps that wait for their devices */
    pxi_queue anywhere; /* for those with few bytes to read */
    pxi_queue here;     /* for those that may not leave */
    uint32_t n_queued;
    uint64_t vacated_step; /* step of the core in which a short subtask last succeeded here */
    pxi_timer timer;
} pxi_job_data;

bool pxi_data_init (pxi_core *core); /* false = out of memory */
void pxi_data_free_all (pxi_core *core);
void pxi_data_receive (pxi_core *core, pxi_peer *from, const pxi_message *message);

/* ---- the owner ---- */
void pxi_recipe_handed (pxi_core *core, const pxi_event *event);
/* Note the outcome of a subtask with a recipe, and add its data to the action. Return false if its executor has one. */
bool pxi_recipe_done (pxi_core *core, const pxi_subtask *subtask, const pxi_returned *returned,
                      pxi_action *complete);
/* Have the bytes of a result dropped if no recipe has taken them. `from` NULL = they were computed here. */
void pxi_recipe_drop_unused (pxi_core *core, const pxi_peer *from, const pxi_returned *returned);
/* The subtask is about to be freed. */
void pxi_recipe_leave (pxi_core *core, pxi_subtask *subtask);
void pxi_recipe_close (pxi_core *core, uint64_t branch);
void pxi_recipe_close_job (pxi_core *core, const pxi_job *job);

void pxi_lineage_advise (pxi_core *core, const pxi_event *event);
/* Drop the bytes and recipes that this step has made unnecessary. */
void pxi_lineage_settle (pxi_core *core);

/* ---- the holder ---- */
/* Keep the result of a run for its master, or make `returned` carry its bytes. Takes the event's payloads. */
void pxi_hold_result (pxi_core *core, const pxi_run *run, const pxi_event *finished,
                      pxi_returned *returned);
void pxi_hold_publish (pxi_core *core, const pxi_event *event);

/* ---- the reader ---- */
void pxi_read_event (pxi_core *core, const pxi_event *event);
void pxi_read_end_run (pxi_core *core, uint64_t run);

/* ---- placing ---- */
/* Let a subtask without an attempt wait for a slot. */
void pxi_near_queue (pxi_core *core, pxi_subtask *subtask);
/* Return the time from which a subtask may run at another peer than that of its queue; UINT64_MAX = never. */
uint64_t pxi_near_moves_ns (pxi_core *core, const pxi_queue *queue, const pxi_subtask *subtask,
                            const pxi_peer *peer);
/* If a subtask that has left its queue names a lost result, let it wait for that and return true. */
bool pxi_near_blocks (pxi_core *core, const pxi_subtask *subtask);
/* Send the waiting steps of the job to their devices. */
void pxi_pinned_seek (pxi_core *core, pxi_job *job);
/* Start subtasks in free slots of this peer. */
void pxi_near_start_here (pxi_core *core);
/* Ask peers for slots. */
void pxi_near_seek (pxi_core *core, pxi_job *job);
/* Use slots that a peer has offered, for `job` if it is not NULL. Return false if nothing suits that peer. */
bool pxi_near_dispatch (pxi_core *core, pxi_job *job, pxi_peer *to, const pxi_offer_message *offer);

#endif
