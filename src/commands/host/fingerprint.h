/* A summary of a host's system software, which takes a few milliseconds. Equal fingerprints are only a hint that two
 * hosts have the same software. Any thread. */
#ifndef PXI_COMMANDS_HOST_FINGERPRINT_H
#define PXI_COMMANDS_HOST_FINGERPRINT_H

#include <stdint.h>

#include "commands/support/text.h"

typedef enum fingerprint_part {
    FINGERPRINT_PACKAGES,
    FINGERPRINT_PROGRAMS, /* the alternatives, and the system's directories in PATH */
    FINGERPRINT_FONTS,
    FINGERPRINT_LOCAL, /* /usr/local */
    FINGERPRINT_PARTS
} fingerprint_part;

typedef struct fingerprint {
    uint64_t parts[FINGERPRINT_PARTS];
} fingerprint;

extern const char *const fingerprint_fonts[]; /* the directories of fonts; NULL last */

/* Return this host's fingerprint for a value of PATH, which may be NULL. It is computed once for each `run`. */
fingerprint fingerprint_take (const char *search_path, uint64_t run);
/* Return the first of the parts whose bits are set, as a plural noun. */
const char *fingerprint_name (uint32_t parts);
/* Add the system's directories in a value of PATH, as canonical paths, each once and with a NUL byte. */
void fingerprint_list_programs (const char *search_path, text *to);
/* Return a checksum of the size and the beginning of the file that a path leads to; 0 = it is no regular file. The
 * beginning of a compiled program has its build id. */
uint64_t fingerprint_file (const char *path);

#endif
