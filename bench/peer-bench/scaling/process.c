#include "peer-bench/scaling/process.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "agent/monitor/samples.h"
#include "base/descendants.h"
#include "base/descriptor.h"
#include "base/print.h"
#include "base/slice.h"
#include "cli/output.h"
#include "core/limits.h"

bool launcher_open (launcher *of)
{
    prctl (PR_SET_CHILD_SUBREAPER, 1); /* see end_peers () */
    return rerun_open (&of->program, of->words[0]);
}

void launcher_close (launcher *of)
{
    rerun_close (&of->program);
}

/* A peer that outlives the program, as the dispatcher of peer-cc does, would serve the next run with this run's hosts.
 * Orphans become our children, so their pids cannot belong to other processes. */
static void end_peers (const records *of)
{
    for (size_t i = 0; i < of->n_processes; i++) {
        pxi_child orphan;
        const pid_t pid = of->processes[i];
        if (pid > 0 && pxi_is_descendant (pid, getpid ()) && pxi_child_adopt (&orphan, pid) == 0)
            rerun_terminate (&orphan, pid);
    }
}

bool launcher_run (launcher *of, const host_choice *hosts, measured_run *measured)
{
    char path[64], where[48] = " in the warm-up run";
    rerun_watch how = {"peer-bench", " during --prepare", of->shows_output, of->timeout_s,
                       interrupt_event ().fd};
    *measured = (measured_run){.s = 0};
    if (!rerun_prepare (of->prepare, &how))
        return false;
    const int channel = pxi_descriptor_memory ("samples");
    if (channel < 0 || dprintf (channel, "limit %d %s\n", hosts && !hosts->n_members,
                                hosts ? hosts->need : "") < 0) {
        output_complain ("cannot create the temporary file for measurements", strerror (errno));
        pxi_descriptor_close (channel);
        return false;
    }
    if (hosts)
        pxi_format (where, sizeof where, " on %u host%s", hosts->n_hosts,
                    hosts->n_hosts > 1 ? "s" : "");
    pxi_format (path, sizeof path, "/proc/%ld/fd/%d", (long)getpid (), channel);
    setenv (PXI_BENCH_VARIABLE, path, 1);
    how.where = where;
    const uint64_t began_ns = px_now_ns ();
    const bool is_fine = rerun_run (&of->program, of->words, &how);
    const uint64_t ended_ns = px_now_ns ();
    unsetenv (PXI_BENCH_VARIABLE);
    pxi_slice text = pxi_slice_map (channel);
    measured->s = (double)(ended_ns - began_ns) / PXI_SECOND;
    measured->records = records_read (text.at, text.size, began_ns, ended_ns);
    pxi_slice_unmap (&text);
    pxi_descriptor_close (channel);
    end_peers (&measured->records);
    return is_fine;
}
