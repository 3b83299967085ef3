# Behaviour that programs, people and files of earlier releases rely on. The stage "compat" of tools/check.sh runs this
# suite, beside builds of these releases.
fs = import('fs')
released_builds = meson.project_source_root() / 'build-check/released' # released.sh makes them

# The headers of each release, from the history, in headers/VERSION of this build directory. Tests that need them are
# skipped in a tarball or a shallow clone.
extracted = run_command('sh', files('released.sh'), meson.current_build_dir() / 'headers', 'headers', check: false)
if extracted.returncode() not in [0, 77]
  error('cannot extract the headers of the releases: ' + extracted.stderr())
endif
has_history = extracted.returncode() == 0

# ---- options ----
test_options = executable('test-options', 'test_options.c',
  include_directories: test_inc, dependencies: [tools_common_dep, criterion_dep])
test('options', test_options, protocol: 'tap', args: tap_args, suite: 'unit')

# ---- levels: what a peer says that it understands ----
test_levels = executable('test-levels', 'test_levels.c',
  include_directories: test_inc, dependencies: [sim_dep, core_dep, criterion_dep])
test('levels', test_levels, protocol: 'tap', args: tap_args, suite: 'unit')

# The rest loads libraries into programs that were built without a sanitizer.
if get_option('b_sanitize') != 'none'
  subdir_done()
endif

options_shim = shared_module('options_shim', 'options_shim.c', name_prefix: '')
test('compat-options', python, protocol: 'tap', suite: 'compat', timeout: 60,
  args: [files('options.py'), meson.project_build_root(), options_shim],
  depends: [peerd, peer_run, peer_cc, peer_jobs, peer_top, peer_sim, peer_tune, peer_figures, peer_bench, peer_up,
            peer_sh, peer_cache])

# ---- the library as it will be when public structs have more fields ----
grown_headers = []
subdir('grown/peerexec')
grown_layers = []
foreach sources : [core_src, module_src, store_src, device_src, exec_src, agent_src, snapshot_src, api_src]
  grown_layers += sources
endforeach
grown_library = shared_library('grown', grown_layers, grown_headers, link_whole: [base_lib, wire_lib, net_lib],
  include_directories: [include_directories('grown'), src_inc], implicit_include_directories: false,
  c_args: layer_args + api_args + ['-w', '-g0'], dependencies: peerexec_private, build_by_default: false,
  override_options: ['optimization=0'])

newer_program = executable('newer-program', 'program.c', grown_headers, link_with: peerexec_shared,
  include_directories: 'grown', c_args: ['-w'], build_by_default: false)
test('compat-program-newer', newer_program, protocol: 'tap', suite: 'compat', timeout: 120)

# ---- programs and modules that were compiled with the headers of a release ----
released_mains = [] # those of px_main ()
released_loops = []
released_kernels = []
foreach release, sources : {
    '0.1.0': {'mains': ['readme_self.c']},
    '0.2.0': {'mains': ['recurrence.c']},
    '0.3.0': {'mains': ['pictures.c', 'squares.c']},
    '0.4.0': {'mains': ['kmeans.c', 'words-0.4.0.c', 'mergesort.cpp', 'wordcount.cpp']},
    '0.5.0': {'loops': ['loops-0.5.0.c', 'loops-0.5.0.cpp'], 'kernels': ['heat.c']},
    '0.6.0': {'loops': ['loops-0.6.0.c', 'loops-0.6.0.cpp'], 'kernels': ['heat-0.6.0.c']}}
  if not has_history
    test('compat-program-' + release, find_program('echo'), args: '1..0 # SKIP needs the git history', protocol: 'tap',
      suite: 'compat')
    continue
  endif
  released = {'include_directories': include_directories('headers' / release, 'released/examples'),
    'link_with': peerexec_shared, 'c_args': ['-w'], 'cpp_args': ['-w', '-g0'], 'build_by_default': false}
  foreach kind, names : sources
    foreach name : names
      is_cpp = name.endswith('.cpp')
      if (has_cpp or not is_cpp) and (kind != 'kernels' or cl_headers)
        built = executable(kind == 'loops' ? name.underscorify() : fs.stem(name), 'released/examples' / name,
          kwargs: released, override_options: is_cpp ? ['optimization=0'] : [])
        set_variable('released_' + kind, get_variable('released_' + kind) + built)
      endif
    endforeach
  endforeach
  program = executable('program-' + release, 'program.c', kwargs: released)
  test('compat-program-' + release, program, protocol: 'tap', suite: 'compat', timeout: 120)
  test('compat-program-' + release + '-later', program, protocol: 'tap', suite: 'compat', timeout: 120,
    env: ['LD_PRELOAD=' + grown_library.full_path()], depends: grown_library)
endforeach

# ---- headers, outputs, and builds of the releases (without them much is skipped) ----
test('compat-headers', python, protocol: 'tap', suite: 'compat', timeout: 900, depends: peerexec_shared,
  args: [files('headers.py'), meson.project_source_root(), meson.project_build_root(), released_builds])
outputs_of = [example_programs['clock'], example_programs['fold']]
foreach name : ['bogosity', 'mandelbrot', 'pricing', 'queens', 'saxpy', 'uts']
  outputs_of += example_modules[name]
endforeach
test('compat-outputs', python, protocol: 'tap', suite: 'compat', timeout: 300,
  args: [files('outputs.py'), meson.project_build_root()],
  depends: [peerd, peer_run, peer_jobs, peer_top, peer_sim, peer_tune, peer_figures, peer_bench, bench_module,
            px_command, px_device, px_exec, px_program, peer_cache, peer_sh, outputs_of])
test('compat-command-lines', python, protocol: 'tap', suite: 'compat', timeout: 600,
  args: [files('command_lines.py'), meson.project_build_root(), released_builds],
  depends: [peerd, peer_cache, peer_cc, peer_run, peer_sh, peer_top, peer_tune, peer_up, px_command, px_exec])
test('compat-remote', python, protocol: 'tap', suite: 'compat', timeout: 300,
  args: [files('remote.py'), meson.project_build_root(), released_builds],
  depends: [peerd, peer_jobs, peer_run, px_command, px_exec])
if cl_headers
  test('compat-kernels', pytest, args: files('test_kernels.py'), env: {'PX_RELEASED': released_builds}, protocol: 'tap',
    suite: 'compat', timeout: 600,
    depends: [executable('includes', 'includes.c', dependencies: peerexec_dep), example_programs['heat'],
      executable('queues', '../cluster/programs/queues.c', dependencies: peerexec_dep),
      example_programs['matmul'], released_kernels, peerd, peer_top, px_device, px_exec, px_program])
endif
test('compat-loops', pytest, args: files('test_released_loops.py'), env: {'PX_RELEASED': released_builds},
  protocol: 'tap', suite: 'compat', timeout: 600, depends: [released_loops, peerd, peer_top, px_exec, px_program,
    executable('touches', '../cluster/programs/touches.c', dependencies: [peerexec_dep, dl_dep], build_by_default: false),
    executable('nested', '../cluster/programs/nested.c', dependencies: [peerexec_dep, thread_dep], build_by_default: false)])
test('compat-tools', pytest, args: files('test_released_tools.py'), env: {'PX_RELEASED': released_builds},
  protocol: 'tap', suite: 'compat', timeout: 600, depends: [peerd, peer_cache, peer_run, peer_sh, px_command, px_exec])
test('compat-together', python, protocol: 'tap', suite: 'compat', timeout: 300,
  args: [files('together.py'), meson.project_build_root(), released_builds],
  depends: [peerd, peer_run, peer_top, px_command, px_exec, px_program, released_mains, example_modules['queens'],
            example_modules['trip'], example_modules['uts'], grown_library, peer_up,
            executable('started', '../cluster/programs/started.c', dependencies: [peerexec_dep, thread_dep]),
            executable('iterates', '../cluster/programs/iterates.c', dependencies: [peerexec_dep, thread_dep])])
