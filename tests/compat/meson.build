# The two promises of docs/reference/compatibility.md: programs that follow the manual keep working, and stored data
# opens. The stage "compat" of tools/check.sh runs this suite. Tests that need the programs of tests/cluster are
# registered there.

# These tests start programs that were built without a sanitizer.
if get_option('b_sanitize') != 'none'
  subdir_done()
endif

test('compat-options', python, protocol: 'tap', suite: 'compat', timeout: 60,
  args: [files('options.py'), meson.project_build_root()],
  depends: [peerd, peer_run, peer_cc, peer_jobs, peer_top, peer_sim, peer_tune, peer_figures, peer_bench, peer_up,
            peer_sh, peer_cache])

outputs_of = [example_programs['clock'], example_programs['fold']]
foreach name : ['bogosity', 'mandelbrot', 'pricing', 'queens', 'saxpy', 'uts']
  outputs_of += example_modules[name]
endforeach
test('compat-outputs', python, protocol: 'tap', suite: 'compat', timeout: 300,
  args: [files('outputs.py'), meson.project_build_root()],
  depends: [peerd, peer_run, peer_jobs, peer_top, peer_sim, peer_tune, peer_figures, peer_bench, bench_module,
            px_command, px_device, px_exec, px_program, peer_cache, peer_sh, outputs_of])
test('compat-command-lines', python, protocol: 'tap', suite: 'compat', timeout: 600,
  args: [files('command_lines.py'), meson.project_build_root()],
  depends: [peerd, peer_cache, peer_cc, peer_run, peer_sh, peer_top, peer_tune, peer_up, px_command, px_exec])
