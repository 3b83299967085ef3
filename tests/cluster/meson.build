# Tests of this kind; several owners: each keeps a block of its own. Those that compare times run alone, and first:
# nothing has to end for them. The longest follow.

# ---- peers in one process, executors in processes of their own ----
cluster_work = shared_module('work', 'programs/work.c', 'programs/asks.c', 'programs/circles.c', 'programs/parcels.c', 'programs/prints.c', 'programs/ranges.c', 'programs/recurs.c', 'programs/search.c', 'programs/uses.c', name_prefix: '', dependencies: peerexec_dep)
cluster_args = ['-DTEST_MODULE="@0@"'.format(cluster_work.full_path()),
                '-DTEST_EXECUTOR="@0@"'.format(px_exec.full_path())]
cluster_common = static_library('clustercommon', 'api/cluster.c', 'api/relay.c',
  objects: cluster_work.extract_all_objects(recursive: false),
  dependencies: [peerexec_dep, criterion_dep], c_args: cluster_args)
foreach name : ['ask', 'cycles', 'peers', 'executors', 'files', 'hosts', 'limits', 'lists', 'prints', 'ranges', 'reload', 'requests', 'search', 'talk']
  test('cluster-' + name,
    executable('test-cluster-' + name, 'api/test_' + name + '.c', link_whole: cluster_common,
      include_directories: [include_directories('..')],
      dependencies: [peerexec_dep, criterion_dep], c_args: cluster_args),
    protocol: 'tap', args: ['--tap', '--jobs', '1'], suite: 'cluster', timeout: 300,
    depends: [cluster_work, px_exec])
endforeach

# ---- devices ----
cluster_kernels = shared_module('kernels', 'programs/kernels.c', name_prefix: '', dependencies: peerexec_dep)
cluster_kernels_program = executable('kernels-program', 'programs/kernels.c', c_args: '-DPROGRAM', dependencies: peerexec_dep)
if cl_headers
  cluster_launches = executable('launches', 'programs/launches.c', '../../bench/plain_launch.c',
    dependencies: [peerexec_dep, device_helper_dep])
  cluster_launches_cpp = has_cpp ? [executable('launches-cpp', 'programs/launches.cpp', dependencies: peerexec_dep,
    override_options: 'optimization=0')] : []
  test('cluster-launches', pytest, args: files('devices/test_launches.py'), protocol: 'tap', suite: 'cluster', timeout: 900,
    depends: [cluster_launches, cluster_launches_cpp, cluster_kernels_program, example_programs['heat'],
      example_programs['matmul'], peerd, peer_top, px_device, px_exec, px_program])
  cluster_sources = executable('sources', 'programs/sources.c', dependencies: [peerexec_dep, thread_dep])
  cluster_queues = executable('queues', 'programs/queues.c', dependencies: [peerexec_dep, thread_dep])
  cluster_odd_gpu = cc.has_header('CL/cl_layer.h') ? [shared_module('odd_gpu', 'programs/odd_gpu.c', name_prefix: '')] : []
  foreach name, file : {'buffers': 'test_buffers.py', 'drivers': 'test_drivers.py', 'queues': 'test_queues.py',
                        'sources': 'test_sources.py'}
    test('cluster-kernel-' + name, pytest, args: files('devices' / file), protocol: 'tap', suite: 'cluster',
      timeout: 900, depends: [cluster_sources, cluster_queues, cluster_launches, cluster_odd_gpu, bench_stencil, bench_mock_gpu,
        peerd, peer_top, px_device, px_exec, px_program])
  endforeach
endif

# ---- examples ----
example_app_list = [readme_embed, readme_self]
foreach name, program : example_programs
  example_app_list += program
endforeach
foreach name, app : example_apps
  example_app_list += [app, example_twins[name]]
endforeach
test('cluster-examples', python, protocol: 'tap', suite: 'cluster', timeout: 300,
  args: [files('library/examples.py'), meson.project_build_root() / 'examples'], depends: [example_app_list, px_device])

# ---- results that are shared ----
cluster_meet = executable('meet', 'programs/meet.c', dependencies: peerexec_dep)
up_needs = [cluster_meet, peer_up, peerd, peer_run, peer_sh, peer_top, px_program, example_modules['queens']]
test('cluster-logins', pytest, args: files('hosts/test_logins.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
  depends: up_needs)
cluster_job = executable('job', 'programs/job.c', dependencies: peerexec_dep)
cluster_dice = executable('dice', 'programs/dice.c', dependencies: peerexec_dep)
cluster_slow_disk = shared_module('slow_disk', 'programs/slow_disk.c', name_prefix: '')

# ---- the examples of the manual ----
# tests/unit/documents.py fails if a page with examples is missing here. The quick check builds only what its pages need.
manual_needs = [peerexec_shared, peerd, peer_cc, peer_jobs, peer_run, peer_sh, peer_top, peer_up, px_command, px_device, px_exec,
  px_program]
manual_all_needs = [manual_needs, peerexec_static, shown_tools, library_pages, get_variable('tool_pages', [])]
foreach _, module : example_modules
  manual_all_needs += module
endforeach
manual_quick = ['tutorials/commands', 'guides/commands', 'concepts/files']
manual_pages = {'others': ['README', 'CONTRIBUTING', 'SECURITY', 'benchmarks', 'protocol', 'figures/README']}
foreach directory, names : {
  'tutorials': ['commands', 'python', 'c', 'cpp'],
  'guides': ['benchmarking', 'builds', 'cache', 'commands', 'containers', 'cpp', 'data', 'debugging', 'embedding', 'gpus', 'hosts', 'install', 'keys', 'learning',
    'long-commands', 'long-jobs', 'loops', 'nested-loops', 'memoization', 'monitoring', 'network', 'purity', 'python', 'sandbox', 'service', 'sharing', 'slurm', 'ssh', 'tasks',
    'troubleshooting', 'tuning'],
  'concepts': ['exports', 'fault-tolerance', 'files', 'scheduling', 'security', 'shared-file-systems',
    'system-software'],
  'reference': ['api', 'compatibility', 'configuration', 'driver', 'glossary', 'http-api', 'limits', 'loop-items', 'options', 'python',
    'python-state', 'building', 'commands', 'copy-mode', 'cpp', 'data', 'embedding', 'files', 'jobs', 'kernels', 'loop-libraries', 'loop-outputs',
    'monitoring', 'nested-loops', 'purity', 'python-calls', 'scheduling', 'tasks', 'tuning'],
  'coming-from': ['README', 'dask', 'gnu-parallel', 'multiprocessing', 'openmp', 'ray'],
}
  foreach name : names
    manual_pages += {directory + '-' + name.to_lower(): [directory / name]}
  endforeach
endforeach
foreach name, pages : manual_pages
  paths = []
  foreach page : pages
    paths += meson.project_source_root() / 'docs' / page + '.md'
  endforeach
  needs = pages[0] in manual_quick ? manual_needs : manual_all_needs
  test('cluster-manual-' + name, python, protocol: 'tap', suite: 'cluster', timeout: 400, depends: needs,
    args: [files('tools/manual.py'), meson.project_build_root(), paths])
endforeach
test('cluster-manual-mistakes', python, protocol: 'tap', suite: 'cluster', timeout: 120, depends: manual_needs,
  args: [files('tools/manual_mistakes.py'), meson.project_build_root()])
test('cluster-fallback', pytest, args: files('commands/test_fallback.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, priority: 1, depends: [peerd, peer_run, px_command, px_exec])
foreach name, file : {'process-pool': 'test_process_pool.py', 'python-state': 'test_state.py',
  'python-futures': 'test_futures.py', 'python-arrays': 'test_arrays.py', 'python-science': 'test_science.py',
  'python-starts': 'test_starts.py', 'python-start-races': 'test_start_races.py', 'python-globals': 'test_globals.py',
  'python-habits': 'test_habits.py'}
  test('cluster-' + name, pytest, args: files('python' / file), protocol: 'tap', suite: 'cluster', timeout: 900,
    depends: [peerd, peer_run, px_command, px_exec])
endforeach
test('cluster-advice-of-hosts', pytest, args: files('commands/test_advice_of_hosts.py'), protocol: 'tap', suite: 'cluster',
  timeout: 120, depends: cluster_fixture_needs)
test('cluster-wording', pytest, args: files('commands/test_wording.py'), protocol: 'tap', suite: 'cluster',
  timeout: 240, depends: cluster_fixture_needs)
test('cluster-bulk-costs', pytest, args: files('commands/test_bulk_costs.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: cluster_fixture_needs)
test('cluster-power-cuts', pytest, args: files('commands/test_power_cuts.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: cluster_fixture_needs)
test('cluster-learning', pytest, args: files('commands/test_learning.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [cluster_fixture_needs, peer_tune])
test('cluster-numbers', pytest, args: files('commands/test_numbers.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [cluster_fixture_needs, peer_tune])
test('cluster-old-programs', pytest, args: files('commands/test_old_programs.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: cluster_fixture_needs)
test('cluster-file-observations', pytest, args: files('commands/test_file_observations.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: cluster_fixture_needs)
test('cluster-file-times', pytest, args: files('commands/test_file_times.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: cluster_fixture_needs)
test('cluster-file-server', pytest, args: files('commands/test_file_server.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: cluster_fixture_needs)
test('cluster-values', pytest, args: files('commands/test_values.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [peerd, peer_run, px_command, px_exec])
test('cluster-notebooks', pytest, args: files('commands/test_notebooks.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [peerd, peer_run, peer_top, px_command, px_exec])
test('cluster-dask', pytest, args: files('commands/test_dask.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [peerd, peer_run, px_command, px_exec])
test('cluster-joblib-suite', pytest, args: files('commands/test_joblib_suite.py'), protocol: 'tap', suite: 'cluster',
  timeout: 900, depends: [peer_run, px_command, px_exec])
test('cluster-cache', pytest, args: files('tools/test_cache.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [peerd, peer_cache, peer_run, px_command, px_exec])
test('cluster-shared', pytest, args: files('commands/test_shared.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [peerd, peer_run, peer_up, px_command, px_exec])
test('cluster-exports', pytest, args: files('commands/test_exports.py'), protocol: 'tap', suite: 'cluster',
  timeout: 120, depends: [peer_run, px_command, px_exec])
test('cluster-lost-reader', pytest, args: files('commands/test_lost_reader.py'), protocol: 'tap', suite: 'cluster',
  timeout: 120, depends: [peer_run, peer_top, px_command, px_exec])
test('cluster-descriptions', pytest, args: files('failover/test_descriptions.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [example_apps['queens'], px_program, peerd, peer_jobs, peer_run, px_command, px_exec])
test('cluster-torn-journal', pytest, args: files('failover/test_torn_journal.py'), protocol: 'tap', suite: 'cluster',
  timeout: 120, depends: [peerd, peer_jobs, peer_run, px_command, px_exec])
test('cluster-help', pytest, args: files('tools/test_help.py'), protocol: 'tap', suite: 'cluster', timeout: 300,
  depends: [shown_tools, manual_needs, example_apps['uts']])
test('cluster-advice', pytest, args: files('tools/test_advice.py'), protocol: 'tap', suite: 'cluster', timeout: 300,
  depends: [shown_tools, manual_needs, example_apps['uts']])
test('cluster-bench-own', pytest, args: files('tools/test_bench_own.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [peer_bench, bench_module, manual_needs, example_apps['queens'], example_apps.get('render', [])])
test('cluster-idle-causes', pytest, args: files('tools/test_idle_causes.py'), protocol: 'tap', suite: 'cluster',
  timeout: 900, depends: [peer_bench, manual_needs])
if bench_speedup.length() > 0
  test('cluster-bench-speedup', pytest, args: files('tools/test_speedup.py'), protocol: 'tap', suite: 'cluster', timeout: 600,
    depends: [bench_speedup, peer_bench, bench_module, peerd, peer_run, peer_sh, peer_top, px_command, px_exec, px_program])
endif
test('cluster-long-commands', pytest, args: files('commands/test_long_commands.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [peerd, peer_run, peer_top, px_command, px_exec])
test('cluster-system-calls', pytest, args: files('commands/test_system_calls.py'), protocol: 'tap', suite: 'cluster',
  timeout: 200, depends: [peerd, peer_run, px_command, px_exec])
test('cluster-interleavings', pytest, args: files('commands/test_interleavings.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [cluster_fixture_needs, peer_tune])
test('cluster-system-software', pytest, args: files('commands/test_system_software.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [cluster_fixture_needs, peer_tune])
test('cluster-cold-start', pytest, args: files('commands/test_cold_start.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [cluster_fixture_needs, peer_tune])
test('cluster-open-files', pytest, args: files('commands/test_open_files.py'), protocol: 'tap', suite: 'cluster',
  timeout: 120, depends: [peerd, peer_run, px_command, px_exec])
test('cluster-reuse', pytest, args: files('commands/test_reuse.py'), protocol: 'tap', suite: 'cluster',
  timeout: 120, depends: [peerd, peer_run, px_command, px_exec])
test('cluster-conflicts', pytest, args: files('commands/test_conflicts.py'), protocol: 'tap', suite: 'cluster',
  timeout: 400, depends: [peerd, peer_run, px_command, px_exec])
test('cluster-call-costs', pytest, args: files('commands/test_call_costs.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [peerd, peer_run, px_command, px_exec])
test('cluster-driver', pytest, args: files('commands/test_driver.py'), protocol: 'tap', suite: 'cluster', timeout: 300,
  depends: [peerd, peer_cc, peer_jobs, peer_run, px_command, px_dispatch, px_exec])
test('cluster-shell', pytest, args: files('commands/test_shell.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
  depends: [peerd, peer_sh, px_command, px_dispatch, px_exec])
test('cluster-make-shell', pytest, args: files('commands/test_make_shell.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [peer_sh, px_command, px_dispatch, px_exec])
test('cluster-command-mistakes', pytest, args: files('commands/test_command_mistakes.py'), protocol: 'tap',
  suite: 'cluster', timeout: 300, depends: [peerd, peer_run, peer_sh, px_command, px_dispatch, px_exec])
test('cluster-waiting', pytest, args: files('commands/test_waiting.py'), protocol: 'tap', suite: 'cluster',
  timeout: 180, depends: [peerd, peer_run, px_command, px_exec])
test('cluster-r-worker', pytest, args: files('commands/test_r_worker.py'), protocol: 'tap', suite: 'cluster', timeout: 120,
  depends: [peer_run, px_command, px_exec])

# ---- CPUs, memory and GPUs of subtasks ----
cluster_reserves = [executable('reserves', 'programs/reserves.c', dependencies: peerexec_dep)]
if has_cpp
  cluster_reserves += executable('reserves-cpp', 'programs/reserves.cpp', dependencies: peerexec_dep,
    override_options: 'optimization=0')
endif
test('cluster-resources', pytest, args: files('sharing/test_resources.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
  depends: [cluster_reserves, peerd, peer_run, peer_top, px_command, px_exec, px_program])

# ---- C++ loops, px::async () and hints ----
if has_cpp
  test('cluster-loops', pytest, args: files('library/test_loops.py'), protocol: 'tap', suite: 'cluster', timeout: 300,
    depends: executable('loops', 'programs/loops.cpp', override_options: 'optimization=0',
      dependencies: [peerexec_dep, thread_dep, dependency('eigen3', method: 'pkg-config', include_type: 'system', required: false)]))
endif

# ---- snapshot loops ----
if has_cpp and host_machine.cpu_family() == 'x86_64'
  test('cluster-snapshots', pytest, args: files('library/test_snapshots.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
    depends: [peerd, px_exec, px_program, executable('snapshots', 'programs/snapshots.cpp', dependencies: [peerexec_dep, thread_dep],
      override_options: 'optimization=1')])
  test('cluster-snapshot-outputs', pytest, args: files('library/test_loop_outputs.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
    depends: [peerd, px_exec, px_program, executable('outputs', 'programs/outputs.cpp', dependencies: [peerexec_dep, thread_dep],
      override_options: 'optimization=0')])
  test('cluster-fortran', pytest, args: files('library/test_fortran.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
    depends: [peerd, px_exec, peerexec_shared])
  test('cluster-loop-embedding', pytest, args: files('library/test_loop_embedding.py'), protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: [peerd, px_exec, px_program, peerexec_shared])
  test('cluster-loop-libraries', pytest, args: files('library/test_loop_libraries.py'), protocol: 'tap', suite: 'cluster',
    timeout: 600, depends: [peerd, px_exec, peerexec_shared])
endif
if host_machine.cpu_family() == 'x86_64'
  test('cluster-loop-lengths', pytest, args: files('library/test_loop_lengths.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
    depends: [peerd, px_exec, px_program, executable('loop-lengths', 'programs/loop_lengths.c', dependencies: peerexec_dep)])
  test('cluster-loop-levels', pytest, args: files('monitoring/test_loop_levels.py'), protocol: 'tap', suite: 'cluster', timeout: 200,
    depends: [peerd, peer_top, px_exec, px_program, executable('loop-levels', 'programs/loop_levels.c', dependencies: peerexec_dep)])
  iterates = executable('iterates', 'programs/iterates.c', dependencies: [peerexec_dep, thread_dep])
  test('cluster-features', pytest, args: files('failover/test_features.py'), protocol: 'tap', suite: 'cluster', timeout: 300,
    depends: cluster_fixture_needs + [iterates])
  test('cluster-snapshot-memory', pytest, args: files('library/test_snapshot_memory.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
    depends: [peerd, px_exec, px_program, iterates])
  cluster_loop_threads = {'protocol': 'tap', 'suite': 'cluster', 'timeout': 400, 'depends': [peerd, px_exec, px_program, peerexec_shared,
    executable('loop-threads', 'programs/loop_threads.c', dependencies: [peerexec_dep, thread_dep])]}
  test('cluster-loop-threads', pytest, args: [files('library/test_loop_threads.py'), '-k', 'not sanitizers'], kwargs: cluster_loop_threads)
  test('cluster-loop-habits', pytest, args: [files('library/test_loop_habits.py')], protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: [peerd, px_exec, px_program, peerexec_shared, peerexec_static])
  test('cluster-loop-sanitizers', pytest, args: [files('library/test_loop_threads.py'), '-k', 'sanitizers'], kwargs: cluster_loop_threads)
  test('cluster-snapshot-hosts', pytest, args: files('library/test_snapshot_hosts.py'), protocol: 'tap', suite: 'cluster', timeout: 600,
    depends: [peerd, px_exec, px_program, iterates])
  touches = executable('touches', 'programs/touches.c', dependencies: [peerexec_dep, dl_dep])
  test('cluster-snapshot-pages', pytest, args: files('library/test_snapshot_pages.py'), protocol: 'tap', suite: 'cluster', timeout: 600,
    depends: [peerd, px_exec, px_program, touches])
  test('cluster-snapshot-relays', pytest, args: files('library/test_snapshot_relays.py'), protocol: 'tap', suite: 'cluster', timeout: 600,
    depends: [peerd, peer_cache, px_exec, px_program, touches, executable('cached_file', 'programs/cached_file.c', dependencies: peerexec_dep)])
  test('cluster-nested-loops', pytest, args: files('library/test_nested_loops.py'), protocol: 'tap', suite: 'cluster', timeout: 600,
    depends: [peerd, px_exec, px_program, executable('nested', 'programs/nested.c', dependencies: [peerexec_dep, thread_dep]),
      executable('nest_cases', 'programs/nest_cases.c', dependencies: [peerexec_dep, thread_dep, dl_dep]),
      shared_module('nest_plugin_2', 'programs/nest_plugin.c', c_args: '-DN_WORDS=2', dependencies: peerexec_dep),
      shared_module('nest_plugin_8', 'programs/nest_plugin.c', c_args: '-DN_WORDS=8', dependencies: peerexec_dep)])
  if cc.has_header('sys/platform/x86.h')
    test('cluster-snapshot-cpus', pytest, args: files('library/test_snapshot_cpus.py'), protocol: 'tap', suite: 'cluster', timeout: 300,
      depends: [peerd, px_exec, px_program, executable('newer_cpu', 'programs/newer_cpu.c', c_args: '-fno-builtin',
        dependencies: [peerexec_dep, m_dep, cc.find_library('dl', required: false)])])
  endif
  cluster_observes = {'protocol': 'tap', 'suite': 'cluster', 'timeout': 600,
    'depends': [peerd, px_exec, px_program, executable('observes', 'programs/observes.c', dependencies: [peerexec_dep, thread_dep, m_dep])]}
  test('cluster-snapshot-items', pytest, args: [files('library/test_observations.py'), '-k', 'not slow'], kwargs: cluster_observes)
  test('cluster-snapshot-waits', pytest, args: [files('library/test_observations.py'), '-k', 'slow'], kwargs: cluster_observes)
endif

# ---- px_start () ----
cluster_started = []
foreach name, arguments : {'started': [], 'started-module': '-DMODULE', 'started-plain': '-DPLAIN'}
  cluster_started += executable(name, 'programs/started.c', c_args: arguments, dependencies: [peerexec_dep, thread_dep])
endforeach
if has_cpp
  cluster_started += executable('started-cpp', 'programs/started.cpp', dependencies: peerexec_dep,
    override_options: 'optimization=0')
endif
test('cluster-start', pytest, args: files('library/test_start.py'), protocol: 'tap', suite: 'cluster', timeout: 240,
  depends: [cluster_started, peerd, px_exec, px_program])

# ---- side effects of remote tasks ----
cluster_tried = executable('tried', 'programs/tried.c', dependencies: peerexec_dep, pie: true)
cluster_effects = [executable('effects', 'programs/effects.c', dependencies: peerexec_dep)]
if has_cpp
  cluster_effects += executable('effects-cpp', 'programs/effects.cpp', dependencies: peerexec_dep,
    override_options: 'optimization=0')
endif
cluster_effects += executable('memoized-uses', 'programs/memoized_uses.c', dependencies: [peerexec_dep, dependency('threads')])
test('cluster-effects', pytest, args: files('library/test_effects.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
  depends: [cluster_effects, cluster_tried, peerd, px_exec, px_program])

# ---- debugging: backtraces, ThreadSanitizer, pinned threads ----
cluster_debugged = [executable('crashes', 'programs/crashes.c', dependencies: [peerexec_dep, thread_dep],
  override_options: 'optimization=0'), executable('pinned', 'programs/pinned.c', dependencies: peerexec_dep)]
if has_cpp
  cluster_debugged += executable('crashes-cpp', 'programs/crashes.cpp', dependencies: peerexec_dep,
    override_options: 'optimization=0')
endif
test('cluster-debugging', pytest, args: files('library/test_debugging.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
  depends: [cluster_debugged, peerd, px_exec, px_program])

# ---- exceptions and reports of C++ calls ----
if has_cpp
  test('cluster-exceptions', pytest, args: files('library/test_exceptions.py'), protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: [peerd, px_exec, px_program,
      executable('exceptions', 'programs/exceptions.cpp', dependencies: peerexec_dep),
      executable('repeats', 'programs/repeats.cpp', dependencies: peerexec_dep)])
  test('cluster-tree-report', pytest, args: files('monitoring/test_tree_report.py'), protocol: 'tap', suite: 'cluster',
    timeout: 200, depends: [peerd, px_exec, px_program,
      executable('reported', 'programs/reported.cpp', dependencies: peerexec_dep)])
endif

# ---- large broadcast data ----
cluster_broadcasts = []
if has_cpp
  cluster_broadcasts = executable('broadcasts', 'programs/broadcasts.cpp', dependencies: peerexec_dep, override_options: 'optimization=1')
  test('cluster-broadcasts', pytest, args: files('library/test_broadcasts.py'), protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: [peerd, px_exec, px_program, cluster_broadcasts])
endif
test('cluster-relay', pytest, args: files('commands/test_relay.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [cluster_fixture_needs, cluster_broadcasts])

# ---- trees that lose a host ----
if has_cpp
  cluster_subtrees = executable('subtrees', 'programs/subtrees.cpp', dependencies: peerexec_dep, override_options: 'optimization=1')
  test('cluster-trees', pytest, args: files('failover/test_trees.py'), protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: [cluster_fixture_needs, cluster_subtrees])
endif

# ---- transports ----
test('cluster-transport', pytest, args: files('network/test_transport.py'), protocol: 'tap', suite: 'cluster',
  timeout: 400, depends: [peerd, peer_cc, peer_jobs, peer_run, peer_top, peer_tune, peer_up, px_command, px_exec, px_program])
test('cluster-compression', pytest, args: files('network/test_compression.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [peerd, peer_run, px_command, px_exec,
    executable('transfer', 'network/transfer.c', dependencies: net_dep)])

# ---- Slurm allocations on demand ----
test('cluster-allocations', pytest, args: files('hosts/test_allocations.py'), protocol: 'tap', suite: 'cluster',
  timeout: 900, depends: up_needs)

# ---- large files ----
cluster_courier = executable('courier', 'programs/courier.c', dependencies: peerexec_dep)
test('cluster-damage', pytest, args: files('tools/test_damage.py'), protocol: 'tap', suite: 'cluster', timeout: 600,
  depends: [cluster_fixture_needs, cl_headers ? [cluster_launches] : [], peer_cache, peer_up])

# ---- the page and metrics of peerd --http ----
if microhttpd_dep.found()
  http_needs = [cluster_work, peerd, peer_run, px_exec]
  test('cluster-http', python, protocol: 'tap', suite: 'cluster', timeout: 300,
    args: [files('monitoring/http_api.py'), meson.project_source_root(), meson.project_build_root()], depends: http_needs)
  test('cluster-http-hosts', python, protocol: 'tap', suite: 'cluster', timeout: 300,
    args: [files('monitoring/http_api.py'), meson.project_source_root(), meson.project_build_root(), '--hosts'], depends: http_needs)
  test('cluster-monitored-jobs', pytest, args: files('monitoring/test_jobs.py'), protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: [http_needs, peer_jobs, peer_top, px_command, example_modules['bogosity']])
  test('cluster-finished-jobs', pytest, args: files('monitoring/test_finished.py'), protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: [http_needs, peer_jobs, peer_top, px_command, example_modules['bogosity']])
  test('cluster-longest-tasks', pytest, args: files('monitoring/test_longest.py'), protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: [http_needs, peer_jobs, peer_top, px_command, cluster_work])
  test('cluster-views-agree', pytest, args: files('monitoring/test_agreement.py'), protocol: 'tap', suite: 'cluster',
    timeout: 600, depends: [http_needs, peer_jobs, peer_top, px_command])
  test('cluster-privacy', pytest, args: files('monitoring/test_privacy.py'), protocol: 'tap', suite: 'cluster',
    timeout: 400, depends: cluster_fixture_needs)
  test('cluster-http-page', python, protocol: 'tap', suite: 'cluster', timeout: 300, is_parallel: false, priority: 2,
    args: [files('monitoring/http_page.py'), meson.project_source_root(), meson.project_build_root()], depends: http_needs)
endif

cluster_large_pages = shared_module('large_pages', 'programs/large_pages.c', name_prefix: '')
cluster_wrong_clock = shared_module('wrong_clock', 'programs/wrong_clock.c', name_prefix: '')

# ---- subtasks that start at most once ----
cluster_mails = shared_module('mails', 'programs/mails.c', name_prefix: '', dependencies: peerexec_dep)

# ---- results that stay ----
cluster_stays = shared_module('stays', 'programs/stays.c', name_prefix: '', dependencies: peerexec_dep)

# ---- what a job leaves ----
cluster_programs = shared_module('programs', 'programs/programs.c', name_prefix: '', dependencies: peerexec_dep)

# ---- what tasks may do to their peer ----
cluster_reach = executable('reach', 'programs/reach.c')
cluster_deny = executable('deny', 'programs/deny.c')
test('cluster-observed', pytest, args: files('commands/test_observed.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [cluster_deny, peerd, peer_run, px_command, px_exec])
test('cluster-observed-signals', pytest, args: files('commands/test_observed_signals.py'), protocol: 'tap', suite: 'cluster',
  timeout: 300, depends: [cluster_deny, peerd, peer_run, px_command, px_exec])

# ---- what tasks print ----
cluster_talks = shared_library('talks', 'programs/talks.c', name_prefix: '', dependencies: peerexec_dep)
cluster_full_disk = shared_module('full_disk', 'programs/full_disk.c', name_prefix: '', dependencies: dl_dep)

# ---- a fault at each system call on the user's files ----
test('cluster-faults', pytest, args: files('tools/test_faults.py'), protocol: 'tap', suite: 'cluster', timeout: 400, priority: 1,
  depends: [peerd, peer_run, px_command, px_device, px_exec,
    executable('faulty', 'programs/faulty.c', include_directories: layer_inc, dependencies: base_dep)])

# ---- real peers, by a script each ----
# test: [script, further arguments], seconds that it may take, what is built for it
scripts = {
  'devices': [['devices/devices.py'], 600, [cluster_kernels, cluster_kernels_program, peerd, peer_run, peer_top, px_exec, px_device,
    px_program]],
  'nvidia': [['devices/nvidia.py'], 120, [peerd, peer_top, px_exec, px_device]],
  'recurrence': [['library/recurrence.py'], 120,
    [example_programs['recurrence'], cluster_work, cluster_job, peerd, peer_top, px_exec, px_program]],
  'kept': [['library/kept.py'], 120,
    [cluster_dice, cluster_slow_disk, example_programs['recurrence'], example_programs['fold'], peerd, peer_run,
     px_exec, px_program]],
  # programs with many inputs
  'commands': [['commands/basics.py'], 120, [cluster_work, peer_run, px_command, px_exec]],
  'commands-input': [['commands/input.py'], 120, [peer_run, px_command, px_exec]],
  'commands-input-between-hosts': [['commands/input.py', 'between_hosts'], 120,
    [peerd, peer_run, px_command, px_exec]],
  'commands-limits': [['commands/limits.py'], 120, [peerd, peer_run, peer_top, px_command, px_exec]],
  'commands-output': [['commands/output.py'], 120, [peerd, peer_run, peer_top, px_command, px_exec]],
  'commands-server': [['commands/server.py'], 120, [peerd, peer_run, px_command, px_exec]],
  'commands-python': [['commands/python.py'], 300, [peer_run, px_command, px_exec]],
  'commands-python-between-hosts': [['commands/python.py', 'between_hosts'], 300,
    [peerd, peer_run, peer_top, px_command, px_exec]],
  'commands-python-trees': [['commands/python_trees.py'], 300, [peer_run, px_command, px_exec]],
  'commands-python-trees-between-hosts': [['commands/python_trees.py', 'between_hosts'], 300,
    [peer_run, peerd, px_command, px_exec]],
  'commands-python-workers': [['commands/python_workers.py'], 300, [peer_run, px_command, px_exec]],
  'commands-python-cpython': [['commands/python_cpython.py'], 300, [peer_run, px_command, px_exec]],
  'commands-python-pool': [['commands/python_pool.py'], 120, [peer_run, px_command, px_exec]],
  'commands-python-libraries': [['commands/python_libraries.py'], 300, [peer_run, px_command, px_exec]],
  'commands-python-libraries-between-hosts': [['commands/python_libraries.py', 'between_hosts'], 300,
    [peerd, peer_run, peer_top, px_command, px_exec]],
  'commands-hosts': [['commands/hosts.py'], 300, [peerd, peer_run, px_command, px_exec]],
  'commands-between-hosts': [['commands/hosts.py', 'between_hosts'], 120, [peerd, peer_run, px_command, px_exec]],
  'commands-once': [['commands/once.py'], 120, [peerd, peer_run, px_command, px_exec]],
  'commands-once-between-hosts': [['commands/once.py', 'between_hosts'], 120, [peerd, peer_run, px_command, px_exec]],
  'commands-arrival': [['commands/arrival.py'], 300, [peerd, peer_run, px_command, px_exec]],
  'commands-bulk': [['commands/bulk.py'], 300, [peerd, peer_run, px_command, px_exec]],
  'commands-copy-mode': [['commands/copy_mode.py'], 120, [peerd, peer_run, px_command, px_exec]],
  'commands-long-runs': [['commands/long_runs.py'], 300, [peerd, peer_run, px_command, px_exec]],
  'commands-elsewhere': [['commands/elsewhere.py'], 120, [cluster_work, peerd, peer_run, px_command, px_exec]],
  'commands-files': [['commands/files.py'], 120, [peerd, peer_run, peer_top, px_command, px_exec]],
  'commands-transactions': [['commands/transactions.py'], 120, [peerd, peer_run, px_command, px_exec]],
  'commands-completions': [['commands/completions.py'], 300, [peerd, peer_run, px_command, px_exec]],
  'commands-metadata': [['commands/metadata.py'], 120, [cluster_large_pages, peerd, peer_run, px_command, px_exec]],
  'commands-programs': [['commands/transactions.py', 'programs'], 300, [peerd, peer_run, px_command, px_exec]],
  'commands-calls': [['commands/calls.py'], 120, [peerd, peer_cc, peer_run, px_command, px_exec]],
  'commands-software': [['commands/software.py'], 120, [cluster_deny, peerd, peer_run, px_command, px_exec]],
  'files-between-hosts': [['library/files.py'], 120, [cluster_courier, peerd, px_exec, px_program]],
  'data': [['library/data.py'], 300, [cluster_stays, peerd, peer_run, peer_top, px_exec, px_program, example_programs['pictures'],
    example_programs['kmeans'], example_programs['records'], example_programs['words']]],
  # jobs that outlive their submitter
  'heirs': [['failover/heirs.py'], 300, [cluster_job, cluster_work, peerd, peer_run, px_exec]],
  'timed': [['failover/timed.py'], 300, [cluster_work, cluster_wrong_clock, peerd, peer_jobs, peer_run, px_exec]],
  'survivors': [['failover/survivors.py'], 300, [cluster_job, cluster_work, peerd, peer_run, px_exec]],
  'jobs': [['failover/jobs.py'], 300, [cluster_job, cluster_work, peerd, peer_jobs, peer_run, peer_top, px_exec]],
  'jobs-hosts': [['failover/jobs.py', '--hosts'], 300, [cluster_work, peerd, peer_jobs, peer_run, peer_top, px_exec]],
  'mails': [['failover/mails.py'], 120, [cluster_mails, peerd, peer_run, peer_top, px_exec]],
  # journals
  'journal': [['failover/journal.py'], 120, [cluster_work, peerd, peer_run, px_exec]],
  'retention': [['failover/retention.py'], 120, [cluster_full_disk, peerd, peer_jobs, peer_run, px_command, px_exec]],
  'journal-lan': [['failover/journal.py', 'between_hosts'], 120, [cluster_work, peerd, peer_run, px_exec]],
  # results that are compared
  'verify': [['library/verify.py'], 120,
    [example_programs['clock'], example_programs['sweep'], peerd, peer_run, px_exec, px_program,
     shared_module('once', 'programs/once.c', name_prefix: '', dependencies: peerexec_dep)]],
  # what is not ready for a cluster
  'try': [['library/try.py'], 300,
    [peer_run, peerd, px_exec, px_program, cluster_tried]],
  # first programs
  'beginner': [['library/beginner.py'], 120,
    [peerd, peer_run, peer_top, px_command, px_exec, px_program,
     executable('beginner', 'programs/beginner.c', dependencies: peerexec_dep, pie: true)]],
  # global variables
  'globals': [['library/globals.py'], 120,
    [peerd, peer_top, px_exec, px_program, example_modules['uts'], executable('globals', 'programs/globals.c',
     dependencies: peerexec_dep, pie: true),
     executable('sweep', 'programs/sweep.c', dependencies: peerexec_dep, pie: true)]],
  # what must hold
  'must-hold': [['failover/must_hold.py'], 300, [cluster_job, peerd, px_exec, example_modules['uts']]],
  # what is done to a peer's processes by accident
  'processes': [['daemon/processes.py'], 300,
    [cluster_job, cluster_work, peerd, peer_run, peer_top, px_exec, px_device, example_apps['uts'],
     example_modules['uts']]],
  'shutdown': [['failover/shutdown.py'], 120, [cluster_programs, peerd, peer_run, px_command, px_exec]],
  'remains': [['daemon/remains.py'], 300, [cluster_programs, peerd, peer_run, peer_top, px_exec]],
  # what a host allows
  'allowed': [['daemon/allowed.py'], 300, [cluster_programs, cluster_work, peerd, peer_run, peer_top, px_command, px_exec]],
  'rights': [['daemon/rights.py'], 300,
    [cluster_deny, cluster_programs, cluster_reach, cluster_work, example_apps['queens'], peerd, peer_run, px_exec,
     px_program, peerexec_shared]],
  # what surrounds a peer by accident
  'service': [['daemon/service.py'], 300, [cluster_work, peerd, peer_run, peer_top, px_exec, example_modules['uts']]],
  'surroundings': [['daemon/surroundings.py'], 300,
    [cluster_deny, peerd, peer_run, peer_top, px_command, px_exec, px_device, example_apps['uts'],
     example_modules['uts']]],
  # what C and C++ promise to functions
  'languages': [['library/languages.py'], 300, [peerexec_shared]],
  # types, linkers and code models that programs choose
  'toolchains': [['library/toolchains.py'], 300, [peerexec_shared]],
  # the tools
  'tools': [['tools/tools.py'], 300,
    [peerd, peer_run, peer_top, px_exec, example_apps['uts'], example_modules['uts'], test_modules]],
  'full': [['tools/full.py'], 300,
    [cluster_full_disk, cluster_work, example_modules['bogosity'], peerd, peer_bench, peer_cc, peer_figures, peer_jobs,
     peer_run, peer_sh, peer_sim, peer_top, peer_tune, peer_up, px_command, px_exec]],
  'output': [['library/output.py'], 300,
    [cluster_work, cluster_kernels, peerd, peer_run, peer_tune, px_exec, px_device, cluster_talks,
     executable('talker', 'programs/talker.c', link_with: cluster_talks, dependencies: peerexec_dep)]],
  # what people do by accident
  'mistakes': [['library/mistakes.py'], 300,
    [peerd, peer_bench, peer_figures, peer_jobs, peer_run, peer_sim, peer_top, peer_tune, peer_up, px_exec,
     example_modules['uts'], shared_module('slips', 'programs/slips.c', name_prefix: '', dependencies: peerexec_dep),
     shared_module('deep', 'programs/deep.c', name_prefix: '', dependencies: peerexec_dep), executable('deep-program',
     'programs/deep.c', dependencies: peerexec_dep), executable('typo', 'programs/typo.c', dependencies: peerexec_dep)]],
  # peer-tune
  'tune': [['tools/tune.py'], 300,
    [peer_tune, peer_run, peerd, px_exec, px_program, example_modules['bogosity'], example_modules['pi']]],
  'tune-programs': [['tools/tune_programs.py'], 300,
    [peer_tune, peer_run, peerd, px_exec, px_program, example_programs['scan'], example_modules['bogosity'],
     executable('tuned', 'programs/tuned.c', dependencies: peerexec_dep, pie: true),
     executable('tuned-embedded', 'programs/tuned.c', c_args: '-DEMBEDDED', dependencies: peerexec_dep, pie: true)]],
  # names, in a network of the test's own
  'names': [['network/names.py'], 300, [peerd, peer_jobs, peer_run, peer_top, px_exec, px_device, example_modules['uts']]],
  # programs that no other peer has
  'travel': [['library/travel.py'], 300, [peerd, peer_top, px_exec, px_program, px_device, peerexec_shared]],
  # files that travel with a program
  'bundle': [['library/bundle.py'], 300,
    [cluster_work, peerd, peer_run, peer_top, peer_tune, px_exec, px_program, px_device, peerexec_shared]],
  # shared libraries that the submitter has selected
  'libraries': [['library/libraries.py'], 300, [peerd, peer_run, peer_top, px_exec, px_program, px_device, peerexec_shared]],
  # peers that do not help, and why
  'bystanders': [['monitoring/bystanders.py'], 300,
    [peerd, peer_run, peer_top, px_exec, px_program, px_device, peerexec_shared, example_modules['uts']]],
  # jobs that only some hosts fit
  'needs': [['library/needs.py'], 300,
    [peerd, peer_run, peer_top, peer_up, px_command, px_exec, px_device, px_program, example_apps['uts'],
     example_modules['uts']]],
  # several users in one cluster
  'users': [['daemon/users.py'], 120,
    [cluster_work, peerd, peer_run, peer_top, px_command, px_exec, px_program,
     executable('users', 'programs/users.c', dependencies: peerexec_dep)]],
  'users-between-hosts': [['daemon/users.py', 'between_hosts'], 120, [peerd, peer_run, px_command, px_exec]],
  # several users, on a LAN of the test's own
  'shares': [['sharing/shares.py'], 400,
    [cluster_work, peerd, peer_jobs, peer_run, peer_top, px_command, px_exec, px_program, example_apps['queens']]],
  'desktop': [['sharing/desktop.py'], 300, [cluster_work, peerd, peer_run, peer_top, px_command, px_exec]],
  'periodic': [['sharing/periodic.py'], 300, [cluster_work, peerd, peer_jobs, peer_run, peer_top, px_command, px_exec]],
  'isolation': [['sharing/isolation.py'], 300, [peerd, peer_run, px_command, px_exec]],
  # cluster files, on a network of the test's own
  'members': [['network/members.py'], 300,
    [bench_module, peerd, peer_bench, peer_jobs, peer_run, peer_top, peer_tune, px_command, px_exec, px_device,
     bench_module, example_apps['uts'], example_modules['uts']]],
  # one configuration for all hosts, on a network of the test's own
  'seeds': [['network/seeds.py'], 300,
    [cluster_work, cluster_wrong_clock, peerd, peer_run, peer_top, px_exec, px_program, example_modules['uts'],
      example_programs['fold']]],
  # what people see of a cluster
  'activity': [['monitoring/activity.py'], 120, [cluster_work, peerd, peer_run, peer_top, px_exec]],
  'top': [['monitoring/top.py'], 120, [cluster_work, peerd, peer_run, peer_top, px_exec, example_modules['pricing'], example_modules['uts']]],
  # hosts that peer-up starts
  'launcher': [['hosts/launcher.py'], 300, up_needs],
  'ssh': [['hosts/ssh.py'], 300, up_needs],
  'slurm': [['hosts/slurm.py'], 900, up_needs],
  # thirty hosts: storms, rest and a wide loop
  'crowd': [['network/crowd.py'], 300, [cluster_work, peerd, peer_jobs, peer_run, peer_top]],
  # addresses, on networks of the test's own
  'addresses': [['network/addresses.py'], 300, [peerd, peer_run, peer_top, px_exec, example_modules['uts']]],
  # on a LAN of the test's own; what is beside chaos, moments or the beacon only makes them harder
  'beacon': [['network/beacon.py'], 300, [peerd, peer_run, peer_top, px_exec, example_modules['uts']]],
  'moments': [['failover/moments.py'], 300,
    [cluster_job, cluster_work, peerd, peer_top, px_exec, example_modules['bogosity'], example_modules['pi'],
     example_twins['pi']]],
  'home': [['library/home.py'], 300, [cluster_job, cluster_work, peerd, px_exec]],
  # the simulator's trees on real peers
  'reality': [['tools/reality.py'], 300, [bench_reality, peer_bench, peerd, bench_module]],
  # peer-bench: that it measures what it says, not how fast anything is
  'bench': [['tools/bench.py'], 300,
    [peer_bench, bench_module, bench_rivals, peerd, px_exec, px_device, example_modules['uts'],
     example_modules['queens'], example_modules['mandelbrot']]],
}
if has_cpp
  scripts += {'parallel': [['library/parallel.py'], 120,
    [example_programs['mergesort'], example_programs['wordcount'], executable('arrays', 'programs/arrays.c', dependencies: peerexec_dep),
     executable('parallel', 'programs/parallel.cpp', dependencies: [peerexec_dep, thread_dep], override_options: 'optimization=0')]]}
endif
foreach name, line : scripts
  compiles = name in ['languages', 'toolchains', 'travel', 'bundle', 'bystanders', 'libraries']
  roots = compiles ? [meson.project_source_root()] : []
  test('cluster-' + name, python, protocol: 'tap', suite: 'cluster', timeout: line[1], depends: line[2],
    priority: name in ['must-hold', 'tune', 'bench'] ? 1 : 0, # the longest
    args: [files(line[0][0]), roots, meson.project_build_root(), line[0].length() > 1 ? line[0][1] : []])
endforeach

# ---- on a LAN of the test's own ----
test('cluster-links', python, protocol: 'tap', suite: 'cluster', timeout: 300, is_parallel: false, priority: 2,
  args: [files('network/links.py'), meson.project_build_root()], depends: [cluster_job, cluster_work, peerd, peer_run])
chaos = [files('failover/chaos.py'), meson.project_build_root()]
chaos_needs = [cluster_job, cluster_work, peerd, peer_top, px_exec]
foreach name : ['uts', 'queens', 'pi', 'pricing']
  chaos_needs += [example_modules[name], example_twins[name]]
endforeach
test('cluster-chaos', python, protocol: 'tap', suite: 'cluster', timeout: 400, priority: 1,
  args: chaos + ['--seed', '1', '--seconds', '40'], depends: chaos_needs)
# Ten minutes from a seed of its own: ninja chaos
run_target('chaos', command: [python] + chaos + ['--seconds', '600'], depends: chaos_needs)

# ---- months of a cluster, in two minutes ----
months = [files('failover/months.py'), meson.project_build_root()]
months_needs = [cluster_work, peerd, peer_run, peer_top, px_command, px_exec, px_program, example_programs['fold'],
                example_twins['pricing']]
foreach name : ['bogosity', 'pricing', 'queens', 'uts']
  months_needs += example_modules[name]
endforeach
test('cluster-months', python, protocol: 'tap', suite: 'cluster', timeout: 400, priority: 1, args: months + ['--seed', '1'],
  depends: months_needs)
# An hour from a seed of its own: ninja months
run_target('months', command: [python] + months + ['--seconds', '3600'], depends: months_needs)

# ---- another key for a cluster that works ----
test('cluster-key-change', python, protocol: 'tap', suite: 'cluster', timeout: 300,
  args: [files('network/keys.py'), meson.project_build_root()],
  depends: [peerd, peer_run, peer_top, px_exec, example_modules['bogosity']])

test('compat-stored', pytest, args: files('../compat/test_stored.py'), protocol: 'tap', suite: 'compat', timeout: 300,
  depends: [cluster_fixture_needs, cluster_work, peer_cache, peer_tune, example_modules['bogosity']])
test('compat-releases', pytest, args: files('../compat/test_releases.py'), protocol: 'tap', suite: 'compat', timeout: 600,
  depends: [cluster_fixture_needs, peer_cache, peer_tune])
test('compat-migration', pytest, args: files('../compat/test_migration.py'), protocol: 'tap', suite: 'compat',
  timeout: 600, depends: cluster_fixture_needs)
test('compat-manual', python, protocol: 'tap', suite: 'compat', timeout: 1800,
  args: [files('../compat/manual_examples.py'), meson.project_build_root()],
  depends: manual_all_needs)
test('compat-samples', python, protocol: 'tap', suite: 'compat', timeout: 120,
  args: [files('../compat/samples.py'), meson.project_build_root()],
  depends: [cluster_work, peerd, peer_run, peer_top, px_command, px_exec])

# The other stored samples are opened by the tests of their features. This test runs only those parts of them.
sample_parts = []
foreach part : ['commands/elsewhere.py::cluster-commands-elsewhere::stored_results',
                'commands/python_trees.py::cluster-commands-python-trees::memoized',
                'commands/test_exports.py::test_the_list_of_format_1_applies',
                'failover/retention.py::cluster-retention::stored',
                'failover/test_descriptions.py::test_stored_descriptions_and_tombstones_are_read',
                'library/kept.py::cluster-kept::released',
                'network/members.py::cluster-members::stored',
                'tools/tune_programs.py::cluster-tune-programs::released_files',
                '../unit/test_fingerprints.py::test_a_result_under_a_released_key_is_found']
  sample_parts += meson.current_source_dir() + '/' + part
endforeach
test('compat-sample-parts', pytest, args: sample_parts, protocol: 'tap', suite: ['compat', 'excerpts'], timeout: 300,
  depends: [cluster_dice, cluster_work, example_apps['queens'], example_modules['uts'], example_programs['fold'],
            example_programs['recurrence'], example_programs['scan'], peerd, peer_jobs, peer_run, peer_top, px_command,
            px_exec, px_program])

# ---- delay points ----
if get_option('delay_points')
  test('cluster-delays', pytest, args: files('daemon/test_delays.py'), protocol: 'tap', suite: 'cluster', timeout: 300,
    depends: [cluster_work, peerd, peer_run, px_command, px_exec])
endif
