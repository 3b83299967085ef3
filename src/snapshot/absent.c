/* The master on CPUs for which there is no sandbox. Loops then run on the local host. */
#include "base/print.h"
#include "snapshot/master.h"

px_err pxi_master_module (pxi_module **module, char *why)
{
    *module = NULL;
    return PX_OK;
}

pxi_round_end pxi_master_run (px_peer *peer, pxi_module *module, pxi_round *round)
{
    pxi_format (round->why, sizeof round->why,
                "sending the program's memory to other hosts needs an x86-64 CPU");
    return PXI_ROUND_FAILED;
}

void pxi_master_end (pxi_master *master)
{
}

void pxi_master_free (pxi_master **master)
{
}
