#include "commands/cc/dry_run.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/cc/preload.h"
#include "commands/cc/recipe.h"
#include "commands/host/variables.h"
#include "cli/executor.h"

/* The empty reference keeps the text of a hook, which -p prints, from looking like a record. */
#define PRINT_SHELL(letter) "$(info " PRELOAD_RECORD "$(strip )" letter "$(SHELL))"

enum { DETAIL_MAX = 300 /* bytes of a name or an error in a warning */ };

/* make expands IFS for each command, with the variables of its target. A value that is not blank keeps it from
 * splitting simple commands into words. It expands GPATH once, after the last makefile. It also reads GNUMAKEFLAGS only
 * then, so makefiles that test MAKEFLAGS do not see these options, and -B does not apply to remaking makefiles. Before
 * make 4.4, expanding MAKEFLAGS this early also keeps the hooks out of it, except for a last blank. */
static const char *const HOOKS[] = {
    "--eval=$(if $(filter 1,$(" PRELOAD_VARIABLE ")),,$(error cannot preload " PRELOAD_LIBRARY "))",
    "--eval=override IFS = " PRINT_SHELL ("$(if $(filter override,$(origin SHELL))"
                                          "," CHOICES_OVERRIDE "," CHOICES_SHELL ")") "x",
    "--eval=override GPATH = " PRINT_SHELL (CHOICES_READ),
    "--eval=override GNUMAKEFLAGS = -nBkp",
    "--eval=unexport IFS GPATH",
    "--eval=MAKEFLAGS := $(subst <end>,,$(subst $(strip ) <end>,,$(MAKEFLAGS)<end>))",
};

static void give_up (dry_run *of, const char *cause, const char *detail)
{
    text *to = &of->doubt;
    if (to->size)
        return;
    text_put (to, cause);
    text_add (to, detail, pxi_min (strlen (detail), DETAIL_MAX));
    text_put (to, ". " MAKE_REMEDY);
}

/* ---- the start -------------------------------------------------------------------------------- */

static const char **list_arguments (const make_process *real, text *words)
{
    const char *const end = real->arguments.bytes + real->arguments.size;
    const char *word = real->arguments.bytes;
    text_push (words, word);
    for (size_t i = 0; i < sizeof HOOKS / sizeof *HOOKS; i++)
        text_push (words, HOOKS[i]);
    if (variables_get (real->environment.all, MAKE_DEFAULT_SHELL, strlen (MAKE_DEFAULT_SHELL)))
        text_push (words, "--eval=SHELL := $(or $(value " MAKE_DEFAULT_SHELL "),$(SHELL))");
    while ((word += strlen (word) + 1) < end && strcmp (word, "--"))
        text_push (words, word);
    text_push (words, "-j1");
    text_push (words, "-Onone");
    text_add (words, word, (size_t)(end - word));
    return text_list (words);
}

/* The library is named by its descriptor, because LD_PRELOAD cannot have paths with blanks. */
static void list_variables (const make_process *real, variables *to)
{
    char preloaded[PATH_MAX];
    const char *others = variables_get (real->environment.all, "LD_PRELOAD", strlen ("LD_PRELOAD"));
    for (size_t i = 0; i < real->environment.n; i++)
        variables_put (to, real->environment.all[i]);
    pxi_format (preloaded, sizeof preloaded, "/proc/self/fd/%d %s", PRELOAD_LIBRARY_FD,
                others ? others : "");
    variables_set (to, "LD_PRELOAD", preloaded);
    variables_set (to, PRELOAD_VARIABLE, "0");
}

static int open_log (void)
{
    const int fd = pxi_child_fd (memfd_create ("dry run", MFD_CLOEXEC));
    return fd < 0 || fcntl (fd, F_SETFL, O_APPEND) == 0 ? fd : pxi_descriptor_close (fd);
}

/* Return 0 or an errno. */
static int start_make (dry_run *of, const make_process *real, int library)
{
    char program[64];
    int pair[2], error = ENOMEM;
    text words = {0};
    variables environment = {0};
    if ((of->replay = open_log ()) < 0 || (of->log = open_log ()) < 0 ||
        (of->errors = open_log ()) < 0 ||
        socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return errno;
    of->control = pair[0];
    const int fds[] = {pxi_child_fd (pair[1]), of->replay, of->log, library};
    const char **arguments = list_arguments (real, &words);
    list_variables (real, &environment);
    pxi_format (program, sizeof program, "/proc/%d/exe", (int)real->pid);
    const pxi_child_plan plan = {.program = program,
                                 .arguments = arguments,
                                 .environment = environment.all,
                                 .fds = fds,
                                 .n_fds = sizeof fds / sizeof *fds,
                                 .outputs = (const int[]){of->log, of->errors}};
    if (arguments && !environment.failed)
        error = pxi_child_start (&of->make, &plan);
    pxi_descriptor_close (fds[0]);
    variables_free (&environment);
    free (arguments);
    free (words.bytes);
    return error;
}

void dry_run_start (dry_run *made, const make_process *real)
{
    char path[PATH_MAX];
    *made = (dry_run){PXI_CHILD_NONE, -1, -1, -1, -1, .chosen.own_shell = real->shell.bytes};
    if (real->reads_input || !real->arguments.size) {
        give_up (made, "the makefile comes from standard input", "");
        return;
    }
    module_find (PRELOAD_LIBRARY, path);
    const int library = pxi_child_fd (open (path, O_RDONLY | O_CLOEXEC));
    const int error = library < 0 ? errno : start_make (made, real, library);
    if (error)
        give_up (made,
                 library < 0 ? "cannot open " PRELOAD_LIBRARY ": " : "cannot start a dry run: ",
                 strerror (error));
    pxi_descriptor_close (library);
}

/* ---- its progress ----------------------------------------------------------------------------- */

/* Add the part of a file that `to` does not have yet. */
static void read_rest (dry_run *of, int fd, text *to)
{
    struct stat status = {0};
    const size_t at = to->size;
    fstat (fd, &status);
    const size_t size = (size_t)status.st_size > at ? (size_t)status.st_size - at : 0;
    char *rest = text_grow (to, size);
    if (!rest || pxi_file_read_at (fd, rest, size, (off_t)at) != (ssize_t)size)
        give_up (of, "cannot read the output of a dry run: ", strerror (errno));
}

static void give_up_with_last_error (dry_run *of)
{
    text errors = {0};
    read_rest (of, of->errors, &errors);
    while (errors.size && strchr ("\n.", errors.bytes[errors.size - 1]))
        errors.bytes[--errors.size] = '\0';
    const char *line = errors.size ? strrchr (errors.bytes, '\n') : "\nit printed no error";
    give_up (of, "a dry run without SHELL=peer-sh failed: ", line ? line + 1 : errors.bytes);
    free (errors.bytes);
}

static void take_end (dry_run *of)
{
    pxi_child_death death;
    choices *chosen = &of->chosen;
    while (!pxi_child_reap (&of->make, &death))
        poll (&(struct pollfd){.fd = of->make.fd, .events = POLLIN}, 1, -1);
    pxi_child_close (&of->make);
    of->make = PXI_CHILD_NONE;
    read_rest (of, of->log, &chosen->log);
    choices_end (chosen, death.code == 0);
    if (chosen->pipe_at) {
        *strchrnul (chosen->log.bytes + chosen->pipe_at, '\n') = '\0';
        give_up (of, "only make itself can read ", chosen->log.bytes + chosen->pipe_at);
    } else if (death.signal) {
        give_up (of, "a dry run was killed by ", death.text);
    } else if (!chosen->n_read && death.code) {
        give_up_with_last_error (of);
    } else if (chosen->n_read != 1) {
        give_up (of, "a makefile reads or overrides GPATH", "");
    }
}

/* Let the dry run go on until it ends, or until it waits for a command while it reads the makefiles. */
static void advance (dry_run *of)
{
    char byte;
    while (of->make.pid && !of->doubt.size) {
        if (pxi_file_read (of->control, &byte, 1) != 1) {
            take_end (of);
            return;
        }
        read_rest (of, of->log, &of->chosen.log);
        choices_scan (&of->chosen);
        if (!of->chosen.n_read)
            return;
        dry_run_resume (of, CHOICES_UNKNOWN, 1, 0);
    }
}

/* With .ONESHELL and a POSIX shell, the dry run prints the lines of a recipe without their prefixes. */
static bool find_recipe (const dry_run *of, char *command, text *to)
{
    if (choices_find (&of->chosen, command, to))
        return true;
    to->size = 0;
    make_strip_prefixes (command);
    return choices_find (&of->chosen, command, to);
}

dry_run_answer dry_run_ask (dry_run *of, char *command, text *to)
{
    char shown[64];
    advance (of);
    if (!of->doubt.size && of->make.pid && choices_find_last (&of->chosen, command, to))
        return DRY_RUN_WAITS;
    recipe_describe (command, shown, sizeof shown);
    if (of->make.pid)
        give_up (of, "without SHELL=peer-sh, the makefiles call another $(shell ...) before ",
                 shown);
    if (!of->doubt.size && find_recipe (of, command, to))
        return DRY_RUN_KNOWN;
    text_push (to, "");
    text_put (to, of->doubt.size
                      ? of->doubt.bytes
                      : "SHELL differs between targets, and a dry run does not show the "
                        "target of each command. Write 'override' before each SHELL that "
                        "is set for a target or pattern; those recipes then run locally");
    return DRY_RUN_UNKNOWN;
}

void dry_run_resume (dry_run *of, const char *output, size_t size, uint8_t code)
{
    if (ftruncate (of->replay, 0) != 0 || !pxi_file_write (of->replay, output, size) ||
        send (of->control, &code, 1, MSG_NOSIGNAL) != 1)
        give_up (of, "cannot continue a dry run: ", strerror (errno));
}

void dry_run_end (dry_run *of)
{
    if (of->make.pid)
        pxi_child_end (&of->make);
    pxi_descriptor_close (of->control);
    pxi_descriptor_close (of->replay);
    pxi_descriptor_close (of->log);
    pxi_descriptor_close (of->errors);
    free (of->chosen.log.bytes);
    free (of->doubt.bytes);
}
