#include "commands/cc/toolchain.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/child.h"
#include "base/wait.h"
#include "base/descriptor.h"
#include "base/file.h"

enum { WORDS_MAX = 256, ANSWER_MS = 10000, SAID_MAX = 1 << 16 };

/* Have the compiler translate an empty file, and say all that it does. */
static void ask (const program_search *in, const char *path, const char *compiler,
                 const compilation *of, text *said)
{
    pxi_child child;
    pxi_child_death death = {.code = -1};
    char bytes[SAID_MAX];
    const char *words[WORDS_MAX] = {compiler,    "-v", "-c",         "-o",
                                    "/dev/null", "-x", of->language, "/dev/null"};
    size_t n = text_count (words);
    for (size_t at = 0; at < of->target.size && n < WORDS_MAX - 1; at += strlen (words[n++]) + 1)
        words[n] = of->target.bytes + at;
    int fd = pxi_child_fd (pxi_descriptor_memory ("compiler"));
    const pxi_child_plan plan = {.program = path,
                                 .arguments = words,
                                 .environment = in->environment,
                                 .outputs = (const int[]){fd, fd},
                                 .folder = in->folder};
    if (fd >= 0 && pxi_child_start (&child, &plan) == 0) {
        pxi_child_await (&child, pxi_clock_ns () + ANSWER_MS * UINT64_C (1000000));
        (pxi_child_reap (&child, &death) ? pxi_child_close : pxi_child_end) (&child);
    }
    ssize_t size = death.code ? 0 : pxi_file_read_at (fd, bytes, sizeof bytes, 0);
    text_add (said, bytes, size > 0 ? (size_t)size : 0);
    pxi_descriptor_close (fd);
}

/* gcc for x86 puts the options of this processor between the source and -quiet. */
static void read_command (toolchain *to, char *line)
{
    static const char before[] = " /dev/null -m";
    size_t n = text_count (to->programs);
    char *native = strstr (line, before), *end = native ? strstr (native, " -quiet ") : NULL;
    if (end) {
        *end = '\0';
        to->native = native + strlen (before) - strlen ("-m");
    }
    bool is_quoted = *line == '"';
    line += is_quoted;
    line[strcspn (line, is_quoted ? "\"" : " ")] = '\0';
    if (n < TOOLCHAIN_PROGRAMS_MAX && *line != '(')
        to->programs[n] = line;
}

/* Commands and folders are the lines that begin with a blank. Plain assembly has no folders. */
static bool read_said (toolchain *to)
{
    static const char missing[] = "ignoring nonexistent directory \"";
    bool lists = false;
    for (char *rest = to->said.bytes, *line; (line = strsep (&rest, "\n"));) {
        if (!strncmp (line, missing, strlen (missing))) {
            text_add (&to->folders, line + strlen (missing),
                      strcspn (line + strlen (missing), "\""));
            text_push (&to->folders, "");
        } else if (*line != ' ') {
            lists = strstr (line, "search starts here:") != NULL;
        } else if (lists) {
            text_push (&to->folders, line + 1);
        } else {
            read_command (to, line + 1);
        }
    }
    return to->programs[1] && !to->folders.failed;
}

/* The compiler may fail to answer because the host is overloaded, or out of processes. */
static void learn (toolchain *to, const program_search *in, const char *path, const char *compiler,
                   const compilation *of)
{
    free (to->said.bytes);
    free (to->folders.bytes);
    *to = (toolchain){.programs = {to->key.bytes},
                      .earlier = to->earlier,
                      .key = to->key,
                      .backoff = to->backoff,
                      .next = to->next};
    ask (in, path, compiler, of, &to->said);
    if (read_said (to))
        return;
    to->programs[0] = NULL;
    pxi_backoff_fail (&to->backoff, pxi_clock_ns ());
}

const toolchain *toolchain_find (toolchain **known, const program_search *in, const char *compiler,
                                 const compilation *of)
{
    char path[PATH_MAX];
    struct stat status;
    text key = {0};
    if (!program_find (in, compiler, path) || stat (path, &status) != 0)
        return NULL;
    text_push (&key, compiler);
    text_push (&key, path);
    text_push (&key, of->language);
    const file_state state = file_state_of (&status);
    text_add (&key, (const char *)&state, sizeof state);
    for (char *const *variable = in->environment; *variable; variable++)
        text_push (&key, *variable);
    EACH_PATH (word, of->target) {
        text_push (&key, word);
        /* Other options may have relative paths. */
        text_push (&key, fnmatch ("-@(m|nostd|stdlib)*", word, FNM_EXTMATCH) ? in->folder : "");
    }
    toolchain *found = key.failed ? NULL : *known;
    while (found && (found->key.size != key.size || memcmp (found->key.bytes, key.bytes, key.size)))
        found = found->next;
    if (!found && !key.failed && (found = calloc (1, sizeof *found))) {
        *found = (toolchain){.key = key, .next = *known};
        *known = found;
        found->earlier =
            recall_open (in->folder, (const char *[]){compiler, of->language, NULL}, true);
    } else {
        free (key.bytes);
    }
    if (found && !found->programs[0] && pxi_backoff_is_over (&found->backoff, pxi_clock_ns ()))
        learn (found, in, path, compiler, of);
    return found && found->programs[0] ? found : NULL;
}

void toolchain_free_all (toolchain **known)
{
    for (toolchain *freed; (freed = *known);) {
        *known = freed->next;
        recall_close (&freed->earlier);
        free (freed->folders.bytes);
        free (freed->key.bytes);
        free (freed->said.bytes);
        free (freed);
    }
}
