/* Opening a peer: everything that can be wrong with the options is found here, before anything is
 * started, and said in a sentence. The rest is the agent's. */
#include "api/async.h"
#include "api/peer.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/report.h>

#include "agent/borders.h"
#include "agent/discovery.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/sampler.h"
#include "agent/users.h"
#include "api/bundle.h"
#include "api/cluster.h"
#include "api/keep.h"
#include "api/launcher.h"
#include "api/presence.h"
#include "api/tuning/costs.h"
#include "api/tuning/tuning.h"
#include "base/affinity.h"
#include "base/cgroup.h"
#include "base/clock.h"
#include "base/descendants.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/fixed.h"
#include "base/names.h"
#include "base/number.h"
#include "base/print.h"
#include "base/sized.h"
#include "base/tsan.h"
#include "core/need.h"
#include "exec/barrier.h"
#include "exec/port.h"
#include "net/diagnosis.h"
#include "net/key.h"
#include "net/search.h"
#include "net/transport.h"
#include "snapshot/master.h"

enum {
    STACK_SIZE_MIN = 16 << 10, /* less does not hold printf () */
    SIZE_MAX_DEFAULT = 64 << 20,
    JOINS_MAX = 64, /* as many as the core asks at once */
    BRANCH_NUMBER = 64,
    FILES_MIN = 32, /* for px_exec itself, and for a module that is being loaded */
    PROCESSES_MAX = 4000,
    OPEN_FILES = 40, /* descriptors that a peer opens at its start, */
    WORK_FILES = 16, /* and the least that it needs then for some links and an executor */
};
static_assert (PROCESSES_MAX < (int)PXI_DESCENDANTS_MAX, "one more is noticed");
#define STACK_SIZE_MAX ((size_t)1 << 30)
#define PAYLOAD_SIZE_MAX ((size_t)1 << 30) /* what one frame may hold, with room in 32 bits */
#define KEEP_SIZE (UINT64_C (1) << 30)
#define DETECT_MIN_NS (30 * PXI_MS) /* six handshakes, of some ms each */
#define JOIN_TIMEOUT_NS (3 * PXI_SECOND)
/* With a cluster file, a program can go on alone, so it waits less: if all others are off, and if one is slow. */
#define CLUSTER_TIMEOUT_NS PXI_SECOND
#define CLUSTER_SLOW_NS (10 * PXI_SECOND)

/* ---- checks ---------------------------------------------------------------------------------- */

static px_err check_name (const char *name, char *why)
{
    size_t size = strlen (name);
    bool valid = size >= 1 && size <= PX_NAME_SIZE_MAX;
    for (size_t i = 0; i < size && valid; i++)
        valid = isascii (name[i]) && (isalnum ((unsigned char)name[i]) || strchr ("-_.", name[i]));
    if (valid)
        return PX_OK;
    return pxi_fail (PX_EINVAL, why,
                     "the name '%.64s' is not valid: use 1 to %d letters, digits, '-', '_' and '.'",
                     name, PX_NAME_SIZE_MAX);
}

static px_err check_numbers (const pxi_agent_config *config, char *why)
{
    const struct {
        const char *name;
        uint64_t value, min, max;
    } numbers[] = {
        {"slots", config->slots, 1, PXI_SLOTS_MAX},
        {"detect_ns", config->detect_ns, DETECT_MIN_NS, PXI_DETECT_MAX_NS},
        {"stack_size", config->stack_size, config->stack_size ? STACK_SIZE_MIN : 0, STACK_SIZE_MAX},
        {"input_size_max", config->input_size_max, 1, PAYLOAD_SIZE_MAX},
        {"result_size_max", config->result_size_max, 1, PAYLOAD_SIZE_MAX},
        {"log_level", (uint64_t)config->log_level, 0, PX_LOG_DEBUG},
        {"programs", (uint64_t)config->programs, PX_PROGRAMS_LOADED, PX_PROGRAMS_NONE},
    };
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        unsigned long long value = numbers[i].value, min = numbers[i].min, max = numbers[i].max;
        if (value < min || value > max)
            return pxi_fail (PX_EINVAL, why, "%s is %llu, but must be from %llu to %llu",
                             numbers[i].name, value, min, max);
    }
    if (config->branch_number < 0 || config->branch_number > PXI_NUMBER_MAX)
        return pxi_fail (PX_EINVAL, why, "branch_number is %d, but must be from 0 to %d",
                         config->branch_number, PXI_NUMBER_MAX);
    if (!(config->load_max >= 0 && isfinite (config->load_max)))
        return pxi_fail (PX_EINVAL, why, "load_max is %g, but must be a load average of 0 or more",
                         config->load_max);
    return PX_OK;
}

static px_err check_program (const char *what, const char *path, char *why)
{
    if (!path || access (path, X_OK) == 0)
        return PX_OK;
    return pxi_fail (PX_EINVAL, why, "the %s %s cannot be started: %s", what, path,
                     strerror (errno));
}

/* Where all devices are wanted a missing program is one more reason for having none. */
static px_err check_devices (const pxi_agent_config *config, char *why)
{
    if (!config->devices)
        return PX_OK;
    if (!config->device_helper)
        return pxi_fail (
            PX_EINVAL, why,
            "devices are enabled, but device_helper is not set: set it to the path of px_device");
    return strcmp (config->devices, "all") == 0
               ? PX_OK
               : check_program ("device helper", config->device_helper, why);
}

/* Nothing can end a task in this process, and the memory here is not only the job's. */
static px_err check_limits (const pxi_agent_config *config, char *why)
{
    bool any = config->job_memory || config->job_processes || config->task_ns ||
               config->task_files || config->task_user || config->confine;
    if (any && !config->executor)
        return pxi_fail (PX_EINVAL, why,
                         "the options job_memory, job_processes, task_ns, task_files, task_user "
                         "and confine need tasks to run in separate processes: set "
                         "px_peer_options.executor to the path of px_exec");
    if ((config->desktop_ns || config->task_group) && !config->executor)
        return pxi_fail (PX_EINVAL, why,
                         "the options desktop_ns and task_group need tasks to run in separate "
                         "processes: set px_peer_options.executor to the path of px_exec");
    if (config->task_group && config->task_user)
        return pxi_fail (PX_EINVAL, why,
                         "task_group cannot be combined with task_user: set only one of them");
    if (config->task_files && config->task_files < FILES_MIN)
        return pxi_fail (PX_EINVAL, why, "task_files is %u, but an executor needs at least %d",
                         config->task_files, FILES_MIN);
    if (config->job_processes > PROCESSES_MAX)
        return pxi_fail (PX_EINVAL, why, "job_processes is %u, but the maximum is %d",
                         config->job_processes, PROCESSES_MAX);
    return PX_OK;
}

static px_err check_config (const pxi_agent_config *config, char *why)
{
    px_err err = check_name (config->name, why);
    if (err == PX_OK)
        err = check_numbers (config, why);
    if (err == PX_OK)
        err = check_program ("executor", config->executor, why);
    if (err == PX_OK && config->programs == PX_PROGRAMS_ANY && !config->executor)
        err = pxi_fail (PX_EINVAL, why,
                        "programs from other peers must run in separate processes: set "
                        "px_peer_options.executor to the path of px_exec");
    if (err == PX_OK && !pxi_transport_exists (config->transport))
        err = pxi_fail (PX_EINVAL, why, "transport: expected " PXI_TRANSPORTS ", not '%.40s'",
                        config->transport);
    if (err == PX_OK)
        err = check_devices (config, why);
    for (size_t i = 0; err == PX_OK && config->attributes && config->attributes[i]; i++)
        err = pxi_need_check_attribute (config->attributes[i], why) ? PX_OK : PX_EINVAL;
    if (err == PX_OK)
        err = check_limits (config, why);
    if (err == PX_OK)
        err = pxi_users_read_weights (config->shares, &(pxi_weights){0}, why);
    return err;
}

/* ---- defaults -------------------------------------------------------------------------------- */

/* The program of a stored job may have been built with an older header, and have a shorter struct. */
px_err pxi_options_copy (const px_peer_options *given, px_peer_options *options, char *why)
{
    *options = (px_peer_options)PX_PEER_OPTIONS_INIT;
    if (!given)
        return PX_OK;
    if (given->size < offsetof (px_peer_options, slots) || given->size > PXI_SIZED_MAX)
        return pxi_fail (
            PX_EINVAL, why,
            "px_peer_options has the invalid size %zu: initialize it with PX_PEER_OPTIONS_INIT",
            given->size);
    pxi_sized_copy (options, sizeof *options, given, given->size);
    options->size = sizeof *options;
    return PX_OK;
}

/* Host and process say who it is to people; the rest keeps several peers of a process apart. */
static void make_name (char *name, size_t name_size)
{
    char host[256] = "";
    if (gethostname (host, sizeof host - 1) != 0 || !isalnum ((unsigned char)host[0]))
        strcpy (host, "peer");
    for (char *at = host; *at; at++) {
        if (!isalnum ((unsigned char)*at) && *at != '-')
            *at = '\0'; /* the first label only */
        if (!*at)
            break;
    }
    snprintf (name, name_size, "%.14s-%ld-%04x", host, (long)getpid (),
              (unsigned)(pxi_system_seed () & 0xffff));
}

static uint64_t or_default (uint64_t value, uint64_t fallback)
{
    return value ? value : fallback;
}

px_err pxi_options_use (const px_peer_options *options, const char *name, pxi_agent_config *config,
                        char *why)
{
    *config = *options;
    config->name = name;
    config->listen = options->listen ? options->listen : PXI_DEFAULT_LISTEN;
    if (config->devices && strcmp (config->devices, "none") == 0)
        config->devices = NULL;
    uint32_t n_processors = pxi_processors ();
    if (!options->slots)
        config->slots = n_processors < PXI_SLOTS_MAX ? n_processors : PXI_SLOTS_MAX;
    config->detect_ns =
        or_default (options->detect_ns,
                    pxi_is_fixed (PXI_FIXED_DETECTION) ? PXI_FIXED_DETECT_NS : PXI_DETECT_NS);
    config->stack_option = options->stack_option ? options->stack_option : "stack_size";
    config->input_size_max = or_default (options->input_size_max, SIZE_MAX_DEFAULT);
    config->result_size_max = or_default (options->result_size_max, SIZE_MAX_DEFAULT);
    config->seed = or_default (options->seed, pxi_system_seed ());
    if (options->branch_number == PX_NUMBER_DEFAULT)
        config->branch_number = BRANCH_NUMBER;
    config->keep_results_size = or_default (options->keep_results_size, KEEP_SIZE);
    return check_config (config, why);
}

/* ---- modules --------------------------------------------------------------------------------- */

static px_err add_module (pxi_registry *registry, px_err err, pxi_module *module, char *why)
{
    if (err == PX_OK)
        err = pxi_registry_add (registry, &module, why);
    pxi_module_free (&module);
    return err;
}

static px_err load_modules (const px_peer_options *options, bool has_loops,
                            pxi_registry **registry_p, char *why)
{
    pxi_registry *registry = pxi_registry_new ();
    px_err err = registry ? pxi_bundle_check (options, why)
                          : pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (err == PX_OK && options->module) {
        pxi_module *module = NULL;
        err = pxi_module_compiled_in (options->module, &module, why);
        if (err == PX_OK)
            err = pxi_bundle_add (options, module, why);
        err = add_module (registry, err, module, why);
    }
    for (size_t i = 0; err == PX_OK && options->modules && options->modules[i]; i++) {
        pxi_module *module = NULL;
        err = pxi_bundle_load (options, options->modules[i], &module, why);
        err = add_module (registry, err, module, why);
    }
    pxi_module *builtin = NULL;
    if (err == PX_OK && has_loops && (err = pxi_master_module (&builtin, why)) == PX_OK)
        pxi_registry_set_builtin (registry, builtin);
    if (err != PX_OK)
        pxi_registry_free (&registry);
    *registry_p = registry;
    return err;
}

/* ---- joining --------------------------------------------------------------------------------- */

/* The addresses to join that are known now. Of a list that is searched, they only say which network it means. */
struct joins {
    const pxi_membership *membership;
    pxi_address addresses[JOINS_MAX];
    uint32_t n_told; /* of the addresses, the first ones; the others are hints */
    uint32_t n, n_texts;
    bool is_searched;
    bool is_from_file; /* they are those of a cluster file */
    bool may_be_first; /* if this peer is listed itself, it is no error that no other one answers */
};

px_err pxi_options_check_joins (const px_peer_options *options, char *why)
{
    const uint32_t n = pxi_names_count (options->join);
    px_err err = PX_OK;
    bool is_numeric;
    if (n > PXI_LISTED_MAX)
        return pxi_fail (PX_EINVAL, why, "too many addresses to join: the limit is %d",
                         PXI_LISTED_MAX);
    for (uint32_t i = 0; i < n && err == PX_OK; i++)
        err = pxi_address_check (options->join[i], &is_numeric, why);
    return err;
}

/* A name may have several addresses. One that the agent will resolve is left alone. */
static px_err parse_join (const char *text, bool keep, struct joins *joins, char *why)
{
    bool numeric = false;
    uint32_t n = 0, room = JOINS_MAX - joins->n;
    px_err err = pxi_address_check (text, &numeric, why);
    joins->is_searched |= room < PXI_ADDRESSES_MAX;
    if (err != PX_OK || !room || (!numeric && (keep || joins->is_searched)))
        return err;
    err = pxi_address_parse_all (text, joins->addresses + joins->n, numeric ? 1 : PXI_ADDRESSES_MAX,
                                 &n, why);
    joins->n += n;
    return err;
}

/* `any`: a program skips the lines of a cluster file that it cannot use. */
static px_err parse_joins (const px_peer_options *options, bool any, struct joins *joins, char *why)
{
    px_err err = any && !options->keep_joining ? PX_OK : pxi_options_check_joins (options, why);
    joins->n_texts = pxi_names_count (options->join);
    joins->is_searched = joins->n_texts > PXI_SHORT_LIST_MAX;
    for (uint32_t i = 0; i < joins->n_texts && err == PX_OK; i++) {
        err = parse_join (options->join[i], options->keep_joining, joins, why);
        err = any ? PX_OK : err;
        if (i < joins->membership->n_told)
            joins->n_told = joins->n;
    }
    return err;
}

static px_err parse_membership (const px_peer_options *options, const pxi_membership *membership,
                                struct joins *joins, char *why)
{
    char reason[PX_WHY_SIZE] = "";
    const px_err err = parse_joins (options, membership->is_used, joins, reason);
    if (err == PX_OK)
        return PX_OK;
    return membership->is_used
               ? pxi_fail (err, why, "cluster file %s: %s", membership->file.path, reason)
               : pxi_fail (err, why, "%s", reason);
}

/* A slow peer is not waited for beyond the caller's own limit, nor by a peer that keeps joining anyway. */
static px_err wait_joined (pxi_agent *agent, const px_peer_options *options,
                           const struct joins *joins, uint32_t n, char *why)
{
    const uint64_t usual_ns = joins->is_from_file ? CLUSTER_TIMEOUT_NS : JOIN_TIMEOUT_NS;
    const uint64_t slow_ns =
        pxi_max (options->detect_ns, joins->is_from_file ? CLUSTER_SLOW_NS : PXI_SLOW_ANSWER_NS);
    if (!n)
        return PX_OK;
    return pxi_agent_wait_joined (
        agent, options->join, n, or_default (options->join_timeout_ns, usual_ns),
        options->join_timeout_ns || options->keep_joining ? 0 : slow_ns, why);
}

static px_err search (pxi_agent *agent, const pxi_membership *membership, const char *const *texts,
                      bool keeps, char *why)
{
    const uint32_t n = pxi_names_count (texts);
    uint32_t *anchors = calloc (n + 1, sizeof *anchors);
    for (uint32_t i = 0; anchors && i < n; i++)
        anchors[i] = pxi_membership_expects (membership, i);
    const px_err err = anchors ? pxi_discovery_start (agent, texts, anchors, n, keeps) : PX_ENOMEM;
    free (anchors);
    return err == PX_OK ? PX_OK : pxi_fail (err, why, "%s", px_err_text (err));
}

static px_err join_all (pxi_agent *agent, const px_peer_options *options, const struct joins *joins,
                        char *why)
{
    if (!joins->is_searched) {
        for (uint32_t i = 0; i < joins->n; i++)
            pxi_agent_join (agent, &joins->addresses[i],
                            i < joins->n_told ? 0 : joins->membership->anchor);
        return wait_joined (agent, options, joins, joins->n, why);
    }
    px_err err = search (agent, joins->membership, options->join, false, why);
    if (err != PX_OK)
        return err;
    pxi_agent_wait_searched (agent);
    return wait_joined (agent, options, joins, joins->n_texts, why);
}

/* Join the peers that a cluster file names. If none answers, this peer goes on alone. */
static px_err join_cluster (pxi_agent *agent, const px_peer_options *options,
                            const struct joins *joins, const pxi_cluster *file, char *why)
{
    char reason[PX_WHY_SIZE];
    pxi_format (reason, sizeof reason, "%s",
                file->is_managed && !file->n_addresses
                    ? "peer-up has not started any host"
                    : "none of the cluster's host names can be resolved on this network");
    px_err err =
        joins->n || joins->is_searched ? join_all (agent, options, joins, reason) : PX_ENOPEER;
    if (err == PX_OK || err == PX_ESELF)
        return PX_OK;
    if (err != PX_ENOPEER)
        return pxi_fail (err, why, "%s", reason);
    if (!file->expects_hosts)
        pxi_log (pxi_agent_log (agent), PX_LOG_WARNING, PXI_ALONE_SCOPE,
                 "no peer of the cluster in %s answers, so this peer is alone: %s", file->path,
                 reason);
    return PX_OK;
}

px_err pxi_keep_joining (pxi_agent *agent, const pxi_membership *membership,
                         const char *const *texts, char *why)
{
    const uint32_t n = pxi_names_count (texts);
    px_err err = PX_OK;
    if (n > PXI_SHORT_LIST_MAX)
        return search (agent, membership, texts, true, why);
    for (uint32_t i = 0; i < n && err == PX_OK; i++)
        err = pxi_agent_keep_joining (agent, texts[i], pxi_membership_expects (membership, i), why);
    return err;
}

static bool is_alone (pxi_agent *agent)
{
    return pxi_agent_others (agent, &(px_peer_other){0}, 0) == 0;
}

/* Wait for a listed peer, and else for one of the last peers. These are a last resort, or two clusters that have once
 * been merged would never come apart. A peer that has found this one meanwhile is not joined again, but counts. */
static px_err wait_for_any (pxi_agent *agent, const px_peer_options *options,
                            const struct joins *joins, char *why)
{
    const pxi_last_peers *last = &joins->membership->last;
    px_err err = wait_joined (agent, options, joins, joins->n_texts, why);
    /* a longer list has the agent's only search */
    if (err == PX_OK || err == PX_ESELF || !last->n || joins->n_texts > PXI_SHORT_LIST_MAX)
        return err;
    pxi_last_peers_join (last, agent);
    if (err == PX_ENOPEER && is_alone (agent))
        err = pxi_agent_wait_joined (agent, options->join, joins->n_texts + last->n,
                                     CLUSTER_TIMEOUT_NS, 0, why);
    return err == PX_ENOPEER && !is_alone (agent) ? PX_OK : err;
}

/* The first peer of a cluster may start last, or be busy with many newcomers. So silence is no error, and says nothing
 * of keys. If it lasts, agent/contacts.c logs that. Neither is it an error that the only address is this peer's own:
 * all hosts may have the same configuration. Peers of another version may be upgraded next: agent/mismatches.c logs
 * them. A removed peer has got an answer, which agent/borders.c logs. */
static px_err keep_joining (pxi_agent *agent, const px_peer_options *options,
                            const struct joins *joins, char *why)
{
    char reason[PX_WHY_SIZE] = "";
    const uint32_t n = joins->n_texts;
    px_err err = pxi_keep_joining (agent, joins->membership, options->join, why);
    if (err != PX_OK)
        return err;
    err = wait_for_any (agent, options, joins, reason);
    if (err == PX_OK || err == PX_ESELF || err == PX_EVERSION || pxi_agent_is_removed (agent))
        return PX_OK;
    if (err != PX_ENOPEER)
        return pxi_fail (err, why, "%s", reason);
    pxi_log (pxi_agent_log (agent), PX_LOG_WARNING, "view",
             "%s: no answer yet; this peer continues alone, and keeps trying to join",
             n == 1 ? options->join[0] : "the addresses to join");
    return PX_OK;
}

/* ---- public ---------------------------------------------------------------------------------- */

static px_err join (pxi_agent *agent, const px_peer_options *options, pxi_membership *membership,
                    const struct joins *joins, char *why)
{
    pxi_agent_set_anchor (agent, membership->anchor, false);
    pxi_membership_restore (membership, agent);
    if (options->keep_joining)
        return keep_joining (agent, options, joins, why);
    if (membership->is_used)
        return join_cluster (agent, options, joins, &membership->file, why);
    px_err err = join_all (agent, options, joins, why);
    const bool is_alone = err == PX_ESELF || err == PX_ENOPEER;
    return is_alone && joins->may_be_first && pxi_agent_has_met_self (agent) ? PX_OK : err;
}

static px_err open_agent (const px_peer_options *options, pxi_membership *membership,
                          unsigned flags, pxi_agent **agent, char *why)
{
    char name[PX_NAME_SIZE_MAX + 1];
    struct joins joins = {.membership = membership,
                          .is_from_file = membership->is_used,
                          .may_be_first = flags & PXI_OPEN_MAY_BE_FIRST};
    pxi_registry *registry = NULL;
    make_name (name, sizeof name);
    pxi_agent_config config;
    px_err err = pxi_options_use (options, options->name ? options->name : name, &config, why);
    if (err == PX_OK)
        err = parse_membership (options, membership, &joins, why);
    if (err == PX_OK)
        err = load_modules (options, flags & PXI_OPEN_LOOPS, &registry, why);
    if (err != PX_OK)
        return err;
    err = pxi_agent_new (&config,
                         (options->slots ? 0 : PXI_DEFAULT_SLOTS) |
                             (options->input_size_max ? 0 : PXI_DEFAULT_INPUT),
                         joins.addresses, joins.n, &registry, agent, why);
    pxi_registry_free (&registry);
    if (err != PX_OK)
        return err;
    pxi_membership_warn (membership, pxi_agent_log (*agent));
    err = join (*agent, options, membership, &joins, why);
    if (err != PX_OK)
        pxi_agent_close (agent, 0);
    return err;
}

px_err px_key_make (const char *path, char why[PX_WHY_SIZE])
{
    PXI_KEEP_ERRNO;
    return path ? pxi_key_make (path, why)
                : pxi_fail (PX_EINVAL, why, "no path was given for the key file");
}

static void warn_of_files (pxi_agent *agent)
{
    char text[PX_WHY_SIZE];
    const unsigned n = pxi_descriptors_free (WORK_FILES);
    if (n == WORK_FILES)
        return;
    pxi_format (text, sizeof text, "only %u file descriptors are left for connections and tasks",
                n);
    pxi_descriptors_blame (text);
    pxi_log (pxi_agent_log (agent), PX_LOG_WARNING, "net", "%s", text);
}

static px_err open_peer (const px_peer_options *options, pxi_membership *membership, unsigned flags,
                         px_peer **peer_p, char *why)
{
    const size_t n_shipped = pxi_names_count (options->with);
    px_peer *peer = calloc (1, sizeof *peer + n_shipped * sizeof *peer->shipped);
    if (!peer)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    char *directory = n_shipped ? getcwd (NULL, 0) : NULL;
    for (; directory && peer->n_shipped < n_shipped; peer->n_shipped++)
        peer->shipped[peer->n_shipped] =
            pxi_record_key_of_path (directory, options->with[peer->n_shipped]);
    free (directory);
    pthread_mutex_init (&peer->async_lock, NULL);
    pthread_mutex_init (&peer->launcher_lock, NULL);
    pxi_standard_fill ();
    /* For the pools to come: at once while the program has one thread, 6 to 14 ms (a grace period of the
     * kernel) in the middle of the first job otherwise. */
    if (!options->executor)
        pxi_barrier_register ();
    px_err err = open_agent (options, membership, flags, &peer->agent, why);
    if (err != PX_OK) {
        free (peer);
        return why && why[0] ? err : pxi_fail (err, why, "%s", px_err_text (err));
    }
    warn_of_files (peer->agent);
    pxi_log_deliver (pxi_agent_log (peer->agent), PXI_LOG_DELIVER_NS);
    peer->number_rises = options->branch_number == PX_NUMBER_DEFAULT;
    *peer_p = peer;
    return PX_OK;
}

px_err pxi_peer_open (const px_peer_options *given, unsigned flags, px_peer **peer_p, char *why)
{
    PXI_KEEP_ERRNO;
    px_peer_options options;
    pxi_membership membership;
    if (why)
        why[0] = '\0';
    if (!peer_p)
        return pxi_fail (PX_EINVAL, why, "the argument that receives the peer is NULL");
    px_err err = pxi_options_copy (given, &options, why);
    if (err != PX_OK)
        return err;
    const bool is_short = pxi_descriptors_free (OPEN_FILES) < OPEN_FILES;
    const pxi_affinity affinity = pxi_affinity_widen (); /* the peer's threads inherit it */
    pxi_tsan_ignore_begin ();
    pxi_tune_request *request = pxi_tune_request_take (&options);
    err = pxi_membership_use (&membership, &options, why);
    if (err == PX_OK && options.guest && !options.slots)
        options.slots = membership.file.local_slots;
    if (err == PX_OK)
        err = open_peer (&options, &membership, flags, peer_p, why);
    if (err == PX_EINUSE && membership.any_port) { /* another daemon has started at the same time */
        options.listen = membership.any_port;
        err = open_peer (&options, &membership, flags, peer_p, why);
    }
    if (err == PX_OK) {
        (*peer_p)->published = pxi_membership_publish (&membership, (*peer_p)->agent);
        (*peer_p)->presence = pxi_presence_begin ((*peer_p)->agent, &membership);
        (*peer_p)->stays_free = membership.file.not_here && options.guest;
        (*peer_p)->bench_need = pxi_sampler_begin ((*peer_p)->agent, &(*peer_p)->sends_no_snapshot);
        const pxi_tuning_plan plan = {.profile = options.profile,
                                      .tunes = options.tune > 0 ||
                                               (!options.tune && membership.file.tunes),
                                      .reports = flags & PXI_OPEN_REPORTS};
        (*peer_p)->reports = plan.reports;
        (*peer_p)->tuning = pxi_tuning_open ((*peer_p)->agent, &plan, &request);
        (*peer_p)->keeps_costs = options.profile && !options.no_learning;
        if ((*peer_p)->keeps_costs)
            pxi_costs_restore ((*peer_p)->agent);
    }
    pxi_tune_request_free (&request);
    pxi_membership_fini (&membership);
    pxi_tsan_ignore_end ();
    pxi_affinity_restore (&affinity);
    if (err != PX_OK && is_short)
        pxi_descriptors_blame (why);
    return err;
}

px_err px_peer_open (const px_peer_options *given, px_peer **peer_p, char why[PX_WHY_SIZE])
{
    return pxi_peer_open (given, 0, peer_p, why);
}

void px_peer_close (px_peer **peer_p, uint64_t deadline_ns)
{
    PXI_KEEP_ERRNO;
    px_peer *peer = peer_p ? *peer_p : NULL;
    if (!peer)
        return;
    *peer_p = NULL;
    if (peer->lent)
        return;
    pxi_tsan_ignore_begin ();
    pxi_descriptor_close (peer->published);
    if (pxi_agent_is_here (peer->agent)) {
        pxi_async_close (peer);
        pxi_launcher_close (peer);
        const pxi_module *builtin = pxi_registry_builtin (pxi_agent_registry (peer->agent));
        pxi_master *master = builtin ? builtin->master : NULL;
        pxi_master_end (master);
        pxi_presence_end (&peer->presence);
        pxi_tuning_close (peer->tuning);
        if (peer->keeps_costs)
            pxi_costs_save (peer->agent);
        pxi_agent_close (&peer->agent, deadline_ns);
        pxi_master_free (&master);
    } else {
        pxi_agent_forget (&peer->agent);
    }
    pxi_tsan_ignore_end ();
    free (peer);
}

const char *px_peer_address (const px_peer *peer)
{
    return pxi_agent_address (peer->agent);
}

const char *px_peer_name (const px_peer *peer)
{
    return pxi_agent_configuration (peer->agent)->name;
}

px_err px_peer_task_name (const px_peer *peer, const char *task, char name[PX_TASK_NAME_SIZE],
                          char why[PX_WHY_SIZE])
{
    const pxi_registry *registry = pxi_agent_registry (peer->agent);
    const pxi_module *module;
    uint32_t index;
    if (!strchr (task, '.')) {
        module = pxi_registry_module_of (registry, task, why);
        if (!module)
            return PX_ENOTASK;
        snprintf (name, PX_TASK_NAME_SIZE, "%s.%s", module->name, task);
        return PX_OK;
    }
    px_err err = pxi_registry_task (registry, task, &module, &index, why);
    if (err == PX_OK)
        snprintf (name, PX_TASK_NAME_SIZE, "%s", task);
    return err;
}

px_err px_peer_wait (px_peer *peer, uint32_t n_peers, uint64_t deadline_ns)
{
    return pxi_agent_is_here (peer->agent)
               ? pxi_agent_wait_peers (peer->agent, n_peers, deadline_ns)
               : PX_ESTATE;
}

px_err px_peer_join (px_peer *peer, const char *address)
{
    PXI_KEEP_ERRNO;
    pxi_address parsed[PXI_ADDRESSES_MAX];
    uint32_t n = 0;
    if (!pxi_agent_is_here (peer->agent))
        return PX_ESTATE;
    px_err err = address ? pxi_address_parse_all (address, parsed, PXI_ADDRESSES_MAX, &n, NULL)
                         : PX_EADDRESS;
    for (uint32_t i = 0; i < n; i++)
        pxi_agent_join (peer->agent, &parsed[i], 0);
    return err;
}

px_err px_peer_stats (px_peer *peer, px_stats *stats)
{
    PXI_KEEP_ERRNO;
    px_stats all = {0};
    size_t size = stats ? stats->size : 0;
    if (size < sizeof stats->size || size > PXI_SIZED_MAX)
        return PX_EINVAL;
    if (!pxi_agent_is_here (peer->agent))
        return PX_ESTATE;
    pxi_agent_stats (peer->agent, &all);
    all.size = size < sizeof all ? size : sizeof all;
    memcpy (stats, &all, all.size);
    return PX_OK;
}

px_err px_peer_usage (px_peer *peer, px_usage_fn *told, void *context)
{
    PXI_KEEP_ERRNO;
    if (!peer || !told)
        return PX_EINVAL;
    return pxi_agent_is_here (peer->agent) ? pxi_agent_usage (peer->agent, told, context)
                                           : PX_ESTATE;
}

px_err px_peer_backlog (px_peer *peer, uint64_t deadline_ns, uint64_t *n_queued)
{
    PXI_KEEP_ERRNO;
    if (!peer || !n_queued)
        return PX_EINVAL;
    if (!pxi_agent_is_here (peer->agent))
        return PX_ESTATE;
    *n_queued = pxi_backlog_collect (peer->agent, deadline_ns);
    return PX_OK;
}

/* The caller's structs may be shorter than ours, or longer: then the rest of each is 0. */
size_t px_peer_others_sized (px_peer *peer, void *others, size_t other_size, size_t n_max)
{
    PXI_KEEP_ERRNO;
    size_t n_room = n_max < PXI_VIEW_MAX ? n_max : PXI_VIEW_MAX;
    px_peer_other *found =
        pxi_agent_is_here (peer->agent) ? calloc (n_room + 1, sizeof *found) : NULL;
    size_t n = found ? pxi_agent_others (peer->agent, found, n_room) : 0;
    for (size_t i = 0; i < n && i < n_room; i++) {
        void *other = (char *)others + i * other_size;
        memset (other, 0, other_size);
        pxi_sized_copy (other, other_size, &found[i], sizeof *found);
    }
    free (found);
    return n;
}
