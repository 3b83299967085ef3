#include "commands/policy/causes.h"

#include <string.h>

void causes_last_words (const command_result *of, char why[LIMITS_WHY_SIZE])
{
    const char *errors = (const char *)(of + 1) + of->output_size;
    size_t size = of->error_size;
    while (size && errors[size - 1] == '\n')
        size--;
    const char *newline = memrchr (errors, '\n', size);
    const char *line = newline ? newline + 1 : errors;
    pxi_text_clean (why, LIMITS_WHY_SIZE - 1, line, size - (size_t)(line - errors));
}
