# Parts that run here, parts that run at the hosts of the commands (worker/), and parts for both (shared/).
commands_inc = [src_inc, inc, include_directories('..')]
commands_shared = static_library('pxcommandsshared', 'control.c', 'shared/absolute.c', 'shared/archive.c', 'shared/outputs.c',
  'shared/paths.c', 'shared/place.c', 'shared/programs.c', 'shared/shell.c', 'shared/template.c', 'shared/unit.c',
  'shared/variables.c', '../common/units.c', '../exec/scratch.c', wire_text_src, module_executable_src,
  include_directories: commands_inc, pic: true, gnu_symbol_visibility: 'hidden')

# Without peers, so that unit tests can use it.
commands = static_library('pxcommands', 'blocks.c', 'calls/call.c', 'calls/client.c', 'calls/compiler.c',
  'calls/includes.c', 'causes.c', 'columns.c', 'history.c', 'joblog.c', 'manifest.c', 'needs.c', 'origin.c',
  'packing.c', 'sources.c', 'staging.c', 'target.c', 'verdicts.c', 'writeback.c', include_directories: commands_inc)
commands_dep = declare_dependency(link_with: [commands, commands_shared, base_lib], dependencies: nettle_dep,
  include_directories: include_directories('..'))
commands_run_src = files('detach.c', 'ends.c', 'fleet.c', 'helpers.c', 'inplace.c', 'live.c', 'loop.c', 'printer.c', 'queue.c',
  'report.c', 'run.c', 'settings.c', 'software.c', 'transfer.c')
commands_dispatch_src = files('calls/dispatcher.c', 'calls/hosts.c', 'calls/reads.c', 'calls/request.c', 'calls/toolchain.c')

px_command_src = files('worker/blame.c', 'worker/directory.c', 'worker/install.c', 'worker/launch.c', 'worker/lead.c',
  'worker/limits.c', 'worker/mirror.c', 'worker/reserve.c', 'worker/run.c', 'worker/server.c', 'worker/setup.c', 'worker/spool.c',
  'worker/standin.c',
  'worker/unpack.c', 'worker/view.c', 'worker/witness.c', 'worker/work.c', 'worker/workspace.c')
