/* A program of px_main () that submits a task whose name is misspelt, and says no more than the error's text. It closes
 * the peer that px_main () closes. With the argument "large" it submits a task with an input of 2 MiB. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peerexec.h>

static px_err square (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}

PX_MODULE ("typo", "1.0")
PX_TASK (square)

static px_err submit_large (px_peer *peer, px_job **job)
{
    size_t size = (size_t)2 << 20;
    void *input = calloc (1, size);
    px_err err = input ? px_job_submit (peer, "typo.square", input, size, NULL, job) : PX_ENOMEM;
    free (input);
    return err;
}

static int run (px_peer *peer, int argc, char **argv)
{
    px_job *job = NULL;
    bool large = argc > 1 && strcmp (argv[1], "large") == 0;
    px_err err = large ? submit_large (peer, &job)
                       : px_job_submit (peer, "typo.squaer", NULL, 0, NULL, &job);
    fprintf (stderr, "%s\n", px_err_text (err));
    px_job_free (&job);
    px_peer_close (&peer, 0);
    return err != PX_OK;
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, &px_module_v1, run);
}
