/* Comments, line continuations and white space are left out. */
#include "device/tokens.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/prng.h"

void pxi_tokens_push (pxi_tokens *all, pxi_token token)
{
    if (all->n == all->capacity) {
        size_t capacity = 2 * all->capacity + 256;
        pxi_token *at = realloc (all->at, capacity * sizeof *at);
        all->failed |= !at;
        if (!at)
            return;
        all->at = at;
        all->capacity = capacity;
    }
    all->at[all->n++] = token;
}

static void add (pxi_tokens *all, const char *text, size_t size, bool in_directive)
{
    pxi_tokens_push (all, (pxi_token){.text = text, .size = size, .in_directive = in_directive});
}

static void add_end (pxi_tokens *all, bool in_directive)
{
    pxi_tokens_push (
        all, (pxi_token){.text = ";", .size = 1, .in_directive = in_directive, .is_end = true});
}

static bool is_in_word (char c)
{
    return isalnum ((unsigned char)c) || c == '_';
}

static const char *operator_end (const char *at, const char *end)
{
    const char *next = at + 1;
    if (next < end && *at == '-' && *next == '>')
        return next + 1;
    if (next < end && *next == *at && strchr ("+-&|#", *at))
        return next + 1;
    next += next < end && *next == *at && strchr ("<>", *at);
    return next + (next < end && *next == '=' && strchr ("+-*/%&|^<>=!", *at));
}

/* Return the end of the token, comment or line continuation at `at`. */
static const char *token_end (const char *at, const char *end)
{
    const char *next = at + 1;
    if (next < end && *at == '/' && *next == '*') {
        next = memmem (at + 2, (size_t)(end - at - 2), "*/", 2);
        return next ? next + 2 : end;
    }
    if (next < end && ((*at == '\\' && *next != '"') || (*at == '/' && *next == '/'))) {
        next = memchr (at, '\n', (size_t)(end - at));
        return next ? next + (*at == '\\') : end;
    }
    if (*at == '"' || *at == '\'') {
        while (next < end && *next != *at && *next != '\n')
            next += *next == '\\' && next + 1 < end ? 2 : 1;
        return next + (next < end && *next == *at);
    }
    while (next < end && is_in_word (*at) && is_in_word (*next))
        next++;
    return is_in_word (*at) ? next : operator_end (at, end);
}

/* Return whether the text ends within a directive. */
static bool add_words (pxi_tokens *all, const char *at, const char *end, bool in_directive)
{
    for (const char *next; at < end; at = next) {
        next = token_end (at, end);
        if (*at == '\n' && in_directive)
            add_end (all, true);
        in_directive = *at == '#' || (in_directive && *at != '\n');
        bool is_comment = *at == '/' && next > at + 1 && at[1] != '=';
        if (!is_comment && *at != '\\' && !isspace ((unsigned char)*at))
            add (all, at, (size_t)(next - at), in_directive);
    }
    return in_directive;
}

static void add_text (pxi_tokens *all, const char *at, const char *end, bool in_directive)
{
    add_end (all, add_words (all, at, end, in_directive));
}

static void mark_definitions (pxi_tokens *all, size_t first)
{
    bool in_enum = false;
    for (size_t i = first + 1; i + 1 < all->n; i++) {
        pxi_token *token = &all->at[i];
        in_enum = pxi_token_is (token - 1, "enum") || (in_enum && !pxi_token_is (token, "}"));
        token->is_defined = !pxi_token_is (token, ";") &&
                            (token->in_directive ? pxi_token_is (token - 1, "define")
                                                 : in_enum && pxi_token_is (token + 1, "="));
    }
}

void pxi_tokens_add_source (pxi_tokens *all, const char *text, size_t size)
{
    const size_t first = all->n;
    add_text (all, text, text + size, false);
    mark_definitions (all, first);
}

void pxi_tokens_add_options (pxi_tokens *all, const char *options)
{
    const size_t first = all->n;
    for (const char *at = options; (at = strstr (at, "-D"));) {
        const char *name = at + 2 + strspn (at + 2, " \t");
        const char *value = name + strcspn (name, "= \t");
        at = value + strcspn (value, " \t");
        add (all, "define", strlen ("define"), true);
        add_words (all, name, value, true);
        if (*value != '=')
            add (all, "1", 1, true);
        add_text (all, value + (*value == '='), at, true);
    }
    mark_definitions (all, first);
}

bool pxi_token_is_word (const pxi_token *token)
{
    return token->size && is_in_word (*token->text);
}

bool pxi_tokens_are_same (const pxi_token *a, const pxi_token *b)
{
    return a->size == b->size && memcmp (a->text, b->text, a->size) == 0;
}

bool pxi_token_is_among (const pxi_token *token, const char *list)
{
    for (const char *at = list; (at = strchr (at, *token->text)) && *at; at++) {
        if ((at == list || at[-1] == ' ') && strcspn (at, " ") == token->size &&
            memcmp (at, token->text, token->size) == 0)
            return true;
    }
    return false;
}

uint64_t pxi_token_hash (const pxi_token *token)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < token->size; i++)
        hash = pxi_mix64 (hash ^ (unsigned char)token->text[i]);
    return hash;
}

/* ---- brackets -------------------------------------------------------------------------------- */

const pxi_token *pxi_tokens_item_end (const pxi_token *token, const pxi_token *end)
{
    for (size_t depth = 0; token < end && (depth || !pxi_token_is_any (token, ",)]}")); token++)
        depth = depth + pxi_token_is_any (token, "([{") - pxi_token_is_any (token, ")]}");
    return token;
}

pxi_token_span pxi_tokens_item (const pxi_token *opening, const pxi_token *end, uint32_t index)
{
    for (; index; index--) {
        opening = pxi_tokens_item_end (opening + 1, end);
        if (opening == end || !pxi_token_is (opening, ","))
            return (pxi_token_span){0};
    }
    return (pxi_token_span){opening + 1, pxi_tokens_item_end (opening + 1, end)};
}

const pxi_token *pxi_tokens_closing (const pxi_token *opening, const pxi_token *end)
{
    const pxi_token *token = opening;
    while (token < end && (token == opening || pxi_token_is (token, ",")))
        token = pxi_tokens_item_end (token + 1, end);
    return token;
}

const pxi_token *pxi_tokens_next_function (pxi_token_span *code)
{
    while (code->end - code->first > 2) {
        const pxi_token *name = code->first++;
        if (!pxi_token_is_word (name) || !pxi_token_is (name + 1, "("))
            continue;
        code->first = pxi_tokens_closing (name + 1, code->end);
        if (code->end - code->first > 1 && pxi_token_is (code->first + 1, "{")) {
            code->first = pxi_tokens_closing (code->first + 1, code->end);
            return name;
        }
    }
    return NULL;
}
