/* Programs that a peer starts beside itself: executors, device helpers.
 *
 * The host program may wait for them before us: its SIGCHLD handler reaps every child, or SIGCHLD is ignored, which is
 * inherited. Then the cause of a death is not known, and the pid may belong to another process. So a child is watched,
 * signalled and reaped through its pidfd. A system without pidfds needs the pid, which is used only while it is a
 * child's. */
#ifndef PXI_BASE_CHILD_H
#define PXI_BASE_CHILD_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

typedef struct pxi_child {
    pid_t pid;   /* 0 = none */
    int fd;      /* readable when the child has died, and perhaps before: ask pxi_child_reap () */
    bool by_pid; /* there is no pidfd: fd is a timer that says when to ask */
} pxi_child;

/* Tells an executor to end at once, with all processes that its tasks have started. */
#define PXI_CHILD_SIGNAL_END SIGUSR1

#define PXI_CHILD_NONE ((pxi_child){0, -1, false})

enum { PXI_CHILD_FD_FIRST = 3 }; /* of the descriptors that a child is given */

typedef struct pxi_child_plan {
    const char *program;          /* path of what is started */
    const char *const *arguments; /* its name first, NULL last */
    char *const *environment;     /* NULL = ours */
    const int *fds;               /* fds[i] becomes descriptor 3 + i */
    uint32_t n_fds;
    const int *outputs; /* two, which become standard output and error; NULL = ours */
    const int *input;   /* becomes standard input; NULL = /dev/null */
    /* in which it starts, and where a relative `program` is looked for; NULL = ours */
    const char *folder;
    bool shares_group; /* it stays in our process group, so it can ask on our terminal */
    /* SIGTERM, SIGINT and SIGHUP are blocked: it lets them in when it is ready to leave them to us */
    bool is_helper;
} pxi_child_plan;

typedef struct pxi_child_death {
    int code;      /* exit code; -1 = a signal ended it, or the cause is not known */
    char text[32]; /* "exit code 3", "signal 11", "an unknown cause" */
    int signal;    /* that ended it; 0 = none, or the cause is not known */
    /* CPU time of the child and the descendants that it waited for, and the largest resident size among them. The size
     * includes what the child had before execve (), which is the parent's memory. 0 = not known. */
    uint64_t cpu_ns, peak_bytes;
} pxi_child_death;

/* A descriptor in place of this one with a number above those that a child's own are moved to, so that
 * moving one never closes another. -1 stays -1; on failure fd is closed. */
int pxi_child_fd (int fd);

/* Start a program in a process group of its own, by default: descriptors above those of the plan are closed, no signal
 * is handled, and none is blocked but those of a helper. Returns 0 or an errno. */
int pxi_child_start (pxi_child *child, const pxi_child_plan *plan);
/* Watch a child that the caller has started. Returns 0, or an errno after the child was killed. */
int pxi_child_adopt (pxi_child *child, pid_t pid);
/* Has no effect on a child that has died. */
void pxi_child_signal (const pxi_child *child, int signal);
/* Whether it has died and can be reaped. Never blocks. */
bool pxi_child_has_died (const pxi_child *child);
/* True: the child has died, `death` says how, and nothing of it is left but child->fd, which stays open until
 * pxi_child_close (). Never blocks. */
bool pxi_child_reap (const pxi_child *child, pxi_child_death *death);
/* Kill the child, wait for its death, and close. If the system does not let us kill it, it lives on. */
void pxi_child_end (pxi_child *child);
/* After pxi_child_reap () said that it has died. */
void pxi_child_close (pxi_child *child);

/* A file as it was when this process began to use it. An upgrade or a rebuild may replace or remove it: the old file
 * stays readable through our descriptor, also for the processes that we start. */
enum { PXI_KEPT_NAME_SIZE = 48 };

typedef struct pxi_kept {
    const char *path; /* the caller's */
    int fd;           /* -1 = not kept: only what lies at the path can be used */
} pxi_kept;

#define PXI_KEPT_NONE ((pxi_kept){NULL, -1})

/* Never fails: a file that cannot be kept is used by its path. */
pxi_kept pxi_kept_open (const char *path);
void pxi_kept_close (pxi_kept *kept);

/* Another file lies at the path now, or none. */
bool pxi_kept_is_replaced (const pxi_kept *kept);
/* Return by which name a child opens the file: its path, or `name` if the file is replaced. That name leads to our
 * descriptor, which is then added to `fds`: what pxi_child_start () gives to the child, with room for one more. */
const char *pxi_kept_lend (const pxi_kept *kept, int *fds, uint32_t *n_fds,
                           char name[PXI_KEPT_NAME_SIZE]);

#endif
