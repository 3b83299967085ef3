/* A worker names the checksum of each page that it has, and gets the pages that differ. So the child keeps no state
 * for a worker or between snapshots, and reads only what is asked for, once. No checksum is sent to a worker, since it
 * would reveal something about the secrets in its page. */
#include "snapshot/scan.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/compat.h"
#include "base/file.h"
#include "base/secrets.h"
#include "snapshot/cpu.h"
#include "snapshot/mappings.h"
#include "snapshot/memcheck.h"
#include "snapshot/page_sum.h"
#include "snapshot/probe.h"
#include "snapshot/sandbox/sandbox.h"

enum { FD_SOCKET, FD_FIRST_CLOSED };
enum { ORPHAN_CHECK_MS = 1000 };
/* Up to this many pages of mapped files are compared for each result, and more in a twentieth of the time. */
enum { FILE_PAGES_FEW = 1024, FILE_CHECK_RATIO = 20 };

/* The child's own memory, which is no part of the snapshot. */
typedef struct scanner {
    pxi_scan scan;
    pxi_withheld withheld;
    pxi_page_key key;
    uint64_t began_cpu_ns;
    uint64_t n_file_pages, file_check_ns;
    pid_t trial;
    uintptr_t changed_file; /* 0 = none */
    pxi_page_sum asked[PXI_QUESTION_PAGES];
    _Alignas(uint64_t) uint8_t file_page[PXI_PAGE], copy[PXI_PAGE];
    uint8_t own_answer[PXI_PAGES_ANSWER_MAX];
    uint8_t *packed; /* the pages of the current answer */
    size_t packed_size;
    struct file_page {
        uintptr_t address;
        uint64_t *sum;
    } * file_pages;                    /* that were read */
    uint64_t *sums;                    /* of all readable pages; 0 = not computed */
    size_t first_sum[PXI_REGIONS_MAX]; /* of each region */
    pxi_mappings mappings;
} scanner;

static void need (bool is_done)
{
    if (!is_done)
        _exit (1);
}

static void *allocate (size_t size)
{
    void *memory = mmap (NULL, size, PROT_READ | PROT_WRITE,
                         MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    need (memory != MAP_FAILED && madvise (memory, size, MADV_DONTDUMP) == 0);
    return memory;
}

static void on_fault (int signal, siginfo_t *info, void *context)
{
    need (pxi_probe_recover (signal, context));
}

/* Block all signals but those of pxi_probe_read (). */
static void set_signals (void)
{
    const struct sigaction action = {.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO};
    sigset_t blocked;
    sigfillset (&blocked);
    sigdelset (&blocked, SIGSEGV);
    sigdelset (&blocked, SIGBUS);
    need (sigaction (SIGSEGV, &action, NULL) == 0 && sigaction (SIGBUS, &action, NULL) == 0 &&
          sigprocmask (SIG_SETMASK, &blocked, NULL) == 0);
}

/* The program loses nothing with its snapshot, so the kernel should choose the child if memory runs out. */
static void prefer_being_killed (void)
{
    const int fd = open ("/proc/self/oom_score_adj", O_WRONLY);
    pxi_file_write (fd, "1000", strlen ("1000"));
    close (fd);
}

static void read_regions (scanner *self)
{
    size_t n_pages = 0, n_in_files = 0;
    need (pxi_withhold_redirect (&self->withheld) &&
          pxi_mappings_read (&self->mappings, self->withheld.traps));
    for (size_t i = 0; i < self->mappings.n_regions; i++) {
        const pxi_region *region = &self->mappings.regions[i];
        self->first_sum[i] = n_pages;
        n_pages += region->flags & PROT_READ ? (region->end - region->begin) / PXI_PAGE : 0;
        n_in_files += region->flags & PXI_REGION_FILE ? n_pages - self->first_sum[i] : 0;
    }
    self->file_pages = allocate ((n_in_files + 1) * sizeof *self->file_pages);
    self->sums = allocate (n_pages * sizeof *self->sums);
}

/* ---- pages ------------------------------------------------------------------------------------ */

static uint64_t *sum_at (const scanner *self, const pxi_region *region, uintptr_t page)
{
    return self->sums + self->first_sum[region - self->mappings.regions] +
           (page - region->begin) / PXI_PAGE;
}

/* The file can change at any time, so its page is copied, and must equal what was read of it before. */
static const void *read_file_page (scanner *self, uintptr_t page, uint64_t *sum)
{
    const uint64_t before = *sum;
    const bool is_readable = !pxi_probe_read (page);
    if (is_readable)
        *sum = pxi_page_sum_of (&self->key, memcpy (self->file_page, (const void *)page, PXI_PAGE));
    if (before && (*sum != before || !is_readable))
        self->changed_file = page;
    if (!before)
        pxi_mappings_note_read (&self->mappings, page);
    if (!before && *sum)
        self->file_pages[self->n_file_pages++] = (struct file_page){page, sum};
    return self->file_page;
}

/* Add a page to the answer. Most pages contain no secret, and their packed form is the shorter one to search. */
static void pack (scanner *self, const void *page, uintptr_t address, bool is_in_environment)
{
    uint8_t *to = self->packed + self->packed_size;
    size_t size = pxi_page_pack (to, page);
    const uint8_t *lines = to + sizeof (uint64_t);
    pxi_withhold_search (&self->withheld, lines, size - sizeof (uint64_t), self->scan.held);
    if (is_in_environment || pxi_secrets_occur (lines, size - sizeof (uint64_t))) {
        pxi_secrets_omit (self->copy, page, PXI_PAGE);
        pxi_withhold_erase (&self->withheld, self->scan.held, address, self->copy);
        size = pxi_page_pack (to, self->copy);
    }
    self->packed_size += size;
}

static pxi_page_state compare (scanner *self, const pxi_region *region, pxi_page_sum asked)
{
    const pxi_extent own_stack = self->scan.plan->own_stack;
    const pxi_extent secrets = self->withheld.all_values;
    const bool may_send = !(asked.address & PXI_COMPARE_ONLY) &&
                          self->packed_size <= (size_t)(PXI_ANSWER_PAGES - 1) * PXI_PACKED_PAGE_MAX;
    asked.address = PXI_PAGE_OF (asked.address);
    const void *page = (const void *)asked.address;
    if (!region || !(region->flags & PROT_READ))
        return PXI_PAGE_UNREADABLE;
    uint64_t *sum = sum_at (self, region, asked.address);
    if (asked.address >= own_stack.begin && asked.address < own_stack.end)
        return PXI_PAGE_ZERO;
    if (region->flags & PXI_REGION_FILE)
        page = read_file_page (self, asked.address, sum);
    else if (!*sum && !pxi_probe_read (asked.address))
        *sum = pxi_page_sum_of (&self->key, page);
    if (!*sum)
        return PXI_PAGE_UNREADABLE;
    /* A comparison would let a worker test guesses at a secret. */
    const bool is_in_environment =
        asked.address < secrets.end && asked.address + PXI_PAGE > secrets.begin;
    if (*sum == asked.sum && !is_in_environment)
        return PXI_PAGE_SAME;
    if (*sum == self->key.zero_sum)
        return PXI_PAGE_ZERO;
    if (!may_send)
        return PXI_PAGE_CHANGED;
    pack (self, page, asked.address, is_in_environment);
    return PXI_PAGE_SENT;
}

/* Writes through a mapping do not always change a file's time. */
static void check_files (scanner *self)
{
    const uint64_t began_ns = pxi_clock_ns ();
    if (self->changed_file || (self->changed_file = pxi_mappings_find_modified (&self->mappings)) ||
        (self->n_file_pages > FILE_PAGES_FEW && began_ns < self->file_check_ns))
        return;
    for (size_t i = 0; i < self->n_file_pages; i++)
        read_file_page (self, self->file_pages[i].address, self->file_pages[i].sum);
    self->file_check_ns = began_ns + FILE_CHECK_RATIO * (pxi_clock_ns () - began_ns);
}

/* ---- answers ---------------------------------------------------------------------------------- */

/* The answer consists of these parts, up to one without an address. */
static void reply (scanner *self, const struct iovec *parts, bool is_shared)
{
    const bool is_void = pxi_withhold_is_void (&self->withheld, self->scan.held);
    pxi_scan_reply head = {0, pxi_clock_thread_ns () - self->began_cpu_ns, is_void,
                           self->n_file_pages > 0};
    for (const struct iovec *at = parts; at->iov_base && !is_void; at++)
        head.size += at->iov_len;
    self->began_cpu_ns += head.cpu_ns;
    need (pxi_file_write (FD_SOCKET, &head, sizeof head));
    for (const struct iovec *at = parts; at->iov_base && !is_void && !is_shared; at++)
        need (pxi_file_write (FD_SOCKET, at->iov_base, at->iov_len));
}

static void send_layout (scanner *self, uint64_t known_signature)
{
    pxi_system_files *libraries = &self->mappings.libraries;
    pxi_layout layout = {.entry = (uintptr_t)pxi_sandbox_main,
                         .plan = (uintptr_t)self->scan.plan,
                         .thread_pointer = (uintptr_t)pthread_self (),
                         .n_regions = self->mappings.n_regions,
                         .signature = libraries->signature | 1};
    if (layout.signature != known_signature) {
        pxi_system_files_name (libraries, &self->key);
        layout.n_libraries = (uint32_t)libraries->n;
    }
    layout.clock_ns = pxi_clock_ns ();
    memcpy (layout.base, self->scan.plan->base, sizeof layout.base);
    memcpy (layout.live, self->scan.live, sizeof layout.live);
    pxi_cpu_read (layout.cpu);
    reply (self,
           (struct iovec[]){{&layout, sizeof layout},
                            {self->mappings.regions, layout.n_regions * sizeof (pxi_region)},
                            {libraries->all, layout.n_libraries * sizeof (pxi_library)},
                            {0}},
           false);
}

/* The fork has marked all pages as not accessed, and the CPU prefetches from no such page. */
static void touch (const scanner *self, const pxi_region *region, uintptr_t page)
{
    if (page >= region->begin && page < region->end && !*sum_at (self, region, page))
        pxi_probe_read (page);
}

static void send_pages (scanner *self, size_t n, uint8_t *shared)
{
    uint8_t *states = shared ? shared : self->own_answer;
    const pxi_region *region = NULL;
    self->packed = states + n;
    self->packed_size = 0;
    for (size_t i = 0; i < n; i++) {
        const uint64_t address = self->asked[i].address;
        if (!region || address < region->begin || address >= region->end)
            region = pxi_region_find (self->mappings.regions, self->mappings.n_regions, address);
        if (region && (region->flags & (PROT_READ | PXI_REGION_FILE)) == PROT_READ && i + 2 < n)
            touch (self, region, PXI_PAGE_OF (self->asked[i + 2].address));
        states[i] = (uint8_t)compare (self, region, self->asked[i]);
    }
    reply (self, (struct iovec[]){{states, n + self->packed_size}, {0}}, shared != NULL);
}

/* A process that the program has forked may keep the socket open after the program's end. */
static bool read_question (scanner *self, pxi_scan_request *request,
                           pxi_snapshot_question *question)
{
    struct pollfd socket = {.fd = FD_SOCKET, .events = POLLIN};
    while (poll (&socket, 1, ORPHAN_CHECK_MS) <= 0)
        need (getppid () == self->scan.parent);
    if (pxi_file_read (FD_SOCKET, request, sizeof *request) != sizeof *request ||
        pxi_file_read (FD_SOCKET, question, sizeof *question) != sizeof *question)
        return false;
    const size_t size = question->n_pages * sizeof *self->asked;
    return size <= sizeof self->asked &&
           pxi_file_read (FD_SOCKET, self->asked, size) == (ssize_t)size;
}

static __attribute__ ((noinline)) void serve (const pxi_scan *scan)
{
    pxi_memcheck_mute (true); /* it reads all memory, also what is free or uninitialized */
    set_signals ();
    setrlimit (RLIMIT_CORE, &(struct rlimit){0, 0});
    prctl (PR_SET_NAME, "px_snapshot");
    need (dup2 (scan->socket, FD_SOCKET) >= 0);
    pxi_close_from (FD_FIRST_CLOSED);
    prefer_being_killed ();
    scanner *self = allocate (sizeof *self);
    self->scan = *scan;
    self->withheld = *scan->withheld;
    pxi_page_key_init (&self->key);
    read_regions (self);
    self->began_cpu_ns = pxi_clock_thread_ns ();
    pxi_scan_request request;
    for (pxi_snapshot_question question; read_question (self, &request, &question);) {
        if (question.kind == PXI_ASK_LAYOUT) {
            send_layout (self, question.signature);
        } else if (question.kind == PXI_ASK_FILES) {
            check_files (self);
            reply (self, (struct iovec[]){{&self->changed_file, sizeof self->changed_file}, {0}},
                   false);
        } else if (question.kind == PXI_ASK_TRIAL) {
            if (request.trial.limit_ns)
                self->trial = pxi_trial_start (scan->plan->loop, request.trial);
            pxi_trial_state state =
                request.trial.limit_ns ? PXI_TRIAL_RUNS : pxi_trial_poll (self->trial, false);
            reply (self, (struct iovec[]){{&state, sizeof state}, {0}}, false);
        } else {
            send_pages (self, question.n_pages, request.answer);
        }
    }
}

/* The frames that handle secrets must lie within the plan's own_stack. */
void pxi_scan_serve (const pxi_scan *scan)
{
    char gap[4 * PXI_PAGE];
    explicit_bzero (gap, sizeof gap); /* so that the compiler keeps it */
    serve (scan);
    _exit (0);
}
