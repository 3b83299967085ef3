/* Facts about the submitter's paths. All are fetched after the transaction has begun. Only refresh.c changes one that
 * the command has used. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "commands/host/paths.h"
#include "commands/worker/model/state.h"

/* After so many round trips for names in one directory, its other names are requested, too. */
enum { MISSES_SMALL = 1, MISSES_LARGE = 8 };
enum { SIBLINGS_LEAST = 2048, SIBLINGS_PER_MISS = 64 };
/* After so many round trips for small files in one directory, each further one also fetches others. */
enum { FETCHES_ALONE = 16, AHEAD_FILE_BYTES_MAX = 16 << 10 };

static bool keep_bytes (fact *in, const record *told)
{
    free (in->bytes);
    in->bytes = malloc (told->size + 1);
    if (!in->bytes)
        return false;
    memcpy (in->bytes, told->bytes, told->size);
    in->bytes[told->size] = '\0';
    return true;
}

/* A listing that the commit validates stays as the command saw it. */
static bool is_frozen (const file_model *in, const fact *directory)
{
    return directory->is_listed &&
           ((directory->saw & SAW_STRICT) || (in->view.turn & (TURN_IS_ORDERED | TURN_IS_STRICT)));
}

static void set_listing (const file_model *in, fact *directory, const char *names, size_t size)
{
    table_clear (&directory->listed);
    directory->listing.size = directory->ahead = 0;
    text_add (&directory->listing, names, size);
    refresh_stamp_listing (in, directory);
}

void catalog_promise (file_model *in, fact *directory)
{
    directory->is_promised = true;
    set_listing (in, directory, "", 0);
    directory->view.listed.since = 0;
}

/* False: out of memory. */
static bool learn (file_model *in, const record *told)
{
    if (told->kind == RECORD_TURN)
        in->view.turn = told->flags;
    if (told->kind == RECORD_ABORT)
        model_abort (in, (abort_cause)told->flags, told->path);
    if (told->kind == RECORD_LOCK)
        locks_learn (in, told);
    if (told->kind == RECORD_DISK)
        memcpy (&in->disk, told->bytes, sizeof in->disk);
    if (told->kind == RECORD_DISK || told->kind == RECORD_SOFTWARE || told->kind == RECORD_PACKS)
        return true;
    fact *known = table_get (&in->facts, told->path, sizeof *known);
    if (!known)
        return false;
    if (told->kind == RECORD_SERVED && in->feeder->host_part (in, told->path) >= HOST_BELOW)
        text_push (&in->served, told->path);
    if (told->kind == RECORD_LISTING && !is_frozen (in, known))
        set_listing (in, known, told->bytes, told->size);
    if (told->kind == RECORD_CHANGED)
        refresh_learn_change (in, known, told);
    if (told->kind == RECORD_FILE && (told->flags & known->flags & FILE_IS_RESERVED))
        known->view.is_outdated = false; /* it is missing on the disk, but still reserved */
    if (told->kind == RECORD_FILE && known->is_used && S_ISDIR (known->state.mode))
        known->is_unsearchable =
            S_ISLNK (told->state.mode) ||
            (S_ISDIR (told->state.mode) && (known->flags & ~told->flags & FILE_MAY_EXECUTE));
    if (told->kind == RECORD_FILE && !known->is_used) {
        bool is_same = known->is_known && file_state_holds (&known->state, &told->state);
        if (!is_same || known->view.is_outdated) {
            free (known->bytes);
            known->bytes = NULL;
            known->was_read_ahead = false;
        }
        known->is_known = true;
        known->state = told->state;
        known->flags = told->flags;
        refresh_stamp (in, known, is_same);
        if (told->flags & FILE_IS_RESERVED)
            catalog_promise (in, known);
        const size_t n_acls = in->acls.n;
        if (!permissions_read (&in->acls, told, &known->permissions))
            return false;
        if (!n_acls && in->acls.n && in->caller &&
            in->feeder->caller_does (in, CALLER_IS_DENIED_ACL))
            model_abort (in, ABORT_UNSUPPORTED, told->path);
    }
    bool has_bytes = told->kind == RECORD_FILE
                         ? S_ISLNK (told->state.mode)
                         : told->kind == RECORD_CONTENT && told->size == known->state.size;
    return (!has_bytes || known->is_used || keep_bytes (known, told)) && !known->listing.failed &&
           !in->served.failed;
}

/* Records that have not changed are learned again, as if they had been sent. The requested name has a record of its
 * own. False: out of memory. */
static bool learn_siblings (file_model *in, const record *told)
{
    char path[PATH_MAX];
    path_parent (told->path, path);
    fact *above = table_get (&in->facts, path, sizeof *above);
    if (!above)
        return false;
    text *kept = &above->siblings;
    if (told->state.inode != above->siblings_sum) {
        kept->size = 0;
        text_add (kept, told->bytes, told->size);
        above->siblings_sum = told->state.inode;
    }
    above->n_uses = 0;
    bool is_learned = !kept->failed;
    record_reader all = records_of (kept->bytes, kept->size);
    for (record one; is_learned && record_next (&all, &one);)
        is_learned = !strcmp (one.path, told->path) || learn (in, &one);
    return is_learned;
}

void catalog_learn_one (file_model *in, const record *told)
{
    errno = ENOMEM;
    if (!(told->kind == RECORD_SIBLINGS ? learn_siblings : learn) (in, told))
        model_fail (in);
}

void catalog_learn (file_model *in, record_reader facts)
{
    in->view.n_replies++;
    for (record told; record_next (&facts, &told);)
        catalog_learn_one (in, &told);
}

/* After a referral, the request is repeated unless the packs have answered it. */
static void fetch (file_model *in, const record *want)
{
    const fact *known;
    do {
        text request = {0};
        record_add (&request, want);
        refresh_ask (in, &request);
        known = table_find (&in->facts, want->path);
    } while (in->feeder->follow_packs (in) &&
             !(known &&
               (want->kind == RECORD_WANT_FILE ? known->is_known : known->listing.bytes != NULL)));
}

void catalog_fetch (file_model *in, record_kind kind, uint32_t flags, const char *path)
{
    fetch (in, &(record){.kind = kind, .flags = flags, .path = path});
}

static bool has_old_listing (const file_model *in, const fact *directory)
{
    return directory->listing.bytes && !is_frozen (in, directory) &&
           refresh_is_old (in, directory, &directory->view.listed);
}

/* A directory that is gone keeps its last listing, and the commit finds the conflict. */
static void fetch_listing (file_model *in, fact *directory)
{
    directory->view.listed.checked_ns = in->feeder->now_ns ();
    catalog_fetch (in, RECORD_WANT_LISTING, 0, table_key (directory));
}

/* Forget what was prefetched too long ago. If the command is still working through that directory, all its names are
 * renewed with the next one. Otherwise they are requested as at first. */
static void expire (file_model *in, fact *above, fact *found)
{
    const bool is_prefetched = found->is_known && !found->is_used;
    if (is_prefetched &&
        (found->view.is_outdated || refresh_is_old (in, found, &found->view.known)))
        found->is_known = false;
    if (found->is_known)
        return;
    if (above->is_promised && has_old_listing (in, above))
        fetch_listing (in, above);
    if (above->n_misses <= MISSES_LARGE || !above->listing.bytes ||
        !refresh_has_expired (in, is_prefetched ? found : above, &above->view.siblings))
        return;
    const uint32_t last_fetch = UINT32_C (1) << (31 - __builtin_clz (above->n_misses - 1));
    above->n_misses = above->n_uses > MISSES_LARGE ? last_fetch : 0;
}

/* Fetch a name, and now and then all names of its directory. The submitter's work for those stays in proportion to what
 * the command has done there: the limit grows with the misses, unless the command has listed the directory anyway. */
static void fetch_name (file_model *in, fact *above, const char *path)
{
    const uint32_t n = above->n_misses++;
    record want = {
        .kind = RECORD_WANT_FILE, .flags = n == MISSES_SMALL ? WANT_SIBLINGS : 0, .path = path};
    if (n >= MISSES_LARGE && !(n & (n - 1))) {
        want.flags = WANT_ALL_SIBLINGS | WANT_RENEWAL;
        want.state.inode = above->siblings_sum;
        want.state.size =
            above->is_listed ? 0 : pxi_max (SIBLINGS_LEAST, (uint64_t)n * SIBLINGS_PER_MISS);
    }
    fetch (in, &want);
    if (want.flags & WANT_RENEWAL)
        above->view.siblings.checked_ns = in->feeder->now_ns ();
}

bool catalog_is_unlisted (fact *directory, const char *leaf)
{
    if (!listing_set_index_names (&directory->listing, &directory->listed)) {
        table_clear (&directory->listed);
        return false;
    }
    return directory->listing.bytes && !table_find (&directory->listed, leaf);
}

/* Shorten a path to the next directory above it that the command has used, and return its fact. NULL: there is none. */
static const fact *next_above (file_model *in, char *path)
{
    for (char *slash; (slash = strrchr (path, '/')) && slash != path;) {
        *slash = '\0';
        const fact *above = table_find (&in->facts, path);
        if (above && above->is_used)
            return above;
    }
    return NULL;
}

/* The submitter also hides the names in a directory that has lost its search permission, or has become a symbolic link,
 * since the command used it. That is a conflict: a retry sees the change, and gets what a local command would get. */
void catalog_abort_hidden (file_model *in, const char *path)
{
    char directory[PATH_MAX];
    text requests = {0};
    pxi_format (directory, sizeof directory, "%s", path);
    while (in->plan.ask && !in->is_aborted && next_above (in, directory))
        record_add (&requests, &(record){.kind = RECORD_WANT_FILE, .path = directory});
    if (requests.bytes)
        refresh_ask (in, &requests);
    pxi_format (directory, sizeof directory, "%s", path);
    const fact *above = next_above (in, directory);
    while (above && !above->is_unsearchable)
        above = next_above (in, directory);
    model_abort (in, above ? ABORT_CHANGED : ABORT_NOT_EXPORTED, above ? directory : path);
}

/* Without a submitter to ask, a name is taken for missing. The validation shows whether it was. */
fact *catalog_find (file_model *in, const char *directory, const char *leaf, const node *assumed)
{
    char path[PATH_MAX + NAME_MAX + 2];
    pxi_format (path, sizeof path, "%s/%s", directory[1] ? directory : "", leaf);
    fact *above = table_get (&in->facts, directory, sizeof *above);
    fact *found = above ? table_get (&in->facts, path, sizeof *found) : NULL;
    if (!found) {
        model_fail (in);
        return NULL;
    }
    expire (in, above, found);
    /* Only the submitter knows whether the user has named a path among disposable files. */
    bool must_ask =
        in->plan.ask && ((above->flags & FILE_IS_DISPOSABLE) || found->view.is_renewed ||
                         found->view.known.since || has_old_listing (in, above));
    bool is_missing = !found->is_known && !must_ask && catalog_is_unlisted (above, leaf);
    if (strlen (path) >= PATH_MAX) {
        model_abort (in, ABORT_UNSUPPORTED, directory);
    } else if (!found->is_known && assumed && !is_missing) {
        found->state = assumed->state;
        found->flags = assumed->flags & ~(uint32_t)FILE_IS_RESERVED;
        found->view.known = (period){0};
        found->permissions = assumed->permissions;
    } else if (!found->is_known && !in->plan.ask && above->listing.bytes && !is_missing) {
        model_abort (in, ABORT_NOT_IN_SNAPSHOT, path);
    } else if (!found->is_known && (is_missing || !in->plan.ask)) {
        /* the commit checks the policy for such a name */
        found->flags = FILE_WRITES | (above->flags & FILE_IS_UNVALIDATED) |
                       (strcmp (leaf, "__pycache__") ? 0 : FILE_IS_CACHE);
        found->view.known = above->view.listed;
    } else if (!found->is_known) {
        fetch_name (in, above, path);
        if (!found->is_known)
            catalog_abort_hidden (in, path);
    }
    if (!found->is_used && !found->state.mode)
        in->feeder->note_absence (in, found, false);
    above->n_uses += !found->is_used;
    found->is_known = found->is_used = true;
    return in->is_aborted ? NULL : found;
}

fact *catalog_list (file_model *in, const node *directory)
{
    fact *found = table_get (&in->facts, directory->origin, sizeof *found);
    if (!found) {
        model_fail (in);
        return NULL;
    }
    if (in->plan.ask && (!found->listing.bytes || has_old_listing (in, found)))
        fetch_listing (in, found);
    refresh_advance (in, &found->view.listed);
    /* An exported directory has no listing if it was removed after the lookup. */
    abort_cause cause = directory->flags & FILE_READS ? ABORT_CHANGED : ABORT_NOT_EXPORTED;
    if (!found->listing.bytes)
        model_abort (in, in->plan.ask ? cause : ABORT_NOT_IN_SNAPSHOT, directory->origin);
    else if (!found->is_listed)
        in->feeder->note_absence (in, found, true);
    found->is_listed = true;
    return in->is_aborted ? NULL : found;
}

static bool is_small_file (const file_state *state)
{
    return S_ISREG (state->mode) && state->size && state->size <= AHEAD_FILE_BYTES_MAX;
}

/* A cached block of a racy file would make its read binding. */
static bool is_worth_fetching (const fact *of)
{
    enum { READABLE = FILE_READS | FILE_MAY_READ };
    return of->is_known && is_small_file (&of->state) && !of->bytes && !(of->saw & SAW_CONTENT) &&
           !of->was_read_ahead && (of->flags & (READABLE | FILE_IS_RACY)) == READABLE;
}

/* The order of the command's reads does not matter: each round trip leaves fewer files to fetch. */
size_t catalog_read_ahead (file_model *in, const node *file, const fact *chosen[AHEAD_FILES_MAX])
{
    char path[PATH_MAX + NAME_MAX + 2];
    const char *directory = file->parent ? file->parent->origin : NULL;
    fact *above = directory ? table_find (&in->facts, directory) : NULL;
    size_t n = 0;
    if (!above || !is_small_file (&file->base) || ++above->n_fetches <= FETCHES_ALONE)
        return 0;
    while (n < AHEAD_FILES_MAX && above->ahead < above->listing.size) {
        const char *leaf = above->listing.bytes + above->ahead + 1;
        pxi_format (path, sizeof path, "%s/%s", directory[1] ? directory : "", leaf);
        fact *sibling = table_find (&in->facts, path);
        if (!sibling)
            break; /* the states of the names are still to come */
        above->ahead += strlen (leaf) + 2;
        if (sibling == file->fact || !is_worth_fetching (sibling))
            continue;
        sibling->was_read_ahead = true;
        chosen[n++] = sibling;
    }
    return n;
}

void catalog_forget (fact *of)
{
    free (of->bytes);
    free (of->listing.bytes);
    free (of->siblings.bytes);
    free (of->offers.bytes);
    table_clear (&of->listed);
    of->bytes = NULL;
    of->listing = of->siblings = of->offers = (text){0};
    of->siblings_sum = 0;
    of->is_known = of->is_used = of->is_listed = of->is_promised = false;
}

void catalog_clear (file_model *in)
{
    TABLE_EACH (fact, at, &in->facts)
        catalog_forget (at);
    table_clear (&in->facts);
    in->view = (view){.turn = in->view.turn};
}
