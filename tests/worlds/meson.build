# Worlds that seeds draw, on real processes: `meson test -C build --suite worlds` plays the SEEDS of each
# generator, and `ninja -C build worlds` plays new seeds for an hour.
# generator: what is built for it
worlds = {
  'commands': [peerd, peer_run, px_command, px_exec],
  'jobs': [executable('drawn', 'drawn.c', dependencies: peerexec_dep), peerd, peer_run, peer_top, px_exec, px_program,
    shared_module('drawn-module', 'drawn.c', name_prefix: '', dependencies: peerexec_dep)],
  'stay': [executable('steps', 'steps.c', dependencies: peerexec_dep), cluster_work, peerd, peer_run, peer_top, px_command,
    px_exec, px_program],
}
worlds_needs = []
foreach name, depends : worlds
  test('worlds-' + name, python, protocol: 'tap', suite: ['worlds', 'seeds'], timeout: 600, priority: 1, depends: depends,
    args: [files(name + '.py'), meson.project_build_root()])
  worlds_needs += depends
endforeach
run_target('worlds', depends: worlds_needs, command: [python, files('worlds.py'), meson.project_build_root(), '60'])

# ---- task trees that use files, variables and settings ----
test('worlds-tasks', pytest, args: files('test_generated_tasks.py'), protocol: 'tap', suite: ['worlds', 'seeds'], timeout: 900,
  depends: cluster_fixture_needs)

# ---- snapshot loops; the test compiles its program in several ways ----
if host_machine.cpu_family() == 'x86_64'
  test('worlds-loops', pytest, args: files('test_generated_loops.py'), protocol: 'tap', suite: ['worlds', 'seeds'], timeout: 600,
    depends: [peerd, px_exec, peerexec_static, executable('loops', 'loops.c', dependencies: [peerexec_dep, thread_dep]),
      executable('overlaps', 'overlaps.c', dependencies: [peerexec_dep, thread_dep]),
      has_cpp ? executable('objects', 'objects.cpp', dependencies: peerexec_dep, override_options: 'optimization=1',
        implicit_include_directories: false) : []])
endif
if has_cpp and host_machine.cpu_family() == 'x86_64'
  test('worlds-nests', pytest, args: files('test_generated_nests.py'), protocol: 'tap', suite: ['worlds', 'seeds'], timeout: 600,
    depends: [peerd, px_exec, px_program, executable('nests', 'nests.c', dependencies: peerexec_dep),
      executable('nested-objects', 'nested_objects.cpp', dependencies: peerexec_dep, override_options: 'optimization=1',
        implicit_include_directories: false)])
endif

# ---- launches of OpenCL kernels ----
if cl_headers
  test('worlds-kernels', pytest, args: files('test_generated_kernels.py'), protocol: 'tap', suite: ['worlds', 'seeds'], timeout: 600,
    depends: [peerd, px_device, px_exec, px_program,
      peer_top, bench_mock_gpu, executable('buffers', 'buffers.c', dependencies: peerexec_dep),
      executable('kernels', 'kernels.c', '../../bench/plain_launch.c', dependencies: [peerexec_dep, device_helper_dep])])
endif

# ---- the matrix: interfaces, hosts, users, options and accidents together ----
if not has_cpp
  subdir_done()
endif
installed = {'dependencies': peerexec_dep, 'pie': true, 'build_rpath': '/usr/local/src'} # on the matrix's hosts
matrix_needs = [peerd, peer_cc, peer_run, peer_sh, peer_top, peer_up, px_command, px_device, px_exec, px_program,
  attend, executable('branch', 'matrix/programs/branch.c', kwargs: installed),
  executable('map', 'matrix/programs/map.cpp', kwargs: installed, cpp_args: '-g0', override_options: 'optimization=0',
    implicit_include_directories: false)]
matrix = {'protocol': 'tap', 'suite': 'matrix', 'timeout': 400, 'depends': matrix_needs}
foreach name : ['commands', 'python', 'c', 'cpp', 'make', 'detached']
  cases = [files('test_matrix.py'), '-k', '+@0@+ or [@0@+'.format(name)]
  test('matrix-gate-' + name, pytest, args: [cases, '-m', 'gate'], kwargs: matrix)
  test('matrix-' + name, pytest, args: [cases, '-m', 'not gate'], kwargs: matrix)
  test('long-' + name, pytest, args: [files('test_long_runs.py'), '-k', '[@0@]'.format(name)], kwargs: matrix)
endforeach
alias_target('matrix', matrix_needs)
