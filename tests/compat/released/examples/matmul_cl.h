/* The product c = a b of two n x n matrices, by tiles in local memory. This is plain OpenCL C: the tests and the
 * benchmark run the same source without peerexec. */
#ifndef EXAMPLES_MATMUL_CL_H
#define EXAMPLES_MATMUL_CL_H

static const char matmul_cl[] =
    "#define TILE 16\n"
    "kernel __attribute__ ((reqd_work_group_size (TILE, TILE, 1)))\n"
    "void matmul (int n, global const float *a, global const float *b, global float *c,\n"
    "             local float *a_tile, local float *b_tile)\n"
    "{\n"
    "    int x = get_local_id (0), y = get_local_id (1);\n"
    "    int column = get_group_id (0) * TILE + x, row = get_group_id (1) * TILE + y;\n"
    "    float sum = 0;\n"
    "    for (int at = 0; at < n; at += TILE) {\n"
    "        a_tile[y * TILE + x] = row < n && at + x < n ? a[row * n + at + x] : 0;\n"
    "        b_tile[y * TILE + x] = column < n && at + y < n ? b[(at + y) * n + column] : 0;\n"
    "        barrier (CLK_LOCAL_MEM_FENCE);\n"
    "        for (int k = 0; k < TILE; k++)\n"
    "            sum += a_tile[y * TILE + k] * b_tile[k * TILE + x];\n"
    "        barrier (CLK_LOCAL_MEM_FENCE);\n"
    "    }\n"
    "    if (row < n && column < n)\n"
    "        c[row * n + column] = sum;\n"
    "}\n";

#endif
