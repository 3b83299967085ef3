/* Changes are found by a checksum of each page. The table of versions has that checksum and the last snapshot in which
 * it changed. So the submitter needs no state for a worker: a worker names the version of a segment that it has, and
 * gets the pages that are newer. */
#include "snapshot/scan.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/compat.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/number.h"
#include "base/secrets.h"
#include "snapshot/cpu.h"
#include "snapshot/probe.h"
#include "snapshot/sandbox/sandbox.h"

enum { FD_SOCKET, FD_VERSIONS, FD_FIRST_CLOSED };
enum { MAPPINGS_MAX = 1 << 18, LAYOUT_SIZE_MAX = 32 << 20, LINE_SIZE = 2 * PXI_PAGE };
enum { ANONYMOUS = 256 }; /* among the flags of a mapping: pages that are absent are zeros */
#define HELD_PLACE ((off_t)1 << 39) /* of the pxi_held in the table, after all segments */
enum { ORPHAN_CHECK_MS = 1000 };

/* The entry of a segment in the table, which has a page to itself so that a write is atomic. */
typedef struct versions {
    uint64_t sums[PXI_SEGMENT_PAGES]; /* 0 = zeros, or not in the snapshot */
    uint32_t changed_in[PXI_SEGMENT_PAGES];
} versions;

/* The child's own memory, which is no part of the snapshot. */
typedef struct scanner {
    pxi_scan scan;
    pxi_withheld withheld;
    pxi_held held;
    int page_map;
    size_t n_mappings;
    pxi_region mappings[MAPPINGS_MAX];
    uint64_t sums[PXI_SEGMENT_PAGES]; /* of the segment that is being scanned */
    pxi_segment_pages answer;
    uint8_t pages[PXI_SEGMENT];
    pxi_segment segments[LAYOUT_SIZE_MAX / sizeof (pxi_segment)];
    pxi_layout layout; /* its answer is sent from here, with the segments after the regions */
    pxi_region regions[LAYOUT_SIZE_MAX / sizeof (pxi_region)];
} scanner;

static void need (bool is_done)
{
    if (!is_done)
        _exit (1);
}

static bool is_within (uintptr_t address, pxi_extent extent)
{
    return address >= extent.begin && address < extent.end;
}

/* ---- mappings --------------------------------------------------------------------------------- */

/* A line such as "7f01-7f02 rw-p 00000000 00:00 0  [heap]" begins a mapping, and a list of flags ends it. Each thread
 * has its own rights to memory with a protection key, and a sandbox could not enforce them. */
static void read_line (scanner *self, char *line)
{
    pxi_region *mapping = &self->mappings[self->n_mappings];
    if (!strncmp (line, "VmFlags:", strlen ("VmFlags:"))) {
        if (strstr (line, " dd") || strstr (line, " wf") || strstr (line, " io"))
            mapping->flags = is_within (mapping->begin, self->withheld.traps) ? PXI_REGION_WITHHELD
                                                                              : PXI_REGION_EXCLUDED;
        self->n_mappings += mapping->flags && (int64_t)mapping->begin > 0;
        need (self->n_mappings < MAPPINGS_MAX);
    } else if (!strncmp (line, "ProtectionKey:", strlen ("ProtectionKey:"))) {
        if (strtoul (line + strlen ("ProtectionKey:"), NULL, 10))
            mapping->flags = PXI_REGION_EXCLUDED;
    } else if (!(*line >= 'A' && *line <= 'Z')) {
        mapping->begin = strtoull (line, &line, 16);
        mapping->end = strtoull (line + 1, &line, 16);
        const bool is_anonymous =
            !strncmp (strchr (line + 6, ' '), " 00:00 0", 8) && !strstr (line, "[vdso]");
        mapping->flags = line[1] != 'r'   ? 0
                         : line[4] != 'p' ? PXI_REGION_SHARED
                                          : PROT_READ | (line[2] == 'w' ? PROT_WRITE : 0) |
                                                (line[3] == 'x' ? PROT_EXEC : 0) |
                                                (is_anonymous ? ANONYMOUS : 0);
    }
}

static void read_mappings (scanner *self)
{
    char text[LINE_SIZE];
    size_t held = 0;
    const int fd = open ("/proc/self/smaps", O_RDONLY);
    for (ssize_t n; (n = read (fd, text + held, sizeof text - held)) != 0;) {
        need (n > 0);
        held += (size_t)n;
        char *line = text;
        for (char *end; (end = memchr (line, '\n', held - (size_t)(line - text))); line = end + 1) {
            *end = '\0';
            read_line (self, line);
        }
        held -= (size_t)(line - text);
        memmove (text, line, held);
    }
    close (fd);
}

/* Regions are added in ascending order. */
static void add_region (scanner *self, uint64_t begin, uint64_t end, uint64_t flags)
{
    pxi_region *next = self->regions + self->layout.n_regions;
    flags &= ~(uint64_t)ANONYMOUS;
    if (next > self->regions && next[-1].end == begin && next[-1].flags == flags) {
        next[-1].end = end;
        return;
    }
    need (++self->layout.n_regions <= sizeof self->regions / sizeof *next);
    *next = (pxi_region){begin, end, flags};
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

/* ---- changes ---------------------------------------------------------------------------------- */

static off_t place_of (uint64_t segment)
{
    return (off_t)(segment / PXI_SEGMENT * PXI_PAGE);
}

static void read_versions (uint64_t segment, versions *entry)
{
    memset (entry, 0, sizeof *entry);
    need (pxi_file_read_at (FD_VERSIONS, entry, sizeof *entry, place_of (segment)) >= 0);
}

/* Sum the pages of a mapping within one segment, and add those that can be read to the regions. An item that uses
 * another one stops. Reading an absent page would make the kernel map it. False: the mapping's file has ended. */
static bool sum_pages (scanner *self, uint64_t begin, uint64_t end, uint64_t flags)
{
    const uint64_t present_or_swapped = UINT64_C (3) << 62; /* a guard page counts as swapped */
    const size_t n = (end - begin) / PXI_PAGE;
    const void *pages[PXI_SEGMENT_PAGES] = {0};
    uint64_t states[PXI_SEGMENT_PAGES];
    const bool has_states =
        (flags & ANONYMOUS) &&
        pread (self->page_map, states, n * sizeof *states,
               (off_t)(begin / PXI_PAGE * sizeof *states)) == (ssize_t)(n * sizeof *states);
    int fault = 0;
    for (size_t i = 0; i < n && fault != SIGBUS; i++) {
        const uintptr_t address = begin + i * PXI_PAGE;
        const uint8_t *page = (const uint8_t *)address;
        const bool is_skipped = is_within (address, self->scan.plan->own_stack) ||
                                (has_states && !(states[i] & present_or_swapped));
        fault = is_skipped ? 0 : pxi_probe_read (address);
        if (!fault)
            add_region (self, address, address + PXI_PAGE, flags);
        if (!fault && !is_skipped && (page[0] || memcmp (page, page + 1, PXI_PAGE - 1) != 0))
            pages[i] = page;
    }
    pxi_checksum_each (pages, n, PXI_PAGE, self->sums + begin % PXI_SEGMENT / PXI_PAGE);
    return fault != SIGBUS;
}

/* The table records a hold before it records the page as searched. */
static void save_held (const scanner *self)
{
    need (!self->held.values[0] ||
          pxi_file_write_at (FD_VERSIONS, &self->held, sizeof self->held, HELD_PLACE));
}

static void end_segment (scanner *self, uint64_t segment)
{
    pxi_layout *layout = &self->layout;
    versions entry;
    uint64_t version = 0, n_filled = 0, n_changed = 0;
    read_versions (segment, &entry);
    for (size_t i = 0; i < PXI_SEGMENT_PAGES; i++) {
        if (entry.sums[i] != self->sums[i]) {
            layout->changed_bytes += entry.changed_in[i] ? PXI_PAGE : 0;
            entry.sums[i] = self->sums[i];
            entry.changed_in[i] = (uint32_t)self->scan.number;
            n_changed++;
            if (entry.sums[i])
                pxi_withhold_search (&self->withheld, (const void *)(segment + i * PXI_PAGE),
                                     &self->held);
        }
        n_filled += entry.sums[i] != 0;
        version = pxi_max (version, entry.changed_in[i]);
    }
    memset (self->sums, 0, sizeof self->sums);
    if (n_changed)
        save_held (self);
    need (!n_changed || pxi_file_write_at (FD_VERSIONS, &entry, sizeof entry, place_of (segment)));
    need (layout->n_segments < sizeof self->segments / sizeof *self->segments);
    self->segments[layout->n_segments] = (pxi_segment){segment, version};
    layout->n_segments += n_filled > 0;
    layout->size_bytes += n_filled * PXI_PAGE;
}

/* All earlier segments have been searched. The main stack has to be searched before its pages are summed. */
static void erase_variables (scanner *self, const pxi_region *stack)
{
    for (uintptr_t page = stack->begin; page < stack->end; page += PXI_PAGE) {
        if (!pxi_probe_read (page))
            pxi_withhold_search (&self->withheld, (const void *)page, &self->held);
    }
    save_held (self);
    pxi_withhold_erase (&self->withheld, &self->held);
}

static void scan_all (scanner *self)
{
    uint64_t segment = 0;
    self->withheld = *self->scan.withheld;
    need (pxi_withhold_redirect (&self->withheld) &&
          pxi_file_read_at (FD_VERSIONS, &self->held, sizeof self->held, HELD_PLACE) >= 0);
    read_mappings (self);
    self->page_map = open ("/proc/self/pagemap", O_RDONLY);
    for (const pxi_region *at = self->mappings; at < self->mappings + self->n_mappings; at++) {
        bool goes_on = at->flags & PROT_READ;
        if (!goes_on)
            add_region (self, at->begin, at->end, at->flags);
        for (uint64_t begin = at->begin, end; goes_on && begin < at->end; begin = end) {
            if (begin - segment >= PXI_SEGMENT)
                end_segment (self, segment);
            if (begin == at->begin &&
                is_within (self->withheld.all_values.begin, (pxi_extent){at->begin, at->end}))
                erase_variables (self, at);
            segment = begin - begin % PXI_SEGMENT;
            end = pxi_min (segment + PXI_SEGMENT, at->end);
            goes_on = sum_pages (self, begin, end, at->flags);
        }
    }
    end_segment (self, segment);
    self->layout.entry = (uintptr_t)pxi_sandbox_main;
    self->layout.plan = (uintptr_t)self->scan.plan;
    self->layout.thread_pointer = (uintptr_t)pthread_self ();
    pxi_cpu_read (self->layout.cpu);
}

/* ---- answers ---------------------------------------------------------------------------------- */

static void reply (const void *begin, const void *end)
{
    const uint64_t size = (uint64_t)((const char *)end - (const char *)begin);
    need (pxi_file_write (FD_SOCKET, &size, sizeof size) &&
          pxi_file_write (FD_SOCKET, begin, size));
}

static void send_layout (scanner *self)
{
    char *segments = (char *)(self->regions + self->layout.n_regions);
    const size_t size = self->layout.n_segments * sizeof *self->segments;
    need (size <= (size_t)((char *)(self + 1) - segments));
    reply (&self->layout, mempcpy (segments, self->segments, size));
}

static bool is_listed (scanner *self, uint64_t address)
{
    const pxi_segment *first = self->segments, *end = first + self->layout.n_segments;
    while (first < end) {
        const pxi_segment *middle = first + (end - first) / 2;
        if (middle->address == address)
            return true;
        if (middle->address < address)
            first = middle + 1;
        else
            end = middle;
    }
    return false;
}

static void send_pages (scanner *self, const pxi_snapshot_question *question)
{
    uint8_t *next = self->pages;
    versions entry;
    read_versions (question->address, &entry);
    for (size_t i = 0; i < PXI_SEGMENT_PAGES; i++) {
        const bool is_newer = entry.changed_in[i] > question->version;
        self->answer.states[i] = is_newer && entry.sums[i]       ? PXI_PAGE_SENT
                                 : is_newer && question->version ? PXI_PAGE_ZERO
                                                                 : PXI_PAGE_SAME;
        if (self->answer.states[i] == PXI_PAGE_SENT) {
            pxi_secrets_omit (next, (const void *)(question->address + i * PXI_PAGE), PXI_PAGE);
            next += PXI_PAGE;
        }
    }
    reply (&self->answer, next);
}

/* A process that the program has forked may keep the socket open after the program's end. */
static bool read_question (const scanner *self, pxi_snapshot_question *question)
{
    struct pollfd socket = {.fd = FD_SOCKET, .events = POLLIN};
    while (poll (&socket, 1, ORPHAN_CHECK_MS) <= 0)
        need (getppid () == self->scan.parent);
    return pxi_file_read (FD_SOCKET, question, sizeof *question) == sizeof *question;
}

void pxi_scan_serve (const pxi_scan *scan)
{
    set_signals ();
    setrlimit (RLIMIT_CORE, &(struct rlimit){0, 0});
    prctl (PR_SET_NAME, "px_snapshot");
    need (dup2 (scan->socket, FD_SOCKET) >= 0 && dup2 (scan->versions, FD_VERSIONS) >= 0);
    pxi_close_from (FD_FIRST_CLOSED);
    scanner *self = mmap (NULL, sizeof *self, PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    need (self != MAP_FAILED && madvise (self, sizeof *self, MADV_DONTDUMP) == 0);
    self->scan = *scan;
    for (pxi_snapshot_question question; read_question (self, &question);) {
        if (!self->layout.entry)
            scan_all (self);
        self->layout.clock_ns = pxi_clock_ns ();
        if (question.address == PXI_ASK_LAYOUT)
            send_layout (self);
        else if (is_listed (self, question.address))
            send_pages (self, &question);
        else
            reply (self, self);
    }
    _exit (0);
}
