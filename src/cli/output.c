/* The idea of looking at standard output once more when the program ends is that of GNU's close_stdout (). */
#include "cli/output.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/print.h"

enum { FILES_MAX = 2 }; /* of one tool */

static int code_if_lost;
static int cause; /* why output_send () could not write; 0 = it could */
static struct {
    const char *path;
    FILE *file;
} files[FILES_MAX];

bool output_flush (FILE *stream)
{
    bool is_lost = ferror (stream);
    is_lost = fflush (stream) != 0 || is_lost;
    if (is_lost) {
        int error = errno;
        __fpurge (stream);
        clearerr (stream);
        errno = error;
    }
    return !is_lost;
}

bool output_send (void)
{
    if (fflush (stdout) != 0 && !cause)
        cause = errno;
    return !cause && !ferror (stdout);
}

/* Without standard output, only a program that prints misses it. Some file systems say only at the close that the disk
 * is full. Other threads may still print, so a copy is closed. */
static bool end_output (void)
{
    bool has_printed = __fpending (stdout) > 0 || ferror (stdout),
         is_written = output_flush (stdout);
    int copy = is_written ? dup (STDOUT_FILENO) : -1;
    return (is_written && (copy < 0 || close (copy) == 0)) || (!has_printed && errno == EBADF);
}

static bool end_file (FILE *file)
{
    bool is_written = output_flush (file);
    int error = errno;
    bool is_closed = fclose (file) == 0;
    errno = is_written ? errno : error;
    return is_written && is_closed;
}

static void check (int code, void *unused)
{
    bool is_lost = false;
    for (int i = -1; i < FILES_MAX && (i < 0 || files[i].file); i++) {
        /* if an earlier write has failed, and none does now */
        errno = i < 0 && cause ? cause : EIO;
        if (i < 0 ? end_output () : end_file (files[i].file))
            continue;
        is_lost = true;
        if (errno != EPIPE)
            fprintf (stderr, "%s: %s: %s\n", program_invocation_short_name,
                     i < 0 ? "standard output" : files[i].path, strerror (errno));
    }
    if (is_lost && !code)
        _exit (code_if_lost);
}

/* Keep the numbers of closed standard files from other files. What is written to standard output then is lost, and
 * that is an error; people close standard error to see none. */
static void take_numbers (void)
{
    for (int fd = STDIN_FILENO, taken = 0; fd <= STDERR_FILENO && taken <= fd; fd++) {
        if (fcntl (fd, F_GETFD) < 0)
            taken = open ("/dev/null", fd == STDERR_FILENO ? O_WRONLY : O_RDONLY);
    }
}

void output_check_at_end (int code)
{
    if (!code_if_lost) {
        take_numbers ();
        on_exit (check, NULL);
    }
    code_if_lost = code;
}

/* Return the text with \n in place of each line break inside it. The caller frees it. NULL: out of memory. */
static char *join_lines (const char *text)
{
    char *joined = malloc (2 * strlen (text) + 1), *to = joined;
    for (; joined && *text; text++) {
        bool is_inside = *text == '\n' && text[1];
        if (is_inside)
            *to++ = '\\';
        *to++ = is_inside ? 'n' : *text;
    }
    if (joined)
        *to = '\0';
    return joined;
}

static _Thread_local struct {
    void (*take) (void *context, const char *message);
    void *context;
} diverted;

void output_divert (void (*take) (void *context, const char *message), void *context)
{
    diverted.take = take;
    diverted.context = context;
}

static void tell (const char *format, va_list arguments, bool is_line)
{
    char *text = NULL, *line = NULL;
    int size = vasprintf (&text, format, arguments);
    if (size < 0)
        return;
    if (size > 1 && !strcmp (text + size - 2, "\n\n"))
        text[size - 1] = '\0';
    pxi_print_plain (text);
    if (is_line)
        line = join_lines (text);
    if (diverted.take)
        diverted.take (diverted.context, line ? line : text);
    else
        fputs (line ? line : text, stderr);
    free (line);
    free (text);
}

void output_tell (const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    tell (format, arguments, true);
    va_end (arguments);
}

void output_tell_lines (const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    tell (format, arguments, false);
    va_end (arguments);
}

bool output_complain (const char *what, const char *why)
{
    output_tell ("%s: %s: %s\n", program_invocation_short_name, what, why);
    return false;
}

FILE *output_open (const char *path)
{
    int i = 0;
    while (i < FILES_MAX - 1 && files[i].file)
        i++;
    if (strcmp (path, "-") == 0)
        return stdout;
    files[i].path = path;
    return files[i].file = fopen (path, "we");
}

bool output_json (const char *path, FILE *standard, json_t *root, size_t flags)
{
    pxi_new_file file = {.file = standard};
    bool is_standard = strcmp (path, "-") == 0;
    errno = ENOMEM;
    if (!root || (!is_standard && !pxi_file_begin (&file, path, PXI_FILE_USUAL))) {
        json_decref (root);
        return false;
    }
    bool is_written = json_dumpf (root, file.file, flags) == 0 && fputc ('\n', file.file) != EOF;
    json_decref (root);
    return (is_standard ? output_flush (standard) : pxi_file_end (&file)) && is_written;
}
