/* Text files that people write: settings, lists of hosts, keys, profiles.
 *
 * They come from any editor of any system, so all of them are read here: a byte-order mark says how the file is
 * encoded, and each kind of line end is one. What is no text is refused with its cause, never taken for an empty
 * file. */
#ifndef PXI_BASE_TEXT_H
#define PXI_BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/error.h>

typedef struct pxi_text {
    /* as UTF-8 if the file has a mark, else as they are; each line ends with '\n', and all with a NUL */
    char *bytes;
    size_t size; /* without that NUL */
} pxi_text;

/* Read a whole file, of at most `size_max` bytes. `why` (as for pxi_fail ()) has the cause and, where there is one,
 * the line, but not the path.
 * PX_ESYSTEM it cannot be read; PX_ECONFIG a directory, too large, no text; PX_ENOMEM. */
px_err pxi_text_read (const char *path, size_t size_max, pxi_text *text, char *why);
/* Also wipes the bytes: they may be a key. */
void pxi_text_free (pxi_text *text);

/* ---- values in files that CZMQ could have written (ZPL) --------------------------------------- */

/* A section at the beginning of a line, and below it, indented, lines "name = value", with or without quotes. For the
 * library, which cannot use CZMQ. */
typedef struct pxi_zpl {
    const char *at; /* the next line. Set it to the text of pxi_text_read () */
    bool inside;    /* the section that was asked for */
    bool one;       /* only this section */
    uint32_t line;  /* the number of lines read so far */
} pxi_zpl;

/* The parts of a line. They point into the text. */
typedef struct pxi_zpl_line {
    const char *name,
        *value; /* value: without its quotes; NULL = the line has no '=' after its name */
    size_t name_size, value_size;
    bool is_indented;
    bool has_rest; /* further text follows, which is not a comment */
} pxi_zpl_line;

/* Read the next line that is neither empty nor a comment. False = the text has ended. */
bool pxi_zpl_read_line (pxi_zpl *zpl, pxi_zpl_line *line);
bool pxi_zpl_has_name (const pxi_zpl_line *line, const char *name);

/* Go to the next section of this name, to which pxi_zpl_next () keeps from then on. Return the number of its line;
 * 0 = there is none. */
uint32_t pxi_zpl_section (pxi_zpl *zpl, const char *section);

/* Find the next value of this name. Ask for one section only with one pxi_zpl. A value that does not fit is cut. */
bool pxi_zpl_next (pxi_zpl *zpl, const char *section, const char *name, char *value, size_t size);

#endif
