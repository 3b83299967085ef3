# Tests of this kind; several owners: each keeps a block of its own.

# ---- base and module; failing.c and its link arguments are for every test of this kind ----
failing_src = files('failing.c')
failing_link_args = []
foreach name : ['malloc', 'calloc', 'realloc', 'aligned_alloc', 'posix_memalign', 'strdup', 'strndup', 'realpath',
                'asprintf', 'vasprintf', 'getline', 'getdelim', '__getdelim', 'free']
  failing_link_args += '-Wl,--wrap=' + name
endforeach
test('alloc-base', executable('alloc-base', 'base.c', failing_src,
    include_directories: test_inc, dependencies: [base_dep, criterion_dep],
    link_args: failing_link_args),
  protocol: 'tap', args: tap_args, suite: 'alloc')
test('alloc-module', executable('alloc-module', 'module.c', failing_src,
    include_directories: test_inc, dependencies: [module_dep, criterion_dep],
    c_args: '-DTEST_MODULES="@0@"'.format(test_modules_dir), link_args: failing_link_args),
  protocol: 'tap', args: tap_args, suite: 'alloc', depends: test_modules)

# ---- wire and net ----
test('alloc-wire', executable('alloc-wire', 'wire.c', '../fuzz/wire_samples.c', failing_src,
    include_directories: test_inc, dependencies: [wire_dep, net_dep, criterion_dep],
    link_args: failing_link_args),
  protocol: 'tap', args: tap_args, suite: 'alloc')
alloc_net = executable('alloc-net', 'net.c', failing_src, include_directories: test_inc,
  dependencies: [net_dep, criterion_dep], link_args: failing_link_args)
foreach name, way : {'alloc-net': {}, 'alloc-net-near': {'TEST_NEAR': '1'}, 'alloc-net-curve': {'TEST_KEYS': 'one'}}
  test(name, alloc_net, env: way, protocol: 'tap', args: tap_args, suite: 'alloc')
endforeach

# ---- exec ----
test('alloc-exec', executable('alloc-exec', 'exec.c', failing_src,
    include_directories: test_inc, dependencies: [exec_dep, criterion_dep],
    link_args: failing_link_args),
  protocol: 'tap', args: tap_args, suite: 'alloc', timeout: 120)

test('alloc-exec-branches', executable('alloc-exec-branches', 'exec_branches.c', failing_src,
    include_directories: test_inc, dependencies: [api_dep, jansson_dep, m_dep, criterion_dep],
    link_args: failing_link_args),
  protocol: 'tap', args: tap_args, suite: 'alloc')

# ---- stories ----
# None of them leaves memory behind. The unit tests can tell only with AddressSanitizer.
test_stories_dir = meson.current_source_dir() / '..' / 'unit'
stories_src = files('../unit/told.c') + failing_src
test('alloc-exec-stories', executable('alloc-exec-stories', '../unit/exec_stories.c', stories_src,
    include_directories: test_inc, dependencies: [api_dep, jansson_dep, m_dep, criterion_dep],
    c_args: ['-DTESTS_COUNT_BLOCKS', '-DTEST_STORIES="@0@"'.format(test_stories_dir / 'exec')],
    link_args: failing_link_args + ['-Wl,--wrap=pxi_clock_ns']),
  protocol: 'tap', args: tap_args, suite: 'alloc')
test('alloc-agent-stories', executable('alloc-agent-stories', '../unit/agent_stories.c', '../unit/agent_rig.c',
    '../unit/agent_told.c', stories_src,
    include_directories: test_inc, dependencies: [agent_dep, criterion_dep],
    c_args: ['-DTESTS_COUNT_BLOCKS', '-DTEST_STORIES="@0@"'.format(test_stories_dir / 'agent')],
    link_args: failing_link_args + agent_rig_link_args),
  protocol: 'tap', args: tap_args, suite: 'alloc')
test('alloc-net-stories', executable('alloc-net-stories', '../unit/net_stories.c', stories_src,
    include_directories: test_inc, dependencies: [net_dep, wire_dep, criterion_dep],
    c_args: ['-DTESTS_COUNT_BLOCKS', '-DTEST_STORIES="@0@"'.format(test_stories_dir / 'net')],
    link_args: failing_link_args + ['-Wl,--wrap=pxi_clock_ns']),
  protocol: 'tap', args: tap_args, suite: 'alloc')

# ---- agent and api ----
test('alloc-agent', executable('alloc-agent', 'agent.c', failing_src,
    include_directories: test_inc, dependencies: [api_dep, criterion_dep],
    link_args: failing_link_args + ['-Wl,--wrap=pxi_libraries_find', '-Wl,--wrap=pxi_digest_file']),
  protocol: 'tap', args: tap_args, suite: 'alloc')
