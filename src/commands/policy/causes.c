#include "commands/policy/causes.h"

#include <string.h>

#include "base/print.h"
#include "wire/text.h"

host_cause causes_read (const char *why, const char **detail)
{
    static const char *const beginnings[] = {"", COMMAND_SAME_HOST, COMMAND_LACKS,
                                             COMMAND_LACKS_ROOT};
    host_cause cause = CAUSE_LACKS_ROOT;
    while (strncmp (why, beginnings[cause], strlen (beginnings[cause])) != 0)
        cause--;
    if (detail)
        *detail = why + strlen (beginnings[cause]);
    return cause;
}

const char *causes_explain (const px_bystander *peer)
{
    static const char *const causes[] = {
        [PX_BYSTANDER_UNABLE] = "it cannot run the commands; see the log of its peerd",
        [PX_BYSTANDER_REFUSES] = "it does not accept programs (see peerd --programs)",
        [PX_BYSTANDER_NO_KEY] =
            "it accepts commands from other hosts and users only with a key (see --key)",
        [PX_BYSTANDER_TOO_LARGE] = "it does not accept inputs or results of this size (see peerd "
                                   "--input-mib and --result-mib)",
        [PX_BYSTANDER_SILENT] = "it did not respond"};
    if (causes_read (peer->why, NULL) == CAUSE_SAME_HOST)
        return NULL;
    if ((peer->cause == PX_BYSTANDER_UNABLE || peer->cause == PX_BYSTANDER_OLDER) && peer->why[0])
        return peer->why;
    return peer->cause < sizeof causes / sizeof *causes ? causes[peer->cause] : NULL;
}

void causes_print (char *line, size_t size, const char *host, const char *verb, const char *why)
{
    const bool lacks = causes_read (why, NULL) >= CAUSE_LACKS;
    pxi_format (line, size, "%s %s: %s%s", host, verb, lacks ? "it lacks " : "",
                why + (lacks ? strlen (COMMAND_LACKS) : 0));
}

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
