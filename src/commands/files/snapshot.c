/* A snapshot is made in two steps: first the paths are gathered with their facts, then their records are written. */
#include "commands/files/snapshot.h"

#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <peerexec/file.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "base/secrets.h"
#include "commands/files/commit.h"
#include "commands/template/shell.h"
#include "commands/files/rules.h"

enum {
    INLINE_MAX = 1 << 20,   /* bytes of a file, and of all records; more is offered */
    REPEATED_MAX = 1 << 14, /* the same for a file that many commands need */
    COMMON_MAX = 2048,      /* bytes of a common snapshot that go with each command */
    OFFERS_MAX = 128,       /* each keeps a descriptor open; further files go into the pack */
    RECENT_MAX = 16,        /* offers that are kept for later commands */
    SMALL_MAX =
        16 << 20, /* bytes that a detached job takes of a project, or of what was recalled */
    LISTED_MAX = 4 << 20,    /* the same for the export lists */
    DETACHED_MAX = 63 << 20, /* bytes of a detached job */
    NAMES_MAX = 4096,        /* in a directory whose metadata is taken, and matches of a glob */
    WAITS_MAX = 100,         /* of 25 ms, for a file that has just changed */
};
enum { TAKES_CONTENT = 1, TAKES_ALL = 2, TAKES_LISTING = 4, IS_NAMED = 8 };

typedef struct offer {
    px_file file;
    unsigned n_users;
} offer;

struct snapshot {
    snapshot_plan plan;
    facts facts;
    table marks;    /* of uint32_t, by canonical path */
    table appended; /* the files that the words only append to */
    text gathered, records;
    text held; /* pointers to offers */
    int pack;  /* a temporary file with the records so far; -1 = none */
    char pack_path[PATH_MAX];
    char *why;
    char *withheld; /* the first file that is left out of a named directory */
    bool is_taking_named;
    /* Only in the common snapshot. */
    table offers;
    offer *recent[RECENT_MAX];
    size_t n_offered, n_made;
    bool has_project;
};

static uint32_t marks_of (const snapshot *in, const char *path)
{
    const uint32_t *found = in ? table_find (&in->marks, path) : NULL;
    return found ? *found : 0;
}

static void mark (snapshot *in, const char *path, uint32_t marks)
{
    uint32_t *item = table_get (&in->marks, path, sizeof *item);
    in->records.failed |= !item;
    if (item)
        *item |= marks;
}

/* Find the files that a shell command mentions only after >>. */
static void find_appended (const exports *command, const char *const *words, table *to)
{
    text word = {0};
    split_word where;
    way end;
    bool is_script = text_count (words) == 3 && !strcmp (words[1], "-c") && strstr (words[2], ">>");
    for (size_t at = 0; is_script && split_next (words[2], &at, &word, &where);) {
        bool *is_read =
            way_resolve (&end, command, word.bytes) ? table_get (to, end.path, 1) : NULL;
        if (is_read)
            *is_read |= split_redirections (words[2], &where) != 2;
    }
    free (word.bytes);
}

static bool is_appended (const table *in, const char *path)
{
    const bool *is_read = table_find (in, path);
    return is_read && !*is_read;
}

/* ---- gathering -------------------------------------------------------------------------------- */

/* Return the size of a tree without its .git, or more than `most`. Each name counts as the bytes of its records. */
static uint64_t size_up_to (const char *directory, uint64_t most)
{
    char path[PATH_MAX];
    uint64_t size = 0;
    FTS *all =
        fts_open ((char *[]){strcpy (path, directory), NULL}, FTS_NOCHDIR | FTS_PHYSICAL, NULL);
    for (FTSENT *found; all && size <= most && (found = fts_read (all));) {
        if (!strcmp (found->fts_name, ".git"))
            fts_set (all, found, FTS_SKIP);
        size += 256 + (found->fts_info == FTS_F ? (uint64_t)found->fts_statp->st_size : 0);
    }
    return all && !fts_close (all) ? size : most + 1;
}

static bool is_small (const char *directory)
{
    return size_up_to (directory, SMALL_MAX) <= SMALL_MAX;
}

static void note_withheld (snapshot *in, const char *path)
{
    if (in->is_taking_named && !in->withheld)
        in->records.failed |= !(in->withheld = strdup (path));
}

/* Take a file, or a directory with all below it. Symbolic links in it stay links. */
static void take (snapshot *to, const fact *found, bool with_git)
{
    const char *path = found ? table_key (found) : NULL;
    if (!path || marks_of (to, path) & TAKES_ALL)
        return;
    mark (to, path, S_ISDIR (found->state.mode) ? TAKES_ALL | TAKES_LISTING : TAKES_CONTENT);
    text names = {0};
    char below[PATH_MAX];
    if (S_ISDIR (found->state.mode))
        facts_list (&to->facts, path, SIZE_MAX, &names);
    for (size_t at = 0; at < names.size; at += 2 + strlen (names.bytes + at + 1)) {
        const char *name = names.bytes + at + 1;
        if (pxi_format (below, sizeof below, "%s/%s", path[1] ? path : "", name) >= PATH_MAX)
            continue;
        const fact *added = facts_add_entry (&to->facts, below, 0);
        bool is_withheld = added && ((added->flags & FILE_IS_HIDDEN) ||
                                     (S_ISDIR (added->state.mode) && !(added->flags & FILE_READS)));
        if (is_withheld)
            note_withheld (to, below);
        if (with_git || strcmp (name, ".git"))
            take (to, added, with_git);
    }
    free (names.bytes);
}

/* In copy mode, the worker redirects words that begin with a named path. So mark the links on its way, its end, and
 * the directory of that, since quotes may split the last name. */
static void mark_named (snapshot *in, const char *spelled)
{
    way on;
    way_begin (&on, in->plan.command, spelled);
    on.follows_new_links = true;
    while (way_next (&on, in->plan.command) && on.state.mode) {
        if (S_ISLNK (on.state.mode))
            mark (in, on.path, IS_NAMED);
    }
    if (*spelled != '/' || on.is_lost || (!on.state.mode && !strchr (on.path + 1, '/')))
        return; /* such as the pattern /word/ */
    mark (in, on.path, IS_NAMED);
    path_parent (on.path, on.path);
    if (!exports_is_system (on.path))
        mark (in, on.path, IS_NAMED);
}

static void take_named (snapshot *to, const table *named)
{
    char parent[PATH_MAX];
    TABLE_EACH (const uint32_t, by, named) {
        const fact *found = facts_add_path (&to->facts, table_key (by));
        if (found && !table_key (found)[1] && *by == NAMED_BY_WORD)
            continue; /* as in `expr 4 / 2` */
        mark_named (to, table_key (by));
        if (!found || is_appended (&to->appended, table_key (found)))
            continue;
        const char *path = table_key (found);
        if (rules_judge (to->plan.command, path, found->state.mode) & IS_PRIVATE)
            note_withheld (to, path);
        bool is_meant = *by & (NAMED_BY_INPUT | NAMED_BY_WITH);
        if (marks_of (to->plan.common, path) & TAKES_ALL)
            continue;
        if (!S_ISDIR (found->state.mode) || is_meant ||
            (*by & NAMED_BY_WORD && (to->plan.peer || is_small (path))))
            take (to, found, is_meant || to->plan.peer);
        path_parent (path, parent); /* the policy names only the first matches of a glob */
        if (named->n >= NAMES_MAX && rules_at (to->plan.command, parent) & RULE_LISTS)
            take (to, facts_add_file (&to->facts, parent, 0), false);
    }
}

/* A virtual root takes an unknown name for missing, which is a conflict if it exists. So it learns of the directories
 * that programs search or that variables name, and gets the programs that the words name. */
static void take_searched (snapshot *to)
{
    static const char *const mounted[] = {"/var/cache", "/var/lib",     "/var/run",
                                          "/var/tmp",   "/run/systemd", NULL};
    static const char *const probed[] = {".cache", ".config", ".local/lib", ".local/share", NULL};
    const exports *job = to->plan.command->job;
    char list[PATH_MAX], path[2 * PATH_MAX];
    for (const char *const *at = mounted; *at; at++)
        facts_add_path (&to->facts, *at);
    for (const char *const *at = probed; *at; at++) {
        pxi_format (path, sizeof path, "%s/%s", job->home, *at);
        facts_add_path (&to->facts, path);
    }
    TABLE_EACH (const uint32_t, rules, &job->rules) {
        const char *at = table_key (rules);
        const fact *found =
            *rules & (RULE_SOFTWARE | RULE_HOME) ? facts_add_file (&to->facts, at, 0) : NULL;
        if (found && *rules & RULE_SERVED && S_ISREG (found->state.mode))
            take (to, found, false);
    }
    for (size_t i = 0; i < job->environment.n; i++) {
        pxi_format (list, sizeof list, "%s", job->environment.all[i]);
        for (char *rest = list, *part; (part = strsep (&rest, "=:"));) {
            if (*part == '/' && part[1] != '/' && !pxi_variable_is_secret (job->environment.all[i]))
                facts_add_path (&to->facts, part);
        }
    }
    pxi_format (list, sizeof list, "%s",
                rules_variable (job, "PATH") ? rules_variable (job, "PATH") : "");
    for (char *rest = list, *directory; (directory = strsep (&rest, ":"));) {
        const fact *found = facts_add_path (&to->facts, directory);
        if (!found || exports_is_system (table_key (found)))
            continue;
        TABLE_EACH (const char, program, &job->programs) {
            pxi_format (path, sizeof path, "%s/%s", directory, table_key (program));
            found = strchr (table_key (program), '/') ? NULL : facts_add_path (&to->facts, path);
            if (found && S_ISREG (found->state.mode) && found->state.size <= SMALL_MAX &&
                !exports_is_system (table_key (found)))
                take (to, found, false);
        }
    }
}

/* Add the metadata of the entries of a disposable directory, so that a command does not take them for missing. */
static void take_disposable (snapshot *to, const char *directory, int depth)
{
    char path[PATH_MAX];
    size_t n = 0;
    DIR *all = opendir (directory);
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if (!strcmp (entry->d_name, ".") || !strcmp (entry->d_name, "..") ||
            n++ >= (depth ? 32 : 256) ||
            pxi_format (path, sizeof path, "%s/%s", directory, entry->d_name) >= PATH_MAX ||
            (rules_judge (to->plan.command, path, S_IFDIR) & (IS_SECRET | IS_NEVER)))
            continue;
        const fact *found = facts_add_entry (&to->facts, path, 0);
        if (found && S_ISDIR (found->state.mode) && !depth)
            take_disposable (to, path, depth + 1);
    }
}

/* A detached job takes settings and the small entries of the export lists. Of the others it only knows the names. */
static void take_listed (snapshot *to)
{
    const exports *job = to->plan.command->job;
    uint64_t room = LISTED_MAX;
    EACH_PATH (at, job->links)
        facts_add_path (&to->facts, at);
    for (int is_late = 0; is_late < 2; is_late++) {
        TABLE_EACH (const uint32_t, rules, &job->rules) {
            const char *path = table_key (rules);
            if (!(*rules & (RULE_LISTED | RULE_DISPOSABLE | RULE_SECRET)) ||
                is_late == !!(*rules & (RULE_SETTINGS | RULE_SAVED)))
                continue;
            const fact *found = facts_add_file (&to->facts, path, 0);
            if (!found || !found->state.mode)
                continue;
            uint64_t most = pxi_min (room, is_late ? LISTED_MAX / 16 : LISTED_MAX / 2);
            uint64_t size = found->flags & FILE_READS && *rules & RULE_LISTED
                                ? size_up_to (path, most)
                                : most + 1;
            if (size <= most) {
                room -= size;
                take (to, found, false);
            } else if (S_ISDIR (found->state.mode) && found->flags & FILE_READS) {
                mark (to, path, TAKES_LISTING);
            } else if (S_ISDIR (found->state.mode) && *rules & RULE_DISPOSABLE) {
                take_disposable (to, path, 0);
            }
        }
    }
}

/* Take what commands are likely to need without naming it. */
static void take_likely (snapshot *to)
{
    const char *project = exports_project (to->plan.command);
    if ((to->has_project = project && is_small (project)))
        take (to, facts_add_file (&to->facts, project, 0), false);
    take_searched (to);
}

/* An observed command that has missed a large directory may need only its names. */
static void take_extra (snapshot *to, const char *spelled)
{
    const fact *found = facts_add_path (&to->facts, spelled);
    if (found && to->plan.is_observed && S_ISDIR (found->state.mode) &&
        !is_small (table_key (found)))
        mark (to, table_key (found), TAKES_LISTING);
    else
        take (to, found, false);
}

static void take_detached (snapshot *to)
{
    text list = {0};
    record seen;
    uint64_t room = SMALL_MAX;
    commit_prepare ();
    facts_add_places (&to->facts);
    for (record_reader from = records_of (to->gathered.bytes, to->gathered.size);
         record_next (&from, &seen);) {
        if (seen.kind == RECORD_SERVED || (seen.kind == RECORD_DISK && !to->plan.common))
            record_add (&to->records, &seen);
    }
    if (!to->plan.common)
        take_likely (to);
    if (to->plan.takes_lists)
        take_listed (to);
    if (to->plan.earlier)
        recall_list (to->plan.earlier, &list);
    for (record_reader from = records_of (list.bytes, list.size); record_next (&from, &seen);) {
        const fact *found = facts_add_file (&to->facts, seen.path, 0);
        if (found && seen.kind == RECORD_SAW_LISTING)
            mark (to, seen.path, TAKES_LISTING);
        if (!found || seen.kind != RECORD_SAW || !(seen.flags & SAW_CONTENT) ||
            found->state.size > room || marks_of (to, seen.path) & TAKES_CONTENT)
            continue;
        mark (to, seen.path, TAKES_CONTENT);
        room -= found->state.size;
    }
    free (list.bytes);
}

/* Take again what has changed since the common snapshot was made. */
static void take_changed (snapshot *to)
{
    TABLE_EACH (const fact, then, &to->plan.common->facts.added) {
        const char *path = table_key (then);
        const fact now = then->has_content ? facts_look (&to->facts, path) : *then;
        if (!file_state_holds (&then->state, &now.state))
            take (to, facts_add_file (&to->facts, path, 0), true);
    }
}

/* ---- writing ---------------------------------------------------------------------------------- */

static bool fail (snapshot *of, const char *path, const char *cause)
{
    size_t size = strlen (path), shown = PX_WHY_SIZE / 2;
    pxi_format (of->why, PX_WHY_SIZE, "%s%s: %s", size > shown ? "..." : "",
                path + (size > shown ? size - shown : 0), cause);
    return false;
}

static void release (snapshot *common, offer *held)
{
    if (held && !--held->n_users) {
        px_peer_withdraw (common->plan.peer, &held->file);
        common->n_offered--;
    }
}

/* Add a RECORD_OFFERED for `as`. Offering reads the whole file, so commands share an offer. */
static bool add_offer (snapshot *to, const char *path, const file_state *state, const char *as)
{
    snapshot *common = to->plan.common ? to->plan.common : to;
    char key[PATH_MAX + 64];
    pxi_format (key, sizeof key, "%" PRIu64 " %" PRId64 " %s", state->inode, state->ctime_ns, path);
    offer *made = table_get (&common->offers, key, sizeof *made);
    if (!made || (!made->n_users && px_peer_offer (to->plan.peer, path, &made->file, to->why)))
        return made ? false : fail (to, path, strerror (ENOMEM));
    common->n_offered += !made->n_users;
    made->n_users += 2;
    offer **oldest = &common->recent[common->n_made++ % RECENT_MAX];
    release (common, *oldest);
    *oldest = made;
    text_add (&to->held, (const char *)&made, sizeof (offer *));
    record_add (&to->records, &(record){RECORD_OFFERED, .state = *state, .path = as,
                                        .bytes = &made->file, .size = sizeof made->file});
    return true;
}

/* Move the records into the pack. */
static bool spill (snapshot *of)
{
    if (of->pack < 0) {
        pxi_format (of->pack_path, PATH_MAX, "%s/peer-run-XXXXXX",
                    of->plan.command->job->temporary);
        of->pack = mkostemp (of->pack_path, O_CLOEXEC);
    }
    bool is_written =
        of->pack >= 0 && pxi_file_write (of->pack, of->records.bytes, of->records.size);
    of->records.size = 0;
    return is_written || fail (of, of->pack_path, strerror (errno));
}

/* Open a file once a further change would show in its ctime. If it keeps changing, it gets a state that no commit
 * finds again. -1: it is no readable file. */
static int open_settled (snapshot *by, const char *path, fact *file)
{
    uint32_t why;
    int fd = facts_open (&by->facts, path, &file->state, &why);
    for (int i = 0, n_changes = 0; fd < 0 && why != BLOCK_REFUSED; i++) {
        if (i == WAITS_MAX || (n_changes += why == BLOCK_CHANGED) > 2) {
            file->state.ctime_ns = 0;
            return cursor_open (&by->facts.at, path, O_RDONLY, 0);
        }
        if (why == BLOCK_TOO_NEW)
            nanosleep (&(struct timespec){.tv_nsec = 25000000}, NULL);
        else
            *file = facts_look (&by->facts, path);
        fd = facts_open (&by->facts, path, &file->state, &why);
    }
    return fd;
}

static bool add_content (snapshot *to, const char *path, const file_state *state, int fd)
{
    const snapshot *common = to->plan.common ? to->plan.common : to;
    char piece[1 << 16];
    if (!to->plan.peer && to->records.size + state->size > DETACHED_MAX)
        return fail (to, path,
                     "a detached job holds at most 63 MiB: use --shared, or do not detach");
    if (to->plan.peer && state->size > (to->plan.repeats ? REPEATED_MAX : INLINE_MAX) &&
        common->n_offered < OFFERS_MAX)
        return add_offer (to, path, state, path);
    record_add_head (&to->records,
                     &(record){RECORD_CONTENT, .state = *state, .path = path, .size = state->size});
    /* If the file shrinks meanwhile, its state no longer holds, so the missing bytes do not matter. */
    for (uint64_t left = state->size, n; left; left -= n) {
        n = left < sizeof piece ? left : sizeof piece;
        if (pxi_file_read (fd, memset (piece, 0, n), n) < 0)
            return fail (to, path, strerror (errno));
        text_add (&to->records, piece, n);
        if (to->plan.peer && to->records.size > INLINE_MAX && !spill (to))
            return false;
    }
    return true;
}

static bool add_fact (snapshot *to, fact *found)
{
    const char *path = table_key (found);
    uint32_t marks = marks_of (to, path);
    const fact *known = to->plan.common ? table_find (&to->plan.common->facts.added, path) : NULL;
    bool is_known = known && file_state_holds (&known->state, &found->state);
    bool takes = marks & TAKES_CONTENT && S_ISREG (found->state.mode) &&
                 found->flags & FILE_READS && !(is_known && known->has_content);
    /* In copy mode this snapshot is unpacked first, so it needs all its directories. */
    if (is_known && !takes && !S_ISDIR (found->state.mode) && known->flags == found->flags &&
        !(marks & IS_NAMED))
        return true;
    int fd = takes ? open_settled (to, path, found) : -1;
    if (takes && fd < 0 && S_ISREG (found->state.mode) && to->plan.peer && !to->plan.is_observed)
        return fail (to, path, strerror (EACCES));
    if (S_ISLNK (found->state.mode))
        *found = facts_look (&to->facts, path);
    facts_write (&to->facts, path, found, marks & IS_NAMED ? FILE_IS_NAMED : 0);
    found->has_content = fd >= 0;
    bool is_added = fd < 0 || add_content (to, path, &found->state, fd);
    pxi_descriptor_close (fd);
    if (marks & TAKES_LISTING && (!to->plan.peer || to->plan.is_observed))
        facts_add_listing (&to->facts, found, SIZE_MAX, NULL);
    return is_added;
}

/* Add the listing of a directory and the metadata of its names to the common snapshot, where it is needed only once.
 * They are facts under the job's policy. */
static void add_surroundings (snapshot *common, const char *directory)
{
    char path[PATH_MAX];
    text names = {0};
    fact *found = facts_add_file (&common->facts, directory, 0);
    if (!found || found->has_siblings || !S_ISDIR (found->state.mode))
        return;
    found->has_siblings = true;
    facts_add_listing (&common->facts, found, NAMES_MAX, &names);
    for (size_t at = 0; at < names.size; at += 2 + strlen (names.bytes + at + 1)) {
        if (pxi_format (path, sizeof path, "%s/%s", directory[1] ? directory : "",
                        names.bytes + at + 1) < PATH_MAX)
            facts_add_entry (&common->facts, path, 0);
    }
    free (names.bytes);
}

static bool add_all (snapshot *to)
{
    snapshot *common = to->plan.common ? to->plan.common : to;
    char parent[PATH_MAX];
    struct stat status;
    to->facts.to = &to->records;
    TABLE_EACH (fact, found, &to->facts.added) {
        if (!add_fact (to, found))
            return false;
    }
    for (const uint32_t *marks = NULL;
         !to->plan.peer && (marks = table_next (&to->marks, marks));) {
        path_parent (table_key (marks), parent);
        if (*marks & TAKES_CONTENT)
            add_surroundings (common, parent);
    }
    if (!to->plan.peer)
        add_surroundings (common, exports_directory (to->plan.command));
    if (to->records.failed || to->gathered.failed || to->held.failed || common->records.failed)
        return fail (to, "snapshot", strerror (ENOMEM));
    bool is_packed =
        to->pack >= 0 || (to->plan.peer && to == common && to->records.size > COMMON_MAX);
    return !is_packed ||
           (spill (to) && fstat (to->pack, &status) == 0 &&
            add_offer (to, to->pack_path, (file_state[]){file_state_of (&status)}, "/"));
}

snapshot *snapshot_new (const snapshot_plan *plan, char why[PX_WHY_SIZE])
{
    snapshot *made = calloc (1, sizeof *made);
    pxi_format (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    if (!made)
        return NULL;
    *made = (snapshot){
        *plan, {.command = plan->command, .to = &made->gathered}, .pack = -1, .why = why};
    find_appended (plan->command, plan->words, &made->appended);
    facts_add_file (&made->facts, exports_directory (plan->command), 0);
    made->is_taking_named = true;
    take_named (made, exports_named (plan->command));
    if (!plan->common && plan->command != plan->command->job)
        take_named (made, exports_named (plan->command->job)); /* --read */
    made->is_taking_named = false;
    for (size_t at = 0; plan->extra && at < plan->extra->size;
         at += strlen (plan->extra->bytes + at) + 1)
        take_extra (made, plan->extra->bytes + at);
    if (!plan->peer)
        take_detached (made);
    else if (plan->common)
        take_changed (made);
    bool is_made = add_all (made);
    if (made->pack >= 0)
        unlink (made->pack_path);
    pxi_descriptor_close (made->pack);
    free (made->gathered.bytes);
    table_clear (&made->appended);
    cursor_close (&made->facts.at);
    if (plan->common) {
        table_clear (&made->facts.added);
        table_clear (&made->marks);
    }
    if (!is_made)
        snapshot_free (&made);
    return made;
}

void snapshot_add_lists (snapshot *common, size_t size_max)
{
    char why[PX_WHY_SIZE];
    const size_t size = common->records.size;
    snapshot *lists = snapshot_new (&(snapshot_plan){.command = common->plan.command,
                                                     .words = (const char *const[]){"true", NULL},
                                                     .common = common,
                                                     .takes_lists = true},
                                    why);
    if (lists && lists->records.size)
        text_add (&common->records, lists->records.bytes, lists->records.size);
    if (common->records.size > size_max)
        common->records.size = size;
    snapshot_free (&lists);
}

void snapshot_free (snapshot **of)
{
    snapshot *freed = *of;
    if (!freed)
        return;
    offer *const *held = (const void *)freed->held.bytes;
    for (size_t i = 0; i < freed->held.size / sizeof (offer *); i++)
        release (freed->plan.common ? freed->plan.common : freed, held[i]);
    for (size_t i = 0; i < RECENT_MAX; i++)
        release (freed, freed->recent[i]);
    facts_close (&freed->facts);
    table_clear (&freed->marks);
    table_clear (&freed->offers);
    free (freed->withheld);
    free (freed->held.bytes);
    free (freed->records.bytes);
    free (freed);
    *of = NULL;
}

text *snapshot_records (snapshot *of)
{
    return &of->records;
}

const char *snapshot_withheld (const snapshot *of)
{
    return of->withheld;
}

bool snapshot_has_project (const snapshot *of)
{
    return of->has_project;
}

/* ---- logs ------------------------------------------------------------------------------------- */

bool snapshot_relax (const exports *command, const char *const *words, const void *log, size_t size,
                     text *relaxed)
{
    table appended = {0}, shared = {0}; /* the second: names that the command need not have made */
    record read;
    struct stat status;
    bool makes_parents = text_count (words) == 3 && strstr (words[2], "mkdir -p");
    record_reader from = records_of (log, size);
    find_appended (command, words, &appended);
    while (record_next (&from, &read)) {
        if ((read.kind == RECORD_SAW && (!read.state.mode || read.flags == SAW_EMPTINESS) &&
             is_appended (&appended, read.path)) ||
            (read.kind == RECORD_MKDIR && makes_parents && lstat (read.path, &status) == 0 &&
             S_ISDIR (status.st_mode)))
            table_get (&shared, read.path, 1);
        if (read.kind == RECORD_REMOVE && read.flags & REMOVE_DIRECTORY)
            makes_parents = false; /* it may have made the directory anew */
    }
    bool changes = shared.n && from.at == from.end;
    for (from = records_of (log, size); changes && record_next (&from, &read);) {
        bool is_shared = table_find (&shared, read.path);
        if (is_shared && read.kind == RECORD_WRITE)
            read.flags = WRITE_CREATES | WRITE_APPENDS;
        if (!is_shared || (read.kind != RECORD_SAW && read.kind != RECORD_MKDIR))
            record_add (relaxed, &read);
    }
    table_clear (&appended);
    table_clear (&shared);
    return changes && !relaxed->failed;
}

static const char *move_path (const char *old, const char *now, const char *path,
                              char moved[2 * PATH_MAX])
{
    if (!path_is_within (path, old))
        return path;
    pxi_format (moved, 2 * PATH_MAX, "%s%s", now, path + strlen (old));
    return moved;
}

void snapshot_move_log (const char *old, const char *now, record_reader log, text *to)
{
    char path[2 * PATH_MAX], source[2 * PATH_MAX];
    for (record read; record_next (&log, &read);) {
        if (read.kind == RECORD_SAW && path_is_within (old, read.path))
            continue;
        read.path = move_path (old, now, read.path, path);
        if (read.kind == RECORD_LINK || read.kind == RECORD_RENAME) {
            read.bytes = move_path (old, now, read.bytes, source);
            read.size = strlen (read.bytes) + 1;
        }
        record_add (to, &read);
    }
    to->failed |= log.at != log.end;
}
