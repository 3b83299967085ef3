public_headers = files(
  'peerexec/ask.h', 'peerexec/attach.h',
  'peerexec/peerexec.h', 'peerexec/error.h', 'peerexec/peer.h', 'peerexec/task.h',
  'peerexec/branch.h', 'peerexec/catch.h', 'peerexec/cost.h', 'peerexec/data.h', 'peerexec/device.h', 'peerexec/errno.h',
  'peerexec/executor.h', 'peerexec/file.h', 'peerexec/job.h', 'peerexec/key.h', 'peerexec/module.h', 'peerexec/publish.h',
  'peerexec/service.h', 'peerexec/spawn.h', 'peerexec/stats.h', 'peerexec/talk.h', 'peerexec/typed.h', 'peerexec/typed_parts.h',
  'peerexec/typed_values.h', 'peerexec/verify.h', 'peerexec/version.h')
install_headers(public_headers, 'peerexec/peerexec.hpp', subdir: 'peerexec')
