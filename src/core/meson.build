core_need_src = files('need.c') # also of peer-run
core_src = core_need_src + files(
  'adapt.c', 'branch.c', 'bystander.c', 'core.c', 'cost.c', 'crashers.c', 'estimate.c', 'feed.c', 'fit.c',
  'forecast.c', 'idle.c', 'job.c', 'lease.c', 'permit.c', 'pick.c', 'place.c', 'queued.c', 'reserve.c', 'retry.c', 'sent.c',
  'shared.c', 'shares.c', 'slots.c', 'straggler.c', 'subtree.c', 'timer.c', 'unable.c', 'verify.c', 'why.c',
  'why_text.c', 'worker.c',
  'admission/admit.c', 'admission/claims.c', 'admission/demand.c', 'admission/ledger.c', 'admission/queues.c',
  'data/data.c', 'data/hold.c', 'data/lineage.c', 'data/near.c', 'data/pinned.c', 'data/read.c', 'data/recipe.c',
  'data/relay.c', 'data/tracker.c',
  'devices/ask.c', 'devices/balance.c', 'devices/chunk.c', 'devices/cut.c', 'devices/device.c', 'devices/launches.c', 'devices/rank.c',
  'devices/repeat.c', 'devices/timings.c',
  'failover/cancelled.c', 'failover/mismatch.c',
  'failover/heir.c', 'failover/inherit.c', 'failover/kept.c', 'failover/periodic.c', 'failover/start.c',
  'members/borders.c', 'members/removals.c',
  'members/detection.c', 'members/gossip.c', 'members/handshake.c', 'members/news.c', 'members/patience.c', 'members/view.c',
  'orphans/adopt.c', 'orphans/keep.c',
  'programs/bring.c', 'programs/spread.c',
  'requests/chase.c', 'requests/home.c', 'requests/known.c', 'requests/replaced.c', 'requests/request.c')
# core/limits.h must not be found as <limits.h>.
core_lib = static_library('pxcore', core_src, include_directories: layer_inc, c_args: layer_args, pic: true,
  implicit_include_directories: false)
core_dep = declare_dependency(link_with: [core_lib, base_lib], include_directories: layer_inc)
