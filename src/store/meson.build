store_src = files('budget.c', 'cache.c', 'choose.c', 'cluster.c', 'eviction.c', 'rendezvous.c', 'job_ids.c', 'journal.c', 'learned.c',
  'ledger.c', 'load.c', 'locator.c', 'outcomes.c', 'profile.c', 'profile_files.c', 'records.c', 'results.c', 'shelf.c', 'spill.c', 'stock.c',
  'removals.c', 'unread.c')
store_lib = static_library('pxstore', store_src, include_directories: layer_inc, c_args: layer_args, pic: true,
  implicit_include_directories: false)
store_dep = declare_dependency(link_with: [store_lib, module_lib, base_lib], include_directories: layer_inc, dependencies: [m_dep])
