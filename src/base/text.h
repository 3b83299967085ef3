/* Text files that people write: settings, lists of hosts, keys, profiles.
 *
 * They come from any editor of any system, so all of them are read here: a byte-order mark says how the file is
 * encoded, and each kind of line end is one. What is no text is refused with its cause, never taken for an empty
 * file. */
#ifndef PXI_BASE_TEXT_H
#define PXI_BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#include <peerexec/error.h>

typedef struct pxi_text {
    /* as UTF-8 if the file has a mark, else as they are; each line ends with '\n', and all with a NUL */
    char *bytes;
    size_t size; /* without that NUL */
} pxi_text;

enum { PXI_UTF8_MARK_SIZE = 3 };

#define PXI_UTF16_INVALID                                                                          \
    "invalid UTF-16, although the file starts with a UTF-16 byte order mark: save it as UTF-8"
/* The argument is the error of iconv_open (). */
#define PXI_UTF16_UNSUPPORTED "the C library cannot convert UTF-16 (%s): save the file as UTF-8"

/* Return whether the bytes begin with a UTF-16 byte order mark. */
bool pxi_text_is_utf16 (const char *bytes, size_t size);
/* Return the size of the UTF-8 byte order mark that the bytes begin with; 0 = there is none. */
size_t pxi_text_mark_size (const char *bytes, size_t size);

/* Read a whole file, of at most `size_max` bytes. `why` (as for pxi_fail ()) has the cause and, where there is one,
 * the line, but not the path.
 * PX_ESYSTEM it cannot be read; PX_ECONFIG a directory, too large, no text; PX_ENOMEM. */
px_err pxi_text_read (const char *path, size_t size_max, pxi_text *text, char *why);
/* Also wipes the bytes: they may be a key. */
void pxi_text_free (pxi_text *text);

#endif
