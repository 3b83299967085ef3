/* Which hosts a job may use: its need, and the answers of peers. */
#ifndef PXI_CORE_FIT_H
#define PXI_CORE_FIT_H

#include "core/need.h"
#include "core/state.h"

/* The need of a job, and the answers that peers gave to it (core/fit.c). */
typedef struct pxi_need {
    struct pxi_need *next; /* of jobs that have ended in this step */
    char text[PXI_NEED_SIZE];
    pxi_map answers;            /* by peer */
    uint64_t nearest, distance; /* of the peers that do not fit, the one that lacks least */
    uint64_t begun_ns;
    /* time when a peer that fits last answered, or returned a result; 0 = none has */
    uint64_t fitted_ns;
} pxi_need;

typedef enum pxi_fit {
    PXI_FITS,          /* the peer fits what the job needs */
    PXI_FIT_OPEN,      /* it has not said so */
    PXI_FIT_NOT_ASKED, /* it is a guest of another process */
    PXI_UNFIT,
    PXI_UNFIT_BEFORE, /* it may have changed */
} pxi_fit;

pxi_fit pxi_fit_of (const pxi_core *core, const pxi_job *job, const pxi_peer *peer);
bool pxi_fit_may_ask (const pxi_core *core, const pxi_job *job, const pxi_peer *peer);
/* Give a new job its need; NULL = none. False = out of memory. */
bool pxi_fit_begin (pxi_core *core, pxi_job *job, const char *text);
void pxi_fit_end (pxi_core *core, pxi_job *job);
void pxi_fit_clear (pxi_core *core); /* frees the needs of jobs that ended in the last step */
/* Return the need as probes and dispatches of the job tell it; NULL = none. */
const char *pxi_fit_need (const pxi_job *job);
/* True if this host fits what a probe or a dispatch says. */
bool pxi_fit_here (const pxi_core *core, const char *need);
void pxi_fit_refuse (pxi_core *core, pxi_peer *to, const pxi_probe_message *probe);
/* Note what an answer to a question says. */
void pxi_fit_answered (const pxi_core *core, const pxi_peer *from, const pxi_probe *probe,
                       const pxi_message *message);
/* The peer has handed back a subtask: it may have been started again as another one. */
void pxi_fit_returned (const pxi_job *job, const pxi_peer *by);

#endif
