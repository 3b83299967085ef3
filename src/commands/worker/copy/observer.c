/* The observer of a command. A seccomp filter pauses each system call that takes a path, and the thread of the task
 * resolves that path as the kernel is about to. On the way it has the names in the private directory fetched, and the
 * others judged. Then the kernel carries out the unchanged call. The observer answers a call itself only where the
 * kernel's answer would be wrong: with the corrected status of a copy, with the error that the user's permissions give,
 * or with a descriptor of the copy for a file that is opened by its absolute path.
 *
 * This protects against mistakes, not against a hostile command, which could change a path after it was read. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>

#include "base/compat.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/protocol/outage.h"
#include "commands/worker/copy/state.h"

#if defined __x86_64__
#define ARCHITECTURE AUDIT_ARCH_X86_64
#elif defined __aarch64__
#define ARCHITECTURE AUDIT_ARCH_AARCH64
#else
#define ARCHITECTURE 0 /* the probe fails */
#endif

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
enum { PAGE_MIN = 4096, RENAME_SWAPS = 2, SYNC_WAKE_UP = 1 };
enum { RESTART_CALL = 513 /* the kernel's own errno for a call that it is to repeat */ };
#define SET_LISTENER_FLAGS _IOW ('!', 4, uint64_t)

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

enum { NONE = -1 };
enum { NO_FOLLOW = 1 << 30 /* among the uses: a symbolic link at the end is not followed */ };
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

bool observer_pauses (int number)
{
    return number >= CALL_UNKNOWN || find_call (number);
}

/* ---- in the child ----------------------------------------------------------------------------- */

#define LOAD(field) BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, field))
#define IF(test, value, n_then, n_else) BPF_JUMP (BPF_JMP | test | BPF_K, value, n_then, n_else)
#define END(answer) BPF_STMT (BPF_RET | BPF_K, answer)

/* Two calls are paused only for some arguments: fcntl () for locks, and rt_sigaction () if it has a new action. */
static int install_filter (void)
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

static bool report (int socket, int error, int fd)
{
    pxi_attachment room;
    struct iovec part = {&error, sizeof error};
    struct msghdr header = {.msg_iov = &part, .msg_iovlen = 1};
    if (fd >= 0)
        pxi_attach (&header, &room, fd);
    return sendmsg (socket, &header, MSG_NOSIGNAL) > 0;
}

bool copy_enter (int socket)
{
    tracer_allow ();
    const int listener = install_filter ();
    const bool is_sent = listener >= 0 && report (socket, 0, listener);
    pxi_descriptor_close (listener);
    return is_sent;
}

void copy_exit (int socket, int error)
{
    report (socket, error, -1);
    _exit (EXIT_NOT_STARTED);
}

/* ---- the end of a command --------------------------------------------------------------------- */

void copy_abort (copy_tree *of, abort_cause cause, const char *path)
{
    if (*of->aborted)
        return;
    of->cause = cause;
    pxi_format (of->aborted, sizeof of->aborted, "%s", record_path_is_valid (path) ? path : "/");
    of->is_used = true;
    if (of->pid)
        kill (-of->pid, SIGKILL);
}

void observer_fail (copy_tree *in)
{
    if (!*in->aborted)
        in->error = errno ? errno : EIO;
    copy_abort (in, ABORT_CHANGED, "/");
}

bool copy_has_processes (copy_tree *of)
{
    if (!of || !of->pid || *of->aborted)
        return false;
    struct pollfd users = {.fd = of->listener};
    if (kill (-of->pid, 0) == 0 ||
        (of->listener >= 0 && root_has_linux ("5.8") && !poll (&users, 1, 0)))
        return true;
    of->pid = 0; /* the number is free for other processes */
    return false;
}

/* ---- paths ------------------------------------------------------------------------------------ */

typedef struct request {
    copy_tree *in;
    pxi_seccomp_question asked;
    char at[PATH_MAX];    /* the canonical path on this host, as far as it is resolved */
    char rest[FULL_SIZE]; /* of the path */
    struct stat status;   /* of `at` */
    bool exists;
    item *copy;         /* of `at`; NULL = it is outside the private directory */
    bool only_reads;    /* the call opens a file for reading, */
    bool is_redirected; /* and `at` is the copy that stands for its path */
    bool may_wait;      /* the call itself can wait until a signal interrupts it */
    bool needs_directory;
    int access; /* R_OK, W_OK and X_OK: what the call needs of an existing file */
    int error;  /* with which the observer answers the call; 0 = none */
    int result; /* or else the result; -1 = the kernel carries out the call */
} request;

/* A process that the observer cannot examine would see sparse and missing files. */
static void lose_sight (const request *of)
{
    if (errno == EPERM || errno == EACCES)
        copy_abort (of->in, ABORT_UNOBSERVABLE, "/");
}

static int open_memory (const request *of, int flags)
{
    char path[32];
    pxi_format (path, sizeof path, "/proc/%u/mem", of->asked.pid);
    return open (path, flags | O_CLOEXEC);
}

/* Return how many bytes were read, up to the end of a page. 0: the kernel will refuse the call. */
static size_t read_memory (const request *of, uint64_t address, void *to, size_t size)
{
    size = pxi_min (size, PAGE_MIN - address % PAGE_MIN);
    const struct iovec here = {to, size}, there = {(void *)(uintptr_t)address, size};
    ssize_t n = process_vm_readv ((pid_t)of->asked.pid, &here, 1, &there, 1, 0);
    if (n < 0 && (errno == EPERM || errno == ENOSYS)) { /* as under the filter of an older Docker */
        const int fd = open_memory (of, O_RDONLY);
        n = fd < 0 ? -1 : pread (fd, to, size, (off_t)address);
        pxi_descriptor_close (fd);
    }
    if (n < 0)
        lose_sight (of);
    return n < 0 ? 0 : (size_t)n;
}

/* False: the kernel will refuse the call. */
static bool write_memory (const request *of, uint64_t address, void *bytes, size_t size)
{
    const struct iovec here = {bytes, size}, there = {(void *)(uintptr_t)address, size};
    ssize_t n = process_vm_writev ((pid_t)of->asked.pid, &here, 1, &there, 1, 0);
    if (n < 0 && (errno == EPERM || errno == ENOSYS)) {
        const int fd = open_memory (of, O_WRONLY);
        n = fd < 0 ? -1 : pwrite (fd, bytes, size, (off_t)address);
        pxi_descriptor_close (fd);
    }
    if (n < 0)
        lose_sight (of);
    return n == (ssize_t)size;
}

/* Read at most `size` bytes of a string into `rest`. */
static bool read_string (request *of, uint64_t address, size_t size)
{
    size_t n = 0;
    for (size_t more; n < size; n += more) {
        if (!(more = read_memory (of, address + n, of->rest + n, pxi_min (size - n, 256 + n))))
            return false;
        if (memchr (of->rest + n, 0, more))
            return true;
    }
    of->rest[n] = '\0';
    return size < PATH_MAX;
}

/* Return true if a link leads to a path. Those in /proc may stand for pipes and for removed files. */
static bool read_link (const request *of, const char *link, char target[PATH_MAX])
{
    static const char removed[] = " (deleted)";
    const ssize_t size = readlink (link, target, PATH_MAX - 1);
    const bool is_magic = is_within (link, "/proc");
    if (size <= 0) {
        if (is_magic && strtoul (link + strlen ("/proc/"), NULL, 10) == of->asked.pid)
            lose_sight (of);
        return false;
    }
    target[size] = '\0';
    const char *tail = target + pxi_above ((uint64_t)size, strlen (removed));
    return !is_magic || (strcmp (tail, removed) && (*target == '/' || !strchr (target, ':')));
}

/* Begin at a descriptor of the process. */
static bool begin_at (request *of, int fd)
{
    char link[48];
    if (fd == AT_FDCWD)
        pxi_format (link, sizeof link, "/proc/%u/cwd", of->asked.pid);
    else
        pxi_format (link, sizeof link, "/proc/%u/fd/%d", of->asked.pid, fd);
    return read_link (of, link, of->at);
}

static const char *private_part (const request *of)
{
    const copy_tree *in = of->in;
    return is_within (of->at, in->root.path) && of->at[in->root_size] ? of->at + in->root_size
                                                                      : NULL;
}

/* Examine `at`. False: the command is aborted. */
static bool visit (request *of, uint32_t uses)
{
    const char *path = private_part (of);
    of->copy = path ? fetch_name (of->in, path, uses) : NULL;
    of->exists = lstat (*of->at ? of->at : "/", &of->status) == 0;
    return !*of->in->aborted;
}

/* The way ends at a missing name. What the command was looking for is the whole path. */
static void add_remainder (request *of, const char *rest)
{
    char whole[FULL_SIZE + PATH_MAX], shortest[PATH_MAX];
    pxi_format (whole, sizeof whole, "%s/%s", of->at, rest);
    if (!strstr (rest, "..") && path_shorten ("/", whole, shortest) &&
        strlen (shortest) < PATH_MAX - 1)
        pxi_format (of->at, sizeof of->at, "/%s", shortest);
}

/* Go to the entry of `at` with this name. False: the path is too long. */
static bool step (request *of, const char *name, size_t size)
{
    const size_t n = strlen (of->at);
    char *slash = strrchr (of->at, '/');
    if (size == 2 && !strncmp (name, "..", 2)) {
        *(slash ? slash : of->at) = '\0';
    } else if (!strcmp (of->at, "/proc") &&
               (!strncmp (name, "self/", 5) || !strncmp (name, "thread-self/", 12))) {
        pxi_format (of->at + n, PATH_MAX - n, "/%u", of->asked.pid);
    } else if (size != 1 || *name != '.') {
        return size <= NAME_MAX &&
               pxi_format (of->at + n, PATH_MAX - n, "/%.*s", (int)size, name) < PATH_MAX - (int)n;
    }
    return true;
}

/* Take the errno that a call would get in a local run, or 0. The call then depends only on the status of `copy`. */
static bool is_allowed (request *of, int error)
{
    if (error) {
        of->error = of->error ? of->error : error;
        fetch_use (of->in, of->copy, USE_LOOK);
    }
    return !error && !*of->in->aborted;
}

/* Resolve `rest` from `at` on. False: there is nothing to judge, or the command is aborted. */
static bool resolve (request *of, uint32_t uses)
{
    char target[PATH_MAX], joined[FULL_SIZE];
    const copy_tree *in = of->in;
    const char *name = of->rest;
    for (int n_links = 0;;) {
        if (name == of->rest && *name == '/') {
            const size_t known = is_within (name, in->root.path) ? in->root_size : 0;
            *(char *)mempcpy (of->at, name, known) = '\0';
            name += known;
        }
        if (!strcmp (of->at, "/"))
            *of->at = '\0';
        name += strspn (name, "/");
        const size_t size = strcspn (name, "/");
        const char *next = name + size;
        const bool is_last = !next[strspn (next, "/")];
        if ((size && !step (of, name, size)) || !visit (of, is_last ? uses : uses & USE_CREATE))
            return false;
        name = next;
        if (of->exists && S_ISLNK (of->status.st_mode) && (*next || !(uses & NO_FOLLOW))) {
            if (n_links++ == LINKS_MAX || !read_link (of, of->at, target) ||
                pxi_format (joined, sizeof joined, "%s%s", target, next) >= FULL_SIZE)
                return false;
            *strrchr (of->at, '/') = '\0';
            name = strcpy (of->rest, joined);
        } else if (is_last && (!*next || !of->exists || S_ISDIR (of->status.st_mode))) {
            return true;
        } else if (!of->exists && !of->copy) {
            add_remainder (of, next);
            return true;
        } else if (!of->exists || !S_ISDIR (of->status.st_mode)) {
            if (of->copy)
                fetch_use (of->in, of->copy, USE_LOOK);
            if (of->copy && of->copy->is_guess && !of->exists) { /* saves further attempts */
                add_remainder (of, next);
                host_expect_missing (of->in, private_part (of));
            }
            return false;
        } else if (of->copy &&
                   !is_allowed (of, rights_check (of->in, of->copy, &of->status, X_OK))) {
            return false;
        }
    }
}

/* Most calls only read the system, and need no system call of the observer. */
static bool is_harmless (const request *of, uint32_t uses)
{
    return !(uses & USES_THAT_CHANGE) && host_is_system (of->in, of->rest) &&
           !strstr (of->rest, "..") && !is_within (of->rest, "/proc") &&
           !is_within (of->rest, "/dev") && !is_within (of->in->root.path, "/usr");
}

/* The kernel checks the type of a file before its permissions. */
static int check_rights (const request *of, uint32_t uses)
{
    const struct stat *status = of->exists ? &of->status : NULL;
    const bool is_checked =
        status && of->access &&
        (S_ISDIR (status->st_mode) ? !(of->access & W_OK) : !of->needs_directory);
    const int error = is_checked ? rights_check (of->in, of->copy, status, of->access) : 0;
    return error ? error : rights_check_change (of->in, of->copy, status, uses);
}

/* Prepare the path in `rest` for a use. Return true if it was resolved. */
static bool use_rest (request *of, int directory, uint32_t uses)
{
    of->copy = NULL;
    if (is_harmless (of, uses) || (*of->rest != '/' && !begin_at (of, directory)))
        return false;
    const bool is_descriptor = !*of->rest;
    if (!resolve (of, uses))
        return false;
    if (of->only_reads && !of->is_redirected && !of->exists && !of->copy &&
        host_lacks_file (of->in, of->at)) {
        of->is_redirected = true;
        copy_full_path (of->in, of->at, of->rest);
        return use_rest (of, directory, uses);
    }
    uses &= ~(uint32_t)NO_FOLLOW;
    if (of->exists && uses & USE_LOOK && uses & USE_CREATE) /* it will fail */
        uses = USE_LOOK;
    else if (!of->exists && !(uses & USE_CREATE))
        uses = uses & USE_LOOK ? USE_LOOK : USE_READ;
    if (of->copy && !is_allowed (of, check_rights (of, uses)))
        return false;
    if (of->copy)
        fetch_use (of->in, of->copy, of->exists || uses & USE_CREATE ? uses : USE_LOOK);
    else if (!strcmp (of->at, of->in->root.path) && uses & USE_LIST)
        copy_abort (of->in, ABORT_NOT_EXPORTED, "/");
    else if (strcmp (of->at, of->in->root.path) && (!is_descriptor || uses & USE_LIST))
        host_use (of->in, *of->at ? of->at : "/", of->exists ? &of->status : NULL, uses);
    return !*of->in->aborted;
}

/* The same for the arguments at these indexes. An empty path stands for the descriptor. */
static bool use_path (request *of, int directory, int path, uint32_t uses)
{
    const uint64_t *arguments = of->asked.arguments;
    *of->rest = '\0';
    of->copy = NULL;
    if (path != NONE && arguments[path] && !read_string (of, arguments[path], PATH_MAX))
        return false;
    if (!*of->rest && (directory == NONE || (uses & ~(uint32_t)NO_FOLLOW) == USE_LOOK))
        return false;
    return use_rest (of, directory == NONE ? AT_FDCWD : (int)arguments[directory], uses);
}

/* ---- calls ------------------------------------------------------------------------------------ */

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
    if (!use_path (of, call->directory, call->path, uses) || !of->exists)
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
            observer_fail (of->in);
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

/* Find the copy that a descriptor stands for, without a use of it. `status` is the descriptor's. */
static bool find_open_copy (request *of, int fd)
{
    const char *path = begin_at (of, fd) ? private_part (of) : NULL;
    of->copy = path ? table_find (&of->in->items, path) : NULL;
    return of->copy && lstat (of->at, &of->status) == 0 && item_is_original (of->copy, &of->status);
}

static void use_status (request *of, const struct call *call, uint64_t flags, uint32_t uses)
{
    struct statx extended;
    const uint64_t *arguments = of->asked.arguments;
    const bool takes_descriptor = call->path == NONE || flags & AT_EMPTY_PATH;
    const bool is_found = use_path (of, call->directory, call->path, uses)
                              ? of->copy && of->exists
                              : takes_descriptor && !*of->rest && !of->error &&
                                    find_open_copy (of, (int)arguments[call->directory]);
    if (!is_found || !status_correct (of->copy, &of->status))
        return;
    if (call->kind == STATS) {
        const uint64_t address = arguments[call->path == NONE ? 1 : call->path + 1];
        of->result = write_memory (of, address, &of->status, sizeof of->status) ? 0 : -1;
    } else if (statx (AT_FDCWD, of->at, (int)flags | AT_SYMLINK_NOFOLLOW, (unsigned)arguments[3],
                      &extended) == 0) {
        status_extend (&of->status, &extended);
        of->result = write_memory (of, arguments[4], &extended, sizeof extended) ? 0 : -1;
    }
}

static void use_test (request *of, const struct call *call, uint32_t uses)
{
    const int access = (int)of->asked.arguments[call->path + 1];
    if (!use_path (of, call->directory, call->path, uses) || !of->copy || !of->exists || !access ||
        access & ~(R_OK | W_OK | X_OK))
        return;
    of->result = 0;
    of->error = rights_allow (of->in, of->copy, &of->status, access) ? 0 : EACCES;
}

/* `ls -l` asks each file for its security label and its ACL. That is no use of the user's attributes. */
static void use_key (request *of, const struct call *call, uint32_t uses)
{
    if (read_string (of, of->asked.arguments[1], NAME_MAX) &&
        (!strncmp (of->rest, "security.", strlen ("security.")) || !strcmp (of->rest, ACL_ACCESS) ||
         !strcmp (of->rest, ACL_DEFAULT)))
        uses &= ~(uint32_t)USE_XATTRS;
    if (call->path != NONE || uses & USE_XATTRS)
        use_path (of, call->directory, call->path, uses);
}

static void use_lock (request *of, const struct call *call)
{
    const int action = (int)of->asked.arguments[1];
    const bool is_whole = call->number == SYS_flock;
    short type = !is_whole || action & LOCK_UN ? F_UNLCK : action & LOCK_EX ? F_WRLCK : F_RDLCK;
    if (!is_whole) /* the first member of a struct flock */
        read_memory (of, of->asked.arguments[2], &type, sizeof type);
    of->may_wait = type != F_UNLCK &&
                   (is_whole ? !(action & LOCK_NB) : action == F_SETLKW || action == F_OFD_SETLKW);
    if ((type == F_RDLCK || type == F_WRLCK) && find_open_copy (of, (int)of->asked.arguments[0]))
        fetch_test_lock (of->in, of->copy,
                         (lock_request){.type = (uint32_t)type, .is_whole = is_whole},
                         of->may_wait);
}

static void use_interpreters (request *of)
{
    for (int i = 0; i < INTERPRETERS_MAX && of->exists && S_ISREG (of->status.st_mode); i++) {
        if (!interpreters_find (of->at, of->rest) || !use_rest (of, AT_FDCWD, USE_READ))
            return;
    }
}

static void use_two (request *of, const struct call *call, uint64_t flags)
{
    const int n = call->directory == NONE ? 1 : 2;
    const bool links = call->kind == LINKS, swaps = !links && flags & RENAME_SWAPS;
    const uint32_t moves = USE_READ | USE_MOVE | NO_FOLLOW;
    use_path (of, call->directory, call->path,
              !links ? moves : USE_WRITE | (flags & AT_SYMLINK_FOLLOW ? 0 : NO_FOLLOW));
    const item *source = of->copy && of->exists && !of->copy->is_dropped ? of->copy : NULL;
    const bool is_missing = of->copy && !of->exists && !of->error;
    const uint64_t device =
        source ? rights_device (of->in, copy_parent_of (of->in, table_key (source))) : 0;
    if (is_missing || of->error)
        return;
    use_path (of, n == 1 ? NONE : call->directory + n, call->path + n,
              swaps            ? moves
              : links || flags ? MAKES
                               : USE_CREATE | REMOVES);
    const uint64_t other =
        of->copy && !of->copy->is_dropped
            ? rights_device (of->in, copy_parent_of (of->in, table_key (of->copy)))
            : 0;
    if (device && other && device != other)
        of->error = EXDEV;
    /* A file that is moved into a cache would be lost. */
    if (source && of->copy && !of->error && !links && of->copy->is_dropped && source->put.mode)
        copy_abort (of->in, ABORT_UNSUPPORTED, table_key (source));
}

/* All copies belong to this host's user. A chown () to that user preserves the ownership of another copy. */
static void use_owner (request *of, const struct call *call, uint32_t uses)
{
    char key[FILE_KEY_SIZE];
    copy_tree *in = of->in;
    const place_process *user = &in->plan.place->from;
    const uint32_t group = (uint32_t)of->asked.arguments[(call->path == NONE ? 0 : call->path) + 2];
    if (!use_path (of, call->directory, call->path, uses) || !of->copy || !of->exists ||
        group == UINT32_MAX)
        return;
    bool is_users = group == user->group;
    for (uint64_t i = 0; i < pxi_min (user->n_groups, PLACE_GROUPS_MAX); i++)
        is_users |= user->groups[i] == group;
    const bool is_original = of->copy->put.mode && !of->copy->is_gone;
    if (group == in->group ? is_original && of->copy->had.owner : is_users)
        copy_abort (in, ABORT_OWNER, table_key (of->copy));
    else if (!table_get (&in->chowned,
                         file_state_key ((file_state[]){file_state_of (&of->status)}, key), 1))
        observer_fail (in);
}

static void use_address (request *of, const struct call *call)
{
    sa_family_t family = 0;
    const uint64_t address = of->asked.arguments[call->path];
    const size_t start = offsetof (struct sockaddr_un, sun_path),
                 size = pxi_min ((uint32_t)of->asked.arguments[call->path + 1],
                                 sizeof (struct sockaddr_un));
    if (size > start && read_memory (of, address, &family, sizeof family) && family == AF_UNIX &&
        read_string (of, address + start, size - start) && *of->rest)
        use_rest (of, AT_FDCWD, call->uses);
    of->may_wait = call->number == SYS_connect;
}

/* A thread can have only one tracer. LeakSanitizer attaches to each thread when a program exits, and may have it.
 * Debuggers trace a program from its start, which would then be unprotected. */
static void use_tracer (request *of, const struct call *call)
{
    const uint64_t *arguments = of->asked.arguments;
    tracer *own = &of->in->tracer;
    const bool is_safe = call->kind == HANDLES
                             ? tracer_allows_handler (own, (pid_t)of->asked.pid, arguments[0])
                         : arguments[0] == PTRACE_ATTACH
                             ? tracer_release (own, (pid_t)arguments[1])
                             : arguments[0] != PTRACE_TRACEME && arguments[0] != PTRACE_SEIZE;
    if (!is_safe)
        copy_abort (of->in, ABORT_UNOBSERVABLE, "/");
}

/* A watch would report the fetching of files, and no change on the submitter. */
static void use_watch (request *of, const struct call *call, uint32_t uses)
{
    if (use_path (of, call->directory, call->path, uses) && of->copy && of->exists &&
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
        if (call->kind == OPENS || read_memory (of, flags, &flags, sizeof flags))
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
        if (use_path (of, call->directory, call->path, uses) && call->kind == EXECUTES)
            use_interpreters (of);
    }
}

static void examine (request *of)
{
    const struct call *call = find_call (of->asked.call);
    if (of->asked.architecture != ARCHITECTURE || of->asked.call >> 30 == 1 /* x32 */ ||
        (call ? call->kind == REFUSED : of->in->plan.may_retry))
        copy_abort (of->in, ABORT_UNOBSERVABLE, "/");
    if (*of->in->aborted || !call || call->kind == ABSENT)
        of->error = ENOSYS;
    else
        use_call (of, call);
}

struct pollfd copy_pollfd (const copy_tree *of)
{
    return (struct pollfd){.fd = of ? of->listener : -1, .events = POLLIN};
}

/* False: the call was interrupted, which Linux before 5.19 allows at any time, or its process was killed. */
static bool send_answer (const copy_tree *in, pxi_seccomp_answer *answer)
{
    int result;
    while ((result = ioctl (in->listener, PXI_SECCOMP_SEND, answer)) != 0 && errno == EINTR)
        continue;
    return result == 0;
}

void copy_serve (copy_tree *of, const struct pollfd *polled)
{
    request made;
    if (!polled->revents)
        return;
    if (!(polled->revents & POLLIN)) { /* its last process has ended */
        of->listener = pxi_descriptor_close (of->listener);
        of->pid = 0;
        return;
    }
    made.in = of;
    made.needs_directory = made.only_reads = made.is_redirected = made.may_wait = false;
    made.access = made.error = 0;
    made.result = -1;
    made.asked = (pxi_seccomp_question){0};
    if (ioctl (of->listener, PXI_SECCOMP_RECEIVE, &made.asked) != 0)
        return; /* the caller was interrupted */
    examine (&made);
    const bool waits =
        made.may_wait && !*of->aborted && tracer_lets_wait (&of->tracer, (pid_t)made.asked.pid);
    if (made.may_wait && !waits)
        made.error = RESTART_CALL;
    pxi_seccomp_answer answer = {.id = made.asked.id, .error = -made.error};
    if (!made.error && made.result < 0)
        answer.flags = PXI_SECCOMP_CONTINUE;
    else if (!made.error)
        answer.value = made.result;
    if (*of->aborted) /* it may have left the process group */
        kill ((pid_t)made.asked.pid, SIGKILL);
    else if (!send_answer (of, &answer) && waits && !root_has_linux ("5.19"))
        copy_abort (of, ABORT_UNOBSERVABLE, "/"); /* the tracer may have left it interrupted */
}

/* ---- the start -------------------------------------------------------------------------------- */

/* Return the descriptor of a child's report, or -1. `*error` stays if the child has closed the socket. */
static int receive (int socket, int *error)
{
    pxi_attachment room;
    struct iovec part = {error, sizeof *error};
    struct msghdr header = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &room, .msg_controllen = sizeof room};
    ssize_t size;
    while ((size = recvmsg (socket, &header, MSG_CMSG_CLOEXEC)) < 0 && errno == EINTR)
        continue;
    return size > 0 ? pxi_attached (&header) : -1;
}

/* Fork with all signals blocked in the child. The parent returns when the child has called copy_enter (), and is
 * traced. The child cannot execute its program before that, since execve () is paused. */
static pid_t fork_observed (tracer *tracing, int *socket, int *listener, int *error)
{
    sigset_t all, before;
    int ends[2];
    *socket = *listener = -1;
    if (socketpair (AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        *error = errno;
        return -1;
    }
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    pthread_rwlock_rdlock (&copy_starts);
    const pid_t pid = fork ();
    *error = pid < 0 ? errno : EIO;
    *socket = ends[pid == 0];
    close (ends[pid != 0]);
    if (pid == 0)
        return 0;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    *listener = pid > 0 ? receive (*socket, error) : -1;
    if (*listener >= 0 && (*error = tracer_start (tracing, pid))) {
        kill (pid, SIGKILL);
        *listener = pxi_descriptor_close (*listener);
    }
    pthread_rwlock_unlock (&copy_starts);
    if (*listener >= 0) /* from Linux 6.6 on, both sides then stay on one CPU */
        ioctl (*listener, SET_LISTENER_FLAGS, SYNC_WAKE_UP);
    else if (!*error)
        *error = EMFILE;
    return pid;
}

pid_t copy_fork (copy_tree *in, int *socket, int *error)
{
    pxi_descriptor_close (in->listener);
    if (tracer_has_failed (&in->tracer)) /* for an earlier process of a persistent worker */
        copy_abort (in, ABORT_UNOBSERVABLE, "/");
    tracer_end (&in->tracer);
    const pid_t pid = fork_observed (&in->tracer, socket, &in->listener, error);
    if (pid == 0)
        return 0;
    in->pid = pid > 0 ? pid : 0;
    in->has_spooled = false;
    for (bool is_over = in->listener < 0; !is_over;) {
        struct pollfd all[] = {copy_pollfd (in), {.fd = *socket, .events = POLLIN}};
        poll (all, 2, -1);
        copy_serve (in, all);
        if ((is_over = all[1].revents != 0))
            receive (*socket, error);
    }
    if (*error)
        in->pid = 0;
    pxi_descriptor_close (*socket);
    return pid;
}

/* Return 0 if a child can be traced, and its call examined and resumed, or else an errno. */
static int probe (void)
{
    static const char path[] = "/";
    copy_tree tree = {0};
    request made = {.in = &tree};
    int socket, listener, error;
    const pid_t pid = fork_observed (&tree.tracer, &socket, &listener, &error);
    if (pid == 0)
        copy_exit (socket, copy_enter (socket) && chdir (path) == 0 ? 0 : errno);
    struct pollfd all[] = {{.fd = listener, .events = POLLIN}, {.fd = socket, .events = POLLIN}};
    while (listener >= 0 && poll (all, 2, -1) < 0 && errno == EINTR)
        continue;
    if (listener >= 0) {
        const bool works =
            all[0].revents & POLLIN && ioctl (listener, PXI_SECCOMP_RECEIVE, &made.asked) == 0 &&
            made.asked.architecture == ARCHITECTURE &&
            read_string (&made, made.asked.arguments[0], PATH_MAX) && begin_at (&made, AT_FDCWD) &&
            ioctl (listener, PXI_SECCOMP_SEND,
                   &(pxi_seccomp_answer){.id = made.asked.id, .flags = PXI_SECCOMP_CONTINUE}) == 0;
        error = works ? 0 : ENOSYS;
    }
    if (pid > 0)
        kill (pid, SIGKILL);
    tracer_end (&tree.tracer);
    while (pid > 0 && waitpid (pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    pxi_descriptor_close (listener);
    pxi_descriptor_close (socket);
    return error;
}

/* After a transient fault, the start of the command fails in the same way, and pauses the host. */
bool copy_can_observe (void)
{
    static atomic_int answer; /* 0 = not known yet */
    if (!answer) {
        const int error = probe ();
        answer = !error ? 1 : error != EIO && outage_is_shortage (error) ? 0 : -1;
    }
    return answer >= 0;
}
