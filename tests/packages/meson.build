# It takes minutes, most of them for installing what the packages need.
if get_option('b_sanitize') == 'none' and not meson.is_cross_build()
  test('packages', python, protocol: 'tap', suite: 'packages', timeout: 1800, is_parallel: false, depends: cluster_programs,
    args: [files('fresh.py'), meson.project_source_root(), meson.project_build_root()])
  test('packages-dependencies', pytest, args: files('test_dependencies.py'), protocol: 'tap', suite: ['packages', 'computing'],
    timeout: 600)
  test('packages-pip', pytest, args: files('test_pip.py'), protocol: 'tap', suite: 'packages', timeout: 1800,
    depends: [peer_run, px_exec])
  test('packages-bundled', pytest, args: files('test_bundled.py'), protocol: 'tap', suite: ['packages', 'computing'],
    timeout: 300, depends: peer_up)
  foreach name, tests : {'glibc': 'not gcc-8 and not bundle', 'gcc': 'gcc-8', 'bundle': 'bundle and not runs',
      'bundle-runs': 'bundle and runs'}
    test('packages-old-' + name, pytest, args: [files('test_old_systems.py'), '-k', tests], protocol: 'tap',
      suite: ['packages'] + (name == 'bundle-runs' ? [] : ['computing']), timeout: 1800, depends: [wire_pb, bench_build])
  endforeach
  # The same with the README's builds on the fresh host: ninja first-hour
  run_target('first-hour',
    command: [python, files('fresh.py'), meson.project_source_root(), meson.project_build_root(), '--whole'])
endif
# The bundle, Debian 11 and arm64: ninja portable
run_target('portable', command: [python, files('portable.py'), meson.project_build_root()])
