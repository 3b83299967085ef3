/* Orphans: finished and running subtrees whose master is lost (docs/protocol.md, rule 25).
 *
 * The subtasks that one run sends out are its *family*. Each has a name, which is a hash of its task and input. Their
 * workers keep the results while the run lasts (keep.c). When the run is lost or is to be repeated, its master becomes
 * the family's *guardian*: it asks all peers what they have, and gives the list to the next attempt, which passes it on
 * to its descendants. A subtask there with a listed name does not run, but adopts the orphan (adopt.c): it becomes an
 * ordinary attempt at the holder. The list is only a hint. The holder compares the whole name, and serves each orphan
 * once, because equal inputs may be random trials. */
#ifndef PXI_CORE_ORPHANS_ORPHANS_H
#define PXI_CORE_ORPHANS_ORPHANS_H

#include "core/state.h"

typedef struct pxi_orphans {
    /* keep.c */
    pxi_map families; /* by id */
    pxi_list all_families;
    uint64_t bytes; /* of all results */
    uint32_t n_results;
    bool has_formers; /* some run may have a former master */
    pxi_timer timer;
    /* adopt.c */
    pxi_list searches;
    uint32_t n_listed; /* entries of all searches and runs */
} pxi_orphans;

/* ---- keep.c: the holder's side --------------------------------------------------------------- */

void pxi_orphans_init (pxi_core *core);
void pxi_orphans_free_all (pxi_core *core);
/* Return the number of families, kept results, searches and listed orphans. */
uint32_t pxi_orphans_count (const pxi_core *core);
/* The master of a run no longer wants it, or is lost. Return true if the run goes on all the same. */
bool pxi_orphans_outlives (pxi_core *core, pxi_run *run, bool is_lost);
/* A run has ended. Answer its adopter, and keep its result if there is room. Takes event->spare. */
void pxi_orphans_finished (pxi_core *core, pxi_run *run, const pxi_event *event);
/* Add reports on the runs that others have adopted from this master. Return the new number of reports. */
uint32_t pxi_orphans_report (const pxi_core *core, const pxi_peer *master, pxi_report *reports,
                             uint32_t n, uint32_t n_most);
void pxi_orphans_cancelled (pxi_core *core, const pxi_peer *master, pxi_key key);
/* Make the sender of a SEEK the guardian, and return what this peer has. The list lives until the next step. */
pxi_orphan_list pxi_orphans_sought (pxi_core *core, uint64_t guardian,
                                    const pxi_orphans_message *seek);
/* Let an attempt of ours adopt an orphan that is here. False = it is no longer here. */
bool pxi_orphans_give_here (pxi_core *core, pxi_attempt_state *attempt,
                            const pxi_orphans_message *adopt);
void pxi_orphans_message_came (pxi_core *core, pxi_peer *from, const pxi_orphans_message *message);

/* ---- adopt.c: the side of guardians and adopters --------------------------------------------- */

/* Ask for the orphans of an attempt, unless that was done lately. Return true if the next attempt may start. */
bool pxi_adopt_seek (pxi_core *core, const pxi_attempt_state *attempt);
bool pxi_adopt_is_seeking (const pxi_core *core, const pxi_subtask *subtask);
/* Return whether another attempt of the subtask could adopt anything, or may after further answers. */
bool pxi_adopt_has_hope (const pxi_core *core, const pxi_subtask *subtask);
/* End the searches of a subtask: all of them, or that for one family. */
void pxi_adopt_end (pxi_core *core, pxi_subtask *subtask, uint64_t family);
/* Return the answer to an ASK, as the guardian of the family. `has_orphans`: some run at the asker. */
pxi_orphans_word pxi_adopt_wish (pxi_core *core, uint64_t family, bool has_orphans);
void pxi_adopt_listed (pxi_core *core, const pxi_peer *from, const pxi_orphans_message *list);
/* Return the list for a message with these attempts, and mark those that it is for. It lives until the next step. */
pxi_orphan_list pxi_adopt_attach (pxi_core *core, pxi_attempt *specs, uint32_t n);
/* Give a new run a copy of its list. Without memory it adopts nothing. */
void pxi_adopt_run_begins (pxi_core *core, pxi_run *run, pxi_orphan_list list);
void pxi_adopt_run_ends (pxi_core *core, pxi_run *run);
/* Handle PXI_EV_HANDED of a subtask that is to adopt an orphan. */
void pxi_adopt_handed (pxi_core *core, const pxi_event *event);
void pxi_adopt_free_all (pxi_core *core);

#endif
