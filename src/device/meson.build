device_src = files('accesses.c', 'client.c', 'constant.c', 'elements.c', 'group.c', 'headers.c', 'history.c',
  'launch.c', 'message.c', 'prelude.c', 'preprocess.c', 'process.c', 'range.c', 'resources.c', 'signature.c',
  'source.c', 'stage.c', 'step.c', 'tokens.c')
device_lib = static_library('pxdevice', device_src, include_directories: layer_inc, c_args: layer_args, pic: true,
  dependencies: [thread_dep, nettle_dep, m_dep])
device_dep = declare_dependency(link_with: [device_lib, module_lib, base_lib], include_directories: layer_inc,
  dependencies: [thread_dep, nettle_dep, m_dep, dl_dep])
subdir('helper')
