# ---- a tree on virtual peers and on real ones ----
# It asks a peer for its round trips, and walks the trees of the simulator, so it has both inside.
bench_reality = executable('reality', 'reality/main.c', 'reality/peers.c', 'reality/walk.c', 'reality/world.c',
  include_directories: [src_inc, inc, include_directories('.')],
  dependencies: [peerexec_static_dep, sim_dep, tree_dep, tools_common_dep, jansson_dep])

# ---- bench/scripts/contention.py and memory.py: tasks that share a server, and commands of many sizes ----
bench_contended = executable('contended', 'tune/contended.c', dependencies: peerexec_dep)
bench_hog = executable('hog', 'tune/hog.c', dependencies: thread_dep)

# ---- ranges in C beside plain loops, px_best () beside an atomic variable ----
bench_loops = executable('loops', 'loops.c', include_directories: inc, dependencies: peerexec_dep)

# ---- bench/scripts/rivals.py: the serial baseline of the sort ----
bench_radix = executable('radix', 'radix.c')

# ---- bench/scripts/snapshots.py: parallel loops beside OpenMP ----
if has_cpp and openmp_dep.found() and get_option('b_sanitize') == 'none'
  bench_snapshots = executable('snapshots', 'snapshots.cpp', dependencies: [peerexec_dep, openmp_dep])
endif

# ---- bench/scripts/loop_trees.py: nested loops, and loops in a large process ----
bench_loop_trees = executable('loop-trees', 'loop_trees.c', dependencies: peerexec_dep)

# ---- bench/scripts/speedup.py: the examples' kernels as a loop, as time steps, and split into fixed parts ----
# A kernel has the same alignment in a program and in its fixed split. Otherwise, their speeds differ by a tenth.
bench_speedup = []
if get_option('examples') and has_cpp
  foreach name, sources : {
    'queens': ['../examples/queens/kernel.c', '../examples/queens/tasks.c', '../examples/common/app.c'],
    'queens-split': ['../examples/queens/kernel.c', 'speedup/queens_split.c'],
    'nbody': ['../examples/nbody/kernel.c', 'speedup/nbody.c'],
    'relax': ['speedup/relax.c'],
    'trees': ['speedup/trees.c'],
  }
    bench_speedup += executable('speedup-' + name, sources, '../examples/common/example.c',
      include_directories: examples_inc, c_args: [examples_args, '-falign-functions=64'], dependencies: [peerexec_dep, m_dep])
  endforeach
  bench_speedup += executable('speedup-render', 'speedup/render.cpp', dependencies: peerexec_dep)
endif

# ---- px_kernel_launch () beside plain OpenCL ----
if cl_headers
  bench_kernels = executable('kernels', 'kernels.c', 'plain_launch.c', dependencies: [peerexec_dep, device_helper_dep])
  bench_stencil = executable('stencil', 'stencil.c', 'plain_launch.c', dependencies: [peerexec_dep, device_helper_dep])
  bench_mock_gpu = cc.has_header('CL/cl_layer.h') ? [shared_module('mock_gpu', 'mock_gpu.c', name_prefix: '')] : []
endif
