#include "peer-bench/target.h"

#include <errno.h>
#include <string.h>

#include "base/wait.h"
#include "bench.h"
#include "cli/output.h"
#include "store/rendezvous.h"

const option_letter target_letters[] = {{'S', "sshlogin"}, {0, NULL}};

options_end target_parse (const option_table *table, int argc, char **argv, void *settings,
                          int *first)
{
    static char to_standard_output[] = "--json=-";
    for (int i = 1; i < argc && strcmp (argv[i], "--") != 0; i++) {
        const char *next = i + 1 < argc ? argv[i + 1] : "--";
        if (!strcmp (argv[i], "--json") && next[0] == '-' && next[1])
            argv[i] = to_standard_output;
    }
    return options_parse (table, argc, argv, true, settings, first);
}

static void wait_for_hosts (const target *of, const char *program, uint64_t deadline_ns)
{
    const uint64_t began_ns = px_now_ns ();
    struct pollfd event = interrupt_event ();
    while (!interrupt_has_come () &&
           pxi_rendezvous_is_fresh (of->up.cluster, PXI_RENDEZVOUS_STARTING, "",
                                    PXI_RENDEZVOUS_FRESH_S)) {
        if (px_now_ns () >= deadline_ns) {
            output_tell ("%s: some hosts given with -S have not started within %.0f s, and may be "
                         "missing from the results; check that you can log in to them\n",
                         program, (double)(px_now_ns () - began_ns) / 1e9);
            return;
        }
        pxi_poll_until (&event, 1, pxi_backoff_ns (began_ns));
    }
}

int target_open (target *of, const char *program, uint64_t deadline_ns)
{
    const bool has_logins = login_options_are_given (&of->logins);
    if (has_logins && (of->asked.join.n || of->asked.key || of->asked.cluster)) {
        output_tell ("%s: -S cannot be combined with --join, --key or --cluster\n", program);
        return EXIT_USAGE;
    }
    if (has_logins && !login_options_start (&of->logins, 0, of->asked.transport, &of->up))
        return EXIT_USAGE;
    if (!interrupt_catch ()) {
        output_tell ("%s: cannot set up the handling of signals: %s\n", program, strerror (errno));
        pxi_up_end (&of->up);
        return EXIT_SHORT;
    }
    if (has_logins) {
        of->asked.cluster = of->up.cluster;
        wait_for_hosts (of, program, deadline_ns);
    }
    return EXIT_DONE;
}

void target_close (target *of)
{
    pxi_up_end (&of->up);
}
