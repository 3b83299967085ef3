/* The text between two directives is collected, and expanded with the macros of that moment. The result is only
 * analysed, never compiled, so errors are left to the device's compiler, and the operator # is dropped. */
#include "device/preprocess.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/number.h"
#include "device/constant.h"

enum {
    STEPS_MAX = 1 << 22, /* tokens that are read */
    DEPTH_MAX = 128,     /* of macros, includes and conditions */
    PASTED_MAX = 1 << 20 /* bytes */
};

static const char predefined[] = "#define __attribute__(...)\n"
                                 "#define _Pragma(x)\n"
                                 "#define __OPENCL_VERSION__ __OPENCL_VERSION__\n";

typedef enum truth { NO, MAYBE, YES } truth;

typedef struct macro {
    const pxi_token *name; /* in its definition */
    struct macro *other;   /* an earlier definition that may hold instead; NULL = none */
    bool is_certain, is_expanding;
} macro;

typedef struct source_file {
    size_t first, end; /* tokens */
    bool is_barred;    /* it is being read, or has #pragma once */
} source_file;

typedef struct preprocessor {
    pxi_preprocessed result;
    pxi_tokens raw, text; /* all files; the text since the last definition */
    source_file *files;   /* the options, the source, and the headers */
    size_t n_files, n_steps, n_pasted;
    macro *macros; /* by the index of their name in `raw` */
    pxi_map by_name;
    uint32_t depth, n_conditions;
    struct condition {
        truth holds, has_held; /* the present branch; an earlier one */
    } conditions[DEPTH_MAX];
} preprocessor;

static bool may_go_on (preprocessor *all)
{
    const bool may = ++all->n_steps < STEPS_MAX && all->depth < DEPTH_MAX;
    all->result.is_incomplete |= !may;
    return may;
}

static void release (preprocessor *all, pxi_tokens *tokens)
{
    all->result.tokens.failed |= tokens->failed;
    free (tokens->at);
}

/* ---- macros ---------------------------------------------------------------------------------- */

static macro *find_macro (const preprocessor *all, const pxi_token *name)
{
    return pxi_token_is_word (name) ? pxi_map_pointer (&all->by_name, pxi_token_hash (name)) : NULL;
}

static bool has_parameters (const macro *definition)
{
    const pxi_token *name = definition->name;
    return pxi_token_is (name + 1, "(") && name[1].text == name->text + name->size;
}

static const pxi_token *end_of_directive (const pxi_token *token)
{
    while (!token->is_end)
        token++;
    return token;
}

/* Return the argument that a word of a macro's body stands for; first NULL = the word is no parameter. */
static pxi_token_span argument_of (const macro *definition, const pxi_token *word,
                                   pxi_token_span arguments)
{
    const pxi_token *first = arguments.first;
    for (const pxi_token *parameter = definition->name + 2;
         has_parameters (definition) && !parameter->is_end && !pxi_token_is (parameter, ")");
         parameter++) {
        if (pxi_token_is (parameter, ".") && pxi_token_is (word, "__VA_ARGS__"))
            return (pxi_token_span){first, arguments.end};
        if (pxi_token_is_word (word) && pxi_tokens_are_same (parameter, word))
            return (pxi_token_span){first, pxi_tokens_item_end (first, arguments.end)};
        if (pxi_token_is (parameter, ",")) {
            first = pxi_tokens_item_end (first, arguments.end);
            first += first < arguments.end;
        }
    }
    return (pxi_token_span){0};
}

/* Append a token to the text of another. */
static void paste (preprocessor *all, pxi_token *left, const pxi_token *right)
{
    pxi_preprocessed *result = &all->result;
    const size_t size = left->size + right->size;
    result->pasted = result->pasted ? result->pasted : malloc (PASTED_MAX);
    result->tokens.failed |= !result->pasted;
    result->is_incomplete |= all->n_pasted + size > PASTED_MAX;
    if (!result->pasted || all->n_pasted + size > PASTED_MAX)
        return;
    char *text = result->pasted + all->n_pasted;
    memcpy (mempcpy (text, left->text, left->size), right->text, right->size);
    *left = (pxi_token){.text = text, .size = size};
    all->n_pasted += size;
}

/* NOLINTBEGIN(misc-no-recursion): DEPTH_MAX bounds it */
static void expand (preprocessor *all, pxi_token_span text, pxi_tokens *to);

/* Write the body of a macro with its arguments. */
static void substitute (preprocessor *all, const macro *definition, pxi_token_span arguments,
                        pxi_tokens *to)
{
    const pxi_token *token = definition->name + 1, *end = end_of_directive (token);
    size_t n_before = 0; /* tokens before the operands of the next ## */
    if (has_parameters (definition))
        token = pxi_tokens_closing (token, end) + 1;
    for (; token < end; token++) {
        if (pxi_token_is_among (token, "# ##"))
            continue;
        const pxi_token_span argument = argument_of (definition, token, arguments);
        const pxi_token_span text = argument.first ? argument : (pxi_token_span){token, token + 1};
        const bool is_right = pxi_token_is (token - 1, "##");
        n_before = is_right ? n_before : to->n;
        if (argument.first && !is_right && !pxi_token_is (token + 1, "##")) {
            expand (all, argument, to);
            continue;
        }
        for (const pxi_token *one = text.first; one < text.end; one++) {
            if (one == text.first && to->n > n_before && !pxi_token_is (&to->at[to->n - 1], ","))
                paste (all, &to->at[to->n - 1], one);
            else
                pxi_tokens_push (to, *one);
        }
    }
}

static void replace (preprocessor *all, macro *found, pxi_token_span arguments, pxi_tokens *to)
{
    for (const macro *definition = found; definition; definition = definition->other) {
        pxi_tokens body = {0};
        substitute (all, definition, arguments, &body);
        found->is_expanding = true;
        expand (all, pxi_tokens_span (&body), to);
        found->is_expanding = false;
        release (all, &body);
    }
}

/* A call is recognised at its parenthesis, since another macro may have produced its name. */
static void expand (preprocessor *all, pxi_token_span text, pxi_tokens *to)
{
    const size_t n_before = to->n;
    all->depth++;
    for (const pxi_token *token = text.first; token < text.end && may_go_on (all); token++) {
        const bool is_call = pxi_token_is (token, "(") && to->n > n_before;
        macro *found = find_macro (all, is_call ? &to->at[to->n - 1] : token);
        if (!found || found->is_expanding || has_parameters (found) != is_call) {
            pxi_tokens_push (to, *token);
            continue;
        }
        const pxi_token *last = is_call ? pxi_tokens_closing (token, text.end) : token;
        all->result.is_incomplete |= last == text.end;
        to->n -= is_call;
        replace (all, found, (pxi_token_span){token + is_call, last}, to);
        token = last - (last == text.end);
    }
    all->depth--;
}
/* NOLINTEND(misc-no-recursion) */

static void flush (preprocessor *all)
{
    expand (all, pxi_tokens_span (&all->text), &all->result.tokens);
    all->text.n = 0;
}

static void define (preprocessor *all, const pxi_token *name, truth holds)
{
    macro *added = &all->macros[name - all->raw.at], *earlier = find_macro (all, name);
    for (const macro *other = earlier; other && holds == MAYBE; other = other->other) {
        if (other == added) /* its header is read again */
            return;
    }
    *added = (macro){.name = name,
                     .other = holds == YES ? NULL : earlier,
                     .is_certain = holds == YES || (earlier && earlier->is_certain)};
    all->result.tokens.failed |= !pxi_map_put_pointer (&all->by_name, pxi_token_hash (name), added);
}

static void undefine (preprocessor *all, const pxi_token *name, truth holds)
{
    macro *found = find_macro (all, name);
    if (found && holds == YES)
        pxi_map_remove (&all->by_name, pxi_token_hash (name), NULL);
    else if (found)
        found->is_certain = false;
}

/* ---- conditions ------------------------------------------------------------------------------ */

static truth is_defined (const preprocessor *all, const pxi_token *name)
{
    static const char *const of_drivers[] = {"_",    "cl_",  "CL_", "CLK_", "FP_",
                                             "FLT_", "DBL_", "M_",  "POCL_"};
    const macro *found = find_macro (all, name);
    if (found)
        return found->is_certain ? YES : MAYBE;
    for (size_t i = 0; i < sizeof of_drivers / sizeof *of_drivers; i++) {
        if (pxi_token_begins_with (name, of_drivers[i]))
            return MAYBE;
    }
    return NO;
}

static truth evaluate (preprocessor *all, const pxi_token *token)
{
    static const pxi_token truths[] = {
        {.text = "0", .size = 1}, {.text = "?", .size = 1}, {.text = "1", .size = 1}};
    pxi_tokens text = {0}, expanded = {0};
    bool is_operand = false; /* of `defined` */
    int64_t value;
    for (; !token->is_end; token++) {
        if (pxi_token_is (token, "defined")) {
            is_operand = true;
            continue;
        }
        const bool is_tested = is_operand && pxi_token_is_word (token);
        pxi_tokens_push (&text, is_tested ? truths[is_defined (all, token)] : *token);
        is_operand &= !is_tested;
    }
    expand (all, pxi_tokens_span (&text), &expanded);
    for (size_t i = 0; i < expanded.n; i++) {
        pxi_token *word = &expanded.at[i];
        if (pxi_token_is_word (word) && !isdigit ((unsigned char)*word->text) &&
            is_defined (all, word) == NO)
            *word = truths[pxi_token_is (word, "true") ? YES : NO];
    }
    const bool is_known = pxi_constant_evaluate (expanded.at, expanded.n, &value);
    release (all, &text);
    release (all, &expanded);
    return !is_known ? MAYBE : value ? YES : NO;
}

static truth test (preprocessor *all, const pxi_token *word)
{
    if (pxi_token_is_among (word, "ifdef elifdef"))
        return is_defined (all, word + 1);
    if (pxi_token_is_among (word, "ifndef elifndef"))
        return (truth)(YES - is_defined (all, word + 1));
    return pxi_token_is (word, "else") ? YES : evaluate (all, word + 1);
}

static void follow_condition (preprocessor *all, const pxi_token *word)
{
    if (pxi_token_begins_with (word, "if") && all->n_conditions + 1 == DEPTH_MAX) {
        all->result.is_incomplete = true;
        return;
    }
    if (pxi_token_begins_with (word, "if"))
        all->conditions[++all->n_conditions].has_held = NO;
    if (!all->n_conditions)
        return;
    if (pxi_token_is (word, "endif")) {
        all->n_conditions--;
        return;
    }
    struct condition *condition = &all->conditions[all->n_conditions];
    const truth own = test (all, word);
    condition->holds =
        (truth)pxi_min (pxi_min (condition[-1].holds, own), YES - condition->has_held);
    condition->has_held = (truth)pxi_max (condition->has_held, own);
}

/* ---- files ----------------------------------------------------------------------------------- */

/* Return the header that an #include names; NULL = it is left to the device's compiler. */
static source_file *header_of (const preprocessor *all, const pxi_token *name)
{
    const size_t number = pxi_token_begins_with (name, PXI_SOURCE_HEADER)
                              ? strtoul (name->text + strlen (PXI_SOURCE_HEADER), NULL, 10)
                              : 0;
    return number && number < all->n_files - 1 ? &all->files[number + 1] : NULL;
}

/* Carry out a directive, and return the header to read, or NULL. */
static source_file *follow_directive (preprocessor *all, const pxi_token *word)
{
    const truth holds = all->conditions[all->n_conditions].holds;
    if (pxi_token_is_among (word, "if ifdef ifndef elif elifdef elifndef else endif")) {
        follow_condition (all, word);
    } else if (holds != NO && pxi_token_is_among (word, "define undef") && !word[1].is_end) {
        flush (all);
        (pxi_token_is (word, "define") ? define : undefine) (all, word + 1, holds);
    } else if (holds != NO && pxi_token_is_among (word, "include include_next import")) {
        source_file *header = header_of (all, word + 1);
        all->result.is_incomplete |= !header && holds == YES;
        return header;
    }
    return NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void read_file (preprocessor *all, source_file *file)
{
    bool is_once = false;
    if (!file || file->is_barred)
        return;
    file->is_barred = true;
    all->depth++;
    for (const pxi_token *token = all->raw.at + file->first;
         token < all->raw.at + file->end && may_go_on (all); token++) {
        if (token->in_directive) {
            const pxi_token *word = token + pxi_token_is (token, "#");
            is_once |= pxi_token_is (word, "pragma") && pxi_token_is (word + 1, "once");
            read_file (all, follow_directive (all, word));
            token = end_of_directive (token);
        } else if (!token->is_end && all->conditions[all->n_conditions].holds != NO) {
            pxi_tokens_push (&all->text, *token);
        }
    }
    all->depth--;
    file->is_barred = is_once;
}

/* False: out of memory. */
static bool split_files (preprocessor *all, const pxi_source *source)
{
    const char *end = source->text + source->size;
    all->n_files = 1;
    for (const char *text = source->text; text <= end; text += strlen (text) + 1)
        all->n_files++;
    if (!(all->files = calloc (all->n_files, sizeof *all->files)))
        return false;
    source_file *file = all->files;
    pxi_tokens_add_source (&all->raw, predefined, strlen (predefined));
    pxi_tokens_add_options (&all->raw, source->options);
    file->end = all->raw.n;
    for (const char *text = source->text; text <= end; text += strlen (text) + 1) {
        (++file)->first = all->raw.n;
        pxi_tokens_add_source (&all->raw, text, strlen (text));
        file->end = all->raw.n;
    }
    all->macros = calloc (all->raw.n + 1, sizeof *all->macros);
    return all->macros && !all->raw.failed;
}

pxi_preprocessed pxi_preprocess (const pxi_source *source)
{
    preprocessor all = {.result.is_incomplete = strstr (source->options, "-include ") != NULL,
                        .conditions = {{.holds = YES}}};
    pxi_map_init (&all.by_name, STEPS_MAX, 0);
    all.result.tokens.failed = !split_files (&all, source);
    for (size_t i = 0; i < 2 && !all.result.tokens.failed; i++)
        read_file (&all, &all.files[i]);
    flush (&all);
    release (&all, &all.raw);
    release (&all, &all.text);
    pxi_map_fini (&all.by_name);
    free (all.files);
    free (all.macros);
    return all.result;
}

void pxi_preprocessed_fini (pxi_preprocessed *code)
{
    free (code->tokens.at);
    free (code->pasted);
}
