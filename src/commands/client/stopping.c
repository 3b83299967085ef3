/* A run that stops early, by a signal or by --halt now. Commands get their time to end, and the run then lasts as long
 * as their outputs arrive. Files that are given up are named. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "cli/output.h"
#include "commands/client/state.h"
#include "commands/client/wakeup.h"
#include "core/limits.h"
#include "wire/text.h"

#define ENDS_NS PXI_SECOND        /* for the end of a command to arrive, after its last signal */
#define QUIET_NS (3 * PXI_SECOND) /* without progress, after which nothing more is expected */
#define TELL_NS (500 * PXI_MS)    /* until the user learns what the run waits for */
#define SAMPLE_NS (100 * PXI_MS)  /* between two measurements of that progress */
#define DISCARDED "peer-run: discarded the pending output files of "

enum {
    PROGRESS_BYTES = 16 << 10, /* within QUIET_NS: more than heartbeats and gossip */
    DETAILS_MAX = 5,           /* commands in a list; further ones only have their numbers */
    LIST_SIZE = 8 * RUNNING_MAX,
};

/* ---- signals ---------------------------------------------------------------------------------- */

atomic_int loop_interrupted;

/* The handler may run on any thread, so it prints one list while the loop writes the other. */
static char lists[2][LIST_SIZE];
static const char *_Atomic pending = "";

static atomic_bool is_committing;
static atomic_int deferred; /* the signal that kills the process after that commit; 0 = none */

/* A reader that takes no more output must not keep the process alive. */
static void tell_pending (void)
{
    const char *list = pending;
    if (!*list)
        return;
    signal (SIGALRM, SIG_DFL);
    alarm (1);
    pxi_file_write (STDERR_FILENO, DISCARDED, strlen (DISCARDED));
    pxi_file_write (STDERR_FILENO, list, strlen (list));
    pxi_file_write (STDERR_FILENO, "\n", 1);
}

/* A closing terminal sends SIGHUP and SIGTERM together, so only the same signal counts as a second one. */
static void take_signal (int number)
{
    static atomic_uint seen = 1U << SIGQUIT | 1U << SIGPIPE;
    loop_interrupted = number;
    wakeup_ring (NULL);
    if (!(atomic_fetch_or (&seen, 1U << number) >> number & 1))
        return;
    if (is_committing && !atomic_exchange (&deferred, number) && is_committing)
        return;
    commit_stop ();
    tell_pending ();
    signal (number, SIG_DFL);
    raise (number);
}

/* peer-up forwards signals with sigqueue (). One that was sent to the whole process group thus arrives twice. */
static void take_unless_copy (int number, siginfo_t *info, void *context)
{
    static _Atomic uint64_t seen; /* the upper half is for forwarded ones */
    const uint64_t direct = UINT64_C (1) << number, both = direct | direct << 32,
                   own = info->si_code == SI_QUEUE ? direct << 32 : direct;
    (void)context;
    if ((atomic_fetch_or (&seen, own) & both) != (both ^ own))
        take_signal (number);
}

/* Each further write raises SIGPIPE again, so it never counts as a second signal. */
void stopping_lose_reader (int number)
{
    if (!loop_interrupted)
        loop_interrupted = number;
    wakeup_ring (NULL);
}

void stopping_expect_signals (const struct run *in)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGPIPE, SIGQUIT, SIGTERM};
    const struct sigaction losing = {.sa_handler = stopping_lose_reader, .sa_flags = SA_RESTART},
                           taken = {.sa_sigaction = take_unless_copy,
                                    .sa_flags = SA_RESTART | SA_SIGINFO};
    struct sigaction before;
    pending = in->sharing.exports && !in->kept ? "all remote commands" : "";
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        if (sigaction (numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            sigaction (numbers[i], numbers[i] == SIGPIPE ? &losing : &taken, NULL);
    }
}

void stopping_expect_commit (void)
{
    is_committing = true;
}

void stopping_exit (void)
{
    pending = "";
    is_committing = false;
    if (loop_interrupted)
        take_signal (loop_interrupted);
}

/* ---- files on their way ----------------------------------------------------------------------- */

static coordinator_progress progress_of (const struct run *in, const struct command *command)
{
    return coordinator_progress_of (in->fleet ? fleet_coordinator (in->fleet) : NULL,
                                    command->serial);
}

/* Return true if a remote host may have files of a command that would be committed. The coordinator may hear nothing of
 * a command in copy mode. With -j 1, a serial loop would not have started the later commands. A driver reports on its
 * calls itself. */
static bool has_files (const struct run *in, const struct command *command,
                       const coordinator_progress *heard)
{
    return !heard->is_in_place && (*heard->peer || command->snapshot) &&
           !in->settings.fleet.head.is_driven &&
           (!in->sharing.is_ordered || command->item.number == in->turn);
}

static void describe (const struct run *in, const struct command *command,
                      const coordinator_progress *heard, pxi_printer *to)
{
    char *line = run_line (in, &command->item, 1);
    pxi_print (to, "command %" PRIu64 " (%.200s)%s%s", command->item.number, line,
               *heard->peer ? " on " : "", heard->peer);
    if (*heard->file)
        pxi_print (to, ", %.1f MB including %s", (double)heard->size / 1e6, heard->file);
    free (line);
}

/* Update the list of the commands whose files have not arrived. Return true if the coordinator expects outputs. */
static bool list_pending (const struct run *in)
{
    static char raw[LIST_SIZE];
    char *list = lists[pending == lists[0]];
    pxi_printer to = {raw, sizeof raw, 0};
    bool expects = false;
    size_t n = 0;
    *raw = '\0';
    EACH_COMMAND (at, in)
    {
        if (!at->is_away)
            continue;
        const coordinator_progress heard = progress_of (in, at);
        expects |= heard.is_expected;
        if (!has_files (in, at, &heard))
            continue;
        pxi_print (&to, "%s",
                   !n                 ? ""
                   : n < DETAILS_MAX  ? "; "
                   : n == DETAILS_MAX ? "; also "
                                      : ", ");
        if (n++ < DETAILS_MAX)
            describe (in, at, &heard, &to);
        else
            pxi_print (&to, "%" PRIu64, at->item.number);
    }
    pxi_text_clean (list, LIST_SIZE - 1, raw, strlen (raw));
    pending = list;
    return expects;
}

/* The count of the peer includes results that are still on their way. */
static bool is_receiving (struct run *in, uint64_t now_ns)
{
    px_stats stats = {.size = sizeof stats};
    px_peer_stats (fleet_peer (in->fleet), &stats);
    bool has_grown =
        in->stopping.counted_ns && stats.bytes_received >= in->stopping.n_bytes + PROGRESS_BYTES;
    if (has_grown || !in->stopping.counted_ns || now_ns - in->stopping.counted_ns > QUIET_NS) {
        in->stopping.n_bytes = stats.bytes_received;
        in->stopping.counted_ns = now_ns;
    }
    return has_grown;
}

void stopping_begin (struct run *in)
{
    const command_ending *ending = &in->settings.fleet.head.ending;
    if (in->cancel_ns)
        return;
    in->cancel_ns = px_deadline_ns (ENDS_NS);
    for (uint32_t i = 0; i < ending->n; i++)
        in->cancel_ns += ending->steps[i].wait_ms * PXI_MS;
    in->stopping.tell_ns = px_deadline_ns (TELL_NS);
    in->order.stop = COMMAND_END_ALL;
    if (!in->fleet)
        return;
    stopping_look (in);
    fleet_order (in->fleet, &in->order);
}

void stopping_look (struct run *in)
{
    is_committing = false;
    if (deferred) {
        list_pending (in);
        take_signal (deferred);
    }
    if (in->order.stop != COMMAND_END_ALL || !in->fleet)
        return;
    uint64_t now_ns = px_now_ns ();
    bool expects = list_pending (in), receives = is_receiving (in, now_ns);
    /* A frozen or lost host never reports the end of its commands, and is soon declared dead. */
    if ((!expects && !receives) || !fleet_runs (in->fleet)) {
        if (now_ns >= in->cancel_ns)
            fleet_cancel (in->fleet);
        return;
    }
    in->cancel_ns = pxi_max (in->cancel_ns, now_ns + QUIET_NS);
    if (!*pending || now_ns < in->stopping.tell_ns)
        return;
    in->stopping.tell_ns = UINT64_MAX;
    report_hide (in->report);
    output_tell (
        "peer-run: waiting for files that are still arriving; %s discards the files of %s\n",
        loop_interrupted == SIGINT                        ? "a second Ctrl-C"
        : loop_interrupted && loop_interrupted != SIGPIPE ? "a second signal"
                                                          : "pressing Ctrl-C twice",
        pending);
}

uint64_t stopping_due_ns (const struct run *in)
{
    return in->order.stop == COMMAND_END_ALL ? px_deadline_ns (SAMPLE_NS) : PX_FOREVER;
}

void stopping_tell_discarded (struct run *in, const struct command *command, bool is_returned)
{
    char line[PX_WHY_SIZE];
    const coordinator_progress heard = progress_of (in, command);
    if (in->order.stop != COMMAND_END_ALL || !has_files (in, command, &heard) ||
        (is_returned && !*heard.peer))
        return;
    describe (in, command, &heard, &(pxi_printer){line, sizeof line, 0});
    report_hide (in->report);
    output_tell (DISCARDED
                 "%s: the host stopped sending them; run the command again to recreate them\n",
                 line);
}
