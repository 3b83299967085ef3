/* Whether it pays to send a command to another host. The library cannot tell, since it does not see the files that a
 * command moves. All hosts share the submitter's link and CPUs. So if moving the files takes longer than running the
 * command here, all other hosts together are worth less than one local slot, and waiting for them slows the run down.
 *
 * Nothing here does I/O. */
#ifndef PXI_COMMANDS_CLIENT_PAYOFF_H
#define PXI_COMMANDS_CLIENT_PAYOFF_H

#include <stdbool.h>
#include <stdint.h>

enum {
    PAYOFF_LARGE = 256 << 10 /* bytes of a command; below that, the library's estimate is enough */
};
enum { PAYOFF_SLOTS = 1024 };

/* All 0 at first. */
typedef struct payoff {
    uint64_t local_ns, n_local; /* mean run time here, and of how many commands */
    uint64_t output_bytes;      /* mean of remote commands */
    uint64_t n_remote;
    bool has_startup; /* the first run time of each local slot includes the start of a worker */
    uint64_t started[PAYOFF_SLOTS / 64]; /* a bit for each slot that has had that one */
    uint64_t ns_per_mb;                  /* of the fastest transfer so far; 0 = none was measured */
    uint64_t move_ns;  /* estimate for the last command, if that was kept here; else 0 */
    uint64_t keeps_ns; /* since when all commands were kept */
    uint64_t ended_ns; /* when the last of those ended, or the first one started */
    uint64_t n_kept;   /* commands that were kept because of a measured run time */
} payoff;

/* Return true if the next command, whose input files have so many bytes, is to run here. */
bool payoff_keeps (payoff *by, uint64_t input_bytes, uint64_t now_ns);
/* Return until when a command like the last one would be kept, if no local one ends; 0 = it was not kept. */
uint64_t payoff_until_ns (const payoff *of);
void payoff_ran_here (payoff *of, uint32_t slot, uint64_t run_ns, uint64_t now_ns);
/* `n_sharing` remote commands may have used the link at once. */
void payoff_ran_there (payoff *of, uint64_t run_ns, uint64_t input_bytes, uint64_t output_bytes,
                       uint32_t n_sharing);

#endif
