/* Files that are read, written, copied or replaced as a whole, and folders.
 *
 * Each call goes on after a signal and after a part of the bytes. If a call returns false, -1 or NULL, errno says why.
 * Only pxi_file_end () syncs a file, as its rule says. */
#ifndef PXI_BASE_FILE_H
#define PXI_BASE_FILE_H

#include <dirent.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/types.h>

#include "base/bytes.h"

typedef struct pxi_bytes pxi_bytes;

/* ---- open files ------------------------------------------------------------------------------- */

/* Read until `size` bytes are there or the file ends, and return their number. Wait for a pipe or terminal that another
 * program has made non-blocking. */
ssize_t pxi_file_read (int fd, void *to, size_t size);
/* The same from `at` on. The descriptor's offset stays. */
ssize_t pxi_file_read_at (int fd, void *to, size_t size, off_t at);
/* Return `size` bytes from `at` on. NULL with EIO: the file is shorter. */
pxi_bytes *pxi_file_bytes (int fd, size_t size, off_t at);

/* Write all bytes. If there is no room for all, some may be written. Wait as pxi_file_read () does. */
bool pxi_file_write (int fd, const void *bytes, size_t size);
bool pxi_file_write_at (int fd, const void *bytes, size_t size, off_t at);

/* Cut a torn record from the end of a file of equally long records, so that appended ones are found. */
bool pxi_file_trim (int fd, size_t record_size);

#define PXI_FILE_REST INT64_MAX
/* Copy `size` bytes from `at` on to the offset of another file. False with EIO: the file is shorter. PXI_FILE_REST
 * copies up to the end. A file that is copied whole shares its blocks with the copy if the file system can. */
bool pxi_file_copy (int from, off_t at, off_t size, int to);

typedef enum pxi_lock_result {
    PXI_LOCK_DONE,
    PXI_LOCK_BUSY, /* with LOCK_NB: another holder is in the way. Only this is worth a retry */
    PXI_LOCK_UNAVAILABLE, /* errno says why. Lustre, and NFS without its lock service, have no locks */
} pxi_lock_result;

/* Lock or unlock a file or directory; `how` is as for flock (), which no other file calls. */
pxi_lock_result pxi_file_lock (int fd, int how);

/* ---- replacing -------------------------------------------------------------------------------- */

typedef enum pxi_file_rule {
    PXI_FILE_USUAL =
        0, /* synced only if it replaces content, which a power cut would otherwise lose */
    PXI_FILE_SYNCED = 1, /* after a loss of power, the old or the new file is there, whole */
    /* Have a new file in any case, with the owner of the old one. Without this rule, a device, a pipe, a file with
     * several names or of another user is written itself, as is a file in a folder that takes no new ones. */
    PXI_FILE_ANEW = 2,
    PXI_FILE_UNSYNCED =
        4, /* never synced, because readers recognise a damaged file and do without it */
} pxi_file_rule;

/* A file that takes the place of another one when it is complete, so that readers see one of the two. */
typedef struct pxi_new_file {
    FILE *file;   /* to write to */
    char *path;   /* its path in the end: links are followed */
    char *beside; /* its path until then; NULL = `path` is written itself */
    pxi_file_rule rule;
} pxi_new_file;

/* Begin a file. It gets the permissions and the group of the old one. */
bool pxi_file_begin (pxi_new_file *file, const char *path, pxi_file_rule rule);
/* Put the file in its place. False: some of it could not be written, and the old file is still there. */
bool pxi_file_end (pxi_new_file *file);
/* Remove a file that was begun. errno stays. */
void pxi_file_forget (pxi_new_file *file);
/* Return whether a path leads to a regular file that is not empty. What replaces such a file is synced first. */
bool pxi_file_has_content (const char *path);
/* Replace a file by these bytes. */
bool pxi_file_put (const char *path, const void *bytes, size_t size, pxi_file_rule rule);

/* ---- folders ---------------------------------------------------------------------------------- */

/* Make a folder and all that it lies in, where they are missing. False: errno says why. */
bool pxi_folder_make (const char *path, mode_t mode, mode_t mode_of_parents);

/* Sync the names in a directory. */
bool pxi_directory_sync (const char *path);

/* Return the next entry of a folder that opendir () has opened. NULL after the last one, which closes it, or if *folder
 * is NULL. */
struct dirent *pxi_folder_next (DIR **folder);

#endif
