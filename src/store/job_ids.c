/* A secret is used only on the host that has saved it, even if other hosts share the directory. */
#include "store/job_ids.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "store/cache.h"

enum { LINE_SIZE = 160 };

/* Write the id with this secret, and the path of its file. False: there is no cache directory. */
static bool locate (pxi_job_id job, uint64_t secret, char id[PXI_ID_SIZE], char path[PATH_MAX])
{
    pxi_cache cache;
    job = pxi_job_is_periodic (job) ? pxi_job_occurrence (job, 0) : job;
    if (pxi_cache_open (&cache, PXI_CACHE_JOB_IDS, NULL) != PX_OK)
        return false;
    pxi_id_print (job, 0, id);
    pxi_cache_path (&cache, id, path);
    pxi_id_print (job, secret, id);
    return true;
}

/* Write a line with an id and this host. Unlike a boot id, the name and the network namespace outlast a restart. */
static size_t print_line (const char *id, char line[LINE_SIZE])
{
    char host[HOST_NAME_MAX + 1] = "";
    struct stat network = {0};
    gethostname (host, HOST_NAME_MAX);
    stat ("/proc/self/ns/net", &network);
    return pxi_format (line, LINE_SIZE, "%s %s %ju\n", id, host, (uintmax_t)network.st_ino);
}

void pxi_job_ids_save (pxi_job_id job, uint64_t secret)
{
    char id[PXI_ID_SIZE], path[PATH_MAX], line[LINE_SIZE];
    if (locate (job, secret, id, path) &&
        pxi_file_put (path, line, print_line (id, line), PXI_FILE_USUAL))
        chmod (path, 0600);
}

bool pxi_job_ids_find (pxi_job_id job, char id[PXI_ID_SIZE])
{
    char path[PATH_MAX], saved[LINE_SIZE] = "", here[LINE_SIZE];
    const int fd = locate (job, 0, id, path) ? open (path, O_RDONLY | O_CLOEXEC) : -1;
    const bool is_found = fd >= 0 && pxi_file_read (fd, saved, sizeof saved - 1) > PXI_ID_DIGITS;
    pxi_descriptor_close (fd);
    print_line ("", here);
    if (is_found && strcmp (saved + PXI_ID_DIGITS, here) == 0)
        pxi_format (id, PXI_ID_SIZE, "%s", saved);
    return is_found;
}

void pxi_job_ids_forget (pxi_job_id job)
{
    char id[PXI_ID_SIZE], path[PATH_MAX];
    if (!pxi_job_is_periodic (job) && locate (job, 0, id, path))
        unlink (path);
}
