#include "commands/input/blocks.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct blocks {
    int fd;
    size_t size;
    uint64_t lines; /* 0 = by size */
    uint64_t record_lines;
    char *bytes; /* what has been read, and is in no block yet: from `begin` to `end` */
    size_t room, begin, end;
    size_t seen;     /* up to here, line ends were counted */
    uint64_t n_seen; /* lines */
    bool is_over;    /* nothing more comes */
};

blocks *blocks_new (int fd, size_t size, uint64_t lines)
{
    blocks *made = calloc (1, sizeof *made);
    if (!made)
        return NULL;
    *made = (blocks){.fd = fd, .size = size, .lines = lines, .room = size};
    made->bytes = malloc (made->room);
    if (!made->bytes)
        blocks_free (&made);
    return made;
}

void blocks_keep_records (blocks *of, uint64_t n)
{
    of->record_lines = n;
    of->lines *= n;
}

void blocks_free (blocks **of)
{
    if (*of)
        free ((*of)->bytes);
    free (*of);
    *of = NULL;
}

/* Return the size of a block of so many lines; 0 = more has to be read. */
static size_t cut_by_lines (blocks *of, uint64_t lines)
{
    while (of->n_seen < lines && of->seen < of->end) {
        const char *line = memchr (of->bytes + of->seen, '\n', of->end - of->seen);
        of->n_seen += line != NULL;
        of->seen = line ? (size_t)(line - of->bytes) + 1 : of->end;
    }
    return of->n_seen == lines ? of->seen - of->begin : 0;
}

/* Return the size of a block that ends at the last line end that fits, or else at the next one; 0 = more has to be
 * read. */
static size_t cut_by_size (const blocks *of)
{
    size_t n = of->end - of->begin;
    const char *from = of->bytes + of->begin;
    if (n < of->size)
        return 0;
    const char *line = memrchr (from, '\n', of->size);
    line = line ? line : memchr (from + of->size, '\n', n - of->size);
    return line ? (size_t)(line - from) + 1 : 0;
}

/* The same for whole records. */
static size_t cut_by_records (blocks *of)
{
    size_t size = cut_by_size (of);
    uint64_t n = 0;
    if (!size || of->record_lines < 2)
        return size;
    for (size_t i = 0; i < size; i++)
        n += of->bytes[of->begin + i] == '\n';
    return cut_by_lines (of, n < of->record_lines ? of->record_lines : n - n % of->record_lines);
}

/* Move what is left to the front, or make more room. Return NULL, or why there is none. */
static const char *make_room (blocks *in)
{
    size_t size = in->end - in->begin;
    if (in->begin) {
        memmove (in->bytes, in->bytes + in->begin, size);
        in->seen -= in->begin;
        in->begin = 0;
        in->end = size;
        return NULL;
    }
    if (in->room == BLOCKS_SIZE_MAX)
        return in->lines > 1 || in->record_lines > 1
                   ? "the lines of one block exceed the maximum block size of 67 MB: use fewer "
                     "lines per block"
                   : "a line exceeds the maximum block size of 67 MB, and --pipe can split only "
                     "between lines";
    size_t room = in->room < BLOCKS_SIZE_MAX / 2 ? 2 * in->room : BLOCKS_SIZE_MAX;
    char *grown = realloc (in->bytes, room);
    if (!grown)
        return strerror (ENOMEM);
    in->bytes = grown;
    in->room = room;
    return NULL;
}

/* Read on, or note the end. Return NULL, or what is wrong. */
static const char *read_more (blocks *to)
{
    const char *why = to->end == to->room ? make_room (to) : NULL;
    if (why)
        return why;
    ssize_t n = read (to->fd, to->bytes + to->end, to->room - to->end);
    if (n < 0)
        return errno == EINTR ? NULL : strerror (errno);
    to->end += (size_t)n;
    to->is_over = !n;
    return NULL;
}

static char *take (blocks *from, size_t size, const char **why)
{
    char *block = malloc (size);
    if (!block) {
        *why = strerror (errno);
        return NULL;
    }
    memcpy (block, from->bytes + from->begin, size);
    from->begin += size;
    from->seen = from->begin;
    from->n_seen = 0;
    return block;
}

char *blocks_next (blocks *of, size_t *size, const char **why)
{
    *why = NULL;
    while (!(*size = of->lines ? cut_by_lines (of, of->lines) : cut_by_records (of)) &&
           !of->is_over) {
        *why = read_more (of);
        if (*why)
            return NULL;
    }
    if (!*size)
        *size = of->end - of->begin;
    return *size ? take (of, *size, why) : NULL;
}
