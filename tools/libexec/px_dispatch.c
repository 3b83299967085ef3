/* px_dispatch: the peer behind all calls of one user on one host (commands/cc/call.h). A client starts it, with the
 * listening socket as its first further descriptor. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "api/joining.h"
#include "api/tuning/channel.h"
#include "base/child.h"
#include "base/print.h"
#include "commands/cc/call.h"
#include "commands/cc/dispatcher.h"
#include "commands/protocol/protocol.h"
#include "cli/cluster.h"
#include "cli/executor.h"
#include "cli/local.h"
#include "common/memory.h"
#include "net/diagnosis.h"

#define FIRST_NS UINT64_C (300000000)    /* for another peer to be heard of */
#define CLUSTER_NS UINT64_C (1000000000) /* after which calls run locally until a peer answers */
enum { OUTPUT_MAX = 1 << 30 };

struct settings {
    list_option join;
    const char *key, *cluster, *transport, *need, *software;
    uint64_t slots;
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {CALL_ENTRIES (
    AT (join), AT (key), AT (cluster), AT (transport), AT (need), AT (software), AT (slots))};
static const option_table TABLE = {
    .program = CALL_DISPATCHER,
    .usage = "[OPTION]...",
    .purpose =
        "Internal helper that runs commands for peer-cc, peer-sh and peer-run, which start it.",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES};

/* This process has no standard error, so a client prints the notice. */
static void note_slow (const char *notice)
{
    dispatcher_notify (PXI_CHILD_FD_FIRST, notice);
}

static void take_log (void *context, px_log_level level, const char *scope, const char *line)
{
    if (!strcmp (scope, PXI_SLOW_SCOPE))
        note_slow (line);
    hosts_take_log (context, level, scope, line);
}

/* The peer only submits. A call is never repeated for being slow: the dispatcher decides that.
 * `secrets` gets the files that hold the key. */
static px_peer *open_peer (const struct settings *settings, hosts *all, const char *secrets[2],
                           char *why)
{
    static char key[PATH_MAX];
    char module[PATH_MAX], name[PX_NAME_SIZE_MAX + 1], fault[PX_WHY_SIZE];
    const char *modules[] = {module, NULL};
    px_peer *peer = NULL;
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    pxi_format (name, sizeof name, COMMAND_SUBMITTER "%d-calls", (int)getpid ());
    module_find (COMMAND_MODULE, module);
    options.name = name;
    options.transport = settings->transport;
    options.join = settings->join.n ? settings->join.items : NULL;
    options.key = pxi_joining_key (settings->key, settings->cluster, options.join, note_slow, key);
    options.join_timeout_ns = options.join ? 0 : CLUSTER_NS;
    options.cluster = cluster_choose (settings->cluster, options.join || options.key);
    if (options.key)
        *secrets++ = options.key;
    if (options.cluster && strchr (options.cluster, '/'))
        *secrets = options.cluster;
    options.listen = pxi_joining_listen (options.key, options.join);
    options.modules = modules;
    options.slots = options.guest = 1;
    options.speculation = 0;
    options.result_size_max = OUTPUT_MAX;
    options.busy_file = "/"; /* always there */
    options.log = take_log;
    options.log_context = all;
    options.log_level = PX_LOG_INFO;
    if (settings->need && !pxi_need_check (settings->need, fault))
        pxi_format (why, PX_WHY_SIZE, "--need: %s", fault);
    else
        px_peer_open (&options, &peer, why);
    return peer;
}

int main (int argc, char **argv)
{
    static struct settings settings;
    static hosts all;
    char why[PX_WHY_SIZE] = "";
    const char *secrets[3] = {NULL};
    struct rlimit files;
    int first;
    options_end end = options_parse (&TABLE, argc, argv, false, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? 0 : 2;
    if (fcntl (PXI_CHILD_FD_FIRST, F_SETFD, FD_CLOEXEC) != 0)
        return fputs (CALL_DISPATCHER ": only peer-cc, peer-sh and peer-run start this program\n",
                      stderr),
               2;
    memory_reuse (true);
    unsetenv (PXI_TUNE_VARIABLE); /* its calls have no branch points */
    if (getrlimit (RLIMIT_NOFILE, &files) == 0)
        setrlimit (RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    all.wanted = settings.need;
    all.keeps_software = settings.software != NULL;
    pthread_mutex_init (&all.lock, NULL);
    all.slots_given = (uint32_t)settings.slots;
    all.bell = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    all.peer = all.bell < 0 ? NULL : open_peer (&settings, &all, secrets, why);
    if (!all.peer || chdir ("/") != 0) {
        dispatcher_refuse (PXI_CHILD_FD_FIRST, all.peer || all.bell < 0 ? strerror (errno) : why);
        return 1;
    }
    const bool is_told = settings.join.n || settings.key;
    const bool is_alone = cluster_is_none (settings.cluster, is_told);
    /* peer-up itself reports the hosts that it cannot start */
    const bool is_quiet = is_alone || cluster_expects_hosts (settings.cluster, is_told);
    if (!is_alone && px_peer_wait (all.peer, 1, px_deadline_ns (FIRST_NS)) == PX_OK)
        local_settle (all.peer);
    dispatcher_run (PXI_CHILD_FD_FIRST, &all, secrets, is_quiet);
    return 0;
}
