/* A worker's side: the variables that the submitter has listed, and whether tasks change them. Checksums are compared
 * after each run. Protecting the memory instead would make system calls fail, and conflict with signal handlers. */
#include "module/variables/state.h"

#include <string.h>

#include "module/imports.h"
#include "module/load.h"
#include "module/variables/messages.h"

/* Return the only variable of this name; NULL = there is none, or there are several. */
static const pxi_unit *find_named (pxi_objects *objects, pxi_object *object, const char *name)
{
    const pxi_unit *found = NULL;
    size_t n = 0;
    pxi_object_divide (objects, object);
    for (size_t i = 0; i < object->n_units; i++) {
        if (object->units[i].name && strcmp (object->units[i].name, name) == 0) {
            found = &object->units[i];
            n++;
        }
    }
    return n == 1 ? found : NULL;
}

/* NULL = this process has no such variable. */
static pxi_variable *resolve (pxi_variables *variables, const pxi_listed *listed, const char *file,
                              const char *name)
{
    pxi_object *object = pxi_object_named (&variables->objects, file);
    if (!object)
        return NULL;
    pxi_span span = {object->info.dlpi_addr + listed->offset, listed->size};
    if (listed->machine != PXI_OWN_MACHINE) {
        const pxi_unit *unit = find_named (&variables->objects, object, name);
        span = unit ? (pxi_span){unit->at, unit->size} : (pxi_span){0};
    }
    const ElfW (Phdr) *part = pxi_segment_at (&object->info, PT_LOAD, span.at);
    if (!part || span.size - 1 >= part->p_memsz ||
        part != pxi_segment_at (&object->info, PT_LOAD, span.at + span.size - 1))
        return NULL;
    pxi_variable *variable = pxi_variable_at (variables, object, span, NULL);
    if (variable)
        variable->is_listed = true;
    return variable;
}

/* Return the text at *at, and advance; NULL = it has no end. */
static const char *take_text (const char **at, const char *end)
{
    const char *text = *at, *nul = memchr (text, '\0', (size_t)(end - text));
    *at = nul ? nul + 1 : end;
    return nul ? text : NULL;
}

static uint64_t count_changes (const pxi_task_variables *of)
{
    uint64_t n = 0;
    for (size_t i = 0; i < of->n_watched; i++)
        n += of->watched[i].is_watched ? of->watched[i].variable->n_changes : 0;
    return n;
}

/* Other tasks may have noticed a change first, so the counts of changes are compared, not the contents. */
static void check (pxi_variables *variables, pxi_task_variables *of)
{
    of->n_checks++;
    for (size_t i = 0; i < of->n_watched; i++) {
        pxi_variable *variable = of->watched[i].variable;
        if (variable && (of->watched[i].is_watched || !variable->contents.n_spans))
            pxi_variable_check (variables, variable);
    }
    const uint64_t n_changes = count_changes (of);
    of->stamp += n_changes != of->n_changes;
    of->n_changes = n_changes;
}

bool pxi_variables_watch (pxi_variables *variables, uint32_t task, const void *list, size_t size)
{
    pxi_task_variables *of = &variables->tasks[task];
    bool is_right = true;
    pxi_variables_lock (variables);
    check (variables, of); /* for runs that have begun with the old list */
    of->n_watched = 0;
    for (const char *at = list, *end = at + size; is_right && at < end;) {
        pxi_listed listed;
        if (!(is_right = (size_t)(end - at) > sizeof listed))
            break;
        memcpy (&listed, at, sizeof listed);
        at += sizeof listed;
        const char *file = take_text (&at, end), *name = take_text (&at, end);
        pxi_variable *variable = name ? resolve (variables, &listed, file, name) : NULL;
        const pxi_use use = {variable, 0, variable && listed.is_watched, listed.key};
        is_right = name && PXI_ARRAY_APPEND (of->watched, of->n_watched, use);
    }
    of->n_changes = count_changes (of);
    pthread_mutex_unlock (&variables->lock);
    return is_right;
}

static bool is_sent (const pxi_module *module, const pxi_variable *variable)
{
    for (size_t i = 0; i < module->n_globals; i++) {
        if ((uintptr_t)module->globals[i]->address == variable->span.at)
            return true;
    }
    return false;
}

bool pxi_variables_watch_sent (pxi_variables *variables, uint32_t task)
{
    pxi_variables_lock (variables);
    check (variables, &variables->tasks[task]); /* for runs that have begun with the old list */
    pxi_task_variables *of = pxi_variables_of (variables, task);
    bool are_sent = !of->foreign && !variables->objects.lacks_memory;
    for (size_t i = 0; are_sent && i < of->n_uses; i++)
        are_sent = is_sent (variables->objects.module, of->uses[i].variable) &&
                   !of->uses[i].variable->n_changes;
    of->n_watched = are_sent ? 0 : of->n_watched;
    for (size_t i = 0; are_sent && i < of->n_uses; i++)
        are_sent = PXI_ARRAY_APPEND (of->watched, of->n_watched,
                                     (pxi_use){of->uses[i].variable, 0, true, 0});
    of->n_changes = count_changes (of);
    pthread_mutex_unlock (&variables->lock);
    return are_sent;
}

void pxi_variables_forget (pxi_variables *variables, const void *address)
{
    pthread_mutex_lock (&variables->lock);
    for (pxi_variable *variable = variables->all; variable; variable = variable->next) {
        if (variable->span.at != (uintptr_t)address)
            continue;
        pxi_contents_fini (&variable->contents);
        *variable = (pxi_variable){.next = variable->next,
                                   .span = variable->span,
                                   .name = variable->name,
                                   .object = variable->object,
                                   .is_listed = variable->is_listed};
        variables->version++;
    }
    pthread_mutex_unlock (&variables->lock);
}

static pxi_described describe (const pxi_use *use)
{
    const pxi_variable *variable = use->variable;
    if (!variable)
        return (pxi_described){.key = use->key, .flags = PXI_DESCRIBED_OPAQUE};
    if (!use->is_watched)
        return (pxi_described){use->key, variable->first, variable->first, 0};
    return (pxi_described){use->key, variable->contents.sums, variable->first,
                           (variable->contents.is_opaque ? PXI_DESCRIBED_OPAQUE : 0U) |
                               (variable->n_changes ? PXI_DESCRIBED_CHANGED : 0U) |
                               (variable->is_changed_again ? PXI_DESCRIBED_CHANGED_AGAIN : 0U)};
}

pxi_bytes *pxi_variables_describe (pxi_variables *variables, uint32_t task, uint64_t *stamp)
{
    pxi_task_variables *of = &variables->tasks[task];
    pxi_variables_lock (variables);
    check (variables, of);
    pxi_bytes *bytes = pxi_bytes_new (of->n_watched * sizeof (pxi_described));
    pxi_described *all = pxi_bytes_data (bytes);
    for (size_t i = 0; bytes && i < of->n_watched; i++)
        all[i] = describe (&of->watched[i]);
    *stamp = of->stamp;
    pthread_mutex_unlock (&variables->lock);
    return bytes;
}

uint64_t pxi_variables_stamp (pxi_variables *variables, uint32_t task)
{
    return variables->tasks[task].stamp;
}

/* One check serves all the runs that have ended before it began. */
bool pxi_variables_are_unchanged (pxi_variables *variables, uint32_t task, uint64_t stamp)
{
    pxi_task_variables *of = &variables->tasks[task];
    const uint64_t n_checks = of->n_checks;
    pxi_variables_lock (variables);
    if (of->n_checks == n_checks)
        check (variables, of);
    const bool is_unchanged = of->stamp == stamp;
    for (size_t i = 0; is_unchanged && i < of->n_watched; i++) {
        if (of->watched[i].is_watched)
            of->watched[i].variable->is_settled = of->watched[i].variable->n_changes != 0;
    }
    pthread_mutex_unlock (&variables->lock);
    return is_unchanged;
}
