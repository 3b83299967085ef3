#ifndef PEEREXEC_ERROR_H
#define PEEREXEC_ERROR_H
#include <stddef.h>
#include <stdint.h>
#include <peerexec/version.h>
#ifdef __cplusplus
extern "C" {
#endif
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
    X (PX_ECYCLE, 27, "the task depends on itself")
typedef enum px_err {
#define PX_ERRORS_ENUM(name, value, text) name = value,
    PX_ERRORS (PX_ERRORS_ENUM)
#undef PX_ERRORS_ENUM
} px_err;
PX_API const char *px_err_text (px_err err);
PX_API const char *px_err_name (px_err err);
typedef struct px_failure {
    px_err code;
    uint32_t level;
    uint32_t attempt;
    uint32_t line;
    uint64_t index;
    const char *task;
    const char *peer;
    const char *file;
    const char *message;
} px_failure;
typedef struct px_outcome {
    px_err code;
    const void *bytes;
    size_t bytes_size;
    const px_failure *failures;
    size_t n_failures;
    size_t n_failures_dropped;
} px_outcome;
PX_API size_t px_outcome_print (const px_outcome *outcome, char *text, size_t text_size);
#ifdef __cplusplus
}
#endif
#endif
