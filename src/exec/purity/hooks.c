/* Watches the calls by which a task gets at what is not in its input. The linker's tables of all loaded files are made
 * to lead to the functions here, which works in any process that runs tasks. calls.c decides about each call.
 *
 * All parameters of these functions are integers or pointers, so one signature serves them all. */
#include "exec/purity/calls.h"

#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <threads.h>
#include <unistd.h>

#include "exec/fiber.h"
#include "exec/pool.h"
#include "module/imports.h"

enum {
    STACK_SIZE = 128 << 10,     /* that a watched call may need */
    LARGE_STACK_SIZE = 1 << 20, /* has room for that */
};
typedef pxi_hooked_call call;
typedef long any_fn (long, long, long, long, long, long, long);

#define NUMBER(name, ...) HOOK_##name,
enum { PXI_HOOKED (NUMBER) N_HOOKS };

#define DESCRIBE(name, ...) {#name, __VA_ARGS__},
static const pxi_hook hooks[] = {PXI_HOOKED (DESCRIBE)};

static struct {
    pthread_mutex_t lock;
    _Atomic uint64_t n_loads; /* when all files were last redirected */
    bool has_failed;
    any_fn *_Atomic originals[N_HOOKS];
    _Atomic bool is_library; /* this code is not a part of the program's own file */
} all = {.lock = PTHREAD_MUTEX_INITIALIZER};

static _Thread_local __attribute__ ((tls_model ("initial-exec"))) bool is_deciding;

/* ---- calls ------------------------------------------------------------------------------------ */

/* Return the task of the calling thread; NULL = it has none. */
static px_task *current_task (void)
{
    const pxi_thread *thread = pxi_thread_self ();
    const bool has_task = thread && thread->current && thread->pool->purity &&
                          !thread->is_in_library &&
                          pxi_origin_is_here (thread->pool->config.origin);
    return has_task ? thread->current->task : NULL;
}

/* The linker searches for a library without a slash by the file that calls dlopen (). */
static bool is_watched (size_t index, long first)
{
    if (index == HOOK_dlopen &&
        (!first || !strchr ((char *)first, '/') || strchr ((char *)first, '$')))
        return false;
    if (is_deciding || (index == HOOK_syscall && !pxi_hooked_call_has_path (first)))
        return false;
    if (pxi_thread_self ())
        return current_task ();
    /* Any thread but the first may belong to a pool of the program, to which tasks give work. */
    return pxi_claim_has_thread () || pxi_files_are_offered () ||
           (pxi_is_memoizing && all.is_library && syscall (SYS_gettid) != getpid ());
}

static bool use_in_thread (call *one)
{
    pxi_pool *pool;
    int could_cancel;
    pthread_setcancelstate (PTHREAD_CANCEL_DISABLE, &could_cancel);
    pxi_claim *claim = pxi_claim_enter (&pool);
    const bool is_forked = pool && !pxi_origin_is_here (pool->config.origin);
    one->user = (pxi_user){0};
    if (pool && !is_forked) {
        pthread_mutex_lock (&pool->lock);
        one->user = pxi_user_of (pool, NULL, &pool->purity->trail);
        pthread_mutex_unlock (&pool->lock);
    }
    is_deciding = true;
    const bool may_call = is_forked || pxi_hooked_call_use (one);
    is_deciding = false;
    pxi_claim_leave (claim);
    pthread_setcancelstate (could_cancel, NULL);
    return may_call;
}

/* Return whether the call is to be made. */
static bool decide (call *one)
{
    px_task *task = current_task ();
    const int error = errno;
    bool may_call;
    one->result = one->hook->failure;
    errno = 0;
    if (task) {
        one->user = pxi_user_of (task->fiber->pool, task, &task->fiber->run->trail);
        task->fiber->thread->is_in_library = true;
        may_call = pxi_hooked_call_use (one);
        task->fiber->thread->is_in_library = false;
    } else {
        may_call = use_in_thread (one);
    }
    const pxi_hook_kind kind = one->hook->kind;
    errno = may_call || kind == PXI_HOOK_READS_ENVIRONMENT ? error
            : kind == PXI_HOOK_TELLS_DIRECTORY             ? (one->result ? error : ERANGE)
                                                           : EACCES;
    return may_call;
}

/* Return attributes whose stack has room for watched calls, which may be those in `copy`. */
static const pthread_attr_t *enlarge_stack (const pthread_attr_t *given, pthread_attr_t *copy)
{
    void *lowest;
    size_t size;
    /* Without a stack of the caller's own, glibc reports one that ends at address 0. */
    if (!given || pthread_attr_getstack (given, &lowest, &size) != 0 || !size ||
        size >= LARGE_STACK_SIZE || (uintptr_t)lowest + size)
        return given;
    *copy = *given;
    return pthread_attr_setstacksize (copy, size + STACK_SIZE) == 0 ? copy : given;
}

static long start_thread (size_t index, long *given)
{
    const px_task *task = current_task ();
    const pxi_hook *hook = &hooks[index];
    pxi_beginning *beginning = NULL;
    if ((task || pxi_claim_has_thread ()) &&
        !(beginning = pxi_claim_pass_on (task ? task->fiber->pool : NULL, given + hook->path)))
        return hook->failure;
    pthread_attr_t attributes;
    if (index == HOOK_pthread_create)
        given[1] = (long)enlarge_stack ((const pthread_attr_t *)given[1], &attributes);
    const int error = (int)all.originals[index](given[0], given[1], given[2], given[3], 0, 0, 0);
    if (error && beginning)
        pxi_claim_take_back (beginning);
    return error;
}

/* The child of vfork () would return through this frame. */
__attribute__ ((noinline)) static long call_watched (size_t index, long a, long b, long c, long d,
                                                     long e, long f, long g)
{
    call one;
    const long *given =
        memcpy (one.arguments, (const long[]){a, b, c, d, e, f, g}, sizeof one.arguments);
    one.hook = &hooks[index];
    if (one.hook->kind == PXI_HOOK_STARTS_THREAD)
        return start_thread (index, one.arguments);
    if (!decide (&one))
        return one.result;
    if (index == HOOK_vfork)
        return fork ();
    return all.originals[index](given[0], given[1], given[2], given[3], given[4], given[5],
                                given[6]);
}

#define DEFINE(name, ...)                                                                          \
    static long hook_##name (long a, long b, long c, long d, long e, long f, long g)               \
    {                                                                                              \
        if (is_watched (HOOK_##name, a))                                                           \
            return call_watched (HOOK_##name, a, b, c, d, e, f, g);                                \
        any_fn *original = all.originals[HOOK_##name];                                             \
        __attribute__ ((musttail)) return original (a, b, c, d, e, f, g);                          \
    }
PXI_HOOKED (DEFINE)

#define LIST(name, ...) hook_##name,
static any_fn *const replacements[] = {PXI_HOOKED (LIST)};

/* The only one that returns a floating-point number. */
static double hook_real_drand48 (void)
{
    call one;
    memset (one.arguments, 0, sizeof one.arguments);
    one.hook = &hooks[HOOK_drand48];
    PXI_ASSERT (one.hook->kind == PXI_HOOK_DRAWS);
    if (is_watched (HOOK_drand48, 0))
        decide (&one);
    return ((double (*) (void)) (uintptr_t)all.originals[HOOK_drand48]) ();
}

/* ---- installing ------------------------------------------------------------------------------- */

enum { N_PLACES = 2048, HASHED_LETTERS = 8 };
static_assert (4 * N_HOOKS <= N_PLACES);

/* One pass over the loaded files. */
typedef struct installing {
    uint64_t n_loads;
    uintptr_t executor; /* an address in px_exec or px_program.so; 0 = this is no executor */
    uintptr_t allocator, clock; /* functions that this library calls with its locks held */
    const struct dl_phdr_info *object;
    pxi_import_fn *take;
    uint16_t by_name[N_PLACES]; /* hash table of 1 + the number of each hook */
    bool is_imported[N_HOOKS];
    bool is_outdated;
} installing;

/* Drivers of GPUs use files and variables that belong to their host. A library that replaces the allocator or the clock
 * is called with locks held. */
static bool is_exempt (const installing *in, const struct dl_phdr_info *object)
{
    static const char *const prefixes[] = {
        "ld-",       "libc.so",   "libpeerexec", "px_try",  "libasan", "libtsan", "libclang_rt",
        "libcuda.",  "libnvidia", "libOpenCL",   "libpocl", "libamd_", "libhsa",  "libdrm",
        "libamdhip", "libamdocl", "libze_",      "libigdr", "libnss_", "linux-"};
    const char *slash = strrchr (object->dlpi_name, '/');
    const char *name = slash ? slash + 1 : object->dlpi_name;
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        if (strncmp (name, prefixes[i], strlen (prefixes[i])) == 0)
            return true;
    }
    if (*name && (pxi_segment_at (object, PT_LOAD, in->allocator) ||
                  pxi_segment_at (object, PT_LOAD, in->clock)))
        return true;
    return in->executor && (pxi_segment_at (object, PT_LOAD, in->executor) ||
                            pxi_segment_at (object, PT_LOAD, (uintptr_t)hooks));
}

/* Return the place of a name in the table of hooks, or else a free one. A process has some 10,000 imports. */
static size_t place_of (const installing *in, const char *name)
{
    size_t at = 0;
    for (size_t i = 0; i < HASHED_LETTERS && name[i]; i++)
        at = 31 * at + (unsigned char)name[i];
    for (;; at++) {
        const size_t entry = in->by_name[at % N_PLACES];
        if (!entry || strcmp (hooks[entry - 1].name, name) == 0)
            return at % N_PLACES;
    }
}

/* Return the number of a hook; N_HOOKS = there is none for this import. */
static size_t find_hook (const installing *in, const pxi_import *import)
{
    const size_t entry = import->is_copy ? 0 : in->by_name[place_of (in, import->name)];
    return entry ? entry - 1 : N_HOOKS;
}

static void note_import (void *context, const pxi_import *import)
{
    installing *in = context;
    const size_t index = find_hook (in, import);
    if (index < N_HOOKS)
        in->is_imported[index] = true;
}

static void redirect_import (void *context, const pxi_import *import)
{
    const installing *in = context;
    const size_t index = find_hook (in, import);
    if (index == N_HOOKS)
        return;
    const uintptr_t replacement =
        index == HOOK_drand48 ? (uintptr_t)hook_real_drand48 : (uintptr_t)replacements[index];
    const uintptr_t now = *(const uintptr_t *)import->at;
    /* dlsym () does not find functions that remain only for old programs. */
    if (!all.originals[index] && !pxi_segment_at (in->object, PT_LOAD, now))
        all.originals[index] = (any_fn *)now;
    if (now != replacement && all.originals[index] &&
        (import->is_table || now == (uintptr_t)all.originals[index]))
        all.has_failed |= !pxi_imports_redirect (in->object, import, replacement);
}

static int visit_object (struct dl_phdr_info *object, size_t size, void *context)
{
    installing *in = context;
    in->object = object;
    if (!*object->dlpi_name)
        all.is_library = !pxi_segment_at (object, PT_LOAD, (uintptr_t)hooks);
    in->is_outdated = object->dlpi_adds + object->dlpi_subs != in->n_loads;
    if (!in->is_outdated && !is_exempt (in, object))
        pxi_imports_each (object, in->take, in);
    return in->is_outdated;
}

/* The first call also waits for a thread that is loading a file, whose tables are not filled in yet.
 *
 * In an executor, this may run before the program's initialization. Nothing here may free memory then: the program's
 * tables would get other unused bytes than they have at the submitter. */
static void find_originals (installing *in)
{
    Dl_info own;
    in->executor = pxi_imports_function ("px_exec_victims");
    in->allocator = pxi_imports_function ("malloc");
    in->clock = pxi_imports_function ("clock_gettime");
    /* The tables are about to lead into this library, so it must never be unloaded. */
    if (!in->executor && dladdr (hooks, &own) &&
        !dlopen (own.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE))
        dlerror (); /* it is a part of the program */
    in->take = note_import;
    dl_iterate_phdr (visit_object, in);
    for (size_t i = 0; i < N_HOOKS; i++) {
        if (in->is_imported[i] && !all.originals[i])
            all.originals[i] = (any_fn *)pxi_imports_function (hooks[i].name);
    }
}

/* A statically linked program has no tables. */
bool pxi_hooks_install (void)
{
    bool is_installed = true;
    if (all.n_loads == pxi_loads_count ())
        return true;
    for (installing in = {0}; is_installed && all.n_loads != (in.n_loads = pxi_loads_count ());) {
        const bool is_dynamic = pxi_imports_function ("open");
        for (size_t i = 0; i < N_HOOKS; i++)
            in.by_name[place_of (&in, hooks[i].name)] = (uint16_t)(i + 1);
        find_originals (&in);
        in.take = redirect_import;
        pthread_mutex_lock (&all.lock);
        dl_iterate_phdr (visit_object, &in);
        is_installed = !all.has_failed && is_dynamic;
        if (is_installed && !in.is_outdated)
            all.n_loads = in.n_loads;
        pthread_mutex_unlock (&all.lock);
    }
    return is_installed;
}
