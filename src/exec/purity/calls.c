/* Decides about one call of a watched function: what it uses, and whether it is made. */
#include "exec/purity/calls.h"

#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/print.h"
#include "exec/fiber.h"

typedef pxi_hooked_call call;

/* ---- files ------------------------------------------------------------------------------------ */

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

/* Return whether a file that is opened for writing can also be read, as it was before. */
static bool is_update (pxi_hook_kind kind, long next)
{
    const char *mode = (const char *)next;
    if (kind == PXI_HOOK_OPENS)
        return (next & O_ACCMODE) != O_WRONLY && !(next & (O_TRUNC | O_EXCL));
    return kind == PXI_HOOK_OPENS_STREAM && mode && *mode != 'w' && strchr (mode, '+');
}

static bool only_appends (pxi_hook_kind kind, long next)
{
    const char *mode = (const char *)next;
    if (kind == PXI_HOOK_OPENS)
        return (next & (O_APPEND | O_TRUNC | O_ACCMODE)) == (O_APPEND | O_WRONLY);
    return kind == PXI_HOOK_OPENS_STREAM && mode && *mode == 'a' && !strchr (mode, '+');
}

/* A template is filled in where it is, and a walk reports the paths as it was given them. */
static bool use_path (call *one, pxi_hook_kind kind, int index, bool has_directory, char *instead)
{
    long *argument = &one->arguments[index];
    const char *path = (const char *)*argument;
    char own[PATH_MAX];
    if (kind == PXI_HOOK_OPENS && (argument[1] & O_TMPFILE) == O_TMPFILE)
        return true;
    if (access_of (kind, argument[1]) == PXI_FILE_WRITTEN && !only_appends (kind, argument[1]))
        pxi_user_writes (&one->user);
    one->user.updates = is_update (kind, argument[1]);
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

/* Return the index of the path among the arguments of syscall (); 0 = this number takes none. */
static int path_of_system_call (long number, pxi_hook_kind *kind)
{
    *kind = number == SYS_openat ? PXI_HOOK_OPENS : PXI_HOOK_PROBES;
#ifdef SYS_open
    *kind = number == SYS_open ? PXI_HOOK_OPENS : *kind;
    if (number == SYS_open || number == SYS_stat || number == SYS_lstat || number == SYS_access)
        return 1;
#endif
    return number == SYS_openat || number == SYS_statx || number == SYS_faccessat ? 2 : 0;
}

bool pxi_hooked_call_has_path (long number)
{
    pxi_hook_kind kind;
    return path_of_system_call (number, &kind) != 0;
}

static bool use_system_call (call *one)
{
    pxi_hook_kind kind;
    const int index = path_of_system_call (one->arguments[0], &kind);
    PXI_ASSERT (index);
    return use_path (one, kind, index, index == 2, one->paths[0]);
}

/* ---- the process ------------------------------------------------------------------------------ */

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

/* Other hosts do not follow a change to this process, so further subtasks stay in it. */
static bool keep_subtasks (call *one)
{
    pxi_pool *pool = one->user.pool;
    if (pool->elsewhere)
        return pxi_user_refuse (&one->user,
                                "it calls %s (), which its subtasks on other hosts do not follow: "
                                "call that before the job",
                                one->hook->name);
    pool->purity->keeps_all = true;
    return true;
}

/* A task that the submitter cannot run may change the process that it has on the worker. */
static bool change_process (call *one)
{
    const bool has_path = strcmp (one->hook->name, "chdir") == 0;
    if (!pxi_user_is_homeless (&one->user))
        return pxi_user_refuse (&one->user,
                                "it calls %s (), which changes the whole process: call "
                                "that before the job",
                                one->hook->name);
    if (has_path && !use_path (one, PXI_HOOK_PROBES, 0, false, one->paths[0]))
        return false;
    const char *text = (const char *)one->arguments[0];
    if (has_path && access (text, X_OK) != 0)
        return true; /* the call fails */
    pxi_user_marks_process (&one->user);
    if (strstr (one->hook->name, "chdir"))
        one->user.pool->purity->has_moved = true;
    else if (text && !pxi_settings_take_over (&one->user, text))
        return false;
    return keep_subtasks (one);
}

static void choose_locale (call *one, const char *name)
{
    const bool is_for_process = strcmp (one->hook->name, "setlocale") == 0;
    if (pxi_settings_choose_locale (&one->user, name) && is_for_process && one->user.flags &&
        strcmp (name, setlocale (LC_ALL, NULL)) != 0)
        keep_subtasks (one);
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
    if (strcmp (one->hook->name, "popen") != 0)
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

bool pxi_hooked_call_use (call *one)
{
    const pxi_hook_kind kind = one->hook->kind;
    const char *text = (const char *)one->arguments[kind == PXI_HOOK_CHOOSES_LOCALE];
    char *value;
    if (kind <= PXI_HOOK_FILLS)
        return use_paths (one);
    if (kind == PXI_HOOK_MATCHES || kind == PXI_HOOK_CALLS_KERNEL)
        return kind == PXI_HOOK_MATCHES ? use_pattern (one) : use_system_call (one);
    if (!one->user.pool) {
        if (kind == PXI_HOOK_READS_ENVIRONMENT || kind == PXI_HOOK_STARTS)
            pxi_user_binds (&one->user);
        return true;
    }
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
            choose_locale (one, text);
        return true;
    }
    if (kind != PXI_HOOK_USES_CXX_LOCALE && kind != PXI_HOOK_SEEDS &&
        !(kind == PXI_HOOK_DRAWS && one->user.task && one->user.task->fiber->run->is_seeded))
        pxi_user_binds (&one->user);
    if (one->user.pool->config.module->n_shared && kind == PXI_HOOK_USES_ZONE)
        pxi_changes_note_variable (one->user.pool, "TZ");
    if (one->user.pool->config.module->n_shared && kind == PXI_HOOK_TELLS_DIRECTORY)
        pxi_changes_note_directory (one->user.pool);
    if (kind == PXI_HOOK_STARTS)
        pxi_user_writes (&one->user);
    if (kind == PXI_HOOK_STARTS || kind == PXI_HOOK_CHANGES)
        one->user.pool->purity->changes.is_likely = true;
    if (kind == PXI_HOOK_SEEDS || one->user.flags)
        return use_process (one);
    return true;
}
