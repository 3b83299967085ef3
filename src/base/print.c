/* vsnprintf () says how much it would have written: that is counted, whether there was room or not. A text that does
 * not fit is cut between two UTF-8 characters.
 *
 * The locale is changed for the calling thread alone, and changed back. The locale "C" is a constant of glibc:
 * newlocale () returns it without allocating. */
#include "base/print.h"

#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"

int pxi_format_list (char *text, size_t size, const char *format, va_list arguments)
{
    locale_t plain = newlocale (LC_ALL_MASK, "C", (locale_t)0);
    locale_t before = uselocale (plain);
    int length = vsnprintf (text, size, format, arguments);
    uselocale (before);
    freelocale (plain);
    if (size && length > 0 && (size_t)length >= size)
        text[pxi_utf8_trim_end (text, size - 1)] = '\0';
    return length;
}

int pxi_format (char *text, size_t size, const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    int length = pxi_format_list (text, size, format, arguments);
    va_end (arguments);
    return length;
}

double pxi_read_real (const char *text, char **end)
{
    locale_t plain = newlocale (LC_ALL_MASK, "C", (locale_t)0);
    double value = strtod_l (text, end, plain);
    freelocale (plain);
    return value;
}

/* strtod () also takes blanks, signs, "inf", "nan" and hexadecimal digits. */
bool pxi_share_read (const char *text, double *share)
{
    size_t size = strspn (text, "0123456789.");
    char *end;
    double value = pxi_read_real (text, &end);
    bool is_percent = end == text + size && !strcmp (end, "%");
    bool is_share = !*end && memchr (text, '.', size);
    if (!size || end != text + size || (!is_percent && !is_share))
        return false;
    value = is_percent ? value / 100 : value;
    if (value > 1)
        return false;
    *share = value;
    return true;
}

void pxi_print_plain (char *text)
{
    for (unsigned char *at = (unsigned char *)text; *at; at++) {
        /* a control character in UTF-8 */
        bool is_wide = at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0;
        if (is_wide)
            *at++ = '?';
        if (is_wide || *at == 0x7f || (*at < ' ' && *at != '\n' && *at != '\t'))
            *at = '?';
    }
}

void pxi_print (pxi_printer *to, const char *format, ...)
{
    size_t left = to->needed < to->size ? to->size - to->needed : 0;
    va_list arguments;
    va_start (arguments, format);
    int size = pxi_format_list (left ? to->text + to->needed : NULL, left, format, arguments);
    va_end (arguments);
    to->needed += size > 0 ? (size_t)size : 0;
}

bool pxi_priority_read (const char *text, int32_t *priority)
{
    char *end;
    const long number = strtol (text, &end, 10);
    *priority = (int32_t)number;
    return end != text && !*end && number >= -1000 && number <= 1000;
}
