/* A file of records, to which one process appends and which any number of others read meanwhile.
 *
 * Each record has a head, which is read whenever the file is opened, and a body, which is read when it is wanted. Both
 * have checksums. So what a killed process or a full disk has left half written is found and passed over, as is damage
 * in the middle of the file. What the records mean is the caller's affair.
 *
 * Layout, with numbers as the host has them (a file of a host with another byte order counts as one of another
 * version):
 *     header: "PXRECORD" | u32 version = 1 | u32 mark | 8 bytes: what the records are | u64 check
 *     record: u32 mark | u32 size of head | u64 size of body | u64 check of both sizes and the head | u64 check of the
 *             body | head | body | zeros up to a multiple of 8
 * A check is the first 8 bytes of a SHA-256 that begins with the mark and the place in the file. The mark is drawn for
 * each file. So a record that was copied with its file into another record is not taken for one of this file.
 *
 * One thread for each open file. */
#ifndef PXI_STORE_RECORDS_H
#define PXI_STORE_RECORDS_H

#include <stdbool.h>
#include <sys/types.h>

#include <peerexec/error.h>

/* Functions by which a file of records uses the disk. Tests replace them to fill the disk, to lose what was not synced,
 * and to damage what is read. The first two are called as those of base/file.h, the others as those of the system. */
typedef struct pxi_disk {
    ssize_t (*read) (int fd, void *to, size_t size, off_t at);
    bool (*write) (int fd, const void *from, size_t size, off_t at);
    int (*ftruncate) (int fd, off_t size);
    int (*fdatasync) (int fd);
    int (*fsync) (int fd); /* of a folder: the disk keeps the names of its files */
} pxi_disk;

enum {
    PXI_RECORDS_VERSION = 1,
    PXI_RECORDS_KIND_SIZE = 8,
    PXI_RECORD_HEAD_MAX = 4096,
    PXI_RECORD_EXTRA = 40, /* bytes that a record takes beside head and body, at most */
};
#define PXI_RECORD_BODY_MAX (UINT64_C (1) << 31)

typedef struct pxi_records pxi_records;

typedef struct pxi_record {
    uint64_t at; /* its place in the file */
    uint32_t head_size;
    uint64_t body_size;
    uint8_t head[PXI_RECORD_HEAD_MAX] __attribute__ ((aligned (8)));
} pxi_record;

typedef enum pxi_records_use {
    PXI_RECORDS_READ,
    PXI_RECORDS_WRITE,  /* append to a file that is there, after its last whole record */
    PXI_RECORDS_CREATE, /* make it; only its owner can read it */
} pxi_records_use;

/* Open a file whose records are of this kind (PXI_RECORDS_KIND_SIZE bytes). `disk` NULL = the system's functions.
 * `why` as for pxi_fail ().
 * PX_EAGAIN  another process appends to it
 * PX_EVERSION  it was written by another version, or by a host with another byte order
 * PX_EMALFORMED  it is no file of such records, or its header is damaged
 * PX_ESYSTEM with errno: EPERM if it belongs to another user; PX_ENOMEM */
px_err pxi_records_open (const char *path, const char *kind, pxi_records_use use,
                         const pxi_disk *disk, pxi_records **records_p, char *why);
void pxi_records_close (pxi_records **records_p);

/* Read the next record, without its body: the first one at first, and later those that were appended meanwhile. False:
 * there is none yet. Damaged parts are passed over, and counted. For a file that is open for writing, call this until
 * there is none before appending. */
bool pxi_records_next (pxi_records *records, pxi_record *record);
/* Bytes that were passed over so far. */
uint64_t pxi_records_damaged (const pxi_records *records);
/* Return the errno of a failed read, after which intact records may have been missed; 0 = none has failed. */
int pxi_records_read_error (const pxi_records *records);
/* Read the body of a record. False: it is damaged, or cannot be read. */
bool pxi_records_body (pxi_records *records, const pxi_record *record, void *body);
/* Read the record at a place that pxi_records_next () or pxi_records_append () has named. False: as above. */
bool pxi_records_at (pxi_records *records, uint64_t at, pxi_record *record);

/* Append a record. PX_ESYSTEM with errno: nothing was appended. ENOSPC: the disk is full; a later record may fit
 * again. EIO after a failed pxi_records_sync (): what the file holds is not known any more. */
px_err pxi_records_append (pxi_records *records, const void *head, uint32_t head_size,
                           const void *body, uint64_t body_size, uint64_t *at);
/* Check that the file system has accepted all that was appended, without a sync (base/flush.h). PX_ESYSTEM with errno:
 * the latest records may be damaged. */
px_err pxi_records_flush (const pxi_records *records);
/* Have the disk keep all that was appended. PX_ESYSTEM with errno: some of it may be lost, and the system does not say
 * so twice. So no later call succeeds: write a new file from what is in memory. */
px_err pxi_records_sync (pxi_records *records);
/* Where the next record will be: the size of the file. */
uint64_t pxi_records_end (const pxi_records *records);

#endif
