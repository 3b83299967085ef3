"""Make the two pictures of the README from real peers: killed.svg and page.png. The second needs Chromium, and
a minute.

    python3 docs/figures/pictures.py BUILD_DIRECTORY OUT_DIRECTORY"""

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))
import harness  # noqa: E402
from browser import Browser  # noqa: E402

NAMES, PAGE = ['host-a', 'host-b', 'host-c', 'host-d'], '127.0.0.1:8080'
LEFT, WIDTH, ROW = 64, 680, 26
DONE, LOST, AGAIN = '#4c78a8', '#e89594', '#f2a93b'
SWEEP = '''import math, sys, time
from peerexecutor import PeerExecutor

def simulate(rate):
    time.sleep(1 + rate % 5 / 2)
    return math.log(abs(rate - 20))

if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        for future in [pool.submit(simulate, rate) for rate in range(400)]:
            future.exception()
'''


def draw(events: list[dict[str, Any]], killed: str) -> str:
    """A bar for each attempt, from its sending to its end as the submitter saw it."""
    sent = [event for event in events if event.get('cat') == 'sent' and event['ph'] == 'X']
    begin = min(event['ts'] for event in sent)
    length = max(event['ts'] + event['dur'] for event in sent) - begin
    lost = {said['subtask'] for event in sent if (said := event['args'])['to'] == killed and said['end'] != 'ok'}
    bottom = ROW * len(NAMES) + 8
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{LEFT + WIDTH + 16}" height="{bottom + 48}" '
             'font-family="sans-serif" font-size="13">', '<rect width="100%" height="100%" fill="white"/>']
    lines += [f'<text x="8" y="{ROW * row + 23}">{name}</text>' for row, name in enumerate(NAMES)]
    for event in sent:
        said = event['args']
        if said['end'] != 'ok' and said['to'] != killed:
            continue
        colour = LOST if said['end'] != 'ok' else AGAIN if said['subtask'] in lost else DONE
        lines.append(f'<rect x="{LEFT + WIDTH * (event["ts"] - begin) / length:.1f}" '
                     f'y="{ROW * NAMES.index(said["to"]) + 8}" '
                     f'width="{max(WIDTH * event["dur"] / length - 1.5, 1):.1f}" '
                     f'height="{ROW - 6}" fill="{colour}"/>')
    lines += [f'<text x="{LEFT + WIDTH * second * 1e6 / length - 4:.0f}" y="{bottom + 12}">{second} s</text>'
              for second in range(int(length / 1e6) + 1)]
    legend = (DONE, 'a subtask'), (LOST, f'lost: {killed} is killed'), (AGAIN, 'done again')
    for at, (colour, text) in enumerate(legend):
        lines.append(f'<rect x="{LEFT + 180 * at}" y="{bottom + 26}" width="12" height="12" fill="{colour}"/>'
                     f'<text x="{LEFT + 180 * at + 18}" y="{bottom + 37}">{text}</text>')
    return '\n'.join([*lines, '</svg>\n'])


def photograph(build: pathlib.Path, scratch: pathlib.Path, out: pathlib.Path) -> None:
    """The dashboard with a finished job, 10,000 commands, and a Python script whose failure is open."""
    with contextlib.ExitStack() as stack:
        join: list[str] = []
        for name in NAMES[:3]:
            words = join or ['--http', PAGE, '--http-token', f'{scratch}/token']
            join = ['--join', stack.enter_context(harness.Peerd(build, scratch, name, *words, slots=3)).address]
        environment = {**harness.ENVIRONMENT, 'PATH': f'{build}/tools:{os.environ["PATH"]}',
                       'PYTHONPATH': str(pathlib.Path(__file__).resolve().parents[2] / 'tools/python')}

        def start(seconds: int, *words: Any) -> None:
            stack.callback(stack.enter_context(harness.start(*words, cwd=scratch, env=environment)).terminate)
            time.sleep(seconds)

        (scratch / 'sweep.py').write_text(SWEEP)
        run = ['peer-run', *join, '--not-here', '--job-name']
        work = 'dd if=/dev/zero of=/dev/null status=none count=1 bs=$((30 + {} % 23))M; sleep $((1 + {} % 3)).{}'
        start(4, *run, 'render', '--', work, ':::', *range(10000))
        start(10, *run, 'thumbnails', '--', work, ':::', *range(12))
        start(26, sys.executable, 'sweep.py', *join, '--not-here')
        with Browser() as page:
            page.look(1100, 900)
            page.open(f'http://{PAGE}/#token={(scratch / "token").read_text().strip()}')
            page.wait('Boolean (document.querySelector ("#failures summary"))')
            page.value('document.querySelector ("#failures summary").click ()')
            page.wait('document.querySelector ("#failures pre").textContent.includes ("simulate")')
            page.look(1100, page.value('document.querySelector ("#users-box").offsetTop'))
            page.picture(out, whole=False)


def main() -> None:
    build, out = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
    harness.enter_own_network()
    harness.ip('link set lo up')
    with tempfile.TemporaryDirectory() as scratch:
        photograph(build, pathlib.Path(scratch), out / 'page.png')
    with tempfile.TemporaryDirectory() as scratch, contextlib.ExitStack() as stack:
        peers: list[Any] = []
        for name in NAMES:
            words = ['--join', peers[0].address] if peers else []
            peers.append(stack.enter_context(harness.Peerd(build, scratch, name, '--attribute', 'helps=yes', *words,
                                                           modules=['examples/bogosity.so'])))

        def submit(width: int, each_ms: int, *options: str) -> Any:
            return harness.start(build / 'tools/peer-run', '--join', peers[0].address, '--name', 'laptop', '--slots', 1,
                                 '--need', 'helps=yes', '--quiet', *options, build / 'examples/bogosity.so', 'tree',
                                 f'--width {width} --depth 1 --sleep {each_ms}', stdout=subprocess.DEVNULL)

        with submit(64, 200, '--trace', f'{scratch}/trace') as job:
            time.sleep(1.7)  # half of the loop
            harness.signal_all([peers[2].process.pid, *harness.descendants_of(peers[2].process.pid)], signal.SIGKILL)
        assert job.returncode == 0
        events = json.loads(pathlib.Path(scratch, 'trace').read_text())['traceEvents']
        (out / 'killed.svg').write_text(draw(events, NAMES[2]))


if __name__ == '__main__':
    main()
