/* The driver protocol, by which a program submits commands: the Python executor to `peer-run --driver`, and peer-cc to
 * its dispatcher. docs/reference/driver.md specifies it, and channel.h reads and writes it. */
#ifndef PXI_COMMANDS_PROTOCOL_DRIVER_H
#define PXI_COMMANDS_PROTOCOL_DRIVER_H

#include <peerexec/peer.h>
#include <peerexec/resources.h>

enum { DRIVER_VERSION = 1 };

typedef enum driver_kind {
    DRIVER_HELLO = 1, /* the first message of both sides; its id is the version */
    /* From the driver. */
    DRIVER_REQUEST, /* driver_request, the constraint, the input */
    DRIVER_CANCEL,
    DRIVER_FETCH,  /* px_data of a resident value (driven.h) */
    DRIVER_REPORT, /* driver_report; name, peer and error, each with a NUL byte; the details */
    DRIVER_END,    /* no requests follow */
    DRIVER_NAME, /* only after DRIVER_RUNNING: the u64 number of the request's unit, and its input */
    /* To the driver. */
    DRIVER_COMPLETION = 16, /* driver_completion, the reason, standard output */
    DRIVER_ERRORS,          /* a part of the standard error of a request */
    DRIVER_HOSTS,           /* driver_hosts */
    DRIVER_WARNING,         /* text */
    DRIVER_WAITING,         /* text: why no request starts */
    DRIVER_GRANT, /* the driver has a local slot, runs the request itself, and sends the completion */
    DRIVER_FILES, /* u32 of DRIVER_IS_ flags; for each access a driver_access, its path and a NUL byte */
    DRIVER_RUNNING, /* monitors are about to list this request */
} driver_kind;

typedef struct driver_header {
    uint32_t size, kind; /* bytes that follow; driver_kind */
    uint64_t id;         /* of the request or fetch; 0 = none */
} driver_header;

enum {
    DRIVER_ONCE = 1,
    DRIVER_LOCAL = 2, /* on the submitting host, in spite of --not-here and --need */
    DRIVER_HAS_PRIORITY = 4,
    DRIVER_HAS_CALL = 8, /* a driver_call follows the constraint */
    DRIVER_FLAGS = 15,
};

/* Zeros stand for the options of the command line. */
typedef struct driver_request {
    px_resources resources;
    int32_t priority;
    uint16_t flags;
    uint16_t need_size;
} driver_request;

/* The function that a request calls. Strings follow, each with a NUL byte: its name, and the paths among its
 * arguments. */
typedef struct driver_call {
    uint32_t kind; /* requests with the same number need the same of a host (policy/fallback.h) */
    uint32_t size; /* bytes of the strings */
} driver_call;

typedef enum driver_status {
    DRIVER_SUCCEEDED,
    DRIVER_FAILED,
    DRIVER_TIMED_OUT,
    DRIVER_CANCELLED,
    DRIVER_UNPLACED, /* no host can run it */
    DRIVER_LOST,     /* with its host */
    DRIVER_UNCOMMITTED,
    DRIVER_REFUSED, /* it is invalid */
} driver_status;

typedef struct driver_completion {
    uint32_t status; /* driver_status */
    int32_t exit_code, signal;
    int32_t error;        /* errno of a failed commit; 0 = none */
    uint32_t has_effects; /* 1 = that commit has changed files, so the request must not run again */
    uint32_t reason_size;
    uint64_t run_ns, cpu_ns, memory_bytes; /* 0 = unknown */
    char peer[PX_NAME_SIZE_MAX + 1];
} driver_completion;

enum {
    DRIVER_IS_OBSERVED = 1, /* the host has reported which files the request used */
    DRIVER_IS_HERE = 2,     /* the request ran on the submitting host */
};

typedef enum driver_access_kind {
    DRIVER_READ = 1,
    DRIVER_LOOKED_UP,
    /* These have no state. */
    DRIVER_LISTED,
    DRIVER_CREATED, /* a directory */
    DRIVER_APPENDED,
} driver_access_kind;

typedef struct driver_access {
    uint32_t kind; /* driver_access_kind */
    /* The state that the request saw. */
    uint32_t mode; /* 0 = the name was missing */
    uint64_t inode, size;
    int64_t mtime_ns, ctime_ns;
} driver_access;

typedef struct driver_hosts {
    uint32_t slots, hosts;
    uint32_t is_settled; /* 1 = the initial search for hosts is over */
} driver_hosts;

/* As in px_report. The id of the message is the number of the unit. */
typedef struct driver_report {
    uint64_t known, done, failed, is_total;
    uint64_t run_ns, cpu_ns, memory_bytes;
} driver_report;

#endif
