#ifndef PEEREXEC_KEY_H
#define PEEREXEC_KEY_H
#include <peerexec/peer.h>
#ifdef __cplusplus
extern "C" {
#endif
PX_API px_err px_key_add (const char *path, char why[PX_WHY_SIZE]);
PX_API px_err px_key_drop (const char *path, char why[PX_WHY_SIZE]);
PX_API px_err px_cluster_find (const char *cluster, char path[PX_PATH_SIZE], char why[PX_WHY_SIZE]);
#ifdef __cplusplus
}
#endif
#endif
