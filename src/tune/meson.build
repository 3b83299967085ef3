tune_confirm_src = files('confirm.c') # also of the library
tune_src = files('search.c', 'surface.c') + tune_confirm_src
tune_lib = static_library('pxtune', tune_src, include_directories: layer_inc, c_args: layer_args, pic: true,
  implicit_include_directories: false, dependencies: [m_dep])
tune_dep = declare_dependency(link_with: [tune_lib, base_lib], include_directories: layer_inc, dependencies: [m_dep])
