/* The structs of this folder, and what its files call in each other. */
#ifndef PXI_CORE_DATA_STATE_H
#define PXI_CORE_DATA_STATE_H

#include "core/data/data.h"

#define PXI_GUESSED_BYTES_PER_S UINT64_C (100000000) /* of a link that has not been measured */

/* A subtask that makes data or names some. If its result stays, the recipe outlives the subtask. */
typedef struct pxi_recipe {
    uint64_t id; /* of its result */
    pxi_job *job;
    pxi_taken taken;           /* as it was handed over; the input's blob is the recipe's */
    struct pxi_shared *shared; /* NULL = none */
    pxi_list in_branch;        /* in no list = it is freed with its subtask */
    pxi_subtask *subtask;      /* that computes it, or repeats it to compare; NULL = none */
    bool is_done;              /* the executor has an outcome */
    bool is_step;
    uint32_t err; /* why the result is gone for good, px_err; 0 = it is not */
    /* The result. */
    uint32_t attempt; /* that made it; 0 = there is none now */
    uint64_t size_bytes, sum;
    pxi_peer *holder; /* NULL = this peer */
    uint64_t incarnation;
    bool has_replica;          /* this peer holds the bytes, too */
    uint64_t replica_question; /* number of the question for a replica; 0 = none is open */
    /* The state of lineage.c. */
    bool is_released, is_closed, is_needy, was_named, has_parents, iterates;
    uint32_t n_users, n_needs;
    uint32_t depth;      /* rounds since the last checkpoint, */
    uint64_t lineage_ns; /* and their run time */
    pxi_list in_changed;
    /* While its subtask waits. */
    pxi_queue *queue;             /* NULL = it waits for a lost result, or not at all */
    pxi_list in_queue;            /* or among the `blocked` of that result */
    uint64_t near_bytes;          /* that the queue's peer has of what it names */
    pxi_list blocked;             /* recipes that wait until this result is computed again */
    uint64_t queued_ns, retry_ns; /* of a step: since when it waits, and when it is tried next */
    uint32_t n_named;
    px_data named[];
} pxi_recipe;

/* A result that this peer holds. */
typedef struct pxi_held {
    uint64_t id;
    pxi_key key;
    pxi_stayed bytes;
    bool in_memory;
    uint64_t publisher; /* 0 = it is the result of a subtask */
    pxi_list in_owner;
    struct pxi_owner *owner;
} pxi_held;

/* Return the id of the result of a subtask. */
static inline uint64_t pxi_data_id (const pxi_peer_record *master, uint64_t subtask)
{
    return pxi_mix64 (subtask ^ pxi_mix64 (master->id ^ pxi_mix64 (master->incarnation))) | 1;
}

/* Return whether a peer takes so many bytes in one message. */
static inline bool pxi_data_fits (const pxi_peer_record *peer, uint64_t size_bytes)
{
    return size_bytes <= (peer->result_max ? peer->result_max : PXI_SIZE_MAX_DEFAULT);
}

/* ---- recipe.c ---- */
pxi_recipe *pxi_recipe_find (const pxi_core *core, uint64_t id);
/* Return whether the result can be read now. If it is lost, have it computed again. */
bool pxi_recipe_has_result (pxi_core *core, pxi_recipe *recipe);
/* The holder has said that it does not have the result of this attempt. */
void pxi_recipe_missing (pxi_recipe *recipe, uint32_t attempt);
/* Return the name of the whole result as it is now. */
px_data pxi_recipe_data (const pxi_core *core, const pxi_recipe *recipe);
/* Return the px_data_anchor () that the subtask names; NULL = none. */
const px_data *pxi_recipe_anchor (const pxi_recipe *recipe);
/* Answer a holder's list of results. */
void pxi_recipe_listed (pxi_core *core, pxi_peer *holder, const pxi_data_message *message);
/* Drop the bytes of a result; with `keeps_own`, only those at another peer. */
void pxi_recipe_drop (pxi_core *core, pxi_recipe *recipe, bool keeps_own);
/* Remove the recipe of a closed branch. */
void pxi_recipe_forget (pxi_core *core, pxi_recipe *recipe);
/* Keep a replica of the result. False = out of memory. */
bool pxi_recipe_replicated (pxi_core *core, pxi_recipe *recipe, const pxi_stayed *bytes);
void pxi_recipe_free_all (pxi_core *core);

/* ---- lineage.c ---- */
/* Have the recipe settled at the end of this step. */
void pxi_lineage_changed (pxi_core *core, pxi_recipe *recipe);
void pxi_lineage_set_needy (pxi_core *core, pxi_recipe *recipe, bool is_needy);
/* A subtask with a recipe begins, or ends. */
void pxi_lineage_begin (pxi_core *core, const pxi_subtask *subtask);
void pxi_lineage_end (pxi_core *core, const pxi_subtask *subtask);
/* The recipe has a result, computed in this time. */
void pxi_lineage_done (pxi_core *core, pxi_recipe *recipe, uint64_t run_ns);
/* Undo a release, unless the branch is closed: the result is used after all. */
void pxi_lineage_keep (pxi_core *core, pxi_recipe *recipe);
/* Take a message if it answers a question for a replica. */
bool pxi_lineage_answered (pxi_core *core, const pxi_message *answer);

/* ---- hold.c ---- */
/* Return the result with this id, if its bytes have this checksum; else NULL. */
const pxi_held *pxi_hold_find (const pxi_core *core, uint64_t id, uint64_t sum);
/* Keep the result of a subtask of ours, with or without room. False = out of memory. */
bool pxi_hold_own (pxi_core *core, pxi_key key, const pxi_stayed *bytes);
void pxi_hold_drop (pxi_core *core, const pxi_peer_record *owner, pxi_key key);
void pxi_hold_answered (pxi_core *core, const pxi_peer *owner, const pxi_data_message *message);
void pxi_hold_free_all (pxi_core *core);

/* ---- read.c ---- */
void pxi_read_message (pxi_core *core, pxi_peer *from, const pxi_message *message);
/* The recipe with this id has a result, has failed, or is gone: have its reads go on. */
void pxi_read_again (pxi_core *core, uint64_t id);
/* Drop copies until results that are held have their room. */
void pxi_read_trim (pxi_core *core);
void pxi_read_free_all (pxi_core *core);

/* ---- pinned.c ---- */
void pxi_pinned_queue (pxi_core *core, pxi_subtask *subtask);

/* ---- near.c ---- */
/* Take a recipe out of its queue, or out of the list in which it waits for a lost result. */
void pxi_near_remove (pxi_core *core, pxi_recipe *recipe);
/* Queue the subtasks that have waited for this result. */
void pxi_near_unblock (pxi_core *core, pxi_recipe *recipe);

#endif
