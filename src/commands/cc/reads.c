/* Paths are followed as the kernel does, name by name, so that symbolic links stay links at the other host: compilers
 * write real paths into objects. A name is looked for in all folders, whatever their order, which also serves
 * #include_next. Each node is looked at once for each compilation. */
#include "commands/cc/reads.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/map.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/cc/includes.h"
#include "commands/files/manifest.h"
#include "commands/protocol/archive.h"
#include "store/cache.h"

enum { NODES_MAX = 1 << 22, LINKS_MAX = 40 /* as in Linux */, PACKS_MAX = 512 };
enum { PACK_MIN = 64 << 10, BYTES_MAX = 48 << 20 /* of all files of a compilation */ };
#define TICK_NS INT64_C (20000000) /* a file that is younger may change again without a trace */

/* A name in a folder, whether or not anything has it. */
typedef struct node {
    struct node *above, *next;        /* its folder; in reads.all */
    uint64_t looked, listed, covered; /* the last compilation for which it was */
    mode_t kind;                      /* 0 = nothing is there */
    manifest_state state;
    bool is_read; /* `names` is known for this state */
    bool is_unfit;
    text names;           /* that a file includes, or the target of a link */
    mirror_packed packed; /* size of the pack 0 = none has the file */
    char path[];          /* "" = the root */
} node;

struct reads {
    px_peer *peer;
    pxi_map nodes; /* by folder and name */
    node *all, *root;
    pxi_begun *packs[PACKS_MAX];
    size_t n_packs;
    /* The state of the present compilation. */
    uint64_t number;
    reads_list *list;
    text folders, files, covers, visits; /* arrays of pointers to nodes */
    pxi_map visited;                     /* files, with the folders in which they were found */
    const char *obstacle;
};

#define EACH_NODE(at, array)                                                                       \
    for (node **at = (node **)(void *)(array).bytes; (char *)at < (array).bytes + (array).size;    \
         at++)

static void add_node (reads *by, text *to, node *added)
{
    text_add (to, (const char *)&added, sizeof added);
    by->obstacle = to->failed ? strerror (ENOMEM) : by->obstacle;
}

/* ---- nodes ------------------------------------------------------------------------------------ */

static node *node_new (reads *in, node *above, const char *name, size_t size)
{
    size_t room = (above ? strlen (above->path) : 0) + size + 2;
    node *made = calloc (1, sizeof *made + room);
    if (!made)
        return NULL;
    made->above = above ? above : made;
    made->next = in->all;
    if (above)
        pxi_format (made->path, room, "%s/%.*s", above->path, (int)size, name);
    return in->all = made;
}

static node *find_node (reads *in, node *folder, const char *name, size_t size)
{
    uint64_t key = pxi_mix64 ((uintptr_t)folder);
    for (size_t i = 0; i < size; i++)
        key = (key ^ (unsigned char)name[i]) * UINT64_C (0x100000001b3);
    for (node *found;; key++) {
        if (!(found = pxi_map_pointer (&in->nodes, key))) {
            found = node_new (in, folder, name, size);
            if (found && pxi_map_put_pointer (&in->nodes, key, found))
                return found;
            in->obstacle = strerror (ENOMEM);
            return NULL;
        }
        const char *own = found->path + strlen (found->above->path) + 1;
        if (found->above == folder && !strncmp (own, name, size) && !own[size])
            return found;
    }
}

/* Folders and links go into the list when they are met, and so before all that lies behind them. */
static void look (reads *by, node *at)
{
    char target[PATH_MAX];
    struct stat status;
    if (at->looked == by->number)
        return;
    at->looked = by->number;
    at->kind = lstat (at->path, &status) == 0 ? status.st_mode & S_IFMT : 0;
    if (at->kind && (!at->is_read || !manifest_is_same (&at->state, &status))) {
        at->state = manifest_look (&status);
        at->is_read = false;
        at->packed = (mirror_packed){.size = 0};
    }
    archive_entry entry = {.kind = ARCHIVE_FOLDER, .path = at->path + 1};
    if (at->kind == S_IFLNK) {
        ssize_t size = readlink (at->path, target, sizeof target);
        entry = (archive_entry){ARCHIVE_LINK, .path = entry.path, .bytes = target,
                                .size = size > 0 ? (uint64_t)size : 0};
        at->names.size = 0;
        text_add (&at->names, target, entry.size);
    }
    if (at->kind == S_IFLNK || at->kind == S_IFDIR)
        archive_add (&by->list->archive, &entry);
}

/* Return the node that a path leads to, also if nothing has its last name. NULL: a folder is missing. `last` becomes
 * the folder that has the last name. */
static node *follow (reads *by, node *at, const char *path, node **last, int n_links)
{
    at = *path == '/' ? by->root : at;
    for (size_t size; at && *(path += strspn (path, "/")); path += size) {
        size = strcspn (path, "/");
        if (at->kind != S_IFDIR)
            return NULL;
        *last = at;
        if (size <= 2 && !strncmp (path, "..", size)) {
            at = size == 2 ? at->above : at;
        } else if ((at = find_node (by, at, path, size))) {
            look (by, at);
            if (at->kind == S_IFLNK)
                at = n_links < LINKS_MAX && !at->names.failed
                         ? follow (by, at->above, at->names.bytes, &(node *){NULL}, n_links + 1)
                         : NULL;
        }
    }
    return at;
}

static void cover (reads *by, node *folder)
{
    if (folder->covered != by->number)
        add_node (by, &by->covers, folder);
    folder->covered = by->number;
}

/* ---- files ------------------------------------------------------------------------------------ */

/* Return the bytes of a file, with a NUL byte behind them. The caller frees them. NULL: see the obstacle. */
static char *read_file (reads *by, const node *file)
{
    char *bytes = file->state.size < BYTES_MAX ? calloc (file->state.size + 1, 1) : NULL;
    int fd = bytes ? open (file->path, O_RDONLY | O_CLOEXEC) : -1;
    bool is_read =
        fd >= 0 && pxi_file_read (fd, bytes, file->state.size) == (ssize_t)file->state.size;
    pxi_descriptor_close (fd);
    if (is_read)
        return bytes;
    by->obstacle = file->path;
    free (bytes);
    return NULL;
}

static void read_names (reads *by, node *file)
{
    char *bytes = file->is_read ? NULL : read_file (by, file);
    if (!bytes)
        return;
    file->names.size = 0;
    file->is_unfit = !includes_find (bytes, file->state.size, &file->names) || file->names.failed;
    file->is_read = (int64_t)pxi_clock_unix_ns () - file->state.ctime_ns > TICK_NS;
    free (bytes);
}

/* Names in quotes are looked for beside the file as it was named, which may be a link. */
static void find_in (reads *by, node *folder, const char *name)
{
    node *last = folder, *file = follow (by, folder, name, &last, 0);
    uint64_t key = pxi_mix64 ((uintptr_t)file) ^ (uintptr_t)last;
    if (!file || file->kind != S_IFREG || pxi_map_get (&by->visited, key, NULL))
        return;
    if (!pxi_map_put (&by->visited, key, 0))
        by->obstacle = strerror (ENOMEM);
    if (file->listed != by->number) {
        file->listed = by->number;
        read_names (by, file);
        add_node (by, &by->files, file);
        cover (by, file->above);
    }
    by->obstacle = file->is_unfit ? "its assembler reads further files" : by->obstacle;
    cover (by, last);
    add_node (by, &by->visits, file);
    add_node (by, &by->visits, last);
}

static void refuse_precompiled (reads *by, node *folder, const char *name)
{
    static const char *const endings[] = {"gch", "pch"};
    char other[PATH_MAX];
    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
        pxi_format (other, sizeof other, "%s.%s", name, endings[i]);
        const node *found = follow (by, folder, other, &(node *){NULL}, 0);
        by->obstacle = found && found->kind ? "it has a precompiled header" : by->obstacle;
    }
}

/* `beside` NULL: the name stands between <>. */
static void find_everywhere (reads *by, node *beside, const char *name,
                             void (*find) (reads *, node *, const char *))
{
    if (beside)
        find (by, beside, name);
    EACH_NODE (folder, by->folders)
        find (by, *folder, name);
}

/* The first file is the source. Only its own headers can be precompiled. */
static void find_included (reads *by)
{
    for (size_t at = 0; at < by->visits.size && !by->obstacle; at += 2 * sizeof (node *)) {
        node *pair[2];
        memcpy (pair, by->visits.bytes + at, sizeof pair);
        const text *names = &pair[0]->names;
        for (size_t i = 0; i < names->size; i += strlen (names->bytes + i) + 1) {
            node *beside = names->bytes[i] == '"' ? pair[1] : NULL;
            find_everywhere (by, beside, names->bytes + i + 1, find_in);
            if (!at)
                find_everywhere (by, beside, names->bytes + i + 1, refuse_precompiled);
        }
    }
}

/* ---- the list --------------------------------------------------------------------------------- */

static bool write_pack (reads *by, int fd, node *const *source)
{
    uint64_t offset = 0;
    EACH_NODE (file, by->files) {
        char *bytes = file == source || (*file)->packed.pack.size ? NULL : read_file (by, *file);
        if (!bytes)
            continue;
        (*file)->packed = (mirror_packed){.offset = offset, .size = (*file)->state.size};
        offset += (*file)->state.size;
        bool is_written = pxi_file_write (fd, bytes, (*file)->state.size);
        free (bytes);
        if (!is_written)
            return false;
    }
    return !by->obstacle;
}

/* Put all headers that no pack has into a new one. If that fails, they go with the compilation. */
static void pack (reads *by, node *const *source)
{
    char why[PX_WHY_SIZE];
    pxi_cache cache;
    px_file offered;
    pxi_begun *made = by->n_packs < PACKS_MAX ? malloc (sizeof *made) : NULL;
    if (!made || pxi_cache_open_folder (&cache, NULL, "software", why) != PX_OK ||
        pxi_cache_begin (&cache, made, why) != PX_OK) {
        free (made);
        return;
    }
    if (!by->n_packs)
        pxi_coming_sweep (&cache);
    by->packs[by->n_packs++] = made;
    if (!write_pack (by, made->fd, source) || !pxi_file_flush (made->fd) ||
        px_peer_offer (by->peer, made->path, &offered, why) != PX_OK)
        return;
    EACH_NODE (file, by->files) {
        if (file != source && !(*file)->packed.pack.size)
            (*file)->packed.pack = offered;
    }
}

static void list_files (reads *by)
{
    node *const *source = (node *const *)(void *)by->files.bytes;
    uint64_t all = 0, unpacked = 0;
    EACH_NODE (file, by->files) {
        all += (*file)->state.size;
        unpacked += file == source || (*file)->packed.pack.size ? 0 : (*file)->state.size;
    }
    if (all > BYTES_MAX)
        by->obstacle = "its files have more than 48 MiB";
    else if (unpacked >= PACK_MIN)
        pack (by, source);
    EACH_NODE (at, by->files) {
        const node *file = *at;
        char *bytes = file->packed.pack.size || by->obstacle ? NULL : read_file (by, file);
        archive_add (&by->list->archive,
                     &(archive_entry){bytes ? ARCHIVE_FILE : ARCHIVE_LARGE, .mode = S_IRUSR,
                                      .mtime_ns = file->state.mtime_ns, .path = file->path + 1,
                                      .bytes = bytes ? (const void *)bytes : &file->packed,
                                      .size = bytes ? file->state.size : sizeof file->packed});
        free (bytes);
    }
}

static void add_note (reads *by, char kind, const node *of)
{
    text_add (&by->list->notes, &kind, 1);
    text_push (&by->list->notes, of->path);
}

static void list_covers (reads *by)
{
    EACH_NODE (folder, by->covers) {
        const node *above = (*folder)->above;
        while (above != by->root && above->covered != by->number)
            above = above->above;
        if (*folder == by->root)
            by->obstacle = "it has files in /";
        else if (above == by->root)
            add_note (by, NOTE_COVERED, *folder);
    }
}

/* ---- a compilation ---------------------------------------------------------------------------- */

/* A folder that is missing here has to be empty at the other host. */
static void take_folders (reads *by, node *here, const text *paths)
{
    for (size_t at = 0; at < paths->size; at += strlen (paths->bytes + at) + 1) {
        const char *path = paths->bytes + at;
        node *folder = follow (by, here, path, &(node *){NULL}, 0);
        if (folder)
            cover (by, folder);
        if (folder && folder->kind == S_IFDIR)
            add_node (by, &by->folders, folder);
        if (!folder && *path == '/' && !strstr (path, "/..")) {
            text_add (&by->list->notes, &(char){NOTE_COVERED}, 1);
            text_push (&by->list->notes, path);
        }
    }
}

/* A device, or a file behind a link, is written here. */
static void take_output (reads *by, node *here, const char *path)
{
    node *folder = here, *file = follow (by, here, path, &folder, 0);
    if (!file || (file->kind && file->kind != S_IFREG) || file->above != folder) {
        by->obstacle = "";
        return;
    }
    cover (by, folder);
    add_note (by, NOTE_WRITTEN, file);
}

static void find_all (reads *by, node *here, const compilation *of, const toolchain *with)
{
    cover (by, here);
    take_output (by, here, of->object);
    if (of->dependencies[0])
        take_output (by, here, of->dependencies);
    take_folders (by, here, &of->folders);
    take_folders (by, here, &with->folders);
    find_in (by, here, of->source);
    if (!by->files.size) {
        by->obstacle = "";
        return;
    }
    find_everywhere (by, NULL, "stdc-predef.h", find_in);
    for (size_t at = 0; at < of->included.size; at += strlen (of->included.bytes + at) + 1) {
        const node *source = *(node **)(void *)by->files.bytes;
        find_everywhere (by, here, of->included.bytes + at, find_in);
        find_everywhere (by, here, of->included.bytes + at, refuse_precompiled);
        find_in (by, source->above, of->included.bytes + at);
    }
    find_included (by);
    list_covers (by);
    if (!by->obstacle)
        list_files (by);
}

const char *reads_find (reads *by, const char *folder, const compilation *of, const toolchain *with,
                        reads_list *found)
{
    *found = (reads_list){{0}, {0}};
    by->number++;
    by->list = found;
    by->obstacle = NULL;
    by->folders.size = by->files.size = by->covers.size = by->visits.size = 0;
    pxi_map_init (&by->visited, NODES_MAX, 0);
    node *here = follow (by, by->root, folder, &(node *){NULL}, 0);
    if (here && here->kind == S_IFDIR)
        find_all (by, here, of, with);
    else
        by->obstacle = "";
    pxi_map_fini (&by->visited);
    return found->archive.failed || found->notes.failed ? strerror (ENOMEM) : by->obstacle;
}

reads *reads_new (px_peer *peer)
{
    reads *made = calloc (1, sizeof *made);
    if (!made || !(made->root = node_new (made, NULL, "", 0))) {
        free (made);
        return NULL;
    }
    made->peer = peer;
    made->root->kind = S_IFDIR;
    pxi_map_init (&made->nodes, NODES_MAX, 0);
    return made;
}

void reads_free (reads **of)
{
    reads *freed = *of;
    *of = NULL;
    if (!freed)
        return;
    for (node *next; (next = freed->all);) {
        freed->all = next->next;
        free (next->names.bytes);
        free (next);
    }
    for (size_t i = 0; i < freed->n_packs; i++) {
        pxi_cache_forget (freed->packs[i]);
        free (freed->packs[i]);
    }
    pxi_map_fini (&freed->nodes);
    free (freed->folders.bytes);
    free (freed->files.bytes);
    free (freed->covers.bytes);
    free (freed->visits.bytes);
    free (freed);
}
