/* The cursor goes home, and each line replaces the one that was there. All of a text is written at once. */
#include "peer-top/screen.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "cli/output.h"

static struct termios before;
static const char restored[] = "\033[?25h\n"; /* the cursor can be seen again, below the text */

static void restore (void)
{
    if (write (STDOUT_FILENO, restored, sizeof restored - 1) < 0)
        return; /* the terminal is gone */
    tcsetattr (STDIN_FILENO, TCSANOW, &before);
}

/* The signal has its usual effect after that. */
static void restore_and_end (int signal)
{
    restore ();
    raise (signal);
}

bool screen_begin (void)
{
    static const int ends[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGPIPE};
    if (!isatty (STDOUT_FILENO) || tcgetpgrp (STDIN_FILENO) != getpgrp () ||
        tcgetattr (STDIN_FILENO, &before) != 0)
        return false;
    struct termios keys = before;
    keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    keys.c_cc[VSUSP] = _POSIX_VDISABLE; /* a shell would get the terminal as it is now */
    keys.c_cc[VMIN] = 0;
    keys.c_cc[VTIME] = 0;
    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        struct sigaction action = {.sa_handler = restore_and_end, .sa_flags = (int)SA_RESETHAND};
        sigaction (ends[i], &action, NULL);
    }
    atexit (restore);
    tcsetattr (STDIN_FILENO, TCSANOW, &keys);
    setvbuf (stdout, NULL, _IOFBF, 1 << 16);
    printf ("\033[?25l\033[H\033[J");
    return true;
}

static struct winsize size_of_terminal (void)
{
    struct winsize size = {.ws_row = 0};
    if (ioctl (STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || !size.ws_row || !size.ws_col)
        size = (struct winsize){.ws_row = 24, .ws_col = 80};
    return size;
}

void screen_show (const struct text *text, uint32_t *first)
{
    const struct winsize size = size_of_terminal ();
    /* Erasing the rest of a full line would erase its last character. */
    const uint32_t n_columns = size.ws_col - 1u, n_lines = text_lines (text, n_columns),
                   last = n_lines > size.ws_row ? n_lines - size.ws_row : 0;
    struct text shown = *text;
    *first = *first < last ? *first : last;
    while (!*first && shown.n && !shown.sections[shown.n - 1].n_least &&
           text_lines (&shown, n_columns) > size.ws_row)
        shown.n--;
    printf ("\033[H");
    text_fit (&shown, size.ws_row, n_columns, *first, "\033[K");
    printf ("\033[J");
    output_send ();
}

void screen_print (const struct text *text)
{
    text_fit (text, UINT32_MAX / 2, size_of_terminal ().ws_col, 0, "");
    printf ("\n");
    output_send ();
}

enum screen_key screen_wait (int timeout_ms)
{
    char keys[8] = "";
    struct pollfd polled = {.fd = STDIN_FILENO, .events = POLLIN};
    if (poll (&polled, 1, timeout_ms) <= 0)
        return KEY_NONE;
    ssize_t n = read (STDIN_FILENO, keys, sizeof keys - 1);
    if (n <= 0)
        return KEY_QUIT; /* the terminal is gone */
    return keys[0] == 'q'                        ? KEY_QUIT
           : keys[0] == '?'                      ? KEY_HELP
           : keys[0] == 'e'                      ? KEY_ERRORS
           : keys[0] == 's'                      ? KEY_SORT
           : keys[0] == '\033' && keys[2] == 'A' ? KEY_UP
           : keys[0] == '\033' && keys[2] == 'B' ? KEY_DOWN
                                                 : KEY_NONE;
}
