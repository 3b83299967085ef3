#include "commands/client/versions.h"

#include <string.h>

#include "base/print.h"
#include "cli/output.h"
#include "commands/protocol/system.h"

enum { HOSTS_NAMED = 3, PROGRAMS_NAMED = 24 };

void versions_add (versions *to, const char *host, const char *name)
{
    const bool is_font = !strcmp (name, SYSTEM_FONTS);
    to->has_fonts |= is_font;
    table_get (&to->hosts, host, 1);
    if (!is_font)
        table_get (&to->programs, name, 1);
}

static void print_keys (pxi_printer *to, const table *all, size_t n_max)
{
    size_t n = 0;
    TABLE_EACH (const char, item, all) {
        if (n < n_max)
            pxi_print (to, "%s%s", n ? ", " : "", table_key (item));
        n++;
    }
    if (n > n_max)
        pxi_print (to, " and %zu more", n - n_max);
}

bool versions_tell (versions *of)
{
    char line[2048];
    pxi_printer to = {line, sizeof line, 0};
    const size_t n = of->programs.n;
    const bool has_any = n || of->has_fonts;
    print_keys (&to, &of->hosts, HOSTS_NAMED);
    pxi_print (&to, " used %s%s",
               !of->has_fonts ? ""
               : n            ? "other fonts and "
                              : "other fonts",
               n > 1 ? "other versions of "
               : n   ? "another version of "
                     : "");
    print_keys (&to, &of->programs, PROGRAMS_NAMED);
    if (has_any)
        output_tell ("peer-run: warning: commands on %s, so their results may differ from local "
                     "ones; to use this host's software, add --software mine\n",
                     line);
    table_clear (&of->hosts);
    table_clear (&of->programs);
    of->has_fonts = false;
    return has_any;
}
