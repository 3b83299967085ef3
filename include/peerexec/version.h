/* The version of the library, and of the binary interface between peers and modules. Use it to check at compile time
 * for a function that a later release has added:
 *
 *     #if PX_VERSION_MAJOR == 0 && PX_VERSION_MINOR < 4
 *     #error "this program needs peerexec 0.4 or later"
 *     #endif */
#ifndef PEEREXEC_VERSION_H
#define PEEREXEC_VERSION_H

#define PX_VERSION_MAJOR 0
#define PX_VERSION_MINOR 8
#define PX_VERSION_PATCH 0
#define PX_VERSION_TEXT "0.8.0"

/* The version of the binary interface between modules and the library. A module with a different version is refused. */
#define PX_MODULE_ABI 1

#if defined(__GNUC__)
#define PX_API __attribute__ ((visibility ("default")))
#define PX_PRINTF(format_at, first_at) __attribute__ ((format (printf, format_at, first_at)))
#define PX_INLINE static __inline__ /* this spelling also works in C90 */
#else
#define PX_API
#define PX_PRINTF(format_at, first_at)
#define PX_INLINE static inline
#endif

/* Place a definition in a table that the linker builds. Code refers only to the bounds of the table, so the entries
 * must be protected from --gc-sections. */
#if defined(__has_attribute)
#if __has_attribute(retain)
#define PX_IN_SECTION(name) __attribute__ ((used, retain, section (name)))
#endif
#endif
#ifndef PX_IN_SECTION
#define PX_IN_SECTION(name) __attribute__ ((used, section (name)))
#endif

#endif
