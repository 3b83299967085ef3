/* A region always has the default size, because libgomp ends the threads that a smaller one leaves out, and their
 * threadprivate variables with them. */
#include "snapshot/openmp.h"

#include <dlfcn.h>
#include <string.h>
#include <unistd.h>

/* A static program has no other way to its runtime. */
void GOMP_parallel (void (*function) (void *), void *context, unsigned n_threads, unsigned flags)
    __attribute__ ((weak));
int omp_get_thread_num (void) __attribute__ ((weak));
int omp_get_max_threads (void) __attribute__ ((weak));
int omp_in_parallel (void) __attribute__ ((weak));

static pid_t first_process; /* written once, before any thread can read it */

__attribute__ ((constructor (101))) static void note_process (void)
{
    first_process = getpid ();
}

static void look_up (void *library, const char *name, void *function_p)
{
    const void *found = dlsym (library, name);
    memcpy (function_p, (const void *)&found, sizeof found);
}

bool pxi_openmp_find (pxi_openmp *runtime, void (*code) (void))
{
    Dl_info file;
    *runtime =
        (pxi_openmp){GOMP_parallel, omp_get_thread_num, omp_get_max_threads, omp_in_parallel};
    void *plugin = !runtime->thread_number && dladdr ((void *)(uintptr_t)code, &file)
                       ? dlopen (file.dli_fname, RTLD_LAZY | RTLD_NOLOAD)
                       : NULL;
    if (plugin) {
        look_up (plugin, "GOMP_parallel", (void *)&runtime->parallel);
        look_up (plugin, "omp_get_thread_num", (void *)&runtime->thread_number);
        look_up (plugin, "omp_get_max_threads", (void *)&runtime->max_threads);
        look_up (plugin, "omp_in_parallel", (void *)&runtime->in_parallel);
        dlclose (plugin);
    }
    dlerror ();
    return runtime->thread_number != NULL;
}

/* In a child of fork (), libgomp would wait for the threads of the parent. */
uint32_t pxi_openmp_threads (const pxi_openmp *runtime)
{
    return runtime->parallel && runtime->max_threads && runtime->in_parallel &&
                   !runtime->in_parallel () && getpid () == first_process
               ? (uint32_t)runtime->max_threads ()
               : 1;
}

typedef struct region {
    const pxi_openmp *runtime;
    pxi_team *team;
    pxi_crew *crew;
    uint32_t size;
    void (*function) (void *);
    void *context;
} region;

static void take_part (void *argument)
{
    const region *of = argument;
    const uint32_t member = (uint32_t)of->runtime->thread_number ();
    if (member == 0) {
        of->function (of->context);
        pxi_team_dismiss (of->team, of->crew);
    } else if (member < of->size) {
        pxi_team_serve (of->team, of->crew, member);
    }
}

void pxi_openmp_run (const pxi_openmp *runtime, pxi_team *team, pxi_crew *crew, uint32_t size,
                     void (*function) (void *), void *context)
{
    runtime->parallel (take_part, &(region){runtime, team, crew, size, function, context}, 0, 0);
}
