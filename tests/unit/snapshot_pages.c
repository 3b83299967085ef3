/* snapshot/worker/cache and ahead: versions of pages, and how much a worker fetches for a pattern of reads. */
#include <criterion/criterion.h>
#include <sys/mman.h>
#include <unistd.h>

#include "snapshot/page_pack.h"
#include "snapshot/worker/ahead.h"
#include "snapshot/worker/cache.h"

enum { TABLE = 1 << 30, PAGES = 1 << 16 };

Test (pages, each_bit_of_a_page_changes_its_checksum)
{
    static pxi_page_key key;
    static uint8_t page[PXI_PAGE];
    pxi_page_key_init (&key);
    for (size_t bit = 0; bit < 8 * sizeof page; bit++) {
        page[bit / 8] = (uint8_t)(1u << bit % 8);
        if (pxi_page_sum_of (&key, page) == key.zero_sum)
            cr_assert_fail ("bit %zu", bit);
        page[bit / 8] = 0;
    }
}

static char first_byte (const pxi_page_cache *cache, unsigned layer)
{
    char byte;
    cr_assert_eq (pread (cache->fd, &byte, 1, pxi_layer_offset (layer, TABLE)), 1);
    return byte;
}

Test (pages, a_version_is_replaced_or_discarded_only_if_it_is_not_pinned)
{
    static const char a[PXI_PAGE] = "a", b[PXI_PAGE] = "b";
    static pxi_page_cache cache;
    pxi_page_cache_init (&cache);
    pxi_cached *segment = pxi_page_cache_segment_at (&cache, TABLE);
    cr_assert_eq (pxi_page_cache_store (&cache, segment, TABLE, a), 1);
    segment->layers[0].n_pins[0]++;
    cr_assert_eq (pxi_page_cache_store (&cache, segment, TABLE, b), 2);
    cr_assert_eq (pxi_page_cache_store (&cache, segment, TABLE, a), 1);
    cr_assert (first_byte (&cache, 1) == 'a' && first_byte (&cache, 2) == 'b');
    cr_assert_eq (pxi_page_cache_store (&cache, segment, TABLE, NULL), 2);
    cr_assert_eq (first_byte (&cache, 2), 0);
    pxi_page_cache_trim (&cache, &(pxi_region){TABLE, TABLE + PXI_PAGE, PXI_REGION_EXCLUDED}, 1);
    cr_assert (cache.size_bytes == PXI_PAGE && first_byte (&cache, 1) == 'a');
    pxi_page_cache_clear (&cache);
}

typedef struct reader {
    bool has[PAGES];
    size_t n_misses, n_fetched;
} reader;

static uint64_t count (const void *context, pxi_extent pages)
{
    uint64_t n = 0;
    for (uint64_t at = pages.begin; at < pages.end; at += PXI_PAGE)
        n += ((const reader *)context)->has[(at - TABLE) / PXI_PAGE];
    return n * PXI_PAGE;
}

/* Read `n` pages that are `stride` apart, modulo the table. */
static const reader *read_among (uint32_t n_workers, size_t n, size_t stride, uint64_t flags)
{
    static reader self;
    static pxi_ahead ahead;
    const pxi_region region = {TABLE, TABLE + (uint64_t)PAGES * PXI_PAGE, PROT_READ | flags};
    self = (reader){0};
    pxi_ahead_init (&ahead);
    ahead.n_workers = n_workers;
    for (size_t i = 0, page = 1000; i < n; i++, page = (page + stride) % PAGES) {
        if (self.has[page])
            continue;
        self.n_misses++;
        pxi_extent pages = pxi_ahead_miss (
            &ahead, &(pxi_miss){TABLE + page * PXI_PAGE, &region, .count = count, .copy = &self});
        do
            memset (self.has + (pages.begin - TABLE) / PXI_PAGE, true,
                    (pages.end - pages.begin) / PXI_PAGE);
        while (pxi_ahead_next (&ahead, PXI_SEGMENT_PAGES, &pages));
        cr_assert (self.has[page]);
    }
    self.n_fetched = count (&self, (pxi_extent){region.begin, region.end}) / PXI_PAGE;
    pxi_ahead_fini (&ahead);
    return &self;
}

static const reader *read_pages (size_t n, size_t stride, uint64_t flags)
{
    return read_among (1, n, stride, flags);
}

Test (pages, many_hosts_guess_nothing_of_a_large_table_or_a_file)
{
    cr_assert_eq (read_among (16, PAGES / 100, 40503, 0)->n_fetched, PAGES / 100);
    cr_assert_eq (read_among (16, 1000, 1, PXI_REGION_FILE)->n_fetched, 1000);
}

/* Two pages are present, but neither is next to the miss. */
static uint64_t count_two_rows (const void *context, pxi_extent pages)
{
    return pages.end - pages.begin > 16 * (uint64_t)PXI_PAGE ? 2 * PXI_PAGE : 0;
}

Test (pages, many_hosts_fetch_a_block_between_nearby_rows)
{
    const pxi_region region = {TABLE, TABLE + (uint64_t)PAGES * PXI_PAGE, PROT_READ};
    pxi_ahead ahead;
    pxi_ahead_init (&ahead);
    ahead.n_workers = 8;
    const pxi_extent pages =
        pxi_ahead_miss (&ahead, &(pxi_miss){TABLE + PXI_SEGMENT, &region, .count = count_two_rows});
    cr_assert_eq (pages.end - pages.begin, PXI_BLOCK);
    pxi_ahead_fini (&ahead);
}

static uint64_t count_none (const void *context, pxi_extent pages)
{
    return 0;
}

/* Return how many of 40 scattered misses in a table of 20 MB fetch their whole segment. */
static size_t count_guesses (uint32_t n_workers, uint64_t page_ns)
{
    const pxi_region region = {TABLE, TABLE + 20 * (uint64_t)PXI_SEGMENT, PROT_READ};
    pxi_ahead ahead;
    size_t n = 0;
    pxi_ahead_init (&ahead);
    ahead.n_workers = n_workers;
    ahead.page_ns = page_ns;
    for (uint64_t page = region.begin; page < region.end; page += PXI_SEGMENT / 2) {
        const pxi_extent pages =
            pxi_ahead_miss (&ahead, &(pxi_miss){page, &region, .count = count_none});
        n += pages.end - pages.begin == PXI_SEGMENT;
    }
    pxi_ahead_fini (&ahead);
    return n;
}

Test (pages, many_hosts_guess_segments_of_a_small_table_as_far_as_the_link_allows)
{
    cr_assert_eq (count_guesses (16, 30000), 16);
    cr_assert_eq (count_guesses (16, 3300000), 4);
    cr_assert_eq (count_guesses (2, 30000), 0);
}

Test (pages, a_block_counts_as_used_for_two_calls_after_its_last_touch)
{
    const pxi_region region = {PXI_SEGMENT, 100 * (uint64_t)PXI_SEGMENT, 0};
    pxi_loop_chunk chunk = {.snapshot = 1, .end = 1};
    pxi_ahead ahead;
    pxi_ahead_init (&ahead);
    pxi_use *use =
        pxi_footprint_add (pxi_ahead_footprint (&ahead, &chunk), &chunk, region.begin, &region);
    pxi_use_touch (use, region.begin + 3 * (uint64_t)PXI_BLOCK);
    for (chunk.snapshot = 2; chunk.snapshot <= 4; chunk.snapshot++) {
        pxi_footprint_add (pxi_ahead_footprint (&ahead, &chunk), &chunk, region.begin, &region);
        cr_assert (use->n_trusted[0] && !use->n_trusted[1]);
        cr_assert_eq (use->n_trusted[3] != 0, chunk.snapshot < 4);
    }
    pxi_ahead_fini (&ahead);
}

Test (pages, few_scattered_pages_and_those_of_files_cost_only_themselves)
{
    cr_assert_eq (read_pages (PAGES / 100, 40503, 0)->n_fetched, PAGES / 100);
    cr_assert_eq (read_pages (1000, 1, PXI_REGION_FILE)->n_fetched, 1000);
}

Test (pages, runs_and_many_scattered_pages_need_few_round_trips)
{
    cr_assert_lt (read_pages (PAGES, 1, 0)->n_misses, PAGES / 300);
    cr_assert_lt (read_pages (PAGES, PAGES - 1, 0)->n_misses, PAGES / 300);
    cr_assert_lt (read_pages (PAGES, 40503, 0)->n_misses, PAGES / 30);
    cr_assert_lt (read_pages (1000, 1, 0)->n_fetched, 1500);
}

Test (pages, a_packed_page_omits_exactly_its_lines_of_zeros)
{
    static uint8_t page[PXI_PAGE], packed[PXI_PACKED_PAGE_MAX], buffer[PXI_PAGE];
    for (size_t n = 1; n <= PXI_PAGE / PXI_LINE; n++) {
        page[n * 27 * PXI_LINE % PXI_PAGE + n % PXI_LINE] = (uint8_t)n;
        memset (buffer, 0xff, sizeof buffer);
        const size_t size = pxi_page_pack (packed, page);
        cr_assert_eq (size, sizeof (uint64_t) + n * PXI_LINE);
        cr_assert_eq (pxi_page_packed_size (packed, size), size);
        cr_assert_gt (pxi_page_packed_size (packed, n), n);
        cr_assert_arr_eq (pxi_page_unpack (packed, buffer), page, PXI_PAGE);
    }
}

Test (pages, a_chunk_starts_before_its_part_of_a_large_array_is_compared)
{
    const pxi_region small = {PXI_SEGMENT, 2 * (uint64_t)PXI_SEGMENT, 0},
                     large = {small.end, 100 * small.end, 0};
    pxi_loop_chunk chunk = {.snapshot = 1, .begin = 4, .end = 6},
                   other = {.snapshot = 2, .begin = 6, .end = 8};
    pxi_ahead ahead;
    pxi_ahead_init (&ahead);
    pxi_footprint *footprint = pxi_ahead_footprint (&ahead, &chunk);
    pxi_footprint_add (footprint, &chunk, small.begin, &small);
    pxi_footprint_add (footprint, &chunk, large.begin, &large);
    pxi_use *library = pxi_map_pointer (&footprint->by_address, small.begin);
    pxi_use *array = pxi_map_pointer (&footprint->by_address, large.begin);
    chunk.snapshot = 2;
    cr_assert_eq (pxi_ahead_footprint (&ahead, &chunk), footprint);
    cr_assert_eq (pxi_footprint_take (footprint, library, &other, true), PXI_FETCH_NOW);
    cr_assert_eq (pxi_footprint_take (footprint, array, &other, false), PXI_FETCH_NEVER);
    cr_assert_eq (pxi_footprint_take (footprint, array, &chunk, true), PXI_FETCH_LATER);
    cr_assert_eq (pxi_footprint_take (footprint, array, &chunk, false), PXI_FETCH_NOW);
    cr_assert_eq (pxi_footprint_take (footprint, array, &chunk, false), PXI_FETCH_NEVER);
    pxi_ahead_fini (&ahead);
}
