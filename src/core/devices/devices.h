/* Devices of this peer (device.c) and of other peers (ask.c): which chunks of ranges they get. */
#ifndef PXI_CORE_DEVICES_DEVICES_H
#define PXI_CORE_DEVICES_DEVICES_H

#include "core/devices/rank.h"
#include "core/members/view.h"
#include "core/state.h"

/* A device that could repeat a chunk (core/devices/repeat.c). */
typedef struct pxi_repeater {
    const pxi_peer *peer; /* NULL = this one */
    uint32_t device;      /* 0 = not known */
    pxi_speed speed;
    uint64_t free_ns; /* time when it has done what it has */
} pxi_repeater;

/* Devices of another peer. Allocated when the peer is first asked for one (core/devices/ask.c). */
typedef struct pxi_device_peer {
    uint32_t n_questions; /* probes and takes in flight; they keep the peer from being freed */
    uint32_t n_chunks;    /* chunks of ours on its devices now */
    uint32_t room;        /* n_chunks when it last answered busy; 0 = not known */
    pxi_refusals wrong;   /* by task and device: results have differed from C's */
    pxi_refusals refused; /* by task */
    pxi_refusals cannot;  /* by task: it has no device for it, rather than no free one */
    bool
        is_willing; /* its last answer for a launch was an offer or busy, whatever its record says */
    pxi_job_id wasted_job; /* job whose last offer from here found nothing to take, */
    uint64_t wasted_moves; /* and range.moves of that job then: not asked again before it changes */
    uint32_t n_wasted;     /* such offers in a row */
    uint64_t wasted_until_ns, wasted_launch; /* pause after that offer, which another launch ends */
    pxi_repeater fastest; /* of the devices that it has offered for the task `fastest_key` */
    uint64_t fastest_key;
} pxi_device_peer;

/* A device of this peer. */
typedef struct pxi_device {
    pxi_device_look look;
    uint64_t held[PXI_DEVICE_SLOTS_MAX]; /* task of the lease, take or run in each slot */
    uint32_t n_held, n_failed;           /* n_failed: failures in a row */
    uint64_t held_ns;                    /* time when a slot of it was last taken */
    uint64_t ended_ns;                   /* time when a chunk on it last ended */
    uint64_t busy_until_ns;              /* estimated end of the chunks that it has */
    pxi_refusals failed;                 /* tasks that pause after a failure */
} pxi_device;

/* All devices of this peer. Allocated when the driver reports the first. */
typedef struct pxi_devices {
    uint32_t n, n_bans;
    pxi_device all[PXI_DEVICES_MAX];
    struct {
        uint64_t key, until_ns;
        uint32_t device;
    } bans[64]; /* tasks that a device cannot run; if the table is full, the oldest entry goes */
    pxi_rank rank;
} pxi_devices;

/* The oldest range here that devices could work on (core/devices/device.c, core/devices/ask.c). */
typedef struct pxi_job_range {
    uint32_t task;
    uint64_t n_items; /* indices not cut yet, as last reported; 0 = no such range */
    uint32_t n_reports;
    bool choose;          /* devices and slots are to be chosen again */
    bool reported;        /* the executor knows whether slots take part */
    uint64_t reported_ns; /* time when it was notified of that */
    pxi_rank_use reported_use;
    uint8_t use[1 + PXI_DEVICES_MAX]; /* pxi_rank_use of the slots, then of each device */
    uint32_t wasted;                  /* devices that found nothing to take, a bit each */
    uint32_t n_asked;                 /* probes for devices of other peers in flight */
    uint64_t moves;                   /* chunks that have ended */
    uint64_t most_cost;               /* of an index, by the slowest taker so far */
    uint64_t last_cost;               /* of an index, in the last chunk that has ended */
    /* Launches (core/devices/launches.c). */
    uint8_t flags;
    bool lacks_device;   /* it needs one, and no candidate is left */
    uint64_t id, newest; /* of this launch; of the newest so far */
    uint64_t lacks_since_ns;
    uint64_t
        retried_ns; /* time when devices that had found nothing to take were last let try again */
    uint64_t served_ns; /* time of the last result of a device, or of the first report */
    uint64_t server;    /* the peer of that result; 0 = there was none */
    pxi_map *tries;     /* since the last result, by peer or device; NULL = none */
} pxi_job_range;

enum {
    PXI_DEVICE_CHUNKS = 2, /* chunks of one range at a device: one is computed, the next is there */
};

void pxi_device_all (pxi_core *core, const pxi_event *event);
void pxi_device_wrong (pxi_core *core, const pxi_event *event);
/* Handle a DECLINE that names a device of this peer: the sender has got wrong results from it. */
void pxi_device_declined (pxi_core *core, const pxi_peer *from, const pxi_decline_message *decline);
/* Note the indices of the job's range that wait to be cut; and that a chunk of it has ended. */
void pxi_device_surplus (pxi_core *core, pxi_job *job, const pxi_event *event);
void pxi_device_moved (pxi_core *core, pxi_job *job);
void pxi_device_slot_did (pxi_core *core, pxi_job *job, uint32_t task, uint64_t n_items,
                          uint64_t run_ns);
void pxi_device_seek (pxi_core *core, pxi_job *job);
void pxi_device_taken (pxi_core *core, pxi_job *job, const pxi_take *take, const pxi_event *event);
void pxi_device_asked (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe);
bool pxi_device_takes_steps (const pxi_core *core, uint32_t device);
/* Hold a slot of the device for this task. False = none is free. */
bool pxi_device_hold (pxi_core *core, uint32_t device, uint64_t key);
void pxi_device_release (pxi_core *core, uint32_t device, uint64_t key);
uint64_t pxi_device_key (uint64_t module, uint32_t task);
void pxi_device_begins (pxi_core *core, const pxi_run *run);
void pxi_device_finished (pxi_core *core, const pxi_run *run, const pxi_event *event);
/* True if a device on the same processor as the slots works for this job. */
bool pxi_device_is_in_the_way (const pxi_core *core, pxi_job_id job);
/* Return whether a device of this peer may still take chunks of the job's launch. */
bool pxi_device_is_candidate (const pxi_core *core, const pxi_job *job, uint64_t key);
/* Repeat late chunks of a task on the idle devices of this peer. */
void pxi_device_repeat (pxi_core *core, pxi_job *job, uint64_t key);
/* Look at all devices again at `at_ns` or sooner. */
void pxi_device_wake_at (pxi_core *core, uint64_t at_ns);

void pxi_ask_forget_peer (pxi_core *core, pxi_peer *peer);
/* Send probes to peers that may have a free device for the range of the job. */
void pxi_ask_others (pxi_core *core, pxi_job *job);
/* Ask the peers whose devices could repeat a late chunk of a task. */
void pxi_ask_repeat (pxi_core *core, pxi_job *job, uint64_t key);
/* Add `change` (1 or -1) to the number of our chunks at the peer. */
void pxi_ask_count (pxi_peer *peer, int32_t change);
/* The peer handed back a chunk undone: do not ask it for this task for a while. */
void pxi_ask_undone (pxi_core *core, pxi_peer *peer, const pxi_attempt *spec);
void pxi_ask_answered (pxi_core *core, pxi_peer *from, pxi_probe *probe,
                       const pxi_message *message);
/* The executor has cut chunks for a device of another peer: send them there. */
void pxi_ask_taken (pxi_core *core, pxi_job *job, const pxi_take *take, const pxi_event *event);
/* Results of a peer's device differ from those of the C implementation: notify the peer, and send the device no
 * more chunks of that task. */
void pxi_ask_wrong (pxi_core *core, const pxi_event *event);

/* Return a chunk of a task that this device should repeat; NULL = none. */
pxi_subtask *pxi_repeat_find (const pxi_core *core, const pxi_job *job, uint64_t key,
                              const pxi_repeater *repeater);
void pxi_repeat_look (pxi_core *core, pxi_job *job);

/* In these functions, `peer` stands for all its devices, and NULL for this peer's `device`. */
bool pxi_launch_may_try (const pxi_job *job, const pxi_peer *peer, uint32_t device);
void pxi_launch_tried (pxi_core *core, pxi_job *job, const pxi_peer *peer, uint32_t device);
void pxi_launch_served (pxi_core *core, pxi_job *job, const pxi_peer *peer, uint32_t device);
void pxi_launch_reported (pxi_core *core, pxi_job *job, const pxi_event *event);
void pxi_launch_forget (pxi_core *core, pxi_job *job);
void pxi_launch_cut (pxi_subtask *subtask, const pxi_take *take); /* a chunk for a device */
/* Return whether a launch was reported after the take was made. If the take found nothing, the next one may. */
bool pxi_launch_is_newer (const pxi_job *job, const pxi_take *take);
/* Fail the job's launch if it needs a device and none is left. */
void pxi_launch_look (pxi_core *core, pxi_job *job);

#endif
