/* Reads the standard error of a launcher, and finds out why a login has failed and whether to try it again. */
#ifndef TOOLS_PEER_UP_DIAGNOSIS_H
#define TOOLS_PEER_UP_DIAGNOSIS_H

#include <stdbool.h>
#include <stddef.h>

enum { DIAGNOSIS_SIZE = 400 };

/* A later value overrides an earlier one: when a jump host denies a login, ssh also reports a closed connection. */
typedef enum failure {
    FAILURE_OTHER,
    FAILURE_DROPPED,     /* a connection was closed, as by a busy sshd */
    FAILURE_UNREACHABLE, /* no connection was made */
    FAILURE_DENIED, /* a wrong password, key or host key; further attempts could lock the account */
    FAILURE_OURS,   /* peer-up itself has given up */
} failure;

/* All zeros: nothing was read yet. */
typedef struct diagnosis {
    failure kind;
    char cause[DIAGNOSIS_SIZE]; /* the most telling line */
    char line[DIAGNOSIS_SIZE];  /* the incomplete last line */
} diagnosis;

void diagnosis_add (diagnosis *to, const char *bytes, size_t size);
/* Set a cause that later lines do not replace. */
void diagnosis_set (diagnosis *of, const char *cause);
/* Forget all complete lines, after a login has succeeded: a banner is not the cause of what follows. */
void diagnosis_clear (diagnosis *of);

#endif
