/* A key file is a certificate as CZMQ writes it (ZPL): a section `curve` with both halves of a key
 * pair for CURVE. All peers of a cluster have the same pair, so each is known to each by it.
 *
 *     curve
 *         public-key = "..."
 *         secret-key = "..."
 *
 * Each further section `curve` is a key that is accepted as well.
 *
 * It is read here, not by CZMQ, which the library cannot use: it keeps globals and takes the
 * process's signals. Thread: any. */
#include "net/key.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>
#include <zmq.h>

#include "base/assert.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/error.h"
#include "base/file.h"
#include "base/print.h"
#include "base/secrets.h"
#include "base/text.h"
#include "base/zpl.h"

enum { TEXT_LENGTH = PXI_KEY_TEXT_SIZE - 1 };

/* ---- reading ---------------------------------------------------------------------------------- */

/* The value of `name` in a section: 40 characters of Z85. */
static bool find_value (const pxi_zpl *section, const char *name, char value[PXI_KEY_TEXT_SIZE])
{
    char found[PXI_KEY_TEXT_SIZE + 1]; /* a longer one is seen */
    pxi_zpl values = *section;
    bool fits =
        pxi_zpl_next (&values, "curve", name, found, sizeof found) && strlen (found) == TEXT_LENGTH;
    if (fits)
        memcpy (value, found, PXI_KEY_TEXT_SIZE);
    explicit_bzero (found, sizeof found);
    return fits;
}

static px_err cannot (const char *path, const char *what, char *why)
{
    return pxi_fail (PX_ESYSTEM, why, "key file %s: %s: %s", path, what, strerror (errno));
}

static px_err wrong (const char *path, const char *what, char *why)
{
    return pxi_fail (PX_ECONFIG, why,
                     "key file %s: %s; copy the file again from a host of the cluster, or create "
                     "the key of a new cluster with 'peerd --new-key FILE'",
                     path, what);
}

static px_err wrong_text (const char *path, const char *reason, char *why)
{
    char what[PX_WHY_SIZE];
    snprintf (what, sizeof what, "%.300s: not a key file (a CURVE certificate)", reason);
    return wrong (path, what, why);
}

static px_err read_text (const char *path, pxi_text *text, bool *exposed, char *why)
{
    struct stat status;
    char reason[PX_WHY_SIZE] = "";
    *text = (pxi_text){0};
    if (stat (path, &status) != 0)
        return cannot (path, "cannot be read", why);
    if (!S_ISREG (status.st_mode)) /* a pipe must not be waited for */
        return wrong (path, S_ISDIR (status.st_mode) ? "a directory, not a file" : "not a file",
                      why);
    px_err err = pxi_text_read (path, PXI_KEY_FILE_SIZE_MAX, text, reason);
    if (err == PX_ECONFIG)
        return wrong_text (path, reason, why);
    if (err != PX_OK)
        return pxi_fail (err, why, "key file %s: cannot be read: %s", path, reason);
    /* A service may read a file of root by its group. Then its group was chosen for that. */
    mode_t others = status.st_uid == geteuid () ? S_IRWXG | S_IRWXO : S_IRWXO;
    *exposed = (status.st_mode & others) != 0;
    return text->size ? PX_OK : wrong_text (path, "is empty", why);
}

/* Return what is wrong with a section; NULL = nothing. */
static const char *parse_key (const pxi_zpl *section, pxi_cluster_key *key)
{
    char derived[PXI_KEY_TEXT_SIZE];
    uint8_t secret[PXI_KEY_SIZE];
    pxi_digest digest;
    if (!find_value (section, "public-key", key->public_text) ||
        !zmq_z85_decode (key->public_bytes, key->public_text))
        return "not a key file (a CURVE certificate)";
    if (!find_value (section, "secret-key", key->secret_text) ||
        !zmq_z85_decode (secret, key->secret_text))
        return "the secret half of the key is missing or damaged";
    bool fits = zmq_curve_public (derived, key->secret_text) == 0 &&
                strcmp (derived, key->public_text) == 0;
    if (fits) {
        pxi_secret_add (key->secret_text, TEXT_LENGTH);
        pxi_secret_add (secret, sizeof secret);
    }
    explicit_bzero (secret, sizeof secret);
    pxi_digest_bytes (key->public_bytes, sizeof key->public_bytes, &digest);
    key->id = pxi_digest_key (&digest);
    return fits ? NULL : "its public and secret keys do not match";
}

/* A key that is there twice counts once. */
static px_err parse (const char *path, const char *text, bool exposed, pxi_keys *keys, char *why)
{
    pxi_zpl sections = {.at = text};
    for (uint32_t line; (line = pxi_zpl_section (&sections, "curve"));) {
        pxi_cluster_key key = {.exposed = exposed};
        char what[PX_WHY_SIZE];
        const char *reason = parse_key (&sections, &key);
        bool is_new = !reason && pxi_keys_find (keys, key.id) == PXI_CLUSTER_KEYS_MAX;
        if (is_new && keys->n == PXI_CLUSTER_KEYS_MAX)
            reason = "too many keys: at most 4 are accepted";
        else if (is_new)
            keys->all[keys->n++] = key;
        pxi_key_wipe (&key);
        if (reason && !keys->n)
            return wrong (path, reason, why);
        if (reason) {
            snprintf (what, sizeof what, "section 'curve' in line %u: %s", line, reason);
            return wrong (path, what, why);
        }
    }
    return keys->n ? PX_OK : wrong (path, "not a key file (a CURVE certificate)", why);
}

static px_err need_curve (char *why)
{
    if (zmq_has ("curve"))
        return PX_OK;
    return pxi_fail (PX_ESYSTEM, why,
                     "keys need a libzmq that is built with CURVE (libsodium), but the installed "
                     "libzmq lacks it: install a libzmq with CURVE support");
}

px_err pxi_keys_read (const char *path, pxi_keys *keys, char *why)
{
    pxi_text text = {0};
    pxi_keys found = {.n = 0};
    bool exposed = false;
    px_err err = need_curve (why);
    if (err == PX_OK)
        err = read_text (path, &text, &exposed, why);
    if (err == PX_OK)
        err = parse (path, text.bytes, exposed, &found, why);
    if (err == PX_OK)
        *keys = found;
    pxi_text_free (&text);
    pxi_keys_wipe (&found);
    return err;
}

px_err pxi_key_read (const char *path, pxi_cluster_key *key, char *why)
{
    pxi_keys keys;
    px_err err = pxi_keys_read (path, &keys, why);
    if (err != PX_OK)
        return err;
    *key = keys.all[0];
    pxi_keys_wipe (&keys);
    return PX_OK;
}

/* ---- making ----------------------------------------------------------------------------------- */

static bool write_new_key (int fd)
{
    char public_text[PXI_KEY_TEXT_SIZE], secret_text[PXI_KEY_TEXT_SIZE];
    if (zmq_curve_keypair (public_text, secret_text) != 0)
        return false;
    int n = dprintf (fd,
                     "#   The key of a peerexec cluster (a ZeroMQ CURVE certificate, including the "
                     "secret\n#   key). Anyone who has this file can join the cluster. Every peer "
                     "needs a copy.\n\n" PXI_KEY_SECTION,
                     public_text, secret_text);
    explicit_bzero (secret_text, sizeof secret_text);
    return n > 0 && fsync (fd) == 0;
}

px_err pxi_key_make (const char *path, char *why)
{
    px_err err = need_curve (why);
    if (err != PX_OK)
        return err;
    int fd = open (path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0 && errno == EEXIST)
        return pxi_fail (PX_ESYSTEM, why,
                         "key file %s: already exists, and is not overwritten: peers that use it "
                         "would be cut off; choose another file name",
                         path);
    if (fd < 0)
        return cannot (path, "cannot be created", why);
    bool made = write_new_key (fd);
    int error = errno;
    if (close (fd) != 0)
        made = false;
    else
        errno = error;
    if (!made) {
        err = cannot (path, "cannot be written", why);
        unlink (path);
    }
    return err;
}

bool pxi_key_make_private (char path[PATH_MAX])
{
    const int fd = pxi_descriptor_memory ("key");
    if (fd < 0 || fchmod (fd, S_IRUSR | S_IWUSR) != 0 || !write_new_key (fd)) {
        pxi_descriptor_close (fd);
        return false;
    }
    pxi_format (path, PATH_MAX, "/proc/%ld/fd/%d", (long)getpid (), fd);
    return true;
}

/* ---- changing a file -------------------------------------------------------------------------- */

/* Return where the line of the next section `curve` begins; NULL = there is none. */
static char *find_section (pxi_zpl *zpl, const char *text)
{
    if (!pxi_zpl_section (zpl, "curve"))
        return NULL;
    const char *begin = zpl->at - 1;
    while (begin > text && begin[-1] != '\n')
        begin--;
    return (char *)begin;
}

/* Return the end of a section's last value. Comments behind it may belong to the next section. */
static char *end_of_section (char *at)
{
    char *end = at;
    while (*at && (strchr (" \t\r\n#", *at))) {
        bool is_value = *at == ' ' || *at == '\t';
        at += strcspn (at, "\n");
        at += *at == '\n';
        end = is_value ? at : end;
    }
    return end;
}

static bool write_added (int fd, char *text)
{
    pxi_zpl zpl = {.at = text};
    const char *first = find_section (&zpl, text);
    char public_text[PXI_KEY_TEXT_SIZE], secret_text[PXI_KEY_TEXT_SIZE];
    bool written = first && zmq_curve_keypair (public_text, secret_text) == 0 &&
                   dprintf (fd, "%.*s" PXI_KEY_SECTION "%s", (int)(first - text), text, public_text,
                            secret_text, first) > 0;
    explicit_bzero (secret_text, sizeof secret_text);
    return written;
}

static bool write_first (int fd, char *text)
{
    pxi_zpl zpl = {.at = text};
    find_section (&zpl, text);
    for (char *next; (next = find_section (&zpl, text));) {
        const char *end = end_of_section ((char *)zpl.at);
        memmove (next, end, strlen (end) + 1);
        zpl.at = next;
    }
    return dprintf (fd, "%s", text) > 0;
}

/* The new file is read as every key file is before it takes the place of the old one. */
static px_err replace (const char *path, char *text, bool (*write_changed) (int fd, char *text),
                       char *why)
{
    pxi_new_file file;
    pxi_keys keys;
    if (!pxi_file_begin (&file, path, PXI_FILE_SYNCED | PXI_FILE_ANEW))
        return cannot (path, "cannot be changed", why);
    px_err err = write_changed (fileno (file.file), text) ? pxi_keys_read (file.beside, &keys, why)
                                                          : cannot (path, "cannot be changed", why);
    if (err != PX_OK) {
        pxi_file_forget (&file);
        return err;
    }
    pxi_keys_wipe (&keys);
    return pxi_file_end (&file) ? PX_OK : cannot (path, "cannot be changed", why);
}

static px_err change (const char *given, bool adds, char *why)
{
    char path[PATH_MAX], reason[PX_WHY_SIZE] = "";
    pxi_keys keys;
    pxi_text text = {0};
    px_err err = pxi_keys_read (given, &keys, why);
    if (err != PX_OK)
        return err;
    uint32_t n = keys.n;
    pxi_keys_wipe (&keys);
    if (adds && n == PXI_CLUSTER_KEYS_MAX)
        return pxi_fail (
            PX_ECONFIG, why,
            "key file %s: already has the maximum of %u keys: run 'peerd --drop-old-keys' first",
            given, n);
    if (!realpath (given, path)) /* a link stays one */
        return cannot (given, "cannot be changed", why);
    err = pxi_text_read (path, PXI_KEY_FILE_SIZE_MAX, &text, reason);
    err = err == PX_OK ? replace (path, text.bytes, adds ? write_added : write_first, why)
                       : pxi_fail (err, why, "key file %s: %s", path, reason);
    pxi_text_free (&text);
    return err;
}

px_err pxi_keyfile_add (const char *path, char *why)
{
    return change (path, true, why);
}

px_err pxi_keyfile_drop (const char *path, char *why)
{
    return change (path, false, why);
}

/* ---- use -------------------------------------------------------------------------------------- */

void pxi_key_wipe (pxi_cluster_key *key)
{
    explicit_bzero (key, sizeof *key);
}

void pxi_keys_wipe (pxi_keys *keys)
{
    explicit_bzero (keys, sizeof *keys);
}

uint32_t pxi_keys_find (const pxi_keys *keys, uint64_t id)
{
    for (uint32_t i = 0; i < keys->n; i++) {
        if (keys->all[i].id == id)
            return i;
    }
    return PXI_CLUSTER_KEYS_MAX;
}

static void set_text (void *socket, int option, const char text[PXI_KEY_TEXT_SIZE])
{
    PXI_ASSERT (zmq_setsockopt (socket, option, text, PXI_KEY_TEXT_SIZE) == 0);
}

void pxi_key_serve (const pxi_cluster_key *key, void *socket)
{
    static const int on = 1;
    PXI_ASSERT (zmq_setsockopt (socket, ZMQ_CURVE_SERVER, &on, sizeof on) == 0);
    set_text (socket, ZMQ_CURVE_SECRETKEY, key->secret_text);
}

void pxi_key_connect (const pxi_cluster_key *key, void *socket)
{
    set_text (socket, ZMQ_CURVE_SERVERKEY, key->public_text);
    set_text (socket, ZMQ_CURVE_PUBLICKEY, key->public_text);
    set_text (socket, ZMQ_CURVE_SECRETKEY, key->secret_text);
}
