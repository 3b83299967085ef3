/* A new thread inherits its creator's mask, so that no signal can come in before the thread has set one. */
#include "base/thread.h"

#include <link.h>
#include <sched.h>
#include <signal.h>

static int add_thread_locals (struct dl_phdr_info *object, size_t info_size, void *sum)
{
    for (size_t i = 0; i < object->dlpi_phnum; i++)
        *(size_t *)sum += object->dlpi_phdr[i].p_type == PT_TLS ? object->dlpi_phdr[i].p_memsz : 0;
    return 0;
}

/* The default is changed, because ZeroMQ has no option for the stacks of its threads. */
void pxi_threads_fit_locals (void)
{
    enum { USUAL_SIZE = 8 << 20 };
    size_t locals = 0, size = 0;
    pthread_attr_t attributes;
    dl_iterate_phdr (add_thread_locals, &locals);
    if (pthread_getattr_default_np (&attributes) != 0)
        return;
    pthread_attr_getstacksize (&attributes, &size);
    if (locals > size / 4 && size < locals + USUAL_SIZE &&
        pthread_attr_setstacksize (&attributes, locals + USUAL_SIZE) == 0)
        pthread_setattr_default_np (&attributes);
    pthread_attr_destroy (&attributes);
}

int pxi_background_start (pthread_t *thread, void *(*run) (void *), void *argument)
{
    return pxi_background_start_guarded (thread, 0, run, argument);
}

int pxi_background_start_guarded (pthread_t *thread, size_t guard_bytes, void *(*run) (void *),
                                  void *argument)
{
    static const int own[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS};
    sigset_t others, before;
    pthread_attr_t attributes;
    pthread_t detached;
    pthread_attr_init (&attributes);
    if (guard_bytes)
        pthread_attr_setguardsize (&attributes, guard_bytes);
    if (!thread)
        pthread_attr_setdetachstate (&attributes, PTHREAD_CREATE_DETACHED);
    sigfillset (&others);
    for (size_t i = 0; i < sizeof own / sizeof *own; i++)
        sigdelset (&others, own[i]);
    pthread_sigmask (SIG_BLOCK, &others, &before);
    int result = pthread_create (thread ? thread : &detached,
                                 guard_bytes || !thread ? &attributes : NULL, run, argument);
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    pthread_attr_destroy (&attributes);
    return result;
}

/* The kernel moves a thread at once if its affinity no longer has its processor, and leaves it where it is when the
 * affinity grows again. */
bool pxi_thread_move_off (pthread_t thread, int processor)
{
    cpu_set_t allowed, others;
    if (processor < 0 || pthread_getaffinity_np (thread, sizeof allowed, &allowed) != 0)
        return false;
    others = allowed;
    CPU_CLR ((size_t)processor, &others);
    if (!CPU_COUNT (&others) || pthread_setaffinity_np (thread, sizeof others, &others) != 0)
        return false;
    pthread_setaffinity_np (thread, sizeof allowed, &allowed);
    return true;
}
