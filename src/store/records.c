/* The writer notes the end of the last whole record, and overwrites what a failed write has left behind it. A reader
 * may see such a part while it is written. Therefore a reader stops at the first record that is not whole unless a
 * whole one follows: it looks again from there the next time.
 *
 * Others' formats were looked at: the blocks of LevelDB's log, which let a reader find the next record after damage,
 * and the salt of SQLite's write-ahead log, which tells old bytes from new ones. The mark of a file does both here. */
#include "store/records.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/error.h"
#include "base/file.h"
#include "base/flush.h"

enum { ALIGNMENT = 8, FILE_MODE = 0600, LOOK_SIZE = 65536, NEAR_SIZE = 4096 };

static const char magic[8] = {'P', 'X', 'R', 'E', 'C', 'O', 'R', 'D'};
static const pxi_disk system_disk = {pxi_file_read_at, pxi_file_write_at, ftruncate, fdatasync,
                                     fsync};

typedef struct file_header {
    char magic[sizeof magic];
    uint32_t version, mark;
    char kind[PXI_RECORDS_KIND_SIZE];
    uint64_t check;
} file_header;

typedef struct record_header {
    uint32_t mark, head_size;
    uint64_t body_size, head_check, body_check;
} record_header;

static_assert (sizeof (file_header) == 32 && sizeof (record_header) == 32,
               "as they lie in the file");
static_assert (PXI_RECORD_EXTRA >= sizeof (record_header) + ALIGNMENT - 1, "header and padding");

struct pxi_records {
    const pxi_disk *disk;
    int fd;
    bool writes;
    bool is_unsafe; /* fdatasync () has failed */
    int read_error; /* errno of the last failed read; 0 = none */
    uint32_t mark;
    uint64_t next;    /* place of the next record that is read */
    uint64_t end;     /* of the last whole record */
    uint64_t damaged; /* bytes passed over */
    uint64_t size;    /* of the file, when last looked at */
    /* Bytes behind the place that was read last: mostly the rest of a small record, and some more. */
    uint64_t near_at;
    size_t near_size; /* 0 = nothing */
    uint8_t near[NEAR_SIZE];
};

/* ---- bytes ------------------------------------------------------------------------------------ */

/* Return false at the end of the file, too; errno is 0 then. */
static bool read_all (pxi_records *records, void *to, size_t size, uint64_t at)
{
    errno = 0;
    ssize_t n = records->disk->read (records->fd, to, size, (off_t)at);
    if (n < 0)
        records->read_error = errno;
    return n == (ssize_t)size;
}

/* The same for a part that was read together with the one before it, probably. */
static bool read_near (pxi_records *records, void *to, size_t size, uint64_t at)
{
    if (size > NEAR_SIZE)
        return read_all (records, to, size, at);
    if (at < records->near_at || at + size > records->near_at + records->near_size) {
        ssize_t n = records->disk->read (records->fd, records->near, NEAR_SIZE, (off_t)at);
        records->near_at = at;
        records->near_size = n > 0 ? (size_t)n : 0;
    }
    if (at + size > records->near_at + records->near_size)
        return read_all (records, to, size, at);
    memcpy (to, records->near + (at - records->near_at), size);
    return true;
}

/* `more` may be NULL. */
static uint64_t check_of (uint32_t mark, uint64_t at, const void *bytes, size_t size,
                          const void *more, size_t more_size)
{
    const uint64_t begin[2] = {mark, at};
    pxi_digest digest;
    uint64_t check = 0;
    pxi_digest_parts (
        (const pxi_digest_part[]){{begin, sizeof begin}, {bytes, size}, {more, more_size}}, 3,
        &digest);
    memcpy (&check, digest.bytes, sizeof check);
    return check;
}

static uint64_t head_check_of (const pxi_records *records, uint64_t at, const record_header *header,
                               const void *head)
{
    return check_of (records->mark, at, header, offsetof (record_header, head_check), head,
                     header->head_size);
}

static uint64_t size_of (uint32_t head_size, uint64_t body_size)
{
    uint64_t size = sizeof (record_header) + head_size + body_size;
    return (size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
}

/* ---- opening ---------------------------------------------------------------------------------- */

static px_err write_header (pxi_records *records, const char *kind)
{
    file_header header = {.version = PXI_RECORDS_VERSION, .mark = (uint32_t)pxi_system_seed () | 1};
    memcpy (header.magic, magic, sizeof magic);
    memcpy (header.kind, kind, sizeof header.kind);
    header.check = check_of (header.mark, 0, &header, offsetof (file_header, check), NULL, 0);
    records->mark = header.mark;
    return records->disk->write (records->fd, &header, sizeof header, 0) ? PX_OK : PX_ESYSTEM;
}

static px_err read_header (pxi_records *records, const char *kind)
{
    file_header header;
    if (!read_all (records, &header, sizeof header, 0))
        return errno ? PX_ESYSTEM : PX_EMALFORMED;
    if (memcmp (header.magic, magic, sizeof magic) != 0)
        return PX_EMALFORMED;
    if (header.version != PXI_RECORDS_VERSION)
        return PX_EVERSION;
    records->mark = header.mark;
    bool right =
        header.check == check_of (header.mark, 0, &header, offsetof (file_header, check), NULL, 0);
    return right && memcmp (header.kind, kind, sizeof header.kind) == 0 ? PX_OK : PX_EMALFORMED;
}

/* Refuse a file that other users could have written: its content decides what results are. */
static px_err check_owner (int fd)
{
    struct stat status;
    if (fstat (fd, &status) != 0)
        return PX_ESYSTEM;
    errno = EPERM;
    return S_ISREG (status.st_mode) && status.st_uid == geteuid () &&
                   !(status.st_mode & (S_IWGRP | S_IWOTH))
               ? PX_OK
               : PX_ESYSTEM;
}

/* The lock goes with the process. */
static px_err lock (int fd)
{
    pxi_lock_result result = pxi_file_lock (fd, LOCK_EX | LOCK_NB);
    return result == PXI_LOCK_DONE ? PX_OK : result == PXI_LOCK_BUSY ? PX_EAGAIN : PX_ESYSTEM;
}

static px_err open_file (pxi_records *records, const char *path, const char *kind,
                         pxi_records_use use)
{
    static const int flags[] = {[PXI_RECORDS_READ] = O_RDONLY,
                                [PXI_RECORDS_WRITE] = O_RDWR,
                                [PXI_RECORDS_CREATE] = O_RDWR | O_CREAT | O_EXCL};
    records->fd = pxi_standard_avoid (open (path, flags[use] | O_CLOEXEC | O_NOFOLLOW, FILE_MODE));
    if (records->fd < 0)
        return PX_ESYSTEM;
    px_err err = check_owner (records->fd);
    if (err == PX_OK && records->writes)
        err = lock (records->fd);
    if (err != PX_OK)
        return err;
    return use == PXI_RECORDS_CREATE ? write_header (records, kind) : read_header (records, kind);
}

px_err pxi_records_open (const char *path, const char *kind, pxi_records_use use,
                         const pxi_disk *disk, pxi_records **records_p, char *why)
{
    pxi_records *records = calloc (1, sizeof *records);
    if (!records)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    records->disk = disk ? disk : &system_disk;
    records->writes = use != PXI_RECORDS_READ;
    records->next = records->end = sizeof (file_header);
    px_err err = open_file (records, path, kind, use);
    if (err == PX_OK) {
        *records_p = records;
        return PX_OK;
    }
    int error = errno;
    pxi_records_close (&records);
    errno = error;
    return pxi_fail (err, why, "%s: %s", path,
                     err == PX_EAGAIN ? "another process writes to it"
                     : err == PX_EVERSION
                         ? "written by another version, or on a host with another byte order"
                     : err == PX_EMALFORMED ? "damaged, or not the expected kind of file"
                     : error == EPERM       ? "belongs to another user, or others can write to it"
                                            : strerror (error));
}

void pxi_records_close (pxi_records **records_p)
{
    pxi_records *records = *records_p;
    if (!records)
        return;
    *records_p = NULL;
    pxi_descriptor_close (records->fd);
    free (records);
}

/* ---- reading ---------------------------------------------------------------------------------- */

bool pxi_records_at (pxi_records *records, uint64_t at, pxi_record *record)
{
    record_header header;
    if (!read_near (records, &header, sizeof header, at) || header.mark != records->mark ||
        header.head_size > sizeof record->head || header.body_size > PXI_RECORD_BODY_MAX ||
        !read_near (records, record->head, header.head_size, at + sizeof header) ||
        head_check_of (records, at, &header, record->head) != header.head_check)
        return false;
    record->at = at;
    record->head_size = header.head_size;
    record->body_size = header.body_size;
    return true;
}

/* Look at the file anew: another process may have added something. */
static void look_again (pxi_records *records)
{
    struct stat status = {0};
    if (fstat (records->fd, &status) != 0)
        records->read_error = errno;
    records->size = (uint64_t)status.st_size;
    records->near_size = 0;
}

static bool is_whole (pxi_records *records, uint64_t at, uint64_t size, pxi_record *record)
{
    return at + sizeof (record_header) <= size && pxi_records_at (records, at, record) &&
           size_of (record->head_size, record->body_size) <= size - at;
}

/* Find the next whole record at or after `at`, in a file of `size` bytes. */
static bool find_whole (pxi_records *records, uint64_t at, uint64_t size, pxi_record *record)
{
    uint64_t words[LOOK_SIZE / sizeof (uint64_t)];
    for (; at + sizeof (record_header) <= size; at += sizeof words) {
        uint64_t left = size - at;
        size_t n = (size_t)(left < sizeof words ? left : sizeof words) / sizeof *words;
        if (!read_all (records, words, n * sizeof *words, at))
            return false;
        for (size_t i = 0; i < n; i++) {
            uint32_t mark;
            memcpy (&mark, &words[i], sizeof mark);
            if (mark == records->mark && is_whole (records, at + i * sizeof *words, size, record))
                return true;
        }
    }
    return false;
}

bool pxi_records_next (pxi_records *records, pxi_record *record)
{
    bool is_there = is_whole (records, records->next, records->size, record);
    if (!is_there) {
        look_again (records);
        is_there = is_whole (records, records->next, records->size, record) ||
                   find_whole (records, records->next, records->size, record);
    }
    if (!is_there)
        return false;
    records->damaged += record->at - records->next;
    records->next = records->end = record->at + size_of (record->head_size, record->body_size);
    return true;
}

uint64_t pxi_records_damaged (const pxi_records *records)
{
    return records->damaged;
}

int pxi_records_read_error (const pxi_records *records)
{
    return records->read_error;
}

bool pxi_records_body (pxi_records *records, const pxi_record *record, void *body)
{
    record_header header;
    uint64_t at = record->at + sizeof header + record->head_size;
    bool is_right = read_near (records, &header, sizeof header, record->at) &&
                    read_near (records, body, (size_t)record->body_size, at) &&
                    check_of (records->mark, record->at, body, (size_t)record->body_size, NULL,
                              0) == header.body_check;
    /* it may have been read while it was written */
    records->near_size = is_right ? records->near_size : 0;
    return is_right;
}

/* ---- writing ---------------------------------------------------------------------------------- */

px_err pxi_records_append (pxi_records *records, const void *head, uint32_t head_size,
                           const void *body, uint64_t body_size, uint64_t *at)
{
    errno = records->is_unsafe ? EIO : EFBIG;
    if (records->is_unsafe || !records->writes || head_size > PXI_RECORD_HEAD_MAX ||
        body_size > PXI_RECORD_BODY_MAX)
        return PX_ESYSTEM;
    records->near_size = 0;
    uint64_t begin = records->end, size = size_of (head_size, body_size);
    char *bytes = calloc (1, (size_t)size);
    if (!bytes)
        return PX_ESYSTEM;
    record_header header = {.mark = records->mark, .head_size = head_size, .body_size = body_size};
    header.head_check = head_check_of (records, begin, &header, head);
    header.body_check = check_of (records->mark, begin, body, (size_t)body_size, NULL, 0);
    memcpy (bytes, &header, sizeof header);
    if (head_size)
        memcpy (bytes + sizeof header, head, head_size);
    if (body_size)
        memcpy (bytes + sizeof header + head_size, body, (size_t)body_size);
    bool written = records->disk->write (records->fd, bytes, (size_t)size, (off_t)begin);
    int error = errno;
    free (bytes);
    if (written) {
        records->end = records->next = begin + size;
        *at = begin;
        return PX_OK;
    }
    int cut = records->disk->ftruncate (records->fd, (off_t)begin);
    /* if this fails, the next record overwrites what is left. Until then its checks fail */
    (void)cut;
    errno = error;
    return PX_ESYSTEM;
}

px_err pxi_records_flush (const pxi_records *records)
{
    return pxi_file_flush (records->fd) ? PX_OK : PX_ESYSTEM;
}

px_err pxi_records_sync (pxi_records *records)
{
    errno = EIO;
    if (records->is_unsafe)
        return PX_ESYSTEM;
    if (records->disk->fdatasync (records->fd) == 0)
        return PX_OK;
    records->is_unsafe = true;
    return PX_ESYSTEM;
}

uint64_t pxi_records_end (const pxi_records *records)
{
    return records->end;
}
