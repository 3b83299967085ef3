# Worlds that seeds draw, on real processes: `meson test -C build --suite worlds` plays the first ones, for 90 s of each
# kind, and `ninja -C build worlds` goes on with others for an hour.
# generator: what is built for it
worlds = {
  'commands': [peerd, peer_run, px_command, px_exec],
  'jobs': [executable('drawn', 'drawn.c', dependencies: peerexec_dep), peerd, peer_run, peer_top, px_exec, px_program,
    shared_module('drawn-module', 'drawn.c', name_prefix: '', dependencies: peerexec_dep)],
  'stay': [executable('steps', 'steps.c', dependencies: peerexec_dep), cluster_work, peerd, peer_run, peer_top, px_command,
    px_exec, px_program],
}
worlds_needs = []
foreach name, depends : worlds
  test('worlds-' + name, python, protocol: 'tap', suite: ['worlds', 'seeds'], timeout: 600, priority: 1, depends: depends,
    args: [files(name + '.py'), meson.project_build_root()])
  worlds_needs += depends
endforeach
run_target('worlds', depends: worlds_needs, command: [python, files('worlds.py'), meson.project_build_root()])
