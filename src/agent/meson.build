agent_src = files(
  'apply.c', 'ask.c', 'blob.c', 'borders.c', 'compare.c', 'contacts.c', 'desktop.c', 'discovery.c', 'errands.c', 'event_loop.c',
  'host.c', 'input.c', 'inbox.c', 'jobs.c', 'joins.c', 'load.c', 'loop.c', 'mail.c', 'marks.c', 'neighbours.c', 'notices.c', 'open.c', 'program.c',
  'progress.c', 'recall.c', 'reload.c', 'requests.c', 'retries.c', 'root.c', 'spare.c', 'spec.c', 'submit.c', 'talk.c', 'turn.c',
  'mismatches.c', 'reservations.c', 'users.c', 'description.c', 'description_json.c',
  'device/bans.c', 'device/device_runs.c', 'device/devices.c', 'device/fetch.c', 'device/kept.c', 'device/launches.c',
  'device/ranges.c', 'device/request.c', 'device/steps.c',
  'failover/cancel.c', 'failover/follow.c', 'failover/journal.c', 'failover/listing.c',
  'failover/migration.c', 'failover/periodic.c',
  'failover/durability.c',
  'failover/outcomes.c', 'failover/retention.c', 'failover/roster.c', 'failover/starts.c', 'failover/tell.c',
  'monitor/activity.c', 'monitor/activity_text.c', 'monitor/bystanders.c', 'monitor/describe.c', 'monitor/facts.c',
  'monitor/history.c', 'monitor/monitor.c', 'monitor/members.c', 'monitor/report.c', 'monitor/sheets.c',
  'monitor/backlog.c', 'monitor/idle.c', 'monitor/levels.c', 'monitor/longest.c', 'monitor/sampler.c', 'monitor/summaries.c',
  'monitor/status.c', 'monitor/timeline.c', 'monitor/tracing.c', 'monitor/usage.c', 'monitor/why.c',
  'process/deaths.c', 'process/executors.c', 'process/frame.c', 'process/lines.c', 'process/outputs.c',
  'process/accounts.c', 'process/arena.c', 'process/suspension.c',
  'process/pipe.c', 'process/printing.c', 'process/process.c', 'process/processes.c', 'process/serve.c',
  'process/shutdown.c', 'process/unsettled.c',
  'transfer/data.c', 'transfer/deliveries.c', 'transfer/files.c', 'transfer/offers.c', 'transfer/programs.c', 'transfer/transfers.c',
  'transfer/transfer.c', 'transfer/asks.c', 'transfer/dialog.c', 'transfer/questions.c', 'transfer/relayed.c',
)
agent_lib = static_library('pxagent', agent_src,
  include_directories: layer_inc, c_args: layer_args, pic: true, implicit_include_directories: false,
  dependencies: [thread_dep, m_dep, jansson_dep])
agent_dep = declare_dependency(
  link_with: [agent_lib, exec_lib, device_lib, store_lib, module_lib, net_lib, wire_lib, core_lib, base_lib],
  include_directories: layer_inc,
  dependencies: [thread_dep, m_dep, jansson_dep, zmq_dep, gnutls_dep, zstd_dep, protobuf_c_dep, nettle_dep, dl_dep])
