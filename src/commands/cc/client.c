#include "commands/cc/client.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/monitor/samples.h"
#include "base/child.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/cc/compiler.h"
#include "commands/cc/foreground.h"
#include "commands/cc/relay.h"
#include "commands/files/commit.h"
#include "commands/host/programs.h"
#include "commands/protocol/protocol.h"
#include "cli/cluster.h"
#include "cli/executor.h"
#include "cli/forward.h"
#include "cli/output.h"
#include "store/cluster.h"
#include "store/unread.h"

enum { TRIES_MAX = 4 /* a dispatcher may end just when a call comes */ };

/* ---- the dispatcher --------------------------------------------------------------------------- */

/* Return the absolute path of a file, because the dispatcher has another working directory. */
static const char *absolute (const char *file, char path[PATH_MAX])
{
    return file && realpath (file, path) ? path : file;
}

/* Add the command line of the dispatcher, each word with a NUL byte. */
static void add_arguments (text *to, const char *program, const call_cluster *cluster)
{
    struct forwarded {
        list_option join;
        call_cluster cluster;
    } all = {.cluster = *cluster};
#define AT(member) offsetof (struct forwarded, member)
    static const option_entry entries[] = {
        CALL_ENTRIES (AT (join), AT (cluster.key), AT (cluster.cluster), AT (cluster.transport),
                      AT (cluster.need), AT (cluster.software), AT (cluster.slots))};
    char key[PATH_MAX], file[PATH_MAX];
    command_line line = {0};
    for (const char *const *address = cluster->join; address && *address; address++)
        all.join.items[all.join.n++] = *address;
    all.cluster.key = absolute (cluster->key, key);
    if (cluster->cluster && strchr (cluster->cluster, '/'))
        all.cluster.cluster = absolute (cluster->cluster, file);
    command_line_forward (&line, entries, sizeof entries / sizeof *entries, &all);
    text_push (to, program);
    for (size_t i = 0; i < line.n; i++)
        text_push (to, line.words[i]);
    to->failed |= line.failed;
    command_line_fini (&line);
}

/* Name the socket by all that makes a dispatcher another one. It is abstract, so no file of it stays. The cluster file
 * counts, because each peer-up makes a new cluster while the previous dispatcher may still be running.
 * The ctime of the program is left out: a new hard link changes it, and a second dispatcher would double the slots. */
static socklen_t name_socket (const text *arguments, const place_host *host, const char *cluster,
                              struct sockaddr_un *address)
{
    char hex[PXI_DIGEST_HEX_SIZE], rest[3 * PATH_MAX], path[PATH_MAX];
    struct stat program = {0}, file = {0};
    pxi_digest digest;
    const char *home = getenv ("HOME"), *settings = getenv ("XDG_CONFIG_HOME");
    const char *bench = getenv (PXI_BENCH_VARIABLE);
    stat (arguments->bytes, &program);
    if (pxi_cluster_find (cluster, path))
        stat (path, &file);
    pxi_format (rest, sizeof rest, "%llu %llu %llu %lld.%ld %llu %lld.%ld %s %s%s",
                (unsigned long long)host->user, (unsigned long long)host->mounts,
                (unsigned long long)program.st_ino, (long long)program.st_mtim.tv_sec,
                program.st_mtim.tv_nsec, (unsigned long long)file.st_ino,
                (long long)file.st_mtim.tv_sec, file.st_mtim.tv_nsec, home ? home : "",
                settings ? settings : "", bench ? bench : "");
    pxi_digest_parts (
        (const pxi_digest_part[]){{arguments->bytes, arguments->size}, {rest, strlen (rest)}}, 2,
        &digest);
    pxi_digest_hex (&digest, hex);
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    pxi_format (address->sun_path + 1, sizeof address->sun_path - 1, "peerexec-calls-%.32s", hex);
    return (socklen_t)(offsetof (struct sockaddr_un, sun_path) + 1 +
                       strlen (address->sun_path + 1));
}

/* ccache would keep the line with the object, and print it in later builds. */
static void say (const char *line)
{
    FILE *terminal = getenv ("CCACHE_DISABLE") ? fopen ("/dev/tty", "we") : NULL;
    if (!terminal) {
        output_tell ("%s: %s\n", program_invocation_short_name, line);
        return;
    }
    fprintf (terminal, "%s: %s\n", program_invocation_short_name, line);
    fclose (terminal);
}

static void say_unread (void *context, const char *warning)
{
    char line[2 * PX_WHY_SIZE];
    pxi_format (line, sizeof line, "warning: %s", warning);
    say (line);
}

struct start {
    const text *arguments;
    const call_cluster *cluster;
};

/* The dispatcher cannot print, so the client that starts it reports the ignored lines of its files. */
static void report_unread (const call_cluster *of)
{
    char path[PATH_MAX];
    const bool has_file = of->cluster ? strcmp (of->cluster, "none") != 0 : !of->key;
    const char *file = has_file && pxi_cluster_find (of->cluster, path) ? path : NULL;
    if (!of->cluster && !of->key && of->join && *of->join) /* the default file gives only its key */
        pxi_unread_report_peer (NULL, file, say_unread, NULL);
    else
        pxi_unread_report_peer (file, of->key, say_unread, NULL);
}

/* The client that gets the name starts the dispatcher, which finds all calls waiting at its socket. The dispatcher has
 * no output, or a reader of ours would wait for its end. Return 0 or an errno. */
static int start_dispatcher (const void *context, const struct sockaddr_un *address, socklen_t size)
{
    const struct start *start = context;
    const text *arguments = start->arguments;
    pxi_child child;
    const char **words = text_list (arguments);
    int listener = pxi_child_fd (socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)),
        nowhere = pxi_child_fd (open ("/dev/null", O_WRONLY | O_CLOEXEC));
    const pxi_child_plan plan = {.program = arguments->bytes,
                                 .arguments = words,
                                 .fds = &listener,
                                 .n_fds = 1,
                                 .outputs = (const int[]){nowhere, nowhere}};
    bool listens = words && listener >= 0 &&
                   bind (listener, (const struct sockaddr *)address, size) == 0 &&
                   listen (listener, SOMAXCONN) == 0;
    int error = listens ? pxi_child_start (&child, &plan) : errno;
    if (!error) {
        pxi_child_close (&child);
        report_unread (start->cluster);
    }
    pxi_descriptor_close (listener);
    pxi_descriptor_close (nowhere);
    free (words);
    return error;
}

/* -1: errno says why. */
static int reach_dispatcher (const text *arguments, const place_host *host,
                             const call_cluster *cluster)
{
    enum { LOOKS_MAX = 2000 };
    struct sockaddr_un address;
    socklen_t size = name_socket (arguments, host, cluster->cluster, &address);
    return call_connect (&address, size, LOOKS_MAX, start_dispatcher,
                         &(struct start){arguments, cluster});
}

/* ---- here ------------------------------------------------------------------------------------- */

typedef struct call {
    const call_plan *plan;
    const call_recipe *recipe; /* NULL = it is none */
    relay outputs[2];
    channel dispatcher;
    pxi_child child;
    text errors; /* of a remote command, until its completion */
} call;

static volatile pid_t group; /* of the child */
static const char *mark;     /* of the origin */

static void pass_on (int number)
{
    if (group)
        kill (-group, number);
    unlink (mark);
    raise (number);
}

static int start_recipe (call *of)
{
    char parent[24];
    const int output = relay_open (&of->outputs[0]), errors = relay_open (&of->outputs[1]);
    const int outputs[] = {output, of->recipe->flags & CALL_MERGES_OUTPUTS ? output : errors};
    pxi_format (parent, sizeof parent, "%c%d", CALL_PARENT, (int)getpid ());
    int error = setenv (CALL_INSIDE, parent, 1) == 0
                    ? foreground_start (&of->child, of->plan->words, outputs)
                    : errno;
    pxi_descriptor_close (output);
    pxi_descriptor_close (errors);
    return error;
}

/* The child has a process group of its own, so that all of it can be ended. Return 0 or an errno. */
static int start_program (call *of)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
    const struct sigaction passing = {.sa_handler = pass_on, .sa_flags = (int)SA_RESETHAND};
    struct sigaction before;
    char path[PATH_MAX];
    const char *const *words = of->plan->words;
    mark = of->plan->origin->mark;
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        if (sigaction (numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            sigaction (numbers[i], &passing, NULL);
    }
    if (!program_find (&(program_search){environ, ""}, words[0], path) ||
        setenv (CALL_INSIDE, "1", 1) != 0)
        return errno;
    pxi_child_plan plan = {.program = path, .arguments = words};
    int error = pxi_child_start (&of->child, &plan);
    size_t n = text_count (words);
    const char **for_shell = error == ENOEXEC ? calloc (n + 2, sizeof *for_shell) : NULL;
    if (for_shell) { /* a script that names no program */
        memcpy (for_shell + 1, words, n * sizeof *words);
        for_shell[0] = plan.program = "/bin/sh";
        for_shell[1] = path;
        plan.arguments = for_shell;
        error = pxi_child_start (&of->child, &plan);
        free (for_shell);
    }
    group = error ? 0 : of->child.pid;
    return error;
}

static int start_here (call *of)
{
    return of->recipe ? start_recipe (of) : start_program (of);
}

static int tell_unstarted (const call *of, int error)
{
    output_tell ("%s: %s\n", of->plan->words[0], strerror (error));
    return error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_STARTED;
}

static int take_end (call *of, const pxi_child_death *death)
{
    int status = command_status (death->signal ? 0 : death->code, death->signal);
    group = 0;
    pxi_child_close (&of->child);
    const driver_completion head = {.status = status ? DRIVER_FAILED : DRIVER_SUCCEEDED,
                                    .exit_code = death->signal ? 0 : death->code,
                                    .signal = death->signal,
                                    .cpu_ns = death->cpu_ns,
                                    .memory_bytes = death->peak_bytes};
    if (of->dispatcher.fd >= 0) {
        channel_complete (&of->dispatcher, CALL_ID, head, "", NULL, 0);
        channel_flush (&of->dispatcher);
    }
    channel_close (&of->dispatcher);
    for (int i = 0; i < 2; i++)
        relay_close (&of->outputs[i]);
    if (of->recipe)
        foreground_end (death);
    return status;
}

/* ---- elsewhere -------------------------------------------------------------------------------- */

static void say_part (const char *bytes, size_t size)
{
    char line[PX_WHY_SIZE];
    pxi_format (line, sizeof line, "%.*s", (int)size, bytes);
    say (line);
}

/* The dispatcher has written the files. It completes no call that has failed elsewhere: that one runs here. */
static int take_result (call *of, channel_message *from)
{
    driver_completion head;
    if (!channel_take (from, &head, sizeof head) || head.status != DRIVER_SUCCEEDED) {
        say_part (from->bytes, from->size);
        return -1;
    }
    errno = ENOMEM;
    return (!of->errors.failed && relay_print (&of->outputs[0], from->bytes, from->size) &&
            relay_print (&of->outputs[1], of->errors.bytes, of->errors.size)) ||
                   output_complain ("output", strerror (errno))
               ? 0
               : -1;
}

/* ---- the call --------------------------------------------------------------------------------- */

enum { GOES_ON = -2, IS_LOST = -3 }; /* in place of an exit status */

static int hear (call *of)
{
    int error;
    channel_read (&of->dispatcher);
    for (channel_message next; channel_next (&of->dispatcher, &next);) {
        if (next.kind == DRIVER_COMPLETION)
            return take_result (of, &next);
        if (next.kind == DRIVER_ERRORS)
            text_add (&of->errors, next.bytes, next.size);
        else if ((int)next.kind == CALL_EARLY)
            relay_show (&of->outputs[next.id != 0], next.bytes, next.size);
        else if (next.kind == DRIVER_WARNING)
            say_part (next.bytes, next.size);
        else if (next.kind == DRIVER_GRANT && (error = start_here (of)))
            return tell_unstarted (of, error);
    }
    if (!of->dispatcher.is_closed)
        return GOES_ON;
    channel_close (&of->dispatcher);
    of->errors.size = 0;
    return of->child.pid ? GOES_ON : IS_LOST;
}

static int wait_for_end (call *of)
{
    int status = GOES_ON;
    while (status == GOES_ON) {
        pxi_child_death death;
        short wanted = channel_flush (&of->dispatcher) ? POLLIN : POLLIN | POLLOUT;
        struct pollfd events[] = {{.fd = of->dispatcher.fd, .events = wanted},
                                  {.fd = of->child.fd, .events = POLLIN},
                                  {.fd = of->outputs[0].from, .events = POLLIN},
                                  {.fd = of->outputs[1].from, .events = POLLIN}};
        poll (events, sizeof events / sizeof *events, -1);
        for (int i = 0; i < 2; i++)
            relay_read (&of->outputs[i]);
        if (events[0].revents)
            status = hear (of);
        else if (events[1].revents && pxi_child_reap (&of->child, &death))
            status = take_end (of, &death);
    }
    return status;
}

/* A dispatcher that cannot work has said so before it has closed the socket. */
static int ask (call *of, const text *arguments, const text *request)
{
    const driver_request options = {.flags = 0};
    int fd = reach_dispatcher (arguments, &of->plan->origin->place.from.host, &of->plan->cluster);
    if (fd < 0)
        return IS_LOST;
    of->dispatcher = channel_open (fd);
    channel_put (&of->dispatcher, DRIVER_REQUEST, CALL_ID, &options, sizeof options, request->bytes,
                 request->size);
    int status = wait_for_end (of);
    errno = ECONNRESET;
    return status;
}

static uint64_t inode_of_pipe (int fd)
{
    struct stat status;
    return fstat (fd, &status) == 0 && S_ISFIFO (status.st_mode) ? status.st_ino : 0;
}

static void add_request (text *to, const call_plan *plan, const call_recipe *recipe)
{
    const char *terminal = getenv ("TERM"), *parent = getenv (CALL_INSIDE);
    const text *withheld = &plan->origin->withheld;
    call_packet packet = {
        .kind = plan->kind,
        .n_words = (uint32_t)text_count (plan->words),
        .has_terminal = isatty (STDERR_FILENO) && terminal && strcmp (terminal, "dumb"),
        .pid = (uint32_t)getpid (),
        .parent = parent && *parent ? (uint32_t)strtoul (parent + 1, NULL, 10) : 0};
    if (recipe) {
        packet.flags = recipe->flags;
        packet.make = recipe->make;
        packet.n_with = text_count (recipe->with);
        packet.pipes[0] = inode_of_pipe (STDIN_FILENO);
        packet.pipes[1] = inode_of_pipe (STDOUT_FILENO);
    }
    text_add (to, (const char *)&packet, sizeof packet);
    if (recipe) {
        text_push (to, recipe->script);
        text_push (to, withheld->size ? withheld->bytes : "");
        for (size_t i = 0; i < packet.n_with; i++)
            text_push (to, recipe->with[i]);
    }
    for (const char *const *word = plan->words; *word; word++)
        text_push (to, *word);
    place_add (to, &plan->origin->place);
}

bool call_is_inside (void)
{
    const char *value = getenv (CALL_INSIDE);
    return value && *value != CALL_PARENT;
}

bool call_recover (void)
{
    return commit_recover (say);
}

int call_run (const call_plan *plan)
{
    return call_run_recipe (plan, NULL);
}

int call_run_recipe (const call_plan *plan, const call_recipe *recipe)
{
    char program[PATH_MAX], line[PX_WHY_SIZE];
    call own = {.plan = plan,
                .recipe = recipe,
                .outputs = {{.to = STDOUT_FILENO, .from = -1}, {.to = STDERR_FILENO, .from = -1}},
                .dispatcher = {.fd = -1},
                .child = PXI_CHILD_NONE};
    text arguments = {0}, request = {0};
    bool stays = plan->kind == CALL_HERE || call_is_inside ();
    int status = IS_LOST;
    signal (SIGCHLD, SIG_DFL);
    module_find (CALL_DISPATCHER, program);
    add_arguments (&arguments, program, &plan->cluster);
    add_request (&request, plan, recipe);
    errno = ENOMEM;
    for (int i = 0;
         i < TRIES_MAX && status == IS_LOST && !stays && !arguments.failed && !request.failed; i++)
        status = ask (&own, &arguments, &request);
    pxi_format (line, sizeof line, "this command runs locally: cannot start %s: %s", program,
                strerror (errno));
    if (status == IS_LOST && !stays)
        say (line);
    if (status == IS_LOST) {
        int error = start_here (&own);
        status = error ? tell_unstarted (&own, error) : wait_for_end (&own);
    }
    channel_close (&own.dispatcher);
    for (int i = 0; i < 2; i++)
        relay_close (&own.outputs[i]);
    free (own.errors.bytes);
    free (arguments.bytes);
    free (request.bytes);
    return status;
}

int call_compile (const char *const *words, const call_cluster *cluster)
{
    /* Compilers write the directory into objects as $PWD spells it. */
    static const char *const names[] = {"PWD"};
    static origin from;
    const origin_plan place = {.names = names, .n_names = 1};
    const call_plan plan = {compiler_compiles (words) ? CALL_COMPILE : CALL_HERE, words, &from,
                            *cluster};
    int status = call_recover () && origin_open (&from, &place) ? call_run (&plan) : -1;
    origin_close (&from);
    return status;
}
