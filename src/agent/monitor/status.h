/* Questions to peers about their work, for people and tools (peer-top). The answers are JSON, which
 * agent/monitor/report.c writes. The questions are no part of the protocol, and never reach the core. */
#ifndef PXI_AGENT_MONITOR_STATUS_H
#define PXI_AGENT_MONITOR_STATUS_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/peer.h>

/* The body of a question about jobs only. */
#define PXI_STATUS_JOBS "jobs"
/* The body of a question about what the peer has done over the last minutes. A blank and the `clock_ms` of an earlier
 * answer may follow: then the lists have only what is newer. */
#define PXI_STATUS_ACTIVITY "activity"
/* As a further frame of any question: the answer need not name other peers, neither in `peers` nor in `gone`. */
#define PXI_STATUS_ALONE "alone"
/* Behind it stand a blank and the id of a job, which the peer cancels: see agent/failover/cancel.c. It answers {name,
 * version, cancel ("cancelled", "told" the submitter's peer, "refused", "unknown": the job does not run there),
 * why}. */
#define PXI_STATUS_CANCEL "cancel"
/* The body of a question about errors. A blank and the id of a job may follow. The answer has id, peers, and
 * descriptions {job id: description} of running and finished jobs with errors. Only a trusted link gets details. */
#define PXI_STATUS_ERRORS "errors"
/* The body of a question whose answer has only id, `finished` (see below) and finished_left_out. That list goes back as
 * far as outcomes are kept. Its descriptions have details if the link is trusted. */
#define PXI_STATUS_FINISHED "finished"
/* Behind it may stand a list of removed hosts (store/removals.h), which the peer merges into its own. The answer begins
 * as the usual one, and has peers, gone [{name, address}], removed (its list), and saved (that list is on disk). */
#define PXI_STATUS_REMOVED "removed\n"

enum {
    PXI_FINISHED_KEPT_MS = 3600000, /* time for which a finished job is recent */
    PXI_STATUS_SIZE_MAX = 4 << 20,  /* bytes of one answer: 1,024 peers and 4,096 runs fit */
    PXI_STATUS_PEERS_MAX = 1024,    /* asked in one collection */
    PXI_ROSTER_MAX = 1000,          /* jobs in one answer: 250 KB */
};

/* Called once for each peer that answers, in the order of the answers, on the caller's thread.
 * `answer`, an object, lives for the call. Its members:
 *   name, id, incarnation, address, version, host_busy, draining, guest (booleans; a guest is there for jobs of its own
 *                only), slots, slots_used
 *   anchor     see core/members/borders.c. Each entry of `peers` has one, too
 *   host, user, host_id (equal for the peers of one host), shares_host (its slots are the processors of that host)
 *   full_disk  a directory of the peer whose disk is full; "" = none
 *   users      [{user, running, suspended, slot_ms}]: the 32 who have had the most slot time here
 *   resources  {cpus, memory_bytes, gpus: each {reserved (by tasks here), total}}
 *   facts      {what jobs can need of the host (core/need.h): values, apart by blanks}
 *   stats      {each name of PX_STATS: number}
 *   sizes      {runs, subtasks, attempts, branches, leases, reservations, probes, jobs, takes}
 *   modules    [{name, digest}]
 *   devices    [{device (its number here), index (as px_device lists it), name, platform, class ("cpu", "gpu",
 *                "accelerator"), memory_bytes, state ("off": no helper yet, "starting", "ready", "ending",
 *                "quarantined", "absent"), pid (of its helper), running, waiting (chunks), reason (of its last
 *                failure), tasks [{task, chunks, items, items_per_s, failures (in a row), why (the last), barred (the
 *                device runs it no more)}]}]
 *   devices_why  why there is none, though some are wanted; or why some of the host's are missing
 *   peers      [{name, id, address, streams (it takes them at that port), slots, rtt_us,
 *                bytes_per_s, slowness_permille (run times there,
 *                of those here; 0 = not known), heard_ms_ago, unresponsive, leaving, master,
 *                detect_ms (its detection time; 0 = not known),
 *                worker}]
 *   mismatches [{name (or its address), address, protocol, why (with both hosts and releases)}]: hosts that refuse this
 *                peer's protocol version. Answers about jobs and activity have the list, too.
 *   jobs       [{origin, number, module, task, name, mine, age_ms, slots, active, executor_pid (0 =
 *                in this process), runs, surplus, bystanders (of a job submitted there: which peers do not help)}]
 *   runs       [{run, task, job_origin, job_number, master (0 = own), attempt, age_ms}]
 *   away       [{subtask, attempt, peer, job_origin, job_number, age_ms}]
 *   costs      [{task, n, expected_us, real_us, expected_bytes, real_bytes (sums over n),
 *                quality_permille (median of real over expected run time), samples, low_us, usual_us,
 *                high_us (of the next one of the size met last, here)}]
 *   links      number
 *   why        one sentence: why what waits does not move; held_up is false if it names no obstacle
 * Ids are decimal strings: they do not fit a JSON number.
 *
 * An answer about jobs has name, id, peers (only with address, streams, unresponsive and leaving), and:
 *   roster     [{id (26 digits: wire/id.h), name (module.task), submitter, since (Unix time in seconds; 0 = not known),
 *                done, known (subtasks), has (what this peer has: it "runs" the root, "keeps" the root, "works" for the
 *                job, knows that the job is "done", "failed" or "cancelled", or has "lost" the master that it worked
 *                for), user, priority; if it is periodic: every, next, last (seconds), last_failed, last_failures;
 *                description (agent/description.h), with details and inputs for a trusted link}]
 *   users      as above
 *   roster_left_out  jobs for which there was no room
 *
 * An answer about the peer's activity has at most 64 KiB. It has name, id, incarnation, address, version, age_ms,
 * host_busy, draining, files_short, slots, slots_used, stats, links, why, peers (with many, only as above), and:
 *   host, user, host_id, shares_host, resources, full_disk, as above
 *   slow       [{name, slowness_permille, rtt_ms}]: peers that are slow or far as seen from here; 0 = not in that way
 *   clock_ms   this peer's monotonic clock, which all times below are readings of
 *   kinds      [full names of tasks]: other lists name them by their index here, -1 = not known
 *   jobs       [{id, name, submitter, user, has (as above), age_ms, done, known (subtasks), why (it is not faster;
 *                "" = not known here), bystanders, points [{point, number in force}],
 *                kinds [{kind, done, known, running, failed, mean_us}]}]
 *                A job that is listed under another one has that one's id as part_of.
 *   descriptions  {job id: description without details (agent/description.h)}
 *   finished   [{id, name, submitter, user, state, ended_ms, run_ms, description}], the latest first. It is left out if
 *                it has not changed since the question's clock_ms.
 *   jobs_cut   jobs for which there was no room
 *   roots_cut  those of them whose root runs or waits here, without parts of other jobs
 *   lanes      for each slot, what it has done in the last five minutes, the oldest first: [[kind, job (its place in
 *                `jobs`; -1 = it has ended), begin_ms, end_ms (0 = still runs), n (subtasks that have ended in it)]].
 *                Short tasks that follow each other share a bar. If the question has a clock_ms, bars that have changed
 *                since then come again.
 *   owners     for each bar of `lanes`, its job even if that has ended: a place in `job_ids`, from 1; 0 = not known
 *   lanes_cut  true = some bars did not fit
 *   failures   [{kind, job, job_id, peer, attempts, message, at_ms, shown (by px_task_show_failure ()), unit and
 *                summary (by px_task_show_unit_failure ())}] of tasks here, the newest first, at most 32
 *   gone       members of the last day that are not there: [{name, address, heard_ms_ago, left (true = it has said so),
 *                restarts (since this peer has met it)}], the latest first, at most 32
 *   memory     {total_bytes, available_bytes, jobs_bytes (resident, of executor processes and what they have started)}
 *   distribution_permille  share of the processor time of all slots that distribution has taken lately */
struct json_t;
typedef void pxi_status_fn (void *context, const char *address, const struct json_t *answer);
typedef void pxi_status_note_fn (const char *notice);

typedef struct pxi_status_question {
    const char *const *addresses; /* "tcp://127.0.0.1:5555" */
    uint32_t n_addresses;
    /* the addresses are ways into one cluster, as in a cluster file: most may be down, or unknown names */
    bool is_any_enough;
    /* the last n_hints addresses are only remembered, so their answers count only if they have this anchor */
    uint32_t n_hints, anchor;
    bool reach;      /* also every peer that is named in an answer and has an address, each once */
    const char *key; /* file of the cluster's key; NULL = none */
    const char *transport; /* as in px_peer_options */
    const char *about;     /* PXI_STATUS_JOBS; NULL = everything */
    bool wants_views; /* each peer names all that it knows; else only a few do in a large cluster */
    /* of pxi_status_collect (): asked afterwards of those that have answered, for `about`, `answer` and `context` */
    const struct pxi_status_question *next;
    uint64_t timeout_ns;
    /* If this is not NULL, pxi_status_collect () waits beyond timeout_ns for peers that accept connections: for the
     * first answer, and for peers with a raised detection time. The function gets a notice for the user. */
    pxi_status_note_fn *note_slow;
    /* An object that gets the hosts of another version by their names: those that refuse the question, and with
     * `reach` the `mismatches` of the answers. May be NULL. */
    struct json_t *mismatches;
    pxi_status_fn *answer;
    void *context;
} pxi_status_question;

/* Blocks until all have answered, or none has for timeout_ns. *n_answers and *n_asked may be NULL. Opens and
 * closes a link of its own: any thread, no px_peer needed.
 * PX_EADDRESS, PX_ENOPEER (nobody answered: `why` names the addresses), PX_EVERSION, PX_ECONFIG (the key),
 * PX_ESYSTEM, PX_ENOMEM. `why` (PX_WHY_SIZE bytes) may be NULL. */
px_err pxi_status_collect (const pxi_status_question *question, uint32_t *n_answers,
                           uint32_t *n_asked, char *why);

/* Asks the same peers again and again, along links that stay open. Strings of the question must live as long. If the
 * last answer of a peer had a `clock_ms`, the next question to that peer says it behind `about`. One thread at a
 * time. */
typedef struct pxi_status_watch pxi_status_watch;
/* Errors as pxi_status_collect (), without those of peers. Asks all addresses. */
px_err pxi_status_watch_new (const pxi_status_question *question, pxi_status_watch **watch,
                             char *why);
/* Ask all peers again that are known so far. */
void pxi_status_watch_ask (pxi_status_watch *watch);
/* Take answers until the deadline, or until all peers have answered that did so the last time: then return true. */
bool pxi_status_watch_wait (pxi_status_watch *watch, uint64_t deadline_ns);
/* May block for 200 ms. NULL inside is fine. */
void pxi_status_watch_free (pxi_status_watch **watch);

/* Return an entry of `mismatches`. */
struct pxi_refuser;
struct json_t *pxi_status_mismatch (const struct pxi_refuser *host, const char *why);

/* One address, no reach: *json is the caller's to free (). Errors as above. */
px_err pxi_status_ask (const char *address, const char *key, uint64_t timeout_ns, char **json,
                       char *why);

#endif
