# One static archive per layer, lowest first: base < core < wire < net < module < store < device < exec < agent < snapshot < api.
# A layer sees its own headers and those below it; sim stands beside them, above core, and tune above base. A test checks
# the includes. Each src/<layer>/meson.build defines <layer>_lib and <layer>_dep.
layer_inc = [src_inc, inc]
foreach layer : ['base', 'core', 'wire', 'net', 'module', 'store', 'device', 'exec', 'agent', 'snapshot', 'sim', 'tune', 'api']
  layer_args = ['-fvisibility=hidden']
  # Tests with sanitizers are built without optimisation. Those of these layers would then take longer than the compiler saves.
  busy = get_option('b_sanitize') == 'thread' ? ['base', 'exec'] : ['base', 'core', 'wire', 'sim', 'tune']
  if get_option('b_sanitize') != 'none' and layer in busy
    layer_args += '-O1'
  endif
  subdir(layer)
endforeach

if get_option('tools')
  subdir('commands')
endif

# libpeerexec is the layers as a whole: everything in them is hidden but what PX_API marks.
library_layers = []
layer_names = []
foreach layer : ['base', 'core', 'wire', 'net', 'module', 'store', 'device', 'exec', 'agent', 'snapshot', 'api']
  if is_variable(layer + '_lib')
    library_layers += get_variable(layer + '_lib')
    layer_names += layer
  endif
endforeach

peerexec_private = [thread_dep, dl_dep, m_dep, zmq_dep, protobuf_c_dep, gnutls_dep, nettle_dep, zstd_dep, jansson_dep]
peerexec_shared = shared_library('peerexec', link_whole: library_layers,
  dependencies: peerexec_private, version: meson.project_version(), soversion: '0', install: true)
peerexec_static = static_library('peerexec', link_whole: library_layers,
  dependencies: peerexec_private, pic: true, install: true)

# For programs of this tree that use the library as an application does.
peerexec_dep = declare_dependency(link_with: peerexec_shared, include_directories: inc)
peerexec_static_dep = declare_dependency(link_with: peerexec_static, include_directories: inc,
  dependencies: peerexec_private)

# Programs also find a library outside of the system's own folders.
is_system = prefix == '/usr'
pkgconfig_variables = ['executor=${prefix}' / libexecdir / 'px_exec', 'device_helper=${prefix}' / libexecdir / 'px_device',
  'fortran=${includedir}/peerexec/peerexec.f90']
if get_option('examples')
  pkgconfig_variables += 'examples=${prefix}' / examplesdir
endif
import('pkgconfig').generate(
  name: 'peerexec', filebase: 'peerexec', version: meson.project_version(),
  description: 'A decentralised executor for task trees',
  libraries: '-L${libdir} ' + (is_system ? '' : '-Wl,-rpath,${libdir} ') + '-lpeerexec',
  extra_cflags: '-fstack-clash-protection', # a task that needs more than its stack touches what lies below it
  requires_private: ['libzmq', 'libprotobuf-c', 'gnutls', 'nettle', 'libzstd', 'jansson'],
  libraries_private: ['-lpthread', '-ldl', '-lm'],
  variables: pkgconfig_variables)
# An installation can be moved: its folder is found from the file itself. (meson's own pkgconfig.relocatable refuses a
# libdir outside of the prefix.)
if not is_system and not libdir.startswith('/')
  up = []
  foreach part : (libdir / 'pkgconfig').split('/')
    up += '..'
  endforeach
  meson.add_install_script('sh', '-c',
    '''sed -i 's|^prefix=.*|prefix=${pcfiledir}/@0@|' "$MESON_INSTALL_DESTDIR_PREFIX/@1@/pkgconfig/peerexec.pc"'''.format(
      '/'.join(up), libdir))
endif

# find_package (peerexec) of CMake
cmake_paths = {'version': meson.project_version()}
foreach name, directory : {'include': get_option('includedir'), 'libexec': libexecdir, 'examples': examplesdir}
  cmake_paths += {name: run_command(find_program('python3'), '-c', 'import os, sys; print(os.path.relpath(*sys.argv[1:]))',
    prefix / directory, prefix / libdir, check: true).stdout().strip()}
endforeach
foreach name : ['peerexecConfig.cmake', 'peerexecConfigVersion.cmake']
  configure_file(input: '../packaging' / name + '.in', output: name, configuration: cmake_paths,
    install_dir: libdir / 'cmake/peerexec')
endforeach
