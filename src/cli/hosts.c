/* The second namespace is held by a descriptor: no process has to live in it, and no name is left behind. */
#include "cli/hosts.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "cli/output.h"

static int second = -1; /* of this process: the namespace */

static bool write_text (const char *path, const char *text)
{
    int fd = open (path, O_WRONLY | O_CLOEXEC);
    bool written = fd >= 0 && pxi_file_write (fd, text, strlen (text));
    if (fd >= 0)
        close (fd);
    return written;
}

/* A user who is not root may make networks in a user namespace, where he is. */
static bool become_root (void)
{
    char users[32], groups[32];
    snprintf (users, sizeof users, "0 %u 1", (unsigned)geteuid ());
    snprintf (groups, sizeof groups, "0 %u 1", (unsigned)getegid ());
    return geteuid () == 0 ||
           (unshare (CLONE_NEWUSER) == 0 && write_text ("/proc/self/setgroups", "deny") &&
            write_text ("/proc/self/uid_map", users) && write_text ("/proc/self/gid_map", groups));
}

/* A process that runs `ip`, in the second namespace or here. */
static bool ip (bool there, const char *const *arguments)
{
    int status = -1;
    pid_t child = fork ();
    if (child == 0) {
        if (!there || hosts_enter_second ())
            execvp ("ip", (char *const *)arguments);
        fprintf (stderr, "ip: %s%s\n", strerror (errno),
                 errno == ENOENT ? " (install the package iproute2)" : "");
        _exit (127);
    }
    return child > 0 && waitpid (child, &status, 0) == child && status == 0;
}

#define IP(there, ...) ip (there, (const char *const[]){"ip", __VA_ARGS__, NULL})

static bool join (void)
{
    char path[64];
    snprintf (path, sizeof path, "/proc/%ld/fd/%d", (long)getpid (), second);
    return IP (false, "link", "set", "lo", "up") && IP (true, "link", "set", "lo", "up") &&
           IP (false, "link", "add", "here", "type", "veth", "peer", "name", "there") &&
           IP (false, "link", "set", "there", "netns", path) &&
           IP (false, "addr", "add", HOSTS_HERE "/24", "dev", "here") &&
           IP (true, "addr", "add", HOSTS_THERE "/24", "dev", "there") &&
           IP (false, "link", "set", "here", "up") && IP (true, "link", "set", "there", "up");
}

bool hosts_make (const char *program)
{
    if (!become_root () || unshare (CLONE_NEWNET) != 0 ||
        (second = open ("/proc/self/ns/net", O_RDONLY | O_CLOEXEC)) < 0 ||
        unshare (CLONE_NEWNET) != 0)
        output_tell ("%s: --hosts: cannot create network namespaces (try as root): %s\n", program,
                     strerror (errno));
    else if (!join ())
        output_tell (
            "%s: --hosts: cannot connect the two network namespaces; see the error of 'ip' above\n",
            program);
    else
        return true;
    return false;
}

bool hosts_enter_second (void)
{
    return setns (second, CLONE_NEWNET) == 0;
}
