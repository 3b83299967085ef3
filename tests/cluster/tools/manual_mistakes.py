"""The runner of the manual's examples fails for each kind of mistake in a page, and only at the line that is wrong.

    manual_mistakes.py BUILD_DIRECTORY      writes TAP"""

import pathlib
import re
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402

PAGE = '''# Title

- A list
    - with a nested list

    and a second paragraph.

Text.

    an indented block WRONG

```c WRONG
int unmarked;
```
<!-- varies -->
A marker without a block is WRONG.
<!-- not run: it needs sudo -->
```console
$ false
```
<!-- setup: false # WRONG -->
<!-- file: bin/hello -->
```sh
#!/bin/sh
echo "hello $(hostname)"
```
```console
$ cd bin
$ ./hello
hello host-a
$ echo other # WRONG
text
$ echo more # WRONG
$ true # WRONG
less
$ false # WRONG
$ (exit 3)
$ echo $?
3
$ seq 8 \\
  12
8
...
1...
$ seq 3 # WRONG
...
2
$ seq 2 # WRONG
2
1
$ echo took 1.5 s # WRONG
took 2 s
$ (sleep 0.2; echo ready; sleep 1000) &
ready
$ kill -STOP %1
$ (echo failed; sleep 1000) & # WRONG
ready
```
<!-- varies -->
```console
$ echo 'job 03fe9a took    1.5 s'
job bb17c0 took 20 ms
$ echo host-a took 1 s # WRONG
host-x took 1 s
$ echo 'loop: branch number 64, the default, then 32; 9 subtasks' # WRONG
loop: branch number 64, the default; 5 subtasks
```
<!-- unordered -->
```console
$ seq 3
...3
1
2
$ seq 2 # WRONG
1
1
```
<!-- eventually -->
```console
$ echo >> count; wc -l < count
3
```
```console
$ exit # WRONG
```
'''


def main():
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, 'page').write_text(PAGE)
        done = harness.run(sys.executable, pathlib.Path(__file__).resolve().with_name('manual.py'),
                           pathlib.Path(sys.argv[1]).resolve(), 'page', cwd=directory)
    for retained in set(re.findall('^# retained: (.*)', done.stdout, re.M)):
        shutil.rmtree(retained, ignore_errors=True)
    if skipped := re.search(r'(?:1\.\.0|from line \d+) # SKIP (.*)', done.stdout):
        harness.skip(skipped[1])
    failed = sorted(map(int, re.findall(r'^not ok \d+ - page:(\d+)', done.stdout, re.M)))
    wrong = [number for number, line in enumerate(PAGE.splitlines(), 1) if 'WRONG' in line]
    tap.check(done.returncode == 1 and failed == wrong, 'exactly the wrong lines fail',
              f'wrong: {wrong}\nfailed: {failed}\n{done.stdout}{done.stderr}')
    tap.check(re.search(r'^ok \d+ - no process is left behind', done.stdout, re.M),
              'the runner kills what a page has started', done.stdout)
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
