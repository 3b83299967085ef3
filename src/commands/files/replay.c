#include "commands/files/replay.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/number.h"
#include "commands/files/rules.h"

#define SECOND_NS INT64_C (1000000000)

#ifndef MADV_PAGEOUT /* before glibc 2.31; kernels before 5.4 refuse it */
#define MADV_PAGEOUT 21
#endif

enum { RESIDENT_MAX = 4 << 20 /* bytes of the log that stay in memory after they are written */ };

typedef struct replay {
    const exports *command;
    uintptr_t resident; /* where those bytes begin */
    cursor at;
    uint64_t shift_ns; /* of the times of writes */
} replay;

static bool set_mode (int parent, const char *name, mode_t mode, mode_t kept)
{
    struct stat status;
    if (fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    if (S_ISLNK (status.st_mode))
        return errno = ELOOP, false;
    mode = (mode & (S_ISDIR (status.st_mode) ? 07777 : 01777)) | (status.st_mode & kept);
    /* Before glibc 2.32, or without /proc, fchmodat () refuses the flag. */
    return (status.st_mode & 07777) == mode ||
           fchmodat (parent, name, mode, AT_SYMLINK_NOFOLLOW) == 0 ||
           (errno == ENOTSUP && fchmodat (parent, name, mode, 0) == 0);
}

/* A command may go on writing to a file that it has made read-only. */
static int open_existing (replay *by, const char *path, int flags)
{
    struct stat status;
    const char *name;
    int fd = cursor_open (&by->at, path, flags, 0);
    if (fd >= 0 || errno != EACCES)
        return fd;
    int parent = cursor_parent (&by->at, path, &name);
    if (fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) != 0 ||
        !set_mode (parent, name, status.st_mode | S_IWUSR, 0))
        return errno = EACCES, -1;
    fd = cursor_open (&by->at, path, flags, 0);
    set_mode (parent, name, status.st_mode, 0);
    return fd;
}

static int open_file (replay *by, const record *change, char step, file_state *state)
{
    int flags = O_WRONLY | (change->flags & WRITE_APPENDS ? O_APPEND : 0), fd = -1;
    bool only_new = (change->flags & WRITE_EXCLUSIVE) || (step & STEP_ONLY_NEW);
    bool creates = only_new || (change->flags & WRITE_CREATES);
    mode_t mode = change->state.mode & 01777;
    struct stat status;
    if (creates)
        fd = cursor_open (&by->at, change->path, flags | O_CREAT | O_EXCL, mode);
    bool is_new = fd >= 0;
    if (!creates || (!is_new && !only_new && errno == EEXIST))
        fd = open_existing (by, change->path, flags);
    if (fd < 0 || fstat (fd, &status) != 0)
        return pxi_descriptor_close (fd);
    *state = file_state_of (&status);
    if (!S_ISREG (state->mode) || (!is_new && rules_is_secret (by->command, state)))
        return errno = EPERM, pxi_descriptor_close (fd);
    if (is_new && (state->mode & 07777) != mode)
        fchmod (fd, mode); /* against our own umask. File systems without modes refuse it */
    return fd;
}

/* A large log is a mapped file. Its pages are given up as they are written, so its size costs no memory. */
static bool write_piece (replay *by, int fd, const record *piece, bool appends)
{
    for (size_t at = 0, n; at < piece->size; at += n) {
        const char *bytes = (const char *)piece->bytes + at;
        n = pxi_min (piece->size - at, RESIDENT_MAX);
        if (!(appends ? pxi_file_write (fd, bytes, n)
                      : pxi_file_write_at (fd, bytes, n, (off_t)(piece->offset + at))))
            return false;
        uintptr_t end = (uintptr_t)bytes + n;
        if (end < by->resident + RESIDENT_MAX)
            continue;
        uintptr_t begin = by->resident - by->resident % (uintptr_t)getpagesize ();
        madvise ((void *)begin, end - begin, MADV_PAGEOUT);
        by->resident = end;
    }
    return true;
}

/* `data` stands at the file's RECORD_DATA. */
static bool write_file (replay *by, const record *change, char step, record_reader data)
{
    file_state state = {0};
    struct stat status;
    record piece;
    bool appends = change->flags & WRITE_APPENDS, truncates = change->flags & WRITE_TRUNCATES;
    int fd = open_file (by, change, step, &state);
    if (fd < 0)
        return false;
    uint64_t start = truncates ? change->offset : state.size, end = start;
    bool is_done = !truncates || ftruncate (fd, (off_t)start) == 0;
    while (is_done && record_next (&data, &piece)) {
        if (piece.kind == RECORD_WRITE)
            break;
        if (piece.kind != RECORD_DATA)
            continue;
        end += piece.size;
        is_done = write_piece (by, fd, &piece, appends);
    }
    is_done = is_done && (!truncates || ftruncate (fd, (off_t)change->state.size) == 0);
    if (is_done)
        return close (fd) == 0;
    int error = errno;
    /* A longer file has the lines of a local command, too. */
    if (appends && fstat (fd, &status) == 0 && (uint64_t)status.st_size > start &&
        (uint64_t)status.st_size <= end && ftruncate (fd, (off_t)start) != 0)
        error = errno;
    close (fd);
    return errno = error, false;
}

static bool set_time (const replay *by, int parent, const char *name, const record *change)
{
    bool is_chosen = change->flags & SET_MTIME;
    int64_t ns = (int64_t)((uint64_t)change->state.mtime_ns + (is_chosen ? 0 : by->shift_ns));
    int64_t rest = (ns % SECOND_NS + SECOND_NS) % SECOND_NS;
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT},
                                     {ns / SECOND_NS - (ns % SECOND_NS < 0), rest}};
    /* Only the owner may choose a time, but whoever may write can set the present one. */
    return utimensat (parent, name, times, AT_SYMLINK_NOFOLLOW) == 0 ||
           (!is_chosen && errno == EPERM &&
            utimensat (parent, name, NULL, AT_SYMLINK_NOFOLLOW) == 0);
}

static bool link_or_rename (replay *by, const record *change, char step)
{
    const char *old_name, *name;
    int old = cursor_parent (&by->at, change->bytes, &old_name);
    old = old < 0 ? -1 : fcntl (old, F_DUPFD_CLOEXEC, 3);
    int parent = old < 0 ? -1 : cursor_parent (&by->at, change->path, &name), result = -1;
    unsigned flags = step & STEP_ONLY_NEW ? RENAME_NOREPLACE : 0;
    if (parent >= 0 && change->kind == RECORD_LINK)
        result = linkat (old, old_name, parent, name, 0);
    else if (parent >= 0 && (result = renameat2 (old, old_name, parent, name, flags)) != 0 &&
             flags && errno == EINVAL) /* NFS takes no flags */
        result = renameat (old, old_name, parent, name);
    pxi_descriptor_close (old);
    return result == 0;
}

/* The cursor always ends at the parent of the changed name, so no directory that it holds has moved. */
static bool make_change (replay *by, const record *change, char step, record_reader rest)
{
    const char *name;
    if (change->kind == RECORD_WRITE)
        return write_file (by, change, step, rest);
    if (change->kind == RECORD_LINK || change->kind == RECORD_RENAME)
        return link_or_rename (by, change, step);
    int parent = cursor_parent (&by->at, change->path, &name);
    if (parent < 0)
        return false;
    switch (change->kind) {
    case RECORD_MKDIR:
        if (mkdirat (parent, name, change->state.mode & 01777) != 0)
            return errno == EEXIST && (change->flags & MKDIR_IF_MISSING);
        set_mode (parent, name, change->state.mode & 01777, S_ISGID);
        return true;
    case RECORD_SYMLINK:
        return symlinkat (change->bytes, parent, name) == 0;
    case RECORD_REMOVE:
        return unlinkat (parent, name, change->flags & REMOVE_DIRECTORY ? AT_REMOVEDIR : 0) == 0 ||
               (errno == ENOENT && (change->flags & REMOVE_IF_PRESENT));
    default:
        return (!(change->flags & SET_MODE) || set_mode (parent, name, change->state.mode, 0)) &&
               (!(change->flags & (SET_MTIME | SET_WRITTEN)) ||
                set_time (by, parent, name, change));
    }
}

/* The coarse clock is the one that stamps files, so no later change looks older. */
static uint64_t find_shift (const commit_plan *plan)
{
    struct timespec now;
    record change;
    int64_t latest = INT64_MIN;
    for (record_reader from = records_of (plan->log, plan->size); record_next (&from, &change);) {
        if (change.kind == RECORD_SET &&
            (change.flags & (SET_WRITTEN | SET_MTIME)) == SET_WRITTEN &&
            change.state.mtime_ns > latest)
            latest = change.state.mtime_ns;
    }
    clock_gettime (CLOCK_REALTIME_COARSE, &now);
    return (uint64_t)(now.tv_sec * SECOND_NS + now.tv_nsec) - (uint64_t)latest;
}

commit_answer replay_log (const commit_plan *plan, const char *steps, commit_fault *fault)
{
    replay by = {
        .command = plan->command, .resident = (uintptr_t)plan->log, .shift_ns = find_shift (plan)};
    record_reader from = records_of (plan->log, plan->size);
    record change;
    bool is_done = true;
    size_t n_tried = 0;
    while (is_done && record_next (&from, &change)) {
        char step =
            change.kind < RECORD_WRITE || change.kind == RECORD_DATA ? STEP_SKIPS : *steps++;
        n_tried += !(step & STEP_SKIPS);
        is_done =
            (step & STEP_SKIPS) || make_change (&by, &change, step, from) || (step & STEP_MAY_FAIL);
    }
    bool is_conflict = !is_done && n_tried == 1 && errno == EEXIST;
    if (!is_done) {
        fault->cause = ABORT_CHANGED;
        fault->error = is_conflict ? 0 : errno;
        strcpy (fault->path, change.path);
    }
    cursor_close (&by.at);
    return is_done ? COMMIT_DONE : is_conflict ? COMMIT_CONFLICT : COMMIT_FAILED;
}
