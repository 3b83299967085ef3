/* A group is a source with those that are linked to it. The groups count like the digits of a number: the last one
 * advances, and when it is through, it starts again and the one before it advances. */
#include "commands/input/sources.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/input/blocks.h"
#include "commands/input/columns.h"
#include "commands/input/dialect.h"
#include "commands/input/references.h"
#include "commands/protocol/protocol.h"
#include "commands/template/shell.h"

#define MARK "\xEF\xBB\xBF" /* the byte-order mark, in UTF-8 */
enum {
    MARK_SIZE = 3,
    HELD_SIZE_MAX = 1 << 30,
    OVERHEAD_SIZE = 48, /* of an input in memory: its pointer, and what malloc () adds */
    FILL_SIZE = 120000  /* bytes of a command of -X: it may be one word for a shell */
};

/* A list that people have saved. One in UTF-16 with a byte-order mark, as PowerShell and some editors write it, is read
 * as UTF-8. All others stay as they are, since names may have any encoding. Zeros: nothing was read yet. */
typedef struct list_file {
    bool begun, is_utf16, is_big; /* big: the first byte of two is the higher one */
    char left[4];                 /* bytes that were read ahead, or made of a character */
    unsigned n_left, next_left;
} list_file;

typedef struct source {
    const char *const *words; /* that are left; NULL = the source is a file */
    const char *name;         /* of the file */
    FILE *file;
    off_t start; /* offset of its first input */
    size_t n_words;
    list_file list;   /* how it is read, without -0 */
    uint64_t line;    /* of the last input; 0 = none was read */
    uint64_t n_inner; /* further lines of that input */
    bool crlf;        /* lines end with CR LF */
    char csv;         /* its separator, as in sources_plan */
    text peeked;      /* its first bytes, which were read to detect the dialect */
    size_t n_reread;  /* of them */
    uint64_t n_above; /* lines that were skipped above the table */
    bool linked;
    inputs seen;    /* --link: all so far */
    size_t n_again; /* and how many were given again */
} source;

typedef struct group {
    source *sources;
    size_t n_sources;
    /* n_sources inputs for each combination; of the first group only those of the last one */
    char **kept;
    size_t n_kept, room, at; /* combinations */
    bool ended;              /* all have been read */
} group;

struct sources {
    source sources[SOURCES_MAX];
    group groups[SOURCES_MAX];
    size_t n_sources, n_groups;
    sources_plan plan;
    bool begun;
    size_t held_size, held_size_max; /* bytes of the inputs that are needed again */
    blocks *blocks;                  /* NULL = none */
    source *peeking;                 /* the source whose dialect is being detected */
    inputs names;
    size_t n_columns; /* that each combination needs */
    bool is_loaded;   /* all combinations are in `loaded` */
    inputs loaded;
    size_t *order, n_order, n_taken; /* indexes of those combinations */
    inputs pool;                     /* -X: inputs that were read ahead */
    size_t n_given;                  /* of them */
    uint32_t n_spread;               /* commands that share them */
    size_t spread_take;              /* combinations of each */
    char line[SOURCES_INPUT_MAX + MARK_SIZE + sizeof "\r"];
};

__attribute__ ((format (printf, 2, 3))) static bool fail (char *why, const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (why, PX_WHY_SIZE, format, arguments);
    va_end (arguments);
    return false;
}

/* ---- the command line ------------------------------------------------------------------------- */

typedef struct separator {
    const char *text;
    bool files, linked;
} separator;

/* NULL: the word is none. */
static const separator *separator_of (const char *word)
{
    static const separator all[] = {
        {":::", false, false}, {":::+", false, true}, {"::::", true, false}, {"::::+", true, true}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (!strcmp (word, all[i].text))
            return &all[i];
    }
    return NULL;
}

size_t sources_n_command (const char *const *words)
{
    size_t n = 0;
    while (words[n] && !separator_of (words[n]))
        n++;
    return n;
}

static source *add_source (sources *all, bool linked, char *why)
{
    if (all->n_sources == SOURCES_MAX) {
        fail (why,
              "there are more than %d input sources (lists after :::, and files): combine some of "
              "them",
              SOURCES_MAX);
        return NULL;
    }
    source *added = &all->sources[all->n_sources++];
    added->linked = linked;
    added->csv = all->plan.csv;
    if ((!linked && !all->plan.link) || !all->n_groups)
        all->groups[all->n_groups++].sources = added;
    all->groups[all->n_groups - 1].n_sources++;
    return added;
}

static bool add_file (sources *all, const char *name, bool linked, char *why)
{
    bool standard = !strcmp (name, "-");
    for (size_t i = 0; standard && i < all->n_sources; i++) {
        if (all->sources[i].file == stdin)
            return fail (why, "standard input can be only one of the sources");
    }
    source *added = add_source (all, linked, why);
    if (!added)
        return false;
    added->name = standard ? "standard input" : name;
    added->file = standard ? stdin : fopen (name, "re");
    added->start = standard ? lseek (STDIN_FILENO, 0, SEEK_CUR) : 0;
    return added->file || fail (why, "%s: %s", name, strerror (errno));
}

static bool add_all (sources *all, const sources_plan *plan, char *why)
{
    const char *const *word = plan->words + sources_n_command (plan->words);
    for (size_t i = 0; i < plan->n_files; i++) {
        if (!add_file (all, plan->files[i], false, why))
            return false;
    }
    while (*word) {
        const separator *kind = separator_of (*word++);
        size_t n = sources_n_command (word);
        source *added = kind->files ? NULL : add_source (all, kind->linked, why);
        if (!kind->files && !added)
            return false;
        if (added) {
            added->words = word;
            added->n_words = n;
        }
        if (kind->files && !n)
            return fail (why, "%s: expected a file name after it", kind->text);
        for (size_t i = 0; kind->files && i < n; i++) {
            if (!add_file (all, word[i], kind->linked, why))
                return false;
        }
        word += n;
    }
    return all->n_sources || add_file (all, "-", false, why);
}

static bool has_file (const sources *all, const char *what, char *why)
{
    return (all->n_sources == 1 && all->sources[0].file) ||
           fail (why, "%s must come from a single file, or from standard input", what);
}

static bool is_table (const sources *all)
{
    return all->plan.columns || all->plan.csv;
}

/* Replace the inputs of whole combinations by their columns. */
static bool split_rows (const sources *all, inputs *rows, char *why)
{
    inputs made = {0};
    bool is_whole = true;
    for (size_t i = 0; i < rows->n && is_whole; i++)
        is_whole = columns_add (all->plan.columns, all->sources[i % all->n_sources].csv,
                                rows->items[i], &made, why);
    inputs_free (rows);
    *rows = made;
    return is_whole;
}

size_t sources_n_sources (const sources *all)
{
    return is_table (all) ? COLUMNS_MAX : all->n_sources;
}

size_t sources_n_inputs (const sources *all)
{
    if (is_table (all))
        return COLUMNS_MAX;
    return all->blocks ? 0 : all->plan.take * all->n_sources;
}

/* ---- bytes of a list -------------------------------------------------------------------------- */

enum {
    REPLACEMENT = 0xfffd,
    SURROGATES = 0xd800,
    LOW_SURROGATES = 0xdc00,
    SURROGATES_END = 0xe000
};

static int take_left (list_file *from)
{
    return (unsigned char)from->left[from->next_left++];
}

/* Return the next two bytes as a number; EOF = there are no two. */
static int read_unit (const list_file *of, FILE *file)
{
    int first = getc_unlocked (file), second = first == EOF ? EOF : getc_unlocked (file);
    if (second == EOF)
        return EOF;
    return of->is_big ? first << 8 | second : second << 8 | first;
}

/* Return the next character; EOF = the end. */
static int32_t read_character (const list_file *of, FILE *file)
{
    int unit = read_unit (of, file);
    if (unit < SURROGATES || unit >= SURROGATES_END)
        return unit;
    int low = unit < LOW_SURROGATES ? read_unit (of, file) : 0;
    if (low < LOW_SURROGATES || low >= SURROGATES_END)
        return REPLACEMENT;
    return 0x10000 + ((unit - SURROGATES) << 10) + (low - LOW_SURROGATES);
}

/* Keep a character as UTF-8. */
static void keep (list_file *in, uint32_t character)
{
    static const unsigned char heads[] = {0, 0, 0xc0, 0xe0, 0xf0};
    unsigned n = character < 0x80 ? 1 : character < 0x800 ? 2 : character < 0x10000 ? 3 : 4;
    in->n_left = n;
    in->next_left = 0;
    for (unsigned i = n - 1; i > 0; i--, character >>= 6)
        in->left[i] = (char)(0x80 | (character & 0x3f));
    in->left[0] = (char)(heads[n] | character);
}

/* Read the mark. Other bytes are kept. */
static void read_mark (list_file *in, FILE *file)
{
    int first = getc_unlocked (file);
    int second = first == 0xff || first == 0xfe ? getc_unlocked (file) : EOF;
    in->begun = true;
    in->is_big = first == 0xfe;
    in->is_utf16 = first + second == 0xff + 0xfe;
    if (in->is_utf16)
        return;
    if (first != EOF)
        in->left[in->n_left++] = (char)first;
    if (second != EOF)
        in->left[in->n_left++] = (char)second;
}

/* Return the next byte, or EOF. */
static int next_byte (list_file *of, FILE *file)
{
    if (!of->begun)
        read_mark (of, file);
    if (of->next_left < of->n_left)
        return take_left (of);
    if (!of->is_utf16)
        return getc_unlocked (file);
    int32_t character = read_character (of, file);
    if (character == EOF)
        return EOF;
    keep (of, (uint32_t)character);
    return take_left (of);
}

/* ---- one source ------------------------------------------------------------------------------- */

static int read_byte (const sources *all, source *from)
{
    if (from->n_reread < from->peeked.size)
        return (unsigned char)from->peeked.bytes[from->n_reread++];
    int byte = all->plan.raw ? getc_unlocked (from->file) : next_byte (&from->list, from->file);
    if (from == all->peeking && byte != EOF) {
        text_add (&from->peeked, &(char){(char)byte}, 1);
        from->n_reread++;
    }
    return byte;
}

static sources_answer complain (const source *from, const char *what, char *why)
{
    fail (why, "%s, line %llu: %s", from->name, (unsigned long long)from->line, what);
    return SOURCES_FAILED;
}

/* Drop what editors add: the mark in front of the first line, and a CR behind each line. */
static char *clean (source *from, char *line, size_t *size, bool is_whole)
{
    bool first = from->line == 1;
    if (first && *size >= MARK_SIZE && !memcmp (line, MARK, MARK_SIZE)) {
        line += MARK_SIZE;
        *size -= MARK_SIZE;
    }
    bool cr = is_whole && *size && line[*size - 1] == '\r';
    if (first)
        from->crlf = cr;
    if (cr && (from->crlf || from->csv))
        line[--*size] = '\0';
    return line;
}

/* With -L, as in xargs, a line that ends with a blank continues on the next one. */
static bool continues (const sources *all, size_t size)
{
    return all->plan.record_lines && size &&
           (all->line[size - 1] == ' ' || all->line[size - 1] == '\t');
}

/* Read up to the next LF or NUL byte. `line` is valid until the next call. */
static sources_answer read_line (sources *all, source *from, const char **line, char *why)
{
    int end = all->plan.raw ? (unsigned char)all->plan.end : '\n', byte;
    size_t size = 0;
    uint64_t n_inner = 0;
    bool is_quoted = false, may_quote = true; /* a column of --csv */
    while ((byte = read_byte (all, from)) != EOF &&
           (byte != end || is_quoted || continues (all, size)) && size < sizeof all->line - 1) {
        n_inner += byte == end;
        if (byte == end && !is_quoted)
            continue;
        all->line[size++] = (char)byte;
        bool is_quote = from->csv && byte == '"' && (is_quoted || may_quote);
        bool is_mark = !from->line && size == MARK_SIZE && !memcmp (all->line, MARK, MARK_SIZE);
        is_quoted ^= is_quote;
        may_quote = is_quote || is_mark || byte == from->csv;
    }
    if (ferror (from->file)) {
        fail (why, "%s: %s", from->name, strerror (errno));
        return SOURCES_FAILED;
    }
    if (byte == EOF && !size)
        return SOURCES_END;
    from->line += 1 + from->n_inner;
    from->n_inner = n_inner;
    all->line[size] = '\0';
    *line = all->plan.raw ? all->line : clean (from, all->line, &size, byte == end);
    if (from->line == 1 && is_table (all) &&
        (!strncmp (*line, "PK\3\4", 4) || !strncmp (*line, "\xD0\xCF\x11\xE0", 4)))
        return complain (
            from, "the file is a workbook or an archive, not text. Save the sheet as CSV", why);
    if (byte == EOF && from->line == 1 && !all->plan.raw && memchr (*line, '\r', size))
        return complain (
            from,
            "the file has CR line endings without LF (the old Macintosh format). Save the file "
            "with LF line endings, or use -0",
            why);
    if (memchr (*line, '\0', size))
        return complain (
            from,
            "the line has a NUL byte. If NUL bytes separate the inputs, use -0; if the file is "
            "in UTF-16, save it as UTF-8",
            why);
    if (is_quoted)
        return complain (from, "the line has a quote that is not closed", why);
    if (size > SOURCES_INPUT_MAX)
        return complain (
            from, "the line is longer than 131071 bytes, the maximum size of a program's argument",
            why);
    return SOURCES_MORE;
}

static sources_answer read_input (sources *all, source *from, char **input, char *why)
{
    const char *found = NULL;
    if (from->words) {
        if (!*from->words || separator_of (*from->words))
            return SOURCES_END;
        found = *from->words++;
        from->line++;
    } else {
        sources_answer answer = read_line (all, from, &found, why);
        if (answer != SOURCES_MORE)
            return answer;
    }
    bool is_held = all->plan.link || from >= all->sources + all->groups[0].n_sources;
    all->held_size += is_held && from->file ? strlen (found) + OVERHEAD_SIZE : 0;
    if (all->held_size > all->held_size_max) {
        fail (why,
              "%s exceeds the memory limit of %zu MiB for inputs that cannot be streamed: give the "
              "longest list as the first source, and do not use --link",
              from->name ? from->name : "a source", all->held_size_max >> 20);
        return SOURCES_FAILED;
    }
    *input = strdup (found);
    if (*input)
        return SOURCES_MORE;
    fail (why, "%s", strerror (errno));
    return SOURCES_FAILED;
}

/* ---- the beginning of a table ----------------------------------------------------------------- */

/* Go back to the first byte, and read `n` rows. Return the last one; NULL = none. */
static const char *reread (sources *all, source *from, size_t n, char csv)
{
    char why[PX_WHY_SIZE]; /* an error recurs when the row is read as an input */
    const char *line = NULL;
    from->n_reread = 0;
    from->line = from->n_inner = 0;
    from->csv = csv;
    while (n--) {
        if (read_line (all, from, &line, why) != SOURCES_MORE)
            return NULL;
    }
    return line;
}

static const char *peek (void *context, size_t row, char csv)
{
    sources *all = context;
    return reread (all, all->peeking, row + 1, csv);
}

/* Find the separator of each file, and skip what stands above its table. */
static bool detect_dialects (sources *all, char *why)
{
    if (!all->plan.references || all->blocks || all->plan.packets ||
        !(all->plan.csv || all->plan.header))
        return true;
    for (source *from = all->sources; from < all->sources + all->n_sources; from++) {
        char note[PX_WHY_SIZE];
        dialect found = {.plan = &all->plan, .peek = peek, .context = all};
        if (!from->file)
            continue;
        all->peeking = from;
        const bool is_usable = dialect_detect (&found, note);
        all->peeking = NULL;
        if (!is_usable || from->peeked.failed)
            return fail (why, "%s: %s", from->name, from->peeked.failed ? strerror (ENOMEM) : note);
        reread (all, from, found.n_skipped, found.csv);
        from->n_above = from->line + from->n_inner;
        if (*note) {
            pxi_format (why, PX_WHY_SIZE, "%s: %s", from->name, note);
            all->plan.warn (strdup (why));
        }
    }
    return true;
}

/* Names that were typed after ::: need no check, because the user sees them. */
static bool check_names (const sources *all, char *why)
{
    bool is_typed = !is_table (all);
    for (size_t i = 0; i < all->n_sources; i++)
        is_typed &= !all->sources[i].file;
    if (is_typed || !all->plan.references)
        return true;
    const bool is_usable = references_check (all->plan.references, &all->names, why);
    if (is_usable && *why)
        all->plan.warn (strdup (why));
    return is_usable;
}

/* Take the first input of each source, which is its name. */
static bool read_names (sources *all, char *why)
{
    all->names.items = calloc (all->n_sources, sizeof *all->names.items);
    if (!all->names.items)
        return fail (why, "%s", strerror (errno));
    for (size_t i = 0; i < all->n_sources; i++) {
        sources_answer answer = read_input (all, &all->sources[i], &all->names.items[i], why);
        if (answer == SOURCES_END)
            return fail (why, "input source %zu is empty, so it has no header for --header to use",
                         i + 1);
        if (answer == SOURCES_FAILED)
            return false;
        all->names.n++;
    }
    return (!is_table (all) || split_rows (all, &all->names, why)) && check_names (all, why);
}

/* Prepare a source that is not read line by line. */
static bool begin_whole (sources *all, const sources_plan *plan, char *why)
{
    if (plan->packets)
        return has_file (all, "the input of --packets", why);
    if (!plan->block_size)
        return true;
    if (!has_file (all, "the input of --pipe", why))
        return false;
    all->blocks = blocks_new (fileno (all->sources[0].file), plan->block_size, plan->block_lines);
    if (all->blocks && plan->record_lines)
        blocks_keep_records (all->blocks, plan->record_lines);
    return all->blocks || fail (why, "%s", strerror (errno));
}

sources *sources_new (const sources_plan *plan, char why[PX_WHY_SIZE])
{
    sources *all = calloc (1, sizeof *all);
    if (!all) {
        fail (why, "%s", strerror (errno));
        return NULL;
    }
    all->plan = *plan;
    all->held_size_max = inputs_size_max ();
    if (plan->take > SOURCES_TAKE_MAX)
        fail (why, "a command can take at most %d inputs", SOURCES_TAKE_MAX);
    else if (add_all (all, plan, why) && begin_whole (all, plan, why) &&
             detect_dialects (all, why) && (!plan->header || read_names (all, why)))
        return all;
    sources_free (&all);
    return NULL;
}

const inputs *sources_names (const sources *all)
{
    return &all->names;
}

/* ---- packets ---------------------------------------------------------------------------------- */

static sources_answer next_packet (source *from, inputs *next, char *why)
{
    char head[COMMAND_PACKET_HEAD];
    /* exit () of a newer glibc waits for the lock of each stream, and this read may never return. */
    size_t n = fread_unlocked (head, 1, sizeof head, from->file),
           size = n == sizeof head ? command_packet_size (head) : 0;
    if (!n && !ferror (from->file))
        return SOURCES_END;
    from->line++;
    char *packet = size && size <= SOURCES_PACKET_MAX ? malloc (size) : NULL;
    if (packet && fread_unlocked (packet + n, 1, size - n, from->file) == size - n) {
        memcpy (packet, head, n);
        next->block = packet;
        next->block_size = size;
        return SOURCES_MORE;
    }
    free (packet);
    if (size > SOURCES_PACKET_MAX)
        fail (why,
              "%s, packet %llu: its size of %.1f MB exceeds the limit of %.1f MB. Check that each "
              "packet begins with its length, as four big-endian bytes",
              from->name, (unsigned long long)from->line, (double)(size - n) / 1e6,
              SOURCES_PACKET_MAX / 1e6);
    else
        fail (why, "%s, packet %llu: %s", from->name, (unsigned long long)from->line,
              ferror (from->file) ? strerror (errno)
                                  : "the input ends in the middle of this packet");
    return SOURCES_FAILED;
}

/* ---- blocks ----------------------------------------------------------------------------------- */

static sources_answer next_block (sources *all, inputs *next, char *why)
{
    const char *cause;
    next->block = blocks_next (all->blocks, &next->block_size, &cause);
    if (cause)
        fail (why, "%s: %s", all->sources[0].name, cause);
    return next->block ? SOURCES_MORE : cause ? SOURCES_FAILED : SOURCES_END;
}

/* ---- groups ----------------------------------------------------------------------------------- */

static void forget (char **items, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free (items[i]);
        items[i] = NULL;
    }
}

static bool make_room (group *in, char *why)
{
    if (in->n_kept < in->room)
        return true;
    size_t room = 2 * in->room + 1;
    char **kept = reallocarray (in->kept, room * in->n_sources, sizeof *kept);
    if (!kept)
        return fail (why, "%s", strerror (errno));
    in->kept = kept;
    in->room = room;
    return true;
}

static bool push (inputs *to, const char *added, char *why)
{
    bool is_full = !(to->n & (to->n - 1)); /* there is room for a power of two */
    char **items =
        is_full ? reallocarray (to->items, to->n ? 2 * to->n : 1, sizeof *items) : to->items;
    to->items = items ? items : to->items;
    if (!items || !(items[to->n] = strdup (added)))
        return fail (why, "%s", strerror (errno));
    to->n++;
    return true;
}

/* Read an input of --link. A source that has ended begins again, as long as another one has not ended. */
static sources_answer read_again (sources *all, source *from, char **input, char *why)
{
    sources_answer answer = from->n_again ? SOURCES_END : read_input (all, from, input, why);
    if (answer == SOURCES_MORE && !push (&from->seen, *input, why)) {
        free (*input);
        return SOURCES_FAILED;
    }
    if (answer != SOURCES_END || !from->seen.n)
        return answer;
    const char *again = from->seen.items[from->n_again++ % from->seen.n];
    size_t n_ended = 0;
    for (size_t i = 0; i < all->n_sources; i++)
        n_ended += all->sources[i].n_again > 0;
    if (n_ended == all->n_sources)
        return SOURCES_END;
    *input = strdup (again);
    return *input || fail (why, "%s", strerror (errno)) ? SOURCES_MORE : SOURCES_FAILED;
}

/* Read an input from each source of the group. The group ends with the shortest. */
static sources_answer read_group (sources *all, group *in, char *why)
{
    if (in == all->groups && in->n_kept)
        forget (in->kept, in->n_kept-- * in->n_sources);
    if (!make_room (in, why))
        return SOURCES_FAILED;
    char **items = in->kept + in->n_kept * in->n_sources;
    for (size_t i = 0; i < in->n_sources; i++) {
        sources_answer answer =
            (all->plan.link ? read_again : read_input) (all, &in->sources[i], &items[i], why);
        if (answer == SOURCES_MORE)
            continue;
        forget (items, i);
        in->ended = true;
        return answer;
    }
    in->at = in->n_kept++;
    return SOURCES_MORE;
}

static sources_answer advance_group (sources *all, group *in, char *why)
{
    if (in->at + 1 < in->n_kept) {
        in->at++;
        return SOURCES_MORE;
    }
    return in->ended ? SOURCES_END : read_group (all, in, why);
}

static sources_answer begin (sources *all, char *why)
{
    sources_answer answer = SOURCES_MORE;
    all->begun = true;
    for (size_t i = 0; i < all->n_groups && answer == SOURCES_MORE; i++)
        answer = read_group (all, &all->groups[i], why);
    if (answer != SOURCES_MORE) /* without an input of one group there is no combination */
        all->n_groups = 0;
    return answer;
}

/* Go to the next combination. */
static sources_answer advance_groups (sources *all, char *why)
{
    if (!all->begun)
        return begin (all, why);
    for (size_t i = all->n_groups; i--;) {
        sources_answer answer = advance_group (all, &all->groups[i], why);
        if (answer != SOURCES_END)
            return answer;
        all->groups[i].at = 0;
    }
    all->n_groups = 0;
    return SOURCES_END;
}

/* ---- commands --------------------------------------------------------------------------------- */

static bool add_current (const sources *all, inputs *to, char *why)
{
    for (size_t i = 0; i < all->n_groups; i++) {
        const group *from = &all->groups[i];
        for (size_t k = 0; k < from->n_sources; k++) {
            if (!push (to, from->kept[from->at * from->n_sources + k], why))
                return false;
        }
    }
    return true;
}

static bool is_skipped (const sources *all, char *const *items, size_t n)
{
    while (n && !items[n - 1][strspn (items[n - 1], " \t\r\n")])
        n--;
    return all->plan.skips_blank && !n;
}

void sources_need_columns (sources *all, size_t n)
{
    size_t take = all->plan.take ? all->plan.take : 1;
    if (is_table (all))
        all->n_columns = pxi_max (all->n_columns, (n + take - 1) / take);
}

/* Fail if the current combination has too few columns, and name its line in each source. */
static bool has_columns (const sources *all, char *why)
{
    inputs row = {0};
    if (all->n_columns <= all->n_sources)
        return true;
    bool is_split = add_current (all, &row, why) && split_rows (all, &row, why);
    size_t n = row.n;
    bool is_enough = is_split && (n >= all->n_columns || is_skipped (all, row.items, n));
    inputs_free (&row);
    if (is_enough || !is_split)
        return is_enough;
    pxi_printer to = {why, PX_WHY_SIZE, 0};
    for (const group *in = all->groups; in < all->groups + all->n_groups; in++) {
        for (const source *from = in->sources; from < in->sources + in->n_sources; from++) {
            uint64_t line = in->ended ? in->at + 1 + from->n_above + all->plan.header : from->line;
            pxi_print (&to, "%s%s, %s %llu", from == all->sources ? "" : " with ",
                       from->name ? from->name : ":::", from->name ? "line" : "input",
                       (unsigned long long)line);
        }
    }
    pxi_print (
        &to,
        ": the row has %zu column%s, but the command uses column %zu. Check the row and --colsep",
        n, n == 1 ? "" : "s", all->n_columns);
    return false;
}

static sources_answer advance_checked (sources *all, char *why)
{
    sources_answer answer = advance_groups (all, why);
    return answer == SOURCES_MORE && !has_columns (all, why) ? SOURCES_FAILED : answer;
}

/* Read all combinations, and give them their order. */
static bool load (sources *all, char *why)
{
    sources_answer answer;
    uint64_t seed = pxi_clock_unix_ns ();
    while ((answer = advance_checked (all, why)) == SOURCES_MORE) {
        if (!add_current (all, &all->loaded, why))
            return false;
        for (size_t i = all->loaded.n - all->n_sources; i < all->loaded.n; i++)
            all->held_size += strlen (all->loaded.items[i]) + OVERHEAD_SIZE;
        if (all->held_size > all->held_size_max)
            return fail (why,
                         "--shuf, {##} and {0#} need all inputs in memory, but the inputs exceed "
                         "the limit of %zu MiB",
                         all->held_size_max >> 20);
    }
    if (answer == SOURCES_FAILED)
        return false;
    all->n_order = all->loaded.n / all->n_sources;
    if (!(all->order = calloc (all->n_order + 1, sizeof *all->order)))
        return fail (why, "%s", strerror (errno));
    for (size_t i = 0; i < all->n_order; i++) { /* Fisher-Yates */
        size_t other = all->plan.shuffles ? pxi_mix64 (seed + i) % (i + 1) : i;
        all->order[i] = all->order[other];
        all->order[other] = i;
    }
    return all->is_loaded = true;
}

bool sources_count (sources *all, uint64_t *n, char why[PX_WHY_SIZE])
{
    if (!all || all->blocks || all->plan.packets || all->plan.fill_places)
        return fail (why,
                     "{##} and {0#} cannot be combined with -X, -m, --pipe, --packets or --detach");
    if (!all->is_loaded && !load (all, why))
        return false;
    size_t take = all->plan.take ? all->plan.take : 1;
    *n = 0;
    for (size_t i = 0; i < all->n_order; i += take)
        *n += !is_skipped (all, all->loaded.items + i * all->n_sources,
                           pxi_min (take, all->n_order - i) * all->n_sources);
    return true;
}

/* 0 = unknown */
static uint64_t count_inputs (const source *of, char end)
{
    char chunk[1 << 15], last = end;
    struct stat status;
    uint64_t n = 0;
    if (!of->file || of->list.is_utf16 || fstat (fileno (of->file), &status) != 0 ||
        !S_ISREG (status.st_mode) || status.st_size > HELD_SIZE_MAX)
        return of->n_words;
    for (off_t at = of->start, size; at < status.st_size; at += size) {
        if ((size = pread (fileno (of->file), chunk, sizeof chunk, at)) <= 0)
            return 0;
        for (off_t i = 0; i < size; i++)
            n += chunk[i] == end;
        last = chunk[size - 1];
    }
    return n + (last != end);
}

uint64_t sources_total (const sources *all)
{
    const sources_plan *plan = &all->plan;
    uint64_t total = all->is_loaded ? all->n_order : all->n_groups != 0;
    if (all->blocks || plan->packets || plan->fill_places || plan->csv || plan->header ||
        plan->record_lines || plan->link)
        return 0;
    for (const group *in = all->groups; in < all->groups + all->n_groups; in++) {
        uint64_t n = UINT64_MAX;
        for (size_t i = 0; i < in->n_sources; i++)
            n = pxi_min (n, count_inputs (&in->sources[i], plan->raw ? plan->end : '\n'));
        if (__builtin_mul_overflow (total, n, &total))
            return 0;
    }
    return total && plan->take ? (total - 1) / plan->take + 1 : total;
}

/* Go to the next combination, in the order of the commands. */
static sources_answer advance (sources *all, char *why)
{
    if (all->plan.shuffles && !all->is_loaded && !load (all, why))
        return SOURCES_FAILED;
    if (!all->is_loaded)
        return advance_checked (all, why);
    return all->n_taken++ < all->n_order ? SOURCES_MORE : SOURCES_END;
}

static bool add_combination (const sources *all, inputs *to, char *why)
{
    for (size_t i = 0; all->is_loaded && i < all->n_sources; i++) {
        if (!push (to, all->loaded.items[all->order[all->n_taken - 1] * all->n_sources + i], why))
            return false;
    }
    return all->is_loaded || add_current (all, to, why);
}

void sources_spread (sources *all, uint32_t n_slots)
{
    all->n_spread = n_slots;
}

/* Return the bytes that a combination of the pool needs in a command. A shell gets four bytes for each quote. */
static size_t fill_size (const sources *all, size_t first)
{
    size_t size = 0;
    for (size_t i = first; i < first + all->n_sources; i++) {
        size += all->plan.fill_context + strlen ("'' ");
        for (const char *at = all->pool.items[i]; *at; at++)
            size += *at == '\'' ? 4 : 1;
    }
    return size * all->plan.fill_places;
}

/* Read enough for a command in each slot. If that is all, they share it evenly. */
static sources_answer fill_pool (sources *all, char *why)
{
    inputs *pool = &all->pool;
    size_t size = 0, n_slots = all->n_spread ? all->n_spread : 1;
    inputs_free (pool);
    all->n_given = 0;
    sources_answer answer = SOURCES_MORE;
    while (size < n_slots * FILL_SIZE && (answer = advance (all, why)) == SOURCES_MORE) {
        if (!add_combination (all, pool, why))
            return SOURCES_FAILED;
        size += fill_size (all, pool->n - all->n_sources);
    }
    all->spread_take = (pool->n / all->n_sources + n_slots - 1) / n_slots;
    return answer == SOURCES_END && pool->n ? SOURCES_MORE : answer;
}

static sources_answer next_filled (sources *all, inputs *next, char *why)
{
    sources_answer answer = all->n_given < all->pool.n ? SOURCES_MORE : fill_pool (all, why);
    size_t most = all->spread_take < all->plan.take ? all->spread_take : all->plan.take, size = 0;
    for (size_t n = 0; answer == SOURCES_MORE && n < most && all->n_given < all->pool.n; n++) {
        size += fill_size (all, all->n_given);
        if (n && size > FILL_SIZE)
            break;
        for (size_t i = 0; i < all->n_sources && answer == SOURCES_MORE; i++)
            answer = push (next, all->pool.items[all->n_given++], why) ? answer : SOURCES_FAILED;
    }
    if (answer == SOURCES_FAILED)
        inputs_free (next);
    return answer;
}

/* A program that stays gets one line for each task. */
static bool are_lines (const inputs *read, char *why)
{
    for (size_t i = 0; i < read->n; i++) {
        if (strchr (read->items[i], '\n'))
            return fail (why, "an input contains a newline, but a persistent worker reads one line "
                              "for each task: use --packets");
    }
    return true;
}

static sources_answer next_inputs (sources *all, inputs *next, char *why)
{
    *next = (inputs){0};
    sources_answer answer = SOURCES_MORE;
    if (all->blocks)
        return next_block (all, next, why);
    if (all->plan.packets)
        return next_packet (&all->sources[0], next, why);
    if (!all->plan.take)
        return advance (all, why);
    if (all->plan.fill_places)
        return next_filled (all, next, why);
    for (uint32_t i = 0; i < all->plan.take && answer == SOURCES_MORE; i++) {
        answer = advance (all, why);
        if (answer == SOURCES_MORE &&
            (!add_combination (all, next, why) || (all->plan.lines && !are_lines (next, why))))
            answer = SOURCES_FAILED;
    }
    if (answer == SOURCES_END && next->n)
        return SOURCES_MORE;
    if (answer == SOURCES_FAILED)
        inputs_free (next);
    return answer;
}

sources_answer sources_next (sources *all, inputs *next, char why[PX_WHY_SIZE])
{
    sources_answer answer = next_inputs (all, next, why);
    if (answer != SOURCES_MORE || !is_table (all) || split_rows (all, next, why))
        return answer;
    inputs_free (next);
    return SOURCES_FAILED;
}

size_t inputs_size (const inputs *of)
{
    size_t size = of->block_size + OVERHEAD_SIZE;
    for (size_t i = 0; i < of->n; i++)
        size += strlen (of->items[i]) + OVERHEAD_SIZE;
    return size;
}

size_t inputs_size_max (void)
{
    struct rlimit space = {.rlim_cur = RLIM_INFINITY};
    getrlimit (RLIMIT_AS, &space);
    uint64_t memory = (uint64_t)sysconf (_SC_PHYS_PAGES) * (uint64_t)sysconf (_SC_PAGESIZE);
    memory = pxi_min (pxi_min (memory, space.rlim_cur), pxi_cgroup_memory (&pxi_cgroup_own));
    return pxi_min (memory / 4, HELD_SIZE_MAX);
}

void inputs_free (inputs *of)
{
    forget (of->items, of->n);
    free (of->items);
    free (of->block);
    *of = (inputs){0};
}

void sources_free (sources **all)
{
    if (!*all)
        return;
    for (size_t i = 0; i < (*all)->n_sources; i++) {
        if ((*all)->sources[i].file && (*all)->sources[i].file != stdin)
            fclose ((*all)->sources[i].file);
        inputs_free (&(*all)->sources[i].seen);
        free ((*all)->sources[i].peeked.bytes);
    }
    for (size_t i = 0; i < SOURCES_MAX; i++) {
        group *of = &(*all)->groups[i];
        forget (of->kept, of->n_kept * of->n_sources);
        free (of->kept);
    }
    blocks_free (&(*all)->blocks);
    inputs_free (&(*all)->names);
    inputs_free (&(*all)->pool);
    inputs_free (&(*all)->loaded);
    free ((*all)->order);
    free (*all);
    *all = NULL;
}
