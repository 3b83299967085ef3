"""The digits and ratios of the benchmark page, its agreement with the stored results, and the redirection of the
rivals' route probes."""

import json
import pathlib
import random
import re
import sys

import pytest

import harness

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / 'bench/scripts'
sys.path.insert(0, str(SCRIPTS))
import page  # noqa: E402
import page_render  # noqa: E402
import page_speedup  # noqa: E402
import page_write  # noqa: E402


@pytest.mark.parametrize('runs, text', [
    ([0.767, 0.847, 0.936], '0.85'), ([9.74, 15.3, 17.3], '15'), ([410, 565, 707], '560'),
    ([7.17, 7.41, 31.1], '7.4'), ([0.0229, 0.0261, 0.0309], '0.026'), ([12134, 12187, 12203], '12,200'),
    ([0.84401, 0.84402, 0.84403], '0.844'), ([5.4412] * 3, '5.44'), ([3.456], '3.5'), ([9.99], '10'),
    ([0.9995, 0.9996, 0.9997], '1.00'), ([0.97, 0.998, 1.02], '1.00'), ([0.2, 0.74, 3], '0.74'), ([0, 0, 1], '0')])
def test_a_median_has_the_digits_that_its_range_supports(runs, text):
    assert page_render.median(runs, '') == text


@pytest.mark.parametrize('rows, better, last', [
    ({'peerexec': [1, 1.1, 1.2], 'Dask': [4, 4, 4], 'Ray': [2, 2, 2], 'ideal': [1]}, 'lower',
     '| *ratio: peerexec / Ray* | *0.55* | *0.50–0.60* |'),
    ({'peerexec': [6, 6], 'Dask': [4, 4], 'Ray': [2, 2]}, 'higher',
     '| *ratio: peerexec / Dask* | *1.50* | *1.50–1.50* |'),
    ({'peerexec': [9, 10, 11], 'ideal': [8]}, 'lower', '| *ratio: peerexec / ideal* | *1.2* | *1.1–1.4* |'),
    ({'peerexec': [6], 'Dask': [2], 'Dask+TLS': [8], 'Ray+TLS': [4]}, 'lower',
     '| *ratio: peerexec / Ray+TLS* | *1.5* |  |'),
    ({'peerexec': [400, 600, 900], 'plain OpenCL': [300, 400, 500]}, 'lower',
     '| *ratio: peerexec / plain OpenCL* | *1.5* | *0.80–3.0* |'),
    ({'peerexec': [73, 74, 76], 'OpenMP': [75, 80, 100]}, 'lower',
     '| *ratio: peerexec / OpenMP, a tie* | *0.93* | *0.73–1.0* |'),
    ({'Dask': [4], 'Ray': [2]}, 'lower', '| Ray | 2.0 s |  |')])
def test_the_ratio_is_to_the_best_rival_or_else_to_the_baseline(rows, better, last):
    assert page_render.table([page_render.Panel('title', 's', rows, better)]).splitlines()[-1] == last


def test_a_ratio_is_the_quotient_of_its_printed_rows():
    dice = random.Random(1)
    for _ in range(2000):
        rows = {label: [size * dice.uniform(1, spread) for _ in range(dice.choice([1, 3, 7]))]
                for label in ('peerexec', 'Dask') for size in [10 ** dice.uniform(-2, 4)]
                for spread in [dice.choice([1.001, 1.05, 1.3, 4])]}
        text = page_render.table([page_render.Panel('title', '', rows)])
        ours, theirs, ratio = (line.split('|')[2].strip(' *').replace(',', '') for line in text.splitlines()[3:])
        assert float(ratio) in [float(f'{float(ours) / float(theirs):.{digits}g}') for digits in (2, 3)], text


@pytest.mark.parametrize('ours, theirs, text', [
    ([0.73, 0.74, 0.76], [0.75, 0.8, 1.0], 'a tie'), ([0.74] * 3, [0.76] * 3, 'a tie'), ([1.051], [1.049], 'a tie'),
    ([0.9, 1, 1.1], [1.9, 2, 2.1], '2.0 times as fast'), ([2.9, 3, 3.1], [1.9, 2, 2.1], '1.5 times as slow')])
def test_the_readme_calls_a_tie_a_tie(ours, theirs, text):
    assert page_write.verdict(ours, theirs) == text


def test_the_speedup_is_relative_to_the_serial_program():
    figures = {'seconds|fixed split|1': [90, 120, 125], 'seconds|fixed split|4': [30] * 3,
               'seconds|peerexec|4': [39, 40, 45], 'sent_mb|peerexec|4': [12] * 3, 'received_mb|peerexec|4': [4] * 3}
    assert page_speedup.row({'figures': figures}, 4) == \
        '| 4 | 40 s | 39–45 | 3.0 | 30.0 s | 4.0 | 1.3 | 12.0 MB | 4.00 MB |'


def test_the_page_the_charts_and_the_readme_show_the_stored_results():
    results = json.loads(page_write.RESULTS.read_text())
    assert set(results) == set(page.SECTIONS)
    assert {result['machine']['build'] for result in results.values()} == {'release'}
    files = page_write.files(results)
    assert [path for path, text in files.items() if path.read_text(encoding='utf-8') != text] == []
    assert set(page_write.RESULTS.parent.glob('bench-*.svg')) <= set(files)


@pytest.mark.parametrize('words, build_type, code', [
    ('--only true', 'release', 1), ('--only pool --limit 0', 'release', 1), ('--only pool --smoke', 'release', 0),
    ('--only pool --print', 'debug', 0), ('--only pool', 'debug', 'is a debug build')])
def test_only_a_good_run_of_a_release_build_changes_the_results(scratch, monkeypatch, words, build_type, code):
    def measure(options, name, limit_s):
        if name == 'true':
            raise RuntimeError('planted')
        return {'figures': {}}

    (scratch / 'tools').mkdir()
    (scratch / 'tools/peer-bench').touch()
    (copy := scratch / 'results.json').write_text(before := page.RESULTS.read_text())
    for name, value in {'RESULTS': copy, 'measure': measure,
                        'peer_bench': lambda *_: {'machine': {'host': '', 'build': build_type}}}.items():
        monkeypatch.setattr(page, name, value)
    monkeypatch.setattr(page.page_section, 'exit_on_signals', lambda: None)
    monkeypatch.setattr(page_write, 'write', lambda results: pytest.fail('the page was written'))
    monkeypatch.setattr(sys, 'argv', ['page.py', str(scratch), *words.split()])
    if isinstance(code, str):
        with pytest.raises(SystemExit, match=code):
            page.main()
    else:
        assert page.main() == code
    assert copy.read_text() == before


def test_no_table_or_chart_of_the_page_is_pasted_by_hand():
    text = page_write.PAGE.read_text(encoding='utf-8')
    assert re.findall(r'(?m)^[|!].*', page_write.BLOCK.sub('', text)) == []
    assert [section.partition('\n')[0] for section in text.split('\n## ')[1:] if '<!-- figures:' not in section] == []


def test_every_section_that_the_page_names_can_be_selected():
    names = re.findall(r'(?m)^Section: `(.*)`$', page_write.PAGE.read_text(encoding='utf-8'))
    assert names and [name for name in names if not page.selected([name])] == []


def test_every_script_is_run_or_cited():
    """The list in bench/README.md does not count."""
    root, scripts = SCRIPTS.parents[1], sorted(SCRIPTS.glob('*.py'))
    texts = {path: path.read_text(encoding='utf-8') for path in (
        *scripts, *root.glob('docs/**/*.md'), *root.glob('tests/cluster/tools/*.py'))}

    def is_used(script):
        own = rf"(?m)^(import|from) {script.stem}\b|'{script.name}[ ']"
        return any(re.search(own, text) if path.parent == SCRIPTS else f'bench/scripts/{script.name}' in text
                   for path, text in texts.items() if path != script)

    assert [script.name for script in scripts if not is_used(script)] == []


@pytest.mark.parametrize('name, others, lines', [
    ('import', {'seconds|peerexec|2': [20] * 3, 'seconds|local|1': [10] * 3}, [
        '| **Import** of scikit-learn, 3 runs | 16 | 40 s | 39–45 | one cold worker | 20.0 s | 2.0 | LOAD |',
        '|  |  |  |  | a local import | 10.0 s | 4.0 |  |  |  |']),
    ('xz', {'seconds|TaskVine|16': [32] * 3}, [
        '| **xz**, 80 files, 3 runs | 16 | 40 s | 39–45 | TaskVine | 32.0 s | 1.25 | LOAD |']),
    ('build', {}, [
        '| **Build**, 80 sources, 3 runs | 16 | 40 s | 39–45 | distcc |  |  | LOAD |', '',
        "distcc was not found. To measure it, install Debian's `distcc`."])])
def test_a_command_workload_is_compared_with_what_was_measured_beside_it(name, others, lines):
    figures = {'seconds|peerexec|16': [39, 40, 45], 'sent_mb|peerexec|16': [12] * 3, 'cpu_s|peerexec|16': [3] * 3,
               'submitter_received_mb|peerexec|16': [4] * 3, **others}
    table = page_speedup.tables({name: {'figures': figures, 'hosts': [1, 16], 'size': 80, 'repeats': 3}})
    assert table.replace('12.0 MB | 4.00 MB | 3.00 s', 'LOAD').splitlines()[2:] == lines


def test_route_probes_are_redirected_in_a_new_process(scratch):
    """The modules stand in for Dask and Ray. They return the address instead of using it."""
    for path, text in {
            'distributed/utils.py': 'def get_ip(host="public", port=80): return host\n'
                                    'def get_ipv6(host="public", port=80): return host\n',
            'ray/_common/network_utils.py': 'def node_ip_address_from_perspective(address=None): return address\n',
            'ray/_private/services.py': 'from ray._common.network_utils import node_ip_address_from_perspective\n'
    }.items():
        (scratch / path).parent.mkdir(parents=True)
        (scratch / path).write_text(text)
        for package in pathlib.Path(path).parents[0], pathlib.Path(path).parts[0]:
            (scratch / package / '__init__.py').touch()
    done = harness.run(sys.executable, '-B', '-c', 'from distributed.utils import *; '
                       'from ray._private.services import node_ip_address_from_perspective as probe; '
                       'print(get_ip(), get_ipv6(), probe(None), probe("10.9.0.1:1"))', cwd=scratch,
                       env={**harness.ENVIRONMENT, 'PYTHONPATH': str(SCRIPTS / 'rival_site')})
    assert done.stdout == '10.9.0.40 ::ffff:10.9.0.40 10.9.0.40:53 10.9.0.1:1\n', done.stderr
