/* Sums the numbers below 64 in a tree of tasks. Prints the sum, and the host that ran the last leaf. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <sys/utsname.h>

typedef struct {
    long sum;
    struct utsname host;
} total;

PX_TYPED_TASK (add, px_range, total)
static px_err add (px_task *task, const px_range *range, total *result)
{
    if (range->end - range->begin == 1) {
        result->sum = (long)range->begin;
        return uname (&result->host) == 0 ? PX_OK : px_task_fail (task, "uname () has failed");
    }
    const uint64_t middle = (range->begin + range->end) / 2;
    const px_range halves[2] = {{range->begin, middle}, {middle, range->end}};
    total totals[2];
    PX_TRY (PX_MAP (task, add, halves, 2, totals));
    *result = totals[1];
    result->sum += totals[0].sum;
    return PX_OK;
}

static int run (px_peer *peer, int argc, char **argv)
{
    const px_range all = {0, 64};
    total result;
    PX_TRY (PX_RUN (peer, add, all, &result));
    printf ("%ld %s\n", result.sum, result.host.nodename);
    return 0;
}
PX_PROGRAM ("tree", run)
