/* The body of an answer to a status question: everything that a person who looks at a cluster wants
 * to know of one peer. Its members are described in agent/monitor/status.h. */
#include "agent/monitor/report.h"

#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/blob.h"
#include "agent/borders.h"
#include "agent/device/bans.h"
#include "agent/device/devices.h"
#include "agent/host.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/state.h"
#include "agent/monitor/status.h"
#include "agent/mail.h"
#include "agent/mismatches.h"
#include "agent/open.h"
#include "agent/process/executors.h"
#include "agent/process/processes.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/disk.h"
#include "base/file.h"
#include "base/print.h"
#include "core/why.h"
#include "store/locator.h"
#include "wire/id.h"
#include "wire/text.h"

enum { RUNS_MAX = 4096, AWAY_MAX = 4096 };

static json_t *id_text (uint64_t id)
{
    char text[24];
    snprintf (text, sizeof text, "%" PRIu64, id);
    return json_string (text);
}

json_t *pxi_report_job_id (pxi_job_id job)
{
    char id[PXI_ID_SIZE];
    pxi_id_print (job, 0, id);
    return json_string (id);
}

json_t *pxi_report_set (json_t *object, const pxi_report_member *members)
{
    for (; members->name; members++)
        json_object_set_new (object, members->name, members->value);
    return object;
}

static json_t *number (uint64_t value)
{
    return json_integer ((json_int_t)value);
}

static json_t *age_ms (uint64_t now_ns, uint64_t then_ns)
{
    return number (now_ns > then_ns ? (now_ns - then_ns) / PXI_MS : 0);
}

static json_t *make_stats (const px_stats *stats)
{
    json_t *object = json_object ();
#define MEMBER(name, text) json_object_set_new (object, #name, number (stats->name));
    PX_STATS (MEMBER)
#undef MEMBER
    return object;
}

/* Make an object of the facts that jobs can need: name -> values, with blanks between them. */
static json_t *make_facts (const pxi_agent *agent)
{
    json_t *object = json_object ();
    const char *next = agent->facts;
    for (const char *line = next; line && *line; line = next) {
        size_t name_size = strcspn (line, "="), size = strcspn (line, "\n");
        char name[PXI_ATTRIBUTE_SIZE];
        snprintf (name, sizeof name, "%.*s", (int)name_size, line);
        json_object_set_new (object, name,
                             json_stringn (line + name_size + 1, size - name_size - 1));
        next = line + size + (line[size] == '\n');
    }
    return object;
}

static json_t *make_sizes (const pxi_agent *agent)
{
    pxi_core_sizes sizes;
    pxi_core_sizes_read (agent->core, &sizes);
    return PXI_SET (
        json_object (), {"runs", number (sizes.runs)}, {"subtasks", number (sizes.subtasks)},
        {"attempts", number (sizes.attempts)}, {"branches", number (sizes.branches)},
        {"leases", number (sizes.leases)}, {"reservations", number (sizes.reservations)},
        {"probes", number (sizes.probes)}, {"jobs", number (sizes.jobs)},
        {"takes", number (sizes.takes)}, {"slots_used", number (sizes.slots_used)},
        {"slots_leased", number (sizes.slots_leased)}, {"timers", number (sizes.timers)},
        {"memory_bytes", number (sizes.memory_bytes)},
        {"blobs", number (pxi_blobs_count (&agent->blobs))},
        {"executions", number (pxi_map_size (&agent->executors))});
}

static json_t *takes_streams (const pxi_peer_look *look)
{
    return json_boolean (look->record.address.has_streams);
}

json_t *pxi_report_address (const pxi_peer_look *look)
{
    char address[64] = "";
    if (look->record.address.kind)
        pxi_address_print (&look->record.address, address);
    return PXI_SET (json_object (), {"address", json_string (address)},
                    {"anchor", number (look->record.anchor)}, {"streams", takes_streams (look)},
                    {"detect_ms", number (look->record.detect_ms)},
                    {"unresponsive", json_boolean (look->unresponsive)},
                    {"leaving", json_boolean (look->leaving)});
}

json_t *pxi_report_peer (const pxi_peer_look *look)
{
    char address[64] = "";
    if (look->record.address.kind)
        pxi_address_print (&look->record.address, address);
    uint64_t heard_ms =
        look->heard_ns_ago == UINT64_MAX ? UINT64_MAX / PXI_MS : look->heard_ns_ago / PXI_MS;
    return PXI_SET (
        json_object (), {"name", json_string (look->record.name)},
        {"id", id_text (look->record.id)}, {"address", json_string (address)},
        {"anchor", number (look->record.anchor)}, {"streams", takes_streams (look)},
        {"slots", number (look->record.slots)}, {"rtt_us", number (look->rtt_ns / 1000)},
        {"bytes_per_s", number (look->bytes_per_s)},
        {"slowness_permille", number (look->slowness_permille)},
        {"heard_ms_ago", number (heard_ms)}, {"unresponsive", json_boolean (look->unresponsive)},
        {"leaving", json_boolean (look->leaving)}, {"master", json_boolean (look->master)},
        {"worker", json_boolean (look->worker)}, {"detect_ms", number (look->record.detect_ms)});
}

static json_t *make_peers (pxi_agent *agent)
{
    json_t *array = json_array ();
    uint32_t n;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    for (uint32_t i = 0; i < n; i++) {
        if (!looks[i].left)
            json_array_append_new (array, pxi_report_peer (&looks[i]));
    }
    free (looks);
    return array;
}

json_t *pxi_report_mismatches (const pxi_agent *agent)
{
    json_t *array = json_array ();
    uint32_t at = 0;
    for (const pxi_refuser *host; (host = pxi_mismatches_next (agent, &at));) {
        char why[PX_WHY_SIZE];
        pxi_mismatches_explain (agent, host, why, sizeof why);
        json_array_append_new (array, pxi_status_mismatch (host, why));
    }
    return array;
}

static json_t *make_job (pxi_agent *agent, const pxi_agent_job *job)
{
    const pxi_agent_executor *executor = job->executor;
    bool apart = executor && executor->process;
    uint64_t n_runs = 0;
    char bystanders[PXI_LOG_TEXT_MAX];
    pxi_bystanders_read (agent, job->root, bystanders, sizeof bystanders);
    if (executor)
        PXI_LIST_EACH (link, &executor->runs)
            n_runs++;
    json_t *object = PXI_SET (json_object (), {"origin", id_text (job->id.origin)},
                              {"number", id_text (job->id.number)},
                              {"module", json_string (job->module ? job->module->name : "")},
                              {"task", json_string (job->root ? job->root->full_name : "")},
                              {"mine", json_boolean (job->id.origin == agent->id)},
                              {"age_ms", age_ms (pxi_clock_ns (), job->opened_ns)});
    if (pxi_starts_at_ns (job)) /* Unix time at which a waiting root starts */
        json_object_set_new (object, "start_ms", number (pxi_starts_at_ns (job) / PXI_MS));
    return PXI_SET (
        object, {"user", json_string (job->user)}, {"suspended", number (job->n_suspended)},
        {"slots", number (job->slots)}, {"active", number (job->active)},
        {"surplus", number (job->surplus)}, {"runs", number (n_runs)},
        {"bystanders", json_string (bystanders)},
        {"executor_pid", number (apart ? (uint64_t)executor->process->client->child.pid : 0)});
}

static json_t *make_jobs (pxi_agent *agent)
{
    json_t *array = json_array ();
    PXI_LIST_EACH_OF (pxi_agent_job, job, in_agent, &agent->all_jobs)
        json_array_append_new (array, make_job (agent, job));
    return array;
}

static json_t *make_run (pxi_agent *agent, const pxi_run_look *look)
{
    const pxi_agent_run *run = pxi_map_pointer (&agent->runs, look->run);
    char task[PXI_FULL_NAME_SIZE] = "?";
    if (run)
        snprintf (task, sizeof task, "%s.%s", run->module->name,
                  run->module->task_names[run->attempt.task]);
    return PXI_SET (
        json_object (), {"run", id_text (look->run)}, {"task", json_string (task)},
        {"job_origin", id_text (look->job.origin)}, {"job_number", id_text (look->job.number)},
        {"master", id_text (look->master)},
        {"master_name", json_string (look->master ? pxi_mail_name (agent, look->master) : "")},
        {"attempt", number (look->key.attempt)},
        {"age_ms", age_ms (pxi_clock_ns (), look->started_ns)});
}

static json_t *make_runs (pxi_agent *agent)
{
    json_t *array = json_array ();
    pxi_run_look *looks = malloc (RUNS_MAX * sizeof *looks);
    uint32_t n = looks ? pxi_core_runs (agent->core, looks, RUNS_MAX) : 0;
    for (uint32_t i = 0; i < n && i < RUNS_MAX; i++)
        json_array_append_new (array, make_run (agent, &looks[i]));
    free (looks);
    return array;
}

static json_t *make_away (pxi_agent *agent)
{
    json_t *array = json_array ();
    pxi_away_look *looks = malloc (AWAY_MAX * sizeof *looks);
    uint32_t n = looks ? pxi_core_away (agent->core, looks, AWAY_MAX) : 0;
    for (uint32_t i = 0; i < n && i < AWAY_MAX; i++) {
        const pxi_away_look *look = &looks[i];
        json_t *object = PXI_SET (
            json_object (), {"subtask", id_text (look->key.subtask)},
            {"attempt", number (look->key.attempt)}, {"peer", id_text (look->peer)},
            {"peer_name", json_string (pxi_mail_name (agent, look->peer))},
            {"job_origin", id_text (look->job.origin)}, {"job_number", id_text (look->job.number)},
            {"age_ms", age_ms (pxi_clock_ns (), look->sent_ns)});
        json_array_append_new (array, object);
    }
    free (looks);
    return array;
}

static json_t *make_cost (const pxi_agent *agent, const pxi_cost_look *look)
{
    const pxi_module *module = pxi_programs_find (agent, look->module);
    char task[PXI_FULL_NAME_SIZE] = "?";
    if (module && look->task < module->n_tasks)
        snprintf (task, sizeof task, "%s.%s", module->name, module->task_names[look->task]);
    return PXI_SET (json_object (), {"task", json_string (task)}, {"n", number (look->n)},
                    {"expected_us", number (look->expected_ns / 1000)},
                    {"real_us", number (look->real_ns / 1000)},
                    {"expected_bytes", number (look->expected_bytes)},
                    {"real_bytes", number (look->real_bytes)},
                    {"quality_permille", number (look->quality_permille)},
                    {"samples", number (look->n_known)}, {"low_us", number (look->low_ns / 1000)},
                    {"usual_us", number (look->usual_ns / 1000)},
                    {"high_us", number (look->high_ns / 1000)});
}

static json_t *make_costs (const pxi_agent *agent)
{
    json_t *array = json_array ();
    pxi_cost_look looks[PXI_COSTS_MAX];
    uint32_t n = pxi_core_costs (agent->core, looks, PXI_COSTS_MAX);
    for (uint32_t i = 0; i < n; i++)
        json_array_append_new (array, make_cost (agent, &looks[i]));
    return array;
}

static json_t *make_module (const pxi_module *module)
{
    char digest[PXI_DIGEST_HEX_SIZE];
    pxi_digest_hex (&module->digest, digest);
    return json_pack ("{s:s, s:s}", "name", module->name, "digest", digest);
}

/* Write the modules of this peer, and the programs of others. */
static json_t *make_modules (const pxi_agent *agent)
{
    json_t *array = json_array ();
    for (uint32_t i = 0; i < pxi_registry_size (agent->registry); i++)
        json_array_append_new (array, make_module (pxi_registry_at (agent->registry, i)));
    for (const pxi_module *at = NULL; (at = pxi_programs_next (agent, at, false));)
        json_array_append_new (array, make_module (at));
    return array;
}

static json_t *make_device_tasks (const pxi_agent *agent, const pxi_agent_device *device)
{
    json_t *array = json_array ();
    for (uint32_t i = 0; i < PXI_DEVICE_TASKS_MAX; i++) {
        const pxi_device_task *task = &device->tasks[i];
        if (!task->name[0])
            continue;
        bool is_barred = pxi_bans_find (agent, task->module, task->task, device->number) != NULL;
        double rate = task->chunk_ns ? (double)task->chunk_items * 1e9 / (double)task->chunk_ns : 0;
        json_t *object =
            PXI_SET (json_object (), {"task", json_string (task->name)},
                     {"barred", json_boolean (is_barred)}, {"chunks", number (task->n_chunks)},
                     {"items", number (task->n_items)}, {"items_per_s", json_real (rate)},
                     {"failures", number (task->n_failures)},
                     {"why", json_string (task->n_failures ? task->why : "")});
        json_array_append_new (array, object);
    }
    return array;
}

static const char *device_state (const pxi_agent_device *device)
{
    static const char *const names[] = {"off",    "starting",    "ready",
                                        "ending", "quarantined", "absent"};
    return names[pxi_device_client_state (device->client)];
}

static json_t *make_device (const pxi_agent *agent, const pxi_agent_device *device)
{
    static const char *const classes[] = {"cpu", "gpu", "accelerator"};
    const pxi_device_info *info = &device->info;
    return PXI_SET (
        json_object (), {"device", number (device->number)}, {"index", number (info->index)},
        {"name", json_string (info->name)}, {"platform", json_string (info->platform)},
        {"class", json_string (info->class <= PXI_DEVICE_ACCELERATOR ? classes[info->class] : "?")},
        {"memory_bytes", number (info->memory_size)},
        {"state", json_string (device_state (device))},
        {"pid", number ((uint64_t)pxi_device_pid (device->client))},
        {"running", number (device->n_running)}, {"waiting", number (device->n_waiting)},
        {"buffers", number (device->n_storages)},
        {"reason", json_string (pxi_device_reason (device->client))},
        {"tasks", make_device_tasks (agent, device)});
}

static json_t *make_devices (const pxi_agent *agent)
{
    json_t *array = json_array ();
    for (uint32_t i = 0; agent->devices && i < agent->devices->n; i++)
        json_array_append_new (array, make_device (agent, agent->devices->all[i]));
    return array;
}

static json_t *make_users (const pxi_user_usage *users, uint32_t n)
{
    json_t *array = json_array ();
    for (const pxi_user_usage *user = users; user < users + n; user++)
        json_array_append_new (array, PXI_SET (json_object (), {"user", json_string (user->name)},
                                               {"running", number (user->look.n_active)},
                                               {"suspended", number (user->look.n_suspended)},
                                               {"slot_ms", number (user->look.used_ns / PXI_MS)}));
    return array;
}

static json_t *make_resource (uint64_t reserved, uint64_t total)
{
    return PXI_SET (json_object (), {"reserved", number (reserved)}, {"total", number (total)});
}

static json_t *make_resources (const pxi_resources_look *of)
{
    return PXI_SET (json_object (), {"cpus", make_resource (of->reserved.cpus, of->capacity.cpus)},
                    {"memory_bytes", make_resource ((uint64_t)of->reserved.memory_mib << 20,
                                                    (uint64_t)of->capacity.memory_mib << 20)},
                    {"gpus", make_resource (of->reserved.gpus, of->capacity.gpus)});
}

static void read_identity (const pxi_agent *agent, pxi_identity *to)
{
    char boot[64] = "", host[sizeof to->host] = "";
    struct stat network = {0};
    pxi_digest digest;
    int fd = open ("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    pxi_file_read (fd, boot, sizeof boot);
    pxi_descriptor_close (fd);
    stat ("/proc/self/ns/net", &network);
    pxi_digest_bytes (boot, sizeof boot, &digest);
    to->host_id = (pxi_digest_key (&digest) ^ network.st_ino) | UINT64_C (1) << 63;
    gethostname (host, sizeof host - 1);
    pxi_text_clean (to->host, sizeof to->host - 1, host, strcspn (host, "."));
    snprintf (to->user, sizeof to->user, "%s", pxi_agent_user (agent));
}

/* A file server that does not answer would block the loop, so only local disks are checked again. */
static void find_full_disk (pxi_agent *agent, pxi_report_head *head)
{
    char cache[PATH_MAX], temporary[PATH_MAX];
    pxi_cache_temporary_root (temporary);
    const char *const all[] = {dirname (temporary), pxi_cache_main_root (cache) ? cache : NULL,
                               agent->config.journal};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (!all[i] || agent->look->networked_disks & 1U << i)
            continue;
        if (pxi_disk_is_networked (all[i]))
            agent->look->networked_disks |= 1U << i;
        else if (pxi_disk_is_full (all[i]))
            pxi_description_line (head->full_disk, sizeof head->full_disk, all[i]);
    }
}

/* Write the troubles of the host, and then the core's explanation. */
static void explain (const pxi_agent *agent, uint64_t now_ns, pxi_report_head *head)
{
    char rest[sizeof head->why];
    pxi_printer to = {head->why, sizeof head->why, 0};
    const pxi_holdup holdup = pxi_core_holdup (agent->core, now_ns);
    if (head->full_disk[0])
        pxi_print (&to, "disk full: %s", head->full_disk);
    if (agent->host->why && !head->guest)
        pxi_print (&to, "%spaused: %s", to.needed ? "; " : "", agent->host->why);
    head->is_held_up = to.needed || holdup.code != PXI_HOLDUP_NONE;
    pxi_holdup_print (&holdup, rest, sizeof rest);
    if (!to.needed || holdup.code != PXI_HOLDUP_NONE)
        pxi_print (&to, "%s%s", to.needed ? "; " : "", rest);
}

void pxi_report_read (pxi_agent *agent, pxi_report_head *head)
{
    pxi_transport_stats transport;
    uint64_t now_ns = pxi_clock_ns ();
    pxi_transport_count (agent->transport, &transport);
    if (!agent->look->identity.host_id)
        read_identity (agent, &agent->look->identity);
    *head = (pxi_report_head){
        .where = agent->look->identity,
        .shares_host = agent->shares_host,
        .resources = pxi_core_resources (agent->core),
        .id = agent->id,
        .incarnation = agent->incarnation,
        .anchor = pxi_agent_anchor (agent),
        .age_ms = now_ns > agent->started_ns ? (now_ns - agent->started_ns) / PXI_MS : 0,
        .host_busy = agent->host->is_busy,
        .draining = agent->draining,
        .guest = agent->config.guest,
        .files_short = transport.files_short,
        .links = transport.links};
    memcpy (head->name, agent->name, sizeof head->name);
    snprintf (head->address, sizeof head->address, "%s", pxi_mail_address (agent));
    pxi_agent_read_stats (agent, &head->stats);
    head->n_users = pxi_users_read (agent, head->users, PXI_USERS_TOLD);
    if (!head->guest)
        find_full_disk (agent, head);
    explain (agent, now_ns, head);
}

json_t *pxi_report_begin (const pxi_report_head *head)
{
    return PXI_SET (
        json_object (), {"name", json_string (head->name)}, {"id", id_text (head->id)},
        {"incarnation", id_text (head->incarnation)}, {"address", json_string (head->address)},
        {"anchor", number (head->anchor)}, {"version", json_string (PX_VERSION_TEXT)},
        {"age_ms", number (head->age_ms)}, {"host_busy", json_boolean (head->host_busy)},
        {"draining", json_boolean (head->draining)},
        {"files_short", json_boolean (head->files_short)}, {"guest", json_boolean (head->guest)},
        {"slots", number (head->stats.slots)}, {"slots_used", number (head->stats.slots_used)},
        {"stats", make_stats (&head->stats)}, {"links", number (head->links)},
        {"why", json_string (head->why)}, {"held_up", json_boolean (head->is_held_up)},
        {"host", json_string (head->where.host)}, {"host_id", id_text (head->where.host_id)},
        {"user", json_string (head->where.user)}, {"shares_host", json_boolean (head->shares_host)},
        {"full_disk", json_string (head->full_disk)},
        {"resources", make_resources (&head->resources)},
        {"users", make_users (head->users, head->n_users)});
}

static json_t *make (pxi_agent *agent, bool is_alone)
{
    pxi_report_head head;
    pxi_report_read (agent, &head);
    return PXI_SET (
        pxi_report_begin (&head), {"facts", make_facts (agent)}, {"sizes", make_sizes (agent)},
        {"modules", make_modules (agent)}, {"devices", make_devices (agent)},
        {"devices_why", json_string (agent->devices ? agent->devices->why : "")},
        {"peers", is_alone ? json_array () : make_peers (agent)},
        {"mismatches", pxi_report_mismatches (agent)}, {"jobs", make_jobs (agent)},
        {"runs", make_runs (agent)}, {"away", make_away (agent)}, {"costs", make_costs (agent)});
}

json_t *pxi_report_addresses (pxi_agent *agent)
{
    json_t *array = json_array ();
    uint32_t n;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    for (uint32_t i = 0; i < n; i++) {
        if (!looks[i].left && looks[i].record.address.kind)
            json_array_append_new (array, pxi_report_address (&looks[i]));
    }
    free (looks);
    return array;
}

/* Answer a question about jobs only. */
static json_t *make_roster (pxi_agent *agent, bool is_alone, bool is_trusted)
{
    uint64_t n_left_out;
    pxi_user_usage users[PXI_USERS_TOLD];
    json_t *roster = pxi_roster_report (agent, is_trusted, &n_left_out);
    return PXI_SET (json_object (), {"name", json_string (agent->name)},
                    {"id", id_text (agent->id)}, {"anchor", number (pxi_agent_anchor (agent))},
                    {"peers", is_alone ? json_array () : pxi_report_addresses (agent)},
                    {"mismatches", pxi_report_mismatches (agent)},
                    {"users", make_users (users, pxi_users_read (agent, users, PXI_USERS_TOLD))},
                    {"roster", roster}, {"roster_left_out", number (n_left_out)});
}

/* Answer PXI_STATUS_ERRORS; NULL = it is another question. */
static json_t *make_errors (pxi_agent *agent, const pxi_bytes *question, bool is_alone,
                            bool with_details)
{
    char text[sizeof PXI_STATUS_ERRORS + PXI_ID_SIZE] = "";
    const size_t size = pxi_bytes_size (question), n = sizeof PXI_STATUS_ERRORS - 1;
    if (size < n || size >= sizeof text ||
        memcmp (pxi_bytes_data (question), PXI_STATUS_ERRORS, n) != 0)
        return NULL;
    memcpy (text, pxi_bytes_data (question), size);
    return PXI_SET (json_object (), {"id", id_text (agent->id)},
                    {"anchor", number (pxi_agent_anchor (agent))},
                    {"peers", is_alone ? json_array () : pxi_report_addresses (agent)},
                    {"descriptions", pxi_summaries_errors (agent, text + n + 1, with_details)});
}

/* jansson's calls take NULL for what could not be made, so memory is checked at the end. */
pxi_bytes *pxi_report_pack (json_t *answer, size_t size_max)
{
    char *text = json_dumps (answer, JSON_COMPACT);
    json_decref (answer);
    size_t size = text ? strlen (text) : 0;
    pxi_bytes *bytes = text && size <= size_max ? pxi_bytes_copy (text, size) : NULL;
    free (text);
    return bytes;
}

static bool is_about (const pxi_bytes *question, const char *word)
{
    return pxi_bytes_size (question) == strlen (word) &&
           memcmp (pxi_bytes_data (question), word, strlen (word)) == 0;
}

pxi_bytes *pxi_report_make (pxi_agent *agent, const pxi_bytes *question, bool is_alone,
                            bool is_trusted)
{
    json_t *errors = make_errors (agent, question, is_alone, is_trusted);
    if (errors)
        return pxi_report_pack (errors, PXI_STATUS_SIZE_MAX);
    if (is_about (question, PXI_STATUS_FINISHED))
        return pxi_report_pack (
            PXI_SET (pxi_finished_history (agent, is_trusted), {"id", id_text (agent->id)}),
            PXI_STATUS_SIZE_MAX);
    const bool is_about_jobs = is_about (question, PXI_STATUS_JOBS);
    return pxi_report_pack (is_about_jobs ? make_roster (agent, is_alone, is_trusted)
                                          : make (agent, is_alone),
                            PXI_STATUS_SIZE_MAX);
}
