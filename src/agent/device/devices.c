/* The devices of this peer. A process looks for them, since drivers crash while they look. The peer goes on
 * meanwhile if it wants all devices. If it wants particular ones, opening waits for the answer, as a wrong name is
 * an error. A search for all devices that finds none is repeated, since a driver may be loaded later.
 *
 * The core hears of a device at once. Its helper starts with the first chunk: most peers never get one, and an open
 * device takes memory, and seconds of some drivers. */
#include "agent/device/devices.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/device/bans.h"
#include "agent/event_loop.h"
#include "agent/loop.h"
#include "agent/monitor/facts.h"
#include "agent/monitor/monitor.h"
#include "agent/process/accounts.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/names.h"
#include "base/print.h"
#include "base/wait.h"
#include "wire/chain.h"

static_assert ((int)PXI_HOST_DEVICES_MAX <= (int)PXI_DEVICES_MAX &&
                   (int)PXI_DEVICE_SLOTS <= (int)PXI_DEVICE_SLOTS_MAX,
               "the core has room for all devices and their slots");

#define SEARCH_NS (60 * PXI_SECOND) /* drivers of GPUs take seconds, on a busy host many */

/* ---- which ones ------------------------------------------------------------------------------ */

static bool is_all (const char *list)
{
    return strcmp (list, "all") == 0;
}

/* Return whether an item of the list names the device, by its index or a part of its name. */
static bool is_named (const pxi_device_info *info, const char *item)
{
    if (item[strspn (item, "0123456789")] != '\0')
        return pxi_names_holds (info->name, item);
    char index[16];
    snprintf (index, sizeof index, "%u", info->index);
    return strcmp (index, item) == 0;
}

static px_err no_such (const pxi_device_finder *finder, const char *item, char *why)
{
    char all[320] = "";
    size_t at = 0;
    for (uint32_t i = 0; i < finder->n_devices && at < sizeof all; i++)
        at += (size_t)snprintf (all + at, sizeof all - at, "%s%u (%s)", i ? ", " : "",
                                finder->devices[i].index, finder->devices[i].name);
    if (finder->n_devices)
        return pxi_fail (PX_EINVAL, why, "no device '%.64s' was found: this host has %s%s%s", item,
                         all, finder->reason[0] ? "; " : "", finder->reason);
    return pxi_fail (PX_EINVAL, why, "no device '%.64s' was found: %.400s", item, finder->reason);
}

/* chosen[i]: the list wants finder->devices[i]. */
static px_err choose (const pxi_device_finder *finder, const char *list, bool *chosen, char *why)
{
    char *copy = strdup (list), *rest = copy, *item;
    if (!copy)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    px_err err = PX_OK;
    while (err == PX_OK && (item = strsep (&rest, ","))) {
        bool found = false;
        for (uint32_t i = 0; *item && i < finder->n_devices; i++) {
            bool named = is_named (&finder->devices[i], item);
            chosen[i] |= named;
            found |= named;
        }
        if (!found)
            err = no_such (finder, item, why);
    }
    free (copy);
    return err;
}

/* ---- adding ---------------------------------------------------------------------------------- */

static pxi_device_program_config helper_config (const pxi_agent *agent)
{
    return (pxi_device_program_config){.program = agent->config.device_helper,
                                       .threads = agent->config.slots,
                                       .user = pxi_accounts_for_devices (agent),
                                       .is_idle = agent->config.desktop_ns != 0,
                                       .is_confined = agent->config.confine != 0};
}

static void device_free (pxi_agent_device *device)
{
    pxi_device_forget_storages (device);
    pxi_device_client_free (&device->client);
    free (device);
}

static bool add_device (pxi_agent *agent, const pxi_device_info *info)
{
    pxi_agent_devices *devices = agent->devices;
    pxi_agent_device *device = calloc (1, sizeof *device);
    if (!device)
        return false;
    pxi_device_client_config config = pxi_device_client_config_default ();
    config.program = helper_config (agent);
    config.device = info->index;
    device->info = *info;
    device->number = devices->n + 1;
    device->watch = (pxi_watch){.kind = PXI_WATCH_DEVICE, .device = device};
    device->client = pxi_device_client_new (&config);
    pxi_list_init (&device->waiting);
    pxi_list_init (&device->running);
    pxi_list_init (&device->storages);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = &device->watch};
    if (!device->client || epoll_ctl (agent->loop->turn.epoll, EPOLL_CTL_ADD,
                                      pxi_device_fd (device->client), &event) != 0) {
        device_free (device);
        return false;
    }
    devices->all[devices->n++] = device;
    pxi_log (&agent->log, PX_LOG_INFO, "device", "using OpenCL device %u: %s (%s)", info->index,
             info->name, info->platform);
    return true;
}

static px_err add_all (pxi_agent *agent, const char *list, char *why)
{
    const pxi_device_finder *finder = &agent->devices->finder;
    bool chosen[PXI_HOST_DEVICES_MAX] = {false};
    px_err err = is_all (list) ? PX_OK : choose (finder, list, chosen, why);
    for (uint32_t i = 0; err == PX_OK && i < finder->n_devices; i++) {
        if ((chosen[i] || is_all (list)) && !add_device (agent, &finder->devices[i]))
            err = pxi_fail (PX_ENOMEM, why,
                            "out of memory or file descriptors while opening the OpenCL devices: "
                            "free some memory, or raise 'ulimit -n'");
    }
    return err;
}

/* ---- finding --------------------------------------------------------------------------------- */

static bool has_found_none (const pxi_agent_devices *devices)
{
    return devices->backoff.pause_ns && !devices->n;
}

static void note_none (pxi_agent *agent, const char *reason)
{
    pxi_agent_devices *devices = agent->devices;
    if (!has_found_none (devices))
        pxi_log (&agent->log, PX_LOG_NOTICE, "device",
                 "no OpenCL devices are usable, so all tasks run on the CPU: %s", reason);
    snprintf (devices->why, sizeof devices->why, "%s", reason);
    pxi_backoff_fail (&devices->backoff, pxi_clock_ns ());
}

/* Report that the host has further devices, which cannot be used. */
static void say_missing (pxi_agent *agent, const char *reason)
{
    snprintf (agent->devices->why, sizeof agent->devices->why, "%s", reason);
    pxi_log (&agent->log, PX_LOG_WARNING, "device", "%s", reason);
}

static void finder_start (pxi_agent *agent)
{
    pxi_device_program_config config = helper_config (agent);
    pxi_device_finder_start (&agent->devices->finder, &config, pxi_clock_ns (), SEARCH_NS);
}

static px_err find_listed (pxi_agent *agent, char *why)
{
    pxi_device_finder *finder = &agent->devices->finder;
    finder_start (agent);
    while (!finder->done) {
        struct pollfd fd = {.fd = finder->process.fd, .events = POLLIN};
        pxi_poll_until (&fd, 1, finder->deadline_ns);
        pxi_device_finder_step (finder, pxi_clock_ns ());
    }
    return add_all (agent, agent->config.devices, why);
}

/* Try whether this system can seal shared memory, in which chunks travel: so that the log says it once, and not for
 * each chunk. */
static px_err try_memory (char *why)
{
    pxi_device_memory memory;
    if (pxi_device_memory_new (&memory, 0) != PX_OK)
        return pxi_fail (PX_ESYSTEM, why, "cannot create shared memory (memfd_create): %s",
                         strerror (errno));
    pxi_device_memory_free (&memory);
    return PX_OK;
}

px_err pxi_devices_open (pxi_agent *agent, char *why)
{
    char reason[PX_WHY_SIZE];
    if (!agent->config.devices)
        return PX_OK;
    pxi_agent_devices *devices = calloc (1, sizeof *devices);
    if (!devices)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    agent->devices = devices;
    px_err err = try_memory (reason);
    if (!is_all (agent->config.devices))
        return err == PX_OK ? find_listed (agent, why) : pxi_fail (err, why, "devices: %s", reason);
    devices->search = err == PX_OK ? PXI_SEARCH_WANTED : PXI_SEARCH_DONE;
    if (err != PX_OK)
        note_none (agent, reason);
    return PX_OK;
}

/* ---- what the core knows --------------------------------------------------------------------- */

/* Return the memory of a device, but not more than two of its largest objects. */
static uint64_t memory_of (const pxi_agent_device *device)
{
    const pxi_device_info *now = pxi_device_client_info (device->client);
    const pxi_device_info *info = now->memory_size ? now : &device->info;
    uint64_t parts = info->alloc_size_max ? 2 * info->alloc_size_max : UINT64_MAX;
    return info->memory_size < parts ? info->memory_size : parts;
}

static bool tell_core (pxi_agent *agent)
{
    pxi_agent_devices *devices = agent->devices;
    pxi_device_look looks[PXI_HOST_DEVICES_MAX];
    bool searches = devices->search != PXI_SEARCH_DONE && !has_found_none (devices);
    bool changed = searches != devices->reported_search;
    devices->reported_search = searches;
    uint32_t n_usable = 0;
    for (uint32_t i = 0; i < devices->n; i++) {
        pxi_agent_device *device = devices->all[i];
        bool usable = pxi_device_is_usable (device);
        if (usable != device->reported_usable && (device->awake || !usable))
            pxi_log (&agent->log, usable ? PX_LOG_NOTICE : PX_LOG_WARNING, "device", "%s: %s",
                     device->info.name,
                     usable ? "the device is available again" : pxi_device_reason (device->client));
        changed |= usable != device->reported_usable;
        device->reported_usable = usable;
        n_usable += usable;
        looks[i] = (pxi_device_look){.usable = usable,
                                     .slots = PXI_DEVICE_CHUNKS,
                                     .processor =
                                         device->info.class == PXI_DEVICE_CPU ? 0 : device->number,
                                     .class = device->info.class,
                                     .memory_bytes = memory_of (device),
                                     .units = pxi_device_wave_units (&device->info)};
    }
    if (!changed)
        return false;
    pxi_facts_set_devices (agent->facts, n_usable);
    pxi_event event = {
        .kind = PXI_EV_DEVICES, .devices = looks, .n_devices = devices->n, .flag = searches};
    pxi_agent_step (agent, &event);
    return true;
}

pxi_agent_device *pxi_devices_find (const pxi_agent *agent, uint32_t number)
{
    const pxi_agent_devices *devices = agent->devices;
    return devices && !agent->ending && number - 1 < devices->n ? devices->all[number - 1] : NULL;
}

/* ---- why there is none ----------------------------------------------------------------------- */

/* Return why this peer has no usable device, although it wants some. NULL = it has one. */
static const char *lack_of (const pxi_agent_devices *devices)
{
    for (uint32_t i = 0; i < devices->n; i++) {
        if (pxi_device_is_usable (devices->all[i]))
            return NULL;
    }
    return devices->n        ? pxi_device_reason (devices->all[0]->client)
           : devices->why[0] ? devices->why
                             : "the drivers have not listed their devices yet";
}

static bool others_have_devices (pxi_agent *agent)
{
    uint32_t n;
    bool have = false;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    for (const pxi_peer_look *look = looks; look < looks + n; look++)
        have |= look->record.flags & PXI_PEER_DEVICES && !look->left && !look->leaving &&
                !look->unresponsive;
    free (looks);
    return have;
}

pxi_bytes *pxi_devices_explain_lack (pxi_agent *agent)
{
    char text[PXI_TEXT_MAX];
    const char *lack = agent->devices ? lack_of (agent->devices) : NULL;
    if (lack)
        pxi_format (text, sizeof text, "on %s, %s", agent->name, lack);
    else if (agent->devices || others_have_devices (agent))
        pxi_format (
            text, sizeof text,
            "the job may not use the hosts that have one: check the launch's branch number, "
            "--px-need, --px-not-here and the cluster's key");
    else
        pxi_format (text, sizeof text,
                    "enable this host's devices with --px-devices all or --devices all, or start "
                    "peerd on a host with a device (peer-top lists them, or says why a host has "
                    "none)");
    return pxi_bytes_copy (text, strlen (text) + 1);
}

/* ---- the loop -------------------------------------------------------------------------------- */

static uint64_t wake_of (const pxi_agent_device *device)
{
    if (device->look)
        return 0;
    uint64_t client_ns = device->awake ? pxi_device_wake_ns (device->client) : UINT64_MAX;
    uint64_t shared_ns = pxi_device_runs_wake_ns (device);
    return client_ns < shared_ns ? client_ns : shared_ns;
}

uint64_t pxi_devices_wake_ns (const pxi_agent *agent)
{
    const pxi_agent_devices *devices = agent->devices;
    if (!devices || agent->ending)
        return UINT64_MAX;
    uint64_t first_ns = devices->search == PXI_SEARCH_WANTED      ? 0
                        : devices->search == PXI_SEARCH_UNDER_WAY ? devices->finder.deadline_ns
                        : has_found_none (devices)                ? devices->backoff.until_ns
                                                                  : UINT64_MAX;
    for (uint32_t i = 0; i < devices->n; i++) {
        uint64_t wake_ns = wake_of (devices->all[i]);
        first_ns = wake_ns < first_ns ? wake_ns : first_ns;
    }
    return first_ns;
}

/* If a helper dies with a chunk, the log says so of the chunk. Another death would not be in the log at all. */
static void step (pxi_agent *agent, pxi_agent_device *device, uint64_t now_ns)
{
    if (!device->look && wake_of (device) > now_ns)
        return;
    device->look = false;
    const pid_t helper = pxi_device_pid (device->client);
    const uint64_t n_failed = device->n_failed;
    pxi_device_hold_open (device->client, device->n_storages != 0);
    if (device->awake)
        pxi_device_step (device->client, now_ns);
    if (pxi_device_runs_pass (agent, device, now_ns))
        agent->activity++;
    if (helper && helper != pxi_device_pid (device->client) && n_failed == device->n_failed &&
        pxi_device_is_usable (device) && pxi_device_reason (device->client)[0])
        pxi_log (&agent->log, PX_LOG_WARNING, "device", "%s: %s", device->info.name,
                 pxi_device_reason (device->client));
}

static void search (pxi_agent *agent, uint64_t now_ns)
{
    pxi_agent_devices *devices = agent->devices;
    pxi_device_finder *finder = &devices->finder;
    if (devices->search == PXI_SEARCH_WANTED) {
        finder_start (agent);
        devices->search = PXI_SEARCH_UNDER_WAY;
        devices->finder_watch = (pxi_watch){.kind = PXI_WATCH_DEVICE};
        struct epoll_event event = {.events = EPOLLIN, .data.ptr = &devices->finder_watch};
        if (!finder->done)
            epoll_ctl (agent->loop->turn.epoll, EPOLL_CTL_ADD, finder->process.fd, &event);
    }
    pxi_device_finder_step (finder, now_ns);
    if (!finder->done)
        return;
    char why[PX_WHY_SIZE] = "";
    devices->search = PXI_SEARCH_DONE;
    add_all (agent, "all", why);
    devices->why[0] = '\0';
    if (!devices->n)
        note_none (agent, why[0] ? why : finder->reason);
    else if (finder->reason[0])
        say_missing (agent, finder->reason);
}

static void search_again (pxi_agent *agent)
{
    char reason[PX_WHY_SIZE];
    if (try_memory (reason) == PX_OK)
        agent->devices->search = PXI_SEARCH_WANTED;
    else
        note_none (agent, reason);
}

void pxi_devices_pass (pxi_agent *agent)
{
    pxi_agent_devices *devices = agent->devices;
    if (!devices || agent->ending)
        return; /* what a device still has is nobody's */
    uint64_t now_ns = pxi_clock_ns ();
    if (devices->search == PXI_SEARCH_DONE && has_found_none (devices) &&
        pxi_backoff_is_over (&devices->backoff, now_ns))
        search_again (agent);
    if (devices->search != PXI_SEARCH_DONE)
        search (agent, now_ns);
    for (uint32_t i = 0; i < devices->n; i++)
        step (agent, devices->all[i], now_ns);
    if (tell_core (agent))
        agent->activity++;
}

/* ---- the end --------------------------------------------------------------------------------- */

void pxi_devices_close (pxi_agent *agent)
{
    pxi_agent_devices *devices = agent->devices;
    if (!devices)
        return;
    for (uint32_t i = 0; i < devices->n; i++)
        pxi_device_runs_end (agent, devices->all[i]);
}

void pxi_devices_free (pxi_agent *agent)
{
    pxi_agent_devices *devices = agent->devices;
    pxi_bans_free (agent);
    if (!devices)
        return;
    pxi_device_finder_end (&devices->finder);
    for (uint32_t i = 0; i < devices->n; i++)
        device_free (devices->all[i]);
    free (devices);
    agent->devices = NULL;
}
