/* Text, and numbers in it, that look the same in every locale: a host program may run in one whose decimal point
 * is a comma. */
#ifndef PXI_BASE_PRINT_H
#define PXI_BASE_PRINT_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/error.h>

/* As snprintf (), vsnprintf () and strtod (). */
int pxi_format (char *text, size_t size, const char *format, ...) PX_PRINTF (3, 4);
int pxi_format_list (char *text, size_t size, const char *format, va_list arguments)
    PX_PRINTF (3, 0);
double pxi_read_real (const char *text, char **end);

/* Replace each byte that would act on a terminal by '?'. Newlines and tabs stay. Messages show names and texts of
 * users, files and other peers. */
void pxi_print_plain (char *text);

/* Text that grows past its room without being written there: so its size is known in one pass. */
typedef struct pxi_printer {
    char *text; /* ends with a NUL where size > 0 and something was printed */
    size_t size, needed;
} pxi_printer;

void pxi_print (pxi_printer *to, const char *format, ...) PX_PRINTF (2, 3);

/* Read a share from 0 to 1: "5%", "0.05", "100%". False = the text is none, or it is over 1. "1" is none,
 * because it may mean 1 % as well as all. */
bool pxi_share_read (const char *text, double *share);

#define PXI_SHARE_WANTED "expected a fraction, such as 5% or 0.05, at most 100%"

bool pxi_priority_read (const char *text, int32_t *priority);

#define PXI_PRIORITY_WANTED "expected a whole number from -1000 to 1000"

#endif
