/* The reader of ZPL (rfc.zeromq.org/spec/4), the format of cluster files, key files, settings and profiles:
 *
 *     section
 *         name = "value"    # a comment
 *
 * Sections do not nest. CZMQ's zconfig is not used, because it reports no line numbers, and would bring CZMQ's signal
 * handlers into each program that embeds the library. */
#ifndef PXI_BASE_ZPL_H
#define PXI_BASE_ZPL_H

#include <stddef.h>
#include <stdint.h>

/* Where a name, or a value without quotes, ends. Stored files rely on both rules. */
typedef enum pxi_zpl_rule {
    PXI_ZPL_WORDS,   /* at the first blank: cluster files and key files */
    PXI_ZPL_PHRASES, /* at a comment or the end of the line: settings and profiles */
} pxi_zpl_rule;

/* The parts of a line. They point into the text. */
typedef struct pxi_zpl_line {
    const char *name;
    const char *value; /* without its quotes; NULL = the line has no '=' after its name */
    size_t name_size, value_size;
    bool is_empty; /* the line is blank or a comment, which begins at `name` */
    bool is_indented;
    bool is_unclosed; /* the value lacks its closing quote */
    bool has_rest;    /* further text follows, which is not a comment */
} pxi_zpl_line;

/* Split the first line of `text`. */
pxi_zpl_line pxi_zpl_split (const char *text, pxi_zpl_rule rule);
bool pxi_zpl_has_name (const pxi_zpl_line *line, const char *name);

/* A position in a cluster file or key file. */
typedef struct pxi_zpl {
    const char *at; /* the next line. Set it to the text of pxi_text_read () */
    bool inside;    /* the position is in the section that was asked for */
    bool one;       /* reading stops at the end of this section */
    uint32_t line;  /* the number of lines read so far */
} pxi_zpl;

/* Read the next line that is neither blank nor a comment. False = the text has ended. */
bool pxi_zpl_read_line (pxi_zpl *zpl, pxi_zpl_line *line);
/* Go to the next section of this name, and limit pxi_zpl_next () to it. Return the number of its line; 0 = there is
 * none. */
uint32_t pxi_zpl_section (pxi_zpl *zpl, const char *section);
/* Find the next value of this name, and cut it to `size`. One pxi_zpl serves one section name. Other lines are skipped,
 * because later releases may write them. */
bool pxi_zpl_next (pxi_zpl *zpl, const char *section, const char *name, char *value, size_t size);

#endif
