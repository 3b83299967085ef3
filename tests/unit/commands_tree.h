/* A temporary file tree with a home, a project and secrets, for tests of the export policy and of commits. Paths that
 * begin with a slash are relative to the tree, and others to its project, /home/project. */
#ifndef PXT_COMMANDS_TREE_H
#define PXT_COMMANDS_TREE_H

#include <criterion/criterion.h>

#include "commands/files/commit.h"
#include "commands/files/serve.h"

#define LIST(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Run a test as this user, and if that is root, again as an ordinary one. Each run gets a new tree. */
#define TreeTest(suite, name)                                                                      \
    static void name (void);                                                                       \
    Test (suite, name)                                                                             \
    {                                                                                              \
        tree_run (name);                                                                           \
    }                                                                                              \
    static void name (void)

extern exports *tree_job, *tree_command;

void tree_run (void (*test) (void));
/* Return the real path. It stays valid until the test ends. */
const char *tree_path (const char *path);
/* Run a shell command in the project, with the tree's path in $T, and return true if it succeeds. */
bool tree_shell (const char *script);
/* Wait until all changes are older than the granularity of file times. */
void tree_settle (void);
/* Make the policy of a job. In `variables` and `words`, a % stands for the tree's path. */
void tree_begin_job (const char *directory, const char *const *variables, const char *const *words);
/* Make the policy of a command, and of a job in the project if there is none yet. % is as above. */
void tree_begin_command (exports_names names);
file_state tree_state (const char *path);

#endif
