/* The messages of a job of commands:
 *
 *     peer-run -> root     a command_head, with requests or orders (peerexec/talk.h)
 *     root -> attempts     the requests as subtasks `command.run`, and the command_orders as the job's bulletin
 *     attempt -> peer-run  questions, which also carry live output and most results (protocol/questions.h)
 *     root -> peer-run     the command_result of each subtask
 *
 * That root is `command.lead`. The root `command.all` of --detach has all pieces in its input, and all results in its
 * own: see protocol/detached.h. */
#ifndef PXI_COMMANDS_PROTOCOL_PROTOCOL_H
#define PXI_COMMANDS_PROTOCOL_PROTOCOL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <peerexec/file.h>
#include <peerexec/peer.h>

#include "wire/reason.h"
#include "wire/text.h"

#define COMMAND_TASK "command.lead"
#define COMMAND_DETACHED_TASK "command.all"
/* This root has a plan and one piece, as blocks, and returns the result. */
#define COMMAND_CALL_TASK "command.call"
#define COMMAND_SUBMITTER "peer-run-"   /* begins the names of peers that only submit */
#define SPOOL_VARIABLE "PEEREXEC_SPOOL" /* names the directory of --spool */
#define PEER_VARIABLE "PEEREXEC_PEER"   /* tells a persistent worker the name of its peer */
#define OBSERVED_VARIABLE                                                                          \
    "PEEREXEC_OBSERVED" /* tells an observed Python worker its private directory */
#define COMMAND_MODULE "px_command.so"

/* The exit codes of a shell for a command that it cannot start. */
enum { EXIT_NOT_STARTED = 126, EXIT_NOT_FOUND = 127 };
enum { EXIT_ABORTED = 255 /* of a command that its virtual root has killed */ };

enum { LIMITS_WHY_SIZE = 200, COMMAND_NOTE_SIZE = 1024, COMMAND_SIGNALS_MAX = 8 };

/* --load, --memfree and --delay: see commands/worker/limits.h. */
typedef struct command_limits {
    uint64_t load;         /* running threads, in hundredths; 0 = any number */
    uint64_t load_percent; /* the same, in per cent of the processors; 0 = any number */
    uint64_t memory;       /* bytes that have to be free */
    uint64_t delay_ns;     /* between two starts */
} command_limits;

/* --termseq: how a command is ended. After the last signal and its time, SIGKILL follows. */
typedef struct command_ending {
    uint32_t n;
    struct {
        uint32_t signal, wait_ms;
    } steps[COMMAND_SIGNALS_MAX];
} command_ending;

/* The root's input, which all commands share. The words of the template follow, each with a NUL byte behind it, then
 * the place where commands start (commands/protocol/place.h). */
typedef struct command_plan {
    uint64_t n_inputs; /* at most, of one command */
    uint64_t n_words;
    uint64_t nonce;  /* of this run of peer-run */
    uint64_t server; /* command_server */
    command_limits limits;
    command_ending ending;
    uint64_t cpus, memory; /* --cpus, and the bytes of --memory, of each command; 0 = not given */
    uint64_t nice;         /* --nice; 0 = that of the executor */
    bool once;             /* a command that may have started is never started again */
    bool repeats;          /* as in template_values */
    bool streams;          /* hosts send live output (protocol/live_output.h) */
    bool same_programs;    /* a host with other versions of the programs runs no commands */
    bool spares_host;      /* no peer on the host of peer-run runs commands, except its own */
    bool is_detached;      /* nobody is there to take files that travel by themselves */
    bool is_call;          /* commands/cc/call.h: the words are no template */
    bool has_coordinator; /* the submitter answers the questions of commands/protocol/questions.h */
    bool has_fallback;    /* a command that aborts can run on the submitter */
    bool is_driven;       /* packets have the heads of commands/protocol/driven.h */
    bool needs_gpu;       /* --gpu */
    char own_peer[PX_NAME_SIZE_MAX + 1]; /* with the slots of peer-run; "" = none */
    bool has_driver;                     /* --driver: each request has its own resources */
    bool guards_input;                   /* a command that reads standard input is aborted */
    bool merges_outputs;                 /* standard error is the same file as standard output */
    bool isolates;       /* --isolate: no command runs in place, not even on the host of peer-run */
    bool ignores_mounts; /* --no-shared */
    bool has_need;       /* constraints may keep an aborted command from the submitter */
    bool learns; /* hosts measure commands and pace their starts: see commands/worker/gate.h */
    bool fixes_local_slots,
        fixes_remote_slots; /* -j: so many commands start there without pacing */
    uint32_t modes;         /* MODES_ flags of commands/protocol/modes.h */
    uint32_t system;        /* the system_use that the options allow (commands/host/system.h) */
    uint32_t if_different;  /* a system_difference */
    uint64_t run;           /* jobs with the same value share one fingerprint of each host */
    char machine[16];       /* the submitter's architecture, as uname () has it */
    uint32_t branch_number; /* of a detached job: commands that may be unfinished; 0 = any number */
} command_plan;

/* The form of the messages that a program with --server gets, and of its answers. */
typedef enum command_server {
    COMMAND_ENDS,  /* it does not stay: each command is a program of its own */
    COMMAND_LINES, /* with the newline */
    /* COMMAND_PACKET_HEAD bytes of length, the most significant first, then so many bytes */
    COMMAND_PACKETS,
} command_server;

enum {
    COMMAND_RESULT_MAX =
        64 << 20, /* bytes: larger results are refused by peers with the default limit */
    COMMAND_PACKET_HEAD = 4,
    COMMAND_BATCH_MAX = 64, /* requests of one piece */
};

/* The highest byte of a serial number tells the jobs of one peer-run apart. */
#define COMMAND_LANE_SHIFT 56
#define COMMAND_SERIAL_MASK ((UINT64_C (1) << COMMAND_LANE_SHIFT) - 1)

/* Return the size of a packet, with its length, which `head` begins with. */
static inline size_t command_packet_size (const void *head)
{
    const uint8_t *at = head;
    return COMMAND_PACKET_HEAD +
           ((size_t)at[0] << 24 | (size_t)at[1] << 16 | (size_t)at[2] << 8 | at[3]);
}

typedef enum command_stop { COMMAND_GO_ON, COMMAND_START_NONE, COMMAND_END_ALL } command_stop;

/* The orders for all commands that were handed out. Zeros: there are none. A cancelled subtask would have no result,
 * whereas a command that is stopped by an order still returns its output. */
typedef struct command_orders {
    uint32_t stop;       /* command_stop */
    uint32_t timeout_ms; /* in place of the time limit of requests; 0 = theirs holds */
    uint64_t killed;     /* number of a command to kill; 0 = none */
} command_orders;

/* The first byte of a note says what the rest is. */
enum {
    NOTE_VARIABLE = '=', /* NAME=VALUE, for this command only */
    NOTE_BARRED = 'x',   /* name of a peer that runs no more commands */
    NOTE_RETURNED = 'r', /* nothing: a host gave this command back, and there are other hosts */
    /* "CPUS GPUS BYTES" in decimal: the resources of this piece, in place of those of the plan */
    NOTE_RESOURCES = 'R',
    NOTE_ESTIMATE = 'E', /* see commands/protocol/estimate.h */
};

typedef enum command_message {
    MESSAGE_PIECE,   /* notes follow, each with a NUL byte, and then requests */
    MESSAGE_ORDERS,  /* a command_orders follows, which replaces the last one */
    MESSAGE_ABANDON, /* the root succeeds without the commands that have not ended */
} command_message;

/* The beginning of a message to the root. Detached jobs store it. */
typedef struct command_head {
    uint32_t kind;       /* command_message */
    uint32_t notes_size; /* a multiple of 8: empty notes fill it */
    uint64_t reserved;
} command_head;

/* A request to run a command. The command's inputs follow, each with a NUL byte. Last
 * come its snapshots, if any (commands/files/snapshot.h).
 *
 * For a program that stays, the line or packet follows, of block_size bytes, and then perhaps further requests. Their
 * results are one piece, too. The serial numbers of piece n begin with n * COMMAND_BATCH_MAX. */
typedef struct command_request {
    uint64_t serial;     /* 0, 1, 2, ...: a command that is started again has a new one */
    uint64_t number;     /* {#} */
    uint64_t timeout_ns; /* the command is ended after so long; 0 = never */
    uint64_t block_size; /* bytes behind the inputs, for its standard input; 0 = it has none */
    uint64_t files_size; /* behind all these */
} command_request;

enum {
    RESULT_LARGE_OUTPUT = 1,     /* a px_file stands in place of standard output, */
    RESULT_LARGE_ERRORS = 2,     /* of standard error, */
    RESULT_LARGE_FILES = 4,      /* or of the log */
    RESULT_IS_RECEIPT = 8,       /* nothing follows: the submitter got the result as a question */
    RESULT_HAD_ROOT = 16,        /* the command ran in a virtual root, */
    RESULT_IS_ABORTED = 32,      /* which killed it */
    RESULT_WAS_COPIED = 64,      /* the command ran in copy mode */
    RESULT_HOST_SHARES = 1 << 8, /* its host could run the command in place, as the user */
    RESULT_IS_UNSHARED =
        1 << 9, /* it has not started in place, since one of its paths is not shared */
    RESULT_IS_OBSERVED = 1 << 24,  /* its host observes commands in copy mode, */
    RESULT_CANNOT_ASK = 1 << 25,   /* but this detached one cannot fetch files on demand */
    RESULT_HOST_PAUSES = 1 << 12,  /* its fault is transient: see policy/outage.h */
    RESULT_HAS_BORROWED = 1 << 13, /* the command had the submitter's system software */
    RESULT_HAS_USAGE = 1 << 20,    /* cpu_ms and peak_kib are set; stored results may lack them */
    RESULT_RAN_OUT = 1 << 21,      /* the kernel has killed it for memory, and not --job-memory */
    RESULT_WANTS_COPIES =
        128, /* it has not started, since it lacks snapshots. Standard error has the cure */
};

/* The part of a host in the end of a command, as far as it knows. The result's note says more. */
typedef enum command_fault {
    FAULT_NONE,  /* note: a program that has another version there, or ""; then scratch files */
    FAULT_LACKS, /* note: names of programs that can't start there, each followed by what it lacks */
    FAULT_SURE,  /* note: what is wrong with the host, as a full disk */
    FAULT_MAYBE,   /* the same, unless the command fails like this on any host */
    FAULT_CROWDED, /* killed, since all commands of the job were over the memory limit */
    FAULT_HUNGRY,  /* the same, and it was over the limit by itself */
} command_fault;

/* Among the scratch files, this precedes a file that the command was about to overwrite when it aborted. */
#define COMMAND_OVERWRITTEN ">"

/* In copy mode, the note has warnings in place of scratch files. Each is one of these bytes and a path. */
enum {
    COMMAND_WARNS_OF_PATH = 'h',         /* the command has used the host's own path */
    COMMAND_WARNS_OF_OUTPUT = 'o',       /* it has left this file on the host */
    COMMAND_WARNS_OF_CACHE = 'c',        /* it has found this cached file missing */
    COMMAND_WARNS_OF_PRIVATE_PATH = 'p', /* this output has a path in the private directory */
    COMMAND_WARNS_OF_MORE = '+',         /* without a path: further warnings did not fit */
};

/* A piece from the root. All that the command printed follows: standard output first, then standard error, then the
 * log of its files (commands/protocol/records.h), then the note, which consists of strings with their NUL bytes. */
typedef struct command_result {
    uint64_t serial;
    /* px_err. PX_EAGAIN: the command has not started, since its host is over a limit, or it is not its
     * turn. Other errors than PX_OK: it has no end to tell of. Standard error says why */
    uint32_t err;
    /* {%}; 0 = not known. Of programs that stay: a whole piece has failed, and `serial` is its number */
    uint32_t slot;
    /* 127 = there is no such program, 126 = it cannot be started, -1 = its time was up */
    int32_t exit_code;
    int32_t signal;    /* that ended the command; 0 = none */
    uint64_t start_ns; /* Unix time at the host that ran it */
    uint64_t run_ns;
    uint64_t output_size, error_size, files_size;
    uint32_t flags; /* RESULT_ */
    uint32_t note_size;
    uint16_t fault;       /* command_fault */
    uint16_t used_memory; /* see command_used_mib (); 0 in stored results */
    union {
        uint32_t memory_mib; /* the limit, for the last two faults */
        uint32_t peak_kib;   /* without a fault: see command_peak_bytes () */
    };
    bool is_unstarted;               /* its program could not be started */
    bool was_ended;                  /* by --termseq */
    bool is_like_here;               /* the peer has the host, the user and the files of peer-run */
    char peer[PX_NAME_SIZE_MAX + 1]; /* that ran it */
    uint8_t used_cpus;               /* threads that it has kept busy; 0 in stored results */
    uint32_t cpu_ms;                 /* see command_cpu_ns () */
} command_result;

_Static_assert(sizeof (command_result) == 120, "detached jobs store this struct");

enum { COMMAND_MANTISSA_BITS = 12 };

/* Return a size for `used_memory`: a floating-point number, rounded up. */
static inline uint16_t command_pack_mib (uint64_t mib)
{
    unsigned shift = 0;
    for (; mib >> COMMAND_MANTISSA_BITS; shift++)
        mib = (mib + 1) / 2;
    return shift < 16 ? (uint16_t)(shift << COMMAND_MANTISSA_BITS | mib) : UINT16_MAX;
}

/* Return the peak memory of all processes of a command together; 0 = it ended before it was measured. */
static inline uint64_t command_used_mib (const command_result *of)
{
    return (uint64_t)(of->used_memory & ((1U << COMMAND_MANTISSA_BITS) - 1))
           << (of->used_memory >> COMMAND_MANTISSA_BITS);
}

/* Return the CPU time of a command and its children; 0 = not known. */
static inline uint64_t command_cpu_ns (const command_result *of)
{
    return of->flags & RESULT_HAS_USAGE ? of->cpu_ms * UINT64_C (1000000) : 0;
}

/* Return the peak resident memory of a command's largest process; 0 = not known. */
static inline uint64_t command_peak_bytes (const command_result *of)
{
    return of->flags & RESULT_HAS_USAGE && !of->fault ? (uint64_t)of->peak_kib << 10 : 0;
}

/* Return the size of a result with all that follows it. */
static inline size_t command_result_size (const command_result *of)
{
    return sizeof *of + of->output_size + of->error_size + of->files_size + of->note_size;
}

/* Return the exit status as a shell has it; 255 = its time was up. */
static inline int command_status (int exit_code, int signal)
{
    return exit_code < 0 ? 255 : signal ? 128 + signal : exit_code;
}

/* Return true if the command has run and failed by itself, and not because it was ended. */
static inline bool command_has_failed (const command_result *result)
{
    return !result->err && !result->was_ended && command_status (result->exit_code, result->signal);
}

#endif
