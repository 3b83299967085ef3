# The search for branch numbers. All seeds that are promised: landscapes 1..1000 (a minute).
test_tune = executable('test-tune', 'search.c', include_directories: [src_inc, inc],
  dependencies: [tune_dep, base_dep, criterion_dep, m_dep])
test('search', test_tune, protocol: 'tap', suite: 'tune', args: ['--tap', '--jobs', '1'])
landscapes = executable('landscapes', 'landscapes.c', include_directories: [src_inc, inc],
  dependencies: [tune_dep, base_dep, m_dep])
test('landscapes', landscapes, protocol: 'tap', suite: 'tune', args: ['1..30'], timeout: 120)
# Error rates of both tuners. Other seeds: decisions 1001..3000.
decisions = executable('decisions', 'decisions.c', '../../src/api/tuning/steps.c', '../../src/api/tuning/walk.c',
  include_directories: [src_inc, inc], dependencies: [tune_dep, base_dep, m_dep])
if get_option('b_sanitize') == 'none' # sanitizers see this code in the tests 'search' and 'api'
  test('decisions', decisions, protocol: 'tap', suite: 'tune', timeout: 300)
endif
