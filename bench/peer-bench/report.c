#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include "bench.h"
#include "build.h"
#include "common/plot.h"

table_t *report_table (bench_t *bench, const char *name, const char *title, const char *x,
                       const char *unit)
{
    table_t *table = zeroed (1, sizeof *table);
    if (bench->n_tables == TABLES_MAX)
        out_of_memory ();
    *table = (table_t){.name = name,
                       .title = title,
                       .x = x,
                       .unit = unit,
                       .n_repeats = (uint32_t)bench->settings.repeats};
    bench->tables[bench->n_tables++] = table;
    return table;
}

/* Return the newest figure of a line at x, or else its first one; NULL = the line has none. */
static const figure_t *find (const table_t *table, const char *line, double x)
{
    const figure_t *found = NULL;
    for (const figure_t *at = table->figures; at < table->figures + table->n; at++) {
        if (!strcmp (at->line, line) && (!found || at->x == x))
            found = at;
    }
    return found;
}

static figure_t *figure_new (table_t *table, const char *line, double x, const char *to)
{
    figure_t *figure = &table->figures[table->n++];
    if (table->n > FIGURES_MAX)
        out_of_memory ();
    figure->x = x;
    snprintf (figure->line, sizeof figure->line, "%s", line);
    if (to && strcmp (to, line) != 0)
        snprintf (figure->to[0], sizeof figure->to[0], "%s", to);
    return figure;
}

void report_value (table_t *table, const char *line, double x, double value, const char *to)
{
    double sorted[REPEATS_MAX];
    const figure_t *found = find (table, line, x);
    bool is_there = found && found->x == x && found->n < table->n_repeats;
    figure_t *figure =
        is_there ? &table->figures[found - table->figures] : figure_new (table, line, x, to);
    figure->values[figure->n++] = value;
    memcpy (sorted, figure->values, figure->n * sizeof *sorted);
    figure->median = percentile (sorted, figure->n, 0.5);
    figure->low = sorted[0];
    figure->high = sorted[figure->n - 1];
    table->last = figure;
}

void report_compare (table_t *table, const char *to)
{
    snprintf (table->last->to[1], sizeof table->last->to[1], "%s", to);
}

double report_median (const table_t *table, const char *line)
{
    return find (table, line, table->last->x)->median;
}

void report_label (table_t *table, const char *line, const char *label, double value,
                   const char *to)
{
    uint32_t i = 0;
    while (i < table->n_labels && strcmp (table->labels[i], label) != 0)
        i++;
    if (i == LABELS_MAX)
        out_of_memory ();
    if (i == table->n_labels)
        table->labels[table->n_labels++] = label;
    report_value (table, line, i, value, to);
}

static double ratio (const table_t *table, const figure_t *figure, int which)
{
    return figure->median / find (table, figure->to[which], figure->x)->median;
}

/* ---- on what was measured: a figure without it says nothing ----------------------------------- */

typedef struct machine {
    struct utsname name;
    char processor[128];
    long n_processors, memory_mib;
    double load; /* of the last minute: others' work shows here, and our own */
} machine_t;

static void read_processor (char *model, size_t size)
{
    char line[256];
    FILE *file = fopen ("/proc/cpuinfo", "r");
    snprintf (model, size, "unknown");
    while (file && fgets (line, sizeof line, file)) {
        const char *colon = strchr (line, ':');
        if (strncmp (line, "model name", 10) != 0 || !colon)
            continue;
        snprintf (model, size, "%.*s", (int)strcspn (colon + 2, "\n"), colon + 2);
        break;
    }
    if (file)
        fclose (file);
}

static machine_t look (void)
{
    machine_t machine = {.n_processors = sysconf (_SC_NPROCESSORS_ONLN)};
    uname (&machine.name);
    read_processor (machine.processor, sizeof machine.processor);
    machine.memory_mib = sysconf (_SC_PHYS_PAGES) / 1024 * (sysconf (_SC_PAGESIZE) / 1024);
    if (getloadavg (&machine.load, 1) != 1)
        machine.load = 0;
    return machine;
}

static json_t *machine_json (void)
{
    machine_t machine = look ();
    return json_pack ("{s:s, s:s, s:I, s:I, s:s, s:f, s:s, s:s, s:s, s:s}", "host",
                      machine.name.nodename, "processor", machine.processor, "processors",
                      (json_int_t)machine.n_processors, "memory_mib",
                      (json_int_t)machine.memory_mib, "kernel", machine.name.release,
                      "load_average", machine.load, "version", PX_VERSION_TEXT, "commit",
                      BUILD_COMMIT, "compiler", BUILD_COMPILER, "build", BUILD_TYPE);
}

static void machine_print (void)
{
    machine_t machine = look ();
    printf ("peerexec %s, commit %s, %s, %s build\n%s, %ld CPUs, %ld MiB, Linux %s, load average "
            "%.2f\n",
            PX_VERSION_TEXT, BUILD_COMMIT, BUILD_COMPILER, BUILD_TYPE, machine.processor,
            machine.n_processors, machine.memory_mib, machine.name.release, machine.load);
}

/* ---- text ------------------------------------------------------------------------------------- */

static void print_figure (const table_t *table, const figure_t *figure)
{
    if (table->n_labels)
        printf ("  %-30s %20s", figure->line, table->labels[(uint32_t)figure->x]);
    else
        printf ("  %-30s %20.15g", figure->line, figure->x);
    printf (" %12.5g %12.5g %12.5g", figure->median, figure->low, figure->high);
    for (int i = 0; i < 2 && *figure->to[i]; i++)
        printf ("%s %.3f x %s", i ? "," : " ", ratio (table, figure, i), figure->to[i]);
    putchar ('\n');
}

static void print_table (const table_t *table)
{
    printf ("\n%s\n  %-30s %20s %12s %12s %12s\n", table->title, table->unit, table->x, "median",
            "minimum", "maximum");
    for (uint32_t i = 0; i < table->n; i++)
        print_figure (table, &table->figures[i]);
}

/* ---- JSON ------------------------------------------------------------------------------------- */

static json_t *figure_json (const table_t *table, const figure_t *figure)
{
    json_t *values = json_array ();
    for (uint32_t i = 0; i < figure->n; i++)
        json_array_append_new (values, json_real (figure->values[i]));
    json_t *json = json_pack ("{s:s, s:o, s:f, s:f, s:f, s:o}", "line", figure->line, "x",
                              table->n_labels ? json_string (table->labels[(uint32_t)figure->x])
                                              : json_real (figure->x),
                              "median", figure->median, "minimum", figure->low, "maximum",
                              figure->high, "values", values);
    static const char *const members[] = {"compared", "compared_too"};
    for (int i = 0; i < 2 && *figure->to[i]; i++)
        json_object_set_new (
            json, members[i],
            json_pack ("{s:s, s:f}", "with", figure->to[i], "ratio", ratio (table, figure, i)));
    return json;
}

static json_t *table_json (const table_t *table)
{
    json_t *figures = json_array ();
    for (uint32_t i = 0; i < table->n; i++)
        json_array_append_new (figures, figure_json (table, &table->figures[i]));
    return json_pack ("{s:s, s:s, s:s, s:s, s:o}", "table", table->name, "title", table->title, "x",
                      table->x, "unit", table->unit, "figures", figures);
}

static json_t *report_json (const bench_t *bench)
{
    char now[32];
    time_t seconds = time (NULL);
    struct tm calendar;
    strftime (now, sizeof now, "%Y-%m-%dT%H:%M:%SZ", gmtime_r (&seconds, &calendar));
    json_t *tables = json_array ();
    for (uint32_t i = 0; i < bench->n_tables; i++)
        json_array_append_new (tables, table_json (bench->tables[i]));
    return json_pack (
        "{s:s, s:s, s:o, s:I, s:I, s:b, s:b, s:b, s:b, s:o}", "command", bench->command->name,
        "ended", now, "machine", machine_json (), "repeats", (json_int_t)bench->settings.repeats,
        "local", (json_int_t)bench->settings.local, "joined", bench->settings.join.n > 0,
        "executors", bench->settings.executors, "in_process", bench->settings.in_process,
        "encrypted", *bench->key.path != 0, "tables", tables);
}

/* ---- plots ------------------------------------------------------------------------------------ */

typedef struct drawing {
    const char *lines[FIGURES_MAX];
    double xs[FIGURES_MAX], ys[FIGURES_MAX * FIGURES_MAX];
    uint32_t n_lines, n_points;
} drawing_t;

static uint32_t line_of (drawing_t *drawing, const char *name)
{
    uint32_t i = 0;
    while (i < drawing->n_lines && strcmp (drawing->lines[i], name) != 0)
        i++;
    if (i == drawing->n_lines)
        drawing->lines[drawing->n_lines++] = name;
    return i;
}

static uint32_t point_of (drawing_t *drawing, double x)
{
    uint32_t i = 0;
    while (i < drawing->n_points && drawing->xs[i] != x)
        i++;
    if (i == drawing->n_points)
        drawing->xs[drawing->n_points++] = x;
    return i;
}

static void fill (drawing_t *drawing, const table_t *table)
{
    drawing->n_lines = drawing->n_points = 0;
    for (uint32_t i = 0; i < table->n; i++) {
        line_of (drawing, table->figures[i].line);
        point_of (drawing, table->figures[i].x);
    }
    for (uint32_t i = 0; i < drawing->n_lines * drawing->n_points; i++)
        drawing->ys[i] = NAN;
    for (uint32_t i = 0; i < table->n; i++) {
        const figure_t *figure = &table->figures[i];
        drawing->ys[line_of (drawing, figure->line) * drawing->n_points +
                    point_of (drawing, figure->x)] = figure->median;
    }
}

static bool draw (const bench_t *bench, const table_t *table)
{
    static drawing_t drawing;
    char path[PATH_MAX];
    fill (&drawing, table);
    if (snprintf (path, sizeof path, "%s/%s.svg", bench->settings.plot, table->name) >= PATH_MAX)
        return complain (bench, "--plot", "the directory name is too long");
    const chart_t chart = {.title = table->title,
                           .x = table->x,
                           .y = table->unit,
                           .log_x = table->log_x,
                           .log_y = table->log_y,
                           .n_lines = drawing.n_lines,
                           .n_points = drawing.n_points,
                           .lines = drawing.lines,
                           .xs = drawing.xs,
                           .ys = drawing.ys,
                           .tics = table->n_labels ? table->labels : NULL};
    return plot_svg (path, &chart);
}

static bool draw_all (const bench_t *bench)
{
    bool fine = true;
    if (mkdir (bench->settings.plot, 0777) < 0 && errno != EEXIST)
        return complain (bench, bench->settings.plot, strerror (errno));
    for (uint32_t i = 0; i < bench->n_tables && fine; i++)
        fine = draw (bench, bench->tables[i]);
    return fine;
}

/* ---- end -------------------------------------------------------------------------------------- */

int report_end (bench_t *bench)
{
    const settings_t *settings = &bench->settings;
    bool fine = true;
    progress (settings->quiet, "%s", "");
    if (!settings->json || strcmp (settings->json, "-") != 0) {
        machine_print ();
        for (uint32_t i = 0; i < bench->n_tables; i++)
            print_table (bench->tables[i]);
    }
    if (settings->json)
        fine = json_write (settings->json, report_json (bench));
    if (settings->plot)
        fine = draw_all (bench) && fine;
    for (uint32_t i = 0; i < bench->n_tables; i++)
        free (bench->tables[i]);
    return fine ? EXIT_DONE : EXIT_SHORT;
}
