#ifndef PEEREXEC_PEER_H
#define PEEREXEC_PEER_H
#include <peerexec/peer_options.h>
#include <peerexec/stats.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_peer px_peer;
#define PX_FOREVER UINT64_MAX
#define PX_NAME_SIZE_MAX 31
#define PX_USER_SIZE 33
#define PX_WHY_SIZE 512
PX_API px_err px_peer_open (const px_peer_options *options, px_peer **peer, char why[PX_WHY_SIZE]);
PX_API px_err px_key_make (const char *path, char why[PX_WHY_SIZE]);
#define PX_PATH_SIZE 4096
PX_API px_err px_cluster_make (const char *cluster, const char *listen, char path[PX_PATH_SIZE],
                               char why[PX_WHY_SIZE]);
PX_API void px_peer_close (px_peer **peer, uint64_t deadline_ns);
PX_API const char *px_peer_address (const px_peer *peer);
PX_API const char *px_peer_name (const px_peer *peer);
PX_API px_err px_peer_task_name (const px_peer *peer, const char *task,
                                 char name[PX_TASK_NAME_SIZE], char why[PX_WHY_SIZE]);
PX_API px_err px_peer_wait (px_peer *peer, uint32_t n_peers, uint64_t deadline_ns);
PX_API px_err px_peer_join (px_peer *peer, const char *address);
PX_API px_err px_peer_stats (px_peer *peer, px_stats *stats);
typedef struct px_usage {
    size_t size;
    const char *user;
    const char *job;
    uint32_t running;
    uint32_t suspended;
    uint64_t slot_ns;
} px_usage;
typedef void px_usage_fn (void *context, const px_usage *usage);
PX_API px_err px_peer_usage (px_peer *peer, px_usage_fn *told, void *context);
typedef struct px_peer_other {
    uint64_t id, incarnation;
    char name[PX_NAME_SIZE_MAX + 1];
    uint32_t slots;
    int unresponsive;
    int same_host;
    uint64_t rtt_ns;
    int devices;
    uint32_t speed_percent;
    int foreign_guest;
} px_peer_other;
PX_API size_t px_peer_others_sized (px_peer *peer, void *others, size_t other_size, size_t n_max);
PX_INLINE size_t px_peer_others (px_peer *peer, px_peer_other *others, size_t n_max)
{
    return px_peer_others_sized (peer, others, sizeof (px_peer_other), n_max);
}
PX_API uint64_t px_now_ns (void);
PX_API uint64_t px_deadline_ns (uint64_t duration_ns);
#ifdef __cplusplus
}
#endif
#endif
