/* ELF files, read in small pieces and not mapped: they may change meanwhile, and the stack may be a task's. Nothing
 * that a file says is believed before it is seen to lie inside. */
#ifndef PXI_MODULE_ELF_FILE_H
#define PXI_MODULE_ELF_FILE_H

#include <link.h>
#include <stdbool.h>
#include <stdint.h>

typedef struct pxi_elf {
    int fd;
    uint64_t size;
    union {
        ElfW (Ehdr) header;
        Elf32_Ehdr narrow; /* the same bytes, for a 32-bit file on a 64-bit host */
    };
} pxi_elf;

/* An entry of a symbol table. */
typedef struct pxi_elf_symbol {
    const pxi_elf *file;
    const ElfW (Shdr) * names;
    const ElfW (Sym) * symbol;
} pxi_elf_symbol;

typedef bool pxi_elf_symbol_fn (const pxi_elf_symbol *entry, void *context);

/* Open a file and read its header. False: it is no ELF file. */
bool pxi_elf_open (const char *path, pxi_elf *file);
void pxi_elf_close (pxi_elf *file);
/* Read the size and the header of a file whose `fd` the caller has set. False: it is no ELF file. */
bool pxi_elf_read_header (pxi_elf *file);
bool pxi_elf_has (const pxi_elf *file, uint64_t offset, uint64_t size);
/* Read `size` bytes. False: they are not all there. */
bool pxi_elf_read (const pxi_elf *file, uint64_t offset, void *to, size_t size);
/* Read an entry of the program header table, also of a 32-bit file. False: there is no such entry. */
bool pxi_elf_segment (const pxi_elf *file, uint64_t index, ElfW (Phdr) * segment);
/* Read an entry of the section header table. False: there is no such entry. */
bool pxi_elf_section (const pxi_elf *file, uint64_t index, ElfW (Shdr) * section);
/* Write the path of the dynamic loader that a program names. False: it names none, or the path does not fit. */
bool pxi_elf_loader (const pxi_elf *file, char *path, size_t size);
/* Whether it is for processors like the one that this code was compiled for. */
bool pxi_elf_is_for_us (const pxi_elf *file);
/* Whether both are for the same kind of processor. */
bool pxi_elf_is_like (const pxi_elf *file, const pxi_elf *other);
/* Call `take` for the symbols of the table SHT_SYMTAB or SHT_DYNSYM until it returns true. Return whether it has. */
bool pxi_elf_each_symbol (const pxi_elf *file, uint32_t type, pxi_elf_symbol_fn *take,
                          void *context);
/* Read the name of a symbol, cut to `size`. False: it has none. */
bool pxi_elf_symbol_name (const pxi_elf_symbol *entry, char *name, size_t size);
/* Return whether the file defines a function of this name, static or not. */
bool pxi_elf_has_function (const pxi_elf *file, const char *name);
/* Return whether the file uses a symbol of another file. */
bool pxi_elf_imports (const pxi_elf *file, const char *name);

/* A section of fixed-size entries, with the strings that they refer to. */
typedef struct pxi_elf_table {
    void *entries;
    char *texts;
    uint64_t offset;         /* of the entries in the file */
    size_t size, texts_size; /* in bytes */
} pxi_elf_table;

/* Read the first section of a type, such as SHT_DYNAMIC. The table is empty if there is none. False: out of memory. */
bool pxi_elf_table_read (const pxi_elf *file, uint32_t type, pxi_elf_table *table);
/* Return the string at an offset; "" if the offset lies outside the table. */
const char *pxi_elf_table_text (const pxi_elf_table *table, uint64_t offset);
void pxi_elf_table_fini (pxi_elf_table *table);

/* Return whether the file is a program, which cannot be loaded, only executed. */
bool pxi_is_executable (const char *path);
/* Return why the program cannot be an executor, to follow "the program "; NULL = it can, as far as its file tells. */
const char *pxi_executable_fault (const char *path);

#endif
