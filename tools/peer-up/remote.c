/* The peer is in this process, with the settings of a default peerd. So nothing can outlive the connection, and the key
 * stays in memory. Lines from the submitting side:
 *
 *     key LINE             one line of the key file
 *     start SLOTS NAME     answered by "ready ADDRESS"
 *     join ADDRESS         of another remote peer */
#include "peer-up/remote.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>

#include <peerexec/peerexec.h>

#include "base/cgroup.h"
#include "base/descriptor.h"
#include "base/print.h"
#include "cli/executor.h"
#include "cli/output.h"
#include "common/files.h"
#include "common/memory.h"
#include "module/image.h"
#include "peer-up/prompts.h"
#include "peer-up/tunnel.h"
#include "peer-up/waits.h"
#include "store/budget.h"
#include "wire/version.h"

enum { TICK_MS = 5000 };

static px_peer *peer;
static int key_fd;
static char transport[16]; /* "" = the default */
static bool has_failed;

const char *remote_build (void)
{
    static char build[128];
    char path[PATH_MAX], interface[PXI_INTERFACE_SIZE] = "";
    if (!build[0] && module_find ("px_command.so", path))
        pxi_image_interface (path, interface);
    if (!build[0])
        pxi_format (build, sizeof build, TUNNEL_MARK "%s %s protocol %u", pxi_own_release.text,
                    interface, pxi_own_release.protocol);
    return build;
}

/* Not every Slurm confines a job to its CPUs. */
static uint32_t default_slots (void)
{
    const char *given = getenv ("SLURM_CPUS_ON_NODE");
    const unsigned long n = given ? strtoul (given, NULL, 10) : 0;
    return n < pxi_processors () ? (uint32_t)n : 0;
}

/* Move the cache to a temporary directory if the home directory is full, read-only or mounted noexec. */
static void choose_cache (void)
{
    char root[PATH_MAX];
    pxi_cache cache;
    if (getenv ("CACHE_DIRECTORY") ||
        (pxi_cache_open (&cache, PXI_CACHE_PROGRAMS, NULL) == PX_OK &&
         pxi_cache_is_usable (&cache)) ||
        !pxi_cache_open_spare (&cache, PXI_CACHE_PROGRAMS))
        return;
    pxi_cache_root (&cache, root);
    setenv ("CACHE_DIRECTORY", root, 1);
}

/* If bootstrap.sh has started this program from the cache, keep its bundle from eviction until the process ends. */
static void use_bundle (void)
{
    char self[PATH_MAX];
    pxi_cache cache = {.kind = PXI_CACHE_BUNDLES};
    const char *bundles = getenv ("PEEREXEC_BUNDLE_CACHE");
    if (!bundles)
        return;
    pxi_format (cache.folder, sizeof cache.folder, "%s", bundles);
    unsetenv ("PEEREXEC_BUNDLE_CACHE");
    sibling_find ("peer-up", self);
    pxi_cache_use (self);
    pxi_cache_add (&cache, 0);
}

/* The submitting side shows the last line if this process fails. */
static void print_error (void *unused, px_log_level level, const char *scope, const char *text)
{
    output_tell ("%s\n", text);
}

static bool start (tunnel *in, uint32_t slots, const char *name)
{
    static char executor[PATH_MAX], device_helper[PATH_MAX], key[32];
    char why[PX_WHY_SIZE];
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    executor_find (executor);
    device_helper_find (device_helper);
    pxi_format (key, sizeof key, "/proc/self/fd/%d", key_fd);
    options.name = name;
    options.listen = "tcp://*:*";
    options.key = key;
    options.transport = transport[0] ? transport : NULL;
    options.slots = slots ? slots : default_slots ();
    options.executor = executor;
    options.programs = PX_PROGRAMS_ANY;
    options.devices = "all";
    options.device_helper = device_helper;
    options.return_output = 1;
    options.log = print_error;
    options.log_level = PX_LOG_ERROR;
    if (px_peer_open (&options, &peer, why) != PX_OK) {
        output_tell ("%s\n", why);
        return false;
    }
    const char *address = px_peer_address (peer);
    pxi_format (why, sizeof why, "127.0.0.1%s", strrchr (address, ':'));
    pxi_address_parse (why, &in->target, NULL);
    in->target.has_streams = true;
    tunnel_say (in, "ready %s", address);
    return true;
}

static void take_line (tunnel *in, char *line)
{
    char name[PX_NAME_SIZE_MAX + 1];
    unsigned slots;
    if (strncmp (line, "key ", 4) == 0)
        dprintf (key_fd, "%s\n", line + 4);
    else if (strncmp (line, "transport ", 10) == 0)
        pxi_format (transport, sizeof transport, "%s", line + 10);
    else if (!peer && sscanf (line, "start %9u %31s", &slots, name) == 2)
        has_failed = !start (in, slots, name);
    else if (peer && strncmp (line, "join ", 5) == 0)
        px_peer_join (peer, line + 5);
}

/* Tasks must not write into the tunnel. */
static void open_tunnel (tunnel *made)
{
    const int in = fcntl (STDIN_FILENO, F_DUPFD_CLOEXEC, 3),
              out = fcntl (STDOUT_FILENO, F_DUPFD_CLOEXEC, 3);
    const int null = open ("/dev/null", O_RDWR | O_CLOEXEC);
    dup2 (null, STDIN_FILENO);
    dup2 (null, STDOUT_FILENO);
    close (null);
    tunnel_init (made, in, out, take_line);
    made->is_open = true;
    tunnel_say (made, "\n" TUNNEL_MARK "hello");
}

int remote_run (void)
{
    tunnel link;
    sigset_t ending;
    prctl (PR_SET_DUMPABLE, 0); /* tasks run as the same user */
    sigemptyset (&ending);
    sigaddset (&ending, SIGTERM);
    sigaddset (&ending, SIGHUP);
    sigaddset (&ending, SIGPIPE);
    sigprocmask (SIG_BLOCK, &ending, NULL);
    const int signals = signalfd (-1, &ending, SFD_CLOEXEC);
    key_fd = pxi_descriptor_memory ("key");
    fchmod (key_fd, 0600);
    prompts_forget ();
    use_bundle ();
    choose_cache ();
    files_raise_limit ();
    memory_reuse (true);
    open_tunnel (&link);
    do {
        tunnel_wait (&link);
        waits_add (signals, POLLIN);
        waits_run (TICK_MS);
    } while (tunnel_step (&link) && !has_failed && !waits_found (signals, POLLIN));
    tunnel_fini (&link);
    px_peer_close (&peer, 0);
    return has_failed;
}
