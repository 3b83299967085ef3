#ifndef PEEREXEC_VERSION_H
#define PEEREXEC_VERSION_H
#define PX_VERSION_MAJOR 0
#define PX_VERSION_MINOR 5
#define PX_VERSION_PATCH 0
#define PX_VERSION_TEXT "0.5.0"
#define PX_MODULE_ABI 1
#if defined(__GNUC__)
#define PX_API __attribute__ ((visibility ("default")))
#define PX_PRINTF(format_at, first_at) __attribute__ ((format (printf, format_at, first_at)))
#define PX_INLINE static __inline__
#else
#define PX_API
#define PX_PRINTF(format_at, first_at)
#define PX_INLINE static inline
#endif
#if defined(__has_attribute)
#if __has_attribute(retain)
#define PX_IN_SECTION(name) __attribute__ ((used, retain, section (name)))
#endif
#endif
#ifndef PX_IN_SECTION
#define PX_IN_SECTION(name) __attribute__ ((used, section (name)))
#endif
#endif
