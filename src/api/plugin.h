/* Support for libraries that use peerexec within an application that does not know it, such as an interpreter. */
#ifndef PXI_API_PLUGIN_H
#define PXI_API_PLUGIN_H

#include <stdatomic.h>

#include <peerexec/module.h>

#include "base/child.h"

/* Return the name of the shared object that contains an address; NULL = none does, or the program. */
const char *pxi_plugin_file (const void *address);
/* Keep dlclose () from unloading peerexec, whose threads and handlers last as long as the process, and the file with
 * the tasks of `module`, which may be NULL. */
void pxi_plugin_pin (const px_module_def *module);
/* Return whether px_start () was called by such a library, so that the application would not serve as a peer. */
bool pxi_plugin_is_caller (char *const *argv, const px_module_def *module);
/* Return whether dlopen () is running the caller, as a constructor. Other threads then cannot look up symbols.
 * The function keeps a count of the loads in *n_finished, and searches the stack only after a new one. */
bool pxi_plugin_is_loading (atomic_int *n_finished);
/* Return whether its local peers are this peerd. Without one, an application that links the library is still tried. */
bool pxi_plugin_needs (const char *daemon);
/* Start peerd with this command line. Return 0 or an errno. */
int pxi_plugin_start_peer (const char *const *words, pxi_child *child);

#endif
