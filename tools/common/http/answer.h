/* Answers to requests. */
#ifndef TOOLS_COMMON_HTTP_ANSWER_H
#define TOOLS_COMMON_HTTP_ANSWER_H

#include <microhttpd.h>

#include <peerexec/peer.h>

#include "base/list.h"
#include "common/http/guard.h"
#include "common/http/watch.h"

enum { BODY_MAX = 1024, CANCELS_MAX = 8 /* at once */ };

struct answerer {
    px_peer *peer;
    const char *key, *transport;
    int wake; /* for watch_resume () */
    struct guard guard;
    struct watch *watch;
    pxi_list cancels; /* requests that have started a thread */
    uint32_t n_cancels;
};

/* Callbacks for MHD_start_daemon () and MHD_OPTION_NOTIFY_COMPLETED. `context` is the answerer. */
enum MHD_Result answer_take (void *context, struct MHD_Connection *connection, const char *url,
                             const char *method, const char *version, const char *data,
                             size_t *size, void **state);
void answer_ends (void *context, struct MHD_Connection *connection, void **state,
                  enum MHD_RequestTerminationCode how);
/* Wait for all threads, so that no connection is suspended. */
void answer_finish (struct answerer *answerer);

/* metrics.c: return the metrics of a peer, as text for Prometheus, to free (); NULL = out of memory. */
char *metrics_write (px_peer *peer, size_t *size);

/* The files of the page, which the build puts into the program: see embed.py. */
typedef struct page_file {
    const char *url, *type;
    const unsigned char *bytes;
    size_t size;
} page_file;

extern const page_file page_files[];
extern const size_t n_page_files;

#endif
