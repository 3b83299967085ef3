# The core a second time, with removable protections and memory that runs out; the simulator as it is.
faulty_args = []
foreach header : ['mutants.h', 'memory.h']
  faulty_args += ['-include', meson.current_source_dir() / header]
endforeach
faulty_core = static_library('faultycore', core_src, include_directories: [layer_inc, include_directories('.')],
  implicit_include_directories: false, build_by_default: false, c_args: faulty_args)
faulty = {'include_directories': [layer_inc, include_directories('../../tools')],
  'link_with': [sim_lib, rivals_lib, carrier, faulty_core, wire_lib, base_lib],
  'dependencies': [m_dep, thread_dep, protobuf_c_dep]}
mutants = executable('mutants', 'mutants.c', kwargs: faulty)
memory = executable('memory', 'memory.c', kwargs: faulty)

# Sanitizers make worlds ten times slower. Mutants show nothing new there: the worlds themselves run under them.
is_plain = get_option('b_sanitize') == 'none'
if is_plain
  test('mutants', mutants, protocol: 'tap', suite: 'sim', timeout: 240)
endif
# The worlds of further kinds begin at another seed (sim/swarm.h).
foreach name, kind : {'': '', ' devices': '1', ' requests': '6', ' once': '10', ' heirs': '8', ' data': '12',
    ' sized': '15'}
  if kind == ''
    seeds = is_plain ? '1..300' : '1..30'
  else
    last = name == ' sized' ? '040' : '100' # these take longer
    seeds = '@0@000000000001..@0@000000000@1@'.format(kind, is_plain ? last : '010')
  endif
  test('memory' + name, memory, protocol: 'tap', suite: ['sim', 'seeds'], timeout: 240, args: seeds)
endforeach
