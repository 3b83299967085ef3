# Each example three times from one source: NAME.so is a module for `peerd --module` and `peer-run`,
# NAME an application (a job, or a peer of itself), NAME-seq its serial twin.
#
# All are installed, modules beside px_exec, and with their sources. README.md says how to build these.
#
# A module is not linked with libpeerexec: it uses the one of the process that loads it. Its kernel must
# compute the same bits as the serial twin's: no contraction.
examples_inc = include_directories('.')
examples_args = ['-ffp-contract=off']
examples_deps = {
  'uts': [nettle_dep, m_dep],
  'queens': [],
  'trip': [],
  'mandelbrot': [png_dep, m_dep],
  'pi': [],
  'pricing': [m_dep],
  'saxpy': [],
  'nbody': [m_dep],
  'bogosity': [],
}
example_apps = {}
example_modules = {}
example_twins = {}
example_sources = files('README.md', 'common/app.c', 'common/example.c', 'common/example.h', 'common/seq.c')
foreach name, deps : examples_deps
  example_sources += files(name / 'kernel.c', name / 'kernel.h', name / 'tasks.c')
  kernel = static_library('example_' + name, name / 'kernel.c', 'common/example.c',
    include_directories: examples_inc, c_args: examples_args, dependencies: deps, pic: true,
    gnu_symbol_visibility: 'hidden')
  example_twins += {name: executable(name + '-seq', 'common/seq.c', link_with: kernel,
    include_directories: examples_inc)}
  example_modules += {name: shared_module(name, name / 'tasks.c', name_prefix: '',
    link_with: kernel, include_directories: [examples_inc, inc], c_args: examples_args,
    gnu_symbol_visibility: 'hidden', install: true, install_dir: libexecdir)}
  example_apps += {name: executable(name, 'common/app.c', name / 'tasks.c', link_with: kernel,
    include_directories: examples_inc, dependencies: peerexec_dep, c_args: examples_args)}
endforeach

# Short programs, by typed calls
example_programs = {}
foreach name : ['clock', 'epidemic', 'first', 'fold', 'heat', 'kmeans', 'loop', 'matmul', 'pictures', 'records', 'recurrence', 'scan', 'sweep', 'sum', 'tree', 'words']
  example_sources += files(name + '.c')
  example_programs += {name: executable(name, name + '.c', dependencies: [peerexec_dep, m_dep, thread_dep])}
endforeach
foreach name : has_cpp ? ['mergesort', 'render', 'wordcount'] : []
  example_programs += {name: executable(name, name + '.cpp', dependencies: peerexec_dep)}
endforeach

# The two programs of docs/guides/embedding.md; a test holds that its text is these files.
readme_embed = executable('readme_embed', 'readme_embed.c', dependencies: peerexec_dep)
readme_self = executable('readme_self', 'readme_self.c', dependencies: peerexec_dep)

# Python
install_data('../tools/python/README.md', install_dir: examplesdir / 'python')
custom_target('peerexecutor.py', output: 'peerexecutor.py', depfile: 'peerexecutor.d',
  command: [find_program('python3'), '-I', files('../tools/python/peerexecutor/bundle.py'), '@OUTPUT@', '@DEPFILE@'],
  install: true, install_dir: examplesdir / 'python', install_mode: 'rw-r--r--')

install_data(example_sources, 'collatz.cpp', 'heat_cl.h', 'matmul_cl.h', 'mergesort.cpp', 'wordcount.cpp', 'readme_embed.c', 'readme_self.c',
  'potential.f90', 'render.cpp', preserve_path: true, install_dir: examplesdir)
