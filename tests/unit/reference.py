"""Man pages and completion, as they are made from the source: each option, function and type has its page, roff finds
nothing wrong with them, and shells complete from them.

    reference.py SOURCE_ROOT BUILD_ROOT      writes TAP"""

import os
import pathlib
import pty
import re
import select
import signal
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
from harness import Tap, installed, run  # noqa: E402

SOURCE, BUILD = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
MADE = BUILD / 'packaging'
LINTERS = [['mandoc', '-Tlint', '-Wwarning'], ['groff', '-man', '-Kutf8', '-Tutf8', '-ww', '-z']]
# Typed words, and how the shell completes them
TYPED = [('peer-run --no-prof', '--no-profile'), ('peerd --commands ', 'yes'), ('peerd --log-level=not', 'notice'),
         ('peer-run -k -- gunzi', 'gunzip'), ('peer-bench stenc', 'stencil'), ('peer-run --with reference.p', '.py')]
BASH = '''. "$1"/completions/"$2"; COMP_WORDS=("${@:2}"); COMP_CWORD=$(($# - 2)); "_${2//-/_}" 2>/dev/null
printf '%s\\n' "${COMPREPLY[@]}"'''
LIMIT_S = 60


def pages():
    headers = ''.join(path.read_text() for path in (SOURCE / 'include/peerexec').glob('*.h'))
    for name in re.findall(r'^PX_API\s[^;(]*?\b(px_\w+)\s*\(', headers, re.M):
        if not (MADE / f'man3/{name}.3').exists():
            yield False, f'{name} has a page'
    for page in sorted((MADE / 'man1').iterdir()):
        said = run(BUILD / 'tools' / page.stem, '--help').stdout
        text = page.read_text().replace('\\-', '-')
        missing = [name for name in re.findall(r'^  (?:-\w, )*(--[\w-]+)', said, re.M) if f'\\fB{name}\\fR' not in text]
        yield not missing, f'{page.name} has each option', missing
    for link in (MADE / 'man3').iterdir():
        target = re.match(r'\.so (.*)', link.read_text())
        if target and not (MADE / target[1]).exists():
            yield False, f'{link.name} leads to a page'


def sound():
    """The formatters have no complaints about the pages."""
    files = [path for folder in ('man1', 'man3') for path in sorted((MADE / folder).iterdir())
             if not path.read_text().startswith('.so ')]
    for linter in LINTERS:
        if not installed(linter[0]):
            continue
        done = subprocess.run([*linter, *files], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=MADE,
                              check=False, encoding='utf-8', errors='replace')
        yield not done.stdout and done.returncode == 0, f'{linter[0]} has nothing to say', done.stdout


def bash():
    for typed, wanted in TYPED:
        words = typed.replace('=', ' = ').split(' ')
        done = subprocess.run(['bash', '-c', BASH, 'bash', MADE, *words], stdout=subprocess.PIPE, encoding='utf-8',
                              check=False, cwd=pathlib.Path(__file__).parent)
        yield wanted in done.stdout, f'bash: {typed}', done.stdout


class Terminal:
    """A shell that somebody types into."""
    def __init__(self, *command):
        self.pid, self.at = pty.fork()
        if self.pid == 0:
            os.chdir(pathlib.Path(__file__).parent)
            os.execvpe(command[0], command, dict(os.environ, TERM='dumb'))

    def types(self, text, wanted):
        os.write(self.at, text.encode())
        said, end = '', time.monotonic() + LIMIT_S
        while wanted not in said and time.monotonic() < end:
            if select.select([self.at], [], [], 1)[0]:
                said += os.read(self.at, 4096).decode(errors='replace')
        return said

    def close(self):
        os.kill(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)
        os.close(self.at)


def zsh():
    if not installed('zsh'):
        return
    terminal = Terminal('zsh', '-f', '-i')
    try:
        terminal.types(f"PS1=; fpath=('{MADE}/site-functions' $fpath); autoload -U compinit; compinit -u -D; "
                       "echo rea''dy\n", 'ready')
        for typed, wanted in TYPED:
            said = terminal.types(f'\x15{typed}\t', wanted)
            yield wanted in said, f'zsh: {typed}', said
    finally:
        terminal.close()


tap = Tap()
tap.run(pages(), sound(), bash(), zsh())
sys.exit(tap.end())
