/* Replaces functions of the snapshot by overwriting their first instructions, which reaches every caller: also aliases,
 * saved function pointers, and calls within the same file. A function that is shorter than a jump gets a breakpoint. */
#include "snapshot/sandbox/state.h"

#include <string.h>
#include <sys/mman.h>

enum { THUNK_SIZE = 32, BREAKPOINT = 0xcc };

/* In a program with the static library, this function may be on the page that it changes. So the page stays executable,
 * unless the host forbids that. */
void pxi_sandbox_overwrite (uintptr_t address, const void *bytes, size_t size)
{
    const pxi_region *region = pxi_pager_region (address);
    const uintptr_t page = address & -(uintptr_t)PXI_PAGE;
    const pxi_extent changed = {address, address + size};
    if (!pxi_pager_map (changed) || (region->flags & PXI_REGION_FILE))
        return;
    pxi_pager_mark (changed, PXI_PAGES_PATCHED);
    if (CALL (SYS_mprotect, page, address + size - page, region->flags | PROT_WRITE) < 0)
        NEED (SYS_mprotect, page, address + size - page, PROT_READ | PROT_WRITE);
    for (size_t i = 0; i < size; i++)
        ((volatile uint8_t *)address)[i] = ((const uint8_t *)bytes)[i];
    NEED (SYS_mprotect, page, address + size - page, region->flags & ~(uint64_t)PROT_WRITE);
}

static size_t emit (uint8_t *code, size_t at, uint64_t bytes, size_t size)
{
    for (; size; size--, bytes >>= 8)
        code[at++] = (uint8_t)bytes;
    return at;
}

/* movabs $to, %rax; jmp *%rax */
static size_t emit_jump (uint8_t *code, size_t at, uintptr_t to)
{
    return emit (code, emit (code, emit (code, at, 0xb848, 2), to, 8), 0xe0ff, 2);
}

/* A thunk records which function of the allocators was called, and jumps to its replacement. */
static uintptr_t thunk_of (const pxi_patch *patch)
{
    return THUNK_ADDRESS + (size_t)(patch - SANDBOX->plan->allocators.patches) * THUNK_SIZE;
}

static void write_thunk (const pxi_patch *patch)
{
    uint8_t *code = (uint8_t *)thunk_of (patch);
    /* movabs $patch, %rax; movabs %rax, called */
    size_t at = emit (code, emit (code, 0, 0xb848, 2), (uintptr_t)patch, 8);
    at = emit (code, emit (code, at, 0xa348, 2), (uintptr_t)&SANDBOX->called, 8);
    emit_jump (code, at, (uintptr_t)patch->replacement);
}

static void redirect (const pxi_patch *patch)
{
    uint8_t code[JUMP_SIZE] = {BREAKPOINT};
    pxi_sandbox_overwrite (patch->address, code,
                           patch->size < JUMP_SIZE ? 1 : emit_jump (code, 0, thunk_of (patch)));
}

static void apply (const pxi_patch *patch)
{
    uint8_t code[JUMP_SIZE];
    /* mov $number, %eax; syscall; ret */
    const size_t size =
        emit (code, emit (code, 0, 0xb8 | (uint64_t)patch->number << 8, 5), 0xc3050f, 3);
    pxi_sandbox_overwrite (patch->address, code,
                           patch->replacement ? emit_jump (code, 0, (uintptr_t)patch->replacement)
                                              : size);
}

void pxi_patch_all (void)
{
    enum { THUNKS_SIZE = PXI_ALLOCATOR_PATCHES_MAX * THUNK_SIZE };
    const pxi_snapshot_plan *plan = SANDBOX->plan;
    for (size_t i = 0; i < plan->n_patches; i++)
        apply (&plan->patches[i]);
    NEED (SYS_mmap, THUNK_ADDRESS, THUNKS_SIZE, PROT_READ | PROT_WRITE,
          MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1);
    for (size_t i = 0; i < plan->allocators.n_patches; i++) {
        write_thunk (&plan->allocators.patches[i]);
        redirect (&plan->allocators.patches[i]);
    }
    NEED (SYS_mprotect, THUNK_ADDRESS, THUNKS_SIZE, PROT_READ | PROT_EXEC);
}

bool pxi_patch_breakpoint (ucontext_t *context)
{
    const pxi_allocators *all = &SANDBOX->plan->allocators;
    greg_t *next = &context->uc_mcontext.gregs[REG_RIP];
    for (const pxi_patch *at = all->patches; at < all->patches + all->n_patches; at++) {
        if (at->address + 1 == (uintptr_t)*next) {
            *next = (greg_t)thunk_of (at);
            return true;
        }
    }
    return false;
}

/* Swap the first bytes of a function with those that are saved for it. Items may ask for millions of sizes, so its page
 * stays writable if the host allows that. */
static void swap_code (const pxi_patch *patch, saved_code *saved)
{
    const size_t size = patch->size < JUMP_SIZE ? 1 : JUMP_SIZE;
    const uintptr_t page = patch->address & -(uintptr_t)PXI_PAGE;
    uint8_t code[JUMP_SIZE];
    if (!saved->is_read) {
        pxi_pager_read (saved->bytes, patch->address, size);
        saved->is_read = true;
        saved->is_writable = CALL (SYS_mprotect, page, patch->address + size - page,
                                   PROT_READ | PROT_WRITE | PROT_EXEC) == 0;
    }
    memcpy (code, saved->bytes, size);
    memcpy (saved->bytes, (const void *)patch->address, size);
    if (saved->is_writable)
        memcpy ((void *)patch->address, code, size);
    else
        pxi_sandbox_overwrite (patch->address, code, size);
}

size_t pxi_patch_call_original (const void *memory, uintptr_t second)
{
    const pxi_patch *patch = SANDBOX->called;
    saved_code *saved = &SANDBOX->saved[patch - SANDBOX->plan->allocators.patches];
    swap_code (patch, saved);
    const size_t result = ((size_t (*) (const void *, uintptr_t))patch->address) (memory, second);
    swap_code (patch, saved);
    return result;
}
