/* The seccomp filter of a virtual root. It reports the system calls that never reach a FUSE server, for acls.c:
 *
 * - chown () to an id that the namespace lacks. Without a filter, the command gets EINVAL, and a failure runs again on
 *   the submitter.
 * - sync ().
 * - the calls on extended attributes, if the kernel can resume them.
 *
 * A 32-bit program has other numbers for its calls, and two forms of chown (). */
#include <errno.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>

#include "base/compat.h"
#include "commands/worker/root/state.h"

enum { NONE = -1 };

/* The 32-bit interface of this architecture. That of x32 has the native numbers with one more bit. */
#if defined __x86_64__
#define ARCHITECTURE_32 AUDIT_ARCH_I386
enum { X32_BIT = 1 << 30, FCHOWNAT_32 = 298, SYNCFS_32 = 344 };
#elif defined __aarch64__
#define ARCHITECTURE_32 AUDIT_ARCH_ARM
enum { X32_BIT = 0, FCHOWNAT_32 = 325, SYNCFS_32 = 373 };
#else
#define ARCHITECTURE_32 0
enum { X32_BIT = 0, FCHOWNAT_32 = NONE, SYNCFS_32 = NONE };
#endif

#ifndef SYS_chown
#define SYS_chown NONE
#define SYS_lchown NONE
#endif

/* From Linux 6.13 on. Programs fall back to the older calls. */
enum { SETXATTRAT = 463, GETXATTRAT = 464, REMOVEXATTRAT = 466 };

static const struct call {
    int number, number_32;
    enum { SYNCS, USES_XATTRS, IS_ABSENT, OWNS_PATH, OWNS_LINK, OWNS_DESCRIPTOR, OWNS_AT } kind;
    bool has_short_ids; /* of 16 bits */
} CALLS[] = {
    {SYS_sync, 36, SYNCS, false},
    {SYS_syncfs, SYNCFS_32, SYNCS, false},
    {SYS_setxattr, 226, USES_XATTRS, false},
    {SYS_lsetxattr, 227, USES_XATTRS, false},
    {SYS_fsetxattr, 228, USES_XATTRS, false},
    {SYS_getxattr, 229, USES_XATTRS, false},
    {SYS_lgetxattr, 230, USES_XATTRS, false},
    {SYS_fgetxattr, 231, USES_XATTRS, false},
    {SYS_removexattr, 235, USES_XATTRS, false},
    {SYS_lremovexattr, 236, USES_XATTRS, false},
    {SYS_fremovexattr, 237, USES_XATTRS, false},
    {SETXATTRAT, SETXATTRAT, IS_ABSENT, false},
    {GETXATTRAT, GETXATTRAT, IS_ABSENT, false},
    {REMOVEXATTRAT, REMOVEXATTRAT, IS_ABSENT, false},
    {SYS_fchownat, FCHOWNAT_32, OWNS_AT, false},
    {SYS_fchown, 207, OWNS_DESCRIPTOR, false},
    {SYS_chown, 212, OWNS_PATH, false},
    {SYS_lchown, 198, OWNS_LINK, false},
    {NONE, 95, OWNS_DESCRIPTOR, true},
    {NONE, 182, OWNS_PATH, true},
    {NONE, 16, OWNS_LINK, true},
};
enum {
    N_CALLS = sizeof CALLS / sizeof *CALLS,
    N_OWNING = 7, /* of those, which check the ids */
    STEPS_PER_OWNING = 11,
    STEPS_PER_OTHER = 2,
    /* for one architecture, with a comparison and a default for each call */
    STEPS_MAX =
        N_OWNING * STEPS_PER_OWNING + (N_CALLS - N_OWNING) * STEPS_PER_OTHER + 2 * N_CALLS + 2,
};

/* ---- in the child ----------------------------------------------------------------------------- */

typedef struct program {
    struct sock_filter steps[2 * STEPS_MAX + 2];
    unsigned short n;
} program;

#define LOAD(field) BPF_STMT (BPF_LD | BPF_W | BPF_ABS, offsetof (struct seccomp_data, field))
#define AND(mask) BPF_STMT (BPF_ALU | BPF_AND | BPF_K, mask)
#define IF(value, n_then, n_else) BPF_JUMP (BPF_JMP | BPF_JEQ | BPF_K, value, n_then, n_else)
#define END(answer) BPF_STMT (BPF_RET | BPF_K, answer)
#define ADD(to, ...)                                                                               \
    add (to, (const struct sock_filter[]){__VA_ARGS__},                                            \
         sizeof ((struct sock_filter[]){__VA_ARGS__}))

static void add (program *to, const struct sock_filter *steps, size_t size)
{
    for (size_t i = 0; i < size / sizeof *steps; i++)
        to->steps[to->n++] = steps[i];
}

static void add_call (program *to, const struct call *call, uint32_t number,
                      const place_process *from)
{
    const uint32_t any = call->has_short_ids ? UINT16_MAX : UINT32_MAX;
    const uint32_t user = (uint32_t)from->host.user, group = (uint32_t)from->group;
    const size_t first = call->kind == OWNS_AT ? 2 : 1;
    if (call->kind >= OWNS_PATH)
        ADD (to, IF (number, 0, STEPS_PER_OWNING - 1), LOAD (args[first]), AND (any),
             IF (any, 1, 0), IF (user, 0, 5), LOAD (args[first + 1]), AND (any), IF (any, 1, 0),
             IF (group, 0, 1), END (SECCOMP_RET_ALLOW), END (PXI_SECCOMP_ASK));
    else if (call->kind == IS_ABSENT)
        ADD (to, IF (number, 0, 1), END (SECCOMP_RET_ERRNO | ENOSYS));
    else
        ADD (to, IF (number, 0, 1), END (PXI_SECCOMP_ASK));
}

typedef struct numbered {
    uint32_t number;
    const struct call *call;
} numbered;

/* Add a binary search among sorted calls. The kernel runs a new filter for every number to fill its cache, which takes
 * most of the time of its installation. */
static void add_search (program *to, const numbered *calls, size_t n, const place_process *from)
{
    if (n == 1) {
        add_call (to, calls->call, calls->number, from);
        ADD (to, END (SECCOMP_RET_ALLOW));
        return;
    }
    const unsigned short at = to->n;
    ADD (to, BPF_JUMP (BPF_JMP | BPF_JGE | BPF_K, calls[n / 2].number, 0, 0));
    add_search (to, calls, n / 2, from);
    to->steps[at].jt = (uint8_t)(to->n - at - 1);
    add_search (to, calls + n / 2, n - n / 2, from);
}

static void add_calls (program *to, bool is_32, const place_process *from)
{
    const bool can_resume = root_has_linux ("5.5");
    numbered sorted[N_CALLS];
    size_t n = 0;
    for (const struct call *call = CALLS; call < CALLS + N_CALLS; call++) {
        const int number = is_32 ? call->number_32 : call->number;
        if (number == NONE || (call->kind == USES_XATTRS && !can_resume))
            continue;
        size_t i = n++;
        for (; i && sorted[i - 1].number > (uint32_t)number; i--)
            sorted[i] = sorted[i - 1];
        sorted[i] = (numbered){(uint32_t)number, call};
    }
    ADD (to, LOAD (nr), AND (~(uint32_t)X32_BIT));
    add_search (to, sorted, n, from);
}

int filter_install (const place_process *from)
{
    program made = {{LOAD (arch), IF (ARCHITECTURE_32, 0, 0)}, 2};
    _Static_assert(STEPS_MAX <= UINT8_MAX, "a jump has eight bits");
    add_calls (&made, true, from);
    made.steps[1].jf = (uint8_t)(made.n - 2);
    add_calls (&made, false, from);
    return (int)syscall (SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                         PXI_SECCOMP_NEW_LISTENER | PXI_SECCOMP_SPEC_ALLOW,
                         &(struct sock_fprog){made.n, made.steps});
}

/* ---- in the server ---------------------------------------------------------------------------- */

static uint64_t widen (const struct call *call, uint64_t id)
{
    return !call->has_short_ids ? id : (uint16_t)id == UINT16_MAX ? UINT32_MAX : (uint16_t)id;
}

void filter_translate (pxi_seccomp_question *asked)
{
    const struct call *call = CALLS;
    uint64_t *all = asked->arguments;
    asked->call &= ~X32_BIT;
    if (asked->architecture != ARCHITECTURE_32)
        return;
    while (call < CALLS + N_CALLS - 1 && call->number_32 != asked->call)
        call++;
    for (size_t i = 0; i < sizeof asked->arguments / sizeof *all; i++)
        all[i] = (uint32_t)all[i];
    asked->call = call->number;
    if (call->kind == OWNS_DESCRIPTOR) {
        asked->call = SYS_fchown;
        all[1] = widen (call, all[1]);
        all[2] = widen (call, all[2]);
    } else if (call->kind == OWNS_PATH || call->kind == OWNS_LINK) {
        asked->call = SYS_fchownat;
        all[4] = call->kind == OWNS_LINK ? AT_SYMLINK_NOFOLLOW : 0;
        all[3] = widen (call, all[2]);
        all[2] = widen (call, all[1]);
        all[1] = all[0];
        all[0] = (uint32_t)AT_FDCWD;
    }
}
