/* One decoder decides for both: what is valid passes pxi_text_clean () unchanged. Tools have a copy of this file, as
 * the library does not show the functions. */
#include "wire/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { CHARACTER_MAX = 4 }; /* bytes of one in UTF-8 */

/* Bytes of the character at `at`, 0 when it is not one. The ranges are RFC 3629's table 4. */
static size_t character_size (const uint8_t *at, size_t size)
{
    uint8_t first = at[0];
    if (first < 0x80)
        return 1;
    size_t need = first >= 0xc2 && first <= 0xdf   ? 2
                  : first >= 0xe0 && first <= 0xef ? 3
                  : first >= 0xf0 && first <= 0xf4 ? 4
                                                   : 0;
    if (need == 0 || need > size)
        return 0;
    uint8_t low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    uint8_t high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
    if (at[1] < low || at[1] > high)
        return 0;
    for (size_t i = 2; i < need; i++)
        if ((at[i] & 0xc0) != 0x80)
            return 0;
    return need;
}

/* C0, DEL and C1: escape sequences start with these. */
static bool is_control (const uint8_t *at, size_t size)
{
    return at[0] < 0x20 || at[0] == 0x7f || (size == 2 && at[0] == 0xc2 && at[1] < 0xa0);
}

bool pxi_text_valid (const void *data, size_t size)
{
    const uint8_t *at = data;
    while (size > 0) {
        size_t step = character_size (at, size);
        if (step == 0 || is_control (at, step))
            return false;
        at += step;
        size -= step;
    }
    return true;
}

bool pxi_text_is_job_name (const char *name)
{
    const size_t size = strlen (name);
    return size && size < PX_JOB_NAME_SIZE && pxi_text_valid (name, size);
}

size_t pxi_text_clean (char *text, size_t size_max, const void *data, size_t size)
{
    const uint8_t *at = data;
    size_t written = 0;
    while (size > 0) {
        size_t step = character_size (at, size);
        bool keep = step > 0 && (!is_control (at, step) || at[0] == '\n' || at[0] == '\t');
        if (written + (keep ? step : 1) > size_max)
            break;
        if (keep)
            memcpy (text + written, at, step);
        else
            text[written] = '?';
        written += keep ? step : 1;
        step = step > 0 ? step : 1;
        at += step;
        size -= step;
    }
    text[written] = 0;
    return written;
}

size_t pxi_text_shown (const char *at, size_t left)
{
    size_t most = left < CHARACTER_MAX ? left : CHARACTER_MAX, plain = 0;
    while (plain < left && (at[plain] == '\t' || (at[plain] >= ' ' && at[plain] <= '~')))
        plain++;
    for (size_t size = 2; !plain && size <= most; size++) {
        if (pxi_text_valid (at, size))
            return size;
    }
    return plain;
}

/* ---- what tasks have printed ------------------------------------------------------------------ */

static void add_line (FILE *to, const px_output *output, const char *line, size_t size)
{
    fprintf (to, "%s%s%s: ", output->task, output->task[0] ? " on " : "", output->peer);
    for (size_t at = 0; at < size;) {
        size_t shown = pxi_text_shown (line + at, size - at);
        if (shown)
            fwrite (line + at, 1, shown, to);
        else
            fprintf (to, "\\x%02x", (unsigned char)line[at]);
        at += shown ? shown : 1;
    }
    fputc ('\n', to);
}

/* For one call of fwrite (): standard error has no buffer, and other programs write there, too. */
char *pxi_show (const px_output *output, const char *program, size_t *size)
{
    const char *at = output->text, *end = at + output->text_size;
    char *text = NULL;
    FILE *to = open_memstream (&text, size);
    if (!to)
        return NULL;
    if (output->left_out)
        fprintf (to, "%s: %" PRIu64 " bytes of the tasks' output were dropped\n", program,
                 output->left_out);
    while (at < end) {
        const char *newline = memchr (at, '\n', (size_t)(end - at));
        const char *line_end = newline ? newline : end;
        add_line (to, output, at, (size_t)(line_end - at));
        at = line_end + 1;
    }
    if (fclose (to) == 0)
        return text;
    free (text);
    return NULL;
}
