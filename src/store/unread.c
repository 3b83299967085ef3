/* A table lists what the readers take, and each line is compared with it. Both split lines with base/text.h. */
#include "store/unread.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <peerexec/peer.h>

#include "base/assert.h"
#include "base/print.h"
#include "base/spelling.h"
#include "base/text.h"
#include "base/zpl.h"
#include "net/key.h"
#include "net/transport.h"
#include "store/cluster.h"

enum { WARNINGS_MAX = 20, NAME_SIZE_MAX = 24 /* well below the length of a key */ };
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

/* CZMQ writes an empty section "metadata" into each certificate. */
enum { CLUSTER, CURVE, METADATA, N_SECTIONS };
static const char *const SECTIONS[N_SECTIONS] = {"cluster", "curve", "metadata"};

/* All that store/cluster.c and net/key.c read. */
static const struct key {
    const char *name;
    int section;
    bool is_repeatable;
    bool is_setting; /* it changes a run, but only if the file is used as a cluster file */
} KEYS[] = {
    {"format", CLUSTER, false, false},      {"name", CLUSTER, false, false},
    {"address", CLUSTER, true, false},      {"managed", CLUSTER, false, false},
    {"local-slots", CLUSTER, false, false}, {"not-here", CLUSTER, false, true},
    {"detect-ms", CLUSTER, false, true},    {"tune", CLUSTER, false, true},
    {"public-key", CURVE, false, false},    {"secret-key", CURVE, false, false},
};
enum { N_KEYS = sizeof KEYS / sizeof *KEYS };

typedef struct reading {
    pxi_zpl zpl;
    bool is_key_only;
    int section;              /* N_SECTIONS = none that is known */
    uint32_t section_line;    /* the last line without indentation; 0 = none yet */
    uint32_t read_at[N_KEYS]; /* the line whose value counts; 0 = none yet */
    char name[NAME_SIZE_MAX + 1], reason[PX_WHY_SIZE];
} reading;

static const struct key *find_key (const char *name)
{
    for (const struct key *key = KEYS; key < KEYS + N_KEYS; key++) {
        if (!strcmp (name, key->name))
            return key;
    }
    return NULL;
}

static const char *explain_unknown (reading *of, bool is_indented)
{
    char hint[PX_WHY_SIZE / 2];
    pxi_spelling spelling = {.typed = of->name};
    for (size_t i = 0; i < N_KEYS; i++)
        pxi_spelling_consider (&spelling, KEYS[i].name);
    for (size_t i = 0; i < N_SECTIONS; i++) {
        if (!strcmp (of->name, SECTIONS[i]))
            return "the name of a section must stand alone on its line, without indentation";
        pxi_spelling_consider (&spelling, SECTIONS[i]);
    }
    if (!strcmp (of->name, "tcp"))
        return "an address needs its key; write it as address = \"tcp://HOST:PORT\"";
    if (!strcmp (of->name, "slots")) /* local-slots would be a misleading hint */
        return "it is an option of peerd; move it to the file of peerd --config";
    pxi_format (of->reason, sizeof of->reason, "this release has no such %s%s",
                is_indented ? "key" : "section or key",
                pxi_spelling_print (&spelling, "", hint, sizeof hint)
                    ? hint
                    : "; correct the line, or put a # before it");
    return of->reason;
}

/* Any line without indentation ends the section before it. Return why the line is ignored; NULL = it is read. */
static const char *check_unindented (reading *of, const pxi_zpl_line *line)
{
    const struct key *key = find_key (of->name);
    of->section_line = of->zpl.line;
    of->section = 0;
    while (of->section < N_SECTIONS && !pxi_zpl_has_name (line, SECTIONS[of->section]))
        of->section++;
    for (size_t i = 0; i < N_KEYS; i++) {
        if (KEYS[i].section == CURVE) /* each such section has a key pair of its own */
            of->read_at[i] = 0;
    }
    if (of->section < N_SECTIONS)
        return NULL;
    if (!key)
        return explain_unknown (of, false);
    pxi_format (of->reason, sizeof of->reason,
                "the line is not indented; indent it by four spaces, below the line '%s'",
                SECTIONS[key->section]);
    return of->reason;
}

/* Return why the line is ignored; NULL = it is read. */
static const char *check_indented (reading *of, const pxi_zpl_line *line)
{
    const struct key *key = find_key (of->name);
    if (!key)
        return explain_unknown (of, true);
    uint32_t *read_at = &of->read_at[key - KEYS];
    if (of->section == N_SECTIONS && of->section_line)
        pxi_format (of->reason, sizeof of->reason,
                    "line %u is not indented, and begins an unknown section; correct that line",
                    of->section_line);
    else if (of->section != key->section)
        pxi_format (of->reason, sizeof of->reason,
                    "the line is outside the section '%s'; move it there", SECTIONS[key->section]);
    else if (!line->value || !pxi_zpl_has_name (line, key->name))
        return "the line has no '=' after the key; write it as key = value";
    else if (*read_at && !key->is_repeatable)
        pxi_format (of->reason, sizeof of->reason,
                    "line %u has already set this key; remove one of the two lines", *read_at);
    else if (key->is_setting && of->is_key_only)
        return "this process takes only the key from the file; to apply the setting, name the "
               "file with --cluster (--px-cluster)";
    else
        *read_at = of->zpl.line;
    return *read_at == of->zpl.line ? NULL : of->reason;
}

/* Programs join any of the addresses, and so pass over one that is malformed. */
static bool has_bad_address (const reading *of, const pxi_zpl_line *line)
{
    char value[PXI_CLUSTER_ADDRESS_SIZE];
    bool is_numeric;
    if (of->is_key_only || !pxi_zpl_has_name (line, "address"))
        return false;
    pxi_format (value, sizeof value, "%.*s", (int)line->value_size, line->value);
    return pxi_address_check (value, &is_numeric, NULL) != PX_OK;
}

/* Write the warning for a line. False = the whole line is read. */
static bool check_line (reading *of, const pxi_zpl_line *line, char *warning, size_t size)
{
    const size_t plain = strspn (line->name, NAME_CHARACTERS);
    const bool is_name = plain <= NAME_SIZE_MAX && strchr (" \t=:\n", line->name[plain]);
    pxi_format (of->name, sizeof of->name, "%.*s", is_name ? (int)plain : 0, line->name);
    const char *reason =
        line->is_indented ? check_indented (of, line) : check_unindented (of, line);
    if (reason && *of->name)
        pxi_format (warning, size, "'%s' is ignored: %s", of->name, reason);
    else if (reason)
        pxi_format (warning, size, "this line is ignored: %s", reason);
    else if (!line->is_indented && (line->value || line->has_rest))
        pxi_format (warning, size, "the text after '%s' is ignored: remove it", of->name);
    else if (has_bad_address (of, line))
        pxi_format (warning, size,
                    "this address cannot be used: write one address, as \"tcp://HOST:PORT\"");
    else if (line->has_rest)
        pxi_format (warning, size,
                    "the text after the first value of '%s' is ignored: write one value on each "
                    "line, in quotes if it contains spaces",
                    of->name);
    else
        return false;
    return true;
}

void pxi_unread_report (const char *path, bool is_key_only, pxi_unread_fn *warn, void *context)
{
    char what[PX_WHY_SIZE], warning[2 * PX_WHY_SIZE];
    struct stat status;
    pxi_text text;
    PXI_ASSERT (path && warn);
    if (stat (path, &status) != 0 ||
        !S_ISREG (status.st_mode) || /* a pipe must not be waited for */
        pxi_text_read (path, PXI_KEY_FILE_SIZE_MAX, &text, NULL) != PX_OK)
        return;
    /* peer-up has written such a file, and passes on its settings itself. */
    const bool is_managed =
        pxi_zpl_next (&(pxi_zpl){.at = text.bytes}, "cluster", "managed", what, sizeof what);
    reading of = {
        .zpl.at = text.bytes, .is_key_only = is_key_only && !is_managed, .section = N_SECTIONS};
    uint32_t n_warnings = 0;
    for (pxi_zpl_line line; pxi_zpl_read_line (&of.zpl, &line);) {
        if (!check_line (&of, &line, what, sizeof what) || ++n_warnings > WARNINGS_MAX)
            continue;
        pxi_format (warning, sizeof warning, "%.*s:%u: %s", PXI_UNREAD_PATH_MAX, path, of.zpl.line,
                    what);
        warn (context, warning);
    }
    pxi_text_free (&text);
    if (n_warnings > WARNINGS_MAX) {
        pxi_format (warning, sizeof warning, "%.*s: %u more lines are ignored", PXI_UNREAD_PATH_MAX,
                    path, n_warnings - WARNINGS_MAX);
        warn (context, warning);
    }
}

void pxi_unread_report_peer (const char *cluster, const char *key, pxi_unread_fn *warn,
                             void *context)
{
    if (cluster)
        pxi_unread_report (cluster, false, warn, context);
    if (key && (!cluster || strcmp (key, cluster) != 0))
        pxi_unread_report (key, !cluster, warn, context);
}
