/* Each ssh turns the terminal's echo off for its prompt, and restores it afterwards. With two prompts at once, the
 * first answer would turn the echo on for the second. So ssh runs peer-up as its SSH_ASKPASS helper (OpenSSH 8.4 or
 * later), which also covers jump hosts and launchers that call ssh. Logins without prompts stay parallel.
 *
 * A helper connects to a socket of the main process, which accepts one connection at a time and sends a byte to grant
 * the turn. The answer goes from the terminal to ssh, and never passes through that socket. */
#include "peer-up/prompts.h"

#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <termios.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/print.h"
#include "cli/executor.h"
#include "peer-up/waits.h"

#define VARIABLE "PEEREXEC_PROMPTS" /* the abstract name of the socket */
enum { RESTORE_MS = 5000, ANSWER_SIZE = 1024 };

static int listener = -1;
static int asking = -1; /* the connection of the helper that has the turn */

static int open_terminal (void)
{
    return open ("/dev/tty", O_RDWR | O_CLOEXEC);
}

/* Return the id of this network namespace, to which abstract names belong. */
static uint64_t own_network (void)
{
    struct stat status;
    return stat ("/proc/self/ns/net", &status) == 0 ? status.st_ino : 0;
}

static struct sockaddr_un address_of (const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    pxi_format (address.sun_path + 1, sizeof address.sun_path - 1, "%s", name);
    return address;
}

/* ---- the main process ------------------------------------------------------------------------- */

const char *prompts_redirect (void)
{
    static char commands[PATH_MAX + 192];
    char self[PATH_MAX], name[64];
    const int terminal = open_terminal ();
    pxi_descriptor_close (terminal);
    if (terminal < 0 || getenv ("SSH_ASKPASS_REQUIRE"))
        return "";
    if (listener >= 0 || !sibling_find ("peer-up", self) || strchr (self, '\''))
        return commands;
    pxi_format (name, sizeof name, "%" PRIu64 "-peer-up-%" PRIx64, own_network (),
                pxi_system_seed ());
    const struct sockaddr_un address = address_of (name);
    listener = socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (listener >= 0 && bind (listener, (const struct sockaddr *)&address, sizeof address) == 0 &&
        listen (listener, SOMAXCONN) == 0)
        pxi_format (commands, sizeof commands,
                    "export SSH_ASKPASS='%s' SSH_ASKPASS_REQUIRE=force " VARIABLE "=%s;", self,
                    name);
    else
        listener = pxi_descriptor_close (listener);
    return commands;
}

void prompts_wait (void)
{
    waits_add (asking >= 0 ? asking : listener, POLLIN);
}

void prompts_step (void)
{
    struct ucred helper;
    if (waits_found (asking, POLLIN))
        asking = pxi_descriptor_close (asking);
    else if (asking < 0 && waits_found (listener, POLLIN) &&
             (asking = accept4 (listener, NULL, NULL, SOCK_CLOEXEC)) >= 0 &&
             (getsockopt (asking, SOL_SOCKET, SO_PEERCRED, &helper, &(socklen_t){sizeof helper}) ||
              helper.uid != geteuid () || send (asking, "", 1, MSG_NOSIGNAL) != 1))
        asking = pxi_descriptor_close (asking);
}

bool prompts_are_open (void)
{
    return asking >= 0;
}

void prompts_end (void)
{
    listener = pxi_descriptor_close (listener);
    if (asking >= 0 && shutdown (asking, SHUT_WR) == 0)
        poll (&(struct pollfd){.fd = asking, .events = POLLIN}, 1, RESTORE_MS);
    asking = pxi_descriptor_close (asking);
}

/* ---- a helper --------------------------------------------------------------------------------- */

bool prompts_is_helper (void)
{
    return getenv (VARIABLE) != NULL;
}

/* Read a line. False: the terminal has closed, or one of the other two descriptors has become readable. */
static bool read_answer (int terminal, int turn, int signals, char answer[ANSWER_SIZE])
{
    struct pollfd fds[] = {{.fd = terminal, .events = POLLIN},
                           {.fd = turn, .events = POLLIN},
                           {.fd = signals, .events = POLLIN}};
    for (size_t size = 0;;) {
        char byte;
        if (poll (fds, 3, -1) < 0 || fds[1].revents || fds[2].revents ||
            read (terminal, &byte, 1) != 1)
            return false;
        if (byte == '\n' || byte == '\r')
            return true;
        if (size + 1 < ANSWER_SIZE)
            answer[size++] = byte;
    }
}

static bool ask_on (int terminal, int turn, const char *prompt, bool is_secret,
                    char answer[ANSWER_SIZE])
{
    struct termios before, quiet;
    sigset_t ending;
    sigemptyset (&ending);
    sigaddset (&ending, SIGINT);
    sigaddset (&ending, SIGQUIT);
    sigaddset (&ending, SIGTERM);
    sigprocmask (SIG_BLOCK, &ending, NULL);
    prctl (PR_SET_PDEATHSIG, SIGTERM);
    if (tcgetattr (terminal, &before) != 0)
        return false;
    quiet = before;
    quiet.c_lflag &= is_secret ? ~(tcflag_t)(ECHO | ECHONL) : ~(tcflag_t)0;
    if (tcsetattr (terminal, TCSAFLUSH, &quiet) != 0)
        return false;
    const int signals = signalfd (-1, &ending, SFD_CLOEXEC);
    dprintf (terminal, "%s", prompt);
    const bool has_answer = read_answer (terminal, turn, signals, answer);
    if (is_secret || !has_answer)
        dprintf (terminal, "\n");
    tcsetattr (terminal, TCSAFLUSH, &before); /* the shell must not get half a password */
    pxi_descriptor_close (signals);
    return has_answer;
}

/* ssh takes a failure of its helper for an empty password, and would send that. So end ssh, as Ctrl-C would. */
static int cancel (pid_t ssh)
{
    if (getppid () == ssh)
        kill (ssh, SIGTERM);
    return EXIT_FAILURE;
}

int prompts_ask (const char *prompt)
{
    char answer[ANSWER_SIZE] = "", granted;
    const char *name = getenv (VARIABLE), *kind = getenv ("SSH_ASKPASS_PROMPT");
    const pid_t ssh = getppid ();
    const int terminal = open_terminal ();
    if (!name || terminal < 0)
        return EXIT_FAILURE;
    if (kind && strcmp (kind, "none") == 0) /* a notice, such as to touch a security key */
        return dprintf (terminal, "%s\n", prompt) < 0;
    const struct sockaddr_un address = address_of (name);
    /* If the launcher has entered another namespace, the socket is out of reach, and the helper asks at once. */
    const bool is_queued = strtoull (name, NULL, 10) == own_network ();
    const int turn = is_queued ? socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0) : -1;
    if (is_queued &&
        (turn < 0 || connect (turn, (const struct sockaddr *)&address, sizeof address) != 0 ||
         read (turn, &granted, 1) != 1))
        return cancel (ssh);
    const bool is_secret = !kind && !strstr (prompt, "(yes/no") && !strstr (prompt, "type 'yes'");
    if (getppid () != ssh || !ask_on (terminal, turn, prompt, is_secret, answer))
        return cancel (ssh);
    const bool has_failed = dprintf (STDOUT_FILENO, "%s\n", answer) < 0;
    explicit_bzero (answer, sizeof answer);
    return has_failed;
}

void prompts_forget (void)
{
    if (!prompts_is_helper ())
        return;
    unsetenv (VARIABLE);
    unsetenv ("SSH_ASKPASS");
    unsetenv ("SSH_ASKPASS_REQUIRE");
}
