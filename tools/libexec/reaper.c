/* The reaper runs no task code and nothing of the library. All signals are blocked in it, and it waits for three
 * things: the end of a child, PXI_CHILD_SIGNAL_END from the peer, and the end of the peer. It learns of that by the
 * same signal (PR_SET_PDEATHSIG), and by the peer's end of the pipe, which is closed when no process has it open any
 * more. The reaper keeps its own end open until it has finished: a peer takes a closed pipe for a broken executor,
 * and kills it. */
#include "libexec/reaper.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <peerexec/executor.h>

#include "base/cgroup.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/descendants.h"
#include "base/descriptor.h"

enum { LOOK_MS = 50 /* between two looks at what the job uses */ };
enum { ROUND_MS = 10 /* between two rounds of killing, if no child ends */ };
#define PATIENCE_NS                                                                                \
    2000000000 /* without the end of any: those hang in the kernel, and end when they return from there */

typedef struct watch {
    const reaper_plan *plan;
    pid_t inner;
    int signals;      /* signalfd */
    int judge;        /* readable: a confined process wants to signal another one. -1 = none */
    bool is_unwanted; /* the peer wants it to end, or a limit is broken */
} watch;

/* ---- signals of confined tasks ---------------------------------------------------------------- */

/* A confined task may signal only processes of its own job. The kernel stops it at a signal for another process, and
 * asks the reaper. The numbers of the process and of the signal are in registers, so no other thread can change them
 * after the answer. */

/* In the process that was confined: pass the judge's descriptor to the reaper through a socket, and close both. */
static bool send_judge (int socket, int judge)
{
    struct iovec part = {&(char){0}, 1};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1};
    pxi_attachment room;
    if (judge >= 0)
        pxi_attach (&message, &room, judge);
    bool sent = sendmsg (socket, &message, MSG_NOSIGNAL) == 1;
    close (socket);
    if (judge >= 0)
        close (judge);
    return sent;
}

/* In the reaper: wait for it. Return CONFINE_NOBODY if the process was not confined, or has ended. */
static int receive_judge (int socket)
{
    char byte;
    pxi_attachment room;
    struct iovec part = {&byte, 1};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = room.bytes,
                             .msg_controllen = sizeof room.bytes};
    int judge = recvmsg (socket, &message, MSG_CMSG_CLOEXEC) == 1 ? pxi_attached (&message)
                                                                  : CONFINE_NOBODY;
    close (socket);
    return judge;
}

/* A group belongs to one session, and each job has sessions of its own. */
static bool is_own_group (pid_t group)
{
    static pxi_descendants job;
    pxi_descendants_read (&job, getpid ());
    for (uint32_t i = 0; i < job.n; i++) {
        if (getpgid (job.pids[i]) == group)
            return true;
    }
    return false;
}

/* Return 0, or the error of the call. `whom` is as for kill (): -1 would be every process that the user has. */
static int decide (pid_t whom)
{
    if (whom < -1 ? is_own_group (-whom) : whom > 0 && pxi_is_descendant (whom, getpid ()))
        return 0;
    return kill (whom, 0) != 0 && errno == ESRCH ? ESRCH : EPERM;
}

/* Answer one question. `judge` is readable. */
static void answer_question (int judge)
{
    pxi_seccomp_question asked;
    memset (&asked, 0, sizeof asked);
    if (ioctl (judge, PXI_SECCOMP_RECEIVE, &asked) != 0)
        return;
    int refusal = decide ((pid_t)asked.arguments[0]);
    pxi_seccomp_answer answer = {.id = asked.id, .error = -refusal};
    answer.flags = refusal ? 0 : PXI_SECCOMP_CONTINUE;
    if (ioctl (judge, PXI_SECCOMP_SEND, &answer) == 0 || errno != EINVAL)
        return;
    answer.flags = 0; /* Linux before 5.5 lets nothing go on */
    answer.error = -EPERM;
    ioctl (judge, PXI_SECCOMP_SEND, &answer);
}

/* ---- limits ----------------------------------------------------------------------------------- */

/* No control group is needed: the sizes of all processes are added up, often enough that a job gets only little further
 * than its limit.
 *
 * The kernel has the resident size of each process at hand. To tell what processes share it walks through their tables,
 * which takes milliseconds for each GB, so it is asked only where the sum of the sizes is over the limit. */

static const char *const sizes[] = {"VmRSS: %llu", "VmSwap: %llu"}; /* in "status" */
static const char *const shares[] = {"Pss: %llu", "SwapPss: %llu"}; /* in "smaps_rollup" */

/* Return the sum of two fields of a file of /proc, such as "VmRSS:     1234 kB". */
static uint64_t read_kib (pid_t pid, const char *file_name, const char *const formats[2])
{
    char path[64], line[256];
    uint64_t sum_kib = 0;
    unsigned long long kib;
    snprintf (path, sizeof path, "/proc/%d/%s", (int)pid, file_name);
    FILE *file = fopen (path, "re");
    while (file && fgets (line, sizeof line, file)) {
        for (int i = 0; i < 2; i++) {
            if (sscanf (line, formats[i], &kib) == 1)
                sum_kib += kib;
        }
    }
    if (file)
        fclose (file);
    return sum_kib;
}

static uint64_t sum_mib (const pxi_descendants *processes, const char *file_name,
                         const char *const formats[2])
{
    uint64_t sum_kib = 0;
    for (uint32_t i = 0; i < processes->n; i++)
        sum_kib += read_kib (processes->pids[i], file_name, formats);
    return sum_kib / 1024;
}

/* With what is swapped out. Below the limit, shared memory may count several times. */
static uint64_t memory_mib (const pxi_descendants *processes, uint64_t limit_mib)
{
    uint64_t most_mib = sum_mib (processes, "status", sizes);
    uint64_t exact_mib = most_mib > limit_mib ? sum_mib (processes, "smaps_rollup", shares) : 0;
    return exact_mib ? exact_mib : most_mib;
}

/* Return after how many milliseconds to look again; -1 = there is no limit to look at. */
static int usage_look_ms (const pxi_limits *limits)
{
    return limits->job_memory_mib || limits->job_processes ? LOOK_MS : -1;
}

const char *usage_lack (const pxi_limits *limits, pid_t process)
{
    if (usage_look_ms (limits) >= 0 && !read_kib (process, "status", sizes))
        return "/proc hides processes of other users (hidepid), so --job-memory and "
               "--job-processes cannot count the processes of tasks: give peerd the capability "
               "sys_ptrace";
    if (limits->job_memory_mib && !read_kib (process, "smaps_rollup", shares))
        return "--job-memory cannot measure the memory that a task's processes share, and counts "
               "it once for each process: give peerd the capability sys_ptrace";
    return NULL;
}

/* Find the program of each process: its ancestor that a task has started, or that has lost its parent. Add up what
 * each program uses, at its index. */
static void weigh_programs (const pxi_descendants *job, pid_t inner, uint32_t *programs,
                            uint64_t *sizes_kib)
{
    static const char *const parents[] = {"PPid: %llu", "none: %llu"};
    for (uint32_t i = 0; i < job->n; i++) {
        pid_t pid = job->pids[i], parent = (pid_t)read_kib (pid, "status", parents);
        uint32_t above = parent == inner ? i : 0;
        while (above < i && job->pids[above] != parent)
            above++;
        programs[i] = above < i ? programs[above] : i;
        uint64_t own_kib = read_kib (pid, "smaps_rollup", shares);
        sizes_kib[i] = 0;
        sizes_kib[programs[i]] += own_kib ? own_kib : read_kib (pid, "status", sizes);
    }
}

/* Kill the largest programs until the job is within its limit. False: the process of the tasks is too large by
 * itself. */
static bool kill_largest (const pxi_descendants *job, pid_t inner, uint64_t limit_kib,
                          pxi_victims *victims)
{
    static uint32_t programs[PXI_DESCENDANTS_MAX];
    static uint64_t sizes_kib[PXI_DESCENDANTS_MAX];
    weigh_programs (job, inner, programs, sizes_kib);
    for (;;) {
        uint64_t all_kib = 0, inner_kib = 0;
        uint32_t largest = 0;
        for (uint32_t i = 0; i < job->n; i++) {
            all_kib += sizes_kib[i];
            if (job->pids[i] == inner)
                inner_kib = sizes_kib[i];
            else if (job->pids[largest] == inner || sizes_kib[i] > sizes_kib[largest])
                largest = i;
        }
        if (all_kib <= limit_kib || inner_kib > limit_kib)
            return all_kib <= limit_kib;
        uint32_t at = victims->n % PXI_VICTIMS_MAX;
        victims->all[at].pid = job->pids[largest];
        victims->all[at].is_over = sizes_kib[largest] + inner_kib > limit_kib;
        victims->n++;
        sizes_kib[largest] = 0;
        for (uint32_t i = 0; i < job->n; i++) {
            if (programs[i] == largest)
                kill (job->pids[i], SIGKILL);
        }
    }
}

/* False: the job is over a limit, which `verdict` names. */
static bool usage_is_within (const pxi_limits *limits, pid_t inner, pxi_verdict *verdict)
{
    static pxi_descendants job;
    if (usage_look_ms (limits) < 0)
        return true;
    pxi_descendants_read (&job, getpid ());
    if (limits->job_processes && job.n > limits->job_processes)
        verdict->limit = PXI_LIMIT_PROCESSES;
    else if (limits->job_memory_mib &&
             memory_mib (&job, limits->job_memory_mib) > limits->job_memory_mib &&
             !(verdict->victims.is_wanted &&
               kill_largest (&job, inner, limits->job_memory_mib * 1024, &verdict->victims)))
        verdict->limit = PXI_LIMIT_MEMORY;
    return !verdict->limit;
}

/* ---- the job ---------------------------------------------------------------------------------- */

/* With no right that its owner lacks: a task may have put anything there. */
static void remove_folder (const user *owner, const scratch *folder)
{
    user_begin_files (owner);
    scratch_remove (folder);
    user_end_files (owner);
}

/* peerd sweeps when it starts. This is for hosts without one, and for reapers that were killed. */
static void sweep_folders (const user *owner)
{
    user_begin_files (owner);
    scratch_sweep (owner->name ? owner->uid : geteuid ());
    user_end_files (owner);
}

static int hear_signals (void)
{
    sigset_t heard;
    sigemptyset (&heard);
    sigaddset (&heard, SIGCHLD);
    sigaddset (&heard, SIGTERM);
    sigaddset (&heard, PXI_CHILD_SIGNAL_END);
    return signalfd (-1, &heard, SFD_CLOEXEC | SFD_NONBLOCK);
}

/* Read what came. True: the peer wants this job's processes to end. */
static bool is_told_to_end (const watch *job)
{
    struct signalfd_siginfo info;
    bool told = false;
    while (read (job->signals, &info, sizeof info) == sizeof info) {
        told |= info.ssi_signo == (unsigned)PXI_CHILD_SIGNAL_END;
        if (info.ssi_signo == SIGTERM)
            job->plan->verdict->shutdown.signalled_ns = pxi_clock_ns ();
    }
    return told;
}

/* True: `inner` has ended, with *status. */
static bool reap (pid_t inner, int *status)
{
    int any;
    for (pid_t pid; (pid = waitpid (-1, &any, WNOHANG)) > 0;) {
        if (pid != inner)
            continue;
        *status = any;
        return true;
    }
    return false;
}

static int look_ms (const reaper_plan *plan)
{
    int usage = usage_look_ms (plan->limits);
    int program = plan->program ? begin_look_ms (plan->program) : -1;
    return usage < 0 || (program >= 0 && program < usage) ? program : usage;
}

/* Return how the inner process has ended. */
static int wait_for (watch *job)
{
    const reaper_plan *plan = job->plan;
    struct pollfd polled[] = {{.fd = job->signals, .events = POLLIN},
                              {.fd = PX_EXECUTOR_FD_PIPE},
                              {.fd = job->judge, .events = POLLIN}};
    int status = 0;
    while (!reap (job->inner, &status)) {
        int n = poll (polled, 3, look_ms (plan));
        bool is_over = n > 0 && polled[1].revents != 0;
        job->is_unwanted |= is_told_to_end (job) || is_over ||
                            !usage_is_within (plan->limits, job->inner, plan->verdict);
        if (job->is_unwanted || (plan->program && !begin_is_in_time (plan->program)))
            kill (job->inner, SIGKILL);
        if (is_over)
            polled[1].fd = -1;
        if (n > 0 && polled[2].revents & POLLIN)
            answer_question (job->judge);
        else if (n > 0 && polled[2].revents)
            polled[2].fd = -1;
    }
    return status;
}

/* A process that is not a child of the reaper becomes one when its parent has ended. What was started while the tree
 * was read is killed in the next round. */
static void end_others (const watch *job)
{
    struct pollfd polled = {.fd = job->signals, .events = POLLIN};
    uint64_t until_ns = pxi_clock_ns () + PATIENCE_NS;
    static pxi_descendants others;
    for (pid_t ended; (ended = waitpid (-1, NULL, WNOHANG)) >= 0;) {
        if (ended > 0) {
            until_ns = pxi_clock_ns () + PATIENCE_NS;
            continue;
        }
        if (pxi_clock_ns () > until_ns)
            return;
        pxi_descendants_read (&others, getpid ());
        for (uint32_t i = 0; i < others.n; i++)
            kill (others.pids[i], SIGKILL);
        poll (&polled, 1, ROUND_MS);
        is_told_to_end (job);
    }
}

/* The peer, whose child this is, takes the cause of the inner process's end from here. */
static _Noreturn void end_as (int status)
{
    if (WIFSIGNALED (status)) {
        int number = WTERMSIG (status);
        sigset_t set;
        signal (number, SIG_DFL);
        sigemptyset (&set);
        sigaddset (&set, number);
        raise (number);
        sigprocmask (SIG_UNBLOCK, &set, NULL);
    }
    _exit (WEXITSTATUS (status));
}

static _Noreturn void watch_over (watch *job, const scratch *folder)
{
    prctl (PR_SET_NAME, "px_reaper"); /* `killall px_exec` leaves it to clean up */
    prctl (PR_SET_PDEATHSIG, PXI_CHILD_SIGNAL_END);
    if (job->plan->is_confined)
        prctl (PR_SET_DUMPABLE, 0); /* tasks must not act through this process's memory */
    uint64_t n_killed = pxi_cgroup_out_of_memory (&pxi_cgroup_own);
    int status = wait_for (job);
    if (WIFSIGNALED (status) && WTERMSIG (status) == SIGKILL)
        job->plan->verdict->out_of_memory = pxi_cgroup_out_of_memory (&pxi_cgroup_own) > n_killed;
    end_others (job);
    if (job->plan->program && !job->is_unwanted)
        begin_explain (job->plan->program, status);
    remove_folder (job->plan->user, folder);
    end_as (status);
}

/* A session of its own: what tasks signal as "my group" is not the reaper, and where the kernel shares processors
 * among sessions the reaper has its part, however many processes tasks have started. A change of users takes back
 * PR_SET_PDEATHSIG. */
static bool begin (const reaper_plan *plan, pid_t reaper, int socket)
{
    if (!user_become (plan->user))
        return false;
    prctl (PR_SET_PDEATHSIG, SIGKILL);
    if (getppid () != reaper)
        _exit (1);
    setsid ();
    int judge = CONFINE_NOBODY;
    if (plan->is_confined)
        confine (&judge); /* the peer has said at its start what this host cannot refuse */
    return !plan->is_confined || send_judge (socket, judge);
}

/* Signals are blocked before there is anything to remove, and what comes meanwhile waits for the reaper. */
bool reaper_divide (const reaper_plan *plan, scratch *folder)
{
    sigset_t all, before;
    pid_t reaper = getpid ();
    int sockets[2] = {-1, -1};
    if (plan->is_confined && socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0)
        return false;
    sigfillset (&all);
    sigprocmask (SIG_SETMASK, &all, &before);
    user_begin_files (plan->user);
    int in_use = scratch_make (folder); /* open until the reaper exits */
    user_end_files (plan->user);
    prctl (PR_SET_CHILD_SUBREAPER, 1);
    plan->verdict->victims.limit_mib = plan->limits->job_memory_mib;
    pid_t inner = fork ();
    if (inner > 0) {
        watch job = {
            .plan = plan, .inner = inner, .signals = hear_signals (), .judge = CONFINE_NOBODY};
        if (plan->is_confined) {
            close (sockets[1]);
            job.judge = receive_judge (sockets[0]);
        }
        sweep_folders (plan->user);
        watch_over (&job, folder);
    }
    pxi_descriptor_close (in_use);
    if (inner < 0)
        remove_folder (plan->user, folder);
    else if (plan->is_confined)
        close (sockets[0]);
    bool is_inner = inner == 0 && begin (plan, reaper, sockets[1]);
    sigprocmask (SIG_SETMASK, &before, NULL);
    return is_inner;
}
