/* Modules of a peer, with the files that are shipped with them: those that the options name, and private libraries. */
#ifndef PXI_API_BUNDLE_H
#define PXI_API_BUNDLE_H

#include <peerexec/peer.h>

#include "module/load.h"

/* Check the number of modules. PX_EINVAL; `why` here and below as for pxi_fail (). */
px_err pxi_bundle_check (const px_peer_options *options, char *why);
/* Load a module, and bundle it if files are shipped with it. Errors as for pxi_module_load () and pxi_bundle_write ().
 * The caller frees *module_p also after an error. */
px_err pxi_bundle_load (const px_peer_options *options, const char *path, pxi_module **module_p,
                        char *why);
/* Bundle a module that is loaded already, if files are shipped with it. */
px_err pxi_bundle_add (const px_peer_options *options, pxi_module *module, char *why);
/* Bundle the module at `path` with its private libraries, without loading it. *files_p stays NULL if the module has no
 * such libraries, or if they cannot be bundled. */
px_err pxi_bundle_prepare (const char *path, pxi_files **files_p, char *why);

#endif
