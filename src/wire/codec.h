/* Core messages <-> the bytes of an envelope (frame 0). Payloads are frames 1..: PROBE and DISPATCH have two per
 * attempt (the job's specification, see agent/spec.h, empty where it is that of the attempt before, and the input; the
 * latter is never copied), RESULT two per result (value, chain; either may be empty), INHERIT likewise, and a
 * message with has_bytes has one. Everything that arrives is checked here: sizes before anything is allocated, then
 * version, kind, counts, ranges. */
#ifndef PXI_WIRE_CODEC_H
#define PXI_WIRE_CODEC_H

#include <peerexec/error.h>

#include "base/best.h"
#include "base/bulletin.h"
#include "base/bytes.h"
#include "base/steps.h"
#include "core/message.h"
#include "core/need.h"
#include "wire/version.h"

enum {
    PXI_ENVELOPE_SIZE_MAX =
        65536, /* a full handshake is below; see the static assertion in codec.c */
};

/* NULL when out of memory. */
pxi_bytes *pxi_codec_encode (const pxi_message *message);

/* A decoded message and the memory that its arrays lie in. */
typedef struct pxi_decoded {
    pxi_message message;
    void *memory, *orphans;
    pxi_best bests[PXI_BESTS_MAX]; /* of the message */
    pxi_bulletin bulletin;         /* the same */
    char need[PXI_NEED_SIZE];      /* the same */
    char steps[PXI_STEPS_SIZE];    /* the same */
    pxi_demand demands[PXI_DEMANDS_MAX];
} pxi_decoded;

/* PX_EVERSION, PX_ETOOBIG, PX_EMALFORMED (`why`, PX_WHY_SIZE bytes, may be NULL, says which field),
 * PX_ENOMEM. `n_payloads` = frames after the first: must be what the kind needs. */
px_err pxi_codec_decode (const void *data, size_t size, uint32_t n_payloads, pxi_decoded *decoded,
                         char *why);
void pxi_codec_fini (pxi_decoded *decoded);

/* Messages between agents beside the protocol: kind >= 64, and the body is frame 1.
 *
 * TRACE and OUTPUT are laid out in wire/batch.h. A REASON says in words why the sender cannot run a program, or does
 * not fit what a job needs: the sequence number is the key of its digest, or that of the need. With a third frame, it
 * says why a kernel is barred (agent/device/bans.c). */
enum {
    PXI_STATUS_ASK = 64,
    PXI_STATUS = 65,
    PXI_TRACE = 66,
    PXI_OUTPUT = 67,
    PXI_REASON = 68,
    PXI_CANCEL_JOB = 69,
    PXI_JOB_ASK = 70,       /* how far is it? */
    PXI_JOB_TOLD = 71,      /* so far */
    PXI_JOB_CANCELLED = 72, /* one without copies */
    PXI_FILE_GIVE = 73,     /* to the peer of a job's root: a task of it delivers a file */
    PXI_FILE_GIVEN = 74,    /* all of it is there, or cannot be kept there */
    PXI_DIALOG = 75,        /* about a question of a task: agent/transfer/dialog.h */
    PXI_MISMATCHES = 76,    /* addresses of hosts with another version: agent/mismatches.h */
    PXI_REMOVED = 77,       /* the removed hosts of the cluster: agent/borders.c */
    PXI_STATUS_LAST = PXI_REMOVED,
};
pxi_bytes *pxi_codec_encode_status (uint32_t kind, uint64_t from, uint64_t sequence);
typedef struct pxi_status_message {
    uint32_t kind;
    uint64_t from, sequence;
} pxi_status_message;
/* PX_OK = it is one (its body is frame 1); PX_EAGAIN = a protocol message; else as pxi_codec_decode (). */
px_err pxi_codec_peek_status (const void *data, size_t size, pxi_status_message *status);

/* Messages beside the protocol that are a few numbers: 8 bytes each, little-endian. NULL when out of memory. */
pxi_bytes *pxi_words_encode (const uint64_t *words, uint32_t n);
/* Return false if there are not exactly `n`.  */
bool pxi_words_decode (const pxi_bytes *frame, uint64_t *words, uint32_t n);

#endif
