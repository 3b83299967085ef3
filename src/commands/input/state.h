/* The state of the input sources, and the stages through which inputs pass:
 *
 *     arguments.c -> reader.c -> product.c -> rows.c -> sequence.c -> batches.c -> sources.c
 *
 * header.c reads the start of each source before the first input. Functions that return false or SOURCES_FAILED have
 * written the reason into `why`, which has PX_WHY_SIZE bytes. */
#ifndef PXI_COMMANDS_INPUT_STATE_H
#define PXI_COMMANDS_INPUT_STATE_H

#include <iconv.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/text.h"
#include "commands/input/blocks.h"
#include "commands/input/sources.h"
#include "commands/support/text.h"

/* The encoding of a file. Only a byte order mark selects UTF-16: file names may be in any other encoding. */
typedef struct decoder {
    bool has_begun;
    iconv_t utf16; /* NULL = the bytes are not converted */
    int error;     /* errno of iconv_open () */
    char bytes[4]; /* the first bytes of the file, or one converted character */
    size_t n_bytes, n_read;
} decoder;

/* A list after :::, or a file. */
typedef struct source {
    const char *const *words; /* NULL = the source is a file */
    size_t n_words;
    const char *name; /* of the file; NULL = the source is a list */
    FILE *file;
    off_t start; /* file offset of the first input */
    decoder decoder;
    uint64_t line; /* first line of the last input, or its number in a list; 0 = none was read */
    uint64_t n_extra_lines;   /* further lines of that input */
    uint64_t n_skipped_lines; /* lines above the table */
    bool crlf;                /* lines end with CR LF */
    char csv;                 /* column separator, as in sources_plan */
    text peeked;              /* the bytes that were read to detect the dialect */
    size_t n_reread;          /* read position in `peeked` */
    inputs seen;              /* --link: all inputs so far */
    size_t n_repeated;        /* --link: inputs taken from `seen` since the source ended */
} source;

/* Linked sources, which advance together. A tuple has one input of each. */
typedef struct group {
    source *sources;
    size_t n_sources;
    char **tuples;                 /* all tuples so far; of the first group only the last tuple */
    size_t n_tuples, capacity, at; /* in tuples; `at` is the current one */
    bool ended;                    /* all tuples have been read */
} group;

struct sources {
    sources_plan plan;
    source sources[SOURCES_MAX];
    group groups[SOURCES_MAX];
    size_t n_sources, n_groups;
    size_t held_size, held_size_max; /* bytes of the inputs that stay in memory */
    blocks *blocks;                  /* --pipe; NULL = none */

    /* reader.c and header.c */
    char line[SOURCES_INPUT_MAX + PXI_UTF8_MARK_SIZE + sizeof "\r"];
    source *peeking; /* the source whose dialect is being detected */
    inputs names;    /* of --header */

    /* product.c and rows.c */
    bool begun;
    size_t n_columns; /* columns that each combination needs */

    /* sequence.c */
    bool is_loaded; /* all combinations are in `loaded` */
    inputs loaded;
    size_t *order, n_order, n_taken; /* indexes of those combinations */

    /* batches.c, with -X */
    inputs lookahead;
    size_t n_consumed;  /* inputs of `lookahead` */
    uint32_t n_spread;  /* commands that share `lookahead` */
    size_t spread_take; /* combinations for each of these commands */
};

static inline bool sources_is_table (const sources *all)
{
    return all->plan.columns || all->plan.csv;
}

/* Add the sources that the plan names, and open their files. */
bool arguments_add_sources (sources *all, const sources_plan *plan, char *why);

/* Read up to the next LF or NUL byte. `line` is valid until the next call. */
sources_answer reader_next_line (sources *all, source *from, const char **line, char *why);
/* Read the next input of a source. The caller frees it. */
sources_answer reader_next (sources *all, source *from, char **input, char *why);
/* Read the next packet of --packets into next->block. */
sources_answer reader_next_packet (source *from, inputs *next, char *why);
/* Count the inputs of a source without consuming them. 0 = the number is unknown. */
uint64_t reader_count (const source *of, char end);
void reader_close (source *of);

/* Find the separator of each file, and skip the lines above its table. */
bool header_detect_dialects (sources *all, char *why);
/* Consume the first input of each source, which names the source or its columns. */
bool header_read_names (sources *all, char *why);

/* Go to the next combination of the Cartesian product. */
sources_answer product_advance (sources *all, char *why);
/* Append the inputs of the current combination. */
bool product_add_current (const sources *all, inputs *to, char *why);

/* Replace the inputs of whole combinations by their columns. */
bool rows_split (const sources *all, inputs *rows, char *why);
/* Return whether -r drops these inputs. */
bool rows_is_skipped (const sources *all, char *const *items, size_t n);
/* Fail if the current combination has too few columns, and name its line in each source. */
bool rows_check (const sources *all, char *why);

/* Go to the next combination, in the order of the commands. */
sources_answer sequence_advance (sources *all, char *why);
/* Append the inputs of that combination. */
bool sequence_add_current (const sources *all, inputs *to, char *why);

/* Collect the combinations of the next command. */
sources_answer batches_next (sources *all, inputs *next, char *why);

#endif
