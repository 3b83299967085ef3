/* A type consists of the built-in types that its name leads to, through typedefs, structs and macros. The places of
 * struct members are not computed. Instead, a difference counts as rounding if both values are close as any of these
 * types. Small integers read as subnormal numbers or NaNs, so beside integers such values must be identical. */
#include "device/elements.h"

#include <math.h>
#include <stdlib.h>

#include "device/range.h"
#include "device/tokens.h"

enum { NAMES_MAX = 256 };

typedef struct type_search {
    pxi_tokens all;
    const pxi_token *names[NAMES_MAX]; /* that the type leads to */
    uint32_t n_names, kinds;
} type_search;

static uint32_t builtin_kinds (const pxi_token *token)
{
    static const char *const names[] = {"float", "double", "char", "uchar", "short",    "ushort",
                                        "int",   "uint",   "long", "ulong", "unsigned", "half"};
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
    if (!pxi_token_is_word (token))
        return;
    search->kinds |= builtin_kinds (token);
    bool is_new = !builtin_kinds (token) && search->n_names < NAMES_MAX;
    for (uint32_t i = 0; i < search->n_names && is_new; i++)
        is_new = !pxi_tokens_are_same (search->names[i], token);
    if (is_new)
        search->names[search->n_names++] = token;
}

/* Return the semicolon that ends a directive or a declaration. */
static const pxi_token *end_of (const pxi_tokens *all, const pxi_token *first)
{
    const pxi_token *token = first;
    for (int depth = 0; token < all->at + all->n - 1; token++) {
        depth += pxi_token_is (token, "{") - pxi_token_is (token, "}");
        if (pxi_token_is (token, ";") &&
            (first->in_directive || (depth <= 0 && !token->in_directive)))
            break;
    }
    return token;
}

static bool begins_definition (const pxi_tokens *all, const pxi_token *token, const pxi_token *name)
{
    if (pxi_token_is (token, "typedef"))
        return pxi_tokens_are_same (end_of (all, token) - 1, name);
    if (pxi_token_is (token, "struct") || pxi_token_is (token, "union"))
        return pxi_tokens_are_same (token + 1, name) && pxi_token_is (token + 2, "{");
    return token->is_defined && token->in_directive && pxi_tokens_are_same (token, name);
}

static void add_definitions (type_search *search, const pxi_token *name)
{
    const pxi_tokens *all = &search->all;
    for (size_t i = 0; i + 2 < all->n; i++) {
        if (!begins_definition (all, &all->at[i], name))
            continue;
        for (const pxi_token *token = &all->at[i], *end = end_of (all, token); token < end; token++)
            add_name (search, token);
    }
}

static void add_parameter (type_search *search, const char *kernel, uint32_t parameter)
{
    const pxi_tokens *all = &search->all;
    size_t i = 0;
    while (i + 1 < all->n &&
           !(pxi_token_is (&all->at[i], kernel) && pxi_token_is (&all->at[i + 1], "(")))
        i++;
    int depth = 0;
    for (uint32_t index = 0; ++i < all->n;) {
        depth += pxi_token_is (&all->at[i], "(") - pxi_token_is (&all->at[i], ")");
        index += depth == 1 && pxi_token_is (&all->at[i], ",");
        if (!depth)
            break;
        if (index == parameter)
            add_name (search, &all->at[i]);
    }
}

/* If macros hide the type, it may consist of any type in the source. */
uint32_t pxi_elements_of (const pxi_source *source, uint32_t parameter)
{
    type_search search = {0};
    pxi_tokens_add_options (&search.all, source->options);
    for (const char *text = source->text; text < source->text + source->size;
         text += strlen (text) + 1)
        pxi_tokens_add_source (&search.all, text, strlen (text));
    add_parameter (&search, source->kernel, parameter);
    for (uint32_t i = 0; i < search.n_names; i++)
        add_definitions (&search, search.names[i]);
    const bool is_hidden = !search.kinds;
    for (size_t i = 0; i < search.all.n && is_hidden; i++)
        search.kinds |=
            pxi_token_is_word (&search.all.at[i]) ? builtin_kinds (&search.all.at[i]) : 0;
    free (search.all.at);
    return search.kinds | (is_hidden ? PXI_HAS_INTEGERS : 0);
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
