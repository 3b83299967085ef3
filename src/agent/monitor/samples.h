/* The channel between peer-bench and the program that it measures.
 *
 * peer-bench names a file in the environment variable PX_BENCH. The first line is its request, and every peer of the
 * program appends records while it runs, each with one write. A record is a line that begins with its kind. Readers
 * skip unknown kinds and further fields, so the program may be linked with another version of the library.
 *
 *     limit ALONE NEED              the request: jobs also need NEED (core/need.h); ALONE 1 = it admits no other host
 *     process PID                   a process that has opened a peer
 *     peer SLOTS LOCAL GUEST NAME   a peer that the program may use; LOCAL 1 = it is on this host
 *     sample SOURCE ...             the fields of pxi_sample, which hold until the source's next sample
 *     sending SOURCE FLAG           1 = from its last sample on, bulk data waits for a link; 0 = no longer
 *     idle SOURCE STALLED SATURATED SLOTS...
 *                                   from its last sample on, the pxi_idle of its jobs (core/idle.h)
 *     job WORK SCHEDULING DUPLICATE DONE REDONE
 *                                   the slot times and counts of a job that has ended, as in px_job_progress
 *     worked NAME                   a peer whose results that job has used
 *     unused CAUSE NAME WHY         a px_bystander of that job */
#ifndef PXI_AGENT_MONITOR_SAMPLES_H
#define PXI_AGENT_MONITOR_SAMPLES_H

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#define PXI_BENCH_VARIABLE "PX_BENCH"

/* The tasks of the jobs that one source has submitted. */
typedef struct pxi_sample {
    uint64_t at_ns;   /* time of px_now_ns () */
    uint64_t slots;   /* slots that the source itself has for them */
    uint64_t known;   /* subtasks so far; it rises when the program creates some */
    uint64_t open;    /* subtasks that have not finished; 0 = at most a root task runs */
    uint64_t running; /* tasks that hold a slot on any peer */
    uint64_t waiting; /* subtasks that wait for a slot */
    uint64_t bytes;   /* bytes sent and received so far */
} pxi_sample;

/* Return -1 if `path` is NULL or cannot be opened, as on a remote host that has inherited the variable. */
static inline int pxi_samples_open (const char *path)
{
    return path ? open (path, O_RDWR | O_APPEND | O_CLOEXEC | O_NONBLOCK) : -1;
}

static inline void pxi_sample_write (int fd, uint64_t source, const pxi_sample *of)
{
    dprintf (fd,
             "sample %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
             " %" PRIu64 " %" PRIu64 "\n",
             source, of->at_ns, of->slots, of->known, of->open, of->running, of->waiting,
             of->bytes);
}

#endif
