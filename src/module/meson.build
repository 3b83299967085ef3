module_executable_src = files('elf_file.c', 'symbols.c') # also of px_exec
module_bundle_src = files('bundle.c', 'elf_file.c', 'files.c') # also of a fuzz target
module_src = files('bundle.c', 'files.c', 'image.c', 'imports.c', 'libraries.c', 'load.c', 'places.c', 'range.c',
  'registry.c', 'scratch.c', 'told.c', 'values.c') + module_executable_src
module_cpu = host_machine.cpu_family() in ['x86_64', 'aarch64'] ? host_machine.cpu_family() : 'absent'
module_src += files('variables/code_' + module_cpu + '.c', 'variables/contents.c', 'variables/heap.c', 'variables/judge.c', 'variables/memory.c',
  'variables/objects.c', 'variables/search.c', 'variables/units.c', 'variables/variables.c', 'variables/verdict.c',
  'variables/watch.c')
module_lib = static_library('pxmodule', module_src,
  include_directories: layer_inc, c_args: layer_args, pic: true, dependencies: [nettle_dep, dl_dep])
module_dep = declare_dependency(link_with: [module_lib, base_lib], include_directories: layer_inc,
  dependencies: [thread_dep, nettle_dep, dl_dep])
