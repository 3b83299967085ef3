/* Two nested loops whose inner tasks ask a server that slows down with many clients (bench/scripts/contention.py).
 *
 *     contended ADDRESS PORT [OUTER [INNER]] */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

enum { ITEMS_MAX = 64 };

typedef struct query {
    struct sockaddr_in server;
    int number, n_inner;
} query;

PX_TYPED_TASK (inner, query, int)
static px_err inner (px_task *task, const query *asked, int *result)
{
    char answer[16];
    const int fd = socket (AF_INET, SOCK_STREAM, 0);
    const int is_answered =
        connect (fd, (const struct sockaddr *)&asked->server, sizeof asked->server) == 0 &&
        write (fd, "ask\n", 4) == 4 && read (fd, answer, sizeof answer) > 0;
    close (fd);
    *result = asked->number;
    return is_answered ? PX_OK : px_task_fail (task, "the server does not answer");
}

static int fill (query *all, int n, const query *like)
{
    for (int i = 0; i < n; i++)
        all[i] = (query){like->server, like->number * ITEMS_MAX + i, like->n_inner};
    return n;
}

static int add (const int *results, int n)
{
    int sum = 0;
    for (int i = 0; i < n; i++)
        sum += results[i];
    return sum;
}

PX_TYPED_TASK (outer, query, int)
static px_err outer (px_task *task, const query *asked, int *sum)
{
    query all[ITEMS_MAX] = {0};
    int results[ITEMS_MAX];
    const int n = fill (all, asked->n_inner, asked);
    PX_TRY (PX_MAP (task, inner, all, n, results));
    *sum = add (results, n);
    return PX_OK;
}

static int read_number (int argc, char **argv, int at, int standard)
{
    return at < argc ? (int)strtol (argv[at], NULL, 10) : standard;
}

static int run (px_peer *peer, int argc, char **argv)
{
    query all[ITEMS_MAX] = {0};
    int sums[ITEMS_MAX];
    const int n = read_number (argc, argv, 3, 6);
    query first = {.server = {.sin_family = AF_INET,
                              .sin_port = htons ((uint16_t)read_number (argc, argv, 2, 0))},
                   .n_inner = read_number (argc, argv, 4, 8)};
    if (argc < 3 || inet_pton (AF_INET, argv[1], &first.server.sin_addr) != 1 || n < 1 ||
        n > ITEMS_MAX || first.n_inner < 1 || first.n_inner > ITEMS_MAX) {
        fprintf (stderr, "usage: contended ADDRESS PORT [OUTER [INNER]], with 1 to %d items\n",
                 ITEMS_MAX);
        return 2;
    }
    PX_TRY (PX_MAP (peer, outer, all, fill (all, n, &first), sums));
    printf ("%d\n", add (sums, n));
    return 0;
}
PX_PROGRAM ("contended", run)
