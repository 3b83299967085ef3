/* Files as bytes: how those of a command travel inside its input and its result. Hosts of one release only read what
 * they have written, so numbers are as in memory. */
#ifndef PXI_COMMANDS_PROTOCOL_ARCHIVE_H
#define PXI_COMMANDS_PROTOCOL_ARCHIVE_H

#include <stdbool.h>
#include <stdint.h>

#include <sys/stat.h>

#include <peerexec/file.h>

struct text; /* commands/protocol/shell.h */

/* Return the time of a file as Unix time in ns, and set it. */
static inline int64_t archive_time (const struct timespec *at)
{
    return at->tv_sec * INT64_C (1000000000) + at->tv_nsec;
}
bool archive_set_time (int fd, int64_t mtime_ns);

enum {
    ARCHIVE_INSIDE_MAX =
        1 << 20 /* bytes: a file that would make a archive larger travels by itself */
};

typedef enum archive_kind {
    ARCHIVE_FILE,
    ARCHIVE_LARGE, /* a file whose bytes travel by themselves: a px_file stands in their place */
    ARCHIVE_FOLDER,
    ARCHIVE_LINK,    /* symbolic; the bytes are its target */
    ARCHIVE_REMOVED, /* a file that the command has removed */
} archive_kind;

typedef struct archive_entry {
    archive_kind kind;
    bool is_shared;    /* other commands of that host may have written into the same file */
    bool is_recreated; /* the command has removed it, and made another one */
    bool is_rewritten; /* the command may have done more than add to it */
    uint32_t mode;     /* permissions */
    int64_t mtime_ns;  /* Unix time; 0 = not told */
    const char *path;  /* as path_shorten () makes it */
    const void *bytes;
    uint64_t size;
} archive_entry;

void archive_add (struct text *to, const archive_entry *added);
/* Add all of an entry but its bytes, which the caller has follow. */
void archive_add_head (struct text *to, const archive_entry *added);
/* Add an open file, which may grow or shrink meanwhile: at most size_max bytes. The entry gets the size. False: errno
 * says why. */
bool archive_add_file (struct text *to, int fd, archive_entry *entry, uint64_t size_max);
/* Add a file that is sent separately. */
void archive_add_large (struct text *to, const archive_entry *entry, const px_file *file);
/* Add the symbolic link `name`. False: errno says why. */
bool archive_add_link (struct text *to, const char *name, const archive_entry *entry);
/* Make the file, folder or link of an entry at a path from an open folder. False: errno says why. */
bool archive_put (int folder, const char *path, const archive_entry *entry);
/* Read the entry at *at, whose texts are those of the archive, and go to the next one. False: there is none, or what
 * stands there is none; then *at is not `end`. */
bool archive_next (const char **at, const char *end, archive_entry *read);

#endif
