/* When the time stamps of a regular file prove that its content is unchanged. Private to this directory.
 *
 * A store through a shared mapping changes them only if it causes a page fault. Writeback write-protects the pages of a
 * file, so the next store does. A file for which writeback is impossible or slow is racy: commands that read it are
 * validated by checksums. */
#ifndef PXI_COMMANDS_FILES_STAMPS_H
#define PXI_COMMANDS_FILES_STAMPS_H

#include "commands/files/cursor.h"
#include "commands/protocol/records.h"

/* The file system that was examined last. Zeros: none. */
typedef struct stamps {
    uint64_t device;
    uint32_t type; /* as of statfs (); 0 = a block device */
} stamps;

/* Replace a status that a network file system may have cached by the one that a program gets when it opens the file.
 * Return false if the file turns out to be gone. */
bool stamps_revalidate (stamps *with, cursor *at, const char *path, struct stat *status);
/* Return true if a file has changed so recently that it may have dirty pages. */
bool stamps_may_be_dirty (const char *path, const file_state *state);
/* Return true if the file is racy. A file that is not stays so until its state changes. */
bool stamps_are_racy (stamps *with, cursor *at, const char *path, const file_state *state,
                      bool is_owned);
/* Make every later store into a file that is not racy change its ctime. `fd` is read-only. False: an I/O error. */
bool stamps_protect (stamps *with, int fd, const char *path, const file_state *state);
/* Return true if a file has the checksums of a RECORD_SAW. If not, update its ctime, which invalidates all caches. */
bool stamps_verify (int fd, const record *saw);
/* Take a lease and give it back. F_RDLCK is granted only if the file is not open or mapped for writing, and F_WRLCK
 * only if it has no other descriptor or mapping at all. */
bool stamps_can_lease (int fd, int type);

#endif
