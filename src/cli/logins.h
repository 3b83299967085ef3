/* peer-run -S: hosts that peer-up starts for one run. */
#ifndef PXI_CLI_LOGINS_H
#define PXI_CLI_LOGINS_H

#include "api/up.h"
#include "cli/options.h"

struct login_options {
    list_option hosts, files;
    const char *launcher;
};

bool login_options_are_given (const struct login_options *of);
/* Start the hosts, each with so many slots; 0 = its CPUs. False: the reason was printed. */
bool login_options_start (const struct login_options *of, uint32_t slots, const char *transport,
                          pxi_up *up);

#endif
