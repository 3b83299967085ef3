/* Follows the paths through a function, to find what it does first or last with a thread-local variable. */
#include "snapshot/code/functions.h"

enum {
    READS = 1,
    ESCAPES = 2,
    UNKNOWN = READS | ESCAPES
}; /* what some path does without a store */
enum { DEPTH_MAX = 12, STEPS_MAX = 1 << 18, EPILOGUE_SIZE = 48 };

typedef struct walk {
    pxi_extent bytes;
    size_t n_steps;
} walk;

/* The paths of one function. */
typedef struct paths {
    const pxi_function *function;
    unsigned depth, found;
    bool has_setter; /* a callee always stores */
    bool *is_seen;   /* for each byte of the code */
    uintptr_t *pending;
    size_t n_pending;
} paths;

static unsigned walk_function (walk *of, const pxi_function *function, unsigned depth);

/* Return whether the path ends at an instruction, because that uses the bytes. */
static bool meets_use (const walk *of, paths *in, uintptr_t at)
{
    bool is_set = false;
    PXI_EACH_OF (use, in->function->uses, in->function->n_uses) {
        if (use->at != at || use->bytes.end <= of->bytes.begin || use->bytes.begin >= of->bytes.end)
            continue;
        in->found |= use->access & PXI_ACCESS_READ ? READS : 0;
        is_set |= use->access == PXI_ACCESS_WRITE && use->bytes.begin <= of->bytes.begin &&
                  use->bytes.end >= of->bytes.end;
    }
    return is_set || (in->found & READS);
}

/* Return whether a path continues after a call, or after a jump to another function. */
static bool passes_call (walk *of, paths *in, const pxi_instruction *one)
{
    unsigned found = one->flow == PXI_FLOW_CALL || one->target || one->address ? ESCAPES : UNKNOWN;
    PXI_EACH_OF (link, in->function->links, in->function->n_links) {
        if (link->at == one->at)
            found = one->target > link->to->at && one->target < link->to->end
                        ? UNKNOWN
                        : walk_function (of, link->to, in->depth + 1);
    }
    in->has_setter |= !found;
    in->found |= one->flow == PXI_FLOW_CALL ? found & READS : found;
    return one->flow == PXI_FLOW_BRANCH || (one->flow == PXI_FLOW_CALL && found == ESCAPES);
}

static void walk_path (walk *of, paths *in, uintptr_t at)
{
    const pxi_function *function = in->function;
    for (pxi_instruction one; at < function->end && !in->is_seen[at - function->at];
         at = one.next) {
        in->is_seen[at - function->at] = true;
        if (++of->n_steps > STEPS_MAX || !pxi_code_decode (at, function->end, &one)) {
            in->found = UNKNOWN;
            return;
        }
        const bool is_within =
            one.flow != PXI_FLOW_CALL && one.target >= function->at && one.target < function->end;
        if (is_within && !PXI_ARRAY_APPEND (in->pending, in->n_pending, one.target))
            in->found = UNKNOWN;
        in->found |= one.flow == PXI_FLOW_RETURN ? ESCAPES : 0;
        if (meets_use (of, in, at) || one.flow == PXI_FLOW_RETURN ||
            (is_within && one.flow == PXI_FLOW_JUMP) ||
            (one.flow != PXI_FLOW_NEXT && !is_within && !passes_call (of, in, &one)))
            return;
    }
}

/* The templates of the C++ headers call the body for a range of items, which is never empty. */
static unsigned walk_function (walk *of, const pxi_function *function, unsigned depth)
{
    paths in = {function, depth, .is_seen = calloc (function->end - function->at, sizeof (bool))};
    if (!in.is_seen || depth > DEPTH_MAX)
        in.found = UNKNOWN;
    else
        walk_path (of, &in, function->at);
    while (in.n_pending && !(in.found & READS))
        walk_path (of, &in, in.pending[--in.n_pending]);
    free (in.pending);
    free (in.is_seen);
    return in.has_setter && pxi_function_is_of_headers (function) ? in.found & READS : in.found;
}

bool pxi_function_sets_first (const pxi_function *function, pxi_extent bytes, bool is_needed)
{
    return !(walk_function (&(walk){bytes, 0}, function, 0) & (is_needed ? UNKNOWN : READS));
}

/* A function without a loop is an accessor, and not the computation that a buffer is for. One with a loop may construct
 * the variable first, but then returns its address at once. */
bool pxi_function_exposes (const pxi_function *function, const pxi_storage_use *use)
{
    if (!function->has_loop || use->access != PXI_ACCESS_TAKEN)
        return !function->has_loop;
    pxi_instruction one;
    pxi_code_decode (use->at, function->end, &one);
    const uintptr_t resolver = one.address ? one.next : 0; /* the call of __tls_get_addr () */
    while (one.next < use->at + EPILOGUE_SIZE && one.next < function->end &&
           pxi_code_decode (one.next, function->end, &one)) {
        if (one.at != resolver && one.flow != PXI_FLOW_NEXT &&
            (one.flow != PXI_FLOW_BRANCH || one.target <= one.at))
            break;
    }
    return one.flow == PXI_FLOW_RETURN;
}
