exec_src = files('array.c', 'async.c', 'call.c', 'call_loop.c', 'order.c', 'orphans.c',
  'shuffle.c', 'steps.c', 'away.c', 'barrier.c', 'batch.c', 'best.c', 'branch.c', 'broadcast.c', 'bulletin.c', 'chunks.c', 'convenience.c', 'cycle.c',
  'data.c', 'deque.c', 'elsewhere.c', 'fiber.c', 'file.c', 'guard.c', 'keep.c', 'lanes.c', 'nesting.c', 'overdue.c',
  'pool.c', 'port.c', 'prepare.c', 'proxy.c', 'question.c', 'range.c', 'read.c', 'resources.c', 'reuse.c', 'row.c', 'run.c', 'spawn.c', 'stack.c', 'stacks.c',
  'cache_file.c', 'starved.c', 'stock.c', 'talk.c', 'task.c', 'wait.c', 'watch.c')
exec_src += files('kernel/c_version.c', 'kernel/call.c', 'kernel/code.c', 'kernel/messages.c', 'kernel/published.c',
  'kernel/request.c', 'kernel/staged.c', 'resident/buffers.c', 'resident/compare.c', 'resident/devices.c', 'resident/extents.c',
  'resident/batch.c', 'resident/launch.c', 'resident/lineage.c', 'resident/mirrors.c', 'resident/moves.c', 'resident/place.c',
  'resident/steps.c', 'resident/transfer.c')
exec_src += files('purity/answers.c', 'purity/calls.c', 'purity/changes.c', 'purity/facts.c', 'purity/files.c',
  'purity/hooks.c', 'purity/master.c', 'purity/record.c', 'purity/runs.c', 'purity/settings.c', 'purity/threads.c')
exec_lib = static_library('pxexec', exec_src, include_directories: layer_inc,
  c_args: layer_args + ['-fno-tree-slp-vectorize'], pic: true, dependencies: [thread_dep, wire_dep])
exec_dep = declare_dependency(link_with: [exec_lib, device_lib, module_lib, core_lib, base_lib],
  include_directories: layer_inc, dependencies: [thread_dep, wire_dep, m_dep, dl_dep])
