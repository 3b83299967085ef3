/* Takes from a process, and all that it starts, what computing does not need. Linux only. */
#ifndef TOOLS_COMMON_RIGHTS_H
#define TOOLS_COMMON_RIGHTS_H

#include <stdbool.h>
#include <sys/types.h>

enum { CONFINE_NOBODY = -1 };

/* Confine this process for good: no new privileges, no capabilities, and calls that reach into other processes or
 * change the system fail with EPERM.
 *
 * It may signal itself. Whether it may signal another process is asked at *judge, a new descriptor for the reaper. It
 * may not if `judge` is NULL, and is free to do so if *judge is CONFINE_NOBODY, since the kernel cannot ask.
 *
 * Return NULL, or what is not refused on this host. */
const char *confine (int *judge);

/* Give this process, and all that it starts, the lowest CPU and I/O priority. */
void yield_to_others (void);
/* Give up the capabilities that running tasks as other users needs, unless this process is root's. */
void keep_own_user (void);

/* The user that task code runs as, if its peer has another one. Linux only; for programs with one thread. */

typedef struct user {
    const char *name; /* NULL = the user that the peer has */
    const char *home;
    uid_t uid;
    gid_t gid;
} user;

/* Find the user of this name (NULL = that of the peer), and change this process to its groups. False: there is no such
 * user, or this process may not change users. It has printed why. */
bool user_find (user *found, const char *name);
/* Open files with the rights of `user` from now on, or with those of this process again. */
void user_begin_files (const user *of);
void user_end_files (const user *of);
/* Change to the user for good, without any of the rights of the peer's user. False: errno says why. */
bool user_become (const user *to);

#endif
