/* Prepare the environment for OpenCL drivers: PoCL crashes where its cache cannot be written, aborts where PATH
 * has no linker, and finds nothing without a home. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/disk.h"
#include "device/helper/helper.h"
#include "store/budget.h"

/* The driver does not tell what it writes, so each helper accounts for this much. */
enum { START_BYTES = 4 << 20 };

static bool make_directory (const char *path)
{
    struct stat info;
    return pxi_folder_make (path, 0700, 0777) && stat (path, &info) == 0 &&
           S_ISDIR (info.st_mode) && info.st_uid == geteuid () &&
           access (path, R_OK | W_OK | X_OK) == 0;
}

static bool try_directory (char path[PATH_MAX], const char *base, const char *rest)
{
    return base && base[0] == '/' && snprintf (path, PATH_MAX, "%s%s", base, rest) < PATH_MAX &&
           make_directory (path);
}

/* The lock lasts as long as the process: PoCL reads and writes its files whenever it likes. */
static bool choose_cache (char path[PATH_MAX], const char *given)
{
    pxi_cache found;
    if (given)
        return try_directory (path, given, "");
    if (pxi_cache_open (&found, PXI_CACHE_OPENCL, NULL) != PX_OK)
        return false;
    pxi_cache_add (&found, START_BYTES);
    pxi_cache_use (found.folder);
    strcpy (path, found.folder);
    return true;
}

void pxi_helper_restore_cache (const char *cache)
{
    char pocl[PATH_MAX];
    if (make_directory (cache))
        try_directory (pocl, cache, "/pocl");
}

/* PoCL writes a file for each build, even if it has the result. Beside a full disk, it gets a directory in memory. */
static void avoid_full_disk (const char *cache)
{
    char path[PATH_MAX];
    struct stat link;
    snprintf (path, sizeof path, "/dev/shm/peerexec-pocl-%u", (unsigned)geteuid ());
    if (pxi_disk_is_full (cache) && make_directory (path) && lstat (path, &link) == 0 &&
        S_ISDIR (link.st_mode))
        setenv ("POCL_CACHE_DIR", path, 1);
}

bool pxi_helper_prepare (const char *given, const char *threads, char cache[PATH_MAX])
{
    char pocl[PATH_MAX];
    if (!choose_cache (cache, given) || !try_directory (pocl, cache, "/pocl"))
        return false;
    setenv ("POCL_CACHE_DIR", pocl, 1);
    avoid_full_disk (cache);
    setenv ("HOME", cache, 0);
    const char *path = getenv ("PATH");
    if (!path || !path[0])
        setenv ("PATH", "/usr/local/bin:/usr/bin:/bin", 1);
    if (threads) {
        setenv ("POCL_MAX_PTHREAD_COUNT", threads, 1); /* 3.1 and before */
        setenv ("POCL_CPU_MAX_CU_COUNT", threads, 1);
    }
    return true;
}
