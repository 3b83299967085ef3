/* Device helper: has one OpenCL device open and computes chunks on it for the peer that starts it.
 *
 *     px_device --list | --device N  [--cache DIR] [--threads N] [--task-user USER] [--confine] [--idle]
 *
 * A driver of OpenCL may crash, hang, or print: here it takes nobody along. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/files.h"
#include "common/rights.h"
#include "common/signals.h"
#include "device/helper/helper.h"
#include "device/message.h"

typedef struct px_device_settings {
    int list;
    pxi_helper_config config;
    const char *threads;
    const char *user; /* that kernels run as; NULL = the peer's */
    int is_confined, is_idle;
} px_device_settings;

/* Without a text, the number stays as it is. */
static bool read_number (const char *text, uint64_t max, uint64_t *number)
{
    char *end;
    errno = 0;
    unsigned long long value = text ? strtoull (text, &end, 10) : *number;
    if (text && (errno || end == text || *end || text[0] == '-' || value > max))
        return false;
    *number = value;
    return true;
}

enum { DEVICE, CACHE, THREADS, USER, VALUES };

static bool read_arguments (int argc, char **argv, px_device_settings *to)
{
    uint64_t device = 0, n_threads = 0;
    const char *values[VALUES] = {0};
    const struct option known[] = {
        {"list", no_argument, &to->list, 1},          {"confine", no_argument, &to->is_confined, 1},
        {"idle", no_argument, &to->is_idle, 1},       {"device", required_argument, NULL, DEVICE},
        {"cache", required_argument, NULL, CACHE},    {"threads", required_argument, NULL, THREADS},
        {"task-user", required_argument, NULL, USER}, {0}};
    opterr = 0;
    for (int option; (option = getopt_long (argc, argv, "", known, NULL)) != -1;) {
        if (option == '?')
            return false;
        if (optarg)
            values[option] = optarg;
    }
    if (!read_number (values[DEVICE], INT32_MAX, &device) ||
        !read_number (values[THREADS], 65536, &n_threads))
        return false;
    to->config.device = (uint32_t)device;
    to->config.cache = values[CACHE];
    to->threads = n_threads ? values[THREADS] : NULL;
    to->user = values[USER];
    return !to->list != !values[DEVICE] && optind == argc;
}

static int refuse (const px_device_settings *settings, const char *why)
{
    pxi_device_message message;
    pxi_device_message_init (&message,
                             settings->list ? PXI_DEVICE_MSG_LISTED : PXI_DEVICE_MSG_REFUSED, 0);
    message.err = PX_ESYSTEM;
    pxi_device_message_add (&message, why);
    return pxi_device_send (settings->config.fd, &message, -1) ? 0 : 1;
}

/* Kernels are code of tasks. */
static bool give_up_rights (const px_device_settings *settings)
{
    user tasks;
    if (!user_find (&tasks, settings->user) || !user_become (&tasks))
        return false;
    if (settings->is_idle)
        yield_to_others ();
    if (settings->is_confined)
        confine (NULL);
    return true;
}

int main (int argc, char **argv)
{
    px_device_settings settings = {.config.fd = PXI_DEVICE_FD};
    if (!read_arguments (argc, argv, &settings)) {
        fputs ("px_device is an internal helper that a peer starts; see peerd --help\n", stderr);
        return 2;
    }
    if (!give_up_rights (&settings))
        return refuse (&settings, "the OpenCL helper process cannot switch to the account that "
                                  "runs tasks: check peerd's --task-user or --task-group");
    /* The peer ends its helpers; should it be killed, they go with it. */
    prctl (PR_SET_PDEATHSIG, SIGKILL);
    struct rlimit no_core = {0, 0};
    setrlimit (RLIMIT_CORE, &no_core);
    files_restore_limit ();                     /* drivers may start compilers */
    fcntl (PXI_DEVICE_FD, F_SETFD, FD_CLOEXEC); /* no affair of what drivers start */
    /* Kernels and drivers may print, and standard output may be for results. */
    dup2 (STDERR_FILENO, STDOUT_FILENO);
    if (!signals_leave_to_peer ())
        return refuse (&settings, strerror (errno));
    char cache[PATH_MAX];
    if (!pxi_helper_prepare (settings.config.cache, settings.threads, cache))
        return refuse (&settings, "there is no writable directory for compiled kernels: make "
                                  "peerexec's cache directory writable");
    settings.config.cache = cache;
    int code =
        settings.list ? pxi_helper_list (&settings.config) : pxi_helper_serve (&settings.config);
    fflush (NULL); /* Threads of drivers may be at work: nothing is torn down under them. */
    _exit (code);
}
