#include "commands/policy/describe.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/names.h"
#include "base/print.h"
#include "commands/host/programs.h"
#include "wire/description.h"
#include "commands/template/shell.h"

/* Return the size of the shell word at `at`, with all its quotes and substitutions. */
static size_t word_size (const char *at)
{
    shell_state state = {0};
    size_t size = 0;
    while (at[size] &&
           (state.n_open || state.escaped || state.broken || !strchr (" \t\n;&|<>", at[size])))
        shell_read (&state, at + size++, 1);
    return size;
}

bool describe_is_launcher (const char *name)
{
    static const char *const all[] = {"Rscript", "bash", "dash",  "env",  "exec",   "julia",
                                      "nice",    "node", "nohup", "perl", "python", "ruby",
                                      "sh",      "time", "zsh",   NULL};
    char stem[PX_JOB_NAME_SIZE];
    pxi_format (stem, sizeof stem, "%.*s", (int)strcspn (name, "0123456789"), name);
    return pxi_names_find (all, stem) >= 0;
}

/* Return whether a path surely is a launcher. The operand of `./node` or of `node2vec` is an ordinary argument. */
static bool is_sure_launcher (const char *path, const char *base)
{
    const char *version = base + strcspn (base, "0123456789");
    const bool is_installed =
        base == path || (base - path >= 4 && memcmp (base - 4, "bin/", 4) == 0);
    return is_installed && describe_is_launcher (base) && !version[strspn (version, "0123456789.")];
}

static bool is_script_or_program (const char *word)
{
    char path[PATH_MAX];
    struct stat status;
    if (stat (word, &status) == 0 && S_ISREG (status.st_mode))
        return true;
    return !strchr (word, '/') && program_find (&(program_search){environ, ""}, word, path);
}

/* Take a word as the name if it is a plain path. After the first word, it must also exist: a stray blank, as in
 * `PASSWORD= secret sim`, puts a value in the place of the program. Return whether a later word may be better. */
static bool take_word (char name[PX_JOB_NAME_SIZE], const char *word, size_t size, bool is_first)
{
    char path[PATH_MAX];
    const size_t variable = strspn (word, SHELL_NAME);
    if (variable && variable < size && word[variable] == '=')
        return true;
    if (size >= sizeof path || strcspn (word, "=(`") < size)
        return false;
    pxi_format (path, sizeof path, "%.*s", (int)size, word);
    const char *slash = strrchr (path, '/'), *base = slash ? slash + 1 : path;
    if (!*base || strchr ("-#", *path) || strpbrk (base, "{}()$`'\"\\=") ||
        (!is_first && !is_script_or_program (path)))
        return false;
    pxi_format (name, PX_JOB_NAME_SIZE, "%s", base);
    return is_sure_launcher (path, base);
}

/* Only the first word can be shell text. */
void describe_name (char name[PX_JOB_NAME_SIZE], char *const *words, size_t n)
{
    bool goes_on = true, is_first = true;
    strcpy (name, "commands");
    for (const char *at = n ? words[0] : ""; goes_on && *(at += strspn (at, " \t\n;"));) {
        const size_t size = word_size (at);
        goes_on = take_word (name, at, size, is_first);
        is_first = false;
        at += size;
    }
    for (size_t i = 1; goes_on && i < n; i++)
        goes_on = take_word (name, words[i], strlen (words[i]), false);
}

const char *describe_status (const command_result *result, char error[DESCRIBE_ERROR_SIZE])
{
    if (result->exit_code < 0)
        return "timed out";
    pxi_format (error, DESCRIBE_ERROR_SIZE, "%s %d", result->signal ? "signal" : "exit code",
                (int)(result->signal ? result->signal : result->exit_code));
    return error;
}

void describe_result (px_report *to, const command_result *result, char error[DESCRIBE_ERROR_SIZE])
{
    to->peer = result->peer;
    to->run_ns = result->run_ns;
    to->cpu_ns = command_cpu_ns (result);
    to->memory_bytes = command_peak_bytes (result);
    to->error = NULL;
    if (result->err)
        to->error = "no result";
    else if (result->flags & RESULT_IS_ABORTED)
        to->error = "cannot run on a remote host";
    else if (result->exit_code || result->signal)
        to->error = describe_status (result, error);
    const bool has_text = to->error && !(result->flags & (RESULT_LARGE_ERRORS | RESULT_IS_RECEIPT));
    to->detail = has_text ? (const char *)(result + 1) + result->output_size : NULL;
    to->detail_size = has_text ? result->error_size : 0;
}
