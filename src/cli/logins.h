/* peer-run -S: hosts that peer-up starts for one run. */
#ifndef PXI_CLI_LOGINS_H
#define PXI_CLI_LOGINS_H

#include "api/up.h"
#include "cli/options.h"

/* The options of peer-up that name hosts. */
#define UP_ENTRIES(hosts_at, files_at, launcher_at)                                                \
    {LIST ("ssh", hosts_at, "HOSTS",                                                               \
           "start a peer on each of these logins, such as alice@lab1,4/lab2:2222 (4/ means four "  \
           "slots). Add ':' to the list to run tasks on the local host too; peer-sh and peer-cc "  \
           "use the local host even without it (repeatable)")},                                    \
        {LIST ("sshloginfile", files_at, "FILE",                                                   \
               "read ssh logins from FILE, one per line (repeatable)")},                           \
    {                                                                                              \
        TEXT ("launcher", launcher_at, "COMMAND",                                                  \
              "use COMMAND in place of ssh, such as 'docker exec -i {}'; {} is the host")          \
    }

struct login_options {
    list_option hosts, files;
    const char *launcher;
};

bool login_options_are_given (const struct login_options *of);
/* Start the hosts, each with so many slots; 0 = its CPUs. False: the reason was printed. */
bool login_options_start (const struct login_options *of, uint32_t slots, const char *transport,
                          pxi_up *up);

#endif
