/* The state of a dispatcher (dispatcher.h), for its files. From the bottom up: answers.c, away.c, dispatcher.c. */
#ifndef PXI_COMMANDS_CC_STATE_H
#define PXI_COMMANDS_CC_STATE_H

#include <peerexec/report.h>

#include "base/list.h"
#include "commands/cc/hosts.h"
#include "commands/cc/request.h"
#include "commands/protocol/live_output.h"
#include "commands/policy/fallback.h"
#include "commands/policy/waste.h"
#include "core/limits.h"

typedef struct client {
    pxi_list in_all;
    channel channel; /* closed = the client has gone, and only its job is left */
    uint64_t number; /* among all calls */
    call_packet asked;
    text request;          /* size 0 = it has not come yet */
    bool stays;            /* on this host */
    bool is_over;          /* the command has ended */
    uint64_t here_ns;      /* when it got a slot of this host; 0 = it has none */
    struct client *lender; /* whose slot that is; NULL = its own */
    px_job *job;           /* NULL = none */
    uint64_t away_ns;      /* when the job began; 0 = its result is not wanted */
    request sent;
    uint32_t n_starts;
    rerun_history history;
    char host[PX_NAME_SIZE_MAX + 1]; /* that runs it; "" = none is known */
    uint64_t started_ns;             /* when that became known */
    uint64_t kind;                   /* of a recipe, as in fallback.h; 0 = it is none */
    fallback_key key;                /* of a recipe */
    bool is_probe;
    live_output early;
    bool has_printed;   /* the client has got some of that */
    bool is_told;       /* of its last discarded attempt */
    uint64_t failed_ns; /* run time of a remote failure */
    text errors;        /* of a remote failure. A local compiler writes to the terminal directly */
    char failed_at[PX_NAME_SIZE_MAX + 1], failure[LIMITS_WHY_SIZE];
} client;

typedef struct dispatcher {
    hosts *hosts;
    request_maker maker;
    fallback kinds;
    waste waste;
    pxi_list clients;
    size_t n_clients;
    px_job
        *build; /* the job that monitors show, with those of all calls as its parts; NULL = none */
    px_report counts;
    uint64_t wake_ns, look_ns; /* when a decision is due, and when the list of hosts expires */
    bool is_full;
    uint64_t longest_ns; /* time of a call here */
    uint64_t full_ns;    /* when all slots of this host were last taken */
    uint64_t alone_ns;   /* from when on a call that waits is news; 0 = never */
    table told;          /* the warnings that are printed only once */
    text lines;          /* for people, each with a NUL byte, until a client is there */
    int samples;         /* file of peer-bench; -1 = it does not measure this build */
} dispatcher;

#define EACH_CLIENT(at, in) PXI_LIST_EACH_OF_SAFE (client, at, in_all, &(in)->clients)

/* ---- answers.c ---- */

void answers_open_build (dispatcher *by, char *program);
void answers_report (const dispatcher *by, const px_report *told);
void answers_count_end (dispatcher *by, client *call, const driver_completion *end);
void answers_close_build (dispatcher *by);
/* Send the lines that wait for a client. */
void answers_flush (dispatcher *by);
void answers_complete (dispatcher *by, client *call, const command_result *result,
                       const char *host);
void answers_fail (dispatcher *by, client *call, const char *why);
bool answers_is_news (dispatcher *by, const char *about);
void answers_tell_stay (dispatcher *by, client *call, const char *why);
void answers_send_early (client *call);
/* Report the variables that a remote recipe may have lacked. */
void answers_tell_withheld (dispatcher *by, client *call);
/* Report an attempt of the call that does not count. */
void answers_tell_discarded (dispatcher *by, client *call, waste_loss loss);
void answers_tell_sums (dispatcher *by);

/* ---- away.c ---- */

#define AWAY_LOST "the host was lost, or stopped responding"

void away_cancel (dispatcher *by, client *call);
void away_send (dispatcher *by, client *call);
/* Report that the work of the call's present host, if it has one, is thrown away. */
void away_discard (dispatcher *by, client *call, waste_cause cause, const char *why);
/* Prepare the commit of a finished job. Doing so for all before the first commit lets them share their syncs. */
void away_stage (dispatcher *by, const client *call, const px_outcome *outcome);
void away_take_job (dispatcher *by, client *call, const px_outcome *outcome);
/* Note which host runs the call. */
void away_watch (dispatcher *by, client *call);
/* Add the live output that has arrived to its calls. */
void away_take_output (dispatcher *by);
/* A call that has failed on another host has succeeded here. */
void away_blame (dispatcher *by, client *call);

#endif
