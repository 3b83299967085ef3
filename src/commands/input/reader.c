/* Reads one source: the words of a list, or the lines or packets of a file. */
#include "commands/input/state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/slice.h"
#include "commands/protocol/protocol.h"

/* ---- bytes ------------------------------------------------------------------------------------ */

/* Convert UTF-16 into the decoder's buffer. Return 0 or the errno of iconv (). */
static int convert (decoder *of, char *units, size_t size)
{
    char *to = of->bytes;
    size_t n_free = sizeof of->bytes;
    const int error = iconv (of->utf16, &units, &size, &to, &n_free) == (size_t)-1 ? errno : 0;
    of->n_bytes = sizeof of->bytes - n_free;
    of->n_read = 0;
    return error;
}

/* Convert one character, and read no further, because the writer of a pipe may wait for its command. An unpaired
 * surrogate becomes U+FFFD. */
static void decode_character (decoder *of, FILE *file)
{
    char units[4];
    size_t size = 0;
    int error = EINVAL; /* the character is incomplete */
    while (error == EINVAL && size < sizeof units && fread_unlocked (units + size, 2, 1, file)) {
        size += 2;
        error = convert (of, units, size);
    }
    if (error && size)
        of->n_bytes = (size_t)(stpcpy (of->bytes, "\uFFFD") - of->bytes);
}

/* Consume a UTF-16 byte order mark. Other bytes stay in the decoder's buffer. */
static void read_mark (decoder *of, FILE *file)
{
    char mark[2];
    int byte;
    of->has_begun = true;
    while (of->n_bytes < sizeof mark && (byte = getc_unlocked (file)) != EOF) {
        of->bytes[of->n_bytes++] = (char)byte;
        if (byte < 0xfe)
            return;
    }
    if (!pxi_text_is_utf16 (of->bytes, of->n_bytes))
        return;
    iconv_t opened = iconv_open ("UTF-8", "UTF-16");
    if (opened == (iconv_t)-1) {
        of->error = errno;
        return;
    }
    of->utf16 = opened;
    convert (of, memcpy (mark, of->bytes, sizeof mark), sizeof mark);
}

/* Return the next byte of the decoded file, or EOF. */
static int decode_byte (decoder *of, FILE *file)
{
    if (!of->has_begun)
        read_mark (of, file);
    if (of->utf16 && of->n_read == of->n_bytes)
        decode_character (of, file);
    if (of->n_read < of->n_bytes)
        return (unsigned char)of->bytes[of->n_read++];
    return of->utf16 || of->error ? EOF : getc_unlocked (file);
}

static int read_byte (const sources *all, source *from)
{
    if (from->n_reread < from->peeked.size)
        return (unsigned char)from->peeked.bytes[from->n_reread++];
    int byte =
        all->plan.raw ? getc_unlocked (from->file) : decode_byte (&from->decoder, from->file);
    if (from == all->peeking && byte != EOF) {
        text_add (&from->peeked, &(char){(char)byte}, 1);
        from->n_reread++;
    }
    return byte;
}

/* ---- lines ------------------------------------------------------------------------------------ */

/* Drop what editors add: a byte order mark before the first line, and a CR after each line. */
static char *clean (source *from, char *line, size_t *size, bool is_whole)
{
    const bool is_first = from->line == 1;
    const size_t mark = is_first ? pxi_text_mark_size (line, *size) : 0;
    line += mark;
    *size -= mark;
    const bool has_cr = is_whole && *size && line[*size - 1] == '\r';
    if (is_first)
        from->crlf = has_cr;
    if (has_cr && (from->crlf || from->csv))
        line[--*size] = '\0';
    return line;
}

/* With -L, as in xargs, a line that ends with a blank continues on the next one. */
static bool continues (const sources *all, size_t size)
{
    return all->plan.record_lines && size &&
           (all->line[size - 1] == ' ' || all->line[size - 1] == '\t');
}

/* Return why a line cannot be an input; NULL = it can. */
static const char *check_line (const sources *all, const source *from, pxi_slice line, bool is_last,
                               bool is_quoted)
{
    if (from->line == 1 && sources_is_table (all) &&
        (!strncmp (line.at, "PK\3\4", 4) || !strncmp (line.at, "\xD0\xCF\x11\xE0", 4)))
        return "the file is a workbook or an archive, not text. Save the sheet as CSV";
    if (is_last && from->line == 1 && !all->plan.raw && memchr (line.at, '\r', line.size))
        return "the file has CR line endings without LF (the old Macintosh format). Save the file "
               "with LF line endings, or use -0";
    if (memchr (line.at, '\0', line.size))
        return "the line has a NUL byte. If NUL bytes separate the inputs, use -0; if the file is "
               "in UTF-16, save it as UTF-8";
    if (is_quoted)
        return "the line has a quote that is not closed";
    if (line.size > SOURCES_INPUT_MAX)
        return "the line is longer than 131071 bytes, the maximum size of a program's argument";
    return NULL;
}

sources_answer reader_next_line (sources *all, source *from, const char **line, char *why)
{
    int end = all->plan.raw ? (unsigned char)all->plan.end : '\n', byte;
    size_t size = 0;
    uint64_t n_extra_lines = 0;
    bool is_quoted = false, may_quote = true; /* a column of --csv */
    while ((byte = read_byte (all, from)) != EOF &&
           (byte != end || is_quoted || continues (all, size)) && size < sizeof all->line - 1) {
        n_extra_lines += byte == end;
        if (byte == end && !is_quoted)
            continue;
        all->line[size++] = (char)byte;
        bool is_quote = from->csv && byte == '"' && (is_quoted || may_quote);
        bool is_mark = !from->line && size == pxi_text_mark_size (all->line, size);
        is_quoted ^= is_quote;
        may_quote = is_quote || is_mark || byte == from->csv;
    }
    if (ferror (from->file)) {
        inputs_fail (why, "%s: %s", from->name, strerror (errno));
        return SOURCES_FAILED;
    }
    if (from->decoder.error) {
        inputs_fail (why, "%s: " PXI_UTF16_UNSUPPORTED, from->name, strerror (from->decoder.error));
        return SOURCES_FAILED;
    }
    if (byte == EOF && !size)
        return SOURCES_END;
    from->line += 1 + from->n_extra_lines;
    from->n_extra_lines = n_extra_lines;
    all->line[size] = '\0';
    *line = all->plan.raw ? all->line : clean (from, all->line, &size, byte == end);
    const char *fault = check_line (all, from, (pxi_slice){*line, size}, byte == EOF, is_quoted);
    if (!fault)
        return SOURCES_MORE;
    inputs_fail (why, "%s, line %llu: %s", from->name, (unsigned long long)from->line, fault);
    return SOURCES_FAILED;
}

/* ---- inputs ----------------------------------------------------------------------------------- */

sources_answer reader_next (sources *all, source *from, char **input, char *why)
{
    const char *found = NULL;
    if (from->words) {
        if (from->line == from->n_words)
            return SOURCES_END;
        found = from->words[from->line++];
    } else {
        sources_answer answer = reader_next_line (all, from, &found, why);
        if (answer != SOURCES_MORE)
            return answer;
    }
    bool is_held = all->plan.link || from >= all->sources + all->groups[0].n_sources;
    all->held_size += is_held && from->file ? strlen (found) + INPUT_OVERHEAD_SIZE : 0;
    if (all->held_size > all->held_size_max) {
        inputs_fail (
            why,
            "%s exceeds the memory limit of %zu MiB for inputs that cannot be streamed: give the "
            "longest list as the first source, and do not use --link",
            from->name ? from->name : "a source", all->held_size_max >> 20);
        return SOURCES_FAILED;
    }
    *input = strdup (found);
    if (*input)
        return SOURCES_MORE;
    inputs_fail (why, "%s", strerror (errno));
    return SOURCES_FAILED;
}

sources_answer reader_next_packet (source *from, inputs *next, char *why)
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
        inputs_fail (
            why,
            "%s, packet %llu: its size of %.1f MB exceeds the limit of %.1f MB. Check that each "
            "packet begins with its length, as four big-endian bytes",
            from->name, (unsigned long long)from->line, (double)(size - n) / 1e6,
            SOURCES_PACKET_MAX / 1e6);
    else
        inputs_fail (why, "%s, packet %llu: %s", from->name, (unsigned long long)from->line,
                     ferror (from->file) ? strerror (errno)
                                         : "the input ends in the middle of this packet");
    return SOURCES_FAILED;
}

uint64_t reader_count (const source *of, char end)
{
    char chunk[1 << 15], last = end;
    struct stat status;
    uint64_t n = 0;
    if (!of->file || of->decoder.utf16 || fstat (fileno (of->file), &status) != 0 ||
        !S_ISREG (status.st_mode) || status.st_size > INPUTS_SIZE_MAX)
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

void reader_close (source *of)
{
    if (of->file && of->file != stdin)
        fclose (of->file);
    if (of->decoder.utf16)
        iconv_close (of->decoder.utf16);
    inputs_free (&of->seen);
    free (of->peeked.bytes);
}
