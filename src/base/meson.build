base_src = files(
  'activity.c', 'affinity.c', 'assert.c', 'best.c', 'bulletin.c', 'bytes.c', 'capacity.c', 'cgroup.c', 'child.c', 'clock.c', 'compat.c', 'descendants.c', 'descriptor.c',
  'digest.c', 'disk.c', 'duration.c', 'error.c', 'file.c', 'findings.c', 'fixed.c', 'heap.c', 'log.c', 'map.c', 'names.c', 'origin.c', 'print.c', 'prng.c', 'schedule.c', 'spelling.c',
  'secrets.c', 'slice.c', 'steps.c', 'text.c', 'thread.c', 'zpl.c')
# A header instead of a compiler argument: only files with delay points are compiled again when the option changes.
configure_file(output: 'delay_config.h', configuration: {'PXI_DELAY_POINTS': get_option('delay_points').to_int()})
if get_option('delay_points')
  base_src += files('delay.c')
endif
compat_args = []
foreach name, call : {'EPOLL_PWAIT2': 'epoll_pwait2', 'SPAWN_CHDIR': 'posix_spawn_file_actions_addchdir_np',
    'SPAWN_CLOSEFROM': 'posix_spawn_file_actions_addclosefrom_np'}
  if cc.has_function(call, prefix: '#include <spawn.h>\n#include <sys/epoll.h>', args: '-D_GNU_SOURCE')
    compat_args += '-DPXI_HAS_' + name
  endif
endforeach
base_lib = static_library('pxbase', base_src,
  include_directories: layer_inc, c_args: layer_args + compat_args, pic: true, implicit_include_directories: false,
  dependencies: [thread_dep, nettle_dep])
base_dep = declare_dependency(link_with: base_lib, include_directories: layer_inc,
  dependencies: [thread_dep, nettle_dep])
