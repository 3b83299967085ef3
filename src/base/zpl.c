/* pxi_zpl_split () holds the whole syntax. Its callers decide whether a faulty line is an error or is skipped. */
#include "base/zpl.h"

#include <stdio.h>
#include <string.h>

#define BLANKS " \t\r\v\f"

/* Return the length of the text up to one of `ends`, without trailing blanks. */
static size_t measure (const char *text, const char *ends)
{
    size_t size = strcspn (text, ends);
    while (size && strchr (BLANKS, text[size - 1]))
        size--;
    return size;
}

static const char *skip_blanks (const char *at)
{
    return at + strspn (at, BLANKS);
}

static bool ends_line (char next)
{
    return !next || next == '\n' || next == '#';
}

/* Fill in the value that begins at `at`. Return the text after it. */
static const char *split_value (const char *at, pxi_zpl_rule rule, pxi_zpl_line *line)
{
    if (*at != '"' && *at != '\'') {
        line->value = at;
        line->value_size = measure (at, rule == PXI_ZPL_WORDS ? BLANKS "\n" : "#\n");
        return at + line->value_size;
    }
    line->value = at + 1;
    line->value_size = strcspn (line->value, *at == '"' ? "\"\n" : "'\n");
    line->is_unclosed = line->value[line->value_size] != *at;
    return line->value + line->value_size + !line->is_unclosed;
}

pxi_zpl_line pxi_zpl_split (const char *text, pxi_zpl_rule rule)
{
    const char *name = skip_blanks (text);
    pxi_zpl_line line = {.name = name, .is_empty = ends_line (*name), .is_indented = name != text};
    if (line.is_empty)
        return line;
    line.name_size = measure (name, rule == PXI_ZPL_WORDS ? BLANKS "=\n" : "#=\n");
    const char *rest = skip_blanks (name + line.name_size);
    if (*rest == '=')
        rest = skip_blanks (split_value (skip_blanks (rest + 1), rule, &line));
    line.has_rest = !ends_line (*rest);
    return line;
}

bool pxi_zpl_has_name (const pxi_zpl_line *line, const char *name)
{
    return line->name_size == strlen (name) && !memcmp (line->name, name, line->name_size);
}

bool pxi_zpl_read_line (pxi_zpl *zpl, pxi_zpl_line *line)
{
    while (*zpl->at) {
        *line = pxi_zpl_split (zpl->at, PXI_ZPL_WORDS);
        zpl->line++;
        zpl->at += strcspn (zpl->at, "\n");
        zpl->at += *zpl->at == '\n';
        if (!line->is_empty)
            return true;
    }
    return false;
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
