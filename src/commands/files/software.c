#include "commands/files/software.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/flush.h"
#include "base/print.h"
#include "commands/protocol/protocol.h"
#include "commands/protocol/unit.h"
#include "cli/output.h"
#include "store/cache.h"

struct software_unit {
    unit unit;
    bool is_told;      /* by a note */
    pxi_begun archive; /* its path is "" if there is none */
};

static int by_path (const void *a, const void *b)
{
    return strcmp (((const software_unit *)a)->unit.path, ((const software_unit *)b)->unit.path);
}

static bool look_at_units (software *of)
{
    const text *paths = &of->needs.units;
    size_t n = 0;
    for (size_t at = 0; at < paths->size; at++)
        n += !paths->bytes[at];
    of->units = calloc (n + 1, sizeof *of->units);
    of->printed = calloc (n + 1, sizeof *of->printed);
    if (!of->units || !of->printed)
        return output_complain ("software", strerror (ENOMEM));
    for (size_t at = 0; at < paths->size; at += strlen (paths->bytes + at) + 1) {
        if (!unit_look (paths->bytes + at, &of->units[of->n++].unit))
            return output_complain (paths->bytes + at, strerror (errno));
    }
    qsort (of->units, of->n, sizeof *of->units, by_path);
    for (size_t i = 0; i < of->n; i++) {
        if (!(of->printed[i] = unit_print (&of->units[i].unit)))
            return output_complain ("software", strerror (ENOMEM));
    }
    return true;
}

/* Programs look for their files by these variables. */
static void take_variables (const software *of, variables *to)
{
    static const char *const names[] = {"CONDA_PREFIX", "VIRTUAL_ENV"};
    const char *libraries = getenv ("LD_LIBRARY_PATH");
    if (libraries && of->needs.has_libraries)
        variables_set (to, "LD_LIBRARY_PATH", libraries);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const char *value = getenv (names[i]);
        for (size_t k = 0; value && k < of->n; k++) {
            if (!strcmp (value, of->units[k].unit.path))
                variables_set (to, names[i], value);
        }
    }
}

bool software_open (software *made, const char *const *words, size_t n_words, origin *to)
{
    *made = (software){.n = 0};
    if (!needs_find (&made->needs, words, n_words))
        return output_complain ("software", strerror (errno));
    if (!look_at_units (made))
        return false;
    take_variables (made, &to->environment);
    for (char **program = to->programs; *program; program++) {
        const char *path = needs_path (&made->needs, *program);
        char *copy = path ? strdup (path) : NULL;
        if (copy) {
            free (*program);
            *program = copy;
        }
    }
    to->place.environment = (const char *const *)to->environment.all;
    to->place.software = (const char *const *)made->printed;
    return !to->environment.failed || output_complain ("software", strerror (ENOMEM));
}

void software_close (software *of)
{
    for (size_t i = 0; i < of->n; i++) {
        if (of->units[i].archive.path[0])
            pxi_cache_forget (&of->units[i].archive);
    }
    needs_free (&of->needs);
    text_free_all (of->printed);
    free (of->units);
    free (of->notes.bytes);
    *of = (software){.n = 0};
}

/* The archive lies in the user's cache. If this process is killed, the next one removes it. */
static bool offer (software_unit *wanted, px_peer *by, px_file *file, char *why)
{
    pxi_cache cache;
    pxi_begun begun;
    if (pxi_cache_open_folder (&cache, NULL, "software", why) != PX_OK)
        return false;
    pxi_coming_sweep (&cache);
    if (pxi_cache_begin (&cache, &begun, why) != PX_OK)
        return false;
    if (unit_pack (&wanted->unit, begun.fd) && pxi_file_flush (begun.fd)) {
        wanted->archive = begun;
        return px_peer_offer (by, begun.path, file, why) == PX_OK;
    }
    if (errno == ESTALE)
        pxi_format (why, PX_WHY_SIZE, "it has changed since peer-run began");
    else
        pxi_format (why, PX_WHY_SIZE, "peer-run cannot pack it in %s: %s", cache.folder,
                    strerror (errno));
    pxi_cache_forget (&begun);
    return false;
}

void software_offer (software *of, px_peer *by, const char *keys, size_t size)
{
    for (size_t i = 0; i < of->n; i++) {
        char why[PX_WHY_SIZE] = "";
        px_file file;
        software_unit *next = &of->units[i];
        if (next->is_told || !memmem (keys, size, next->unit.key, UNIT_KEY_SIZE + 1))
            continue;
        bool is_offered = offer (next, by, &file, why);
        text_add (&of->notes, &(char){NOTE_UNIT}, 1);
        unit_add_note (&of->notes, &next->unit, &file, is_offered ? NULL : why);
        next->is_told = true;
    }
}
