/* The master on CPUs for which there is no sandbox. No round opens, so loops run on the local host. */
#include "base/print.h"
#include "snapshot/round.h"
#include "snapshot/sandbox/sandbox.h"

px_err pxi_master_module (pxi_module **module, char *why)
{
    *module = NULL;
    return PX_OK;
}

bool pxi_master_open (pxi_round *round)
{
    round->end = PXI_ROUND_FAILED;
    pxi_format (round->why, sizeof round->why,
                "sending the program's memory to other hosts needs an x86-64 CPU");
    return false;
}

void pxi_master_end (pxi_master *master)
{
}

void pxi_master_free (pxi_master **master)
{
}

void pxi_master_close (pxi_round *round)
{
}

void pxi_master_finish (pxi_round *round)
{
}

pxi_survey pxi_master_survey (const pxi_call *outermost, uint64_t passed_ns)
{
    return (pxi_survey){0};
}

void pxi_master_withdraw (const pxi_call *outermost)
{
}

void pxi_master_note_threads (const pxi_module *module)
{
}

void pxi_master_draw (const pxi_round *round)
{
}

void pxi_round_work (pxi_round *round)
{
}

bool pxi_round_has_work (pxi_round *round)
{
    return false;
}

bool pxi_round_recall (pxi_round *round)
{
    return false;
}

uint64_t pxi_round_watch_flags (pxi_round *round)
{
    return PX_FOREVER;
}

bool pxi_round_is_over (pxi_round *round)
{
    return true;
}

px_err pxi_sandbox_run_loop (const px_loop *def, void **total)
{
    return PX_ESTATE;
}
