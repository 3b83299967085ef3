#include "commands/protocol/describe.h"

#include <stdlib.h>

#include "base/names.h"
#include "base/print.h"
#include "wire/description.h"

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

/* Take a word as the name if it is a plain path. Return whether a later word may be a better name. */
static bool take_word (char name[PX_JOB_NAME_SIZE], const char *word, size_t size)
{
    const size_t variable = strspn (word, SHELL_NAME);
    if (variable && variable < size && word[variable] == '=')
        return true;
    if (strcspn (word, "=(`") < size)
        return false;
    const char *slash = memrchr (word, '/', size), *base = slash ? slash + 1 : word;
    size -= (size_t)(base - word);
    if (!size || strchr ("-#", *word) || strcspn (base, "{}()$`'\"\\=") < size)
        return false;
    pxi_format (name, PX_JOB_NAME_SIZE, "%.*s", (int)size, base);
    return describe_is_launcher (name);
}

/* Only the first word can be shell text. */
void describe_name (char name[PX_JOB_NAME_SIZE], char *const *words, size_t n)
{
    bool goes_on = true;
    strcpy (name, "commands");
    for (const char *at = n ? words[0] : ""; goes_on && *(at += strspn (at, " \t\n;"));) {
        const size_t size = word_size (at);
        goes_on = take_word (name, at, size);
        at += size;
    }
    for (size_t i = 1; goes_on && i < n; i++)
        goes_on = take_word (name, words[i], strlen (words[i]));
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
    else if (result->exit_code < 0)
        to->error = "timed out";
    else if (result->signal || result->exit_code) {
        pxi_format (error, DESCRIBE_ERROR_SIZE, "%s %d", result->signal ? "signal" : "exit code",
                    (int)(result->signal ? result->signal : result->exit_code));
        to->error = error;
    }
    const bool has_text = to->error && !(result->flags & (RESULT_LARGE_ERRORS | RESULT_IS_RECEIPT));
    to->detail = has_text ? (const char *)(result + 1) + result->output_size : NULL;
    to->detail_size = has_text ? result->error_size : 0;
}

void describe_label (text *notes, uint64_t number, const char *input, size_t size)
{
    char head[sizeof PXI_LABEL + 24];
    _Static_assert(sizeof (command_head) == PXI_LABEL_AT, "notes follow the head");
    pxi_format (head, sizeof head, PXI_LABEL "%llu ", (unsigned long long)number);
    text_put (notes, head);
    for (size_t i = 0; i < size && i < PXI_INPUT_SIZE; i++)
        text_add (notes, input[i] ? input + i : " ", input[i] || i + 1 < size);
    text_add (notes, "", 1);
}
