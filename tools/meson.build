# Every program is built in this directory, also those whose sources are in bench/, so that they find each other.

# ---- px_exec ----
# Modules find its functions before those of the C library: see libexec/print.c. All others are hidden from them.
exec_linker_src = files('libexec/linker.c') # also of its test
exec_serve_src = files('common/signals.c', 'libexec/backtrace.c', 'libexec/begin.c', 'libexec/crash.c', 'libexec/library.c', 'libexec/print.c', '../src/cli/scratch.c',
  'libexec/serve.c') + exec_linker_src + module_executable_src
exec_args = ['-DLIBRARY="libpeerexec.so.0"']
# px_exec has it loaded into programs, where it takes the place of px_main ().
px_program = shared_module('px_program', 'libexec/px_program.c', exec_serve_src, name_prefix: '',
  include_directories: [src_inc, inc], link_with: base_lib, dependencies: [thread_dep, dl_dep],
  c_args: exec_args + '-ftls-model=initial-exec', gnu_symbol_visibility: 'hidden', install: true,
  install_dir: libexecdir)
# Executors have it loaded for --px-try and peer-run --try.
px_try = shared_module('px_try', 'libexec/px_try.c', name_prefix: '', include_directories: inc, dependencies: dl_dep,
  gnu_symbol_visibility: 'hidden', install: true, install_dir: libexecdir)
px_exec = executable('px_exec', 'libexec/px_exec.c', 'common/rights.c', 'common/files.c', 'libexec/execute.c',
  'libexec/reaper.c', exec_serve_src,
  include_directories: [src_inc, inc], link_with: base_lib, link_depends: [px_program, px_try], dependencies: [thread_dep, dl_dep],
  c_args: exec_args, export_dynamic: true, gnu_symbol_visibility: 'hidden',
  build_rpath: '$ORIGIN/../src', install: true,
  install_dir: libexecdir,
  install_rpath: libexec_rpath)

# ---- px_device ----
# AddressSanitizer aborts at an exception in a driver, as of Mesa's Clover, unless C++'s library is there at the start.
px_device_link_args = get_option('b_sanitize').contains('address') ? ['-Wl,--no-as-needed', '-lstdc++'] : []
px_device = executable('px_device', 'libexec/px_device.c', 'common/rights.c', 'common/files.c', 'common/signals.c', include_directories: [src_inc, inc],
  dependencies: device_helper_dep, link_args: px_device_link_args, install: true, install_dir: libexecdir)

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
px_command = shared_module('px_command', px_command_src, commands_migration_src, command_interface,
  '../src/cli/scratch.c', name_prefix: '',
  include_directories: commands_inc, link_with: commands_shared, dependencies: [store_dep, thread_dep, nettle_dep, fuse_dep, dl_dep],
  link_args: '-Wl,-z,nodelete', # its sampling thread may outlive the job
  gnu_symbol_visibility: 'hidden', install: true, install_dir: libexecdir)

# ---- the web server of peerd ----
subdir('common/http')

# ---- peerd ----
tools_common = static_library('pxtools', '../src/cli/cluster.c', '../src/cli/help.c', '../src/cli/hints.c', '../src/cli/options.c', '../src/cli/executor.c', '../src/cli/forward.c', 'common/files.c', '../src/cli/hosts.c', '../src/cli/local.c', '../src/cli/output.c', '../src/cli/reference.c', '../src/cli/say.c',
  api_joining_src,
  include_directories: [src_inc, inc, include_directories('.')], dependencies: jansson_dep)
tools_common_dep = declare_dependency(link_with: [tools_common, net_lib, base_lib], dependencies: jansson_dep,
  include_directories: include_directories('.'))
peerd = executable('peerd', 'peerd/files.c', 'peerd/idle.c', 'peerd/loop.c', 'peerd/main.c',
  'peerd/removal.c', 'peerd/report.c', 'peerd/settings.c', 'peerd/web.c', czmq_dep.found() ? 'common/beacon.c' : 'common/beacon_absent.c',
  'common/config.c', 'common/rights.c', api_fault_src,
  include_directories: [src_inc, inc], link_with: commands_shared,
  dependencies: [peerexec_dep, http_dep, tools_common_dep, base_dep, czmq_dep, zmq_dep, thread_dep],
  install: true, install_rpath: bin_rpath)

# ---- peer-up ----
px_pack = configure_file(input: 'libexec/px_pack.sh', output: 'px_pack', copy: true, install: true, install_dir: libexecdir,
  install_mode: 'rwxr-xr-x')
bootstrap = custom_target('bootstrap', input: 'peer-up/bootstrap.sh', output: 'bootstrap.c',
  command: [find_program('python3'), files('../packaging/embed.py'), 'bootstrap_script', '@INPUT@', '@OUTPUT@'])
peer_up = executable('peer-up', 'peer-up/bundles.c', 'peer-up/diagnosis.c', 'peer-up/helper.c', 'peer-up/hosts.c',
  'peer-up/launchers.c', 'peer-up/loads.c', 'peer-up/logins.c', 'peer-up/main.c', 'peer-up/managed.c', 'peer-up/prompts.c',
  'peer-up/ranges.c', 'peer-up/remote.c', 'peer-up/sbatch.c', 'peer-up/scaling.c', 'peer-up/slurm.c', 'peer-up/tunnel.c',
  'peer-up/waits.c', bootstrap,
  include_directories: [src_inc, inc], link_depends: [px_exec, px_device, px_command],
  dependencies: [peerexec_dep, agent_dep, store_dep, tools_common_dep, base_dep, thread_dep],
  install: true, install_rpath: bin_rpath)

# ---- peer-sim ----
peer_sim = executable('peer-sim', '../bench/peer-sim/main.c', 'common/words.c', include_directories: [src_inc, inc],
  dependencies: [sim_dep, tune_dep, carrier_dep, tree_dep, tools_common_dep, core_dep, base_dep], install: true)

# ---- peer-cc, peer-sh, and the dispatcher of their calls ----
px_dispatch = executable('px_dispatch', 'libexec/px_dispatch.c', commands_dispatch_src, core_need_src,
  include_directories: [src_inc, inc], link_depends: px_command,
  dependencies: [peerexec_dep, commands_dep, tools_common_dep, store_dep, thread_dep],
  install: true, install_dir: libexecdir, install_rpath: libexec_rpath)
peer_cc = executable('peer-cc', 'peer-cc/main.c', include_directories: [src_inc, inc], link_depends: px_dispatch,
  dependencies: [commands_dep, tools_common_dep], install: true)
# It is preloaded into make, which has no runtime of a sanitizer.
px_make = shared_module('px_make', 'libexec/px_make.c', name_prefix: '', include_directories: src_inc,
  override_options: ['b_sanitize=none', 'b_coverage=false'], gnu_symbol_visibility: 'hidden', install: true,
  install_dir: libexecdir)
peer_sh = executable('peer-sh', 'peer-sh/main.c', include_directories: [src_inc, inc], link_depends: [px_dispatch, px_make],
  dependencies: [commands_dep, tools_common_dep], install: true)

# ---- peer-run, peer-top, peer-jobs ----
peer_run = executable('peer-run', 'peer-run/main.c', api_try_src, api_up_src, '../src/cli/logins.c', commands_run_src,
  api_tuning_src, api_external_src,
  '../src/cli/attached.c', '../src/cli/job_json.c', 'common/printed.c', 'common/program.c',
  '../src/cli/start_time.c', '../src/cli/terms.c', '../src/cli/watch.c',
  wire_id_src, core_need_src,
  include_directories: [src_inc, inc], link_depends: [px_command, px_dispatch, px_try],
  dependencies: [peerexec_dep, tools_common_dep, commands_dep, store_dep, jansson_dep, thread_dep, dl_dep],
  install: true, install_rpath: bin_rpath)
peer_jobs = executable('peer-jobs', 'peer-jobs/main.c', 'peer-jobs/details.c', '../src/cli/job_json.c', cluster_src,
  include_directories: [src_inc, inc], dependencies: [peerexec_static_dep, tools_common_dep, jansson_dep], install: true)
# It joins what peers tell as the page of peerd does.
top_src = files('peer-top/details.c', 'peer-top/jobs.c', 'peer-top/peers.c', 'peer-top/rows.c', 'peer-top/top.c')
peer_top = executable('peer-top', 'peer-top/main.c', 'peer-top/screen.c', top_src, cluster_src,
  include_directories: [src_inc, inc], dependencies: [peerexec_static_dep, tools_common_dep, jansson_dep], install: true)

# ---- peer-cache ----
peer_cache = executable('peer-cache', 'peer-cache/main.c', include_directories: [src_inc, inc],
  dependencies: [tools_common_dep, store_dep, base_dep], install: true)

# ---- what peer-figures and peer-bench draw and write with ----
tools_plot = static_library('pxplot', 'common/plot.c', 'common/series.c', 'common/words.c',
  include_directories: include_directories('.'), dependencies: [tools_common_dep, base_dep, m_dep])
tools_plot_dep = declare_dependency(link_with: tools_plot, dependencies: [tools_common_dep, m_dep],
  include_directories: include_directories('.'))

# ---- peer-tune ----
# It uses the library as an application does; of its layers only what writes profiles, beside it.
peer_tune = executable('peer-tune', 'peer-tune/compare.c', 'peer-tune/learned.c', 'peer-tune/main.c',
  'peer-tune/profile.c', 'peer-tune/program.c',
  'peer-tune/report.c', 'peer-tune/search.c', 'peer-tune/trial.c', 'common/program.c', 'common/rerun.c', '../src/cli/units.c', '../src/cli/watch.c',
  api_channel_src, wire_text_src, include_directories: [src_inc, inc],
  dependencies: [peerexec_dep, jansson_dep, tune_dep, store_dep, base_dep, tools_common_dep, tools_plot_dep, thread_dep, dl_dep],
  install: true, install_rpath: bin_rpath)

# ---- peer-figures ----
peer_figures = executable('peer-figures', '../bench/figures/main.c', '../bench/figures/plan.c',
  '../bench/figures/cluster.c', '../bench/figures/control.c', '../bench/figures/detection.c', '../bench/figures/figure.c', '../bench/figures/kept.c', '../bench/figures/loss.c', '../bench/figures/makespan.c',
  '../bench/figures/probes.c', '../bench/figures/runs.c', '../bench/figures/sparrow.c', '../bench/figures/speculation.c', '../bench/figures/sweep.c',
  '../bench/figures/tree.c', '../bench/figures/views.c',
  include_directories: [src_inc, inc, include_directories('../bench')],
  dependencies: [sim_dep, core_dep, base_dep, tools_common_dep, tools_plot_dep], install: true)

# ---- peer-bench ----
# The library is inside, whole: modules find it there, and it asks peers for their status. What the module computes,
# the tool computes as well, serially.
bench_serial = files('../bench/peer-bench/plain_kernels.c', '../bench/peer-bench/tasks/serial.c')
bench_module = shared_module('bench', '../bench/peer-bench/tasks/module.c', '../bench/peer-bench/tasks/call.c', '../bench/peer-bench/tasks/known.c',
  '../bench/peer-bench/tasks/memory.c', '../bench/peer-bench/tasks/range.c', '../bench/peer-bench/tasks/shared.c', '../bench/peer-bench/tasks/sort.c', '../bench/peer-bench/tasks/spawn.c', '../bench/peer-bench/tasks/stencil.c', '../bench/peer-bench/tasks/sum.c',
  '../bench/peer-bench/tasks/probe.c', '../bench/peer-bench/tasks/tail.c',
  bench_serial, name_prefix: '', link_with: base_lib, include_directories: [src_inc, inc, include_directories('.', '../bench', '../examples')], gnu_symbol_visibility: 'hidden',
  install: true, install_dir: libexecdir)
bench_build = vcs_tag(input: '../bench/peer-bench/build.h.in', output: 'build.h', replace_string: '@commit@',
  command: ['git', 'describe', '--always', '--dirty', '--abbrev=12'], fallback: 'unknown')

# The tests of 'peer-bench rivals', whose kernels are those of two examples. The rivals are built where they are
# installed, and stay in the build directory.
contest_kernels = []
foreach name : ['uts', 'queens']
  contest_kernels += static_library('contest_' + name, '../examples' / name / 'kernel.c',
    include_directories: include_directories('../examples'), dependencies: nettle_dep,
    c_args: ['-ffp-contract=off', '-Dexample=contest_@0@_program'.format(name)])
endforeach
contest = static_library('contest', '../bench/peer-bench/contest/contest.c', '../examples/common/example.c',
  include_directories: include_directories('.', '../bench', '../examples'), link_with: contest_kernels)
bench_rivals = []
if get_option('b_sanitize') == 'none'
  if openmp_dep.found()
    bench_rivals += executable('rival-openmp', '../bench/peer-bench/contest/main.c', '../bench/peer-bench/contest/openmp.c', link_with: contest,
      include_directories: include_directories('.', '../bench', '../examples'), dependencies: [openmp_dep, nettle_dep, m_dep])
  endif
  if has_cpp
    bench_rivals += executable('rival-spawn', '../bench/peer-bench/contest/main.c', '../bench/peer-bench/contest/spawn.cpp', link_with: contest,
      include_directories: include_directories('.', '../bench', '../examples'), dependencies: [peerexec_dep, nettle_dep, m_dep])
  endif
  tbb_dep = dependency('tbb', required: false)
  if tbb_dep.found() and has_cpp
    bench_rivals += executable('rival-tbb', '../bench/peer-bench/contest/main.c', '../bench/peer-bench/contest/tbb.cpp', link_with: contest,
      include_directories: include_directories('.', '../bench', '../examples'), dependencies: [tbb_dep, nettle_dep, m_dep])
  endif
endif

bench_plain = files(cl_headers ? '../bench/peer-bench/plain.c' : '../bench/peer-bench/plain_absent.c')
# 'peer-bench cluster' and 'peer-bench -- PROGRAM'. Their decisions are also of a unit test.
bench_decisions = files('../bench/peer-bench/cluster/outliers.c', '../bench/peer-bench/scaling/hosts.c',
  '../bench/peer-bench/scaling/limits.c', '../bench/peer-bench/scaling/records.c')
bench_own_cluster = bench_decisions + files('../bench/peer-bench/amounts.c', '../bench/peer-bench/target.c',
  '../bench/peer-bench/cluster/command.c', '../bench/peer-bench/cluster/measure.c', '../bench/peer-bench/cluster/prober.c',
  '../bench/peer-bench/cluster/survey.c', '../bench/peer-bench/cluster/table.c',
  '../bench/peer-bench/scaling/command.c', '../bench/peer-bench/scaling/handover.c',
  '../bench/peer-bench/scaling/liveness.c',
  '../bench/peer-bench/scaling/process.c', '../bench/peer-bench/scaling/results.c',
  '../bench/peer-bench/interrupt.c', '../src/cli/logins.c')
peer_bench = executable('peer-bench', '../bench/peer-bench/main.c', '../bench/peer-bench/call.c', '../bench/peer-bench/child.c', '../bench/peer-bench/compare.c', '../bench/peer-bench/devices.c', '../bench/peer-bench/examples.c',
  '../bench/peer-bench/grain.c',
  '../bench/peer-bench/known.c', '../bench/peer-bench/memory.c', '../bench/peer-bench/net.c', '../bench/peer-bench/peers.c', bench_plain, '../bench/peer-bench/ranges.c', '../bench/peer-bench/raw.c',
  '../bench/peer-bench/rivals.c', '../bench/peer-bench/contest/serial.c',  '../bench/peer-bench/report.c',
  '../bench/peer-bench/shared.c', '../bench/peer-bench/spawn.c', '../bench/peer-bench/startup.c', '../bench/peer-bench/stencil.c', '../bench/peer-bench/survive.c', '../bench/peer-bench/tail.c', '../bench/peer-bench/task.c', '../bench/peer-bench/whom.c', bench_serial,
  'common/program.c', 'common/rerun.c', bench_build, bench_own_cluster,
  include_directories: [src_inc, inc, include_directories('.', '../bench', '../examples')],
  c_args: ['-DBUILD_COMPILER="@0@ @1@"'.format(cc.get_id(), cc.version()),
           '-DBUILD_TYPE="@0@"'.format(get_option('buildtype'))],
  link_whole: library_layers, link_with: [contest, device_helper_lib, sim_lib, rivals_lib], export_dynamic: true,
  link_depends: px_command, dependencies: [peerexec_private, tools_common_dep, tools_plot_dep, commands_dep], install: true)

# The tools that users have, each with a man page and completion.
shown_tools = [peer_bench, peer_cache, peer_cc, peer_figures, peer_jobs, peer_run, peer_sh, peer_sim, peer_top, peer_tune, peer_up, peerd]
