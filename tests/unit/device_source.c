/* Sources of kernels: the stored form of their headers, and the types of their parameters. */
#include <criterion/criterion.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "device/elements.h"
#include "module/files.h"

Test (source, is_found_in_a_stored_file_of_version_1)
{
    char path[PATH_MAX], *paths[] = {path};
    pxi_source source;
    snprintf (path, sizeof path, "%s/kernels-1/" PXI_SOURCE_SHIPPED, getenv ("TESTS_STORED"));
    pxi_files files = {
        .n = 1, .paths = paths, .name_at = strlen (path) - strlen (PXI_SOURCE_SHIPPED)};
    const pxi_module module = {.files = &files};
    pxi_bytes *packed = pxi_source_shipped (&module, "of_file");
    cr_assert (pxi_source_parse (packed, &source));
    cr_expect_str_eq (source.kernel, "k");
    cr_expect_eq (source.flags, PXI_SOURCE_HAS_HEADERS);
    cr_expect_not_null (memmem (source.text, source.size, "#define VALUE 2", 15));
    cr_expect_null (pxi_source_shipped (&module, "of"));
    pxi_bytes_release (packed);
}

Test (source, is_open_only_with_a_directive_that_includes)
{
    static const struct {
        const char *text;
        uint32_t flags;
    } rows[] = {{"#include <a.h>", PXI_SOURCE_IS_OPEN},
                {"/* include */\n # /* a */ \\\n include A", PXI_SOURCE_IS_OPEN},
                {"#if __has_include (<a.h>)", PXI_SOURCE_IS_OPEN},
                {"include // include the ends, which are included", 0}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        cr_expect_eq (pxi_source_of (&(px_range_def){.source = rows[i].text}).flags, rows[i].flags,
                      "%s", rows[i].text);
}

Test (source, tells_which_elements_may_be_rounded)
{
    const px_range_def def = {
        .kernel = "k",
        .options = "-DREAL=double2",
        .source = "typedef struct { float2 at; int id; } body;\n"
                  "kernel void k (global body *a, global REAL *b, global int4 *c) {}"};
    const pxi_source source = pxi_source_of (&def);
    const struct {
        float x, y;
        int id;
    } body = {1, 2, 7}, rounded = {1.000001f, 2, 7}, other = {1, 2, 8};
    const uint32_t kinds = pxi_elements_of (&source, 0);
    cr_expect_eq (kinds, PXI_HAS_FLOATS | PXI_HAS_INTEGERS);
    cr_expect_eq (pxi_elements_of (&source, 1), PXI_HAS_DOUBLES);
    cr_expect_eq (pxi_elements_of (&source, 2), PXI_HAS_INTEGERS);
    cr_expect (pxi_elements_are_close (kinds, &body, &rounded, sizeof body, 1e-5, 0));
    cr_expect_not (pxi_elements_are_close (kinds, &body, &rounded, sizeof body, 1e-7, 0));
    cr_expect_not (pxi_elements_are_close (kinds, &body, &other, sizeof body, 1e-5, 0));
}

Test (source, allows_a_member_of_a_vector_to_cancel)
{
    const float c[] = {3, -8, 1e-7f, 0}, rounded[] = {3, -8, -2e-7f, 0},
                wrong[] = {3, -8, 0.01f, 0};
    const double scale = pxi_elements_scale (PXI_HAS_FLOATS, c, sizeof c);
    cr_expect_eq (scale, 8);
    cr_expect (pxi_elements_are_close (PXI_HAS_FLOATS, rounded, c, sizeof c, 1e-5, scale));
    cr_expect_not (pxi_elements_are_close (PXI_HAS_FLOATS, wrong, c, sizeof c, 1e-5, scale));
}
