/* A program of px_main () whose tasks lie in a library, so that peerd can load them, too. */
#include <peerexec/peerexec.h>
#include <stdio.h>

const px_module_def *talks_module (void);

static void count (void *context, const px_output *output)
{
    *(size_t *)context += output->text_size;
}

/* With an argument the program takes what its tasks print, and says how much it was. */
static int run (px_peer *peer, int argc, char **argv)
{
    px_job *job = NULL;
    px_outcome outcome = {PX_OK, NULL, 0, NULL, 0, 0};
    size_t n_taken = 0;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.output = argc > 1 ? count : NULL;
    options.output_context = &n_taken;
    px_err err = px_job_submit (peer, "talks.all", NULL, 0, &options, &job);
    if (err == PX_OK)
        err = px_job_wait (job, PX_FOREVER, &outcome);
    px_job_free (&job);
    if (argc > 1)
        printf ("%s%zu\n", argv[1], n_taken);
    return err != PX_OK || outcome.code != PX_OK;
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, talks_module (), run);
}
