#include "commands/cc/shell.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "commands/cc/foreground.h"
#include "commands/cc/lookup.h"
#include "commands/cc/make.h"
#include "commands/cc/recipe.h"
#include "commands/cc/scripts.h"
#include "cli/output.h"
#include "commands/template/shell.h"

/* Passes the shell of a recipe on to $(SHELL) in that recipe. */
#define RECIPE_VARIABLE "PEEREXEC_RECIPE"

/* The arguments of a shell. */
typedef struct invocation {
    char **operands;  /* the command or the script file, and its arguments */
    bool has_command; /* -c */
    bool reads_input; /* the commands come from standard input */
    bool needs_bash;  /* an option is unknown to other shells */
    bool is_plain;    /* no option changes what a single command does or prints */
} invocation;

static invocation read_arguments (char **at)
{
    invocation read = {.is_plain = true};
    for (; *at && (**at == '-' || **at == '+'); at++) {
        const char *letters = *at + 1;
        if (!*letters || !strcmp (letters, "-")) {
            at++;
            break;
        }
        read.needs_bash |= *letters == '-' || strchr (letters, 'O');
        read.is_plain &= !letters[strspn (letters, "ceou")];
        for (bool is_long = *letters == '-'; !is_long && *letters; letters++) {
            read.has_command |= *letters == 'c';
            read.reads_input |= *letters == 's' || *letters == 'i';
            if ((*letters != 'o' && *letters != 'O') || !at[1])
                continue;
            bool is_pipefail = !strcmp (*++at, "pipefail");
            read.needs_bash |= is_pipefail;
            read.is_plain &= is_pipefail;
        }
    }
    read.operands = at;
    read.reads_input |= !*at;
    return read;
}

/* ---- the shell -------------------------------------------------------------------------------- */

/* Snakemake begins its commands with `set -euo pipefail`, and puts the very long ones into files. */
static bool asks_for_bash (const invocation *of)
{
    char head[256] = "";
    struct stat status;
    if (of->needs_bash || of->reads_input)
        return of->needs_bash;
    if (!of->has_command && stat (*of->operands, &status) == 0 && S_ISREG (status.st_mode)) {
        int fd = open (*of->operands, O_RDONLY | O_CLOEXEC);
        pxi_file_read (fd, head, sizeof head - 1);
        pxi_descriptor_close (fd);
        head[strcspn (head, "\n")] = '\0';
    }
    return strstr (of->has_command ? *of->operands : head, "o pipefail") ||
           fnmatch ("#!*bash*", head, 0) == 0;
}

/* The value of RECIPE_VARIABLE. */
typedef struct outer_recipe {
    long make, outermost; /* process ids of its make, and of the build's first one; 0 = none */
    unsigned long long checksum; /* of its command */
    const char *shell;           /* NULL = this process is not part of a recipe */
} outer_recipe;

static outer_recipe read_outer_recipe (void)
{
    outer_recipe read = {0};
    char *at = getenv (RECIPE_VARIABLE);
    if (at) {
        read.make = strtol (at, &at, 10);
        read.outermost = strtol (at, &at, 10);
        read.checksum = strtoull (at, &at, 16);
        read.shell = *at == ' ' ? at + 1 : NULL;
    }
    return read;
}

static bool note_recipe (const outer_recipe *recipe)
{
    char *value;
    if (asprintf (&value, "%ld %ld %llx %s", recipe->make, recipe->outermost, recipe->checksum,
                  recipe->shell) < 0)
        return false;
    const bool is_set = setenv (RECIPE_VARIABLE, value, 1) == 0;
    free (value);
    return is_set;
}

static const char *default_shell (void)
{
    const char *named = getenv (MAKE_DEFAULT_SHELL);
    return named && *named ? named : "/bin/sh";
}

/* Add the shell that make would use. Nothing is added unless make's command line has replaced it by peer-sh. A command
 * whose shell is not known still runs: make ignores the failure of a $(shell ...), and could keep a stale target. */
static void ask_make (const char *command, const char *outer_shell, pid_t outermost, text *to,
                      int *connection)
{
    make_process make;
    text guess = {0};
    const char *doubt = NULL;
    if (!make_process_read (&make, outer_shell))
        doubt = "the command line or the environment of make cannot be read. " MAKE_REMEDY;
    else if (make.shell.size &&
             (strchr (make.shell.bytes, ' ') || !make_knows_shell (make.shell.bytes)))
        doubt = lookup_shell (&make, command, to, connection);
    if (doubt && !to->size && make_guess_shell (&make, &guess))
        doubt = NULL;
    if (doubt && !to->size &&
        !guess.size) /* as for config.status of Automake, which pipes into make */
        text_put (&guess, outer_shell ? outer_shell : default_shell ());
    if (doubt)
        lookup_warn (outermost, guess.size ? guess.bytes : to->bytes, doubt);
    if (guess.size)
        text_put (to, guess.bytes);
    /* The dry run starts with the default shell of make's environment. A makefile may also export one. */
    if (to->size && !strcmp (to->bytes, "/bin/sh") &&
        !variables_get (make.environment.all, MAKE_DEFAULT_SHELL, strlen (MAKE_DEFAULT_SHELL)))
        to->size = 0;
    free (guess.bytes);
    make_process_free (&make);
}

/* Add the value of SHELL for the command. False: the cause was printed.
 *
 * A shell may execute $(SHELL) in its own place, so the parent alone does not show that make has started this process.
 * If the command is that of the outer recipe, the makefile's own shell is peer-sh again, which must not repeat. */
static bool choose_shell (const shell_plan *plan, const char *command, bool is_of_make, text *to,
                          int *connection)
{
    const outer_recipe outer = read_outer_recipe ();
    outer_recipe own = {.make = is_of_make ? getppid () : outer.make,
                        .checksum = pxi_checksum (command, strlen (command))};
    own.outermost =
        outer.outermost > 0 && kill ((pid_t)outer.outermost, 0) == 0 ? outer.outermost : own.make;
    if (plan->shell)
        text_put (to, plan->shell);
    else if (own.make != outer.make)
        ask_make (command, outer.shell, (pid_t)own.outermost, to, connection);
    else if (outer.shell && own.checksum != outer.checksum)
        text_put (to, outer.shell);
    const bool is_passed_on = to->size || is_of_make || outer.shell;
    if (!to->size)
        text_put (to, default_shell ());
    own.shell = to->bytes;
    return (!to->failed && (!is_passed_on || note_recipe (&own))) ||
           output_complain ("command", strerror (ENOMEM));
}

/* Add the words of the shell, each with a NUL byte, and return their number; 0 = the cause was printed. */
static size_t add_shell (const shell_plan *plan, const invocation *of, bool is_of_make, text *to,
                         int *connection)
{
    text chosen = {0};
    size_t n = 0, n_arguments = text_count ((const char *const *)plan->arguments);
    char *last =
        n_arguments ? plan->arguments[n_arguments - 1] : NULL; /* whatever .SHELLFLAGS is */
    if (choose_shell (plan, last ? last : "", is_of_make, &chosen, connection)) {
        if (is_of_make && last && make_knows_shell (chosen.bytes))
            make_strip_prefixes (last);
        const bool is_upgraded =
            !plan->shell && !strcmp (chosen.bytes, "/bin/sh") && asks_for_bash (of);
        n = make_split_shell (is_upgraded ? "bash" : chosen.bytes, to);
        n = n ? n : make_split_shell ("/bin/sh", to);
    }
    free (chosen.bytes);
    return n;
}

/* ---- the call --------------------------------------------------------------------------------- */

/* Describe the command as shell text, in which the dispatcher finds its programs and paths. */
static void add_script (const shell_plan *plan, const invocation *of, text *to)
{
    char **word = plan->is_program ? plan->arguments : of->operands;
    if (!plan->is_program)
        text_put (to, of->has_command ? *word++ : "sh ");
    text_put (to, !plan->is_program && of->has_command && *word ? "\n: " : "");
    for (; *word; word++) {
        shell_print (to, *word);
        text_put (to, word[1] ? " " : "");
    }
}

/* make gives all jobs but one a pipe that has ended. */
static bool has_input (void)
{
    struct stat own, null;
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    if (fstat (STDIN_FILENO, &own) != 0)
        return false;
    if (S_ISFIFO (own.st_mode))
        return poll (&input, 1, 0) != 1 || input.revents != POLLHUP;
    return !S_ISCHR (own.st_mode) || stat ("/dev/null", &null) != 0 || own.st_rdev != null.st_rdev;
}

/* An attempt that is discarded must not leave its output in data, so only logs get standard output early. */
static uint32_t describe_streams (bool is_of_make)
{
    struct stat output, errors;
    if (fstat (STDOUT_FILENO, &output) != 0 || fstat (STDERR_FILENO, &errors) != 0)
        return CALL_STAYS;
    uint32_t flags = has_input () ? CALL_HAS_INPUT : 0;
    if (output.st_dev == errors.st_dev && output.st_ino == errors.st_ino)
        return flags | CALL_MERGES_OUTPUTS | CALL_STREAMS_OUTPUT;
    bool is_log = isatty (STDOUT_FILENO) || (is_of_make && make_shares_output ());
    return flags | (is_log ? CALL_STREAMS_OUTPUT : 0);
}

/* Recipes of a recursive make may use the whole tree in which the build has begun. */
static void note_project (void)
{
    char directory[PATH_MAX];
    if (getcwd (directory, sizeof directory))
        setenv (CALL_PROJECT, directory, 0);
}

/* List the variables that are sent whatever their names are. Compilers write the directory into objects as $PWD
 * spells it. */
static void list_variables (const shell_plan *plan, const char *script, variables *names)
{
    variables_put_named (names, script);
    for (size_t i = 0; i < names->n; i++)
        *strchrnul (names->all[i], '=') = '\0';
    variables_put (names, "PWD");
    for (const char *const *name = plan->variables; *name; name++)
        variables_put (names, *name);
}

/* A make that a script starts on a remote host needs MAKEFLAGS. If that names a FIFO, the recipe aborts there. */
static int ask (const shell_plan *plan, const char *const *words, const call_recipe *recipe)
{
    static origin from;
    text flags = {0};
    variables names = {0};
    int status = -1;
    list_variables (plan, recipe->script, &names);
    make_add_flags (&flags);
    const origin_plan place = {.names = (const char *const *)names.all, .n_names = names.n};
    if (call_recover () && origin_open (&from, &place)) {
        if (flags.size)
            variables_put (&from.environment, flags.bytes);
        from.place.environment = (const char *const *)from.environment.all;
        if (flags.failed || names.failed || from.environment.failed)
            output_complain ("environment", strerror (ENOMEM));
        else
            status =
                call_run_recipe (&(call_plan){CALL_RECIPE, words, &from, plan->cluster}, recipe);
    }
    origin_close (&from);
    variables_free (&names);
    free (flags.bytes);
    return status;
}

static void warn_of_line_ends (const char *script)
{
    table reported = {0};
    char *warning = scripts_warn_of_line_ends (script, &reported);
    if (warning)
        output_tell ("peer-sh: warning: %s\n", warning);
    free (warning);
    table_clear (&reported);
}

static int run (const shell_plan *plan, const invocation *of, bool is_of_make,
                const char *const *words)
{
    text script = {0};
    struct stat here;
    const bool is_function = is_of_make && make_calls_function ();
    if (is_function &&
        plan->shell) { /* a misspelled --shell is a failure of peer-sh, not of the command */
        execvp (words[0], (char *const *)(uintptr_t)words);
        output_complain (words[0], strerror (errno));
        return -1;
    }
    if (of->reads_input || call_is_inside () || is_function ||
        (stat (".", &here) == 0 && !here.st_nlink))
        foreground_become (words);
    add_script (plan, of, &script);
    if (is_of_make)
        note_project ();
    if (script.failed || recipe_needs_no_slot (script.bytes))
        foreground_become (words);
    call_recipe recipe = {script.bytes, plan->with, describe_streams (is_of_make),
                          is_of_make ? (uint32_t)getppid () : 0};
    if (make_has_passed_jobserver () || recipe_names_descriptor (script.bytes))
        recipe.flags |= CALL_STAYS;
    if (of->is_plain)
        recipe.flags |= CALL_IS_PLAIN;
    int status = ask (plan, words, &recipe);
    if (status > 0)
        warn_of_line_ends (script.bytes);
    free (script.bytes);
    return status;
}

int shell_run (const shell_plan *plan)
{
    text shell = {0};
    const bool is_of_make = !plan->is_program && make_is_parent ();
    const invocation program = {.is_plain = true},
                     given = plan->is_program ? program : read_arguments (plan->arguments);
    int connection = -1;
    const size_t n = plan->is_program ? 0
                                      : add_shell (plan, &given, is_of_make, &shell, &connection),
                 n_more = text_count ((const char *const *)plan->arguments);
    if (!n && !plan->is_program)
        return -1;
    const char **words = shell.failed ? NULL : calloc (n + n_more + 1, sizeof *words);
    int status = -1;
    if (words) {
        for (size_t i = 0, at = 0; i < n; at += strlen (words[i++]) + 1)
            words[i] = shell.bytes + at;
        memcpy (words + n, plan->arguments, n_more * sizeof *words);
        status = connection >= 0 ? lookup_run (connection, words)
                                 : run (plan, &given, is_of_make, words);
    } else {
        output_complain ("command", strerror (ENOMEM));
    }
    free (words);
    free (shell.bytes);
    return status;
}
