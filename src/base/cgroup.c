/* A controller belongs either to version 1, where it has a tree of its own, or to version 2, where all share one. The
 * folder of a group is where that tree is mounted, and below it the group's path without the part that is not mounted:
 * a container sees only its own part of the tree. A limit holds for all groups below, so the smallest one counts.
 *
 * This file is also a part of the module of loops (snapshot/worker/worker.h). It cannot call scanf () or strtol (), for
 * which newer versions of glibc have new symbols. */
#include "base/cgroup.h"

#include <errno.h>
#include <limits.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"

const pxi_cgroup_files pxi_cgroup_own = {"/proc/self/cgroup", "/proc/self/mountinfo", "/proc"};

typedef struct group {
    char path[PATH_MAX];
    size_t top;       /* bytes of `path` that name the directory where the tree is mounted */
    bool unified;     /* version 2 */
    const char *proc; /* as in pxi_cgroup_files */
} group;

/* ---- finding the group ----------------------------------------------------------------------- */

/* Whether a list such as "cpu,cpuacct" has this word. */
static bool lists (const char *list, const char *word)
{
    size_t size = strlen (word);
    for (const char *at = list; at; at = strchr (at, ',') ? strchr (at, ',') + 1 : NULL) {
        if (strncmp (at, word, size) == 0 && strchr (",\n", at[size]))
            return true;
    }
    return false;
}

/* One line, "4:memory:/path" or "0::/path", in place. NULL: of another tree. */
static const char *path_in (char *line, const char *controller)
{
    char *list = strchr (line, ':'), *path = list ? strchr (list + 1, ':') : NULL;
    if (!path)
        return NULL;
    *path++ = '\0';
    path[strcspn (path, "\n")] = '\0';
    return controller ? (lists (list + 1, controller) ? path : NULL) : (list[1] ? NULL : path);
}

/* `controller` NULL: the group of version 2. */
static bool read_path (const char *file_name, const char *controller, char path[PATH_MAX])
{
    char line[PATH_MAX + 64];
    const char *found = NULL;
    FILE *file = fopen (file_name, "re");
    while (file && !found && fgets (line, sizeof line, file))
        found = path_in (line, controller);
    if (file)
        fclose (file);
    return found && snprintf (path, PATH_MAX, "%s", found) < PATH_MAX;
}

typedef struct mount {
    char root[PATH_MAX], point[PATH_MAX];
} mount;

/* "31 24 0:26 ROOT POINT options - TYPE SOURCE OPTIONS": the last word of a mount of version 1 lists its
 * controllers. The line is split in place. */
static bool is_mount (char *line, const char *controller, mount *found)
{
    char *rest = strstr (line, " - "), *before[5], *after[3];
    if (!rest)
        return false;
    *rest = '\0';
    rest += strlen (" - ");
    for (size_t i = 0; i < 5; i++)
        before[i] = strsep (&line, " ");
    for (size_t i = 0; i < 3; i++)
        after[i] = strsep (&rest, " \n");
    if (!before[4] || !after[2] || strcmp (after[0], controller ? "cgroup" : "cgroup2") != 0 ||
        (controller && !lists (after[2], controller)))
        return false;
    return snprintf (found->root, PATH_MAX, "%s", before[3]) < PATH_MAX &&
           snprintf (found->point, PATH_MAX, "%s", before[4]) < PATH_MAX;
}

static bool read_mount (const char *file_name, const char *controller, mount *found)
{
    char *line = NULL;
    size_t size = 0;
    bool is_found = false;
    FILE *file = fopen (file_name, "re");
    while (file && !is_found && getline (&line, &size, file) > 0)
        is_found = is_mount (line, controller, found);
    free (line);
    if (file)
        fclose (file);
    return is_found;
}

/* Return what of the path lies below the mount. A path that leads out of it is that of an outer container. */
static const char *below (const char *path, const char *root)
{
    size_t size = strcmp (root, "/") == 0 ? 0 : strlen (root);
    bool is_below = strncmp (path, root, size) == 0 && (path[size] == '/' || path[size] == '\0');
    return is_below && strcmp (path, "/") != 0 && !strstr (path, "/..") ? path + size : "";
}

static bool find (const pxi_cgroup_files *files, const char *controller, group *found)
{
    char path[PATH_MAX];
    mount mounted;
    if (!read_path (files->groups, controller, path) ||
        !read_mount (files->mounts, controller, &mounted))
        return false;
    found->unified = !controller;
    found->proc = files->proc;
    found->top = strlen (mounted.point);
    return snprintf (found->path, sizeof found->path, "%s%s", mounted.point,
                     below (path, mounted.root)) < (int)sizeof found->path;
}

/* Go to the group above. False: there is none here. */
static bool go_up (group *at)
{
    char *slash = strrchr (at->path, '/');
    if (strlen (at->path) <= at->top || !slash)
        return false;
    *slash = '\0';
    return true;
}

/* ---- reading it ------------------------------------------------------------------------------ */

static FILE *open_in (const char *directory, const char *name)
{
    char path[PATH_MAX + 32];
    snprintf (path, sizeof path, "%s/%s", directory, name);
    return fopen (path, "re");
}

/* Return the number after any spaces, and move past it. Anything else, such as "max" or "-1", is 0. */
static uint64_t parse_number (const char **text)
{
    uint64_t n = 0;
    for (*text += strspn (*text, " "); **text >= '0' && **text <= '9'; ++*text)
        n = 10 * n + (uint64_t)(**text - '0');
    return n;
}

/* Read up to two numbers from a file. One that is not there is 0. */
static void read_numbers (const group *at, const char *name, uint64_t numbers[2])
{
    char line[64];
    FILE *file = open_in (at->path, name);
    const char *text = file && fgets (line, sizeof line, file) ? line : "";
    numbers[0] = parse_number (&text);
    numbers[1] = parse_number (&text);
    if (file)
        fclose (file);
}

static uint64_t read_number (const group *at, const char *name)
{
    uint64_t numbers[2];
    read_numbers (at, name, numbers);
    return numbers[0];
}

static uint64_t permille_of (const group *at)
{
    uint64_t numbers[2]; /* quota, period */
    read_numbers (at, at->unified ? "cpu.max" : "cpu.cfs_quota_us", numbers);
    if (!at->unified)
        numbers[1] = read_number (at, "cpu.cfs_period_us");
    if (!numbers[0] || !numbers[1] || numbers[0] / numbers[1] >= UINT32_MAX)
        return UINT64_MAX;
    const uint64_t period = numbers[1], rest = numbers[0] % period;
    return numbers[0] / period * 1000 + (rest * 1000 + period - 1) / period;
}

uint64_t pxi_cgroup_cpu_permille (const pxi_cgroup_files *files)
{
    static const char *const controllers[] = {"cpu", NULL};
    uint64_t least = UINT64_MAX;
    for (int i = 0; i < 2; i++) {
        group at;
        bool found = find (files, controllers[i], &at);
        for (; found; found = go_up (&at)) {
            uint64_t n = permille_of (&at);
            least = n < least ? n : least;
        }
    }
    return least;
}

uint32_t pxi_cgroup_processors (const pxi_cgroup_files *files)
{
    const uint64_t permille = pxi_cgroup_cpu_permille (files);
    return permille == UINT64_MAX ? UINT32_MAX : (uint32_t)((permille + 999) / 1000);
}

/* Return the sum of the numbers in those lines that start with a word of the list `names`, such as "oom_kill 3", or
 * `absent` if there is no such line. `column` is 1 for the first number after the name. */
static uint64_t sum_named (const char *directory, const char *file_name, const char *names,
                           int column, uint64_t absent)
{
    char line[128];
    uint64_t sum = 0;
    bool is_found = false;
    FILE *file = open_in (directory, file_name);
    while (file && fgets (line, sizeof line, file)) {
        char *rest = line;
        const char *name = strsep (&rest, " "), *numbers = rest;
        if (!numbers || !lists (names, name))
            continue;
        for (int i = 1; i < column; i++)
            parse_number (&numbers);
        sum += parse_number (&numbers);
        is_found = true;
    }
    if (file)
        fclose (file);
    return is_found ? sum : absent;
}

static uint64_t meminfo_bytes (const char *proc, const char *names, uint64_t absent)
{
    return sum_named (proc, "meminfo", names, 1, absent >> 10) << 10;
}

/* Version 1 reports only the sum of a group's kernel memory, which includes its page tables. So count what must be
 * reclaimable even if all other kernel memory of the host belongs to this group. */
static uint64_t reclaimable_kernel_memory (const group *at)
{
    const uint64_t all = read_number (at, "memory.kmem.usage_in_bytes");
    if (!all)
        return 0;
    const uint64_t pinned =
        meminfo_bytes (at->proc, "SUnreclaim:,KernelStack:,PageTables:,Percpu:", 0);
    return all > pinned ? pxi_min (all - pinned, meminfo_bytes (at->proc, "SReclaimable:", 0)) : 0;
}

/* Return the bytes of cached file pages, directory entries and inodes, which the kernel frees on demand. */
static uint64_t reclaimable_in (const group *at)
{
    if (at->unified)
        return sum_named (at->path, "memory.stat", "inactive_file,active_file,slab_reclaimable", 1,
                          0);
    return sum_named (at->path, "memory.stat", "total_inactive_file,total_active_file", 1, 0) +
           reclaimable_kernel_memory (at);
}

static uint64_t memory_in (const group *at)
{
    uint64_t most = read_number (at, at->unified ? "memory.max" : "memory.limit_in_bytes");
    return most ? most : UINT64_MAX;
}

/* Above memory.high, the kernel slows a group down until it almost stands still. */
static uint64_t memory_left_in (const group *at)
{
    const uint64_t high = at->unified ? read_number (at, "memory.high") : 0;
    uint64_t most = memory_in (at);
    most = high && high < most ? high : most;
    if (most == UINT64_MAX)
        return most;
    const uint64_t used =
        read_number (at, at->unified ? "memory.current" : "memory.usage_in_bytes");
    return pxi_above (most, pxi_above (used, reclaimable_in (at)));
}

static uint64_t least_of (const pxi_cgroup_files *files, uint64_t (*read) (const group *at))
{
    group at;
    uint64_t least = UINT64_MAX;
    bool found = find (files, "memory", &at) || find (files, NULL, &at);
    for (; found; found = go_up (&at)) {
        uint64_t bytes = read (&at);
        least = bytes < least ? bytes : least;
    }
    return least;
}

uint64_t pxi_cgroup_memory (const pxi_cgroup_files *files)
{
    return least_of (files, memory_in);
}

uint64_t pxi_cgroup_memory_left (const pxi_cgroup_files *files)
{
    return least_of (files, memory_left_in);
}

/* MemAvailable omits the cache of ZFS (ARC), which shrinks on demand down to its minimum size. */
uint64_t pxi_memory_available_in (const char *proc)
{
    static const char arcstats[] = "spl/kstat/zfs/arcstats"; /* name, type, value */
    const uint64_t available = meminfo_bytes (proc, "MemAvailable:", UINT64_MAX);
    const uint64_t size = sum_named (proc, arcstats, "size", 2, 0);
    if (!size)
        return available;
    const uint64_t cache = pxi_above (size, sum_named (proc, arcstats, "c_min", 2, size));
    /* A cache that exceeds the used memory is the host's, and meminfo describes a container, as with LXCFS. */
    const uint64_t used = pxi_above (meminfo_bytes (proc, "MemTotal:", 0), available);
    return cache <= used ? available + cache : available;
}

uint64_t pxi_memory_available (void)
{
    return pxi_memory_available_in (pxi_cgroup_own.proc);
}

uint64_t pxi_memory_total (void)
{
    return pxi_min (meminfo_bytes (pxi_cgroup_own.proc, "MemTotal:", UINT64_MAX),
                    pxi_cgroup_memory (&pxi_cgroup_own));
}

uint64_t pxi_memory_left (void)
{
    return pxi_min (pxi_memory_available (), pxi_cgroup_memory_left (&pxi_cgroup_own));
}

uint64_t pxi_cgroup_out_of_memory (const pxi_cgroup_files *files)
{
    group at;
    if (find (files, "memory", &at))
        return sum_named (at.path, "memory.oom_control", "oom_kill", 1, 0);
    return find (files, NULL, &at) ? sum_named (at.path, "memory.events", "oom_kill", 1, 0) : 0;
}

/* ---- processors ------------------------------------------------------------------------------ */

enum { SET_MIN = 1024, SET_MAX = 1 << 20 };

/* The kernel refuses a set that is too small for the host, so the set grows until it fits. */
static uint32_t count_affine (void)
{
    for (int n_max = SET_MIN; n_max <= SET_MAX; n_max *= 2) {
        size_t size = CPU_ALLOC_SIZE (n_max);
        cpu_set_t *set = CPU_ALLOC (n_max);
        int result = set ? sched_getaffinity (0, size, set) : -1;
        int error = errno, n = result == 0 ? CPU_COUNT_S (size, set) : 0;
        CPU_FREE (set);
        if (result == 0 || error != EINVAL)
            return n > 0 ? (uint32_t)n : 1;
    }
    return 1;
}

uint32_t pxi_processors (void)
{
    uint32_t affine = count_affine (), allowed = pxi_cgroup_processors (&pxi_cgroup_own);
    return allowed < affine ? allowed : affine;
}
