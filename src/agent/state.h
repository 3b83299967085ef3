/* The data of one agent. Only the thread that runs the event loop uses them, except for the inbox and the fields under
 * `lock`. A struct that belongs to one module is defined in that module's header. */
#ifndef PXI_AGENT_STATE_H
#define PXI_AGENT_STATE_H

#include "agent/alarm.h"
#include "agent/blob.h"
#include "agent/config.h"
#include "agent/retries.h"
#include "base/list.h"
#include "base/log.h"
#include "base/map.h"
#include "core/core.h"
#include "module/registry.h"
#include "net/transport.h"

struct pxi_agent {
    pxi_agent_config config; /* strings are the agent's own */
    char name[PXI_NAME_SIZE];
    char endpoint[64]; /* at which others can join; "" = none */
    uint64_t id, incarnation, started_ns;
    pid_t process;             /* in which the loop runs */
    struct pxi_origin *origin; /* the same, for pools */
    pxi_log_sink log;
    pxi_registry *registry;
    pxi_program program; /* of executors, where config.executor names one */
    pxi_core *core;
    pxi_transport *transport;
    pxi_blobs blobs;
    pxi_bytes *empty; /* the frame of nothing */

    struct pxi_event_loop *loop;
    struct pxi_spares *spares; /* for letters in its inbox */
    pthread_t thread;
    bool stepping, stop;
    bool runs_follow; /* the action that is being carried out is not the last RUN in a row */
    pxi_list later;   /* events that arose while actions were carried out */
    pxi_heap alarms;
    uint64_t alarm_sequence;
    pxi_agent_alarm progress, printing, suspension;
    pxi_retries retries;

    struct pxi_look *look;       /* agent/monitor: what people see */
    struct pxi_lasting *lasting; /* agent/failover: jobs that outlive their peer */
    struct pxi_travel *travel;   /* agent/transfer: programs and large files */
    struct pxi_mail *mail;
    struct pxi_mismatches *mismatches;
    struct pxi_requests *requests;
    struct pxi_recalls *recalls;
    struct pxi_host *host;
    struct pxi_users *users;
    struct pxi_accounts *accounts;     /* NULL = all tasks have one Unix user */
    struct pxi_neighbours *neighbours; /* NULL = this peer counts its slots alone */
    bool has_broadcasts; /* nobody has set input_size_max, so broadcast data may exceed it */
    bool shares_host;    /* nobody has set the number of its slots */
    struct pxi_retiring *retiring;
    char *facts;                       /* of this host: agent/monitor/facts.h */
    struct pxi_deaths *deaths;         /* of executors, by tasks that were named */
    struct pxi_agent_devices *devices; /* NULL = none are wanted */
    struct pxi_bans *bans;         /* kernels that are barred from devices; NULL = none is known */
    struct pxi_recorder *recorder; /* NULL = this peer has no journal */
    struct pxi_results *results;   /* on disk; NULL = none are kept there */
    pxi_list contacts;             /* contacts.c */

    pxi_map jobs, executors, runs, branches;
    pxi_list all_jobs, all_executors, all_processes;
    uint32_t n_jobs, n_roots, n_resting, n_lasting;
    bool has_starting_hosts;        /* jobs that no host can run wait for them, */
    bool has_elastic_hosts;         /* and for these, until one has refused the job */
    char why_no_hosts[PX_WHY_SIZE]; /* why peer-up has stopped getting hosts; "" = it has not */
    pxi_map spare_texts;            /* by the handle of their result */
    pxi_list all_spare_texts;
    uint32_t n_printing; /* jobs that have a pxi_printing */
    uint64_t last_executor, last_job;
    /* of the variables that another peer's job has set in this process; 0 = none has */
    uint64_t values_key;
    uint64_t last_notifier; /* number of the executor that was heard last */
    /* until when the result of a run that has just begun is waited for; 0 = it is not */
    uint64_t result_due_ns;
    uint64_t activity; /* counts what came in: a pass without any may sleep */
    /* when to look again whether the program has closed its standard descriptors */
    uint64_t guard_ns;
    _Atomic uint64_t
        excess_ns; /* of the longest known detection time over the default; for any thread */
    bool draining, ending;
    uint64_t subtasks_run;

    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Under lock. */
    uint32_t n_peers;
    bool has_had_peers, expects_hosts; /* the latter are starting, or can be had on demand */
    struct pxi_joins *joins;
    bool drained, closing, emptied;
    uint32_t n_submitted; /* charged by px_job_submit (), until the root is done */
};

#endif
