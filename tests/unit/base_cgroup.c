/* Limits of control groups, from files as various hosts and containers have them. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cgroup.h"

enum { FILES_MAX = 5 };

typedef struct host {
    const char *name;
    const char *groups, *mounts; /* %s is the test's directory */
    struct {
        const char *path, *text;
    } files[FILES_MAX];
    uint32_t processors;
    uint64_t kills;
} host;

#define MOUNTED_1 "33 31 0:30 / %s rw,relatime - cgroup cgroup rw,cpu,cpuacct\n"
#define MOUNTED_MEMORY_1 "34 31 0:32 / %s rw - cgroup cgroup rw,memory\n"
#define MOUNTED_2 "29 22 0:25 / %s rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n"

static const host hosts[] = {
    {"nothing is mounted",
     "0::/a\n",
     "22 1 0:20 / / rw - ext4 /dev/sda rw\n",
     {{0}},
     UINT32_MAX,
     0},
    {"2, no limit", "0::/a\n", MOUNTED_2, {{"a/cpu.max", "max 100000\n"}}, UINT32_MAX, 0},
    {"2, one processor", "0::/a\n", MOUNTED_2, {{"a/cpu.max", "100000 100000\n"}}, 1, 0},
    {"2, half a processor", "0::/a\n", MOUNTED_2, {{"a/cpu.max", "50000 100000\n"}}, 1, 0},
    {"2, one and a half", "0::/a\n", MOUNTED_2, {{"a/cpu.max", "150000 100000\n"}}, 2, 0},
    {"2, the least is above",
     "0::/a/b/c\n",
     MOUNTED_2,
     {{"a/cpu.max", "300000 100000\n"},
      {"a/b/cpu.max", "40000 20000\n"},
      {"a/b/c/cpu.max", "max 100000\n"}},
     2,
     0},
    {"2, in a name space of its own", "0::/\n", MOUNTED_2, {{"cpu.max", "200000 100000\n"}}, 2, 0},
    {"2, a container that sees its own part only",
     "0::/docker/12ab\n",
     "29 22 0:25 /docker/12ab %s ro - cgroup2 cgroup rw\n",
     {{"cpu.max", "200000 100000\n"}},
     2,
     0},
    {"2, outside of what is mounted",
     "0::/../other\n",
     MOUNTED_2,
     {{"cpu.max", "200000 100000\n"}},
     2,
     0},
    {"1, no limit",
     "4:cpu,cpuacct:/a\n1:name=systemd:/b\n",
     MOUNTED_1,
     {{"a/cpu.cfs_quota_us", "-1\n"}, {"a/cpu.cfs_period_us", "100000\n"}},
     UINT32_MAX,
     0},
    {"1, two and a bit",
     "5:cpuset:/a\n4:cpuacct,cpu:/a\n0::/\n",
     MOUNTED_1,
     {{"a/cpu.cfs_quota_us", "210000\n"}, {"a/cpu.cfs_period_us", "100000\n"}},
     3,
     0},
    {"1, a name that only begins alike",
     "5:cpuset:/b\n4:cpuacct,cpu:/a\n",
     "32 31 0:31 / /nowhere rw - cgroup cgroup rw,cpuset\n" MOUNTED_1,
     {{"a/cpu.cfs_quota_us", "100000\n"},
      {"a/cpu.cfs_period_us", "100000\n"},
      {"b/cpu.cfs_quota_us", "300000\n"},
      {"b/cpu.cfs_period_us", "100000\n"}},
     1,
     0},
    {"2, killed for want of memory",
     "0::/a\n",
     MOUNTED_2,
     {{"a/memory.events", "low 0\noom 5\noom_kill 3\noom_group_kill 0\n"}},
     UINT32_MAX,
     3},
    {"1, killed for want of memory",
     "7:memory:/a\n",
     MOUNTED_MEMORY_1,
     {{"a/memory.oom_control", "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n"}},
     UINT32_MAX,
     2},
};

/* Hosts with a memory limit. */
static const struct {
    host host;
    uint64_t left, most;
} small[] = {
    {{"2, the least memory is above",
      "0::/a/b\n",
      MOUNTED_2,
      {{"a/memory.max", "5000000\n"},
       {"a/memory.current", "4000000\n"},
       {"a/memory.stat", "anon 1\ninactive_file 500000\n"},
       {"a/b/memory.max", "max\n"},
       {"a/b/memory.current", "4000000\n"}},
      UINT32_MAX,
      0},
     1500000,
     5000000},
    {{"1, with pages of files that can be dropped",
      "7:memory:/a\n",
      MOUNTED_MEMORY_1,
      {{"a/memory.limit_in_bytes", "4096\n"},
       {"a/memory.usage_in_bytes", "8192\n"},
       {"a/memory.stat", "total_inactive_file 6144\n"}},
      UINT32_MAX,
      0},
     2048,
     4096},
    {{"2, throttled below its limit, with pages of files that were read twice",
      "0::/a\n",
      MOUNTED_2,
      {{"a/memory.max", "9000\n"},
       {"a/memory.high", "5000\n"},
       {"a/memory.current", "4000\n"},
       {"a/memory.stat", "shmem 900\ninactive_file 100\nactive_file 2000\n"}},
      UINT32_MAX,
      0},
     3100,
     9000},
    {{"2, full of cached directory entries and inodes",
      "0::/a\n",
      MOUNTED_2,
      {{"a/memory.max", "9000\n"},
       {"a/memory.current", "8900\n"},
       {"a/memory.stat", "file 30\nkernel 7500\ninactive_file 10\nactive_file 20\n"
                         "slab_reclaimable 7000\nslab_unreclaimable 400\nslab 7400\n"}},
      UINT32_MAX,
      0},
     7130,
     9000},
    {{"1, with more kernel memory than the host cannot reclaim",
      "7:memory:/a\n",
      MOUNTED_MEMORY_1,
      {{"a/memory.limit_in_bytes", "102400\n"},
       {"a/memory.usage_in_bytes", "102400\n"},
       {"a/memory.kmem.usage_in_bytes", "81920\n"},
       {"meminfo", "SReclaimable: 500 kB\nSUnreclaim: 8 kB\nKernelStack: 4 kB\nPageTables: 2 kB\n"
                   "Percpu: 1 kB\n"}},
      UINT32_MAX,
      0},
     65 << 10,
     102400},
    {{"1, with kernel memory that may be page tables",
      "7:memory:/a\n",
      MOUNTED_MEMORY_1,
      {{"a/memory.limit_in_bytes", "102400\n"},
       {"a/memory.usage_in_bytes", "102000\n"},
       {"a/memory.kmem.usage_in_bytes", "81920\n"},
       {"meminfo", "SReclaimable: 500 kB\nPageTables: 90 kB\n"}},
      UINT32_MAX,
      0},
     400,
     102400},
    {{"1, with kernel memory that is no cache, such as the buffers of pipes",
      "7:memory:/a\n",
      MOUNTED_MEMORY_1,
      {{"a/memory.limit_in_bytes", "102400\n"},
       {"a/memory.usage_in_bytes", "102400\n"},
       {"a/memory.kmem.usage_in_bytes", "81920\n"},
       {"meminfo", "SReclaimable: 3 kB\nSUnreclaim: 8 kB\n"}},
      UINT32_MAX,
      0},
     3 << 10,
     102400},
};

static void write_file (const char *directory, const char *name, const char *text)
{
    char path[200];
    snprintf (path, sizeof path, "%s/%s", directory, name);
    for (char *slash = path + strlen (directory) + 1; (slash = strchr (slash, '/'));
         *slash++ = '/') {
        *slash = '\0';
        mkdir (path, 0700);
    }
    FILE *file = fopen (path, "w");
    cr_assert_not_null (file, "%s", path);
    fprintf (file, text, directory);
    fclose (file);
}

static void remove_directory (const char *directory)
{
    char command[64];
    snprintf (command, sizeof command, "rm -r %s", directory);
    cr_assert_eq (system (command), 0);
}

static void look_at (const host *at, uint64_t memory_left, uint64_t memory)
{
    char directory[] = "/tmp/px-cgroup-XXXXXX", groups[64], mounts[64];
    cr_assert_not_null (mkdtemp (directory));
    write_file (directory, "groups", at->groups);
    write_file (directory, "mounts", at->mounts);
    for (int i = 0; i < FILES_MAX && at->files[i].path; i++)
        write_file (directory, at->files[i].path, at->files[i].text);
    snprintf (groups, sizeof groups, "%s/groups", directory);
    snprintf (mounts, sizeof mounts, "%s/mounts", directory);
    const pxi_cgroup_files files = {groups, mounts, directory};
    cr_expect_eq (pxi_cgroup_processors (&files), at->processors, "%s: %u", at->name,
                  pxi_cgroup_processors (&files));
    cr_expect_eq (pxi_cgroup_out_of_memory (&files), at->kills, "%s", at->name);
    cr_expect_eq (pxi_cgroup_memory_left (&files), memory_left, "%s", at->name);
    cr_expect_eq (pxi_cgroup_memory (&files), memory, "%s", at->name);
    remove_directory (directory);
}

Test (cgroup, limits_are_read_of_both_versions)
{
    for (size_t i = 0; i < sizeof hosts / sizeof *hosts; i++)
        look_at (&hosts[i], UINT64_MAX, UINT64_MAX);
    for (size_t i = 0; i < sizeof small / sizeof *small; i++)
        look_at (&small[i].host, small[i].left, small[i].most);
    const pxi_cgroup_files none = {"/nowhere", "/nowhere", "/nowhere"};
    cr_assert_eq (pxi_cgroup_processors (&none), UINT32_MAX);
}

#define ARCSTATS(size)                                                                             \
    "13 1 0x01 147 39984 5 6\nname   type data\nc   4    7\nc_min    4    102400\nc_max   4   9\n" \
    "size    4    " size "\ndata_size    4    11\n"

Test (cgroup, the_cache_of_zfs_is_available_above_its_minimum)
{
    static const char meminfo[] = "MemTotal:  1000 kB\nMemFree:  10 kB\nMemAvailable:  50 kB\n";
    static const struct {
        const char *name, *meminfo, *arcstats;
        uint64_t kib;
    } cases[] = {
        {"no ZFS", meminfo, NULL, 50},
        {"a large cache", meminfo, ARCSTATS ("819200"), 750},
        {"a cache below its minimum", meminfo, ARCSTATS ("51200"), 50},
        {"a container that is smaller than its host's cache", meminfo, ARCSTATS ("8192000"), 50},
        {"an unknown amount", "MemTotal:  1000 kB\n", ARCSTATS ("819200"), UINT64_MAX >> 10},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char directory[] = "/tmp/px-cgroup-XXXXXX";
        cr_assert_not_null (mkdtemp (directory));
        write_file (directory, "meminfo", cases[i].meminfo);
        if (cases[i].arcstats)
            write_file (directory, "spl/kstat/zfs/arcstats", cases[i].arcstats);
        cr_expect_eq (pxi_memory_available_in (directory), cases[i].kib << 10, "%s", cases[i].name);
        remove_directory (directory);
    }
}

Test (cgroup, processors_are_at_least_one_and_at_most_those_of_the_host)
{
    long n = sysconf (_SC_NPROCESSORS_ONLN);
    cr_assert (pxi_processors () >= 1 && pxi_processors () <= (uint32_t)n);
}
