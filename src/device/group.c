/* A master splits a range before any compiler has seen the kernel, and may have no OpenCL at all. So it evaluates the
 * first argument of reqd_work_group_size itself: integer arithmetic on literals, macros, -D options and enumerators.
 *
 * Conditional compilation may depend on the device, so it is not evaluated. Every definition of a name is tried, and
 * the result is the least common multiple. helper/program.c refuses a kernel whose compiled size does not divide it. */
#include "device/group.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "device/constant.h"

#define ATTRIBUTE "reqd_work_group_size"

enum {
    STEPS_MAX = 256,     /* tokens visited for one expression; ends recursive macros */
    CHOICES_MAX = 64,    /* combinations of definitions that are tried */
    VALUE_MAX = 1 << 20, /* of a size */
};

/* ---- expressions ----------------------------------------------------------------------------- */

typedef struct group_expression {
    const pxi_tokens *all;
    uint64_t choice;    /* the definition to use for each name, as digits of a mixed radix */
    uint64_t n_choices; /* product of these radices */
    pxi_token tokens[2 * STEPS_MAX]; /* after expansion; a step adds at most two */
    uint32_t n_tokens, n_steps;
    bool failed;
} group_expression;

/* Return the chosen definition of a name; NULL = there is none. */
static const pxi_token *choose (group_expression *of, const pxi_token *name)
{
    const pxi_token *found[CHOICES_MAX];
    uint32_t n = 0;
    for (size_t i = 0; i < of->all->n && n < CHOICES_MAX; i++) {
        const pxi_token *token = &of->all->at[i];
        if (token->is_defined && token->size == name->size &&
            memcmp (token->text, name->text, name->size) == 0)
            found[n++] = token;
    }
    if (!n || of->n_choices * n > CHOICES_MAX)
        return NULL;
    const pxi_token *chosen = found[of->choice / of->n_choices % n];
    of->n_choices *= n;
    return chosen;
}

/* Append the expression at `token`, with each name replaced by its definition. */
static void expand (group_expression *to, const pxi_token *token)
{
    static const pxi_token left = {.text = "(", .size = 1}, right = {.text = ")", .size = 1};
    for (int depth = 0; !pxi_token_is_any (token, depth ? ";" : ",;})"); token++) {
        to->failed |= ++to->n_steps > STEPS_MAX;
        if (to->failed)
            return;
        depth += pxi_token_is (token, "(") - pxi_token_is (token, ")");
        const pxi_token *name = choose (to, token);
        if (!name) {
            to->tokens[to->n_tokens++] = *token;
        } else if (name->in_directive) {
            expand (to, name + 1);
        } else {
            to->tokens[to->n_tokens++] = left;
            expand (to, name + 2);
            to->tokens[to->n_tokens++] = right;
        }
    }
}

/* ---- the attribute --------------------------------------------------------------------------- */

static uint64_t common_multiple (uint64_t a, uint64_t b)
{
    uint64_t multiple = a;
    while (multiple % b && multiple <= VALUE_MAX)
        multiple += a;
    return multiple <= VALUE_MAX ? multiple : PXI_GROUP_UNKNOWN;
}

/* Return a common multiple of all values that the expression at `token` may have. */
static uint64_t items_of (const pxi_tokens *all, const pxi_token *token)
{
    uint64_t n_items = 1;
    for (uint64_t choice = 0, n_choices = 1; choice < n_choices; choice++) {
        group_expression one = {.all = all, .choice = choice, .n_choices = 1};
        expand (&one, token);
        int64_t value = 0;
        const bool is_known = !one.failed &&
                              pxi_constant_evaluate (one.tokens, one.n_tokens, &value) &&
                              value > 0 && value <= VALUE_MAX;
        n_items = common_multiple (is_known ? (uint64_t)value : PXI_GROUP_UNKNOWN, n_items);
        n_choices = one.n_choices > n_choices ? one.n_choices : n_choices;
    }
    return n_items;
}

static bool ends_declaration (const pxi_token *token)
{
    return !token->in_directive && pxi_token_is_any (token, ";{}");
}

static bool declares (const pxi_tokens *all, size_t at, const char *kernel)
{
    return !all->at[at].in_directive && pxi_token_is (&all->at[at], kernel) &&
           pxi_token_is (&all->at[at + 1], "(");
}

/* Return whether the attribute at `at` may be the kernel's. Macros can hide the declaration that it belongs to. */
static bool may_apply (const pxi_tokens *all, size_t at, const char *kernel)
{
    size_t first = at, last = at;
    bool is_elsewhere = false;
    while (first && !ends_declaration (&all->at[first]))
        first--;
    while (last < all->n && !ends_declaration (&all->at[last]))
        last++;
    for (size_t i = 0; i + 1 < all->n; i++) {
        if (!declares (all, i, kernel))
            continue;
        if (first <= i && i < last)
            return true;
        is_elsewhere = true;
    }
    return all->at[at].in_directive || !is_elsewhere;
}

uint64_t pxi_group_items (const char *source, size_t source_size, const char *options,
                          const char *kernel)
{
    pxi_tokens all = {0};
    uint64_t n_items = 1;
    options = options ? options : "";
    if (!memmem (source, source_size, ATTRIBUTE, strlen (ATTRIBUTE)) &&
        !strstr (options, ATTRIBUTE))
        return 1;
    pxi_tokens_add_options (&all, options);
    pxi_tokens_add_source (&all, source, source_size);
    for (size_t i = 0; i + 2 < all.n && !all.failed; i++) {
        const pxi_token *token = &all.at[i];
        if ((pxi_token_is (token, ATTRIBUTE) || pxi_token_is (token, "__" ATTRIBUTE "__")) &&
            pxi_token_is (token + 1, "(") && may_apply (&all, i, kernel))
            /* NOLINTNEXTLINE(*.Malloc): the tokens are freed below */
            n_items = common_multiple (items_of (&all, token + 2), n_items);
    }
    free (all.at);
    return all.failed ? 0 : n_items;
}
