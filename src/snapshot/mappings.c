/* Only /proc/self/smaps has the flags of madvise (). */
#include "snapshot/mappings.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/names.h"

enum { LINE_SIZE = 2 * PXI_PAGE };

/* Programs share memory through files in memory, but some systems also keep /tmp there. */
static bool is_stored_file (const char *path, int fd)
{
    struct statfs system;
    if (fstatfs (fd, &system) != 0 || pxi_name_begins (path, "/dev/") ||
        pxi_name_begins (path, "/sys/") || pxi_name_begins (path, "/proc/"))
        return false;
    const uint32_t type = (uint32_t)system.f_type;
    return type == TMPFS_MAGIC ? pxi_name_begins (path, "/tmp/")
                               : type != HUGETLBFS_MAGIC && type != RAMFS_MAGIC;
}

/* `fields` is like " r--p 00000000 fe:00 1234  /data/table". */
static void read_file (pxi_mappings *self, const char *fields)
{
    char *path;
    self->offset = strtoull (fields + strlen (" r--p "), &path, 16);
    self->inode = strtoull (strchr (strchr (path, ':'), ' '), &path, 10);
    path += strspn (path, " ");
    *(char *)mempcpy (self->path, path, strnlen (path, sizeof self->path - 1)) = '\0';
}

/* A memfd or a deleted file has no path with its inode. */
static bool add_file (pxi_mappings *self, const pxi_region *mapping)
{
    const char *path = self->path;
    if (*path != '/' || self->n_files == PXI_MAPPED_FILES_MAX)
        return false;
    pxi_mapped_file *file = &self->files[self->n_files];
    *file = (pxi_mapped_file){{mapping->begin, mapping->end}, .fd = open (path, O_PATH)};
    if (file->fd < 0 || fstat (file->fd, &file->status) != 0 || !S_ISREG (file->status.st_mode) ||
        file->status.st_ino != self->inode || !is_stored_file (path, file->fd)) {
        pxi_descriptor_close (file->fd);
        return false;
    }
    self->n_files++;
    return true;
}

/* `line` is like "7f01-7f02 rw-p 00000000 00:00 0  [heap]". */
static void begin_mapping (pxi_mappings *self, pxi_region *mapping, char *line)
{
    mapping->begin = strtoull (line, &line, 16);
    mapping->end = strtoull (line + 1, &line, 16);
    mapping->flags =
        PROT_READ | (line[2] == 'w' ? PROT_WRITE : 0) | (line[3] == 'x' ? PROT_EXEC : 0);
    read_file (self, line);
    if (line[1] != 'r')
        mapping->flags = 0;
    else if (line[4] != 'p' && line[2] != 'w' && add_file (self, mapping))
        mapping->flags |= PXI_REGION_FILE;
    else if (line[4] != 'p')
        mapping->flags = PXI_REGION_SHARED;
}

static void end_mapping (pxi_mappings *self, pxi_region *mapping)
{
    if (self->path[0] && (mapping->flags & ~(uint64_t)PROT_EXEC) == PROT_READ)
        pxi_system_files_add (&self->libraries, (pxi_extent){mapping->begin, mapping->end},
                              self->offset, self->inode, self->path);
    if (self->n_regions && mapping[-1].end == mapping->begin && mapping[-1].flags == mapping->flags)
        mapping[-1].end = mapping->end;
    else
        self->n_regions += mapping->flags && (int64_t)mapping->begin > 0;
}

/* A list of flags ends a mapping. Each thread has its own rights to memory with a protection key, and a sandbox could
 * not enforce them. */
static void read_line (pxi_mappings *self, char *line, pxi_extent traps)
{
    pxi_region *mapping = &self->regions[self->n_regions];
    if (pxi_name_begins (line, "VmFlags:")) {
        if (strstr (line, " dd") || strstr (line, " wf") || strstr (line, " io"))
            mapping->flags = mapping->begin >= traps.begin && mapping->begin < traps.end
                                 ? PXI_REGION_WITHHELD
                                 : PXI_REGION_EXCLUDED;
        if ((uintptr_t)self >= mapping->begin && (uintptr_t)self < mapping->end)
            mapping->flags =
                0; /* the child's own memory, which may lie where MADV_DONTFORK has left a hole */
        end_mapping (self, mapping);
    } else if (pxi_name_begins (line, "ProtectionKey:")) {
        if (strtoul (line + strlen ("ProtectionKey:"), NULL, 10))
            mapping->flags = PXI_REGION_EXCLUDED;
    } else if (pxi_name_begins (line, "Anonymous:") || pxi_name_begins (line, "Swap:")) {
        if (strtoul (strchr (line, ':') + 1, NULL, 10)) /* pages that the program has written */
            self->path[0] = '\0';
    } else if (!(*line >= 'A' && *line <= 'Z')) {
        begin_mapping (self, mapping, line);
    }
}

bool pxi_mappings_read (pxi_mappings *mappings, pxi_extent traps)
{
    char text[LINE_SIZE];
    size_t held = 0;
    ssize_t n = -1;
    const int fd = open ("/proc/self/smaps", O_RDONLY);
    while (mappings->n_regions + LINE_SIZE < PXI_REGIONS_MAX &&
           (n = read (fd, text + held, sizeof text - held)) > 0) {
        held += (size_t)n;
        char *line = text;
        for (char *end; (end = memchr (line, '\n', held - (size_t)(line - text))); line = end + 1) {
            *end = '\0';
            read_line (mappings, line, traps);
        }
        held -= (size_t)(line - text);
        memmove (text, line, held);
    }
    pxi_descriptor_close (fd);
    return n == 0;
}

void pxi_mappings_note_read (pxi_mappings *mappings, uintptr_t address)
{
    for (pxi_mapped_file *at = mappings->files; at < mappings->files + mappings->n_files; at++)
        at->is_read |= address >= at->pages.begin && address < at->pages.end;
}

uintptr_t pxi_mappings_find_modified (const pxi_mappings *mappings)
{
    struct stat now;
    for (const pxi_mapped_file *at = mappings->files; at < mappings->files + mappings->n_files;
         at++) {
        if (at->is_read && (fstat (at->fd, &now) != 0 || now.st_size != at->status.st_size ||
                            now.st_mtim.tv_sec != at->status.st_mtim.tv_sec ||
                            now.st_mtim.tv_nsec != at->status.st_mtim.tv_nsec))
            return at->pages.begin;
    }
    return 0;
}
