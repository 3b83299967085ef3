/* The first question finds the daemons, and what they know of the host. The second one gives them the changed list, and
 * is repeated until each of them has it on disk. */
#include "peerd/removal.h"

#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/monitor/status.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "cli/cluster.h"
#include "cli/output.h"
#include "net/address.h"
#include "store/removals.h"

#define ASK_NS (3 * PXI_SECOND)
#define SAVE_NS (10 * PXI_SECOND) /* for a daemon to write the list, which it tries once a second */
enum { ASK_AGAIN_MS = 250 };

struct change {
    const char *option, *host; /* as the user has given them */
    struct asked asked;
    json_t *daemons;     /* their latest answers, by the address at which they were asked */
    pxi_removals list;   /* of all of them, merged */
    pxi_removals wanted; /* the entries that the host stands for */
};

static const char *text_of (const json_t *object, const char *key)
{
    const char *text = json_string_value (json_object_get (object, key));
    return text ? text : "";
}

/* Return the name and the address of a daemon, or of an entry of its `gone`. */
static pxi_removal entry_of (const json_t *peer)
{
    pxi_removal entry = {0};
    pxi_format (entry.name, sizeof entry.name, "%s", text_of (peer, "name"));
    pxi_address_parse (text_of (peer, "address"), &entry.address, NULL);
    return entry;
}

static void take_answer (void *context, const char *address, const json_t *answer)
{
    struct change *change = context;
    const char *list = text_of (answer, "removed");
    if (!json_is_true (json_object_get (answer, "guest")) &&
        pxi_removals_merge (&change->list, list, strlen (list)) >= 0)
        json_object_set_new (change->daemons, address, json_deep_copy (answer));
}

/* ---- which host is meant ---------------------------------------------------------------------- */

/* Look for a peer of this name. A daemon without --name gets a new one at each start, so its address counts, too. */
static void find_peer (struct change *change)
{
    const char *address;
    json_t *daemon, *gone;
    size_t index;
    json_object_foreach (change->daemons, address, daemon) {
        pxi_removal entry = entry_of (daemon);
        if (strcmp (entry.name, change->host) == 0) {
            change->wanted = (pxi_removals){.n = 1, .all = {entry}};
            return;
        }
        json_array_foreach (json_object_get (daemon, "gone"), index, gone) {
            entry = entry_of (gone);
            if (strcmp (entry.name, change->host) == 0)
                change->wanted = (pxi_removals){.n = 1, .all = {entry}};
        }
    }
}

/* Look for daemons on a host of this name. They may announce another address than the name resolves to. */
static void find_host (struct change *change)
{
    const char *address;
    json_t *daemon;
    json_object_foreach (change->daemons, address, daemon) {
        pxi_removal entry = {.address = entry_of (daemon).address};
        entry.address.port = 0;
        if (entry.address.kind && strcmp (text_of (daemon, "host"), change->host) == 0)
            pxi_removals_add (&change->wanted, &entry);
    }
}

/* Take the host as an address. Without a port, it stands for all ports. */
static void find_addresses (struct change *change)
{
    char text[300];
    pxi_address all[PXI_ADDRESSES_MAX];
    uint32_t n = 0;
    bool is_numeric;
    const bool has_port = pxi_address_check (change->host, &is_numeric, NULL) == PX_OK;
    const char *star = strstr (change->host, ":*");
    const size_t size = star ? (size_t)(star - change->host) : strlen (change->host);
    pxi_format (text, sizeof text, "%.*s%s", (int)size, change->host, has_port ? "" : ":1");
    pxi_address_parse_all (text, all, PXI_ADDRESSES_MAX, &n, NULL);
    for (uint32_t i = 0; i < n; i++) {
        all[i].port = has_port ? all[i].port : 0;
        pxi_removals_add (&change->wanted, &(pxi_removal){.address = all[i]});
    }
}

/* Return whether the host stands only for loopback addresses that no daemon uses. Debian resolves a host's own name to
 * 127.0.1.1, and removing that address would keep nobody out. */
static bool is_unused_loopback (const struct change *change)
{
    const char *address;
    json_t *daemon;
    json_object_foreach (change->daemons, address, daemon) {
        const pxi_removal entry = entry_of (daemon);
        if (pxi_address_is_loopback (&entry.address))
            return false;
    }
    for (uint32_t i = 0; i < change->wanted.n; i++) {
        if (!pxi_address_is_loopback (&change->wanted.all[i].address))
            return false;
    }
    return change->wanted.n != 0;
}

/* Clocks differ, so the stamp has to be above all known ones. */
static uint64_t next_stamp (const pxi_removals *list)
{
    uint64_t stamp = pxi_clock_unix_ns () / PXI_MS;
    for (uint32_t i = 0; i < list->n; i++)
        stamp = pxi_max (stamp, list->all[i].stamp + 1);
    return stamp;
}

static bool remove_host (struct change *change)
{
    const uint64_t stamp = next_stamp (&change->list);
    find_peer (change);
    for (uint32_t i = 0; i < change->list.n && !change->wanted.n; i++) {
        if (strcmp (change->list.all[i].name, change->host) == 0)
            pxi_removals_add (&change->wanted, &change->list.all[i]);
    }
    if (!change->wanted.n)
        find_host (change);
    if (!change->wanted.n)
        find_addresses (change);
    if (is_unused_loopback (change)) {
        output_tell (
            "peerd: --remove-host: '%s' stands for a loopback address on this host, but the "
            "daemons use other addresses: give the IP address or the peer's name that "
            "peer-top shows\n",
            change->host);
        return false;
    }
    for (pxi_removal *one = change->wanted.all; one < change->wanted.all + change->wanted.n;
         one++) {
        one->stamp = stamp;
        one->is_undone = false;
        pxi_removals_add (&change->list, one);
    }
    if (!change->wanted.n)
        output_tell ("peerd: --remove-host: '%s' is neither a peer that the cluster knows nor the "
                     "name of a host: give the name that peer-top shows, or the host's address\n",
                     change->host);
    return change->wanted.n != 0;
}

static bool is_wanted (const struct change *change, const pxi_removal *entry)
{
    for (uint32_t i = 0; i < change->wanted.n; i++) {
        const pxi_removal *wanted = &change->wanted.all[i];
        if (pxi_removal_matches (wanted, entry->name, &entry->address) ||
            pxi_removal_matches (entry, wanted->name, &wanted->address))
            return true;
    }
    return false;
}

static void list_removed (const pxi_removals *list)
{
    for (const pxi_removal *one = list->all; one < list->all + list->n; one++) {
        char address[64];
        pxi_removal_print_address (one, address);
        if (!one->is_undone)
            output_tell ("peerd: removed: %s%s%s\n", one->name, one->name[0] ? " at " : "",
                         address);
    }
}

static bool add_host (struct change *change)
{
    const uint64_t stamp = next_stamp (&change->list);
    pxi_removal *const end = change->list.all + change->list.n;
    bool is_found = false;
    for (const pxi_removal *one = change->list.all; one < end; one++) {
        if (!one->is_undone && strcmp (one->name, change->host) == 0)
            pxi_removals_add (&change->wanted, one);
    }
    if (!change->wanted.n)
        find_addresses (change);
    for (pxi_removal *one = change->list.all; one < end; one++) {
        if (one->is_undone || !is_wanted (change, one))
            continue;
        one->stamp = stamp;
        one->is_undone = is_found = true;
    }
    if (is_found)
        return true;
    output_tell ("peerd: --add-host: '%s' has not been removed; a new host needs only the cluster "
                 "file and a running peerd\n",
                 change->host);
    list_removed (&change->list);
    return false;
}

/* ---- telling the daemons ---------------------------------------------------------------------- */

static bool stays (const struct change *change, const json_t *daemon)
{
    const pxi_removal entry = entry_of (daemon);
    return !pxi_removals_bar (&change->list, entry.name, &entry.address);
}

static bool has_saved (const json_t *daemon)
{
    return json_is_true (json_object_get (daemon, "saved"));
}

/* Send `about` to the daemons that stay and have not saved the list. Return how many were asked. */
static uint32_t tell_unsaved (struct change *change, const char *about)
{
    static char texts[PXI_STATUS_PEERS_MAX][64];
    static const char *addresses[PXI_STATUS_PEERS_MAX];
    pxi_status_question question = {.addresses = addresses,
                                    .key = change->asked.key,
                                    .transport = change->asked.transport,
                                    .about = about,
                                    .timeout_ns = ASK_NS,
                                    .answer = take_answer,
                                    .context = change};
    const char *address;
    json_t *daemon;
    json_object_foreach (change->daemons, address, daemon) {
        const uint32_t at = question.n_addresses;
        if (has_saved (daemon) || !stays (change, daemon) || at == PXI_STATUS_PEERS_MAX)
            continue;
        pxi_format (texts[at], sizeof *texts, "%s", address);
        addresses[question.n_addresses++] = texts[at];
    }
    if (question.n_addresses)
        pxi_status_collect (&question, NULL, NULL, NULL);
    return question.n_addresses;
}

/* Return the number of daemons that have saved the list, and warn of the others. */
static uint32_t tell_all (struct change *change)
{
    static char about[sizeof PXI_STATUS_REMOVED + PXI_REMOVALS_TEXT_SIZE];
    const uint64_t deadline_ns = px_deadline_ns (SAVE_NS);
    char *list = pxi_removals_print (&change->list);
    const char *address;
    json_t *daemon;
    uint32_t n_saved = 0;
    if (!list)
        return 0;
    pxi_format (about, sizeof about, PXI_STATUS_REMOVED "%s", list);
    free (list);
    json_object_foreach (change->daemons, address, daemon)
        json_object_del (daemon, "saved");
    while (tell_unsaved (change, about) && px_now_ns () < deadline_ns)
        poll (NULL, 0, ASK_AGAIN_MS);
    json_object_foreach (change->daemons, address, daemon) {
        n_saved += has_saved (daemon);
        if (!has_saved (daemon) && stays (change, daemon))
            output_tell ("peerd: warning: %s at %s has not saved the change: see its log\n",
                         text_of (daemon, "name"), address);
    }
    return n_saved;
}

/* Programs try each listed address before they hear of the removal. */
static void warn_of_lines (const struct change *change)
{
    const struct asked *asked = &change->asked;
    for (uint32_t i = 0; asked->anchor && i < asked->join.n - asked->n_hints; i++) {
        pxi_removal line = {0};
        if (pxi_address_parse (asked->join.items[i], &line.address, NULL) == PX_OK &&
            is_wanted (change, &line))
            output_tell (
                "peerd: warning: the cluster file lists %s: on all hosts, replace that "
                "line with the address of another host%s\n",
                asked->join.items[i],
                i ? ""
                  : ". That starts a new list of removed hosts, so then remove these hosts again");
    }
}

static bool find_daemons (struct change *change)
{
    char why[PX_WHY_SIZE];
    const struct asked *asked = &change->asked;
    const pxi_status_question question = {.addresses = asked->join.items,
                                          .n_addresses = asked->join.n,
                                          .n_hints = asked->n_hints,
                                          .anchor = asked->anchor,
                                          .is_any_enough = true,
                                          .reach = true,
                                          .key = asked->key,
                                          .transport = asked->transport,
                                          .about = PXI_STATUS_REMOVED,
                                          .timeout_ns = ASK_NS,
                                          .note_slow = cluster_note_slow,
                                          .answer = take_answer,
                                          .context = change};
    if (!asked->join.n || !asked->key)
        return output_complain (change->option,
                                "needs a cluster file, or --key FILE and --join ADDRESS");
    return pxi_status_collect (&question, NULL, NULL, why) == PX_OK ||
           output_complain (change->option, why);
}

static int carry_out (struct change *change, bool removes)
{
    if (!find_daemons (change) || !(removes ? remove_host : add_host) (change))
        return EXIT_RUN;
    const uint32_t n_saved = tell_all (change);
    if (!n_saved) {
        output_complain (change->option, "no daemon that stays in the cluster has saved the "
                                         "change: start one, and try again");
        return EXIT_RUN;
    }
    output_tell ("peerd: %s %s; %u %s saved the change, and will tell those that are down\n",
                 change->host,
                 removes ? "is removed from the cluster" : "may join the cluster again", n_saved,
                 n_saved == 1 ? "daemon has" : "daemons have");
    list_removed (&change->list);
    if (removes)
        warn_of_lines (change);
    return 0;
}

int change_hosts (const struct settings *from)
{
    static struct change change;
    const bool removes = from->remove_host != NULL;
    change.option = removes ? "--remove-host" : "--add-host";
    change.host = removes ? from->remove_host : from->add_host;
    if (!change.host[0] || (removes && from->add_host)) {
        output_complain (change.option, change.host[0] ? "cannot be combined with --add-host"
                                                       : "needs a name or an address");
        return EXIT_USAGE;
    }
    change.asked.join = from->join;
    change.asked.key = from->key;
    change.asked.cluster = from->cluster;
    change.asked.transport = from->transport;
    if (!asked_find ("peerd", &change.asked))
        return EXIT_USAGE;
    change.daemons = json_object ();
    const int code = carry_out (&change, removes);
    json_decref (change.daemons);
    return code;
}
