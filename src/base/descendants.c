/* /proc/PID/task/TID/children lists the children that a thread has started, in kernels with CONFIG_PROC_CHILDREN.
 * Without it all processes of the host have to be looked at, which takes milliseconds. */
#include "base/descendants.h"

#include <ctype.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"

enum { WALKS_MAX = 10 };

static void add (pxi_descendants *to, pid_t pid)
{
    if (to->n < PXI_DESCENDANTS_MAX)
        to->pids[to->n++] = pid;
}

static bool is_number (const char *name)
{
    return isdigit ((unsigned char)name[0]) != 0;
}

/* False: there is no such file. */
static bool add_of_thread (pxi_descendants *to, pid_t parent, const char *thread)
{
    char path[64];
    int pid;
    snprintf (path, sizeof path, "/proc/%d/task/%.16s/children", (int)parent, thread);
    FILE *file = fopen (path, "re");
    if (!file)
        return false;
    while (fscanf (file, "%d", &pid) == 1)
        add (to, pid);
    fclose (file);
    return true;
}

/* False: the process has ended, or the kernel does not list children. */
static bool add_children (pxi_descendants *to, pid_t parent)
{
    char path[64];
    bool told = false;
    snprintf (path, sizeof path, "/proc/%d/task", (int)parent);
    DIR *threads = opendir (path);
    for (const struct dirent *entry; (entry = pxi_folder_next (&threads));)
        told |= is_number (entry->d_name) && add_of_thread (to, parent, entry->d_name);
    return told;
}

void pxi_descendants_read (pxi_descendants *found, pid_t root)
{
    found->n = 0;
    if (!add_children (found, root)) {
        pxi_descendants_search (found, root);
        return;
    }
    for (uint32_t i = 0; i < found->n; i++)
        add_children (found, found->pids[i]);
}

/* ---- one process ----------------------------------------------------------------------------- */

typedef struct process {
    pid_t pid, parent;
    uint64_t ticks; /* of processor time */
} process;

/* Read what follows the name, which may have any character in it. False: there is no such process. */
static bool read_process (pid_t pid, process *of)
{
    char path[64], line[1024];
    unsigned long long own_user, own_system, user, system;
    int parent;
    snprintf (path, sizeof path, "/proc/%d/stat", (int)pid);
    FILE *file = fopen (path, "re");
    if (!file)
        return false;
    const char *end = fgets (line, sizeof line, file) ? strrchr (line, ')') : NULL;
    fclose (file);
    if (!end || sscanf (end + 1, " %*c %d %*d %*d %*d %*d %*u %*u %*u %*u %*u %llu %llu %llu %llu",
                        &parent, &own_user, &own_system, &user, &system) != 5)
        return false;
    *of = (process){pid, parent, own_user + own_system + user + system};
    return true;
}

uint64_t pxi_process_cpu_ns (pid_t pid)
{
    process found;
    long ticks_a_second = sysconf (_SC_CLK_TCK);
    if (ticks_a_second <= 0 || !read_process (pid, &found))
        return 0;
    return found.ticks * (UINT64_C (1000000000) / (uint64_t)ticks_a_second);
}

/* If a parent ends meanwhile, its children get another one, and the walk begins again. */
bool pxi_is_descendant (pid_t pid, pid_t root)
{
    process found;
    pid_t at = pid;
    for (int walks = 0; walks < WALKS_MAX;) {
        bool is_there = read_process (at, &found);
        if (!is_there && at == pid)
            return false;
        if (is_there && (found.parent == root || found.parent == 0))
            return found.parent == root;
        walks += !is_there;
        at = is_there ? found.parent : pid;
    }
    return false;
}

/* ---- all processes --------------------------------------------------------------------------- */

typedef struct processes {
    process *all;
    size_t n, n_max;
} processes;

/* Without memory, the process is left out. */
static void keep (processes *to, const process *found)
{
    if (to->n == to->n_max) {
        size_t n_max = to->n_max ? 2 * to->n_max : 1024;
        process *more = realloc (to->all, n_max * sizeof *more);
        if (!more)
            return;
        to->all = more;
        to->n_max = n_max;
    }
    to->all[to->n++] = *found;
}

static void read_all (processes *to)
{
    process found;
    DIR *folder = opendir ("/proc");
    for (const struct dirent *entry; (entry = pxi_folder_next (&folder));) {
        if (is_number (entry->d_name) &&
            read_process ((pid_t)strtol (entry->d_name, NULL, 10), &found))
            keep (to, &found);
    }
}

static void add_found (pxi_descendants *to, const processes *from, pid_t parent)
{
    for (size_t i = 0; i < from->n; i++) {
        if (from->all[i].parent == parent)
            add (to, from->all[i].pid);
    }
}

void pxi_descendants_search (pxi_descendants *found, pid_t root)
{
    processes host = {0};
    read_all (&host);
    found->n = 0;
    add_found (found, &host, root);
    for (uint32_t i = 0; i < found->n; i++)
        add_found (found, &host, found->pids[i]);
    free (host.all);
}

/* A process that got SIGSTOP starts no further one. So the tree is complete once it no longer grows. */
void pxi_descendants_signal (pid_t root, int signal)
{
    enum { ROUNDS_MAX = 8 };
    pxi_descendants *found = malloc (sizeof *found);
    for (uint32_t round = 0, n_before = UINT32_MAX; found && round < ROUNDS_MAX; round++) {
        pxi_descendants_read (found, root);
        for (uint32_t i = 0; i < found->n; i++)
            kill (found->pids[i], signal);
        if (signal != SIGSTOP || found->n == n_before)
            break;
        n_before = found->n;
    }
    free (found);
}
