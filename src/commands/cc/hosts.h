/* The hosts of a dispatcher: how many calls can run here and elsewhere, and which hosts are left out, and why. */
#ifndef PXI_COMMANDS_CC_HOSTS_H
#define PXI_COMMANDS_CC_HOSTS_H

#include <pthread.h>

#include <peerexec/job.h>

#include "commands/policy/rerun.h"
#include "commands/host/system.h"
#include "core/need.h"

enum { HOSTS_MAX = 1024 };

typedef struct call_host {
    char name[PX_NAME_SIZE_MAX + 1];
    uint64_t out_ns; /* it gets no calls until then */
    bool is_told;
    bool is_accounted; /* its silence was reported */
    uint64_t known_ns; /* when it was first seen */
} call_host;

typedef struct hosts {
    px_peer *peer;
    int bell;             /* an eventfd that wakes the dispatcher */
    const char *wanted;   /* --need; NULL = none */
    bool keeps_software;  /* --software host */
    uint32_t slots_given; /* of this host; 0 = none were */
    /* As of the last hosts_look (). */
    uint32_t slots_here, slots_away;
    bool has_others;
    uint64_t excess_ns;       /* of their longest detection time over the default */
    char need[PXI_NEED_SIZE]; /* of a job */
    call_host known[HOSTS_MAX];
    size_t n;
    rerun_policy policy;
    pthread_mutex_t lock; /* protects what follows */
    text notices;         /* about system software, each with a NUL byte */
    system_news news;
} hosts;

/* Ring the bell. Any thread may call this. */
void hosts_wake (void *context);
/* The note_system of the coordinator, in any thread. */
void hosts_note_system (void *context, system_notice kind, const char *peer, const char *about);
/* Move the messages of those notes to a text. */
void hosts_take_notices (hosts *of, text *to);
/* The log of the peer, which rings when a host comes or goes. */
void hosts_take_log (void *context, px_log_level level, const char *scope, const char *line);
void hosts_look (hosts *of);
/* Leave a host out for a while. Return true if people are to read `line`, which happens once for each host. */
bool hosts_leave_out (hosts *of, const char *name, const char *why, bool is_transient,
                      char line[PX_WHY_SIZE]);
/* Note that a host does not respond. Return true if that is news about a host that has done no call. */
bool hosts_note_silence (hosts *of, const char *name);

#endif
