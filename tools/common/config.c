/* A line is "key = value", as in files that CZMQ could have written (ZPL), but without sections. */
#include "common/config.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/names.h"
#include "base/text.h"
#include "cli/hints.h"

enum { LINE_MAX_SIZE = 1024, FILE_SIZE_MAX = 1 << 20 };

struct config_text {
    struct config_text *before;
    char text[];
};

/* NULL: out of memory. */
static const char *keep (config_texts *texts, const char *text)
{
    size_t size = strlen (text) + 1;
    struct config_text *kept = malloc (sizeof *kept + size);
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

/* Return a value without its quotes and without a comment behind it. NULL: a quote is open, or text follows it. */
static char *read_value (char *from)
{
    from = trim (from);
    const char quote[] = {*from == '"' || *from == '\'' ? *from : '#', '\0'};
    bool is_quoted = *quote != '#';
    char *value = from + is_quoted, *end = value + strcspn (value, quote);
    const char *rest = is_quoted && *end ? trim (end + 1) : "";
    if ((is_quoted && !*end) || (*rest && *rest != '#'))
        return NULL;
    *end = '\0';
    return is_quoted ? value : trim (value);
}

struct place {
    const option_table *table;
    void *settings;
    config_texts *texts;
    uint64_t seen; /* a bit for each entry of the table */
    char why[32 + HINT_SIZE];
};

/* Return NULL, or what is wrong with the line. *what becomes the part of the line that is wrong. */
static const char *set_line (struct place *in, char *line, char **what)
{
    bool is_indented = isspace ((unsigned char)line[0]);
    char *key = *what = trim (line), *equal = strchr (key, '=');
    if (!*key || *key == '#')
        return NULL;
    if (is_indented || !equal)
        return is_indented ? "the line is indented: remove the indentation, because this file has "
                             "no sections"
                           : "expected key = value";
    *equal = '\0';
    const option_entry *entry = options_find (in->table, trim (key));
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
    const char *value = read_value (equal + 1),
               *kept = value && *value ? keep (in->texts, value) : NULL;
    if (!kept)
        return value ? "this key has no value: write one after the '=', or remove the line"
                     : "a quote is not closed, or text follows it";
    return options_set (entry, in->settings, kept, in->why, sizeof in->why) ? NULL : in->why;
}

bool config_read (const option_table *table, const char *path, void *settings, config_texts *texts,
                  char why[CONFIG_WHY_SIZE])
{
    pxi_text text;
    char line[LINE_MAX_SIZE], *what;
    struct place in = {.table = table, .settings = settings, .texts = texts};
    bool is_good = true, cut;
    why[0] = '\0';
    if (!read_file (path, &text, why))
        return false;
    const char *at = text.bytes;
    for (unsigned n = 1; is_good && take_line (&at, line, &cut); n++) {
        const char *fault =
            cut ? "longer than 1023 bytes: shorten it" : set_line (&in, line, &what);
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
            list->items[list->n++] = keep (texts, text);
    }
    list->items[list->n] = NULL;
    pxi_text_free (&file);
    return good;
}
