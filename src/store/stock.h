/* Files that tasks of this host use, on its disk, by their digest (peerexec/file.h). One folder for each user: several
 * peers may use it at once. Each user of a file keeps it open and locked; a file that nobody has used for a while is
 * removed. Any thread: each call may wait for the disk. */
#ifndef PXI_STORE_STOCK_H
#define PXI_STORE_STOCK_H

#include "store/cache.h"

/* Return whether a stock lies beside this cache of programs. */
bool pxi_stock_is_there (const pxi_cache *programs);

/* Call this before the first pxi_stock_find (), and keep the descriptor that it returns open until the last one. The
 * only peer that has entered removes the unused files, which a power cut may have damaged. -1: errno says why. */
int pxi_stock_enter (const pxi_cache *stock);

/* Open a file for reading, and lock it. The lock ends when all copies of the descriptor are closed. -1 = the file is
 * not here, or somebody has written to it: then it is removed. */
int pxi_stock_find (const pxi_cache *stock, const pxi_digest *digest, uint64_t size,
                    char path[PATH_MAX]);
/* All parts have come: put the file into the stock, and open it as pxi_stock_find () does. *coming_p is NULL then,
 * whatever is returned. PX_EMALFORMED: it is another file; PX_ESYSTEM. */
px_err pxi_stock_keep (const pxi_cache *stock, pxi_coming **coming_p, const pxi_digest *digest,
                       int *fd, char path[PATH_MAX], char *why);
/* Put a file of the stock at `to`, in place of what is there: whole, or not at all. On PX_OK it takes `fd`, by
 * which the caller has it open. If nobody else uses the file, it is moved, not copied. PX_ESYSTEM. */
px_err pxi_stock_take (int fd, const char *path, const char *to, char *why);

/* Remove a file of the stock unless others use it. Takes `fd`, by which the caller has it open. */
void pxi_stock_drop (int fd, const char *path);

#endif
