/* Programs and large files on their way: this peer gets those that it lacks (bring.c), and asks others to take the
 * program of its job (spread.c). */
#ifndef PXI_CORE_PROGRAMS_PROGRAMS_H
#define PXI_CORE_PROGRAMS_PROGRAMS_H

#include "core/lease.h"
#include "core/members/view.h"

/* Programs that another peer cannot take now, and the parts of programs that were last sent to it. Allocated with the
 * first of them (core/programs/spread.c). */
typedef struct pxi_program_peer {
    pxi_refusals refused; /* by module */
    struct {
        uint64_t module, offset, at_ns;
    } sent[(PXI_BRINGS_MAX + PXI_FILES_MAX) * PXI_PARTS_MAX]; /* of programs and of files */
    uint32_t n_sent;                                          /* of all times */
} pxi_program_peer;

/* A program that this peer lacks and is getting, or a file that tasks here want (core/programs/bring.c). */
typedef struct pxi_program {
    uint64_t module;
    uint64_t offered; /* by this peer: a file. 0 = a program */
    uint32_t err;     /* PROGRAM tells why no more parts of a file come */
    /* peer that is asked for its parts; 0 = all are here, and the driver tries it */
    uint64_t asked;
    uint64_t asked_ns;
    uint64_t from;          /* peer that has sent the last part */
    uint32_t n_asked;       /* peers asked since a part came, and one more for each of n_bad */
    uint32_t n_bad;         /* times that all came, and was another file */
    uint64_t file_bytes;    /* 0 = not known: no part has come */
    uint64_t relayed_bytes; /* size of a file whose parts may come from other peers; else 0 */
    uint64_t next;          /* offset of the first part that nobody was asked for */
    uint64_t
        missing[PXI_RELAYED_PARTS_MAX]; /* offsets of parts that were asked for and have not come */
    uint32_t n_missing;
    /* another peer of this host gets the file: when it was last seen to have more; 0 = none */
    uint64_t near_ns;
    uint64_t near_bytes; /* that it had then */
    uint32_t n_waiting;
    pxi_reservation waiting[PXI_BRING_WAITING_MAX]; /* for slots, once it can be run */
    pxi_timer timer;
    pxi_list in_core;
} pxi_program;

/* All programs and files that are being brought, and modules for which the record of this peer has no room. */
typedef struct pxi_programs {
    pxi_list all;
    uint32_t n;
    /* modules that came since the start: where the next goes in the full record */
    uint32_t n_recorded;
    uint32_t n_more; /* of all modules that the record had no room for */
    uint64_t more_modules[PXI_PROGRAMS_MAX];
} pxi_programs;

/* Peers that lack its program and were asked to take it (core/programs/spread.c). */
typedef struct pxi_job_spread {
    uint32_t n;
    uint64_t look_ns;                  /* no further peer is looked for before */
    pxi_asked_peer to[PXI_SPREAD_MAX]; /* asked again from until_ns on */
    uint32_t n_arrived; /* the first entries: they have the file, and start an executor */
} pxi_job_spread;

/* True if the module is here, as far as the core knows. */
bool pxi_bring_has (const pxi_core *core, uint64_t module);
/* Answer a probe for a module that is not here, and get it. False: this peer or the asker does not do that. */
bool pxi_bring_asked (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe);
/* A subtask came whose program is not here: get it. False as above, or if it cannot be run here. */
bool pxi_bring_dispatched (pxi_core *core, pxi_peer *from, uint64_t module);
void pxi_bring_program (pxi_core *core, pxi_peer *from, const pxi_message *message);
/* The driver has told of a module: it runs here, cannot, or is gone. */
void pxi_bring_module (pxi_core *core, const pxi_event *event);
void pxi_bring_near (pxi_core *core, const pxi_event *event);
void pxi_bring_bad (pxi_core *core, const pxi_event *event);
void pxi_bring_file (pxi_core *core, const pxi_event *event);
/* The master no longer waits for the slots that it asked for by this probe. */
void pxi_bring_declined (pxi_core *core, const pxi_peer *master, uint64_t probe);
void pxi_bring_forget_peer (pxi_core *core, const pxi_peer *peer);
void pxi_bring_end (pxi_core *core); /* this peer leaves */
/* True if slots offered to this master are wasted: its work needs a program that is not here, or another host. */
bool pxi_bring_is_wasted (const pxi_core *core, const pxi_peer *master);

/* True if the peer takes programs that it lacks. */
bool pxi_spread_takes (const pxi_peer *peer);
/* Return whether the peer takes programs, and has not lately refused that of the job. */
bool pxi_spread_may_get (const pxi_core *core, const pxi_job *job, const pxi_peer *peer);
/* Return whether other peers are to have the program of the job, whatever waits. */
bool pxi_spread_wants (const pxi_job *job);
/* Look for peers at once: there may be more of them that take programs. */
void pxi_spread_look_soon (pxi_core *core);
void pxi_spread_seek (pxi_core *core, pxi_job *job);
/* Note what an answer says of the program at its sender. Returns true if nothing else is in the answer. */
bool pxi_spread_answered (pxi_core *core, pxi_peer *from, const pxi_probe *probe,
                          const pxi_message *message);
void pxi_spread_lost (pxi_core *core, const pxi_probe *probe); /* no answer came */
void pxi_spread_forget_peer (pxi_core *core, const pxi_peer *peer);
void pxi_spread_end (pxi_core *core, pxi_job *job);
void pxi_spread_message (pxi_core *core, pxi_peer *from, const pxi_part_message *bring);
/* Free what is remembered of the peer's refusals. */
void pxi_spread_forgive (pxi_core *core, pxi_peer *peer);
/* Forget the programs that its former self had. */
void pxi_spread_restarted (pxi_core *core, pxi_peer *peer);

#endif
