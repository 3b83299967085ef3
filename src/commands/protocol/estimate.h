/* The expected needs of a command or call, from those that have run before (client/model.h). They are sent in a
 * NOTE_ESTIMATE. The root reserves them (px_task_expect ()), and the host paces starts by them (pacing.h). */
#ifndef PXI_COMMANDS_PROTOCOL_ESTIMATE_H
#define PXI_COMMANDS_PROTOCOL_ESTIMATE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    ESTIMATE_IS_KNOWN = 1,    /* enough commands of its kind have been measured */
    ESTIMATE_IS_SPECIFIC = 2, /* to its input, or to the size of that */
    ESTIMATE_RESERVES = 4,    /* the peer is to reserve it */
    ESTIMATE_WAS_KILLED = 8,  /* for memory, in an earlier start */
    ESTIMATE_IS_ONCE = 16,    /* it would not start again after that */
    ESTIMATE_IS_SAVED = 32,   /* it comes from an earlier run, which may have had other settings */
    ESTIMATE_IS_UNCONFIRMED = 64, /* and too few commands of this run have agreed with it */
};

typedef struct estimate {
    uint32_t kind;  /* a hash */
    uint32_t flags; /* ESTIMATE_ */
    uint32_t usual_mib, high_mib;
    uint32_t cpus, run_ms;
    uint32_t patience_ms; /* after which a host without room gives it back; 0 = never */
} estimate;

/* Return whether one size exceeds another by more than measurements of the same work vary. */
static inline bool estimate_is_far_above (uint64_t mib, uint64_t other_mib)
{
    return mib > other_mib + other_mib / 4 + 8;
}

/* Return whether an estimate is the mean of very different sizes. A command within their range says nothing about the
 * estimates of particular inputs. */
static inline bool estimate_is_vague (const estimate *of)
{
    return estimate_is_far_above (of->high_mib, of->usual_mib);
}

/* The text of the note, for printf () and scanf (). */
#define ESTIMATE_FORMAT "%x %x %x %x %x %x %x"

#endif
