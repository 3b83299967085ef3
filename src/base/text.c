/* Only a mark decides about the encoding. Without one the bytes stay as they are: paths may be in any encoding, and
 * a guess would be wrong for some. UTF-16 without its mark has zero bytes, and is refused for those. */
#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <iconv.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/error.h"
#include "base/file.h"

/* ---- reading ---------------------------------------------------------------------------------- */

static px_err refuse_system (char *why)
{
    return pxi_fail (PX_ESYSTEM, why, "%s", strerror (errno));
}

static px_err read_raw (int fd, size_t size_max, pxi_text *raw, char *why)
{
    struct stat status;
    if (fstat (fd, &status) != 0)
        return refuse_system (why);
    if (S_ISDIR (status.st_mode))
        return pxi_fail (PX_ECONFIG, why, "is a directory, not a file");
    raw->bytes = malloc (size_max + 1); /* of a pipe nothing says how much comes */
    if (!raw->bytes)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    ssize_t size = pxi_file_read (fd, raw->bytes, size_max + 1);
    if (size < 0)
        return refuse_system (why);
    raw->size = (size_t)size;
    if (raw->size > size_max)
        return pxi_fail (PX_ECONFIG, why, "is larger than %zu bytes", size_max);
    return PX_OK;
}

/* ---- one form --------------------------------------------------------------------------------- */

static unsigned line_at (const char *bytes, size_t size)
{
    unsigned line = 1;
    for (size_t i = 0; i < size; i++)
        line += bytes[i] == '\n' || (bytes[i] == '\r' && (i + 1 == size || bytes[i + 1] != '\n'));
    return line;
}

bool pxi_text_is_utf16 (const char *bytes, size_t size)
{
    return size >= 2 && (!memcmp (bytes, "\xff\xfe", 2) || !memcmp (bytes, "\xfe\xff", 2));
}

size_t pxi_text_mark_size (const char *bytes, size_t size)
{
    return size >= PXI_UTF8_MARK_SIZE && !memcmp (bytes, "\xef\xbb\xbf", PXI_UTF8_MARK_SIZE)
               ? PXI_UTF8_MARK_SIZE
               : 0;
}

static px_err decode_utf16 (const pxi_text *raw, pxi_text *text, char *why)
{
    size_t n_left = raw->size, room = raw->size / 2 * 3; /* two bytes become at most three */
    char *from = raw->bytes, *to = text->bytes = malloc (room + 1);
    if (!to)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    iconv_t converter = iconv_open ("UTF-8", "UTF-16");
    if (converter == (iconv_t)-1)
        return pxi_fail (PX_ESYSTEM, why, PXI_UTF16_UNSUPPORTED, strerror (errno));
    iconv (converter, &from, &n_left, &to, &room);
    iconv_close (converter);
    text->size = (size_t)(to - text->bytes);
    return n_left ? pxi_fail (PX_ECONFIG, why, "line %u: " PXI_UTF16_INVALID,
                              line_at (text->bytes, text->size))
                  : PX_OK;
}

/* Wipe the bytes that are cut off: they may be a part of a key. */
static void shorten (pxi_text *text, size_t size)
{
    explicit_bzero (text->bytes + size, text->size - size);
    text->size = size;
}

static px_err decode (pxi_text *raw, pxi_text *text, char *why)
{
    PXI_ASSERT (raw->bytes);
    if (pxi_text_is_utf16 (raw->bytes, raw->size))
        return decode_utf16 (raw, text, why);
    *text = *raw;
    *raw = (pxi_text){0};
    const size_t mark = pxi_text_mark_size (text->bytes, text->size);
    memmove (text->bytes, text->bytes + mark, text->size - mark);
    shorten (text, text->size - mark);
    return PX_OK;
}

static px_err check_text (const pxi_text *text, char *why)
{
    /* NOLINTNEXTLINE(*.NonNullParamChecker): a text that was read has a buffer */
    const char *zero = memchr (text->bytes, 0, text->size);
    if (!zero)
        return PX_OK;
    const size_t at = (size_t)(zero - text->bytes), n_left = text->size - at;
    if (n_left > 1 && memcmp (zero, zero + 1, n_left - 1) == 0)
        return pxi_fail (PX_ECONFIG, why,
                         "line %u: the rest of the file is NUL bytes, as after a power cut: "
                         "restore it from a copy, or delete it and create it again",
                         line_at (text->bytes, at));
    return pxi_fail (
        PX_ECONFIG, why,
        "line %u: contains a NUL byte, so the file is binary or not in UTF-8: save it as UTF-8",
        line_at (text->bytes, at));
}

static void unify_line_ends (pxi_text *text)
{
    size_t size = 0;
    for (size_t i = 0; i < text->size; i++) {
        /* NOLINTNEXTLINE(*.UndefinedBinaryOperatorResult): a text has `size` bytes */
        bool is_return = text->bytes[i] == '\r';
        if (is_return && i + 1 < text->size && text->bytes[i + 1] == '\n')
            continue;
        text->bytes[size++] = is_return ? '\n' : text->bytes[i];
    }
    shorten (text, size);
    text->bytes[size] = '\0';
}

/* ---- all of it -------------------------------------------------------------------------------- */

px_err pxi_text_read (const char *path, size_t size_max, pxi_text *text, char *why)
{
    pxi_text raw = {0};
    *text = raw;
    int fd = open (path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return refuse_system (why);
    px_err err = read_raw (fd, size_max, &raw, why);
    close (fd);
    if (err == PX_OK)
        err = decode (&raw, text, why);
    pxi_text_free (&raw);
    if (err == PX_OK)
        err = check_text (text, why);
    if (err == PX_OK)
        unify_line_ends (text);
    else
        pxi_text_free (text);
    return err;
}

void pxi_text_free (pxi_text *text)
{
    if (text->bytes)
        explicit_bzero (text->bytes, text->size);
    free (text->bytes);
    *text = (pxi_text){0};
}
