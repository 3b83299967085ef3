/* The executor processes of this agent. */
#ifndef PXI_AGENT_PROCESS_PROCESSES_H
#define PXI_AGENT_PROCESS_PROCESSES_H

#include "agent/alarm.h"
#include "agent/marks.h"
#include "agent/process/process.h"
#include "agent/watch.h"
#include "base/list.h"

enum { PXI_LAST_WORDS_MAX = 640 /* bytes of standard error that are part of a crash */ };

/* Standard output or error of an executor process. */
typedef struct pxi_printed {
    pxi_watch watch;
    pxi_marks marks;
    pxi_list lines; /* that have begun, the oldest first */
    uint32_t n_lines;
} pxi_printed;

/* The end of what a process has written to standard error lately: it may say why the process dies. */
typedef struct pxi_last_words {
    uint64_t at_ns;
    uint32_t size;
    char text[PXI_LAST_WORDS_MAX + 1];
} pxi_last_words;

typedef struct pxi_agent_process {
    pxi_process *client;
    pxi_agent_executor *executor; /* NULL: idle or ending */
    bool dead;                    /* reaped */
    bool more;                    /* notices were left unread */
    bool polled_for_writing;
    pxi_watch pipe, death;
    pxi_printed printed[2];
    pxi_last_words last_words;
    uint64_t printed_ns; /* when its output was last read */
    uint32_t caught_up;  /* its pipe's n_reads when pxi_lines_flush () last read its output */
    bool prints_often;   /* its output is read by the clock, not whenever there is some */
    const struct pxi_unix_account *account; /* NULL = it has none of a user */
    uint64_t suspended_ns; /* time since which tasks in it stand still; 0 = none does */
    bool is_stopped;       /* by SIGSTOP */
    /* submitter whose tasks have left state in it, which the tasks of others must not find; 0 = none */
    uint64_t changed_by;
    pxi_agent_alarm lines;
    pxi_agent_alarm warm;
    pxi_list in_agent;
} pxi_agent_process;

struct pxi_agent_job;

/* Return a process for this module: a warm one, or a new one. NULL with `why`. `job` is NULL if there is none yet. */
pxi_agent_process *pxi_processes_get (pxi_agent *agent, const pxi_module *module,
                                      const struct pxi_agent_job *job, char *why);
/* The job of the process is over: keep it warm, or let it go. */
void pxi_processes_put (pxi_agent *agent, pxi_agent_process *process);
/* Notices are read at once only if the loop has waited for them, otherwise by pxi_processes_pass (). */
void pxi_processes_event (pxi_agent *agent, const pxi_watch *watch, bool waited);
/* In every pass: read what is left unread, and free the dead. Return whether there is more to read. */
bool pxi_processes_pass (pxi_agent *agent);
/* Before the loop sleeps: send what was submitted to the processes. */
void pxi_processes_flush (pxi_agent *agent);
/* The process has been idle for long, or was told to end and is still there. */
void pxi_processes_alarm (pxi_agent *agent, void *process);
void pxi_processes_end_all (pxi_agent *agent);

#endif
