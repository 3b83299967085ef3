/* Decides which commands run locally without a remote attempt, because others of their kind have aborted on remote
 * hosts. A kind is a program, or a function of a driver, with the words that all its aborted commands had in common.
 * Those words tell `timeout 9 ./bad a` from `timeout 9 ./good a`, while inputs drop out because they vary.
 *
 * After FALLBACK_ABORTS aborts in a row, a kind stays local for a pause. Then one command is sent as a probe. If
 * that aborts too, the pause doubles. Any remote success of the kind ends the pause.
 *
 * Nothing here does I/O or reads a clock. One thread at a time. */
#ifndef PXI_COMMANDS_POLICY_FALLBACK_H
#define PXI_COMMANDS_POLICY_FALLBACK_H

#include <stddef.h>
#include <stdint.h>

enum {
    FALLBACK_ABORTS = 3,
    FALLBACK_KINDS_MAX = 64, /* beyond that, the kind whose last abort is oldest is forgotten */
    FALLBACK_GOOD_MAX = 16,  /* recent commands that have succeeded remotely */
    FALLBACK_SET_SIZE = 8,
};
#define FALLBACK_PAUSE_NS UINT64_C (1000000000) /* the first and shortest pause */

typedef enum fallback_place {
    FALLBACK_ANYWHERE,
    FALLBACK_LOCAL,
    FALLBACK_PROBE, /* anywhere, to find out whether the kind still aborts */
} fallback_place;

/* The features of a command, or those that several have in common. */
typedef struct fallback_key {
    uint64_t program;                  /* a hash of its programs and scripts, or of its function */
    uint64_t words[FALLBACK_SET_SIZE]; /* a Bloom filter of its runs of letters */
} fallback_key;

typedef struct fallback_kind {
    fallback_key key;
    uint32_t n_aborts;   /* in a row, up to FALLBACK_ABORTS */
    uint32_t n_pauses;   /* since its last remote success */
    uint32_t n_probes;   /* since its last pause began */
    uint64_t aborted_ns; /* time of its last abort */
    uint64_t wasted_ns;  /* run time of the attempt that aborted then */
    uint64_t until_ns;   /* time of its next probe */
} fallback_kind;

/* All 0 at first. */
typedef struct fallback {
    size_t n; /* 0 = every command may run anywhere, so the caller need not compute its kind */
    fallback_kind kinds[FALLBACK_KINDS_MAX];
    fallback_key good[FALLBACK_GOOD_MAX]; /* a ring; no kind is widened to include one of them */
    size_t n_good;                        /* that were ever put there */
    uint32_t n_aborts;                    /* since the last of them */
} fallback;

/* Return a hash of the programs that a shell command starts, and of the scripts of interpreters. */
uint64_t fallback_kind_of_script (const char *script);
/* Return the key of a command, whose words end with NULL. */
fallback_key fallback_key_of (const char *const *words);

/* Decide where the next command of a kind runs. */
fallback_place fallback_choose (fallback *by, const fallback_key *command, uint64_t now_ns);
/* Note that a remote attempt was discarded after `run_ns`, and that its command has to run locally. */
void fallback_note_abort (fallback *in, const fallback_key *command, uint64_t run_ns,
                          uint64_t now_ns);
/* Note that a command was committed after a remote run. */
void fallback_note_success (fallback *in, const fallback_key *command);
/* Note that the scheduler has placed a probe on the local host, so that the next command is a probe again. */
void fallback_note_missed_probe (fallback *in, const fallback_key *command);

#endif
