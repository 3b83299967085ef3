/* Error codes of library calls, and outcomes of tasks. A library call returns a px_err, which says whether the call
 * itself worked. A task ends with a px_outcome, which holds either its result or a chain of failures. The chain is like
 * a stack trace across hosts, from the task that failed up to the root task.
 *
 * Check both, because a call can succeed in fetching the outcome of a task that has failed:
 *
 *     static void report (px_job *job)
 *     {
 *         char text[4096];
 *         px_outcome outcome;
 *         px_err err = px_job_wait (job, PX_FOREVER, &outcome);
 *         if (err != PX_OK) {
 *             fprintf (stderr, "cannot wait: %s\n", px_err_text (err));
 *         } else if (outcome.code != PX_OK) {
 *             px_outcome_print (&outcome, text, sizeof text);
 *             fputs (text, stderr);
 *         }
 *     } */
#ifndef PEEREXEC_ERROR_H
#define PEEREXEC_ERROR_H

#include <stddef.h>
#include <stdint.h>

#include <peerexec/version.h>

#ifdef __cplusplus
extern "C" {
#endif

/* All error codes, each with its name, value and description. The values are part of the network protocol, so they are
 * never reused or renumbered. */
#define PX_ERRORS(X)                                                                               \
    X (PX_OK, 0, "no error")                                                                       \
    X (PX_EINVAL, 1, "an argument is not valid")                                                   \
    X (PX_ENOMEM, 2, "out of memory")                                                              \
    X (PX_EFULL, 3, "a limit was reached")                                                         \
    X (PX_ESTALE, 4, "the handle refers to an object that is already closed")                      \
    X (PX_ETIMEOUT, 5, "the deadline passed")                                                      \
    X (PX_ECANCELLED, 6, "the job was cancelled")                                                  \
    X (PX_EFAILED, 7, "the task failed")                                                           \
    X (PX_ECRASH, 8, "the task crashed its process")                                               \
    X (PX_ELOST, 9, "the peer was lost")                                                           \
    X (PX_ENOMODULE, 10, "no such module")                                                         \
    X (PX_ENOTASK, 11, "no such task in the module")                                               \
    X (PX_ENOBODY, 12, "no reachable peer can run this task")                                      \
    X (PX_ETOOBIG, 13, "the size exceeds a limit")                                                 \
    X (PX_EABI, 14, "the module was built for another version of peerexec")                        \
    X (PX_EADDRESS, 15, "the address is not valid")                                                \
    X (PX_EINUSE, 16, "the address is in use")                                                     \
    X (PX_ESELF, 17, "the address is this peer's own")                                             \
    X (PX_ENOPEER, 18, "no answer: no peer runs at this address, or it has another key")           \
    X (PX_EDUPLICATE, 19, "the name is taken")                                                     \
    X (PX_EVERSION, 20, "the other peer uses another protocol version")                            \
    X (PX_EMALFORMED, 21, "the message is malformed")                                              \
    X (PX_ESTATE, 22, "the operation is not allowed in the current state")                         \
    X (PX_ESYSTEM, 23, "a system call failed")                                                     \
    X (PX_EEND, 24, "no more results")                                                             \
    X (PX_EAGAIN, 25, "not ready yet")                                                             \
    X (PX_ECONFIG, 26, "the configuration is not valid")                                           \
    X (PX_ECYCLE, 27, "the task depends on itself")                                                \
    X (PX_EDIFFERS, 28, "the task used something that differs from the submitter")

typedef enum px_err {
#define PX_ERRORS_ENUM(name, value, text) name = value,
    PX_ERRORS (PX_ERRORS_ENUM)
#undef PX_ERRORS_ENUM
} px_err;

/** Return an English description of an error code, without a final full stop.
 *  Ownership: The string is static. Do not free it.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API const char *px_err_text (px_err err);

/** Return the name of an error code, such as "PX_EINVAL". For an unknown value, the function returns "PX_E?".
 *  Ownership: The string is static. Do not free it.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API const char *px_err_name (px_err err);

/* One entry in a chain of failures. The chain is a tree that is stored as an array in pre-order. Entry 0 is the failure
 * of the task whose outcome you are reading. An entry at level n + 1 is a cause of the nearest preceding entry at level
 * n. An entry has several causes if several subtasks of one branch failed. */
typedef struct px_failure {
    px_err code;         /* error code, such as PX_EFAILED, PX_ECRASH, PX_ETIMEOUT or PX_ELOST */
    uint32_t level;      /* depth in the tree; 0 = the task whose outcome this is */
    uint32_t attempt;    /* attempt number, from 1; 0 = the task ran as a plain local call */
    uint32_t line;       /* source line at which the task failed; 0 = unknown */
    uint64_t index;      /* index of the subtask in its branch, from 0 */
    const char *task;    /* name of the task, as "module.task" */
    const char *peer;    /* name of the peer that ran the task */
    const char *file;    /* source file in which the task failed; "" = unknown */
    const char *message; /* description of the failure; never NULL */
} px_failure;

/* The outcome of a task. If `code` is PX_OK, `bytes` holds the result. Otherwise `failures` says what went wrong. A job
 * that succeeded may list failures too. They describe work that had to be done in another way, such as a loop that ran
 * in C because its OpenCL kernel did not compile. */
typedef struct px_outcome {
    px_err code;
    const void *bytes;
    size_t bytes_size;
    const px_failure *failures;
    size_t n_failures;
    size_t n_failures_dropped; /* number of failures omitted because the chain was too long */
} px_outcome;

/** Format the chain of failures of an outcome as text. Each failure starts on its own indented line, and any further
 *  lines of its message follow below it. As with snprintf (), text that does not fit is truncated, and the text ends
 *  with a NUL unless `text_size` is 0.
 *  Units:     Returns the length of the complete text in bytes, without the NUL.
 *  Threads:   Call it from any thread.
 *  Since:     0.1 */
PX_API size_t px_outcome_print (const px_outcome *outcome, char *text, size_t text_size);

#ifdef __cplusplus
}
#endif
#endif
