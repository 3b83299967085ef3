"""Worlds that once were wrong, reduced to what matters. commands.py plays them before those that it draws."""

PEER = {'slots': 3, 'home': 'there', 'locale': {}, 'uid': 0, 'limits': [64, 65]}
FILES = [('a', 'file', 0o600, 9), ('b', 'file', 0o644, 9), ('c', 'file', 0o644, 9), ('e', 'file', 0o644, 9)]


def world(*steps, uid=0, peers=(PEER,)):
    return {'locale': {}, 'uid': uid, 'peers': peers, 'files': FILES, 'has_neighbour': False, 'steps': steps}


def serial(first, *later, options=('--not-here',)):
    """The first script is slow, so that the later ones see the tree as it was before. Nothing fails if they do not."""
    return {'order': 'serial', 'options': ['-j', '1', *options], 'fault': None, 'has_ledger': '--retries' in options,
            'form': 'file', 'scripts': [f'sleep 0.2; {first}', *later]}


def overtaken(slow, change, **more):
    """The change is committed while the other command sleeps."""
    return world({'order': 'transactions', 'options': ['--not-here'], 'fault': None, 'has_ledger': True,
                  'form': 'file', 'scripts': [f'sleep 0.5; {change}', slow]}, **more)


def worker(*calls):
    return {'order': 'transactions', 'options': ['--not-here'], 'fault': None, 'has_ledger': True, 'form': 'worker',
            'requests': [[call, '.', '.'] for call in calls * (24 // len(calls))]}


PINNED = {
    'a file that is overwritten or appended to may have been removed': world(
        serial('rm a b c', 'echo x > a', 'true >> b', "act 'use(0,A,O_WRONLY|O_APPEND);write(H[0],b\"x\")' c c")),
    'a file that is overwritten may have got another mode or link': world(
        serial('chmod 755 a; ln b twin; install c new', 'echo x > a; stat -c %a a', 'echo x > b; stat -c %h b',
               'echo x > new; stat -c %a new')),
    'a failure that comes from stale files is a conflict, and no fault of the host': world(
        serial('echo x > new', *['cat new'] * 4, options=())),
    'each of the --retries leaves its files': world(
        serial('true', *(f'echo >> n{n}; test $(wc -l < n{n}) = 3' for n in range(4)), options=('--retries', '3'))),
    'a persistent worker sees changes to files that it wrote and keeps open': world(
        worker('count(keep("shared/count",O_RDWR))'),
        worker('write(keep("shared/log",O_WRONLY|O_APPEND),b"{#}\\n")', 'read(keep("shared/log",O_RDONLY),999,0)')),
    'a persistent worker commits its stores into a file that stays mapped': world(
        worker('count_mapped("shared/fixed",1)', 'count_mapped("shared/fixed",9000)')),
    'the abort of a request does not fail the others of its batch': world(
        {**worker('0'), 'has_ledger': False,
         'requests': [['0' if n % 50 else 'use(0,A,O_RDWR);lockf(H[0],LOCK_EX)', 'a', 'a'] for n in range(1, 400)]}),
    'a command that names a missing program runs again after a conflict': world(
        serial('echo x > new', 'no-such-program; cat new')),
    'the time of a file stays with its other link': world(serial('ln a twin'), serial('touch -d @1000000000 a; rm a')),
    'hard links of a symbolic link are one file': world(
        serial('ln -s a one; ln -P one two'), serial("act 'rename(A,B);readlink(A)' one two"),
        serial('touch -h -d @1000000001 one; stat -c %Y two; rm one; stat -c %h two')),
    'a persistent worker sees its writes to an open file through another link': world(
        serial('true > a; ln a twin; ln b other'),
        worker('count(keep("a",O_RDWR));use(0,"twin",O_RDWR);count(H[0])'),
        worker('write(keep("b",O_WRONLY|O_APPEND),b"{#}")',
               'write(keep("b",O_WRONLY|O_APPEND),b"{#}");use(0,"other",O_RDONLY);read(H[0],999,0)')),
    'a read from an open file is validated, although the request then appends to it or closes it': world(
        worker('truncate("a",{#})',
               'read(keep("a",O_RDONLY),99,0);use(0,"a",O_WRONLY|O_APPEND)'),
        worker('truncate("b",{#})', 'read(keep("b",O_RDONLY),99,0)',
               'read(keep("b",O_RDONLY),99,0);os.close(KEPT.pop(("b",O_RDONLY)));access("c",R_OK)')),
    'fallocate () changes the time of a file that is large enough': world(serial('fallocate -l 1 a')),
    'a name with .so in it is no loaded code': world(
        serial('echo 0 > list.sorted'),
        worker('use(0,"list.sorted",O_RDWR);count(H[0])', 'read(keep("list.sorted",O_RDONLY),9,0)')),
    'a directory loses its search permission after names in it were used': world(
        serial('echo x > d/x; cat d/x d/x; chmod 0 d; cat d/x'), uid=1000),
    'a lookup in a directory that another command has made unsearchable is a conflict':
        overtaken('ls -d d; sleep 1; rm -f d/x', 'chmod 666 d', uid=1000),
    'a lookup in a directory that has become a symbolic link is a conflict':
        overtaken('ls -d d; sleep 1; cat d/fixed | cksum', 'rmdir d; ln -s shared d'),
    'a read below a directory that has become a symbolic link is a conflict':
        {**overtaken('exec 3< d/x; sleep 1; cksum <&3', 'mv d moved; ln -s moved d'),
         'files': [('d/x', 'file', 0o644, 5 << 20)]},
}
