/* The file systems that this host shares with the submitter of a run. Any thread.
 *
 * The same path can lead to different files on two hosts, so sharing is proved for each pair of devices: by a mark
 * that the submitter creates (files/marks.h), because both are one device of one kernel, or because a directory on a
 * network file system has the same inode number and the same ctime on both hosts. */
#ifndef PXI_COMMANDS_WORKER_MOUNTS_H
#define PXI_COMMANDS_WORKER_MOUNTS_H

#include <pthread.h>

#include "commands/protocol/place.h"
#include "commands/protocol/questions.h"
#include "commands/protocol/records.h"

enum { MOUNTS_MAX = 32 /* that are remembered */ };

/* Zeros: nothing is shared. */
typedef struct mounts {
    /* These never change after mounts_learn (). */
    uint64_t proof;           /* that this host runs under the user's own account; 0 = none */
    bool has_home, has_start; /* it shares the user's home directory, or the start directory */
    bool is_same_kernel;

    pthread_mutex_t lock; /* protects the rest */
    size_t n;
    struct {
        uint64_t own, submitters;
    } devices[MOUNTS_MAX];
} mounts;

/* Write the question of a QUESTION_MOUNTS. Return false if this host has none of its directories. */
bool mounts_look (const command_place *place, file_state seen[MOUNT_PLACES]);
/* Take the reply. */
void mounts_learn (mounts *to, const command_place *place, const file_state seen[MOUNT_PLACES],
                   record_reader reply);

/* Return true if a path leads to the directory that has this state on the submitter. */
bool mounts_has_directory (mounts *of, const char *path, const file_state *state);
/* Return true if a regular file of this host, at this path, is that version of the submitter's file. */
bool mounts_has_file (mounts *of, const char *path, const file_state *own, const file_state *state);
/* Return true if some files of this device of the submitter are known to be shared. */
bool mounts_has_device (mounts *of, uint64_t device);
/* Check the reply to a QUESTION_PATHS. Return false and the first path that is not shared, if there is one. */
bool mounts_have_all (mounts *of, record_reader reply, record *unshared);

#endif
