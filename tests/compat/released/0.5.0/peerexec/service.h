#ifndef PEEREXEC_SERVICE_H
#define PEEREXEC_SERVICE_H
#include <peerexec/peer.h>
#ifdef __cplusplus
extern "C" {
#endif
PX_API px_err px_peer_reload (px_peer *peer, const px_peer_options *options, char why[PX_WHY_SIZE]);
PX_API void px_peer_describe (px_peer *peer);
#ifdef __cplusplus
}
#endif
#endif
