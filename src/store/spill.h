/* Spill files: disk space for buffers that do not have to outlive the process. A buffer on disk is read like one in
 * memory, and the kernel decides how much of it is resident. Buffers share files and mappings, so their number is not
 * limited by vm.max_map_count or by the limit of open files. */
#ifndef PXI_STORE_SPILL_H
#define PXI_STORE_SPILL_H

#include "base/bytes.h"

typedef struct pxi_spill pxi_spill;

/* Return whether `size` more bytes leave the reserve of the directory's file system free: 5 %, at most 4 GiB. */
bool pxi_spill_has_room (const char *folder, uint64_t size);

/* Return a store without files; NULL = out of memory. `folder` outlives the store. */
pxi_spill *pxi_spill_new (const char *folder);
/* Free the store. Release its buffers first: the file of a buffer that is still in use stays mapped. NULL is fine. */
void pxi_spill_free (pxi_spill **spill_p);

/* The next two calls wait for the disk. One thread at a time may make them. */

/* Return a copy on disk of a buffer that is not empty; NULL = errno says why there is none. Any thread may release the
 * copy, which never waits for the disk. */
pxi_bytes *pxi_spill_put (pxi_spill *spill, const pxi_bytes *bytes);
/* Give the disk space of released buffers back. */
void pxi_spill_trim (pxi_spill *spill);

/* Return whether pxi_spill_trim () has work to do. Any thread. */
bool pxi_spill_needs_trim (const pxi_spill *spill);
/* Return whether every buffer has been released and trimmed. Any thread. */
bool pxi_spill_is_empty (const pxi_spill *spill);

#endif
