/* The state of a command's live files (--live), by which an attempt chooses the moment of a publication. */
#ifndef PXI_COMMANDS_WORKER_MODEL_LIVE_H
#define PXI_COMMANDS_WORKER_MODEL_LIVE_H

typedef enum live_state {
    LIVE_NONE,
    LIVE_READY,
    LIVE_OPEN,      /* a file is being written, other than at the end of its published part */
    LIVE_TRUNCATED, /* and it replaces a version that the command has read or published */
} live_state;

#endif
