"""The driver protocol of `peer-run --driver`, as docs/reference/driver.md specifies it."""

import struct

VERSION = 1
HELLO, REQUEST, CANCEL, FETCH, REPORT, END, NAME = range(1, 8)
COMPLETION, ERRORS, HOSTS, WARNING, WAITING = range(16, 21)
FILES, RUNNING = 22, 23
ONCE, LOCAL, HAS_PRIORITY, HAS_CALL = 1, 2, 4, 8
SUCCEEDED, FAILED, TIMED_OUT, CANCELLED, UNPLACED, LOST, UNCOMMITTED, REFUSED = range(8)
IS_OBSERVED, IS_HERE = 1, 2
READ, LOOKED_UP, LISTED, CREATED, APPENDED = range(1, 6)

HEADER = struct.Struct('<IIQ')  # the size of the body, the kind, the id
REQUEST_HEAD = struct.Struct('<IIQiHH')  # CPUs, GPUs, memory, priority, flags, and the size of the constraint
CALL_HEAD = struct.Struct('<II')        # the kind, and the size of the name and the paths
# The status, the errno of a failed commit, whether that commit has changed files, and the size of the reason.
COMPLETION_HEAD = struct.Struct('<I8xiII56x')
HOSTS_BODY = struct.Struct('<III')  # slots, hosts, and whether the initial search is over
REPORT_HEAD = struct.Struct('<7Q')  # known, done, failed, is_total; a call's run time, CPU time and peak memory
FILES_HEAD = struct.Struct('<I')    # IS_OBSERVED and IS_HERE
ACCESS = struct.Struct('<IIQQqq')   # the kind; the mode, inode, size, mtime and ctime. A path and a NUL byte follow
NO_OPTIONS = bytes(REQUEST_HEAD.size)
ONLY_CALL = REQUEST_HEAD.pack(0, 0, 0, 0, HAS_CALL, 0)
