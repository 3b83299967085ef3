/* A search tries a window of addresses at a time, each with a TCP connection that is reset at once. An address that
 * refuses frees its place immediately, an unresponsive one after a timeout. Names are resolved in parallel, and numeric
 * addresses never wait for them.
 *
 * The rate is limited by the kernel, not by descriptors: each unresponsive address of the LAN occupies the neighbour
 * (ARP) table for 3 s, and when its 1,024 entries are taken, the whole host reaches no further neighbours.
 *
 * Order: the entries of this host, then the oldest and the newest of the others (first and last), then the rest at
 * random. So the usual peers are found at once, and a range of hosts that are down delays nobody for long. */
#include "net/search.h"

#include <errno.h>
#include <ifaddrs.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/prng.h"
#include "net/address.h"
#include "net/lookup.h"
#include "net/socket.h"

enum {
    PROBES_MAX = 128, /* with TIMEOUT_NS: 768 entries of the neighbour table */
    PROBES_FEW = 16,
    LOOKUPS_MAX = PROBES_MAX / 2,
    FILES_SHARE = 8,  /* probes take at most this fraction of the limit of open files */
    STARTS_MAX = 64,  /* addresses per step, which may run in the loop of a peer */
    DOUBLINGS_MAX = 2 /* of the timeout, in later passes */
};
#define TIMEOUT_NS (500 * PXI_MS)
#define RAMP_NS (50 * PXI_MS)     /* with few probes at first: usually one of them succeeds */
#define STALL_NS (6 * PXI_SECOND) /* the resolver asks its second name server after 5 s */

typedef struct search_entry {
    char *text;
    uint32_t index; /* in the caller's list */
    bool is_name;
} search_entry;

typedef struct search_probe {
    pxi_address address;
    int fd; /* -1 = the connection was accepted, and is closed */
    uint64_t deadline_ns;
} search_probe;

typedef struct search_lookup {
    pxi_lookup *lookup;
    uint32_t index, n_taken; /* of the entry; addresses of the result that were tried */
} search_lookup;

struct pxi_search {
    pxi_wanted_fn *wanted;
    void *context;
    struct ifaddrs *interfaces;
    search_probe probes[PROBES_MAX];
    search_lookup lookups[LOOKUPS_MAX];
    uint32_t n_probes, n_lookups, probes_max;
    uint32_t next_number, next_name; /* places in `entries` */
    uint32_t n_doublings, n_unresolved;
    uint64_t began_ns, resolved_ns; /* start of this pass; the last progress with names */
    char why[PX_WHY_SIZE];
    uint32_t n;
    search_entry entries[];
};

/* ---- the list --------------------------------------------------------------------------------- */

static bool is_local (const pxi_search *search, const search_entry *entry)
{
    pxi_address address;
    if (entry->is_name)
        return pxi_own_is_named (entry->text);
    return pxi_address_parse (entry->text, &address, NULL) == PX_OK &&
           pxi_near_is_among (search->interfaces, &address);
}

static void swap (search_entry *a, search_entry *b)
{
    const search_entry was = *a;
    *a = *b;
    *b = was;
}

static void sort_entries (pxi_search *search)
{
    search_entry *all = search->entries;
    uint32_t n_first = 0;
    pxi_prng prng;
    for (uint32_t i = 0; i < search->n; i++) {
        if (is_local (search, &all[i]))
            swap (&all[n_first++], &all[i]);
    }
    for (uint32_t i = n_first + 1; i < search->n; i++) {
        if (all[i].index < all[n_first].index)
            swap (&all[n_first], &all[i]);
        if (all[i].index > all[n_first + 1].index)
            swap (&all[n_first + 1], &all[i]);
    }
    pxi_prng_init (&prng, pxi_system_seed ());
    for (uint32_t i = n_first + 2; i < search->n; i++)
        swap (&all[i], &all[pxi_prng_between (&prng, i, search->n - 1)]);
}

/* Return the place of the next entry of this kind; n = there is none. */
static uint32_t next_of (const pxi_search *search, uint32_t at, bool is_name)
{
    while (at < search->n && search->entries[at].is_name != is_name)
        at++;
    return at;
}

static void begin_pass (pxi_search *search)
{
    search->began_ns = search->resolved_ns = pxi_clock_ns ();
    search->n_unresolved = 0;
    search->next_number = next_of (search, 0, false);
    if (search->next_name == search->n) /* a stalled pass goes on where it is */
        search->next_name = next_of (search, 0, true);
}

static uint32_t probes_max (void)
{
    struct rlimit limit;
    if (getrlimit (RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur / FILES_SHARE >= PROBES_MAX)
        return PROBES_MAX;
    return limit.rlim_cur < FILES_SHARE ? 1 : (uint32_t)(limit.rlim_cur / FILES_SHARE);
}

pxi_search *pxi_search_new (const char *const *texts, uint32_t n, pxi_wanted_fn *wanted,
                            void *context)
{
    pxi_search *search = calloc (1, sizeof *search + n * sizeof *search->entries);
    for (uint32_t i = 0; i < n && search; i++) {
        bool is_numeric;
        if (pxi_address_check (texts[i], &is_numeric, NULL) != PX_OK)
            continue;
        char *text = strdup (texts[i]);
        search->entries[search->n++] = (search_entry){text, i, !is_numeric};
        if (!text)
            pxi_search_free (&search);
    }
    if (!search)
        return NULL;
    search->wanted = wanted;
    search->context = context;
    search->probes_max = probes_max ();
    search->next_name = search->n;
    if (getifaddrs (&search->interfaces) != 0)
        search->interfaces = NULL;
    sort_entries (search);
    begin_pass (search);
    return search;
}

void pxi_search_free (pxi_search **search_p)
{
    pxi_search *search = *search_p;
    *search_p = NULL;
    if (!search)
        return;
    for (uint32_t i = 0; i < search->n_probes; i++)
        pxi_far_reset (search->probes[i].fd);
    for (uint32_t i = 0; i < search->n_lookups; i++)
        pxi_lookup_free (&search->lookups[i].lookup);
    for (uint32_t i = 0; i < search->n; i++)
        free (search->entries[i].text);
    if (search->interfaces)
        freeifaddrs (search->interfaces);
    free (search);
}

/* ---- connections ------------------------------------------------------------------------------ */

/* A smaller window gets a shorter timeout, down to a quarter, so that a pass takes no longer. */
static uint64_t timeout_ns (const pxi_search *search)
{
    const uint32_t share =
        search->probes_max > PROBES_MAX / 4 ? search->probes_max : PROBES_MAX / 4;
    return (TIMEOUT_NS * share / PROBES_MAX) << search->n_doublings;
}

/* Return false if no descriptor is left: the address has to be tried again. */
static bool start_probe (pxi_search *search, const pxi_address *address, uint32_t index)
{
    const pxi_candidate candidate = {*address, index,
                                     pxi_near_is_among (search->interfaces, address)};
    if (search->wanted && !search->wanted (search->context, &candidate))
        return true;
    const int fd = pxi_far_connect (address);
    if (fd < 0)
        return errno != EMFILE && errno != ENFILE;
    search->probes[search->n_probes++] =
        (search_probe){*address, fd, pxi_clock_ns () + timeout_ns (search)};
    return true;
}

static void collect_probes (pxi_search *search)
{
    struct pollfd polled[PROBES_MAX];
    const uint64_t now_ns = pxi_clock_ns ();
    uint32_t n = 0;
    for (uint32_t i = 0; i < search->n_probes; i++)
        polled[i] = (struct pollfd){.fd = search->probes[i].fd, .events = POLLOUT};
    if (!search->n_probes || poll (polled, search->n_probes, 0) < 0)
        return;
    for (uint32_t i = 0; i < search->n_probes; i++) {
        search_probe probe = search->probes[i];
        bool stays = true;
        if (probe.fd >= 0 && (polled[i].revents || now_ns >= probe.deadline_ns)) {
            stays = polled[i].revents && pxi_far_error (probe.fd) == 0;
            pxi_far_reset (probe.fd);
            probe.fd = -1;
        }
        if (stays)
            search->probes[n++] = probe;
    }
    search->n_probes = n;
}

/* Start probes for numeric entries, as long as *room allows. */
static void probe_numbers (pxi_search *search, uint32_t window, uint32_t *room)
{
    for (; search->next_number < search->n && search->n_probes < window && *room; --*room) {
        const search_entry *entry = &search->entries[search->next_number];
        pxi_address address;
        if (pxi_address_parse (entry->text, &address, NULL) == PX_OK &&
            !start_probe (search, &address, entry->index))
            return;
        search->next_number = next_of (search, search->next_number + 1, false);
    }
}

/* ---- names ------------------------------------------------------------------------------------ */

/* Start probes for the addresses of a name. Return whether the lookup is finished with. */
static bool probe_name (pxi_search *search, search_lookup *of, uint32_t window, uint32_t *room)
{
    const pxi_resolved *result = pxi_lookup_result (of->lookup);
    if (!result)
        return false;
    search->resolved_ns = pxi_clock_ns ();
    if (result->err != PX_OK && !search->n_unresolved++)
        memcpy (search->why, result->why, sizeof search->why);
    for (; of->n_taken < result->n; of->n_taken++, --*room) {
        if (search->n_probes >= window || !*room ||
            !start_probe (search, &result->addresses[of->n_taken], of->index))
            return false;
    }
    return true;
}

static void probe_names (pxi_search *search, uint32_t window, uint32_t *room)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < search->n_lookups; i++) {
        if (probe_name (search, &search->lookups[i], window, room))
            pxi_lookup_free (&search->lookups[i].lookup);
        else
            search->lookups[n++] = search->lookups[i];
    }
    search->n_lookups = n;
}

static void start_lookups (pxi_search *search, uint32_t window)
{
    while (search->next_name < search->n && search->n_lookups < window) {
        const search_entry *entry = &search->entries[search->next_name];
        pxi_lookup *lookup = pxi_lookup_new (entry->text, NULL, NULL);
        if (!lookup)
            return;
        search->lookups[search->n_lookups++] = (search_lookup){lookup, entry->index, 0};
        search->next_name = next_of (search, search->next_name + 1, true);
    }
}

/* ---- public ----------------------------------------------------------------------------------- */

void pxi_search_step (pxi_search *search, bool is_urgent)
{
    const bool is_wide = is_urgent && pxi_clock_ns () - search->began_ns >= RAMP_NS;
    const uint32_t window =
        is_wide || search->probes_max < PROBES_FEW ? search->probes_max : PROBES_FEW;
    uint32_t room = STARTS_MAX;
    collect_probes (search);
    probe_names (search, window, &room);
    probe_numbers (search, window, &room);
    start_lookups (search, (window + 1) / 2);
    collect_probes (search); /* this host has answered already */
}

bool pxi_search_take (pxi_search *search, pxi_address *found)
{
    for (uint32_t i = 0; i < search->n_probes; i++) {
        if (search->probes[i].fd >= 0)
            continue;
        *found = search->probes[i].address;
        memmove (search->probes + i, search->probes + i + 1,
                 (--search->n_probes - i) * sizeof *search->probes);
        return true;
    }
    return false;
}

bool pxi_search_is_over (const pxi_search *search)
{
    const bool has_names = search->next_name < search->n || search->n_lookups;
    return search->next_number == search->n && !search->n_probes &&
           (!has_names || pxi_clock_ns () - search->resolved_ns >= STALL_NS);
}

void pxi_search_again (pxi_search *search)
{
    search->n_doublings += search->n_doublings < DOUBLINGS_MAX;
    begin_pass (search);
}

uint32_t pxi_search_unresolved (const pxi_search *search, const char **why)
{
    *why = search->why;
    return search->n_unresolved;
}
