/* The private header of the codec: codec.c has the header of an envelope, bodies.c the body of each kind, and
 * lists.c the arrays in them. A function that takes something from an envelope checks it, and says in `why` what is
 * wrong. Headers do not include this one. */
#ifndef PXI_WIRE_ENVELOPE_H
#define PXI_WIRE_ENVELOPE_H

#include "base/error.h"
#include "wire/codec.h"
#include "wire/fields.h"
#include "wire/peerexec.pb-c.h"

typedef Pxi__Wire__Envelope envelope;

#define CHECK(condition, ...)                                                                      \
    do {                                                                                           \
        if (!(condition))                                                                          \
            return pxi_fail (PX_EMALFORMED, why, __VA_ARGS__);                                     \
    } while (0)

/* Return an error to the caller. */
#define TRY(call)                                                                                  \
    do {                                                                                           \
        px_err failure = (call);                                                                   \
        if (failure != PX_OK)                                                                      \
            return failure;                                                                        \
    } while (0)

/* ---- bodies.c -------------------------------------------------------------------------------- */

void pxi_set_body (pxi_arena *arena, const pxi_message *message, envelope *out);
/* The header of decoded->message is there already. */
px_err pxi_take_body (const envelope *in, pxi_decoded *decoded, char *why);

/* ---- lists.c --------------------------------------------------------------------------------- */

void pxi_set_records (pxi_arena *arena, const pxi_peer_record *records, size_t n, envelope *out);
void pxi_set_attempts (pxi_arena *arena, pxi_attempt_list attempts, envelope *out);
void pxi_set_keys (pxi_arena *arena, const pxi_key *keys, size_t n, envelope *out);
void pxi_set_reports (pxi_arena *arena, const pxi_report *reports, size_t n, envelope *out);
void pxi_set_results (pxi_arena *arena, const pxi_returned *results, size_t n, envelope *out);
void pxi_set_notes (pxi_arena *arena, const pxi_request_note *notes, size_t n, envelope *out);
void pxi_set_demands (pxi_arena *arena, pxi_demand_list demands, envelope *out);
/* Make out->orphans, if there are any or `always`. */
void pxi_set_orphans (pxi_arena *arena, pxi_orphan_list list, bool always, envelope *out);
/* Return NULL if there are none to send. */
Pxi__Wire__Resources *pxi_new_resources (pxi_arena *arena, const pxi_resources *resources);

/* These put an array into decoded->memory, and its length into *n_taken. No message has two of them. */
px_err pxi_take_records (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why);
px_err pxi_take_attempts (const envelope *in, uint32_t most, pxi_decoded *decoded,
                          uint32_t *n_taken, char *why);
px_err pxi_take_keys (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why);
px_err pxi_take_reports (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why);
px_err pxi_take_results (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why);
px_err pxi_take_notes (const envelope *in, pxi_decoded *decoded, uint32_t *n_taken, char *why);

px_err pxi_take_demands (const envelope *in, pxi_decoded *decoded, pxi_demand_list *demands,
                         char *why);
px_err pxi_take_orphans (const envelope *all, pxi_decoded *decoded, pxi_orphan_list *list,
                         char *why);
px_err pxi_take_resources (const Pxi__Wire__Resources *in, pxi_resources *resources, char *why);
/* Copy a text into an array of `size` zeros. `what`: a text with its article. */
px_err pxi_take_text (const ProtobufCBinaryData *in, char *text, size_t size, const char *what,
                      char *why);

#endif
