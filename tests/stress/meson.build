# Tests of this kind; several owners: each keeps a block of its own.

# ---- base ----
test('stress-bytes', executable('stress-bytes', 'bytes.c',
    include_directories: layer_inc, dependencies: base_dep), suite: 'stress')

# ---- exec ----
test('stress-deque', executable('stress-deque', 'deque.c',
    include_directories: layer_inc, dependencies: exec_dep), suite: 'stress')

stress_pool = executable('stress-pool', 'pool.c', include_directories: layer_inc, dependencies: exec_dep)
test('stress-pool', stress_pool, suite: 'stress', timeout: 120)
test('stress-pool elsewhere', stress_pool, suite: 'stress', timeout: 120, args: ['elsewhere'])
test('stress-pool shares', stress_pool, suite: 'stress', timeout: 120, args: ['shares'])

# ---- agent ----
test('stress-loop', executable('stress-loop', 'loop.c',
    include_directories: layer_inc, dependencies: agent_dep), suite: 'stress', timeout: 120)

test('stress-agent', executable('stress-agent', 'agent.c', '../cluster/programs/work.c',
    dependencies: [peerexec_dep, thread_dep]), suite: 'stress', timeout: 120,
    env: ['TSAN_OPTIONS=suppressions=@0@/tsan.supp'.format(meson.current_source_dir())])

# Memory is measured without a sanitizer only.
test('stress-requests', executable('stress-requests', 'requests.c', dependencies: peerexec_dep), suite: 'stress',
  args: get_option('b_sanitize') == 'none' ? [] : ['40000'], timeout: 120)
