/* The answers that peer-top has, and the parts of its text. */
#ifndef TOOLS_PEER_TOP_TOP_H
#define TOOLS_PEER_TOP_TOP_H

#include <jansson.h>

#include "base/duration.h"
#include "common/http/cluster.h"
#include "peer-top/rows.h"

enum top_order { ORDER_NAME, ORDER_BUSY, ORDER_MEMORY, ORDER_AGE, ORDER_DONE, ORDERS };

struct top {
    json_t *answers;         /* of all peers, about everything */
    json_t *mismatches;      /* hosts of another version, by name */
    json_t *activity;        /* their answers about that, by id */
    struct cluster cluster;  /* joined from what they tell of their activity */
    json_t *jobs, *finished; /* joined from `cluster` */
    uint32_t n_jobs_cut;
    bool has_key;
    json_t *details;   /* as of running_take (), or of errors_take () if errors are shown */
    bool shows_errors; /* errors are shown in place of the tables */
    uint64_t now_ms;
    bool is_live;  /* keys are read */
    bool reaches;  /* peers that others name were asked, too */
    bool explains; /* the words are shown in place of the tables */
    enum top_order order;
    const char *filter; /* only peers and jobs with this in a name; NULL = all */
};

/* Return whether a name has the filter in it, in capital letters or not. */
bool top_wants (const struct top *top, const char *name);
/* Return what this peer has told of its activity; NULL = nothing. */
const json_t *top_told (const struct top *top, const json_t *peer);
/* Return the name of the task that an object's `kind` is about. */
const char *top_kind (const struct top *top, const json_t *object);
/* Sort an array as `order` wants it. It gives a number for each item: larger ones come first, and equal ones by
 * name. */
json_t *top_sorted (const json_t *array, const char *name,
                    double (*order) (const struct top *top, const json_t *item),
                    const struct top *top);
/* Write a mean run time, which may be below a millisecond; nothing for 0. */
const char *top_mean (uint64_t us, char text[PXI_DURATION_SIZE]);
/* Write a number of bytes: 512M, 3.1G; nothing for 0. */
const char *top_bytes (uint64_t bytes, char text[16]);

/* Each adds its sections. */
void jobs_write (const struct top *top, struct text *text);
void running_write (const struct top *top, struct text *text);
void finished_write (const struct top *top, struct text *text);
void job_details_write (const struct top *top, struct text *text);
void failures_write (const struct top *top, struct text *text);
/* The output of failed tasks. */
void errors_write (const struct top *top, struct text *text);
void peer_details_write (const struct top *top, struct text *text);
void peers_write (const struct top *top, struct text *text);
/* Explain the words of the tables. */
void glossary_write (struct text *text);
/* Members that are gone, devices, attributes, costs. */
void details_write (const struct top *top, struct text *text);

static inline long long top_number (const json_t *object, const char *name)
{
    return json_integer_value (json_object_get (object, name));
}

#endif
