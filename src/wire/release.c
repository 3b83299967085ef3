/* The release and the protocol version of this build. They have an object file of their own, so no other code has
 * them compiled in, and a test can make a peer of another version by editing a copy of the programs. */
#include <peerexec/version.h>

#include "wire/version.h"

const pxi_release pxi_own_release = {PX_VERSION_TEXT, PXI_WIRE_VERSION};
