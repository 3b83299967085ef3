/* The names under which a run finds its profile and its measurements: that of its program, and those of the kinds of
 * its tasks. They have no argument in them, because they are saved. */
#include <ctype.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/print.h"
#include "commands/template/shell.h"
#include "commands/client/state.h"

/* The Python package names its script in this variable, since the command is the same for all scripts. */
#define PROGRAM_VARIABLE "PEEREXEC_PROGRAM"

enum {
    HASH_SIZE = 8,                                 /* hexadecimal digits */
    LABEL_SIZE = PX_NAME_SIZE_MAX - HASH_SIZE - 1, /* letters in front of them */
    FILE_WORDS = 2,            /* of a command, which may be its program and its script */
    SCRIPT_SIZE_MAX = 1 << 18, /* a larger file is known by its size and time */
};

/* Copy at most `size_max` characters that are safe in file names and profiles. */
static void copy_clean (char *to, size_t size_max, const char *from, size_t size,
                        const char *further)
{
    size_t n = 0;
    for (size_t i = 0; i < size && n < size_max; i++) {
        if (isascii (from[i]) &&
            (isalnum (from[i]) || from[i] == '_' || (n && strchr (further, from[i]))))
            to[n++] = from[i];
    }
    to[n] = '\0';
}

/* Write the name of the first program in a shell command, without its directory and extension. Return false if it is
 * not a plain word. */
static bool find_label (const char *command, char label[LABEL_SIZE + 1])
{
    text word = {0};
    split_word where;
    size_t at = 0;
    bool is_found;
    while ((is_found = split_next (command, &at, &word, &where)) && word.bytes &&
           word.bytes[strspn (word.bytes, SHELL_NAME)] == '=')
        continue;
    /* Behind an expansion or a redirection, the word may be part of a value. */
    const bool is_plain =
        is_found && word.bytes && !word.failed && strcspn (command, "`${<>\\") >= where.end;
    const char *path = is_plain ? word.bytes : "";
    const char *name = strrchr (path, '/') ? strrchr (path, '/') + 1 : path;
    copy_clean (label, LABEL_SIZE, name, strcspn (name, ". \t\n"), "-");
    free (word.bytes);
    return *label;
}

/* Add a word to the identity: as its real path if it names a file, which is then the program's code. */
static void add_word (text *to, const char *word, bool may_be_file, pxi_digest *code)
{
    char path[PATH_MAX];
    struct stat status;
    const bool is_file = may_be_file && realpath (word, path) && stat (path, &status) == 0 &&
                         S_ISREG (status.st_mode);
    text_push (to, is_file ? path : word);
    if (is_file && (status.st_size > SCRIPT_SIZE_MAX || pxi_digest_file (path, code) != PX_OK))
        pxi_digest_bytes ((int64_t[]){status.st_size, status.st_mtime}, 2 * sizeof (int64_t), code);
}

void identity_find (struct run *in)
{
    char label[LABEL_SIZE + 1], hash[PXI_DIGEST_HEX_SIZE], line[PATH_MAX];
    const fleet_plan *plan = &in->settings.fleet;
    const char *script = in->settings.driver ? getenv (PROGRAM_VARIABLE) : NULL;
    const char *const *words = (const char *const *)in->shape.words;
    text all = {0};
    pxi_digest digest;
    if (script) {
        const char *name = strrchr (script, '/') ? strrchr (script, '/') + 1 : script;
        copy_clean (label, LABEL_SIZE, name, strcspn (name, "."), "-");
        add_word (&all, script, true, &in->code);
    } else {
        find_label (words[0] ? words[0] : "", label);
        for (size_t i = 0; words[i]; i++)
            add_word (&all, words[i], i < FILE_WORDS, &in->code);
    }
    if ((!words[0] || !*label) && getcwd (line, sizeof line))
        text_push (&all, line);
    /* These change what a branch number means. */
    pxi_format (line, sizeof line, "%d %u %s", plan->not_here, (unsigned)plan->head.cpus,
                in->settings.has_need ? plan->need : "");
    text_push (&all, line);
    pxi_digest_bytes (all.bytes, all.failed ? 0 : all.size, &digest);
    pxi_digest_hex (&digest, hash);
    pxi_format (in->program, sizeof in->program, "%s-%.*s",
                *label   ? label
                : script ? "python"
                         : "commands",
                HASH_SIZE, hash);
    free (all.bytes);
    unsetenv (PROGRAM_VARIABLE);
}

void identity_of_function (const char *name, size_t size, char point[PX_POINT_SIZE_MAX + 1])
{
    copy_clean (point, PX_POINT_SIZE_MAX, name, size, ".-");
    if (!*point)
        pxi_format (point, PX_POINT_SIZE_MAX + 1, "function");
}

void identity_of_kind (const struct run *in, const struct command *of,
                       char kind[PX_POINT_SIZE_MAX + 1])
{
    const inputs *with = &of->item.inputs;
    if (of->call.name)
        identity_of_function (of->call.name, strlen (of->call.name), kind);
    else if (in->shape.words[0] || !with->n || !find_label (with->items[0], kind))
        pxi_format (kind, PX_POINT_SIZE_MAX + 1, "%.*s", (int)strlen (in->program) - HASH_SIZE - 1,
                    in->program);
}
