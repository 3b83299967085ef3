/* px_program.so: makes an executor of a program that calls px_main () or px_start (). px_exec has the dynamic linker
 * load it into the program, before all other libraries (execute.c). So the program calls the functions below, which run
 * the tasks of its module and never return. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

#include <peerexec/job.h>

#include "libexec/begin.h"
#include "libexec/library.h"
#include "libexec/serve.h"

enum { PRINTED_MAX = 16 << 10 };

static px_executor_page *page;
static size_t page_size;

/* The programs that tasks start have the environment that px_exec was given. */
static void restore_environment (const handover *from)
{
    const char *others = getenv ("LD_PRELOAD");
    for (uint32_t i = 0; i < from->n_preloaded && others; i++) {
        const char *colon = strchr (others, ':');
        others = colon ? colon + 1 : NULL;
    }
    if (others)
        setenv ("LD_PRELOAD", others, 1);
    else
        unsetenv ("LD_PRELOAD");
    library_forget ("LD_LIBRARY_PATH");
    if (from->binds_now)
        unsetenv ("LD_BIND_NOW");
}

/* The library was preloaded, too. */
#pragma weak px_executor_offer_files

static void offer_files (const char *program)
{
    char directory[PATH_MAX];
    const char *slash = strrchr (program, '/');
    if (!slash || !px_executor_offer_files)
        return;
    snprintf (directory, sizeof directory, "%.*s", (int)(slash - program), program);
    px_executor_offer_files (directory);
}

/* Before the program's own code runs. */
__attribute__ ((constructor)) static void arrive (void)
{
    page = page_map (&page_size);
    if (!page)
        _exit (1);
    handover *from = handover_of (page);
    if (from->size != sizeof *from) {
        strcpy (from->why,
                "cannot be started: peerexec was upgraded on this host, so restart its peerd");
        _exit (1);
    }
    for (int fd = PX_EXECUTOR_FD_PIPE; fd < HANDOVER_FDS_END; fd++)
        fcntl (fd, F_SETFD, FD_CLOEXEC);
    restore_environment (from);
    if (from->has_files)
        offer_files ((const char *)getauxval (AT_EXECFN));
}

/* Give tasks their outputs. `printed` becomes the text that the program has printed before. */
static void take_outputs (const handover *from, char printed[PRINTED_MAX + 1])
{
    fflush (NULL);
    printed[begin_read (from->printed, printed, PRINTED_MAX)] = '\0';
    for (int i = 0; i < 2; i++) {
        dup2 (from->outputs[i], STDOUT_FILENO + i);
        close (from->outputs[i]);
    }
    close (from->printed);
}

static _Noreturn void execute_module (const px_module_def *module)
{
    static char printed[PRINTED_MAX + 1];
    static scratch folder;
    handover *from = handover_of (page);
    const char *path = getenv ("TMPDIR");
    take_outputs (from, printed);
    from->has_begun = 1;
    if (from->has_folder && path)
        snprintf (folder.path, sizeof folder.path, "%s", path);
    serve (&(serve_plan){.module = module,
                         .key = from->key,
                         .task_ms = from->task_ms,
                         .marks = from->marks != 0,
                         .files = from->has_files ? (const char *)getauxval (AT_EXECFN) : NULL,
                         .page = page,
                         .page_size = page_size,
                         .folder = &folder,
                         .printed = printed});
}

int px_main (int argc, char **argv, const px_module_def *module, px_main_fn *run)
{
    execute_module (module);
}

void px_start_module (int *argc, char ***argv, const px_module_def *module)
{
    execute_module (module);
}
