/* snapshot/item_stack: the size of the stacks, and the memory that they use. */
#include <criterion/criterion.h>

#include "snapshot/item_stack.h"

#define MIB ((size_t)1 << 20)

Test (item_stack, sizes_have_the_syntax_of_openmp)
{
    static const struct {
        const char *text;
        size_t size; /* 0 = invalid */
    } cases[] = {{"2000500B", 2000500},
                 {"3000 k ", 3000 << 10},
                 {" 10 M", 10 * MIB},
                 {"+20m", 20 * MIB},
                 {"64G", PXI_ITEM_STACK_MAX},
                 {"20000", 20000 << 10},
                 {"65G", 0},
                 {"0", 0},
                 {"M", 0},
                 {"-1", 0},
                 {"1.5G", 0},
                 {"64MB", 0},
                 {"1T", 0},
                 {"18446744073709551617", 0}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        size_t size = 0;
        const bool is_valid = pxi_item_stack_parse (cases[i].text, &size);
        cr_assert (is_valid == (cases[i].size > 0) && size == cases[i].size, "%s", cases[i].text);
    }
}

Test (item_stack, an_unlimited_stack_is_large_unless_address_space_is_scarce)
{
    cr_assert (pxi_item_stack_size_for (UINT64_MAX, UINT64_MAX) == 4096 * MIB);
    cr_assert (pxi_item_stack_size_for (UINT64_MAX, 100 * MIB) == 100 * MIB);
    cr_assert (pxi_item_stack_size_for (UINT64_MAX, MIB) == PXI_ITEM_STACK_MIN);
    cr_assert (pxi_item_stack_size_for (200 * MIB, 100 * MIB) == 200 * MIB);
    cr_assert (pxi_item_stack_size_for (MIB, UINT64_MAX) == PXI_ITEM_STACK_MIN);
}

static void fill (void *context)
{
    volatile char array[40 * MIB];
    for (size_t at = 0; at < sizeof array; at += 4096)
        array[at] = 1;
    *(uintptr_t *)context = (uintptr_t)__builtin_frame_address (0);
}

Test (item_stack, a_large_stack_is_reused)
{
    uintptr_t first = 0, second = 1;
    cr_assert (pxi_item_stack_raise (1024 * MIB, 1));
    pxi_item_stack_call (fill, &first);
    pxi_item_stack_call (fill, &second);
    cr_assert_eq (first, second);
}
