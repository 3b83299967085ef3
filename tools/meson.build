# ---- px_exec ----
# Modules find its functions before those of the C library: see exec/print.c. All others are hidden from them.
exec_linker_src = files('exec/linker.c') # also of its test
exec_serve_src = files('common/signals.c', 'exec/begin.c', 'exec/crash.c', 'exec/library.c', 'exec/print.c', '../src/cli/scratch.c',
  'exec/serve.c') + exec_linker_src
exec_args = ['-DLIBRARY="libpeerexec.so.0"']
# px_exec has it loaded into programs, where it takes the place of px_main ().
px_program = shared_module('px_program', 'px_program.c', exec_serve_src, name_prefix: '',
  include_directories: [src_inc, inc], link_with: base_lib, dependencies: [thread_dep, dl_dep],
  c_args: exec_args + '-ftls-model=initial-exec', gnu_symbol_visibility: 'hidden', install: true,
  install_dir: libexecdir)
# Executors have it loaded for --px-try and peer-run --try.
px_try = shared_module('px_try', 'px_try.c', name_prefix: '', include_directories: inc, dependencies: dl_dep,
  gnu_symbol_visibility: 'hidden', install: true, install_dir: libexecdir)
px_exec = executable('px_exec', 'px_exec.c', 'common/rights.c', 'common/files.c', 'exec/execute.c',
  'exec/reaper.c', exec_serve_src, module_executable_src,
  include_directories: [src_inc, inc], link_with: base_lib, link_depends: [px_program, px_try], dependencies: [thread_dep, dl_dep],
  c_args: exec_args, export_dynamic: true, gnu_symbol_visibility: 'hidden',
  build_rpath: '$ORIGIN/../src', install: true,
  install_dir: libexecdir,
  install_rpath: libexec_rpath)

# ---- px_device ----
px_device = executable('px_device', 'px_device.c', 'common/rights.c', 'common/files.c', 'common/signals.c', include_directories: [src_inc, inc],
  dependencies: device_helper_dep, install: true, install_dir: libexecdir)

if not get_option('tools')
  subdir_done()
endif

# ---- damaged messages, trees ----
# Also of the tests of the simulator, which put damaged messages through the codec.
carrier = static_library('pxcarrier', 'common/carrier.c', include_directories: [src_inc, inc, include_directories('.')],
  dependencies: [wire_dep])
carrier_dep = declare_dependency(link_with: carrier, dependencies: [wire_dep],
  include_directories: include_directories('.'))
# Also of bench/reality, whose peers walk the same trees.
tree = static_library('pxtree', 'common/tree.c', include_directories: [src_inc, inc, include_directories('.')])
tree_dep = declare_dependency(link_with: tree, include_directories: include_directories('.'))

# ---- commands: programs with many inputs ----
px_command = shared_module('px_command', px_command_src, '../src/cli/scratch.c', name_prefix: '',
  include_directories: commands_inc, link_with: commands_shared, dependencies: [store_dep, thread_dep, nettle_dep],
  gnu_symbol_visibility: 'hidden', install: true, install_dir: libexecdir)

# ---- the web server of peerd ----
subdir('http')

# ---- peerd ----
tools_common = static_library('pxtools', '../src/cli/abbreviations.c', '../src/cli/cluster.c', '../src/cli/options.c', '../src/cli/executor.c', 'common/files.c', '../src/cli/hosts.c', '../src/cli/local.c', '../src/cli/output.c', '../src/cli/reference.c', '../src/cli/say.c',
  api_joining_src,
  include_directories: [src_inc, inc, include_directories('.')], dependencies: jansson_dep)
tools_common_dep = declare_dependency(link_with: [tools_common, net_lib, base_lib], dependencies: jansson_dep,
  include_directories: include_directories('.'))
peerd = executable('peerd', 'peerd/files.c', 'peerd/loop.c', 'peerd/main.c',
  'peerd/report.c', 'peerd/settings.c', 'peerd/web.c', 'common/beacon.c', 'common/config.c', api_fault_src,
  include_directories: [src_inc, inc], link_with: commands_shared,
  dependencies: [peerexec_dep, http_dep, tools_common_dep, base_dep, czmq_dep, zmq_dep, thread_dep],
  install: true, install_rpath: bin_rpath)

# ---- peer-sim ----
peer_sim = executable('peer-sim', 'peer-sim.c', 'common/words.c', include_directories: [src_inc, inc],
  dependencies: [sim_dep, tune_dep, carrier_dep, tree_dep, tools_common_dep, core_dep, base_dep], install: true)

# ---- peer-cc, and the dispatcher of its calls ----
px_dispatch = executable('px_dispatch', 'px_dispatch.c', commands_dispatch_src, core_need_src,
  include_directories: [src_inc, inc], link_depends: px_command,
  dependencies: [peerexec_dep, commands_dep, tools_common_dep, store_dep, thread_dep],
  install: true, install_dir: libexecdir, install_rpath: libexec_rpath)
peer_cc = executable('peer-cc', 'peer-cc.c', include_directories: [src_inc, inc], link_depends: px_dispatch,
  dependencies: [commands_dep, tools_common_dep], install: true)

# ---- peer-run, peer-top, peer-jobs ----
peer_run = executable('peer-run', 'peer-run.c', api_try_src, commands_run_src,
  '../src/cli/attached.c', '../src/cli/job_json.c', 'common/printed.c', 'common/program.c',
  'common/start_time.c', '../src/cli/watch.c',
  wire_id_src, core_need_src,
  include_directories: [src_inc, inc], link_depends: [px_command, px_dispatch, px_try],
  dependencies: [peerexec_dep, tools_common_dep, commands_dep, store_dep, jansson_dep, thread_dep, dl_dep],
  install: true, install_rpath: bin_rpath)
peer_jobs = executable('peer-jobs', 'peer-jobs.c', '../src/cli/job_json.c', include_directories: [src_inc, inc],
  dependencies: [peerexec_static_dep, tools_common_dep, jansson_dep], install: true)
# It joins what peers tell as the page of peerd does.
top_src = files('top/details.c', 'top/jobs.c', 'top/peers.c', 'top/rows.c', 'top/top.c')
peer_top = executable('peer-top', 'peer-top.c', 'top/screen.c', top_src, cluster_src,
  include_directories: [src_inc, inc], dependencies: [peerexec_static_dep, tools_common_dep, jansson_dep], install: true)

# ---- what peer-figures and peer-bench draw and write with ----
tools_plot = static_library('pxplot', 'common/plot.c', 'common/series.c', 'common/words.c',
  include_directories: include_directories('.'), dependencies: [tools_common_dep, base_dep, m_dep])
tools_plot_dep = declare_dependency(link_with: tools_plot, dependencies: [tools_common_dep, m_dep],
  include_directories: include_directories('.'))

# ---- peer-tune ----
# It uses the library as an application does; of its layers only what writes profiles, beside it.
peer_tune = executable('peer-tune', 'tune/main.c', 'tune/report.c', 'tune/trial.c', 'common/program.c', '../src/cli/units.c', '../src/cli/watch.c', include_directories: [src_inc, inc],
  dependencies: [peerexec_dep, tune_dep, store_dep, base_dep, tools_common_dep, tools_plot_dep, thread_dep, dl_dep],
  install: true, install_rpath: bin_rpath)

# ---- peer-figures ----
peer_figures = executable('peer-figures', 'figures/main.c', 'figures/plan.c',
  'figures/cluster.c', 'figures/control.c', 'figures/detection.c', 'figures/figure.c', 'figures/kept.c', 'figures/loss.c', 'figures/makespan.c',
  'figures/probes.c', 'figures/runs.c', 'figures/sparrow.c', 'figures/speculation.c', 'figures/sweep.c',
  'figures/tree.c', 'figures/views.c',
  include_directories: [src_inc, inc],
  dependencies: [sim_dep, core_dep, base_dep, tools_common_dep, tools_plot_dep], install: true)

# ---- peer-bench ----
# The library is inside, whole: modules find it there, and it asks peers for their status. What the module computes,
# the tool computes as well, serially.
bench_serial = files('bench/plain_kernels.c', 'bench/tasks/serial.c')
bench_module = shared_module('bench', 'bench/tasks/module.c', 'bench/tasks/call.c', 'bench/tasks/known.c',
  'bench/tasks/memory.c', 'bench/tasks/range.c', 'bench/tasks/shared.c', 'bench/tasks/sort.c', 'bench/tasks/spawn.c', 'bench/tasks/stencil.c', 'bench/tasks/sum.c',
  'bench/tasks/tail.c',
  bench_serial, name_prefix: '', include_directories: [inc, include_directories('.', '../examples')], gnu_symbol_visibility: 'hidden',
  install: true, install_dir: libexecdir)
bench_build = vcs_tag(input: 'bench/build.h.in', output: 'build.h', replace_string: '@commit@',
  command: ['git', 'describe', '--always', '--dirty', '--abbrev=12'], fallback: 'unknown')

# The tests of 'peer-bench rivals', whose kernels are those of two examples. The rivals are built where they are
# installed, and stay in the build directory.
contest_kernels = []
foreach name : ['uts', 'queens']
  contest_kernels += static_library('contest_' + name, '../examples' / name / 'kernel.c',
    include_directories: include_directories('../examples'), dependencies: nettle_dep,
    c_args: ['-ffp-contract=off', '-Dexample=contest_@0@_program'.format(name)])
endforeach
contest = static_library('contest', 'bench/contest/contest.c', '../examples/common/example.c',
  include_directories: include_directories('.', '../examples'), link_with: contest_kernels)
bench_rivals = []
if get_option('b_sanitize') == 'none'
  openmp_dep = dependency('openmp', language: 'c', required: false)
  if openmp_dep.found()
    bench_rivals += executable('rival-openmp', 'bench/contest/main.c', 'bench/contest/openmp.c', link_with: contest,
      include_directories: include_directories('.', '../examples'), dependencies: [openmp_dep, nettle_dep, m_dep])
  endif
  tbb_dep = dependency('tbb', required: false)
  if tbb_dep.found() and add_languages('cpp', required: false, native: false)
    bench_rivals += executable('rival-tbb', 'bench/contest/main.c', 'bench/contest/tbb.cpp', link_with: contest,
      include_directories: include_directories('.', '../examples'), dependencies: [tbb_dep, nettle_dep, m_dep])
  endif
endif

bench_plain = files(cl_headers ? 'bench/plain.c' : 'bench/plain_absent.c')
peer_bench = executable('peer-bench', 'bench/main.c', 'bench/call.c', 'bench/child.c', 'bench/compare.c', 'bench/devices.c', 'bench/examples.c',
  'bench/known.c', 'bench/memory.c', 'bench/net.c', 'bench/peers.c', bench_plain, 'bench/ranges.c', 'bench/raw.c',
  'bench/rivals.c', 'bench/contest/serial.c',  'bench/report.c',
  'bench/shared.c', 'bench/spawn.c', 'bench/startup.c', 'bench/stencil.c', 'bench/survive.c', 'bench/tail.c', 'bench/task.c', 'bench/whom.c', bench_serial,
  'common/program.c', bench_build,
  include_directories: [src_inc, inc, include_directories('.', '../examples')],
  c_args: ['-DBUILD_COMPILER="@0@ @1@"'.format(cc.get_id(), cc.version()),
           '-DBUILD_TYPE="@0@"'.format(get_option('buildtype'))],
  link_whole: library_layers, link_with: [contest, device_helper_lib, sim_lib, rivals_lib], export_dynamic: true,
  dependencies: [peerexec_private, tools_common_dep, tools_plot_dep], install: true)

# The tools that users have, each with a man page and completion.
shown_tools = [peer_bench, peer_cc, peer_figures, peer_jobs, peer_run, peer_sim, peer_top, peer_tune, peerd]
