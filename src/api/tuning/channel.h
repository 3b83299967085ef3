/* The channel between peer-tune and the program that it runs.
 *
 * peer-tune names a file in the environment variable PX_TUNE. The first line is its request, and each peer of the
 * program that has submitted jobs appends records. Every line is a JSON object, so the program may be linked with
 * another version of the library. peer-tune has a copy of channel.c, because the library hides these functions. */
#ifndef PXI_API_TUNING_CHANNEL_H
#define PXI_API_TUNING_CHANNEL_H

#include "store/profile.h"
#include "wire/chain.h"

#define PXI_TUNE_VARIABLE "PX_TUNE"

typedef struct pxi_tune_request pxi_tune_request;

/* The measurements of a peer's jobs. */
typedef struct pxi_tune_record {
    char module[PX_NAME_SIZE_MAX + 1], digest[PXI_DIGEST_HEX_SIZE]; /* of the first job */
    pxi_fingerprint cluster;
    bool is_external; /* of peer-run's commands or calls (external.h) */
    /* With name, number, most, fixed and tunable. `least` is the lowest number that may be tried. */
    px_job_point points[PXI_POINTS_MAX];
    size_t n_points;
    /* Sums over all jobs; 0 in all records but a peer's last one. */
    px_job_progress total; /* the slot times */
    uint64_t n_lost, n_messages;
} pxi_tune_record;

/* ---- in peer-tune ----------------------------------------------------------------------------- */

/* Write the request. Of `options`, it has join, key, cluster, transport and slots. */
bool pxi_tune_request_write (int fd, const px_peer_options *options, const px_point_number *numbers,
                             size_t n_numbers);
/* Merge the records in the file's text by module, and return how many modules there are, at most `n_max`. */
size_t pxi_tune_records_read (const char *text, size_t size, pxi_tune_record *merged, size_t n_max);

/* ---- in the program --------------------------------------------------------------------------- */

/* Read the request, and fill in what `options` leaves open, which then points into the request. NULL: peer-tune has not
 * started this process. */
pxi_tune_request *pxi_tune_request_take (px_peer_options *options);
void pxi_tune_request_free (pxi_tune_request **request_p);
const px_point_number *pxi_tune_request_numbers (const pxi_tune_request *request, size_t *n);
void pxi_tune_record_send (const pxi_tune_request *request, const pxi_tune_record *record);

#endif
