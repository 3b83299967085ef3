/* The text also arrives from other peers, so its addresses must be numeric: reading it never waits for a resolver. */
#include "store/removals.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/print.h"
#include "net/transport.h"

#define HEAD "peerexec-removed 1\n"
enum { LINE_SIZE = PXI_REMOVALS_TEXT_SIZE / (PXI_REMOVALS_MAX + 1) };
static_assert (PXI_NAME_SIZE == 32, "the width in parse_line ()");

void pxi_removal_print_address (const pxi_removal *removal, char text[64])
{
    pxi_format (text, 64, "*");
    if (!removal->address.kind)
        return;
    pxi_address_print (&removal->address, text);
    if (!removal->address.port)
        text[strlen (text) - 1] = '*';
}

char *pxi_removals_print (const pxi_removals *removals)
{
    char *text = malloc ((size_t)(removals->n + 1) * LINE_SIZE);
    if (!text)
        return NULL;
    char *end = stpcpy (text, HEAD);
    for (const pxi_removal *one = removals->all; one < removals->all + removals->n; one++) {
        char address[64];
        pxi_removal_print_address (one, address);
        pxi_format (end, LINE_SIZE, "%s %" PRIu64 " %s %s\n", one->is_undone ? "added" : "removed",
                    one->stamp, one->name[0] ? one->name : "*", address);
        end += strlen (end);
    }
    return text;
}

static bool parse_address (char *text, pxi_address *address)
{
    char *last = text + strlen (text) - 1;
    const bool has_all_ports = *last == '*';
    bool is_numeric;
    if (has_all_ports)
        *last = '1';
    if (pxi_address_check (text, &is_numeric, NULL) != PX_OK || !is_numeric ||
        pxi_address_parse (text, address, NULL) != PX_OK)
        return false;
    if (has_all_ports)
        address->port = 0;
    return true;
}

static bool is_name (const char *text)
{
    while (isascii (*text) && (isalnum (*text) || (*text && strchr ("-_.", *text))))
        text++;
    return !*text;
}

static bool parse_line (const char *line, pxi_removal *removal)
{
    char state[8], stamp[20], address[64], *end;
    *removal = (pxi_removal){0};
    if (sscanf (line, "%7s %19s %31s %63s", state, stamp, removal->name, address) != 4)
        return false;
    removal->stamp = strtoull (stamp, &end, 10);
    removal->is_undone = strcmp (state, "added") == 0;
    if (strcmp (removal->name, "*") == 0)
        removal->name[0] = '\0';
    if (*end || *stamp == '-' || !is_name (removal->name) ||
        (!removal->is_undone && strcmp (state, "removed") != 0))
        return false;
    return strcmp (address, "*") == 0 ? removal->name[0] != '\0'
                                      : parse_address (address, &removal->address);
}

/* A line without its end may have been cut within the address. */
int pxi_removals_merge (pxi_removals *removals, const char *text, size_t size)
{
    int n_changed = 0;
    if (size < strlen (HEAD) || memcmp (text, HEAD, strlen (HEAD)) != 0)
        return -1;
    for (const char *at = text + strlen (HEAD), *end;
         (end = memchr (at, '\n', (size_t)(text + size - at))); at = end + 1) {
        char line[LINE_SIZE] = "";
        pxi_removal removal;
        if (end - at >= LINE_SIZE)
            continue;
        memcpy (line, at, (size_t)(end - at));
        n_changed += parse_line (line, &removal) && pxi_removals_add (removals, &removal);
    }
    return n_changed;
}
