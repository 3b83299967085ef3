/* Reads the tables and the code of libc and of the dynamic linker, in the submitter. It changes nothing. */
#include "snapshot/dispatch.h"

#include <dlfcn.h>
#include <gnu/lib-names.h>
#include <string.h>

#include "base/number.h"

static const struct link_map *object_named (const char *name)
{
    struct link_map *object = NULL;
    void *handle = dlopen (name, RTLD_LAZY | RTLD_NOLOAD);
    if (handle) {
        dlinfo (handle, RTLD_DI_LINKMAP, &object);
        dlclose (handle);
    }
    return object;
}

/* The dynamic section is relocated, unless it is read-only. */
static const void *table_of (const struct link_map *object, Elf64_Sxword tag)
{
    for (const Elf64_Dyn *entry = object->l_ld; entry->d_tag != DT_NULL; entry++) {
        if (entry->d_tag == tag)
            return (const void *)(entry->d_un.d_ptr +
                                  (entry->d_un.d_ptr < object->l_addr ? object->l_addr : 0));
    }
    return NULL;
}

/* The symbols end with the last chain of the GNU hash table. The lowest bit of a hash marks the end of its chain. */
static size_t count_symbols (const uint32_t *table)
{
    const size_t n_buckets = table[0], first = table[1], n_filter_words = table[2];
    const uint32_t *buckets = table + 4 + 2 * n_filter_words, *hashes = buckets + n_buckets;
    size_t last = first;
    for (size_t i = 0; i < n_buckets; i++)
        last = pxi_max (last, buckets[i]);
    while (!(hashes[last - first] & 1))
        last++;
    return last + 1;
}

/* For a leaf that it does not have, glibc returns zeros that lie elsewhere. */
static void find_leaves (pxi_dispatch *found)
{
    const pxi_dispatch_leaf *(*leaf) (unsigned);
    *(void **)&leaf = dlsym (RTLD_DEFAULT, "__x86_get_cpuid_feature_leaf");
    found->leaves = leaf ? leaf (0) : NULL;
    while (leaf && leaf ((unsigned)found->n_leaves) == found->leaves + found->n_leaves)
        found->n_leaves++;
}

/* The resolvers of lazy symbols and of TLS descriptors begin with "and $-64, %rsp; sub SIZE(%rip), %rsp". */
static void find_save_area_sizes (pxi_dispatch *found)
{
    static const char prologue[] = "\x48\x83\xe4\xc0\x48\x2b\x25";
    int32_t distance;
    const char *at = (const char *)found->linker_begin;
    const char *end = (const char *)found->linker_end - sizeof distance;
    while (found->n_save_area_sizes < PXI_DISPATCH_SIZES_MAX &&
           (at = memmem (at, (size_t)(end - at), prologue, strlen (prologue)))) {
        at += strlen (prologue);
        memcpy (&distance, at, sizeof distance);
        const uintptr_t size = (uintptr_t)(at + sizeof distance + distance);
        if (!found->n_save_area_sizes ||
            found->save_area_sizes[found->n_save_area_sizes - 1] != size)
            found->save_area_sizes[found->n_save_area_sizes++] = size;
    }
}

static void find_linker (pxi_dispatch *found, const struct link_map *linker)
{
    const Elf64_Ehdr *header = (const Elf64_Ehdr *)linker->l_addr;
    const Elf64_Phdr *segments = (const Elf64_Phdr *)(linker->l_addr + header->e_phoff);
    for (const Elf64_Phdr *at = segments; at < segments + header->e_phnum; at++) {
        if (at->p_type == PT_LOAD && (at->p_flags & PF_X)) {
            found->linker_begin = linker->l_addr + at->p_vaddr;
            found->linker_end = found->linker_begin + at->p_filesz;
            find_save_area_sizes (found);
        }
    }
}

void pxi_dispatch_find (pxi_dispatch *found)
{
    const struct link_map *linker = object_named (LD_SO);
    *found = (pxi_dispatch){.libc = object_named (LIBC_SO)};
    const uint32_t *hashes = found->libc ? table_of (found->libc, DT_GNU_HASH) : NULL;
    if (hashes) {
        found->symbols = table_of (found->libc, DT_SYMTAB);
        found->n_symbols = count_symbols (hashes);
    }
    find_leaves (found);
    if (linker && linker->l_addr)
        find_linker (found, linker);
}
