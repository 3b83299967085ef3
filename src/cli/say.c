/* The queue and its thread are base/log.c's. Only that thread writes, and only it opens the file anew: opening
 * may wait as well. It takes no signals, so a closed pipe is an error of write () and no SIGPIPE.
 *
 * Time is taken when a line is said, not when it is written. */
#include "cli/say.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/file.h"
#include "base/log.h"
#include "cli/output.h"

#define END_NS UINT64_C (1000000000)
enum {
    LINE_SIZE = PXI_LOG_TEXT_MAX, /* with its newline: longer ones are cut */
    TIME_SIZE = 64,
};

static struct {
    pthread_once_t once;
    pxi_log_sink sink;
    const char *path; /* NULL = standard error */
    bool is_journal;  /* standard error leads to journald, which adds the time itself */
    atomic_bool reopen;
    atomic_int level; /* px_log_level: lines above it are dropped */
    /* The writing thread's, once there is one. */
    int fd;
    unsigned long long n_lost; /* lines that could not be written */
    int lost_error;
} out = {.once = PTHREAD_ONCE_INIT, .level = PX_LOG_DEBUG, .fd = STDERR_FILENO};

static const char *const LEVELS[] = {"error", "warning", "notice", "info", "debug"};
static const int JOURNAL_LEVELS[] = {3, 4, 5, 6, 7}; /* of syslog: sd-daemon(3) */

/* Return 0, or an errno. */
static int write_text (const char *text, size_t size)
{
    return pxi_file_write (out.fd, text, size) ? 0 : errno;
}

/* Write the time as ISO 8601, with the offset to UTC. */
static void put_time (char text[TIME_SIZE])
{
    struct timespec now;
    struct tm calendar;
    clock_gettime (CLOCK_REALTIME, &now);
    localtime_r (&now.tv_sec, &calendar);
    long offset_min = calendar.tm_gmtoff / 60, size_min = labs (offset_min);
    size_t size = strftime (text, TIME_SIZE, "%Y-%m-%dT%H:%M:%S", &calendar);
    snprintf (text + size, TIME_SIZE - size, ".%03ld%c%02ld:%02ld", now.tv_nsec / 1000000,
              offset_min < 0 ? '-' : '+', size_min / 60, size_min % 60);
}

/* The same form for the library's lines and ours. */
static int with_time (char line[LINE_SIZE], px_log_level level, const char *scope, const char *text)
{
    char time[TIME_SIZE];
    int n;
    if (out.is_journal) {
        n = snprintf (line, LINE_SIZE, "<%d>%s: %s\n", JOURNAL_LEVELS[level], scope, text);
    } else {
        put_time (time);
        n = snprintf (line, LINE_SIZE, "%s %s %s: %s\n", time, LEVELS[level], scope, text);
    }
    if (n < LINE_SIZE)
        return n;
    line[LINE_SIZE - 2] = '\n';
    return LINE_SIZE - 1;
}

static int write_own (px_log_level level, const char *text)
{
    char line[LINE_SIZE];
    return write_text (line, (size_t)with_time (line, level, "log", text));
}

/* A full disk may have room again. */
static void tell_lost (void)
{
    char text[200];
    snprintf (text, sizeof text, "%llu line%s could not be written to this log: %s", out.n_lost,
              out.n_lost == 1 ? "" : "s", strerror (out.lost_error));
    if (out.n_lost && write_own (PX_LOG_WARNING, text) == 0)
        out.n_lost = 0;
}

static int open_file (const char *path)
{
    return open (path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOCTTY, 0640);
}

static void reopen (void)
{
    char text[PXI_LOG_TEXT_MAX];
    int fd = open_file (out.path);
    if (fd >= 0) {
        bool is_closed = close (out.fd) == 0;
        out.fd = fd;
        if (is_closed)
            return;
        snprintf (text, sizeof text, "the last lines of the previous log file may be missing: %s",
                  strerror (errno));
        write_own (PX_LOG_WARNING, text);
        return;
    }
    snprintf (text, sizeof text, "cannot reopen %.800s: %s; logging continues in the old file",
              out.path, strerror (errno));
    write_own (PX_LOG_WARNING, text);
}

/* Lines of say () and say_log () have no scope and are complete. Lines with a scope are the queue's own. */
static void write_line (void *context, px_log_level level, const char *scope, const char *text)
{
    if (atomic_exchange (&out.reopen, false))
        reopen ();
    tell_lost ();
    int error = scope ? write_own (level, text) : write_text (text, strlen (text));
    if (!error)
        return;
    out.n_lost++;
    out.lost_error = error;
}

/* JOURNAL_STREAM names the device and the inode of the pipe to journald. It may be inherited by a program whose output
 * goes elsewhere. */
static bool leads_to_journal (void)
{
    const char *stream = getenv ("JOURNAL_STREAM");
    unsigned long long device, inode;
    struct stat status;
    return stream && sscanf (stream, "%llu:%llu", &device, &inode) == 2 &&
           fstat (STDERR_FILENO, &status) == 0 && status.st_dev == device && status.st_ino == inode;
}

static void end (void)
{
    pxi_log_flush (&out.sink, END_NS);
}

/* The sink is never ended: its thread may wait for the reader for ever, and goes with the process. */
static void begin (void)
{
    out.is_journal = leads_to_journal ();
    pxi_log_init (&out.sink, write_line, NULL, PX_LOG_DEBUG);
    atexit (end);
}

static void add (const char *line)
{
    pxi_log (&out.sink, PX_LOG_NOTICE, NULL, "%s", line);
}

void say (const char *format, ...)
{
    char line[LINE_SIZE];
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (line, sizeof line - 1, format, arguments);
    va_end (arguments);
    pthread_once (&out.once, begin);
    add (strcat (line, "\n"));
}

void say_log (void *context, px_log_level level, const char *scope, const char *text)
{
    char line[LINE_SIZE];
    if ((int)level > atomic_load (&out.level))
        return;
    pthread_once (&out.once, begin);
    with_time (line, level, scope, text);
    add (line);
}

void say_up_to (px_log_level level)
{
    atomic_store (&out.level, (int)level);
}

void say_error (const char *program, const char *text)
{
    pthread_once (&out.once, begin);
    if (out.path || out.is_journal)
        say_log (NULL, PX_LOG_ERROR, program, text);
    if (out.path)
        output_tell ("%s: %s\n", program, text);
    else if (!out.is_journal)
        say ("%s: %s", program, text);
}

bool say_to_file (const char *path)
{
    int fd = open_file (path);
    if (fd < 0)
        return false;
    pthread_once (&out.once, begin);
    end (); /* what was said before goes to standard error */
    out.path = path;
    out.fd = fd;
    out.is_journal = false;
    return true;
}

void say_reopen (void)
{
    if (!out.path)
        return;
    atomic_store (&out.reopen, true);
    add (""); /* wakes the thread */
}

void say_mend_files (void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        struct pollfd file = {.fd = fd};
        short gone = fd == STDIN_FILENO ? POLLNVAL : POLLNVAL | POLLERR | POLLHUP;
        int nowhere =
            poll (&file, 1, 0) > 0 && (file.revents & gone) ? open ("/dev/null", O_RDWR) : fd;
        if (nowhere < 0 || nowhere == fd)
            continue;
        dup2 (nowhere, fd);
        close (nowhere);
    }
}
