"""A driver of version 1 of the protocol, as in release 0.5.0. Its arguments are options of peer-run."""
import socket
import struct
import subprocess
import sys

HELLO, REQUEST, CANCEL, REPORT, END, COMPLETION, ERRORS, HOSTS = 1, 2, 3, 5, 6, 16, 17, 18
ONCE, LOCAL, HAS_PRIORITY, HAS_PATHS = 1, 2, 4, 8


def send(kind, number, body=b''):
    ours.sendall(struct.pack('<IIQ', len(body), kind, number) + body)


def request(number, script, cpus=0, memory=0, priority=0, flags=0, need=b'', more=b''):
    send(REQUEST, number, struct.pack('<IIQiHH', cpus, 0, memory, priority, flags, len(need)) + need + more + script)


ours, theirs = socket.socketpair()
command = ['peer-run', *sys.argv[1:], '--driver', str(theirs.fileno()), '--', 'sh', '-c']
with subprocess.Popen(command, pass_fds=[theirs.fileno()]):
    theirs.close()
    send(HELLO, 1)
    request(1, b'cat b.log; echo made >made', cpus=1, memory=1 << 20, need=b'slots>=1')
    request(2, b'echo wrong >&2; exit 3', priority=5, flags=ONCE | HAS_PRIORITY)
    request(3, b'echo local', flags=LOCAL)
    request(4, b'echo named', flags=HAS_PATHS, more=struct.pack('<II', 1, 5) + b'name\0')
    request(5, b'exec tail -f /dev/null')
    send(CANCEL, 5)
    send(REPORT, 0, struct.pack('<7Q', 5, 0, 0, 1, 0, 0, 0) + b'job\0\0\0')
    send(END, 0)
    replies, lines, errors, has_hosts = ours.makefile('rb'), {}, {}, False
    while header := replies.read(16):
        size, kind, number = struct.unpack('<IIQ', header)
        body = replies.read(size)
        if kind == HELLO:
            print('version', number)
        elif kind == HOSTS:
            has_hosts = size == 12
        elif kind == ERRORS:
            errors[number] = errors.get(number, b'') + body
        elif kind == COMPLETION:
            status, code, reason_size = struct.unpack_from('<Ii12xI', body)
            lines[number] = (status,) if number == 5 else (status, code, body[80 + reason_size:], errors.get(number))
for number in sorted(lines):
    print(number, *lines[number])
print(has_hosts, open('made').read().strip())
