/* Tasks that need more stack than they have. A module, and a program of px_main () that runs one of them. */
#include <errno.h>
#include <peerexec/peerexec.h>
#include <string.h>
#include <unistd.h>

PX_MODULE ("deep", "1.0")

static int descend (int n)
{
    volatile char page[4000];
    page[0] = (char)n;
    return n ? descend (n - 1) + page[0] : 0;
}

static px_err recursion (px_task *task, const void *input, size_t input_size)
{
    return descend (1 << 30) ? PX_OK : PX_EFAILED;
}
PX_TASK (recursion)

/* Write first at an address far below the stack pointer. */
static px_err table (px_task *task, const void *input, size_t input_size)
{
    volatile char bytes[40 << 20];
    bytes[0] = 1;
    return bytes[0] ? PX_OK : PX_EFAILED;
}
PX_TASK (table)

/* Overflow in peerd, and take a moment elsewhere. */
static px_err in_peerd (px_task *task, const void *input, size_t input_size)
{
    if (strcmp (program_invocation_short_name, "peerd") == 0)
        return recursion (task, input, input_size);
    usleep (20000); /* it keeps its slot, so that peerd takes one */
    return PX_OK;
}
PX_TASK (in_peerd)

static px_err spread (px_task *task, const void *input, size_t input_size)
{
    px_branch branch;
    px_err err = px_branch_open (task, "deep.spread", NULL, &branch);
    for (int i = 0; i < 100 && err == PX_OK; i++)
        err = px_branch_add (branch, in_peerd, NULL, 0);
    return err == PX_OK ? px_branch_join (branch) : err;
}
PX_TASK (spread)

static int run (px_peer *peer, int argc, char **argv)
{
    px_job *job = NULL;
    px_outcome outcome = {PX_OK, NULL, 0, NULL, 0, 0};
    px_err err = px_job_submit (peer, argv[1], NULL, 0, NULL, &job);
    if (err == PX_OK)
        err = px_job_wait (job, PX_FOREVER, &outcome);
    px_job_free (&job);
    return err != PX_OK || outcome.code != PX_OK;
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, &px_module_v1, run);
}
