/* An alarm samples the jobs whose root is here. Records are written at once, because a program may exit without closing
 * its peer, and the dispatcher of a build outlives the build. */
#include "agent/monitor/sampler.h"

#include <dirent.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/monitor/facts.h"
#include "agent/monitor/idle.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/samples.h"
#include "agent/monitor/state.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "net/socket.h"

#define PERIOD_MIN_NS (2 * PXI_MS)
enum {
    PERIOD_PART = 1000, /* the period grows with the peer's age, which bounds the file */
    PEERS_EVERY = 16,   /* samples between two looks at the view and the sockets */
    BACKLOG_MIN = 8192, /* bytes; more than messages about tasks take */
};

struct pxi_sampler {
    int fd;
    char need[PXI_NEED_SIZE];
    pxi_agent_alarm alarm;
    pxi_sample last;
    pxi_idle idle; /* in the last record */
    uint64_t n_samples;
    bool has_jobs;
    bool is_sending, was_sending;         /* at the last look, and in the last record */
    uint32_t slots;                       /* that run subtasks of these jobs */
    atomic_uint loop_threads, loop_slots; /* threads of a parallel loop: now, and of the last one */
    uint64_t view;                        /* checksum of the peers that were recorded last */
};

/* ---- peers ------------------------------------------------------------------------------------ */

static bool may_work (const pxi_agent *agent, const pxi_peer_look *look)
{
    return look->record.slots && !look->unresponsive && !look->leaving &&
           pxi_peer_serves (&look->record, agent->id);
}

static void record_peers (pxi_agent *agent, pxi_sampler *sampler)
{
    uint32_t n;
    uint64_t view = 0;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    for (uint32_t i = 0; i < n; i++)
        view += may_work (agent, &looks[i]) ? pxi_mix64 (looks[i].record.id) : 0;
    for (uint32_t i = 0; i < n && view != sampler->view; i++) {
        const pxi_peer_record *peer = &looks[i].record;
        if (may_work (agent, &looks[i]))
            dprintf (sampler->fd, "peer %u %d %d %s\n", (unsigned)peer->slots,
                     peer->address.kind && pxi_near_is_this_host (&peer->address),
                     (peer->flags & PXI_PEER_GUEST) != 0, peer->name);
    }
    sampler->view = view;
    free (looks);
}

/* ---- sockets ---------------------------------------------------------------------------------- */

static bool has_backlog (int fd)
{
    int protocol = 0, n_bytes = 0;
    socklen_t size = sizeof protocol;
    return getsockopt (fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &size) == 0 &&
           protocol == IPPROTO_TCP && ioctl (fd, SIOCOUTQ, &n_bytes) == 0 && n_bytes >= BACKLOG_MIN;
}

/* The transport counts a message when it is queued, which may be seconds before a slow link has carried it. Only the
 * kernel knows this for all transports, since ZeroMQ hides its sockets. */
static bool is_sending (void)
{
    bool is_found = false;
    DIR *all = opendir ("/proc/self/fd");
    for (const struct dirent *at; all && !is_found && (at = readdir (all));)
        is_found = at->d_name[0] != '.' && has_backlog ((int)strtol (at->d_name, NULL, 10));
    if (all)
        closedir (all);
    return is_found;
}

/* ---- samples ---------------------------------------------------------------------------------- */

static void add_job (pxi_agent *agent, const pxi_agent_job *job, pxi_sample *to)
{
    const pxi_opened here = pxi_idle_count_opened (agent, job->id);
    uint64_t nearest;
    const uint64_t running = pxi_core_running (agent->core, job->id);
    const bool fits = pxi_core_fits (agent->core, job->id, &nearest);
    /* The core learns that the last subtask was taken only when it asks for one. With a free slot here, none waits. */
    const bool has_room = fits && job->active < (job->has_slots ? job->slots : agent->config.slots);
    const uint64_t waiting = has_room ? 0 : pxi_core_waiting (agent->core, job->id);
    /* Threads update their counts only now and then, and spawned subtasks are counted when they end. */
    const uint64_t counted = pxi_above (here.known, here.done);
    const bool is_root_alone = !counted && !waiting && running == 1 && job->active;
    /* A peer that only submits runs no subtasks, only the root. */
    const uint64_t subtasks = pxi_above (running, agent->config.busy_file ? job->active : 0);
    to->open += is_root_alone ? 0 : pxi_max (counted, subtasks + waiting);
    to->known += here.known;
    to->running += running;
    to->waiting += waiting;
}

/* The peers of peer-run and peer-cc that only submit have a busy file that always exists. */
static void note_job (const pxi_agent *agent, pxi_sampler *sampler, const pxi_root *root)
{
    sampler->has_jobs = true;
    if (!agent->config.busy_file &&
        !pxi_need_distance (root->need, agent->facts ? agent->facts : ""))
        sampler->slots = agent->config.slots;
}

static void record_idle (const pxi_agent *agent, pxi_sampler *sampler, const pxi_idle *idle)
{
    char line[16 * PXI_IDLE_CAUSES] = "";
    pxi_printer to = {line, sizeof line, 0};
    for (uint32_t cause = 0; cause < PXI_IDLE_CAUSES; cause++)
        pxi_print (&to, " %u", idle->slots[cause]);
    dprintf (sampler->fd, "idle %" PRIu64 " %u %u%s\n", agent->id, idle->n_stalled,
             idle->n_saturated, line);
    sampler->idle = *idle;
}

static void record_sample (pxi_agent *agent, pxi_sampler *sampler)
{
    pxi_transport_stats transport;
    pxi_transport_count (agent->transport, &transport);
    pxi_sample now = {.at_ns = sampler->last.at_ns,
                      .bytes = transport.bytes_sent + transport.bytes_received};
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (job->root && !pxi_root_is_done (job->root)) {
            note_job (agent, sampler, job->root);
            add_job (agent, job, &now);
        }
    }
    const uint32_t n_threads = sampler->loop_threads;
    if (n_threads) { /* its further items could use other hosts */
        now.running += n_threads;
        now.waiting++;
        now.open += n_threads + 1;
    }
    now.slots = sampler->has_jobs ? sampler->slots : sampler->loop_slots;
    /* A peer that has never submitted a job, such as the one with the slots of peer-run, would count bytes twice. */
    const bool has_turned = sampler->is_sending != sampler->was_sending;
    const pxi_idle idle = pxi_idle_of_all (agent);
    const bool has_new_causes = memcmp (&idle, &sampler->idle, sizeof idle) != 0;
    if (!(sampler->has_jobs || now.slots) ||
        (!has_turned && !has_new_causes && memcmp (&now, &sampler->last, sizeof now) == 0))
        return;
    now.at_ns = pxi_clock_ns ();
    pxi_sample_write (sampler->fd, agent->id, &now);
    if (has_turned)
        dprintf (sampler->fd, "sending %" PRIu64 " %d\n", agent->id, sampler->is_sending);
    if (has_new_causes)
        record_idle (agent, sampler, &idle);
    sampler->was_sending = sampler->is_sending;
    sampler->last = now;
}

static void ring (pxi_agent *agent, void *owner)
{
    pxi_sampler *sampler = owner;
    const uint64_t period_ns =
        pxi_max (PERIOD_MIN_NS, (pxi_clock_ns () - agent->started_ns) / PERIOD_PART);
    if (sampler->n_samples++ % PEERS_EVERY == 0) {
        record_peers (agent, sampler);
        sampler->is_sending = sampler->has_jobs && is_sending ();
    }
    record_sample (agent, sampler);
    pxi_agent_alarm_after (agent, &sampler->alarm, ring, sampler, period_ns);
}

void pxi_sampler_note_loop (pxi_agent *agent, uint32_t n_threads)
{
    pxi_sampler *sampler = agent ? agent->look->sampler : NULL;
    if (sampler && n_threads)
        sampler->loop_slots = n_threads;
    if (sampler)
        sampler->loop_threads = n_threads;
}

void pxi_sampler_end_root (pxi_agent *agent, pxi_root *root)
{
    pxi_sampler *sampler = agent->look->sampler;
    if (!sampler)
        return;
    note_job (agent, sampler, root);
    record_peers (agent, sampler);
    record_sample (agent, sampler);
    const pxi_agent_job *job = pxi_jobs_find (agent, root->id);
    pthread_mutex_lock (&root->lock);
    dprintf (sampler->fd, "job %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 "\n",
             root->progress.work_ns, root->progress.scheduling_ns, root->progress.duplicate_ns,
             root->progress.subtasks_done, job ? job->redone : root->progress.redone);
    for (size_t i = 0; i < root->chain.n_shares; i++) {
        const px_job_share *share = &root->chain.shares[i];
        if (share->peer_id != agent->id ||
            !agent->config.busy_file) /* else only the root has run */
            dprintf (sampler->fd, "worked %s\n", share->peer_name);
    }
    for (uint32_t i = 0; i < root->n_bystanders; i++)
        dprintf (sampler->fd, "unused %d %s %s\n", (int)root->bystanders[i].peer.cause,
                 root->bystanders[i].peer.peer_name, root->bystanders[i].peer.why);
    pthread_mutex_unlock (&root->lock);
}

/* ---- beginning and end ------------------------------------------------------------------------ */

static bool read_request (pxi_sampler *to, bool *is_alone)
{
    char line[sizeof "limit 0 \n" + PXI_NEED_SIZE] = "";
    const char *need = line + strlen ("limit 0 ");
    if (pxi_file_read_at (to->fd, line, sizeof line - 1, 0) <= 0 ||
        strncmp (line, "limit ", strlen ("limit ")) != 0)
        return false;
    *is_alone = line[strlen ("limit ")] == '1';
    pxi_format (to->need, sizeof to->need, "%.*s", (int)strcspn (need, "\n"), need);
    return true;
}

static void start (pxi_agent *agent, void *sampler)
{
    agent->look->sampler = sampler;
    pxi_facts_clear_rank (agent->facts);
    pxi_core_screen_peers (agent->core);
    ring (agent, sampler);
}

const char *pxi_sampler_begin (pxi_agent *agent, bool *is_alone)
{
    const int fd = pxi_samples_open (secure_getenv (PXI_BENCH_VARIABLE));
    pxi_sampler *sampler = fd >= 0 ? calloc (1, sizeof *sampler) : NULL;
    if (sampler)
        sampler->fd = fd;
    if (!sampler || !read_request (sampler, is_alone)) {
        free (sampler);
        pxi_descriptor_close (fd);
        return NULL;
    }
    dprintf (fd, "process %ld\n", (long)getpid ());
    pxi_agent_call (agent, start, sampler);
    return sampler->need;
}

void pxi_sampler_fini (pxi_agent *agent)
{
    pxi_sampler *sampler = agent->look->sampler;
    if (!sampler)
        return;
    pxi_agent_alarm_off (agent, &sampler->alarm);
    pxi_descriptor_close (sampler->fd);
    free (sampler);
    agent->look->sampler = NULL;
}

bool pxi_sampler_excludes (const pxi_agent *agent, const pxi_peer_record *peer)
{
    const pxi_sampler *sampler = agent->look->sampler;
    return sampler && pxi_need_excludes (sampler->need, peer->name, peer->flags & PXI_PEER_GUEST);
}
