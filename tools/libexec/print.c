/* The functions below take the place of the C library's, also for modules and for the C++ runtime, since the dynamic
 * linker finds the functions of the program first. Text that a task prints goes to the peer in pieces, each behind its
 * mark. All other text goes the usual way, and so does everything once a task has led the descriptor elsewhere, to a
 * file for example.
 *
 * The peer puts lines together from their pieces. What has begun a line of standard output waits here for more, as in
 * the C library, since each piece costs a system call. Standard error does not wait. */
#include "libexec/serve.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"

enum {
    TEXT_MAX = PX_EXECUTOR_PIECE_MAX - sizeof (px_executor_mark),
    PIPE_MIN = 10, /* lower descriptors are for the peer's and the tasks' */
};

typedef struct print_piece {
    px_executor_mark mark;
    char text[TEXT_MAX];
} print_piece;

static struct {
    int (*printing) (px_executor_mark *mark); /* NULL: nothing is marked */
    int pipe;                                 /* for all that is marked */
    ino_t files[2];    /* that standard output and error were at the beginning */
    bool elsewhere[2]; /* a task has led the descriptor to something else */
    pthread_mutex_t lock;
    print_piece begun; /* of standard output, under lock. Size 0 = there is none */
} all = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- writing ---------------------------------------------------------------------------------- */

static bool is_elsewhere (int fd)
{
    struct stat status;
    bool *elsewhere = &all.elsewhere[fd - STDOUT_FILENO];
    if (fstat (fd, &status) != 0 || status.st_ino != all.files[fd - STDOUT_FILENO])
        *elsewhere = true;
    return *elsewhere;
}

/* Write the mark with the beginning of its text, at once, so that no other text gets between them. Keep the rest. */
static void write_piece (print_piece *piece, size_t size)
{
    int fd = piece->mark.stream;
    size_t rest = piece->mark.size - size;
    if (!size)
        return;
    piece->mark.size = (uint16_t)size;
    if (is_elsewhere (fd))
        pxi_file_write (fd, piece->text, size);
    else
        pxi_file_write (all.pipe, piece, sizeof piece->mark + size);
    memmove (piece->text, piece->text + size, rest);
    piece->mark.size = (uint16_t)rest;
}

static void flush (void)
{
    pthread_mutex_lock (&all.lock);
    write_piece (&all.begun, all.begun.mark.size);
    pthread_mutex_unlock (&all.lock);
}

/* Add text, and write what has no reason to wait. */
static void add (print_piece *piece, const char *text, size_t size)
{
    while (size) {
        size_t room = TEXT_MAX - piece->mark.size, n = size < room ? size : room;
        memcpy (piece->text + piece->mark.size, text, n);
        piece->mark.size = (uint16_t)(piece->mark.size + n);
        text += n;
        size -= n;
        const char *newline = memrchr (piece->text, '\n', piece->mark.size);
        bool whole = piece->mark.stream == STDERR_FILENO || piece->mark.size == TEXT_MAX;
        size_t ended = newline ? (size_t)(newline - piece->text) + 1 : 0;
        write_piece (piece, whole ? piece->mark.size : ended);
    }
}

static void add_to_output (const px_executor_mark *mark, const char *text, size_t size)
{
    pthread_mutex_lock (&all.lock);
    px_executor_mark *begun = &all.begun.mark;
    if (begun->owner != mark->owner || begun->run != mark->run || begun->task != mark->task) {
        write_piece (&all.begun, begun->size);
        *begun = *mark;
    }
    add (&all.begun, text, size);
    pthread_mutex_unlock (&all.lock);
}

/* errno stays as it was, as after any successful call. */
static void print (const px_executor_mark *mark, const char *text, size_t size)
{
    int error = errno;
    if (mark->stream == STDOUT_FILENO)
        add_to_output (mark, text, size);
    else
        add (&(print_piece){.mark = *mark}, text, size);
    errno = error;
}

/* ---- deciding --------------------------------------------------------------------------------- */

/* Is text for this stream to be marked now, and how? */
static bool is_marked (FILE *stream, px_executor_mark *mark)
{
    int fd = stream == stdout ? STDOUT_FILENO : stream == stderr ? STDERR_FILENO : 0;
    if (!fd || !all.printing || all.elsewhere[fd - STDOUT_FILENO] || !all.printing (mark))
        return false;
    mark->stream = (uint16_t)fd;
    return true;
}

static void before_fork (void)
{
    pthread_mutex_lock (&all.lock);
}

static void after_fork (void)
{
    pthread_mutex_unlock (&all.lock);
}

/* Drop the line that has begun: the parent writes it. */
static void in_child (void)
{
    all.begun.mark.size = 0;
    pthread_mutex_unlock (&all.lock);
}

void print_marks (int (*printing) (px_executor_mark *mark))
{
    struct stat status;
    for (int i = 0; i < 2; i++)
        all.files[i] = fstat (STDOUT_FILENO + i, &status) == 0 ? status.st_ino : 0;
    all.pipe = fcntl (STDOUT_FILENO, F_DUPFD_CLOEXEC, PIPE_MIN);
    pthread_atfork (before_fork, after_fork, in_child);
    atexit (flush);
    all.printing = all.pipe >= 0 ? printing : NULL;
}

/* ---- the functions of the C library ----------------------------------------------------------- */

#pragma GCC visibility push(default)

/* The functions of the C library itself. */
typedef struct functions {
    __typeof__ (&vfprintf) vfprintf;
    __typeof__ (&fwrite) fwrite;
    __typeof__ (&fputs) fputs;
    __typeof__ (&fputc) fputc;
    __typeof__ (&fflush) fflush, fflush_unlocked;
} functions;

static functions found;

static void find (void)
{
#define FIND(name) found.name = (__typeof__ (found.name))(uintptr_t)dlsym (RTLD_NEXT, #name)
    FIND (vfprintf);
    FIND (fwrite);
    FIND (fputs);
    FIND (fputc);
    FIND (fflush);
    FIND (fflush_unlocked);
}

/* Libraries may print before this program's main () begins. */
static const functions *real (void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once (&once, find);
    return &found;
}

/* dlsym () frees the text of dlerror (), so it must not wait for the first print, which may show that text. */
__attribute__ ((constructor)) static void find_early (void)
{
    real ();
}

int vfprintf (FILE *stream, const char *format, va_list arguments)
{
    px_executor_mark mark;
    if (!is_marked (stream, &mark))
        return real ()->vfprintf (stream, format, arguments);
    char *text = NULL;
    int size = vasprintf (&text, format, arguments);
    if (size >= 0)
        print (&mark, text, (size_t)size);
    free (text);
    return size;
}

int vprintf (const char *format, va_list arguments)
{
    return vfprintf (stdout, format, arguments);
}

/* The body of a function with further arguments. */
#define PRINT_TO(stream)                                                                           \
    va_list arguments;                                                                             \
    va_start (arguments, format);                                                                  \
    int size = vfprintf (stream, format, arguments);                                               \
    va_end (arguments);                                                                            \
    return size

int fprintf (FILE *stream, const char *format, ...)
{
    PRINT_TO (stream);
}

int printf (const char *format, ...)
{
    PRINT_TO (stdout);
}

size_t fwrite (const void *bytes, size_t size, size_t n, FILE *stream)
{
    px_executor_mark mark;
    if (!is_marked (stream, &mark))
        return real ()->fwrite (bytes, size, n, stream);
    print (&mark, bytes, size * n);
    return size ? n : 0;
}

int fputs (const char *text, FILE *stream)
{
    px_executor_mark mark;
    if (!is_marked (stream, &mark))
        return real ()->fputs (text, stream);
    print (&mark, text, strlen (text));
    return 1;
}

int fputc (int character, FILE *stream)
{
    px_executor_mark mark;
    if (!is_marked (stream, &mark))
        return real ()->fputc (character, stream);
    print (&mark, &(char){(char)character}, 1);
    return (unsigned char)character;
}

int putchar (int character)
{
    return fputc (character, stdout);
}

int puts (const char *text)
{
    return fputs (text, stdout) < 0 || fputc ('\n', stdout) < 0 ? EOF : 1;
}

void perror (const char *what)
{
    const char *text = strerror (errno);
    bool named = what && *what;
    fprintf (stderr, "%s%s%s\n", named ? what : "", named ? ": " : "", text);
}

/* The library flushes standard output in this way before it tells a result. */
int fflush_unlocked (FILE *stream)
{
    if (stream == stdout && all.printing)
        flush ();
    return real ()->fflush_unlocked (stream);
}

int fflush (FILE *stream)
{
    if ((!stream || stream == stdout) && all.printing)
        flush ();
    return real ()->fflush (stream);
}

/* Other names of the same: without a lock, and in code that is compiled with _FORTIFY_SOURCE. */
#define IS(name) __attribute__ ((alias (name)))

#undef fwrite_unlocked
int putc (int character, FILE *stream) IS ("fputc");
int fputc_unlocked (int character, FILE *stream) IS ("fputc");
int fputs_unlocked (const char *text, FILE *stream) IS ("fputs");
size_t fwrite_unlocked (const void *bytes, size_t size, size_t n, FILE *stream) IS ("fwrite");

int __vfprintf_chk (FILE *stream, int flag, const char *format, va_list arguments);
int __vprintf_chk (int flag, const char *format, va_list arguments);
int __fprintf_chk (FILE *stream, int flag, const char *format, ...);
int __printf_chk (int flag, const char *format, ...);

int __vfprintf_chk (FILE *stream, int flag, const char *format, va_list arguments)
{
    return vfprintf (stream, format, arguments);
}

int __vprintf_chk (int flag, const char *format, va_list arguments)
{
    return vfprintf (stdout, format, arguments);
}

int __fprintf_chk (FILE *stream, int flag, const char *format, ...)
{
    PRINT_TO (stream);
}

int __printf_chk (int flag, const char *format, ...)
{
    PRINT_TO (stdout);
}

#pragma GCC visibility pop
