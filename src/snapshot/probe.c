/* Only one instruction may fault, so the handler needs no state: it recognises that instruction, and skips it. */
#include "snapshot/probe.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <ucontext.h>

__asm__(".pushsection .text\n"
        ".globl pxi_probe_read, pxi_probe_access, pxi_probe_end\n"
        ".hidden pxi_probe_read, pxi_probe_access, pxi_probe_end\n"
        "pxi_probe_read:\n"
        "    xor %eax, %eax\n"
        "pxi_probe_access:\n"
        "    cmpb $0, (%rdi)\n"
        "pxi_probe_end:\n"
        "    ret\n"
        ".popsection\n");
extern const char pxi_probe_access[] __attribute__ ((visibility ("hidden")));
extern const char pxi_probe_end[] __attribute__ ((visibility ("hidden")));

bool pxi_probe_recover (int signal, void *context)
{
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    if (registers[REG_RIP] != (greg_t)pxi_probe_access)
        return false;
    registers[REG_RAX] = signal;
    registers[REG_RIP] = (greg_t)pxi_probe_end;
    return true;
}

#endif
