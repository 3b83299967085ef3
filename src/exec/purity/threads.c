/* Threads that run no task themselves, but work for tasks. A thread that a task starts belongs to the task's pool, as
 * do its own descendants. In an executor, all threads belong to the pool.
 *
 * Such a thread may outlive the pool, so it holds a claim, which the pool empties at its end. */
#include "exec/purity/state.h"

#include <stdlib.h>

#include "exec/fiber.h"

struct pxi_claim {
    pthread_rwlock_t lock; /* held for reading while a thread uses the pool */
    _Atomic size_t n_references;
    pxi_pool *_Atomic pool; /* NULL = none */
};

struct pxi_beginning {
    pxi_claim *claim;
    void *(*function) (void *);
    void *argument;
};

_Atomic uint32_t pxi_n_bound_by_threads;
static pxi_claim of_all = {.lock = PTHREAD_RWLOCK_INITIALIZER, .n_references = 1};
static _Thread_local __attribute__ ((tls_model ("initial-exec"))) pxi_claim *own;

/* ---- pools ------------------------------------------------------------------------------------ */

pxi_claim *pxi_claim_new (pxi_pool *pool)
{
    pxi_claim *claim = malloc (sizeof *claim);
    if (claim)
        *claim = (pxi_claim){PTHREAD_RWLOCK_INITIALIZER, 1, pool};
    return claim;
}

static void release (pxi_claim *claim)
{
    if (atomic_fetch_sub (&claim->n_references, 1) > 1)
        return;
    PXI_ASSERT (claim != &of_all && !claim->pool);
    pthread_rwlock_destroy (&claim->lock);
    free (claim);
}

static void set_pool (pxi_claim *claim, pxi_pool *pool)
{
    pthread_rwlock_wrlock (&claim->lock);
    claim->pool = pool;
    pthread_rwlock_unlock (&claim->lock);
}

void pxi_claim_end (pxi_claim *claim)
{
    if (of_all.pool == claim->pool)
        set_pool (&of_all, NULL);
    set_pool (claim, NULL);
    release (claim);
}

void pxi_claim_all_threads (pxi_pool *pool)
{
    if (of_all.pool != pool)
        set_pool (&of_all, pool);
}

/* ---- threads ---------------------------------------------------------------------------------- */

bool pxi_claim_has_thread (void)
{
    return own || of_all.pool;
}

/* A lock that cannot be had belongs to a pool that is ending, or to the parent of this process. */
pxi_claim *pxi_claim_enter (pxi_pool **pool)
{
    pxi_claim *claim = own && own->pool ? own : &of_all;
    const bool is_locked = pthread_rwlock_tryrdlock (&claim->lock) == 0;
    *pool = is_locked ? claim->pool : NULL;
    return is_locked ? claim : NULL;
}

void pxi_claim_leave (pxi_claim *claim)
{
    if (claim)
        pthread_rwlock_unlock (&claim->lock);
}

static void end_thread (void *unused)
{
    pxi_claim *claim = own;
    own = NULL;
    release (claim);
}

/* The function of thrd_create () returns an int, in the same register. */
static void *begin_thread (void *context)
{
    const pxi_beginning beginning = *(pxi_beginning *)context;
    void *result;
    free (context);
    own = beginning.claim;
    pthread_cleanup_push (end_thread, NULL);
    result = beginning.function (beginning.argument);
    pthread_cleanup_pop (true);
    return result;
}

pxi_beginning *pxi_claim_pass_on (const pxi_pool *pool, long call[2])
{
    pxi_beginning *beginning = malloc (sizeof *beginning);
    if (!beginning)
        return NULL;
    *beginning = (pxi_beginning){pool  ? pool->purity->claim
                                 : own ? own
                                       : &of_all,
                                 (void *(*)(void *))call[0], (void *)call[1]};
    beginning->claim->n_references++;
    call[0] = (long)begin_thread;
    call[1] = (long)beginning;
    return beginning;
}

void pxi_claim_take_back (pxi_beginning *beginning)
{
    release (beginning->claim);
    free (beginning);
}
