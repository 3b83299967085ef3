#!/usr/bin/env python3
"""Run a test of a build with sanitizers, and fail it if any of its processes writes a report.

    watch.py COMMAND...

Nobody reads the standard error or the exit code of most daemons and helpers, and peerexec reruns the tasks of an
executor that has crashed. So the sanitizers write to files. The first reports become failed lines of TAP, and all
go to standard error."""

import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

SUPPRESSIONS = pathlib.Path(__file__).resolve().parents[1] / 'stress/tsan.supp'
# Files without such a line have only notices, for example of a leak check whose process was killed.
FINDING = re.compile(r'(ERROR|WARNING|FATAL): \w+Sanitizer.*|\w+Sanitizer: ?(CHECK failed|DEADLYSIGNAL).*|'
                     r'\S+ runtime error: .*')
SHOWN_MAX = 5  # one bug may be reported by hundreds of processes


def environment(reports):
    # 2 = an executor cannot replace the sanitizer's signal handler, so its crashes and failed assertions are reported.
    common = f'log_path="{reports}/report":log_exe_name=1:handle_segv=2:handle_sigbus=2:handle_abort=2'
    own = {'ASAN_OPTIONS': 'detect_stack_use_after_return=0', 'UBSAN_OPTIONS': 'print_stacktrace=1',
           'TSAN_OPTIONS': f'suppressions="{SUPPRESSIONS}":atexit_sleep_ms=0'}
    return {**os.environ, **{name: f'{os.environ.get(name, "")}:{common}:{more}' for name, more in own.items()}}


def show(reports):
    """Print the files of the sanitizers, oldest first. Return how many have a finding."""
    n_findings = 0
    for path in sorted(pathlib.Path(reports).iterdir(), key=os.path.getmtime):
        text = path.read_text(errors='replace')
        print(text, file=sys.stderr)
        n_findings += bool(found := FINDING.search(text))
        if found and n_findings <= SHOWN_MAX:
            print(f'not ok - {path.name.removeprefix("report.")}: {found[0]}')
            print(*(f'# {line}' for line in text.partition('Shadow bytes')[0].splitlines()), sep='\n')
    return n_findings


def main():
    # Processes of other users write here, too, and TMPDIR may be closed to them.
    with tempfile.TemporaryDirectory(prefix='peerexec-sanitizers.', dir='/tmp') as reports:
        os.chmod(reports, 0o1733)
        with subprocess.Popen(sys.argv[1:], env=environment(reports)) as test:
            for number in signal.SIGINT, signal.SIGTERM:  # a report may explain a timeout
                signal.signal(number, lambda received, _: test.send_signal(received))
        n_findings = show(reports)
    return 1 if n_findings else test.returncode if test.returncode >= 0 else 128 - test.returncode


if __name__ == '__main__':
    sys.exit(main())
