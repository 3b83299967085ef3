#include "commands/template/plus.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define EDITS " +/ +. +.. +... .. ... /.. /... "

/* A form that replaces the matches of a pattern. */
typedef struct edit {
    const char *prefix;
    char where; /* ^ at the start, $ at the end, 1 the first match, g all matches */
    bool has_replacement;
    int (*convert) (int); /* of the match; NULL = it is removed */
} edit;

typedef struct substitution {
    const edit *edit;
    const char *pattern, *pattern_end, *end;
} substitution;

static bool is_among (const char *list, const char *form, size_t size)
{
    for (const char *at = list + 1; *at; at = strchr (at, ' ') + 1) {
        if (strcspn (at, " ") == size && !memcmp (at, form, size))
            return true;
    }
    return false;
}

bool plus_is_fixed (const char *form, size_t size)
{
    return is_among (EDITS "## 0% 0# choose_k uniq ", form, size);
}

static plus_kind read_substitution (const char *form, size_t size, substitution *to)
{
    static const edit edits[] = {
        {"##", '^', false, NULL},   {"#", '^', false, NULL},     {"%%", '$', false, NULL},
        {"%", '$', false, NULL},    {"/#", '^', true, NULL},     {"/%", '$', true, NULL},
        {"//", 'g', true, NULL},    {"/", '1', true, NULL},      {"^^", 'g', false, toupper},
        {"^", '^', false, toupper}, {",,", 'g', false, tolower}, {",", '^', false, tolower}};
    for (const edit *at = edits; at < edits + sizeof edits / sizeof *edits; at++) {
        size_t n = strlen (at->prefix);
        if (size <= n || memcmp (form, at->prefix, n))
            continue;
        const char *end = form + size;
        *to = (substitution){at, form + n,
                             at->has_replacement ? memchr (form + n + 1, '/', size - n - 1) : end,
                             end};
        if (!to->pattern_end)
            return PLUS_NONE;
        for (const char *byte = to->pattern; byte < end; byte++) {
            if (*byte == '\\' && byte + 1 < to->pattern_end && ispunct ((unsigned char)byte[1]))
                byte++;
            else if (strchr (byte < to->pattern_end ? "\\^$*+?()[|" : "\\$", *byte))
                return PLUS_UNSUPPORTED;
        }
        return PLUS_SUPPORTED;
    }
    return PLUS_NONE;
}

/* Read :OFFSET or :OFFSET:LENGTH. */
static bool read_range (const char *form, size_t size, size_t range[2])
{
    const char *at = form;
    range[0] = range[1] = SIZE_MAX;
    for (int i = 0; i < 2 && *at == ':' && isdigit ((unsigned char)at[1]); i++) {
        char *end;
        range[i] = strtoul (at + 1, &end, 10);
        at = end;
    }
    return size && at == form + size;
}

static bool is_default (const char *form, size_t size)
{
    return size > 2 && !memcmp (form, ":-", 2);
}

plus_kind plus_kind_of (const char *form, size_t size)
{
    substitution unused;
    size_t range[2];
    if (is_among (EDITS, form, size) || is_default (form, size) || read_range (form, size, range))
        return PLUS_SUPPORTED;
    if (plus_is_fixed (form, size) || is_among (" slot host sshlogin hgrp agrp ", form, size))
        return PLUS_UNSUPPORTED;
    return read_substitution (form, size, &unused);
}

/* Return the length of the match at the start of `input`; 0 = there is none. */
static size_t match (const substitution *by, const char *input)
{
    size_t n = 0;
    for (const char *at = by->pattern; at < by->pattern_end; at++, n++) {
        bool is_any = *at == '.';
        at += *at == '\\';
        if (!input[n] || (is_any ? input[n] == '\n' : input[n] != *at))
            return 0;
    }
    return by->edit->where == '$' && input[n] ? 0 : n;
}

static void substitute (text *to, const substitution *by, const char *input)
{
    const edit *how = by->edit;
    for (bool goes_on = true; goes_on && *input;) {
        size_t n = match (by, input);
        if (!n)
            text_add (to, input++, 1);
        else if (how->has_replacement)
            text_add (to, by->pattern_end + 1, (size_t)(by->end - by->pattern_end - 1));
        for (size_t i = 0; how->convert && i < n; i++) {
            char byte = (char)how->convert ((unsigned char)input[i]);
            text_add (to, &byte, 1);
        }
        input += n;
        goes_on = how->where == 'g' || (!n && how->where != '^');
    }
    text_put (to, input);
}

/* Each dot of the form stands for one extension. */
static void add_extensions (text *to, const char *form, size_t size, const char *input)
{
    const char *slash = strrchr (input, '/'), *name = slash ? slash + 1 : input;
    const char *end = input + strlen (input), *dot = end;
    const char *from = size == 2 && *form == '+' ? input : name; /* {+.} crosses slashes */
    for (size_t i = *form != '.'; dot && i < size; i++)
        dot = memrchr (from, '.', (size_t)(dot - from));
    from = *form == '/' ? name : input;
    if (form[1] == '/')
        text_add (to, input, slash ? (size_t)(slash - input) : 0);
    else if (*form == '+')
        text_put (to, dot ? dot + 1 : "");
    else
        text_add (to, from, (size_t)((dot ? dot : end) - from));
}

void plus_add (text *to, const char *form, size_t size, const char *input)
{
    substitution by;
    size_t range[2];
    text_add (to, "", 0);
    if (is_among (EDITS, form, size)) {
        add_extensions (to, form, size, input);
    } else if (is_default (form, size)) {
        bool is_false = !*input || !strcmp (input, "0"); /* as in Perl */
        text_add (to, is_false ? form + 2 : input, is_false ? size - 2 : strlen (input));
    } else if (read_range (form, size, range)) {
        input += strnlen (input, range[0] < INT32_MAX ? range[0] : INT32_MAX);
        text_add (to, input, strnlen (input, range[1] < INT32_MAX ? range[1] : INT32_MAX));
    } else if (read_substitution (form, size, &by) == PLUS_SUPPORTED) {
        substitute (to, &by, input);
    }
}
