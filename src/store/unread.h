/* Finds the lines of a cluster file or key file that have no effect.
 *
 * The readers of these files skip what they do not know, because a later release may have written it. A user's mistake
 * looks the same, so each such line is a warning and never an error. No globals; any thread. */
#ifndef PXI_STORE_UNREAD_H
#define PXI_STORE_UNREAD_H

#include <stdbool.h>

#define PXI_UNREAD_SCOPE "configuration" /* of these warnings in a peer's log */
enum { PXI_UNREAD_PATH_MAX = 256 /* bytes of the path in a warning */ };

/* Receives "PATH:LINE: what is ignored, why, and what to do". The text never contains a value, which may be a key. */
typedef void pxi_unread_fn (void *context, const char *warning);

/* Call `warn` for each line of the file that is ignored, wholly or in part. `is_key_only` means that the caller takes
 * nothing but the key from the file. A file that cannot be read gives no warning: its reader reports that. */
void pxi_unread_report (const char *path, bool is_key_only, pxi_unread_fn *warn, void *context);
/* The same for a peer's cluster file and key file, which may be one file. NULL = it has none. */
void pxi_unread_report_peer (const char *cluster, const char *key, pxi_unread_fn *warn,
                             void *context);

#endif
