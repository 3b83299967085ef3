# Only "sh tools/check.sh machines" prepares the system of the guests. Without it, these tests are skipped.
foreach name : ['interfaces', 'nfs', 'power', 'service']
  test('machines-' + name, pytest, args: files('test_@0@.py'.format(name)), protocol: 'tap', suite: 'machines', timeout: 800,
    depends: [cluster_fixture_needs, peer_up])
endforeach
# This test needs no guest. The stage cluster runs it with a few cuts.
test('machines-power-cuts', pytest, args: files('../cluster/commands/test_power_cuts.py'), env: {'PX_POWER_CUTS': '100'},
  protocol: 'tap', suite: 'machines', timeout: 800, depends: cluster_fixture_needs)
