/* The data of one core from beginning to end, and which file handles which word of a DATA message. */
#include "core/data/state.h"

bool pxi_data_init (pxi_core *core)
{
    pxi_core_data *data = core->data;
    pxi_map *maps[] = {&data->recipes, &data->wanted, &data->branches, &data->reads};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_init (maps[i], PXI_DATA_MAX, core->config.seed);
    pxi_map_init (&data->held, 2 * PXI_DATA_MAX, core->config.seed); /* for others, and our own */
    PXI_LISTS_INIT (&data->all_branches, &data->owners, &data->all_reads, &data->copies,
                    &data->changed);
    return pxi_relay_init (core);
}

void pxi_data_free_all (pxi_core *core)
{
    pxi_core_data *data = core->data;
    pxi_recipe_free_all (core);
    pxi_hold_free_all (core);
    pxi_read_free_all (core);
    pxi_relay_free_all (core);
    pxi_map *maps[] = {&data->recipes, &data->held, &data->wanted, &data->branches, &data->reads};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++)
        pxi_map_fini (maps[i]);
}

void pxi_data_receive (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    const bool is_of_piece =
        message->data.word >= PXI_DATA_WANT || pxi_message_is_relayed (message);
    if (is_of_piece && !core->data->relay)
        pxi_core_forget (core, message->blob);
    else if (message->data.word == PXI_DATA_HOLD)
        pxi_recipe_listed (core, from, &message->data);
    else if (message->data.word == PXI_DATA_DROP)
        pxi_hold_answered (core, from, &message->data);
    else if (message->data.word == PXI_DATA_WANT || message->data.word == PXI_DATA_GOT)
        pxi_tracker_message (core, from, &message->data);
    else if (is_of_piece)
        pxi_relay_message (core, from, message);
    else
        pxi_read_message (core, from, message);
}
