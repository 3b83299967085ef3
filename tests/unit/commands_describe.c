/* Default names of jobs. */
#include <criterion/criterion.h>

#include "commands/protocol/describe.h"
#include "commands/protocol/shell.h"

Test (describe, a_name_has_no_arguments_or_values)
{
    static const char *const cases[][6] = {
        {"gzip", "/usr/bin/gzip", "secret"},
        {"sim", "./sim secret >out"},
        {"sim", "A=x/secret B='a secret' C=$(cat secret; echo x) D=a\\ secret sim"},
        {"sim", "A=a/secret", "B=a secret", "sim", "secret"},
        {"train.py", "env", "A=secret", "python3.11", "bin/train.py"},
        {"python3", "python3", "-c", "secret"},
        {"sh", "sh <secret"},
        {"commands", "A='secret sim"},
        {"commands", "(A=x/secret sim)"},
        {"commands", "A+=x/secret sim"},
        {"commands", "{}"},
        {"commands"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char name[PX_JOB_NAME_SIZE];
        describe_name (name, (char *const *)cases[i] + 1, text_count (cases[i] + 1));
        cr_expect_str_eq (name, cases[i][0], "case %zu: %s", i, name);
    }
}
