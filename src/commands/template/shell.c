#include "commands/template/shell.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "wire/text.h"

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./,:@%+^"
#define LAST_TWO(a, b) ((uint32_t)(a) << 8 | (uint32_t)(b))
#define LAST_CASE UINT32_C (0x63617365) /* the word `case` */

/* Bytes of other characters than ASCII's mean nothing to a shell. */
static bool is_plain (const char *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (!bytes[i] || (!((unsigned char)bytes[i] & 0x80) && !strchr (PLAIN, bytes[i])))
            return false;
    }
    return true;
}

bool shell_is_needed (const char *word, size_t size)
{
    return !is_plain (word, size);
}

static char innermost (const shell_state *state)
{
    return state->n_open ? state->open[state->n_open - 1] : '\0';
}

static void enter (shell_state *state, char what)
{
    if (state->n_open == SHELL_DEPTH_MAX)
        state->broken = "its quotes and parentheses are nested too deeply; move it to a script";
    else
        state->open[state->n_open++] = what;
}

/* Neither in quotes nor in a comment. */
static void read_bare (shell_state *state, char byte)
{
    char in = innermost (state), before = (char)(state->last >> 8 & 0xff);
    uint32_t two = state->last & 0xffff;
    if (two == LAST_TWO ('$', '\''))
        state->broken = "the replacement string comes after the start of $'...', which shells "
                        "interpret differently; assign it to a variable first, as in 'x={}; ...'";
    else if (two == LAST_TWO ('<', '<'))
        state->broken = "the replacement string comes after <<, where quotes may be literal text; "
                        "assign it to a variable first, as in 'x={}; ...'";
    else if (state->last == LAST_CASE && in == '(')
        state->broken = "the replacement string comes after a case statement in parentheses; "
                        "assign it to a variable first, as in 'x={}; ...'";
    if (byte == '\'' || byte == '"' || byte == '`' || byte == '(' ||
        (byte == '#' && (!before || strchr (" \t\n;&|(", before))))
        enter (state, byte);
    else if (two == LAST_TWO ('$', '{'))
        enter (state, '{');
    else if ((byte == ')' && in == '(') || (byte == '}' && in == '{'))
        state->n_open--;
}

static void read_double (shell_state *state, char byte)
{
    uint32_t two = state->last & 0xffff;
    if (byte == '"')
        state->n_open--;
    else if (byte == '`' || two == LAST_TWO ('$', '(') || two == LAST_TWO ('$', '{'))
        enter (state, byte);
}

static void read_byte (shell_state *state, char byte)
{
    char in = innermost (state);
    state->last = state->last << 8 | (unsigned char)byte;
    if (in == '\'' || in == '#') {
        state->n_open -= byte == (in == '#' ? '\n' : in);
    } else if (state->escaped) {
        state->escaped = false;
        state->last = 'x'; /* no part of an operator */
    } else if (byte == '\\') {
        state->escaped = true;
    } else if (in == '`') {
        state->n_open -= byte == in;
    } else if (in == '"') {
        read_double (state, byte);
    } else {
        read_bare (state, byte);
    }
}

void shell_read (shell_state *state, const char *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        read_byte (state, bytes[i]);
}

static const char *refusal (const shell_state *state)
{
    if (state->broken)
        return state->broken;
    if (state->escaped)
        return "the replacement string follows a backslash; remove that backslash";
    if (innermost (state) != '\'' && (state->last & 0xff) == '$')
        return "the replacement string follows a $; for a literal dollar sign, write \\$";
    if (memchr (state->open, '`', state->n_open))
        return "the replacement string is inside `...`; write $(...) instead";
    if (memchr (state->open, '{', state->n_open))
        return "the replacement string is inside ${...}; assign it to a variable first, as in "
               "'x={}; ...'";
    return innermost (state) == '#'
               ? "the replacement string is inside a comment; remove the comment"
               : NULL;
}

shell_place shell_put (shell_state *state, const char **why)
{
    const char *refused = refusal (state);
    char in = innermost (state);
    bool sum = in == '(' && state->n_open > 1 && state->open[state->n_open - 2] == '(';
    state->last = 'x';
    if (refused)
        *why = refused;
    return refused      ? SHELL_REFUSED
           : in == '"'  ? SHELL_DOUBLE
           : in == '\'' ? SHELL_SINGLE
           : sum        ? SHELL_SUM
                        : SHELL_BARE;
}

/* Inside '...' only a ' needs care: it is written between two quoted parts. */
static void add_single (text *to, const char *input)
{
    for (const char *quote; (quote = strchr (input, '\'')); input = quote + 1) {
        text_add (to, input, (size_t)(quote - input));
        text_add (to, "'\\''", 4);
    }
    text_add (to, input, strlen (input));
}

void shell_add (text *to, shell_place place, const char *input)
{
    if (place == SHELL_SINGLE || (place == SHELL_SUM && is_plain (input, strlen (input)))) {
        add_single (to, input);
        return;
    }
    text_add (to, "\"", place == SHELL_DOUBLE); /* "a{}b" becomes "a"'input'"b". */
    text_add (to, "'", 1);
    add_single (to, input);
    text_add (to, "'", 1);
    text_add (to, "\"", place == SHELL_DOUBLE);
}

void shell_print (text *to, const char *word)
{
    if (*word && is_plain (word, strlen (word)))
        text_add (to, word, strlen (word));
    else
        shell_add (to, SHELL_BARE, word);
}

void shell_show (text *to, const char *word)
{
    if (pxi_text_valid (word, strlen (word))) {
        shell_print (to, word);
        return;
    }
    text_add (to, "$'", 2);
    for (; *word; word++) {
        char shown[5];
        unsigned char byte = (unsigned char)*word;
        if (byte == '\n')
            strcpy (shown, "\\n");
        else if (byte < ' ' || byte >= 0x7f)
            snprintf (shown, sizeof shown, "\\%03o", byte);
        else
            snprintf (shown, sizeof shown, "%s%c", strchr ("'\\", byte) ? "\\" : "", byte);
        text_add (to, shown, strlen (shown));
    }
    text_add (to, "'", 1);
}

#define BETWEEN " \t\n;&|<>()" /* words */

/* Add what stands in '...' or "...", and return the size of it all. */
static size_t add_quoted (text *to, const char *from)
{
    char quote = *from;
    size_t at = 1;
    for (; from[at] && from[at] != quote; at++) {
        if (quote == '"' && from[at] == '\\' && from[at + 1] && strchr ("\\\"$`\n", from[at + 1]))
            at++;
        text_add (to, from + at, 1);
    }
    return at + (from[at] != '\0');
}

/* Return the size of a sum, $((...)); 0 = it is none. */
static size_t sum_size (const char *from)
{
    const char *end = strncmp (from, "$((", 3) ? NULL : strstr (from, "))");
    return end ? (size_t)(end - from) + 2 : 0;
}

/* Return the size of what is added. */
static size_t add_piece (text *to, const char *from)
{
    if (*from == '\'' || *from == '"')
        return add_quoted (to, from);
    if (*from == '\\' && from[1]) {
        text_add (to, from + 1, 1);
        return 2;
    }
    if (sum_size (from))
        return sum_size (from); /* it names no file */
    size_t size = strcspn (from, BETWEEN "'\"\\$");
    text_add (to, from, size ? size : 1);
    return size ? size : 1;
}

bool split_next (const char *command, size_t *at, text *word, split_word *where)
{
    size_t next = *at + strspn (command + *at, BETWEEN);
    word->size = 0;
    text_add (word, "", 0);
    *where = (split_word){.begin = next, .is_plain = true};
    while (command[next] && !strchr (BETWEEN, command[next])) {
        where->is_plain = where->is_plain && !strchr ("'\"\\", command[next]);
        next += add_piece (word, command + next);
    }
    *at = where->end = next;
    return next > where->begin && word->bytes && !word->failed;
}

size_t split_redirections (const char *command, const split_word *where)
{
    size_t begin = where->begin, n = 0;
    while (begin && (command[begin - 1] == ' ' || command[begin - 1] == '\t'))
        begin--;
    while (n < begin && command[begin - 1 - n] == '>')
        n++;
    return n;
}

bool split_pattern (const char *command, const split_word *where, text *pattern)
{
    bool is_pattern = false;
    text piece = {0};
    pattern->size = 0;
    for (size_t at = where->begin; at < where->end;) {
        bool is_quoted = strchr ("'\"\\", command[at]) != NULL;
        piece.size = 0;
        at += add_piece (&piece, command + at);
        for (size_t i = 0; i < piece.size && !piece.failed; i++) {
            bool is_special = strchr ("*?[\\", piece.bytes[i]) != NULL;
            is_pattern = is_pattern || (is_special && !is_quoted);
            text_add (pattern, "\\", is_special && is_quoted);
            text_add (pattern, piece.bytes + i, 1);
        }
    }
    free (piece.bytes);
    return is_pattern && !pattern->failed;
}
