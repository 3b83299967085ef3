/* Beginning and end of this folder's data. */
#include "agent/transfer/transfer.h"

#include <stdlib.h>

#include "agent/errands.h"
#include "agent/state.h"
#include "agent/transfer/state.h"
#include "store/spill.h"

bool pxi_travel_init (pxi_agent *agent)
{
    agent->travel = calloc (1, sizeof *agent->travel);
    if (!agent->travel)
        return false;
    pxi_list_init (&agent->travel->programs.brought);
    pxi_list_init (&agent->travel->programs.unpacks);
    pxi_list_init (&agent->travel->files.fetches);
    pxi_list_init (&agent->travel->files.offers);
    pxi_list_init (&agent->travel->asks.all);
    pxi_list_init (&agent->travel->relayed);
    pxi_questions_init (&agent->travel->questions);
    return true;
}

void pxi_travel_stop (pxi_agent *agent)
{
    if (!agent->travel)
        return;
    pxi_errands_fini (&agent->travel->unpacks);
    pxi_errands_fini (&agent->travel->errands);
}

void pxi_travel_fini (pxi_agent *agent)
{
    if (!agent->travel)
        return;
    pxi_programs_fini (&agent->travel->programs);
    pxi_files_fini (agent);
    pxi_asks_fini (agent);
    pxi_relayed_fini (agent);
    pxi_questions_fini (agent);
    pxi_spill_free (&agent->travel->spill);
    free (agent->travel);
}
