# Tests of this kind; several owners: each keeps a block of its own.

# ---- base and module ----
subdir('modules')
tap_args = ['--tap', '--jobs', '1']
test_inc = [src_inc, inc, include_directories('..')]

# ---- variables ----
# Variables that programs set and their tasks read, in code of several kinds. A sanitizer's own code reads variables in tasks, too.
sanitized = get_option('b_sanitize') == 'none' ? ['-DSANITIZED=0'] : ['-DSANITIZED=1']
if cc.get_id() == 'clang'
  sanitized += '-fno-sanitize=undefined' # a known limit: since clang 19, its checks hide reads of arrays
endif
# The test has x86-64 machine code, and expects its precision.
foreach name, options : host_machine.cpu_family() != 'x86_64' ? {} : {'plain': ['-O0'], 'fast': ['-O2'], 'fixed': ['-O3', '-fno-pie']}
  test('reads-' + name, executable('test-reads-' + name, 'reads.c', include_directories: test_inc,
      dependencies: [module_dep, peerexec_dep], c_args: options + sanitized, link_args: name == 'fixed' ? ['-no-pie'] : []),
    suite: 'unit')
endforeach

# ---- modules of the source ----
subdir('programs')
stories = meson.current_source_dir()
wrapped = {
  'base': ['pxi_pidfd_open', 'pxi_pidfd_signal', 'waitid', 'kill'],
  'exec': ['pxi_barrier_heavy', 'pxi_clock_ns', 'pxi_stacks_new'],
  'store': ['flock'],
  'store-faults': ['fsync', 'fdatasync'],
  'flush': ['close'],
  'net': ['zmq_has', 'pxi_clock_ns', 'gnutls_record_send', 'epoll_wait'],
  'agent': ['pxi_inbox_due_ns'],
  'agent-port': ['px_deadline_ns', 'pthread_cond_timedwait'],
  'agent-devices': ['pxi_core_step'],
}
foreach name : ['core_step', 'core_away', 'core_awaits', 'core_awaits_part', 'core_trusts', 'core_peers', 'core_root',
    'transport_send', 'transport_is_near', 'transport_large', 'transport_drop', 'transport_sending_since_ns', 'transport_arrival', 'transport_waiting',
    'pool_new', 'process_start', 'process_open', 'process_step', 'process_end', 'process_kill', 'process_reap', 'clock_ns', 'log',
    'agent_alarm_set', 'transport_count', 'transport_hold', 'transport_flush', 'diagnose']
  wrapped += {'agent-port': wrapped['agent-port'] + ['pxi_' + name]}
endforeach
device_fake = executable('device-fake', 'device_fake.c', include_directories: test_inc, dependencies: device_dep)
stored = {'TESTS_STORED': meson.project_source_root() / 'tests/compat/stored'}
tools_inc = include_directories('../../tools')

# test: what it is made of; optional: definitions for the compiler, folders of headers, what is built before, seconds that it may
# take (30), its environment
units = {
  'base': {'sources': ['base_activity.c', 'base_bytes.c', 'base_cgroup.c', 'base_child.c', 'base_descendants.c', 'base_file.c', 'base_heap.c',
      'base_map.c', 'base_prng.c', 'base_schedule.c', 'base_small.c', 'base_steps.c', 'base_text.c', 'base_words.c',
      get_option('delay_points') ? ['base_delay.c'] : []], 'needs': [base_dep]},
  'module': {'sources': ['module.c', 'module_bundle.c', 'module_elf.c', 'module_limits.c',
      'module_told.c', 'module_verdict.c'], 'needs': [module_dep],
    'define': {'TEST_MODULES': test_modules_dir, 'TEST_SOURCE': stories / 'module.c'}, 'depends': test_modules, 'env': stored},
  'core': {'sources': ['core.c', 'core_adapt.c', 'core_bring.c', 'core_chunk.c', 'core_cost.c', 'core_cut.c', 'core_data.c', 'core_device.c',
      'core_fit.c', 'core_heirs.c', 'core_held.c', 'core_job.c', 'core_need.c', 'core_reach.c', 'core_once.c', 'core_requests.c',
      'core_balance.c', 'core_steps.c', 'core_moves.c', 'core_idle.c',
      'core_resources.c', 'core_sizes.c', 'core_users.c'], 'needs': [core_dep], 'timeout': 120},
  'exec': {'sources': ['exec_batches.c', 'exec_best.c', 'exec_bulletin.c',
      'exec_cycle.c', 'exec_elsewhere.c', 'exec_extra_slot.c', 'exec_pool.c', 'exec_ranges.c',
      'exec_reuse.c', 'exec_slips.c', 'exec_spawn.c', 'exec_fork.c',
      'exec_deque.c', 'exec_extents.c', 'exec_handover.c', 'exec_keep.c', 'exec_once.c', 'exec_paths.c', 'exec_record.c',
      'exec_stacks.c', 'exec_stories.c', 'exec_surplus.c', 'exec_talk.c', 'exec_wait.c', 'told.c'],
    'needs': [api_dep, jansson_dep, m_dep],
    'define': {'TEST_STORIES': stories / 'exec'}, 'env': stored, 'timeout': 120},
  'wire': {'sources': ['test_wire.c', 'wire_difference.c', 'wire_id.c', 'wire_limits.c', 'wire_outcome.c',
      '../fuzz/wire_samples.c', wire_pb[1]], 'needs': [wire_dep]},
  'tools': {'sources': ['tools_start_time.c', 'tools_top.c', '../../src/cli/start_time.c', '../../tools/peer-top/rows.c',
      '../../src/wire/text.c'], 'needs': [], 'headers': [tools_inc]},
  'scaling': {'sources': ['tools_sbatch.c', 'tools_scaling.c', '../../tools/peer-up/sbatch.c', '../../tools/peer-up/scaling.c'],
    'needs': [store_dep], 'headers': [tools_inc]},
  'bench-decisions': {'sources': ['bench_decisions.c', bench_decisions],
    'needs': [tools_plot_dep, core_dep, base_dep], 'headers': [include_directories('../../bench')]},
  'tools-cluster': {'sources': ['tools_cluster.c', top_src, cluster_src, '../../tools/common/http/redact.c',
      '../../tools/common/http/snapshot.c'],
    'needs': [peerexec_static_dep, tools_common_dep, jansson_dep]},
  'commands': {'sources': ['commands_blocks.c', 'commands_control.c', 'commands_describe.c', 'commands_joblog.c', 'commands_compiler.c', 'commands_place.c',
    'commands_recipe.c',
      'commands_sources.c', 'commands_template.c', 'commands_rerun.c', 'commands_window.c', '../../src/commands/client/printer.c',
      'commands_learning.c', 'commands_modes.c',
      'commands_fallback.c', 'commands_waste.c', 'commands_payoff.c', '../../src/commands/client/payoff.c',
      '../../src/commands/client/queue.c', '../../src/commands/worker/limits.c', '../../src/cli/output.c'],
    'needs': [commands_dep, store_dep, base_dep, jansson_dep, m_dep],
    'define': {'TEST_FILES_PAGE': meson.project_source_root() / 'docs/concepts/files.md'}},
  'commands-ends': {'sources': ['commands_ends.c', 'told.c', '../../src/commands/client/ends.c',
    '../../src/commands/client/payoff.c'], 'needs': [commands_dep, agent_dep], 'define': {'TEST_STORIES': stories / 'commands'}},
  'commands-coordinator': {'sources': ['commands_coordinator.c', commands_coordinator_src],
    'needs': [commands_dep, base_dep, peerexec_dep]},
  'commands-exports': {'sources': ['commands_commit.c', 'commands_exports.c', 'commands_grants.c', 'commands_lists.c', 'commands_leases.c',
      'commands_packs.c', 'commands_tree.c'],
    'needs': [commands_dep, base_dep], 'timeout': 60},
  'commands-root': {'sources': ['commands_root.c', 'commands_model.c', 'commands_logs.c', 'commands_patterns.c',
      'commands_live_output.c', 'commands_transaction.c'], 'timeout': 120,
    'needs': [declare_dependency(link_with: static_library('pxworker', objects: px_command.extract_objects(px_command_src))),
      commands_dep, peerexec_dep, base_dep, thread_dep, dl_dep]},
  'commands-crash': {'sources': ['commands_crash.c', 'commands_logs.c', 'commands_tree.c', 'intercept.c'],
    'needs': [commands_dep, base_dep], 'env': stored, 'timeout': 600},
  'store': {'sources': ['store_cache.c', 'store_journal.c', 'store_profile.c', 'store_limits.c', 'store_records.c',
      'store_results.c', 'store_spill.c', 'store_stock.c'], 'needs': [store_dep, czmq_dep], 'env': stored},
  'store-faults': {'sources': ['store_faults.c', 'intercept.c'], 'needs': [store_dep, net_dep, base_dep], 'timeout': 300},
  'flush': {'sources': ['flush.c'],
    'needs': [store_dep, base_dep, peerexec_dep, jansson_dep]},
  'net': {'sources': ['test_net.c', 'net_bandwidth.c', 'net_races.c', 'net_stories.c', 'net_tls.c', 'net_zstd.c', 'told.c'],
    'needs': [net_dep, wire_dep, czmq_dep, gnutls_dep, zstd_dep],
    'define': {'TEST_STORIES': stories / 'net'}, 'env': stored},
  'device': {'sources': ['device.c', 'device_launch.c', 'device_range.c', 'device_signature.c', 'device_source.c'],
    'needs': [device_dep], 'env': stored,
    'define': {'TEST_FAKE_DEVICE': device_fake.full_path()}, 'depends': [device_fake], 'timeout': 120},
  'agent': {'sources': ['test_agent.c', 'agent_arena.c', 'agent_bystanders.c', 'agent_deaths.c', 'agent_frame.c',
      'agent_description.c', 'agent_levels.c', 'agent_listing.c', 'agent_marks.c'],
    'needs': [agent_dep, jansson_dep], 'timeout': 60},
  'agent-port': {'sources': ['agent_outcomes.c', 'agent_port.c', 'agent_starts.c', 'agent_stories.c', 'agent_rig.c',
      'agent_told.c', 'told.c'], 'needs': [agent_dep], 'define': {'TEST_STORIES': stories / 'agent'}, 'env': stored},
  'agent-process': {'sources': ['agent_process.c', 'agent_programs.c', 'process_rig.c', exec_linker_src], 'needs': [agent_dep],
    'headers': [tools_inc], 'define': {'TEST_EXECUTOR': px_exec.full_path(), 'TEST_MODULES': test_modules_dir,
      'TEST_PROGRAMS': test_programs_dir}, 'depends': [px_exec, px_program, test_modules, test_programs], 'timeout': 120},
  # Real devices: kernels that were compiled stay in the build directory.
  'agent-devices': {'sources': ['agent_devices.c'], 'needs': [agent_dep], 'define': {'TEST_DEVICE': px_device.full_path()},
    'depends': [px_device], 'env': {'XDG_CACHE_HOME': test_cache}, 'timeout': 300},
  'snapshot': {'sources': ['snapshot_balance.c', 'snapshot_homes.c', 'snapshot_loop.c', 'snapshot_item_stack.c',
    'snapshot_payoff.c', 'snapshot_team.c',
    is_variable('snapshot_module') ? ['snapshot_pages.c', 'snapshot_spread.c', 'snapshot_worker.c',
    'snapshot_yield.c'] : []],
    'needs': [api_dep, jansson_dep, m_dep]},
  'api': {'sources': ['test_api.c', 'api_steps.c'], 'needs': [api_dep, jansson_dep, m_dep], 'timeout': 60, 'env': stored},
}
wrap_args = {}
foreach name, unit : units
  args = []
  foreach key, value : unit.get('define', {})
    args += '-D@0@="@1@"'.format(key, value)
  endforeach
  wraps = []
  foreach function : wrapped.get(name, [])
    wraps += '-Wl,--wrap=' + function
  endforeach
  wrap_args += {name: wraps}
  test(name, executable('test-' + name, unit['sources'], include_directories: [test_inc, unit.get('headers', [])],
      dependencies: [unit['needs'], criterion_dep], c_args: args, link_args: wraps),
    protocol: 'tap', args: tap_args, suite: 'unit', timeout: unit.get('timeout', 30), depends: unit.get('depends', []),
    env: unit.get('env', {}))
endforeach
agent_rig_link_args = wrap_args['agent-port']

python = find_program('python3')

# ---- structure and documents ----
# They read sources and objects. Sanitizers add symbols to objects.
if get_option('b_sanitize') == 'none'
  foreach name, depends : {'structure': [peerexec_shared, sim_lib, px_command, px_device] + shown_tools, 'documents': []}
    test(name, python, protocol: 'tap', suite: ['unit', 'computing'], timeout: 120, depends: depends,
      args: [files(name + '.py'), meson.project_source_root(), meson.project_build_root()])
  endforeach
endif

# ---- man pages and completion ----
if get_option('b_sanitize') == 'none' and is_variable('tool_pages')
  test('reference', python, protocol: 'tap', suite: ['unit', 'computing'], timeout: 180, depends: [library_pages, tool_pages],
    args: [files('reference.py'), meson.project_source_root(), meson.project_build_root()])
endif

# ---- examples ----
example_twin_list = []
foreach name, twin : example_twins
  example_twin_list += twin
endforeach
test('examples', python, protocol: 'tap', suite: 'unit', timeout: 60,
  args: [files('examples.py'), meson.project_build_root() / 'examples',
         meson.project_source_root()],
  depends: example_twin_list)

# ---- typed calls ----
typed_sources = {'typed': 'typed.c'}
if has_cpp
  typed_sources += {'typed-cpp': 'typed.cpp'}
endif
foreach name, source : typed_sources
  test(name, executable('test-' + name, source, dependencies: peerexec_dep), protocol: 'tap', suite: 'unit', timeout: 60)
endforeach
test('typed-wrong', python, protocol: 'tap', suite: ['unit', 'computing'], timeout: 60,
  args: [files('typed_wrong.py'), meson.project_source_root()])
if has_cpp
  test('parallel-wrong', python, protocol: 'tap', suite: ['unit', 'computing'], timeout: 120,
    args: [files('parallel_wrong.py'), meson.project_source_root()])
endif
