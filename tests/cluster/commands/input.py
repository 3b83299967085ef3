"""Standard input of commands, and lists of inputs as people save them.

    commands_input.py BUILD_DIRECTORY [between_hosts]      writes TAP"""

import codecs
import csv
import io
import itertools
import os
import pathlib
import pty
import select
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Tap, workers  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
CSV = '--csv', '--header', ':'


def run(*arguments, **more):
    """The result of a run has bytes."""
    return harness.run(BUILD / 'tools/peer-run', *arguments, text=False, **more)


def blocks():
    lines = b''.join(b'%d\n' % number for number in range(200000))
    done = run('-k', '--pipe', '--block', '100k', '--', 'cat', input=lines, stdin=None)
    yield done.stdout == lines, '--pipe: no byte is lost, doubled or out of order', len(done.stdout)
    done = run('--pipe', '--block', '100k', '--', 'wc', '-l', input=lines, stdin=None)
    counts = list(map(int, done.stdout.split()))
    yield sum(counts) == 200000 and len(counts) > 10, 'each command has a part', done
    done = run('-k', '--pipe', '-N', '2', '--', 'echo {#}; cat', input=b'a\nb\nc', stdin=None)
    yield done.stdout == b'1\na\nb\n2\nc', '-N: so many lines, and the rest', done
    done = run('--pipe', '--', 'cat', input=b'', stdin=None)
    yield done.returncode == 0 and not done.stdout, 'no input, no command', done
    with harness.start(BUILD / 'tools/peer-run', '--pipe', '-N', '1', '--', 'cat', stdin=subprocess.PIPE,
                       stdout=subprocess.PIPE) as process:
        process.stdin.write('a\n')
        process.stdin.flush()
        yield process.stdout.readline() == 'a\n', 'a line is passed on before the next one comes'
        process.stdin.close()


def mistakes():
    for arguments, what in ((['--block', '1M'], '--pipe'), (['--pipe', '--block', '1G'], 'at most'),
                            (['--pipe', '-0'], '-0'), (['--pipe', '--block', '0'], 'at most')):
        done = run(*arguments, '--', 'cat')
        yield done.returncode == 255 and what.encode() in done.stderr and len(done.stderr.splitlines()) == 1, \
            f'refused: {" ".join(arguments)}', done
    done = run('-k', 'echo', ':::', 'a')
    yield done.returncode == 2 and b'write -- in front' in done.stderr, 'a command without -- is told apart', done
    done = run('--pipe', '--', 'cat', ':::', 'a')
    yield done.returncode == 255 and b'must come from a single file' in done.stderr, 'words have no blocks', done


def between_hosts(scratch):
    """All blocks go to another host, and their output comes back."""
    key, lines = scratch / 'key', b''.join(b'%d\n' % number for number in range(100000))
    harness.run(BUILD / 'tools/peerd', '--new-key', key)
    with Lan() as lan:
        here, there = lan.host(), lan.host()
        with workers(BUILD, scratch, [there], '--key', key) as peers:
            done = run('-k', '--not-here', '--pipe', '--block', '50k', '--memfree', '1M', '--key', key, '--joblog',
                       scratch / 'log', '--join', peers[0].address, '--', 'tr', '1', 'x', input=lines, stdin=None,
                       host=here)
    hosts = {line.split('\t')[1] for line in (scratch / 'log').read_text().splitlines()[1:]}
    yield done.stdout == lines.replace(b'1', b'x') and hosts == {'w0'}, 'blocks travel to other hosts', (done, hosts)


def jobs(scratch):
    """Each command waits until all slots have had one."""
    for text, most in (('1', 1), ('3', 3), ('-1000', 1), ('1%', 1)):
        slots = pathlib.Path(tempfile.mkdtemp(dir=scratch))
        command = f'touch {slots}/{{%}}; until [ $(ls {slots} | wc -l) -ge {most} ]; do sleep 0.01; done; ' \
            'echo {%}; : {}'
        done = run('-j', text, '--', command, ':::', *range(3 * most))
        yield max(map(int, done.stdout.split())) == most, f'-j {text}', done
    for text in ('+1', '100%'):
        done = run('-j', text, '--', 'echo', ':::', 'a')
        yield done.stdout == b'a\n', f'-j {text}, of the processors', done
    for text in ('0', '', 'x', '5x', '1%%', '0%', '99999'):
        done = run('-j', text, '--', 'echo', ':::', 'a')
        yield done.returncode == 255 and b'--jobs: expected' in done.stderr, f'-j {text} is refused', done


def no_input():
    done = run('-k', '--', 'cat; echo {}', input=b'a\nb\n', stdin=None)
    yield done.stdout == b'a\nb\n', 'without --pipe, commands have no standard input', done


def terminal():
    """Type inputs into peer-run at a terminal."""
    keys, typed = pty.openpty()
    with harness.start(BUILD / 'tools/peer-run', '--', 'echo', stdin=typed, stdout=subprocess.PIPE,
                       stderr=subprocess.PIPE) as process:
        greeting = process.stderr.readline()
        os.write(keys, b'a\n\x04')
        printed = process.stdout.read()
    yield 'Ctrl-D' in greeting and ':::' in greeting, 'who types the inputs is told so', greeting
    yield printed == 'a\n', 'and they are read', printed
    done = run('--', 'echo', ':::', 'a', stdin=typed)
    yield not done.stderr, 'nothing is said where a source was given', done
    os.close(keys)
    os.close(typed)


def tables():
    rows = b'alpha , 1,\nb c,2,x\n'
    done = run('-k', '--colsep', ',', '--', 'printf', '<%s|%s|%s|%s>', '{2}', '{1}', '{3}', 'end',
               input=rows, stdin=None)
    yield done.stdout == b'<1|alpha||end><2|b c|x|end>', '--colsep: {2} is a column, without blanks', done
    done = run('-k', '-C', r'\t', '--', 'echo', '{1}-{2}-{3}', ':::', 'a\tb', ':::', 'c', 'd')
    yield done.stdout == b'a-b-c\na-b-d\n', 'columns of several sources follow each other', done
    done = run('-k', '--header', ':', '--tagstring', '{b}', '--', 'echo', '{a.}-{b}-{2}',
               ':::', 'a', 'x.y', 'z', ':::', 'b', '1')
    yield done.stdout == b'1\tx-1-1\n1\tz-1-1\n', '--header: sources have names', done
    done = run('-k', '--header', ':', '-C', ',', '--', 'echo', '{n}{some name}',
               input=b'n,some name\n1,a\n', stdin=None)
    yield done.stdout == b'1a\n', 'and so have columns', done
    done = run('-k', '--csv', '--header', ':', '--', 'printf', '<%s>', '{b}', '{a}',
               input=b'\xef\xbb\xbfa,b\r\n"x,""y","two\nlines"\r\n\r\n1,\r\n', stdin=None)
    yield done.stdout == b'<two\nlines><x,"y><><1>', '--csv: quotes, a row of two lines, and none for a blank one', done
    done = run('--header', ':', '--', 'echo', ':::')
    yield done.returncode == 255 and b'has no header' in done.stderr, 'an empty source has none', done
    for separator, what in (('|', 'write \\|'), ('(', 'nmatched')):
        done = run('--colsep', separator, '--', 'echo', ':::', 'a')
        yield done.returncode == 255 and what.encode() in done.stderr, f'{separator} separates nothing', done
    done = run('-k', '-d', ',', '--', 'printf', '<%s>', input=b'a,b\nc,', stdin=None)
    yield done.stdout == b'<a><b\nc>', '-d: inputs end with any byte', done
    done = run('-d', 'ab', '--', 'echo')
    yield done.returncode == 255 and b'one character' in done.stderr, 'but not with two', done
    done = run('-k', '-r', '--', 'echo', '{#}', input=b'a\n \n\nb\n', stdin=None)
    yield done.stdout == b'1\n2\n', '-r leaves out blank inputs', done


def missing_columns():
    for options, rows, line in ((['-C', ','], b'a,1\nb\n', 2), (['-C', ',', '--shuf'], b'a,1\nb\nc,3\n', 2),
                                (['--csv', '--header', ':'], b'x,y\n"a\nb",1\n\nc\n', 5)):
        done = run(*options, '--', 'echo', '{2}', input=rows, stdin=None)
        yield done.returncode == 255 and b'standard input, line %d: the row has 1 column' % line in done.stderr, \
            f'a row without a used column is named: {" ".join(options)}', done
    done = run('-C', ',', '--tagstring', '{3}', '--', 'echo', ':::', 'a,b')
    yield done.returncode == 255 and b'uses column 3' in done.stderr, 'also if only an option uses it', done


def braces_with_header():
    for words, wanted in (([sys.executable, '-c', 'x = 3; print(f"{x}", {x}, "{name}")'], b'3 {3} a\n'),
                          (['awk', 'BEGIN {print "{name}"} END {exit}', '/dev/null'], b'a\n'),
                          (['echo', '{print}', '{name}'], b'{print} a\n')):
        done = run('--header', ':', '--', *words, ':::', 'name', 'a')
        yield done.stdout == wanted and not done.stderr, f'--header leaves other braces alone: {words[-1]}', done


def on_table(table, *arguments):
    return run('-k', *arguments, input=table if isinstance(table, bytes) else table.encode(), stdin=None)


def spreadsheets():
    """Every way of saving one table gives the same commands."""
    rows = [['sample', 'dose'], ['a;n,n', '1,5'], ['', ''], ['b\t"ö"\n|', '2']]
    titles = [], [['Trial of May, 2; final', '']], [['dose'], [], ['Two\nlines']], [['', '']]
    encodings = itertools.cycle(('utf-8', 'utf-8-sig', 'utf-16'))
    for separator, title, declares in itertools.product(',;\t|', titles, (False, True)):
        saved, encoding = io.StringIO(), next(encodings)
        saved.write(f'sep={separator}\n' * declares)
        csv.writer(saved, delimiter=separator).writerows(title + rows)
        done = on_table(saved.getvalue().encode(encoding), *CSV, '--', 'printf "<%s>" {dose} "{sample}"')
        yield done.stdout.decode() == '<1,5><a;n,n><2><b\t"ö"\n|>' and not done.returncode, \
            f'a table with {separator!r}, the title {title}, {"a" if declares else "no"} sep= line, in {encoding}', done
    for table, arguments, wanted, warning in (
            ('a;b\nx;1,5\n', [*CSV, '--', 'echo {2}'], '1,5', ''),
            ('sep=;\nx;1,5\n', ['--csv', '--', 'echo {2}'], '1,5', ''),
            ('x;y\n', ['--csv', '-C', ',', '--', 'echo {1}'], 'x;y', ''),
            ('a;b,c\n1;2,3\n', [*CSV, '--', 'echo {a;b} {c}'], '1;2 3', ''),
            ('No.;Dose (mg)\n1;2\n', [*CSV, '--', 'echo {No.} {Dose (mg)}'], '1 2', ''),
            ('a;b\n1;2\n', [*CSV, '--', 'echo {b} {d}', ':::', 'c,d', '3,4', '::::', '-'], '2 4', ''),
            ('T\na\tb\n1\t2\n', ['--header', ':', '-C', r'\t', '--', 'echo {b}'], '2', 'header is in row 2'),
            ('T,\n1,2\n', [*CSV, '--', 'echo {2}'], '2', 'row 1 looks like a title'),
            ('a,b\n1,2\n', [*CSV, '--', 'echo {a} {other}'], '1 {other}', '{other} is not a column'),
            ('a;b\n1;2\n', [*CSV, '--', "x={b}; echo ${x} | awk '{print}' | { cat; }"], '2', ''),
            ('a,b\nprint,2\n', [*CSV, '--', "echo {1} | awk '{print}'"], 'print', ''),
            ('a,b\nx,2\n', [*CSV, '--', sys.executable, '-c', 'x = 3; print(f"{x}")'], '3', ''),
            ('T\na;b\n1;2\n', [*CSV, '--', sys.executable, '-c', 'x = {b}; print(f"{x}")'], '2', 'row 2')):
        done = on_table(table, *arguments)
        yield done.stdout.decode() == f'{wanted}\n' and warning.encode() in done.stderr and \
            bool(warning) == bool(done.stderr), f'{table!r} with {arguments[-1]}', done


def unusable_tables():
    for table, arguments, cause in (
            ('a;b\n1;2\n', ['--header', ':', '-C', ',', '--', 'echo {a}'], "Use --csv --colsep ';'"),
            ('"a","b"\n1,2\n', ['--header', ':', '-C', ',', '--', 'echo {a}'], 'Use --csv'),
            ('a,b\n1,2\n', ['--header', ':', '--', 'echo {a}'], 'Use --csv'),
            ('x;1,5\n', ['--csv', '--', 'echo {2}'], 'separated by semicolons'),
            ('Date,today\na,b\n1,2\n', [*CSV, '--', 'echo {a}'], 'row 2 looks like the header'),
            ('A,b\n1,2\n', [*CSV, '--', 'echo {a} {b}'], 'but {A} is'),
            ('a, b\n1, 2\n', [*CSV, '--', 'echo "{a} {b}"'], 'but { b} is'),
            ('1,2\n3,4\n', [*CSV, '--', 'echo', '{a}'], 'The header has {1} {2}'),
            ('a,b\n1,2\n', [*CSV, '--', 'sh', '-c', 'echo {a} >"/dev/null/{c d}"'], '{c d} is not a column'),
            ('T\n\na;b\n1\n', [*CSV, '--', 'echo {b}'], 'line 4: the row has 1 column'),
            ('PK\3\4\0', [*CSV, '--', 'echo {a}'], 'Save the sheet as CSV')):
        done = on_table(table, *arguments)
        yield done.returncode == 255 and not done.stdout and cause.encode() in done.stderr, \
            f'{table!r} is refused: {cause}', done


def table_from_open_pipe():
    with harness.start(BUILD / 'tools/peer-run', *CSV, '--', "echo {b} | awk '{print}'", stdin=subprocess.PIPE,
                       stdout=subprocess.PIPE) as running:
        os.write(running.stdin.fileno(), b'Title\na;b\n1;2\n')
        is_ready = select.select([running.stdout], [], [], harness.TIMEOUT_S)[0]
        yield is_ready and os.read(running.stdout.fileno(), 9) == b'2\n', 'a row runs before the table ends', ''


def gnu_options():
    """The outputs are those of GNU parallel."""
    for line, wanted in (
            ('--no-notice --gnu --citation --linebuffer --halt-on-error 2 -- echo ::: a', 'a'),
            ('-u --progress -- echo ::: a', 'a'),
            ('-q -- echo {} > x ::: a', 'a > x'),
            ('-j1 -m -- printf [%s] a{}b ::: 1 2 3', '[a1][2][3b]'),
            ('-L2 -- echo a{} ::: 1 2 3', 'a1 a2|a3'),
            ('--plus -- echo {0#}/{##} {..} {%.gz} {/a/b} ::: d/a.b.gz', '1/1 d/a d/a.b d/b.b.gz'),
            ('--nice 19 -n0 -- nice ::: a', '19')):
        done = run('-k', *line.split())
        yield done.stdout.decode().splitlines() == wanted.split('|') and b'warning' not in done.stderr, line, done
    done = run('--citation', input=b'echo will cite\n', stdin=None)
    yield done.returncode == 0 and b'will cite' not in done.stdout, '--citation alone runs nothing', done
    done = run('-k', '--pipe', '-L3', '--block', '9', '--', 'wc', '-l', input=b'1\n' * 7 + b'long line\n' * 3,
               stdin=None)
    yield done.stdout == b'3\n3\n3\n1\n', '--pipe -L keeps records whole', done
    done = run('--', 'echo', '{}', '>', '{}.txt', ':::', 'a', 'b')
    yield b'a > a.txt' in done.stdout and done.stderr.count(b"'echo {} > {}.txt'") == 1, \
        'a shell operator as a word is literal, with one warning', done
    for option, n_warnings in (('-n2', 1), ('-N2', 0)):
        done = run(option, '--', 'echo', 'a{}', ':::', '1', '2')
        yield done.stdout == b'a1 a2\n' and done.stderr.count(b'warning:') == n_warnings, f'{option} repeats', done
    for words in (['--plus', '--', 'echo', '{%.*}'], ['--wd', '...', '--', 'pwd'], ['-q', '--', 'echo {}'],
                  ['--plus', '-X', '--', 'echo', '{##}'], ['--wd', '{2}', '--', 'pwd']):
        done = run(*words, ':::', 'a')
        yield done.returncode == 255 and not done.stdout, f'refused: {" ".join(words)}', done


def shuffled_resume(scratch):
    log = ['--shuf', '--joblog', scratch / 'shuffled', '--resume', '--']
    run(*log, 'echo', ':::', *range(5))
    done = run(*log, 'echo', ':::', *range(8))
    yield sorted(done.stdout.split()) == [b'5', b'6', b'7'], '--shuf resumes by the text of commands', done
    done = run(*log, 'printf', ':::', *range(20))
    yield done.returncode == 255 and not done.stdout, 'and never by their numbers', done


def workdir(scratch):
    scratch = scratch.resolve()
    done = run('-k', '--workdir', 'new/{.}', '-n1', '--', 'sh', '-c', 'pwd -P; printenv PWD', ':::', 'a b.c',
               cwd=scratch)
    yield done.stdout.decode() == f'{scratch}/new/a b\n' * 2, '--workdir is created, entered and in PWD', done
    (scratch / 'new/tool').write_text('#!/bin/sh\necho "$1"\n')
    (scratch / 'new/tool').chmod(0o700)
    done = run('--wd', 'new', '--', './tool', ':::', 'a', cwd=scratch)
    yield done.stdout == b'a\n', 'a relative program is found there', done
    done = run('--wd', 'new/tool/x', '--', 'echo', ':::', 'a', cwd=scratch)
    yield done.returncode == 1 and b'--workdir new/tool/x' in done.stderr, 'one that cannot be made is named', done


def saved_lists(scratch):
    names = ['é', 'two words']
    text = ''.join(f'{name}\n' for name in names)
    same = {'with a byte-order mark': codecs.BOM_UTF8 + text.encode(),
            'with CR LF': text.replace('\n', '\r\n').encode(),
            'without a last newline': text.encode()[:-1]}
    for what, saved in same.items():
        (scratch / 'list').write_bytes(saved)
        done = run('-k', '--', 'printf', '%s;', '::::', scratch / 'list')
        yield done.stdout == 'é;two words;'.encode(), f'a list {what} is read as it is meant', done
    (scratch / 'list').write_bytes(text.encode('latin-1'))
    done = run('-k', '--', 'printf', '%s;', '::::', scratch / 'list')
    yield done.stdout == 'é;two words;'.encode('latin-1'), 'names in Latin-1 stay as they are', done
    (scratch / 'list').write_bytes(text.encode('utf-16'))
    done = run('-k', '--', 'printf', '%s;', '::::', scratch / 'list')
    yield done.stdout == 'é;two words;'.encode(), 'a list in UTF-16 with its mark is read as UTF-8', done
    for encoding in ('utf-16-le', 'utf-16-be'):
        (scratch / 'list').write_bytes(text.encode(encoding))
        done = run('--', 'echo', '::::', scratch / 'list')
        yield done.returncode == 255 and not done.stdout and b'NUL byte' in done.stderr, \
            f'a list in {encoding} without a mark is refused with its cause', done


def main():
    if 'between_hosts' in sys.argv:
        harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        if 'between_hosts' in sys.argv:
            tap.run(between_hosts(pathlib.Path(directory)))
            return tap.end()
        scratch = pathlib.Path(directory)
        tap.run(blocks(), mistakes(), no_input(), terminal(), tables(), jobs(scratch), saved_lists(scratch))
        tap.run(missing_columns(), braces_with_header(), gnu_options(), shuffled_resume(scratch), workdir(scratch))
        tap.run(spreadsheets(), unusable_tables(), table_from_open_pipe())
    return tap.end()


sys.exit(main())
