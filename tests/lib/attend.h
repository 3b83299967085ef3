/* The task's side of witness.py. */
#ifndef TESTS_ATTEND_H
#define TESTS_ATTEND_H

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

/* Report to the witness that task `number` runs on this host, and wait until it may continue. The socket is abstract:
 * each host has its own, and neither a virtual root nor a partition affects it. A task that reached it with connect ()
 * would run only at the submitter. */
static inline void attend (int number)
{
    const struct sockaddr_un address = {AF_UNIX, "\0witness"};
    const socklen_t size = offsetof (struct sockaddr_un, sun_path) + sizeof "witness";
    const int fd = socket (AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    char answer;
    if (fd < 0 || syscall (SYS_connect, fd, &address, size) != 0 ||
        dprintf (fd, "%d", number) < 0 || TEMP_FAILURE_RETRY (read (fd, &answer, 1)) != 1) {
        perror ("the witness");
        abort ();
    }
    close (fd);
}

#endif
