"""watch.py reports a bug in an executor of a daemon, although the test ignores all output and exit codes."""

import json
import os
import pathlib

import pytest

import harness

WATCH = pathlib.Path(__file__).with_name('watch.py')
CARELESS_TEST = '''exec >/dev/null 2>&1
"$1/peerd" --cluster none --devices none --name far --module "$2" --ready-file ready &
"$1/peer-run" --join "$(cat ready)" --need name=far "$2" "$3" x
kill $!; wait; exit 0'''


@pytest.mark.parametrize('sanitizer, task, finding', [
    ('address', 'write_past_block', 'heap-buffer-overflow'),
    ('address', 'overflow_integer', 'signed integer overflow'),
    ('address', 'fail_assertion', 'ABRT'),
    ('thread', 'race', 'data race')])
def test_planted_bug(build, scratch, sanitizer, task, finding):
    options = json.loads((build / 'meson-info/intro-buildoptions.json').read_text())
    if not any(option['name'] == 'b_sanitize' and sanitizer in option['value'] for option in options):
        pytest.skip(f'not built with -Db_sanitize={sanitizer}')
    os.mkfifo(scratch / 'ready')
    done = harness.run(WATCH, 'sh', '-c', CARELESS_TEST, 'sh', build / 'tools', build / 'tests/sanitizers/planted.so',
                       task, cwd=scratch, **harness.user_at(None, scratch))
    assert done.returncode == 1
    assert done.stdout.startswith('not ok - px_exec.')
    assert finding in done.stdout and f' {task} ' in done.stdout
