project('peerexec', 'c',
  version: '0.8.0',
  license: 'MPL-2.0',
  meson_version: '>=1.0.0',
  default_options: ['warning_level=3', 'buildtype=debugoptimized', 'b_ndebug=false'])
has_cpp = add_languages('cpp', required: false, native: false)

if import('fs').is_samepath(get_option('prefix'), meson.project_source_root())
  error('--prefix is the source folder, where installing would destroy the headers: choose another one')
endif

cc = meson.get_compiler('c')
foreach compiler : has_cpp ? [cc, meson.get_compiler('cpp')] : [cc]
  if not compiler.version().version_compare(compiler.get_id() == 'gcc' ? '>=16' : '>=22')
    error('peerexec needs GCC 16 or clang 22, but "@0@" is @1@ @2@.'.format(' '.join(compiler.cmd_array()),
      compiler.get_id(), compiler.version()), 'Name newer compilers with CC and CXX, in a new build directory.',
      'docs/reference/building.md says how to get them.')
  endif
endforeach
# The options c_std and cpp_std of meson 1.0 do not know these standards.
add_project_arguments('-std=gnu++23', language: 'cpp')
add_project_arguments(
  '-std=gnu23', '-D_GNU_SOURCE', '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes', '-Wpointer-arith',
  '-Wundef', '-Wvla', '-Wwrite-strings', '-Wno-unused-parameter',
  language: 'c')
# The public macros use __COUNTER__, and variadic arguments in ways that older standards lack.
if cc.get_id() == 'clang'
  add_project_arguments('-Wno-c2y-extensions', '-Wno-gnu-zero-variadic-macro-arguments', language: ['c', 'cpp'])
endif
# A sanitizer's finding must end the test: meson's b_sanitize does not say so.
if get_option('b_sanitize') != 'none'
  add_project_arguments('-fno-sanitize-recover=all', '-fno-omit-frame-pointer', language: ['c', 'cpp'])
endif

thread_dep = dependency('threads')
dl_dep = cc.find_library('dl', required: false)
m_dep = cc.find_library('m', required: false)
# Before glibc 2.34 these are libraries of their own.
add_project_dependencies(thread_dep, dl_dep, language: 'c')
# Versions before 4.3.3 have known CVEs.
zmq_dep = dependency('libzmq', version: '>=4.3.3')
czmq_dep = dependency('libczmq', version: '>=4.1.0', required: get_option('beacon'))
protobuf_c_dep = dependency('libprotobuf-c', version: '>=1.3.0')
# 3.6.13 derives keys (HKDF).
gnutls_dep = dependency('gnutls', version: '>=3.6.13')
nettle_dep = dependency('nettle', version: '>=3.4')
zstd_dep = dependency('libzstd', version: '>=1.4.0')
jansson_dep = dependency('jansson', version: '>=2.11')
png_dep = dependency('libpng', required: get_option('examples'))
# meson 1.0 does not find the OpenMP of these compilers, because it does not know the version.
has_openmp = cc.links('#include <omp.h>\nint main () { return omp_get_thread_num (); }', args: '-fopenmp', name: 'OpenMP')
openmp_dep = has_openmp ? declare_dependency(compile_args: '-fopenmp', link_args: '-fopenmp') : dependency('', required: false)
# As a subproject of another build, no tests unless they are asked for.
tested = get_option('tools') and get_option('examples') and czmq_dep.found()
tests_option = get_option('tests').disable_auto_if(meson.is_subproject())
if tests_option.auto() and not tested
  message('No tests are built: they need CZMQ, -Dtools=true and -Dexamples=true.')
endif
tests_option = tests_option.require(tested, error_message: 'the tests need CZMQ, -Dtools=true and -Dexamples=true')
criterion_dep = dependency('criterion', version: '>=2.3.3', required: tests_option)

# Programs and library find each other by the way from one to the other, so an installation can be moved.
prefix = get_option('prefix')
libdir = get_option('libdir')
libexecdir = get_option('libexecdir') / 'peerexec'
examplesdir = get_option('datadir') / 'peerexec' / 'examples'
ways = []
foreach way : [[get_option('bindir'), libdir], [libexecdir, libdir], [get_option('bindir'), libexecdir], [libdir, libexecdir],
    [libdir, get_option('bindir')]]
  up = []
  foreach part : way[0].split('/')
    up += '..'
  endforeach
  inside = not way[0].startswith('/') and not way[1].startswith('/')
  ways += inside ? '/'.join(up) / way[1] : ''
endforeach
bin_rpath = ways[0] == '' ? prefix / libdir : '$ORIGIN' / ways[0]
libexec_rpath = ways[1] == '' ? prefix / libdir : '$ORIGIN' / ways[1]
libexec_from = [ways[2] == '' ? '.' : ways[2], ways[3] == '' ? '.' : ways[3]]

inc = include_directories('include')
src_inc = include_directories('src')

subdir('include')
subdir('src')
if get_option('examples')
  subdir('examples')
endif
subdir('tools')
subdir('packaging')
if get_option('tools')
  subdir('bench')
endif
if tests_option.allowed() and criterion_dep.found()
  subdir('tests')
endif

# A project that has this one as a subproject asks for it as for the installed library: dependency('peerexec').
meson.override_dependency('peerexec', declare_dependency(
  dependencies: peerexec_dep, variables: {'executor': px_exec.full_path(), 'device_helper': px_device.full_path()}))

# The last output of `meson install`, for a shell that does not find what was installed. A parent's user needs no tools.
if not meson.is_subproject()
  meson.add_install_script(python, files('packaging/installed.py'), prefix / get_option('bindir'), prefix / libdir / 'pkgconfig',
    skip_if_destdir: true)
endif
