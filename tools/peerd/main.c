/* peerd: the peer of a host. Opens a peer from the command line and a configuration file, and stays
 * until it is told to leave.
 *
 * The first SIGTERM or SIGINT drains in a thread of its own, a second one ends at once. An address to join that does
 * not answer is no reason to end: the first peer of a cluster may start last. */
#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <peerexec/peer.h>
#include <peerexec/service.h>

#include "api/fault.h"
#include "base/descriptor.h"
#include "common/beacon.h"
#include "cli/executor.h"
#include "common/files.h"
#include "common/memory.h"
#include "common/rights.h"
#include "cli/output.h"
#include "cli/say.h"
#include "cli/scratch.h"
#include "peerd/files.h"
#include "peerd/idle.h"
#include "peerd/removal.h"
#include "peerd/report.h"
#include "peerd/web.h"

enum { REMOVAL_MS = 500 };     /* between two looks whether this host was removed */
enum { CLOSE_MS = 15000 };     /* for the end of executors, after the time to finish work */
enum { FOLLOW_MS = 86400000 }; /* for a task that began just as the peers of --idle-file left */

static px_peer *open_peer (const px_peer_options *given)
{
    char why[PX_WHY_SIZE] = "", name[PX_NAME_SIZE_MAX + 1];
    px_peer_options options = *given;
    px_peer *peer = NULL;
    bool is_named = !given->name && name_of_service (name, false);
    if (is_named)
        options.name = name;
    px_err err = px_peer_open (&options, &peer, why);
    if (err == PX_EDUPLICATE && is_named && name_of_service (name, true))
        err = px_peer_open (&options, &peer, why);
    if (err == PX_OK)
        return peer;
    say_error ("peerd", *why ? why : px_err_text (err));
    return NULL;
}

/* Returns 0, or an exit code: EXIT_RUN if another start may find a network. */
static int start_beacon (px_peer *peer, const struct settings *settings, struct beacon **beacon)
{
    const char *address = px_peer_address (peer),
               *listen = settings->listen ? settings->listen : "";
    if (beacon_can_say (address)) {
        *beacon = beacon_start (peer, (int)settings->beacon);
        return 0;
    }
    output_tell ("peerd: --beacon: other hosts cannot reach %s: give an address that they can "
                 "reach with --listen tcp://ADDRESS:PORT\n",
                 address);
    bool is_everywhere =
        strstr (listen, "*:") || strstr (listen, "0.0.0.0:") || strstr (listen, "[::]:");
    return is_everywhere ? EXIT_RUN : EXIT_USAGE;
}

/* ---- reading the configuration again ---------------------------------------------------------- */

/* Reading may take seconds: each new module is asked for its tasks. So a thread of its own does it. */
struct reload {
    struct loop *loop;
    int argc;
    char **argv;
    const char *executor, *device_helper;
    const struct settings *opened; /* with which the peer was opened */
    uint64_t drain_ms;             /* as read last */
    struct background reading;
    bool again; /* another signal has come meanwhile */
};

static void reload_start (struct reload *reload);

static void say_fixed (const struct settings *opened, const struct settings *wanted)
{
    char names[500], text[600];
    settings_fixed (opened, wanted, names, sizeof names);
    snprintf (text, sizeof text, "restart peerd to apply the changes to these options: %s", names);
    if (names[0])
        say_log (NULL, PX_LOG_WARNING, "peerd", text);
}

/* True: all was read, and the peer has taken it over. */
static bool read_again (const struct reload *reload, struct settings *settings, char *why)
{
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    /* An empty file would set everything back. More likely somebody is still writing it. */
    if (settings_read (reload->argc, reload->argv, settings, why) >= 0 || why[0])
        return false;
    if (!peer_options_fill (settings, reload->executor, reload->device_helper, &options, why))
        return false;
    px_peer *peer = hold_take (reload->loop);
    px_err err = peer ? px_peer_reload (peer, &options, why) : PX_OK;
    hold_give (reload->loop);
    if (err == PX_OK)
        say_up_to (options.log_level);
    return err == PX_OK;
}

static void read_all (void *context)
{
    struct reload *reload = context;
    struct settings settings = SETTINGS_INIT;
    char why[CONFIG_WHY_SIZE], text[CONFIG_WHY_SIZE + 100];
    if (read_again (reload, &settings, why)) {
        reload->drain_ms = settings.drain_ms;
        say_fixed (reload->opened, &settings);
        say_log (NULL, PX_LOG_NOTICE, "peerd", "this peer has reloaded its configuration");
    } else {
        snprintf (
            text, sizeof text,
            "this peer keeps its previous configuration, because the new one has an error: %s",
            why);
        say_log (NULL, PX_LOG_ERROR, "peerd", text);
    }
    config_texts_free (&settings.texts);
}

static void finished (void *context)
{
    struct reload *reload = context;
    service_tell ("READY=1");
    if (!reload->again)
        return;
    reload->again = false;
    reload_start (reload);
}

/* SIGHUP: have peerd read its configuration, modules and key again, and go on with its work. Return at once; the log
 * says how it went. A configuration with an error changes nothing. */
static void reload_start (struct reload *reload)
{
    say_mend_files ();
    say_reopen ();
    reload->again = reload->reading.is_busy;
    if (reload->again)
        return;
    service_tell ("RELOADING=1\nMONOTONIC_USEC=%llu", (unsigned long long)(px_now_ns () / 1000));
    reload->reading =
        (struct background){.work = read_all, .finished = finished, .context = reload};
    if (!background_start (&reload->reading, reload->loop))
        finished (reload);
}

/* ---- serving ---------------------------------------------------------------------------------- */

/* All that the main thread serves while the peer is open. */
struct served {
    struct loop loop;
    struct loop_source signals, removal;
    bool is_removed;
    struct reload reload;
    struct pulse pulse;
    struct web web;
};

static void hear_signal (struct loop_source *source)
{
    struct served *served = source->context;
    struct signalfd_siginfo info;
    if (read (source->fd, &info, sizeof info) != sizeof info)
        return;
    if (info.ssi_signo == SIGHUP)
        reload_start (&served->reload);
    else if (info.ssi_signo == SIGQUIT)
        describe_start (&served->loop);
    else
        loop_end (&served->loop);
}

/* Have signals come by a descriptor, so that nothing runs in a handler. Threads that begin later take no signals
 * either. SIGPIPE stays blocked and is never read: a closed pipe is an error of the write. */
static void take_signals (struct served *served)
{
    sigset_t set;
    sigemptyset (&set);
    sigaddset (&set, SIGTERM);
    sigaddset (&set, SIGINT);
    sigaddset (&set, SIGHUP);
    sigaddset (&set, SIGQUIT);
    sigaddset (&set, SIGPIPE);
    sigprocmask (SIG_BLOCK, &set, NULL);
    sigdelset (&set, SIGPIPE);
    served->signals = (struct loop_source){.fd = signalfd (-1, &set, SFD_CLOEXEC),
                                           .due_ns = PX_FOREVER,
                                           .step = hear_signal,
                                           .context = served};
    loop_add (&served->loop, &served->signals);
}

/* A removed daemon that stayed would take the others for dead, and run their replicated jobs a second time. */
static void look_for_removal (struct loop_source *timer)
{
    struct served *served = timer->context;
    timer->due_ns = px_deadline_ns (REMOVAL_MS * UINT64_C (1000000));
    served->is_removed = px_peer_is_removed (served->loop.peer);
    if (served->is_removed)
        loop_end (&served->loop);
}

/* Until a signal says to end; then leave, unless a second one ends the process at once. */
static void serve (struct served *served, struct beacon *beacon)
{
    struct loop *loop = &served->loop;
    pulse_begin (&served->pulse, loop);
    service_tell ("READY=1");
    idle_begin (loop);
    served->removal = (struct loop_source){.fd = -1, .step = look_for_removal, .context = served};
    loop_add (loop, &served->removal);
    loop_run (loop);
    loop_remove (loop, &served->removal);
    const bool is_shared_exit = idle_end (loop);
    beacon_stop (&beacon);
    web_end (&served->web, loop);
    uint64_t drain_ms = served->is_removed ? 0
                        : is_shared_exit   ? FOLLOW_MS
                                           : served->reload.drain_ms;
    say_log (NULL, PX_LOG_NOTICE, "peerd",
             "this peer is shutting down; a second signal exits immediately");
    service_tell ("STOPPING=1\nSTATUS=shutting down, and waiting for its running "
                  "tasks\nEXTEND_TIMEOUT_USEC=%llu",
                  (unsigned long long)(drain_ms + CLOSE_MS) * 1000);
    if (!leave (loop, drain_ms * 1000000))
        _exit (EXIT_RUN); /* executors end with this process */
}

static void on_fault (int signal, siginfo_t *info, void *context)
{
    pxi_fault_tell (info->si_addr, "--stack-kib");
}

/* Remove the temporary files that jobs had when the host lost power. Tasks may have put anything there, so this has no
 * more rights than they had. */
static void sweep_temporary_files (const char *task_user)
{
    const struct passwd *found = task_user ? getpwnam (task_user) : NULL;
    uid_t owner = found ? found->pw_uid : geteuid ();
    setfsuid (owner);
    scratch_sweep (owner);
    setfsuid (geteuid ());
}

/* Before there is a log: the text may also be a remark, or "". */
static int fail (const char *why)
{
    if (*why)
        say_error ("peerd", why);
    return EXIT_USAGE;
}

/* Returns 0, or an exit code. */
static int write_ready_file (const char *path, const px_peer *peer)
{
    char why[PX_WHY_SIZE];
    if (line_file_write (path, px_peer_address (peer), PXI_FILE_USUAL))
        return 0;
    const int error = errno;
    snprintf (why, sizeof why, "%s", strerror (error));
    if (error == EMFILE)
        pxi_descriptors_blame (why);
    output_tell ("peerd: --ready-file: %s: %s\n", path, why);
    return EXIT_RUN;
}

/* Open the peer, and serve it to its end. Returns the exit code. */
static int run (struct served *served, const struct settings *settings,
                const px_peer_options *options)
{
    struct beacon *beacon = NULL;
    char why[PX_WHY_SIZE];
    /* other peers connect at once, and may take all descriptors that are left */
    const int reserved = settings->ready_file ? eventfd (0, EFD_CLOEXEC) : -1;
    px_peer *peer = open_peer (options);
    pxi_descriptor_close (reserved);
    served->loop.peer = peer;
    if (!peer)
        return EXIT_RUN;
    int code = settings->beacon ? start_beacon (peer, settings, &beacon) : 0;
    if (code == 0)
        code = web_begin (&served->web, settings, peer, &served->loop);
    if (code == 0 && settings->ready_file)
        code = write_ready_file (settings->ready_file, peer);
    if (code == 0) {
        snprintf (why, sizeof why, "%s at %s", px_peer_name (peer), px_peer_address (peer));
        say_log (NULL, PX_LOG_NOTICE, "peerd", why);
        explain_no_cluster (settings);
        serve (served, beacon);
        code = served->is_removed ? EXIT_USAGE : 0;
        if (settings->ready_file)
            line_file_remove (settings->ready_file);
    } else {
        beacon_stop (&beacon);
        web_end (&served->web, &served->loop);
        px_peer_close (&peer, 0);
    }
    return code;
}

int main (int argc, char **argv)
{
    /* the log uses its texts until the process ends */
    static struct settings settings = SETTINGS_INIT;
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    char executor[PATH_MAX], device_helper[PATH_MAX], why[CONFIG_WHY_SIZE];
    /* Nobody but root looks into this process: tasks run as the same user, and the cluster's key is in here. */
    prctl (PR_SET_DUMPABLE, 0);
    say_mend_files ();
    int code = settings_read (argc, argv, &settings, why);
    fail (why);
    if (code >= 0)
        return code;
    if (settings.new_key)
        return make_key (settings.new_key);
    if (settings.add_key || settings.drop_old_keys)
        return change_keys (&settings);
    if (settings.remove_host || settings.add_host)
        return change_hosts (&settings);
    if (!executor_find (executor)) {
        output_tell ("peerd: %s: this part of peerexec is missing: install peerexec again\n",
                     executor);
        return EXIT_RUN;
    }
    device_helper_find (device_helper); /* where it is not: the peer says so, and goes on without */
    if (!peer_options_fill (&settings, executor, device_helper, &options, why))
        return fail (why);
    if (!idle_prepare (settings.idle_s, settings.idle_file))
        return EXIT_USAGE;
    warn_of_key (&settings);
    if (settings.new_cluster && !make_cluster (&settings))
        return EXIT_USAGE;
    if (settings.log_file && !say_to_file (settings.log_file)) {
        output_tell ("peerd: --log-file: %s: %s\n", settings.log_file, strerror (errno));
        return EXIT_USAGE;
    }
    say_up_to (options.log_level);
    files_raise_limit ();
    memory_reuse (!settings.in_process);
    sweep_temporary_files (settings.task_user);
    if (!settings.task_user && !settings.task_group)
        keep_own_user (); /* else tasks would inherit what the packaged service has for --task-group */
    if (settings.in_process)
        pxi_fault_catch (on_fault);
    struct served served = {.loop.lock = PTHREAD_RWLOCK_INITIALIZER};
    served.reload = (struct reload){.loop = &served.loop,
                                    .argc = argc,
                                    .argv = argv,
                                    .executor = executor,
                                    .device_helper = device_helper,
                                    .opened = &settings,
                                    .drain_ms = settings.drain_ms};
    service_begin ();
    take_signals (&served);
    return run (&served, &settings, &options);
}
