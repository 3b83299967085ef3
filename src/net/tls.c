/* GnuTLS encrypts and decrypts; it never touches the socket. What it wants to send is gathered in `out`, so that
 * several records of 16 KiB are one system call; what the socket has is read into `in` at once, as it would
 * otherwise read each record in two calls. */
#include "net/tls.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#include "base/secrets.h"

enum {
    RECORD_SIZE = 16384, /* plain bytes of a record, as TLS has them at most */
    /* room for a round of records, and for a word of the handshake's */
    OUT_SIZE = 8 * (RECORD_SIZE + 256) + 4096,
    IN_SIZE = 8 * (RECORD_SIZE + 256),
    PSK_SIZE = 32,
};
/* AES first: processors have it built in. No certificate, no key that would serve twice. */
#define PRIORITIES                                                                                 \
    "NONE:+VERS-TLS1.3:+AES-128-GCM:+AES-256-GCM:+CHACHA20-POLY1305:+AEAD:+ECDHE-PSK:+DHE-PSK:"    \
    "+GROUP-X25519:+GROUP-SECP256R1:+SIGN-ALL"

typedef struct tls_key {
    uint64_t id;
    char identity[17]; /* the id in hexadecimal digits */
    uint8_t psk[PSK_SIZE];
    gnutls_psk_client_credentials_t client;
} tls_key;

struct pxi_tls_cluster {
    gnutls_priority_t priorities;
    gnutls_psk_server_credentials_t server;
    tls_key keys[PXI_CLUSTER_KEYS_MAX];
    uint32_t n_keys;
    uint32_t n_users; /* connections, and the stream that has made it */
};

struct pxi_tls {
    pxi_tls_cluster *cluster;
    uint64_t key; /* the id of that in use */
    gnutls_session_t session;
    int fd;
    bool ended;   /* the socket has no more, and will not have more */
    bool drained; /* the last read got less than it had room for: another would find nothing */
    bool moved;   /* GnuTLS has got bytes since this was cleared, and has not asked in vain */
    size_t out_begin, out_end, in_begin, in_end;
    uint8_t plain[RECORD_SIZE], out[OUT_SIZE], in[IN_SIZE];
};

/* ---- the cluster ------------------------------------------------------------------------------ */

/* Both ends derive it from the secret half of the cluster's key, which serves CURVE only. */
static bool derive (const pxi_cluster_key *key, uint8_t psk[PSK_SIZE])
{
    static const char label[] = "peerexec stream 1";
    gnutls_datum_t secret = {(void *)key->secret_text, (unsigned)strlen (key->secret_text)};
    gnutls_datum_t info = {(void *)label, sizeof label - 1}, none = {NULL, 0};
    uint8_t extracted[32];
    gnutls_datum_t middle = {extracted, sizeof extracted};
    bool done = gnutls_hkdf_extract (GNUTLS_MAC_SHA256, &secret, &none, extracted) == 0 &&
                gnutls_hkdf_expand (GNUTLS_MAC_SHA256, &middle, &info, psk, PSK_SIZE) == 0;
    if (done) {
        pxi_secret_add (extracted, sizeof extracted);
        pxi_secret_add (psk, PSK_SIZE);
    }
    explicit_bzero (extracted, sizeof extracted);
    return done;
}

static int give_psk (gnutls_session_t session, const char *user, gnutls_datum_t *psk)
{
    pxi_tls *tls = gnutls_session_get_ptr (session);
    const pxi_tls_cluster *cluster = tls->cluster;
    uint32_t at = 0;
    while (at < cluster->n_keys && strcmp (cluster->keys[at].identity, user) != 0)
        at++;
    if (at == cluster->n_keys || !(psk->data = gnutls_malloc (PSK_SIZE)))
        return -1;
    memcpy (psk->data, cluster->keys[at].psk, PSK_SIZE);
    psk->size = PSK_SIZE;
    tls->key = cluster->keys[at].id;
    return 0;
}

static bool add_key (pxi_tls_cluster *cluster, const pxi_cluster_key *from)
{
    tls_key *key = &cluster->keys[cluster->n_keys++];
    gnutls_datum_t psk = {key->psk, PSK_SIZE};
    key->id = from->id;
    snprintf (key->identity, sizeof key->identity, "%016llx", (unsigned long long)from->id);
    return derive (from, key->psk) && gnutls_psk_allocate_client_credentials (&key->client) == 0 &&
           gnutls_psk_set_client_credentials (key->client, key->identity, &psk,
                                              GNUTLS_PSK_KEY_RAW) == 0;
}

px_err pxi_tls_cluster_new (const pxi_keys *keys, pxi_tls_cluster **cluster_p)
{
    pxi_tls_cluster *cluster = calloc (1, sizeof *cluster);
    if (!cluster)
        return PX_ENOMEM;
    cluster->n_users = 1;
    bool made = gnutls_priority_init (&cluster->priorities, PRIORITIES, NULL) == 0 &&
                gnutls_psk_allocate_server_credentials (&cluster->server) == 0;
    for (uint32_t i = 0; i < keys->n && made; i++)
        made = add_key (cluster, &keys->all[i]);
    if (!made) {
        pxi_tls_cluster_free (&cluster);
        return PX_ESYSTEM;
    }
    gnutls_psk_set_server_credentials_function (cluster->server, give_psk);
    *cluster_p = cluster;
    return PX_OK;
}

void pxi_tls_cluster_free (pxi_tls_cluster **cluster_p)
{
    pxi_tls_cluster *cluster = *cluster_p;
    *cluster_p = NULL;
    if (!cluster || --cluster->n_users > 0)
        return;
    for (uint32_t i = 0; i < cluster->n_keys; i++) {
        if (cluster->keys[i].client)
            gnutls_psk_free_client_credentials (cluster->keys[i].client);
    }
    if (cluster->server)
        gnutls_psk_free_server_credentials (cluster->server);
    if (cluster->priorities)
        gnutls_priority_deinit (cluster->priorities);
    explicit_bzero (cluster->keys, sizeof cluster->keys);
    free (cluster);
}

/* ---- between GnuTLS and the socket ------------------------------------------------------------ */

static ssize_t push (gnutls_transport_ptr_t context, const void *bytes, size_t size)
{
    pxi_tls *tls = context;
    if (size > OUT_SIZE - tls->out_end) {
        gnutls_transport_set_errno (tls->session, EAGAIN);
        return -1;
    }
    memcpy (tls->out + tls->out_end, bytes, size);
    tls->out_end += size;
    return (ssize_t)size;
}

static ssize_t pull (gnutls_transport_ptr_t context, void *to, size_t size)
{
    pxi_tls *tls = context;
    tls->moved = false;
    if (tls->in_begin == tls->in_end && tls->drained) {
        gnutls_transport_set_errno (tls->session, EAGAIN);
        return -1;
    }
    if (tls->in_begin == tls->in_end && !tls->ended) {
        ssize_t got = recv (tls->fd, tls->in, IN_SIZE, MSG_DONTWAIT);
        if (got < 0) {
            gnutls_transport_set_errno (tls->session, errno);
            return -1;
        }
        tls->ended = got == 0;
        tls->drained = got > 0 && got < IN_SIZE;
        tls->in_begin = 0;
        tls->in_end = (size_t)got;
    }
    size_t held = tls->in_end - tls->in_begin, n = size < held ? size : held;
    memcpy (to, tls->in + tls->in_begin, n);
    tls->in_begin += n;
    tls->moved = n > 0;
    return (ssize_t)n;
}

/* False, with errno: the socket takes no more now, or is gone. */
static bool write_out (pxi_tls *tls)
{
    while (tls->out_begin < tls->out_end) {
        ssize_t n = send (tls->fd, tls->out + tls->out_begin, tls->out_end - tls->out_begin,
                          MSG_NOSIGNAL | MSG_DONTWAIT);
        if (n < 0 && errno != EINTR)
            return false;
        tls->out_begin += n > 0 ? (size_t)n : 0;
    }
    tls->out_begin = tls->out_end = 0;
    return true;
}

/* ---- connections ------------------------------------------------------------------------------ */

pxi_tls *pxi_tls_new (pxi_tls_cluster *cluster, int fd, bool client, uint32_t key)
{
    /* No tickets: a connection that is opened anew shakes hands anew. All peers have the first group. */
    unsigned flags = GNUTLS_KEY_SHARE_TOP | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_NO_TICKETS |
                     (client ? GNUTLS_CLIENT : GNUTLS_SERVER);
    pxi_tls *tls = malloc (sizeof *tls);
    if (!tls)
        return NULL;
    memset (tls, 0, offsetof (pxi_tls, plain));
    tls->fd = fd;
    if (gnutls_init (&tls->session, flags) != 0) {
        free (tls);
        return NULL;
    }
    tls->cluster = cluster;
    cluster->n_users++;
    tls->key = client ? cluster->keys[key].id : 0;
    gnutls_session_set_ptr (tls->session, tls);
    gnutls_transport_set_ptr (tls->session, tls);
    gnutls_transport_set_push_function (tls->session, push);
    gnutls_transport_set_pull_function (tls->session, pull);
    gnutls_handshake_set_timeout (tls->session, 0); /* the caller's clock */
    if (gnutls_priority_set (tls->session, cluster->priorities) != 0 ||
        gnutls_credentials_set (tls->session, GNUTLS_CRD_PSK,
                                client ? (void *)cluster->keys[key].client
                                       : (void *)cluster->server) != 0)
        pxi_tls_free (&tls);
    return tls;
}

void pxi_tls_free (pxi_tls **tls_p)
{
    pxi_tls *tls = *tls_p;
    *tls_p = NULL;
    if (!tls)
        return;
    gnutls_deinit (tls->session);
    pxi_tls_cluster_free (&tls->cluster);
    free (tls);
}

int pxi_tls_shake (pxi_tls *tls)
{
    int result;
    tls->drained = false;
    do {
        result = gnutls_handshake (tls->session);
    } while (result == GNUTLS_E_INTERRUPTED);
    bool written = write_out (tls); /* an alert as well: the other side learns why */
    if (result != 0 && result != GNUTLS_E_AGAIN) {
        errno = result == GNUTLS_E_PREMATURE_TERMINATION || result == GNUTLS_E_PULL_ERROR
                    ? ECONNRESET
                    : EACCES;
        return -1;
    }
    if (!written && errno != EAGAIN)
        return -1;
    return result == 0;
}

/* A record of the pieces from *piece and *offset on: as much as one holds. What lies whole in a piece is encrypted
 * from there. */
static size_t next_record (pxi_tls *tls, const struct iovec *pieces, int n_pieces, int *piece,
                           size_t *offset, const uint8_t **record)
{
    size_t size = 0;
    *record = (const uint8_t *)pieces[*piece].iov_base + *offset;
    if (pieces[*piece].iov_len - *offset >= RECORD_SIZE) {
        *offset += RECORD_SIZE;
        return RECORD_SIZE;
    }
    *record = tls->plain;
    while (size < RECORD_SIZE && *piece < n_pieces) {
        size_t left = pieces[*piece].iov_len - *offset, room = RECORD_SIZE - size,
               n = left < room ? left : room;
        if (n)
            memcpy (tls->plain + size, (const uint8_t *)pieces[*piece].iov_base + *offset, n);
        size += n;
        *offset += n;
        if (*offset == pieces[*piece].iov_len && size < RECORD_SIZE) {
            ++*piece;
            *offset = 0;
        }
    }
    return size;
}

ssize_t pxi_tls_send (pxi_tls *tls, const struct iovec *pieces, int n_pieces)
{
    size_t taken = 0, offset = 0;
    int piece = 0;
    if (!write_out (tls))
        return -1;
    while (piece < n_pieces && OUT_SIZE - tls->out_end >= RECORD_SIZE + 256) {
        const uint8_t *record;
        size_t size = next_record (tls, pieces, n_pieces, &piece, &offset, &record);
        if (!size)
            break;
        if (gnutls_record_send (tls->session, record, size) != (ssize_t)size) {
            errno = EPIPE; /* there was room for it: the session is broken */
            return -1;
        }
        taken += size;
        if (piece < n_pieces && offset == pieces[piece].iov_len) {
            piece++;
            offset = 0;
        }
    }
    if (!write_out (tls) && errno != EAGAIN)
        return -1;
    return (ssize_t)taken;
}

bool pxi_tls_holds (const pxi_tls *tls)
{
    return tls->out_begin < tls->out_end;
}

/* As gnutls_record_recv (), which also says AGAIN after a record without data: each 2^24 records the other side changes
 * its keys. What follows that may be in `in` already, so the socket would not tell of it. */
static ssize_t receive_record (pxi_tls *tls, void *to, size_t size)
{
    ssize_t n = 0;
    do {
        tls->moved = false;
        n = gnutls_record_recv (tls->session, to, size);
    } while (n == GNUTLS_E_AGAIN && tls->moved);
    return n;
}

ssize_t pxi_tls_receive (pxi_tls *tls, void *to, size_t size)
{
    size_t got = 0;
    tls->drained = false;
    while (got < size) {
        ssize_t n = receive_record (tls, (uint8_t *)to + got, size - got);
        if (n > 0) {
            got += (size_t)n;
        } else if (n == GNUTLS_E_AGAIN && got == 0) {
            errno = EAGAIN;
            return -1;
        } else if (n == GNUTLS_E_AGAIN || (n == 0 && got > 0)) {
            break;
        } else if (n == 0) {
            return 0;
        } else if (n != GNUTLS_E_INTERRUPTED) {
            errno = ECONNRESET;
            return -1;
        }
    }
    return (ssize_t)got;
}

uint64_t pxi_tls_key (const pxi_tls *tls)
{
    return tls->key;
}
