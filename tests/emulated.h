/* qemu-user ignores most advice on memory and the limits on it, and its posix_spawn () cannot report a failed exec. */
#ifndef TESTS_EMULATED_H
#define TESTS_EMULATED_H

#include <criterion/criterion.h>
#include <stdlib.h>

static inline void skip_if_emulated (void)
{
    if (getenv ("PX_TEST_EMULATED"))
        cr_skip_test ("qemu-user does not emulate this");
}

#endif
