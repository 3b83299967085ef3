/* One step of heat diffusion on a grid of w x h cells, whose border keeps its temperature. This is plain OpenCL C: the
 * tests and the benchmark run the same source without peerexec. */
#ifndef EXAMPLES_HEAT_CL_H
#define EXAMPLES_HEAT_CL_H

static const char heat_cl[] =
    "kernel void heat (global const float *old, global float *next, int w, int h, float alpha)\n"
    "{\n"
    "    int x = get_global_id (0), y = get_global_id (1), i = y * w + x;\n"
    "    if (x > 0 && x < w - 1 && y > 0 && y < h - 1)\n"
    "        next[i] = old[i] + alpha * (old[i - 1] + old[i + 1] + old[i - w] + old[i + w]\n"
    "                                    - 4 * old[i]);\n"
    "}\n";

#endif
