/* Packing a kernel's source with its headers (device/source.h).
 *
 * Every directive is followed, whatever conditions surround it, since only the device's compiler can evaluate those.
 * The files stay separate, so include guards, `#pragma once` and cycles work as they do with the originals. A header is
 * searched as PoCL does it: beside the file that names it in quotes, in the current directory, and by the options -I.
 *
 * A directive whose file does not exist here stays as it is: it is for the host's compiler, or names a header of the
 * driver. A name that macros spell is understood if each of them has one definition. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/kernel.h>
#include <peerexec/typed.h>

#include "base/error.h"
#include "base/file.h"
#include "base/text.h"
#include "device/source.h"
#include "device/tokens.h"

enum { FILES_MAX = 4096, BYTES_MAX = 32 << 20, EXPANSIONS_MAX = 256 };
#define SPACES " \t\r\n"

typedef struct source_file {
    char *path; /* NULL = the source is a string */
    pxi_bytes *bytes;
    const char *text;
    size_t size, first_token, end_token;
    dev_t device;
    ino_t inode;
} source_file;

typedef struct packing {
    const pxi_source *source;
    pxi_tokens tokens;
    uint32_t flags, n_files;
    size_t n_bytes;
    char *why;
    source_file files[FILES_MAX]; /* the source, then its headers */
} packing;

/* ---- files ----------------------------------------------------------------------------------- */

static px_err add_text (packing *all, source_file file)
{
    const size_t mark = pxi_text_mark_size (file.text, file.size);
    file.text += mark;
    file.size -= mark;
    file.first_token = all->tokens.n;
    pxi_tokens_add_source (&all->tokens, file.text, file.size);
    file.end_token = all->tokens.n;
    all->files[all->n_files++] = file;
    all->n_bytes += file.size;
    if (all->tokens.failed || (file.bytes && !file.path))
        return PX_ENOMEM;
    return memchr (file.text, '\0', file.size)
               ? pxi_fail (PX_EINVAL, all->why,
                           "%s contains zero bytes, as UTF-16 does: save it as UTF-8", file.path)
               : PX_OK;
}

static px_err add_file (packing *all, const char *path, const struct stat *status)
{
    if (all->n_files == FILES_MAX || all->n_bytes + (uint64_t)status->st_size > BYTES_MAX)
        return pxi_fail (PX_EINVAL, all->why,
                         "with %s, the source has more than %d files or %d MiB: include less", path,
                         FILES_MAX, BYTES_MAX >> 20);
    const int fd = open (path, O_RDONLY | O_CLOEXEC);
    pxi_bytes *bytes = fd >= 0 ? pxi_file_bytes (fd, (size_t)status->st_size, 0) : NULL;
    const int error = errno;
    if (fd >= 0)
        close (fd);
    if (!bytes)
        return pxi_fail (PX_EINVAL, all->why, "cannot read %s: %s", path, strerror (error));
    return add_text (all, (source_file){.path = strdup (path),
                                        .bytes = bytes,
                                        .text = pxi_bytes_data (bytes),
                                        .size = pxi_bytes_size (bytes),
                                        .device = status->st_dev,
                                        .inode = status->st_ino});
}

/* A header that is linked into two directories has different neighbours in each. */
static ino_t directory_of (const char *path)
{
    char directory[PATH_MAX];
    struct stat status;
    const char *slash = strrchr (path, '/');
    snprintf (directory, sizeof directory, "%.*s.", slash ? (int)(slash + 1 - path) : 0, path);
    return stat (directory, &status) == 0 ? status.st_ino : 0;
}

/* Look for a header in a directory, unless *number is set. Set it if the header is there. */
static px_err look_in (packing *all, const char *directory, size_t length, const char *name,
                       uint32_t *number)
{
    char path[PATH_MAX];
    struct stat status;
    const int shown = name[0] == '/' ? 0 : (int)length;
    const char *slash = shown && directory[shown - 1] != '/' ? "/" : "";
    if (*number ||
        snprintf (path, sizeof path, "%.*s%s%s", shown, directory, slash, name) >= PATH_MAX ||
        stat (path, &status) != 0 || !S_ISREG (status.st_mode))
        return PX_OK;
    for (*number = 1; *number < all->n_files; ++*number) {
        if (all->files[*number].device == status.st_dev &&
            all->files[*number].inode == status.st_ino &&
            directory_of (all->files[*number].path) == directory_of (path))
            return PX_OK;
    }
    return add_file (all, path, &status);
}

/* Set *number to that of the header, which is read if it is new; 0 = there is no such file. */
static px_err search (packing *all, const char *beside, const char *name, uint32_t *number)
{
    const char *options = all->source->options, *slash = beside ? strrchr (beside, '/') : NULL;
    *number = 0;
    if (slash)
        PX_TRY (look_in (all, beside, (size_t)(slash + 1 - beside), name, number));
    PX_TRY (look_in (all, "", 0, name, number));
    for (const char *at = options; (at = strstr (at, "-I")); at += 2) {
        const char *directory = at + 2 + strspn (at + 2, SPACES);
        const bool is_quoted = *directory == '"';
        directory += is_quoted;
        if (at == options || strchr (SPACES, at[-1]))
            PX_TRY (look_in (all, directory, strcspn (directory, is_quoted ? "\"" : SPACES), name,
                             number));
    }
    return PX_OK;
}

/* ---- names ----------------------------------------------------------------------------------- */

typedef struct header_name {
    char text[PATH_MAX];
    size_t size;
    uint32_t n_expansions;
    bool is_angled, is_unknown;
} header_name;

static void append (header_name *name, const char *text, size_t size)
{
    name->is_unknown |= size >= sizeof name->text - name->size;
    for (size_t i = 0; i < size && !name->is_unknown; i++) {
        name->is_angled |= text[i] == '<';
        if (!strchr ("\"<>\\", text[i]))
            name->text[name->size++] = text[i];
    }
}

static const pxi_token *end_of_directive (const pxi_token *token)
{
    while (!pxi_token_is (token, ";"))
        token++;
    return token;
}

/* Return the definition of a macro; NULL = there is none. Several make the name unknown. */
static const pxi_token *definition_of (const pxi_tokens *all, const pxi_token *word,
                                       header_name *name)
{
    const pxi_token *found = NULL;
    for (const pxi_token *token = all->at; token < all->at + all->n; token++) {
        if (!token->is_defined || !token->in_directive || !pxi_tokens_are_same (token, word))
            continue;
        name->is_unknown |= found != NULL;
        found = token;
    }
    return found;
}

/* Return whether a function-like macro is `F(x) #x`, or `F(x) G(x)` with such a macro G. */
static bool makes_string (const pxi_tokens *all, const pxi_token *macro, header_name *name)
{
    while (macro && ++name->n_expansions < EXPANSIONS_MAX) {
        const ptrdiff_t length = end_of_directive (macro) - macro;
        if (length == 6 && pxi_token_is (macro + 4, "#"))
            return true;
        macro = length == 8 && pxi_tokens_are_same (macro + 2, macro + 6)
                    ? definition_of (all, macro + 4, name)
                    : NULL;
    }
    return false;
}

/* NOLINTNEXTLINE(misc-no-recursion): EXPANSIONS_MAX bounds it */
static void spell (const pxi_tokens *all, const pxi_token *token, const pxi_token *end,
                   header_name *name)
{
    name->is_unknown |= ++name->n_expansions >= EXPANSIONS_MAX;
    for (; token < end && !name->is_unknown; token++) {
        const pxi_token *macro =
            pxi_token_is_word (token) ? definition_of (all, token, name) : NULL;
        if (macro && pxi_token_is (token + 1, "("))
            name->is_unknown |= !makes_string (all, macro, name);
        else if (macro)
            spell (all, macro + 1, end_of_directive (macro), name);
        else if (!pxi_token_is_any (token, "()"))
            append (name, token->text, token->size);
    }
}

/* ---- directives ------------------------------------------------------------------------------ */

/* Return the number of tokens, from `token + 2` on, that name a header; 0 = no #include or __has_include begins
 * here. */
static size_t operand_length (const pxi_token *token)
{
    const bool is_test = pxi_token_is (token, "__has_include") && pxi_token_is (token + 1, "(");
    if (!token->in_directive ||
        !(is_test || (pxi_token_is (token, "#") && pxi_token_is (token + 1, "include"))))
        return 0;
    size_t n = 0;
    while (!pxi_token_is_any (token + 2 + n, is_test ? ";)" : ";"))
        n++;
    return n;
}

/* Return whether a directive begins here that finds its file by rules of the compiler. */
static bool is_left_to_compiler (const pxi_token *token)
{
    return token->in_directive && pxi_token_is (token, "#") &&
           (pxi_token_is (token + 1, "include_next") || pxi_token_is (token + 1, "import"));
}

/* Find the header that these tokens name. The list of tokens may move. */
static px_err resolve (packing *all, const source_file *file, const pxi_token *first, size_t n,
                       uint32_t *number)
{
    header_name name = {0};
    const pxi_token *last = first + n - 1;
    const bool is_literal = *first->text == '"' || *first->text == '<';
    if (is_literal)
        append (&name, first->text, (size_t)(last->text + last->size - first->text));
    else
        spell (&all->tokens, first, first + n, &name);
    if (!name.is_unknown)
        PX_TRY (search (all, name.is_angled ? NULL : file->path, name.text, number));
    all->flags |= *number ? PXI_SOURCE_HAS_HEADERS : PXI_SOURCE_IS_OPEN;
    all->flags |= *number || is_literal ? 0 : PXI_SOURCE_IS_COMPUTED;
    if (*number || file->path ||
        strncmp (file->text, PX_KERNEL_FILE_MARK, strlen (PX_KERNEL_FILE_MARK)) != 0)
        return PX_OK;
    return pxi_fail (PX_EINVAL, all->why,
                     "cannot find its source file %s: run the program in the file's directory, or "
                     "name that directory with -I in the kernel's options",
                     name.text);
}

/* Write a file with its directives changed, and read the headers that it names. */
static px_err rewrite (packing *all, const source_file *file, FILE *to)
{
    const char *rest = file->text;
    if (file != all->files && !strpbrk (file->path, "\"\\\n"))
        fprintf (to, "#line 1 \"%s\"\n", file->path);
    for (size_t i = file->first_token; i + 2 < file->end_token; i++) {
        const pxi_token *first = &all->tokens.at[i + 2];
        const size_t n = operand_length (first - 2);
        uint32_t number = 0;
        if (is_left_to_compiler (first - 2))
            all->flags |= PXI_SOURCE_IS_OPEN | PXI_SOURCE_IS_COMPUTED;
        if (!n)
            continue;
        const char *begin = first->text, *end = first[n - 1].text + first[n - 1].size;
        PX_TRY (resolve (all, file, first, n, &number));
        if (!number)
            continue;
        fprintf (to, "%.*s " PXI_SOURCE_HEADER "%u", (int)(begin - rest), rest, number);
        rest = end;
    }
    fprintf (to, "%.*s\n%c", (int)(file->text + file->size - rest), rest, '\0');
    return PX_OK;
}

static px_err write_all (packing *all, pxi_bytes **packed)
{
    const pxi_source *source = all->source;
    char *bytes = NULL;
    size_t size = 0;
    px_err err = PX_OK;
    FILE *to = open_memstream (&bytes, &size);
    if (!to)
        return PX_ENOMEM;
    all->flags =
        strstr (source->options, "-include ") ? PXI_SOURCE_IS_OPEN | PXI_SOURCE_IS_COMPUTED : 0;
    fprintf (to, " %s%c%s%c%.400s%c", source->kernel, '\0', source->options, '\0',
             strpbrk (source->file, "\"\\\n") ? "" : source->file, '\0');
    for (uint32_t i = 0; i < all->n_files && err == PX_OK; i++)
        err = rewrite (all, &all->files[i], to);
    const bool has_failed = ferror (to);
    if (fclose (to) == 0 && !has_failed && err == PX_OK) {
        bytes[0] = (char)all->flags;
        *packed = pxi_bytes_copy (bytes, size);
    }
    free (bytes);
    return err == PX_OK && !*packed ? PX_ENOMEM : err;
}

static px_err add_source (packing *all)
{
    const pxi_source *source = all->source;
    struct stat status;
    if (strlen (source->options) > PXI_SOURCE_OPTIONS_MAX ||
        strlen (source->kernel) > PXI_SOURCE_NAME_MAX)
        return pxi_fail (PX_EINVAL, all->why,
                         "its options have more than %d bytes, or its name more than %d: move "
                         "definitions into the source",
                         PXI_SOURCE_OPTIONS_MAX, PXI_SOURCE_NAME_MAX);
    pxi_tokens_add_options (&all->tokens, source->options);
    if (source->text)
        return add_text (all, (source_file){.text = source->text, .size = strlen (source->text)});
    if (stat (source->file, &status) != 0)
        return pxi_fail (PX_EINVAL, all->why, "cannot read %s: %s", source->file, strerror (errno));
    return S_ISREG (status.st_mode)
               ? add_file (all, source->file, &status)
               : pxi_fail (PX_EINVAL, all->why, "%s is not a regular file", source->file);
}

/* A later header may define a macro that an earlier directive uses, so the last pass is one that finds no new file. */
px_err pxi_source_pack (const pxi_source *source, pxi_bytes **packed, char *why)
{
    packing *all = calloc (1, sizeof *all);
    if (!all)
        return PX_ENOMEM;
    all->source = source;
    all->why = why;
    *packed = NULL;
    px_err err = add_source (all);
    for (uint32_t n_before = 0; err == PX_OK && n_before < all->n_files;) {
        n_before = all->n_files;
        pxi_bytes_release (*packed);
        *packed = NULL;
        err = write_all (all, packed);
    }
    for (uint32_t i = 0; i < all->n_files; i++) {
        free (all->files[i].path);
        pxi_bytes_release (all->files[i].bytes);
    }
    free (all->tokens.at);
    free (all);
    return err;
}
