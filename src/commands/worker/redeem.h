/* Turns the grants in a reply of the submitter into blocks, which may come from other hosts (files/grants.h). */
#ifndef PXI_COMMANDS_WORKER_REDEEM_H
#define PXI_COMMANDS_WORKER_REDEEM_H

#include <peerexec/task.h>

#include "commands/protocol/records.h"

/* The record is valid during the call. */
typedef void redeem_take_fn (void *context, const record *told);

/* Return the flag with which a request for a block accepts a grant; 0 = this host cannot redeem grants. */
uint32_t redeem_flag (void);
/* Pass each record of a reply to `take`, in order and as soon as it has arrived. A RECORD_BLOCK stands for each grant.
 * If that has BLOCK_UNREDEEMED, request the block again without the flag. */
void redeem_each (px_task *task, record_reader reply, redeem_take_fn *take, void *context);

#endif
