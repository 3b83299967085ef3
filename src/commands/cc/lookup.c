#include "commands/cc/lookup.h"

#include <fcntl.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "base/compat.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/cc/call.h"
#include "commands/cc/dry_run.h"
#include "commands/cc/foreground.h"
#include "commands/protocol/protocol.h"

/* A connection carries the command, the answer, and after DRY_RUN_WAITS the command's output. */
typedef struct message_head {
    uint64_t size;
    uint64_t code; /* a dry_run_answer, or the exit code that goes with the output */
} message_head;

static bool send_all (int fd, const void *bytes, size_t size)
{
    for (size_t at = 0; at < size;) {
        const ssize_t n = send (fd, (const char *)bytes + at, size - at, MSG_NOSIGNAL);
        if (n < 0 && errno != EINTR)
            return false;
        at += n > 0 ? (size_t)n : 0;
    }
    return true;
}

static bool send_message (int fd, int code, const char *bytes, size_t size)
{
    const message_head head = {size, (uint64_t)code};
    return send_all (fd, &head, sizeof head) && send_all (fd, bytes, size);
}

/* Add the bytes of a message, and return its code; -1 = there is none. */
static int receive_message (int fd, text *to)
{
    message_head head;
    errno = ECONNRESET;
    char *bytes =
        pxi_file_read (fd, &head, sizeof head) == sizeof head ? text_grow (to, head.size) : NULL;
    return bytes && pxi_file_read (fd, bytes, head.size) == (ssize_t)head.size ? (int)head.code
                                                                               : -1;
}

/* ---- the background process ------------------------------------------------------------------- */

/* A peer-sh that is killed sends no result. Its make then has a failed command too. */
static void answer (dry_run *run, int client)
{
    text command = {0}, shell = {0}, output = {0};
    if (call_is_ours (client) && receive_message (client, &command) >= 0) {
        const dry_run_answer kind = dry_run_ask (run, command.bytes, &shell);
        if (!shell.failed)
            send_message (client, (int)kind, shell.bytes, shell.size);
        if (kind == DRY_RUN_WAITS) {
            const int code = receive_message (client, &output);
            dry_run_resume (run, output.bytes, code < 0 ? 0 : output.size, (uint8_t)code);
        }
    }
    free (command.bytes);
    free (shell.bytes);
    free (output.bytes);
}

/* It keeps none of make's descriptors, since a reader of their pipes would wait for it. */
static _Noreturn void serve (const make_process *make, int listener)
{
    enum { LISTENER_FD = 3, CHECK_MS = 200 /* without pidfds */ };
    dry_run run;
    setsid ();
    dup2 (listener, LISTENER_FD);
    pxi_close_from (LISTENER_FD + 1);
    for (int fd = 0; fd < LISTENER_FD; fd++) {
        close (fd);
        open ("/dev/null", O_RDWR);
    }
    signal (SIGCHLD, SIG_DFL);
    struct pollfd events[] = {{.fd = LISTENER_FD, .events = POLLIN},
                              {.fd = pxi_pidfd_open (make->pid), .events = POLLIN}};
    dry_run_start (&run, make);
    while (!events[1].revents && kill (make->pid, 0) == 0) {
        if (poll (events, 2, events[1].fd < 0 ? CHECK_MS : -1) <= 0 || !events[0].revents)
            continue;
        const int client = accept4 (LISTENER_FD, NULL, NULL, SOCK_CLOEXEC);
        if (client < 0 && errno != EINTR && errno != ECONNABORTED)
            break;
        answer (&run, client);
        pxi_descriptor_close (client);
    }
    dry_run_end (&run);
    _exit (0);
}

/* The caller that gets the name starts the process, as a grandchild: a recipe that waits for all of its children must
 * not find it among them. Return 0 or an errno. */
static int start_serving (const void *context, const struct sockaddr_un *address, socklen_t size)
{
    const make_process *make = context;
    int status = 0;
    const int listener = socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const bool listens = listener >= 0 &&
                         bind (listener, (const struct sockaddr *)address, size) == 0 &&
                         listen (listener, SOMAXCONN) == 0;
    const pid_t child = listens ? fork () : -1;
    if (!child) {
        const pid_t grandchild = fork ();
        if (!grandchild)
            serve (make, listener);
        _exit (grandchild < 0 ? errno : 0);
    }
    pxi_descriptor_close (listener);
    if (child < 0)
        return errno;
    waitpid (child, &status, 0);
    return WEXITSTATUS (status);
}

/* ---- its callers ------------------------------------------------------------------------------ */

static socklen_t name_socket (const make_process *make, struct sockaddr_un *to)
{
    *to = (struct sockaddr_un){.sun_family = AF_UNIX};
    pxi_format (to->sun_path + 1, sizeof to->sun_path - 1, "peerexec-make-%s", make->name);
    return (socklen_t)(offsetof (struct sockaddr_un, sun_path) + 1 + strlen (to->sun_path + 1));
}

const char *lookup_shell (const make_process *make, const char *command, text *to, int *connection)
{
    enum { TRIES_MAX = 10000 };
    struct sockaddr_un address;
    const socklen_t size = name_socket (make, &address);
    const int fd = call_connect (&address, size, TRIES_MAX, start_serving, make);
    const int kind =
        fd >= 0 && send_message (fd, 0, command, strlen (command)) ? receive_message (fd, to) : -1;
    *connection = kind == DRY_RUN_WAITS ? fd : pxi_descriptor_close (fd);
    to->size = kind < 0 ? 0 : strlen (to->bytes);
    if (kind < 0)
        return "the process that asks make is not running. " MAKE_REMEDY;
    return kind == DRY_RUN_UNKNOWN ? to->bytes + to->size + 1 : NULL;
}

/* The caller that gets the name prints, and a background process without a dry run keeps the name. The standard error
 * of an inner make may be discarded, or lead into the result of a $(shell ...). make itself only appends to its own. */
void lookup_warn (pid_t outermost, const char *shell, const char *doubt)
{
    char path[64];
    struct sockaddr_un address;
    make_process build = {.pid = outermost};
    pxi_format (build.name, sizeof build.name, "warned-%u-%d", (unsigned)geteuid (),
                (int)outermost);
    const socklen_t size = name_socket (&build, &address);
    if (start_serving (&build, &address, size) == EADDRINUSE)
        return;
    pxi_format (path, sizeof path, "/proc/%d/fd/2", (int)outermost);
    const int fd = open (path, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    dprintf (fd < 0 ? STDERR_FILENO : fd,
             "peer-sh: warning: cannot tell which shell make would use, so %s is used: %s\n", shell,
             doubt);
    pxi_descriptor_close (fd);
}

/* Like make, this reads until all writers have closed the pipe, and only then waits for the shell. */
int lookup_run (int connection, const char *const *words)
{
    char bytes[4096];
    int ends[2];
    text output = {0};
    pxi_child child;
    pxi_child_death death;
    int error = pipe2 (ends, O_CLOEXEC) == 0 ? 0 : errno;
    if (!error) {
        error = foreground_start (&child, words, (const int[]){ends[1], -1});
        close (ends[1]);
        for (ssize_t n; (n = pxi_file_read (ends[0], bytes, sizeof bytes)) > 0;) {
            pxi_file_write (STDOUT_FILENO, bytes, (size_t)n);
            text_add (&output, bytes, (size_t)n);
        }
        close (ends[0]);
    }
    if (error)
        foreground_become (words);
    while (!pxi_child_reap (&child, &death))
        poll (&(struct pollfd){.fd = child.fd, .events = POLLIN}, 1, -1);
    pxi_child_close (&child);
    const int code = command_status (death.signal ? 0 : death.code, death.signal);
    if (!output.failed)
        send_message (connection, code, output.bytes, output.size);
    free (output.bytes);
    foreground_end (&death);
    return code;
}
