#include "commands/worker/sampling.h"

#include <fcntl.h>
#include <linux/kcmp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/process/verdict.h"
#include "base/descendants.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"

enum {
    TEXT_SIZE = 8192,
    THREADS_MAX = 256,      /* of a process, that are looked at */
    SHARED_KIB = 32 * 1024, /* processes from this size on are asked which pages they share */
};

/* Read the beginning of a file of the kernel; "" = there is none. */
static const char *read_text (const char *path, char text[TEXT_SIZE])
{
    const int fd = open (path, O_RDONLY | O_CLOEXEC);
    const ssize_t size = fd >= 0 ? pxi_file_read_at (fd, text, TEXT_SIZE - 1, 0) : 0;
    pxi_descriptor_close (fd);
    text[size > 0 ? size : 0] = '\0';
    return text;
}

static const char *read_of (pid_t pid, const char *name, char text[TEXT_SIZE])
{
    char path[96];
    pxi_format (path, sizeof path, "/proc/%d/%s", (int)pid, name);
    return read_text (path, text);
}

static uint64_t find_number (const char *text, const char *name)
{
    const char *found = strstr (text, name);
    return found ? strtoull (found + strlen (name), NULL, 10) : 0;
}

uint64_t sampling_limit_mib (void)
{
    const pxi_victims *victims = px_exec_victims ? px_exec_victims () : NULL;
    return victims ? victims->limit_mib : 0;
}

uint64_t sampling_count_kills (void)
{
    char text[TEXT_SIZE];
    return find_number (read_text ("/proc/vmstat", text), "\noom_kill ");
}

typedef struct process {
    uint64_t used_kib, files_kib, peak_kib, n_threads;
    pid_t parent;
    bool is_runnable;
} process;

static process read_status (pid_t pid)
{
    char text[TEXT_SIZE];
    read_of (pid, "status", text);
    const uint64_t files_kib = sampling_limit_mib () ? 0 : find_number (text, "\nRssFile:");
    return (process){.used_kib = pxi_above (find_number (text, "\nVmRSS:"), files_kib) +
                                 find_number (text, "\nVmSwap:"),
                     .files_kib = files_kib,
                     .peak_kib = find_number (text, "\nVmHWM:"),
                     .n_threads = find_number (text, "\nThreads:"),
                     .parent = (pid_t)find_number (text, "\nPPid:"),
                     .is_runnable = strstr (text, "\nState:\tR") != NULL};
}

sampled sampling_read_process (pid_t pid)
{
    const process found = read_status (pid);
    return (sampled){pxi_ceil (found.used_kib, 1024), found.peak_kib >> 10, found.files_kib >> 10,
                     found.is_runnable};
}

static uint32_t count_runnable (pid_t pid)
{
    char path[64], text[TEXT_SIZE];
    uint32_t n = 0, n_seen = 0;
    pxi_format (path, sizeof path, "/proc/%d/task", (int)pid);
    DIR *threads = opendir (path);
    for (const struct dirent *entry; (entry = pxi_folder_next (&threads));) {
        if (entry->d_name[0] == '.' || n_seen++ >= THREADS_MAX)
            continue;
        pxi_format (path, sizeof path, "task/%.16s/stat", entry->d_name);
        const char *end = strrchr (read_of (pid, path, text), ')');
        n += end && strncmp (end, ") R", 3) == 0;
    }
    return n;
}

/* Return the process's share of its pages, as forked workers have those of their parent. Without that figure,
 * its size is read again: it may have exited, and its earlier size may have been its parent's. */
static uint64_t read_share_kib (pid_t pid)
{
    char text[TEXT_SIZE];
    const uint64_t all_kib = find_number (read_of (pid, "smaps_rollup", text), "\nPss:");
    const uint64_t files_kib = sampling_limit_mib () ? 0 : find_number (text, "\nPss_File:");
    return all_kib ? pxi_above (all_kib, files_kib) + find_number (text, "\nSwapPss:")
                   : read_status (pid).used_kib;
}

/* Between vfork () and exec (), a process shows all the memory of its parent as its own. */
static bool is_borrowing (pid_t pid, pid_t parent)
{
    return syscall (SYS_kcmp, pid, parent, KCMP_VM, 0, 0) == 0;
}

sampled sampling_read_tree (pid_t pid)
{
    static pxi_descendants below;
    static uint64_t sizes_kib[PXI_DESCENDANTS_MAX + 1];
    sampled found = {0};
    uint64_t sum_kib = 0, n_large = 0;
    pxi_descendants_read (&below, pid);
    for (uint32_t i = 0; i <= below.n; i++) {
        const pid_t own = i ? below.pids[i - 1] : pid;
        const process one = read_status (own);
        sizes_kib[i] =
            i && one.used_kib >= SHARED_KIB && is_borrowing (own, one.parent) ? 0 : one.used_kib;
        n_large += sizes_kib[i] >= SHARED_KIB;
        found.peak_mib = i ? found.peak_mib : one.peak_kib >> 10;
        found.files_mib = pxi_max (found.files_mib, one.files_kib >> 10);
        found.n_runnable += one.n_threads > 1 ? count_runnable (own) : one.is_runnable;
    }
    for (uint32_t i = 0; i <= below.n; i++)
        sum_kib += n_large > 1 && sizes_kib[i] >= SHARED_KIB
                       ? read_share_kib (i ? below.pids[i - 1] : pid)
                       : sizes_kib[i];
    found.used_mib = pxi_ceil (sum_kib, 1024);
    return found;
}
