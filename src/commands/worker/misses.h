/* Names that a command misses in this host's system software (host/system.h). The submitter is asked whether it has
 * them. Its answers are kept for the run, since programs probe for the same optional files at each start. */
#ifndef PXI_COMMANDS_WORKER_MISSES_H
#define PXI_COMMANDS_WORKER_MISSES_H

#include "commands/protocol/place.h"
#include "commands/protocol/records.h"
#include "commands/host/system.h"

typedef struct misses {
    system_use use;
    const place_process *from;
    bool (*ask) (void *context, const text *requests, record_reader *reply);
    void *context;
    uint64_t key; /* of the attempt's system_offer */
} misses;

/* Note that a path is missing. Return false if the command must be aborted, with *cause. */
bool misses_note (const misses *of, const char *path, abort_cause *cause);
/* Add the names that only the submitter has in a directory, as in RECORD_LISTING. Programs such as Python look only for
 * the names that a listing shows. False: the submitter is lost. */
bool misses_list (const misses *of, const char *directory, text *to);
/* Return false if the submitter has no files of its own at a path: it has nothing there, an empty directory, or the
 * very directory that this host has. */
bool misses_are_possible (const misses *of, const char *path);
/* Tell the submitter if this host has a path that a command which borrows has found missing, or names that `listing`
 * lacks if the path is a borrowed directory. */
void misses_note_hidden (const misses *of, const char *path, const text *listing);
/* Tell the submitter that a command has used these programs and fonts, each path with a NUL byte. */
void misses_note_used (const misses *of, const text *paths);
/* Add the paths of this host's GPU drivers, each with a NUL byte. */
void misses_list_drivers (text *to);

/* NVIDIA's libraries and tools must match the host's kernel module, and WSL's its Windows. */
#define MISSES_DRIVER                                                                              \
    "@(libcuda.so|libcudadebugger.so|libnvidia-|libnvcuvid.so|libnvoptix.so|lib*_nvidia.so|"       \
    "nvidia-smi|libdxcore.so|libd3d12)*"

#endif
