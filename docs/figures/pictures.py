"""Make the two pictures of the README from real peers: killed.svg and page.png. The second needs Chromium, and
five minutes.

    python3 docs/figures/pictures.py BUILD_DIRECTORY OUT_DIRECTORY"""

import contextlib
import json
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


def main() -> None:
    build, out = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
    harness.enter_own_network()
    harness.ip('link set lo up')
    with tempfile.TemporaryDirectory() as scratch, contextlib.ExitStack() as stack:
        peers: list[Any] = []
        for name in NAMES:
            words = ['--join', peers[0].address] if peers else ['--http', PAGE, '--http-token', f'{scratch}/token']
            peers.append(stack.enter_context(harness.Peerd(build, scratch, name, '--attribute', 'helps=yes', *words,
                                                           modules=['examples/bogosity.so'])))

        def submit(width: int, each_ms: int, *options: str) -> Any:
            return harness.start(build / 'tools/peer-run', '--join', peers[0].address, '--name', 'laptop', '--slots', 1,
                                 '--need', 'helps=yes', '--quiet', *options, build / 'examples/bogosity.so', 'tree',
                                 f'--width {width} --depth 1 --sleep {each_ms}', stdout=subprocess.DEVNULL)

        with Browser() as page, submit(200, 6000) as job:
            page.look(1000, 538)
            page.open(f'http://{PAGE}/')
            time.sleep(270)  # the lanes fill
            page.picture(out / 'page.png', whole=False)
        with submit(64, 200, '--trace', f'{scratch}/trace') as job:
            time.sleep(1.7)  # half of the loop
            harness.signal_all([peers[2].process.pid, *harness.descendants_of(peers[2].process.pid)], signal.SIGKILL)
        assert job.returncode == 0
        events = json.loads(pathlib.Path(scratch, 'trace').read_text())['traceEvents']
        (out / 'killed.svg').write_text(draw(events, NAMES[2]))


if __name__ == '__main__':
    main()
