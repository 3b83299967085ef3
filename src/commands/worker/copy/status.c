/* The status of copies. A copy can have the size, mode and modification time of its original, but no other field. So
 * the observer answers stat () and statx () for copies itself, and corrects those fields. */
#include "base/prng.h"
#include "commands/worker/copy/state.h"

enum { PAGE_BYTES = 4096, SECTOR_BYTES = 512 };

/* Names that are one file on the submitter get one inode number, which no copy has. */
static void correct_file (const item *of, struct stat *status)
{
    if (of->is_sparse)
        status->st_blocks =
            (status->st_size + PAGE_BYTES - 1) / PAGE_BYTES * (PAGE_BYTES / SECTOR_BYTES);
    if (of->sent.n_links > 1) {
        status->st_nlink += of->sent.n_links - 1;
        status->st_ino =
            pxi_mix64 (pxi_mix64 (of->sent.device) ^ of->sent.inode) >> 3 | UINT64_C (1) << 61;
    }
}

/* Most file systems count each subdirectory as a link. The others always report one link. */
static void correct_directory (const item *of, struct stat *status, bool is_unchanged)
{
    const int64_t n_added = (int64_t)status->st_nlink - 2 - of->n_subdirectories;
    if (is_unchanged || of->sent.n_links < 2)
        status->st_nlink = of->sent.n_links;
    else if (status->st_nlink >= 2)
        status->st_nlink = (nlink_t)(of->sent.n_links + n_added);
    if (is_unchanged)
        status->st_size = (off_t)of->sent.size;
}

bool status_correct (const item *of, struct stat *status)
{
    if (!item_is_original (of, status))
        return false;
    const file_state now = file_state_of (status);
    const bool is_unchanged = file_state_holds (&of->put, &now) && of->put.mtime_ns == now.mtime_ns;
    if (S_ISDIR (now.mode))
        correct_directory (of, status, is_unchanged);
    else
        correct_file (of, status);
    if (S_ISLNK (now.mode))
        status->st_size = (off_t)of->sent.size;
    if (now.mode == of->put.mode)
        status->st_mode = of->sent.mode;
    if (is_unchanged && of->sent.ctime_ns)
        status->st_ctim = copy_time_of (of->sent.ctime_ns);
    return true;
}

/* The time at which the copy was made is no birth time. */
void status_extend (const struct stat *corrected, struct statx *extended)
{
    extended->stx_mask &= ~(uint32_t)STATX_BTIME;
    extended->stx_btime = (struct statx_timestamp){0};
    extended->stx_mode = (uint16_t)corrected->st_mode;
    extended->stx_nlink = (uint32_t)corrected->st_nlink;
    extended->stx_ino = corrected->st_ino;
    extended->stx_size = (uint64_t)corrected->st_size;
    extended->stx_blocks = (uint64_t)corrected->st_blocks;
    extended->stx_ctime.tv_sec = corrected->st_ctim.tv_sec;
    extended->stx_ctime.tv_nsec = (uint32_t)corrected->st_ctim.tv_nsec;
}
