# The program px_device, which is not in the library. Without OpenCL's headers, or switched off, it only says so.
cl_headers = cc.has_header('CL/cl.h', required: get_option('opencl'))
device_helper_src = files('absent.c', 'prepare.c')
if cl_headers
  device_helper_src = files('cache.c', 'errors.c', 'include.c', 'kernel.c', 'launch.c', 'missing.c', 'opencl.c', 'output.c', 'pocl.c',
    'prepare.c', 'program.c', 'resident.c', 'run.c', 'serve.c', 'storage.c')
endif
device_helper_lib = static_library('pxdevicehelper', device_helper_src, include_directories: layer_inc,
  dependencies: [thread_dep, dl_dep])
device_helper_dep = declare_dependency(link_with: [device_helper_lib, device_lib, store_lib, module_lib, base_lib],
  include_directories: layer_inc, dependencies: [thread_dep, nettle_dep, dl_dep])
