#include "common/http/guard.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <nettle/memops.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"

/* Copy the name of "name:port" or "[address]:port". False: it is none. */
static bool read_name (const char *host, char *name, size_t size)
{
    bool has_brackets = host[0] == '[';
    const char *begin = host + has_brackets;
    size_t length = strcspn (begin, has_brackets ? "]" : ":");
    if (has_brackets && begin[length] != ']')
        return false;
    /* the root of all names may be written */
    if (!has_brackets && length && begin[length - 1] == '.')
        length--;
    if (!length || length >= size)
        return false;
    memcpy (name, begin, length);
    name[length] = '\0';
    return true;
}

/* No page of another site has an address or localhost as its name, unless it comes from here. */
static bool is_ours (const struct guard *guard, const char *host)
{
    unsigned char address[16];
    char name[256];
    if (!host) /* HTTP 1.0, which no browser speaks */
        return true;
    if (!read_name (host, name, sizeof name))
        return false;
    return inet_pton (AF_INET, name, address) == 1 || inet_pton (AF_INET6, name, address) == 1 ||
           strcasecmp (name, "localhost") == 0 || strcasecmp (name, guard->host) == 0;
}

static bool is_same_origin (const char *origin, const char *host)
{
    const char *rest = strstr (origin, "://");
    return rest && host && strcasecmp (rest + 3, host) == 0;
}

/* Following a link from another site to the page is fine. */
static bool is_foreign_site (const guard_request *request)
{
    bool is_cross = request->site &&
                    (!strcmp (request->site, "cross-site") || !strcmp (request->site, "same-site"));
    bool follows_link = request->is_page && request->mode && !strcmp (request->mode, "navigate");
    return is_cross && !follows_link;
}

/* Compare in a time that says nothing of the token but its length. */
bool guard_has_token (const struct guard *guard, const char *authorization)
{
    static const char scheme[] = "Bearer ";
    const size_t size = sizeof scheme - 1, length = strlen (guard->token->text);
    return authorization && length && strncasecmp (authorization, scheme, size) == 0 &&
           strlen (authorization + size) == length &&
           memeql_sec (guard->token->text, authorization + size, length);
}

unsigned guard_check (const struct guard *guard, const guard_request *request, const char **why)
{
    /* No page of another site knows the token. Behind a proxy, Origin has the proxy's name and Host has ours. */
    bool is_trusted = guard_has_token (guard, request->authorization);
    bool is_own_page = request->site && strcmp (request->site, "same-origin") == 0;
    if (!is_trusted && !is_ours (guard, request->host)) {
        *why = "the request's Host header names another site: use http://localhost:PORT/ or the "
               "address in peerd's log, or send the access token (see peerd --http-token)";
        return 403;
    }
    if ((request->origin && !is_trusted && !is_own_page &&
         !is_same_origin (request->origin, request->host)) ||
        is_foreign_site (request)) {
        *why = "the request comes from a page of another site: open this server's own dashboard "
               "instead";
        return 403;
    }
    if (request->is_page || (guard->is_open && !request->needs_token) || is_trusted)
        return 0;
    *why = request->authorization
               ? "the token is wrong: use the one in the token file, whose path "
                 "peerd logs when it starts"
               : "this request needs the header 'Authorization: Bearer TOKEN': TOKEN is in the "
                 "token file, whose path peerd logs when it starts";
    return 401;
}

enum { RANDOM_BYTES = 32, LENGTH_MIN = 16 };

static bool put (char path[PATH_MAX], const char *folder, const char *below)
{
    int size = folder && folder[0] == '/'
                   ? snprintf (path, PATH_MAX, "%s%s/http-token", folder, below)
                   : 0;
    return size > 0 && size < PATH_MAX;
}

static px_err find_place (char path[PATH_MAX], char *why)
{
    if (put (path, getenv ("STATE_DIRECTORY"), "") ||
        put (path, getenv ("XDG_CONFIG_HOME"), "/peerexec") ||
        put (path, getenv ("HOME"), "/.config/peerexec"))
        return PX_OK;
    return pxi_fail (
        PX_ECONFIG, why,
        "there is no home directory for the token file: name a file with --http-token FILE");
}

/* Open the file, and create it if it is missing. -1: errno says why. */
static int create (const char *path)
{
    char folder[PATH_MAX];
    snprintf (folder, sizeof folder, "%s", path);
    char *slash = strrchr (folder, '/');
    if (slash && slash != folder) {
        *slash = '\0';
        if (!pxi_folder_make (folder, 0700, 0700))
            return -1;
    }
    return open (path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
}

/* Return whether a regular file is empty or begins with a NUL byte, as after a power cut. */
static bool is_blank (int fd)
{
    char first = '\0';
    struct stat status;
    return fstat (fd, &status) == 0 && S_ISREG (status.st_mode) && status.st_uid == geteuid () &&
           pxi_file_read_at (fd, &first, 1, 0) >= 0 && !first;
}

/* A blank file in the default place is replaced. One that the user has named may be waiting for its content. */
static bool is_missing (const char *path, bool is_named)
{
    const int fd = is_named ? -1 : open (path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const bool is_lost = fd >= 0 && is_blank (fd);
    pxi_descriptor_close (fd);
    return is_lost || access (path, F_OK) != 0;
}

/* Some containers refuse getrandom (). */
static bool draw (uint8_t random[RANDOM_BYTES])
{
    int fd = open ("/dev/urandom", O_RDONLY | O_CLOEXEC);
    bool drawn = fd >= 0 && pxi_file_read (fd, random, RANDOM_BYTES) == RANDOM_BYTES;
    pxi_descriptor_close (fd);
    return drawn;
}

static px_err make (struct token *token, char *why)
{
    uint8_t random[RANDOM_BYTES] = {0};
    int fd = create (token->path);
    if (fd >= 0)
        pxi_file_lock (fd, LOCK_EX);
    if (fd >= 0 && !is_blank (fd)) {
        close (fd); /* another peer of the user has just written it */
        return PX_OK;
    }
    bool written = fd >= 0 && fchmod (fd, 0600) == 0 && ftruncate (fd, 0) == 0 && draw (random);
    for (int i = 0; i < RANDOM_BYTES; i++)
        snprintf (token->text + 2 * i, 3, "%02x", random[i]);
    written = written && dprintf (fd, "%s\n", token->text) > 0 && fsync (fd) == 0;
    written = fd >= 0 && close (fd) == 0 && written;
    if (written)
        return PX_OK;
    px_err failure =
        pxi_fail (PX_ESYSTEM, why,
                  "token file %s: cannot be written: %s; name another file with --http-token FILE",
                  token->path, strerror (errno));
    if (fd >= 0)
        unlink (token->path);
    return failure;
}

static px_err check_rights (const char *path, int fd, char *why)
{
    struct stat status;
    if (fstat (fd, &status) != 0)
        return pxi_fail (PX_ESYSTEM, why, "token file %s: %s", path, strerror (errno));
    if (!S_ISREG (status.st_mode))
        return pxi_fail (
            PX_ECONFIG, why,
            "token file %s: not a regular file: name another one with --http-token FILE", path);
    if (status.st_mode & 077)
        return pxi_fail (PX_ECONFIG, why,
                         "token file %s: other users can read it: run chmod 600 %s", path, path);
    return PX_OK;
}

static px_err read_text (struct token *token, int fd, char *why)
{
    ssize_t size = pxi_file_read (fd, token->text, sizeof token->text - 1);
    if (size < 0)
        return pxi_fail (PX_ESYSTEM, why, "token file %s: %s", token->path, strerror (errno));
    token->text[size] = '\0';
    size_t length = strcspn (token->text, "\r\n");
    bool is_whole =
        length == (size_t)size || strspn (token->text + length, "\r\n") == (size_t)size - length;
    token->text[length] = '\0';
    for (size_t i = 0; i < length; i++)
        is_whole = is_whole && token->text[i] > ' ' && token->text[i] < 127;
    if (!is_whole || length < LENGTH_MIN)
        return pxi_fail (PX_ECONFIG, why,
                         "token file %s: expected one line of 16 to 127 letters and digits: remove "
                         "it, and peerd creates a new one",
                         token->path);
    return PX_OK;
}

px_err token_read (struct token *token, const char *path, char *why)
{
    memset (token, 0, sizeof *token);
    px_err err = PX_OK;
    if (path)
        snprintf (token->path, sizeof token->path, "%s", path);
    else
        err = find_place (token->path, why);
    if (err == PX_OK && is_missing (token->path, path != NULL))
        err = make (token, why);
    if (err != PX_OK || token->text[0])
        return err;
    int fd = open (token->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return pxi_fail (PX_ESYSTEM, why, "token file %s: %s", token->path, strerror (errno));
    err = check_rights (token->path, fd, why);
    if (err == PX_OK)
        err = read_text (token, fd, why);
    close (fd);
    return err;
}

/* The page has its scripts and styles in files of its own, so nothing else may run in it. */
#define POLICY                                                                                     \
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src "        \
    "'self'; base-uri 'none'; "                                                                    \
    "form-action 'none'; frame-ancestors 'none'"

void headers_add (struct MHD_Response *response, const char *type)
{
    static const char *const headers[][2] = {{"Content-Security-Policy", POLICY},
                                             {"X-Content-Type-Options", "nosniff"},
                                             {"X-Frame-Options", "DENY"},
                                             {"Referrer-Policy", "no-referrer"},
                                             {"Cross-Origin-Resource-Policy", "same-origin"},
                                             {"Cross-Origin-Opener-Policy", "same-origin"},
                                             {"Cache-Control", "no-store"}};
    MHD_add_response_header (response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++)
        MHD_add_response_header (response, headers[i][0], headers[i][1]);
}
