/* Abbreviated options: getopt_long () takes "--s" for "--slots" while no other option begins with an "s". */
#ifndef PXI_CLI_ABBREVIATIONS_H
#define PXI_CLI_ABBREVIATIONS_H

#include <getopt.h>

enum { LONG_OPTIONS_MAX = 512, ABBREVIATIONS_SIZE = 8192 };

/* A table for getopt_long (), and the texts of the abbreviations in it. */
typedef struct long_option_table {
    struct option options[LONG_OPTIONS_MAX + 1];
    char texts[ABBREVIATIONS_SIZE];
} long_option_table;

/* Copy the options of `program` (up to one without a name), and add each abbreviation that a newer option would
 * take from an option of an earlier release. Each option has a value of its own, and no flag. */
void abbreviations_keep (const char *program, const struct option *options, long_option_table *to);

#endif
