/* The state that the files of this directory share. All of it is under the lock. */
#ifndef PXI_API_TUNING_STATE_H
#define PXI_API_TUNING_STATE_H

#include <stdatomic.h>

#include "api/tuning/steps.h"
#include "api/tuning/tuning.h"
#include "base/log.h"
#include "module/places.h"
#include "store/profile.h"

/* The origin of a branch number or grain. */
typedef enum pxi_number_source {
    PXI_SOURCE_DEFAULT,
    PXI_SOURCE_PROGRAM, /* the call that opens the branch, or the options of the job */
    PXI_SOURCE_PROFILE,
    PXI_SOURCE_TRIAL,
} pxi_number_source;

struct pxi_tuning {
    atomic_uint references;
    pthread_mutex_t lock;
    pxi_agent *agent; /* NULL = the peer has closed, or the process is exiting */
    pxi_log_sink *log;
    pid_t process;
    bool tunes, reports;
    bool is_external;                /* of external.c, which has neither an agent nor a lock */
    pxi_tune_request *request;       /* NULL = peer-tune has not started this process */
    char path[PXI_PROFILE_PATH_MAX]; /* profile, or directory of profiles; "" = none */
    bool is_users;                   /* `path` is the user's directory, which may not exist yet */
    pxi_profiles profiles;
    const pxi_profile_file *used; /* by the latest job that had a profile; NULL = none */
    struct pxi_self_tuning *self; /* NULL = this run is no step of a search */

    pxi_fingerprint cluster; /* as of cluster_ns */
    uint64_t cluster_ns;     /* 0 = no job has begun */
    uint64_t first_slots;    /* of other peers, when the first job began */
    uint64_t n_lost, n_messages;

    /* The jobs so far. */
    char module[PX_NAME_SIZE_MAX + 1], digest[PXI_DIGEST_HEX_SIZE]; /* of the first job */
    uint64_t n_jobs, n_failed;
    bool has_fallen_back; /* a job has returned from a trial to the safe number, or begun with it */
    uint64_t busy_ns, busy_until_ns; /* time in which any job ran, and its end */
    px_job_progress total;           /* sums of subtasks_done and the slot times */
    px_job_point points[PXI_POINTS_MAX];
    pxi_number_source sources[PXI_POINTS_MAX];
    size_t n_points;
    /* Only with `reports`, and without the jobs of parallel loops, which have a report of their own. */
    px_job_share shares[PXI_SHARES_MAX];
    size_t n_shares;
    uint64_t own_id; /* of this peer, among the shares */
    char places[PXI_POINTS_MAX]
               [PXI_PLACES_TEXT_SIZE]; /* of each point that is a C++ call; "" = none */
};

/* run.c: two pxi_profile_say_fn for a pxi_log_sink, of which the second is for unreadable profiles. */
void pxi_tuning_log_profile (void *log, px_log_level level, const char *text);
void pxi_tuning_log_damaged (void *log, px_log_level level, const char *text);
/* Take the plan and *request_p. */
void pxi_tuning_configure (pxi_tuning *tuning, const pxi_tuning_plan *plan,
                           pxi_tune_request **request_p);
/* Return whether further peers may decide which profile fits. */
bool pxi_tuning_awaits_peers (const pxi_tuning *tuning, const pxi_profile_wanted *wanted);
/* Choose the profile for tuning->cluster, and begin self-tuning. */
void pxi_tuning_begin_run (pxi_tuning *tuning, const pxi_profile_wanted *wanted);
/* Remember the number of a point, and return its entry; NULL = there is no room. The first number of a trial stays. */
px_job_point *pxi_tuning_note (pxi_tuning *tuning, const px_point_number *number,
                               pxi_number_source source);
void pxi_tuning_send_record (const pxi_tuning *tuning, bool is_last);

/* self.c: decide what this run tries, before its first job. `chosen` is the profile that fits; NULL = none does. */
void pxi_self_begin (pxi_tuning *tuning, const pxi_profile_file *chosen);
/* Return the profile that self-tuning works on; NULL = there is none yet. */
const pxi_profile_file *pxi_self_profile (const pxi_tuning *tuning);
/* Write the numbers that the next job tries in place of the profile's, and return how many. Sets the job's fallback. */
size_t pxi_self_trial (pxi_tuning *tuning, pxi_fallback *fallback,
                       px_point_number trial[PXI_STEPS_POINTS_MAX]);
/* Record the run, update the profile, and free tuning->self. */
void pxi_self_end (pxi_tuning *tuning);

/* report.c: keep what only the report needs of a job that has ended, while its peer is open. */
void pxi_tuning_report_job (pxi_tuning *tuning, const pxi_root *root);
/* Log what --px-report shows. */
void pxi_tuning_report (pxi_tuning *tuning);

#endif
