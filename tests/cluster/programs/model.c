/* A shared library that is a part of the program of cached.c, and holds one of its arrays. */
#include <stdlib.h>

long *model_array (void);

long *model_array (void)
{
    static long *array;
    return array ? array : (array = calloc (100, sizeof *array));
}
