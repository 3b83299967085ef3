# Tests get an empty libgit2. Another version of it is loaded as well, and does nothing.
git2 = shared_library('git2', 'git2.c', soversion: '1.5')

# With CC_LD set, meson's probe of the option succeeds even if gold is not installed. Gold prints hundreds of warnings
# about the runtime of AddressSanitizer.
has_gold = get_option('b_sanitize') == 'none' and find_program('ld.gold', required: false).found()
use_gold = has_gold ? cc.get_supported_link_arguments('-fuse-ld=gold') : []

# Test programs are compiled without optimisation: for most of them, optimising takes longer than running. The libraries
# that they test are optimised. Gold links them in a third of the time. UBSan is for the code under test.
criterion_dep = declare_dependency(dependencies: criterion_dep, compile_args: ['-O0', '-fno-sanitize=undefined'], link_with: git2,
  link_args: ['-Wl,--no-as-needed,@0@,--as-needed'.format(git2.full_path()), use_gold])

# Tests share compiled kernels here. run.py removes the directory before it runs any.
test_cache = meson.current_build_dir() / 'cache'

# A file of pytest tests is registered like this:
#     test('cluster-x', pytest, args: files('test_x.py'), protocol: 'tap', suite: 'cluster', timeout: 120, depends: [peerd])
pytest = find_program('lib/pytest.sh')
# The dependencies of a test with the fixture `cluster`.
attend = executable('attend', 'lib/attend.c')
cluster_fixture_needs = [attend, peerexec_shared, peerd, peer_cc, peer_jobs, peer_run, peer_sh, peer_top, px_command, px_device,
  px_exec, px_program]
test('cluster-fixture', pytest, args: files('lib/test_cluster_fixture.py'), protocol: 'tap', suite: 'cluster', timeout: 400,
  depends: cluster_fixture_needs)
test('cluster-upgrades', pytest, args: files('cluster/failover/test_upgrades.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: [cluster_fixture_needs, peer_up])
test('cluster-slow-hosts', pytest, args: files('cluster/network/test_slow_hosts.py'), protocol: 'tap', suite: 'cluster',
  timeout: 400, depends: cluster_fixture_needs)
test('cluster-ignored-lines', pytest, args: files('cluster/network/test_ignored_lines.py'), protocol: 'tap',
  suite: 'cluster', timeout: 400, depends: cluster_fixture_needs)
test('cluster-first-host', pytest, args: files('cluster/network/test_first_host.py'), protocol: 'tap', suite: 'cluster',
  timeout: 400, depends: cluster_fixture_needs)
test('cluster-borders', pytest, args: files('cluster/network/test_borders.py'), protocol: 'tap', suite: 'cluster',
  timeout: 600, depends: cluster_fixture_needs)
test('runner', pytest, args: files('lib/test_runner.py'), protocol: 'tap', suite: 'cluster', timeout: 120, depends: [peerd, px_exec])
test('check-script', pytest, args: files('lib/test_check.py'), protocol: 'tap', suite: 'lint', timeout: 120)
test('conflict-model', pytest, args: files('unit/test_conflict_model.py'), protocol: 'tap', suite: ['unit', 'computing'], timeout: 300)
test('fingerprints', pytest, args: files('unit/test_fingerprints.py'), protocol: 'tap', suite: ['unit', 'computing'], timeout: 120)
test('benchmark-page', pytest, args: files('unit/test_benchmark_page.py'), protocol: 'tap', suite: ['unit', 'computing'], timeout: 120)
test('blobs', pytest, args: files('unit/test_blobs.py'), protocol: 'tap', suite: ['unit', 'computing'], timeout: 120)
test('python-reference', python, args: [files('../packaging/reference/docstrings.py'), '--check'], suite: ['unit', 'computing'])
test('tidy', pytest, args: files('lint/test_tidy.py'), protocol: 'tap', suite: 'lint', timeout: 120)

foreach kind : ['unit', 'compat', 'trace', 'sim', 'conform', 'alloc', 'fuzz', 'stress', 'cluster', 'worlds', 'mutants', 'packages', 'sanitizers', 'tune',
    'machines']
  subdir(kind)
endforeach
