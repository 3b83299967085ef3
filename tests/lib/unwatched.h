/* For programs whose tasks use files or the environment only to cooperate with a test, as to count their calls.
 * peerexec watches the calls that go through the linker's tables, and these macros avoid those. Include this last. */
#ifndef TESTS_UNWATCHED_H
#define TESTS_UNWATCHED_H

#include <dlfcn.h>
#include <stdint.h>

#define UNWATCHED(function) ((__typeof__ (&function))(uintptr_t)dlsym (RTLD_DEFAULT, #function))

#ifndef UNWATCHED_BY_NAME /* else only calls with UNWATCHED () are */
#define access(...) UNWATCHED (access) (__VA_ARGS__)
#define fopen(...) UNWATCHED (fopen) (__VA_ARGS__)
#define fork() UNWATCHED (fork) ()
#define getchar() UNWATCHED (getchar) ()
#define getenv(...) UNWATCHED (getenv) (__VA_ARGS__)
#define mkdir(...) UNWATCHED (mkdir) (__VA_ARGS__)
#define mkstemp(...) UNWATCHED (mkstemp) (__VA_ARGS__)
#define open(...) UNWATCHED (open) (__VA_ARGS__)
#define popen(...) UNWATCHED (popen) (__VA_ARGS__)
#define system(...) UNWATCHED (system) (__VA_ARGS__)
#define unlink(...) UNWATCHED (unlink) (__VA_ARGS__)
#endif

#endif
