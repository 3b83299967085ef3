/* A job's specification: what an executor anywhere has to know of the job beside task and input. It
 * travels in a frame of its own before each input, and is passed on unread by peers between.
 *
 * Layout, little-endian, no padding:
 *     u8 version = 1 | u8 flags | u16 n_points | i32 default branch number
 *         flags: 1 = trace, 2 = numbers stay, 4 = the default rises
 *     n_points times: i32 branch number | u8 length > 0 | the point's name, without NUL
 * Journals store this layout. Further settings are the number of a point that no program has: "px:again" = 1
 * says that results kept from earlier jobs are to be replaced. Jobs with copies have two more: "px:secret:" and 16
 * hexadecimal digits are a digest of the secret that cancels the job from elsewhere, and "px:from:", 8 such digits, ':'
 * and a name tell when the job was submitted, in seconds of Unix time, and by which peer. "px:start:"
 * and 16 digits are the start time of a job. "px:rest" is how many milliseconds executors of other peers stay when the
 * job has nothing left there: the number is the application's, as of any point. "px:set:" begins the names of
 * points that have the values of variables that travel (PX_GLOBAL), in order. A byte follows that does not occur in
 * this part of the values, and then the part, each byte combined with that one by exclusive or. So none is NUL.
 * "px:user:" and a name is the user who has submitted the job, and its number is the priority plus PXI_PRIORITY_MAX.
 * A periodic job has its schedule (base/schedule.h) in points "px:rep:", escaped as values are. Their number is the
 * version of the schedule's encoding. The job also has "px:last:" with 8 and 2
 * hexadecimal digits for the start and the code of the previous occurrence. "px:failed:" repeats that start, and has
 * 8 more digits for its failed tasks. A job with copies has its name after "px:name:", and its total in hexadecimal
 * after "px:total:". Further such points are defined below. */
#ifndef PXI_AGENT_SPEC_H
#define PXI_AGENT_SPEC_H

#include <stdbool.h>

#include <peerexec/job.h>
#include <peerexec/module.h>

#include "base/bytes.h"
#include "base/schedule.h"
#include "exec/port.h"
#include "module/load.h"

enum {
    PXI_SPEC_POINTS_MAX = 64, /* branch points with a number of their own */
    PXI_POINT_SIZE_MAX = PX_POINT_SIZE_MAX,
};

#define PXI_SPEC_REST "px:rest"
#define PXI_SPEC_REST_ALWAYS (1 << 30)    /* as its number: for as long as the submitter answers */
#define PXI_SPEC_PROCESSES "px:processes" /* each slot is a process of its own */
#define PXI_SPEC_PRINTS_ONCE "px:prints"  /* text comes only from attempts whose result is used */
#define PXI_SPEC_NESTS "px:nests"         /* parallel loops within tasks use threads */
#define PXI_SPEC_PRIVATE "px:private"     /* a point of jobs whose input no journal may have */

typedef struct pxi_spec {
    bool trace, fixed_numbers, default_rises;
    bool compute_again, has_processes, prints_once, nests_loops;
    uint64_t variables_key; /* as in pxi_executor_config */
    uint32_t record_size, values_size;
    uint8_t record[PXI_RECORD_SIZE_MAX]; /* of the submitter: exec/purity/record.h */
    uint8_t values[PX_GLOBALS_SIZE_MAX]; /* of variables that travel: module/values.h */
    uint64_t values_key;                 /* a digest of them; 0 = there are none */
    uint32_t rest_ms;                    /* 0 = as long as any executor */
    int32_t branch_number;               /* PX_NUMBER_DEFAULT = the executing peer's own default */
    uint32_t n_points;
    const char *points[PXI_SPEC_POINTS_MAX]; /* in text */
    int32_t numbers[PXI_SPEC_POINTS_MAX];
    char text[PXI_SPEC_POINTS_MAX * (PXI_POINT_SIZE_MAX + 1)];
} pxi_spec;

/* PX_EINVAL: a point's name or number, PX_EFULL: too many of them, PX_ENOMEM. `why` as for pxi_fail (). */
px_err pxi_spec_encode (const px_job_options *options, int32_t branch_number, bool default_rises,
                        pxi_bytes **bytes, char *why);
/* The submitter of a job. */
typedef struct pxi_submitter {
    char peer[PX_NAME_SIZE_MAX + 1];
    uint64_t unix_s; /* when */
} pxi_submitter;

/* Replace the specification by one for a job with copies. PX_EFULL: no points are left for it; PX_ENOMEM. */
px_err pxi_spec_lock (pxi_bytes **bytes, uint64_t secret, const pxi_submitter *submitter,
                      char *why);
/* Return false if the job has no copies. NULL is fine. */
bool pxi_spec_submitter (const pxi_bytes *bytes, pxi_submitter *submitter);
/* Replace the specification by one with this point, such as PXI_SPEC_PROCESSES. Errors as above. */
px_err pxi_spec_set (pxi_bytes **bytes, const char *point, char *why);
/* Replace the specification by one with a start time, as Unix time in ns. Errors as above. */
px_err pxi_spec_set_start (pxi_bytes **bytes, uint64_t start_ns, char *why);
/* Replace the specification by one with these values, at most PX_GLOBALS_SIZE_MAX bytes. Errors as above. */
px_err pxi_spec_set_values (pxi_bytes **bytes, const void *values, size_t size, char *why);
/* Replace the specification by one with "px:variables:" and the 16 digits of pxi_executor_config.variables_key.
 * Errors as above. */
px_err pxi_spec_set_variables (pxi_bytes **bytes, uint64_t key, char *why);
/* Replace the specification by one with the record of its submitter, in points "px:sub:", escaped as values are.
 * Their number is the record's version, and they do not count towards PXI_SPEC_POINTS_MAX. PX_ENOMEM. */
px_err pxi_spec_set_record (pxi_bytes **bytes, const void *record, size_t size, char *why);
/* Replace the specification by one with an owner. Errors as above. */
px_err pxi_spec_set_owner (pxi_bytes **bytes, const char *user, int32_t priority, char *why);
/* Return the owner of a specification that was decoded already, and write its name unless `user` is NULL. */
pxi_job_owner pxi_spec_owner (const pxi_bytes *bytes, char *user);

/* The part of a job's description that is known at its submission. */
typedef struct pxi_job_label {
    char name[PX_JOB_NAME_SIZE]; /* "" = the job has none, as in journals before 0.5.0 */
    uint64_t total;              /* 0 = not known */
} pxi_job_label;

/* Replace the specification by one with as much of the label as it has points for. PX_ENOMEM. */
px_err pxi_spec_set_label (pxi_bytes **bytes, const pxi_job_label *label);
pxi_job_label pxi_spec_label (const pxi_bytes *bytes);
/* The same two for "px:part:", with the hexadecimal number of the job that this one is a part of; 0 = none. */
px_err pxi_spec_set_part_of (pxi_bytes **bytes, uint64_t number);
uint64_t pxi_spec_part_of (const pxi_bytes *bytes);

/* The previous occurrence of a periodic job. */
typedef struct pxi_last_run {
    uint32_t start_s;  /* 0 = there is none */
    uint32_t code;     /* px_err */
    uint32_t n_failed; /* tasks */
} pxi_last_run;

/* Replace the specification by one of a periodic job. Errors as above. */
px_err pxi_spec_set_schedule (pxi_bytes **bytes, const pxi_schedule *schedule, char *why);
/* Return false if the job has no valid schedule. */
bool pxi_spec_schedule (const pxi_bytes *bytes, pxi_schedule *schedule);
pxi_last_run pxi_spec_last (const pxi_bytes *bytes);
/* Return a copy for the next occurrence; NULL = out of memory. */
pxi_bytes *pxi_spec_with_last (const pxi_bytes *bytes, const pxi_last_run *last);
/* Return whether this is the secret of a specification that was decoded already. */
bool pxi_spec_opens (const pxi_bytes *bytes, uint64_t secret);
/* Return true for a job with the point PXI_SPEC_PRIVATE, and without memory to find that out. */
bool pxi_spec_is_private (const pxi_bytes *bytes);
/* Return the start time; 0 = there is none. Of one that was decoded already. */
uint64_t pxi_spec_start_ns (const pxi_bytes *bytes);
/* Strict: every byte must be accounted for. False: malformed. */
bool pxi_spec_decode (const void *data, size_t size, pxi_spec *spec);
/* Fill in what a pool has to know of its module, and of the job's specification but for the branch number. */
void pxi_spec_configure (const pxi_spec *spec, const pxi_module *module,
                         pxi_executor_config *config);
/* Return the number of PXI_ALL_LOOPS in a specification that was decoded already, or PX_NUMBER_DEFAULT. */
int32_t pxi_spec_all_loops (const pxi_bytes *bytes);
/* Return whether a specification that was decoded already asks for a trace. */
bool pxi_spec_is_traced (const pxi_bytes *bytes);

#endif
