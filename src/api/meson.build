api_channel_src = files('tuning/channel.c') # also of peer-tune
api_tuning_src = files('tuning/history.c', 'tuning/run.c', 'tuning/self.c', 'tuning/steps.c', 'tuning/walk.c')
api_tuning_src += api_channel_src + tune_confirm_src # also of peer-run, with the next file
api_external_src = files('tuning/external.c')
api_fault_src = files('fault.c') # also of peerd
api_joining_src = files('joining.c') # also of the tools
api_try_src = files('try.c') # also of peer-run
api_up_src = files('up.c') # also of peer-run
api_src = files('ask.c', 'async.c', 'attach.c', 'bundle.c', 'cluster.c', 'console.c', 'file.c', 'fortran.c', 'job.c', 'kernel.c', 'last_peers.c', 'launcher.c', 'loop.c', 'loop_setup.c', 'main.c',
  'main_settings.c', 'outcome.c', 'peer.c', 'plugin.c', 'presence.c', 'demand.c', 'reload.c', 'run.c', 'start.c', 'talk.c', 'typed.c', 'tuning/costs.c', 'tuning/report.c',
  'tuning/tuning.c')
api_src += files('removed_hosts.c')
api_src += api_tuning_src + api_fault_src + api_joining_src + api_try_src + api_up_src
api_args = ['-DPX_LIBEXEC_DIRECTORY="@0@"'.format(prefix / libexecdir),
            '-DPX_BIN_DIRECTORY="@0@"'.format(prefix / get_option('bindir')),
            '-DPX_BIN_FROM_LIBRARY="@0@"'.format(ways[4] == '' ? '.' : ways[4]),
            '-DPX_LIBEXEC_FROM_PROGRAM="@0@"'.format(libexec_from[0]),
            '-DPX_LIBEXEC_FROM_LIBRARY="@0@"'.format(libexec_from[1])]
api_lib = static_library('pxapi', api_src,
  include_directories: layer_inc, pic: true, implicit_include_directories: false,
  c_args: layer_args + api_args,
  dependencies: [thread_dep, m_dep, jansson_dep])
api_dep = declare_dependency(link_with: [api_lib, snapshot_lib, agent_lib, store_lib], dependencies: [agent_dep],
  include_directories: layer_inc)
