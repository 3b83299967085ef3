#include "commands/support/text.h"

#include <stdlib.h>

bool text_reserve (text *to, size_t size)
{
    if (to->size + size < to->room)
        return true;
    size_t room = 2 * (to->size + size) + 64;
    char *grown = to->failed ? NULL : realloc (to->bytes, room);
    if (!grown) {
        to->failed = true;
        return false;
    }
    to->bytes = grown;
    to->room = room;
    return true;
}

char *text_grow (text *to, size_t size)
{
    if (!text_reserve (to, size))
        return NULL;
    to->size += size;
    to->bytes[to->size] = '\0';
    return to->bytes + to->size - size;
}

void text_add (text *to, const char *bytes, size_t size)
{
    char *added = text_grow (to, size);
    if (added)
        memcpy (added, bytes, size);
}

void text_push (text *to, const char *string)
{
    text_add (to, string, strlen (string) + 1);
}

void text_put (text *to, const char *string)
{
    text_add (to, string, strlen (string));
}

char *text_end (text *of)
{
    if (!of->failed)
        return of->bytes;
    free (of->bytes);
    return NULL;
}

const char *text_pop (text *from)
{
    if (!from->size)
        return NULL;
    const char *before = from->size > 1 ? memrchr (from->bytes, 0, from->size - 1) : NULL;
    const char *last = before ? before + 1 : from->bytes;
    from->size = (size_t)(last - from->bytes);
    return last;
}

size_t text_count (const char *const *strings)
{
    size_t n = 0;
    while (strings && strings[n])
        n++;
    return n;
}

const char **text_strings (const char **at, const char *end, uint64_t n)
{
    const char **strings = n <= (uint64_t)(end - *at) ? calloc (n + 1, sizeof *strings) : NULL;
    for (uint64_t i = 0; strings && i < n; i++) {
        const char *last = memchr (*at, 0, (size_t)(end - *at));
        if (!last) {
            free (strings);
            return NULL;
        }
        strings[i] = *at;
        *at = last + 1;
    }
    return strings;
}

const char **text_list (const text *of)
{
    size_t n = 0;
    const char *at = of->size ? of->bytes : "";
    for (size_t i = 0; i < of->size; i++)
        n += !at[i];
    return of->failed ? NULL : text_strings (&at, at + of->size, n);
}

void text_free_all (char **strings)
{
    for (char **string = strings; string && *string; string++)
        free (*string);
    free (strings);
}
