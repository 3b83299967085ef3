#include "commands/protocol/label.h"

#include "base/print.h"
#include "commands/protocol/protocol.h"
#include "wire/description.h"

void label_add (text *notes, uint64_t number, const char *input, size_t size)
{
    char head[sizeof PXI_LABEL + 24];
    _Static_assert(sizeof (command_head) == PXI_LABEL_AT, "notes follow the head");
    pxi_format (head, sizeof head, PXI_LABEL "%llu ", (unsigned long long)number);
    text_put (notes, head);
    for (size_t i = 0; i < size && i < PXI_INPUT_SIZE; i++)
        text_add (notes, input[i] ? input + i : " ", input[i] || i + 1 < size);
    text_add (notes, "", 1);
}
