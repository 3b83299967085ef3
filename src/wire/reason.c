/* The words of all reasons why a host is not used, and the lines that are made of them. */
#include "wire/reason.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "wire/text.h"

/* ---- the words -------------------------------------------------------------------------------- */

/* # stands for the detail. Peers that lack the same thing are counted as such: "2 lack libgsl.so.27". */
static const struct reason_words {
    const char *sentence, *lacked;
} REASONS[PXI_WHY_CODES] = {
    [PX_REASON_NONE] = {""},
    [PX_REASON_OTHER] = {"#"},
    [PX_REASON_LACKS] = {"it lacks #", "#"},
    [PX_REASON_LACKS_LIBRARY] = {"the program lacks #", "#"},
    [PXI_WHY_PAUSED] = {"paused: #"},
    [PXI_WHY_TOO_SMALL] = {"it lacks the memory or GPUs that the tasks need",
                           "the memory or GPUs that the tasks need"},
    [PXI_WHY_NEEDS_LIBRARIES] = {"the job needs the submitter's #"},
    [PXI_WHY_LARGE_BROADCAST] =
        {"large broadcast data (input shared by all subtasks) needs a cluster key, and an "
         "--input-mib at least as large as the submitter's"},
    [PXI_WHY_SAME_HOST] = {"it is on the host of peer-run"},
    [PXI_WHY_LACKS_ROOT] = {"it lacks a virtual root: #", "a virtual root: #"},
    [PXI_WHY_CANNOT_MOUNT] = {"it cannot create a virtual root: #"},
    [PXI_WHY_CANNOT_STORE] =
        {"it cannot store files: #; it needs a writable TMPDIR and CACHE_DIRECTORY"},
    [PXI_WHY_SHORTAGE] = {"it is out of resources: #"},
    [PXI_WHY_DISK_FULL] = {"its disk is full"},
    [PXI_WHY_NO_ANSWER] =
        {"peer-run did not answer that host's requests; check the network between them"},
    [PXI_WHY_UNSHARED] = {"it does not mount your directory from a shared file system"},
    [PXI_WHY_BARRED] = {"commands have failed on that host, but not on others"},
    [PXI_WHY_OVER_LIMITS] = {"its load is above --load, or its free memory is below --memfree"},
    [PXI_WHY_IN_PROCESS] =
        {"persistent workers need executor processes: start peerd without --in-process"},
    [PXI_WHY_OLD_CPU] = {"its CPU lacks an instruction that the program uses (signal 4)"},
    [PXI_WHY_READ_ONLY] =
        {"its system directories, such as /usr, are read-only for commands; write to /tmp or your "
         "project, or add --software host to write to a file system that is mounted there"},
    [PXI_WHY_DISK_ERROR] = {"it had a disk error: #"},
};

/* `alone` is for a peer that ran no commands, and has given no reason. */
static const struct {
    const char *one, *several, *alone;
} CAUSES[] = {
    [PX_BYSTANDER_UNABLE] = {"cannot run the program", "cannot run the program",
                             "it cannot run the commands; see the log of its peerd"},
    [PX_BYSTANDER_REFUSES] = {"does not accept programs (see peerd --programs)",
                              "do not accept programs (see peerd --programs)",
                              "it does not accept programs (see peerd --programs)"},
    [PX_BYSTANDER_NO_KEY] =
        {"accepts programs from other hosts and users only with a key",
         "accept programs from other hosts and users only with a key",
         "it accepts commands from other hosts and users only with a key (see --key)"},
    [PX_BYSTANDER_TOO_LARGE] = {"does not accept inputs or results of this size",
                                "do not accept inputs or results of this size",
                                "it does not accept inputs or results of this size (see peerd "
                                "--input-mib and --result-mib)"},
    [PX_BYSTANDER_BUSY] = {"was busy", "were busy"},
    [PX_BYSTANDER_LATE] = {"was still fetching the program", "were still fetching the program"},
    [PX_BYSTANDER_SILENT] = {"did not respond", "did not respond", "it did not respond"},
    [PX_BYSTANDER_UNMET] = {"had not connected yet", "had not connected yet"},
    [PX_BYSTANDER_UNFIT] = {"does not match", "do not match"},
    [PX_BYSTANDER_OLDER] = {"runs another release", "run another release"},
};

/* ---- reasons ---------------------------------------------------------------------------------- */

static const struct reason_words *words_of (const px_reason *reason)
{
    const bool is_known = reason->code < PXI_WHY_CODES && REASONS[reason->code].sentence;
    return &REASONS[is_known ? reason->code : PX_REASON_OTHER];
}

static const char *fill (const char *words, const px_reason *reason, char *text, size_t size)
{
    const char *mark = strchrnul (words, '#');
    pxi_format (text, size, "%.*s%.*s%s", (int)(mark - words), words,
                *mark ? (int)sizeof reason->detail - 1 : 0, reason->detail, *mark ? mark + 1 : "");
    return text;
}

px_reason pxi_reason_of (uint32_t code, const char *detail)
{
    px_reason made = {.code = code};
    if (detail)
        pxi_text_clean (made.detail, sizeof made.detail - 1, detail,
                        strnlen (detail, sizeof made.detail));
    for (char *at = made.detail; (at = strpbrk (at, "\n\t"));)
        *at = ' ';
    return made;
}

const char *pxi_reason_word (const px_reason *reason, char *text, size_t size)
{
    return fill (words_of (reason)->sentence, reason, text, size);
}

/* ---- unused peers ----------------------------------------------------------------------------- */

const char *pxi_unused_explain (const px_bystander *peer)
{
    if ((peer->cause == PX_BYSTANDER_UNABLE || peer->cause == PX_BYSTANDER_OLDER) && peer->why[0])
        return peer->why;
    return peer->cause < sizeof CAUSES / sizeof *CAUSES ? CAUSES[peer->cause].alone : NULL;
}

void pxi_unused_name (const pxi_unused *unused, bool has_details, char *text, size_t size)
{
    const px_bystander *peer = &unused->peer;
    const char *why = has_details ? peer->why : "";
    if (unused->reason.code == PXI_WHY_TOO_SMALL)
        pxi_format (text, size, "%s lacks %s", peer->peer_name, REASONS[PXI_WHY_TOO_SMALL].lacked);
    else
        pxi_format (text, size, "%s %s%s%s%s", peer->peer_name, CAUSES[peer->cause].one,
                    peer->cause == PX_BYSTANDER_UNFIT ? " --need" : "", why[0] ? ": " : "", why);
}

/* Hosts that do not match a constraint differ in what they have, but count as one cause. */
static int by_cause (const void *a, const void *b)
{
    const pxi_unused *left = a, *right = b;
    if (left->peer.cause != right->peer.cause)
        return left->peer.cause < right->peer.cause ? -1 : 1;
    if (left->peer.cause == PX_BYSTANDER_UNFIT)
        return 0;
    if (left->reason.code != right->reason.code)
        return left->reason.code < right->reason.code ? -1 : 1;
    return strcmp (left->reason.detail, right->reason.detail);
}

static void print_group (FILE *to, const pxi_unused *first, size_t n, const char *need)
{
    char lacked[PX_BYSTANDER_WHY_SIZE];
    const px_bystander *peer = &first->peer;
    const char *lack = words_of (&first->reason)->lacked;
    const char *cause = n == 1 ? CAUSES[peer->cause].one : CAUSES[peer->cause].several;
    if (peer->cause == PX_BYSTANDER_UNFIT)
        fprintf (to, "%zu %s%s%s", n, cause, *need ? " " : "", need);
    else if (lack)
        fprintf (to, "%zu %s %s", n, n == 1 ? "lacks" : "lack",
                 fill (lack, &first->reason, lacked, sizeof lacked));
    else if (peer->why[0])
        fprintf (to, "%zu %s (%s)", n, cause, peer->why);
    else
        fprintf (to, "%zu %s", n, cause);
}

size_t pxi_unused_print (pxi_unused *all, size_t n, size_t n_there, const char *need, char *text,
                         size_t size)
{
    char *line = NULL;
    size_t length = 0;
    FILE *to = n ? open_memstream (&line, &length) : NULL;
    if (size)
        text[0] = 0;
    if (!to)
        return 0;
    qsort (all, n, sizeof *all, by_cause);
    fprintf (to, "%zu of %zu other peers %s not used: ", n, n_there, n == 1 ? "was" : "were");
    for (size_t i = 0, next; i < n; i = next) {
        for (next = i + 1; next < n && by_cause (&all[i], &all[next]) == 0;)
            next++;
        print_group (to, &all[i], next - i, need);
        fputs (next < n ? ", " : "", to);
    }
    if (fclose (to) == 0)
        snprintf (text, size, "%s", line);
    free (line);
    return length;
}
