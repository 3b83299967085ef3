# Tests of this kind; several owners: each keeps a block of its own.

# ---- base ----
test('stress-bytes', executable('stress-bytes', 'bytes.c',
    include_directories: layer_inc, dependencies: base_dep), suite: 'stress')

# ---- exec ----
test('stress-deque', executable('stress-deque', 'deque.c',
    include_directories: layer_inc, dependencies: exec_dep), suite: 'stress')

stress_pool = executable('stress-pool', 'pool.c', include_directories: layer_inc, dependencies: [api_dep, jansson_dep, m_dep])
test('stress-pool', stress_pool, suite: 'stress', timeout: 120)
test('stress-pool elsewhere', stress_pool, suite: 'stress', timeout: 120, args: ['elsewhere'])
test('stress-pool shares', stress_pool, suite: 'stress', timeout: 120, args: ['shares'])

test('stress-wait', executable('stress-wait', 'wait.c', dependencies: [peerexec_dep, thread_dep]), suite: 'stress',
  timeout: 120, env: ['TSAN_OPTIONS=suppressions=@0@/tsan.supp'.format(meson.current_source_dir())])

# ---- agent ----
stress_loop = executable('stress-loop', 'loop.c', include_directories: layer_inc, dependencies: agent_dep)
test('stress-loop', stress_loop, suite: 'stress', timeout: 120)

test('stress-agent', executable('stress-agent', 'agent.c', '../cluster/programs/work.c',
    dependencies: [peerexec_dep, thread_dep]), suite: 'stress', timeout: 120,
    env: ['TSAN_OPTIONS=suppressions=@0@/tsan.supp'.format(meson.current_source_dir())])

# Memory is measured without a sanitizer only.
test('stress-requests', executable('stress-requests', 'requests.c', dependencies: peerexec_dep), suite: 'stress',
  args: get_option('b_sanitize') == 'none' ? [] : ['40000'], timeout: 120)

# ---- snapshot ----
test('stress-team', executable('stress-team', 'team.c', include_directories: layer_inc, link_with: snapshot_lib,
    dependencies: [base_dep, m_dep]), suite: 'stress', timeout: 120)

if is_variable('snapshot_module')
  stress_snapshots = executable('stress-snapshots', 'snapshots.c', include_directories: layer_inc, dependencies: [api_dep, m_dep],
    link_args: '-Wl,--wrap=dlsym,--wrap=syscall,--wrap=pxi_reaper_start,--wrap=pxi_reaper_free')
  foreach mode : ['forced', 'timed', 'threads']
    test('stress-snapshots ' + mode, stress_snapshots, args: mode, suite: 'stress', timeout: 240,
      env: ['TSAN_OPTIONS=suppressions=@0@/tsan.supp'.format(meson.current_source_dir())])
  endforeach
endif

# ---- with seeded delays; sanitizers disturb the timing by themselves ----
if get_option('delay_points') and get_option('b_sanitize') == 'none'
  foreach run : [[stress_loop, '1'], [stress_loop, '2'], [stress_loop, '3'], [stress_pool, '3']]
    test('@0@ delays @1@'.format(run[0].name(), run[1]), run[0], env: {'PX_DELAY_SEED': run[1]}, suite: 'stress', timeout: 300)
  endforeach
endif
