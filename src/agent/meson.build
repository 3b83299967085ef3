agent_src = files(
  'apply.c', 'ask.c', 'blob.c', 'compare.c', 'contacts.c', 'discovery.c', 'errands.c', 'event_loop.c', 'host.c',
  'inbox.c', 'jobs.c', 'joins.c', 'loop.c', 'mail.c', 'marks.c', 'neighbours.c', 'notices.c', 'open.c', 'program.c',
  'progress.c', 'recall.c', 'reload.c', 'requests.c', 'root.c', 'spare.c', 'spec.c', 'submit.c', 'talk.c', 'turn.c',
  'device/bans.c', 'device/device_runs.c', 'device/devices.c',
  'lasting/cancel.c', 'lasting/follow.c', 'lasting/journal.c', 'lasting/listing.c',
  'lasting/outcomes.c', 'lasting/retention.c', 'lasting/roster.c', 'lasting/starts.c', 'lasting/tell.c',
  'look/activity.c', 'look/activity_text.c', 'look/bystanders.c', 'look/describe.c', 'look/facts.c',
  'look/history.c', 'look/look.c', 'look/members.c', 'look/report.c', 'look/sheets.c',
  'look/status.c', 'look/timeline.c', 'look/tracing.c', 'look/usage.c', 'look/why.c',
  'process/deaths.c', 'process/executors.c', 'process/frame.c', 'process/lines.c', 'process/outputs.c',
  'process/pipe.c', 'process/printing.c', 'process/process.c', 'process/processes.c', 'process/serve.c',
  'process/shutdown.c', 'process/unsettled.c',
  'travel/data.c', 'travel/deliveries.c', 'travel/files.c', 'travel/offers.c', 'travel/programs.c', 'travel/transfers.c',
  'travel/travel.c',
)
agent_lib = static_library('pxagent', agent_src,
  include_directories: layer_inc, c_args: layer_args, pic: true, implicit_include_directories: false,
  dependencies: [thread_dep, m_dep, jansson_dep])
agent_dep = declare_dependency(
  link_with: [agent_lib, exec_lib, device_lib, store_lib, module_lib, net_lib, wire_lib, core_lib, base_lib],
  include_directories: layer_inc,
  dependencies: [thread_dep, m_dep, jansson_dep, zmq_dep, gnutls_dep, protobuf_c_dep, nettle_dep, dl_dep])
