public_headers = files(
  'peerexec/array.h', 'peerexec/ask.h', 'peerexec/attach.h', 'peerexec/idle.h',
  'peerexec/call.h', 'peerexec/call_control.h', 'peerexec/steps.h',
  'peerexec/peerexec.h', 'peerexec/error.h', 'peerexec/peer.h', 'peerexec/peer_options.h',
  'peerexec/task.h', 'peerexec/wait.h',
  'peerexec/branch.h', 'peerexec/catch.h', 'peerexec/cost.h', 'peerexec/data.h', 'peerexec/device.h', 'peerexec/errno.h',
  'peerexec/executor.h', 'peerexec/file.h', 'peerexec/job.h', 'peerexec/key.h', 'peerexec/module.h', 'peerexec/publish.h',
  'peerexec/fortran.h', 'peerexec/loop.h', 'peerexec/main.h', 'peerexec/report.h',
  'peerexec/buffer.h', 'peerexec/kernel.h', 'peerexec/resources.h', 'peerexec/service.h', 'peerexec/spawn.h', 'peerexec/spawn_inline.h', 'peerexec/fork.h',
  'peerexec/bulletin.h', 'peerexec/reason.h',
  'peerexec/stats.h', 'peerexec/talk.h', 'peerexec/typed.h', 'peerexec/typed_parts.h',
  'peerexec/typed_values.h', 'peerexec/verify.h', 'peerexec/version.h')
install_headers(public_headers, 'peerexec/async.hpp', 'peerexec/error.hpp', 'peerexec/exception.hpp',
  'peerexec/future.hpp', 'peerexec/hints.hpp', 'peerexec/stop.hpp', 'peerexec/loop.hpp', 'peerexec/parallel.hpp',
  'peerexec/peerexec.hpp', 'peerexec/peerexec.f90', subdir: 'peerexec')
install_subdir('peerexec/detail', install_dir: get_option('includedir') / 'peerexec')
