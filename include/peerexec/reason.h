/* Why a peer cannot run a job's tasks, as a code with a detail. Programs decide by the code, and show people the
 * sentence in px_bystander.why, whose words may change. A task that needs a directory could begin like this:
 *
 *     if (access ("/data", R_OK) != 0)
 *         return px_task_refuse (task, &(px_reason){PX_REASON_LACKS, "the directory /data"});
 *
 * px_job_bystanders_print () then says "3 lack the directory /data". peerexec.h does not include this header. */
#ifndef PEEREXEC_REASON_H
#define PEEREXEC_REASON_H

#include <peerexec/job.h>
#include <peerexec/task.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The library and its tools have further codes. Treat those like PX_REASON_OTHER. */
enum {
    PX_REASON_NONE = 0,
    PX_REASON_OTHER = 1, /* the detail is the whole sentence, as with px_task_cannot () */
    PX_REASON_LACKS = 2, /* the detail names what the host lacks */
    PX_REASON_LACKS_LIBRARY =
        3 /* the detail names a shared library without which the program cannot start */
};

typedef struct px_reason {
    uint32_t code;
    char detail[PX_BYSTANDER_WHY_SIZE];
} px_reason;

/** Work like px_task_cannot (), with a reason that the application can read with px_job_reasons ().
 *  Ownership: The library copies the reason.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.8 */
PX_API px_err px_task_refuse (px_task *task, const px_reason *reason);

/** List the reasons of the peers that px_job_bystanders () lists, in the same order.
 *  Units:     Returns the number of those peers. At most `n_max` reasons are stored.
 *  Threads:   Call it from any thread.
 *  Since:     0.8 */
PX_API size_t px_job_reasons (px_job *job, px_reason *reasons, size_t n_max);

#ifdef __cplusplus
}
#endif
#endif
