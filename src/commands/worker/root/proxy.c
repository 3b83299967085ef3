/* The task's thread serves the file system, so it must make no call that waits for the file system. A proxy thread
 * makes such calls for it. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <sys/eventfd.h>

#include "base/compat.h"
#include "base/delay.h"
#include "base/descriptor.h"
#include "commands/worker/root/state.h"

enum { MOUNT, DONE, N_KEPT }; /* descriptors of the thread */

typedef struct proxy {
    vroot *root;
    proxy_fn *call;
    void *context;
    int done, error;
} proxy;

/* ThreadSanitizer assumes one table of descriptors for all threads, and would take dup2 () for a race. */
static bool copy_to (int fd, int to)
{
    return fd == to || syscall (SYS_dup3, fd, to, 0) == to;
}

/* The thread must hold no /dev/fuse. If this process were killed, it would wait forever for its own answer. */
static void *run (void *context)
{
    proxy *own = context;
    own->root->proxy = pxi_gettid ();
    bool is_apart = unshare (CLONE_FILES) == 0 && copy_to (own->root->mount, MOUNT) &&
                    copy_to (own->done, DONE);
    if (is_apart)
        pxi_close_from (N_KEPT);
    own->error = is_apart ? own->call (own->context, MOUNT) : errno;
    PXI_DELAY ("proxy.done");
    eventfd_write (is_apart ? DONE : own->done, 1);
    return NULL;
}

bool proxy_run (vroot *in, proxy_fn *call, void *context)
{
    pthread_t thread;
    proxy made = {in, call, context, eventfd (0, EFD_CLOEXEC), 0};
    int listener = in->listener; /* its calls wait, since they may need a proxy, too */
    int error = made.done < 0 ? errno : pthread_create (&thread, NULL, run, &made);
    in->listener = -1;
    if (!error) {
        vroot_await (in, made.done);
        /* NOLINTNEXTLINE(*.CallAndMessage): a failed eventfd () sets errno */
        pthread_join (thread, NULL);
    }
    in->listener = listener;
    in->proxy = 0;
    pxi_descriptor_close (made.done);
    if ((errno = error ? error : made.error))
        model_fail (&in->model);
    return !in->model.is_aborted;
}
