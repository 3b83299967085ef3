/* --learned and --forget: the measurements that runs have saved (store/learned.h). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "cli/output.h"
#include "store/learned.h"
#include "tune.h"
#include "wire/text.h"

typedef struct visit {
    const char *name; /* to forget */
    uint32_t n_files;
    bool has_failed;
} visit_t;

static int visit_all (pxi_learned_fn *function, visit_t *visit)
{
    char directory[PXI_PROFILE_PATH_MAX];
    if (!pxi_learned_path (NULL, directory))
        return complain (visit->name ? "--forget" : "--learned",
                         "neither XDG_DATA_HOME nor HOME is set, so nothing is saved");
    if (!pxi_learned_each (directory, function, visit) && errno != ENOENT)
        return complain (directory, strerror (errno));
    return visit->has_failed ? EXIT_USAGE : EXIT_DONE;
}

/* Print the sum of all rows of the first one's kind, and clear their kinds. */
static void print_kind (const char *program, pxi_learned_row *first, const pxi_learned_row *end)
{
    char kind[PX_POINT_SIZE_MAX + 1], shown[PX_POINT_SIZE_MAX + 1], memory[48] = "-",
                                                                    cpus[24] = "-";
    uint64_t count = 0, least_mib = UINT64_MAX, most_mib = 0, most_cpus = 0;
    double total_s = 0;
    memcpy (kind, first->kind, sizeof kind);
    for (pxi_learned_row *row = first; row < end; row++) {
        if (strcmp (row->kind, kind) != 0)
            continue;
        count += row->count;
        total_s += (double)row->count * (double)row->run_ns / SECOND;
        least_mib = row->memory_mib ? pxi_min (least_mib, row->memory_mib) : least_mib;
        most_mib = pxi_max (most_mib, row->memory_mib);
        most_cpus = pxi_max (most_cpus, row->cpus);
        row->kind[0] = '\0';
    }
    if (most_mib)
        snprintf (memory, sizeof memory, least_mib < most_mib ? "%" PRIu64 "-%" PRIu64 : "%" PRIu64,
                  least_mib, most_mib);
    if (most_cpus)
        snprintf (cpus, sizeof cpus, "%" PRIu64, most_cpus);
    pxi_text_clean (shown, sizeof shown - 1, kind, strlen (kind));
    printf ("%-31s  %-24s  %8" PRIu64 "  %10.3g  %11s  %4s\n", program, shown, count,
            count ? total_s / (double)count : 0, memory, cpus);
}

static void print_file (void *context, const char *program, const char *path)
{
    char why[PX_WHY_SIZE], shown[PX_NAME_SIZE_MAX + 1];
    visit_t *visit = context;
    pxi_learned learned;
    if (pxi_learned_read (path, &learned, why) != PX_OK) {
        output_tell ("peer-tune: %s: %s; to delete this file, use --forget %s\n", path, why,
                     program);
        visit->has_failed = true;
        return;
    }
    if (!visit->n_files++)
        printf ("%-31s  %-24s  %8s  %10s  %11s  %4s\n", "program", "kind of task", "measured",
                "mean s", "memory MiB", "CPUs");
    pxi_text_clean (shown, sizeof shown - 1, program, strlen (program));
    for (pxi_learned_row *row = learned.rows; row < learned.rows + learned.n; row++) {
        if (row->kind[0])
            print_kind (shown, row, learned.rows + learned.n);
    }
    free (learned.rows);
}

int learned_show (void)
{
    visit_t visit = {0};
    const int code = visit_all (print_file, &visit);
    if (code == EXIT_DONE && !visit.n_files)
        puts ("No measurements are saved.");
    return code;
}

/* The programs of peer-run end with a hash, which the user may leave out. */
static bool is_named (const char *program, const char *name)
{
    const char *dash = strrchr (program, '-');
    const bool has_hash =
        dash && strlen (dash) == 9 && !dash[1 + strspn (dash + 1, "0123456789abcdef")];
    return !strcmp (name, "all") || !strcmp (name, program) ||
           (has_hash && strlen (name) == (size_t)(dash - program) &&
            !strncmp (name, program, strlen (name)));
}

static void remove_file (void *context, const char *program, const char *path)
{
    visit_t *visit = context;
    if (!is_named (program, visit->name))
        return;
    visit->n_files++;
    if (unlink (path) != 0 && errno != ENOENT)
        visit->has_failed = !output_complain (path, strerror (errno));
}

int learned_forget (const char *name)
{
    visit_t visit = {.name = name};
    const int code = visit_all (remove_file, &visit);
    if (code != EXIT_DONE)
        return code;
    if (!visit.n_files && strcmp (name, "all") != 0)
        return complain (
            name, "nothing is saved for this program; 'peer-tune --learned' lists the programs");
    printf ("Deleted the measurements of %" PRIu32 " program%s.\n", visit.n_files,
            visit.n_files == 1 ? "" : "s");
    return EXIT_DONE;
}
