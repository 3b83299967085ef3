/* The sockets are reset, not closed: the far end has forgotten them by the time it looks, and no port is kept here. */
#include "net/reach.h"

#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "net/socket.h"

#define REACH_NS (3 * PXI_SECOND) /* two lost packets */

bool pxi_reach_init (pxi_reach *reach)
{
    memset (reach, 0, sizeof *reach);
    reach->epoll = epoll_create1 (EPOLL_CLOEXEC);
    return reach->epoll >= 0;
}

static void trial_free (pxi_reach *reach, pxi_reach_trial *trial)
{
    reach->n--;
    reach->n_failed -= trial->fd < 0;
    pxi_far_reset (trial->fd);
    trial->address.kind = 0;
}

void pxi_reach_fini (pxi_reach *reach)
{
    for (uint32_t i = 0; i < PXI_REACH_MAX; i++) {
        if (reach->trials[i].address.kind)
            trial_free (reach, &reach->trials[i]);
    }
    reach->epoll = pxi_descriptor_close (reach->epoll);
}

/* NULL: all places are taken. *under_way: it is being tried. */
static pxi_reach_trial *place_for (pxi_reach *reach, const pxi_address *address, bool *under_way)
{
    pxi_reach_trial *free = NULL;
    *under_way = false;
    for (uint32_t i = 0; i < PXI_REACH_MAX && !*under_way; i++) {
        pxi_reach_trial *trial = &reach->trials[i];
        if (!trial->address.kind)
            free = trial;
        else
            *under_way = pxi_address_same (&trial->address, address);
    }
    return free;
}

bool pxi_reach_try (pxi_reach *reach, const pxi_address *address)
{
    bool under_way;
    pxi_reach_trial *trial = place_for (reach, address, &under_way);
    if (under_way || !trial)
        return true;
    int fd = pxi_far_connect (address);
    if (fd < 0 && (errno == EMFILE || errno == ENFILE))
        return false;
    struct epoll_event event = {.events = EPOLLOUT, .data.ptr = trial};
    if (fd >= 0 && epoll_ctl (reach->epoll, EPOLL_CTL_ADD, fd, &event) != 0) {
        pxi_far_reset (fd);
        return false;
    }
    *trial = (pxi_reach_trial){*address, fd, fd < 0 ? errno : ETIMEDOUT, pxi_clock_ns ()};
    reach->n++;
    reach->n_failed += fd < 0;
    return true;
}

/* One that failed at once, or has lasted too long. */
static pxi_reach_trial *find_failed (pxi_reach *reach, uint64_t now_ns)
{
    for (uint32_t i = 0; i < PXI_REACH_MAX && reach->n; i++) {
        pxi_reach_trial *trial = &reach->trials[i];
        if (trial->address.kind && (trial->fd < 0 || now_ns - trial->since_ns >= REACH_NS))
            return trial;
    }
    return NULL;
}

bool pxi_reach_next (pxi_reach *reach, uint64_t now_ns, pxi_address *address, int *error)
{
    struct epoll_event event;
    pxi_reach_trial *trial = NULL;
    if (reach->n > reach->n_failed && epoll_wait (reach->epoll, &event, 1, 0) == 1) {
        trial = event.data.ptr;
        trial->error = pxi_far_error (trial->fd);
    } else {
        trial = find_failed (reach, now_ns);
    }
    if (!trial)
        return false;
    *address = trial->address;
    *error = trial->error;
    trial_free (reach, trial);
    return true;
}

/* ---- addresses where nobody was --------------------------------------------------------------- */

/* If the table is full, the address that was logged longest ago makes room. An address that nobody tried for twice its
 * pause counts as new: its peer has been there meanwhile, or was not wanted. */
#define PAUSE_MIN_NS (60 * PXI_SECOND)
#define PAUSE_MAX_NS (3600 * PXI_SECOND)

static pxi_gone_entry *entry_of (pxi_gone *gone, const pxi_address *address)
{
    pxi_gone_entry *oldest = &gone->entries[0];
    for (uint32_t i = 0; i < PXI_GONE_MAX; i++) {
        pxi_gone_entry *entry = &gone->entries[i];
        if (entry->address.kind && pxi_address_same (&entry->address, address))
            return entry;
        if (entry->told_ns < oldest->told_ns)
            oldest = entry;
    }
    *oldest = (pxi_gone_entry){.address = *address};
    return oldest;
}

bool pxi_gone_may_tell (pxi_gone *gone, const pxi_address *address, uint64_t now_ns)
{
    pxi_gone_entry *entry = entry_of (gone, address);
    uint64_t silent_ns = now_ns - entry->told_ns;
    if (entry->pause_ns && silent_ns < entry->pause_ns)
        return false;
    bool new = !entry->pause_ns || silent_ns > 2 * entry->pause_ns;
    uint64_t pause_ns = new ? PAUSE_MIN_NS : 2 * entry->pause_ns;
    entry->pause_ns = pause_ns < PAUSE_MAX_NS ? pause_ns : PAUSE_MAX_NS;
    entry->told_ns = now_ns;
    return true;
}

void pxi_gone_forget (pxi_gone *gone, const pxi_address *address)
{
    for (uint32_t i = 0; i < PXI_GONE_MAX; i++) {
        if (pxi_address_same (&gone->entries[i].address, address))
            gone->entries[i] = (pxi_gone_entry){0};
    }
}
