# Tests of this kind; several owners: each keeps a block of its own.

# ---- worlds by seed; and the simulator itself ----
sim_seeds = executable('seeds', 'seeds.c', include_directories: [src_inc, inc],
  dependencies: [sim_dep, carrier_dep, core_dep, base_dep])
# Sanitizers make worlds ten times slower: fewer are played there. Worlds of further kinds begin at seeds of their own
# (sim/swarm.h).
is_plain = get_option('b_sanitize') == 'none'
# test: seeds, seeds with sanitizers, how they are played
worlds = {
  'twice': ['2001..2040', '2001..2040', '--twice'],
  'wire': ['2041..2090', '2041..2090', '--wire'],
  # ranges, and peers with devices
  'devices': ['1000000000001..1000000000250', '1000000000001..1000000000010'],
  'launches': ['1500000000001..1500000000150', '1500000000001..1500000000010'],
  'launches wire': ['1500000000151..1500000000170', '1500000000151..1500000000155', '--wire'],
  'devices twice': ['1000000000251..1000000000260', '1000000000251..1000000000260', '--twice'],
  'devices wire': ['1000000000261..1000000000280', '1000000000261..1000000000280', '--wire'],
  # payloads that need longer on their link than silence may last
  'large': ['2000000000001..2000000000500', '2000000000001..2000000000020'],
  'large twice': ['2000000000501..2000000000510', '2000000000501..2000000000510', '--twice'],
  'large wire': ['2000000000511..2000000000540', '2000000000511..2000000000540', '--wire'],
  # subtasks with CPUs, memory and GPUs
  'sized': ['15000000000001..15000000000200', '15000000000001..15000000000010'],
  'sized wire': ['15000000000201..15000000000220', '15000000000201..15000000000205', '--wire'],
  # several users whose long loops need different resources
  'mix': ['18000000000001..18000000000200', '18000000000001..18000000000010'],
  # lists, combs and other trees, whose total work is bounded
  'trees': ['19000000000001..19000000000300', '19000000000001..19000000000010'],
  'trees wire': ['19000000000301..19000000000330', '19000000000301..19000000000305', '--wire'],
  # a peer that others cannot connect to
  'hidden': ['3000000000001..3000000000250', '3000000000001..3000000000010'],
}
foreach range : ['1..250', '251..500', '501..750', '751..1000', '1001..1250', '1251..1500', '1501..1750', '1751..2000']
  worlds += is_plain ? {range: [range]} : {'1..40': ['', '1..40']}
endforeach
foreach kind, number : {
    'programs': '4', # that only the peer of their job has at first
    'needs': '5',    # of jobs, which some peers do not fit
    'requests': '6', # subtasks that share results
    'verify': '7',   # subtasks that are repeated to compare results
    'heirs': '8',    # jobs that outlive the peers of their roots
    'journals': '9', # the same, with journals and a power cut
    'once': '10',    # subtasks that start at most once
    'files': '11',   # large files that tasks want
    'data': '12',    # results that stay
    'users': '13',   # guests, and peers of another user that refuse subtasks
    'shares': '14',  # users who preempt each other, and owners who suspend tasks
    'relay': '16',   # peers that fetch from each other
    'slow': '17',    # peers with different detection times
  }
  first = number + '000000000'
  worlds += {kind: [first + '001..' + first + '500', first + '001..' + first + '020'],
    kind + ' wire': [first + '501..' + first + '540', first + '501..' + first + '510', '--wire']}
endforeach
foreach name, line : worlds
  test('seeds ' + name, sim_seeds, protocol: 'tap', suite: ['sim', 'seeds'], timeout: 240,
    args: [line.length() > 2 ? [line[2]] : [], line[is_plain ? 0 : 1]])
endforeach
foreach name : ['pinned', 'hashes']
  test('seeds ' + name, sim_seeds, protocol: 'tap', suite: ['sim', 'seeds'], timeout: 120,
    args: ['--' + name, meson.current_source_dir() / name + '.txt'])
endforeach

# ---- rounds of parallel loops by seed ----
if is_variable('snapshot_module')
  test('rounds', executable('rounds', 'rounds.c', include_directories: layer_inc, dependencies: [api_dep, m_dep]),
    protocol: 'tap', suite: 'sim', args: is_plain ? '1..5000' : '1..1000', timeout: 120)
endif

# ---- what worlds of a test's own show ----
# test: source, seconds that it may take, further arguments
shown = {
  'sim': ['sim.c', 30], 'links': ['links.c', 120], 'transfers': ['transfers.c', 120], 'programs': ['programs.c', 120],
  'requests': ['requests.c', 120], 'verify': ['verify.c', 120], 'heirs': ['heirs.c', 120], 'outcomes': ['outcomes.c', 120],
  'timed': ['timed.c', 120], 'searches': ['search.c', 120], 'devices': ['devices.c', 120],
  'users': ['users.c', 30], 'pauses': ['pauses.c', 60], 'shares': ['shares.c', 480], 'resources': ['resources.c', 480],
  'relay': ['relay.c', 480], 'detection': ['detection.c', 60], 'gpus': ['gpus.c', 120],
  'borders': ['borders.c', 60],
  'rivals': ['rivals.c', 120], # the schedulers that experts know, beside ours
  'adapt': ['adapt.c', 480], 'matrix': ['matrix.c', 240], 'members': ['members.c', 240], 'data': ['data.c', 120],
}
foreach name, line : shown
  # Sanitizers see most of this in the worlds by seed. Of the core, the others run 11 lines that no test there does.
  if is_plain or name in ['heirs', 'outcomes', 'searches']
    test(name, executable('test-' + name, line[0], include_directories: [src_inc, inc, include_directories('..')],
        dependencies: [sim_dep, core_dep, base_dep, criterion_dep, m_dep]),
      protocol: 'tap', suite: 'sim', args: ['--tap', '--jobs', '1'], timeout: line[1])
  endif
endforeach

# ---- the tools ----
test('peer-sim', find_program('tool.sh'), protocol: 'tap', suite: 'sim', args: [peer_sim], timeout: 60)
test('peer-figures', find_program('figures.sh'), protocol: 'tap', suite: 'sim', args: [peer_figures], timeout: 120)
# A suite of their own: with sanitizers they would say the same after minutes.
foreach name, script : {'figures': 'figures.py', 'figures claims': 'claims.py'}
  test(name, find_program('python3'), protocol: 'tap', suite: 'figures', timeout: 300,
    args: [meson.current_source_dir() / script, peer_figures, meson.project_source_root()])
endforeach
