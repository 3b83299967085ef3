/* Letters that look like digits are none, so that people can read an id aloud. */
#include "wire/id.h"

#include <ctype.h>
#include <string.h>

#include "base/error.h"

enum { DIGIT_BITS = 5, WORD_BITS = 64 };
__extension__ typedef unsigned __int128 wide;

static const char digits[] = "0123456789abcdefghjkmnpqrstvwxyz";

static void print (wide number, int n, char *text)
{
    for (text[n] = '\0'; n > 0; number >>= DIGIT_BITS)
        text[--n] = digits[(int)number & ((1 << DIGIT_BITS) - 1)];
}

/* Return false if the number has more than `n_bits` bits. All characters are digits. */
static bool read_digits (const char *text, int n, int n_bits, wide *number)
{
    for (int i = 0; i < n; i++) {
        if (*number >> (n_bits - DIGIT_BITS))
            return false;
        *number = *number << DIGIT_BITS |
                  (wide)(strchr (digits, tolower ((unsigned char)text[i])) - digits);
    }
    return true;
}

void pxi_id_print (pxi_job_id job, uint64_t secret, char text[PXI_ID_SIZE])
{
    print ((wide)job.origin << WORD_BITS | job.number, PXI_ID_NAME_DIGITS, text);
    if (secret)
        print (secret, PXI_ID_DIGITS - PXI_ID_NAME_DIGITS, text + PXI_ID_NAME_DIGITS);
}

static px_err check (const char *text, char *why)
{
    size_t size = strlen (text);
    if (!size)
        return pxi_fail (PX_EINVAL, why, "no id is given: peer-jobs lists the ids of jobs");
    for (const char *at = text; *at; at++) {
        if (!strchr (digits, tolower ((unsigned char)*at)))
            return pxi_fail (PX_EINVAL, why,
                             "not a job id: character %zu is invalid; an id consists of 0-9 and "
                             "a-z, without i, l, o and u",
                             (size_t)(at - text) + 1);
    }
    if (size != PXI_ID_NAME_DIGITS && size != PXI_ID_DIGITS)
        return pxi_fail (PX_EINVAL, why,
                         "not a job id: it has %zu character%s, but an id has %d, or %d if it "
                         "includes its secret part",
                         size, size == 1 ? "" : "s", PXI_ID_NAME_DIGITS, PXI_ID_DIGITS);
    return PX_OK;
}

px_err pxi_id_read (const char *text, pxi_job_id *job, uint64_t *secret, char *why)
{
    const int n_more = PXI_ID_DIGITS - PXI_ID_NAME_DIGITS;
    wide name = 0, last = 0;
    px_err err = check (text, why);
    if (err != PX_OK)
        return err;
    if (!read_digits (text, PXI_ID_NAME_DIGITS, 2 * WORD_BITS, &name) ||
        (text[PXI_ID_NAME_DIGITS] &&
         !read_digits (text + PXI_ID_NAME_DIGITS, n_more, WORD_BITS, &last)))
        return pxi_fail (
            PX_EINVAL, why,
            "not a job id: its value is out of range; peer-jobs lists the ids of jobs");
    *job = (pxi_job_id){.origin = (uint64_t)(name >> WORD_BITS), .number = (uint64_t)name};
    *secret = (uint64_t)last;
    return PX_OK;
}
