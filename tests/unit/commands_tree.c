#include "commands_tree.h"

#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "base/print.h"
#include "commands/support/table.h"
#include "commands/host/variables.h"
#include "leak.h"

enum { NOBODY = 65534, LIST_MAX = 16 };

exports *tree_job, *tree_command;

static char root[PATH_MAX];
static table strings;

static const char *keep (text *string)
{
    const char *kept = table_key (table_get (&strings, string->bytes, 0));
    free (string->bytes);
    return kept;
}

const char *tree_path (const char *path)
{
    text whole = {0};
    text_put (&whole, root);
    text_put (&whole, *path == '/' ? "" : *path ? "/home/project/" : "/home/project");
    text_put (&whole, strcmp (path, "/") ? path : "");
    return keep (&whole);
}

static const char *const *fill (const char *const *list, const char *filled[LIST_MAX])
{
    size_t n = 0;
    for (; list && list[n]; n++) {
        text word = {0};
        text_put (&word, "");
        for (const char *at = list[n]; *at; at++)
            text_add (&word, *at == '%' ? root : at, *at == '%' ? strlen (root) : 1);
        cr_assert (n + 1 < LIST_MAX);
        filled[n] = keep (&word);
    }
    filled[n] = NULL;
    return filled;
}

bool tree_shell (const char *script)
{
    char line[4096];
    pxi_format (line, sizeof line, "set -e; T=%s; cd $T/home/project; %s", root, script);
    return system (line) == 0;
}

void tree_settle (void)
{
    nanosleep (&(struct timespec){.tv_nsec = 25000000}, NULL);
}

void tree_begin_job (const char *directory, const char *const *more, const char *const *words)
{
    const char *filled[LIST_MAX];
    variables all = {0};
    variables_set (&all, "HOME", tree_path ("/home"));
    variables_set (&all, "TMPDIR", tree_path ("/tmp"));
    variables_set (&all, "PATH", "/usr/bin:/bin");
    for (const char *const *variable = fill (more, filled); *variable; variable++)
        variables_put (&all, *variable);
    exports_free (&tree_command);
    exports_free (&tree_job);
    tree_job = exports_new (&(exports_plan){.directory = tree_path (directory),
                                            .environment = all.all,
                                            .words = fill (words, filled),
                                            .secrets = LIST (tree_path ("keys/key")),
                                            .spool = tree_path ("/spool")});
    variables_free (&all);
    cr_assert (tree_job);
    tree_begin_command ((exports_names){.words = words});
}

void tree_begin_command (exports_names names)
{
    const char *filled[5][LIST_MAX];
    if (!tree_job)
        tree_begin_job ("", NULL, NULL);
    exports_free (&tree_command);
    names = (exports_names){fill (names.words, filled[0]), fill (names.inputs, filled[1]),
                            fill (names.with, filled[2]), fill (names.returns, filled[3]),
                            fill (names.arguments, filled[4])};
    cr_assert (tree_command = exports_for_command (tree_job, &names));
}

file_state tree_state (const char *path)
{
    struct stat status;
    return lstat (tree_path (path), &status) == 0 ? file_state_of (&status) : (file_state){0};
}

/* The tree is in /tmp, since TMPDIR may be inside a repository, or closed to other users. */
static void run_once (void (*test) (void))
{
    char made[] = "/tmp/peerexec-tree-XXXXXX";
    cr_assert (mkdtemp (made) && realpath (made, root));
    cr_assert (!mkdir (tree_path ("/home"), 0755) && !mkdir (tree_path (""), 0755));
    setenv ("XDG_CACHE_HOME", tree_path ("/cache"), 1);
    setenv ("XDG_STATE_HOME", tree_path ("/state"), 1);
    cr_assert (tree_shell (
        "mkdir -p .git/hooks keys sub ../.ssh ../.gnupg ../.aws ../.config/peerexec ../other "
        "$T/data $T/spool;"
        "mkdir -m 1777 $T/tmp; echo one >a; echo two >sub/b; echo '[core]' >.git/config;"
        "for f in .env keys/key ../.ssh/id ../.aws/credentials ../.bashrc "
        "../.config/peerexec/default"
        "  ../other/diary $T/tmp/old; do echo SECRET >$f; done"));
    test ();
    exports_free (&tree_command);
    exports_free (&tree_job);
    cr_expect (tree_shell ("chmod -R u+rwx $T; rm -r $T"));
    table_clear (&strings);
}

void tree_run (void (*test) (void))
{
    umask (022);
    setenv ("PATH", "/usr/bin:/bin", 1);
    run_once (test);
    TEST_NO_LEAKS ();
    if (geteuid () != 0 || chdir ("/") != 0 || setresuid (NOBODY, NOBODY, 0) != 0)
        return;
    run_once (test);
    cr_assert (setresuid (0, 0, 0) == 0);
    prctl (PR_SET_DUMPABLE, 1); /* for LeakSanitizer */
}
