/* --joblog: a line for each command that has ended, in the columns of GNU parallel, whose logs are read as well.
 *
 * Each line is written at once and whole, when the command has ended for good. A process that is killed can leave a
 * torn last line: the next one that resumes removes it, and runs that command again.
 *
 * In a command, a newline is written as \n, a tab as \t, and other control characters and bytes that are not UTF-8 as
 * \xNN. So each line has nine columns and is safe on a terminal. */
#ifndef PXI_COMMANDS_CLIENT_JOBLOG_H
#define PXI_COMMANDS_CLIENT_JOBLOG_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/peer.h>

typedef struct joblog joblog;

typedef enum joblog_mode {
    JOBLOG_NEW,           /* replaces a file that is there */
    JOBLOG_APPEND,        /* adds to it */
    JOBLOG_RESUME,        /* skips all commands that the file has */
    JOBLOG_RESUME_FAILED, /* skips those that were successful the last time */
} joblog_mode;

typedef struct joblog_line {
    uint64_t number;   /* of the command, from 1 on */
    const char *host;  /* ":" = this one */
    uint64_t start_ns; /* Unix time */
    uint64_t run_ns;
    uint64_t sent, received; /* bytes */
    int exit_code;           /* -1 = ended by a time limit or a halt */
    int signal;              /* 0 = none */
    const char *command;
} joblog_line;

/* The path "-" is standard output. NULL: `why` says what is wrong. */
joblog *joblog_open (const char *path, joblog_mode mode, char why[PX_WHY_SIZE]);
/* Return true if no command is to be skipped. */
bool joblog_is_empty (const joblog *log);
/* Return true if the command of this number is to be skipped. */
bool joblog_skips (const joblog *log, uint64_t number);
/* Return true if the log has this command, whatever its quotes are: releases and GNU parallel differ in them. */
bool joblog_has (const joblog *log, const char *command);
/* Return true if this command is to be skipped: as often as the log has it. */
bool joblog_take (joblog *log, const char *command);
/* False: errno says why. */
bool joblog_add (joblog *log, const joblog_line *line);
/* Write no more. False: some of it could not be written, errno says why. */
bool joblog_end (joblog *log);
void joblog_close (joblog **log);

#endif
