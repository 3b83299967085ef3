/* A child of fork () can allocate, whatever the parent's other threads were doing. See fork_locks.c. */
#include <criterion/criterion.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { N_BLOCKS = 20000, BLOCK_BYTES = 3000, HANG_S = 20 };

static atomic_bool is_over;

/* The allocator holds a lock while it maps more memory, so no block is freed before the end. */
static void *allocate (void *unused)
{
    static void *blocks[N_BLOCKS];
    for (int i = 0; i < N_BLOCKS; i++)
        blocks[i] = malloc (BLOCK_BYTES);
    is_over = true;
    for (int i = 0; i < N_BLOCKS; i++)
        free (blocks[i]);
    return NULL;
}

Test (fork, leaves_the_allocator_unlocked)
{
    pthread_t thread;
    cr_assert_eq (pthread_create (&thread, NULL, allocate, NULL), 0);
    do {
        int status;
        const pid_t child = fork ();
        if (!child) {
            alarm (HANG_S);
            _exit (!malloc (BLOCK_BYTES));
        }
        cr_assert_eq (waitpid (child, &status, 0), child);
        cr_assert_eq (status, 0, "a child has hung");
    } while (!is_over);
    pthread_join (thread, NULL);
}
