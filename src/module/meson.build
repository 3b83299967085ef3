module_executable_src = files('elf_file.c', 'symbols.c') # also of px_exec
module_bundle_src = files('bundle.c', 'elf_file.c', 'files.c') # also of a fuzz target
module_src = files('bundle.c', 'effects.c', 'files.c', 'findings.c', 'globals.c', 'image.c', 'libraries.c', 'load.c', 'pages.c', 'range.c',
  'reads.c', 'registry.c', 'told.c', 'values.c') + module_executable_src
module_lib = static_library('pxmodule', module_src,
  include_directories: layer_inc, c_args: layer_args, pic: true, dependencies: [nettle_dep, dl_dep])
module_dep = declare_dependency(link_with: [module_lib, base_lib], include_directories: layer_inc,
  dependencies: [thread_dep, nettle_dep, dl_dep])
