/* Cutting UTF-8 text between its characters. The text need not be valid. */
#ifndef PXI_BASE_UTF8_H
#define PXI_BASE_UTF8_H

#include <stddef.h>

enum { PXI_UTF8_FOLLOWING_MAX = 3 /* bytes of a character after its first one */ };

static inline bool pxi_utf8_follows (char byte)
{
    return (byte & 0xc0) == 0x80;
}

/* Return the size of a text without the incomplete character that a cut has left at its end. */
static inline size_t pxi_utf8_trim_end (const char *text, size_t size)
{
    size_t n = 1;
    while (n <= size && n <= PXI_UTF8_FOLLOWING_MAX && pxi_utf8_follows (text[size - n]))
        n++;
    const unsigned char first = n <= size ? (unsigned char)text[size - n] : 0;
    const size_t needed = first < 0xc2 || first > 0xf4 ? 1
                          : first < 0xe0               ? 2
                          : first < 0xf0               ? 3
                                                       : 4;
    return n < needed ? size - n : size;
}

/* Return the number of bytes that a cut has left of a character at the start of a text. */
static inline size_t pxi_utf8_skip_start (const char *text, size_t size)
{
    size_t n = 0;
    while (n < size && n < PXI_UTF8_FOLLOWING_MAX && pxi_utf8_follows (text[n]))
        n++;
    return n;
}

#endif
