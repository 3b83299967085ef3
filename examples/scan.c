/* Tasks that share a bottleneck, so that more workers are slower: each scans one file of a file server.
 *
 *     ./scan [FILES [ADDRESS]]      ADDRESS: of this host, for tasks on other hosts; default 127.0.0.1
 *
 * The server is a thread of this program, and models one disk with a read-ahead cache for CACHED open files. With more
 * readers, they evict each other's data, and every block costs a seek. docs/guides/tuning.md finds the best branch
 * number. */
#include <arpa/inet.h>
#include <errno.h>
#include <peerexec/peerexec.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { CACHED = 6, BLOCKS = 10, SEEK_US = 1500, WORK_US = 4000, FILES_MAX = 100000 };

typedef struct request {
    int file, block;
} request;

static struct sockaddr_in server = {.sin_family = AF_INET};
PX_GLOBAL (server);

static void *serve (void *socket_p)
{
    int fd = *(int *)socket_p, files[CACHED] = {0};
    long used[CACHED] = {0}, now = 0;
    struct sockaddr_in client;
    socklen_t size = sizeof client;
    request asked;
    while (recvfrom (fd, &asked, sizeof asked, 0, (struct sockaddr *)&client, &size) > 0) {
        int at = 0; /* the file's entry, or else the least recently used one */
        for (int i = 0; i < CACHED && files[at] != asked.file; i++)
            at = files[i] == asked.file || used[i] < used[at] ? i : at;
        if (files[at] != asked.file)
            usleep (SEEK_US);
        files[at] = asked.file;
        used[at] = asked.block < BLOCKS - 1 ? ++now : 0;
        long content = (long)asked.file * asked.block % 97;
        sendto (fd, &content, sizeof content, 0, (struct sockaddr *)&client, size);
    }
    return NULL;
}

/* With a timeout, recv () fails with EINTR when a suspended task resumes. */
static int receive (int fd, long *content)
{
    ssize_t size;
    while ((size = recv (fd, content, sizeof *content, 0)) < 0 && errno == EINTR)
        continue;
    return size > 0;
}

PX_TYPED_TASK (file, int, long)
static px_err file (px_task *task, const int *number, long *sum)
{
    const struct timeval patience = {.tv_sec = 5};
    int fd = socket (AF_INET, SOCK_DGRAM, 0);
    int is_read = setsockopt (fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) == 0 &&
                  connect (fd, (struct sockaddr *)&server, sizeof server) == 0;
    *sum = 0;
    for (request asked = {*number, 0}; is_read && asked.block < BLOCKS; asked.block++) {
        long content = 0;
        is_read = send (fd, &asked, sizeof asked, 0) > 0 && receive (fd, &content);
        usleep (WORK_US);
        *sum += content;
    }
    close (fd);
    return is_read ? PX_OK
                   : px_task_fail (task, "the server does not answer: give this host's address");
}

static int run (px_peer *peer, int argc, char **argv)
{
    static int numbers[FILES_MAX], fd;
    static long sums[FILES_MAX];
    int n = argc > 1 ? atoi (argv[1]) : 240;
    long total = 0;
    socklen_t size = sizeof server;
    pthread_t thread;
    fd = socket (AF_INET, SOCK_DGRAM, 0);
    if (n < 1 || n > FILES_MAX ||
        inet_pton (AF_INET, argc > 2 ? argv[2] : "127.0.0.1", &server.sin_addr) != 1 ||
        bind (fd, (struct sockaddr *)&server, size) != 0 ||
        getsockname (fd, (struct sockaddr *)&server, &size) != 0 ||
        pthread_create (&thread, NULL, serve, &fd) != 0) {
        fprintf (stderr, "usage: scan [FILES, 1 to %d [IPv4 ADDRESS of this host]]\n", FILES_MAX);
        return 2;
    }
    pthread_detach (thread);
    for (int i = 0; i < n; i++)
        numbers[i] = i + 1;
    PX_TRY (PX_MAP (peer, file, numbers, n, sums));
    for (int i = 0; i < n; i++)
        total += sums[i];
    printf ("%ld\n", total);
    return 0;
}
PX_PROGRAM ("scan", run)
