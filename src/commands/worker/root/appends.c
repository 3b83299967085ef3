/* Looks at the size of a file that the command only appends to. A program may look in order to write a header line into
 * an empty file, so the file must then be empty at the commit if and only if it was (SAW_EMPTINESS).
 *
 * But Python looks in every open (), and all commands that begin with a new log would conflict. A look at an empty file
 * is settled like any read (refresh.c) if it precedes the command's writes: commands that start together under xargs
 * can all find the file empty. That would excuse a second header, too, which no user wants. So the look stays binding
 * if what the command writes first may be a header. */
#include <ctype.h>
#include <string.h>

#include "base/digest.h"
#include "commands/worker/root/state.h"

static fact *fact_before (const node *file)
{
    return file->overwritten ? file->overwritten : file->fact;
}

/* The creation of the file itself hides nothing from other commands that append to it. */
static bool can_settle (vroot *in, const node *file, fact *before)
{
    return !before->state.size && !before->n_lookups && in->view.n_writes == file->is_new &&
           refresh_holds_now (in, before);
}

bool appends_note_look (vroot *in, const node *file)
{
    fact *before = fact_before (file);
    if (!before || !file->has_change || !file->only_appends || file->dirty != NOWHERE ||
        in->plan.is_once)
        return false;
    before->saw |= SAW_EMPTINESS;
    if (!before->n_lookups)
        refresh_pin (in, before); /* a refresh would forget the look */
    if (before->size_look != SIZE_IS_BINDING)
        before->size_look = can_settle (in, file, before) ? SIZE_IS_SETTLED : SIZE_IS_BINDING;
    return before->size_look == SIZE_IS_SETTLED;
}

/* Return true for one line of text. A comment, a byte order mark and a line with further data may all be headers. */
static bool is_log_entry (const char *bytes, size_t size)
{
    return size && size <= FIRST_LINE_MAX && isascii (*bytes) && *bytes != '#' &&
           memchr (bytes, '\n', size) == bytes + size - 1;
}

void appends_note_write (const node *file, const char *bytes, size_t size)
{
    fact *before = fact_before (file);
    if (!before || before->size_look != SIZE_IS_SETTLED || file->dirty != NOWHERE)
        return;
    if (is_log_entry (bytes, size))
        before->first_line = (first_line){size, pxi_checksum (bytes, size)};
    else
        before->size_look = SIZE_IS_BINDING;
}

void appends_describe (const vroot *in, const fact *of, record *saw)
{
    if (!(saw->flags & SAW_EMPTINESS) || of->size_look != SIZE_IS_SETTLED || in->view.has_locked)
        return;
    saw->bytes = &of->first_line;
    saw->size = sizeof of->first_line;
}
