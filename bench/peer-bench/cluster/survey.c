#include "peer-bench/cluster/survey.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/version.h>

#include "agent/loop.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/status.h"
#include "agent/state.h"
#include "api/peer.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "net/socket.h"
#include "wire/text.h"

#define SETTLE_NS PXI_SECOND /* for the tool's peer to hear of all hosts */
#define SILENT "it does not respond; check that its peerd is running and reachable"
enum { BYTES_MAX_DEFAULT = 64 << 20 };

typedef struct survey {
    host_list *hosts;
    char first[64]; /* address of the first member that has answered */
} survey;

/* Texts of other peers go to the terminal. */
static void copy_text (char *to, size_t size, const json_t *object, const char *key)
{
    const char *text = json_string_value (json_object_get (object, key));
    pxi_text_clean (to, size - 1, text ? text : "", text ? strlen (text) : 0);
}

static bool is_set (const json_t *object, const char *key)
{
    return json_is_true (json_object_get (object, key));
}

static host *find (host_list *in, const char *name)
{
    EACH_HOST (at, in) {
        if (!strcmp (at->name, name))
            return at;
    }
    return NULL;
}

/* Return NULL if the host has a row already, or the list is full. */
static host *add (host_list *to, const char *name)
{
    if (!*name || find (to, name) || to->n == HOSTS_MAX)
        return NULL;
    host *added = &to->all[to->n++];
    pxi_format (added->name, sizeof added->name, "%s", name);
    added->bytes_max = BYTES_MAX_DEFAULT;
    return added;
}

static host *add_named (host_list *to, const json_t *object)
{
    char name[PX_NAME_SIZE_MAX + 1];
    copy_text (name, sizeof name, object, "name");
    host *added = add (to, name);
    if (added)
        copy_text (added->address, sizeof added->address, object, "address");
    return added;
}

static json_t *device_names (const json_t *answer)
{
    json_t *names = json_array ();
    size_t index;
    const json_t *device;
    json_array_foreach (json_object_get (answer, "devices"), index, device) {
        char name[128];
        copy_text (name, sizeof name, device, "name");
        json_array_append_new (names, json_string (name));
    }
    return names;
}

/* A task on a full host would have to wait, or would have another user's task suspended. */
static void take_status (void *context, const char *address, const json_t *answer)
{
    survey *in = context;
    host *row = is_set (answer, "guest") ? NULL : add_named (in->hosts, answer);
    if (!row)
        return;
    if (!*in->first)
        pxi_format (in->first, sizeof in->first, "%s", address);
    copy_text (row->version, sizeof row->version, answer, "version");
    row->slots = (uint32_t)json_integer_value (json_object_get (answer, "slots"));
    row->slots_used = (uint32_t)json_integer_value (json_object_get (answer, "slots_used"));
    row->devices = device_names (answer);
    const char *problem =
        is_set (answer, "draining") ? "it is shutting down"
        : is_set (answer, "host_busy")
            ? "it is paused by its owner, or because the host is busy with other work"
        : row->slots_used >= row->slots ? "all its slots are in use; measure again when it is idle"
                                        : "";
    pxi_format (row->problem, sizeof row->problem, "%s", problem);
}

static void take_gone (void *context, const char *address, const json_t *answer)
{
    size_t index;
    const json_t *member;
    json_array_foreach (json_object_get (answer, "gone"), index, member) {
        host *row = is_set (member, "left") ? NULL : add_named (context, member);
        if (row)
            pxi_format (row->problem, sizeof row->problem, SILENT);
    }
}

px_err survey_ask (const struct asked *cluster, uint64_t answer_ns, host_list *to,
                   char why[PX_WHY_SIZE])
{
    survey found = {.hosts = to};
    pxi_status_question question = {.addresses = cluster->join.items,
                                    .n_addresses = cluster->join.n,
                                    .is_any_enough = cluster->is_any_enough,
                                    .n_hints = cluster->n_hints,
                                    .anchor = cluster->anchor,
                                    .reach = true,
                                    .key = cluster->key,
                                    .transport = cluster->transport,
                                    .timeout_ns = answer_ns,
                                    .answer = take_status,
                                    .context = &found};
    const px_err err = pxi_status_collect (&question, NULL, NULL, why);
    if (err != PX_OK || !*found.first)
        return err;
    question.addresses = (const char *const[]){found.first};
    question.n_addresses = 1;
    question.reach = false;
    question.about = PXI_STATUS_ACTIVITY;
    question.timeout_ns = answer_ns / 2;
    question.answer = take_gone;
    question.context = to;
    pxi_status_collect (&question, NULL, NULL, NULL);
    return PX_OK;
}

static void take_devices (void *hosts, const char *address, const json_t *answer)
{
    char name[PX_NAME_SIZE_MAX + 1];
    copy_text (name, sizeof name, answer, "name");
    host *row = find (hosts, name);
    if (row) {
        json_decref (row->devices);
        row->devices = device_names (answer);
    }
}

void survey_ask_devices (const struct asked *cluster, uint64_t answer_ns, host_list *hosts)
{
    static const char *addresses[HOSTS_MAX];
    pxi_status_question question = {.addresses = addresses,
                                    .key = cluster->key,
                                    .transport = cluster->transport,
                                    .timeout_ns = answer_ns,
                                    .answer = take_devices,
                                    .context = hosts};
    EACH_HOST (at, hosts) {
        if (!*at->problem && *at->address && !json_array_size (at->devices))
            addresses[question.n_addresses++] = at->address;
    }
    if (question.n_addresses)
        pxi_status_collect (&question, NULL, NULL, NULL);
}

static void take_record (host_list *hosts, const pxi_peer_record *record)
{
    host *row = add (hosts, record->name);
    if (row) {
        pxi_format (row->problem, sizeof row->problem, SILENT);
        row->slots = record->slots;
        if (record->address.kind)
            pxi_address_print (&record->address, row->address);
    } else if (!(row = find (hosts, record->name))) {
        return;
    }
    row->is_local = record->address.kind && pxi_near_is_this_host (&record->address);
    if (!(record->flags & PXI_PEER_PROGRAMS))
        row->refusal = "it does not accept programs (see peerd --programs)";
    if (record->input_max && record->result_max)
        row->bytes_max = (uint32_t)pxi_min (record->input_max, record->result_max);
}

/* The job for one host then does not probe all the others. */
static void read_view (pxi_agent *agent, void *hosts)
{
    uint32_t n;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    for (uint32_t i = 0; i < n; i++) {
        if (!looks[i].left && !(looks[i].record.flags & PXI_PEER_GUEST))
            take_record (hosts, &looks[i].record);
    }
    free (looks);
    pxi_core_screen_peers (agent->core);
}

static int by_name (const void *one, const void *other)
{
    return strverscmp (((const host *)one)->name, ((const host *)other)->name);
}

void survey_complete (px_peer *peer, uint32_t own_slots, host_list *hosts)
{
    uint32_t n_answered = 0;
    EACH_HOST (at, hosts)
        n_answered += at->devices != NULL;
    px_peer_wait (peer, n_answered, px_deadline_ns (SETTLE_NS));
    pxi_agent_call (peer->agent, read_view, hosts);
    host *own = own_slots ? add (hosts, px_peer_name (peer)) : NULL;
    if (own) {
        pxi_format (own->version, sizeof own->version, "%s", PX_VERSION_TEXT);
        own->slots = own_slots;
        own->is_local = own->is_own = true;
        own->file_mode = "in place";
    }
    qsort (hosts->all, hosts->n, sizeof *hosts->all, by_name);
}
