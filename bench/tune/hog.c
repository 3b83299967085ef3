/* A command of a given size (bench/scripts/memory.py): it allocates memory, works on some threads, and then sleeps, as
 * if it ran on a host with CPUs of its own.
 *
 *     hog MIB,THREADS,MILLISECONDS */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum {
    THREADS_MAX = 16,
    WORK_NS = 40000000 /* of each thread, if there are several */,
    PAGE = 4096
};

static void *work (void *unused)
{
    struct timespec used = {0};
    while (!used.tv_sec && used.tv_nsec < WORK_NS)
        clock_gettime (CLOCK_THREAD_CPUTIME_ID, &used);
    return NULL;
}

int main (int argc, char **argv)
{
    pthread_t threads[THREADS_MAX];
    unsigned long numbers[3] = {0};
    char *at = argc == 2 ? argv[1] : NULL;
    for (int i = 0; at && i < 3; i++)
        numbers[i] = strtoul (at + (*at == ','), &at, 10);
    const size_t size = numbers[0] << 20, n_threads = numbers[1];
    char *memory = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED || n_threads > THREADS_MAX) {
        fputs ("usage: hog MIB,THREADS,MILLISECONDS\n", stderr);
        return 2;
    }
    madvise (memory, size, MADV_HUGEPAGE);
    for (size_t i = 0; i < size; i += PAGE)
        ((volatile char *)memory)[i] = 1;
    size_t n_started = 0;
    while (n_threads > 1 && n_started < n_threads &&
           !pthread_create (&threads[n_started], NULL, work, NULL))
        n_started++;
    while (n_started)
        pthread_join (threads[--n_started], NULL);
    usleep ((useconds_t)(numbers[2] * 1000));
    puts (argv[1]);
    return 0;
}
