#ifndef TOOLS_PEER_JOBS_DETAILS_H
#define TOOLS_PEER_JOBS_DETAILS_H

#include "wire/description.h"

/* Print a text, and then a Unix time as the local date and time. */
void print_time (const char *before, uint64_t at_s);
void print_details (const pxi_description *about);

#endif
