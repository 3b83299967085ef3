/* The state of self-tuning (steps.h), in the file PROFILE.runs. Each line is a JSON object:
 *
 *     {"format":2,"phase":"confirm","round":0,"saved":{},"other":{"scan.count":4}}
 *     {"elapsed_ns":2400000000,"subtasks":161,"numbers":{}}
 *
 * The first line is followed by the runs of the phase. A setting omits the branch points that have their default. In
 * format 1, the first line has only the format, and all runs belong to a search.
 *
 * Runs that overlap slow each other down, so only a run that is alone from start to end is recorded. Each run holds a
 * shared lock on the file. It is alone at the start if it gets the exclusive lock first; if it does not, it touches the
 * file, by which the other run finds out at its end. */
#ifndef PXI_API_TUNING_HISTORY_H
#define PXI_API_TUNING_HISTORY_H

#include <time.h>

#include "api/tuning/steps.h"

#include <peerexec/peer.h>

typedef struct pxi_history {
    int fd; /* -1 = not open */
    char path[PX_PATH_SIZE + sizeof ".runs"];
    bool is_alone;                           /* no other run had the file when it was opened */
    struct timespec changed;                 /* modification time of the file at that moment */
    const char *names[PXI_STEPS_POINTS_MAX]; /* of the branch points; set by the caller */
} pxi_history;

/* Open the history of a profile, or create it. False: errno says why. */
bool pxi_history_open (pxi_history *history, const char *profile_path);
void pxi_history_close (pxi_history *history);
/* Fill in the phase, its settings and its runs. steps->saved is the profile's setting; if the history belongs to
 * another one, it is an empty search. PX_ECONFIG: the file is damaged; PX_EVERSION: a later release has written it;
 * PX_ESYSTEM. `why` has the line. */
px_err pxi_history_read (const pxi_history *history, pxi_steps *steps, char *why);
/* Return whether no other run has overlapped this one. If so, none starts a step until the history is closed. */
bool pxi_history_claim (pxi_history *history);
/* Replace the file's contents. False: errno says why. */
bool pxi_history_write (const pxi_history *history, const pxi_steps *steps);

#endif
