/* The expected needs of a command or call, from those that have run before (client/model.h). They are sent in a
 * NOTE_ESTIMATE. The root reserves them (px_task_expect ()), and the host paces starts by them (pacing.h). */
#ifndef PXI_COMMANDS_PROTOCOL_ESTIMATE_H
#define PXI_COMMANDS_PROTOCOL_ESTIMATE_H

#include <stdint.h>

enum {
    ESTIMATE_IS_KNOWN = 1,    /* enough commands of its kind have been measured */
    ESTIMATE_IS_SPECIFIC = 2, /* to its input, or to the size of that */
    ESTIMATE_RESERVES = 4,    /* the peer is to reserve it */
    ESTIMATE_WAS_KILLED = 8,  /* for memory, in an earlier start */
    ESTIMATE_IS_ONCE = 16,    /* it would not start again after that */
};

typedef struct estimate {
    uint32_t kind;  /* a hash */
    uint32_t flags; /* ESTIMATE_ */
    uint32_t usual_mib, high_mib;
    uint32_t cpus, run_ms;
    uint32_t patience_ms; /* after which a host without room gives it back; 0 = never */
} estimate;

/* The text of the note, for printf () and scanf (). */
#define ESTIMATE_FORMAT "%x %x %x %x %x %x %x"

#endif
