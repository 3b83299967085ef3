/* The devices of a peer: a client for each that was chosen, and the chunks on it. devices.c keeps them,
 * device_runs.c runs chunks, and report.c reads them. Only the loop uses them, except while the peer opens. */
#ifndef PXI_AGENT_DEVICES_H
#define PXI_AGENT_DEVICES_H

#include "base/backoff.h"
#include "agent/jobs.h"
#include "agent/watch.h"
#include "device/client.h"

enum {
    PXI_DEVICE_CHUNKS =
        /* chunks that a device takes at once: one computes, the next is on its way. The third slot is read */
    2,
    PXI_DEVICE_TASKS_MAX = 32, /* whose rates and failures a device remembers */
};

/* The record of a task on a device. */
typedef struct pxi_device_task {
    uint64_t module; /* key: the module itself may be unloaded before this record goes */
    char name[PXI_FULL_NAME_SIZE]; /* "" = a free record */
    uint32_t task;
    uint64_t used; /* by the device's count of uses: the least is forgotten first */
    uint64_t n_chunks, n_items;
    uint64_t chunk_items, chunk_ns; /* averaged over the last ones: its rate. 0 = not known */
    uint32_t n_failures;            /* in a row; several of one death count once */
    uint64_t failed_at;             /* the pass of the last one */
    char why[PX_WHY_SIZE];          /* of the last one */
} pxi_device_task;

/* A part of a shared or whole input that is on the device: `size` bytes from `offset`. A faulty kernel may write it, so
 * it serves only one task of one job. */
typedef struct pxi_device_shared {
    uint64_t kept; /* 0 = free */
    pxi_job_id job;
    uint32_t task;
    pxi_shared_name name;
    uint64_t offset, size;
    uint64_t used_ns, until_ns;
} pxi_device_shared;

typedef struct pxi_agent_device {
    uint32_t number;       /* from 1: its name in the core */
    pxi_device_info info;  /* as found */
    pxi_watch watch;       /* its device is this */
    bool awake;            /* something was run on it: before that it has no helper */
    bool look;             /* something happened: the next pass looks at it */
    bool reported_usable;  /* to the core */
    uint64_t uses, passes; /* counts */
    uint64_t ended_ns;     /* of the last chunk, with its results */
    pxi_device_client *client;
    pxi_list waiting, running; /* pxi_agent_run: for a slot; in one */
    uint32_t n_waiting, n_running;
    pxi_list storages; /* of resident buffers */
    uint32_t n_storages;
    uint64_t n_failed; /* chunks, each of which is in the log */
    pxi_device_task tasks[PXI_DEVICE_TASKS_MAX];
    pxi_device_shared shared[PXI_DEVICE_BUFFERS_MAX];
} pxi_agent_device;

typedef enum pxi_devices_search {
    PXI_SEARCH_DONE,
    PXI_SEARCH_WANTED, /* the loop begins it: a helper ends with the thread that has started it */
    PXI_SEARCH_UNDER_WAY,
} pxi_devices_search;

typedef struct pxi_agent_devices {
    pxi_devices_search search;
    bool reported_search; /* the core knows that a search is under way */
    pxi_backoff backoff;  /* of the next search, after one that has found no device */
    pxi_device_finder finder;
    pxi_watch finder_watch;
    uint32_t n;
    uint64_t n_reads; /* of data, so far */
    pxi_agent_device *all[PXI_HOST_DEVICES_MAX];
    char why[PX_WHY_SIZE]; /* why there is none, or some are missing; "" = no such cause is known */
} pxi_agent_devices;

static inline bool pxi_device_is_usable (const pxi_agent_device *device)
{
    pxi_device_state state = pxi_device_client_state (device->client);
    return state != PXI_DEVICE_QUARANTINED && state != PXI_DEVICE_ABSENT;
}

static inline uint64_t pxi_device_job_key (pxi_job_id job)
{
    return pxi_mix64 (job.origin ^ pxi_mix64 (job.number));
}

/* Before there is a thread. If particular devices are wanted, wait for the answer of a search. PX_EINVAL: there is no
 * such device; PX_ENOMEM. */
px_err pxi_devices_open (pxi_agent *agent, char *why);
void pxi_devices_pass (pxi_agent *agent);
uint64_t pxi_devices_wake_ns (const pxi_agent *agent);
/* Return NULL if there is no device of this number, or none any more. */
pxi_agent_device *pxi_devices_find (const pxi_agent *agent, uint32_t number);
/* Return a text that says why a launch has found no device, with its NUL. NULL = out of memory. */
pxi_bytes *pxi_devices_explain_lack (pxi_agent *agent);
/* End the search, and tell the core that nothing runs on the devices any more. */
void pxi_devices_close (pxi_agent *agent);
void pxi_devices_free (pxi_agent *agent);

/* ---- device_runs.c --------------------------------------------------------------------------- */

/* Run a chunk on a device: from within an action, as pxi_jobs_run (). Return false if out of memory. */
bool pxi_device_runs_begin (pxi_agent *agent, const pxi_module *module, const pxi_action *action);
/* Carry out a PXI_DO_READ whose token is of no executor. */
void pxi_device_runs_read (pxi_agent *agent, const pxi_action *action);
/* Let the storages of a device outlive it, until the core drops them. */
void pxi_device_forget_storages (pxi_agent_device *device);
/* Carry out PXI_DO_BAN: record that a task's results on a device are wrong. */
void pxi_device_runs_ban (pxi_agent *agent, const pxi_action *action);
/* Tell the core which runs have ended, and begin others where there is room. Return true if something was done. */
bool pxi_device_runs_pass (pxi_agent *agent, pxi_agent_device *device, uint64_t now_ns);
/* Tell the core that all runs of a device have ended. Its client is about to go. */
void pxi_device_runs_end (pxi_agent *agent, pxi_agent_device *device);
/* Return when the next unused part of a shared input is dropped; UINT64_MAX = none is. */
uint64_t pxi_device_runs_wake_ns (const pxi_agent_device *device);

#endif
