# Tests of this kind; several owners: each keeps a block of its own.

# ---- what the library does to its host ----
test('host-state', executable('host-state', 'host_state.c',
    include_directories: inc, dependencies: [peerexec_dep, criterion_dep]),
  protocol: 'tap', args: tap_args, suite: 'conform')

# Debian links libzmq with partial RELRO, other distributions with full RELRO.
relro_zmq = shared_library('relro_zmq', 'relro_zmq.c', link_args: ['-Wl,-z,relro,-z,now'],
  dependencies: zmq_dep.partial_dependency(compile_args: true), gnu_symbol_visibility: 'default')
test('relro', executable('relro', 'relro.c', objects: net_lib.extract_objects('router.c'), link_with: relro_zmq, pie: true,
    dependencies: [base_dep, dl_dep, thread_dep, criterion_dep]),
  protocol: 'tap', args: tap_args, suite: 'conform')

# ---- the transport ----
# The same promises by TCP alone, with links of this host beside it, and encrypted. Most tests wait for a time-out of
# some seconds, so several run at once.
transports = {}
foreach name, tcp_only : {'transport': 'true', 'transport-near': 'false'}
  transports += {name: executable('test-' + name, 'transport.c', include_directories: test_inc,
    dependencies: [net_dep, criterion_dep], c_args: '-DTCP_ONLY=' + tcp_only)}
endforeach
foreach name, way : {
  'transport': ['transport', {}],
  'transport-near': ['transport-near', {}],
  'transport-curve': ['transport', {'TEST_KEYS': 'one'}],
  'transport-gate': ['transport', {'TEST_KEYS': 'several'}],
}
  test(name, transports[way[0]], env: way[1],
    protocol: 'tap', args: ['--tap', '--jobs', '8'], suite: 'conform', timeout: 90)
endforeach

# Keys that change, by TCP alone and with links of this host.
foreach name, tcp_only : {'keys': 'true', 'keys-near': 'false'}
  test(name, executable('test-' + name, 'keys.c', include_directories: test_inc,
      dependencies: [net_dep, criterion_dep], c_args: '-DTCP_ONLY=' + tcp_only),
    protocol: 'tap', args: ['--tap', '--jobs', '8'], suite: 'conform', timeout: 90)
endforeach

# Links to other hosts without ZeroMQ.
foreach name, keyed : {'stream': 'false', 'stream-tls': 'true'}
  test(name, executable('test-' + name, 'stream.c', include_directories: test_inc,
      dependencies: [net_dep, criterion_dep], c_args: '-DKEYED=' + keyed),
    protocol: 'tap', args: ['--tap', '--jobs', '8'], suite: 'conform', timeout: 90)
endforeach

# ---- devices ----
# Kernels that were compiled stay in the build directory, and only there.
conform_device = executable('test-conform-device', 'device.c', include_directories: test_inc,
  dependencies: [device_dep, criterion_dep, m_dep],
  c_args: ['-DTEST_DEVICE="@0@"'.format(px_device.full_path()),
           '-DTEST_CACHE="@0@"'.format(test_cache)])
# Oclgrind is a second OpenCL implementation: it checks every access, and has memory of its own, as a GPU has. Mesa's
# rusticl is a driver for real GPUs, here on the CPU. If one is not installed, the loader finds no device, and the tests are skipped.
foreach name, variables : {
  'device-opencl': {},
  'device-oclgrind': {'OCL_ICD_VENDORS': '/usr/lib/oclgrind/liboclgrind-rt-icd.so'},
  'device-rusticl': {'OCL_ICD_VENDORS': '/etc/OpenCL/vendors/rusticl.icd', 'RUSTICL_ENABLE': 'llvmpipe'},
}
  test(name, conform_device, env: variables, protocol: 'tap', args: tap_args, suite: 'conform', timeout: 300,
    depends: px_device)
endforeach
