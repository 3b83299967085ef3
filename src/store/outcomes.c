/* A file contains the outcome as peers send it (wire/chain.h), which begins with the version of its format. It is
 * synced before the journal names it, so a file that a crash cut short has no entry, and the next start removes it. */
#include "store/outcomes.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "store/spill.h"

enum { PATH_SIZE = PATH_MAX + 64 };

static void path_of (const char *folder, pxi_job_id job, char path[PATH_SIZE])
{
    snprintf (path, PATH_SIZE, "%s/outcome-%016" PRIx64 "-%016" PRIx64, folder, job.origin,
              job.number);
}

pxi_bytes *pxi_outcome_file_write (const char *folder, pxi_job_id job, const pxi_bytes *outcome)
{
    char path[PATH_SIZE];
    size_t size = pxi_bytes_size (outcome);
    path_of (folder, job, path);
    unlink (path); /* an earlier file may still be mapped, so it must not be truncated */
    int fd = pxi_spill_has_room (folder, size)
                 ? pxi_standard_avoid (open (path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600))
                 : -1;
    bool is_written = fd >= 0 && pxi_file_write (fd, pxi_bytes_data (outcome), size) &&
                      fdatasync (fd) == 0 && pxi_directory_sync (folder);
    pxi_bytes *mapped = is_written ? pxi_bytes_map (fd) : NULL;
    int error = errno;
    pxi_descriptor_close (fd);
    if (!mapped)
        unlink (path);
    errno = error;
    return mapped;
}

/* The checksum is made by reading, because a bad block would end the process with SIGBUS in a mapping. */
pxi_bytes *pxi_outcome_file_read (const char *folder, pxi_job_id job, uint64_t sum)
{
    char path[PATH_SIZE];
    path_of (folder, job, path);
    int fd = pxi_standard_avoid (open (path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
    uint64_t found = fd >= 0 ? pxi_checksum_file (fd) : 0;
    pxi_bytes *mapped = found && found == sum ? pxi_bytes_map (fd) : NULL;
    if (found && found != sum)
        errno = EBADMSG;
    pxi_descriptor_close (fd);
    return mapped;
}

void pxi_outcome_file_remove (const char *folder, pxi_job_id job)
{
    char path[PATH_SIZE];
    path_of (folder, job, path);
    unlink (path);
}

void pxi_outcome_files_sweep (const char *folder, bool (*is_needed) (void *context, pxi_job_id job),
                              void *context)
{
    DIR *all = opendir (folder);
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        pxi_job_id job;
        if (sscanf (entry->d_name, "outcome-%16" SCNx64 "-%16" SCNx64, &job.origin, &job.number) ==
                2 &&
            !is_needed (context, job))
            pxi_outcome_file_remove (folder, job);
    }
}
