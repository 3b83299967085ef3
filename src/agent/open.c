/* The beginning and end of an agent, and calls of the api on other threads.
 *
 * Everything that can fail is done before the thread starts. Closing is a series of calls to the loop: leave and
 * finish (until the deadline), hand back the rest, end every executor, end the loop. The log ends before the loop,
 * as the caller's log function may ask the peer for its counters. Threads wait under the agent's lock. */
#include "agent/open.h"

#include <errno.h>
#include <ifaddrs.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/contacts.h"
#include "agent/device/devices.h"
#include "agent/event_loop.h"
#include "agent/host.h"
#include "agent/joins.h"
#include "agent/failover/failover.h"
#include "agent/monitor/facts.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/sampler.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/mismatches.h"
#include "agent/neighbours.h"
#include "agent/process/accounts.h"
#include "agent/process/deaths.h"
#include "agent/process/processes.h"
#include "agent/recall.h"
#include "agent/reload.h"
#include "agent/requests.h"
#include "agent/spare.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "agent/users.h"
#include "base/assert.h"
#include "base/cgroup.h"
#include "base/capacity.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/fixed.h"
#include "base/thread.h"
#include "module/image.h"
#include "net/socket.h"
#include "wire/chain.h"
#include "wire/codec.h"

enum { ALARMS_MAX = 1 << 18 /* one per run at most, and a few */ };
#define PREEMPT_NS (5 * PXI_SECOND)
#define LOG_NS PXI_SECOND /* that closing waits for the reader of the log's last lines */

/* ---- opening --------------------------------------------------------------------------------- */

/* The agent with the parts that its modules define. */
typedef struct whole_agent {
    pxi_agent agent;
    pxi_event_loop loop;
    pxi_spares spares;
    pxi_mail mail;
    pxi_joins joins;
    pxi_mismatches mismatches;
    pxi_requests requests;
    pxi_recalls recalls;
    pxi_host host;
    pxi_users users;
    pxi_retiring retiring;
    pxi_deaths deaths;
} whole_agent;

static pxi_agent *allocate (void)
{
    whole_agent *whole = calloc (1, sizeof *whole);
    if (!whole)
        return NULL;
    pxi_agent *agent = &whole->agent;
    agent->loop = &whole->loop;
    agent->spares = &whole->spares;
    agent->mail = &whole->mail;
    agent->joins = &whole->joins;
    agent->mismatches = &whole->mismatches;
    agent->requests = &whole->requests;
    agent->recalls = &whole->recalls;
    agent->host = &whole->host;
    agent->users = &whole->users;
    agent->retiring = &whole->retiring;
    agent->deaths = &whole->deaths;
    return agent;
}

enum { TEXTS_MAX = 14 };

/* Find the strings of the configuration that are the agent's own. Return their number. */
static size_t find_texts (pxi_agent_config *config, const char **texts[TEXTS_MAX])
{
    const char **all[] = {&config->listen,        &config->announce,     &config->executor,
                          &config->busy_file,     &config->key,          &config->devices,
                          &config->device_helper, &config->stack_option, &config->task_user,
                          &config->keep_results,  &config->journal,      &config->refuse,
                          &config->task_group,    &config->transport};
    static_assert (sizeof all == TEXTS_MAX * sizeof *all, "all of them");
    memcpy (texts, all, sizeof all);
    return TEXTS_MAX;
}

/* Copy all strings, so that none is the caller's if one of the copies fails. */
static bool copy_config (pxi_agent *agent, const pxi_agent_config *config)
{
    const char **texts[TEXTS_MAX];
    bool copied = true;
    agent->config = *config;
    agent->config.name = agent->name;
    agent->config.guest |= config->guest_of != NULL;
    pxi_users_read_weights (config->shares, &agent->users->weights, NULL); /* checked */
    agent->config.shares = NULL;
    agent->config.profile = NULL;  /* the caller's; api/tuning/ has a copy */
    agent->config.guest_of = NULL; /* the caller's; only the id is made of it */
    for (size_t i = find_texts (&agent->config, texts); i-- > 0;) {
        bool is_set = *texts[i] != NULL;
        *texts[i] = is_set ? strdup (*texts[i]) : NULL;
        copied &= *texts[i] || !is_set;
    }
    size_t size = strlen (config->name);
    PXI_ASSERT (size < sizeof agent->name);
    memcpy (agent->name, config->name, size + 1);
    return copied;
}

static void init_state (pxi_agent *agent)
{
    uint64_t seed = agent->config.seed;
    pxi_heap_init (&agent->alarms, ALARMS_MAX);
    pxi_map_init (&agent->jobs, 2 * PXI_JOBS_MAX, seed);
    pxi_map_init (&agent->executors, 1 << 16, seed);
    pxi_map_init (&agent->spare_texts, 2 * PXI_KEPT_RESULTS_MAX, seed);
    pxi_list_init (&agent->all_spare_texts);
    pxi_map_init (&agent->runs, 2 * PXI_ATTEMPTS_MAX, seed);
    pxi_map_init (&agent->branches, 2 * PXI_ATTEMPTS_MAX, seed);
    pxi_map_init (&agent->requests->asks, 2 * PXI_ATTEMPTS_MAX, seed);
    pxi_map_init (&agent->mail->seen, PXI_SEEN_MAX, seed);
    pxi_blobs_init (&agent->blobs);
    pxi_list *lists[] = {&agent->all_jobs,
                         &agent->all_executors,
                         &agent->all_processes,
                         &agent->later,
                         &agent->contacts,
                         &agent->mail->all_seen,
                         &agent->recalls->waited_for,
                         &agent->recalls->late};
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        pxi_list_init (lists[i]);
    agent->program = PXI_PROGRAM_NONE;
    agent->program.stack_option = agent->config.stack_option;
}

pxi_agent *pxi_agent_make (const pxi_agent_config *config)
{
    pxi_agent *agent = allocate ();
    if (!agent)
        return NULL;
    bool copied = copy_config (agent, config);
    pxi_wait_init (&agent->lock, &agent->changed);
    init_state (agent);
    pxi_log_init (&agent->log, config->log, config->log_context, config->log_level);
    agent->empty = pxi_bytes_new (0);
    if (pxi_agent_loop_init (agent) && pxi_look_init (agent) && pxi_lasting_init (agent) &&
        pxi_travel_init (agent) && copied && agent->empty)
        return agent;
    pxi_agent_free (agent);
    return NULL;
}

static px_err open_transport (pxi_agent *agent, char *why)
{
    const pxi_agent_config *config = &agent->config;
    size_t frame_max = config->input_size_max > config->result_size_max ? config->input_size_max
                                                                        : config->result_size_max;
    frame_max += PXI_OUTCOME_MORE_MAX;
    frame_max = frame_max > PXI_PART_BYTES ? frame_max : PXI_PART_BYTES;
    static_assert (PXI_PART_BYTES >= PXI_CHAIN_SIZE_MAX, "what fits a part fits a frame");
    const pxi_transport_config transport = {
        .listen = config->listen,
        .key = config->key,
        .tcp_only = config->tcp_only,
        .name = config->transport,
        .message_size_max = frame_max,
        .excess_ns = pxi_above (config->detect_ns, PXI_DETECT_NS),
        .events = {.received = pxi_mail_received,
                   .on_unreachable = pxi_mail_unreachable,
                   .rekeyed = pxi_recorder_rekey,
                   .notice = pxi_mail_notice,
                   .absent = pxi_mail_absent,
                   .arriving = pxi_mail_arriving,
                   .unreached = pxi_mail_unreached,
                   .reached = pxi_mail_reached},
        .context = agent,
    };
    return pxi_transport_new (&transport, &agent->transport, why);
}

static void fill_modules (pxi_agent *agent, pxi_peer_record *self)
{
    uint32_t n =
        agent->config.programs == PX_PROGRAMS_NONE ? 0 : pxi_registry_size (agent->registry);
    if (agent->config.programs == PX_PROGRAMS_ANY) {
        pxi_programs_open (agent);
        self->flags |= PXI_PEER_PROGRAMS;
    }
    if (agent->config.guest)
        self->flags |= PXI_PEER_GUEST;
    for (uint32_t i = 0; i < n && i < PXI_PEER_MODULES_MAX; i++)
        self->modules[self->n_modules++] = pxi_registry_at (agent->registry, i)->key;
    const pxi_module *builtin = pxi_registry_builtin (agent->registry);
    if (builtin && n < PXI_PEER_MODULES_MAX)
        self->modules[self->n_modules++] = builtin->key;
    if (n > PXI_PEER_MODULES_MAX)
        self->flags |= PXI_PEER_MORE_MODULES;
}

/* Return whether no task can take this process with it: then subtasks that crashed elsewhere may be tried here. */
static bool is_isolated (const pxi_agent *agent)
{
    for (uint32_t i = 0; i < pxi_registry_size (agent->registry); i++) {
        const pxi_module *module = pxi_registry_at (agent->registry, i);
        if (!module->image && !module->is_told)
            return false;
    }
    return agent->config.executor != NULL;
}

/* Tell the core of modules for which the record has no room. A peer that takes programs would get them again. */
static void tell_further_modules (pxi_agent *agent)
{
    for (uint32_t i = PXI_PEER_MODULES_MAX; i < pxi_registry_size (agent->registry); i++) {
        const uint64_t key = pxi_registry_at (agent->registry, i)->key;
        if (agent->config.programs == PX_PROGRAMS_ANY)
            pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_MODULE, .module = key});
    }
}

static px_err open_core (pxi_agent *agent, const pxi_address *address, char *why)
{
    pxi_core_config config = pxi_core_config_default ();
    config.self.id = agent->id;
    config.self.incarnation = agent->incarnation;
    config.self.address = *address;
    config.self.slots = (uint16_t)agent->config.slots;
    config.self.flags = agent->has_broadcasts ? PXI_PEER_ANY_BROADCAST : 0;
    config.has_key = config.relays = agent->config.key != NULL;
    config.relay_bytes_max = pxi_cgroup_memory (&pxi_cgroup_own) / 16; /* tasks need the rest */
    config.self.processor = pxi_facts_processor ();
    config.self.input_max = (uint32_t)agent->config.input_size_max;
    config.self.result_max = (uint32_t)agent->config.result_size_max;
    memcpy (config.self.name, agent->name, sizeof config.self.name);
    fill_modules (agent, &config.self);
    pxi_gpus gpus;
    pxi_capacity_gpus (&gpus);
    config.n_gpus = gpus.n;
    config.memory_mib = (uint32_t)(pxi_capacity_memory_bytes () >> 20);
    config.job_memory_mib = (uint32_t)pxi_limits_of (&agent->config).job_memory_mib;
    config.seed = agent->config.seed;
    config.now_ns = pxi_clock_ns ();
    config.detect_ns = agent->config.detect_ns;
    config.introduce_ns = PXI_MS; /* the first job may begin as soon as its peers are there */
    config.speculation = agent->config.speculation && !pxi_is_fixed (PXI_FIXED_SPECULATION);
    config.ignores_costs = pxi_is_fixed (PXI_FIXED_PLACEMENT);
    config.shared_size_max = agent->config.input_size_max;
    config.isolated = is_isolated (agent);
    config.weights = agent->users->weights.all;
    config.n_weights = agent->users->weights.n;
    if (config.isolated && agent->config.preempt_ns != PX_FOREVER)
        config.preempt_ns = agent->config.preempt_ns ? agent->config.preempt_ns : PREEMPT_NS;
    config.inherits = !agent->config.guest;
    config.has_journal = agent->recorder != NULL;
    config.protocol = pxi_own_release.protocol;
    config.has_fixed_port = address->kind && !strstr (agent->config.listen, ":*");
    config.clocked = true;
    config.known_bytes_max = agent->config.results_size;
    if (agent->config.data_size)
        config.data_bytes_max = agent->config.data_size;
    if (agent->config.outcomes_ns)
        config.outcome_ns = agent->config.outcomes_ns;
    if (agent->config.keep_outcomes_size)
        config.outcomes_bytes_max = agent->config.keep_outcomes_size;
    config.spills_outcomes = !agent->config.guest || agent->recorder;
    agent->facts = pxi_facts_new (&agent->config);
    agent->config.attributes = NULL; /* the caller's */
    config.facts = agent->facts;
    agent->core = pxi_core_new (&config);
    return agent->core ? PX_OK : pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
}

static px_err open_turn (pxi_agent *agent, char *why)
{
    static const pxi_watch loop_watch = {.kind = PXI_WATCH_LOOP};
    pxi_turn *turn = &agent->loop->turn;
    if (pxi_turn_init (turn, (void *)&loop_watch) != PX_OK ||
        !pxi_turn_watch (turn, pxi_transport_fd (agent->transport), (void *)&loop_watch))
        return pxi_fail (PX_ESYSTEM, why,
                         "cannot set up polling of this peer's sockets: %s; check the limit on "
                         "open files (ulimit -n)",
                         strerror (errno));
    return PX_OK;
}

static px_err set_up (pxi_agent *agent, const pxi_address *toward, uint32_t n_toward, char *why)
{
    pxi_address address = {0};
    px_err err = open_transport (agent, why);
    if (err == PX_OK)
        err = pxi_mail_own_address (agent, toward, n_toward, &address, why);
    if (err == PX_OK)
        err = pxi_recorder_open (agent, why);
    if (err == PX_OK)
        err = open_core (agent, &address, why);
    if (err == PX_OK)
        err = open_turn (agent, why);
    if (err == PX_OK)
        err = pxi_devices_open (agent, why);
    if (err != PX_OK)
        return err;
    pxi_recall_open (agent);
    pxi_mail_trace (agent);
    pxi_mail_rest (agent, NULL);
    pxi_host_begin (agent);
    pxi_neighbours_open (agent);
    pxi_retries_schedule (agent);
    pxi_files_begin (agent);
    tell_further_modules (agent);
    err = pxi_recorder_restore (agent, why);
    if (err != PX_OK)
        return err;
    int result = pxi_background_start (&agent->thread, pxi_agent_loop, agent);
    if (result)
        return pxi_fail (PX_ESYSTEM, why,
                         "cannot start a thread: %s; check the limits on processes and memory "
                         "(ulimit -u, ulimit -v)",
                         strerror (result));
    return PX_OK;
}

void pxi_agent_free (pxi_agent *agent)
{
    pxi_contacts_fini (agent); /* they may post letters, */
    pxi_travel_stop (agent);   /* and so may these */
    pxi_look_stop (agent);
    pxi_desktop_fini (&agent->host->desktop);
    pxi_neighbours_close (agent);
    pxi_origin_free (agent->origin);
    pxi_recall_close (agent);
    pxi_recorder_close (agent);
    pxi_agent_loop_fini (agent);
    pxi_devices_free (agent);
    pxi_jobs_fini (agent);
    pxi_lasting_fini (agent);
    pxi_look_fini (agent);
    pxi_mail_fini (agent);
    pxi_core_free (&agent->core);
    pxi_borders_fini (agent);
    free (agent->facts);
    free (agent->accounts);
    pxi_transport_free (&agent->transport);
    pxi_blobs_fini (&agent->blobs);
    pxi_bytes_release (agent->empty);
    pxi_turn_fini (&agent->loop->turn);
    pxi_map *maps[] = {&agent->jobs, &agent->executors, &agent->runs, &agent->branches,
                       &agent->requests->asks};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_fini (maps[i]);
    pxi_heap_fini (&agent->alarms);
    pxi_program_close (&agent->program);
    pxi_travel_fini (agent);
    pxi_registry_free (&agent->registry);
    pthread_cond_destroy (&agent->changed);
    pthread_mutex_destroy (&agent->lock);
    pxi_log_fini (&agent->log);
    const char **texts[TEXTS_MAX];
    for (size_t i = find_texts (&agent->config, texts); i-- > 0;)
        free ((char *)*texts[i]);
    free ((whole_agent *)agent);
}

/* Open the files of executors now, so that they go on as they began, whatever happens to the files. */
static void keep_files (pxi_agent *agent)
{
    pxi_program_open (&agent->program, agent->config.executor);
    agent->program.is_heard = agent->config.return_output;
    agent->program.limits = pxi_limits_of (&agent->config);
    agent->program.n_lanes =
        agent->config.slots < PXI_LANES_MAX ? agent->config.slots : PXI_LANES_MAX;
    agent->program.rights = (pxi_rights){.user = pxi_accounts_for_programs (agent),
                                         .is_confined = agent->config.confine != 0,
                                         .is_idle = agent->config.desktop_ns != 0};
    uint32_t processors = pxi_processors (), slots = agent->config.slots;
    agent->program.threads = processors > slots ? processors / slots : 1;
    for (uint32_t i = 0; i < pxi_registry_size (agent->registry); i++) {
        const pxi_module *module = pxi_registry_at (agent->registry, i);
        if (module->is_first)
            pxi_image_pin (module->image);
    }
}

/* Try whether tasks can have the rights that they are to have. */
static px_err try_rights (pxi_agent *agent, char *why)
{
    char lack[PXI_TRIAL_TEXT_SIZE] = "";
    const pxi_rights *rights = &agent->program.rights;
    if (!rights->user && !rights->is_confined)
        return PX_OK;
    px_err err = pxi_program_try (&agent->program, agent->registry, lack, why);
    for (char *rest = lack, *line; err == PX_OK && (line = strsep (&rest, "\n"));) {
        if (line[0])
            pxi_log (&agent->log, PX_LOG_WARNING, "exec", "%s", line);
    }
    return err;
}

bool pxi_agent_has_broadcasts (const pxi_agent *agent)
{
    return agent->has_broadcasts;
}

px_err pxi_agent_new (const pxi_agent_config *config, unsigned defaults, const pxi_address *toward,
                      uint32_t n_toward, pxi_registry **registry_p, pxi_agent **agent_p, char *why)
{
    pxi_threads_fit_locals ();
    pxi_agent *agent = pxi_agent_make (config);
    if (!agent)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    pxi_digest digest;
    const char *id_name = config->guest_of ? config->guest_of : agent->name;
    pxi_digest_bytes (id_name, strlen (id_name), &digest);
    agent->id = pxi_digest_key (&digest);
    agent->id += !agent->id; /* 0 is no peer */
    if (config->guest_of)
        agent->id = pxi_guest_id (agent->id);
    agent->incarnation = pxi_clock_unix_ns ();
    agent->started_ns = pxi_clock_ns ();
    agent->process = getpid ();
    agent->shares_host = defaults & PXI_DEFAULT_SLOTS;
    agent->has_broadcasts = defaults & PXI_DEFAULT_INPUT;
    agent->origin = pxi_origin_new ();
    agent->registry = *registry_p;
    pxi_users_find_own (agent->users->own);
    px_err err = pxi_accounts_open (agent, why);
    if (err == PX_OK && agent->config.executor)
        keep_files (agent);
    if (err == PX_OK)
        err = try_rights (agent, why);
    if (err == PX_OK)
        err = set_up (agent, toward, n_toward, why);
    if (err != PX_OK) {
        agent->registry = NULL; /* still the caller's */
        pxi_agent_free (agent);
        return err;
    }
    *registry_p = NULL;
    *agent_p = agent;
    return PX_OK;
}

/* ---- closing --------------------------------------------------------------------------------- */

static void drain (pxi_agent *agent, void *argument)
{
    const bool *at_once = argument;
    pxi_event event = {.kind = PXI_EV_DRAIN, .flag = *at_once};
    pxi_jobs_cancel_all (agent);
    pxi_outcomes_end (agent);
    agent->draining = true;
    pxi_agent_step (agent, &event);
}

static void close_executors (pxi_agent *agent, void *argument)
{
    pxi_jobs_close_all (agent);
    pxi_devices_close (agent);
    pxi_processes_end_all (agent);
}

static void stop (pxi_agent *agent, void *argument)
{
    agent->stop = true;
}

/* Wait until *flag is set. Return false if the deadline has passed. */
static bool wait_for (pxi_agent *agent, const bool *flag, uint64_t deadline_ns)
{
    pthread_mutex_lock (&agent->lock);
    while (!*flag && pxi_wait (&agent->lock, &agent->changed, deadline_ns))
        continue;
    bool set = *flag;
    pthread_mutex_unlock (&agent->lock);
    return set;
}

void pxi_agent_close (pxi_agent **agent_p, uint64_t deadline_ns)
{
    pxi_agent *agent = *agent_p;
    if (!agent)
        return;
    *agent_p = NULL;
    pthread_mutex_lock (&agent->lock);
    agent->closing = true;
    pthread_mutex_unlock (&agent->lock);
    bool at_once = deadline_ns <= pxi_clock_ns ();
    pxi_agent_call (agent, drain, &at_once);
    if (!at_once && !wait_for (agent, &agent->drained, deadline_ns)) {
        at_once = true;
        pxi_agent_call (agent, drain, &at_once);
    }
    pxi_agent_call (agent, close_executors, NULL);
    wait_for (agent, &agent->emptied, PX_FOREVER);
    pxi_log_end (&agent->log, LOG_NS);
    pxi_agent_call (agent, stop, NULL);
    pthread_join (agent->thread, NULL);
    pxi_agent_free (agent);
}

bool pxi_agent_is_here (const pxi_agent *agent)
{
    return agent->process == getpid ();
}

void pxi_agent_forget (pxi_agent **agent_p)
{
    pxi_inherited_close (pxi_transport_endpoint ((*agent_p)->transport));
    *agent_p = NULL;
}

/* ---- what the api asks ----------------------------------------------------------------------- */

const pxi_agent_config *pxi_agent_configuration (const pxi_agent *agent)
{
    return &agent->config;
}

const char *pxi_agent_address (const pxi_agent *agent)
{
    return agent->endpoint;
}

const pxi_registry *pxi_agent_registry (const pxi_agent *agent)
{
    return agent->registry;
}

struct contact_call {
    const char *text;
    uint32_t anchor;
    char *why;
    px_err err;
};

static void add_contact (pxi_agent *agent, void *argument)
{
    struct contact_call *call = argument;
    call->err = pxi_contacts_add (agent, call->text, call->anchor, call->why);
}

px_err pxi_agent_keep_joining (pxi_agent *agent, const char *text, uint32_t anchor, char *why)
{
    struct contact_call call = {text, anchor, why, PX_OK};
    pxi_agent_call (agent, add_contact, &call);
    return call.err;
}

px_err pxi_agent_wait_peers (pxi_agent *agent, uint32_t n_peers, uint64_t deadline_ns)
{
    pthread_mutex_lock (&agent->lock);
    while (agent->n_peers < n_peers && deadline_ns &&
           pxi_wait (&agent->lock, &agent->changed, deadline_ns))
        continue;
    bool enough = agent->n_peers >= n_peers;
    pthread_mutex_unlock (&agent->lock);
    return enough ? PX_OK : PX_ETIMEOUT;
}

void pxi_agent_read_stats (pxi_agent *agent, void *argument)
{
    px_stats *stats = argument;
    pxi_transport_stats transport;
    pxi_core_stats (agent->core, stats);
    pxi_transport_count (agent->transport, &transport);
    stats->subtasks_run = agent->subtasks_run;
    stats->messages_sent = transport.messages_sent;
    stats->messages_received = transport.messages_received;
    stats->messages_refused += agent->mail->n_refused + transport.refused;
    stats->bytes_sent = transport.bytes_sent;
    stats->bytes_received = transport.bytes_received;
}

void pxi_agent_stats (pxi_agent *agent, px_stats *stats)
{
    pxi_agent_call (agent, pxi_agent_read_stats, stats);
}

struct others_question {
    pxi_peer_look *looks;
    uint32_t n;
};

static void read_others (pxi_agent *agent, void *argument)
{
    struct others_question *question = argument;
    question->looks = pxi_members_read (agent, &question->n);
}

static px_peer_other other_of (const pxi_agent *agent, const pxi_peer_look *look,
                               const struct ifaddrs *own)
{
    const pxi_address *address = &look->record.address;
    px_peer_other other = {.id = look->record.id,
                           .incarnation = look->record.incarnation,
                           .slots = look->record.slots,
                           .unresponsive = look->unresponsive || look->leaving,
                           .same_host = address->kind && pxi_near_is_among (own, address),
                           .rtt_ns = look->rtt_ns,
                           .detect_ns =
                               pxi_max (agent->config.detect_ns, look->record.detect_ms * PXI_MS),
                           .devices = (look->record.flags & PXI_PEER_DEVICES) != 0,
                           .foreign_guest = !pxi_peer_serves (&look->record, agent->id) ||
                                            pxi_sampler_excludes (agent, &look->record)};
    if (look->slowness_sure && look->slowness_permille)
        other.speed_percent = (uint32_t)(100000 / look->slowness_permille);
    memcpy (other.name, look->record.name, sizeof other.name);
    return other;
}

size_t pxi_agent_others (pxi_agent *agent, px_peer_other *others, size_t n_max)
{
    struct others_question question;
    size_t n = 0;
    struct ifaddrs *own = NULL; /* the loop must not wait for the kernel */
    pxi_agent_call (agent, read_others, &question);
    if (question.n && getifaddrs (&own) != 0)
        own = NULL;
    for (uint32_t i = 0; i < question.n; i++) {
        if (question.looks[i].left)
            continue;
        if (n < n_max)
            others[n] = other_of (agent, &question.looks[i], own);
        n++;
    }
    free (question.looks);
    if (own)
        freeifaddrs (own);
    return n;
}

static void forget_costs (pxi_agent *agent, void *module)
{
    pxi_core_forget_costs (agent->core, *(const uint64_t *)module);
}

void pxi_agent_forget_costs (pxi_agent *agent, uint64_t module)
{
    pxi_agent_call (agent, forget_costs, &module);
}

typedef struct saved_costs {
    uint64_t module;
    pxi_saved_cost *all;
    uint32_t n;
} saved_costs;

static void save_costs (pxi_agent *agent, void *context)
{
    saved_costs *to = context;
    to->n = pxi_core_save_costs (agent->core, to->module, to->all);
}

uint32_t pxi_agent_save_costs (pxi_agent *agent, uint64_t module, pxi_saved_cost *saved)
{
    saved_costs to = {.module = module, .all = saved};
    pxi_agent_call (agent, save_costs, &to);
    return to.n;
}

static void restore_costs (pxi_agent *agent, void *context)
{
    const saved_costs *from = context;
    for (uint32_t i = 0; i < from->n; i++)
        pxi_core_restore_cost (agent->core, &from->all[i]);
}

void pxi_agent_restore_costs (pxi_agent *agent, pxi_saved_cost *saved, uint32_t n)
{
    pxi_agent_call (agent, restore_costs, &(saved_costs){.all = saved, .n = n});
}

pxi_log_sink *pxi_agent_log (pxi_agent *agent)
{
    return &agent->log;
}
