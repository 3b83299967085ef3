/* The software of a job on this host (commands/protocol/unit.h). If the host has a unit at its path, commands use that.
 * Otherwise they get a view in which a copy from the host's cache lies there. */
#ifndef PXI_COMMANDS_WORKER_INSTALL_H
#define PXI_COMMANDS_WORKER_INSTALL_H

#include <pthread.h>

#include "commands/worker/work.h"

typedef struct installed installed;

typedef struct installation {
    pthread_mutex_t lock;
    installed *units; /* that this host lacks; NULL = nobody has looked yet */
    size_t n;
    bool is_done;
    view view;
} installation;

typedef enum install_answer {
    INSTALL_DONE,
    INSTALL_WANTS, /* the note of the result has the keys of units that peer-run has not offered yet */
    INSTALL_CANNOT, /* `why` says it */
} install_answer;

/* Have all units of the job ready, and give the command their view. */
install_answer install_all (installation *in, work *of, char why[PX_WHY_SIZE]);
void install_end (installation *of);

#endif
