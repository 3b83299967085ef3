/* The filter is a program for the kernel (seccomp), which runs before each system call. The accumulator has the number
 * of the call, except within the lines of one call. Mounts, modules, clocks and the like are not in the list, since
 * the kernel refuses them to a process without capabilities.
 *
 * Descriptors of processes (pidfd) and owners of files (F_SETOWN) are other ways to send signals. A new namespace would
 * give a process all capabilities within it. The flags of clone3 () are in memory, which no filter can read; the C
 * library uses clone () if there is no clone3 ().
 *
 * A user gets the groups that it has on this host: a device or a folder may be open to one of them. */
#include "base/compat.h"
#include "common/rights.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sched.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/audit.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <linux/sockios.h>

#if defined __x86_64__
#define ARCHITECTURE AUDIT_ARCH_X86_64
#elif defined __aarch64__
#define ARCHITECTURE AUDIT_ARCH_AARCH64
#else
#define ARCHITECTURE 0 /* not known here: there is no filter */
#endif

enum { FOREIGN = 0x40000000 /* the first number of a call in x86-64's other interface, x32 */ };
#define NAMESPACES                                                                                 \
    (CLONE_NEWNS | CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWUSER | CLONE_NEWPID |  \
     CLONE_NEWNET)

#define LOAD(field) BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, field))
#define IF(test, value, n_then, n_else) BPF_JUMP (BPF_JMP | test | BPF_K, value, n_then, n_else)
#define END(answer) BPF_STMT (BPF_RET | BPF_K, answer)
#define REFUSED (SECCOMP_RET_ERRNO | EPERM)

#define REFUSE(call) IF (BPF_JEQ, SYS_##call, 0, 1), END (REFUSED)
/* Refuse a call if one of its arguments passes a test. */
#define REFUSE_IF(call, argument, test, value)                                                     \
    IF (BPF_JEQ, SYS_##call, 0, 4), LOAD (args[argument]), IF (test, value, 0, 1), END (REFUSED),  \
        LOAD (nr)
/* The first argument is a process, or 0 for this one or its group. */
#define JUDGE(call)                                                                                \
    IF (BPF_JEQ, SYS_##call, 0, 5), LOAD (args[0]), IF (BPF_JEQ, 0, 2, 0),                         \
        IF (BPF_JEQ, own, 1, 0), END (others), END (SECCOMP_RET_ALLOW)

/* `others` is the answer to a signal for another process. Return as seccomp () does. */
static int filter (uint32_t others, unsigned flags)
{
    const uint32_t own = (uint32_t)getpid ();
    if (!ARCHITECTURE)
        return -1;
    struct sock_filter code[] = {
        LOAD (arch), IF (BPF_JEQ, ARCHITECTURE, 1, 0), END (REFUSED), LOAD (nr),
        IF (BPF_JGE, FOREIGN, 0, 1), END (REFUSED),
        /* signals, and limits that end a process */
        JUDGE (kill), JUDGE (tkill), JUDGE (tgkill), JUDGE (rt_sigqueueinfo),
        JUDGE (rt_tgsigqueueinfo), JUDGE (prlimit64), REFUSE (pidfd_send_signal),
        REFUSE_IF (fcntl, 1, BPF_JEQ, F_SETOWN), REFUSE_IF (fcntl, 1, BPF_JEQ, F_SETOWN_EX),
        REFUSE_IF (ioctl, 1, BPF_JEQ, FIOSETOWN), REFUSE_IF (ioctl, 1, BPF_JEQ, SIOCSPGRP),
        /* other processes, their terminals, the kernel */
        REFUSE (ptrace), REFUSE (process_vm_readv), REFUSE (process_vm_writev),
        REFUSE (process_madvise), REFUSE (pidfd_getfd), REFUSE (kcmp),
        REFUSE_IF (ioctl, 1, BPF_JEQ, TIOCSTI), REFUSE (perf_event_open), REFUSE (bpf),
        /* keys */
        REFUSE (add_key), REFUSE (request_key), REFUSE (keyctl),
        /* namespaces */
        REFUSE (unshare), REFUSE (setns), REFUSE_IF (clone, 0, BPF_JSET, NAMESPACES),
        IF (BPF_JEQ, SYS_clone3, 0, 1), END (SECCOMP_RET_ERRNO | ENOSYS), END (SECCOMP_RET_ALLOW)};
    const struct sock_fprog program = {sizeof code / sizeof *code, code};
    return (int)syscall (SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
}

/* Linux 5.19 lets a question end before a handler runs; without that, kill () may end with EINTR. Linux before 5.5
 * cannot ask, and neither can a container that asks itself. */
static int filter_with_judge (void)
{
    const unsigned flags = PXI_SECCOMP_NEW_LISTENER;
    int fd = filter (PXI_SECCOMP_ASK, flags | PXI_SECCOMP_WAIT_KILLABLE);
    return fd >= 0 ? fd : filter (PXI_SECCOMP_ASK, flags);
}

static bool drop_capabilities (void)
{
    struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
    const struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};
    return syscall (SYS_capset, &header, none) == 0;
}

const char *confine (int *judge)
{
    if (judge)
        *judge = CONFINE_NOBODY;
    if (prctl (PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || !drop_capabilities ())
        return "tasks can gain the privileges of other users, for example with sudo";
    if (judge && (*judge = filter_with_judge ()) >= 0)
        return NULL;
    if (filter (judge ? SECCOMP_RET_ALLOW : REFUSED, 0) != 0)
        return "seccomp is not available, so tasks can signal and trace other processes of their "
               "user";
    return judge ? "this kernel cannot filter signals by their target, so tasks can signal other "
                   "processes of their user"
                 : NULL;
}

/* Where the kernel divides CPU time between sessions, it uses the nice value of their autogroup. */
void yield_to_others (void)
{
    enum { NICEST = 19, IOPRIO_OF_PROCESS = 1, IOPRIO_IDLE = 3 << 13 };
    setpriority (PRIO_PROCESS, 0, NICEST);
    sched_setscheduler (0, SCHED_IDLE, &(struct sched_param){0});
    syscall (SYS_ioprio_set, IOPRIO_OF_PROCESS, 0, IOPRIO_IDLE);
    FILE *group = getsid (0) == getpid () ? fopen ("/proc/self/autogroup", "we") : NULL;
    if (group) {
        fprintf (group, "%d", NICEST);
        fclose (group);
    }
}

void keep_own_user (void)
{
    const uint32_t kept =
        ~(1u << CAP_SETUID | 1u << CAP_SETGID | 1u << CAP_KILL | 1u << CAP_SYS_PTRACE);
    struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
    struct __user_cap_data_struct data[_LINUX_CAPABILITY_U32S_3] = {0};
    if (!geteuid () || syscall (SYS_capget, &header, data) != 0)
        return;
    data[0] = (struct __user_cap_data_struct){data[0].effective & kept, data[0].permitted & kept,
                                              data[0].inheritable & kept};
    syscall (SYS_capset, &header, data);
}

/* Neither changing users nor ending what another user's tasks have started is possible without these. */
static bool may_change_users (void)
{
    const uint32_t needed = 1u << CAP_SETUID | 1u << CAP_SETGID | 1u << CAP_KILL;
    struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
    struct __user_cap_data_struct data[_LINUX_CAPABILITY_U32S_3] = {0};
    return syscall (SYS_capget, &header, data) == 0 && (data[0].effective & needed) == needed;
}

bool user_find (user *found, const char *name)
{
    *found = (user){0};
    if (!name)
        return true;
    const struct passwd *entry = getpwnam (name);
    if (!entry) {
        fprintf (stderr,
                 "there is no user '%s' on this host: create that account, or choose another user "
                 "for tasks\n",
                 name);
        return false;
    }
    if (entry->pw_uid == geteuid ()) {
        fprintf (stderr,
                 "'%s' is the user that runs this peer: choose another user for its tasks\n", name);
        return false;
    }
    *found = (user){name, strdup (entry->pw_dir), entry->pw_uid, entry->pw_gid};
    if (!may_change_users ()) {
        fprintf (stderr,
                 "no permission to run tasks as '%s': start peerd as root, or with the "
                 "capabilities setuid, setgid and kill\n",
                 name);
        return false;
    }
    if (found->home && initgroups (name, found->gid) == 0)
        return true;
    fprintf (stderr, "cannot use the groups of '%s': %s\n", name, strerror (errno));
    return false;
}

/* For files only: meanwhile nobody else can signal this process. */
void user_begin_files (const user *of)
{
    if (!of->name)
        return;
    setfsgid (of->gid);
    setfsuid (of->uid);
}

void user_end_files (const user *of)
{
    if (!of->name)
        return;
    setfsuid (geteuid ());
    setfsgid (getegid ());
}

/* The kernel closes a process that has changed users to its new user. Nothing of the peer is in this one. */
bool user_become (const user *to)
{
    if (!to->name)
        return true;
    if (setresgid (to->gid, to->gid, to->gid) != 0 || setresuid (to->uid, to->uid, to->uid) != 0 ||
        !drop_capabilities ())
        return false;
    prctl (PR_SET_DUMPABLE, 1);
    return setenv ("HOME", to->home, 1) == 0 && setenv ("USER", to->name, 1) == 0 &&
           setenv ("LOGNAME", to->name, 1) == 0;
}
