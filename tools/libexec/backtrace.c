/* A line is "#0 0x11d9 in solve", with the name of the library behind it if the function is in one. The address is that
 * within the file, so addr2line takes it. The text has to fit the message of a failure, so recursion is counted, and
 * long C++ names lose their template arguments and parameters. */
#include "libexec/backtrace.h"

#include <execinfo.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <ucontext.h>

#include "module/symbols.h"

enum { NAME_COLUMNS_MAX = 80, DEMANGLED_SIZE = 8192, LINE_SIZE = 192 };

void backtrace_prepare (void)
{
    void *frame;
    backtrace (&frame, 1);
}

static bool is_loaded (const void *address)
{
    const char *path;
    uint64_t in_file;
    return pxi_symbol_file_of (address, &path, &in_file);
}

/* After a call through a bad pointer, the unwinder has to start at the caller. Return where it starts. */
static void *start_of (mcontext_t *registers)
{
#if defined(__x86_64__)
    greg_t *all = registers->gregs;
    if (!is_loaded ((void *)all[REG_RIP]) && is_loaded (*(void **)all[REG_RSP])) {
        all[REG_RIP] = *(greg_t *)all[REG_RSP] - 1;
        all[REG_RSP] += (greg_t)sizeof (void *);
    }
    return (void *)all[REG_RIP];
#else
    if (!is_loaded ((void *)registers->pc) && is_loaded ((void *)registers->regs[30]))
        registers->pc = registers->regs[30] - 1;
    return (void *)registers->pc;
#endif
}

void backtrace_collect (void *context, backtrace_frames *frames)
{
    mcontext_t *registers = &((ucontext_t *)context)->uc_mcontext;
    const mcontext_t interrupted = *registers;
    void *all[BACKTRACE_FRAMES_MAX];
    void *start = start_of (registers);
    const int n = backtrace (all, BACKTRACE_FRAMES_MAX);
    *registers = interrupted; /* for the core file */
    int at = 0;
    while (at < n && all[at] != start) /* the handler's own frames */
        at++;
    frames->all[0] = start;
    for (frames->n = 1; ++at < n;) /* a return address may belong to the next function */
        frames->all[frames->n++] = (char *)all[at] - 1;
}

/* Remove what is within angle brackets and parentheses. */
static void shorten (char *name)
{
    char *to = name;
    int depth = 0;
    for (const char *at = name; *at; at++) {
        if (strncmp (at, "operator", 8) == 0 && !depth) {
            const size_t size = 8 + strspn (at + 8, "<>=-");
            to = (char *)memmove (to, at, size) + size;
            at += size - 1;
            continue;
        }
        const bool opens = *at == '<' || *at == '(', closes = depth && (*at == '>' || *at == ')');
        depth -= closes;
        if (!depth)
            *to++ = *at;
        depth += opens;
    }
    *to = '\0';
}

/* Return the end of a demangled name that is still too long: it says most. */
static const char *name_of (const pxi_symbol_found *symbol, bool demangles,
                            char name[DEMANGLED_SIZE])
{
    if (demangles || strncmp (symbol->name, "_Z", 2) != 0)
        pxi_symbol_plain (symbol->name, true, name, DEMANGLED_SIZE);
    else
        snprintf (name, DEMANGLED_SIZE, "%s", symbol->name);
    if (strlen (name) > NAME_COLUMNS_MAX)
        shorten (name);
    const size_t size = strlen (name);
    return size > NAME_COLUMNS_MAX && name[0] != '_'
               ? memcpy (name + size - NAME_COLUMNS_MAX, "...", 3)
               : name;
}

/* The program and the module are in the cache of programs, where files have no telling names. */
static const char *library_of (const char *path)
{
    const char *slash = strrchr (path, '/'), *name = slash ? slash + 1 : path;
    return strstr (name, ".so") ? name : NULL;
}

typedef struct frame {
    const char *path; /* "" = the address is in no file */
    uint64_t in_file;
    pxi_symbol_found symbol;
} frame;

static void look_up (const void *address, frame *found)
{
    found->path = "";
    found->in_file = (uintptr_t)address;
    if (!pxi_symbol_file_of (address, &found->path, &found->in_file) ||
        !pxi_symbol_find (found->path, found->in_file, &found->symbol))
        strcpy (found->symbol.name, "??");
}

/* Return whether the frame is in the library, or in px::detail of its headers. */
static bool is_internal (const frame *one, const frame *library)
{
    const char *name = one->symbol.name;
    return one->path == library->path ||
           (name[0] == '_' && strncmp (name + 1 + strspn (name + 1, "ZNK"), "2px6detail", 10) == 0);
}

static size_t print_frame (const frame *one, int number, int n_times, bool demangles,
                           char line[LINE_SIZE])
{
    char name[DEMANGLED_SIZE], times[32] = "";
    const char *library = library_of (one->path);
    if (n_times > 1)
        snprintf (times, sizeof times, ", %d times", n_times);
    return (size_t)snprintf (line, LINE_SIZE, "\n#%d 0x%" PRIx64 " in %.80s%s%.40s%s", number,
                             one->in_file, name_of (&one->symbol, demangles, name),
                             library ? " from " : "", library ? library : "", times);
}

/* The first internal frame of the headers is shown, because the program's function may be inlined there. */
void backtrace_print (const backtrace_frames *frames, const void *in_library, bool demangles,
                      char *text, size_t size)
{
    frame library, one;
    bool was_internal = false;
    size_t used = 0;
    look_up (in_library, &library);
    for (int i = 0, n_times, number = 0; i < frames->n; i += n_times) {
        char line[LINE_SIZE];
        for (n_times = 1; i + n_times < frames->n && frames->all[i + n_times] == frames->all[i];)
            n_times++;
        look_up (frames->all[i], &one);
        const bool is_hidden =
            i && is_internal (&one, &library) && (was_internal || one.path == library.path);
        was_internal = is_internal (&one, &library);
        if (is_hidden)
            continue;
        const size_t length = print_frame (&one, number, n_times, demangles, line);
        if (used + length >= size)
            break;
        memcpy (text + used, line, length + 1);
        used += length;
        number += n_times;
    }
}
