/* The addresses that machine code refers to. Any thread. */
#ifndef PXI_MODULE_VARIABLES_CODE_H
#define PXI_MODULE_VARIABLES_CODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Bits that say what an instruction does with an address. */
enum {
    PXI_ACCESS_READ = 1,
    PXI_ACCESS_WRITE = 2,
    PXI_ACCESS_INDEXED = 4, /* the address is a base, so all of the variable may be used */
    PXI_ACCESS_JUMP = 8,
    PXI_ACCESS_ASSUMED = 16, /* in a stripped file, the address of an earlier piece of data */
    PXI_ACCESS_NAMED = 32,   /* the address is in the variable, and not only next to it */
    PXI_ACCESS_TAKEN = PXI_ACCESS_READ | PXI_ACCESS_WRITE | PXI_ACCESS_INDEXED,
};

typedef struct pxi_reference {
    uintptr_t address;
    uint8_t access; /* 0 = `address` is a number that the code computes with */
    uint8_t size;   /* bytes at most, unless the access is indexed */
} pxi_reference;

/* Code of one function, with what its file says about addresses. */
typedef struct pxi_code {
    const uint8_t *begin;
    size_t size;
    bool is_fixed; /* the file is not position-independent, so any number may be an address */
    uintptr_t got; /* origin of the offsets in large code models */
} pxi_code;

typedef void pxi_reference_fn (void *context, pxi_reference reference);

/* Call `take` for each reference. Some may be no addresses at all. Return false at an unknown instruction. */
bool pxi_code_references (const pxi_code *code, pxi_reference_fn *take, void *context);
/* Return the word through which the linker's stub at this address jumps; 0 = it is no stub. 16 bytes are readable. */
uintptr_t pxi_code_stub (const uint8_t *stub);

typedef enum pxi_flow {
    PXI_FLOW_NEXT,
    PXI_FLOW_CALL,
    PXI_FLOW_JUMP,
    PXI_FLOW_BRANCH, /* jumps, or continues */
    PXI_FLOW_RETURN,
} pxi_flow;

enum { PXI_REGISTERS = 16, PXI_REGISTER_STACK = 4, PXI_REGISTER_FRAME = 5, PXI_REGISTER_NONE = -1 };

typedef struct pxi_instruction {
    uintptr_t at, next;
    pxi_flow flow;
    uintptr_t target; /* of a call, jump or branch; 0 = it is computed */
    /* The memory operand. */
    uint8_t access, size; /* as in pxi_reference; no access = there is none */
    uintptr_t address;    /* if the operand is relative to the instruction; else 0 */
    int64_t displacement;
    int base; /* a register */
    bool is_indexed, is_in_thread;
    bool is_relocatable; /* the displacement has four bytes, as each one that a linker fills in */
    bool is_barrier;     /* an atomic exchange or a fence */
    /* If it moves or adds a number or the operand to a register. */
    enum { PXI_OTHER_OPERATION, PXI_MOVE, PXI_ADD } operation;
    int result;     /* that register */
    int64_t number; /* if it has at least four bytes; else 0 */
} pxi_instruction;

/* Decode the instruction at an address below `end`. False: it is not known, as on all CPUs but x86-64. */
bool pxi_code_decode (uintptr_t at, uintptr_t end, pxi_instruction *decoded);

/* Compilers for arm64 reach all the variables of a source file from one address. */
#ifdef __x86_64__
enum { PXI_CODE_HAS_ANCHORS = false };
#else
enum { PXI_CODE_HAS_ANCHORS = true };
#endif

#endif
