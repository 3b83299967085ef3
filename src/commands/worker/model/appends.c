/* Looks at the size of a file that the command only appends to. Other commands append too, so the size that it sees is
 * not the final one. The kernel also derives the file position from that size, and does not report lseek (SEEK_CUR).
 *
 * The size must be exact, so that the file joins the read set, if the command can rely on it:
 *
 * - It looks or appends under a lock, or with -j 1, unless the program is known to make no use of the size.
 * - It looks again after its own write.
 *
 * Libraries look in every open (), and a program may do so in order to write a header line into an empty file. After
 * any other look, the file must therefore be empty at the commit if and only if it was (SAW_EMPTINESS).
 *
 * But then all commands that begin with a new log would conflict. A look at an empty file is settled like any read
 * (refresh.c) if it precedes the command's writes: commands that start together under xargs can all find the file
 * empty. That would excuse a second header, too, which no user wants. So the look stays binding if what the command
 * writes first may be a header. */
#include <string.h>

#include "base/digest.h"
#include "commands/worker/model/state.h"

static fact *fact_before (const node *file)
{
    return file->overwritten ? file->overwritten : file->fact;
}

/* ---- exact sizes ------------------------------------------------------------------------------ */

/* Programs whose output does not depend on the size of the file that they write to, or on their position in it. A shell
 * can test whether the file is empty. */
#define FILTERS                                                                                    \
    "cat|cut|date|echo|gawk|grep|head|hostname|mawk|paste|printf|sed|seq|sort|tail|tee|tr|uniq|wc"
#define INDIFFERENT "@(bash|dash|" FILTERS ")"

enum { LOCK_BYTES_MAX = 64, LOCK_NAMES_MAX = 2 }; /* a lock may hold the pid of its owner */

bool appends_is_for_lock (const file_model *in, int flags)
{
    return !(flags & (O_ACCMODE | O_TRUNC | O_EXCL)) && in->feeder->caller_is (in, "flock");
}

/* A file without a fact was opened in an earlier transaction, or has been published. */
bool appends_is_watched (const node *file)
{
    const fact *before = fact_before (file);
    if (!S_ISREG (file->state.mode) || !file->only_appends ||
        ((file->flags & FILE_IS_UNVALIDATED) && !file->is_published))
        return false;
    return before ? (file->has_change || file->is_lock_target) && !before->n_lookups
                  : file->origin && file->n_open && !file->is_read && !file->is_consulted;
}

static void bind_size (file_model *in, node *file)
{
    if (file->is_published)
        live_note_read (in, file);
    else if (!fact_before (file))
        file->is_read = true; /* see tree_is_held () */
    tree_observe (file, 0);
}

/* Note that the caller can know the size. A command that cannot start again is not failed on that suspicion alone. */
static void show_size (file_model *in, node *file)
{
    const bool is_exact = (in->view.turn & TURN_IS_ORDERED) || locks_may_guard (in, file);
    if (in->plan.is_once || file->is_published ||
        (!is_exact && (!in->view.is_guarded || file->size_shown == in->n_nodes)) ||
        in->feeder->caller_is (in, INDIFFERENT))
        return;
    if (is_exact)
        bind_size (in, file);
    else
        in->view.size_shown = file->size_shown = in->n_nodes;
}

/* Return true for a look that no library makes by itself. The C library examines standard output at its first use. */
static bool is_deliberate (const file_model *in, const node *file, bool is_seek)
{
    if (in->caller != file->appender)
        return is_seek && !file->was_opened_under_lock && locks_may_guard (in, file);
    return is_seek || in->feeder->caller_does (in, CALLER_USES_OWN_DESCRIPTOR);
}

void appends_note_open (const file_model *in, node *file)
{
    file->appender = 0;
    file->was_opened_under_lock = locks_may_guard (in, file);
}

/* Only its removal shows that a new name was a lock. Temporary files are private, or have data. */
void appends_note_removal (file_model *in, const node *removed)
{
    const bool is_small = S_ISDIR (removed->state.mode) ? removed->names.n <= LOCK_NAMES_MAX
                                                        : removed->state.size <= LOCK_BYTES_MAX;
    if (in->view.size_shown < removed->number || !is_small ||
        !(removed->is_locked || (removed->is_exclusive && (removed->state.mode & 077))))
        return;
    PXI_LIST_EACH_OF (node, at, in_model, &in->nodes) {
        if (at->size_shown >= removed->number && appends_is_watched (at))
            bind_size (in, at);
    }
}

/* ---- emptiness -------------------------------------------------------------------------------- */

/* A comment, a byte order mark and a line with further data may all be headers. */
first_line appends_first_line (const char *bytes, size_t size)
{
    if (!size || size > FIRST_LINE_MAX || memchr (bytes, '\n', size) != bytes + size - 1 ||
        strchr ("#\xfe\xff", *bytes) || !strncmp (bytes, "\xef\xbb\xbf", 3))
        return (first_line){0};
    return (first_line){size, pxi_checksum (bytes, size)};
}

/* The creation of the file itself hides nothing from other commands that append to it. */
static bool can_settle (file_model *in, const node *file, fact *before)
{
    return !before->state.size && !before->n_lookups && in->view.n_writes == file->is_new &&
           refresh_holds_now (in, before);
}

static void note_emptiness (file_model *in, const node *file)
{
    fact *before = fact_before (file);
    if (!before || !file->has_change || !file->only_appends || file->dirty != NOWHERE ||
        in->plan.is_once || (!before->n_lookups && in->feeder->caller_is (in, "@(" FILTERS ")")))
        return;
    before->saw |= SAW_EMPTINESS;
    if (!before->n_lookups)
        refresh_pin (in, before); /* a refresh would forget the look */
    if (before->size_look != SIZE_IS_BINDING)
        before->size_look = can_settle (in, file, before) ? SIZE_IS_SETTLED : SIZE_IS_BINDING;
}

void appends_note_look (file_model *in, node *file, bool is_seek)
{
    const bool is_unwritten = fact_before (file) && !file->has_change;
    if (appends_is_watched (file) && (is_unwritten || (is_deliberate (in, file, is_seek) &&
                                                       !in->feeder->caller_is (in, INDIFFERENT))))
        bind_size (in, file);
    if (appends_is_watched (file))
        show_size (in, file);
    note_emptiness (in, file);
}

void appends_note_write (file_model *in, node *file, const char *bytes, size_t size)
{
    fact *before = fact_before (file);
    file->appender = in->caller;
    if (appends_is_watched (file))
        show_size (in, file);
    if (!before || before->size_look != SIZE_IS_SETTLED || file->dirty != NOWHERE)
        return;
    before->first_line = appends_first_line (bytes, size);
    if (!before->first_line.size)
        before->size_look = SIZE_IS_BINDING;
}

/* A feeder of copies sees neither which lock guards which file, nor whether a program asks for its position. */
bool appends_need_size (const file_model *in)
{
    return in->view.has_locked && in->plan.ask && !in->plan.is_once;
}

void appends_note_unseen (const file_model *in, fact *before, bool has_looked, first_line first)
{
    if (in->plan.is_once && !has_looked)
        return;
    before->saw |= SAW_EMPTINESS | (in->plan.ask && !in->plan.is_once ? SAW_SIZE : 0);
    before->first_line = first;
    before->size_look = first.size && !has_looked ? SIZE_IS_SETTLED : SIZE_IS_BINDING;
}

void appends_describe (const file_model *in, const fact *of, record *saw)
{
    if (!(saw->flags & SAW_EMPTINESS) || of->size_look != SIZE_IS_SETTLED || appends_need_size (in))
        return;
    saw->bytes = &of->first_line;
    saw->size = sizeof of->first_line;
}
