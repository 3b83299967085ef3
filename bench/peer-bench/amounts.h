/* Times and sizes for people, with three digits and a unit. */
#ifndef BENCH_PEER_BENCH_AMOUNTS_H
#define BENCH_PEER_BENCH_AMOUNTS_H

/* A value that can be an argument of printf (): amount_of_time (0.5).text is "500 ms". */
typedef struct amount {
    char text[32];
} amount;

amount amount_of_time (double seconds);
/* `suffix` follows the unit, such as "/s". A MB has 1,000,000 bytes. */
amount amount_of_bytes (double bytes, const char *suffix);

#endif
