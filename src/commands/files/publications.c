#include "commands/files/publications.h"

#include <stdlib.h>

static size_t count (const publications *in)
{
    return in->attempts.size / sizeof (uint64_t);
}

static size_t index_of (const publications *in, uint64_t attempt)
{
    const uint64_t *all = (const void *)in->attempts.bytes;
    size_t i = 0;
    while (i < count (in) && all[i] != attempt)
        i++;
    return i;
}

bool publications_meet (publications *in, uint64_t attempt)
{
    bool is_new = index_of (in, attempt) == count (in);
    if (is_new)
        text_add (&in->attempts, (const char *)&attempt, sizeof attempt);
    return is_new;
}

bool publications_grant (publications *in, uint64_t attempt)
{
    if (attempt != in->publisher && index_of (in, attempt) < in->n_stale)
        return false;
    in->publisher = attempt;
    in->n_stale = count (in);
    return true;
}

void publications_clear (publications *of)
{
    free (of->attempts.bytes);
    *of = (publications){0};
}
