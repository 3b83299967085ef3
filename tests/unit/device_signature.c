/* Signatures of kernels: the types of their scalars, and the buffers that their indices make irregular. */
#include <criterion/criterion.h>
#include <stdio.h>

#include <peerexec/peer.h>

#include "device/signature.h"

static pxi_signature read_signature (const char *text, size_t size, const char *options)
{
    const pxi_source source = {.kernel = "k", .options = options, .text = text, .size = size};
    pxi_bytes *bytes = pxi_signature_read (&source, true);
    cr_assert_not_null (bytes);
    const pxi_signature signature = *(const pxi_signature *)pxi_bytes_data (bytes);
    pxi_bytes_release (bytes);
    return signature;
}

#define OF_TYPE(type) "kernel void k (" type " x) {}"

Test (signature, refuses_a_scalar_of_another_kind)
{
    static const struct {
        const char *source, *options;
        const char *allowed; /* of int, long, float and double */
    } rows[] = {
        {OF_TYPE ("const float"), "", "f"},
        {OF_TYPE ("double"), "", "d"},
        {OF_TYPE ("unsigned"), "", "il"},
        {OF_TYPE ("uchar4"), "", "il"},
        {OF_TYPE ("float2"), "", "f"},
        {"typedef float a; typedef a b __attribute__ ((aligned (4)));" OF_TYPE ("b"), "", "f"},
        {"typedef enum { A } e;" OF_TYPE ("e"), "", "il"},
        {"typedef struct { int a; float b; } s;" OF_TYPE ("s"), "", "ilf"},
        {OF_TYPE ("T"), "-DT=double", "d"},
        {"#ifndef T\n#define T int\n#endif\n" OF_TYPE ("T"), "-D T=float", "f"},
        {"#if B == 32 && !defined (C)\ntypedef float t;\n#elif B\ntypedef int "
         "t;\n#endif\n" OF_TYPE ("t"),
         "-DB=32", "f"},
        {"#if B == 32 && !defined (C)\ntypedef float t;\n#elif B\ntypedef int "
         "t;\n#endif\n" OF_TYPE ("t"),
         "-DB", "il"},
        {"#ifdef cl_khr_fp64\n#define T double\n#else\n#define T float\n#endif\n" OF_TYPE ("T"), "",
         "fd"},
        {"#define T int\n#undef T\n#define T float\n" OF_TYPE ("T"), "", "f"},
        {"#define J(a, b) a##b\n#define V(a, b) J (a, b)\n" OF_TYPE ("V (T, 2)"), "-DT=float", "f"},
        {"#define K(name, ...) kernel void name (__VA_ARGS__) {}\nK (j, int x) K (k, float x)", "",
         "f"},
        {"#include <of_the_driver.h>\n" OF_TYPE ("t"), "", "ilfd"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const pxi_signature signature =
            read_signature (rows[i].source, strlen (rows[i].source), rows[i].options);
        for (const char *type = "ilfd"; *type; type++) {
            const px_err err = pxi_signature_check_scalar (
                &signature, 0, 1, strchr ("il", *type) ? PX_ELEMENT_INTEGER : PX_ELEMENT_REAL,
                strchr ("if", *type) ? 4 : 8, NULL);
            cr_expect_eq (err, strchr (rows[i].allowed, *type) ? PX_OK : PX_EINVAL, "%c for %s",
                          *type, rows[i].source);
        }
    }
}

enum { AT = 1, IN = 2, OUT = 4, ALL = 7 };

typedef struct example {
    const char *before, *body;
    uint32_t irregular;
} example;

static void expect_irregular (const example *rows, size_t n, uint64_t halo)
{
    const pxi_launch_arg rows_of = {
        .kind = PXI_LAUNCH_IN, .element_size = 4, .stride = 4, .halo = halo};
    const pxi_launch launch = {.n_args = 4,
                               .args = {rows_of, rows_of, rows_of, {.element_size = 4}}};
    for (const example *row = rows; row < rows + n; row++) {
        char text[1000];
        const size_t size = (size_t)snprintf (text, sizeof text,
                                              "%s\nkernel void k (global const int *at, global "
                                              "const float *in, global float *out, int n)\n"
                                              "{ int i = get_global_id (0); %s }",
                                              row->before, row->body);
        const pxi_signature signature = read_signature (text, size, "");
        cr_expect_eq (pxi_signature_irregular (&signature, &launch) & ALL, row->irregular, "%s",
                      text);
        for (size_t shorter = size; shorter-- > 0;) { /* a truncated source is read to its end */
            text[shorter] = '\0';
            read_signature (text, shorter, "");
        }
    }
}

Test (signature, follows_loaded_data_into_indices)
{
    static const example rows[] = {
        {"", "out[i] = in[at[i]];", IN},
        {"", "out[at[i]] = in[i];", OUT},
        {"enum { MASK = 255 };", "out[i] = in[(MASK) & at[i]];", IN},
        {"", "int j = at[i], m; m = 2 * j; out[i] = *(in + m);", IN},
        {"", "const global float *p = &in[0]; p += at[i]; out[i] = *p;", IN},
        {"", "out[i] = in[clamp (convert_int (i - in[i] * .5e-1f), 0, n)];", IN},
        {"", "out[i] = vload2 (at[i], in).x;", IN},
        {"", "vstore2 ((float2)(1, 2), at[i], out);", OUT},
        {"", "atomic_inc ((global int *)out + at[i]);", OUT},
        {"", "local int n_used; out[atomic_inc (&n_used)] = 1;", OUT},
        {"", "for (int j = at[i]; j < at[i + 1]; j++) out[i] += in[j];", IN},
        {"", "for (int j = 0; j < at[i]; j++) out[i] += in[i + j];", IN},
        {"", "int j = i; while (at[j] >= 0) j++; out[i] = j;", AT},
        {"", "int j = i; do j++; while (in[i] > j); out[j] = 1;", OUT},
        {"", "int j; for (j = i;; j++) if (at[i] == j) break; out[i] = in[j];", IN},
        {"", "int a = i, b = i; for (int m = 0; m < n; m++) { out[i] = in[b]; b = a; a = at[i]; }",
         IN},
        {"", "int j = i; if (at[i]) j = n - i; out[i] = in[j];", IN},
        {"", "int j; if (at[i]) j = n; else j = i; out[i] = in[j];", IN},
        {"", "int j; switch (at[i]) { case 1: j = n; break; default: j = i; } out[i] = in[j];", IN},
        {"", "out[i] = in[at[i] ? n - i : i];", IN},
        {"", "out[i] = (at[i] ? in : in + n)[i];", IN},
        {"", "int j = i; for (int m = 0; m < 3; m++) { if (!at[i + m]) continue; out[j++] = 1; }",
         OUT},
        {"", "local int t[8][8]; local int *p = t[i]; p[1] = at[i]; out[i] = in[t[0][1]];", IN},
        {"", "int2 v = (int2)(i, i); v.y = at[i]; out[i] = in[v.y];", IN},
        {"typedef struct { int a[2]; } s;", "s v; v.a[1] = at[i]; s w = v; out[i] = in[w.a[1]];",
         IN},
        {"typedef struct { int to; } s;", "out[i] = in[((global const s *)at + i)->to];", IN},
        {"float get (const global float *p, int j) { return p[j]; }", "out[i] = get (in, at[i]);",
         IN},
        {"int get (const global int p[], int j) { if (p[j]) return 0; return j; }",
         "out[i] = in[get (at, i)];", IN},
        {"void set (int *to, int j) { *to = j; }", "int j; set (&j, at[i]); out[i] = in[j];", IN},
        {"#define GET(j) in[j]\n#define LINK at[i]", "out[i] = GET (LINK);", IN},
        {"#define LOAD(j) j = at[i]\n#define ALIAS LOAD", "int j; ALIAS (j); out[j] = 1;", OUT},
        {"#ifdef __GPU__\n#define J at[i]\n#else\n#define J i\n#endif", "out[i] = in[J];", IN},
        {"void move (int s, int *j) { if (!s) return; *j = 7; }",
         "int j = i; move (at[i], &j); out[i] = in[j];", IN},
        {"", "int m = i; if (at[i]) for (m = 0; m < n; m++) {} out[i] = in[m];", IN},
        {"#include <of_the_driver.h>", "out[i] = in[i];", ALL},
        {"", "again: if (at[i++]) goto again;", ALL},
    };
    expect_irregular (rows, sizeof rows / sizeof *rows, 4);
}

Test (signature, leaves_ordinary_stencils_regular)
{
    static const example rows[] = {
        {"", "if (i > 0 && i < n - 1) out[i] = (in[i - 1] + in[i + 1]) / 2.0f;", 0},
        {"", "out[i] = in[(i + n - 1) % n] + in[i == n - 1 ? 0 : i + 1] + in[max (i - 1, 0)];", 0},
        {"", "out[i] = at[i] > 0 ? in[i - 1] : in[i + 1];", 0},
        {"", "if (at[i]) return; for (int d = -1; d <= 1; ++d) out[i] += in[i + d];", 0},
        {"", "int d, j; if (!at[i]) for (d = -1; d < 2; d++) { j = i + d; out[i] += in[j]; }", 0},
        {"", "for (int d = -1; d < 2; d++) { if (at[i + d]) continue; out[i] += in[i + d]; }", 0},
        {"", "for (int d = 0; d < 2; d++) switch (at[i]) { case 1: out[i] = in[i + d]; break; }",
         0},
        {"", "int m = 0; float z = in[i]; while (z < 4 && m < n) { z *= z; m++; } out[i] = m;", 0},
        {"",
         "const int d[] = {-1, 1}; float f[2]; for (int m = 0; m < 2; m++) f[m] = in[i + d[m]];",
         0},
        {"",
         "int m; if (i < n) { for (m = 0; in[i] > m;) m++; for (m = 0; m < 1; m++) out[i + m] = 1; "
         "}",
         0},
        {"", "{ int i = at[n]; out[n] = i; } out[i] = sizeof (in[0]);", 0},
        {"", "vstore2 (vload2 (i, in) * at[i], i, out);", 0},
        {"", "local float t[64]; t[i % 64] = in[i]; barrier (0); out[i] = t[at[i]];", 0},
        {"constant int d[] = {-1, 1};",
         "\n#pragma unroll\nfor (int m = 0; m < 2; m++) out[i] += in[i + d[m]];", 0},
        {"#define MIN(a, b) ((a) < (b) ? (a) : (b))",
         "out[i] = MIN (MIN (in[i], 1), in[MIN (i + 1, n)]);", 0},
        {"int twice (int x) { return 2 * x; }", "out[twice (i)] = twice (at[i]);", 0},
        {"#if 0\n#include <stdio.h>\n#endif\nkernel void j (global int *at) { at[at[0]] = 1; }",
         "out[i] = in[i];", 0},
    };
    expect_irregular (rows, sizeof rows / sizeof *rows, 4);
}

Test (signature, finds_exceptions_among_elementwise_accesses)
{
    static const example rows[] = {
        {"", "if (i < n) out[i] = at[(size_t)i] ? *(in + i) : in[get_global_id (0)];", 0},
        {"", "i = get_group_id (0) * 64 + get_local_id (0); if (i >= n) return; out[i] = in[i];",
         0},
        {"", "for (int j = i; j < n; j += get_global_size (0)) out[j] += in[j];", 0},
        {"", "i = min (i, n - 1); global float *p = out + i; if (at[i]) p[0] = in[i];", 0},
        {"", "if (i == 0) out[0] = 0; else if (i == n - 1) out[n - 1] = 0; else out[i] = in[i];",
         0},
        {"", "out[i] = in[i + 1];", 0}, /* any sample finds this */
        {"", "out[i] = in[i % 50021 == 7 ? (i + n / 2) % n : i];", IN},
        {"", "out[i] = in[i + (i == 20) * 5000];", IN},
        {"", "if (at[i]) out[i] = in[n - 1 - i];", IN},
        {"", "out[i] = in[i]; if (at[i] == 7) out[0] = 1;", OUT},
        {"", "int j = i; if (i == 20) j = n; out[j] = in[i];", OUT},
    };
    expect_irregular (rows, sizeof rows / sizeof *rows, 0);
}

Test (signature, reads_each_header_as_its_guards_allow)
{
    static const char text[] =
        "#include PX_HEADER_1\n#include PX_HEADER_2\n#include PX_HEADER_1\n" OF_TYPE (
            "t") "\n\0"
                 "#ifndef __A\n#define __A\n#include PX_HEADER_2\n#endif\n\0"
                 "#pragma once\n#include PX_HEADER_1\ntypedef float t;\n";
    const pxi_signature signature = read_signature (text, sizeof text - 1, "");
    char why[PX_WHY_SIZE];
    cr_assert_eq (pxi_signature_check_scalar (&signature, 0, 1, PX_ELEMENT_INTEGER, 4, why),
                  PX_EINVAL);
    cr_expect_str_eq (why,
                      "argument 1 is an integer of 32 bits, but the kernel's parameter has the "
                      "type float: use a variable of that type");
}
