/* Checks that branch numbers and grains do not change what a program prints.
 *
 * Programs print times and host names, and tasks print in any order. So the order of lines is ignored, and only lines
 * that all runs with the default have printed must be in the output of other runs. */
#include <stdio.h>
#include <stdlib.h>

#include "tune.h"

enum { SHOWN_MAX = 120 }; /* bytes of a line in a message */

/* Keep the stable lines that `lines` has, too, each as often. Return the first one that it is missing; NULL = none. */
static const pxi_slice *intersect (pxi_sorted_lines *stable, const pxi_sorted_lines *lines,
                                   bool keeps_all)
{
    size_t n_kept = 0, at = 0;
    for (size_t i = 0; i < stable->n; i++) {
        while (at < lines->n && pxi_slice_compare (&lines->all[at], &stable->all[i]) < 0)
            at++;
        if (at < lines->n && pxi_slice_compare (&lines->all[at], &stable->all[i]) == 0) {
            stable->all[n_kept++] = stable->all[i];
            at++;
        } else if (keeps_all) {
            return &stable->all[i];
        }
    }
    stable->n = n_kept;
    return NULL;
}

static void learn (program_t *program, const pxi_sorted_lines *lines)
{
    const size_t n_before = program->stable.n;
    intersect (&program->stable, lines, false);
    program->n_varying += n_before - program->stable.n;
    if (lines->n != program->n_lines)
        program->n_lines = SIZE_MAX;
}

static void check (program_t *program, const pxi_sorted_lines *lines, trial_t *trial)
{
    const pxi_slice *missing = intersect (&program->stable, lines, true);
    trial->differs = missing || (program->n_lines != SIZE_MAX && lines->n != program->n_lines);
    if (missing)
        snprintf (trial->why, sizeof trial->why,
                  "only the run with the default settings prints '%.*s'",
                  (int)(missing->size < SHOWN_MAX ? missing->size : SHOWN_MAX), missing->at);
    else if (trial->differs)
        snprintf (trial->why, sizeof trial->why, "the output has %zu lines instead of %zu",
                  lines->n, program->n_lines);
}

void compare_output (program_t *program, pxi_slice output, bool is_default, trial_t *trial)
{
    pxi_sorted_lines lines = pxi_slice_sort_lines (output);
    if (!lines.all) {
        trial->spoiled = true;
        snprintf (trial->why, sizeof trial->why,
                  "out of memory while comparing the program's output");
    } else if (!program->n_outputs++) {
        program->reference = output;
        program->stable = lines;
        program->n_lines = lines.n;
        return;
    } else if (is_default) {
        learn (program, &lines);
    } else {
        check (program, &lines, trial);
    }
    free (lines.all);
    pxi_slice_unmap (&output);
}
