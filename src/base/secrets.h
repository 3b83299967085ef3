/* The secrets of this process, which no snapshot of its memory may contain. */
#ifndef PXI_BASE_SECRETS_H
#define PXI_BASE_SECRETS_H

#include <stdbool.h>
#include <stddef.h>

/* Remember random bytes as a secret, for as long as the process lives. Any thread may call it. */
void pxi_secret_add (const void *bytes, size_t size);
/* Return false if a secret could not be remembered. */
bool pxi_secrets_are_known (void);
/* Return whether pxi_secrets_omit () would omit anything of these words. It takes no lock. */
bool pxi_secrets_occur (const void *bytes, size_t size);
/* Copy memory that is aligned to 8 bytes, with zeros in place of the secrets and their longer fragments. It takes no
 * lock. */
void pxi_secrets_omit (void *to, const void *from, size_t size);

/* Return whether an environment variable, NAME=VALUE, looks like a secret. This is a guess. */
bool pxi_variable_is_secret (const char *variable);

#endif
