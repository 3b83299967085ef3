/* A stand-in for a libzmq with full RELRO: a "socket" is the number that rand () gives to this library. */
#include <stdint.h>
#include <stdlib.h>

#include <zmq.h>

void zmq_version (int *major, int *minor, int *patch)
{
    *major = *minor = *patch = 0;
}

void *zmq_socket (void *context, int type)
{
    return (void *)(uintptr_t)rand ();
}
