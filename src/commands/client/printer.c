#include "commands/client/printer.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "commands/support/text.h"
#include "cli/output.h"

typedef struct spool {
    int fd; /* -1 = there is none */
    off_t size;
} spool;

static bool open_file (spool *of)
{
    char path[PATH_MAX];
    const char *folder = getenv ("TMPDIR");
    if (of->fd >= 0)
        return true;
    if (snprintf (path, sizeof path, "%s/peer-run-XXXXXX", folder && *folder ? folder : "/tmp") >=
        PATH_MAX)
        return errno = ENAMETOOLONG, false;
    of->fd = mkostemp (path, O_CLOEXEC);
    if (of->fd >= 0)
        unlink (path);
    return of->fd >= 0;
}

static bool spool_put (spool *to, const void *bytes, size_t size, off_t *at)
{
    if (!open_file (to) || lseek (to->fd, to->size, SEEK_SET) < 0 ||
        !pxi_file_write (to->fd, bytes, size) || !pxi_file_flush (to->fd))
        return false;
    *at = to->size;
    to->size += (off_t)size;
    return true;
}

static void *spool_get (spool *from, off_t at, size_t size)
{
    char *bytes = malloc (size);
    ssize_t n = bytes ? pxi_file_read_at (from->fd, bytes, size, at) : -1;
    if (n == (ssize_t)size)
        return bytes;
    int error = n < 0 ? errno : EIO;
    free (bytes);
    errno = error;
    return NULL;
}

/* The output of a command, which waits for its turn. */
typedef struct output {
    uint64_t number;
    char *tag, *head;               /* NULL = none */
    size_t output_size, error_size; /* of standard output, and of standard error behind it */
    char *memory;                   /* NULL = it is in the spool */
    const char *bytes;              /* in the memory */
    off_t at;                       /* in the spool */
    struct output *next;
} output;

struct printer {
    output *first; /* by number */
    output *added; /* last */
    template *tag; /* NULL = none */
    size_t n_bytes,
        n_bytes_max; /* of outputs in memory; from the maximum on, they go to the spool */
    spool spool;
};

printer *printer_new (const char *tag, size_t n_inputs, size_t n_bytes_max, char why[PX_WHY_SIZE])
{
    printer *made = calloc (1, sizeof *made);
    if (made) {
        made->n_bytes_max = n_bytes_max;
        made->spool.fd = -1;
    }
    if (!made)
        snprintf (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    else if (!tag || (made->tag = template_text (tag, n_inputs, why)))
        return made;
    printer_free (&made);
    return NULL;
}

static size_t size_of (const output *of)
{
    return of->output_size + of->error_size;
}

/* If the spool takes no more, the output stays in memory. */
static void spill (printer *in, output *spilled)
{
    if (in->n_bytes <= in->n_bytes_max || !size_of (spilled) ||
        !spool_put (&in->spool, spilled->bytes, size_of (spilled), &spilled->at))
        return;
    in->n_bytes -= size_of (spilled);
    free (spilled->memory);
    spilled->memory = NULL;
}

static output *make_output (const template *tag, const template_values *of, const fleet_end *end)
{
    output *made = calloc (1, sizeof *made);
    char *filled = tag ? template_fill_text (tag, of) : NULL;
    if (!made || (tag && !filled)) {
        free (made);
        free (filled);
        return NULL;
    }
    *made =
        (output){.number = of->number, .tag = filled, .memory = end->memory, .bytes = end->output};
    if (end->result) { /* standard error follows standard output */
        made->output_size = end->result->output_size;
        made->error_size = end->result->error_size;
    }
    return made;
}

bool printer_add (printer *to, const template_values *of, const fleet_end *end)
{
    output **place = &to->first, *added = make_output (to->tag, of, end);
    if (!added)
        return false;
    while (*place && (*place)->number < of->number)
        place = &(*place)->next;
    added->next = *place;
    *place = to->added = added;
    to->n_bytes += size_of (added);
    spill (to, added);
    return true;
}

void printer_head (printer *to, char *line)
{
    to->added->head = line;
}

static void write_lines (FILE *to, const char *tag, const char *bytes, size_t size)
{
    while (size) {
        const char *end = memchr (bytes, '\n', size);
        size_t length = end ? (size_t)(end - bytes) + 1 : size;
        fprintf (to, "%s\t", tag);
        fwrite (bytes, 1, length, to);
        bytes += length;
        size -= length;
    }
}

static void write_output (FILE *to, const char *tag, const char *bytes, size_t size)
{
    if (tag)
        write_lines (to, tag, bytes, size);
    else if (size)
        fwrite (bytes, 1, size, to);
}

bool printer_print_now (printer *to, const template_values *of, FILE *stream, const char *bytes,
                        size_t size)
{
    char *tag = to->tag ? template_fill_text (to->tag, of) : NULL;
    write_output (stream, tag, bytes, size);
    free (tag);
    return output_flush (stream);
}

/* Have the output in memory. */
static bool load (printer *in, output *loaded)
{
    if (loaded->memory || !size_of (loaded))
        return true;
    loaded->memory = spool_get (&in->spool, loaded->at, size_of (loaded));
    loaded->bytes = loaded->memory;
    in->n_bytes += loaded->memory ? size_of (loaded) : 0;
    return loaded->memory != NULL;
}

static bool print (printer *in, output *printed)
{
    if (!load (in, printed))
        return false;
    if (printed->head)
        puts (printed->head);
    write_output (stdout, printed->tag, printed->bytes, printed->output_size);
    bool is_written = output_flush (stdout);
    int error = errno;
    write_output (stderr, printed->tag, printed->bytes + printed->output_size, printed->error_size);
    bool is_told = output_flush (stderr);
    errno = is_written ? errno : error;
    return is_written && is_told;
}

static void drop_first (printer *in)
{
    output *dropped = in->first;
    in->first = dropped->next;
    in->n_bytes -= dropped->memory ? size_of (dropped) : 0;
    free (dropped->memory);
    free (dropped->tag);
    free (dropped->head);
    free (dropped);
}

bool printer_print (printer *of, uint64_t below)
{
    int error = 0;
    while (of->first && of->first->number < below) {
        if (!print (of, of->first))
            error = errno;
        drop_first (of);
    }
    if (!of->first && of->spool.size && ftruncate (of->spool.fd, 0) == 0)
        of->spool.size = 0;
    errno = error;
    return !error;
}

void printer_free (printer **of)
{
    while (*of && (*of)->first)
        drop_first (*of);
    if (*of) {
        template_free (&(*of)->tag);
        if ((*of)->spool.fd >= 0)
            close ((*of)->spool.fd);
    }
    free (*of);
    *of = NULL;
}

/* ---- files ------------------------------------------------------------------------------------ */

enum { NAME_BYTES_MAX = 230, NUMBER_SIZE = 24 }; /* of 255, so that a number and an ending fit */

struct results {
    template *name;
    bool is_plain; /* without places for inputs */
    const inputs *names;
    size_t n_sources;
};

results *results_new (const char *name, const inputs *names, size_t n_sources, size_t n_inputs,
                      char why[PX_WHY_SIZE])
{
    static const char *const tables[] = {".csv", ".tsv", ".json"};
    size_t size = strlen (name);
    for (size_t i = 0; i < sizeof tables / sizeof *tables; i++) {
        size_t ending = strlen (tables[i]);
        if (size < ending || strcmp (name + size - ending, tables[i]))
            continue;
        snprintf (why, PX_WHY_SIZE,
                  "%s: expected a directory; for results in a table, use --joblog or --json", name);
        return NULL;
    }
    results *made = calloc (1, sizeof *made);
    if (!made) {
        snprintf (why, PX_WHY_SIZE, "%s", strerror (errno));
        return NULL;
    }
    made->name = template_text (name, n_inputs, why);
    made->names = names;
    made->n_sources = n_sources;
    made->is_plain = made->name && !template_has_places (made->name);
    if (!made->name)
        results_free (&made);
    return made;
}

void results_free (results **of)
{
    if (*of)
        template_free (&(*of)->name);
    free (*of);
    *of = NULL;
}

static void add_number (text *to, uint64_t number)
{
    char digits[NUMBER_SIZE];
    text_add (to, digits, (size_t)snprintf (digits, sizeof digits, "%" PRIu64, number));
}

/* Add the name of an input's folder. */
static void add_input (text *to, const char *input, uint64_t number)
{
    static const char escaped[] = "\\/\t", letters[] = "\\_t";
    size_t begin = to->size;
    if (!*input)
        text_add (to, "\\0", 2);
    if (!strcmp (input, ".") || !strcmp (input, ".."))
        text_add (to, "\\", 1);
    for (; *input; input++) {
        const char *found = strchr (escaped, *input);
        if (to->size - begin > NAME_BYTES_MAX) {
            text_add (to, "\\", 1);
            add_number (to, number);
            return;
        }
        text_add (to, "\\", found != NULL);
        text_add (to, found ? &letters[found - escaped] : input, 1);
    }
}

/* Return where the files of a command begin: a folder with its slash, or the name of the output. The caller frees it.
 * NULL: out of memory. */
static char *place_of (const results *in, const template_values *of)
{
    char *name = template_fill_text (in->name, of);
    text place = {0};
    if (!name)
        return NULL;
    text_add (&place, name, strlen (name));
    free (name);
    for (size_t i = 0; in->is_plain && i < of->n_inputs; i++) {
        text_add (&place, "/", 1);
        size_t source = i % in->n_sources;
        if (source < in->names->n)
            add_input (&place, in->names->items[source], of->number);
        else
            add_number (&place, source + 1);
        text_add (&place, "/", 1);
        add_input (&place, of->inputs[i], of->number);
    }
    if (in->is_plain && !of->n_inputs) {
        text_add (&place, "/", 1);
        add_number (&place, of->number);
    }
    text_add (&place, "/", in->is_plain);
    return text_end (&place);
}

typedef enum kind { KIND_OUTPUT, KIND_ERRORS, KIND_NUMBER } kind;

/* Return the path of a file. The caller frees it. NULL: out of memory. */
static char *path_of (const char *place, kind which)
{
    static const char *const names[] = {"stdout", "stderr", "seq"}, *const endings[] = {"", ".err",
                                                                                        ".seq"};
    bool is_folder = *place && place[strlen (place) - 1] == '/';
    char *path;
    return asprintf (&path, "%s%s", place, is_folder ? names[which] : endings[which]) < 0 ? NULL
                                                                                          : path;
}

/* Make the folder in which the files lie. */
static bool make_folder (const char *place)
{
    const char *slash = strrchr (place, '/');
    if (!slash || slash == place)
        return true;
    char *folder = strndup (place, (size_t)(slash - place));
    bool is_made = folder && pxi_folder_make (folder, 0777, 0777);
    free (folder);
    return is_made;
}

/* Return true if a file already has these bytes, and give it the current time. That saves the sync of a replacement. */
static bool touch_if_equal (const char *path, const char *bytes, size_t size)
{
    struct stat status;
    if (!size || stat (path, &status) != 0 || !S_ISREG (status.st_mode) ||
        (size_t)status.st_size != size)
        return false;
    const int fd = open (path, O_RDONLY | O_CLOEXEC);
    pxi_bytes *found = fd >= 0 ? pxi_file_bytes (fd, size, 0) : NULL;
    const bool is_kept =
        found && memcmp (pxi_bytes_data (found), bytes, size) == 0 && futimens (fd, NULL) == 0;
    pxi_bytes_release (found);
    pxi_descriptor_close (fd);
    return is_kept;
}

static bool write_one (const char *place, kind which, const char *bytes, size_t size)
{
    char *path = path_of (place, which);
    const pxi_file_rule rule = which == KIND_NUMBER ? PXI_FILE_UNSYNCED : PXI_FILE_USUAL;
    bool is_written =
        path && (touch_if_equal (path, bytes, size) || pxi_file_put (path, bytes, size, rule));
    free (path);
    return is_written;
}

bool results_begin (const results *to)
{
    char *place = to->is_plain ? template_fill_text (to->name, &(template_values){0}) : NULL;
    bool is_made = !to->is_plain || (place && pxi_folder_make (place, 0777, 0777));
    free (place);
    return is_made;
}

bool results_add (const results *to, const template_values *of, const fleet_end *end)
{
    char number[NUMBER_SIZE], *place = place_of (to, of);
    int size = snprintf (number, sizeof number, "%" PRIu64, of->number);
    bool is_written = place && make_folder (place) &&
                      write_one (place, KIND_OUTPUT, end->output, end->result->output_size) &&
                      write_one (place, KIND_ERRORS, end->errors, end->result->error_size) &&
                      write_one (place, KIND_NUMBER, number, (size_t)size);
    free (place);
    return is_written;
}

/* Return false if a file is missing, or if it is empty or begins with a NUL byte, as after a power cut. */
static bool has_number (const char *path)
{
    char first = '\0';
    const int fd = open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    const bool has_any = fd >= 0 ? pxi_file_read_at (fd, &first, 1, 0) == 1 && first
                                 : errno == EACCES && access (path, F_OK) == 0;
    pxi_descriptor_close (fd);
    return has_any;
}

bool results_have (const results *all, const template_values *of)
{
    char *place = place_of (all, of), *path = place ? path_of (place, KIND_NUMBER) : NULL;
    bool is_there = path && has_number (path);
    free (path);
    free (place);
    return is_there;
}
