# Only "sh tools/check.sh machines" prepares the system of the guests. Without it, these tests are skipped.
foreach name, file : {'interfaces': 'test_interfaces.py', 'nfs': 'test_nfs.py', 'power': 'test_power.py',
    'service': 'test_service.py'}
  test('machines-' + name, pytest, args: files(file), protocol: 'tap', suite: 'machines', timeout: 800,
    depends: [cluster_fixture_needs, peer_up])
endforeach
# This test needs no guest. The stage cluster runs it with a few cuts.
test('machines-power-cuts', pytest, args: files('../cluster/commands/test_power_cuts.py'), env: {'PX_POWER_CUTS': '100'},
  protocol: 'tap', suite: 'machines', timeout: 800, depends: cluster_fixture_needs)
