/* Where commands run: the peers of a cluster and, unless it is to stay free, this host; and the jobs that connect
 * them. The first job may use all hosts. Commands that have to run at some of them go into further jobs, the lanes.
 * So do requests with their own constraint, priority or --once. Monitors show lanes as parts of the first job.
 *
 * This process has two peers. The first one only submits the job, whose root has to answer at any time; so none of its
 * slots may be busy with a command. The second one has the slots of this host. */
#ifndef PXI_COMMANDS_CLIENT_FLEET_H
#define PXI_COMMANDS_CLIENT_FLEET_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/job.h>

#include <peerexec/file.h>

#include "commands/files/coordinator.h"
#include "commands/policy/control.h"
#include "commands/protocol/driven.h"
#include "commands/protocol/driver.h"
#include "commands/protocol/place.h"
#include "core/need.h"
#include "cli/terms.h"
#include "commands/protocol/protocol.h"
#include "commands/support/text.h"
#include "commands/input/sources.h"
#include "store/profile.h"

typedef struct fleet fleet;

typedef struct fleet_plan {
    const char *const *words; /* of the command */
    command_plan head;        /* as far as the user says it */
    uint32_t slots;           /* of this host; 0 = its processors */
    uint32_t local_slots;     /* of N/: in the host list; 0 = not given */
    bool not_here;
    bool copies;          /* --copy */
    bool lends;           /* --software mine */
    bool is_left_out;     /* not_here comes from the cluster file or from -S, not from the option */
    bool has_only_listed; /* its user has listed all hosts, which may include this one by name */
    bool is_managed;      /* peer-up starts the hosts, so they may come later */
    bool tunes;           /* the cluster file asks for self-tuning */
    bool has_numbers;     /* branch numbers may limit the commands */
    uint64_t n_local;     /* peers that are started for this run */
    const char *const *join;                      /* NULL = none */
    const char *key, *cluster, *need, *transport; /* NULL = not given */
    job_terms terms;
    const command_place *place; /* where commands start */
    /* Called when the peers of this process are there, to change the plan. False: something is wrong, and was said. */
    bool (*prepare) (void *context, px_peer *submitter, struct fleet_plan *plan);
    void *context;
    const exports *exports; /* of the job; NULL = no files are served, and no command is claimed */
    recall *earlier;
    bool is_ordered; /* commands are committed in the order of their numbers */
} fleet_plan;

/* The options that hold for a whole lane. */
typedef struct fleet_terms {
    char need[2 * PXI_NEED_SIZE];
    int32_t priority;
    bool once;
    bool has_own_need; /* of a driver's request, which the submitting host may not match */
    bool is_local;     /* only the slots of this process run it, in place */
    bool is_isolated;  /* the same, but with --isolate */
    bool is_shared;    /* hosts that share the user's directory run it, in place */
} fleet_terms;

enum { FLEET_FULL = -1, FLEET_REFUSED = -2 }; /* in place of a lane */

/* A command to run. */
typedef struct fleet_command {
    uint64_t number;
    const inputs *inputs;
    uint64_t timeout_ns;        /* it may run so long; 0 = as long as it needs */
    const text *files, *common; /* its own snapshot, and that of all commands; NULL = none */
    text *notes;                /* commands/protocol/protocol.h; NULL = none */
    int lane;                   /* 0 = any host */
    exports_names names;
    const char *aborted_at; /* as in coordinator_ticket */
    bool is_private;        /* those are exported only to the slots of this process */
    bool is_repeated;       /* it was sent before */
    driven_task driven;     /* the head of its packet; zero unless the plan is driven */
} fleet_command;

/* The result of a command. */
typedef struct fleet_end {
    uint64_t serial;
    /* NULL = it was cancelled, or the job has failed, which was said */
    const command_result *result;
    const char *output, *errors;
    const char *files;    /* its log */
    const char *note;     /* of the result */
    const char *accesses; /* for the driver (files/accesses.h); NULL = it needs none */
    size_t accesses_size;
    bool is_own;                 /* with accesses: it ran on this host */
    void *memory;                /* of all these: the caller frees it */
    bool is_decided;             /* about its files, */
    coordinator_verdict verdict; /* with this outcome */
    int refused_lane; /* not 0: this is no command's end. No host fits that lane, and it is over */
} fleet_end;

/* A sign of life from an attempt. */
typedef struct fleet_heartbeat {
    uint64_t serial, attempt;
    uint64_t running, run_ns; /* as in question_head */
    uint64_t heard_ns;
    bool is_claim; /* the attempt starts in place on a remote host */
    char peer[PX_NAME_SIZE_MAX + 1];
} fleet_heartbeat;

/* Return the end that is in this memory: a result with all that follows it. */
fleet_end fleet_end_of (command_result *memory);

#define FLEET_TOO_LARGE                                                                            \
    "the commands and their files exceed the limit of 63 MiB for a detached job; on a shared "     \
    "file system, use --shared DIR"

/* Return true if no other host takes part, since the user has named none and has no cluster file. */
bool fleet_is_alone (const fleet_plan *plan);
/* Add what the cluster file says about runs to the plan. */
void fleet_read_cluster (fleet_plan *plan);
/* NULL: what is wrong was said on standard error. */
fleet *fleet_open (const fleet_plan *plan);
void fleet_close (fleet **of);
/* NULL = there is none. */
coordinator *fleet_coordinator (const fleet *of);
/* Return the peer that offers files to the commands. */
px_peer *fleet_peer (const fleet *of);
/* Return the job that monitors show. */
px_job *fleet_job (const fleet *of);
/* Update the list of hosts, which the following functions use. */
void fleet_look (fleet *of);
/* Return true if a host has come or gone since then. */
bool fleet_has_changed (const fleet *of);
/* Return how many commands with so many CPUs each can run at once. */
uint32_t fleet_slots (fleet *of, uint32_t cpus);
/* Return the peer that has the slots of this host; all 0 = there is none. */
px_peer_other fleet_local (fleet *of);
/* Describe the remote hosts for a profile. */
void fleet_fingerprint (const fleet *of, uint32_t slots_here, pxi_fingerprint *made);
/* Return the peer of this name; NULL = none is known. */
const px_peer_other *fleet_find (const fleet *of, const char *name);
/* Wait until no further hosts are heard of. */
void fleet_settle (fleet *of);
/* Return the number of peers whose slots fleet_slots () counts. */
uint32_t fleet_hosts (fleet *of);
/* Return true if a peer may run commands, and `is_out` does not say otherwise. */
bool fleet_has_hosts (fleet *of, bool (*is_out) (void *context, const char *peer), void *context);
/* Return true if other hosts are there that run no commands, since there is no key. */
bool fleet_lacks_key (fleet *of);
/* Return the lane for the options of a request. Lanes that are not used may be closed for it. FLEET_FULL: too many are
 * used now. FLEET_REFUSED: `why` says why. */
int fleet_home (fleet *of, const driver_request *options, const char *need,
                bool (*is_used) (const void *context, int lane), const void *context,
                char why[PX_WHY_SIZE]);
/* Return the lane for those hosts of `home` that also fit this need; NULL = for this host. 0 = no host fits. */
int fleet_lane (fleet *of, int home, const char *need);
/* The same for this host with --isolate. */
int fleet_isolated_lane (fleet *of, int home);
/* The same for the hosts that share the user's directory, where commands run in place. */
int fleet_shared_lane (fleet *of, int home);
const fleet_terms *fleet_terms_of (const fleet *of, int lane);
/* Write why a lane has ended. */
void fleet_explain (const fleet *of, int lane, char *why, size_t size);
/* Return true if this lane exists and can run commands. */
bool fleet_has_lane (fleet *of, int lane);
/* Return true for the lane of the slots of this host. */
bool fleet_is_local_lane (const fleet *of, int lane);
/* Return the heartbeats since the last call, as an array of fleet_heartbeat. The caller frees it. */
text fleet_take_heartbeats (fleet *of);
/* Replace the orders for all commands that were handed out, or will be. */
void fleet_order (fleet *of, const command_orders *orders);
/* Let the jobs succeed without the commands that still run. Hosts kill those, and their ends do not follow. */
void fleet_abandon (fleet *of);
/* With head.is_detached, fleet_begin () only collects commands. Leave them to other peers, and print the id of their
 * job. `is_private`: no journal may have them. False: what is wrong was said. */
bool fleet_detach (fleet *of, const control_limits *limits, const text *memo, bool is_private);
/* Return the bytes of what was collected. */
size_t fleet_collected (const fleet *of);
/* Return true if a host has a command of this one, which runs or is about to start. */
bool fleet_runs (const fleet *of);
/* Run a command. Return its serial number, which no other start of a command has. */
uint64_t fleet_begin (fleet *of, const fleet_command *begun);
/* Send up to `n` lines or packets to programs that stay together. */
void fleet_batch (fleet *of, uint32_t n);
/* Send an incomplete batch, unless it may still grow. Return when to call this again. */
uint64_t fleet_flush (fleet *of);
/* Commit the files of an end, unless that is decided. */
void fleet_commit (fleet *of, fleet_end *ended);
/* Decide an end whose files could not be committed now. Any other stays undecided. */
void fleet_validate (fleet *of, fleet_end *ended);
/* Let no further result of this start count. False: one has arrived already. */
bool fleet_accept (fleet *of, uint64_t serial);
/* Forget a start whose end was taken. */
void fleet_forget (fleet *of, uint64_t serial);
/* Say which command's turn it is, and return the next deadline, as with coordinator_tick (). */
uint64_t fleet_turn (fleet *of, uint64_t number);
/* Cancel all commands. Their ends follow. */
void fleet_cancel (fleet *of);
/* Take the end of any command. False: there is none, and the next one will end wakeup_wait (). */
bool fleet_take (fleet *of, fleet_end *end);
/* If a host is paused, append its name and the reason to a text. */
void fleet_name_paused (const fleet *of, char *line, size_t size);
/* Warn of the programs and fonts that commands have used in another version. Return false if there were none. */
bool fleet_tell_versions (fleet *of);
/* End the job, in which no command runs, and return the peers that it did not use, as unused_list () does. */
pxi_unused *fleet_finish (fleet *of, size_t *n);
/* True if the peer of this name has the slots of this host. */
bool fleet_is_here (const fleet *of, const char *peer);
/* True if the job has ended: all commands that have had no end will have none. */
bool fleet_is_over (const fleet *of);

#endif
