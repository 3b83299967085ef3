/* Needs and facts: which hosts a job may use, as text.
 *
 * A need is a line of words apart by blanks, "memory>=4G gpu=a100", all of which must hold. Each is a name, an operator
 * (= != < <= > >=) and a value. Facts are lines "NAME=VALUE VALUE ...": what is so on one host. A fact with several
 * values fits a word if one of them does, and fits != if none is equal.
 *
 * The names in PXI_NEED_FACTS are measured by each peer. All others are attributes, which owners of hosts set: a host
 * without one fits only !=. Case does not matter. Numbers compare by size (K, M, G and T are powers of 1024), and with
 * dots part by part, as versions: 2.4 < 2.36.
 *
 * Pure functions of text, any thread. */
#ifndef PXI_CORE_NEED_H
#define PXI_CORE_NEED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    PXI_NEED_SIZE = 256,     /* of a need, with its NUL: it travels in probes */
    PXI_ATTRIBUTE_SIZE = 64, /* of a name, and of a value, with their NUL */
};

/* An internal fact: a hash of the peer's name, or 0 for a guest. "px-rank<=N" selects any number of peers with one
 * word, where their names would not fit into a need. */
#define PXI_NEED_RANK "px-rank"
enum { PXI_NEED_RANK_DIGITS = 15 };

/* Name, whether it is a number, what it means. */
#define PXI_NEED_FACTS(X)                                                                          \
    X (memory, true, "bytes of memory of the host, or of peerd's control group")                   \
    X (processors, true, "number of CPUs that peerd may use")                                      \
    X (slots, true, "number of tasks that run at once")                                            \
    X (devices, true, "OpenCL devices")                                                            \
    X (libc, true, "version of the C library")                                                     \
    X (arch, false, "CPU architecture, such as x86_64")                                            \
    X (features, false, "CPU features, such as avx512f")                                           \
    X (os, false, "operating system, such as debian or debian-12")                                 \
    X (name, false, "name of the peer")

/* Return whether the text is a need. If not, `why` (PX_WHY_SIZE bytes) says what is wrong with which word. */
bool pxi_need_check (const char *need, char *why);
/* Return whether "NAME=VALUE" can be an attribute; `why` as above. */
bool pxi_need_check_attribute (const char *text, char *why);

/* Return whether peers measure the fact of this name; if not, it is an attribute. */
bool pxi_need_is_measured (const char *name);

/* Return how far the facts are from what the need asks for: 0 = they fit. A host that lacks less is nearer. */
uint64_t pxi_need_distance (const char *need, const char *facts);
/* Write what the host has instead: "memory=15.6G, no gpu". */
void pxi_need_explain (const char *need, const char *facts, char *text, size_t size);

/* Return whether `need` has all words of `other`, except those that exclude single peers by name. */
bool pxi_need_includes (const char *need, const char *other);

uint64_t pxi_need_rank (const char *name, bool is_guest);
/* Return true if the name of a peer, or the rank that follows from it, already shows that the peer does not fit. */
bool pxi_need_excludes (const char *need, const char *name, bool is_guest);

/* Return a number for the text by which peers remember it. Never 0. */
uint64_t pxi_need_key (const char *need);

#endif
