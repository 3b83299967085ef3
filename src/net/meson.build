net_src = files('address.c', 'assembly.c', 'bandwidth.c', 'channel.c', 'dealer.c', 'diagnosis.c', 'door.c', 'frames.c',
  'gate.c', 'key.c', 'link.c', 'listen.c', 'lookup.c', 'moves.c', 'notices.c', 'opening.c', 'outbox.c',
  'reach.c', 'refuser.c', 'rekey.c', 'renew.c', 'router.c', 'search.c', 'sender.c', 'socket.c', 'stream.c',
  'tls.c', 'wake.c', 'zmq.c', 'zstd.c')
net_lib = static_library('pxnet', net_src,
  include_directories: layer_inc, c_args: layer_args, dependencies: [zmq_dep, gnutls_dep, zstd_dep, thread_dep], pic: true,
  implicit_include_directories: false) # <link.h> is not net/link.h
net_dep = declare_dependency(link_with: net_lib, include_directories: layer_inc,
  dependencies: [zmq_dep, gnutls_dep, zstd_dep, base_dep])
