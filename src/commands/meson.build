# Commands with many inputs: protocol < input < files < cc < worker, client. They are no part of the library.
commands_inc = [src_inc, inc]
sodium_dep = dependency('libsodium')
commands_shared = static_library('pxcommandsshared', 'protocol/control.c', 'protocol/absolute.c', 'protocol/archive.c', 'protocol/outputs.c',
  'protocol/paths.c', 'protocol/place.c', 'protocol/programs.c', 'protocol/shell.c', 'protocol/template.c', 'protocol/unit.c',
  'protocol/plus.c', 'protocol/records.c', 'protocol/table.c',
  'protocol/variables.c', '../cli/units.c', '../cli/scratch.c', wire_text_src, module_executable_src,
  include_directories: commands_inc, dependencies: sodium_dep, pic: true, gnu_symbol_visibility: 'hidden')

# Without peers, so that unit tests can use it.
commands = static_library('pxcommands', 'input/blocks.c', 'cc/call.c', 'cc/client.c', 'cc/compiler.c',
  'cc/includes.c', 'protocol/causes.c', 'input/columns.c', 'files/history.c', 'client/joblog.c', 'files/manifest.c', 'files/needs.c', 'files/origin.c',
  'files/packing.c', 'input/sources.c', 'input/words.c', 'files/staging.c', 'files/target.c', 'client/verdicts.c', 'files/writeback.c',
  'files/commit.c', 'files/cursor.c', 'files/exports.c', 'files/facts.c', 'files/mentions.c', 'files/prefixes.c', 'files/recall.c',
  'files/replay.c', 'files/serve.c', include_directories: commands_inc)
commands_dep = declare_dependency(link_with: [commands, commands_shared, base_lib], dependencies: nettle_dep,
  include_directories: src_inc)
commands_run_src = files('client/detach.c', 'client/ends.c', 'client/fleet.c', 'client/helpers.c', 'client/inplace.c', 'client/live.c', 'client/loop.c', 'client/printer.c', 'client/queue.c',
  'client/report.c', 'client/run.c', 'client/settings.c', 'files/software.c', 'client/transfer.c')
commands_dispatch_src = files('cc/dispatcher.c', 'cc/hosts.c', 'cc/reads.c', 'cc/request.c', 'cc/toolchain.c')

px_command_src = files('worker/blame.c', 'worker/directory.c', 'worker/install.c', 'worker/launch.c', 'worker/lead.c',
  'worker/limits.c', 'worker/mirror.c', 'worker/reserve.c', 'worker/run.c', 'worker/server.c', 'worker/setup.c', 'worker/spool.c',
  'worker/standin.c',
  'worker/unpack.c', 'worker/view.c', 'worker/witness.c', 'worker/work.c', 'worker/workspace.c')
