#include "commands/worker/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/mman.h>

#include "base/descriptor.h"
#include "base/print.h"

/* Packs stay mapped for later jobs of this process. As long as they are, the peer keeps their files. */
enum { PACKS_MAX = 1024 };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static struct pack {
    px_file file;
    void *bytes;
} packs[PACKS_MAX];
static size_t n_packs;

/* NULL: it is not mapped. */
static const char *find_pack (const px_file *file)
{
    size_t i = n_packs;
    while (i && memcmp (packs[i - 1].file.digest, file->digest, sizeof file->digest))
        i--;
    return i ? packs[i - 1].bytes : NULL;
}

static px_err map_pack (px_task *task, const px_file *file)
{
    int fd;
    px_err err = n_packs < PACKS_MAX ? px_task_fetch (task, file, &fd, NULL) : PX_ETOOBIG;
    if (err != PX_OK)
        return err;
    void *bytes = mmap (NULL, file->size, PROT_READ, MAP_PRIVATE, fd, 0);
    pxi_descriptor_close (fd);
    if (bytes == MAP_FAILED)
        return PX_ENOMEM;
    packs[n_packs++] = (struct pack){*file, bytes};
    return PX_OK;
}

static bool read_packed (const archive_entry *entry, mirror_packed *packed)
{
    if (entry->kind != ARCHIVE_LARGE || entry->size != sizeof *packed)
        return false;
    memcpy (packed, entry->bytes, sizeof *packed);
    return packed->offset <= packed->pack.size &&
           packed->size <= packed->pack.size - packed->offset;
}

static const char *files_of (const work *of)
{
    return (const char *)of->request + of->size - of->request->files_size;
}

static px_err map_all (const work *of)
{
    archive_entry entry;
    mirror_packed packed;
    px_err err = PX_OK;
    for (bool is_full = n_packs > PACKS_MAX / 2; is_full && n_packs; n_packs--)
        munmap (packs[n_packs - 1].bytes, packs[n_packs - 1].file.size);
    for (const char *at = files_of (of), *end = at + of->request->files_size;
         err == PX_OK && archive_next (&at, end, &entry);) {
        if (read_packed (&entry, &packed) && !find_pack (&packed.pack))
            err = map_pack (of->task, &packed.pack);
    }
    return err;
}

static bool fill (const void *context)
{
    const work *of = context;
    char path[PATH_MAX];
    archive_entry entry;
    mirror_packed packed;
    bool is_whole = true;
    for (const char *note = NULL;
         is_whole && (note = work_note (of, (char[]){NOTE_COVERED, 0}, note));)
        is_whole = view_cover (note);
    for (const char *at = files_of (of), *end = at + of->request->files_size;
         is_whole && archive_next (&at, end, &entry);) {
        if (read_packed (&entry, &packed)) {
            entry.bytes = find_pack (&packed.pack) + packed.offset;
            entry.size = packed.size;
        }
        pxi_format (path, sizeof path, "/%s", entry.path);
        is_whole = view_put (path, &entry);
    }
    return is_whole;
}

px_err mirror_open (work *of)
{
    pthread_mutex_lock (&lock);
    px_err err = map_all (of);
    int error = err == PX_OK ? view_open (&of->view, fill, of) : 0;
    pthread_mutex_unlock (&lock);
    return error ? px_task_cannot (of->task, COMMAND_LACKS "a mount namespace for your sources: %s",
                                   strerror (error))
                 : err;
}

/* A compiler need not write its list of dependencies, as with -MF alone. */
bool mirror_collect (const work *of, text *to)
{
    bool is_whole = true;
    for (const char *note = NULL;
         is_whole && (note = work_note (of, (char[]){NOTE_WRITTEN, 0}, note));) {
        struct stat status;
        int fd = program_open (of->view.root, note, O_RDONLY);
        is_whole = fd < 0 ? errno == ENOENT
                          : fstat (fd, &status) == 0 &&
                                archive_add_file (to, fd, &(archive_entry){.path = note + 1},
                                                  (uint64_t)status.st_size);
        pxi_descriptor_close (fd);
    }
    return is_whole;
}
