/* Only a mark decides about the encoding. Without one the bytes stay as they are: paths may be in any encoding, and
 * a guess would be wrong for some. UTF-16 without its mark has zero bytes, and is refused for those. */
#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "base/file.h"

enum {
    UNIT = 2,          /* bytes of UTF-16 */
    UTF8_PER_UNIT = 3, /* at most */
    UTF8_MARK = 3,     /* bytes of it */
    NOT_VALID = -1,    /* half a character */
};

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

/* ---- UTF-16 ----------------------------------------------------------------------------------- */

static int32_t unit_at (const pxi_text *raw, size_t at, bool little)
{
    const uint8_t *bytes = (const uint8_t *)raw->bytes + at;
    if (at + UNIT > raw->size)
        return NOT_VALID;
    return little ? bytes[0] | bytes[1] << 8 : bytes[1] | bytes[0] << 8;
}

/* The character at `*at`, which moves behind it. */
static int32_t take_character (const pxi_text *raw, size_t *at, bool little)
{
    int32_t first = unit_at (raw, *at, little);
    *at += UNIT;
    if (first < 0xd800 || first > 0xdfff)
        return first;
    int32_t second = unit_at (raw, *at, little);
    *at += UNIT;
    if (first > 0xdbff || second < 0xdc00 || second > 0xdfff)
        return NOT_VALID;
    return 0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00);
}

static size_t put_utf8 (char *to, int32_t character)
{
    static const uint8_t leads[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t size = character < 0x80 ? 1 : character < 0x800 ? 2 : character < 0x10000 ? 3 : 4;
    for (size_t i = size - 1; i > 0; i--, character >>= 6)
        to[i] = (char)(0x80 | (character & 0x3f));
    to[0] = (char)(leads[size] | character);
    return size;
}

static unsigned line_at (const char *bytes, size_t size)
{
    unsigned line = 1;
    for (size_t i = 0; i < size; i++)
        line += bytes[i] == '\n' || (bytes[i] == '\r' && (i + 1 == size || bytes[i + 1] != '\n'));
    return line;
}

static px_err decode_utf16 (const pxi_text *raw, bool little, pxi_text *text, char *why)
{
    text->bytes = malloc (raw->size / UNIT * UTF8_PER_UNIT + 1);
    if (!text->bytes)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    for (size_t at = UNIT; at < raw->size;) { /* behind the mark */
        int32_t character = take_character (raw, &at, little);
        if (character == NOT_VALID)
            return pxi_fail (PX_ECONFIG, why,
                             "line %u: invalid UTF-16, although the file starts with a UTF-16 byte "
                             "order mark: save it as UTF-8",
                             line_at (text->bytes, text->size));
        text->size += put_utf8 (text->bytes + text->size, character);
    }
    return PX_OK;
}

/* ---- one form --------------------------------------------------------------------------------- */

/* Wipe the bytes that are cut off: they may be a part of a key. */
static void shorten (pxi_text *text, size_t size)
{
    explicit_bzero (text->bytes + size, text->size - size);
    text->size = size;
}

static px_err decode (pxi_text *raw, pxi_text *text, char *why)
{
    bool little = raw->size >= UNIT && !memcmp (raw->bytes, "\xff\xfe", UNIT);
    if (little || (raw->size >= UNIT && !memcmp (raw->bytes, "\xfe\xff", UNIT)))
        return decode_utf16 (raw, little, text, why);
    *text = *raw;
    *raw = (pxi_text){0};
    if (text->size >= UTF8_MARK && !memcmp (text->bytes, "\xef\xbb\xbf", UTF8_MARK)) {
        memmove (text->bytes, text->bytes + UTF8_MARK, text->size - UTF8_MARK);
        shorten (text, text->size - UTF8_MARK);
    }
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

/* ---- ZPL -------------------------------------------------------------------------------------- */

/* Only what the library's own files need: no sections within sections. What is not known is passed over, as later
 * releases may write it. */
#define SPACE " \t\r"

/* Fill in the value from the text after the name. */
static void split_value (const char *at, pxi_zpl_line *line)
{
    at += strspn (at, SPACE);
    if (*at == '=') {
        at += 1 + strspn (at + 1, SPACE);
        const char quoted[] = {*at, '\n', '\0'};
        const bool is_quoted = *at == '"' || *at == '\'';
        line->value = at + is_quoted;
        line->value_size = strcspn (line->value, is_quoted ? quoted : SPACE "\n");
        at = line->value + line->value_size;
        at += is_quoted && *at == *quoted;
        at += strspn (at, SPACE);
    }
    line->has_rest = !strchr ("\n#", *at); /* also its NUL */
}

bool pxi_zpl_read_line (pxi_zpl *zpl, pxi_zpl_line *line)
{
    while (*zpl->at) {
        const char *begin = zpl->at, *name = begin + strspn (begin, " \t");
        zpl->line++;
        zpl->at += strcspn (begin, "\n");
        zpl->at += *zpl->at == '\n';
        if (strchr ("\r\n#", *name)) /* also its NUL */
            continue;
        *line = (pxi_zpl_line){
            .name = name, .name_size = strcspn (name, SPACE "=\n"), .is_indented = name != begin};
        split_value (name + line->name_size, line);
        return true;
    }
    return false;
}

bool pxi_zpl_has_name (const pxi_zpl_line *line, const char *name)
{
    return line->name_size == strlen (name) && !memcmp (line->name, name, line->name_size);
}

uint32_t pxi_zpl_section (pxi_zpl *zpl, const char *section)
{
    for (pxi_zpl_line line; pxi_zpl_read_line (zpl, &line);) {
        zpl->one = zpl->inside = !line.is_indented && pxi_zpl_has_name (&line, section);
        if (zpl->one)
            return zpl->line;
    }
    return 0;
}

bool pxi_zpl_next (pxi_zpl *zpl, const char *section, const char *name, char *value, size_t size)
{
    for (pxi_zpl_line line; pxi_zpl_read_line (zpl, &line);) {
        if (!line.is_indented && zpl->one)
            return false;
        if (!line.is_indented) {
            zpl->inside = pxi_zpl_has_name (&line, section);
        } else if (zpl->inside && line.value && pxi_zpl_has_name (&line, name)) {
            snprintf (value, size, "%.*s", (int)line.value_size, line.value);
            return true;
        }
    }
    return false;
}
