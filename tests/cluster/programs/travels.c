/* A program that no host has seen: it is compiled during the test, each time as another BUILD. It prints which peers
 * worked for it, and how long after the program's start each began: the clock is the same on all hosts of the test. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../../lib/unwatched.h"

PX_MODULE ("travels", "1")

enum { PIECES = 16, PIECE_MS = 100, ROUNDS_MAX = 40, PEERS_MAX = 8, WEIGHT = 2 << 20 };

static const unsigned char weight[WEIGHT] = {BUILD, 1};

typedef struct piece_result {
    uint64_t begun_ns;
    unsigned build;
    char name[PX_NAME_SIZE_MAX + 1];
} piece_result;

static px_err piece (px_task *task, const void *input, size_t input_size)
{
    const volatile unsigned char *all = weight;
    piece_result result = {.begun_ns = px_now_ns (), .build = all[0]};
    snprintf (result.name, sizeof result.name, "%s", px_task_peer_name (task));
    if (!strcmp (result.name, "old")) /* as if its processor lacked an instruction */
#ifdef __x86_64__
        __asm__ volatile(".byte 0x06");
#else
        __asm__ volatile(".long 0");
#endif
    while (getenv ("HELD") && getchar () != EOF) /* only the submitter has this variable */
        continue;
    while (px_now_ns () < result.begun_ns + PIECE_MS * 1000000)
        usleep (1000);
    return px_task_return (task, &result, sizeof result);
}
PX_TASK (piece)

/* Until so many peers have worked: who is there later, on a loaded host, still counts. */
static px_err all (px_task *task, const void *input, size_t input_size)
{
    char items[PIECES] = {0};
    piece_result results[PIECES], of_peers[PEERS_MAX] = {0};
    const int n_wanted = input_size == sizeof (int) ? *(const int *)input : 1;
    for (int round = 0, n = 0; round == 0 || (round < ROUNDS_MAX && n < n_wanted); round++) {
        px_err err =
            px_map (task, "travels.items", piece, items, 1, PIECES, results, sizeof *results);
        if (err != PX_OK)
            return err;
        for (int i = 0; i < PIECES; i++) {
            int at = 0;
            while (at < n && strcmp (of_peers[at].name, results[i].name) != 0)
                at++;
            if (at == n && n < PEERS_MAX)
                of_peers[n++] = results[i];
            else if (at < n && results[i].begun_ns < of_peers[at].begun_ns)
                of_peers[at] = results[i];
        }
    }
    return px_task_return (task, of_peers, sizeof of_peers);
}
PX_TASK (all)

static uint64_t start_ns;
PX_SCRATCH (start_ns); /* code with an unknown instruction may read any variable */

static int run (px_peer *peer, int argc, char **argv)
{
    piece_result of_peers[PEERS_MAX];
    int n_wanted = argc > 1 ? atoi (argv[1]) : 1;
    if (px_job_run (peer, "travels.all", &n_wanted, sizeof n_wanted, of_peers, sizeof of_peers,
                    NULL) != PX_OK)
        return 1;
    for (int i = 0; i < PEERS_MAX && of_peers[i].name[0]; i++)
        printf ("%s %u %u\n", of_peers[i].name, of_peers[i].build,
                (unsigned)((of_peers[i].begun_ns - start_ns) / 1000000));
    return 0;
}

int main (int argc, char **argv)
{
    start_ns = px_now_ns ();
    return px_main (argc, argv, &px_module_v1, run);
}
