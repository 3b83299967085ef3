/* The file .usage in a root estimates its size: what the last eviction left, plus all that was added since. Removals
 * are not subtracted, and updates take no lock, so one may get lost. Each eviction measures the root again, and one
 * runs on every day on which something is added.
 *
 * An eviction frees an eighth of the limit, and the next one waits until a sixteenth was added. So its cost for each
 * added byte is bounded, also if entries in use keep the root above the limit. */
#include "store/budget.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/statvfs.h>
#include <time.h>

#include "base/descriptor.h"
#include "base/disk.h"
#include "base/error.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"

#define DEFAULT_BYTES (UINT64_C (6) << 30)
#define DEFAULT_MIN (UINT64_C (16) << 20)
#define LIMIT_MIN 0x1p20
#define LIMIT_MAX 0x1p60
/* The version of the file `limit` follows the size. A file without one has version 1. */
#define FORMAT_KEY "\nformat "
#define FORMAT_VERSION 1
enum { FREED_PART = 8, ADDED_PART = 16, RECOUNT_S = 86400, TEXT_SIZE = 256 };

/* ---- the limit -------------------------------------------------------------------------------- */

bool pxi_cache_limit_read (const char *text, uint64_t *bytes)
{
    static const char letters[] = "kKmMgGtT";
    char *end;
    const double number = pxi_read_real (text, &end);
    const char *letter = *end ? strchr (letters, *end) : letters + 2;
    if (*text < '0' || *text > '9' || !letter ||
        (*end && end[1] && strcasecmp (end + 1, "B") != 0 && strcasecmp (end + 1, "iB") != 0))
        return false;
    const double size = number * (double)(UINT64_C (1024) << (letter - letters) / 2 * 10);
    if (!(size >= LIMIT_MIN && size <= LIMIT_MAX))
        return false;
    *bytes = (uint64_t)size;
    return true;
}

static bool name_file (const char *root, const char *name, char path[PATH_MAX])
{
    errno = ENAMETOOLONG;
    return pxi_format (path, PATH_MAX, "%s/%s", root, name) < PATH_MAX;
}

static bool read_limit_file (const char *root, uint64_t *bytes, char *why)
{
    char path[PATH_MAX], text[TEXT_SIZE] = "";
    const int fd =
        name_file (root, "limit", path) ? open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    if (fd < 0)
        return false;
    const bool is_read = read (fd, text, sizeof text - 1) > 0;
    close (fd);
    const char *format = strstr (text, FORMAT_KEY);
    const long version = format ? strtol (format + strlen (FORMAT_KEY), NULL, 10) : FORMAT_VERSION;
    if (version != FORMAT_VERSION) {
        pxi_fail (
            PX_ECONFIG, why,
            "%s: this release reads only format %d of this file; upgrade peerexec, or replace "
            "the file with peer-cache --set-limit",
            path, FORMAT_VERSION);
        return false;
    }
    text[strcspn (text, "\r\n")] = '\0';
    if (is_read && pxi_cache_limit_read (text, bytes))
        return true;
    pxi_fail (PX_ECONFIG, why,
              "%s: " PXI_CACHE_LIMIT_WANTED "; replace the file with peer-cache --set-limit", path);
    return false;
}

/* UINT64_MAX = the file system does not tell. */
static uint64_t free_bytes (const char *path)
{
    struct statvfs disk;
    return statvfs (path, &disk) == 0 && disk.f_blocks ? (uint64_t)disk.f_bavail * disk.f_frsize
                                                       : UINT64_MAX;
}

/* A root in a temporary directory follows the setting of the main root, which outlasts a reboot. By default, the cache
 * leaves as much space free as it takes. */
pxi_cache_limit pxi_cache_limit_of (const char *root, uint64_t used, char *why)
{
    char main_root[PATH_MAX];
    uint64_t bytes;
    const char *given = getenv (PXI_CACHE_LIMIT_VARIABLE);
    if (given && pxi_cache_limit_read (given, &bytes))
        return (pxi_cache_limit){bytes, PXI_LIMIT_VARIABLE};
    if (given && *given)
        pxi_fail (PX_ECONFIG, why, PXI_CACHE_LIMIT_VARIABLE "=%.100s: " PXI_CACHE_LIMIT_WANTED,
                  given);
    if (read_limit_file (root, &bytes, why) ||
        (pxi_cache_main_root (main_root) && strcmp (main_root, root) != 0 &&
         read_limit_file (main_root, &bytes, why)))
        return (pxi_cache_limit){bytes, PXI_LIMIT_FILE};
    bytes = pxi_max (free_bytes (root) / 2 + used / 2, DEFAULT_MIN);
    return (pxi_cache_limit){pxi_min (bytes, DEFAULT_BYTES), PXI_LIMIT_DEFAULT};
}

bool pxi_cache_limit_set (const char *root, uint64_t bytes)
{
    char path[PATH_MAX], text[TEXT_SIZE];
    if (!name_file (root, "limit", path))
        return false;
    if (!bytes)
        return unlink (path) == 0 || errno == ENOENT;
    const int size = pxi_format (text, sizeof text, "%" PRIu64 "K" FORMAT_KEY "%d\n", bytes >> 10,
                                 FORMAT_VERSION);
    return pxi_folder_make (root, 0755, 0755) &&
           pxi_file_put (path, text, (size_t)size, PXI_FILE_ANEW | PXI_FILE_SYNCED);
}

/* ---- the estimate ----------------------------------------------------------------------------- */

#define USAGE_MAGIC UINT64_C (0x3165676173757870) /* "pxusage1" */

typedef struct usage {
    uint64_t magic;
    uint64_t bytes;
    uint64_t evicted_bytes; /* `bytes` at the last eviction */
    int64_t evicted_s;      /* Unix time; 0 = never */
} usage;

static int open_usage (const char *root, int flags)
{
    char path[PATH_MAX];
    flags |= O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;
    return name_file (root, ".usage", path) ? pxi_standard_avoid (open (path, flags, 0600)) : -1;
}

static usage read_usage (int fd)
{
    usage found;
    const bool is_valid = fd >= 0 && pread (fd, &found, sizeof found, 0) == sizeof found &&
                          found.magic == USAGE_MAGIC && found.bytes <= (uint64_t)LIMIT_MAX &&
                          found.evicted_s >= 0;
    return is_valid ? found : (usage){.magic = USAGE_MAGIC};
}

static bool write_usage (int fd, const usage *now)
{
    return fd >= 0 && pwrite (fd, now, sizeof *now, 0) == sizeof *now;
}

/* Evict from a root, and correct its estimate. `coming` bytes were accounted for, but may not be written yet. */
static void evict (const char *root, const pxi_eviction *plan, uint64_t coming,
                   pxi_cache_report *report)
{
    const int fd = open_usage (root, 0);
    const uint64_t before = read_usage (fd).bytes;
    pxi_cache_evict (root, plan, report);
    const uint64_t left = pxi_cache_sum (report->kept).bytes + coming;
    write_usage (fd, &(usage){USAGE_MAGIC, left + pxi_above (read_usage (fd).bytes, before), left,
                              time (NULL)});
    pxi_descriptor_close (fd);
}

/* ---- evicting --------------------------------------------------------------------------------- */

typedef struct request {
    const char *root;
    uint64_t bytes; /* about to be written */
} request;

/* Entries in use count for at most half of the limit. One large file would otherwise leave no room for any block. */
static uint64_t excess_over_limit (void *context, uint64_t in_use, uint64_t unused)
{
    const request *of = context;
    const uint64_t limit = pxi_cache_limit_of (of->root, in_use + unused, NULL).bytes;
    const uint64_t counted = unused + pxi_min (in_use + of->bytes, limit / 2);
    return counted > limit - limit / ADDED_PART ? counted - (limit - limit / FREED_PART) : 0;
}

static void trim (const char *root, uint64_t coming, pxi_cache_report *report)
{
    request wanted = {root, coming};
    evict (root, &(pxi_eviction){PXI_CACHE_ALL_KINDS, PXI_EVICT_OLD, excess_over_limit, &wanted},
           coming, report);
}

static bool find_root (const pxi_cache *cache, char root[PATH_MAX])
{
    pxi_cache_root (cache, root);
    return cache->folder[0] && cache->kind < PXI_CACHE_KINDS;
}

/* If the estimate cannot be written, the disk is full, and the caller's own write leads to pxi_cache_make_room (). */
void pxi_cache_add (const pxi_cache *cache, uint64_t bytes)
{
    char root[PATH_MAX];
    pxi_cache_report report;
    const int fd = find_root (cache, root) ? open_usage (root, O_CREAT) : -1;
    if (fd < 0)
        return;
    const uint64_t limit = pxi_cache_limit_of (root, read_usage (fd).bytes, NULL).bytes;
    const int64_t now_s = time (NULL);
    usage now = read_usage (fd); /* again, to keep the time for a lost update short */
    now.bytes += bytes;
    const bool is_due = llabs (now_s - now.evicted_s) > RECOUNT_S ||
                        (now.bytes > limit && now.bytes > now.evicted_bytes + limit / ADDED_PART);
    if (is_due) /* other processes need not begin the same work */
        now = (usage){USAGE_MAGIC, now.bytes, now.bytes, now_s};
    const bool is_written = write_usage (fd, &now);
    close (fd);
    if (is_due && is_written)
        trim (root, bytes, &report);
}

/* A quota does not show in the free space, so half of the cache goes. Nothing goes for a file that can never fit. */
static uint64_t excess_on_full_disk (void *context, uint64_t in_use, uint64_t unused)
{
    const request *of = context;
    return pxi_above (of->bytes, unused) > free_bytes (of->root) ? 0
                                                                 : pxi_max (of->bytes, unused / 2);
}

bool pxi_cache_make_room (const pxi_cache *cache, uint64_t bytes)
{
    const int error = errno;
    char root[PATH_MAX];
    pxi_cache_report report;
    if (!pxi_disk_error_is_full (error) || !find_root (cache, root))
        return false;
    request wanted = {cache->folder, bytes};
    evict (root, &(pxi_eviction){PXI_CACHE_ALL_KINDS, PXI_EVICT_OLD, excess_on_full_disk, &wanted},
           0, &report);
    errno = error;
    return pxi_cache_sum (report.removed).n_entries;
}

void pxi_cache_trim (const char *root, pxi_cache_report *report)
{
    trim (root, 0, report);
}
