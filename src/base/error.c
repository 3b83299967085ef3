/* Names and texts of px_err, from the one table in peerexec/error.h. */
#include "base/error.h"

#include <stdarg.h>

#include <peerexec/peer.h>

#include "base/print.h"

const char *px_err_text (px_err err)
{
    switch (err) {
#define TEXT_CASE(name, value, text)                                                               \
    case name:                                                                                     \
        return text;
        PX_ERRORS (TEXT_CASE)
#undef TEXT_CASE
    }
    return "unknown error code, probably from a newer release of peerexec";
}

const char *px_err_name (px_err err)
{
    switch (err) {
#define NAME_CASE(name, value, text)                                                               \
    case name:                                                                                     \
        return #name;
        PX_ERRORS (NAME_CASE)
#undef NAME_CASE
    }
    return "PX_E?";
}

bool pxi_err_is_known (px_err err)
{
    switch (err) {
#define KNOWN_CASE(name, value, text) case name:
        PX_ERRORS (KNOWN_CASE)
#undef KNOWN_CASE
        return true;
    }
    return false;
}

px_err pxi_fail (px_err err, char *why, const char *format, ...)
{
    if (why) {
        va_list arguments;
        va_start (arguments, format);
        pxi_format_list (why, PX_WHY_SIZE, format, arguments);
        va_end (arguments);
        pxi_print_plain (why);
    }
    return err;
}
