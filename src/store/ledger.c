/* The head of an item lies in files, so its layout is a format: see docs/reference/compatibility.md.
 *
 * The core decides which outcomes are evicted. The ledger only bounds the entries that say so.
 *
 * Invariants: the first item of a job is its root, its outcome, why that is gone, or its tombstone;
 * `bytes` is the size of all items. */
#include "store/ledger.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/number.h"
#include "core/limits.h"
#include "core/need.h"
#include "store/records.h"

enum { VERSION_SHIFT = 16 };

/* Only as much of it is written as its kind has. */
typedef struct head {
    uint32_t kind,
        first_size; /* of the item's first bytes, in the body of a root; the others follow */
    pxi_job_id job;
    union {
        struct {
            uint64_t run_ns;
            pxi_request_name name;
            /* for which an outcome is kept, anew after a restart; 0 = not known */
            uint64_t limit_ns;
        } result; /* also of an outcome, without a name */
        struct {
            uint64_t module, runner;
            /* that the job had when this was written, and has anew after a restart; 0 = any time */
            uint64_t limit_ns;
            uint32_t task, n_copies, verify_ppm;
            /* bit 0: the root waits for its start; from VERSION_SHIFT: the protocol version, where 0 is 1 */
            uint32_t state;
            char need[PXI_NEED_SIZE];
        } root;
    };
} head;
static_assert (offsetof (head, result.name) == 32 && offsetof (head, root.need) == 64,
               "as it lies in the file");

/* All that counts of a job: its root and results, or its outcome. */
typedef struct job {
    pxi_list in_ledger;
    pxi_job_id id;
    pxi_list items; /* pxi_journal_item */
    bool is_over;
    bool is_dropped;   /* its outcome has expired or was evicted */
    uint64_t until_ns; /* of an outcome: time when it no longer counts; 0 = not known */
} job;

/* ---- items ------------------------------------------------------------------------------------ */

static const head *head_of (const pxi_ledger_item *item)
{
    return (const head *)item->head;
}

static uint64_t body_size (const pxi_ledger_item *item)
{
    return pxi_bytes_size (item->first) + pxi_bytes_size (item->second);
}

static uint64_t size_of (const pxi_ledger_item *item)
{
    return item->head_size + body_size (item) + PXI_RECORD_EXTRA;
}

static uint32_t head_size_of (uint32_t kind)
{
    return kind == PXI_ENTRY_ROOT ? sizeof (head)
                                  : offsetof (head, result.limit_ns) + sizeof (uint64_t);
}

static pxi_ledger_item *item_new (uint32_t head_size)
{
    pxi_ledger_item *item =
        head_size <= sizeof (head) ? calloc (1, sizeof *item + head_size) : NULL;
    if (item) {
        pxi_list_init (&item->in_list);
        item->head_size = head_size;
    }
    return item;
}

static void set_root (head *to, const pxi_entry *entry)
{
    to->root.module = entry->root.module;
    to->root.runner = entry->runner;
    to->root.limit_ns = entry->limit_ns;
    to->root.task = entry->root.task;
    to->root.n_copies = entry->n_copies;
    to->root.verify_ppm = entry->root.verify_ppm;
    to->root.state = (uint32_t)entry->version << VERSION_SHIFT | entry->waits;
    if (entry->need)
        memcpy (to->root.need, entry->need, strnlen (entry->need, sizeof to->root.need - 1));
}

pxi_ledger_item *pxi_ledger_item_new (const pxi_entry *entry, pxi_bytes *first, pxi_bytes *second)
{
    pxi_ledger_item *item = item_new (head_size_of (entry->kind));
    if (!item)
        return NULL;
    head *to = (head *)item->head;
    to->kind = entry->kind;
    to->job = entry->job;
    to->first_size = (uint32_t)pxi_bytes_size (first);
    if (entry->kind == PXI_ENTRY_ROOT) {
        set_root (to, entry);
    } else {
        to->result.run_ns = entry->run_ns;
        to->result.name = entry->name;
        to->result.limit_ns = entry->limit_ns;
    }
    item->first = pxi_bytes_acquire (first);
    item->second = pxi_bytes_acquire (second);
    return item;
}

/* Return whether the bytes of a root could be divided. */
static bool take_root (pxi_ledger_item *item, pxi_bytes *body)
{
    head *said = (head *)item->head;
    size_t first = said->first_size, size = pxi_bytes_size (body);
    if (first > size)
        return false;
    said->root.need[sizeof said->root.need - 1] = '\0';
    item->first = pxi_bytes_copy (pxi_bytes_data (body), first);
    item->second = pxi_bytes_copy ((const char *)pxi_bytes_data (body) + first, size - first);
    return item->first && item->second;
}

pxi_ledger_item *pxi_ledger_item_read (const void *from, uint32_t head_size, pxi_bytes *body)
{
    uint32_t kind;
    memcpy (&kind, from, sizeof kind);
    pxi_ledger_item *item = head_size >= head_size_of (kind) ? item_new (head_size) : NULL;
    if (!item)
        return NULL;
    memcpy (item->head, from, head_size);
    if (kind != PXI_ENTRY_ROOT) {
        item->first = pxi_bytes_acquire (body);
    } else if (!take_root (item, body)) {
        pxi_ledger_item_free (item);
        return NULL;
    }
    return item;
}

void pxi_ledger_item_free (pxi_ledger_item *item)
{
    pxi_list_remove (&item->in_list);
    pxi_bytes_release (item->first);
    pxi_bytes_release (item->second);
    free (item);
}

/* ---- what counts ------------------------------------------------------------------------------ */

/* Mostly it is the one that was written to last. */
static job *find (const pxi_ledger *ledger, pxi_job_id id)
{
    for (pxi_list *link = ledger->jobs.previous; link != &ledger->jobs; link = link->previous) {
        job *found = PXI_LIST_ENTRY (link, job, in_ledger);
        if (pxi_same_job (found->id, id))
            return found;
    }
    return NULL;
}

static void forget (pxi_ledger *ledger, job *gone)
{
    for (pxi_list *link; (link = pxi_list_first (&gone->items));) {
        pxi_ledger_item *item = PXI_LIST_ENTRY (link, pxi_ledger_item, in_list);
        ledger->bytes -= size_of (item);
        pxi_ledger_item_free (item);
    }
    ledger->n_dropped -= gone->is_dropped;
    pxi_list_remove (&gone->in_ledger);
    free (gone);
}

static job *job_new (pxi_ledger *ledger, pxi_job_id id, pxi_entry_kind kind)
{
    job *made = calloc (1, sizeof *made);
    if (!made)
        return NULL;
    made->id = id;
    made->is_over = kind != PXI_ENTRY_ROOT;
    made->is_dropped = kind == PXI_ENTRY_EXPIRED || kind == PXI_ENTRY_EVICTED;
    pxi_list_init (&made->items);
    pxi_list_init (&made->in_ledger);
    ledger->n_dropped += made->is_dropped;
    return made;
}

static void bound_dropped (pxi_ledger *ledger)
{
    PXI_LIST_EACH_OF_SAFE (job, oldest, in_ledger, &ledger->jobs) {
        if (ledger->n_dropped <= PXI_OUTCOMES_MAX)
            return;
        if (oldest->is_dropped)
            forget (ledger, oldest);
    }
}

void pxi_ledger_drop_late (pxi_ledger *ledger, uint64_t now_ns)
{
    PXI_LIST_EACH_OF_SAFE (job, at, in_ledger, &ledger->jobs) {
        if (at->until_ns && at->until_ns <= now_ns)
            forget (ledger, at);
    }
}

/* The root of an occurrence proves that the earlier ones have ended, even if a power cut has cost their outcomes. */
static void forget_predecessors (pxi_ledger *ledger, pxi_job_id id)
{
    PXI_LIST_EACH_OF_SAFE (job, at, in_ledger, &ledger->jobs) {
        if (!at->is_over && pxi_job_precedes (at->id, id))
            forget (ledger, at);
    }
}

bool pxi_ledger_keep (pxi_ledger *ledger, pxi_ledger_item *item)
{
    const head *said = head_of (item);
    job *of = find (ledger, said->job);
    bool adds = said->kind == PXI_ENTRY_RESULT;
    if (of && !adds) {
        forget (ledger, of);
        of = NULL;
    }
    if (said->kind == PXI_ENTRY_ROOT || said->kind == PXI_ENTRY_OUTCOME ||
        (said->kind >= PXI_ENTRY_OUTCOME_FILE && said->kind <= PXI_ENTRY_CANCELLED))
        of = job_new (ledger, said->job, said->kind);
    if (!of || (adds && of->is_over)) {
        pxi_ledger_item_free (item);
        return false;
    }
    if (said->kind == PXI_ENTRY_ROOT && pxi_job_is_periodic (said->job))
        forget_predecessors (ledger, said->job);
    of->until_ns =
        of->is_over && said->result.limit_ns ? pxi_clock_ns () + said->result.limit_ns : 0;
    pxi_list_remove (&of->in_ledger);
    pxi_list_add_last (&ledger->jobs, &of->in_ledger);
    pxi_list_add_last (&of->items, &item->in_list);
    ledger->bytes += size_of (item);
    bound_dropped (ledger);
    return true;
}

pxi_entry pxi_ledger_entry (const pxi_ledger_item *item)
{
    const head *said = head_of (item);
    pxi_entry entry = {.kind = said->kind, .job = said->job};
    if (said->kind != PXI_ENTRY_ROOT) {
        entry.size_bytes = (uint32_t)body_size (item);
        entry.run_ns = said->result.run_ns;
        entry.name = said->result.name;
        entry.limit_ns = said->result.limit_ns;
        return entry;
    }
    entry.root = (pxi_attempt){.job = said->job,
                               .module = said->root.module,
                               .task = said->root.task,
                               .size_bytes = (uint32_t)pxi_bytes_size (item->second),
                               .verify_ppm = said->root.verify_ppm};
    entry.need = said->root.need[0] ? said->root.need : NULL;
    entry.n_copies = said->root.n_copies;
    entry.runner = said->root.runner;
    entry.limit_ns = said->root.limit_ns;
    entry.waits = said->root.state & 1;
    entry.version = (uint16_t)pxi_max (said->root.state >> VERSION_SHIFT, 1);
    return entry;
}

bool pxi_ledger_each (const pxi_ledger *ledger, pxi_ledger_item_fn *fn, void *context)
{
    PXI_LIST_EACH (link, &ledger->jobs) {
        PXI_LIST_EACH (at, &PXI_LIST_ENTRY (link, job, in_ledger)->items) {
            if (!fn (context, PXI_LIST_ENTRY (at, pxi_ledger_item, in_list)))
                return false;
        }
    }
    return true;
}

bool pxi_ledger_needs (const pxi_ledger *ledger, uint64_t module)
{
    PXI_LIST_EACH_OF (const job, at, in_ledger, &ledger->jobs) {
        if (!at->is_over &&
            head_of (PXI_LIST_ENTRY (at->items.next, pxi_ledger_item, in_list))->root.module ==
                module)
            return true;
    }
    return false;
}

void pxi_ledger_init (pxi_ledger *ledger)
{
    *ledger = (pxi_ledger){0};
    pxi_list_init (&ledger->jobs);
}

void pxi_ledger_fini (pxi_ledger *ledger)
{
    for (pxi_list *link; (link = pxi_list_first (&ledger->jobs));)
        forget (ledger, PXI_LIST_ENTRY (link, job, in_ledger));
}
