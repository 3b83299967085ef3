/* For CPUs whose code cannot be read here. Each task then counts as using all variables. */
#include "module/variables/code.h"

bool pxi_code_references (const pxi_code *code, pxi_reference_fn *take, void *context)
{
    return false;
}

uintptr_t pxi_code_stub (const uint8_t *stub)
{
    return 0;
}

bool pxi_code_decode (uintptr_t at, uintptr_t end, pxi_instruction *decoded)
{
    return false;
}
