"""tools/check.sh records, resumes and reports its stages. The stages here only note that they ran."""

import os
import pathlib
import re
import shutil

import pytest

import harness

ROOT = pathlib.Path(__file__).resolve().parents[2]
STAGES = re.search("all_stages='(.*)'", (ROOT / 'tools/check.sh').read_text())[1].split()
# The first phase of a stage sources the file build-acts/STAGE if there is one, and otherwise passes. The second sources
# build-acts/STAGE-peers.
STAGE = '''compute_{0} ()
{{
    echo {0} >>build-ran
    if [ -e build-acts/{0} ]; then . build-acts/{0}; else result passed {0}; fi
}}
test_{0} ()
{{
    [ ! -e build-acts/{0}-peers ] || . build-acts/{0}-peers
}}
'''


class Checkout:
    def __init__(self, path):
        self.path = path
        for name in 'tools/check', 'tests', 'build-acts':
            (path / name).mkdir(parents=True)
        for script in (ROOT / 'tools/check').iterdir():
            (path / 'tools/check' / script.name).touch()
        for name in 'tools/check.sh', 'tools/check/results.sh', 'tools/check/stages.sh', 'tests/skips.py':
            shutil.copy(ROOT / name, path / name)
        (path / 'tools/check/meson.sh').write_text(''.join(map(STAGE.format, ['quick', 'gate', 'machines', *STAGES])))
        (path / 'tools/install-deps.sh').write_text('install_missing () { packages_installed=; echo "lists: $*"; }\n')
        (path / 'tests/skips.txt').write_text('# It is day.\n* # no moon\n')

    def act(self, stage, script):
        (self.path / 'build-acts' / stage).write_text(script)

    def check(self, *words):
        """Return the exit status, the stages that ran, and the output."""
        (ran := self.path / 'build-ran').write_text('')
        done = harness.run('sh', self.path / 'tools/check.sh', *words)
        return done.returncode, sorted(ran.read_text().split()), done.stdout + done.stderr


@pytest.fixture
def checkout(scratch):
    yield Checkout(scratch)
    if (public := scratch / 'build-check/tmp/public').is_symlink():
        shutil.rmtree(public.resolve())


def row(output, stage):
    """Return the counts of a stage in the final table, and the note after its two times."""
    return re.search(rf'(?m)^{stage} +(\d+) +(\d+) +(\d+) +\d+ +\d+ *(.*)$', output).groups()


def test_the_whole_check_runs_every_stage_each_time(checkout):
    for _ in range(2):
        status, ran, output = checkout.check('all')
        assert (status, ran) == (0, sorted(STAGES)), output
        assert {row(output, stage) for stage in STAGES} == {('1', '0', '0', '')}
        assert output.endswith(f'\n{len(STAGES)} passed, 0 failed, 0 skipped\n')


def test_nothing_computes_beside_the_tests_with_peers(checkout):
    for stage in STAGES:
        checkout.act(stage, 'echo computing >>build-order')
        checkout.act(f'{stage}-peers', 'echo begin >>build-order; echo end >>build-order')
    assert checkout.check('all')[0] == 0
    order = (checkout.path / 'build-order').read_text().split()
    assert order == ['computing'] * len(STAGES) + ['begin', 'end'] * len(STAGES)


def test_two_stages_compute_at_once(checkout):
    os.mkfifo(checkout.path / 'build-meeting')
    checkout.act('gate', 'echo >build-meeting')
    checkout.act('lint', 'read -r _ <build-meeting')
    assert checkout.check('gate', 'lint')[0] == 0


def test_a_stage_adds_up_both_phases_unless_its_build_has_failed(checkout):
    checkout.act('gcc', 'try build /dev/null false')
    for stage in 'gcc', 'asan':
        checkout.act(f'{stage}-peers', 'result passed peers')
    output = checkout.check('gcc', 'asan')[2]
    assert (row(output, 'gcc'), row(output, 'asan')) == (('0', '1', '0', ''), ('2', '0', '0', ''))


@pytest.mark.parametrize('ending', ['result failed planted', 'exit'])
def test_the_next_check_removes_what_a_failed_one_has_left(checkout, ending):
    checkout.act('quick', f'touch "$TMPDIR/left" "$TMPDIR/public/left"; {ending}')
    assert checkout.check()[0] == 1
    public = (checkout.path / 'build-check/tmp/public').resolve()
    assert os.listdir(public) == ['left']
    checkout.act('quick', 'try clean /dev/null test ! -e "$TMPDIR/left"')
    assert checkout.check()[0] == 0 and not public.exists()


def test_a_second_check_in_one_clone_is_refused(checkout):
    checkout.act('quick', 'sh tools/check.sh lint; echo "status $?"')
    status, ran, output = checkout.check()
    assert (status, ran) == (0, ['quick']) and 'another check is running' in output and 'status 2' in output


def test_the_slowest_tests_of_all_stages_are_printed(checkout):
    checkout.act('gcc', 'seq -f "%g.0 gcc: one" 20 >"$results/times-of-programs"')
    checkout.act('asan-peers', 'echo "100.0 asan: two" | tee "$results/times-of-tests" >"$results/times-of-programs"')
    output = checkout.check('gcc', 'asan')[2]
    assert re.search(r'programs.*\n100.0 asan: two\n20.0 gcc: one\n(.*\n){13}The slowest tests.*\n100.0', output)


@pytest.mark.parametrize('phase', ['', '-peers'], ids=['computing', 'peers'])
@pytest.mark.parametrize('act', ['result failed planted', 'n_seeds_failed=1', 'exit 0'])
def test_only_a_stage_that_has_not_passed_is_resumed(checkout, phase, act):
    stage = 'cluster'
    checkout.act(stage, ':')
    checkout.act(stage + phase, act)
    status, ran, output = checkout.check('all')
    assert (status, ran) == (1, sorted(STAGES)) and output.endswith(' 1 failed, 0 skipped\n'), output
    assert checkout.check('resume')[:2] == (1, [stage])

    checkout.act(stage + phase, 'result passed repaired')
    status, ran, output = checkout.check('resume')
    assert (status, ran) == (0, [stage]) and output.endswith(f'\n{len(STAGES)} passed, 0 failed, 0 skipped\n'), output
    assert (row(output, stage)[3], row(output, 'gcc')[3]) == ('', 'from an earlier call')


def test_a_result_of_other_sources_is_marked(checkout):
    checkout.check('all')
    (checkout.path / 'new.c').write_text('int i;\n')
    status, ran, output = checkout.check('resume')
    assert (status, ran, row(output, 'gcc')[3]) == (0, [], 'from an earlier call, with other sources'), output
    assert 'The sources have changed since these stages ran' in output


def test_a_strict_check_resumes_a_stage_with_an_unlisted_skip(checkout):
    checkout.act('asan', 'result skipped tides "no sun"')
    checkout.act('gcc', 'result skipped tides "no moon"')
    assert checkout.check('all')[0] == 0
    assert checkout.check('--strict', 'resume')[:2] == (1, ['asan'])


def test_a_process_that_is_left_over_fails_until_its_stage_is_repaired(checkout):
    checkout.act('gcc', '''cp "$(command -v sleep)" "$out"; "$out/sleep" 600 >/dev/null 2>&1 &
        until [ "$(readlink /proc/$!/exe)" = "$out/sleep" ]; do :; done''')
    for word in 'all', 'resume':
        status, ran, output = checkout.check(word)
        assert status == 1 and 'gcc' in ran and 'FAILED left over' in output, output


def test_the_record_of_another_user_is_not_taken_for_a_result(checkout):
    checkout.check()
    (record := checkout.path / 'build-check/stages/quick').chmod(0o555)
    no_root = ['setpriv', '--bounding-set=-dac_override'] if os.geteuid() == 0 else []
    done = harness.run(*no_root, 'sh', checkout.path / 'tools/check.sh')
    record.chmod(0o755)
    assert done.returncode == 2 and 'cannot write to' in done.stderr, done.stdout


@pytest.mark.parametrize('stage', ['gate', 'lint-peers'])
def test_only_a_strict_check_fails_on_an_unlisted_skip(checkout, stage):
    checkout.act(stage, 'result skipped tides "no moon"')
    assert checkout.check('--strict', 'gate', 'lint')[0] == 0
    checkout.act(stage, 'result skipped tides "no sun"')
    assert [checkout.check(*options, 'gate', 'lint')[0] for options in ([], ['--strict'])] == [0, 1]


@pytest.mark.parametrize('words, lists', [('', 'build test'), ('gate lint', 'build test gate lint'),
                                          ('asan', 'build test check'), ('machines', 'build test machines')])
def test_a_stage_installs_only_its_packages(checkout, words, lists):
    assert f'lists: {lists}\n' in checkout.check(*words.split())[2]


@pytest.mark.parametrize('words, error', [('gcc wibble', "there is no stage 'wibble'"), ('soak abc', 'of minutes'),
                                          ('soak 0', 'of minutes'), ('soak 5 gcc', 'of minutes'),
                                          ('all gcc', 'no other argument')])
def test_a_wrong_argument_is_refused(checkout, words, error):
    status, ran, output = checkout.check(*words.split())
    assert (status, ran) == (2, []) and error in output
