/* A list is split into entries at commas and line ends. An entry is a login command, or hosts with their slots. Where
 * the formats of other tools conflict, that of GNU parallel wins: a first word that names a program begins a command,
 * and HOST:N has a port unless N is too small for that of an ssh server. */
#include "peer-up/logins.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "base/print.h"
#include "base/text.h"
#include "cli/output.h"
#include "core/limits.h"
#include "peer-up/launchers.h"
#include "peer-up/ranges.h"
#include "peer-up/waits.h"

enum {
    FILE_SIZE_MAX = 1 << 20,
    LOGINS_MAX = PXI_VIEW_MAX - 1,
    ENTRY_SIZE = RANGES_NAME_SIZE,
    SSH_PORT = 22,
};
#define DIGITS "0123456789"
#define EXPECTED "expected [SLOTS/][USER@]HOST[:PORT], or : for this host"
#define BAD_SLOTS "the number of slots must be 1 to 1024"

/* The settings that all hosts of an entry have in common. */
typedef struct entry {
    logins *to;
    const char *command; /* NULL = the list's launcher */
    uint32_t slots;      /* 0 = not given */
    bool adds_slots;     /* to those of an earlier line for the same host, as in MPI hostfiles */
} entry;

/* ---- hosts ------------------------------------------------------------------------------------ */

static bool is_number (const char *text)
{
    return *text && !text[strspn (text, DIGITS)];
}

/* Read the number at the beginning of a text. Return what is wrong; NULL = nothing. */
static const char *read_slots (const char *text, uint32_t *slots)
{
    const unsigned long n = strtoul (text, NULL, 10);
    *slots = (uint32_t)n;
    return n && n <= PXI_SLOTS_MAX ? NULL : BAD_SLOTS;
}

/* Remove ":NUMBER" and the brackets of an IPv6 address from a host. Return the number; NULL = none. */
static const char *split_port (char *host)
{
    char *colon = strrchr (host, ':'), *open = strchr (host, '['), *close = strrchr (host, ']');
    const bool has_port = colon && is_number (colon + 1) &&
                          (close ? close + 1 == colon : strchr (host, ':') == colon);
    if (has_port)
        *colon = '\0';
    if (open && close && open < close && !close[1]) {
        *close = '\0';
        memmove (open, open + 1, strlen (open));
    }
    return has_port ? colon + 1 : NULL;
}

static login *find (const logins *in, const char *host, const char *launcher)
{
    for (uint32_t i = 0; i < in->n; i++) {
        if (!strcmp (in->all[i].host, host) && !strcmp (in->all[i].launcher, launcher))
            return &in->all[i];
    }
    return NULL;
}

static const char *add_login (const entry *from, const char *host, const char *command)
{
    logins *to = from->to;
    char *launcher = launcher_make (command);
    login *known = find (to, host, launcher);
    if (known || to->n == LOGINS_MAX) {
        free (launcher);
        if (known && from->adds_slots)
            known->slots += from->slots;
        return !known                         ? "a cluster has at most 1,024 hosts"
               : known->slots > PXI_SLOTS_MAX ? BAD_SLOTS
                                              : NULL;
    }
    to->all = must_resize (to->all, (to->n + 1) * sizeof *to->all);
    to->all[to->n++] =
        (login){.host = memcpy (must_resize (NULL, strlen (host) + 1), host, strlen (host) + 1),
                .launcher = launcher,
                .slots = from->slots ? from->slots : to->slots,
                .transport = to->transport};
    return NULL;
}

/* A ranges_take for an entry. Another launcher than ssh gets the name as it is, which may be IMAGE:TAG. */
static const char *add_host (void *context, char *host)
{
    char with_port[ENTRY_SIZE + 16];
    entry of = *(const entry *)context;
    const char *command = of.command ? of.command : of.to->launcher;
    if (strcmp (host, ":") == 0) {
        of.to->has_local = true;
        of.to->local_slots = of.slots ? of.slots : of.to->local_slots;
        return NULL;
    }
    if (!command && strncmp (host, "ssh:", 4) == 0 && !is_number (host + 4)) /* pdsh's transport */
        host += 4;
    char *star = strrchr (host, '*'); /* as in a SLURM_HOSTFILE */
    const char *count = star && is_number (star + 1) ? (*star = '\0', star + 1) : NULL;
    const char *port = command ? NULL : split_port (host);
    if (port && strtoul (port, NULL, 10) < SSH_PORT)
        count = port, port = NULL;
    if (!*host || *host == '-' || *host == '@')
        return EXPECTED;
    if (count && read_slots (count, &of.slots))
        return BAD_SLOTS;
    of.adds_slots |= count != NULL;
    pxi_format (with_port, sizeof with_port, "ssh%s%s", port ? " -p " : "", port ? port : "");
    return add_login (&of, host, command ? command : with_port);
}

/* ---- entries ---------------------------------------------------------------------------------- */

/* Return the value if the word is one of these NAME=VALUE; NULL = it is not. */
static const char *value_of (const char *word, const char *const *names)
{
    for (; *names; names++) {
        if (strncasecmp (word, *names, strlen (*names)) == 0)
            return word + strlen (*names);
    }
    return NULL;
}

/* Remove the attributes of an MPI hostfile from the end of an entry. max_slots counts only without slots. */
static const char *take_attributes (entry *of, char *text)
{
    static const char *const counts[] = {"slots=", "cpu=", "count=", NULL};
    static const char *const limits[] = {"max_slots=", "max-slots=", NULL};
    for (char *blank; (blank = strrchr (text, ' ')); *blank = '\0') {
        const char *count = value_of (blank + 1, counts), *limit = value_of (blank + 1, limits);
        if (!count && !limit)
            break;
        if (!count && of->slots)
            continue;
        if (!is_number (count ? count : limit) || read_slots (count ? count : limit, &of->slots))
            return BAD_SLOTS;
        of->adds_slots = true;
    }
    return NULL;
}

static bool is_program (const char *name, size_t size)
{
    char path[PATH_MAX];
    for (const char *at = getenv ("PATH"); at && *at; at += *at == ':') {
        const size_t length = strcspn (at, ":");
        pxi_format (path, sizeof path, "%.*s/%.*s", (int)length, at, (int)size, name);
        if (access (path, X_OK) == 0)
            return true;
        at += length;
    }
    return false;
}

/* Return whether an entry of several words is a login command, and not a row of hosts. */
static bool is_command (const char *text)
{
    const size_t size = strcspn (text, " ");
    return strcspn (text, "/$~'\"\\") < size || launcher_is_ssh (text) || is_program (text, size);
}

/* Add hosts that are separated by blanks. A number after a host is its slots. */
static const char *add_row (const entry *all, char *text)
{
    const char *fault = NULL;
    for (const char *host; !fault && (host = strsep (&text, " "));) {
        entry one = *all;
        if (text && strspn (text, DIGITS) == strcspn (text, " "))
            fault = read_slots (strsep (&text, " "), &one.slots);
        if (!fault && strchr (host, '='))
            fault = "a host takes only the attributes slots=N and max_slots=N";
        fault = fault ? fault : ranges_expand (host, add_host, &one);
    }
    return fault;
}

/* Return what is wrong with the entry; NULL = nothing. */
static const char *add_entry (logins *to, char *text)
{
    entry of = {.to = to};
    if (*text == '@' && strchr (text, '/')) /* the host groups of GNU parallel */
        text = strchr (text, '/') + 1;
    const char *fault = take_attributes (&of, text);
    const size_t n_digits = strspn (text, DIGITS);
    if (!fault && n_digits && text[n_digits] == '/') {
        fault = read_slots (text, &of.slots);
        text += n_digits + 1 + (text[n_digits + 1] == ' ');
    }
    char *blank = strrchr (text, ' ');
    if (fault || !blank)
        return fault ? fault : ranges_expand (text, add_host, &of);
    if (!is_command (text))
        return add_row (&of, text);
    *blank = '\0';
    of.command = text;
    return ranges_expand (blank + 1, add_host, &of);
}

/* ---- lists ------------------------------------------------------------------------------------ */

/* Return the size of the blank at the beginning of a text, which may be a no-break space; 0 = there is none. */
static size_t blank_size (const char *at)
{
    return *at && strchr (" \t\r", *at) ? 1 : strncmp (at, "\xc2\xa0", 2) == 0 ? 2 : 0;
}

/* Return whether a blank after this beginning of an entry means nothing, as in "slots = 4" or "node[1, 3]". */
static bool ignores_blank (const char *text, size_t size, char next, bool is_in_range)
{
    return !size || is_in_range || text[size - 1] == ' ' || next == '=' ||
           (size > 5 && strncasecmp (text + size - 6, "slots=", 6) == 0);
}

/* Copy the next entry with single blanks between its words, and advance to its end. False: it is too long. Commas
 * within brackets stay, and so do \, and, among the options of a command, ,, as in GNU parallel. */
static bool cut_entry (const char **from, const char *end, char text[ENTRY_SIZE])
{
    const char *at = *from;
    size_t size = 0;
    bool is_in_range = false;
    for (; at < end && *at != '\n' && size + 1 < ENTRY_SIZE; at++) {
        const size_t blank = blank_size (at);
        text[size] = '\0';
        if (blank) {
            at += blank - 1;
            if (!ignores_blank (text, size, at[1], is_in_range))
                text[size++] = ' ';
            continue;
        }
        if (at + 1 < end && at[1] == ',' && (*at == '\\' || (*at == ',' && strstr (text, " -"))))
            at++;
        else if (*at == ',' && !is_in_range)
            break;
        is_in_range = *at == '[' || (is_in_range && *at != ']');
        text[size++] = *at;
    }
    text[size - (size && text[size - 1] == ' ')] = '\0';
    *from = at;
    return size + 1 < ENTRY_SIZE;
}

/* Spreadsheets put quotes around a whole cell. */
static char *unquote (char *text)
{
    const size_t size = strlen (text);
    if (size < 2 || text[0] != '"' || strchr (text + 1, '"') != text + size - 1)
        return text;
    text[size - 1] = '\0';
    return text + 1;
}

/* `where` names the source of the list in a message. */
static bool add_list (logins *to, const char *list, size_t list_size, const char *where)
{
    for (const char *at = list, *end = list + list_size; at < end; at++) {
        char cut[ENTRY_SIZE], shown[81];
        const bool fits = cut_entry (&at, end, cut);
        char *text = unquote (cut);
        pxi_format (shown, sizeof shown, "%s", text);
        const char *fault = !fits ? "this entry is too long" : *text ? add_entry (to, text) : NULL;
        if (fault) {
            output_tell ("peer-up: %s: '%s': %s\n", where, shown, fault);
            return false;
        }
    }
    return true;
}

bool logins_add (logins *to, const char *list)
{
    if (strcmp (list, "..") == 0 || list[0] == '^')
        return logins_read (to, list + (list[0] == '^'));
    return add_list (to, list, strlen (list), "host");
}

bool logins_read (logins *to, const char *path)
{
    char why[PX_WHY_SIZE], where[PATH_MAX + 32], usual[PATH_MAX];
    const char *home = getenv ("HOME");
    pxi_text text = {0};
    pxi_format (usual, sizeof usual, "%s/.parallel/%s", home ? home : "",
                strcmp (path, "..") == 0 ? "sshloginfile" : path);
    if (strcmp (path, "..") == 0 || (access (path, F_OK) != 0 && access (usual, F_OK) == 0))
        path = usual;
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
