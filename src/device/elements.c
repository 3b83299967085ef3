/* A type consists of the built-in types that its name leads to, through typedefs and structs. The places of
 * struct members are not computed. Instead, a difference counts as rounding if both values are close as any of these
 * types. Small integers read as subnormal numbers or NaNs, so beside integers such values must be identical. */
#include "device/elements.h"

#include <math.h>
#include <stdio.h>

#include "device/range.h"

enum { NAMES_MAX = 256 };

typedef struct type_search {
    pxi_token_span code;
    const pxi_token *names[NAMES_MAX]; /* that the type leads to */
    uint32_t n_names;
    pxi_type type;
} type_search;

static uint32_t builtin_kinds (const pxi_token *token)
{
    static const char *const names[] = {"float",    "double", "char",   "uchar", "short",
                                        "ushort",   "int",    "uint",   "long",  "ulong",
                                        "unsigned", "half",   "signed", "enum"};
    pxi_token stem = *token;
    while (stem.size && strchr ("0123456789", stem.text[stem.size - 1]))
        stem.size--;
    const uint32_t triples = token->text[token->size - 1] == '3' ? PXI_HAS_TRIPLES : 0;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (pxi_token_is (&stem, names[i]))
            return i == 0   ? PXI_HAS_FLOATS | triples
                   : i == 1 ? PXI_HAS_DOUBLES | triples
                            : PXI_HAS_INTEGERS;
    }
    return 0;
}

static void add_name (type_search *search, const pxi_token *token)
{
    pxi_type *type = &search->type;
    type->is_pointer |= pxi_token_is (token, "*");
    if (!pxi_token_is_word (token))
        return;
    const uint32_t kinds = builtin_kinds (token);
    if (kinds)
        snprintf (type->name, sizeof type->name, "%.*s", (int)token->size, token->text);
    type->kinds |= kinds;
    bool is_new = !kinds && search->n_names < NAMES_MAX;
    for (uint32_t i = 0; i < search->n_names && is_new; i++)
        is_new = !pxi_tokens_are_same (search->names[i], token);
    if (is_new)
        search->names[search->n_names++] = token;
}

/* Return the semicolon that ends a declaration. */
static const pxi_token *end_of (const pxi_token *token, const pxi_token *end)
{
    for (int depth = 0; token < end && (depth > 0 || !pxi_token_is (token, ";")); token++)
        depth += pxi_token_is (token, "{") - pxi_token_is (token, "}");
    return token;
}

static bool begins_definition (const pxi_token *token, const pxi_token *end, const pxi_token *name)
{
    if (pxi_token_is (token, "typedef"))
        return pxi_tokens_are_same (end_of (token, end) - 1, name);
    return (pxi_token_is (token, "struct") || pxi_token_is (token, "union")) &&
           pxi_tokens_are_same (token + 1, name) && pxi_token_is (token + 2, "{");
}

static void add_definitions (type_search *search, const pxi_token *name)
{
    const pxi_token *end = search->code.end;
    for (const pxi_token *first = search->code.first; end - first > 2; first++) {
        if (!begins_definition (first, end, name))
            continue;
        for (const pxi_token *token = first, *last = end_of (first, end); token < last; token++)
            add_name (search, token);
    }
}

pxi_type pxi_type_of (pxi_token_span code, const char *kernel, uint32_t parameter)
{
    type_search search = {.code = code};
    for (const pxi_token *name; (name = pxi_tokens_next_function (&code));) {
        if (!pxi_token_is (name, kernel))
            continue;
        const pxi_token_span words = pxi_tokens_item (name + 1, code.end, parameter);
        for (const pxi_token *token = words.first; token != words.end; token++) {
            search.type.is_pointer |= pxi_token_is (token, "[");
            add_name (&search, token);
        }
    }
    for (uint32_t i = 0; i < search.n_names; i++)
        add_definitions (&search, search.names[i]);
    return search.type;
}

/* If a missing header hides the type, it may consist of any type in the source. */
uint32_t pxi_elements_of (const pxi_source *source, uint32_t parameter)
{
    pxi_preprocessed code = pxi_preprocess (source);
    const pxi_token_span all = pxi_tokens_span (&code.tokens);
    uint32_t kinds = pxi_type_of (all, source->kernel, parameter).kinds;
    const bool is_hidden = !kinds;
    for (const pxi_token *token = all.first; token != all.end && is_hidden; token++)
        kinds |= pxi_token_is_word (token) ? builtin_kinds (token) : 0;
    pxi_preprocessed_fini (&code);
    return kinds | (is_hidden ? PXI_HAS_INTEGERS : 0);
}

static bool is_normal (const char *bytes, size_t size)
{
    union {
        float f;
        double d;
    } number = {0};
    memcpy (&number, bytes, size);
    return size == sizeof (float) ? isnormal (number.f) : isnormal (number.d);
}

double pxi_elements_scale (uint32_t kinds, const void *elements, size_t size)
{
    const uint32_t type = kinds & ~(uint32_t)PXI_HAS_TRIPLES;
    const size_t each = type == PXI_HAS_FLOATS ? sizeof (float) : sizeof (double);
    double scale = 0;
    for (size_t i = 0; (type == PXI_HAS_FLOATS || type == PXI_HAS_DOUBLES) && i < size / each;
         i++) {
        const double value = fabs (type == PXI_HAS_FLOATS ? (double)((const float *)elements)[i]
                                                          : ((const double *)elements)[i]);
        if (isfinite (value) && value > scale && (kinds == type || i % 4 != 3))
            scale = value;
    }
    return scale;
}

/* Compare the numbers of `size` bytes that contain the byte `at`. */
static bool are_close (uint32_t kinds, const char *device, const char *c, size_t at, size_t size,
                       double tolerance, double scale)
{
    const bool is_float = size == sizeof (float), is_mixed = kinds & PXI_HAS_INTEGERS;
    const px_arg rule = {.element_size = (uint32_t)size,
                         .number = is_float ? PX_NUMBER_FLOAT : PX_NUMBER_DOUBLE,
                         .absolute = (is_float ? 1e-30 : 1e-300) + tolerance * scale,
                         .relative = tolerance};
    if (!(kinds & (is_float ? PXI_HAS_FLOATS : PXI_HAS_DOUBLES)))
        return false;
    if (kinds & PXI_HAS_TRIPLES && at / size % 4 == 3)
        return true;
    at -= at % size;
    return (!is_mixed || is_normal (c + at, size)) &&
           pxi_range_compare (&rule, device + at, c + at, size) == UINT64_MAX;
}

bool pxi_elements_are_close (uint32_t kinds, const void *device, const void *c, size_t size,
                             double tolerance, double scale)
{
    if (size % sizeof (float))
        return memcmp (device, c, size) == 0;
    for (size_t at = 0; at < size; at += sizeof (float)) {
        if (memcmp ((const char *)device + at, (const char *)c + at, sizeof (float)) != 0 &&
            !are_close (kinds, device, c, at, sizeof (float), tolerance, scale) &&
            (size % sizeof (double) ||
             !are_close (kinds, device, c, at, sizeof (double), tolerance, scale)))
            return false;
    }
    return true;
}
