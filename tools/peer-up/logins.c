#include "peer-up/logins.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/print.h"
#include "base/text.h"
#include "cli/output.h"
#include "core/limits.h"
#include "peer-up/waits.h"

enum {
    FILE_SIZE_MAX = 1 << 20,
    LOGINS_MAX = PXI_VIEW_MAX - 1,
    ENTRY_SIZE = 1024,
    LAUNCHER_SIZE = 4 * ENTRY_SIZE
};
#define BLANKS " \t\r"
#define DIGITS "0123456789"

static char *copy_of (const char *text)
{
    return strcpy (must_resize (NULL, strlen (text) + 1), text);
}

/* The host is passed as an argument, so the shell never reads it. */
static char *launcher_of (const char *command)
{
    char *made = must_resize (NULL, 2 * strlen (command) + sizeof " \"$1\""), *to = made;
    for (const char *at = command; *at; at++) {
        if (at[0] == '{' && at[1] == '}')
            to = stpcpy (to, "\"$1\""), at++;
        else
            *to++ = *at;
    }
    strcpy (to, strstr (command, "{}") ? "" : " \"$1\"");
    return made;
}

/* Remove ":PORT" and the brackets of an IPv6 address from a host. Return the port; NULL = none. */
static const char *split_port (char *host)
{
    char *colon = strrchr (host, ':'), *open = strchr (host, '['), *close = strrchr (host, ']');
    const bool has_port = colon && colon[1] && !colon[1 + strspn (colon + 1, DIGITS)] &&
                          (close ? close + 1 == colon : strchr (host, ':') == colon);
    if (has_port)
        *colon = '\0';
    if (open && close && open < close && !close[1]) {
        *close = '\0';
        memmove (open, open + 1, strlen (open));
    }
    return has_port ? colon + 1 : NULL;
}

static bool contains (const logins *in, const login *wanted)
{
    for (uint32_t i = 0; i < in->n; i++) {
        if (!strcmp (in->all[i].host, wanted->host) &&
            !strcmp (in->all[i].launcher, wanted->launcher))
            return true;
    }
    return false;
}

/* Return what is wrong with the entry; NULL = nothing. */
static const char *add_entry (logins *to, char *entry)
{
    char command[LAUNCHER_SIZE];
    login added = {.slots = to->slots, .transport = to->transport};
    const size_t n_digits = strspn (entry, DIGITS);
    if (n_digits && entry[n_digits] == '/') {
        const unsigned long slots = strtoul (entry, NULL, 10);
        if (!slots || slots > PXI_SLOTS_MAX)
            return "the number of slots must be 1 to 1024";
        added.slots = (uint32_t)slots;
        entry += n_digits + 1;
    }
    if (strcmp (entry, ":") == 0) {
        to->has_local = true;
        return added.slots == to->slots ? NULL : "this host takes no number: use -j or --px-slots";
    }
    char *blank = strrchr (entry, ' '), *host = blank ? blank + 1 : entry;
    if (!*host || *host == '-' || *host == '@')
        return "expected [SLOTS/][USER@]HOST[:PORT], or : for this host";
    if (to->n == LOGINS_MAX)
        return "a cluster has at most 1,024 hosts";
    const char *port = blank || to->launcher ? NULL : split_port (host);
    if (blank)
        pxi_format (command, sizeof command, "%.*s", (int)(blank - entry), entry);
    else
        pxi_format (command, sizeof command, "ssh -T%s%s", port ? " -p " : "", port ? port : "");
    added.host = copy_of (host);
    added.launcher = launcher_of (to->launcher && !blank ? to->launcher : command);
    if (contains (to, &added)) {
        free (added.host);
        free (added.launcher);
        return NULL;
    }
    to->all = must_resize (to->all, (to->n + 1) * sizeof *to->all);
    to->all[to->n++] = added;
    return NULL;
}

/* `where` names the source of the list in a message. */
static bool add_list (logins *to, const char *list, size_t list_size, const char *where)
{
    for (const char *at = list, *end = list + list_size; at < end; at++) {
        char entry[ENTRY_SIZE];
        const char *comma = memchr (at, ',', (size_t)(end - at)), *last = comma ? comma : end;
        while (at < last && strchr (BLANKS, *at))
            at++;
        int size = (int)(last - at);
        while (size && strchr (BLANKS, at[size - 1]))
            size--;
        pxi_format (entry, sizeof entry, "%.*s", size, at);
        const char *fault = size >= ENTRY_SIZE ? "it is too long"
                            : size             ? add_entry (to, entry)
                                               : NULL;
        if (fault) {
            output_tell ("peer-up: %s: '%.*s': %s\n", where, size < 80 ? size : 80, at, fault);
            return false;
        }
        at = last;
    }
    return true;
}

bool logins_add (logins *to, const char *list)
{
    return add_list (to, list, strlen (list), "host");
}

bool logins_read (logins *to, const char *path)
{
    char why[PX_WHY_SIZE], where[PATH_MAX + 32];
    pxi_text text = {0};
    if (pxi_text_read (path, FILE_SIZE_MAX, &text, why) != PX_OK)
        return output_complain (path, why);
    bool is_read = true;
    unsigned number = 1;
    for (const char *line = text.bytes; is_read && *line; number++) {
        pxi_format (where, sizeof where, "%s, line %u", path, number);
        is_read = add_list (to, line, strcspn (line, "#\n"), where);
        line += strcspn (line, "\n");
        line += *line != '\0';
    }
    pxi_text_free (&text);
    return is_read;
}
