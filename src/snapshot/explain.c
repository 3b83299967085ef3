/* A message names the item, the library function that it called, the variable or file, and the item's own function. */
#include "snapshot/explain.h"

#include <fcntl.h>
#include <inttypes.h>
#include <link.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/compat.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "base/print.h"
#include "module/symbols.h"

enum { NAME_SIZE = 100, CRASH_FRAMES = 8, SEARCHED_WORDS_MAX = 1 << 22 };

static bool has_prefix (const char *text, const char *prefix)
{
    return !strncmp (text, prefix, strlen (prefix));
}

/* Write the name of a function or variable without its types, and without the prefixes of glibc's aliases. */
static bool name_of (uint64_t address, char name[NAME_SIZE])
{
    char full[PXI_SYMBOL_SIZE];
    size_t size = 0, depth = 0;
    if (!pxi_symbol_at ((const void *)address, full, sizeof full, NULL))
        return false;
    const char *at = full + strspn (full, full[1] == '_' || has_prefix (full, "_IO_") ? "_" : "");
    at += at == full ? 0 : has_prefix (at, "libc_") ? 5 : has_prefix (at, "IO_") ? 3 : 0;
    for (; *at; at++) {
        depth += *at == '(' || *at == '<';
        if (!depth && *at == ' ' && at[1] != 'c' && strchr (at, '<') && strchr (at, '('))
            size = 0; /* only templates have a return type */
        else if (!depth && size < NAME_SIZE - 1 && (size || *at != ':'))
            name[size++] = *at;
        depth -= depth && (*at == ')' || *at == '>');
    }
    name[size] = '\0';
    return size > 0;
}

/* Return the file that contains an address, and set its address there. NULL = no file does. */
static const char *file_of (uint64_t address, uint64_t *in_file)
{
    const char *path;
    if (!pxi_symbol_file_of ((const void *)address, &path, in_file))
        return NULL;
    if (has_prefix (path, "/proc/"))
        return program_invocation_short_name;
    return strrchr (path, '/') ? strrchr (path, '/') + 1 : path;
}

/* Print a frame as its function, and as addr2line takes it. The templates of loop.hpp only contain the body. */
static void print_frame (pxi_printer *to, uint64_t address)
{
    char name[NAME_SIZE];
    uint64_t in_file;
    const char *file = file_of (address, &in_file);
    const bool has_name = name_of (address, name);
    pxi_print (to, "%s",
               !has_name                                               ? "a function"
               : has_prefix (name, "px::") || strstr (name, "{lambda") ? "the loop's body"
                                                                       : name);
    if (file)
        pxi_print (to, " at %s+0x%" PRIx64, file, in_file);
}

/* Return the index of the innermost frame of the user's code, or the number of frames. */
static size_t own_frame (const pxi_item_trace *trace, const px_loop *loop)
{
    char name[NAME_SIZE];
    uint64_t unused;
    const char *own = file_of ((uintptr_t)loop->code, &unused);
    size_t at = 0;
    for (; at < trace->n_frames; at++) {
        const char *file = file_of (trace->frames[at], &unused);
        if (file && !strcmp (file, own ? own : program_invocation_short_name) &&
            !(name_of (trace->frames[at], name) && has_prefix (name, "std::")))
            break;
    }
    return at;
}

/* ---- memory ----------------------------------------------------------------------------------- */

typedef struct search {
    uint64_t target, pointer, holder; /* the highest pointer up to the target, and its address */
} search;

static int search_program (struct dl_phdr_info *object, size_t size, void *context)
{
    search *of = context;
    for (const Elf64_Phdr *at = object->dlpi_phdr; at < object->dlpi_phdr + object->dlpi_phnum;
         at++) {
        const uint64_t *words = (const uint64_t *)((object->dlpi_addr + at->p_vaddr + 7) / 8 * 8);
        const bool is_data = at->p_type == PT_LOAD && (at->p_flags & PF_W);
        for (size_t i = 0; is_data && i < pxi_min (at->p_memsz / 8, SEARCHED_WORDS_MAX); i++) {
            if (words[i] <= of->target && words[i] > of->pointer && words[i] % 16 == 0)
                *of = (search){of->target, words[i], (uintptr_t)&words[i]};
        }
    }
    return 1;
}

/* Find a global variable that points to the block of malloc () with this address. A block's size precedes it. */
static bool name_holder (uint64_t address, char name[NAME_SIZE])
{
    search found = {.target = address};
    uint64_t size = 0;
    dl_iterate_phdr (search_program, &found);
    const int fd = open ("/proc/self/mem", O_RDONLY | O_CLOEXEC);
    const bool has_size = found.pointer && pread (fd, &size, 8, (off_t)found.pointer - 8) == 8;
    pxi_descriptor_close (fd);
    return has_size && address - found.pointer + 8 < size / 16 * 16 && size < UINT64_C (1) << 40 &&
           name_of (found.holder, name);
}

static bool is_on_own_stack (uint64_t address)
{
    pthread_attr_t attributes;
    void *stack = NULL;
    size_t size = 0;
    if (pthread_getattr_np (pthread_self (), &attributes) != 0)
        return false;
    pthread_attr_getstack (&attributes, &stack, &size);
    pthread_attr_destroy (&attributes);
    return address >= (uintptr_t)__builtin_frame_address (0) && address < (uintptr_t)stack + size;
}

/* Return whether the memory is the output of an item. */
static bool print_memory (pxi_printer *to, uint64_t address, const px_loop *loop)
{
    char name[NAME_SIZE];
    uint64_t in_file;
    const char *file = file_of (address, &in_file);
    bool is_output = false;
    for (const px_memory *at = loop->memory; at && at->kind != PX_MEMORY_END; at++) {
        const uint64_t row = (address - (uintptr_t)at->address) / pxi_max (at->size, 1);
        if (at->kind != PX_MEMORY_SCRATCH && at->kind != PX_MEMORY_INDIRECT &&
            address >= (uintptr_t)at->address && loop->end > at->first &&
            row < pxi_min ((uint64_t)(loop->end - at->first),
                           (uint64_t)at->last - (uint64_t)at->first)) {
            pxi_print (to, "the output of item %" PRId64 " in ", at->first + (int64_t)row);
            is_output = true;
        }
    }
    if (name_of (address, name))
        pxi_print (to, "the variable '%s'", name);
    else if (file)
        pxi_print (to, "a variable of %s", file);
    else if (is_on_own_stack (address))
        pxi_print (to, "a local variable of the loop's caller");
    else if (name_holder (address, name))
        pxi_print (to, "the heap memory of the variable '%s'", name);
    else
        pxi_print (to, "memory at 0x%" PRIx64, address);
    return is_output;
}

/* ---- messages --------------------------------------------------------------------------------- */

/* Print the file of a system call, if it has one. */
static bool print_file (pxi_printer *to, const pxi_stop *stop)
{
    static const short calls[] = {SYS_read,  SYS_write,      SYS_pread64, SYS_pwrite64,
                                  SYS_readv, SYS_writev,     SYS_lseek,   SYS_fstat,
                                  SYS_close, SYS_newfstatat, SYS_ioctl,   SYS_fsync};
    char link[NAME_SIZE], path[PXI_STOP_PATH_SIZE] = "";
    pxi_format (path, sizeof path, "%.*s", PXI_STOP_PATH_SIZE - 1, stop->path);
    pxi_format (link, sizeof link, "/proc/self/fd/%d", (int)stop->address);
    for (size_t i = 0; !path[0] && i < sizeof calls / sizeof *calls; i++) {
        if (calls[i] == (long)stop->number && readlink (link, path, sizeof path - 1) < 0)
            return false;
    }
    if (path[0])
        pxi_print (to, "uses the file '%s'", path);
    return path[0] != '\0';
}

/* Print what the item did, and return advice. */
static const char *print_deed (pxi_printer *to, const pxi_stop *stop, const px_loop *loop)
{
    switch (stop->kind) {
    case PXI_STOP_WRITE:
        pxi_print (to, "changes ");
        return print_memory (to, stop->address, loop)
                   ? "Each item may write only its own output: correct the row length, or loop "
                     "over the index that selects the output element"
                   : "Declare that memory as an output of the loop or as scratch (temporary) "
                     "memory, or use a reduction";
    case PXI_STOP_FREE:
        pxi_print (to, "frees ");
        print_memory (to, stop->address, loop);
        return "Declare the container that owns this memory as an output, or resize and free it "
               "outside the loop";
    case PXI_STOP_POINTER:
        pxi_print (to, "returns a pointer to memory that it has allocated");
        return "Allocate the memory before the loop and declare it as an output, or make the C++ "
               "object that owns it serializable";
    case PXI_STOP_ALLOCATION:
        pxi_print (to, "requests memory with an invalid size or alignment");
        return "Correct the arguments of that call";
    case PXI_STOP_EXCLUDED:
        if (stop->number == PXI_REGION_WITHHELD) {
            pxi_print (to, "reads the environment variable %.*s, which looks like a secret",
                       NAME_SIZE, stop->path);
            return "To send its value to other hosts anyway, read it before the loop";
        }
        pxi_print (to, "uses %s memory at 0x%" PRIx64 ", which is not in the snapshot",
                   stop->number == PXI_REGION_SHARED ? "shared" : "excluded", stop->address);
        return "Copy that data to ordinary memory before the loop";
    default:
        if (print_file (to, stop))
            return "Read files before the loop, and write them after it";
        if (stop->number == SYS_futex || stop->number == SYS_sched_yield)
            pxi_print (to, "waits for another thread");
        else
            pxi_print (to, "makes a system call (number %" PRIu32 ")", stop->number);
        return "Do that outside the loop";
    }
}

static void print_crash (pxi_printer *to, const pxi_stop *stop, const pxi_item_trace *trace)
{
    const char *name = stop->number < NSIG ? pxi_signal_name ((int)stop->number) : NULL;
    pxi_print (to, "crashes with SIG%s", name ? name : "RT");
    if (stop->number == SIGSEGV || stop->number == SIGBUS)
        pxi_print (to, " at address 0x%" PRIx64, stop->address);
    for (size_t i = 0; i < trace->n_frames && i < CRASH_FRAMES; i++) {
        pxi_print (to, i ? ", called by " : ", in ");
        print_frame (to, trace->frames[i]);
    }
}

void pxi_stop_explain (const pxi_stop *stop, const px_loop *loop, const char *peer, char *text,
                       size_t size)
{
    pxi_printer to = {text, size, 0};
    pxi_item_trace trace = stop->trace;
    char called[NAME_SIZE];
    trace.n_frames = pxi_min (trace.n_frames, PXI_STOP_FRAMES);
    const size_t own = own_frame (&trace, loop);
    pxi_print (&to, "on %s, ", peer);
    if (trace.item >= trace.end)
        pxi_print (&to, "code that runs between two items of the loop ");
    else if (trace.item == trace.end - 1)
        pxi_print (&to, "item %" PRId64 " ", trace.item);
    else
        pxi_print (&to, "one of the items %" PRId64 " to %" PRId64 " ", trace.item, trace.end - 1);
    if (stop->kind == PXI_STOP_CRASH) {
        print_crash (&to, stop, &trace);
        return;
    }
    const bool has_call =
        own > 0 && own < trace.n_frames && name_of (trace.frames[own - 1], called);
    if (has_call && !strcmp (called, "exit")) {
        pxi_print (&to, "calls exit, in ");
        print_frame (&to, trace.frames[own]);
        return;
    }
    if (has_call && (stop->kind != PXI_STOP_FREE || has_prefix (called, "std::")))
        pxi_print (&to, "calls %s, which ", called);
    const char *advice = print_deed (&to, stop, loop);
    if (own < trace.n_frames) {
        pxi_print (&to, ", in ");
        print_frame (&to, trace.frames[own]);
    }
    pxi_print (&to, ". %s", advice);
}
