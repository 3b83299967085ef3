/* A thread that asks all peers in reach what they do, about each second, while somebody looks. All who look get the
 * same answer, which is redacted for those without the token. */
#ifndef TOOLS_COMMON_HTTP_WATCH_H
#define TOOLS_COMMON_HTTP_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include <microhttpd.h>

enum { WATCH_CONNECTIONS_MAX = 64 };

/* Resume a connection from another thread. libmicrohttpd does not wake a loop that is not its own, so `wake` does: an
 * eventfd that the loop waits for. */
void watch_resume (struct MHD_Connection *connection, int wake);

struct watch;

/* `address` is that of the own peer. The strings must stay valid; `key` NULL = none; `wake` as above. NULL: out
 * of memory. */
struct watch *watch_new (const char *address, const char *key, const char *transport, int wake);
/* Answer a request with what the peers have told. `after` is the number of the answer that the caller has; 0 = none.
 * Until there is another one, the connection is suspended, and its request comes again afterwards. */
enum MHD_Result watch_answer (struct watch *watch, struct MHD_Connection *connection,
                              uint64_t after, bool has_token);
/* End the thread, and resume all connections. Blocks for up to a second. NULL inside is fine. */
void watch_free (struct watch **watch);

#endif
