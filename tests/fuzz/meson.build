# Tests of this kind; several owners: each keeps a block of its own.

# ---- the canary ----
# Targets are executables named fuzz-*; tools/check.sh finds and runs them, from the seeds in
# corpus/fuzz-* where there are any. Targets with "canary" in their name must be caught.
fuzz_args = ['-fsanitize=fuzzer', '-O1']
if get_option('fuzz')
  executable('fuzz-canary', 'canary.c', c_args: fuzz_args, link_args: fuzz_args)
endif

# ---- the wire; compiled once more, so that the fuzzer sees its branches ----
test('wire-mutations', executable('wire-mutations', 'wire_mutations.c', 'wire_samples.c',
    include_directories: test_inc, dependencies: [wire_dep]),
  suite: 'fuzz', timeout: 60)
if get_option('fuzz')
  fuzz_wire = static_library('fuzzwire', wire_src, wire_pb, include_directories: test_inc,
    dependencies: [base_dep, protobuf_c_dep], c_args: ['-fsanitize=fuzzer-no-link', '-O1', '-w'])
  foreach name, source_args : {
      'fuzz-codec': ['codec.c', []],
      'fuzz-chain': ['chain.c', []],
      'fuzz-trace': ['trace.c', []],
      'fuzz-output': ['output.c', []],
      'fuzz-difference': ['difference.c', []],
      'fuzz-codec-canary': ['codec.c', ['-DPXT_CANARY']],
    }
    executable(name, source_args[0], 'fuzz.c', 'wire_samples.c', wire_pb[1], link_with: fuzz_wire,
      include_directories: test_inc, dependencies: [base_dep, protobuf_c_dep],
      c_args: fuzz_args + ['-w'] + source_args[1], link_args: fuzz_args)
  endforeach
endif

# ---- files that travel with a program ----
if get_option('fuzz')
  executable('fuzz-bundle', 'bundle.c', 'fuzz.c', module_bundle_src,
    include_directories: test_inc, dependencies: base_dep, c_args: fuzz_args + '-w', link_args: fuzz_args)
endif

# ---- the requests and logs of a worker; compiled once more, so that the fuzzer sees their branches ----
if get_option('fuzz')
  fuzz_records_src = []
  foreach name : ['protocol/records', 'files/commit', 'files/commit/model', 'files/commit/reads',
      'files/cursor', 'files/exports', 'files/facts', 'files/serve']
    fuzz_records_src += meson.project_source_root() / 'src/commands' / name + '.c'
  endforeach
  executable('fuzz-records', 'records.c', 'fuzz.c', fuzz_records_src, include_directories: test_inc,
    dependencies: [commands_dep, base_dep, sodium_dep], c_args: fuzz_args + '-w', link_args: fuzz_args)
endif
