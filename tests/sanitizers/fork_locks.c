/* Keeps AddressSanitizer's allocator usable after fork (), as the runtime of clang 18 does by itself.
 *
 * Criterion forks while its messaging thread is starting, and the child calls malloc () before exec (). If that thread
 * held a lock of the allocator, the child would wait forever. The functions below are private to the runtime, which is
 * linked into the same program. */
#include <pthread.h>
#include <stdlib.h>

void lock_allocator (void) __asm__("_ZN6__lsan13LockAllocatorEv");
void unlock_allocator (void) __asm__("_ZN6__lsan15UnlockAllocatorEv");
void lock_stack_depot (void) __asm__("_ZN11__sanitizer17StackDepotLockAllEv");
void unlock_stack_depot (void) __asm__("_ZN11__sanitizer19StackDepotUnlockAllEv");

static void lock (void)
{
    lock_allocator ();
    lock_stack_depot ();
}

static void unlock (void)
{
    unlock_stack_depot ();
    unlock_allocator ();
}

__attribute__ ((constructor)) static void register_handlers (void)
{
    if (pthread_atfork (lock, unlock, unlock) != 0)
        abort ();
}
