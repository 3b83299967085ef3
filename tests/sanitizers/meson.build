# Real processes under sanitizers. tools/check.sh runs the tests that asan.txt and tsan.txt list, through watch.py.
if get_option('b_sanitize') == 'none'
  subdir_done()
endif

test('sanitizers-processes', pytest, args: files('test_processes.py'), protocol: 'tap', suite: 'cluster', timeout: 300,
  depends: [cluster_meet, peerd, peer_run, px_command, px_device, px_exec, px_program])
test('sanitizers-watch', pytest, protocol: 'tap', suite: 'cluster', timeout: 120,
  args: [files('test_watch.py'), '-k', get_option('b_sanitize') == 'thread' ? 'thread' : 'address'],
  depends: [peerd, peer_run, px_device, px_exec, shared_module('planted', 'planted.c', name_prefix: '', dependencies: peerexec_dep)])
