/* A growing buffer of bytes, and lists of strings in it. */
#ifndef PXI_COMMANDS_SUPPORT_TEXT_H
#define PXI_COMMANDS_SUPPORT_TEXT_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

typedef struct text {
    char *bytes; /* NUL-terminated, NULL = nothing was added */
    size_t size, room;
    bool failed; /* out of memory */
} text;

/* Make room for so many further bytes. False: out of memory. */
bool text_reserve (text *to, size_t size);
/* Append bytes that the caller fills in, and return them. NULL: out of memory. */
char *text_grow (text *to, size_t size);
void text_add (text *to, const char *bytes, size_t size);
/* Add a string with its NUL byte. */
void text_push (text *to, const char *string);
/* Add a string without its NUL byte. */
void text_put (text *to, const char *string);
/* Return the bytes, which the caller frees. NULL: out of memory. */
char *text_end (text *of);
/* Take the last one of several strings, each with a NUL byte. It is valid until something is added. NULL: none is
 * left. */
const char *text_pop (text *from);
/* Return how many strings stand in front of the NULL; `strings` may be NULL itself. */
size_t text_count (const char *const *strings);
/* Return an array of the next `n` strings, each with a NUL byte, and go behind them. NULL comes last. The caller frees
 * the array. NULL: there are not so many strings, or there is no memory. */
const char **text_strings (const char **at, const char *end, uint64_t n);
/* The same for all strings of a text. */
const char **text_list (const text *of);
/* Free an array with its strings, up to the NULL behind them. The array may be NULL itself. */
void text_free_all (char **strings);

/* Visit the strings of a text, such as paths. */
#define EACH_PATH(at, list)                                                                        \
    for (const char *at = (list).bytes; at && at < (list).bytes + (list).size;                     \
         at += strlen (at) + 1)

#endif
