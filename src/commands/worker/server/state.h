/* The inside of persistent workers (--persistent). Each file uses only those above it.
 *
 *     program.c    starts and ends the program of a slot
 *     exchange.c   sends one message to a program, and receives its answer
 *     retry.c      replaces a program that has not answered, and reports why
 *     answer.c     turns one request into its result, with the values and files of a driver
 *     piece.c      answers all requests of a piece as one transaction
 *     ../server.c  chooses the file mode of a piece, or declines it */
#ifndef PXI_COMMANDS_WORKER_SERVER_STATE_H
#define PXI_COMMANDS_WORKER_SERVER_STATE_H

#include <stdatomic.h>

#include "base/child.h"
#include "commands/worker/work.h"

enum {
    NAME_MAX_SHOWN = 200,
    ROOM_KEPT = 1 << 20, /* bytes of a slot's buffer for answers that outlive a request */
};

enum { INPUT, OUTPUT };

typedef struct program {
    pxi_child child;
    int pipes[2]; /* our ends of its standard input and output */
    int order; /* an epoll instance: which of them became ready first. -1 = none. See is_early () */
    bool is_wide; /* its input's pipe has PIPE_WIDE bytes, not one page */
    uint64_t n_answers;
    uint64_t prepare_ns, last_ns; /* that its DRIVEN_PREPARES have taken, and its last other task */
    char name[NAME_MAX_SHOWN];
} program;

typedef struct worker_slot {
    program *program; /* NULL = none */
    vroot *root;      /* of its programs; NULL = none */
    copy_tree *copy;  /* their directory in copy mode; NULL = none */
    uint64_t nonce;   /* of the run that either belongs to */
    int errors; /* a file in memory, the standard error of this slot's programs; 0 = not open yet */
    drain drain;  /* in front of that file, while there is a program */
    off_t n_told; /* bytes of it that belong to earlier tasks */
    char *answer; /* as far as it has come */
    size_t size, room;
    uint64_t exit_number;      /* of the task at which its program has exited; 0 = none */
    atomic_bool is_idle;       /* it has a program, which has no task */
    atomic_bool is_preparing;  /* it has a DRIVEN_PREPARES */
    driven_restart restart;    /* why its previous program was ended */
    atomic_bool has_suspended; /* its program keeps tasks that will be resumed */
    atomic_bool is_impatient;  /* see DRIVEN_IS_IMPATIENT; only with has_suspended */
} worker_slot;

/* By slot. All commands of a job run under one process of their host. */
extern worker_slot server_slots[RUN_SLOTS_MAX];

typedef enum end_kind {
    END_ANSWERED,
    END_UNREAD, /* the program ended between two tasks, and has read nothing of this one */
    END_SILENT, /* it ended without an answer, or closed its output */
    END_MORE,   /* it printed more than one answer */
    END_EARLY,  /* it printed something before it read the message */
    END_TOO_LARGE,
    END_LATE,
    END_CANCELLED,
} end_kind;

/* The state that the answer of a driven piece has left on this host. */
typedef struct host_state {
    text values;       /* an array of px_data */
    bool is_suspended; /* the program keeps a task */
} host_state;

typedef struct exchange {
    work *work;
    px_task *task;
    worker_slot *slot;
    host_state *left;
    const command_request *request;
    const char *message;
    size_t size, sent;
    const char *files; /* driven_file of each that was fetched for it */
    size_t n_files;
    size_t seen; /* bytes of the answer that have no newline */
    bool is_packet, has_host_fault, is_interrupted;
    bool is_begun; /* the program has read some of the message, or will print nothing */
    bool is_deaf;  /* it has closed its standard input */
    uint64_t start_ns, yielded_ns;
    uint64_t timeout_ns; /* as in driven_task */
    uint32_t mark;       /* of blame_begin () */
} exchange;

/* program.c: open the slot's file for standard error. False: errno says why. */
bool program_open_slot (worker_slot *of);
/* Add a message to the slot's standard error. */
void program_report (const worker_slot *in, const char *format, ...) PX_PRINTF (2, 3);
/* Have a program in the slot. Return 0, LAUNCH_HOST_FAULT, or an errno, which is reported. */
int program_prepare (const exchange *of);
/* End the program and all others of its group. If `by_itself`, it has closed its output, and gets the time to exit. */
void program_end (const exchange *of, bool by_itself, pxi_child_death *death);
/* Return why a worker is ended whose files are discarded. */
driven_restart program_explain_discard (const work *of);
/* Kill the program, and drop its virtual root or its copy. */
void program_discard (work *from, worker_slot *in);

/* exchange.c: send the message to the slot's program, and wait for its answer. */
end_kind exchange_run (exchange *of, command_result *result);
/* Return the size of the whole answer; 0 = not known yet. */
size_t exchange_answer_size (exchange *of);
/* Return how many bytes of the message are still in the pipe. */
size_t exchange_unread (const exchange *of);

/* retry.c: like exchange_run (), but start a program if there is none, or if it has exited between two messages. */
end_kind retry_exchange (exchange *of, command_result *result);

/* answer.c: have the program answer one request, and add the result. */
void answer_request (exchange *of, command_result *result, text *to);
/* Add the result of a request with `size` bytes of its answer. */
void answer_add_result (text *to, worker_slot *from, command_result *result, size_t size);
/* Name this worker in the head of a driven answer. */
void answer_sign (const work *by, driven_answer *head);

/* piece.c: read the next request of a piece. False: it is not whole. */
bool piece_read_request (const char **at, const char *end, command_request *request);
/* Answer all requests, and return their results from the task. */
px_err piece_answer (work *from, worker_slot *in);

#endif
