/* A message names the item, the library function that it called, the variable or file, and the item's own function. */
#include "snapshot/explain.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <inttypes.h>
#include <link.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/compat.h"
#include "base/descriptor.h"
#include "base/log.h"
#include "base/names.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "module/elf_file.h"
#include "module/scratch.h"
#include "module/symbols.h"
#include "snapshot/code/traps.h"
#include "snapshot/loop.h"
#include "snapshot/notes.h"

enum { NAME_SIZE = 100, CRASH_FRAMES = 8, SEARCHED_WORDS_MAX = 1 << 22 };

/* Write the name of a function or variable without its types, and without the prefixes of glibc's aliases. */
static bool name_of (uint64_t address, char name[NAME_SIZE])
{
    char full[PXI_SYMBOL_SIZE];
    size_t size = 0, depth = 0;
    if (!pxi_symbol_at ((const void *)address, full, sizeof full, NULL))
        return false;
    const char *at =
        full + strspn (full, full[1] == '_' || pxi_name_begins (full, "_IO_") ? "_" : "");
    at += at == full ? 0 : pxi_name_begins (at, "libc_") ? 5 : pxi_name_begins (at, "IO_") ? 3 : 0;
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
    if (pxi_name_begins (path, "/proc/"))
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
               !has_name                                                    ? "a function"
               : pxi_name_begins (name, "px::") || strstr (name, "{lambda") ? "the loop's body"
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
            !(name_of (trace->frames[at], name) && pxi_name_begins (name, "std::")))
            break;
    }
    return at;
}

/* Return the file that contains an address, unless that is the program or the file with the loop. */
static const char *library_of (uint64_t address, const px_loop *loop)
{
    uint64_t unused;
    const char *file = file_of (address, &unused), *own = file_of ((uintptr_t)loop->code, &unused);
    return file && file != program_invocation_short_name && file != own ? file : NULL;
}

/* ---- memory ----------------------------------------------------------------------------------- */

typedef struct search {
    uint64_t target, pointer, holder; /* the highest pointer up to the target, and its address */
} search;

/* The program comes first, so it wins if a library has the same pointer. */
static int search_object (struct dl_phdr_info *object, size_t size, void *context)
{
    search *of = context;
    for (const Elf64_Phdr *at = object->dlpi_phdr; at < object->dlpi_phdr + object->dlpi_phnum;
         at++) {
        const uint64_t *words = (const uint64_t *)((object->dlpi_addr + at->p_vaddr + 7) / 8 * 8);
        const bool is_data = at->p_type == PT_LOAD && (at->p_flags & PF_W) &&
                             !pxi_library_is_runtime (object->dlpi_name);
        for (size_t i = 0; is_data && i < pxi_min (at->p_memsz / 8, SEARCHED_WORDS_MAX); i++) {
            if (words[i] <= of->target && words[i] > of->pointer && words[i] % 16 == 0)
                *of = (search){of->target, words[i], (uintptr_t)&words[i]};
        }
    }
    return 0;
}

/* Return the address of a global variable that points to the block of glibc's malloc () with this address, or 0. A
 * block's size precedes it. A mapping has no such header, and is only recognised near its beginning.
 * Set *block if it is a block. */
static uint64_t holder_of (uint64_t address, pxi_extent *block)
{
    enum { NEAR = 1 << 16 };
    uint64_t unused;
    const char *allocator = file_of ((uintptr_t)dlsym (RTLD_DEFAULT, "malloc"), &unused);
    if (!allocator || !pxi_name_begins (allocator, "libc.so"))
        return 0;
    search found = {.target = address};
    uint64_t size = 0;
    dl_iterate_phdr (search_object, &found);
    const int fd = open ("/proc/self/mem", O_RDONLY | O_CLOEXEC);
    const bool has_size = found.pointer && pread (fd, &size, 8, (off_t)found.pointer - 8) == 8;
    pxi_descriptor_close (fd);
    const uint64_t offset = address - found.pointer;
    const bool is_block = has_size && offset + 8 < size / 16 * 16 && size < UINT64_C (1) << 40;
    if (is_block)
        *block = (pxi_extent){found.pointer, found.pointer + size / 16 * 16 - 8};
    return is_block || (found.pointer % PXI_PAGE == 0 && offset < NEAR) ? found.holder : 0;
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

/* Return whether memory is a counter of --coverage or -fprofile-generate. Those of LLVM's own format have no symbol. */
static bool is_coverage (uint64_t address)
{
    const char *path;
    uint64_t in_file;
    pxi_symbol_found symbol;
    pxi_elf file;
    if (!pxi_symbol_file_of ((const void *)address, &path, &in_file))
        return false;
    if (pxi_symbol_find (path, in_file, &symbol))
        return pxi_name_begins (symbol.name, "__gcov") ||
               pxi_name_begins (symbol.name, "__llvm_gcov") ||
               pxi_name_begins (symbol.name, "__profc_");
    if (!pxi_elf_open (path, &file))
        return false;
    const bool has_runtime = pxi_elf_has_function (&file, "__llvm_profile_write_file");
    pxi_elf_close (&file);
    return has_runtime;
}

/* Name the items that have the address as their output. Return whether there is one. */
static bool print_output (pxi_printer *to, uint64_t address, const px_loop *loop)
{
    bool is_output = false;
    for (const px_memory *at = loop->memory; at && at->kind != PX_MEMORY_END; at++) {
        const uint64_t row = (address - (uintptr_t)at->address) / pxi_max (at->size, 1);
        if (at->kind != PX_MEMORY_SCRATCH && at->kind != PX_MEMORY_INDIRECT &&
            at->kind != PX_MEMORY_ANYWHERE && address >= (uintptr_t)at->address &&
            loop->end > at->first &&
            row < pxi_min ((uint64_t)(loop->end - at->first),
                           (uint64_t)at->last - (uint64_t)at->first)) {
            pxi_print (to, "the output of item %" PRId64 " in ", at->first + (int64_t)row);
            is_output = true;
        }
    }
    return is_output;
}

/* Name the memory at an address. In a list, a variable has only its name, and unnamed memory has no address. */
static void print_name (pxi_printer *to, uint64_t address, const px_loop *loop, bool is_listed)
{
    char name[NAME_SIZE];
    uint64_t in_file;
    const char *file = file_of (address, &in_file);
    const uint64_t holder = file ? 0 : holder_of (address, &(pxi_extent){0});
    const char *library = library_of (file ? address : holder, loop);
    if (is_coverage (address))
        pxi_print (to, "the counters of a coverage tool");
    else if (name_of (address, name))
        pxi_print (to, "%s'%s'%s%s", is_listed ? "" : "the variable ", name, library ? " of " : "",
                   library ? library : "");
    else if (file)
        pxi_print (to, "a variable of %s", file);
    else if (is_on_own_stack (address))
        pxi_print (to, "a local variable of the loop's caller");
    else if (address >= PXI_SANDBOX_BEGIN && address < PXI_SANDBOX_END)
        pxi_print (to, "a local variable or heap memory of its outer item");
    else if (library)
        pxi_print (to, "the heap memory of %s", library);
    else if (name_of (holder, name))
        pxi_print (to, "the heap memory of the variable '%s'", name);
    else if (is_listed)
        pxi_print (to, "memory without a name");
    else
        pxi_print (to, "memory at 0x%" PRIx64, address);
}

/* Return whether the memory is the output of an item. */
static bool print_memory (pxi_printer *to, uint64_t address, const px_loop *loop)
{
    const bool is_output = print_output (to, address, loop);
    print_name (to, address, loop, false);
    return is_output;
}

/* Return the variable or block that contains an address, or else its page. */
static pxi_extent extent_of (uint64_t address)
{
    pxi_extent found = {PXI_PAGE_OF (address), PXI_PAGE_OF (address) + PXI_PAGE};
    const char *path;
    uint64_t in_file;
    pxi_symbol_found symbol;
    if (!pxi_symbol_file_of ((const void *)address, &path, &in_file))
        holder_of (address, &found);
    else if (pxi_symbol_find (path, in_file, &symbol))
        found = (pxi_extent){address - symbol.offset, address - symbol.offset + symbol.size};
    return found;
}

static bool is_repeated (const uint64_t *keys, size_t index)
{
    for (size_t i = 0; i < index; i++) {
        if (keys[i] == keys[index])
            return true;
    }
    return false;
}

/* List the memory that a stopped chunk has changed besides `first`, each name once. Memory without a name counts as
 * one. Each lookup reads a file or searches all variables, so their number is limited. */
static void print_other_changes (pxi_printer *to, const pxi_chunk_result *result, uint64_t first)
{
    enum { LOOKUPS_MAX = 256, SPARE_SIZE = 200 };
    const pxi_chunk_note *note = NULL;
    while ((note = pxi_result_next (result, note)) && note->kind != PXI_CHUNK_UNDECLARED)
        continue;
    char name[3 * NAME_SIZE];
    const uint64_t *addresses = note ? (const uint64_t *)(note + 1) : NULL;
    uint64_t keys[LOOKUPS_MAX]; /* hashes of the names of `known` */
    pxi_extent known[LOOKUPS_MAX];
    const char *separator = ". The items also change ";
    for (size_t i = 0, n = 0; note && i <= note->size / sizeof first && n < LOOKUPS_MAX; i++) {
        const uint64_t address = i ? addresses[i - 1] : first;
        size_t at = n;
        while (at && (address < known[at - 1].begin || address >= known[at - 1].end))
            at--;
        if (at)
            continue;
        known[n++] = extent_of (address);
        pxi_printer one = {name, sizeof name, 0};
        print_name (&one, address, &(px_loop){0}, true);
        keys[n - 1] = pxi_mix_text (1, name);
        if (is_repeated (keys, n - 1))
            continue;
        if (!i)
            continue;
        if (to->needed + strlen (name) + SPARE_SIZE > to->size) {
            pxi_print (to, "%sfurther variables", separator);
            return;
        }
        pxi_print (to, "%s%s", separator, name);
        separator = ", ";
    }
}

/* ---- libraries -------------------------------------------------------------------------------- */

/* Return whether one of the first `n` frames is in a function whose name begins with one of the prefixes. */
static bool is_within (const pxi_item_trace *trace, size_t n, const char *const *prefixes)
{
    char name[NAME_SIZE];
    for (size_t i = 0; i < n; i++) {
        const bool has_name = name_of (trace->frames[i], name);
        for (const char *const *at = prefixes; has_name && *at; at++) {
            if (pxi_name_begins (name, *at))
                return true;
        }
    }
    return false;
}

/* Return the innermost library among the first `n` frames that is no runtime; NULL = there is none. */
static const char *running_library (const pxi_item_trace *trace, size_t n, const px_loop *loop)
{
    for (size_t i = 0; i < n; i++) {
        const char *library = library_of (trace->frames[i], loop);
        if (library && !pxi_library_is_runtime (library))
            return library;
    }
    return NULL;
}

/* Return whether the program defines malloc (), but has no table of symbols that could identify that allocator. */
static bool hides_allocator (void)
{
    uint64_t unused;
    pxi_elf file;
    if (file_of ((uintptr_t)dlsym (RTLD_DEFAULT, "malloc"), &unused) !=
            program_invocation_short_name ||
        !pxi_elf_open ("/proc/self/exe", &file))
        return false;
    const bool is_stripped = !pxi_elf_has_function (&file, "main");
    pxi_elf_close (&file);
    return is_stripped;
}

/* Print advice for memory of a library. */
static void advise_owner (pxi_printer *to, const char *library, bool is_variable)
{
    if (pxi_library_is_runtime (library))
        pxi_print (to, "Results may depend on this state of the runtime, so move that call out of "
                       "the loop, or use a function that takes its state as an argument");
    else if (pxi_library_is_scratch (library) && !is_variable)
        pxi_print (
            to,
            "That library is scratch, but this memory is not: the program also points to it, or "
            "does not use glibc's malloc (). Declare the memory as an output or as scratch");
    else
        pxi_print (to,
                   "Declare results as outputs, or move that call out of the loop. If the library "
                   "only keeps caches, buffers or statistics, call px_scratch_library (\"%s\") "
                   "before the loop",
                   library);
}

/* Print advice if a library is the cause of a stop, and return whether it is. `own` is the user's innermost frame. */
static bool advise_library (pxi_printer *to, const pxi_stop *stop, size_t own, const px_loop *loop)
{
    static const char *const blas[] = {"exec_blas", "goto_set_num_threads", NULL};
    static const char *const openmp[] = {"GOMP_parallel", NULL};
    static const char *const allocators[] = {"malloc", "calloc", "realloc", "operator new", NULL};
    const pxi_item_trace *trace = &stop->trace;
    const char *running = running_library (trace, own, loop);
    uint64_t unused;
    const bool is_memory = stop->kind == PXI_STOP_WRITE || stop->kind == PXI_STOP_FREE;
    const bool is_variable = is_memory && file_of (stop->address, &unused);
    const uint64_t holder = is_variable ? stop->address
                            : is_memory ? holder_of (stop->address, &(pxi_extent){0})
                                        : 0;
    const char *owner = library_of (holder, loop);
    const bool is_of_program = is_memory && ((holder && !owner) || is_on_own_stack (stop->address));
    if (is_of_program || (!is_memory && stop->kind != PXI_STOP_CALL))
        return false;
    const bool is_in_blas = is_within (trace, pxi_min (trace->n_frames, PXI_STOP_FRAMES), blas);
    const bool is_threaded = is_in_blas || is_within (trace, own, openmp);
    if ((owner ? pxi_library_is_runtime (owner) : !is_memory) && is_threaded)
        pxi_print (
            to, "Items cannot use a library's threads: start the program with %sOMP_NUM_THREADS=1",
            is_in_blas ? "OPENBLAS_NUM_THREADS=1 and " : "");
    else if (stop->kind != PXI_STOP_FREE && is_within (trace, own, allocators))
        pxi_print (to, "Workers cannot replace this allocator: use that of glibc, jemalloc, "
                       "tcmalloc, mimalloc or TBB");
    else if (owner)
        advise_owner (to, owner, is_variable);
    else if (is_memory && running && !pxi_library_is_scratch (running))
        pxi_print (to,
                   "Declare an array of yours as an output, and give each item its own workspace "
                   "or generator. For caches of the library, call px_scratch_library (\"%s\")",
                   running);
    else
        return false;
    return true;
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

static const char *print_thread_use (pxi_printer *to, const pxi_stop *stop)
{
    if (stop->number == PXI_TRAP_SIGNAL) {
        pxi_print (to, "signals a condition variable, for which other items may wait");
        return "Let later steps run in a later loop";
    }
    if (stop->number == PXI_TRAP_NUMBER) {
        pxi_print (to, "calls omp_get_thread_num or asks OpenMP about its team, which does not "
                       "extend to other hosts");
        return "Choose buffers by px_loop_slot (), and seeds by the item's index";
    }
    if (stop->number == PXI_TRAP_LOCALE) {
        pxi_print (to, "may depend on the locale that uselocale () sets in ");
        print_frame (to, stop->address);
        return "Call setlocale () before the loop instead";
    }
    if (stop->number == PXI_TRAP_LIBRARY) {
        pxi_print (to, "may share the thread-local state of %.*s with ", PXI_TRAP_NAME_SIZE,
                   stop->path);
        print_frame (to, stop->address);
        pxi_print (to, " outside the loop");
        return "If each item makes its own settings in that library, and leaves no results there, "
               "pass its name to px_scratch_library ()";
    }
    if (stop->path[0])
        pxi_print (to, "shares the thread-local variable '%.*s' with ", PXI_TRAP_NAME_SIZE,
                   stop->path);
    else
        pxi_print (to, "shares a thread-local variable with ");
    print_frame (to, stop->address);
    pxi_print (to, " outside the loop");
    return "Use a reduction or an output for results, and the context for settings. If each item "
           "overwrites the variable first, declare it as scratch memory";
}

/* Print what the item did, and return advice. */
static const char *print_deed (pxi_printer *to, const pxi_stop *stop, const px_loop *loop)
{
    switch (stop->kind) {
    case PXI_STOP_WRITE:
        pxi_print (to, "changes ");
        return print_memory (to, stop->address, loop)
                   ? "Each item may write only its own output: correct the row length, or declare "
                     "the array with PX_WRITES_ANYWHERE () or writes_anywhere ()"
                   : "Declare that memory as an output of the loop or as scratch (temporary) "
                     "memory, or use a reduction. If it is declared, check the declared size: an "
                     "item that writes a row needs PX_WRITES_ROWS () or writes (array, length)";
    case PXI_STOP_FREE:
        pxi_print (to, "frees ");
        print_memory (to, stop->address, loop);
        return "Resize and free this memory outside the loop. In C++, an element of an output can "
               "free its own memory if it is a container, a std::unique_ptr, or has serialize ()";
    case PXI_STOP_POINTER:
        pxi_print (to, "returns a pointer to memory that it has allocated");
        return "Allocate the memory before the loop and declare it as an output. In C++, new "
               "memory can belong to containers and std::unique_ptr, but not to std::shared_ptr or "
               "a plain pointer. A class, or a struct that cannot be copied, needs serialize ()";
    case PXI_STOP_OMITTED:
        pxi_print (to, "changes a member that serialize () omits, in an object that has allocated "
                       "or freed memory");
        return "Pass that member itself to the archive in serialize (), or give the object's "
               "containers their final size before the loop";
    case PXI_STOP_MOVED:
        pxi_print (to, "moves memory of an output, which existed before the loop, to an owner that "
                       "serialization cannot give it to");
        return "Copy the values instead";
    case PXI_STOP_CONFLICT:
        pxi_print (to, "and another item use the same element or row of ");
        print_memory (to, stop->address, &(px_loop){0});
        return pxi_loop_declares (loop, PX_MEMORY_ANYWHERE)
                   ? "Let only one item change each element, or use a reduction"
                   : "Use a reduction. If items change different elements of a shared row, declare "
                     "the array with PX_WRITES_ANYWHERE () or writes_anywhere ()";
    case PXI_STOP_BUSY:
        pxi_print (to, "has a result that cannot be stored while items of an outer or concurrent "
                       "loop may be writing to ");
        print_memory (to, stop->address, &(px_loop){0});
        return "In each loop, declare only the rows that its items write";
    case PXI_STOP_FILE:
        pxi_print (to,
                   "may have read the file that is mapped at 0x%" PRIx64
                   ", which has changed during the loop",
                   stop->address);
        return "Change the file only between loops";
    case PXI_STOP_THREAD:
        return print_thread_use (to, stop);
    case PXI_STOP_LOCKED:
        pxi_print (to, "takes a lock or uses atomic operations, and reads ");
        print_memory (to, stop->address, loop);
        return "Items on different hosts cannot see each other's outputs, so read them in a later "
               "loop";
    case PXI_STOP_UNWATCHED:
        pxi_print (
            to, "takes a lock or uses atomic operations, and uses memory near outputs too often to "
                "check that it reads none of other items");
        return "Take locks less often, and compute in local variables. Keep small outputs on the "
               "heap, away from static variables and the linker's tables";
    case PXI_STOP_FLAG:
        pxi_print (
            to, "waits for a flag or other memory that has changed on this host during the loop");
        return "Other hosts cannot see such changes, so its work there is lost. Let the items test "
               "a clock, or divide "
               "the work into several loops and test the flag between them";
    case PXI_STOP_ALLOCATION:
        pxi_print (to, stop->number ? "needs the program's own heap"
                                    : "requests memory with an invalid size or alignment");
        return stop->number ? "Use malloc (), realloc () and free () instead"
                            : "Correct the arguments of that call";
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

/* Explain a stop that a profiler has caused, and return whether one has. With -pg, each call of a function counts. */
static bool blame_profiler (pxi_printer *to, const pxi_stop *stop)
{
    if (stop->kind != PXI_STOP_WRITE)
        return false;
    if (pxi_symbol_is_dynamic (NULL, "__monstartup"))
        pxi_print (to, "changes the call counters of gprof. Build without -pg to use other hosts");
    else if (is_coverage (stop->address))
        pxi_print (to, "changes the counters of a coverage tool such as gcov. Build without "
                       "--coverage and -fprofile options to use other hosts");
    else
        return false;
    return true;
}

void pxi_stop_explain (const pxi_stop *stop, const pxi_chunk_result *result, const px_loop *loop,
                       const char *peer, char *text, size_t size)
{
    pxi_printer to = {text, size, 0};
    pxi_item_trace trace = stop->trace;
    char called[NAME_SIZE];
    trace.n_frames = pxi_min (trace.n_frames, PXI_STOP_FRAMES);
    const size_t own = own_frame (&trace, loop);
    pxi_print (&to, "on %s, ", peer);
    if (stop->kind == PXI_STOP_FAILURE) {
        pxi_print (&to, "%.*s", PXI_STOP_PATH_SIZE - 1, stop->path);
        return;
    }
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
    if (blame_profiler (&to, stop))
        return;
    const bool has_call =
        own > 0 && own < trace.n_frames && name_of (trace.frames[own - 1], called) &&
        strcmp (called, "wait_for_threads") != 0; /* a replacement of the sandbox */
    if (has_call && !strcmp (called, "exit")) {
        pxi_print (&to, "calls exit, in ");
        print_frame (&to, trace.frames[own]);
        return;
    }
    const char *library =
        own > 0 && own < trace.n_frames ? library_of (trace.frames[own - 1], loop) : NULL;
    if (library && pxi_library_is_runtime (library))
        library = NULL;
    if (library)
        pxi_print (&to, "calls %s of %s, which ", has_call ? called : "a function", library);
    else if (stop->kind == PXI_STOP_ALLOCATION && name_of (stop->address, called))
        pxi_print (&to, "calls %s, which ", called);
    else if (has_call && (stop->kind != PXI_STOP_FREE || pxi_name_begins (called, "std::")))
        pxi_print (&to, "calls %s, which ", called);
    const char *advice = print_deed (&to, stop, loop);
    if (own < trace.n_frames) {
        pxi_print (&to, ", in ");
        print_frame (&to, trace.frames[own]);
    }
    pxi_print (&to, ". ");
    if (!advise_library (&to, stop, own, loop))
        pxi_print (&to, "%s", advice);
    if (hides_allocator ())
        pxi_print (&to, ". If an allocator is linked into the program, do not strip the program");
    if (result)
        print_other_changes (&to, result, stop->address);
}
