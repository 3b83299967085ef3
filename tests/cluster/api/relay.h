/* A TCP relay on loopback between two peers of a test, which can be slow or lose what passes. */
#ifndef TESTS_CLUSTER_RELAY_H
#define TESTS_CLUSTER_RELAY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

typedef struct test_relay {
    /* For each peer: the address that it announces, and the one at which it listens. */
    char announce[2][64], listen[2][64];
    _Atomic uint64_t n_bytes; /* that have passed, in both directions */
    /* When n_bytes passes this, the connections break once, and lose what is on its way; 0 = never. */
    _Atomic uint64_t break_at;
    atomic_bool is_slow; /* 2 MiB a second at most */
    atomic_bool is_ended;
    int listeners[2];
    uint16_t ports[2]; /* of `listen` */
    pthread_t thread;
} test_relay;

void relay_open (test_relay *relay);
void relay_close (test_relay *relay);

#endif
