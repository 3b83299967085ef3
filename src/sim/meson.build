subdir('rivals')
sim_src = files('alarm.c', 'best.c', 'check.c', 'connections.c',
  'custody.c', 'data.c', 'device.c', 'faults.c', 'files.c', 'flat.c', 'heirs.c', 'idle.c', 'journal.c', 'liar.c', 'load.c',
  'mail.c', 'need.c', 'network.c', 'peer.c', 'periodic.c', 'program.c', 'relay.c', 'requests.c', 'resources.c',
  'shrink.c', 'starts.c', 'suspension.c', 'swarm.c', 'sweep.c', 'thrift.c', 'transfer.c', 'verify.c',
  'versions.c', 'work.c', 'workload.c', 'world.c',
  'virtual/away.c', 'virtual/branches.c', 'virtual/data.c', 'virtual/looks.c', 'virtual/notices.c', 'virtual/orphans.c',
  'virtual/ranges.c', 'virtual/requests.c', 'virtual/runs.c', 'virtual/tasks.c')
sim_lib = static_library('pxsim', sim_src, include_directories: layer_inc, c_args: layer_args, pic: true,
  implicit_include_directories: false)
sim_dep = declare_dependency(link_with: [sim_lib, rivals_lib, core_lib, base_lib], include_directories: layer_inc,
  dependencies: [m_dep, thread_dep])
