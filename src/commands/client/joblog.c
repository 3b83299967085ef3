#include "commands/client/joblog.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "base/file.h"
#include "base/number.h"
#include "base/prng.h"
#include "base/text.h"
#include "commands/support/text.h"
#include "wire/text.h"

#define HEADER "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand"
#define SECOND UINT64_C (1000000000)
#define MILLISECOND UINT64_C (1000000)

enum { LINE_SIZE_MAX = 64 << 20 /* far more than the arguments of a program can have */ };

typedef struct record {
    uint64_t number;
    uint64_t line; /* of the file */
    uint64_t key;  /* of its command */
    bool failed;
    bool is_left; /* a command with this key may still be skipped for it */
} record;

struct joblog {
    int fd;
    joblog_mode mode;
    record *records;  /* by number, then by line */
    record *commands; /* the same by key, first those that are left */
    size_t n, room;
};

/* Read the number in column `column`, from 0 on. */
static bool read_column (const char *line, int column, int64_t *value)
{
    char *end;
    for (; column; column--) {
        line = strchr (line, '\t');
        if (!line)
            return false;
        line++;
    }
    errno = 0;
    *value = strtoll (line, &end, 10);
    return end > line && *end == '\t' && !errno;
}

/* Write the next character of a command as the log has it, and move *at past it. GNU parallel logs a newline as NUL. */
static void escape_next (const char **at, const char *end, char escaped[8])
{
    unsigned char byte = (unsigned char)**at;
    size_t size =
        byte < 0x80 ? byte >= ' ' && byte != 0x7f : pxi_text_shown (*at, (size_t)(end - *at));
    if (size)
        *(char *)mempcpy (escaped, *at, size) = '\0';
    else if (!byte || byte == '\n' || byte == '\t')
        strcpy (escaped, byte == '\t' ? "\\t" : "\\n");
    else
        snprintf (escaped, 8, "\\x%02x", byte);
    *at += size ? size : 1;
}

/* Return a number for a command that depends neither on how its words are quoted, nor on whether its control characters
 * are escaped: releases up to 0.3 and GNU parallel log them as they are. A blank in quotes differs from one between
 * words. */
static uint64_t key_of (const char *command, size_t size)
{
    uint64_t key = 0;
    char quote = '\0', escaped[8];
    for (const char *at = command, *end = at + size; at < end;) {
        bool is_escaped = *at == '\\' && quote != '\'' && at + 1 < end && !memchr ("ntx", at[1], 3);
        at += is_escaped;
        if (!is_escaped && (quote ? *at == quote : *at == '\'' || *at == '"')) {
            quote = quote ? '\0' : *at;
            at++;
            continue;
        }
        bool is_quoted = *at == ' ' && (quote || is_escaped);
        escape_next (&at, end, escaped);
        for (const char *byte = escaped; *byte; byte++)
            key = pxi_mix64 (key + (unsigned char)*byte + 256U * is_quoted);
    }
    return key;
}

/* Return what is wrong with the line; NULL = nothing. */
static const char *add_record (joblog *log, const char *line, size_t size, uint64_t n_lines)
{
    int64_t number, code, signal;
    if (!read_column (line, 0, &number) || !read_column (line, 6, &code) ||
        !read_column (line, 7, &signal) || number < 1)
        return "is not a valid job log entry: correct or delete that line";
    if (log->n == log->room) {
        size_t room = 2 * log->room + 64;
        record *grown = reallocarray (log->records, room, sizeof *grown);
        if (!grown)
            return strerror (ENOMEM);
        log->records = grown;
        log->room = room;
    }
    const char *command = line;
    for (int column = 0; column < 8; column++)
        command = strchr (command, '\t') + 1;
    log->records[log->n++] =
        (record){(uint64_t)number, n_lines, key_of (command, size - (size_t)(command - line)),
                 code || signal, true};
    return NULL;
}

static int compare (const void *a, const void *b)
{
    const record *left = a, *right = b;
    if (left->number != right->number)
        return left->number < right->number ? -1 : 1;
    return left->line < right->line ? -1 : left->line > right->line;
}

/* Return the size of a file without the NUL bytes at its end, which a power cut leaves in place of the last lines. */
static off_t size_without_zeros (int fd)
{
    char chunk[4096];
    struct stat status;
    if (fstat (fd, &status) != 0 || !S_ISREG (status.st_mode))
        return PXI_FILE_REST;
    off_t end = status.st_size;
    for (size_t n = 0; end && !n;) {
        n = pxi_min ((size_t)end, sizeof chunk);
        if (pxi_file_read_at (fd, chunk, n, end - (off_t)n) != (ssize_t)n)
            return PXI_FILE_REST;
        for (; n && !chunk[n - 1]; n--)
            end--;
    }
    return end;
}

/* Read a line with its LF, and stop at the limit: the file may be endless. False: the file has ended. */
static bool read_line (FILE *from, text *line, size_t size_max)
{
    int byte = 0;
    line->size = 0;
    while (byte != '\n' && line->size < size_max && !line->failed &&
           (byte = getc_unlocked (from)) != EOF)
        text_add (line, &(char){(char)byte}, 1);
    return line->size || line->failed;
}

/* Return what is wrong with the first line, which may be torn; NULL = nothing. */
static const char *check_header (const char *line, size_t size, bool is_whole)
{
    size_t mark = pxi_text_mark_size (line, size);
    size -= mark;
    if ((is_whole ? size == strlen (HEADER) : size <= strlen (HEADER)) &&
        !memcmp (line + mark, HEADER, size))
        return NULL;
    return pxi_text_is_utf16 (line, size)
               ? "is in UTF-16: save the job log as UTF-8"
               : "is not the header of a job log: check that --joblog names the right file";
}

/* `size` receives the bytes of all whole lines. A torn line is passed over, but not if another file would lose it.
 * Editors add blank lines, a byte-order mark, and a CR before each LF. */
static bool read_lines (joblog *log, FILE *from, off_t *size, char *why)
{
    text line = {0};
    const char *cause = NULL;
    uint64_t n_lines = 0;
    const off_t end = size_without_zeros (fileno (from));
    for (off_t at = 0; !cause && at < end; at += (off_t)line.size) {
        const size_t size_max = n_lines ? LINE_SIZE_MAX : 2 * sizeof HEADER;
        if (!read_line (from, &line, pxi_min (size_max, (size_t)(end - at))))
            break;
        n_lines++;
        if (line.failed) {
            cause = strerror (ENOMEM);
            break;
        }
        bool is_whole = line.bytes[line.size - 1] == '\n';
        size_t length = line.size - is_whole;
        length -= length && line.bytes[length - 1] == '\r';
        if (n_lines == 1)
            cause = check_header (line.bytes, length, is_whole);
        else if (line.size == LINE_SIZE_MAX)
            cause = "is over the limit of 64 MiB: check that --joblog names the right file";
        else if (is_whole && strspn (line.bytes, " \t\r") < length)
            cause = add_record (log, line.bytes, length, n_lines);
        *size += is_whole ? (off_t)line.size : 0;
    }
    if (cause)
        snprintf (why, PX_WHY_SIZE, "line %" PRIu64 " %s", n_lines, cause);
    else if (ferror (from))
        snprintf (why, PX_WHY_SIZE, "%s", strerror (errno));
    free (line.bytes);
    return !cause && !ferror (from);
}

static int by_key (const void *a, const void *b)
{
    const record *left = a, *right = b;
    if (left->key != right->key)
        return left->key < right->key ? -1 : 1;
    return right->is_left - left->is_left;
}

/* A failure is out of date if the same command has run again. False: out of memory. */
static bool sort (joblog *log)
{
    if (!log->n)
        return true;
    qsort (log->records, log->n, sizeof *log->records, compare);
    for (record *at = log->records, *end = at + log->n; at < end; at++) {
        bool is_again = at + 1 < end && at[1].number == at->number && at[1].key == at->key;
        at->is_left = !at->failed || (log->mode == JOBLOG_RESUME && !is_again);
    }
    log->commands = malloc (log->n * sizeof *log->commands);
    if (log->commands) {
        memcpy (log->commands, log->records, log->n * sizeof *log->commands);
        qsort (log->commands, log->n, sizeof *log->commands, by_key);
    }
    return log->commands != NULL;
}

/* Read what is there, and remove a torn line at the end. */
static bool resume (joblog *log, const char *path, off_t *size, char *why)
{
    FILE *from = fopen (path, "re");
    bool is_read = from && read_lines (log, from, size, why);
    if (!from)
        snprintf (why, PX_WHY_SIZE, "%s", strerror (errno));
    else
        fclose (from);
    if (log->mode == JOBLOG_APPEND)
        log->n = 0;
    return is_read && (sort (log) || !pxi_fail (PX_ENOMEM, why, "%s", strerror (ENOMEM)));
}

bool joblog_is_empty (const joblog *log)
{
    return !log->n;
}

/* Return how many commands come before this one, as by_key () orders them. */
static size_t count_before (const joblog *log, const record *wanted)
{
    size_t from = 0, to = log->n;
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        if (by_key (&log->commands[middle], wanted) < 0)
            from = middle + 1;
        else
            to = middle;
    }
    return from;
}

bool joblog_has (const joblog *log, const char *command)
{
    const record wanted = {.key = key_of (command, strlen (command)), .is_left = true};
    size_t at = count_before (log, &wanted);
    return at < log->n && log->commands[at].key == wanted.key;
}

/* The last one that is left is taken, so that the order stays. */
bool joblog_take (joblog *log, const char *command)
{
    const record wanted = {.key = key_of (command, strlen (command))};
    size_t at = count_before (log, &wanted);
    bool is_left = at && log->commands[at - 1].key == wanted.key;
    if (is_left)
        log->commands[at - 1].is_left = false;
    return is_left;
}

bool joblog_skips (const joblog *log, uint64_t number)
{
    size_t from = 0, to = log->n; /* find the last record of this number */
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        if (log->records[middle].number <= number)
            from = middle + 1;
        else
            to = middle;
    }
    if (!from || log->records[from - 1].number != number)
        return false;
    return log->mode == JOBLOG_RESUME || !log->records[from - 1].failed;
}

static void write_command (FILE *to, const char *command)
{
    char escaped[8];
    for (const char *end = command + strlen (command); command < end;) {
        escape_next (&command, end, escaped);
        fputs (escaped, to);
    }
}

bool joblog_add (joblog *log, const joblog_line *line)
{
    char *bytes = NULL;
    size_t size = 0;
    FILE *to = open_memstream (&bytes, &size);
    if (!to)
        return false;
    fprintf (to,
             "%" PRIu64 "\t%s\t%" PRIu64 ".%03" PRIu64 "\t%6" PRIu64 ".%03" PRIu64 "\t%" PRIu64
             "\t%" PRIu64 "\t%d\t%d\t",
             line->number, line->host, line->start_ns / SECOND,
             line->start_ns % SECOND / MILLISECOND, line->run_ns / SECOND,
             line->run_ns % SECOND / MILLISECOND, line->sent, line->received, line->exit_code,
             line->signal);
    write_command (to, line->command);
    fputc ('\n', to);
    bool written = fclose (to) == 0 && pxi_file_write (log->fd, bytes, size);
    free (bytes);
    return written;
}

static bool begin (joblog *log, const char *path, char *why)
{
    off_t size = 0;
    bool is_new = log->mode == JOBLOG_NEW;
    int flags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | (is_new ? O_TRUNC : 0);
    log->fd =
        strcmp (path, "-") ? open (path, flags, 0666) : fcntl (STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
    if (log->fd >= 0 && !is_new && !resume (log, path, &size, why))
        return false;
    bool is_ready = log->fd >= 0 && (is_new || ftruncate (log->fd, size) == 0);
    if (is_ready && (size || pxi_file_write (log->fd, HEADER "\n", strlen (HEADER) + 1)))
        return true;
    snprintf (why, PX_WHY_SIZE, "%s", strerror (errno));
    return false;
}

joblog *joblog_open (const char *path, joblog_mode mode, char why[PX_WHY_SIZE])
{
    joblog *log = calloc (1, sizeof *log);
    if (!log) {
        snprintf (why, PX_WHY_SIZE, "%s", strerror (errno));
        return NULL;
    }
    log->mode = mode;
    if (!begin (log, path, why))
        joblog_close (&log);
    return log;
}

bool joblog_end (joblog *log)
{
    int fd = log->fd;
    log->fd = -1;
    return fd < 0 || close (fd) == 0;
}

void joblog_close (joblog **log)
{
    if (!*log)
        return;
    joblog_end (*log);
    free ((*log)->records);
    free ((*log)->commands);
    free (*log);
    *log = NULL;
}
