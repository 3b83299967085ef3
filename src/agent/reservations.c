/* The table consists of read locks (base/capacity.h): the length of a lock is the number in its cell. Unlike a message,
 * a lock cannot be lost, and can be read while its peer is stopped. Unlike a file, it needs no common directory, and
 * disappears with its peer. Nobody ever waits for a lock.
 *
 * Peers number their GPUs differently, so each GPU has a region of its own, by name. */
#include "agent/reservations.h"

#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/capacity.h"
#include "base/descendants.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "base/prng.h"
#include "core/limits.h"

/* The columns. Later versions may add some at the end. */
enum {
    UNTIL,
    ALL_CPUS,
    ALL_MEMORY,
    CPUS,
    MEMORY,
    BUSY_MEMORY,
    DRAIN_CPUS,
    DRAIN_MEMORY,
    DRAIN_GPUS,
    DRAIN_FLAGS,
    TICKET_HIGH,
    TICKET_LOW,
    PID,
    N_COLUMNS = 16
};
enum { GPU_HELD, GPU_BUSY, GPU_AWAITED, N_GPU_BYTES };
#define CELL_SIZE (INT64_C (1) << 32)
#define TABLE_SIZE (CELL_SIZE * N_COLUMNS * PXI_SEATS_MAX)
#define TICK_NS (100 * PXI_MS) /* the unit of UNTIL */

struct pxi_reservations {
    int fd;
    uint64_t host; /* names the locks of this host */
    pxi_resources capacity;
    int64_t begin, row, gpus[PXI_GPUS_MAX];  /* offsets */
    uint32_t own[N_COLUMNS];                 /* as published */
    uint32_t rows[PXI_SEATS_MAX][N_COLUMNS]; /* of the other peers, as last read */
    uint32_t pids[PXI_SEATS_MAX];            /* for which is_ancestor is known */
    bool is_ancestor[PXI_SEATS_MAX];
};

/* ---- locks ----------------------------------------------------------------------------------- */

static bool set (const pxi_reservations *table, bool is_locked, int64_t begin, int64_t end)
{
    struct flock range = {
        .l_type = is_locked ? F_RDLCK : F_UNLCK, .l_start = begin, .l_len = end - begin};
    return begin == end || fcntl (table->fd, F_OFD_SETLK, &range) == 0;
}

/* Return the first foreign lock in a range; l_len 0 = none. The kernel names any lock, not
 * the first. A program that has locked the whole file hides all others. */
static struct flock find (const pxi_reservations *table, int64_t begin, int64_t end)
{
    struct flock first = {0};
    for (; begin < end; end = first.l_start) {
        struct flock range = {.l_type = F_WRLCK, .l_start = begin, .l_len = end - begin};
        if (fcntl (table->fd, F_OFD_GETLK, &range) != 0 || range.l_type == F_UNLCK ||
            !range.l_len || range.l_len >= CELL_SIZE)
            break;
        first = range;
    }
    return first;
}

/* ---- CPUs and memory ------------------------------------------------------------------------- */

static void write_row (pxi_reservations *table, const pxi_host_use *own, uint64_t until_ns)
{
    const bool is_used = own->cpus || own->memory_mib || own->gpus || own->drain_ticket;
    const uint32_t row[N_COLUMNS] = {[UNTIL] = (uint32_t)(until_ns / TICK_NS),
                                     [ALL_CPUS] = table->capacity.cpus,
                                     [ALL_MEMORY] = table->capacity.memory_mib,
                                     [CPUS] = own->cpus,
                                     [MEMORY] = own->memory_mib,
                                     [BUSY_MEMORY] = own->busy_memory_mib,
                                     [DRAIN_CPUS] = own->drain.cpus,
                                     [DRAIN_MEMORY] = own->drain.memory_mib,
                                     [DRAIN_GPUS] = own->drain.gpus,
                                     [DRAIN_FLAGS] = own->drain.flags,
                                     [TICKET_HIGH] = (uint32_t)(own->drain_ticket >> 32),
                                     [TICKET_LOW] = (uint32_t)own->drain_ticket,
                                     [PID] = (uint32_t)getpid ()};
    for (int i = 0; i < N_COLUMNS; i++) {
        const int64_t cell = table->row + i * CELL_SIZE;
        const uint32_t before = table->own[i], now = is_used ? row[i] : 0;
        if (now > before ? set (table, true, cell, cell + now)
                         : set (table, false, cell + now, cell + before))
            table->own[i] = now;
    }
}

static void read_rows (pxi_reservations *table)
{
    memset (table->rows, 0, sizeof table->rows);
    for (int64_t at = table->begin;;) {
        const struct flock found = find (table, at, table->begin + TABLE_SIZE);
        if (!found.l_len || found.l_start < at)
            return;
        const int64_t cell = (found.l_start - table->begin) / CELL_SIZE;
        table->rows[cell / N_COLUMNS][cell % N_COLUMNS] = (uint32_t)found.l_len;
        at = table->begin + (cell + 1) * CELL_SIZE;
    }
}

/* Return how much of `used` falls on this peer's capacity. A larger peer has more besides, which counts first. */
static uint32_t overlap (uint64_t used, uint32_t own, uint32_t most)
{
    return (uint32_t)pxi_min (pxi_above (used + own, most), own);
}

static pxi_host_use sum_rows (const pxi_reservations *table, uint64_t now_ns)
{
    static const uint32_t none[N_COLUMNS];
    const uint32_t own_cpus = table->capacity.cpus, own_mib = table->capacity.memory_mib;
    const uint32_t *oldest = none;
    uint32_t most_cpus = own_cpus, most_mib = own_mib;
    uint64_t cpus = 0, mib = 0, busy_mib = 0;
    pxi_host_use sum = {0};
    for (int i = 0; i < PXI_SEATS_MAX; i++) {
        const uint32_t *row = table->rows[i];
        const uint64_t ticket = (uint64_t)row[TICKET_HIGH] << 32 | row[TICKET_LOW];
        most_mib = pxi_max (most_mib, row[ALL_MEMORY]);
        mib += row[MEMORY];
        busy_mib += row[BUSY_MEMORY];
        if (row[UNTIL] < now_ns / TICK_NS)
            continue;
        most_cpus = pxi_max (most_cpus, row[ALL_CPUS]);
        cpus += row[CPUS];
        if (ticket && (!sum.drain_ticket || ticket < sum.drain_ticket)) {
            sum.drain_ticket = ticket;
            oldest = row;
        }
    }
    sum.cpus = overlap (cpus, own_cpus, most_cpus);
    sum.memory_mib = overlap (mib, own_mib, most_mib);
    sum.busy_memory_mib = overlap (pxi_min (busy_mib, mib), own_mib, most_mib);
    sum.drain = (pxi_resources){.memory_mib = pxi_min (oldest[DRAIN_MEMORY], own_mib),
                                .cpus = (uint16_t)pxi_min (oldest[DRAIN_CPUS], own_cpus),
                                .gpus = (uint8_t)oldest[DRAIN_GPUS],
                                .flags = (uint8_t)oldest[DRAIN_FLAGS]};
    return sum;
}

/* A peer that a neighbour's task has started runs on that task's CPUs. It also passes all drains, since they may be
 * waiting for that task to end. */
static void exempt_nested (pxi_reservations *table, pxi_host_use *sum)
{
    for (int i = 0; i < PXI_SEATS_MAX; i++) {
        const uint32_t *row = table->rows[i];
        if (row[PID] && row[PID] != table->pids[i]) {
            table->pids[i] = row[PID];
            table->is_ancestor[i] = pxi_is_descendant (getpid (), (pid_t)row[PID]);
        }
        if (!row[PID] || !table->is_ancestor[i])
            continue;
        sum->cpus = row[CPUS] ? 0 : sum->cpus;
        sum->drain = (pxi_resources){0};
        sum->drain_ticket = 0;
    }
}

/* ---- GPUs ------------------------------------------------------------------------------------ */

static void exchange_gpus (const pxi_reservations *table, const pxi_host_use *own,
                           pxi_host_use *sum)
{
    const uint64_t mine[N_GPU_BYTES] = {own->gpus, own->busy_gpus,
                                        own->drain.gpus ? UINT64_MAX : 0};
    uint64_t theirs[N_GPU_BYTES] = {0};
    for (uint32_t gpu = 0; gpu < table->capacity.gpus; gpu++) {
        for (int i = 0; i < N_GPU_BYTES; i++) {
            const int64_t at = table->gpus[gpu] + i;
            set (table, mine[i] >> gpu & 1, at, at + 1);
            theirs[i] |= (uint64_t)(find (table, at, at + 1).l_len != 0) << gpu;
        }
    }
    sum->gpus = theirs[GPU_HELD] | theirs[GPU_BUSY];
    sum->busy_gpus = theirs[GPU_BUSY];
    sum->drain.gpus =
        (uint8_t)pxi_min (sum->drain.gpus, (uint32_t)__builtin_popcountll (theirs[GPU_AWAITED]));
}

/* ---- the table ------------------------------------------------------------------------------- */

pxi_host_use pxi_reservations_exchange (pxi_reservations *table, const pxi_host_use *own,
                                        uint64_t now_ns, uint64_t until_ns)
{
    write_row (table, own, until_ns);
    read_rows (table);
    pxi_host_use sum = sum_rows (table, now_ns);
    exchange_gpus (table, own, &sum);
    exempt_nested (table, &sum);
    return sum;
}

static uint64_t mix_affinity (uint64_t key)
{
    cpu_set_t cpus;
    if (sched_getaffinity (0, sizeof cpus, &cpus) != 0)
        return pxi_mix64 (key);
    for (size_t i = 0; i < CPU_SETSIZE; i++)
        key = CPU_ISSET (i, &cpus) ? pxi_mix64 (key + i) : key;
    return key;
}

void pxi_reservations_set_capacity (pxi_reservations *table, pxi_resources capacity)
{
    pxi_gpus gpus;
    gpus.n = 0;
    if (capacity.gpus)
        pxi_capacity_gpus (&gpus);
    table->capacity = capacity;
    for (uint32_t i = 0; i < gpus.n; i++)
        table->gpus[i] = pxi_capacity_region (table->host, PXI_LOCK_GPU, gpus.names[i]);
}

pxi_reservations *pxi_reservations_new (uint32_t seat, uint64_t allocation, pxi_resources capacity)
{
    struct stat network;
    pxi_reservations *table = calloc (1, sizeof *table);
    if (!table)
        return NULL;
    const uint64_t host =
        (stat ("/proc/self/ns/net", &network) == 0 ? network.st_ino : 0) ^ allocation << 32;
    const int64_t first = INT64_C (1) << 62, n_tables = first / TABLE_SIZE - 1;
    table->host = host;
    pxi_reservations_set_capacity (table, capacity);
    table->begin = first + (int64_t)(mix_affinity (host) % (uint64_t)n_tables) * TABLE_SIZE;
    table->row = table->begin + CELL_SIZE * N_COLUMNS * seat;
    table->fd = pxi_standard_avoid (open ("/dev/null", O_RDONLY | O_CLOEXEC));
    if (table->fd < 0)
        pxi_reservations_free (&table);
    return table;
}

/* A forked child may still have the descriptor, so closing it would not be enough. */
void pxi_reservations_free (pxi_reservations **table_p)
{
    pxi_reservations *table = *table_p;
    *table_p = NULL;
    if (table && table->fd >= 0) {
        set (table, false, 0, INT64_MAX);
        pxi_descriptor_close (table->fd);
    }
    free (table);
}
