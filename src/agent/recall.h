/* Results that are kept on disk: read before the core hears that somebody asks for them. */
#ifndef PXI_AGENT_RECALL_H
#define PXI_AGENT_RECALL_H

#include "agent/alarm.h"
#include "base/list.h"
#include "core/message.h"
#include "net/transport.h"

/* Least run time of a result on disk. Getting one takes 30 us, and sometimes 100 us. */
#define PXI_RECALL_MIN_NS (100 * 1000)

typedef struct pxi_recalls {
    pxi_list waited_for, late; /* results that are being read */
    pxi_agent_alarm alarm;     /* set while some are waited for */
    bool disk_is_late;         /* nobody waits for the disk until it answers */
    uint32_t n_held;           /* messages that wait for results to be read */
    bool redelivers;           /* one of them is being received again */
} pxi_recalls;

/* If no results can be kept, the log says why. */
void pxi_recall_open (pxi_agent *agent);
/* Write what waits for it. */
/* Try again, without a warning, if the directory could not be opened. */
void pxi_recall_reopen (pxi_agent *agent);
void pxi_recall_close (pxi_agent *agent);
/* Look on the disk for a result that is not in memory. False: there is none. True: pxi_requests_recalled () follows. */
bool pxi_recall_begin (pxi_agent *agent, const pxi_request_name *name, uint64_t subtask);
/* Return whether the message asks for results that are read first. It will be received again. */
bool pxi_recall_holds (pxi_agent *agent, pxi_link link, pxi_bytes *const *frames, uint32_t n_frames,
                       const pxi_message *message);
/* Tell the core of a result that it does not know, or with `replace` knows otherwise. */
void pxi_recall_tell (pxi_agent *agent, const pxi_request_name *name, pxi_bytes *value,
                      uint64_t run_ns, bool replace);
/* Keep a result for later runs, if that pays. */
void pxi_recall_keep (pxi_agent *agent, const pxi_request_name *name, pxi_bytes *value,
                      uint64_t run_ns);
/* Another peer has sent a result. */
void pxi_recall_hear (pxi_agent *agent, const pxi_request_message *message, pxi_bytes *value);
/* A job has computed a request again: forget another result, in memory and on disk. */
void pxi_recall_outdate (pxi_agent *agent, const pxi_request_note *replaced);

#endif
