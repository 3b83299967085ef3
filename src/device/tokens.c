/* Comments, line continuations and white space are left out. */
#include "device/tokens.h"

#include <ctype.h>
#include <stdlib.h>

static void add (pxi_tokens *all, const char *text, size_t size, bool in_directive)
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
    all->at[all->n++] = (pxi_token){text, size, in_directive, false};
}

static bool is_in_word (char c)
{
    return isalnum ((unsigned char)c) || c == '_';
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
    return next + (next < end && (*at == '<' || *at == '>') && *next == *at);
}

static void add_text (pxi_tokens *all, const char *at, const char *end, bool in_directive)
{
    for (const char *next; at < end; at = next) {
        next = token_end (at, end);
        if (*at == '\n' && in_directive)
            add (all, ";", 1, true);
        in_directive = *at == '#' || (in_directive && *at != '\n');
        bool is_comment = *at == '/' && next > at + 1;
        if (!is_comment && *at != '\\' && !isspace ((unsigned char)*at))
            add (all, at, (size_t)(next - at), in_directive);
    }
    add (all, ";", 1, in_directive);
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
        add (all, name, (size_t)(value - name), true);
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
