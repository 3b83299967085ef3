/* Lists of hosts, written as GNU parallel's sshlogins: [SLOTS/][COMMAND ][USER@]HOST[:PORT], or ':' for this host.
 * The ranges of Slurm and pdsh, and the lines of MPI hostfiles, are accepted too. */
#ifndef TOOLS_PEER_UP_LOGINS_H
#define TOOLS_PEER_UP_LOGINS_H

#include <stdbool.h>
#include <stdint.h>

typedef struct login {
    char *host;            /* with the user; it becomes $1 of the launcher */
    char *launcher;        /* a shell command that runs further words on the host */
    uint32_t slots;        /* 0 = its CPUs */
    const char *transport; /* NULL = the default */
} login;

typedef struct logins {
    login *all;
    uint32_t n;
    const char *launcher;  /* in which {} is the host; NULL = ssh */
    uint32_t slots;        /* of hosts without a number */
    const char *transport; /* of all hosts */
    bool has_local;
    uint32_t local_slots; /* of ':'; 0 = not given */
} logins;

/* Add hosts from a list with commas, or from a file. False: the reason was printed. */
bool logins_add (logins *to, const char *list);
bool logins_read (logins *to, const char *path);

#endif
