/* A program or module whose tasks need files that came with it: a table, and a library that no host has. It prints what
 * each peer found there. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../../lib/unwatched.h"

PX_MODULE ("carries", "1")

#ifndef PIECE_MS
#define PIECE_MS 50
#endif
enum { PIECES = 16, ROUNDS_MAX = 200, TEXT_SIZE = 1000 };

int helps (void); /* of the library */

typedef struct finding {
    char peer[PX_NAME_SIZE_MAX + 1], text[100];
    int helped;
} finding;

/* The program that reads the file is none of this task's: it opens the path by itself. */
static void read_table (px_task *task, char *text, size_t size)
{
    char command[PX_PATH_SIZE + 10];
    const char *path = px_task_file (task, "table.txt");
    snprintf (text, size, "none\n");
    snprintf (command, sizeof command, "cat '%s'", path ? path : "");
    FILE *file = path ? popen (command, "r") : NULL;
    if (file && !fgets (text, (int)size, file))
        snprintf (text, size, "%s cannot be read\n", path);
    if (file)
        pclose (file);
}

static px_err piece (px_task *task, const void *input, size_t input_size)
{
    uint64_t until_ns = px_now_ns () + PIECE_MS * UINT64_C (1000000);
    finding found = {.helped = helps ()};
    snprintf (found.peer, sizeof found.peer, "%s", px_task_peer_name (task));
    read_table (task, found.text, sizeof found.text);
    while (getenv ("HELD") && getchar () != EOF) /* only the submitter has this variable */
        continue;
    while (px_now_ns () < until_ns)
        usleep (1000);
    return px_task_return (task, &found, sizeof found);
}
PX_TASK (piece)

/* Until so many peers have worked: the input is their number, as a digit. */
static px_err all (px_task *task, const void *input, size_t input_size)
{
    char items[PIECES] = {0}, text[TEXT_SIZE] = "";
    finding found[PIECES];
    int n = 0, n_wanted = input_size ? *(const char *)input - '0' : 1;
    for (int round = 0; round == 0 || (round < ROUNDS_MAX && n < n_wanted); round++) {
        px_err err = px_map (task, "carries.items", piece, items, 1, PIECES, found, sizeof *found);
        if (err != PX_OK)
            return err;
        for (int i = 0; i < PIECES; i++) {
            char line[200];
            snprintf (line, sizeof line, "%.31s %d %.99s", found[i].peer, found[i].helped,
                      found[i].text);
            if (strstr (text, line))
                continue;
            strncat (text, line, sizeof text - strlen (text) - 1);
            n++;
        }
    }
    return px_task_return (task, text, sizeof text);
}
PX_TASK (all)

#ifdef PROGRAM
static int run (px_peer *peer, int argc, char **argv)
{
    char text[TEXT_SIZE];
    size_t size = argc > 1 ? strlen (argv[1]) : 0;
    if (px_job_run (peer, "carries.all", argc > 1 ? argv[1] : NULL, size, text, sizeof text,
                    NULL) != PX_OK)
        return 1;
    fputs (text, stdout);
    return 0;
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, &px_module_v1, run);
}
#endif
