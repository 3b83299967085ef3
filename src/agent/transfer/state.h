/* The data of this folder, and what its files call in each other. */
#ifndef PXI_AGENT_TRANSFER_STATE_H
#define PXI_AGENT_TRANSFER_STATE_H

#include <endian.h>
#include <string.h>

#include "agent/errands.h"
#include "agent/state.h"
#include "agent/transfer/dialog.h"
#include "agent/transfer/transfer.h"
#include "store/cache.h"

enum {
    PXI_PROGRAMS_GIVEN = 2 * PXI_PARTS_MAX, /* one peer may be that far ahead of another */
    PXI_TRANSFERS_MAX = 256, /* the latest: an older one that is cancelled goes on to its end */
};

typedef struct pxi_programs {
    pxi_cache cache;
    pxi_list brought; /* pxi_brought, the latest last */
    uint32_t n_brought;
    pxi_list unpacks;                   /* bundles that are being unpacked */
    pxi_coming *coming[PXI_BRINGS_MAX]; /* NULL = none */
    /* Parts that were given last: several peers ask for the same within moments. */
    struct {
        uint64_t key, offset;
        pxi_bytes *bytes; /* NULL = none */
    } given[PXI_PROGRAMS_GIVEN];
    pxi_digest installed; /* of px_command.so; zeros = not computed yet */
} pxi_programs;

typedef struct pxi_agent_files {
    pxi_cache stock;  /* folder "" = not opened, or there is none */
    int entered;      /* of pxi_stock_enter (), which the thread of errands calls; 0 = not yet */
    pxi_list fetches; /* pxi_fetch */
    pxi_list offers;  /* pxi_offer */
    uint64_t n_deliveries;
    uint64_t sweep_ns; /* when to look for files that nobody uses; 0 = there are none here */
    pxi_agent_alarm due;
} pxi_agent_files;

typedef struct pxi_transfer {
    uint64_t peer; /* that it goes to; 0 = a free place */
    pxi_key key;
    bool result; /* the peer's attempt, not ours */
    pxi_large large;
} pxi_transfer;

struct pxi_travel {
    pxi_programs programs;
    pxi_agent_files files;
    pxi_asks asks;
    pxi_questions questions;
    pxi_errands errands; /* that may wait for the disk */
    pxi_errands unpacks; /* each may take seconds, and errands are done in order */
    pxi_transfer transfers[PXI_TRANSFERS_MAX];
    uint32_t next_transfer;
    uint64_t spilling_bytes; /* of data that waits for the disk */
    struct pxi_spill *spill; /* NULL = nothing has needed the disk yet */
    pxi_agent_alarm trim;
    pxi_list relayed; /* replies that relayed.c has not delivered yet */
    pxi_agent_alarm relayed_due;
    pxi_agent_alarm relayed_trim; /* set while the core may keep pieces */
    uint64_t relayed_peak_bytes;  /* of kept pieces since the heap was last trimmed */
};

/* ---- programs.c ------------------------------------------------------------------------------ */

void pxi_programs_fini (pxi_programs *programs);

/* ---- relayed.c ------------------------------------------------------------------------------- */

/* This peer has sent a piece of its own, or has got the reply of its source. `bytes` may be NULL. */
void pxi_relayed_sent (pxi_agent *agent, pxi_piece_name name, const pxi_bytes *bytes);
void pxi_relayed_came (pxi_agent *agent, pxi_piece_name name, pxi_bytes *bytes);
void pxi_relayed_fini (pxi_agent *agent);

/* ---- data.c ---------------------------------------------------------------------------------- */

/* Serve the file of an executor's note, or stop serving it. */
void pxi_data_publish (pxi_agent *agent, uint64_t executor, const pxi_note_file *note);

/* ---- files.c, offers.c, deliveries.c --------------------------------------------------------- */

/* Return the key by which parts of a file are asked for. Programs have the first 8 bytes of their digest, so a file has
 * the next. */
static inline uint64_t pxi_file_key (const px_file *file)
{
    uint64_t second;
    memcpy (&second, file->digest + sizeof second, sizeof second);
    return be64toh (second);
}

/* Return whether both name the same bytes. */
static inline bool pxi_file_same (const px_file *a, const px_file *b)
{
    return memcmp (a->digest, b->digest, sizeof a->digest) == 0 && a->size == b->size;
}

void pxi_files_fini (pxi_agent *agent);
/* Open the stock, and look for unused files from then on. `why` may be NULL. */
bool pxi_files_open_stock (pxi_agent *agent, char *why);
/* Answer a task. Takes `fd`; 0 = none. `text` is where the file is, or why there is none. */
void pxi_files_answer (pxi_agent *agent, uint64_t executor, uint64_t token, px_err err, int fd,
                       const char *text);
/* Get a file for a job whose root is here: another peer offers it, as its delivery `number`. */
void pxi_files_bring (pxi_agent *agent, pxi_root *root, const px_file *file, uint64_t number);
/* Have pxi_files_alarm () called at this time, or sooner. */
void pxi_files_wake (pxi_agent *agent, uint64_t at_ns);

void pxi_offers_fini (pxi_agent *agent);
/* Open a file that an application or a branch offers here; -1 = it offers no such file. */
int pxi_offers_open (const pxi_agent *agent, const px_file *file, const char **path);
/* Return a descriptor of such a file, also of one that a task here delivers; 0 = there is none. */
int pxi_offers_file (const pxi_agent *agent, const px_file *file);
/* A task delivers a file. Takes the descriptor of the note. */
void pxi_offers_deliver (pxi_agent *agent, const pxi_agent_executor *executor, pxi_note_file *note);
/* Offer the large broadcast data of a branch. Takes the descriptor of the note. */
void pxi_offers_broadcast (pxi_agent *agent, const pxi_agent_executor *executor,
                           pxi_note_file *note);
/* Tasks of this executor no longer wait for deliveries; token 0 = none of them. */
void pxi_offers_forget (pxi_agent *agent, uint64_t executor, uint64_t token);
/* Tell other peers again what is delivered to them. */
void pxi_offers_alarm (pxi_agent *agent);
void pxi_offers_tell_arrived (pxi_agent *agent, uint64_t peer, uint64_t number, px_err err);

/* Keep a file for the application. Takes `fd`, by which it is open. PX_ENOMEM; PX_ESTALE: the job has ended. */
px_err pxi_root_deliver (pxi_root *root, const px_file *file, uint64_t number, int fd,
                         const char *path);
/* Return whether the peer named in `file` has made this delivery. */
bool pxi_root_was_delivered (pxi_root *root, const px_file *file, uint64_t number);

#endif
