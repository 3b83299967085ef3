/* Copies on demand. A name appears in the private directory just before the first system call that uses it. A regular
 * file is sparse, with its right size, until a call needs its content.
 *
 * Every name is looked up before the command can create, remove or move it, and a directory is completed before it is
 * removed or moved. So a name that is new here was never touched by the command.
 *
 * A detached command cannot ask, and has only snapshots. It takes other names for missing. The commit checks each such
 * guess, and the next attempt gets the file. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include <peerexec/file.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/worker/copy/state.h"
#include "commands/worker/download.h"
#include "commands/worker/patterns.h"

enum {
    KEPT_MAX = 256 << 20, /* bytes that a persistent worker fetches between two evictions */
};
#define POLLED_NS UINT64_C (1000000000) /* after which a missing name is requested again */

#define EACH_NAME(name, listing)                                                                   \
    for (const char *name = (listing)->bytes + 1; name < (listing)->bytes + (listing)->size;       \
         name += strlen (name) + 2)

/* ---- facts ------------------------------------------------------------------------------------ */

static bool is_guessed (const copy_tree *in, const char *path)
{
    const item *known = table_find (&in->files.items, path);
    const bool *is_guess = table_find (&in->absent, path);
    return (known && known->is_guess) || (is_guess && *is_guess);
}

/* A host that can ask takes from snapshots only what the submitter keeps up to date in them. */
bool fetch_learn (copy_tree *in, const record *told)
{
    const fact *known = table_find (&in->files.model.facts, told->path);
    const bool is_known = known && known->is_known;
    if (told->kind == RECORD_CONTENT || told->kind == RECORD_OFFERED) {
        if (!is_known || !file_state_holds (&known->state, &told->state))
            return true;
        parcel *sent = table_get (&in->parcels, told->path, sizeof *sent);
        if (sent && !sent->content.path)
            sent->content = *told;
        return sent != NULL;
    }
    const bool is_file = told->kind == RECORD_FILE;
    in->is_outdated |= is_file && !is_known && is_guessed (in, told->path) &&
                       (told->state.mode || told->flags & FILE_IS_HIDDEN);
    const bool is_current =
        is_file && told->state.mode && (!in->is_persistent || told->flags & FILE_IS_CACHE);
    if (!in->plan.ask || is_current)
        copies_learn (&in->files, told);
    return !in->files.model.failure;
}

/* Send the requests, free them, and learn the reply. */
static void ask_for_facts (copy_tree *in, text *requests)
{
    record_reader reply;
    const bool is_answered = model_ask (&in->files.model, requests, &reply);
    free (requests->bytes);
    for (record told; is_answered && record_next (&reply, &told);)
        copies_learn (&in->files, &told);
}

static void ask_for (copy_tree *in, record_kind kind, const char *path)
{
    text request = {0};
    record_add (&request, &(record){.kind = kind, .path = path});
    ask_for_facts (in, &request);
}

const fact *fetch_fact (copy_tree *in, const char *path)
{
    const fact *of = table_find (&in->files.model.facts, path);
    if ((!of || !of->is_known) && in->plan.ask) {
        ask_for (in, RECORD_WANT_FILE, path);
        of = table_find (&in->files.model.facts, path);
    }
    return of && of->is_known ? of : NULL;
}

/* The command needs what was not sent. After a conflict, the submitter adds the path to the next snapshot. */
static void abort_unsent (copy_tree *in, const char *path, bool is_exported)
{
    const abort_cause cause = in->plan.is_detached ? ABORT_NOT_IN_SNAPSHOT : ABORT_CHANGED;
    copy_abort (in, is_exported ? cause : ABORT_NOT_EXPORTED, path);
}

/* ---- contents --------------------------------------------------------------------------------- */

static void fill_by_asking (copy_tree *in, const item *of, int fd)
{
    int error;
    const download from = {in->plan.task, in->plan.ask, in->plan.context, NULL};
    const uint32_t refusal = download_file (&from, table_key (of), &of->sent, fd, &error);
    if ((errno = error))
        model_fail (&in->files.model);
    else if (refusal)
        copy_abort (in, refusal == BLOCK_REFUSED ? ABORT_NOT_EXPORTED : ABORT_CHANGED,
                    table_key (of));
}

static void fill_from_snapshot (copy_tree *in, const record *content, const char *path, int fd)
{
    px_file offered;
    int source = -1;
    if (content->kind == RECORD_CONTENT) {
        if (!pxi_file_write (fd, content->bytes, content->size))
            model_fail (&in->files.model);
        return;
    }
    memcpy (&offered, content->bytes, sizeof offered);
    px_err err = px_task_fetch (in->plan.task, &offered, &source, NULL);
    if (err == PX_EFULL || (err == PX_OK && !pxi_file_copy (source, 0, PXI_FILE_REST, fd)))
        model_fail (&in->files.model);
    else if (err != PX_OK)
        copy_abort (in, ABORT_CHANGED, path);
    pxi_descriptor_close (source);
}

/* The commit compares these checksums, since the time stamps of a racy file prove nothing. */
static void sum_blocks (copy_tree *in, item *of, int fd)
{
    char *block = malloc (BLOCK_BYTES);
    of->sums.size = 0;
    for (uint64_t at = 0; block && at < of->sent.size; at += BLOCK_BYTES) {
        const size_t size = pxi_min (of->sent.size - at, BLOCK_BYTES);
        const uint64_t sum = pxi_file_read_at (fd, block, size, (off_t)at) == (ssize_t)size
                                 ? pxi_checksum (block, size)
                                 : 1;
        text_add (&of->sums, (const char *)&sum, sizeof sum);
    }
    if (!block || of->sums.failed)
        model_fail (&in->files.model);
    free (block);
}

/* Fetch the content of a sparse file. What the command has appended stays, and so do the mode and the times. */
static void fill (copy_tree *in, item *of)
{
    char full[FULL_SIZE];
    struct stat before;
    const char *path = table_key (of);
    const parcel *known = table_find (&in->parcels, path);
    const bool is_sent =
        known && known->content.path && file_state_holds (&known->content.state, &of->sent);
    if (!of->is_sparse || lstat (copy_full_path (in, path, full), &before) != 0)
        return;
    if (!is_sent && !in->plan.ask) {
        abort_unsent (in, path, of->flags & FILE_READS);
        return;
    }
    const mode_t mode = before.st_mode & 07777;
    const int fd = chmod (full, mode | 0600) == 0 ? open (full, O_RDWR | O_CLOEXEC) : -1;
    if (fd >= 0 && is_sent)
        fill_from_snapshot (in, &known->content, path, fd);
    else if (fd >= 0)
        fill_by_asking (in, of, fd);
    if (fd >= 0 && of->is_racy)
        sum_blocks (in, of, fd);
    const bool is_done = fd >= 0 && fchmod (fd, mode) == 0 &&
                         futimens (fd, (struct timespec[]){before.st_atim, before.st_mtim}) == 0;
    if (!pxi_file_close (fd, is_done))
        model_fail (&in->files.model);
    if (mode & 0111) { /* wait for children that have inherited the descriptor */
        pthread_rwlock_wrlock (&copy_starts);
        pthread_rwlock_unlock (&copy_starts);
    }
    if (is_done && file_state_holds (&of->put, (file_state[]){file_state_of (&before)}))
        of->put = copy_state_of (full);
    of->is_sparse = false;
    in->n_fetched += of->sent.size;
}

/* ---- names ------------------------------------------------------------------------------------ */

/* Abort because of errno. The host is not at fault if the command has made the directory read-only. */
static void fail_to_put (copy_tree *in, const item *of)
{
    if (errno == EACCES)
        copy_abort (in, ABORT_UNSUPPORTED, table_key (of));
    else
        model_fail (&in->files.model);
}

static void put (copy_tree *in, item *of, const fact *file)
{
    const bool is_regular = S_ISREG (file->state.mode);
    if (!copy_put (in, table_key (of), file, is_regular ? &(record){0} : NULL, -1))
        fail_to_put (in, of);
    of->is_sparse = is_regular && file->state.size;
    of->has_rights = true;
}

/* Return true if the host's own file now stands in for this one. */
static bool substitute (copy_tree *in, item *of, bool is_missing)
{
    char found[PATH_MAX], full[FULL_SIZE];
    if (!host_find_substitute (in, table_key (of), is_missing, found))
        return false;
    const int64_t parents_ns = copy_begin_naming (in, table_key (of));
    unlink (copy_full_path (in, table_key (of), full));
    if (symlink (found, full) != 0) {
        model_fail (&in->files.model);
        return true;
    }
    copy_end_naming (in, table_key (of), parents_ns, 0);
    of->put = copy_state_of (full);
    of->is_hosts = of->is_dropped = true;
    of->is_stub = of->is_sparse = false;
    return true;
}

/* A file that a persistent worker keeps open for writing must keep its inode. */
static void renew_open (copy_tree *in, item *of, const fact *file, const char *full)
{
    if (truncate (full, 0) != 0 || truncate (full, (off_t)file->state.size) != 0) {
        model_fail (&in->files.model);
        return;
    }
    of->sent = file->state;
    of->put = copy_state_of (full);
    of->is_sparse = file->state.size;
    of->is_racy = file->flags & FILE_IS_RACY;
    if (of->uses & (USE_WRITE | USE_OVERWRITE)) {
        fill (in, of);
        of->sum = copy_sum (full);
    }
}

/* Make the copy match a fact. */
static void apply (copy_tree *in, item *of, const fact *file)
{
    char full[FULL_SIZE];
    const file_state *state = &file->state;
    copy_full_path (in, table_key (of), full);
    const bool is_older = !in->plan.ask && state->mode && state->ctime_ns < of->sent.ctime_ns;
    if (of->put.mode && !of->is_stub &&
        (file_state_holds (&of->sent, state) || is_older ||
         !file_state_holds (&of->put, (file_state[]){copy_state_of (full)})))
        return;
    of->flags = file->flags;
    if (of->uses & USES_OF_WRITERS && S_ISREG (of->put.mode) && S_ISREG (state->mode)) {
        renew_open (in, of, file, full);
        return;
    }
    if (of->put.mode) {
        const int64_t parents_ns = copy_begin_naming (in, table_key (of));
        if (remove (full) != 0) {
            copy_abort (in, ABORT_CHANGED, table_key (of));
            return;
        }
        copy_end_naming (in, table_key (of), parents_ns, S_ISDIR (of->put.mode) ? -1 : 0);
    }
    of->put = of->sent = (file_state){0};
    of->is_sparse = of->has_rights = false;
    of->is_stub = file->flags & FILE_IS_HIDDEN || tree_is_special (state->mode);
    if (state->mode && !of->is_stub)
        put (in, of, file);
}

static void check (copy_tree *in, item *of, const item *parent)
{
    const char *path = table_key (of), *name = strrchr (path, '/') + 1;
    const bool is_new = parent && (!S_ISDIR (parent->put.mode) || parent->is_hosts);
    const bool is_bytecode = !strcmp (name, "__pycache__") || strstr (path, "/__pycache__/");
    of->checked_ns = pxi_clock_ns ();
    if (of->is_dropped && of->put.mode)
        return;
    if (!of->put.mode && vroot_is_hosts_software (in->plan.place, path) &&
        substitute (in, of, false))
        return;
    const fact *file = is_new ? NULL : fetch_fact (in, path);
    fact *above =
        is_new || file || !parent ? NULL : table_find (&in->files.model.facts, table_key (parent));
    above = above && above->listing.bytes ? above : NULL;
    if (file) {
        apply (in, of, file);
    } else if (!of->put.mode) {
        of->flags = parent ? parent->flags & FILE_IS_UNVALIDATED : 0;
        of->is_stub = above && !catalog_is_unlisted (above, name);
    }
    of->is_settled = !is_new; /* which makes it a part of the read set */
    of->is_guess = !is_new && !file && !above && !of->put.mode && !is_bytecode;
    of->is_dropped = is_bytecode || of->flags & FILE_IS_DISPOSABLE;
}

/* A command that waits for a file would never see it. */
static void check_again (copy_tree *in, item *of)
{
    fact *known = table_find (&in->files.model.facts, table_key (of));
    of->checked_ns = pxi_clock_ns ();
    if (known)
        known->is_known = false;
    const fact *file = fetch_fact (in, table_key (of));
    if (file && file->state.mode)
        copy_abort (in, ABORT_CHANGED, table_key (of));
}

/* Return the item of a path, after those of its directories. NULL: the command is aborted. */
static item *find (copy_tree *in, const char *path)
{
    item *of = table_find (&in->files.items, path);
    if (of && of->checked_ns)
        return of;
    char *above = strndup (path, (size_t)(strrchr (path, '/') - path));
    const item *parent = above && *above ? find (in, above) : NULL;
    if (above && !copy_is_aborted (in) && (of = table_get (&in->files.items, path, sizeof *of)))
        check (in, of, parent);
    else
        model_fail (&in->files.model);
    free (above);
    return copy_is_aborted (in) ? NULL : of;
}

/* The command uses a name whose file the submitter has not sent. */
static void refuse (copy_tree *in, item *of)
{
    const char *path = table_key (of);
    const fact *file = fetch_fact (in, path);
    if (!file)
        abort_unsent (in, path, true);
    else if (substitute (in, of, false))
        return;
    else if (!in->plan.may_retry && !of->put.mode && host_has_keys_at (path))
        host_warn (in, COMMAND_WARNS_OF_PATH, path);
    else
        copy_abort (in, file->flags & FILE_IS_HIDDEN ? ABORT_NOT_EXPORTED : ABORT_SPECIAL, path);
}

item *fetch_name (copy_tree *in, const char *path, uint32_t uses)
{
    char full[FULL_SIZE];
    item *of = find (in, path);
    if (!of)
        return NULL;
    in->has_spooled |= is_within (path, in->plan.place->spool);
    const file_state now = copy_state_of (copy_full_path (in, path, full));
    copies_note_state (&in->files, of, &now);
    const bool is_original = of->is_settled && !of->is_hosts && !of->is_gone;
    const bool is_missing = is_original && !now.mode && !(of->uses & USES_THAT_CHANGE);
    if (is_original && of->is_stub)
        refuse (in, of);
    else if (is_original && S_ISREG (of->put.mode) && !(of->flags & FILE_READS) && !of->uses)
        substitute (in, of, false);
    else if (is_missing && !of->uses && !(uses & USE_CREATE))
        substitute (in, of, true);
    else if (is_missing && in->plan.ask && !of->is_dropped &&
             pxi_clock_ns () - of->checked_ns > POLLED_NS)
        check_again (in, of);
    if (S_ISLNK (of->put.mode) || (is_missing && !(uses & USE_CREATE)))
        of->uses |= USE_LOOK;
    return copy_is_aborted (in) ? NULL : of;
}

/* ---- directories ------------------------------------------------------------------------------ */

static bool join (const char *directory, const char *name, char path[PATH_MAX])
{
    return pxi_format (path, PATH_MAX, "%s/%s", directory, name) < PATH_MAX;
}

static void put_stub (copy_tree *in, item *of, unsigned char type)
{
    char full[FULL_SIZE];
    copy_full_path (in, table_key (of), full);
    const int64_t parents_ns = copy_begin_naming (in, table_key (of));
    const mode_t kind = type == DT_FIFO ? S_IFIFO : type == DT_SOCK ? S_IFSOCK : S_IFREG;
    if ((type == DT_DIR ? mkdir (full, 0700) : mknod (full, kind | 0600, 0)) != 0)
        fail_to_put (in, of);
    of->put = copy_state_of (full);
    copy_end_naming (in, table_key (of), parents_ns, type == DT_DIR);
    if (type == DT_CHR || type == DT_BLK)
        copy_abort (in, ABORT_SPECIAL, table_key (of));
}

/* A persistent worker may still have names from an earlier transaction. */
static void check_known_names (copy_tree *in, const char *directory)
{
    char full[FULL_SIZE], path[PATH_MAX];
    DIR *all = in->is_persistent ? opendir (copy_full_path (in, directory, full)) : NULL;
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if (join (directory, entry->d_name, path) && table_find (&in->files.items, path))
            find (in, path);
    }
}

/* Give a directory all its names, if the submitter tells them. */
static void complete (copy_tree *in, item *of)
{
    char path[PATH_MAX];
    text requests = {0};
    const char *directory = table_key (of);
    if (of->is_listed)
        return;
    if (in->plan.ask && of->flags & FILE_READS)
        ask_for (in, RECORD_WANT_LISTING, directory);
    const fact *known = table_find (&in->files.model.facts, directory);
    if (!known || !known->listing.bytes)
        return;
    EACH_NAME (name, &known->listing)
    {
        if (in->plan.ask && join (directory, name, path))
            record_add (&requests, &(record){RECORD_WANT_FILE, .path = path});
    }
    if (requests.size || requests.failed)
        ask_for_facts (in, &requests);
    check_known_names (in, directory);
    EACH_NAME (name, &known->listing)
    {
        item *entry = join (directory, name, path) ? find (in, path) : NULL;
        if (entry && entry->is_stub && !entry->put.mode)
            put_stub (in, entry, (unsigned char)name[-1]);
    }
    of->is_listed = true;
}

/* The log has a moved directory as removed and new files. */
static void move_entries (copy_tree *in, const item *directory)
{
    char full[FULL_SIZE], path[PATH_MAX];
    struct stat status;
    DIR *all = opendir (copy_full_path (in, table_key (directory), full));
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if (!strcmp (entry->d_name, ".") || !strcmp (entry->d_name, "..") || copy_is_aborted (in))
            continue;
        item *below =
            join (table_key (directory), entry->d_name, path) ? fetch_name (in, path, 0) : NULL;
        if (below && lstat (copy_full_path (in, path, full), &status) == 0)
            rights_check_move (&in->files, below, &status);
        if (below)
            fetch_use (in, below, USE_MOVE);
    }
}

/* ---- uses ------------------------------------------------------------------------------------- */

/* Return true if a listing has the names that were added after opendir (). Btrfs and some versions of tmpfs leave them
 * out. All private directories are on one file system. */
static bool lists_late_names (const copy_tree *in)
{
    static atomic_int answer; /* 0 = not known yet */
    char directory[FULL_SIZE], late[FULL_SIZE];
    if (answer || !mkdtemp (copy_full_path (in, "/probe-XXXXXX", directory)))
        return answer > 0;
    DIR *all = opendir (directory);
    pxi_format (late, sizeof late, "%s/late", directory);
    const bool is_made = all && mknod (late, S_IFREG | 0600, 0) == 0;
    bool is_listed = false;
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));)
        is_listed |= !strcmp (entry->d_name, "late");
    unlink (late);
    rmdir (directory);
    if (is_made)
        answer = is_listed ? 1 : -1;
    return is_listed;
}

static void use_directory (copy_tree *in, item *of, uint32_t uses)
{
    const bool needs_names = uses & (USE_LIST | USE_REMOVE | USE_MOVE);
    /* Programs such as gzip open a directory only to find one file in it. */
    if (needs_names || (uses & USE_READ && !lists_late_names (in)))
        complete (in, of);
    if (needs_names && !of->is_listed && !of->is_dropped)
        abort_unsent (in, table_key (of), of->flags & FILE_READS);
    if (uses & USE_MOVE)
        move_entries (in, of);
}

/* A file in a cache may be replaced although its content is not exported. Without a retry, it is a cache miss. */
static bool is_cache_miss (const copy_tree *in, const item *of)
{
    return !in->plan.may_retry && of->is_sparse &&
           (of->flags & (FILE_IS_DISPOSABLE | FILE_READS)) == FILE_IS_DISPOSABLE;
}

static void use_file (copy_tree *in, item *of, uint32_t uses)
{
    char full[FULL_SIZE];
    copy_full_path (in, table_key (of), full);
    if (uses & USE_OVERWRITE) {
        of->is_sparse = false;
    } else if (uses & (USE_READ | USE_WRITE | USE_MOVE) && is_cache_miss (in, of)) {
        host_warn (in, COMMAND_WARNS_OF_CACHE, table_key (of));
        unlink (full);
    } else if (uses & (USE_READ | USE_WRITE | USE_MOVE)) {
        fill (in, of);
    }
    if (uses & USE_WRITE && !(of->uses & USES_OF_WRITERS))
        of->sum = copy_sum (full);
}

void fetch_use (copy_tree *in, item *of, uint32_t uses)
{
    char full[FULL_SIZE];
    if (uses & USE_OVERWRITE && access (copy_full_path (in, table_key (of), full), W_OK) != 0 &&
        errno == EACCES)
        uses = USE_LOOK; /* the call will fail */
    const bool is_original = of->put.mode && !of->is_gone && !of->is_hosts && !of->is_stub;
    copies_check_use (&in->files, of, uses);
    if (is_original && S_ISDIR (of->put.mode))
        use_directory (in, of, uses);
    else if (is_original && S_ISREG (of->put.mode))
        use_file (in, of, uses);
    else if (uses & USE_MOVE && !of->is_hosts)
        move_entries (in, of);
    copies_note_use (&in->files, of, uses);
}

/* A read lease is refused while a descriptor or a mapping can write to the file. */
static bool has_writer (const char *full)
{
    const int fd = open (full, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    const bool has = fd >= 0 && fcntl (fd, F_SETLEASE, F_RDLCK) != 0;
    pxi_descriptor_close (fd);
    return has;
}

/* A new directory is judged at the end, since the command may fill it later. */
static bool is_finished (const copy_model *files, const item *changed)
{
    char full[FULL_SIZE];
    const copy_tree *in = tree_of_model (&files->model);
    const mode_t mode = copy_state_of (copy_full_path (in, table_key (changed), full)).mode;
    if (!mode)
        return changed->put.mode != 0;
    return S_ISREG (mode) ? !has_writer (full) : !changed->put.mode && !S_ISDIR (mode);
}

void fetch_note_listing (copy_tree *in, item *directory, pid_t caller)
{
    copies_note_listing (&in->files, directory, caller, patterns_is_python (caller), is_finished);
}

/* ---- the next transaction --------------------------------------------------------------------- */

/* Move the modification time back, so that a write in the same tick of the clock still shows. */
static void watch_writer (item *of, const char *full)
{
    if (copy_set_time (full, of->put.mtime_ns - 1))
        of->put = copy_state_of (full);
    if (of->uses & (USE_WRITE | USE_OVERWRITE)) {
        of->uses = USE_WRITE;
        of->sum = copy_sum (full);
    }
}

/* A closed copy is removed to make room, if it may be outdated, or if the scan has had to make it readable. */
static void rebase (copy_tree *in, item *of, bool evicts)
{
    char full[FULL_SIZE];
    copy_full_path (in, table_key (of), full);
    const bool is_changed = item_is_changed (of);
    const bool is_spare =
        (evicts && !of->uses) || of->now.n_links > 1 || (of->now.mode && !(of->now.mode & S_IRUSR));
    const bool is_open = S_ISREG (of->now.mode) && of->uses & USES_OF_WRITERS && has_writer (full);
    copies_rebase (&in->files, of, is_open);
    if (is_open && is_changed)
        watch_writer (of, full);
    if (S_ISREG (of->put.mode) && !is_open && !of->is_dropped &&
        (is_spare || (is_changed && of->is_sparse)) && unlink (full) == 0)
        of->put = of->sent = (file_state){0};
}

void copy_rebase (copy_tree *of, record_reader written)
{
    const bool evicts = of->n_fetched > KEPT_MAX;
    table guesses = {0};
    table_clear (&of->parcels);
    copy_unmap_all (of);
    table_clear (&of->warnings);
    if (!of->files.is_used) {
        catalog_clear (&of->files.model);
        return;
    }
    copies_take_commit (&of->files, written);
    of->n_fetched = evicts ? 0 : of->n_fetched;
    TABLE_EACH (item, at, &of->files.items)
        rebase (of, at, evicts);
    catalog_clear (&of->files.model);
    /* The program may remember a wrong guess, so each later task depends on it. */
    TABLE_EACH (const bool, is_guess, &of->absent) {
        bool *kept = *is_guess ? table_get (&guesses, table_key (is_guess), 1) : NULL;
        if (kept)
            of->files.is_used = *kept = true;
    }
    table_clear (&of->absent);
    of->absent = guesses;
}
