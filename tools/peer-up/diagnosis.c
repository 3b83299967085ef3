/* ssh exits with 255 after any failure, so only its messages tell failures apart. They are never translated. */
#include "peer-up/diagnosis.h"

#include <string.h>

#include "base/print.h"

static const struct {
    const char *text;
    failure kind;
} SIGNS[] = {
    {"Permission denied (", FAILURE_DENIED},
    {"Permission denied, please try again", FAILURE_DENIED},
    {"Too many authentication failures", FAILURE_DENIED},
    {"Host key verification failed", FAILURE_DENIED},
    {"Temporary failure in name resolution", FAILURE_DROPPED},
    {"Could not resolve hostname", FAILURE_UNREACHABLE},
    {"Connection reset", FAILURE_DROPPED},
    {"ssh: connect to host", FAILURE_UNREACHABLE},
    {"open failed: ", FAILURE_UNREACHABLE},
    {"_exchange_identification", FAILURE_DROPPED},
    {"banner exchange", FAILURE_DROPPED},
    {"Connection closed", FAILURE_DROPPED},
    {"closed by remote host", FAILURE_DROPPED},
    {"Broken pipe", FAILURE_DROPPED},
    {"Timeout, server", FAILURE_DROPPED},
};

static failure kind_of (const char *line)
{
    for (size_t i = 0; i < sizeof SIGNS / sizeof *SIGNS; i++) {
        if (strstr (line, SIGNS[i].text))
            return SIGNS[i].kind;
    }
    return FAILURE_OTHER;
}

static bool is_summary (const char *line)
{
    return strncmp (line, "srun: error:", strlen ("srun: error:")) == 0 ||
           strncmp (line, "Connection to ", strlen ("Connection to ")) == 0;
}

/* The cause is the last line of the most serious kind, unless that line is a launcher's own summary. */
static void take_line (diagnosis *of)
{
    const failure kind = kind_of (of->line);
    if (of->line[0] && kind >= of->kind && !(of->cause[0] && is_summary (of->line)))
        pxi_format (of->cause, sizeof of->cause, "%s",
                    strstr (of->line, "version `GLIBC")
                        ? "its glibc is too old for your build of peerexec: install peerexec's "
                          "relocatable archive on the local host (see docs/guides/ssh.md)"
                        : of->line);
    of->kind = kind > of->kind ? kind : of->kind;
    of->line[0] = '\0';
}

void diagnosis_add (diagnosis *to, const char *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        const size_t used = strlen (to->line);
        if (bytes[i] == '\n' || bytes[i] == '\r') {
            take_line (to);
        } else if (used + 1 < sizeof to->line) {
            to->line[used] = bytes[i];
            to->line[used + 1] = '\0';
        }
    }
}

void diagnosis_set (diagnosis *of, const char *cause)
{
    pxi_format (of->cause, sizeof of->cause, "%s", cause);
    of->kind = FAILURE_OURS;
}

void diagnosis_clear (diagnosis *of)
{
    of->kind = FAILURE_OTHER;
    of->cause[0] = '\0';
}
