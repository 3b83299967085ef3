#ifndef PEEREXEC_MAIN_H
#define PEEREXEC_MAIN_H
#include <peerexec/peer.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef int px_main_fn (px_peer *peer, int argc, char **argv);
PX_API int px_main (int argc, char **argv, const px_module_def *module, px_main_fn *run);
PX_API void px_start (int *argc, char ***argv);
PX_API px_peer *px_default_peer (void) __attribute__ ((weak));
#define px_default_peer() (px_default_peer ? (px_default_peer)() : (px_peer *)0)
PX_API void px_start_module (int *argc, char ***argv, const px_module_def *module)
    __attribute__ ((weak));
PX_INLINE const px_module_def *px_implicit_module (const char *file)
{
    static char name[PX_NAME_SIZE_MAX + 1] = "main";
    static const px_module_def module = PX_MODULE_DEF (name, PX_IMPLICIT_VERSION);
    const char *const slash = __builtin_strrchr (file, '/'), *const stem = slash ? slash + 1 : file;
    size_t size =
        __builtin_strspn (stem, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-");
    if (size && size < sizeof name) {
        __builtin_memcpy (name, stem, size);
        name[size] = 0;
    }
    return &module;
}
PX_INLINE void px_start_in_file (int *argc, char ***argv, const char *file)
{
    const px_module_def *const defined = &px_module_if_defined;
    const px_module_def *const module = defined ? defined : px_implicit_module (file);
    if (px_start_module) {
        px_start_module (argc, argv, module);
    } else {
        char name[] = "", option[] = "--px-start (which needs libpeerexec 0.5.0 or later)";
        char *arguments[] = {NULL, NULL, NULL};
        arguments[0] = name;
        arguments[1] = option;
        px_main (2, arguments, module, NULL);
        __builtin_abort ();
    }
}
#define px_start(argc, argv) px_start_in_file (argc, argv, __FILE__)
#ifdef __cplusplus
}
#endif
#endif
