#include "commands/files/lists.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "base/print.h"
#include "base/text.h"
#include "commands/files/rules.h"
#include "commands/template/shell.h"

#define SAVED_HEAD                                                                                 \
    "# Paths that remote commands of peerexec may use. Each line is read, write, cache, list or "  \
    "private, and a path.\nformat 1\n"

static const char *const KINDS[LIST_KINDS] = {"read",    "write",         "cache",   "list",
                                              "private", "settings",      "scratch", "secret",
                                              "examine", "examine-saved", "alias"};

/* ---- reading ---------------------------------------------------------------------------------- */

/* Text that was pasted from a web page may have no-break spaces. */
static size_t blank_size (const char *at)
{
    return *at == ' ' || *at == '\t' ? 1 : !strncmp (at, "\xc2\xa0", 2) ? 2 : 0;
}

static char *skip_blanks (char *at)
{
    while (blank_size (at))
        at += blank_size (at);
    return at;
}

/* Remove quotes, a comment and trailing blanks. NULL: the quotes are wrong, or a second path follows. */
static char *cut_operand (char *operand, bool is_saved)
{
    char *end = operand;
    if (*operand == '"' || *operand == '\'') {
        end = strchr (operand + 1, *operand);
        if (!end || !strchr ("#", *skip_blanks (end + 1)))
            return NULL;
        operand++;
    } else {
        while (!strchr ("#", *skip_blanks (end)) || (*end == '#' && end > operand)) {
            if (is_saved && blank_size (end) && strchr ("/~$", *skip_blanks (end)))
                return NULL;
            end = skip_blanks (end) + 1;
        }
    }
    *end = '\0';
    return operand;
}

/* Return what is wrong with the operand of a saved line; NULL = nothing. */
static const char *check_path (const char *path)
{
    bool is_braced = path[0] == '$' && path[1] == '{';
    const char *name = path + (*path == '$') + is_braced, *rest = name + strspn (name, SHELL_NAME);
    if (!*path)
        return "the path is missing";
    if (strlen (path) >= PATH_MAX)
        return "the path is too long";
    if (*path == '$')
        return rest > name && (!is_braced || *rest++ == '}') && strchr ("/", *rest)
                   ? NULL
                   : "write a variable as $NAME or $NAME/PATH";
    return *path == '/' || (*path == '~' && strchr ("/", path[1]))
               ? NULL
               : "the path must begin with /, ~/ or $VARIABLE";
}

/* Return what is wrong with a line; NULL = nothing. The keyword may be followed by = or :, as in other settings. */
static const char *parse_line (char *line, bool is_saved, text *to)
{
    line = skip_blanks (line);
    if (strchr ("#", *line))
        return NULL;
    size_t size = strspn (line, SHELL_NAME "-");
    char *operand = skip_blanks (line + size);
    operand = cut_operand (skip_blanks (operand + (*operand == '=' || *operand == ':')), is_saved);
    if (!operand)
        return "put only one path on a line, or the whole path between two quotes";
    if (size == strlen ("format") && !strncasecmp (line, "format", size))
        return strcmp (operand, "1") ? "this version of peerexec only reads format 1" : NULL;
    for (int kind = 0; kind < (is_saved ? LIST_SETTINGS : LIST_KINDS); kind++) {
        if (size != strlen (KINDS[kind]) || strncasecmp (line, KINDS[kind], size))
            continue;
        text_add (to, &(char){(char)(kind + 1)}, 1);
        text_push (to, operand);
        return is_saved ? check_path (operand) : NULL;
    }
    return "expected read, write, cache, list or private, and then a path, as in: read ~/data";
}

static bool parse (const char *content, bool is_saved, text *to, char why[PX_WHY_SIZE])
{
    size_t before = to->size, number = 0;
    char *copy = strdup (content);
    const char *fault = NULL;
    to->failed |= !copy;
    for (char *rest = copy, *line; !fault && (line = strsep (&rest, "\n")); number++)
        fault = parse_line (line, is_saved, to);
    free (copy);
    if (!fault && !to->failed)
        return true;
    to->size = before;
    return !pxi_fail (PX_ECONFIG, why, "line %zu: %s", number, fault ? fault : strerror (ENOMEM));
}

bool lists_next (const text *lines, list_line *line)
{
    if (line->next >= lines->size)
        return false;
    const char *at = lines->bytes + line->next;
    *line = (list_line){(list_kind)(*at - 1), at + 1, line->next + strlen (at) + 1};
    return true;
}

void lists_read_default (text *lines)
{
    char why[PX_WHY_SIZE];
    lines->failed |= !parse (lists_default, false, lines, why);
}

void lists_find_saved (const char *home, const char *config, char path[PATH_MAX])
{
    const char *base = config && *config == '/' ? config : home;
    if (!base || *base != '/' ||
        pxi_format (path, PATH_MAX, "%s%s/peerexec/exports", base,
                    base == config ? "" : "/.config") >= PATH_MAX)
        *path = '\0';
}

/* A list is also missing for a user who cannot enter the home directory that $HOME names. */
static bool load (const char *path, pxi_text *content, text *lines, char why[PX_WHY_SIZE])
{
    *content = (pxi_text){0};
    return access (path, F_OK) != 0 ||
           (pxi_text_read (path, LISTS_SAVED_MAX, content, why) == PX_OK &&
            parse (content->bytes, true, lines, why));
}

bool lists_read_saved (const char *path, text *lines, char why[PX_WHY_SIZE])
{
    pxi_text content;
    bool is_read = load (path, &content, lines, why);
    pxi_text_free (&content);
    return is_read;
}

/* ---- saving ----------------------------------------------------------------------------------- */

/* An absolute path keeps its links, so that the line follows a link such as `current` when that changes. */
bool lists_spell (const char *typed, const char *home, char operand[PATH_MAX],
                  char why[PX_WHY_SIZE])
{
    char whole[PATH_MAX];
    const char *fault = NULL;
    if (*typed && strchr ("/~$", *typed))
        fault = pxi_format (whole, sizeof whole, "%s", typed) < PATH_MAX ? NULL
                                                                         : "the path is too long";
    else if (!realpath (typed, whole))
        fault = strerror (errno);
    if (fault || (fault = check_path (whole)))
        return !pxi_fail (PX_ECONFIG, why, "%s", fault);
    if (strpbrk (whole, "\r\n") || (strchr (whole, '"') && strchr (whole, '\'')))
        return !pxi_fail (PX_ECONFIG, why,
                          "a saved path cannot contain a line break, or both kinds of quotes");
    for (size_t size = strlen (whole); size > 1 && whole[size - 1] == '/';)
        whole[--size] = '\0';
    bool is_in_home = home && *home == '/' && home[1] && path_is_within (whole, home);
    pxi_format (operand, PATH_MAX, "%s%s", is_in_home ? "~" : "",
                whole + (is_in_home ? strlen (home) : 0));
    return true;
}

static bool append (const char *path, const char *kind, const char *operand, char why[PX_WHY_SIZE])
{
    pxi_text content;
    text lines = {0}, all = {0};
    bool is_done = load (path, &content, &lines, why), is_there = false;
    for (list_line line = {0}; lists_next (&lines, &line);)
        is_there |= !strcmp (KINDS[line.kind], kind) && !strcmp (line.operand, operand);
    if (is_done && !is_there) {
        const char *quote = !strpbrk (operand, " \t#\xa0") ? ""
                            : strchr (operand, '"')        ? "'"
                                                           : "\"";
        const char *const parts[] = {content.size ? content.bytes : SAVED_HEAD,
                                     content.size && content.bytes[content.size - 1] != '\n' ? "\n"
                                                                                             : "",
                                     kind,
                                     " ",
                                     quote,
                                     operand,
                                     quote,
                                     "\n"};
        for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
            text_put (&all, parts[i]);
        errno = ENOMEM;
        if (all.failed || !pxi_file_put (path, all.bytes, all.size, PXI_FILE_SYNCED))
            is_done = !pxi_fail (PX_ESYSTEM, why, "%s", strerror (errno));
    }
    pxi_text_free (&content);
    free (lines.bytes);
    free (all.bytes);
    return is_done;
}

bool lists_save (const char *path, const char *kind, const char *operand, char why[PX_WHY_SIZE])
{
    char directory[PATH_MAX];
    path_parent (path, directory);
    int fd = pxi_folder_make (directory, 0700, 0700)
                 ? open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                 : -1;
    if (fd < 0)
        return !pxi_fail (PX_ESYSTEM, why, "%s", strerror (errno));
    pxi_file_lock (fd, LOCK_EX);
    bool is_saved = append (path, kind, operand, why);
    pxi_descriptor_close (fd);
    return is_saved;
}
