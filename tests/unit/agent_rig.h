/* The agent between core and executors, without a loop, threads or sockets: the test plays the core, the executor and
 * the transport. All that passes between them is kept, and told as text. */
#ifndef TESTS_UNIT_AGENT_RIG_H
#define TESTS_UNIT_AGENT_RIG_H

#include "agent/types.h"
#include "core/core.h"
#include "exec/port.h"
#include "module/load.h"
#include "net/transport.h"
#include "told.h"

enum { ME = 1, THEM = 9, INCARNATION = 5, LIMIT = 1000, RESULT_LIMIT = 1300, MOST = 256, LINK = 7 };

/* The tasks of the rig's module. WIDE is one of ranges that devices can do. */
enum { ONE, TWO, WIDE };

typedef struct heard {
    pxi_event event;
    pxi_taken taken[PXI_CARRIED_MAX]; /* where the event had some */
    pxi_attempt attempt;              /* the first of a message, */
    pxi_returned returned;            /* or its first result */
} heard;

typedef struct sent_frames {
    pxi_link link;
    uint32_t n_frames;
    pxi_bytes *frames[PXI_FRAMES_MAX];
} sent_frames;

struct rig {
    pxi_agent *agent;
    const pxi_module *module;
    pxi_bytes *spec;
    uint64_t now_ns; /* what the agent's clock says */
    heard heard[MOST];
    pxi_command commands[MOST];
    sent_frames sent[MOST];
    pxi_away_look away[MOST]; /* what the core says is away */
    pxi_peer_look peers[8];   /* and whom it knows */
    uint32_t n_heard, n_commands, n_sent, n_away, n_peers;
    pxi_root_look root; /* what the core has of each root */
    bool is_near;       /* the other end of each link is our user's */
    uint32_t large;     /* the number of the next messages, which go in parts; 0 = they are small */
    uint32_t dropped;   /* the last one that is not sent on */
    uint64_t sending_since_ns; /* what the transport says of LINK */
    uint32_t n_waiting;        /* messages that wait for each link */
    bool has_left;             /* messages that the last event led to have left, */
    bool left_before;          /* also before the last command was given */
    bool has_programs;         /* executors are processes, which the test plays too */
    bool process_died;         /* the next that is asked for */
};

extern struct rig rig;
extern const pxi_job_id theirs; /* a job of THEM */

void rig_open (bool traced);
/* After the test has forgotten what the core would have forgotten, no payload is left. */
void rig_close (void);
/* Forget all payloads that the core has heard of. */
void rig_forget_all (void);
/* Release the commands and messages that are kept. */
void release_all (void);

/* Have the agent carry out an action of the core, and note the events that follow. */
void does (pxi_action action);
/* Give the agent a notice of the latest executor. */
void says (pxi_notice notice);
/* The last event or command of this kind; NULL = none. */
const heard *hears (pxi_event_kind kind);
const pxi_command *given (pxi_command_kind kind);

pxi_bytes *bytes_of (size_t size);
pxi_action run_of (uint64_t run, uint32_t task);
/* An attempt of THEM's job begins. Return the handle of its input. */
uint64_t begin (uint64_t run, uint32_t task, bool crashed_before);
void forget (uint64_t blob);
/* An id of the latest executor. */
uint64_t id_here (uint64_t number);

/* ---- text ------------------------------------------------------------------------------------- */

/* All that passes is told: a line for each event of the core, command, message, alarm and line of the log. Fields that
 * are 0 are left out. */

void tell_open (void);
/* Write the agent's counters that have changed, then a heading for the next step. */
void tell_step (const char *heading);
void tell_event (const pxi_event *event);
void tell_command (const pxi_command *command);
void tell_message (pxi_link link, pxi_bytes *const *frames, uint32_t n_frames);
void tell_config (const pxi_executor_config *config);

#endif
