/* Only names that peerexec gives are entries, so nothing else is lost if a root is a directory with other uses.
 *
 * An entry is in use while a process has a shared flock () on it. The evicting process holds an exclusive one while it
 * removes the entry, and users check after locking that the entry is still there. Blocks, recall lists and archives
 * need no lock: their users keep them open, or replace them when they are missing.
 *
 * The last use of a file is the later of its access and modification times, which its users set themselves, since many
 * file systems do not record reads. That of a directory is the latest modification time in it.
 *
 * Evictions take no lock against each other, which a suspended task could hold for long. Two that run at once choose
 * the same entries, and an entry that is gone counts as freed. */
#include "store/eviction.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"

enum {
    DAY_S = 86400,
    NEW_S = 60,         /* for which a new entry waits for its first user */
    ABANDONED_S = 3600, /* after which nobody still writes an incomplete entry that has no lock */
    DEPTH_MAX = 64,
    FIRST_CAPACITY = 1 << 12,
};
#define SECOND_NS INT64_C (1000000000)
#define UNPACKED ".files" /* module/files.c appends it to the name of a program */

/* In the patterns, # stands for the digits of a digest, and * for any rest. */
static const struct rule {
    size_t n_digits;
    const char *whole[3], *partial[3];
    const char *
        lock; /* appended to the path of an entry to get the file that its users lock; NULL = none */
    bool locks_all; /* users lock the subdirectory instead */
    int new_s;      /* an entry that was used this recently is removed only by PXI_EVICT_ALL */
    int expiry_s;   /* an entry expires if it is unused for this long; 0 = never */
} RULES[PXI_CACHE_KINDS] = {
    [PXI_CACHE_PROGRAMS] = {64, {"#"}, {".begun-*", "#.*"}, .lock = "", .new_s = NEW_S},
    /* Users' data does not stay. With a sweep every 30 s, a file goes 30 to 60 s after its last user. */
    [PXI_CACHE_FILES] = {64, {"#"}, {".begun-*"}, .lock = "", .expiry_s = 45},
    /* Blocks without a digest have an x as their first digit. */
    [PXI_CACHE_BLOCKS] = {64, {"#"}, {"#~*"}, .lock = NULL},
    [PXI_CACHE_OPENCL] = {64, {"#.*", "pocl"}, {NULL}, .locks_all = true},
    [PXI_CACHE_RECALL] = {2, {"#"}, {"#.*"}, .lock = NULL},
    [PXI_CACHE_PACKED] =
        {32, {"#.tar.gz", "#.tested"}, {"new.*"}, .new_s = NEW_S, .expiry_s = 7 * DAY_S},
    [PXI_CACHE_BUNDLES] =
        {32, {"#"}, {"new.*"}, .lock = "/bin/peer-up", .new_s = NEW_S, .expiry_s = 30 * DAY_S},
    /* Nothing uses these, so all their entries count as abandoned. */
    [PXI_CACHE_SOFTWARE] = {32, {NULL}, {"#-*", ".begun-*"}, .lock = ""},
    [PXI_CACHE_COMMANDS] = {16, {NULL}, {"#"}, .lock = ""},
};

/* ---- locks ------------------------------------------------------------------------------------ */

int pxi_cache_use (const char *path)
{
    const int fd = pxi_standard_avoid (open (path, O_RDONLY | O_CLOEXEC));
    if (fd >= 0)
        pxi_file_lock (fd, LOCK_SH); /* an exclusive lock is held only for a moment */
    return fd;
}

/* Where the file's mode forbids writing, it is changed for this moment. */
static int open_for_writing (const char *path, mode_t mode)
{
    const int flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW;
    int fd = pxi_standard_avoid (open (path, flags));
    if (fd >= 0 || errno != EACCES || chmod (path, mode | S_IWUSR) != 0)
        return fd;
    fd = pxi_standard_avoid (open (path, flags));
    const int error = errno;
    chmod (path, mode);
    errno = error;
    return fd;
}

/* Return true if a file has not been written or looked up for a day, by the clock of its file system. */
static bool is_stale (const struct stat *file, const char *path)
{
    char copy[PATH_MAX];
    struct stat now;
    pxi_format (copy, sizeof copy, "%s", path);
    const char *above = dirname (copy);
    return utimensat (AT_FDCWD, above, NULL, 0) == 0 && stat (above, &now) == 0 &&
           now.st_ctime - file->st_ctime > DAY_S;
}

/* NFS gives an exclusive lock only to a descriptor that is open for writing. Without locks, nothing shows who uses a
 * file: its age decides, or the cache would grow for ever. errno is then ENOLCK, and EBUSY for a locked file. */
int pxi_cache_claim (const char *path)
{
    struct stat status;
    int fd = pxi_standard_avoid (open (path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
    if (fd < 0 || fstat (fd, &status) != 0)
        return pxi_descriptor_close (fd);
    pxi_lock_result lock = pxi_file_lock (fd, LOCK_EX | LOCK_NB);
    if (lock == PXI_LOCK_UNAVAILABLE && errno == EBADF && S_ISREG (status.st_mode)) {
        close (fd);
        fd = open_for_writing (path, status.st_mode & 07777);
        lock = fd >= 0 ? pxi_file_lock (fd, LOCK_EX | LOCK_NB) : PXI_LOCK_BUSY;
    }
    if (lock == PXI_LOCK_DONE || (lock == PXI_LOCK_UNAVAILABLE && is_stale (&status, path)))
        return fd;
    errno = lock == PXI_LOCK_BUSY ? EBUSY : ENOLCK;
    return pxi_descriptor_close (fd);
}

void pxi_cache_drop (const char *path)
{
    const int fd = pxi_cache_claim (path);
    if (fd >= 0)
        unlink (path);
    pxi_descriptor_close (fd);
}

/* ---- trees ------------------------------------------------------------------------------------ */

static DIR *open_directory (int parent, const char *name)
{
    const int fd =
        pxi_standard_avoid (openat (parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    DIR *all = fd >= 0 ? fdopendir (fd) : NULL;
    if (!all)
        pxi_descriptor_close (fd);
    return all;
}

static bool is_dots (const char *name)
{
    return !strcmp (name, ".") || !strcmp (name, "..");
}

static int64_t nanoseconds (struct timespec time)
{
    const time_t limit = INT64_MAX / SECOND_NS / 2;
    return time.tv_sec < 0 ? 0
                           : (time.tv_sec < limit ? time.tv_sec : limit) * SECOND_NS + time.tv_nsec;
}

typedef struct entry {
    int64_t used_ns;
    uint64_t bytes;
    size_t name_at;
    uint8_t kind;
    bool is_partial;
} entry;

/* Add the size and the last use of a file or tree to an entry. False: it is gone. */
static bool measure (int parent, const char *name, int depth, entry *to)
{
    struct stat status;
    if (fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    const int64_t read_ns = depth || S_ISDIR (status.st_mode) ? 0 : nanoseconds (status.st_atim);
    to->used_ns = (int64_t)pxi_max (
        (uint64_t)to->used_ns, pxi_max ((uint64_t)read_ns, (uint64_t)nanoseconds (status.st_mtim)));
    to->bytes += pxi_max (pxi_max ((uint64_t)status.st_size, (uint64_t)status.st_blocks * 512),
                          PXI_CACHE_ENTRY_BYTES);
    DIR *all = S_ISDIR (status.st_mode) && depth < DEPTH_MAX ? open_directory (parent, name) : NULL;
    for (const struct dirent *next; (next = pxi_folder_next (&all));) {
        if (!is_dots (next->d_name))
            measure (dirfd (all), next->d_name, depth + 1, to);
    }
    return true;
}

/* Return true if the file or tree is gone. */
static bool remove_tree (int parent, const char *name, int depth)
{
    if (unlinkat (parent, name, 0) == 0 || errno == ENOENT)
        return true;
    if (errno != EISDIR || depth == DEPTH_MAX)
        return false;
    fchmodat (parent, name, S_IRWXU, 0);
    DIR *all = open_directory (parent, name);
    for (const struct dirent *next; (next = pxi_folder_next (&all));) {
        if (!is_dots (next->d_name))
            remove_tree (dirfd (all), next->d_name, depth + 1);
    }
    return unlinkat (parent, name, AT_REMOVEDIR) == 0 || errno == ENOENT;
}

/* ---- one pass --------------------------------------------------------------------------------- */

typedef struct pass {
    const char *root;
    const pxi_eviction *plan;
    pxi_cache_report *report;
    int64_t now_ns;
    int directories[PXI_CACHE_KINDS]; /* -1 = not open */
    entry *unused;                    /* the candidates for `excess` */
    char *names;
    size_t n_unused, unused_max, names_size, names_max;
} pass;

/* The exclusive locks that allow removing an entry; -1 = none is needed. */
typedef struct claims {
    int own, unpacked;
} claims;

static void write_path (const pass *in, pxi_cache_kind kind, const char *name, const char *suffix,
                        char path[PATH_MAX])
{
    pxi_format (path, PATH_MAX, "%s/%s/%s%s", in->root, pxi_cache_name (kind), name, suffix);
}

static void note_error (pass *in, pxi_cache_kind kind, const char *name)
{
    if (in->report->error)
        return;
    in->report->error = errno;
    write_path (in, kind, name, "", in->report->failed);
}

static bool matches (const char *pattern, const char *name, size_t n_digits)
{
    if (*pattern == '#') {
        const size_t n_marks = *name == 'x';
        if (n_marks + strspn (name + n_marks, "0123456789abcdef") != n_digits)
            return false;
        name += n_digits;
        pattern++;
    }
    const size_t size = strcspn (pattern, "*");
    return !strncmp (name, pattern, size) && (pattern[size] || !name[size]);
}

static bool matches_any (const char *const *patterns, const char *name, size_t n_digits)
{
    while (*patterns && !matches (*patterns, name, n_digits))
        patterns++;
    return *patterns;
}

/* Return false if the file is in use, or if that cannot be found out. */
static bool claim_file (const char *path, int *fd)
{
    *fd = pxi_cache_claim (path);
    return *fd >= 0 || errno == ENOENT || errno == ENOTDIR || errno == ELOOP;
}

static void release (const claims *held)
{
    pxi_descriptor_close (held->own);
    pxi_descriptor_close (held->unpacked);
}

/* Return false if the entry is in use. Call release () in any case. */
static bool claim (const pass *in, const entry *of, const char *name, claims *held)
{
    char path[PATH_MAX];
    const struct rule *rule = &RULES[of->kind];
    *held = (claims){-1, -1};
    if (of->is_partial && (!rule->lock || *rule->lock))
        return in->now_ns - of->used_ns > ABANDONED_S * SECOND_NS;
    if (!rule->lock && !rule->locks_all)
        return true;
    write_path (in, of->kind, rule->locks_all ? "." : name, rule->lock ? rule->lock : "", path);
    if (!claim_file (path, &held->own)) /* without locks, a subdirectory's own age says nothing */
        return rule->locks_all && errno == ENOLCK && in->now_ns - of->used_ns > DAY_S * SECOND_NS;
    if (of->kind != PXI_CACHE_PROGRAMS)
        return true;
    write_path (in, of->kind, name, UNPACKED, path);
    return claim_file (path, &held->unpacked);
}

static void count (pxi_cache_size sizes[PXI_CACHE_KINDS], const entry *of)
{
    sizes[of->kind].bytes += of->bytes;
    sizes[of->kind].n_entries++;
}

/* Remove an entry that is claimed, and counted as kept. The locked file goes first, so no user finds half a tree. */
static bool remove_entry (pass *in, const entry *of, const char *name)
{
    char path[PATH_MAX];
    const int directory = in->directories[of->kind];
    if (of->kind == PXI_CACHE_PROGRAMS) {
        pxi_format (path, sizeof path, "%s" UNPACKED, name);
        remove_tree (directory, path, 0);
    } else if (of->kind == PXI_CACHE_BUNDLES) {
        DIR *bundle = open_directory (directory, name);
        if (bundle) {
            remove_tree (dirfd (bundle), "bin", 1);
            closedir (bundle);
        }
    }
    if (!remove_tree (directory, name, 0)) {
        note_error (in, of->kind, name);
        return false;
    }
    in->report->kept[of->kind].bytes -= of->bytes;
    in->report->kept[of->kind].n_entries--;
    count (in->report->removed, of);
    return true;
}

static void *grow (void *items, size_t *n_max, size_t n_wanted, size_t item_size)
{
    if (n_wanted <= *n_max)
        return items;
    const size_t n = pxi_max (2 * n_wanted, FIRST_CAPACITY);
    void *larger = realloc (items, n * item_size);
    *n_max = larger ? n : *n_max;
    return larger;
}

/* Without memory, the entry stays this time. */
static void add_candidate (pass *to, entry added, const char *name)
{
    const size_t size = strlen (name) + 1;
    entry *unused = grow (to->unused, &to->unused_max, to->n_unused + 1, sizeof *unused);
    char *names = grow (to->names, &to->names_max, to->names_size + size, 1);
    to->unused = unused ? unused : to->unused;
    to->names = names ? names : to->names;
    if (!unused || !names)
        return;
    added.name_at = to->names_size;
    memcpy (names + to->names_size, name, size);
    to->names_size += size;
    unused[to->n_unused++] = added;
}

/* Measure an entry. False: the name is none. The unpacked files of a program belong to its entry. */
static bool examine (const pass *in, const char *name, entry *found)
{
    char other[NAME_MAX + sizeof UNPACKED];
    const struct rule *rule = &RULES[found->kind];
    const int directory = in->directories[found->kind];
    found->is_partial = !matches_any (rule->whole, name, rule->n_digits);
    if (found->is_partial && !matches_any (rule->partial, name, rule->n_digits))
        return false;
    if (found->kind == PXI_CACHE_PROGRAMS && matches ("#" UNPACKED, name, rule->n_digits)) {
        pxi_format (other, sizeof other, "%.*s", (int)rule->n_digits, name);
        if (faccessat (directory, other, F_OK, 0) == 0)
            return false;
    }
    if (!measure (directory, name, 0, found))
        return false;
    if (found->kind == PXI_CACHE_PROGRAMS) {
        pxi_format (other, sizeof other, "%s" UNPACKED, name);
        measure (directory, other, 1, found);
    }
    return true;
}

static void visit (pass *in, pxi_cache_kind kind, const char *name)
{
    static const struct timespec used_now[2] = {{.tv_nsec = UTIME_NOW}, {.tv_nsec = UTIME_OMIT}};
    const struct rule *rule = &RULES[kind];
    const pxi_eviction_mode mode = in->plan->mode;
    entry found = {.kind = (uint8_t)kind};
    claims held;
    if (!examine (in, name, &found))
        return;
    count (in->report->kept, &found);
    const int64_t idle_s = (in->now_ns - found.used_ns) / SECOND_NS;
    const bool has_expired = found.is_partial || (rule->expiry_s && idle_s >= rule->expiry_s);
    const bool is_due = mode == PXI_EVICT_ALL || (mode == PXI_EVICT_OLD && has_expired);
    if (!claim (in, &found, name, &held)) {
        count (in->report->in_use, &found);
        if (mode != PXI_EVICT_NOTHING && rule->lock && !found.is_partial && errno == EBUSY)
            utimensat (in->directories[kind], name, kind == PXI_CACHE_BUNDLES ? NULL : used_now,
                       AT_SYMLINK_NOFOLLOW);
    } else if (is_due) {
        remove_entry (in, &found, name);
    } else if (mode == PXI_EVICT_OLD && in->plan->excess && llabs (idle_s) >= rule->new_s) {
        add_candidate (in, found, name);
    }
    release (&held);
}

/* A journal keeps its own copies of programs in a subdirectory of the same name. */
static bool has_journal (const char *root)
{
    DIR *all = opendir (root);
    bool has = false;
    for (const struct dirent *next; (next = pxi_folder_next (&all));)
        has |= matches ("journal-*", next->d_name, 0);
    return has;
}

/* The subdirectory may be a symbolic link to another disk. */
static void scan (pass *in, pxi_cache_kind kind)
{
    char path[PATH_MAX];
    struct stat status;
    write_path (in, kind, "", "", path);
    const int fd = pxi_standard_avoid (open (path, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    in->directories[kind] = fd;
    if (fd < 0 && (errno == ENOENT || errno == ENOTDIR))
        return;
    if (fd >= 0 && (fstat (fd, &status) != 0 || status.st_uid != geteuid ()))
        return;
    DIR *all = fd >= 0 ? open_directory (fd, ".") : NULL;
    if (!all)
        note_error (in, kind, "");
    for (const struct dirent *next; (next = pxi_folder_next (&all));)
        visit (in, kind, next->d_name);
}

static int by_use (const void *one, const void *other)
{
    const entry *left = one, *right = other;
    if (left->used_ns != right->used_ns)
        return left->used_ns < right->used_ns ? -1 : 1;
    return (left->name_at > right->name_at) - (left->name_at < right->name_at);
}

static void remove_oldest (pass *in)
{
    const uint64_t in_use = pxi_cache_sum (in->report->in_use).bytes;
    uint64_t excess = in->plan->excess (in->plan->context, in_use,
                                        pxi_cache_sum (in->report->kept).bytes - in_use);
    if (excess && in->n_unused)
        qsort (in->unused, in->n_unused, sizeof *in->unused, by_use);
    for (size_t i = 0; i < in->n_unused && excess; i++) {
        const entry *oldest = &in->unused[i];
        const char *name = in->names + oldest->name_at;
        claims held;
        if (claim (in, oldest, name, &held) && remove_entry (in, oldest, name))
            excess = pxi_above (excess, oldest->bytes);
        release (&held);
    }
}

pxi_cache_size pxi_cache_sum (const pxi_cache_size sizes[PXI_CACHE_KINDS])
{
    pxi_cache_size sum = {0};
    for (int kind = 0; kind < PXI_CACHE_KINDS; kind++) {
        sum.bytes += sizes[kind].bytes;
        sum.n_entries += sizes[kind].n_entries;
    }
    return sum;
}

void pxi_cache_evict (const char *root, const pxi_eviction *plan, pxi_cache_report *report)
{
    struct timespec now;
    clock_gettime (CLOCK_REALTIME, &now);
    pass in = {.root = root, .plan = plan, .report = report, .now_ns = nanoseconds (now)};
    *report = (pxi_cache_report){.error = 0};
    for (pxi_cache_kind kind = 0; kind < PXI_CACHE_KINDS; kind++) {
        in.directories[kind] = -1;
        if (plan->kinds & 1U << kind && (kind != PXI_CACHE_PROGRAMS || !has_journal (root)))
            scan (&in, kind);
    }
    if (plan->mode == PXI_EVICT_OLD && plan->excess)
        remove_oldest (&in);
    for (int kind = 0; kind < PXI_CACHE_KINDS; kind++)
        pxi_descriptor_close (in.directories[kind]);
    free (in.unused);
    free (in.names);
}

bool pxi_cache_sweep (const pxi_cache *cache, pxi_eviction_mode mode)
{
    pxi_cache_report report;
    char root[PATH_MAX];
    if (!cache->folder[0] || cache->kind >= PXI_CACHE_KINDS)
        return false;
    pxi_cache_root (cache, root);
    pxi_cache_evict (root, &(pxi_eviction){.kinds = 1U << cache->kind, .mode = mode}, &report);
    return report.kept[cache->kind].n_entries;
}
