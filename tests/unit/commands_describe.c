/* Default names of jobs. */
#include <criterion/criterion.h>

#include "commands/policy/describe.h"
#include "commands/support/text.h"

Test (describe, a_name_has_no_arguments_or_values)
{
    static const char *const cases[][6] = {
        {"gzip", "/usr/bin/gzip", "secret"},
        {"sim", "./sim secret >out"},
        {"cat", "A=x/secret B='a secret' C=$(cat secret; echo x) D=a\\ secret cat"},
        {"cat", "A=a/secret", "B=a secret", "cat", "secret"},
        {"passwd", "env", "A=secret", "/usr/bin/env", "sh", "/etc/passwd"},
        {"passwd", "venv/bin/python3.11", "/etc/passwd"},
        {"cat", "cat</tmp/secret"},
        {"node2vec", "node2vec", "/etc/passwd"},
        {"node", "./node", "/etc/passwd"},
        {"time", "time", "mysql -psecret"},
        {"python3", "python3", "secret"},
        {"commands", "PASSWORD= secret cat"},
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
