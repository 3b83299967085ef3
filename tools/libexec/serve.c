/* The library runs the tasks; here is what only a program may do: signals, the streams, the end. */
#include "libexec/serve.h"

#include <dlfcn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/process/verdict.h"
#include "base/descendants.h"
#include "common/memory.h"
#include "common/signals.h"
#include "libexec/crash.h"
#include "libexec/library.h"

static const scratch *folder; /* the library's calls have no context */
static pxi_verdict *verdict;

pxi_victims *px_exec_victims (void)
{
    return verdict ? &verdict->victims : NULL;
}

const pxi_shutdown *px_exec_shutdown (void)
{
    return verdict ? &verdict->shutdown : NULL;
}

pxi_suspension *px_exec_suspension (void)
{
    return verdict ? pxi_verdict_suspension ((void *)((char *)verdict - PXI_VERDICT_OFFSET)) : NULL;
}

/* Return whether the last job has left no process, running or ended: the next job could not be told from those. The
 * reaper is the parent of this process. */
static int job_end (void)
{
    static pxi_descendants all;
    scratch_empty (folder);
    malloc_trim (0);
    pxi_descendants_read (&all, getppid ());
    return all.n == 1;
}

static void fail (const char *why)
{
    fprintf (stderr, "px_exec: %s\n", why);
    _exit (1);
}

enum { REUSE_LIMIT_MIB = 8192 };

_Noreturn void serve (const serve_plan *plan)
{
    library_functions library;
    folder = plan->folder;
    verdict = plan->page ? (void *)((char *)plan->page + PXI_VERDICT_OFFSET) : NULL;
    setvbuf (stdout, NULL, _IOLBF, 0); /* so that a crash loses no line */
    /* The buffers that each thread keeps count towards --job-memory. */
    if (verdict && verdict->victims.limit_mib && verdict->victims.limit_mib < REUSE_LIMIT_MIB)
        memory_spare ();
    else
        memory_reuse (false);
    if (!library_load (&library))
        fail (dlerror ());
    if (!crash_catch (&library, plan->page) || !signals_leave_to_peer ())
        fail ("the process that runs tasks cannot install its signal handlers");
    if (plan->marks)
        print_marks (library.printing);
    const px_executor_host host = {.size = sizeof host,
                                   .thread_begin = crash_thread_begin,
                                   .job_end = job_end,
                                   .task_ns = plan->task_ms * 1000000,
                                   .task_signal = CRASH_TIME_SIGNAL,
                                   .module = plan->module,
                                   .printed = plan->printed,
                                   .page = plan->page,
                                   .page_size = plan->page_size,
                                   .files = plan->files,
                                   .temporary = folder->path[0] ? folder->path : NULL};
    px_err err = library.serve_host (plan->path, plan->key, &host);
    if (err != PX_OK)
        fprintf (stderr, "px_exec: %s\n", library.err_text (err));
    fflush (NULL);
    _exit (err == PX_OK ? 0 : 1); /* Tasks may be running: nothing is torn down under them. */
}

/* The size depends on the peer's number of slots, so it is that of the file. */
px_executor_page *page_map (size_t *size)
{
    struct stat file;
    *size = PXI_SHARED_PAGE_SIZE;
    if (fstat (PX_EXECUTOR_FD_PAGE, &file) == 0 && file.st_size > PXI_SHARED_PAGE_SIZE)
        *size = (size_t)file.st_size;
    void *page = mmap (NULL, *size, PROT_READ | PROT_WRITE, MAP_SHARED, PX_EXECUTOR_FD_PAGE, 0);
    return page == MAP_FAILED ? NULL : page;
}
