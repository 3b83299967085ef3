/* Inputs in the text of a shell command: how each one is quoted so that the shell takes it as it is.
 *
 * The right quoting depends on the place: 'x y' is one word in `ls {}`, but inside "..." its quotes would be text. So
 * the command is followed as a shell reads it, and a place where no quoting is safe is refused with its cause. */
#ifndef PXI_COMMANDS_TEMPLATE_SHELL_H
#define PXI_COMMANDS_TEMPLATE_SHELL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "commands/support/text.h"

enum { SHELL_DEPTH_MAX = 64 };
/* The letters of the name of a variable. */
#define SHELL_NAME "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

typedef enum shell_place {
    SHELL_BARE,
    SHELL_DOUBLE, /* inside "..." */
    SHELL_SINGLE, /* inside '...' */
    SHELL_SUM,    /* inside $((...)), where a quoted number is an error */
    SHELL_REFUSED,
} shell_place;

/* Quotes and parentheses that are open at the end of the text read so far. Zeros: none. */
typedef struct shell_state {
    char open[SHELL_DEPTH_MAX]; /* outermost first: one of ' " ( ` { # */
    size_t n_open;
    uint32_t last;      /* four bytes, the last one lowest */
    bool escaped;       /* by a backslash before */
    const char *broken; /* why no place from here on is safe; NULL = safe */
} shell_state;

/* True if a shell would do more with this word than run the program of that name. */
bool shell_is_needed (const char *word, size_t size);
void shell_read (shell_state *state, const char *bytes, size_t size);
/* Return the kind of the place behind the text, and take an input there for read. `why` is set if it is refused. */
shell_place shell_put (shell_state *state, const char **why);
/* Add an input, quoted for its place. */
void shell_add (text *to, shell_place place, const char *input);
/* Add a word as people write it: quoted only if it has to be. */
void shell_print (text *to, const char *word);
/* The same for a message of one line. Control characters, and bytes that are no text, stand in $'...', which bash and
 * others read. */
void shell_show (text *to, const char *word);

/* The words of a shell command before a shell has read it. Quotes and sums are taken away, and nothing is expanded.
 * That is good enough to find the files that a command names; nobody runs these words. */

typedef struct split_word {
    size_t begin, end; /* where it stands in the command */
    bool is_plain;     /* it stands there as it is, without quotes */
} split_word;

/* Read the next word from *at on, an offset, into `word`, in place of what is there. False: there is none. */
bool split_next (const char *command, size_t *at, struct text *word, split_word *where);
/* Return how many > stand in front of a word. */
size_t split_redirections (const char *command, const split_word *where);
/* Write a word as a pattern for glob (), with a backslash in front of what means nothing there because of quotes.
 * False: it is no pattern. */
bool split_pattern (const char *command, const split_word *where, struct text *pattern);

#endif
