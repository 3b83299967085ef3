/* The submitter's side: gathers the evidence about each variable of a task, and words the verdict. */
#include "module/variables/state.h"

#include <stdio.h>
#include <string.h>

#include "base/print.h"
#include "base/prng.h"
#include "module/load.h"
#include "module/symbols.h"
#include "module/variables/messages.h"

enum { NAME_SIZE = 120 };

typedef struct hearing {
    pxi_variables *variables;
    uint32_t task;
    const pxi_task_variables *of;
    const pxi_circumstances *circumstances;
    const char *described; /* not aligned */
    bool has_searched;
} hearing;

/* ---- evidence --------------------------------------------------------------------------------- */

/* Mark the code of the task, and that of the tasks that do not start it: they may share its tables. */
static void search_inside (hearing *in)
{
    pxi_variables *variables = in->variables;
    const pxi_module *module = variables->objects.module;
    bool *is_apart = calloc (module->n_tasks, sizeof *is_apart);
    for (uint32_t i = 0; is_apart && i < module->n_tasks; i++) {
        pxi_search_begin (&variables->search);
        pxi_variables_search (variables, i);
        is_apart[i] =
            !pxi_search_has (&variables->search, (uintptr_t)module->task_functions[in->task]);
    }
    pxi_search_begin (&variables->search);
    for (uint32_t i = 0; i < module->n_tasks; i++) {
        if (i == in->task || (is_apart && is_apart[i]))
            pxi_variables_search (variables, i);
    }
    free (is_apart);
    in->has_searched = true;
}

/* Compilers inline a function with its static variable, and name that variable in one of these ways. */
static bool is_in_function (const char *name)
{
    const char *dot = name ? strchr (name, '.') : NULL;
    return (name && strncmp (name, "_ZZ", 3) == 0) || (dot && strncmp (dot, ".lto_", 5) != 0);
}

static bool is_read_outside (hearing *in, const pxi_variable *variable)
{
    if (!in->has_searched)
        search_inside (in);
    return pxi_search_is_read (&in->variables->search, variable->span.at, variable->span.size,
                               false);
}

static bool is_watched (hearing *in, const pxi_use *use)
{
    return !in->circumstances->has_processes ||
           !((use->access & PXI_ACCESS_WRITE) || use->variable->contents.n_spans > 1) ||
           is_read_outside (in, use->variable);
}

static uint64_t key_of (const hearing *in, const pxi_variable *variable)
{
    const uint64_t place = pxi_mix64 (variable->span.at - variable->object->info.dlpi_addr);
    return pxi_mix_text (place + 2 * variable->span.size + in->circumstances->has_processes,
                         variable->object->key);
}

static pxi_described described_at (const hearing *in, size_t index)
{
    pxi_described one;
    memcpy (&one, in->described + index * sizeof one, sizeof one);
    return one;
}

static pxi_evidence evidence_of (const hearing *in, size_t index)
{
    const pxi_use *use = &in->of->uses[index];
    const pxi_variable *here = use->variable;
    const pxi_described there = described_at (in, index);
    return (pxi_evidence){
        .may_be_written = (use->access & PXI_ACCESS_WRITE) || here->contents.n_spans > 1,
        .is_built = here->is_built && !here->is_set,
        .is_opaque = here->contents.is_opaque || (there.flags & PXI_DESCRIBED_OPAQUE),
        .is_changed = there.flags & PXI_DESCRIBED_CHANGED,
        .is_changed_again = there.flags & PXI_DESCRIBED_CHANGED_AGAIN,
        .is_equal = pxi_sums_agree (&here->contents.sums, &there.now),
        .is_nearly_equal = here->contents.sums.near == there.now.near,
        .was_equal = pxi_sums_agree (&here->contents.sums, &there.first)};
}

/* ---- words ------------------------------------------------------------------------------------ */

static bool can_be_sent (const pxi_variable *variable, const char *name)
{
    return variable->name && !*variable->object->key && !strchr (name, '(') &&
           variable->span.size <= PX_GLOBALS_SIZE_MAX && variable->contents.n_spans == 1 &&
           !variable->contents.n_targets && !variable->contents.has_opaque;
}

static void print_remedy (const pxi_variable *variable, const char *name, bool is_changed,
                          pxi_printer *to)
{
    const char *library = variable->object->key;
    if (!variable->name && !*library) {
        pxi_print (to, "build the program without -s or strip to see which one");
        return;
    }
    if (is_changed)
        pxi_print (to, "return the value as a result");
    else if (can_be_sent (variable, name) && !variable->is_built)
        pxi_print (to, "add PX_GLOBAL (%s)", name);
    else if (*library)
        pxi_print (to, "set up the library before px_start (), or in the task");
    else
        pxi_print (to,
                   "set it before px_start (), or pass the value as input or as broadcast data");
    if (*library)
        pxi_print (to, ", or call px_scratch_library () if no result depends on it");
    else if (is_changed || !can_be_sent (variable, name))
        pxi_print (to, ", or add PX_SCRATCH (%s) if no result depends on it",
                   strchr (name, '(') ? "..." : name);
}

static void explain (const pxi_use *use, const pxi_evidence *evidence, const char *worker,
                     pxi_printer *to)
{
    const pxi_variable *variable = use->variable;
    const bool is_certain =
        evidence->is_changed || (evidence->is_built && (use->access & PXI_ACCESS_WRITE));
    const bool is_changed = is_certain || (evidence->is_equal && !evidence->is_opaque);
    char name[NAME_SIZE] = "a global variable";
    if (variable->name)
        pxi_symbol_plain (variable->name, false, name, sizeof name);
    pxi_print (to, "it %s %s%s%.60s, ",
               is_certain   ? "changes"
               : is_changed ? "may change"
                            : "reads",
               name, *variable->object->key ? " of " : "", variable->object->key);
    if (is_changed)
        pxi_print (to, "and other processes would not see the change: ");
    else if (evidence->is_opaque)
        pxi_print (to, "which cannot be compared with its value on %s: ", worker);
    else
        pxi_print (to, "which has another value on %s: ", worker);
    print_remedy (variable, name, is_changed, to);
}

/* ---- verdicts --------------------------------------------------------------------------------- */

static pxi_bytes *list (hearing *in)
{
    char *text = NULL;
    size_t size = 0;
    FILE *to = open_memstream (&text, &size);
    if (!to)
        return NULL;
    for (size_t i = 0; i < in->of->n_uses; i++) {
        const pxi_variable *variable = in->of->uses[i].variable;
        const pxi_listed listed = {
            key_of (in, variable), variable->span.at - variable->object->info.dlpi_addr,
            variable->span.size, PXI_OWN_MACHINE, is_watched (in, &in->of->uses[i])};
        fwrite (&listed, sizeof listed, 1, to);
        fprintf (to, "%s%c%s%c", variable->object->key, 0, variable->name ? variable->name : "", 0);
    }
    const bool is_written = !ferror (to);
    pxi_bytes *bytes = fclose (to) == 0 && is_written ? pxi_bytes_copy (text, size) : NULL;
    free (text);
    return bytes;
}

static bool is_listed (const hearing *in, size_t size)
{
    bool are_same = size == in->of->n_uses * sizeof (pxi_described);
    for (size_t i = 0; are_same && i < in->of->n_uses; i++)
        are_same = described_at (in, i).key == key_of (in, in->of->uses[i].variable);
    return are_same;
}

/* The reason names a neighbour only if no variable that the code names is as bad. */
static void weigh (hearing *in, const char *worker, pxi_judgement *judgement)
{
    bool is_building = false, is_named = false;
    for (size_t i = 0; i < in->of->n_uses; i++) {
        const pxi_evidence one = evidence_of (in, i);
        is_building |= one.is_built && one.may_be_written && !one.is_equal && !one.is_changed;
    }
    for (size_t i = 0;
         i < in->of->n_uses && (judgement->verdict != PXI_VERDICT_DIFFERS || !is_named); i++) {
        const pxi_variable *variable = in->of->uses[i].variable;
        pxi_evidence one = evidence_of (in, i);
        one.is_building = is_building;
        one.is_read_outside = one.is_changed && !one.is_equal && !is_in_function (variable->name) &&
                              is_read_outside (in, variable);
        const pxi_verdict_kind verdict = pxi_verdict_of (in->circumstances, &one);
        if (!verdict || verdict < judgement->verdict || (verdict == judgement->verdict && is_named))
            continue;
        is_named = in->of->uses[i].access & PXI_ACCESS_NAMED;
        judgement->verdict = verdict;
        judgement->may_catch_up =
            verdict == PXI_VERDICT_UNSURE && one.is_changed && !in->circumstances->is_homeless;
        explain (&in->of->uses[i], &one, worker,
                 &(pxi_printer){judgement->why, sizeof judgement->why, 0});
    }
}

void pxi_variables_judge (pxi_variables *variables, uint32_t task, const pxi_circumstances *of,
                          const char *worker, const void *description, size_t size,
                          pxi_judgement *judgement)
{
    pxi_variables_lock (variables);
    const uint32_t version = variables->version;
    hearing in = {variables, task, pxi_variables_of (variables, task), of, description, false};
    *judgement = (pxi_judgement){.version = version};
    if (!is_listed (&in, size)) {
        judgement->verdict = PXI_VERDICT_UNLISTED;
        judgement->list = list (&in);
    }
    if (in.of->foreign) {
        judgement->verdict = PXI_VERDICT_DIFFERS;
        pxi_format (judgement->why, sizeof judgement->why,
                    "it reads %s, which other hosts do not get: pass the values as input",
                    in.of->foreign);
    } else if (variables->objects.lacks_memory || (judgement->verdict && !judgement->list)) {
        judgement->verdict = PXI_VERDICT_DIFFERS;
        pxi_format (judgement->why, sizeof judgement->why,
                    "its variables cannot be compared with those on %s: memory is short, or /proc "
                    "is not mounted",
                    worker);
    } else if (!judgement->verdict) {
        weigh (&in, worker, judgement);
    }
    pthread_mutex_unlock (&variables->lock);
}
