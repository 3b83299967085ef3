/* Peers of one host share one count of its processors, whichever users run them.
 *
 * Each has a seat: a datagram socket with an abstract name. Such a name needs no directory and no rights, belongs to
 * the network namespace, and goes with its process. A newcomer greets all seats. From then on, a peer sends its number
 * of used slots to the neighbours that yield. Guests do not yield: a program always has its own slots.
 *
 * A rise is sent at once, and a fall after HOLD_NS, so short tasks cost few datagrams. A count lapses unless it is
 * renewed, so a program that is stopped or killed leaves no processors idle.
 *
 * Reservations of CPUs, memory and GPUs must be exact, so they are in a table (agent/reservations.h), and a datagram
 * only announces a change. A peer that dies announces nothing, so a table in use is also read every RENEW_NS. */
#include "agent/neighbours.h"

#include <errno.h>
#include <sched.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "agent/event_loop.h"
#include "agent/loop.h"
#include "agent/reservations.h"
#include "agent/state.h"
#include "agent/watch.h"
#include "base/capacity.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/number.h"

enum { N_SEATS = PXI_SEATS_MAX, READ_MAX = 4 * N_SEATS };
enum { GREETS = 1, YIELDS = 2, RESERVES = 4 };
#define HOLD_NS (20 * PXI_MS)
#define RENEW_NS (500 * PXI_MS)
#define LAPSE_NS (3 * RENEW_NS)

/* Later versions may add fields at the end. */
typedef struct datagram {
    uint64_t peer;
    uint64_t processors; /* the peer's affinity, folded into 64 bits */
    uint32_t seat, flags;
    uint32_t slots; /* 0 = set by number, and not counted */
    uint32_t used;
    uint64_t allocation; /* Slurm's job id; 0 = none. Since 0.5.0 */
} datagram;

typedef struct pxi_neighbours {
    int fd;
    datagram own; /* as last sent */
    datagram seats[N_SEATS];
    uint64_t heard_ns[N_SEATS];
    uint64_t yielding; /* a bit for each seat whose peer yields */
    uint64_t sent_ns;
    uint64_t fell_ns;  /* time since which fewer slots are used than was sent; 0 = as many are */
    uint32_t n_beside; /* as the core knows it */
    uint64_t occupied; /* a bit for each seat that has another peer */
    pxi_reservations *table; /* NULL = this peer reserves alone */
    pxi_host_use published, beside;
    pxi_agent_alarm due, lapse, renewal;
} pxi_neighbours;

static socklen_t name_seat (uint32_t seat, struct sockaddr_un *name)
{
    *name = (struct sockaddr_un){.sun_family = AF_UNIX};
    int size = snprintf (name->sun_path + 1, sizeof name->sun_path - 1, "peerexec/seat/%u", seat);
    return (socklen_t)(offsetof (struct sockaddr_un, sun_path) + 1 + (size_t)size);
}

/* Unread datagrams count against the socket that sent them. With one socket for all, a stopped neighbour would block
 * what goes to the others. */
static void send_to (pxi_neighbours *all, uint64_t seats, uint32_t flags)
{
    datagram sent = all->own;
    sent.flags |= flags;
    int fd = seats ? socket (AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0) : -1;
    for (; fd >= 0 && seats; seats &= seats - 1) {
        struct sockaddr_un name;
        uint32_t seat = (uint32_t)__builtin_ctzll (seats);
        socklen_t size = name_seat (seat, &name);
        if (sendto (fd, &sent, sizeof sent, MSG_NOSIGNAL, (struct sockaddr *)&name, size) < 0 &&
            errno == ECONNREFUSED)
            all->occupied &= ~(UINT64_C (1) << seat);
    }
    all->yielding &= all->occupied;
    pxi_descriptor_close (fd);
}

/* ---- reservations ---------------------------------------------------------------------------- */

static bool is_same_use (const pxi_host_use *one, const pxi_host_use *other)
{
    return one->cpus == other->cpus && one->memory_mib == other->memory_mib &&
           one->busy_memory_mib == other->busy_memory_mib && one->gpus == other->gpus &&
           one->busy_gpus == other->busy_gpus && one->drain_ticket == other->drain_ticket &&
           one->drain.cpus == other->drain.cpus && one->drain.gpus == other->drain.gpus &&
           one->drain.memory_mib == other->drain.memory_mib &&
           one->drain.flags == other->drain.flags;
}

static void tell_beside (pxi_agent *agent)
{
    const pxi_neighbours *all = agent->neighbours;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_NEIGHBOURS,
                                        .count = all->n_beside,
                                        .beside = &all->beside,
                                        .flag = !(all->own.flags & YIELDS)});
}

static void exchange (pxi_agent *agent, void *unused)
{
    static const pxi_host_use none;
    pxi_neighbours *all = agent->neighbours;
    const uint64_t now_ns = pxi_clock_ns ();
    const pxi_host_use before = all->beside;
    all->beside =
        pxi_reservations_exchange (all->table, &all->published, now_ns, now_ns + LAPSE_NS);
    if (!is_same_use (&all->published, &none) || !is_same_use (&all->beside, &none))
        pxi_agent_alarm_after (agent, &all->renewal, exchange, NULL, RENEW_NS);
    if (!is_same_use (&all->beside, &before))
        tell_beside (agent);
}

void pxi_neighbours_publish (pxi_agent *agent)
{
    pxi_neighbours *all = agent->neighbours;
    if (!all || !all->table)
        return;
    const pxi_host_use use = pxi_core_host_use (agent->core);
    if (is_same_use (&use, &all->published))
        return;
    all->published = use;
    exchange (agent, NULL);
    send_to (all, all->occupied, RESERVES);
}

/* ---- the counts of others -------------------------------------------------------------------- */

static bool shares_cpus (const pxi_neighbours *all, const datagram *other)
{
    return other->processors & all->own.processors && other->allocation == all->own.allocation;
}

/* Tell the core how many of its slots the neighbours use. A neighbour with more slots has processors besides ours,
 * which count first. */
static void count (pxi_agent *agent, void *unused)
{
    pxi_neighbours *all = agent->neighbours;
    uint64_t now_ns = pxi_clock_ns (), used = 0;
    uint32_t most = all->own.slots;
    for (uint32_t i = 0; i < N_SEATS; i++) {
        const datagram *seat = &all->seats[i];
        if (!seat->used || now_ns - all->heard_ns[i] >= LAPSE_NS || !shares_cpus (all, seat))
            continue;
        used += seat->used;
        most = pxi_max (most, seat->slots);
    }
    if (used)
        pxi_agent_alarm_after (agent, &all->lapse, count, NULL, RENEW_NS);
    uint32_t n_beside = pxi_min (pxi_above (used + all->own.slots, most), all->own.slots);
    if (n_beside == all->n_beside)
        return;
    all->n_beside = n_beside;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_NEIGHBOURS, .count = n_beside});
}

static void hear (pxi_agent *agent, const datagram *heard)
{
    pxi_neighbours *all = agent->neighbours;
    uint64_t seat = UINT64_C (1) << heard->seat;
    bool yields = heard->flags & YIELDS, is_new = heard->peer != all->seats[heard->seat].peer;
    all->seats[heard->seat] = *heard;
    all->heard_ns[heard->seat] = pxi_clock_ns ();
    all->occupied |= seat;
    all->yielding = yields ? all->yielding | seat : all->yielding & ~seat;
    if ((heard->flags & GREETS) && (all->own.flags & YIELDS))
        send_to (all, seat, 0);
    if (yields && is_new && shares_cpus (all, heard) && (agent->config.guest || agent->shares_host))
        pxi_agent_step (
            agent,
            &(pxi_event){.kind = PXI_EV_NEIGHBOURS, .peer = heard->peer, .count = all->n_beside});
    if (heard->flags & GREETS)
        all->sent_ns = 0; /* the newcomer needs our count */
}

/* The socket is edge-triggered, so a datagram that a pass leaves unread would wake nobody. */
void pxi_neighbours_read (pxi_agent *agent)
{
    pxi_neighbours *all = agent->neighbours;
    if (!all)
        return;
    datagram heard;
    uint32_t n = 0, flags = 0;
    for (ssize_t size; n < READ_MAX && (size = recv (all->fd, &heard, sizeof heard, 0)) >= 0; n++) {
        if ((size_t)size < offsetof (datagram, allocation) || heard.seat >= N_SEATS ||
            heard.seat == all->own.seat)
            continue;
        if (size != sizeof heard)
            heard.allocation = all->own.allocation;
        flags |= heard.flags;
        hear (agent, &heard);
    }
    if (n == READ_MAX)
        pxi_turn_ring (&agent->loop->turn);
    if (flags & RESERVES && all->table)
        exchange (agent, NULL);
    if (n && all->own.flags & YIELDS)
        count (agent, NULL);
}

/* ---- this peer's count ----------------------------------------------------------------------- */

static void send_due (pxi_agent *agent, void *unused)
{
    pxi_neighbours_send (agent);
}

void pxi_neighbours_send (pxi_agent *agent)
{
    pxi_neighbours *all = agent->neighbours;
    if (!all || !all->yielding || !all->own.slots)
        return;
    uint64_t now_ns = pxi_clock_ns ();
    uint32_t used = pxi_core_slots_held (agent->core);
    all->fell_ns = used >= all->own.used ? 0 : all->fell_ns ? all->fell_ns : now_ns;
    uint64_t due_ns = all->fell_ns ? all->fell_ns + HOLD_NS : all->sent_ns + RENEW_NS;
    if (used > all->own.used || (all->own.used && now_ns >= due_ns)) {
        all->own.used = used;
        all->sent_ns = now_ns;
        all->fell_ns = 0;
        due_ns = now_ns + RENEW_NS;
        send_to (all, all->yielding, 0);
    }
    bool rings_in_time = all->due.node.deadline > now_ns && all->due.node.deadline <= due_ns;
    if (all->own.used && !rings_in_time)
        pxi_agent_alarm_set (agent, &all->due, send_due, NULL, due_ns);
}

/* ---- seats ----------------------------------------------------------------------------------- */

static uint64_t fold_affinity (void)
{
    cpu_set_t set;
    uint64_t folded = 0;
    if (sched_getaffinity (0, sizeof set, &set) != 0)
        return UINT64_MAX;
    for (size_t i = 0; i < CPU_SETSIZE; i++)
        folded |= (uint64_t)(CPU_ISSET (i, &set) != 0) << i % 64;
    return folded;
}

static bool take_seat (pxi_neighbours *all)
{
    for (all->own.seat = 0; all->fd >= 0 && all->own.seat < N_SEATS; all->own.seat++) {
        struct sockaddr_un name;
        socklen_t size = name_seat (all->own.seat, &name);
        if (bind (all->fd, (struct sockaddr *)&name, size) == 0)
            return true;
    }
    return false;
}

/* Slots that are set by number are not counted, but reservations are. */
void pxi_neighbours_open (pxi_agent *agent)
{
    static const pxi_watch watch = {.kind = PXI_WATCH_LOOP};
    const bool yields = !agent->config.guest && agent->shares_host;
    pxi_neighbours *all = calloc (1, sizeof *all);
    if (!all)
        return;
    agent->neighbours = all;
    all->own = (datagram){.peer = agent->id,
                          .processors = fold_affinity (),
                          .flags = yields ? YIELDS : 0,
                          .allocation = pxi_capacity_allocation (),
                          .slots = agent->shares_host ? agent->config.slots : 0};
    all->fd = socket (AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (!take_seat (all) || !pxi_turn_watch (&agent->loop->turn, all->fd, (void *)&watch)) {
        pxi_neighbours_close (agent);
        return;
    }
    all->occupied = ~(UINT64_C (1) << all->own.seat);
    send_to (all, all->occupied, GREETS);
    all->table = pxi_reservations_new (all->own.seat, all->own.allocation,
                                       pxi_core_resources (agent->core).capacity);
    if (!all->table)
        return;
    tell_beside (agent); /* a neighbour may start at any moment */
    exchange (agent, NULL);
}

void pxi_neighbours_update_capacity (pxi_agent *agent)
{
    if (agent->neighbours && agent->neighbours->table)
        pxi_reservations_set_capacity (agent->neighbours->table,
                                       pxi_core_resources (agent->core).capacity);
}

void pxi_neighbours_close (pxi_agent *agent)
{
    pxi_neighbours *all = agent->neighbours;
    if (!all)
        return;
    all->own.used = 0;
    send_to (all, all->yielding, 0);
    pxi_reservations_free (&all->table);
    pxi_agent_alarm_off (agent, &all->renewal);
    pxi_agent_alarm_off (agent, &all->due);
    pxi_agent_alarm_off (agent, &all->lapse);
    pxi_descriptor_close (all->fd);
    free (all);
    agent->neighbours = NULL;
}
