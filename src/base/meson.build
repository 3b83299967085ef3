base_src = files(
  'activity.c', 'assert.c', 'best.c', 'bytes.c', 'cgroup.c', 'child.c', 'clock.c', 'descendants.c', 'descriptor.c',
  'digest.c', 'error.c', 'file.c', 'heap.c', 'log.c', 'map.c', 'names.c', 'origin.c', 'print.c', 'prng.c',
  'slice.c', 'steps.c', 'text.c', 'thread.c')
base_lib = static_library('pxbase', base_src,
  include_directories: layer_inc, c_args: layer_args, pic: true, implicit_include_directories: false,
  dependencies: [thread_dep, nettle_dep])
base_dep = declare_dependency(link_with: base_lib, include_directories: layer_inc,
  dependencies: [thread_dep, nettle_dep])
