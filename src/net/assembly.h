/* The receiving side of one stream socket: parts become messages again. */
#ifndef PXI_NET_ASSEMBLY_H
#define PXI_NET_ASSEMBLY_H

#include "net/channel.h"
#include "net/zstd.h"
#include "net/part.h"

/* Parts of large payloads whose transfer ended early. They are kept for a while, so that the next transfer of the same
 * payload goes on where that one stopped: a slow host gets a large input in the end. */
enum {
    PXI_KEPT_MAX = 16,
    PXI_KEPT_SIZE_MIN = 1 << 20, /* bytes that have arrived: fewer are soon sent again */
};
#define PXI_KEPT_BYTES_MAX (UINT64_C (256) << 20)
#define PXI_KEPT_NS (60 * PXI_SECOND)

typedef struct pxi_kept_entry {
    uint64_t name, got, until_ns;
    pxi_bytes *bytes; /* of the payload's whole size; NULL = a free place */
} pxi_kept_entry;

/* Zeroed at first. */
typedef struct pxi_kept {
    pxi_kept_entry entries[PXI_KEPT_MAX];
    uint32_t n;
} pxi_kept;

/* Takes the reference. `got` bytes of the payload are there. */
void pxi_kept_add (pxi_kept *kept, uint64_t name, pxi_bytes *bytes, uint64_t got, uint64_t now_ns);
/* Give out what there is of a payload, with the reference. False: nothing. */
bool pxi_kept_take (pxi_kept *kept, uint64_t name, uint64_t size, pxi_bytes **bytes, uint64_t *got);
void pxi_kept_expire (pxi_kept *kept, uint64_t now_ns);
void pxi_kept_fini (pxi_kept *kept);

typedef struct pxi_assembly_message {
    pxi_list in_assembly;
    uint32_t number, n_frames, at; /* at: the frame whose bytes come next */
    size_t got;                    /* of that frame */
    uint64_t had; /* bytes of the largest frame that came with an earlier transfer */
    uint64_t began_ns;
    uint32_t room;      /* frames that `sizes` and `frames` have room for */
    uint64_t *sizes;    /* behind the last: the name of the largest */
    pxi_bytes **frames; /* in the memory of `sizes` */
} pxi_assembly_message;

typedef struct pxi_assembly {
    uint64_t frame_size_max;
    pxi_kept *kept; /* of all links */
    uint32_t stage;
    size_t got; /* bytes of the header, or of the sizes */
    pxi_part_header header;
    uint64_t left;              /* bytes of this part that have not come */
    pxi_assembly_message whole; /* a small one; keeps its room */
    /* that the bytes are for; NULL = for one that is not wanted any more */
    pxi_assembly_message *current;
    pxi_list messages; /* large ones that have begun */
    uint32_t n_messages;
    pxi_part_header have; /* to be sent to the far end; kind 0 = nothing */
    pxi_zstd *zstd;       /* of all links */
    pxi_bytes *packed;    /* the ZSTD part that is arriving */
    pxi_bytes *plain;     /* the contents of the last one, until all of them are read */
    size_t plain_at;
} pxi_assembly;

typedef enum pxi_assembly_state {
    PXI_ASSEMBLY_MESSAGE,  /* there is one: take it */
    PXI_ASSEMBLY_PART,     /* a part has come: let others have their turn */
    PXI_ASSEMBLY_HAVE,     /* `header` is a HAVE, about a message of ours */
    PXI_ASSEMBLY_RENEW,    /* the far end wants another link */
    PXI_ASSEMBLY_WAIT,     /* the socket has no more now */
    PXI_ASSEMBLY_CLOSED,   /* the far end is gone, or memory is short */
    PXI_ASSEMBLY_NONSENSE, /* no peer sends that */
} pxi_assembly_state;

void pxi_assembly_init (pxi_assembly *assembly, uint64_t frame_size_max, pxi_kept *kept,
                        pxi_zstd *zstd);
void pxi_assembly_fini (pxi_assembly *assembly);
/* Read up to the end of one part. */
pxi_assembly_state pxi_assembly_read (pxi_assembly *assembly, pxi_channel *channel);
/* Return whether decompressed bytes wait to be read. The socket does not poll readable for them. */
bool pxi_assembly_holds (const pxi_assembly *assembly);
/* After PXI_ASSEMBLY_WAIT: bytes that come before anything else; 0 = not known. */
uint64_t pxi_assembly_left (const pxi_assembly *assembly);
/* Return the state of the oldest large message. */
pxi_arrival pxi_assembly_arrival (const pxi_assembly *assembly);
/* After PXI_ASSEMBLY_MESSAGE: the references are the caller's. Returns how many. */
uint32_t pxi_assembly_take (pxi_assembly *assembly, pxi_bytes *frames[PXI_FRAMES_MAX]);

#endif
