#include "commands/files/facts.h"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "commands/files/attributes.h"
#include "commands/files/clocks.h"
#include "commands/files/rules.h"
#include "commands/policy/permissions.h"
#include "core/limits.h"

void facts_close (facts *of)
{
    table_clear (&of->added);
    cursor_close (&of->at);
}

/* ---- looking ---------------------------------------------------------------------------------- */

/* In the project, only the settings of git are examined, and only for what git itself stores. */
bool facts_has_credentials (facts *of, const char *path, uint32_t verdict, uint64_t size)
{
    const char *name = strrchr (path, '/') + 1;
    bool is_of_git = (verdict & IS_IN_GIT) &&
                     (!strcasecmp (name, "config") || !strcasecmp (name, "config.worktree")) &&
                     !(rules_at (of->command, path) & (RULE_WITH | RULE_EXACT));
    if (!is_of_git && !(verdict & (IS_SETTINGS | IS_EXAMINED)))
        return false;
    if (size >= CREDENTIALS_BYTES_MAX)
        return is_of_git || (verdict & IS_SETTINGS);
    char *content = malloc (CREDENTIALS_BYTES_MAX + 1);
    int fd = content ? cursor_open (&of->at, path, O_RDONLY, 0) : -1;
    ssize_t n_read = fd < 0 ? -1 : pxi_file_read (fd, content, CREDENTIALS_BYTES_MAX);
    bool has = n_read < 0;
    size_t n = 0;
    for (ssize_t i = 0; i < n_read; i++) { /* without its NUL bytes, UTF-16 looks like ASCII */
        content[n] = content[i];
        n += content[i] != '\0';
    }
    if (content)
        content[n] = '\0';
    for (char *rest = content, *line; !has && (line = strsep (&rest, "\r\n"));)
        has = is_of_git               ? credentials_are_in_git_line (line)
              : verdict & IS_SETTINGS ? credentials_may_be_in_settings (line)
                                      : credentials_are_in_line (line);
    pxi_descriptor_close (fd);
    free (content);
    return has;
}

/* A disposable file that is not readable shows its metadata, so that a command can replace it. An empty
 * file is no secret, whatever its name is. */
static bool is_withheld (facts *of, const char *path, uint32_t verdict, const file_state *state)
{
    if (S_ISDIR (state->mode) || S_ISLNK (state->mode))
        return false;
    bool is_shown = (verdict & ALLOWS_READ) ||
                    ((verdict & IS_DISPOSABLE) &&
                     (!(verdict & IS_SECRET) || (S_ISREG (state->mode) && !state->size)));
    return !is_shown || rules_is_secret (of->command, state) ||
           lending_withholds (of->command, path, verdict) ||
           (S_ISREG (state->mode) && !(verdict & IS_REACHED) &&
            facts_has_credentials (of, path, verdict, state->size));
}

static uint32_t permissions_of (uid_t user, int parent, const char *name, const struct stat *status)
{
    mode_t mode = status->st_mode;
    uint32_t owned = !user || status->st_uid == user ? FILE_IS_OWNED : 0;
    if (!user || S_ISLNK (mode))
        mode |= S_IRUSR | S_IWUSR | (S_ISDIR (mode) || (mode & 0111) ? S_IXUSR : 0);
    else if (!owned)
        mode = (faccessat (parent, name, R_OK, 0) ? 0 : S_IRUSR) |
               (faccessat (parent, name, W_OK, 0) ? 0 : S_IWUSR) |
               (faccessat (parent, name, X_OK, 0) ? 0 : S_IXUSR);
    return owned | (mode & S_IRUSR ? FILE_MAY_READ : 0) | (mode & S_IWUSR ? FILE_MAY_WRITE : 0) |
           (mode & S_IXUSR ? FILE_MAY_EXECUTE : 0);
}

static uint64_t owner_of (const exports *job, const struct stat *status)
{
    const uid_t user = job->user;
    uint64_t owner = !user && status->st_uid ? OWNER_OTHER_USER : 0;
    if (status->st_gid == job->group)
        return owner;
    return owner | status->st_gid | OWNER_OTHER_GROUP |
           (user && !group_member (status->st_gid) ? OWNER_NOT_MEMBER : 0);
}

/* Root keeps the setuid bit of a file that it writes, so such a file is not writable. */
static uint32_t changes_of (facts *of, const char *path, uint32_t verdict, const fact *found)
{
    struct statvfs disk;
    mode_t mode = found->state.mode;
    uint32_t flags = 0;
    if ((verdict & ALLOWS_WRITE) && !(S_ISREG (mode) && (mode & (S_ISUID | S_ISGID))) &&
        !cursor_forbids (&of->at, !(found->flags & FILE_IS_OWNED)))
        flags |= FILE_WRITES;
    if ((verdict & ALLOWS_NEW_NAMES) && S_ISDIR (mode) && statvfs (path, &disk) == 0 &&
        !(disk.f_flag & ST_RDONLY))
        flags |= FILE_TAKES_NEW;
    /* Read-only files are spared this system call. Any directory may get a file that the command names. */
    if ((verdict & ALLOWS_WRITE) && !S_ISLNK (mode))
        return flags | attributes_of (path);
    return flags | (S_ISDIR (mode) ? attributes_of (path) & FILE_HAS_ACL : 0);
}

/* Such a path can be examined without opening the directories on its way. */
static bool is_in_directory (const facts *of, const char *path)
{
    char parent[PATH_MAX];
    path_parent (path, parent);
    return of->directories &&
           (!parent[1] || !strcmp (parent, "/dev") || table_find (of->directories, parent));
}

static fact look (facts *of, const char *path, bool with_rights)
{
    const fact hidden = {.flags = FILE_IS_HIDDEN};
    const char *name = path;
    struct stat status;
    int parent = !with_rights && is_in_directory (of, path) ? AT_FDCWD
                                                            : cursor_parent (&of->at, path, &name);
    bool is_there = parent != -1 && fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) == 0;
    if (!is_there && errno != ENOENT && errno != ENOTDIR)
        return hidden;
    if (of->directories && is_there && S_ISDIR (status.st_mode))
        table_get (of->directories, path, 1);
    uint32_t verdict = rules_judge (of->command, path, is_there ? status.st_mode : 0);
    if (is_there && S_ISREG (status.st_mode) && (verdict & ALLOWS_READ) && !of->is_prefetching)
        is_there = stamps_revalidate (&of->disk, &of->at, path, &status);
    fact found = {.state = is_there ? file_state_of (&status) : (file_state){0}};
    if ((verdict & IS_NEVER) || (is_there && is_withheld (of, path, verdict, &found.state)))
        return hidden;
    if (S_ISDIR (found.state.mode) && lending_withholds (of->command, path, verdict))
        verdict &= ~(uint32_t)ALLOWS_READ;
    found.flags = (verdict & ALLOWS_READ ? FILE_READS : 0) |
                  (verdict & IS_CACHE ? FILE_IS_CACHE : 0) |
                  (verdict & IS_SOFTWARE ? FILE_IS_SOFTWARE : 0) |
                  (verdict & IS_DISPOSABLE ? FILE_IS_DISPOSABLE : 0);
    if (!with_rights)
        return found;
    if (!is_there) {
        if ((verdict & ALLOWS_CREATE) && (parent < 0 || !cursor_forbids (&of->at, false)))
            found.flags |= FILE_WRITES;
        return found;
    }
    ssize_t size = S_ISLNK (status.st_mode) ? readlinkat (parent, name, of->target, PATH_MAX) : 0;
    if (size < 0 || size == PATH_MAX)
        return hidden;
    of->target[size] = '\0';
    if (size)
        lending_follow (of->command, path, of->target);
    found.flags |= permissions_of (of->command->job->user, parent, name, &status);
    found.owner = owner_of (of->command->job, &status);
    found.flags |= changes_of (of, path, verdict, &found);
    if (S_ISREG (status.st_mode) && rules_at (of->command, path) & RULE_INPUT)
        found.flags |= FILE_IS_INPUT;
    if (S_ISREG (status.st_mode) && (verdict & (ALLOWS_WRITE | IS_CACHE)) == ALLOWS_WRITE &&
        stamps_are_racy (&of->disk, &of->at, path, &found.state, found.flags & FILE_IS_OWNED))
        found.flags |= FILE_IS_RACY;
    return found;
}

fact facts_look (facts *of, const char *path)
{
    return look (of, path, true);
}

fact facts_state (facts *of, const char *path)
{
    return look (of, path, false);
}

long facts_list (facts *of, const char *path, size_t names_max, text *listing)
{
    size_t n = 0, before = listing->size;
    const uint32_t verdict = rules_judge (of->command, path, S_IFDIR);
    bool is_exported = (verdict & ALLOWS_READ) && !lending_withholds (of->command, path, verdict);
    int fd = is_exported ? cursor_open (&of->at, path, O_RDONLY | O_DIRECTORY, 0) : -1;
    DIR *all = fd < 0 ? NULL : fdopendir (fd);
    if (!all)
        return pxi_descriptor_close (fd);
    const struct dirent *entry;
    while (n <= names_max && (errno = 0, entry = readdir (all))) {
        if (!strcmp (entry->d_name, ".") || !strcmp (entry->d_name, "..") ||
            rules_is_redo (entry->d_name))
            continue;
        text_add (listing, (const char *)&entry->d_type, 1);
        text_push (listing, entry->d_name);
        n++;
    }
    bool is_whole = n <= names_max && !errno && !listing->failed;
    closedir (all);
    if (!is_whole)
        listing->size = before;
    return is_whole ? (long)n : -1;
}

static bool still_holds (int fd, const file_state *then)
{
    struct stat status;
    file_state now = fstat (fd, &status) == 0 ? file_state_of (&status) : (file_state){0};
    return file_state_holds (then, &now);
}

/* A host gets only the content that is exported, whatever it may see. */
static bool is_exported (facts *of, const char *path, const fact *now)
{
    const exports *own = of->command;
    of->command = own->narrow ? own->narrow : own;
    const uint32_t flags = own->narrow ? facts_state (of, path).flags : now->flags;
    of->command = own;
    return flags & FILE_READS;
}

int facts_open (facts *of, const char *path, const file_state *then, uint32_t *why)
{
    const fact now = facts_look (of, path);
    *why = !(now.flags & FILE_READS)                                    ? BLOCK_REFUSED
           : !file_state_holds (then, &now.state)                       ? BLOCK_CHANGED
           : !S_ISREG (now.state.mode) || !is_exported (of, path, &now) ? BLOCK_REFUSED
           : file_state_is_too_new (&now.state, clocks_now_ns (path, now.state.device))
               ? BLOCK_TOO_NEW
               : 0;
    int fd = *why ? -1 : cursor_open (&of->at, path, O_RDONLY, 0);
    if (!*why && fd < 0)
        *why = errno == ENOENT ? BLOCK_CHANGED : BLOCK_REFUSED;
    else if (!*why && !(now.flags & (FILE_IS_RACY | FILE_IS_CACHE)) &&
             !stamps_protect (&of->disk, fd, path, then))
        *why = BLOCK_REFUSED;
    else if (!*why && !still_holds (fd, then))
        *why = BLOCK_CHANGED;
    return *why ? pxi_descriptor_close (fd) : fd;
}

uint32_t facts_read (facts *of, const char *path, const file_state *then, uint64_t offset,
                     uint64_t size, text *to)
{
    size_t before = to->size;
    uint32_t why;
    int fd = facts_open (of, path, then, &why);
    char *bytes = why ? NULL : text_grow (to, size);
    if (bytes && pxi_file_read_at (fd, bytes, size, (off_t)offset) != (ssize_t)size)
        why = BLOCK_REFUSED;
    if (fd >= 0 && !still_holds (fd, then))
        why = BLOCK_CHANGED;
    pxi_descriptor_close (fd);
    if (why)
        to->size = before;
    return why ? why : to->failed ? BLOCK_REFUSED : 0;
}

bool facts_content_holds (facts *of, const record *saw)
{
    if (!saw->size)
        return true;
    const fact now = facts_state (of, saw->path);
    bool is_same = (now.flags & FILE_READS) && S_ISREG (now.state.mode) &&
                   file_state_holds (&saw->state, &now.state);
    int fd = is_same ? cursor_open (&of->at, saw->path, O_RDONLY, 0) : -1;
    bool holds = fd >= 0 && stamps_verify (fd, saw);
    pxi_descriptor_close (fd);
    return holds;
}

/* ---- adding ----------------------------------------------------------------------------------- */

/* A file whose ACL is too large is hidden, so that commands which use it run locally. */
void facts_write (facts *of, const char *path, const fact *file, uint32_t flags)
{
    text acls = {0};
    record made = {RECORD_FILE,
                   file->flags | flags,
                   file->owner,
                   file->state,
                   path,
                   of->target,
                   S_ISLNK (file->state.mode) ? strlen (of->target) : 0};
    if ((file->flags & FILE_HAS_ACL) && !permissions_add_acls (&acls, path))
        made.flags = FILE_IS_HIDDEN;
    if (made.flags & FILE_HAS_ACL) {
        made.bytes = acls.bytes;
        made.size = acls.size;
    }
    record_add (of->to, &made);
    of->to->failed |= acls.failed;
    free (acls.bytes);
}

typedef struct examined {
    fact found;
    uint32_t verdict;
    uint64_t at_ns;
} examined;

/* Commands that wait together share one examination. The commit still validates what each of them has used. */
static fact look_once (facts *of, const char *path)
{
    enum { EXAMINED_MAX = 1 << 15 };
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    table *all = (table *)(uintptr_t)&of->command->job->examined;
    if (!of->submitted_ns || (rules_at (of->command, path) & RULE_INPUT))
        return facts_look (of, path);
    const uint64_t now_ns = pxi_clock_ns ();
    pthread_mutex_lock (&lock);
    examined *kept = table_find (all, path), own = kept ? *kept : (examined){0};
    pthread_mutex_unlock (&lock);
    if (own.at_ns >= of->submitted_ns && own.at_ns + PXI_SECOND > now_ns &&
        own.verdict == rules_judge (of->command, path, own.found.state.mode))
        return own.found;
    own = (examined){facts_look (of, path), .at_ns = now_ns};
    if ((own.found.flags & (FILE_WRITES | FILE_IS_DISPOSABLE)) || S_ISLNK (own.found.state.mode))
        return own.found;
    own.verdict = rules_judge (of->command, path, own.found.state.mode);
    pthread_mutex_lock (&lock);
    if (all->n >= EXAMINED_MAX)
        table_clear (all);
    if ((kept = table_get (all, path, sizeof *kept)))
        *kept = own;
    pthread_mutex_unlock (&lock);
    return own.found;
}

fact *facts_add_entry (facts *of, const char *path, uint32_t hot)
{
    size_t n_before = of->added.n;
    fact *item = table_get (&of->added, path, sizeof *item);
    of->to->failed |= !item;
    if (!item || of->added.n == n_before)
        return item;
    enum { HOT_BYTES_MAX = 8 << 20 };
    *item = look_once (of, path);
    if (S_ISREG (item->state.mode) && item->state.size <= HOT_BYTES_MAX)
        item->flags |= hot;
    /* Such a host reads the file without facts_open (). */
    if (of->command->narrow && S_ISREG (item->state.mode) &&
        (item->flags & (FILE_WRITES | FILE_IS_RACY | FILE_IS_CACHE)) == FILE_WRITES &&
        stamps_may_be_dirty (path, &item->state)) {
        int fd = cursor_open (&of->at, path, O_RDONLY, 0);
        if (fd >= 0)
            stamps_protect (&of->disk, fd, path, &item->state);
        pxi_descriptor_close (fd);
    }
    facts_write (of, path, item, 0);
    return item;
}

fact *facts_add_file (facts *of, const char *path, uint32_t hot)
{
    char at[PATH_MAX];
    const fact *above;
    path_parent (path, at);
    while (!(above = table_find (&of->added, at)) && at[1])
        path_parent (at, at);
    above = above ? above : facts_add_entry (of, "/", 0);
    for (size_t size = strlen (at); above && S_ISDIR (above->state.mode);) {
        if (path[size])
            size += 1 + strcspn (path + size + 1, "/");
        if (!path[size])
            return facts_add_entry (of, path, hot);
        memcpy (at, path, size);
        at[size] = '\0';
        above = facts_add_entry (of, at, 0);
    }
    return NULL;
}

fact *facts_add_path (facts *of, const char *spelled)
{
    way on;
    way_begin (&on, of->command, spelled);
    on.follows_new_links = true;
    const fact *last = facts_add_file (of, on.path, 0);
    while (last && last->state.mode && way_next (&on, of->command))
        last = facts_add_file (of, on.path, 0);
    return last && !on.is_lost && !on.rest[strspn (on.rest, "/")] ? facts_add_file (of, on.path, 0)
                                                                  : NULL;
}

bool facts_add_listing (facts *of, fact *directory, size_t names_max, text *listing)
{
    if (directory->is_listed && !listing)
        return true;
    text own = {0}, *names = listing ? listing : &own;
    size_t before = names->size;
    const char *path = table_key (directory);
    bool has_any = facts_list (of, path, names_max, names) >= 0;
    size_t size = names->size - before;
    if (has_any && !directory->is_listed)
        record_add (of->to, &(record){RECORD_LISTING, .path = path, .size = size,
                                      .bytes = size ? names->bytes + before : ""});
    directory->is_listed |= has_any;
    free (own.bytes);
    return has_any;
}

uint32_t facts_add_content (facts *of, fact *file)
{
    if (file->has_content)
        return 0;
    size_t before = of->to->size;
    facts_write (of, table_key (file), file, 0);
    const record added = {RECORD_CONTENT, .state = file->state, .path = table_key (file),
                          .size = file->state.size};
    record_add_head (of->to, &added);
    uint32_t why = facts_read (of, added.path, &file->state, 0, added.size, of->to);
    if (why)
        of->to->size = before;
    file->has_content = !why;
    return why;
}

static void add_served (facts *of, const exports *by)
{
    TABLE_EACH (const uint32_t, rules, &by->rules) {
        const char *path = table_key (rules);
        bool may_be_hosts = exports_is_system (path) || path_is_within (path, "/run") ||
                            (path_is_within (path, "/var") && !path_is_within (path, "/var/tmp"));
        if (!(*rules & RULE_SERVED) || !may_be_hosts || rules_is_below_served (of->command, path))
            continue;
        const fact *found = facts_add_file (of, path, 0);
        if (by->job->is_compiler ||
            (found && (found->state.mode || (found->flags & FILE_IS_HIDDEN))))
            record_add (of->to,
                        &(record){RECORD_SERVED, .state = found ? found->state : (file_state){0},
                                  .path = path});
    }
}

void facts_add_places (facts *of)
{
    const exports *job = of->command->job;
    struct statvfs disk;
    if (statvfs (job->directory, &disk) == 0) {
        const disk_state state = {disk.f_frsize, disk.f_blocks, disk.f_bfree,
                                  disk.f_bavail, disk.f_files,  disk.f_ffree};
        record_add (of->to, &(record){RECORD_DISK, .path = job->directory, .bytes = &state,
                                      .size = sizeof state});
    }
    facts_add_file (of, job->directory, 0);
    facts_add_path (of, "/tmp");
    facts_add_path (of, "/dev/shm");
    if (job->temporary)
        facts_add_file (of, job->temporary, 0);
    add_served (of, job);
    if (of->command != job)
        add_served (of, of->command);
}
