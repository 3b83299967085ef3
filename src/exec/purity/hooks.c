/* Watches the calls by which a task gets at what is not in its input. The linker's tables of all loaded files are made
 * to lead to the functions here, which works in any process that runs tasks. A thread that runs none passes through.
 *
 * All parameters of these functions are integers or pointers, so one signature serves them all. */
#include "exec/purity/state.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <threads.h>
#include <unistd.h>

#include "base/print.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/purity/hooked.h"
#include "module/imports.h"

enum { ARGUMENTS = 7 };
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
} all = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- calls ------------------------------------------------------------------------------------ */

/* A call of a watched function. */
typedef struct call {
    const pxi_hook *hook;
    pxi_user user;
    long arguments[ARGUMENTS];
    long result;             /* if the function is not called */
    char paths[2][PATH_MAX]; /* that it gets instead of the task's */
} call;

static pxi_file_access access_of (pxi_hook_kind kind, long next)
{
    const char *mode = (const char *)next;
    if (kind == PXI_HOOK_OPENS && (next & O_PATH))
        return PXI_FILE_PROBED;
    if (kind == PXI_HOOK_OPENS)
        return next & (O_ACCMODE | O_CREAT | O_TRUNC) ? PXI_FILE_WRITTEN : PXI_FILE_READ;
    if (kind == PXI_HOOK_OPENS_STREAM)
        return mode && (*mode != 'r' || strchr (mode, '+')) ? PXI_FILE_WRITTEN : PXI_FILE_READ;
    return kind == PXI_HOOK_PROBES                            ? PXI_FILE_PROBED
           : kind == PXI_HOOK_READS || kind == PXI_HOOK_WALKS ? PXI_FILE_READ
                                                              : PXI_FILE_WRITTEN;
}

/* A template is filled in where it is, and a walk reports the paths as it was given them. */
static bool use_path (call *one, pxi_hook_kind kind, int index, bool has_directory, char *instead)
{
    long *argument = &one->arguments[index];
    const char *path = (const char *)*argument;
    char own[PATH_MAX];
    if (kind == PXI_HOOK_OPENS && (argument[1] & O_TMPFILE) == O_TMPFILE)
        return true;
    if (!pxi_files_use (&one->user, has_directory ? (int)argument[-1] : AT_FDCWD, path,
                        access_of (kind, argument[1]), instead))
        return false;
    if (!*instead)
        return true;
    if (kind != PXI_HOOK_FILLS && kind != PXI_HOOK_WALKS) {
        *argument = (long)instead;
        return true;
    }
    const size_t size = getcwd (own, sizeof own) ? strlen (own) : 0;
    return !one->user.flags ||
           (size && !strncmp (own, instead, size) && !strcmp (instead + size + 1, path)) ||
           pxi_user_refuse (&one->user,
                            "it calls %s () with the relative path %.200s: give it an absolute one",
                            one->hook->name, path);
}

static bool use_paths (call *one)
{
    const pxi_hook *hook = one->hook;
    return use_path (one, hook->kind, hook->path, hook->has_directory, one->paths[0]) &&
           (!hook->other_path ||
            use_path (one, PXI_HOOK_WRITES, hook->other_path, hook->has_directory, one->paths[1]));
}

/* A pattern reads the directory before its first wildcard. */
static bool use_pattern (call *one)
{
    const char *pattern = (const char *)one->arguments[0];
    char directory[PATH_MAX];
    const char *slash = memrchr (pattern, '/', strcspn (pattern, "*?[{"));
    pxi_format (directory, sizeof directory, "%.*s.", slash ? (int)(slash - pattern) + 1 : 0,
                pattern);
    one->arguments[0] = (long)directory;
    const bool may_call = use_path (one, PXI_HOOK_WALKS, 0, false, one->paths[0]);
    one->arguments[0] = (long)pattern;
    return may_call;
}

static bool use_system_call (call *one)
{
    const long number = one->arguments[0];
    if (number == SYS_openat || number == SYS_statx || number == SYS_faccessat)
        return use_path (one, number == SYS_openat ? PXI_HOOK_OPENS : PXI_HOOK_PROBES, 2, true,
                         one->paths[0]);
#ifdef SYS_open
    if (number == SYS_open || number == SYS_stat || number == SYS_lstat || number == SYS_access)
        return use_path (one, number == SYS_open ? PXI_HOOK_OPENS : PXI_HOOK_PROBES, 1, false,
                         one->paths[0]);
#endif
    return true;
}

static bool tell_directory (call *one)
{
    const bool has_arguments = strcmp (one->hook->name, "get_current_dir_name") != 0;
    char *to = has_arguments ? (char *)one->arguments[0] : NULL;
    if (!pxi_files_directory (&one->user, one->paths[0]))
        return true;
    errno = ERANGE;
    if (!to || strlen (one->paths[0]) < (size_t)one->arguments[1])
        one->result = (long)(to ? strcpy (to, one->paths[0]) : strdup (one->paths[0]));
    return false;
}

/* A task that the submitter cannot run may change the process that it has on the worker. */
static bool change_process (call *one)
{
    pxi_pool *pool = one->user.pool;
    if (!pxi_user_is_homeless (&one->user))
        return pxi_user_refuse (&one->user,
                                "it calls %s (), which changes the whole process: call "
                                "that before the job",
                                one->hook->name);
    pxi_user_marks_process (&one->user);
    pthread_mutex_lock (&pool->lock);
    pool->purity->has_moved |= strstr (one->hook->name, "chdir") != NULL;
    pool->purity->sets_environment |= strstr (one->hook->name, "env") != NULL;
    pthread_mutex_unlock (&pool->lock);
    return true;
}

/* Many programs do not test the result of popen (), and their crash would end a worker that runs tasks itself. */
static bool start_process (call *one)
{
    if (pxi_user_is_homeless (&one->user))
        return true;
    pxi_user_refuse (&one->user,
                     "it starts a process with %s (), whose files cannot be compared: "
                     "use peer-run for commands, or choose hosts with --px-need or --px-not-here",
                     one->hook->name);
    if (one->hook != &hooks[HOOK_popen])
        return false;
    const bool is_written = *(const char *)one->arguments[1] == 'w';
    one->arguments[0] = (long)(is_written ? "cat >/dev/null" : "exit 127");
    return true;
}

static bool use_generator (call *one)
{
    _Atomic bool *is_seeded = one->user.task ? &one->user.task->fiber->run->is_seeded
                                             : &one->user.pool->purity->is_seeded;
    if (one->hook->kind == PXI_HOOK_SEEDS)
        *is_seeded = one->user.pool->purity->is_seeded = true;
    else if (!*is_seeded)
        pxi_user_refuse (&one->user,
                         "it calls %s (), whose state differs between processes: seed a "
                         "generator in the task, from its input",
                         one->hook->name);
    return true;
}

/* Return whether the function is to be called, in a run that is checked. */
static bool use_process (call *one)
{
    switch (one->hook->kind) {
    case PXI_HOOK_STARTS:
        return start_process (one);
    case PXI_HOOK_CHANGES:
        return change_process (one);
    case PXI_HOOK_TELLS_DIRECTORY:
        return tell_directory (one);
    case PXI_HOOK_USES_ZONE:
        pxi_settings_use_zone (&one->user);
        return true;
    case PXI_HOOK_USES_CXX_LOCALE:
        pxi_settings_use_cxx_locale (&one->user);
        return true;
    default:
        return use_generator (one);
    }
}

/* Return whether the function is to be called. Calls that cannot fail are made even if their run is refused. */
static bool use (call *one)
{
    const pxi_hook_kind kind = one->hook->kind;
    const char *text = (const char *)one->arguments[kind == PXI_HOOK_CHOOSES_LOCALE];
    char *value;
    if (kind <= PXI_HOOK_FILLS)
        return use_paths (one);
    if (kind == PXI_HOOK_MATCHES || kind == PXI_HOOK_CALLS_KERNEL)
        return kind == PXI_HOOK_MATCHES ? use_pattern (one) : use_system_call (one);
    if (!one->user.pool)
        return true;
    if (kind == PXI_HOOK_CONNECTS)
        return !one->arguments[1] || pxi_files_connect (&one->user, (const void *)one->arguments[1],
                                                        (uint32_t)one->arguments[2]);
    if (kind == PXI_HOOK_READS_ENVIRONMENT) {
        const bool is_replaced = pxi_settings_read (&one->user, text, &value);
        one->result = is_replaced ? (long)value : 0;
        return !is_replaced;
    }
    if (kind == PXI_HOOK_CHOOSES_LOCALE) {
        if (text)
            pxi_settings_choose_locale (&one->user, text);
        return true;
    }
    if (kind != PXI_HOOK_USES_CXX_LOCALE && kind != PXI_HOOK_SEEDS &&
        !(kind == PXI_HOOK_DRAWS && one->user.task && one->user.task->fiber->run->is_seeded))
        pxi_user_binds (&one->user);
    if (kind == PXI_HOOK_STARTS || kind == PXI_HOOK_CHANGES)
        one->user.pool->purity->changes.is_likely = true;
    if (kind == PXI_HOOK_SEEDS || one->user.flags)
        return use_process (one);
    return true;
}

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
    return current_task () ||
           (!pxi_thread_self () && (pxi_claim_has_thread () || pxi_files_are_offered ()));
}

/* A thread that has outlived its pool may work for the tasks of any other. */
static bool use_in_thread (call *one)
{
    pxi_pool *pool;
    pxi_claim *claim = pxi_claim_enter (&pool);
    const bool is_forked = pool && !pxi_origin_is_here (pool->config.origin);
    one->user = (pxi_user){0};
    if (pool && !is_forked) {
        pthread_mutex_lock (&pool->lock);
        one->user = pxi_user_of (pool, NULL, &pool->purity->trail);
        pthread_mutex_unlock (&pool->lock);
    }
    pxi_n_bound_by_threads += !pool && pxi_claim_has_thread ();
    const bool may_call = is_forked || use (one);
    pxi_claim_leave (claim);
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
        may_call = use (one);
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

static long start_thread (size_t index, long *given)
{
    const px_task *task = current_task ();
    const pxi_hook *hook = &hooks[index];
    pxi_beginning *beginning = NULL;
    if ((task || pxi_claim_has_thread ()) &&
        !(beginning = pxi_claim_pass_on (task ? task->fiber->pool : NULL, given + hook->path)))
        return hook->failure;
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

/* One pass over the loaded files. */
typedef struct installing {
    uint64_t n_loads;
    uintptr_t executor; /* an address in px_exec or px_program.so; 0 = this is no executor */
    const struct dl_phdr_info *object;
    pxi_import_fn *take;
    bool is_imported[N_HOOKS];
    bool is_outdated;
} installing;

/* Drivers of GPUs use files and variables that belong to their host. */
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
    return in->executor && (pxi_segment_at (object, PT_LOAD, in->executor) ||
                            pxi_segment_at (object, PT_LOAD, (uintptr_t)hooks));
}

/* Return the number of a hook; N_HOOKS = there is none for this import. */
static size_t find_hook (const pxi_import *import)
{
    size_t index = import->is_copy ? N_HOOKS : 0;
    while (index < N_HOOKS && (hooks[index].name[0] != import->name[0] ||
                               strcmp (hooks[index].name, import->name) != 0))
        index++;
    return index;
}

static void note_import (void *context, const pxi_import *import)
{
    const size_t index = find_hook (import);
    if (index < N_HOOKS)
        ((installing *)context)->is_imported[index] = true;
}

static void redirect_import (void *context, const pxi_import *import)
{
    const installing *in = context;
    const size_t index = find_hook (import);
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
    for (installing in = {0}; is_installed && all.n_loads != (in.n_loads = pxi_loads_count ());) {
        const bool is_dynamic = pxi_imports_function ("open");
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
