/* The keys of a cluster: one file that all its peers share. Who has one of them is in. While a cluster changes its key,
 * the file has several: peers use the first, and accept all. */
#ifndef PXI_NET_KEY_H
#define PXI_NET_KEY_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include <peerexec/error.h>

enum {
    PXI_KEY_SIZE = 32,
    PXI_KEY_TEXT_SIZE = 41,      /* Z85, with the NUL */
    PXI_CLUSTER_KEYS_MAX = 4,    /* of a file: a change needs two */
    PXI_KEY_FRAME_OVERHEAD = 33, /* of an encrypted frame: its name, a nonce, flags, the box's */
    PXI_KEY_FILE_SIZE_MAX =
        2 << 20, /* a cluster file is a key file, and may have thousands of addresses */
};

/* A key in a file: the texts of both halves. */
#define PXI_KEY_SECTION "curve\n    public-key = \"%s\"\n    secret-key = \"%s\"\n"

typedef struct pxi_cluster_key {
    char public_text[PXI_KEY_TEXT_SIZE], secret_text[PXI_KEY_TEXT_SIZE];
    uint8_t public_bytes[PXI_KEY_SIZE];
    uint64_t id;  /* made of its public half; 0 = no key */
    bool exposed; /* others than the file's owner could read it */
} pxi_cluster_key;

typedef struct pxi_keys {
    pxi_cluster_key all[PXI_CLUSTER_KEYS_MAX]; /* the first one is used */
    uint32_t n;
} pxi_keys;

/* PX_ESYSTEM (not there, not readable, libzmq without CURVE), PX_ECONFIG (no certificate, half of one, halves of two,
 * too many): `why` says what and what to do. `keys` is untouched on error. */
px_err pxi_keys_read (const char *path, pxi_keys *keys, char *why);
void pxi_keys_wipe (pxi_keys *keys);
/* Return the place of a key; PXI_CLUSTER_KEYS_MAX = it is none of these. */
uint32_t pxi_keys_find (const pxi_keys *keys, uint64_t id);

/* The first key of a file, as pxi_keys_read (). */
px_err pxi_key_read (const char *path, pxi_cluster_key *key, char *why);
/* Writes a new one: mode 0600. PX_ESYSTEM, where the file is there already as well. */
px_err pxi_key_make (const char *path, char *why);
/* Make a key in memory that lasts as long as this process. Its children can read it at `path`. False: errno. */
bool pxi_key_make_private (char path[PATH_MAX]);
void pxi_key_wipe (pxi_cluster_key *key);

/* Put a new key in front of the others of a file. Whatever else is in the file stays. It is replaced as a whole, or
 * not at all. PX_ESYSTEM, PX_ECONFIG (it is no key file, or has too many keys). */
px_err pxi_keyfile_add (const char *path, char *why);
/* Leave only the first key. */
px_err pxi_keyfile_drop (const char *path, char *why);

/* The options of a ZeroMQ socket: one that is bound, one that connects. */
void pxi_key_serve (const pxi_cluster_key *key, void *socket);
void pxi_key_connect (const pxi_cluster_key *key, void *socket);

#endif
