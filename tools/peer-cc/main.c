/* peer-cc: a compiler that uses all hosts. It is a client of commands/cc/call.h, and links no peer, to start
 * quickly. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "commands/cc/client.h"
#include "commands/cc/compiler.h"
#include "commands/protocol/protocol.h"
#include "cli/cluster.h"
#include "cli/output.h"

enum { EXIT_USAGE = 2, EXIT_OTHER = 255 };

struct settings {
    list_option join;
    call_cluster cluster;
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    CALL_ENTRIES (AT (join), AT (cluster.key), AT (cluster.cluster), AT (cluster.transport),
                  AT (cluster.need), AT (cluster.software), AT (cluster.slots))};
static const option_table TABLE = {
    .program = "peer-cc",
    .usage = "[OPTION]... COMPILER [ARGUMENT]...",
    .purpose = "Distribute gcc or clang over the cluster, like distcc.\n"
               "Remote hosts need neither your compiler nor your sources and headers.",
    .examples = "# Compile on all hosts of your cluster\n"
                "make -j 32 CC='peer-cc gcc' CXX='peer-cc g++'\n"
                "# Do the same in a CMake project\n"
                "cmake -B build -DCMAKE_C_COMPILER_LAUNCHER=peer-cc\n"
                "cmake --build build -j 32\n",
    .groups = (const option_group[]){{"Where commands run", "jobs need software"},
                                     {"Choosing the cluster", "cluster join key transport"},
                                     {NULL, NULL}},
    .main_options = "jobs need join key",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .letters = (const option_letter[]){{'j', "jobs"}, {0, NULL}},
    .epilogue = "Exit codes: the compiler's; 2 invalid options; 255 another error.\n",
};

int main (int argc, char **argv)
{
    static struct settings settings;
    int first;
    options_end end = options_parse (&TABLE, argc, argv, true, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? 0 : EXIT_USAGE;
    if (first == argc) {
        output_complain ("arguments", "expected a compiler, as in make CC='peer-cc cc'");
        return EXIT_USAGE;
    }
    settings.cluster.join = settings.join.items;
    if (compiler_compiles ((const char *const *)argv + first)) {
        int status = call_compile ((const char *const *)argv + first, &settings.cluster);
        return status < 0 ? EXIT_OTHER : status;
    }
    execvp (argv[first], argv + first);
    int error = errno;
    output_complain (argv[first], strerror (error));
    return error == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_STARTED;
}
