/* The submitter's side of commands that run on snapshots (commands/files/snapshot.h): in copy mode, or detached. */
#ifndef PXI_COMMANDS_CLIENT_COPIES_H
#define PXI_COMMANDS_CLIENT_COPIES_H

#include "commands/client/fleet.h"
#include "commands/files/snapshot.h"
#include "commands/support/table.h"

struct run;
struct command;

typedef struct copies {
    snapshot *common;       /* NULL = none was needed yet */
    exports *common_policy; /* of what all commands name */
    bool has_told;          /* why a detached command runs again */
    bool has_told_withheld; /* that copy mode leaves out a file */
    bool is_wanted;         /* a host has asked for copy mode, and the user was warned */
    bool has_told_blind;    /* that a host cannot observe its commands */
    bool is_observed;       /* a host observes its commands */
    table warnings;         /* that were printed, as in the note of a result */
} copies;

/* Give a command its snapshots if it needs any. False: a file cannot be sent, which was said. */
bool copies_attach (struct run *in, struct command *sent, fleet_command *to);
/* Take note of a result that asks for copy mode, or was made in it. Return true if it only asks. */
bool copies_notice (struct run *in, const fleet_end *ended);
/* Call this after the snapshots of all commands are freed, and before the fleet is closed. */
void copies_close (copies *of);

#endif
