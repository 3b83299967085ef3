protoc_c = find_program('protoc-c', 'protoc')
wire_pb = custom_target('peerexec.pb-c',
  input: 'peerexec.proto',
  output: ['peerexec.pb-c.c', 'peerexec.pb-c.h'],
  command: [protoc_c, '--c_out=@OUTDIR@', '--proto_path=@CURRENT_SOURCE_DIR@', '@INPUT@'])
# Generated code is not held to our warnings: compiled apart, then part of the layer's archive.
wire_pb_lib = static_library('pxwirepb', wire_pb,
  dependencies: [protobuf_c_dep], c_args: layer_args + ['-w'], pic: true)

wire_text_src = files('reason.c', 'text.c') # also of peer-run
wire_id_src = files('id.c') # the same
wire_src = files('batch.c', 'bodies.c', 'chain.c', 'codec.c', 'description.c', 'difference.c', 'fields.c', 'lists.c',
  'release.c', 'version.c') + wire_text_src + wire_id_src
wire_lib = static_library('pxwire', wire_src, wire_pb[1],
  objects: wire_pb_lib.extract_all_objects(recursive: false),
  include_directories: layer_inc, c_args: layer_args, dependencies: [protobuf_c_dep], pic: true)
wire_dep = declare_dependency(link_with: wire_lib, include_directories: layer_inc,
  dependencies: [protobuf_c_dep, base_dep])
