/* The system calls that the observer pauses, and what each of them uses. The kernel then carries out the unchanged
 * call. The observer answers a call itself only where the kernel's answer would be wrong: with the corrected status
 * of a copy, with the error that the user's permissions give, or with a descriptor of the copy for a file that is
 * opened by its absolute path. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include <linux/filter.h>
#include <linux/seccomp.h>

#include "base/number.h"
#include "commands/worker/copy/request.h"

/* Calls from 424 on have the same numbers everywhere, and older headers lack their names. */
enum {
    CALL_IO_URING_SETUP = 425,
    CALL_OPEN_TREE = 428,
    CALL_FSOPEN = 430,
    CALL_FSPICK = 433,
    CALL_OPENAT2 = 437,
    CALL_FACCESSAT2 = 439,
    CALL_FCHMODAT2 = 452,
    CALL_UNKNOWN = 463, /* and all later ones */
};
enum { INTERPRETERS_MAX = 6 /* the kernel follows five scripts, and then a loader */ };
enum { RENAME_SWAPS = 2 };

/* From Linux 5.9 on. */
typedef struct added_descriptor {
    uint64_t id;
    uint32_t flags, source, target, target_flags;
} added_descriptor;
#define ADD_DESCRIPTOR _IOW ('!', 3, added_descriptor)

typedef enum call_kind {
    PLAIN,
    OPENS, /* `flags` has O_ flags */
    OPENS_HOW,
    STATS,          /* the buffer follows the path, or the descriptor */
    STATS_EXTENDED, /* statx () */
    TESTS,          /* the kinds of access follow the path */
    ENTERS,
    TRUNCATES,
    WATCHES,
    GETS_KEY, /* the key of an extended attribute is the second argument */
    LOCKS,
    EXECUTES,
    RENAMES, /* the new name follows the old one in the same form */
    LINKS,
    OWNS,    /* the user and the group follow the path */
    ADDRESS, /* the path is in a socket address, whose size follows */
    TRACES,
    HANDLES, /* it sets the action for a signal */
    ABSENT,  /* programs do without it, as they must under Docker */
    REFUSED,
} call_kind;

enum {
    MAKES = USE_LOOK | USE_CREATE | NO_FOLLOW,
    REMOVES = USE_REMOVE | NO_FOLLOW,
    GETS = USE_LOOK | USE_XATTRS,
    SETS = USE_SET | USE_XATTRS,
};

static const struct call {
    int number;
    call_kind kind;
    int directory, path, flags; /* indexes of arguments. Without a path, the first is the file */
    uint32_t uses;
} CALLS[] = {
    {SYS_openat, OPENS, 0, 1, 2, 0},
    {SYS_newfstatat, STATS, 0, 1, 3, USE_LOOK},
    {SYS_fstat, STATS, 0, NONE, NONE, USE_LOOK},
    {SYS_statx, STATS_EXTENDED, 0, 1, 2, USE_LOOK},
    {SYS_getdents64, PLAIN, 0, NONE, NONE, USE_LIST},
    {SYS_faccessat, TESTS, 0, 1, NONE, USE_LOOK},
    {CALL_FACCESSAT2, TESTS, 0, 1, 3, USE_LOOK},
    {SYS_readlinkat, PLAIN, 0, 1, NONE, USE_LOOK | NO_FOLLOW},
    {CALL_OPENAT2, OPENS_HOW, 0, 1, 2, 0},
    {SYS_execve, EXECUTES, NONE, 0, NONE, USE_READ},
    {SYS_execveat, EXECUTES, 0, 1, 4, USE_READ},
    {SYS_chdir, ENTERS, NONE, 0, NONE, USE_LOOK},
    {SYS_statfs, PLAIN, NONE, 0, NONE, USE_LOOK},
    {SYS_inotify_add_watch, WATCHES, NONE, 1, NONE, USE_LOOK},
    {SYS_name_to_handle_at, PLAIN, 0, 1, NONE, USE_LOOK},
    {SYS_mkdirat, PLAIN, 0, 1, NONE, MAKES},
    {SYS_mknodat, PLAIN, 0, 1, NONE, MAKES},
    {SYS_symlinkat, PLAIN, 1, 2, NONE, MAKES},
    {SYS_unlinkat, PLAIN, 0, 1, NONE, REMOVES},
    {SYS_renameat, RENAMES, 0, 1, NONE, 0},
    {SYS_renameat2, RENAMES, 0, 1, 4, 0},
    {SYS_linkat, LINKS, 0, 1, 4, 0},
    {SYS_truncate, TRUNCATES, NONE, 0, NONE, USE_WRITE},
    {SYS_ftruncate, PLAIN, 0, NONE, NONE, USE_WRITE},
    {SYS_fchmod, PLAIN, 0, NONE, NONE, USE_SET},
    {SYS_fchmodat, PLAIN, 0, 1, NONE, USE_SET},
    {CALL_FCHMODAT2, PLAIN, 0, 1, 3, USE_SET},
    {SYS_utimensat, PLAIN, 0, 1, 3, USE_SET},
    {SYS_fchown, OWNS, 0, NONE, NONE, USE_SET},
    {SYS_fchownat, OWNS, 0, 1, 4, USE_SET},
    {SYS_getxattr, GETS_KEY, NONE, 0, NONE, GETS},
    {SYS_lgetxattr, GETS_KEY, NONE, 0, NONE, GETS | NO_FOLLOW},
    {SYS_fgetxattr, GETS_KEY, 0, NONE, NONE, USE_XATTRS},
    {SYS_listxattr, PLAIN, NONE, 0, NONE, GETS},
    {SYS_llistxattr, PLAIN, NONE, 0, NONE, GETS | NO_FOLLOW},
    {SYS_flistxattr, PLAIN, 0, NONE, NONE, USE_XATTRS},
    {SYS_setxattr, PLAIN, NONE, 0, NONE, SETS},
    {SYS_lsetxattr, PLAIN, NONE, 0, NONE, SETS | NO_FOLLOW},
    {SYS_fsetxattr, PLAIN, 0, NONE, NONE, SETS},
    {SYS_removexattr, PLAIN, NONE, 0, NONE, SETS},
    {SYS_lremovexattr, PLAIN, NONE, 0, NONE, SETS | NO_FOLLOW},
    {SYS_fremovexattr, PLAIN, 0, NONE, NONE, SETS},
    {SYS_flock, LOCKS, 0, NONE, NONE, 0},
    {SYS_fcntl, LOCKS, 0, NONE, NONE, 0},
    {SYS_connect, ADDRESS, NONE, 1, NONE, USE_READ},
    {SYS_bind, ADDRESS, NONE, 1, NONE, MAKES},
#ifdef SYS_open
    {SYS_open, OPENS, NONE, 0, 1, 0},
    {SYS_creat, TRUNCATES, NONE, 0, NONE, USE_CREATE | USE_OVERWRITE},
    {SYS_stat, STATS, NONE, 0, NONE, USE_LOOK},
    {SYS_lstat, STATS, NONE, 0, NONE, USE_LOOK | NO_FOLLOW},
    {SYS_access, TESTS, NONE, 0, NONE, USE_LOOK},
    {SYS_readlink, PLAIN, NONE, 0, NONE, USE_LOOK | NO_FOLLOW},
    {SYS_getdents, PLAIN, 0, NONE, NONE, USE_LIST},
    {SYS_mkdir, PLAIN, NONE, 0, NONE, MAKES},
    {SYS_mknod, PLAIN, NONE, 0, NONE, MAKES},
    {SYS_symlink, PLAIN, NONE, 1, NONE, MAKES},
    {SYS_unlink, PLAIN, NONE, 0, NONE, REMOVES},
    {SYS_rmdir, PLAIN, NONE, 0, NONE, REMOVES},
    {SYS_rename, RENAMES, NONE, 0, NONE, 0},
    {SYS_link, LINKS, NONE, 0, NONE, 0},
    {SYS_chmod, PLAIN, NONE, 0, NONE, USE_SET},
    {SYS_chown, OWNS, NONE, 0, NONE, USE_SET},
    {SYS_lchown, OWNS, NONE, 0, NONE, USE_SET | NO_FOLLOW},
    {SYS_utime, PLAIN, NONE, 0, NONE, USE_SET},
    {SYS_utimes, PLAIN, NONE, 0, NONE, USE_SET},
    {SYS_futimesat, PLAIN, 0, 1, NONE, USE_SET},
    {.number = SYS_uselib, .kind = ABSENT},
#endif
    {.number = SYS_ptrace, .kind = TRACES},
    {.number = SYS_rt_sigaction, .kind = HANDLES},
    {.number = CALL_IO_URING_SETUP, .kind = ABSENT},
    {.number = SYS_mount, .kind = REFUSED},
    {.number = SYS_umount2, .kind = REFUSED},
    {.number = SYS_chroot, .kind = REFUSED},
    {.number = SYS_pivot_root, .kind = REFUSED},
    {.number = SYS_setns, .kind = REFUSED},
    {.number = SYS_open_by_handle_at, .kind = REFUSED},
    {.number = SYS_fanotify_mark, .kind = REFUSED},
    {.number = SYS_swapon, .kind = REFUSED},
    {.number = SYS_acct, .kind = REFUSED},
    {.number = CALL_OPEN_TREE, .kind = REFUSED},
    {.number = CALL_FSOPEN, .kind = REFUSED},
    {.number = CALL_FSPICK, .kind = REFUSED},
};
enum { N_CALLS = sizeof CALLS / sizeof *CALLS };
_Static_assert(N_CALLS < 250, "a jump of the filter has eight bits");

/* Return the entry of CALLS; NULL = none. */
static const struct call *find_call (int number)
{
    for (const struct call *call = CALLS; call < CALLS + N_CALLS; call++) {
        if (call->number == number)
            return call;
    }
    return NULL;
}

bool calls_is_paused (int number)
{
    return number >= CALL_UNKNOWN || find_call (number);
}

/* ---- in the child ----------------------------------------------------------------------------- */

#define LOAD(field) BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, field))
#define IF(test, value, n_then, n_else) BPF_JUMP (BPF_JMP | test | BPF_K, value, n_then, n_else)
#define END(answer) BPF_STMT (BPF_RET | BPF_K, answer)

/* Two calls are paused only for some arguments: fcntl () for locks, and rt_sigaction () if it has a new action. */
int calls_install_filter (void)
{
    static const struct sock_filter head[] = {
        LOAD (arch), IF (BPF_JEQ, ARCHITECTURE, 0, 2), LOAD (nr), IF (BPF_JGE, CALL_UNKNOWN, 0, 1),
        END (PXI_SECCOMP_ASK),
        /* both halves of a pointer */
        IF (BPF_JEQ, SYS_rt_sigaction, 0, 6), LOAD (args[1]), IF (BPF_JEQ, 0, 0, 3),
        BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, args[1]) + 4),
        IF (BPF_JEQ, 0, 0, 1), END (SECCOMP_RET_ALLOW), END (PXI_SECCOMP_ASK),
        /* two ranges of commands */
        IF (BPF_JEQ, SYS_fcntl, 0, 7), LOAD (args[1]), IF (BPF_JGT, F_OFD_SETLKW, 3, 0),
        IF (BPF_JGE, F_OFD_GETLK, 3, 0), IF (BPF_JGT, F_SETLKW, 1, 0), IF (BPF_JGE, F_GETLK, 1, 0),
        END (SECCOMP_RET_ALLOW), END (PXI_SECCOMP_ASK)};
    enum { HEAD = sizeof head / sizeof *head, ALLOW = HEAD + N_CALLS, ASK = ALLOW + 1 };
    struct sock_filter code[] = {[ALLOW] = END (SECCOMP_RET_ALLOW), [ASK] = END (PXI_SECCOMP_ASK)};
    memcpy (code, head, sizeof head);
    for (int i = 0; i < N_CALLS; i++)
        code[HEAD + i] =
            (struct sock_filter)IF (BPF_JEQ, (uint32_t)CALLS[i].number, (uint8_t)(N_CALLS - i), 0);
    const struct sock_fprog program = {ASK + 1, code};
    const unsigned flags = PXI_SECCOMP_NEW_LISTENER | PXI_SECCOMP_SPEC_ALLOW;
    prctl (PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    long fd =
        syscall (SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags | PXI_SECCOMP_WAIT_KILLABLE, &program);
    return (int)(fd >= 0 ? fd : syscall (SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program));
}

/* ---- in the observer -------------------------------------------------------------------------- */

static uint32_t uses_of_open (uint64_t flags)
{
    const uint32_t follows = flags & O_NOFOLLOW ? NO_FOLLOW : 0,
                   creates = flags & O_CREAT ? USE_CREATE : 0;
    if (flags & O_PATH || (flags & O_TMPFILE) == O_TMPFILE)
        return USE_LOOK | follows;
    if (creates && flags & O_EXCL)
        return MAKES;
    if (flags & O_TRUNC)
        return USE_OVERWRITE | creates | follows;
    if ((flags & O_ACCMODE) == O_RDONLY)
        return USE_READ | creates | follows;
    const bool appends = (flags & O_ACCMODE) == O_WRONLY && flags & O_APPEND;
    return (appends ? USE_APPEND : USE_WRITE) | creates | follows;
}

static int access_of_open (uint64_t flags)
{
    if (uses_of_open (flags) & USE_LOOK)
        return 0;
    return ((flags & O_ACCMODE) != O_WRONLY ? R_OK : 0) |
           ((flags & O_ACCMODE) != O_RDONLY || flags & O_TRUNC ? W_OK : 0);
}

static void use_opened (request *of, const struct call *call, uint64_t flags)
{
    const uint32_t uses = uses_of_open (flags);
    of->access = access_of_open (flags);
    of->needs_directory = flags & O_DIRECTORY;
    of->only_reads =
        call->kind == OPENS && (uses & ~(uint32_t)NO_FOLLOW) == USE_READ && !(flags & O_DIRECTORY);
    if (!request_use_path (of, call->directory, call->path, uses) || !of->exists)
        return;
    of->may_wait = S_ISFIFO (of->status.st_mode) && !(flags & (O_NONBLOCK | O_PATH));
    if (!of->is_redirected)
        return;
    const char *path = of->copy ? table_key (of->copy) : of->at;
    if (!S_ISREG (of->status.st_mode)) {
        copy_abort (of->in, ABORT_HOST_PATH, path);
        return;
    }
    const int fd = open (of->at, (int)flags | O_CLOEXEC);
    if (fd < 0) {
        if (errno != EACCES)
            model_fail (&of->in->files.model);
        of->error = EACCES;
        return;
    }
    added_descriptor added = {
        .id = of->asked.id, .source = (uint32_t)fd, .target_flags = flags & O_CLOEXEC};
    while ((of->result = ioctl (of->in->listener, ADD_DESCRIPTOR, &added)) < 0 && errno == EINTR)
        continue;
    const int error = of->result < 0 ? errno : 0;
    close (fd);
    if (error && error != EMFILE && error != ENOENT &&
        error != ESRCH) /* two mean an interrupted call */
        copy_abort (of->in, ABORT_HOST_PATH, path);
    of->error = error;
}

static void use_status (request *of, const struct call *call, uint64_t flags, uint32_t uses)
{
    struct statx extended;
    const uint64_t *arguments = of->asked.arguments;
    const bool takes_descriptor = call->path == NONE || flags & AT_EMPTY_PATH;
    const bool is_found = request_use_path (of, call->directory, call->path, uses)
                              ? of->copy && of->exists
                              : takes_descriptor && !*of->rest && !of->error &&
                                    request_find_open_copy (of, (int)arguments[call->directory]);
    if (!is_found || !status_correct (of->copy, &of->status))
        return;
    if (call->kind == STATS) {
        const uint64_t address = arguments[call->path == NONE ? 1 : call->path + 1];
        of->result = request_write (of, address, &of->status, sizeof of->status) ? 0 : -1;
    } else if (statx (AT_FDCWD, of->at, (int)flags | AT_SYMLINK_NOFOLLOW, (unsigned)arguments[3],
                      &extended) == 0) {
        status_extend (&of->status, &extended);
        of->result = request_write (of, arguments[4], &extended, sizeof extended) ? 0 : -1;
    }
}

static void use_test (request *of, const struct call *call, uint32_t uses)
{
    const int access = (int)of->asked.arguments[call->path + 1];
    if (!request_use_path (of, call->directory, call->path, uses) || !of->copy || !of->exists ||
        !access || access & ~(R_OK | W_OK | X_OK))
        return;
    of->result = 0;
    of->error = rights_allow (&of->in->files, of->copy, &of->status, access) ? 0 : EACCES;
}

/* `ls -l` asks each file for its security label and its ACL. That is no use of the user's attributes. */
static void use_key (request *of, const struct call *call, uint32_t uses)
{
    if (request_read_string (of, of->asked.arguments[1], NAME_MAX) &&
        (!strncmp (of->rest, "security.", strlen ("security.")) || !strcmp (of->rest, ACL_ACCESS) ||
         !strcmp (of->rest, ACL_DEFAULT)))
        uses &= ~(uint32_t)USE_XATTRS;
    if (call->path != NONE || uses & USE_XATTRS)
        request_use_path (of, call->directory, call->path, uses);
}

static void use_lock (request *of, const struct call *call)
{
    const int action = (int)of->asked.arguments[1];
    const bool is_whole = call->number == SYS_flock;
    short type = !is_whole || action & LOCK_UN ? F_UNLCK : action & LOCK_EX ? F_WRLCK : F_RDLCK;
    if (!is_whole) /* the first member of a struct flock */
        request_read (of, of->asked.arguments[2], &type, sizeof type);
    of->may_wait = type != F_UNLCK &&
                   (is_whole ? !(action & LOCK_NB) : action == F_SETLKW || action == F_OFD_SETLKW);
    if ((type == F_RDLCK || type == F_WRLCK) &&
        request_find_open_copy (of, (int)of->asked.arguments[0]))
        copies_note_lock (&of->in->files, of->copy, &of->status,
                          (lock_request){.type = (uint32_t)type, .is_whole = is_whole},
                          of->may_wait);
}

static void use_interpreters (request *of)
{
    for (int i = 0; i < INTERPRETERS_MAX && of->exists && S_ISREG (of->status.st_mode); i++) {
        if (!interpreters_find (of->at, of->rest) || !request_use_rest (of, AT_FDCWD, USE_READ))
            return;
    }
}

static void use_two (request *of, const struct call *call, uint64_t flags)
{
    const int n = call->directory == NONE ? 1 : 2;
    const bool links = call->kind == LINKS, swaps = !links && flags & RENAME_SWAPS;
    const uint32_t moves = USE_READ | USE_MOVE | NO_FOLLOW;
    request_use_path (of, call->directory, call->path,
                      !links ? moves : USE_WRITE | (flags & AT_SYMLINK_FOLLOW ? 0 : NO_FOLLOW));
    const item *source = of->copy && of->exists ? of->copy : NULL;
    const bool is_missing = of->copy && !of->exists && !of->error;
    if (is_missing || of->error)
        return;
    request_use_path (of, n == 1 ? NONE : call->directory + n, call->path + n,
                      swaps            ? moves
                      : links || flags ? MAKES
                                       : USE_CREATE | REMOVES);
    if (source && of->copy &&
        rights_check_new_name (&of->in->files, source, of->copy, !links && !of->error))
        of->error = EXDEV;
}

static void use_owner (request *of, const struct call *call, uint32_t uses)
{
    const uint32_t group = (uint32_t)of->asked.arguments[(call->path == NONE ? 0 : call->path) + 2];
    if (request_use_path (of, call->directory, call->path, uses) && of->copy && of->exists &&
        group != UINT32_MAX)
        owners_note_chown (&of->in->files, of->copy, &of->status, group);
}

static void use_address (request *of, const struct call *call)
{
    sa_family_t family = 0;
    const uint64_t address = of->asked.arguments[call->path];
    const size_t start = offsetof (struct sockaddr_un, sun_path),
                 size = pxi_min ((uint32_t)of->asked.arguments[call->path + 1],
                                 sizeof (struct sockaddr_un));
    if (size > start && request_read (of, address, &family, sizeof family) && family == AF_UNIX &&
        request_read_string (of, address + start, size - start) && *of->rest)
        request_use_rest (of, AT_FDCWD, call->uses);
    of->may_wait = call->number == SYS_connect;
}

/* A thread can have only one tracer. LeakSanitizer attaches to each thread when a program exits, and may have it.
 * Before that, it tests the call with the id 0, which no thread has. Debuggers trace a program from its start, which
 * would then be unprotected. */
static void use_tracer (request *of, const struct call *call)
{
    const uint64_t *arguments = of->asked.arguments;
    tracer *own = &of->in->tracer;
    const bool is_safe = call->kind == HANDLES
                             ? tracer_allows_handler (own, (pid_t)of->asked.pid, arguments[0])
                         : arguments[0] == PTRACE_ATTACH
                             ? !arguments[1] || tracer_release (own, (pid_t)arguments[1])
                             : arguments[0] != PTRACE_TRACEME && arguments[0] != PTRACE_SEIZE;
    if (!is_safe)
        copy_abort (of->in, ABORT_UNOBSERVABLE, "/");
}

/* A watch would report the fetching of files, and no change on the submitter. */
static void use_watch (request *of, const struct call *call, uint32_t uses)
{
    if (request_use_path (of, call->directory, call->path, uses) && of->copy && of->exists &&
        !of->copy->is_dropped && item_is_original (of->copy, &of->status))
        copy_abort (of->in, ABORT_UNSUPPORTED, table_key (of->copy));
}

static void use_call (request *of, const struct call *call)
{
    uint64_t flags = call->flags == NONE ? 0 : of->asked.arguments[call->flags];
    const uint32_t uses = call->uses | (flags & AT_SYMLINK_NOFOLLOW ? NO_FOLLOW : 0);
    switch (call->kind) {
    case OPENS:
    case OPENS_HOW:
        if (call->kind == OPENS || request_read (of, flags, &flags, sizeof flags))
            use_opened (of, call, flags);
        break;
    case STATS:
    case STATS_EXTENDED:
        use_status (of, call, flags, uses);
        break;
    case TESTS:
        use_test (of, call, uses);
        break;
    case WATCHES:
        use_watch (of, call, uses);
        break;
    case GETS_KEY:
        use_key (of, call, uses);
        break;
    case LOCKS:
        use_lock (of, call);
        break;
    case RENAMES:
    case LINKS:
        use_two (of, call, (uint32_t)flags);
        break;
    case OWNS:
        use_owner (of, call, uses);
        break;
    case ADDRESS:
        use_address (of, call);
        break;
    case TRACES:
    case HANDLES:
        use_tracer (of, call);
        break;
    default:
        of->needs_directory = call->kind == ENTERS;
        of->access = call->kind == PLAIN ? 0 : call->kind == TRUNCATES ? W_OK : X_OK;
        if (request_use_path (of, call->directory, call->path, uses) && call->kind == EXECUTES)
            use_interpreters (of);
    }
}

void calls_examine (request *of)
{
    const struct call *call = find_call (of->asked.call);
    if (of->asked.architecture != ARCHITECTURE || of->asked.call >> 30 == 1 /* x32 */ ||
        (call ? call->kind == REFUSED : of->in->plan.may_retry))
        copy_abort (of->in, ABORT_UNOBSERVABLE, "/");
    if (copy_is_aborted (of->in) || !call || call->kind == ABSENT)
        of->error = ENOSYS;
    else
        use_call (of, call);
}
