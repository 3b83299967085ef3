# The command runner, which is no part of the library. src/README.md has the order of its parts.
commands_inc = [src_inc, inc]
sodium_dep = dependency('libsodium', version: '>=1.0.18')
# Only its headers: px_command.so loads libfuse3 itself, so that it also runs on hosts without it.
# 3.3.0 accepts a file system that is already mounted (/dev/fd/N).
fuse_dep = dependency('fuse3', version: '>=3.3.0', include_type: 'system').partial_dependency(compile_args: true)
# Both the submitter and px_command.so have these.
commands_shared_src = files('support/table.c', 'support/text.c',
  'template/plus.c', 'template/shell.c', 'template/template.c',
  'protocol/detached.c', 'protocol/label.c', 'protocol/live_output.c',
  'protocol/outputs.c', 'protocol/place.c', 'protocol/records.c',
  'host/fingerprint.c', 'host/locks.c', 'host/paths.c', 'host/programs.c', 'host/system.c', 'host/variables.c',
  'policy/causes.c', 'policy/control.c', 'policy/describe.c', 'policy/fallback.c', 'policy/pacing.c',
  'policy/permissions.c', 'policy/rerun.c')
commands_shared = static_library('pxcommandsshared', commands_shared_src,
  '../cli/units.c', '../cli/scratch.c', wire_text_src, module_executable_src,
  include_directories: commands_inc, dependencies: sodium_dep, pic: true, gnu_symbol_visibility: 'hidden')

default_exports = custom_target('default-exports', input: 'files/default-exports', output: 'default_exports.c',
  command: [find_program('python3'), files('../../packaging/embed.py'), 'lists_default', '@INPUT@', '@OUTPUT@'])
# Without peers, so that unit tests can use it.
commands = static_library('pxcommands', 'protocol/channel.c', 'protocol/unused.c', 'policy/reasons.c', 'policy/waste.c',
  'input/blocks.c', 'input/columns.c', 'input/dialect.c', 'input/references.c', 'input/sources.c', 'input/words.c',
  'input/arguments.c', 'input/batches.c', 'input/header.c', 'input/inputs.c', 'input/product.c', 'input/reader.c',
  'input/rows.c', 'input/sequence.c',
  'files/commit.c', 'files/cursor.c', 'files/explain.c', 'files/exports.c',
  'files/facts.c', 'files/grants.c', 'files/mentions.c', 'files/origin.c',
  'files/prefixes.c', 'files/recall.c', 'files/serve.c', 'files/stamps.c', 'files/publications.c', 'files/streams.c', 'files/marks.c', 'files/staging.c',
  'files/unnamed.c', 'files/lending.c', 'files/packs.c', 'files/accesses.c', 'files/temporaries.c',
  'files/changes.c', 'files/leases.c', 'files/leases/locks.c', 'files/leases/reservations.c', 'files/leases/versions.c',
  'files/credentials.c', 'files/listed.c', 'files/lookups.c', 'files/lists.c', default_exports,
  'files/attributes.c', 'files/clocks.c', 'files/commit/early.c', 'files/commit/sync.c', 'files/commit/times.c',
  'files/commit/area.c', 'files/commit/model.c', 'files/commit/order.c', 'files/commit/patch.c', 'files/commit/publish.c',
  'files/commit/reads.c', 'files/commit/recover.c', 'files/commit/redo.c', 'files/commit/stage.c', 'files/commit/steps.c',
  'cc/client.c', 'cc/compiler.c', 'cc/foreground.c', 'cc/make.c', 'cc/recipe.c', 'cc/relay.c', 'cc/shell.c',
  'cc/choices.c', 'cc/dry_run.c', 'cc/lookup.c',
  'cc/scripts.c',
  'client/joblog.c', 'client/model.c', include_directories: commands_inc)
commands_dep = declare_dependency(link_with: [commands, commands_shared, store_lib, base_lib], dependencies: nettle_dep,
  include_directories: src_inc)
commands_coordinator_src = files('files/coordinator.c', 'files/coordinator/answer.c', 'files/coordinator/decide.c', 'files/coordinator/live.c',
  'files/coordinator/results.c', 'files/inbox.c')
commands_run_src = commands_coordinator_src + files('files/snapshot.c', 'files/version1.c', 'client/copies.c',
  'client/backups.c', 'client/detach.c', 'client/ends.c', 'client/fleet.c',
  'client/fleet/explain.c', 'client/fleet/hosts.c', 'client/fleet/jobs.c', 'client/fleet/lanes.c',
  'client/fleet/notices.c', 'client/fleet/peers.c', 'client/fleet/plan.c', 'client/fleet/requests.c',
  'client/fleet/results.c', 'client/helpers.c',
  'client/driver.c', 'client/fetches.c', 'client/replay.c', 'client/send.c', 'client/state.c',
  'client/identity.c', 'client/learning.c', 'client/losses.c', 'client/numbers.c', 'client/wakeup.c',
  'client/live.c', 'client/loop.c', 'client/payoff.c', 'client/printer.c', 'client/queue.c', 'client/report.c', 'client/run.c',
  'client/advice.c', 'client/idle.c', 'client/misplaced.c',
  'client/saved.c', 'client/settings.c', 'client/sharing.c', 'client/stopping.c')
commands_dispatch_src = files('cc/answers.c', 'cc/away.c', 'cc/dispatcher.c', 'cc/hosts.c', 'cc/policies.c',
  'cc/request.c', 'cc/toolchain.c') + commands_coordinator_src

px_command_src = files('worker/attempt.c', 'worker/blame.c', 'worker/drain.c', 'worker/gate.c', 'worker/sampling.c',
  'worker/copy/copy.c', 'worker/copy/fetch.c', 'worker/copy/host.c', 'worker/copy/observer.c',
  'worker/copy/calls.c', 'worker/copy/request.c',
  'worker/copy/interpreters.c', 'worker/copy/restarts.c', 'worker/copy/scan.c', 'worker/copy/status.c', 'worker/copy/tracer.c',
  'worker/in_place.c', 'worker/mounts.c', 'worker/launch.c', 'worker/lead.c', 'worker/limits.c', 'worker/outflow.c',
  'worker/preview.c', 'worker/publish.c',
  'worker/download.c', 'worker/reserve.c', 'worker/run.c', 'worker/server.c',
  'worker/server/answer.c', 'worker/server/exchange.c', 'worker/server/piece.c', 'worker/server/program.c',
  'worker/server/retry.c', 'worker/setup.c', 'worker/slots.c', 'worker/spooled.c',
  'worker/store.c', 'worker/survey.c', 'worker/suspend.c', 'worker/upload.c', 'worker/usage.c', 'worker/wait.c', 'worker/watch.c', 'worker/work.c',
  'worker/root/blocks.c', 'worker/root/fuse.c',
  'worker/root/mount.c', 'worker/root/proxy.c', 'worker/root/root.c',
  'worker/root/acls.c', 'worker/root/filter.c', 'worker/root/streams.c', 'worker/root/writeback.c',
  'worker/root/reuse.c', 'worker/root/binds.c', 'worker/root/search.c',
  'worker/root/buffer.c', 'worker/root/bypass.c', 'worker/root/bytecode.c', 'worker/root/packs.c',
  'worker/root/direct.c', 'worker/root/staging.c',
  'worker/root/caller.c', 'worker/root/lock_queue.c', 'worker/root/log_file.c', 'worker/root/storage.c',
  'worker/root/overlay.c', 'worker/misses.c',
  'worker/log_writer.c', 'worker/patterns.c',
  'worker/model/appends.c', 'worker/model/catalog.c', 'worker/model/content.c', 'worker/model/groups.c',
  'worker/model/listing_set.c', 'worker/model/listings.c', 'worker/model/live.c', 'worker/model/locks.c',
  'worker/model/log.c', 'worker/model/model.c', 'worker/model/refresh.c', 'worker/model/reservations.c',
  'worker/model/copies.c', 'worker/model/links.c', 'worker/model/outcomes.c', 'worker/model/owners.c',
  'worker/model/rights.c', 'worker/model/scratch.c', 'worker/model/tree.c', 'worker/model/xattrs.c')
commands_migration_src = files('migration/archives.c', 'migration/migrate.c', 'migration/plans.c')

# A host runs its own px_command.so in place of the submitter's if both were built from the same sources and headers.
command_interface = custom_target('command-interface', output: 'command_interface.c', depfile: 'command_interface.d',
  input: px_command_src + commands_shared_src,
  command: [find_program('python3'), files('../../packaging/interface.py'), '@OUTPUT@', '@DEPFILE@',
    meson.project_source_root() / 'src', '@INPUT@'])
