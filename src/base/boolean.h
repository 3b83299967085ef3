/* Yes or no, as people write it in configuration files and on command lines. */
#ifndef PXI_BASE_BOOLEAN_H
#define PXI_BASE_BOOLEAN_H

#include <stdbool.h>
#include <stddef.h>
#include <strings.h>

/* Read true, yes, on or 1, or false, no, off or 0, in any case. False: the text is none of these. */
static inline bool pxi_boolean_read (const char *text, bool *value)
{
    static const char *const words[] = {"false", "true", "no", "yes", "off", "on", "0", "1"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (strcasecmp (text, words[i]) == 0) {
            *value = i % 2 != 0;
            return true;
        }
    }
    return false;
}

#endif
