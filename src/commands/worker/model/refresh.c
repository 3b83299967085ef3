/* Changes on the submitter while a command runs: which ones the command may see, and which ones are conflicts.
 *
 * Replies are numbered. A fact is known to have held from reply `since` to reply `until`. The view's clock is the
 * latest `since` of all facts that the command has used, so a fact that is used while `until` has not fallen behind the
 * clock could have been read like that in place. Such a read is settled: a later change harms nobody, and the next
 * lookup gets the new state. All other reads are binding, and must hold at the commit. So are reads that follow a
 * write, since others cannot see that write yet. Only polling is excused from that.
 *
 * The kernel caches no name that may change in this way, so each use is seen. An open file counts as in constant use.
 * tests/unit/test_conflict_model.py checks these rules against all interleavings. */
#include <stdlib.h>
#include <string.h>

#include "base/digest.h"
#include "base/number.h"
#include "commands/worker/model/state.h"

#define POLL_NS UINT64_C (100000000) /* between two questions about names that are used again */
/* A prefetched fact is not used after this time. It grows with the cost of fetching all names again. */
#define OLD_NS UINT64_C (2000000000)
#define OLD_PER_NAME_NS UINT64_C (200000)

#define POLLED_NS UINT64_C (1000000000)
enum { POLLED_ROUNDS = 3, POLLED_LOOKS = 32 };
enum { POLL_SHARE = 20 /* such questions take at most this fraction of the time */ };
/* One operation of a program often looks twice, so the looks of a round count as one. A file that stays open is
 * polled. */
#define ROUND_NS UINT64_C (20000000)
#define FOLLOWED_NS UINT64_C (2000000000)

enum { WATCHED_LOOKS = 2, NAME_BYTES = 16 /* in a listing, on average */ };

static bool is_strict (const file_model *in)
{
    return !in->plan.ask || in->plan.has_copies || (in->view.turn & TURN_IS_STRICT);
}

static bool is_ordered (const file_model *in)
{
    return in->view.turn & TURN_IS_ORDERED;
}

static bool may_change (const fact *of)
{
    return of->view.is_volatile && !of->view.is_pinned;
}

static bool is_open (const fact *of)
{
    return of->file && of->file->n_open && !of->view.is_replaced;
}

/* ---- the watch list --------------------------------------------------------------------------- */

static bool is_watched (const fact *of)
{
    return of->view.n_looks > WATCHED_LOOKS || of->view.was_polled;
}

static void unwatch (file_model *in, const fact *of)
{
    for (size_t i = 0; i < WATCHED_MAX; i++)
        in->view.watched[i] = in->view.watched[i] == of ? NULL : in->view.watched[i];
}

/* Each question confirms a few facts on the side, so that they keep up with the clock. */
static void watch (file_model *in, fact *of, bool displaces)
{
    if (!(of->flags & FILE_WRITES) || is_strict (in))
        return;
    unwatch (in, of);
    size_t i = 0;
    while (i < WATCHED_MAX && in->view.watched[i])
        i++;
    if (i < WATCHED_MAX || displaces)
        in->view.watched[i < WATCHED_MAX ? i : in->view.n_displaced++ % WATCHED_MAX] = of;
}

/* ---- what is known ---------------------------------------------------------------------------- */

/* While an earlier command may still change it, nothing is known of a file's future. */
static void confirm (const file_model *in, period *of)
{
    of->checked_ns = in->feeder->now_ns ();
    if (!(in->view.turn & TURN_IS_AHEAD))
        of->until = in->view.n_replies;
}

/* The submitter looks twice at writable files, so only those are known to hold together with the rest of a reply. */
void refresh_stamp (file_model *in, fact *of, bool is_same)
{
    period *known = &of->view.known;
    if (!is_same || of->view.is_outdated)
        *known = (period){.since = in->view.n_replies};
    known->checked_ns = in->feeder->now_ns ();
    of->view.is_outdated = false;
    if ((of->flags & FILE_WRITES) && !S_ISDIR (of->state.mode))
        confirm (in, known);
    if (S_ISREG (of->state.mode) || S_ISLNK (of->state.mode))
        watch (in, of, false);
}

void refresh_stamp_listing (const file_model *in, fact *of)
{
    of->view.listed = (period){.since = in->view.n_replies, .checked_ns = in->feeder->now_ns ()};
}

void refresh_learn_change (const file_model *in, fact *of, const record *told)
{
    if (told->flags & CHANGED_ONLY_CTIME) {
        of->state.ctime_ns = told->state.ctime_ns;
        if (of->file)
            of->file->base.ctime_ns = told->state.ctime_ns;
        return;
    }
    of->view.is_outdated = true;
    of->view.outdated_ns = in->view.is_refreshing ? 0 : in->feeder->now_ns ();
    of->view.is_replaced = told->state.inode != of->state.inode || !told->state.mode;
    if (of->view.known.since == in->view.n_replies)
        of->view.known.until = 0;
}

bool refresh_has_expired (const file_model *in, const fact *of, const period *known)
{
    uint64_t n_names = in->facts.n + of->listing.size / NAME_BYTES;
    return !is_strict (in) && ((of->flags & (FILE_WRITES | FILE_TAKES_NEW)) || of->is_promised) &&
           in->feeder->now_ns () - known->checked_ns > OLD_NS + n_names * OLD_PER_NAME_NS;
}

bool refresh_is_old (const file_model *in, const fact *of, const period *known)
{
    return refresh_has_expired (in, of, known) || ((of->flags & (FILE_WRITES | FILE_TAKES_NEW)) &&
                                                   known->checked_ns < in->view.refreshed_ns);
}

/* ---- uses ------------------------------------------------------------------------------------- */

static void use (file_model *in, fact *of)
{
    refresh_advance (in, &of->view.known);
    of->view.needed = in->view.clock;
    /* A reservation shows a write of another command, but not yet its earlier ones. */
    in->view.n_writes += (of->flags & FILE_IS_RESERVED) != 0;
    of->view.follows_write |= in->view.n_writes != 0;
    of->view.follows_new_write |= in->view.n_writes != of->view.n_writes;
    of->view.is_guarded |= in->view.is_guarded;
}

void refresh_advance (file_model *in, const period *used)
{
    in->view.clock = (uint32_t)pxi_max (pxi_max (in->view.clock, used->since), 1);
}

bool refresh_use (file_model *in, fact *of)
{
    bool is_regular = S_ISREG (of->state.mode);
    const uint64_t now_ns = in->feeder->now_ns ();
    if (now_ns - of->view.round_ns >= ROUND_NS) {
        of->view.round_ns = now_ns;
        of->view.n_rounds++;
    }
    if (!of->view.n_looks++) {
        of->view.first_ns = now_ns;
        of->view.is_volatile = !is_strict (in) && !(of->flags & FILE_IS_UNVALIDATED) &&
                               (of->flags & (is_regular ? FILE_READS : FILE_WRITES));
        unwatch (in, of);
    }
    if (is_watched (of) && may_change (of))
        watch (in, of, true);
    use (in, of);
    return may_change (of);
}

/* A stat () before each open () is no polling. */
void refresh_open (file_model *in, const node *file)
{
    fact *known = file->fact;
    if (!known || !may_change (known))
        return;
    known->view.n_looks = ++known->view.n_opens;
    watch (in, known, true);
}

void refresh_close (file_model *in, const node *file)
{
    fact *known = file->fact;
    if (known && !known->view.is_replaced)
        use (in, known);
    if (known && !is_watched (known))
        unwatch (in, known);
}

void refresh_pin (file_model *in, fact *of)
{
    if (!of || of->view.is_pinned)
        return;
    of->view.is_pinned = true;
    unwatch (in, of);
}

void refresh_pin_node (file_model *in, const node *of)
{
    if (of->is_abandoned)
        model_abort (in, ABORT_CHANGED, of->origin);
    refresh_pin (in, of->fact);
}

void refresh_note_write (file_model *in, fact *of, uint32_t flags)
{
    refresh_pin (in, of);
    in->view.n_writes += !(flags & FILE_IS_UNVALIDATED);
}

/* ---- the rules -------------------------------------------------------------------------------- */

static bool is_due (const fact *of)
{
    return of->view.needed > of->view.known.until;
}

static bool is_binding (const file_model *in, const fact *of)
{
    return is_due (of) || of->view.follows_write || (of->view.is_guarded && in->view.n_writes);
}

/* Return true if polling can excuse a binding read. A lock protects the content that is read under it. */
static bool is_excusable (const file_model *in, const fact *of)
{
    return of->saw & SAW_CONTENT ? !is_due (of) && !of->view.is_guarded
                                 : !is_due (of) || !is_ordered (in);
}

bool refresh_is_polling (uint32_t n_looks, uint32_t n_rounds, uint64_t age_ns)
{
    return n_looks >= POLLED_LOOKS || (n_rounds >= POLLED_ROUNDS && age_ns >= POLLED_NS);
}

/* A program that locks a file expects others to have changed it before. */
static bool is_polled (const file_model *in, const fact *of)
{
    const uint64_t age_ns = in->feeder->now_ns () - of->view.first_ns;
    return of->view.was_polled ||
           refresh_is_polling (of->view.n_looks, of->view.n_rounds, age_ns) ||
           (is_open (of) && (age_ns >= FOLLOWED_NS || of->file == in->view.locking));
}

/* Return true if the command may go on with the new state of an outdated fact. */
static bool is_renewable (const file_model *in, const fact *of)
{
    /* An open () that appends takes back its lookup, since the commit finds the file. A renewal would lose that. */
    const bool is_unseen =
        !of->n_lookups && !(of->view.is_replaced && of->file && of->file->has_change);
    return is_unseen || !is_binding (in, of) || (is_excusable (in, of) && is_polled (in, of));
}

/* A fact keeps its old state as long as the command may turn out to poll it. A file that was read once is unlikely to
 * be read again, so its conflict is not postponed. */
static bool is_doomed (const file_model *in, const fact *of)
{
    return of->view.is_outdated && !is_renewable (in, of) &&
           (!is_excusable (in, of) || ((of->saw & SAW_CONTENT) && of->view.n_rounds < 2));
}

/* Return true if the command has replaced a file whose present state it never read. */
static bool has_lost_update (const fact *of)
{
    if (!of->view.is_pinned || !of->state.mode || of->is_live)
        return false;
    return of->view.was_read ? !(of->saw & SAW_CONTENT) : of->view.was_missing && !of->n_lookups;
}

/* ---- the read set ----------------------------------------------------------------------------- */

record refresh_describe (const fact *of)
{
    const node *file = of->file;
    record saw = {.kind = RECORD_SAW,
                  .flags = of->saw & (of->n_lookups ? SAW_CONTENT : SAW_EMPTINESS | SAW_SIZE),
                  .offset = of->permissions.owner,
                  .state = of->state,
                  .path = table_key (of)};
    if (of->copy_sums) { /* only racy files have any, so they excuse no new ctime */
        saw.bytes = of->copy_sums->bytes;
        saw.size = saw.flags & SAW_CONTENT ? of->copy_sums->size : 0;
        return saw;
    }
    if (S_ISLNK (of->state.mode) && of->bytes) {
        saw.flags |= SAW_IS_SUMMED;
        saw.offset = pxi_checksum (of->bytes, strlen (of->bytes)) / 2;
    }
    if (!file || !of->n_lookups || !S_ISREG (of->state.mode))
        return saw;
    saw.bytes = file->sums.bytes;
    saw.size = file->sums.size;
    saw.flags |= file->flags & FILE_IS_RACY ? 0 : SAW_IS_STAMPED;
    if (!(of->flags & (FILE_HAS_ACL | FILE_HAS_XATTRS)) &&
        (content_is_summed (file) || !(of->saw & SAW_CONTENT)))
        saw.flags |= SAW_IS_SUMMED;
    return saw;
}

bool refresh_is_settled (const file_model *in, const fact *of)
{
    return may_change (of) && of->n_lookups && !is_binding (in, of) && !in->view.has_locked;
}

/* The look that ends a wait is excused like those before it: a command that has seen STOP would never end if it ran
 * again after the file is removed. A look that a lock protects is not. Nor is one after a further write, which may
 * decide who finishes last, unless it only finds that the name still exists. */
bool refresh_is_awaited (const file_model *in, const fact *of, bool has_mutex)
{
    const bool is_marker = of->state.mode && !(of->saw & SAW_CONTENT);
    return may_change (of) && of->view.was_polled && !is_due (of) && is_excusable (in, of) &&
           !(of->flags & FILE_IS_RESERVED) && (is_marker || !of->view.follows_new_write) &&
           !(of->view.is_guarded && (has_mutex || in->view.has_locked));
}

bool refresh_holds_now (file_model *in, fact *of)
{
    if (is_strict (in) || is_ordered (in))
        return false;
    refresh_advance (in, &of->view.known);
    if (of->view.known.until < in->view.clock && !of->view.is_outdated)
        refresh_check (in, of);
    return of->view.known.until >= in->view.clock;
}

void refresh_conclude (file_model *in)
{
    TABLE_EACH (fact, at, &in->facts) {
        if (is_open (at))
            use (in, at);
        if (has_lost_update (at))
            model_abort (in, ABORT_CHANGED, table_key (at));
    }
}

/* Software has thousands of files, so each is confirmed once for each use. A later change only matters at the next. */
bool refresh_is_checked (const file_model *in, fact *of)
{
    const bool is_confirmed = (of->flags & FILE_IS_SOFTWARE) && !in->plan.is_once &&
                              ((of->flags & FILE_IS_CACHE) || (of->view.sent && !is_due (of) &&
                                                               !is_open (of) && !is_watched (of)));
    if (is_confirmed || (of->flags & FILE_IS_RESERVED) || (may_change (of) && of->view.is_outdated))
        return false;
    of->view.sent = of->n_lookups ? in->view.n_replies : 0;
    return true;
}

bool refresh_take_check (file_model *in, const record *reply)
{
    const fact *changed = reply->kind == RECORD_ABORT ? table_find (&in->facts, reply->path) : NULL;
    if (changed && may_change (changed)) {
        in->view.is_refresh_due = true;
    } else if (reply->kind == RECORD_ABORT) {
        model_abort (in, ABORT_CHANGED, reply->path);
    } else if (!(reply->flags & TURN_IS_AHEAD)) {
        TABLE_EACH (fact, at, &in->facts)
            at->view.known.until = (uint32_t)pxi_max (at->view.known.until, at->view.sent);
    }
    return reply->kind == RECORD_ABORT;
}

/* ---- asking ----------------------------------------------------------------------------------- */

static void add_check (fact *of, text *requests, text *checked)
{
    if (of->view.is_outdated || of->view.is_asked)
        return;
    record saw = refresh_describe (of);
    saw.flags &= ~(uint32_t)SAW_EMPTINESS;
    record_add (requests, &saw);
    text_add (checked, (const char *)&of, sizeof (fact *));
    of->view.is_asked = !checked->failed;
}

/* `checked` is an array of the facts that `requests` ask about. Both are freed. */
static void ask (file_model *in, text *requests, text *checked)
{
    record_reader reply;
    for (size_t i = 0; i < WATCHED_MAX; i++) {
        if (in->view.watched[i])
            add_check (in->view.watched[i], requests, checked);
    }
    requests->failed |= checked->failed;
    if (model_ask (in, requests, &reply))
        catalog_learn (in, reply);
    fact **all = (void *)checked->bytes;
    for (size_t i = 0; i < checked->size / sizeof (fact *); i++) {
        fact *one = all[i];
        one->view.is_asked = false;
        if (!one->view.is_outdated) {
            confirm (in, &one->view.known);
        } else if (may_change (one)) {
            if (is_open (one))
                use (in, one);
            in->view.has_stale_pages |= is_open (one);
            if (is_doomed (in, one))
                model_abort (in, ABORT_CHANGED, table_key (one));
        }
    }
    free (requests->bytes);
    free (checked->bytes);
    *requests = (text){0};
}

void refresh_ask (file_model *in, text *requests)
{
    ask (in, requests, &(text){0});
}

void refresh_run (file_model *in, uint32_t flags, text *requests)
{
    text checked = {0};
    in->view.refreshed_ns = is_strict (in) ? 0 : in->feeder->now_ns ();
    TABLE_EACH (fact, at, &in->facts) {
        if (may_change (at) && (at->flags & flags))
            add_check (at, requests, &checked);
    }
    in->view.is_refreshing = true;
    ask (in, requests, &checked);
    in->view.is_refreshing = false;
}

void refresh_check (file_model *in, fact *of)
{
    text requests = {0}, checked = {0};
    add_check (of, &requests, &checked);
    ask (in, &requests, &checked);
}

/* ---- new states ------------------------------------------------------------------------------- */

static void forget (file_model *in, fact *of)
{
    bool is_seen = of->n_lookups;
    unwatch (in, of);
    free (of->bytes);
    free (of->siblings.bytes);
    free (of->offers.bytes);
    *of = (fact){.listing = of->listing,
                 .listed = of->listed,
                 .view = {.listed = of->view.listed,
                          .n_writes = in->view.n_writes,
                          .is_renewed = true,
                          .was_polled = !is_open (of) && is_polled (in, of),
                          .was_read = of->view.was_read || (is_seen && (of->saw & SAW_CONTENT)),
                          .was_missing = is_seen && !of->state.mode}};
}

/* A program that uses many names again, as a build does, must not pay a round trip for each. */
static void poll_fact (file_model *in, fact *of)
{
    const uint64_t now_ns = in->feeder->now_ns ();
    if (now_ns < in->view.poll_ns || now_ns - of->view.known.checked_ns < POLL_NS)
        return;
    refresh_check (in, of);
    const uint64_t spent_ns = in->feeder->now_ns () - now_ns;
    in->view.poll_ns = now_ns + pxi_min (pxi_max (POLL_NS, POLL_SHARE * spent_ns), OLD_NS);
}

void refresh_before_lookup (file_model *in, dentry *entry)
{
    fact *known = entry->fact;
    if (!known || entry->is_changed || !may_change (known))
        return;
    if (!known->view.is_outdated && (known->flags & FILE_WRITES))
        poll_fact (in, known);
    if (known->view.is_outdated && !is_renewable (in, known) && !is_excusable (in, known))
        model_abort (in, ABORT_CHANGED, table_key (known)); /* it would poll forever */
    if (!known->view.is_outdated || !is_renewable (in, known) || is_open (known))
        return;
    if (known->view.outdated_ns > in->view.refreshed_ns)
        refresh_run (in, FILE_WRITES, &(text){0});
    if (in->view.has_stale_pages || in->is_aborted)
        return; /* the view advances only as a whole */
    if (entry->node)
        tree_abandon (in, entry->node);
    forget (in, known);
    *entry = (dentry){.is_stale = true};
}

/* Show an open file as it is now, after it was changed in place. */
static void adopt (file_model *in, fact *known)
{
    node *file = known->file;
    const fact old = *known;
    use (in, known);
    if (!is_renewable (in, known)) {
        model_abort (in, ABORT_CHANGED, table_key (known));
        return;
    }
    forget (in, known);
    catalog_fetch (in, RECORD_WANT_FILE, 0, table_key (known));
    if (known->state.inode != old.state.inode || known->state.mode != old.state.mode ||
        known->flags & FILE_IS_HIDDEN)
        model_abort (in, ABORT_CHANGED, table_key (known));
    known->is_used = known->view.is_volatile = true;
    known->view.was_read &= file != in->view.locking;
    known->view.first_ns = old.view.first_ns;
    known->view.n_looks = old.view.n_looks;
    known->n_lookups = old.n_lookups;
    known->file = file;
    file->flags |= known->flags & FILE_IS_RACY;
    file->base = file->state = known->state;
    file->kept = file->state.size;
    file->sums.size = 0;
    watch (in, known, true);
}

/* Until the kernel has dropped the old pages, the command must see nothing newer. */
static void adopt_all (file_model *in)
{
    fact *first = NULL;
    TABLE_EACH (fact, at, &in->facts) {
        if (may_change (at) && at->view.is_outdated && is_open (at) && !in->is_aborted) {
            adopt (in, at);
            at->file->has_stale_pages = true;
            first = first ? first : at;
        }
    }
    uint32_t clock = in->view.clock;
    in->feeder->drop_pages (in);
    if (first && in->view.clock != clock)
        model_abort (in, ABORT_CHANGED, table_key (first));
    in->view.has_stale_pages = false;
    TABLE_EACH (fact, at, &in->facts) {
        if (at->file && at->file->has_stale_pages) {
            at->file->has_stale_pages = false;
            refresh_advance (in, &at->view.known);
        }
        in->view.has_stale_pages |= may_change (at) && at->view.is_outdated && is_open (at);
    }
}

void refresh_tend (file_model *in)
{
    if (in->view.is_refresh_due)
        refresh_run (in, FILE_READS | FILE_WRITES, &(text){0});
    in->view.is_refresh_due = false;
    if (in->view.has_stale_pages && !in->is_aborted)
        adopt_all (in);
}
