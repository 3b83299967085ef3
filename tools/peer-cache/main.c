/* peer-cache: shows, limits and clears the cache of this user on this host. store/eviction.c does the work. */
#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "base/print.h"
#include "base/disk.h"
#include "cli/options.h"
#include "cli/output.h"
#include "store/budget.h"

enum { EXIT_DONE = 0, EXIT_FAILED = 1, EXIT_USAGE = 2, SIZE_TEXT = 16 };

static const struct {
    const char *name, *contents;
} KINDS[PXI_CACHE_KINDS] = {
    [PXI_CACHE_PROGRAMS] = {"programs", "shipped programs and their libraries"},
    [PXI_CACHE_FILES] = {"files", "large files and broadcast data of tasks"},
    [PXI_CACHE_BLOCKS] = {"blocks", "files that remote commands have read, and libraries of loops"},
    [PXI_CACHE_OPENCL] = {"opencl", "compiled OpenCL kernels"},
    [PXI_CACHE_RECALL] = {"recall", "lists of files to prefetch for remote commands"},
    [PXI_CACHE_PACKED] = {"packed", "archives of peerexec to send to ssh hosts"},
    [PXI_CACHE_BUNDLES] = {"bundles", "copies of peerexec that other hosts have sent"},
    [PXI_CACHE_SOFTWARE] = {"software", "unused software, which the next eviction removes"},
    [PXI_CACHE_COMMANDS] = {"commands", "unused file lists, which the next eviction removes"},
};

static const char *const SOURCES[] = {[PXI_LIMIT_DEFAULT] = "default",
                                      [PXI_LIMIT_FILE] = "--set-limit",
                                      [PXI_LIMIT_VARIABLE] = PXI_CACHE_LIMIT_VARIABLE};

struct settings {
    bool clears, json;
    const char *kind, *limit, *directory;
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    {FLAG ("clear", AT (clears), "remove all entries that are not in use")},
    {CHOICE ("kind", AT (kind),
             "programs|files|blocks|opencl|recall|packed|bundles|software|commands",
             "show or clear only this kind of entries")},
    {TEXT ("set-limit", AT (limit), "SIZE",
           "set the cache's size limit, such as 500M or 20G (a plain number means MiB), and evict "
           "entries that exceed the limit; 'default' restores the default")},
    {TEXT ("directory", AT (directory), "DIR",
           "use only this cache directory, such as that of the peerd service; default: all your "
           "cache directories")},
    {FLAG ("json", AT (json), "print JSON")},
};

static const option_table TABLE = {
    .program = "peer-cache",
    .usage = "[OPTION]...",
    .purpose = "Show, limit or clear the cache of peerexec on this host.",
    .examples = "# Show what the cache contains\n"
                "peer-cache\n"
                "# Let it grow to 20 GiB\n"
                "peer-cache --set-limit 20G\n"
                "# Empty the cache of the system service\n"
                "sudo peer-cache --directory /var/cache/peerexec --clear\n",
    .groups = (const option_group[]){{"Changing the cache", "clear set-limit"},
                                     {"What to show or change", "kind directory json"},
                                     {NULL, NULL}},
    .main_options = "clear set-limit kind directory json",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .epilogue = "The cache holds only what can be fetched or built again. Stored and memoized "
                "results, journals\n"
                "and the job records that 'peer-run --attach' reads are never removed.\n"
                "Exit codes: 0 success; 1 a directory could not be read or changed; 2 invalid "
                "options, or the\n"
                "output could not be written.\n",
    .lost = EXIT_USAGE,
};

typedef struct inspected {
    const char *root;
    pxi_cache_report report;
    pxi_cache_limit limit;
} inspected;

/* ---- output ----------------------------------------------------------------------------------- */

static const char *size_text (uint64_t bytes, char text[SIZE_TEXT])
{
    static const char units[] = "KMGTPE";
    double value = (double)bytes / 1024;
    const char *unit = units;
    for (; value >= 1000 && unit[1]; unit++)
        value /= 1024;
    pxi_format (text, SIZE_TEXT, "%.1f %ciB", value, *unit);
    return bytes ? text : "0";
}

static void print_place (const inspected *of, bool shows_removed)
{
    char path[PATH_MAX], size[SIZE_TEXT], other[SIZE_TEXT];
    const pxi_cache_report *report = &of->report;
    const pxi_cache_size kept = pxi_cache_sum (report->kept);
    strcpy (path, of->root);
    pxi_print_plain (path);
    printf ("%s: ", path);
    if (shows_removed)
        printf ("removed %s, kept ", size_text (pxi_cache_sum (report->removed).bytes, size));
    printf ("%s, limit %s (%s)\n", size_text (kept.bytes, size), size_text (of->limit.bytes, other),
            SOURCES[of->limit.source]);
    if (kept.n_entries)
        printf ("  %-8s %10s %10s %9s  %s\n", "KIND", "SIZE", "IN USE", "ENTRIES", "CONTENTS");
    for (int kind = 0; kind < PXI_CACHE_KINDS; kind++) {
        if (report->kept[kind].n_entries)
            printf ("  %-8s %10s %10s %9" PRIu64 "  %s\n", KINDS[kind].name,
                    size_text (report->kept[kind].bytes, size),
                    size_text (report->in_use[kind].bytes, other), report->kept[kind].n_entries,
                    KINDS[kind].contents);
    }
}

static json_t *json_sizes (pxi_cache_size kept, pxi_cache_size in_use, pxi_cache_size removed)
{
    return json_pack ("{s:I, s:I, s:I, s:I}", "bytes", (json_int_t)kept.bytes, "entries",
                      (json_int_t)kept.n_entries, "in_use_bytes", (json_int_t)in_use.bytes,
                      "removed_bytes", (json_int_t)removed.bytes);
}

static json_t *json_totals (const pxi_cache_report *of)
{
    return json_sizes (pxi_cache_sum (of->kept), pxi_cache_sum (of->in_use),
                       pxi_cache_sum (of->removed));
}

static json_t *json_place (const inspected *of)
{
    const pxi_cache_report *report = &of->report;
    json_t *place = json_pack ("{s:o?}", "path", json_string (of->root));
    json_t *kinds = json_object ();
    for (int kind = 0; kind < PXI_CACHE_KINDS; kind++)
        json_object_set_new (
            kinds, KINDS[kind].name,
            json_sizes (report->kept[kind], report->in_use[kind], report->removed[kind]));
    json_object_update_new (place, json_totals (report));
    json_object_set_new (place, "limit_bytes", json_integer ((json_int_t)of->limit.bytes));
    json_object_set_new (place, "limit_source", json_string (SOURCES[of->limit.source]));
    json_object_set_new (place, "kinds", kinds);
    return place;
}

static void add_size (pxi_cache_size *to, const pxi_cache_size sizes[PXI_CACHE_KINDS])
{
    to->bytes += pxi_cache_sum (sizes).bytes;
    to->n_entries += pxi_cache_sum (sizes).n_entries;
}

static void print_json (const inspected *all, size_t n)
{
    pxi_cache_size kept = {0}, in_use = {0}, removed = {0};
    json_t *places = json_array ();
    for (size_t i = 0; i < n; i++) {
        add_size (&kept, all[i].report.kept);
        add_size (&in_use, all[i].report.in_use);
        add_size (&removed, all[i].report.removed);
        json_array_append_new (places, json_place (&all[i]));
    }
    json_t *root = json_sizes (kept, in_use, removed);
    json_object_set_new (root, "directories", places);
    json_dumpf (root, stdout, JSON_INDENT (2));
    printf ("\n");
    json_decref (root);
}

/* ---- the directories -------------------------------------------------------------------------- */

static bool complain_of (const char *option, const char *value, const char *why)
{
    output_tell ("peer-cache: %s: %s: %s\n", option, value, why);
    return false;
}

/* Root acts as the owner of the directory, so it creates no file that the owner cannot replace, and the owner's links
 * lead it nowhere else. */
static bool enter (const char *directory, char root[PATH_MAX])
{
    struct stat status;
    if (!realpath (directory, root) || stat (root, &status) != 0)
        return complain_of ("--directory", directory, strerror (errno));
    if (!S_ISDIR (status.st_mode))
        return complain_of ("--directory", directory, strerror (ENOTDIR));
    if (status.st_uid != geteuid () &&
        (setgroups (0, NULL) != 0 || setgid (status.st_gid) != 0 || setuid (status.st_uid) != 0))
        return complain_of (
            "--directory", directory,
            "it belongs to another user: run this command as that user, or as root");
    setenv ("CACHE_DIRECTORY", root, 1);
    return true;
}

static bool complain_of_storing (const char *root, int error)
{
    output_tell ("peer-cache: --set-limit: cannot store the limit in %s: %s%s\n", root,
                 strerror (error),
                 pxi_disk_error_is_full (error)
                     ? "; free some space first, for example with 'peer-cache --clear'"
                     : "");
    return false;
}

/* Without --directory, the limit goes into the first root that can be written, as the entries do. */
static bool set_limit (const char *named, uint64_t bytes)
{
    char root[PATH_MAX], why[PX_WHY_SIZE];
    pxi_cache cache;
    if (named)
        strcpy (root, named);
    else if (pxi_cache_open (&cache, PXI_CACHE_RECALL, why) == PX_OK)
        pxi_cache_root (&cache, root);
    else
        return output_complain ("--set-limit", why);
    if (!pxi_cache_limit_set (root, bytes))
        return complain_of_storing (root, errno);
    if (pxi_cache_limit_of (root, 0, NULL).source == PXI_LIMIT_VARIABLE)
        output_complain ("--set-limit", "the limit is stored, but " PXI_CACHE_LIMIT_VARIABLE
                                        " overrides it while that variable is set");
    return true;
}

static unsigned choose_kinds (const char *name)
{
    for (int kind = 0; name && kind < PXI_CACHE_KINDS; kind++) {
        if (!strcmp (name, KINDS[kind].name))
            return 1U << kind;
    }
    return PXI_CACHE_ALL_KINDS;
}

static bool inspect (const struct settings *settings, inspected *to, char *why)
{
    const pxi_eviction plan = {.kinds = choose_kinds (settings->kind),
                               .mode = settings->clears ? PXI_EVICT_ALL : PXI_EVICT_NOTHING};
    if (settings->limit && !settings->clears)
        pxi_cache_trim (to->root, &to->report);
    else
        pxi_cache_evict (to->root, &plan, &to->report);
    to->limit = pxi_cache_limit_of (to->root, pxi_cache_sum (to->report.kept).bytes, why);
    return !to->report.error || output_complain (to->report.failed, strerror (to->report.error));
}

static bool check (const struct settings *settings, const char *argument, uint64_t *limit)
{
    if (argument)
        return output_complain (argument, "unexpected argument; to clear the cache, use --clear");
    if (settings->limit && settings->kind)
        return output_complain ("--set-limit",
                                "cannot be combined with --kind: all kinds share one limit");
    return !settings->limit || !strcmp (settings->limit, "default") ||
           pxi_cache_limit_read (settings->limit, limit) ||
           complain_of ("--set-limit", settings->limit, PXI_CACHE_LIMIT_WANTED ", or 'default'");
}

int main (int argc, char **argv)
{
    static char roots[PXI_CACHE_ROOTS_MAX][PATH_MAX];
    static inspected all[PXI_CACHE_ROOTS_MAX];
    struct settings settings = {0};
    char why[PX_WHY_SIZE] = "";
    uint64_t limit = 0;
    int first;
    const options_end end = options_parse (&TABLE, argc, argv, false, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? EXIT_DONE : EXIT_USAGE;
    if (!check (&settings, first < argc ? argv[first] : NULL, &limit))
        return EXIT_USAGE;
    if (settings.directory && !enter (settings.directory, roots[0]))
        return EXIT_FAILED;
    if (settings.limit && !set_limit (settings.directory ? roots[0] : NULL, limit))
        return EXIT_FAILED;
    size_t n = settings.directory ? 1 : pxi_cache_list_roots (roots);
    if (!n)
        n = pxi_cache_main_root (roots[0]);
    bool is_done = true;
    for (size_t i = 0; i < n; i++) {
        all[i].root = roots[i];
        is_done &= inspect (&settings, &all[i], why);
        if (!settings.json)
            print_place (&all[i], settings.clears || settings.limit);
    }
    if (settings.json)
        print_json (all, n);
    if (*why)
        output_tell ("peer-cache: %s; the setting is ignored\n", why);
    return is_done ? EXIT_DONE : EXIT_FAILED;
}
