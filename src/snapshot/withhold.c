/* The kernel has put the first environment at the top of the main stack. */
#include "snapshot/withhold.h"

#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/number.h"
#include "base/secrets.h"
#include "snapshot/format.h"

void pxi_withhold_find (pxi_withheld *withheld)
{
    withheld->n = 0;
    for (char **at = environ; at && *at && withheld->n < PXI_WITHHELD_MAX; at++) {
        const size_t size = strcspn (*at, "=");
        if ((uintptr_t)*at > getauxval (AT_RANDOM) && (*at)[size] && size < PXI_PAGE / 2 - 1 &&
            pxi_variable_is_secret (*at))
            withheld->entries[withheld->n++] = at;
    }
}

/* The name also begins its page, for the message of a stop. */
bool pxi_withhold_redirect (pxi_withheld *withheld)
{
    const size_t size = withheld->n * 2 * PXI_PAGE;
    char *page = size
                     ? mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
                     : MAP_FAILED;
    withheld->traps = (pxi_extent){(uintptr_t)page, (uintptr_t)page + size};
    withheld->all_values = (pxi_extent){UINTPTR_MAX, 0};
    for (size_t i = 0; i < withheld->n; i++, page += 2 * (size_t)PXI_PAGE) {
        const char *entry = *withheld->entries[i];
        const size_t name_size = strcspn (entry, "=") + 1;
        if (page == MAP_FAILED || madvise (page + PXI_PAGE, PXI_PAGE, MADV_DONTDUMP) != 0)
            return false;
        memcpy (page, entry, name_size - 1);
        *withheld->entries[i] = memcpy (page + PXI_PAGE - name_size, entry, name_size);
        const pxi_extent value = {(uintptr_t)entry + name_size, (uintptr_t)entry + strlen (entry)};
        withheld->values[i] = value;
        withheld->is_erased[i] = false;
        withheld->all_values.begin = pxi_min (withheld->all_values.begin, value.begin);
        withheld->all_values.end = pxi_max (withheld->all_values.end, value.end);
    }
    return true;
}

/* Return the place of a value in the list, or the first unused one. */
static size_t place_in (const pxi_held *held, uintptr_t value)
{
    size_t at = 0;
    while (at < PXI_WITHHELD_MAX - 1 && held->values[at] && held->values[at] != value)
        at++;
    return at;
}

void pxi_withhold_search (const pxi_withheld *withheld, const void *bytes, size_t size,
                          pxi_held *held)
{
    const pxi_extent all = withheld->all_values;
    for (size_t at = 0; withheld->n && at < size; at += sizeof (uintptr_t)) {
        uintptr_t word;
        memcpy (&word, (const char *)bytes + at, sizeof word);
        for (size_t i = 0; word - all.begin < all.end - all.begin && i < withheld->n; i++) {
            const pxi_extent value = withheld->values[i];
            if (word >= value.begin && word < value.end)
                held->values[place_in (held, value.begin)] = value.begin;
        }
    }
}

static bool is_held (const pxi_held *held, pxi_extent value)
{
    return held->values[place_in (held, value.begin)] == value.begin;
}

void pxi_withhold_erase (pxi_withheld *withheld, const pxi_held *held, uintptr_t page,
                         uint8_t *copy)
{
    for (size_t i = 0; i < withheld->n; i++) {
        const uintptr_t begin = pxi_max (withheld->values[i].begin, page);
        const uintptr_t end = pxi_min (withheld->values[i].end, page + PXI_PAGE);
        if (begin < end && !is_held (held, withheld->values[i])) {
            memset (copy + (begin - page), 0, end - begin);
            withheld->is_erased[i] = true;
        }
    }
}

bool pxi_withhold_is_void (const pxi_withheld *withheld, const pxi_held *held)
{
    for (size_t i = 0; i < withheld->n; i++) {
        if (withheld->is_erased[i] && is_held (held, withheld->values[i]))
            return true;
    }
    return false;
}
