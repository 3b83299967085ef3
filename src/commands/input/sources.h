/* Inputs of commands: the part of a command line behind the command, files, standard input.
 *
 *     ::: WORD...     the words              :::+ WORD...    the words, linked to the source before
 *     :::: FILE...    each file's lines      ::::+ FILE...   the same, linked; - is standard input
 *
 * Several sources give all combinations, and the last source varies fastest. Linked sources advance together, and end
 * with the shortest. Without any source the inputs are the lines of standard input.
 *
 * Inputs are bytes, in any encoding or none. Lines are read as they are needed, so the first command can start while
 * the list is still being written. Only sources behind the first one are kept in memory: all combinations need them
 * again.
 *
 * Lists that people save: UTF-16 with a byte-order mark is read as UTF-8, and that mark is dropped. If the first line
 * ends with CR LF, so do all others, and the CR is dropped. GNU parallel passes all this on, and its users remove it by
 * hand, since no file has such a name. With `raw`, as for -0, all bytes are kept. */
#ifndef PXI_COMMANDS_INPUT_SOURCES_H
#define PXI_COMMANDS_INPUT_SOURCES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "commands/input/inputs.h"

enum {
    SOURCES_INPUT_MAX = 131071, /* bytes: Linux starts no program with a longer argument */
    SOURCES_MAX = 256,
    SOURCES_PACKET_MAX = 67100000, /* bytes: a peer takes messages of 64 MiB */
    SOURCES_TAKE_MAX = 65536,      /* inputs of one command */
};

typedef struct sources sources;

typedef struct sources_plan {
    /* of the command line, from the command on; NULL last. They outlive the sources */
    const char *const *words;
    const char *const *files; /* of options -a, in front of all others */
    size_t n_files;
    bool raw; /* inputs in files end with the byte `end`, as with -0, and are kept as they are */
    char end;
    uint32_t take; /* -N: combinations for each command. 0 = one, which the command is not told */
    bool lines;    /* no input may have a newline */
    /* the only source is a file of packets: four bytes of length, the most significant first, then
     * so many bytes. Each command gets one, with its length, as its block */
    bool packets;
    /* --pipe: the only source is a file that is cut into such blocks; 0 = not so */
    uint64_t block_size;
    uint64_t block_lines;          /* lines of each block; 0 = by size */
    const struct columns *columns; /* --colsep without --csv; NULL = none */
    bool header;                   /* the first input of each source names it, or its columns */
    char csv; /* --csv: the byte between columns; a line in quotes goes on. 0 = no such rule */
    bool detects_separator; /* `csv` is only the default */
    /* the command's {NAME}s, used only by sources_new (); NULL = no dialect is detected */
    const struct references *references;
    void (*warn) (char *warning); /* frees its argument; needed with `references` */
    bool shuffles; /* --shuf: all combinations are read first, and come in random order */
    bool
        skips_blank; /* -r: the caller drops blank inputs, so they need no columns and do not count */
    uint64_t
        record_lines; /* -L: a line that ends with a blank continues; blocks have a multiple of so many lines */
    bool link; /* --link: all sources advance together, and shorter ones begin again */
    /* -X: each command gets as many inputs as fit, at most `take`, if each needs so many bytes more, and stands in so
     * many places. 0 places = not so */
    size_t fill_context, fill_places;
} sources_plan;

typedef enum sources_answer { SOURCES_MORE, SOURCES_END, SOURCES_FAILED } sources_answer;

/* Return how many words belong to the command: those in front of the first source. */
size_t sources_n_command (const char *const *words);
/* Open all files. NULL: `why` says what is wrong. */
sources *sources_new (const sources_plan *plan, char why[PX_WHY_SIZE]);
size_t sources_n_sources (const sources *all);
/* Return the names of sources or columns, which are the sources'; none without a header. */
const inputs *sources_names (const sources *all);
/* Return the most inputs that a command gets. The last command can get fewer. */
size_t sources_n_inputs (const sources *all);
/* Make it an error if a row of a table lacks some of the first `n` columns. */
void sources_need_columns (sources *all, size_t n);
/* Read all inputs ahead and count the commands. `all` may be NULL. False: `why` says why they cannot be counted. */
bool sources_count (sources *all, uint64_t *n, char why[PX_WHY_SIZE]);
/* Count the commands without consuming inputs. 0 unless all sources are lists or regular files of plain lines. */
uint64_t sources_total (const sources *all);
/* With -X, share the last inputs among so many commands. Call it before sources_next (). */
void sources_spread (sources *all, uint32_t n_slots);
/* Read the inputs of the next command; wait for them if they come from a pipe. The caller frees them. */
sources_answer sources_next (sources *all, inputs *next, char why[PX_WHY_SIZE]);
void sources_free (sources **all);

#endif
