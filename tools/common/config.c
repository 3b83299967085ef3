/* A line is "key = value": ZPL (base/zpl.h) without sections. */
#include "common/config.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/names.h"
#include "base/print.h"
#include "base/text.h"
#include "base/zpl.h"
#include "cli/hints.h"

enum { LINE_MAX_SIZE = 1024, FILE_SIZE_MAX = 1 << 20 };

struct config_text {
    struct config_text *before;
    char text[];
};

/* NULL: out of memory. */
static const char *keep (config_texts *texts, const char *text, size_t size)
{
    struct config_text *kept = calloc (1, sizeof *kept + size + 1);
    if (!kept)
        return NULL;
    kept->before = texts->last;
    texts->last = kept;
    return memcpy (kept->text, text, size);
}

void config_texts_free (config_texts *texts)
{
    while (texts->last) {
        struct config_text *text = texts->last;
        texts->last = text->before;
        free (text);
    }
}

static bool fail (char *why, const char *path, unsigned line, const char *what, const char *reason)
{
    snprintf (why, CONFIG_WHY_SIZE, "%.400s:%u: %.200s: %.400s", path, line, what, reason);
    return false;
}

/* An empty file is what a full disk or a failed copy leaves, so it is told. */
static bool read_file (const char *path, pxi_text *text, char *why)
{
    char reason[PX_WHY_SIZE];
    px_err err = pxi_text_read (path, FILE_SIZE_MAX, text, reason);
    if (err != PX_OK)
        snprintf (why, CONFIG_WHY_SIZE, "%.400s: %s", path, reason);
    else if (strspn (text->bytes, " \t\n") == text->size)
        snprintf (why, CONFIG_WHY_SIZE, "%.400s: is empty, and is ignored", path);
    return err == PX_OK;
}

static char *trim (char *text)
{
    while (isspace ((unsigned char)*text))
        text++;
    size_t length = strlen (text);
    while (length && isspace ((unsigned char)text[length - 1]))
        text[--length] = 0;
    return text;
}

/* Read the next line of `*at`, without its end; a line that is too long is cut. False: there is none. */
static bool take_line (const char **at, char line[LINE_MAX_SIZE], bool *cut)
{
    if (!**at)
        return false;
    size_t length = strcspn (*at, "\n");
    *cut = length >= LINE_MAX_SIZE;
    snprintf (line, LINE_MAX_SIZE, "%.*s", (int)length, *at);
    *at += length + ((*at)[length] == '\n');
    return true;
}

/* Return true for an option that makes or changes a file: that is done once, not at each start. */
static bool is_command (const char *key)
{
    static const char *const names[] = {"config", "new-key", "add-key", "drop-old-keys", NULL};
    return pxi_names_find (names, key) >= 0;
}

struct place {
    const option_table *table;
    void *settings;
    config_texts *texts;
    uint64_t seen; /* a bit for each entry of the table */
    char why[32 + HINT_SIZE];
};

/* Return NULL, or what is wrong with the line. `key` becomes the part of the line that a message names. */
static const char *set_line (struct place *in, char *text, char key[LINE_MAX_SIZE])
{
    const pxi_zpl_line line = pxi_zpl_split (text, PXI_ZPL_PHRASES);
    if (line.is_empty)
        return NULL;
    if (line.is_indented || !line.value) {
        strcpy (key, trim (text));
        return line.is_indented
                   ? "the line is indented: remove the indentation, because this file has "
                     "no sections"
                   : "expected key = value";
    }
    pxi_format (key, LINE_MAX_SIZE, "%.*s", (int)line.name_size, line.name);
    const option_entry *entry = options_find (in->table, key);
    if (!entry || is_command (key)) {
        char hint[HINT_SIZE];
        snprintf (in->why, sizeof in->why, "no such key%s",
                  entry ? "" : hint_for_option (in->table, key, "", hint));
        return in->why;
    }
    uint64_t bit = UINT64_C (1) << (entry - in->table->entries);
    if (in->seen & bit && entry->kind != OPTION_LIST)
        return "given twice";
    in->seen |= bit;
    if (line.is_unclosed || line.has_rest)
        return "a quote is not closed, or text follows it";
    if (!line.value_size)
        return "this key has no value: write one after the '=', or remove the line";
    const char *kept = keep (in->texts, line.value, line.value_size);
    if (!kept)
        return px_err_text (PX_ENOMEM);
    return options_set (entry, in->settings, kept, in->why, sizeof in->why) ? NULL : in->why;
}

bool config_read (const option_table *table, const char *path, void *settings, config_texts *texts,
                  char why[CONFIG_WHY_SIZE])
{
    pxi_text text;
    char line[LINE_MAX_SIZE], what[LINE_MAX_SIZE];
    struct place in = {.table = table, .settings = settings, .texts = texts};
    bool is_good = true, cut;
    why[0] = '\0';
    if (!read_file (path, &text, why))
        return false;
    const char *at = text.bytes;
    for (unsigned n = 1; is_good && take_line (&at, line, &cut); n++) {
        const char *fault = cut ? "longer than 1023 bytes: shorten it" : set_line (&in, line, what);
        is_good = !fault || fail (why, path, n, cut ? "line" : what, fault);
    }
    pxi_text_free (&text);
    return is_good;
}

/* host:port or tcp://host:port; the library resolves it and says the rest. */
static bool looks_like_address (const char *text)
{
    if (!strncmp (text, "tcp://", 6))
        text += 6;
    const char *colon = strrchr (text, ':');
    if (!colon || colon == text || strpbrk (text, " \t"))
        return false;
    char *end;
    unsigned long port = strtoul (colon + 1, &end, 10);
    return isdigit ((unsigned char)colon[1]) && !*end && port >= 1 && port <= 65535;
}

bool hosts_read (const char *path, list_option *list, config_texts *texts,
                 char why[CONFIG_WHY_SIZE])
{
    pxi_text file;
    char line[LINE_MAX_SIZE];
    bool good = true, cut;
    why[0] = '\0';
    if (!read_file (path, &file, why))
        return false;
    const char *at = file.bytes;
    for (unsigned n = 1; good && take_line (&at, line, &cut); n++) {
        line[strcspn (line, "#")] = 0;
        char *text = trim (line);
        if (!*text)
            continue;
        if (!looks_like_address (text))
            good = fail (why, path, n, text, "expected an address: host:port");
        else if (list->n == ADDRESS_LIST_MAX)
            good = fail (why, path, n, text,
                         "more than 4096 addresses to join: list only a few, because the peers "
                         "discover the rest");
        else
            list->items[list->n++] = keep (texts, text, strlen (text));
    }
    list->items[list->n] = NULL;
    pxi_text_free (&file);
    return good;
}
