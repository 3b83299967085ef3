/* A session is what px_main () and px_start () keep for a program: its options, its peer, and the processes that it has
 * started. The caller serializes all calls. Failures are printed, and returned as exit codes. */
#ifndef PXI_API_MAIN_H
#define PXI_API_MAIN_H

#include "api/main_settings.h"
#include "api/try.h"
#include "api/up.h"
#include "base/child.h"

/* The part of a session that belongs to one process. */
typedef struct pxi_running {
    pid_t process; /* that has opened the session; 0 = it is not open */
    px_peer *peer;
    px_peer *processes; /* the second peer of --px-processes; NULL = none */
    pxi_child copies[LOCAL_MAX];
    unsigned long n_copies;
    pxi_trouble trouble;
    pxi_up hosts;
} pxi_running;

typedef struct pxi_session {
    main_settings settings;
    const px_module_def *module; /* NULL = the program has no tasks */
    pxi_running running;
} pxi_session;

typedef struct pxi_caller {
    bool is_start;      /* it has called px_start (), not px_main () */
    char **application; /* the arguments of the process if the caller is a plugin; else NULL */
} pxi_caller;

/* Read the options. Return false if the program has to exit with *code instead of
 * doing its own work: after an invalid option, or when --px-help, --px-try or --px-serve is done. Call
 * pxi_session_fini () in both cases. */
bool pxi_session_init (pxi_session *session, int argc, char **argv, const px_module_def *module,
                       pxi_caller caller, int *code);
void pxi_session_fini (pxi_session *session);

/* Open the peer, and start the hosts and copies that the options ask for. A child of fork () may open the session
 * again. Return 0 or an exit code. Call pxi_session_close () in both cases. */
int pxi_session_open (pxi_session *session);
/* Print why hosts were not used. Return the exit code of a program whose own result is `code`. */
int pxi_session_report (pxi_session *session, int code);
/* End what this process has opened, and do as pxi_session_report (). It waits for local tasks to return. */
int pxi_session_close (pxi_session *session, int code);

/* Report the session of the default peer, and exit (start.c). */
_Noreturn void pxi_start_exit (int code);

#endif
