/* The edges of a unit are found when a search first reaches it, and are kept. */
#include "module/variables/search.h"

#include <string.h>

#include "module/imports.h"
#include "module/load.h"
#include "module/scratch.h"

enum {
    AHEAD_MAX = 64,   /* bytes before an array at which a base address may point */
    ANCHOR_MAX = 256, /* bytes before an anchor that it reaches */
    ARRAY_MIN = 32,   /* smaller variables are not walked through */
    NUMBERS_MAX = 256,
    PIECE_MAX = 128, /* a larger piece of a stripped file may be an array of its own */
    STUB_SIZE = 16,
    TABLE_MAX = 4096, /* bytes of a table of addresses without a symbol */
};

/* The unit whose edges are being found. */
typedef struct linking {
    pxi_objects *objects;
    pxi_unit *from;
    uint64_t numbers[NUMBERS_MAX]; /* magnitudes in its code that may be the size of an array */
    size_t n_numbers;
} linking;

static bool is_data (const pxi_unit *unit)
{
    return unit->kind == PXI_UNIT_VARIABLE || unit->kind == PXI_UNIT_SENT ||
           unit->kind == PXI_UNIT_COPY;
}

PXI_UNCHECKED static uintptr_t word_at (uintptr_t at)
{
    return *(const volatile uintptr_t *)at;
}

/* Return the private file that contains the address, divided; NULL = there is none. */
static pxi_object *object_at (pxi_objects *objects, uintptr_t address)
{
    pxi_object *object = pxi_object_at (objects, address);
    if (!object || !pxi_object_is_private (object))
        return NULL;
    pxi_object_divide (objects, object);
    return object;
}

static pxi_unit *unit_at (const pxi_object *object, uintptr_t address)
{
    const size_t index = pxi_unit_index (object, address);
    return index < object->n_units && object->units[index].at <= address ? &object->units[index]
                                                                         : NULL;
}

/* ---- edges ------------------------------------------------------------------------------------ */

static void link_unit (const linking *in, pxi_unit *to, uint8_t access)
{
    pxi_unit *from = in->from;
    if (to != from && to->kind != PXI_UNIT_IGNORED)
        in->objects->lacks_memory |=
            !PXI_ARRAY_APPEND (from->edges, from->n_edges, (pxi_edge){to, access});
}

/* Link the variables from `begin` to `end`. */
static void link_data (const linking *in, const pxi_object *object, uintptr_t begin, uintptr_t end,
                       uint8_t access)
{
    for (size_t i = pxi_unit_index (object, begin);
         i < object->n_units && object->units[i].at < end; i++) {
        if (is_data (&object->units[i]) && object->units[i].kind != PXI_UNIT_COPY)
            link_unit (in, &object->units[i], access);
    }
}

static bool has_number (const linking *in, uint64_t number)
{
    bool found = in->n_numbers == NUMBERS_MAX;
    for (size_t i = 0; i < in->n_numbers; i++)
        found |= in->numbers[i] == number;
    return found;
}

/* A compiler may address an array from its end, or from shortly before its beginning. */
static void link_neighbours (const linking *in, const pxi_object *object, pxi_reference to)
{
    if (!object->units)
        return;
    const size_t index = pxi_unit_index (object, to.address);
    const pxi_unit *own = unit_at (object, to.address);
    pxi_unit *before = index ? &object->units[index - 1] : NULL;
    if (before && is_data (before) && before->at + before->size == to.address &&
        (!own || (before->size >= ARRAY_MIN && has_number (in, before->size))))
        link_unit (in, before, to.access);
    const bool is_named = own && own->at == to.address && own->size > sizeof (uintptr_t);
    const uintptr_t end = to.address + (own && own->at == to.address ? 2 * own->size : AHEAD_MAX);
    for (size_t i = index + (own != NULL); !is_named && i < object->n_units; i++) {
        pxi_unit *next = &object->units[i];
        if (next->at > end && (own || i > index))
            break;
        if (is_data (next) && next->size >= ARRAY_MIN &&
            pxi_object_is_writable (object, to.address))
            link_unit (in, next, to.access);
    }
}

/* Without bounds, a base address reaches all the variables after it. __dso_handle points to itself. */
static void link_base (const linking *in, const pxi_object *object, pxi_reference to)
{
    const pxi_unit *own = unit_at (object, to.address);
    const bool is_writable = pxi_object_is_writable (object, to.address);
    const bool is_anchor = PXI_CODE_HAS_ANCHORS && in->from->kind == PXI_UNIT_CODE;
    if (is_writable && (is_anchor || (own && own->kind == PXI_UNIT_VARIABLE && !own->name)))
        link_data (in, object, to.address - (is_anchor ? ANCHOR_MAX : 0), object->end,
                   to.access | (is_anchor ? 0 : PXI_ACCESS_ASSUMED));
    if (!own || own->kind != PXI_UNIT_COPY)
        link_neighbours (in, object, to);
}

static void link_address (const linking *in, pxi_reference to);

/* Follow the addresses in constants without a symbol, up to the first word that is none. */
static void link_table (const linking *in, const pxi_object *object, uintptr_t at, size_t size)
{
    const bool has_addresses =
        !object->info.dlpi_addr || pxi_segment_at (&object->info, PT_GNU_RELRO, at);
    for (const uintptr_t end = at + size; has_addresses && at % sizeof at == 0 && at < end;
         at += sizeof at) {
        if (!pxi_segment_at (&object->info, PT_LOAD, at + sizeof at - 1) || unit_at (object, at))
            return;
        const uintptr_t word = word_at (at);
        const pxi_object *target = object_at (in->objects, word);
        const pxi_unit *unit = target ? unit_at (target, word) : NULL;
        if (unit)
            link_address (in, (pxi_reference){word, PXI_ACCESS_TAKEN, 1});
        else if (word && !pxi_object_at (in->objects, word))
            return;
    }
}

/* Link the unit that a jump or the address of a function leads to. Return false if the address is not in code. */
static bool link_code (const linking *in, pxi_object *object, pxi_reference to)
{
    const ElfW (Phdr) *part = pxi_segment_at (&object->info, PT_LOAD, to.address);
    pxi_unit *unit = unit_at (object, to.address);
    if (!part || !(part->p_flags & PF_X) || (unit && unit->kind == PXI_UNIT_CONSTANT))
        return false;
    const bool has_room = pxi_segment_at (&object->info, PT_LOAD, to.address + STUB_SIZE) == part;
    const uintptr_t word = has_room || !unit ? pxi_code_stub ((const uint8_t *)to.address) : 0;
    if (word && pxi_object_at (in->objects, word) == object)
        link_address (in, (pxi_reference){word, PXI_ACCESS_READ, sizeof word});
    else if (unit && (unit->at == to.address || to.access == PXI_ACCESS_JUMP))
        link_unit (in, unit, PXI_ACCESS_JUMP);
    else if (!unit && (to.access == PXI_ACCESS_JUMP || object->is_stripped))
        link_data (in, object, object->begin, object->end, PXI_ACCESS_TAKEN);
    return unit || word || to.access == PXI_ACCESS_JUMP;
}

static void link_address (const linking *in, pxi_reference to)
{
    pxi_object *object = object_at (in->objects, to.address);
    if (!object || link_code (in, object, to) || to.access == PXI_ACCESS_JUMP)
        return;
    pxi_unit *unit = unit_at (object, to.address);
    const bool is_writable = pxi_object_is_writable (object, to.address);
    if (is_writable && to.address % sizeof to.address == 0 &&
        pxi_object_is_writable (object, to.address + sizeof to.address - 1) && unit &&
        !unit->name && word_at (to.address) == to.address && unit->size <= 2 * sizeof to.address &&
        unit[-1].kind != PXI_UNIT_VARIABLE)
        return; /* __dso_handle */
    if (unit)
        link_unit (in, unit, to.access | PXI_ACCESS_NAMED);
    else if (!is_writable)
        link_table (in, object, to.address, to.access & PXI_ACCESS_INDEXED ? TABLE_MAX : 1);
    if (to.access & PXI_ACCESS_INDEXED)
        link_base (in, object, to);
    else if (unit && !unit->name)
        link_data (in, object, unit->at + unit->size, to.address + to.size, to.access);
}

static void take_number (void *context, pxi_reference reference)
{
    linking *in = context;
    const uint64_t number = (int64_t)reference.address < 0 ? -reference.address : reference.address;
    if (!reference.access && number >= ARRAY_MIN && !has_number (in, number))
        in->numbers[in->n_numbers++] = number;
}

static void take_reference (void *context, pxi_reference reference)
{
    const linking *in = context;
    if (reference.access && reference.address - in->from->at >= in->from->size)
        link_address (in, reference);
}

static void find_edges (pxi_objects *objects, pxi_unit *unit)
{
    linking in;
    if (unit->has_edges)
        return;
    unit->has_edges = true;
    in.objects = objects;
    in.from = unit;
    in.n_numbers = 0;
    if (unit->kind == PXI_UNIT_CODE) {
        const pxi_code code = pxi_unit_code (unit->object, unit->at, unit->size);
        if (pxi_code_references (&code, take_number, &in))
            pxi_code_references (&code, take_reference, &in);
        else
            link_data (&in, unit->object, unit->object->begin, unit->object->end, PXI_ACCESS_TAKEN);
    } else if (unit->kind == PXI_UNIT_LINK) {
        uintptr_t target = word_at (unit->at);
        const pxi_unit *stub = unit_at (unit->object, target);
        const bool is_bound =
            pxi_object_at (objects, target) != unit->object || (stub && stub->name);
        target = is_bound ? target : pxi_imports_function (unit->name);
        link_address (&in, (pxi_reference){target, PXI_ACCESS_TAKEN, 1});
    } else if (unit->kind == PXI_UNIT_CONSTANT) {
        const bool has_addresses =
            !unit->object->info.dlpi_addr ||
            (pxi_segment_at (&unit->object->info, PT_LOAD, unit->at)->p_flags & PF_W);
        for (size_t at = -unit->at % sizeof at; has_addresses && at + sizeof at <= unit->size;
             at += sizeof at)
            link_address (&in, (pxi_reference){word_at (unit->at + at), PXI_ACCESS_TAKEN, 1});
    }
}

/* ---- searches --------------------------------------------------------------------------------- */

/* Return what a symbol of the C or C++ library stands for, if no other process can have that. */
static const char *foreign_of (const char *name)
{
    static const char *const inputs[] = {"stdin", "_ZSt3cin",       "_ZSt4wcin",     "getchar",
                                         "scanf", "__isoc99_scanf", "__isoc23_scanf"};
    for (size_t i = 0; i < sizeof inputs / sizeof *inputs; i++) {
        if (strcmp (name, inputs[i]) == 0)
            return "standard input";
    }
    return strcmp (name + strspn (name, "_"), "environ") == 0 ? "the whole environment" : NULL;
}

static void visit (pxi_search *search, pxi_unit *unit, uint8_t access)
{
    if (unit->mark == search->mark) {
        unit->access |= access;
        return;
    }
    unit->mark = search->mark;
    unit->access = access;
    if ((unit->kind == PXI_UNIT_COPY || unit->kind == PXI_UNIT_LINK) && !*unit->object->key &&
        !search->foreign)
        search->foreign = foreign_of (unit->name);
    if (unit->kind == PXI_UNIT_COPY && !unit->has_edges &&
        !pxi_objects_provide (search->objects, unit->name) &&
        pxi_object_is_writable (unit->object, unit->at))
        unit->kind = PXI_UNIT_VARIABLE;
    search->objects->lacks_memory |= !PXI_ARRAY_APPEND (search->visited, search->n_visited, unit);
}

static void visit_edges (pxi_search *search, const pxi_unit *from)
{
    for (uint32_t i = 0; i < from->n_edges; i++) {
        if (!from->edges[i].to->object->is_gone)
            visit (search, from->edges[i].to, from->edges[i].access);
    }
}

void pxi_search_address (pxi_search *search, uintptr_t address)
{
    pxi_unit start = {.kind = PXI_UNIT_CONSTANT};
    link_address (&(linking){.objects = search->objects, .from = &start},
                  (pxi_reference){address, PXI_ACCESS_TAKEN, 1});
    visit_edges (search, &start);
    free (start.edges);
    while (search->n_done < search->n_visited) {
        pxi_unit *unit = search->visited[search->n_done++];
        find_edges (search->objects, unit);
        visit_edges (search, unit);
    }
}

void pxi_search_task (pxi_search *search, uint32_t task)
{
    const pxi_module *module = search->objects->module;
    pxi_search_address (search, (uintptr_t)module->task_functions[task]);
    pxi_search_address (search, (uintptr_t)module->task_calls[task]);
    if (module->range_of[task])
        pxi_search_address (search, (uintptr_t)module->range_of[task]->run);
}

static void restart (pxi_search *search)
{
    search->mark++;
    search->n_visited = search->n_done = 0;
    search->foreign = NULL;
}

/* The value that travels with a job is outdated once a task assigns to the variable. */
static void find_stores (pxi_search *search)
{
    const pxi_module *module = search->objects->module;
    restart (search);
    for (uint32_t i = 0; module->n_globals && i < module->n_tasks; i++)
        pxi_search_task (search, i);
    for (size_t i = 0; i < search->n_visited; i++) {
        for (uint32_t k = 0; k < search->visited[i]->n_edges; k++) {
            const pxi_edge *edge = &search->visited[i]->edges[k];
            if (edge->to->kind == PXI_UNIT_SENT && (edge->access & PXI_ACCESS_WRITE) &&
                !(edge->access & PXI_ACCESS_ASSUMED))
                edge->to->kind = PXI_UNIT_VARIABLE;
        }
    }
    search->has_stores = true;
}

void pxi_search_begin (pxi_search *search)
{
    pxi_objects_update (search->objects);
    if (!search->has_stores)
        find_stores (search);
    restart (search);
}

bool pxi_search_has (pxi_search *search, uintptr_t address)
{
    const pxi_object *object = object_at (search->objects, address);
    const pxi_unit *unit = object ? unit_at (object, address) : NULL;
    return unit && unit->mark == search->mark;
}

static int by_place (const void *a, const void *b)
{
    const pxi_unit *left = ((const pxi_found *)a)->unit, *right = ((const pxi_found *)b)->unit;
    if (left->object != right->object)
        return strcmp (left->object->key, right->object->key);
    return left->at < right->at ? -1 : left->at > right->at;
}

/* In a stripped file, other adjacent pieces are joined: they may be the fields of one struct. */
static bool is_whole (const pxi_unit *unit)
{
    const uint8_t taken = PXI_ACCESS_NAMED | PXI_ACCESS_INDEXED;
    return unit->name || (unit->size >= PIECE_MAX && unit->at % ARRAY_MIN == 0 &&
                          (unit->access & taken) == taken);
}

pxi_found *pxi_search_variables (pxi_search *search, size_t *n)
{
    pxi_found *all = NULL;
    size_t n_all = 0;
    for (size_t i = 0; i < search->n_visited; i++) {
        const pxi_unit *unit = search->visited[i];
        if (unit->kind == PXI_UNIT_VARIABLE)
            search->objects->lacks_memory |=
                !PXI_ARRAY_APPEND (all, n_all, (pxi_found){unit, unit->size, unit->access});
    }
    if (n_all)
        qsort (all, n_all, sizeof *all, by_place);
    *n = 0;
    for (size_t i = 0; i < n_all; i++) {
        pxi_found *last = *n ? &all[*n - 1] : NULL;
        if (!last || is_whole (last->unit) || is_whole (all[i].unit) ||
            last->unit->at + last->size != all[i].unit->at) {
            all[(*n)++] = all[i];
            continue;
        }
        last->size += all[i].size;
        last->access |= all[i].access;
    }
    return all;
}

/* ---- other code ------------------------------------------------------------------------------- */

static void mark_initializers (const pxi_object *object)
{
    const uintptr_t begin = pxi_dynamic_address (&object->info, DT_INIT_ARRAY);
    const size_t size = begin ? pxi_dynamic_number (&object->info, DT_INIT_ARRAYSZ) : 0;
    for (size_t at = 0; at < size; at += sizeof at) {
        pxi_unit *unit = unit_at (object, word_at (begin + at));
        if (unit)
            unit->is_initializer = true;
    }
}

static bool reads (pxi_objects *objects, pxi_unit *function, uintptr_t at, size_t size)
{
    if (function->is_initializer || (function->name && strstr (function->name, "__static_init")))
        return false;
    find_edges (objects, function);
    for (uint32_t i = 0; i < function->n_edges; i++) {
        if ((function->edges[i].access & (PXI_ACCESS_READ | PXI_ACCESS_ASSUMED)) ==
                PXI_ACCESS_READ &&
            function->edges[i].to->at - at < size)
            return true;
    }
    return false;
}

/* The templates of the C++ headers have copies of a task's code, for running it without a subtask. */
static bool is_outside (const pxi_search *search, const pxi_unit *unit)
{
    return unit->mark != search->mark && (!unit->name || strncmp (unit->name, "_ZN2px", 6) != 0);
}

/* Other files get at a variable through a word of the linker. */
bool pxi_search_is_read (pxi_search *search, uintptr_t at, size_t size, bool anywhere)
{
    for (pxi_object *object = search->objects->first; object; object = object->next) {
        if (object->is_gone || !object->is_divided)
            continue;
        mark_initializers (object);
        for (size_t i = 0; i < object->n_units; i++) {
            pxi_unit *unit = &object->units[i];
            if ((unit->kind == PXI_UNIT_CODE || unit->kind == PXI_UNIT_LINK) &&
                (anywhere || is_outside (search, unit)) && reads (search->objects, unit, at, size))
                return true;
        }
    }
    return false;
}

void pxi_search_fini (pxi_search *search)
{
    free (search->visited);
}
