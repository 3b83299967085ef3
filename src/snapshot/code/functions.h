/* The functions of a program, with their calls and their uses of thread-local storage. For this directory only. */
#ifndef PXI_SNAPSHOT_CODE_FUNCTIONS_H
#define PXI_SNAPSHOT_CODE_FUNCTIONS_H

#include "module/variables/objects.h"
#include "snapshot/code/traps.h"
#include "snapshot/format.h"

typedef struct pxi_function pxi_function;

typedef struct pxi_function_link {
    uintptr_t at; /* of the instruction */
    pxi_function *to;
    bool is_call; /* or a jump; else the address is taken */
} pxi_function_link;

/* An instruction that uses a thread-local variable. One that takes its address reads and writes all of it. */
typedef struct pxi_storage_use {
    uintptr_t at;
    pxi_extent bytes; /* in the thread that has read the code */
    const char *name; /* of the symbol; NULL = there is none */
    uint8_t access;   /* as in pxi_reference */
    bool is_library;  /* it calls one that is not read, and `name` is that file's */
    bool has_regions; /* that library has some of its own */
} pxi_storage_use;

/* State whose place is not known counts as a variable at an address that no real one has. */
#define PXI_KEYS_BYTES ((pxi_extent){1, 2}) /* all keys of pthread_getspecific () */
#define PXI_LOCALE_BYTES ((pxi_extent){2, 3})

/* An imported function of a library that is not read, and has state for each thread. */
typedef struct pxi_library_call {
    uintptr_t word;      /* of the linker */
    pxi_storage_use use; /* of that state, by each call */
    bool is_taken;       /* code or data has the function's address */
} pxi_library_call;

typedef struct pxi_function_trap {
    uintptr_t at;
    pxi_trap_kind kind;
} pxi_function_trap;

struct pxi_function {
    uintptr_t at, end;
    const char *name; /* "" = the file has none */
    const pxi_object *object;
    pxi_function_link *links;
    pxi_storage_use *uses;
    pxi_function_trap *traps; /* all but those of variables */
    uint32_t n_links, n_uses, n_traps;
    bool has_loop, has_computed_call, is_unread, shares_work, may_wait, awaits_signal;
    bool is_taken;           /* code or data has its address */
    bool is_in_variable;     /* a variable has, and not only a table of virtual functions */
    bool is_region, is_body; /* it is passed to OpenMP, or to a loop of peerexec */
    uint16_t sets;           /* for traps.c */
};

typedef struct pxi_functions {
    pxi_objects objects;
    uint64_t files;    /* as in pxi_traps */
    uintptr_t thread;  /* pointer of the thread that has read them */
    pxi_function *all; /* in ascending order */
    size_t n;
    pxi_elf_table *tables; /* that hold the names of variables */
    size_t n_tables;
    pxi_library_call *library_calls;
    size_t n_library_calls;
    bool has_regions; /* a file that is read starts OpenMP's teams */
} pxi_functions;

#define PXI_EACH_OF(at, items, n) for (auto at = (items); at != (items) + (n); at++)

/* Return whether a name begins with one of the prefixes, which a NULL ends. */
static inline bool pxi_name_is_among (const char *name, const char *const *prefixes)
{
    while (*prefixes && !pxi_name_begins (name, *prefixes))
        prefixes++;
    return *prefixes != NULL;
}

/* Return whether a function is one of the templates of the C++ headers. */
static inline bool pxi_function_is_of_headers (const pxi_function *function)
{
    static const char *const prefixes[] = {"_ZN2px", "_ZNK2px", "_ZZN2px", "_ZZNK2px", NULL};
    return pxi_name_is_among (function->name, prefixes);
}

/* ---- libraries.c ---- */
/* List the files that a loop with this body may use, without reading them. NULL = out of memory. */
pxi_functions *pxi_functions_new (uintptr_t body);

/* ---- functions.c ---- */
/* Read the code of the files. False: out of memory. */
bool pxi_functions_read (pxi_functions *functions);
void pxi_functions_free (pxi_functions **functions);
/* Return the function that contains an address; NULL = none does. */
pxi_function *pxi_function_at (const pxi_functions *functions, uintptr_t address);

/* ---- storage.c ---- */
/* The thread-local storage of all files, and the words through which their code reaches it. */
typedef struct pxi_storage pxi_storage;

/* NULL = out of memory. */
pxi_storage *pxi_storage_new (void);
void pxi_storage_free (pxi_storage **storage);
/* Add a file. Its symbols must outlive the functions. False: out of memory. */
bool pxi_storage_add (pxi_storage *storage, const pxi_object *object, const pxi_elf_table *symbols);
/* Call it after the last file. */
void pxi_storage_sort (pxi_storage *storage);
/* Return whether an instruction may be the first step to a thread-local variable. */
bool pxi_storage_is_reached (const pxi_storage *storage, const pxi_instruction *instruction);
/* Return whether it loads a descriptor, which the next call is for. */
bool pxi_storage_is_descriptor (const pxi_storage *storage, const pxi_instruction *instruction);
/* Add the uses of a function that reaches a variable. False: out of memory. */
bool pxi_storage_find_uses (const pxi_storage *storage, pxi_function *function);

/* ---- order.c ---- */
/* Return whether a function sets some bytes before anything can read them. With `is_needed`, it must also do so on each
 * path. */
bool pxi_function_sets_first (const pxi_function *function, pxi_extent bytes, bool is_needed);
/* Return whether the function may hand the variable of a use to its caller. */
bool pxi_function_exposes (const pxi_function *function, const pxi_storage_use *use);

#endif
