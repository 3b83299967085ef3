/* After an upgrade under a running peer an executor of the new release may speak another version of the pipe, or load
 * a library that does. So the peer goes on with the files that it began with, each where it has been replaced. The
 * library is put before the one that the loader would find (LD_PRELOAD). px_exec takes that out of its environment.
 *
 * Libraries that came with a program are found before others of their name (LD_LIBRARY_PATH). px_exec and px_program.so
 * take that out of the environment, too. If tasks have restricted rights, px_exec must start without that path,
 * or a shipped libc.so.6 would run with the peer's rights. It then gets the directory by --libraries, and sets the
 * variable after it has dropped its rights. That costs another exec (), so the option is passed only where needed.
 *
 * OpenMP, and with it BLAS, would start a thread for each processor in every task (OMP_NUM_THREADS). */
#include "agent/program.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <link.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/wait.h"
#include "module/bundle.h"
#include "module/files.h"
#include "module/registry.h"

extern char **environ;

#define PRELOAD "LD_PRELOAD="
#define LIBRARIES "LD_LIBRARY_PATH="
#define THREADS "OMP_NUM_THREADS="

pxi_limits pxi_limits_of (const px_peer_options *options)
{
    const uint64_t mib = 1 << 20, ms = 1000000;
    return (pxi_limits){.job_memory_mib = (options->job_memory + mib - 1) / mib,
                        .job_processes = options->job_processes,
                        .task_ms = (options->task_ns + ms - 1) / ms,
                        .task_files = options->task_files};
}

/* Return the path of this library; NULL = it is a part of the host program. */
static const char *library_path (void)
{
    static const char within = 0;
    struct link_map *holder = NULL;
    Dl_info info;
    if (!dladdr1 (&within, &info, (void **)&holder, RTLD_DL_LINKMAP) || !holder)
        return NULL;
    return holder->l_name[0] ? holder->l_name : NULL;
}

/* Keep a file that lies beside the executor. The path is allocated. */
static pxi_kept keep_beside (const char *executor, const char *name)
{
    const char *slash = executor ? strrchr (executor, '/') : NULL;
    char *path;
    if (!slash || asprintf (&path, "%.*s/%s", (int)(slash - executor), executor, name) < 0)
        return PXI_KEPT_NONE;
    return pxi_kept_open (path);
}

void pxi_program_open (pxi_program *program, const char *path)
{
    program->inside = keep_beside (path, "px_program.so");
    program->commands = keep_beside (path, "px_command.so");
    if (program->commands.fd >= 0)
        pxi_image_interface (program->commands.path, program->interface);
    const char *library = library_path ();
    program->executor = pxi_kept_open (path);
    program->library = library ? pxi_kept_open (library) : PXI_KEPT_NONE;
}

void pxi_program_close (pxi_program *program)
{
    char *inside = (char *)program->inside.path, *commands = (char *)program->commands.path;
    pxi_kept_close (&program->executor);
    pxi_kept_close (&program->library);
    pxi_kept_close (&program->inside);
    pxi_kept_close (&program->commands);
    free (inside);
    free (commands);
}

/* ---- the environment of an executor ---------------------------------------------------------- */

/* Return the value of a variable of the environment; NULL = there is none. `name` ends with '='. */
static const char *value_of (const char *name)
{
    for (char **word = environ; word && *word; word++) {
        if (strncmp (*word, name, strlen (name)) == 0)
            return *word + strlen (name);
    }
    return NULL;
}

enum { ADDED = 3 };

/* Return our environment, with `added` in place of variables of the same names; each may be NULL. The caller frees the
 * array. NULL = out of memory. */
static char **environment_with (char *const added[ADDED])
{
    size_t n = 0, to = 0;
    while (environ && environ[n])
        n++;
    char **all = calloc (n + ADDED + 1, sizeof *all);
    if (!all)
        return NULL;
    for (size_t i = 0; i < n; i++) {
        bool stays = true;
        for (int k = 0; k < ADDED; k++)
            stays = stays &&
                    !(added[k] && strncmp (environ[i], added[k], strcspn (added[k], "=") + 1) == 0);
        if (stays)
            all[to++] = environ[i];
    }
    for (int k = 0; k < ADDED; k++) {
        if (added[k])
            all[to++] = added[k];
    }
    return all;
}

/* Return the variable with `path` before its value; NULL = no path, or out of memory. */
static char *put_first (const char *name, const char *path)
{
    const char *others = value_of (name);
    char *word;
    bool more = others && *others;
    if (!path || asprintf (&word, "%s%s%s%s", name, path, more ? ":" : "", more ? others : "") < 0)
        return NULL;
    return word;
}

/* Start the program with `library` preloaded, and with libraries in `folder`; both may be NULL. Settings of a user for
 * OpenMP stay. */
static int start (const pxi_program *program, const char *library, const char *folder,
                  pxi_child_plan *plan, pxi_child *child)
{
    char threads[32], *preload = put_first (PRELOAD, library),
                      *libraries = put_first (LIBRARIES, folder);
    snprintf (threads, sizeof threads, THREADS "%u", program->threads);
    char *const added[ADDED] = {preload, libraries,
                                value_of (THREADS) || !program->threads ? NULL : threads};
    bool has_memory = !preload == !library && !libraries == !folder;
    char **environment = has_memory ? environment_with (added) : NULL;
    plan->environment = environment;
    int result = environment ? pxi_child_start (child, plan) : ENOMEM;
    free (environment);
    free (libraries);
    free (preload);
    return result;
}

/* ---- its arguments --------------------------------------------------------------------------- */

enum { WORDS_MAX = 26, NUMBERS_MAX = 4, WITHIN_SIZE = PXI_KEPT_NAME_SIZE + PXI_BUNDLED_NAME_SIZE };

typedef struct arguments {
    const char *words[WORDS_MAX + 1]; /* ends with a NULL */
    uint32_t n;
    char numbers[NUMBERS_MAX][24];
    uint32_t n_numbers;
} arguments;

static void add (arguments *to, const char *word)
{
    PXI_ASSERT (to->n < WORDS_MAX);
    to->words[to->n++] = word;
}

/* Add a limit, if it is set. */
static void add_limit (arguments *to, const char *name, uint64_t limit)
{
    if (!limit)
        return;
    char *number = to->numbers[to->n_numbers++];
    snprintf (number, sizeof to->numbers[0], "%" PRIu64, limit);
    add (to, name);
    add (to, number);
}

static void add_rights (arguments *to, const pxi_rights *rights)
{
    if (rights->user) {
        add (to, "--task-user");
        add (to, rights->user);
    }
    if (rights->home) {
        add (to, "--home");
        add (to, rights->home);
    }
    if (rights->is_confined)
        add (to, "--confine");
    if (rights->is_idle)
        add (to, "--idle");
}

/* Lend the folder of files that came with a program. `folder` and `file` receive the names by which a child opens the
 * folder and the program. */
static void lend_files (const pxi_files *files, int *fds, uint32_t *n_fds,
                        char folder[PXI_KEPT_NAME_SIZE], char file[WITHIN_SIZE])
{
    snprintf (folder, PXI_KEPT_NAME_SIZE, "/proc/self/fd/%u", PXI_CHILD_FD_FIRST + *n_fds);
    snprintf (file, WITHIN_SIZE, "%s%s", folder, strrchr (files->program, '/'));
    fds[(*n_fds)++] = files->fd;
}

/* A file that cannot be opened now may be a library, too. */
static bool has_libraries (const pxi_files *files)
{
    for (uint32_t i = 0; i < files->n; i++) {
        pxi_elf file;
        errno = 0;
        if (pxi_elf_open (files->paths[i], &file)) {
            pxi_elf_close (&file);
            return true;
        }
        if (errno)
            return true;
    }
    return false;
}

/* Return whether executors check that the module's file is unchanged. The owner of a host may build a module again
 * where it lies. Programs of other peers lie in the cache, where nobody writes, and to read large files takes long. */
static bool needs_check (const pxi_module *module)
{
    return !module->files && (!module->file.path || module->file.path[0]);
}

int pxi_program_start (const pxi_program *program, const pxi_module *module, const int *fds,
                       uint32_t n_fds, const int *outputs, pxi_child *child)
{
    /* The submitter's build of px_command.so may be for another CPU or a newer glibc. */
    const bool stands_in =
        module->interface[0] && strcmp (module->interface, program->interface) == 0;
    const pxi_files *files = stands_in ? NULL : module->files;
    const pxi_kept *kept = stands_in ? &program->commands : &module->file;
    arguments all = {0};
    char key[17], names[4][PXI_KEPT_NAME_SIZE], file[WITHIN_SIZE];
    int lent[PXI_PROGRAM_FDS_MAX];
    PXI_ASSERT (n_fds + 4 <= PXI_PROGRAM_FDS_MAX);
    memcpy (lent, fds, n_fds * sizeof *fds);
    const char *library = program->library.path && pxi_kept_is_replaced (&program->library)
                              ? pxi_kept_lend (&program->library, lent, &n_fds, names[0])
                              : NULL;
    snprintf (key, sizeof key, "%016" PRIx64,
              needs_check (module) && !stands_in ? pxi_digest_key (&module->digest) : 0);
    add (&all, program->executor.path);
    if (files)
        lend_files (files, lent, &n_fds, names[1], file);
    add (&all, module->is_program ? "--program" : "--module");
    add (&all, files ? file : pxi_kept_lend (kept, lent, &n_fds, names[1]));
    if (files)
        add (&all, "--files");
    add (&all, "--key");
    add (&all, key);
    if (module->is_program && program->inside.path) {
        add (&all, "--inside");
        add (&all, pxi_kept_lend (&program->inside, lent, &n_fds, names[3]));
    }
    if (program->is_heard)
        add (&all, "--marks");
    add_limit (&all, "--job-memory", program->limits.job_memory_mib);
    add_limit (&all, "--job-processes", program->limits.job_processes);
    add_limit (&all, "--task-ms", program->limits.task_ms);
    add_limit (&all, "--task-files", program->limits.task_files);
    add_rights (&all, &program->rights);
    bool drops_rights = program->rights.user || program->rights.is_confined;
    if (files && drops_rights && has_libraries (files)) {
        add (&all, "--libraries");
        add (&all, names[1]);
    }
    const char *path = pxi_kept_lend (&program->executor, lent, &n_fds, names[2]);
    pxi_child_plan plan = {.program = path,
                           .arguments = all.words,
                           .fds = lent,
                           .n_fds = n_fds,
                           .outputs = outputs,
                           .is_helper = true};
    return start (program, library, files && !drops_rights ? names[1] : NULL, &plan, child);
}

/* ---- trials ---------------------------------------------------------------------------------- */

/* An executor finds out only by trying: containers, user namespaces and capabilities all have a say. */
#define TRIAL_NS UINT64_C (20000000000) /* a directory of users may be another host's */

/* Read all that the child prints, as one line. */
static void read_text (int fd, uint64_t until_ns, char text[PXI_TRIAL_TEXT_SIZE])
{
    size_t size = 0;
    ssize_t n = 1;
    struct pollfd polled = {.fd = fd, .events = POLLIN};
    while (n > 0 && size < PXI_TRIAL_TEXT_SIZE - 1 && pxi_clock_ns () < until_ns) {
        if (pxi_poll_until (&polled, 1, until_ns) <= 0)
            continue;
        n = read (fd, text + size, PXI_TRIAL_TEXT_SIZE - 1 - size);
        size += n > 0 ? (size_t)n : 0;
    }
    while (size && text[size - 1] == '\n')
        size--;
    text[size] = '\0';
}

static bool succeeds (pxi_child *child, uint64_t until_ns)
{
    pxi_child_death death = {.code = -1};
    if (!pxi_child_await (child, until_ns) || !pxi_child_reap (child, &death)) {
        pxi_child_end (child);
        return false;
    }
    pxi_child_close (child);
    return death.code == 0;
}

/* Start the executor once: it tries to read the files of modules that lie in a shared object. Return 0 or an errno. */
static int start_trial (const pxi_program *program, const pxi_registry *modules, int output,
                        pxi_child *child)
{
    arguments all = {0};
    uint32_t n_modules = pxi_registry_size (modules);
    add (&all, program->executor.path);
    add (&all, "--try");
    add_limit (&all, "--job-memory", program->limits.job_memory_mib);
    add_limit (&all, "--job-processes", program->limits.job_processes);
    add_rights (&all, &program->rights);
    const char **words = calloc (all.n + n_modules + 1, sizeof *words);
    if (!words)
        return ENOMEM;
    memcpy (words, all.words, all.n * sizeof *words);
    for (uint32_t i = 0; i < n_modules; i++) {
        const pxi_module *module = pxi_registry_at (modules, i);
        if (module->image)
            words[all.n++] = module->path;
    }
    const pxi_child_plan plan = {
        .program = program->executor.path, .arguments = words, .outputs = (int[]){output, output}};
    int result = pxi_child_start (child, &plan);
    free (words);
    return result;
}

px_err pxi_program_try (const pxi_program *program, const pxi_registry *modules,
                        char lack[PXI_TRIAL_TEXT_SIZE], char *why)
{
    int ends[2];
    pxi_child child = PXI_CHILD_NONE;
    uint64_t until_ns = pxi_clock_ns () + TRIAL_NS;
    if (pipe2 (ends, O_CLOEXEC) != 0)
        return pxi_fail (PX_ESYSTEM, why, "cannot create a pipe to the process that runs tasks: %s",
                         strerror (errno));
    ends[0] = pxi_standard_avoid (ends[0]);
    ends[1] = pxi_child_fd (ends[1]);
    int result = start_trial (program, modules, ends[1], &child);
    close (ends[1]);
    if (!result)
        read_text (ends[0], until_ns, lack);
    close (ends[0]);
    if (result)
        return pxi_fail (PX_ESYSTEM, why,
                         "cannot start the executor %s (the program that runs tasks): %s",
                         program->executor.path, strerror (result));
    if (succeeds (&child, until_ns))
        return PX_OK;
    return pxi_fail (PX_EINVAL, why, "%s",
                     lack[0] ? lack
                             : "an executor (a process that runs tasks) was started as a test, and "
                               "failed: check the installation of peerexec and the modules");
}
