snapshot_src = files('balance.c', 'call.c', 'homes.c', 'item_stack.c', 'judge.c', 'leave.c', 'locals.c', 'loop.c',
  'nest.c', 'overlap.c', 'payoff.c', 'review.c', 'run.c', 'site.c', 'slot.c', 'team.c', 'ticker.c')
snapshot_src += files('openmp.c', 'code/functions.c', 'code/libraries.c', 'code/order.c', 'code/storage.c',
  'code/traps.c')
if host_machine.cpu_family() == 'x86_64' and cc.sizeof('void *') == 8
  snapshot_worker_src = files('notes.c', 'worker/ahead.c', 'worker/branch.c', 'worker/cache.c', 'worker/delta.c', 'worker/fetch.c',
    'worker/copy.c', 'worker/launch.c', 'worker/suitable.c', 'worker/supply.c', 'worker/talk.c', 'worker/worker.c',
    'worker/system.c', 'worker/touched.c')
  # Without the C library on the linker's command line, its functions get no versions, so that the object also loads on
  # older distributions. The library contains the object, and ships it to workers.
  snapshot_module = shared_module('px_loop', 'worker/module.c', '../base/assert.c', '../base/cgroup.c', '../base/map.c',
    snapshot_worker_src, name_prefix: '',
    include_directories: layer_inc, implicit_include_directories: false, gnu_symbol_visibility: 'hidden',
    c_args: ['-fno-sanitize=all', '-U_FORTIFY_SOURCE', '-DPXI_LOOP_OBJECT'], link_args: ['-fno-sanitize=all', '-nostdlib', '-s'],
    override_options: ['b_sanitize=none', 'b_coverage=false', 'b_lto=false'])
  snapshot_src += snapshot_worker_src + files('capture.c', 'dispatch.c', 'explain.c', 'master.c', 'plan.c', 'round.c', 'scan.c',
    'probe.c', 'withhold.c', 'sandbox/audit.c', 'sandbox/calls.c', 'sandbox/cpu.c', 'sandbox/heap.c', 'sandbox/main.c')
  snapshot_src += files('allocators.c', 'sandbox/owned.c', 'sandbox/patch.c', 'sandbox/replacements.c')
  snapshot_src += files('spread.c', 'system_files.c', 'yield.c')
  snapshot_src += files('result.c', 'sandbox/objects.c', 'sandbox/outputs.c')
  snapshot_src += files('origin.c', 'sandbox/emulate.c', 'sandbox/watch.c')
  snapshot_src += files('flags.c', 'trial.c', 'sandbox/traps.c')
  snapshot_src += files('answers.c', 'apply.c', 'arbiter.c', 'chunks.c', 'job.c', 'mappings.c', 'worker/reaper.c')
  snapshot_src += files('sandbox/branch.c', 'sandbox/inner.c', 'sandbox/pager.c', 'sandbox/tally.c')
  snapshot_src += custom_target('loop-module', input: snapshot_module, output: 'loop_module.c',
    command: [find_program('python3'), files('../../packaging/embed.py'), 'pxi_worker_module', '@INPUT@', '@OUTPUT@'])
else
  snapshot_src += files('absent.c')
endif
snapshot_lib = static_library('pxsnapshot', snapshot_src, include_directories: layer_inc, pic: true,
  implicit_include_directories: false, c_args: layer_args, dependencies: [thread_dep, wire_dep])
