"""Structure of the project, as rules that a machine can hold:
layers include and link downwards only, the core does no I/O, the library shows exactly what PX_API marks and
keeps no mutable globals, and every public function says who may call it and since when.

    structure.py SOURCE_ROOT BUILD_ROOT      writes TAP"""

import collections
import graphlib
import hashlib
import json
import pathlib
import re
import subprocess
import sys

LAYERS = ['base', 'core', 'wire', 'net', 'module', 'store', 'device', 'exec', 'agent', 'snapshot', 'api']
LIBRARY = LAYERS
MAY_INCLUDE = {layer: set(LAYERS[:rank + 1]) for rank, layer in enumerate(LAYERS)}
MAY_INCLUDE['sim'] = {'base', 'core', 'sim'}
MAY_INCLUDE['tune'] = {'base', 'tune'}
MAY_INCLUDE['api'].add('tune')  # the library links only tune/confirm.c
# Layers of the programs, above the library. Each part of commands/ includes itself and the parts before it.
COMMAND_PARTS = ['support', 'template', 'protocol', 'host', 'policy', 'input', 'files', 'cc']
PROGRAMS_MAY_INCLUDE = {'cli': [*LAYERS, 'cli']}
for part in [*COMMAND_PARTS, 'worker', 'migration', 'client']:
    lower = COMMAND_PARTS[:COMMAND_PARTS.index(part)] if part in COMMAND_PARTS else COMMAND_PARTS
    PROGRAMS_MAY_INCLUDE[f'commands/{part}'] = [*LAYERS, 'cli', *(f'commands/{name}' for name in [*lower, part])]

# All that the core may have: computing, and memory.
CORE_BASE_HEADERS = {'assert', 'duration', 'error', 'prng', 'heap', 'map', 'list', 'number'}
CORE_SYSTEM_HEADERS = {'assert.h', 'inttypes.h', 'limits.h', 'stdalign.h', 'stdarg.h', 'stdbool.h',
                       'stddef.h', 'stdint.h', 'stdio.h', 'stdlib.h', 'string.h'}
CORE_SYMBOLS = {'malloc', 'calloc', 'realloc', 'free', 'abort', 'qsort', 'bsearch',
                'memcpy', 'memmove', 'memset', 'memcmp', 'memchr', 'strlen', 'strnlen', 'strcmp',
                'strncmp', 'strchr', 'strspn', 'strcspn', 'snprintf', 'vsnprintf', '__assert_fail', '__stack_chk_fail',
                '_GLOBAL_OFFSET_TABLE_',
                '__divti3', '__udivti3'}  # the compiler's own division of 128 bits
# The file model of commands may also compare strings and set errno, and use these parts of the project.
MODEL_SYMBOLS = CORE_SYMBOLS | {'__errno_location', 'fnmatch', 'memmem', 'stpcpy', 'strchrnul', 'strcpy', 'strdup',
                                'strrchr', 'strstr'}
MODEL_FUNCTIONS = re.compile(r'(acl|listing|record|table|text)_\w+|block_(add|next)|file_state_(holds|key|of)'
                             r'|path_parent|permissions_(chown|inherit|read)|pxi_(assert\w*|checksum|format)')
FORTIFIED = re.compile(r'^__(\w+)_chk$')

# Calls that a library must leave to its host: to print, exit, read or change its environment and signals.
# Only px_main () and px_start (), which act for a program's main, and the program that hosts an executor do some of it.
HOST_SYMBOLS = {'printf', 'vprintf', 'puts', 'putchar', 'perror', 'exit', '_exit', 'quick_exit', 'getenv',
                'secure_getenv', 'setenv', 'putenv', 'unsetenv', 'signal', 'sigaction', 'sleep',
                'usleep', 'nanosleep', 'system', 'popen', 'fork', 'chdir', 'setlocale', 'atexit',
                'srand', 'rand', 'random', 'gethostbyname', 'strtok', 'strerror_l'}
HOST_ALLOWED = {
    # (layer, object): symbols
    ('api', 'fault.c.o'): {'sigaction'},
    ('api', 'loop_setup.c.o'): {'sigaction', 'secure_getenv'},  # overflows of the stacks of loops, OMP_STACKSIZE
    ('api', 'main.c.o'): {'signal', 'exit', '_exit', 'printf', 'puts', 'fork'},
    ('api', 'main_settings.c.o'): {'printf', 'puts', 'secure_getenv'},  # --px-help, PX_OPTIONS
    ('api', 'start.c.o'): {'exit'},
    ('api', 'try.c.o'): {'getenv', 'setenv', 'signal', 'printf', 'puts', 'putchar'},  # a part of px_main ()
    # Where the user's files are, and only if the application names a cluster, or takes programs of other peers.
    ('store', 'cluster.c.o'): {'getenv'}, ('store', 'locator.c.o'): {'getenv'}, ('store', 'budget.c.o'): {'getenv'},
    ('store', 'profile_files.c.o'): {'getenv'},  # only if the application asks for the user's profiles
    ('api', 'tuning_channel.c.o'): {'secure_getenv'},  # whether peer-tune has started this process
    ('agent', 'monitor_sampler.c.o'): {'secure_getenv'},  # whether peer-bench has
    ('base', 'capacity.c.o'): {'getenv'},  # the GPUs and the Slurm allocation that this process was given
    ('base', 'affinity.c.o'): {'getenv'},  # whether OpenMP pins threads
    ('base', 'fixed.c.o'): {'secure_getenv'},  # what a test has fixed
    ('base', 'findings.c.o'): {'secure_getenv'},  # whether --px-try has started this process
    ('base', 'compat.c.o'): {'strerror_l'},  # with the C locale
    ('exec', 'guard.c.o'): {'_exit'},  # a child that a task has forked
    ('exec', 'purity_runs.c.o'): {'_exit'},  # an executor whose task must not go on
    ('exec', 'purity_hooks.c.o'): {'fork'},  # in place of a task's vfork ()
    ('exec', 'purity_answers.c.o'): {'getenv'}, ('exec', 'purity_calls.c.o'): {'setlocale'},  # as below
    ('exec', 'purity_changes.c.o'): {'getenv'}, ('exec', 'purity_record.c.o'): {'getenv', 'setlocale'},  # as below
    ('exec', 'purity_settings.c.o'): {'getenv', 'setenv', 'unsetenv', 'setlocale'},  # those that tasks use
    ('snapshot', 'trial.c.o'): {'_exit', 'sigaction'},  # the child that tries a chunk
    ('snapshot', 'scan.c.o'): {'_exit', 'sigaction'},  # the child that holds a snapshot
    ('base', 'delay.c.o'): {'secure_getenv', 'nanosleep'},  # only in test builds
}

GLOBALS_ALLOWED = {
    ('api', 'loop.c.o'),  # the threads of parallel loops
    ('api', 'loop_setup.c.o'), ('snapshot', 'slot.c.o'), ('snapshot', 'item_stack.c.o'),  # their numbers and stacks
    ('module', 'scratch.c.o'),  # the libraries that are scratch in all loops and tasks
    ('module', 'variables_heap.c.o'),  # the chunks that it has taken out of use
    ('exec', 'purity_hooks.c.o'),  # the functions that the linker's tables led to before
    ('exec', 'purity_changes.c.o'),  # uses by threads that belong to no pool
    ('exec', 'purity_threads.c.o'),  # the pool that all threads of an executor work for
    ('exec', 'purity_files.c.o'),  # where an executor has the files of --px-with
    ('exec', 'purity_settings.c.o'),  # which jobs rely on the locale and the time zone of the process
    ('snapshot', 'nest.c.o'),  # whether the program has opted in to nested loops
    ('snapshot', 'openmp.c.o'),  # the process that has OpenMP's threads
    ('snapshot', 'overlap.c.o'),  # the loops of other threads, whose outputs may overlap
    ('base', 'secrets.c.o'),  # what no snapshot of the process may contain
    ('api', 'start.c.o'),  # the default peer
    ('base', 'affinity.c.o'),  # the CPUs at the start of the process
    ('base', 'fixed.c.o'),  # what a test has fixed
    ('base', 'delay.c.o'),  # only in test builds
}

# Thread-local words of the library, each with its reason in the file that has it.
THREAD_LOCALS_ALLOWED = {'exec'}

TAGS = ['Units', 'Ownership', 'Errors', 'Threads', 'Since']
HEADER_LINES_MAX = 330
LINE_COLUMNS_MAX = 120  # the formatter keeps code to 100; tables with comments may be wider


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def sources(root, *suffixes):
    return sorted(path for path in root.rglob('*') if path.suffix in suffixes)


def read(path):
    return path.read_text(encoding='utf-8')


def includes(path):
    for number, line in enumerate(read(path).splitlines(), 1):
        match = re.match(r'\s*#\s*include\s*([<"])([^>"]+)[>"]', line)
        if match:
            yield number, match[1], match[2]


class Project:
    def __init__(self, source, build):
        self.source = source
        self.build = build
        self.headers = sorted((source / 'include' / 'peerexec').glob('*.h'))
        self.api = self.declared()

    def declared(self):
        """name -> (file, text before it since the last declaration)"""
        found = {}
        for path in self.headers:
            text, end = read(path), 0
            for match in re.finditer(r'^PX_API\s[^;(]*?\b(px_\w+)\s*\(', text, re.M):
                found[match[1]] = (path.name, text[end:match.start()])
                end = match.end()
        return found

    def layer_files(self, layer):
        return sources(self.source / 'src' / layer, '.c', '.h')

    def archive(self, layer):
        path = self.build / 'src' / layer / ('libpx%s.a' % layer)
        return path if path.exists() else None

    def shared(self):
        return self.build / 'src' / 'libpeerexec.so'

    def where(self, path, number=None):
        name = str(path.relative_to(self.source))
        return name if number is None else '%s:%d' % (name, number)


def layers_include_downwards(project):
    for layer, allowed in MAY_INCLUDE.items():
        for path in project.layer_files(layer):
            for number, kind, name in includes(path):
                if kind == '<':
                    continue
                if '/' not in name:
                    if not name.endswith('.pb-c.h'):
                        yield '%s includes "%s" without its layer' % (project.where(path, number), name)
                elif name.split('/')[0] not in allowed:
                    yield '%s: %s may not include "%s"' % (project.where(path, number), layer, name)


def layers_of_programs_include_downwards(project):
    for path in project.layer_files('cli') + project.layer_files('commands'):
        layer = '/'.join(path.parent.relative_to(project.source / 'src').parts[:2])
        allowed = tuple(f'{name}/' for name in PROGRAMS_MAY_INCLUDE.get(layer, []))
        for number, kind, name in includes(path):
            if kind == '"' and not name.startswith(allowed):
                yield '%s: %s may not include "%s"' % (project.where(path, number), layer, name)


def the_client_of_commands_has_no_cycle(project):
    """A file depends on the modules whose headers it includes, and whose functions or variables it names."""
    paths = project.layer_files('commands/client')
    code = {path: re.sub(r'/\*.*?\*/', '', read(path), flags=re.S) for path in paths if path.suffix == '.c'}
    definition = re.compile(r'^(?!static|typedef|enum)\w[\w *]*[ *](\w+)(?: \(|;| =)', re.M)
    owners = {name: path for path, text in code.items() for name in definition.findall(text)}
    graph = {path: {project.source / 'src' / name for _, kind, name in includes(path) if kind == '"'} for path in paths}
    for path, text in code.items():
        graph[path] |= {owners[name] for name in re.findall(r'\w+', text) if name in owners} - {path}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        yield ' uses '.join(path.name for path in reversed(error.args[1]))


def rivals_know_nothing_of_the_core(project):
    for path in sources(project.source / 'src' / 'sim' / 'rivals', '.c', '.h'):
        for number, kind, name in includes(path):
            if kind == '"' and not name.startswith(('base/', 'sim/rivals/')):
                yield '%s includes "%s"' % (project.where(path, number), name)


def core_includes_only_what_computes(project):
    for path in project.layer_files('core'):
        for number, kind, name in includes(path):
            if kind == '<':
                if name not in CORE_SYSTEM_HEADERS and not name.startswith('peerexec/'):
                    yield '%s includes <%s>' % (project.where(path, number), name)
            elif name.startswith('base/') and name[5:-2] not in CORE_BASE_HEADERS:
                yield '%s includes "%s"' % (project.where(path, number), name)


# Public headers that need others, which define their subject.
PUBLIC_HEADERS_NEED = {'errno.h': {'errno.h'}, 'catch.h': {'cstdlib', 'cxxabi.h', 'exception', 'typeinfo'},
                       'typed_values.h': {'new'}}


def public_headers_include_only_each_other(project):
    for path in project.headers:
        allowed = {'stddef.h', 'stdint.h'} | PUBLIC_HEADERS_NEED.get(path.name, set())
        for number, kind, name in includes(path):
            if not name.startswith('peerexec/') and name not in allowed:
                yield '%s includes %s' % (project.where(path, number), name)


def examples_use_the_public_interface_only(project):
    internal = set(MAY_INCLUDE)
    for path in sources(project.source / 'examples', '.c', '.h', '.cpp'):
        for number, kind, name in includes(path):
            if kind == '"' and name.split('/')[0] in internal and '/' in name:
                yield '%s includes "%s"' % (project.where(path, number), name)


def symbols(archive, *options):
    """(object, name, type) of each symbol of an archive"""
    for line in run('nm', '-A', *options, str(archive)).splitlines():
        match = re.match(r'.*?:([^:]+):\s*[0-9a-f]*\s+(\w)\s+(\S+)$', line)
        if match:
            yield match[1].split('/')[-1], match[3], match[2]  # thin archives name paths


def plain(name):
    """The function behind a fortified or versioned name."""
    name = name.split('@')[0]
    match = FORTIFIED.match(name)
    return match[1] if match else name


def layer_of(name):
    """Return the layer of a file, given by its path below src/. Each part of commands/ is a layer."""
    return '/'.join(name.parts[:2 if name.parts[0] == 'commands' else 1])


def layers_link_downwards(project):
    """A public header or an extern declaration reaches a higher layer without an include that names that layer."""
    root, files = project.source / 'src', {}
    for entry in json.loads(read(project.build / 'compile_commands.json')):
        path, built = ((project.build / entry[key]).resolve() for key in ('file', 'output'))
        if path.is_relative_to(root) and entry['output'].startswith(('src/', 'tools/')) and built.exists():
            files[str(built)] = path.relative_to(root)
    owners, uses = collections.defaultdict(set), set()
    for line in run('nm', '-A', '--portability', '--extern-only', *files).splitlines():
        built, name, kind = re.match(r'(.*): (\S+) (\S)', line).groups()
        if kind in 'Uvw':
            uses.add((files[built], name))
        else:
            owners[name].add(layer_of(files[built]))
    allowed = MAY_INCLUDE | PROGRAMS_MAY_INCLUDE
    for file, name in sorted(uses):
        if name in owners and owners[name].isdisjoint(allowed[layer_of(file)]):
            yield 'src/%s: %s may not use %s of %s' % (file, layer_of(file), name, min(owners[name]))


def core_needs_only_memory_and_computing(project):
    core, base = project.archive('core'), project.archive('base')
    if not core:
        return
    defined = {name for _, name, _ in symbols(core, '--defined-only')}
    pure = {name + '.c.o' for name in CORE_BASE_HEADERS}
    defined |= {name for member, name, _ in symbols(base, '--defined-only') if member in pure}
    for member, name, _ in symbols(core, '--undefined-only'):
        if name not in defined and plain(name) not in CORE_SYMBOLS and name not in CORE_SYMBOLS:
            yield 'core/%s needs %s' % (member[:-2], name)


def the_file_model_needs_only_memory_and_computing(project):
    objects = sorted(project.build.glob('tools/px_command.so.p/*_worker_model_*.c.o'))
    if not objects and (project.build / 'tools/px_command.so').exists():
        yield 'px_command.so has no objects of worker/model'
    defined = {name for path in objects for name in run('nm', '--defined-only', str(path)).split()}
    for path in objects:
        for name in re.findall(r' U (\S+)', run('nm', '--undefined-only', str(path))):
            if name not in defined and not {name, plain(name)} & MODEL_SYMBOLS and not MODEL_FUNCTIONS.fullmatch(name):
                yield 'worker/model/%s needs %s' % (path.name.split('_model_')[1][:-2], name)


def library_leaves_its_host_alone(project):
    for layer in LIBRARY:
        archive = project.archive(layer)
        if not archive:
            continue
        for member, name, _ in symbols(archive, '--undefined-only'):
            if plain(name) in HOST_SYMBOLS and \
                    plain(name) not in HOST_ALLOWED.get((layer, member), set()):
                yield '%s/%s calls %s' % (layer, member[:-2], plain(name))


def static_thread_locals_have_one_model(project):
    """If gcc -O0 chooses the model of one of them, gold gives the others wrong addresses."""
    for layer in 'base', 'net', 'module', 'store', 'exec', 'agent', 'snapshot', 'api':
        for path in sorted((project.source / 'src' / layer).glob('*.c')):
            for number, line in enumerate(read(path).splitlines(), 1):
                if 'static _Thread_local' in line and '"initial-exec"' not in line:
                    yield '%s needs the TLS model initial-exec' % project.where(path, number)


def library_has_no_mutable_globals(project):
    for layer in LIBRARY:
        archive = project.archive(layer)
        if not archive:
            continue
        member = ''
        for line in run('objdump', '-t', str(archive)).splitlines():
            match = re.match(r'(\S+\.o):\s+file format', line)
            if match:
                member = match[1].split('/')[-1]
            match = re.match(r'[0-9a-f]+ .{6}[O ] (\S+)\s+[0-9a-f]+ (?:\.hidden )?(\S+)$', line)
            if not match:
                continue
            section, name = match[1], match[2]
            if section == name or (layer, member) in GLOBALS_ALLOWED:
                continue
            if section.startswith(('.tbss', '.tdata')):
                if layer not in THREAD_LOCALS_ALLOWED:
                    yield '%s/%s: %s is thread-local' % (layer, member[:-2], name)
            elif section.startswith(('.data', '.bss', '*COM*')) and \
                    not section.startswith('.data.rel.ro'):
                yield '%s/%s: %s can be written' % (layer, member[:-2], name)


def library_shows_what_px_api_marks(project):
    shown = set()
    for line in run('nm', '-D', '--defined-only', str(project.shared())).splitlines():
        shown.add(line.split()[-1].split('@')[0])
    variables = set()
    for path in project.headers:
        variables |= set(re.findall(r'^extern PX_API __thread .*\b(px_\w+);', read(path), re.M))
    for name in sorted(shown - variables - set(project.api)):
        yield '%s is exported, but no public header marks it PX_API' % name
    for name in sorted(set(project.api) - shown):
        yield '%s is declared in %s, but not exported' % (name, project.api[name][0])


def peerd_has_no_second_library(project):
    """Modules in it would call the functions of that one, and its peer those of the first."""
    peerd = project.build / 'tools/peerd'
    if not peerd.exists():
        return
    of_tasks = {name for _, name, _ in symbols(project.archive('exec'), '--defined-only') if name.startswith('px_')}
    for line in run('nm', '-D', '--defined-only', str(peerd)).splitlines():
        if line.split()[-1] in of_tasks:
            yield '%s is defined in peerd: a file of src that it uses needs tasks' % line.split()[-1]


def the_module_of_loops_loads_with_glibc_2_28(project):
    """The library ships it to hosts of other distributions. glibc keeps each function's first version."""
    module = project.build / 'src/snapshot/px_loop.so'
    if not module.exists():
        return
    libc = re.search(r'libc\.so\.6 => (\S+)', run('ldd', str(project.shared())))[1]
    old = {name for name, minor in re.findall(r' (\w+)@+GLIBC_2\.(\d+)', run('nm', '-D', '--defined-only', libc))
           if int(minor) <= 28}
    for name in re.findall(r' U (\S+)', run('nm', '-D', '--undefined-only', str(module))):
        if name not in old and name not in project.api:
            yield 'px_loop.so needs %s, which has a version or is missing from glibc 2.28' % name


def internal_functions_have_the_prefix(project):
    for layer in LIBRARY:
        archive = project.archive(layer)
        if not archive:
            continue
        for member, name, kind in symbols(archive, '--defined-only', '--extern-only'):
            if not name.startswith(('px_', 'pxi_')) and 'pb-c' not in member:
                yield '%s/%s defines %s' % (layer, member[:-2], name)


def public_functions_say_who_may_call_them(project):
    for name, (file, before) in project.api.items():
        comments = re.findall(r'/\*\*(.*?)\*/', before, re.S)
        if not comments:
            yield '%s: %s has no comment of its own' % (file, name)
            continue
        tags = re.findall(r'^\s*\*\s+(%s):' % '|'.join(TAGS), comments[-1], re.M)
        if 'Threads' not in tags or 'Since' not in tags:
            yield '%s: the comment of %s lacks Threads: or Since:' % (file, name)
        if [tag for tag in TAGS if tag in tags] != tags:
            yield '%s: the tags of %s are not in the order %s' % (file, name, ', '.join(TAGS))


def public_headers_are_short(project):
    for path in project.headers:
        n_lines = len(read(path).splitlines())
        if n_lines > HEADER_LINES_MAX:
            yield '%s has %d lines' % (project.where(path), n_lines)


def the_version_is_the_same_everywhere(project):
    version = re.search(r"^  version: '(.*)',", read(project.source / 'meson.build'), re.M)[1]
    header = read(project.source / 'include/peerexec/version.h')
    numbers = '.'.join(re.findall(r'define PX_VERSION_(?:MAJOR|MINOR|PATCH) (\d+)', header))
    text = re.search('define PX_VERSION_TEXT "(.*)"', header)[1]
    package = re.match(r'peerexec \((.*?)\)', read(project.source / 'packaging/debian/changelog'))[1]
    if {numbers, text, package} != {version}:
        yield 'meson.build says %s, version.h %s and %s, the changelog %s' % (version, numbers, text, package)


# Update the digest when the messages change. If a release has the recorded version, raise PXI_WIRE_VERSION first.
WIRE_VERSION, WIRE_DIGEST = 2, 'c95b44416b580b2e'


def changed_messages_have_a_new_version(project):
    """Peers of one protocol version must agree on all messages. Comments and white space do not count."""
    text = ''.join(read(project.source / name) for name in ('src/wire/peerexec.proto', 'src/core/message.h'))
    words = re.findall(r'\w+|[^\s\\]', re.sub(r'/\*.*?\*/|//[^\n]*', ' ', text, flags=re.DOTALL))
    digest = hashlib.sha256(' '.join(words).encode()).hexdigest()[:16]
    version = int(re.search(r'PXI_WIRE_VERSION = (\d+)', read(project.source / 'src/wire/version.h'))[1])
    if (version, digest) != (WIRE_VERSION, WIRE_DIGEST):
        yield (f'the messages or their version have changed: if a release has version {WIRE_VERSION}, raise '
               f'PXI_WIRE_VERSION in src/wire/version.h; then record the version and {digest!r} in {__file__}')


FOLDERS = ['include', 'src', 'tools', 'examples', 'bench', 'packaging', 'tests']


def ours(project):
    for folder in FOLDERS:
        yield from sources(project.source / folder, '.c', '.h', '.cpp', '.hpp', '.proto', '.py', '.sh')


def lines_fit_and_nothing_is_left_to_do(project):
    for path in ours(project):
        for number, line in enumerate(read(path).splitlines(), 1):
            if len(line) > LINE_COLUMNS_MAX:
                yield '%s has %d columns' % (project.where(path, number), len(line))
            if re.search(r'\b(TODO|FIXME|X{3}|HACK)\b', line) and path.name != 'structure.py':
                yield '%s: %s' % (project.where(path, number), line.strip())


# "Who asks ..." or "Its time ..." have to be read twice: a comment names the thing, or says what a function does.
PUZZLING = re.compile(r'(?:/\*+|//|"""|^\s*#) *(Who|Whoever|Whose|What|Whatever|Of|Its)\b')


def comments_begin_with_a_noun_or_a_verb(project):
    lists = [path for folder in FOLDERS for path in sorted((project.source / folder).rglob('meson.build'))]
    for path in [*ours(project), *lists]:
        if 'released' in path.parts:
            continue
        for number, line in enumerate(read(path).splitlines(), 1):
            if found := PUZZLING.search(line):
                yield '%s begins a comment with "%s"' % (project.where(path, number), found[1])


def files_open_with_what_they_decide(project):
    for layer in MAY_INCLUDE:
        for path in project.layer_files(layer):
            if not read(path).startswith('/*'):
                yield '%s has no head comment' % project.where(path)


# A jump of the wall clock changes nothing that runs: it is read once, when a peer starts, for its incarnation.
WALL_CLOCK = re.compile(r'\b(CLOCK_REALTIME|pxi_clock_unix_ns|gettimeofday|timespec_get|localtime|gmtime)\b'
                        r'|\btime \((NULL|0|&)')
WALL_CLOCK_ALLOWED = {'src/store/rendezvous.c',  # the age of files that other hosts have written
                      'src/store/budget.c', 'src/store/eviction.c',  # the age of cached files
                      'src/exec/purity/files.c', 'src/exec/purity/changes.c',  # whether a timestamp can be trusted
                      'src/exec/purity/hooked.h', 'src/exec/purity/settings.c',  # the time zone of tasks
                      'src/base/clock.c', 'src/base/clock.h', 'src/agent/open.c',
                      'src/agent/description.c', 'src/wire/description.c',  # dates that monitors show
                      'src/snapshot/trial.c',  # the system calls that items may make
                      'src/api/tuning/self.c',  # the date of a profile
                      'src/snapshot/origin.c', 'src/snapshot/sandbox/emulate.c',  # the date that items of loops read
                      'src/agent/failover/starts.c', 'src/agent/failover/periodic.c',
                      'src/api/job.c'}  # a start time that people have set


def the_wall_clock_decides_nothing(project):
    for layer in MAY_INCLUDE:
        for path in project.layer_files(layer):
            if project.where(path) in WALL_CLOCK_ALLOWED:
                continue
            for number, line in enumerate(read(path).splitlines(), 1):
                if WALL_CLOCK.search(line):
                    yield '%s reads the wall clock' % project.where(path, number)


def tools_stay_in_the_locale_of_c(project):
    """They write JSON, and read numbers from options and files: with a comma in them neither would work."""
    for folder in ('src/cli', 'src/commands', 'tools', 'bench', 'examples'):
        for path in sources(project.source / folder, '.c', '.h'):
            for number, line in enumerate(read(path).splitlines(), 1):
                if re.search(r'\b(setlocale|uselocale)\b', line):
                    yield '%s takes a locale' % project.where(path, number)


def files_are_locked_by_one_function(project):
    """pxi_file_lock () tells a lock that is busy from a file system without locks, where a retry would never end."""
    for folder in ('src', 'tools'):
        for path in sources(project.source / folder, '.c', '.h'):
            if re.search(r'\b(flock|lockf) \([^)]', read(path)) and project.where(path) != 'src/base/file.c':
                yield '%s does not use pxi_file_lock ()' % project.where(path)


DETACH_ALLOWED = {'src/commands/client/queue.c'}  # it holds a lock that the thread needs before it can end


def threads_start_detached(project):
    """glibc's pthread_detach () can crash if the thread ends during the call."""
    for directory in ('src', 'tools'):
        for path in sources(project.source / directory, '.c', '.h'):
            if re.search(r'\bpthread_detach \([^)]', read(path)) and project.where(path) not in DETACH_ALLOWED:
                yield '%s detaches a running thread: pass NULL to pxi_background_start ()' % project.where(path)


POLLING = re.compile(r'\b(poll(_until)? \(NULL|(u|nano)?sleep \([^)]|pxi_backoff_ns|\w*(LOOK|POLL|TICK)_\w*[MN]S\b)')


def polling_has_a_documented_reason(project):
    """A wait blocks on its event. The core has no clock, and its timers are part of the protocol."""
    listed = read(project.source / 'docs/design/waiting.md').split('## What is periodic')[1]
    for path in sources(project.source / 'src', '.c') + sources(project.source / 'tools', '.c'):
        name = project.where(path).removeprefix('src/')
        is_listed = f'`{name}`' in listed or f'`{name.removesuffix(path.name)}`' in listed
        if not is_listed and not name.startswith(('core/', 'sim/')) and POLLING.search(read(path)):
            yield '%s sleeps or polls: block on the event, or give the reason in docs/design/waiting.md' % name


CHECKS = [
    layers_include_downwards, layers_of_programs_include_downwards, the_client_of_commands_has_no_cycle,
    layers_link_downwards, polling_has_a_documented_reason, threads_start_detached,
    rivals_know_nothing_of_the_core, core_includes_only_what_computes,
    public_headers_include_only_each_other, examples_use_the_public_interface_only,
    public_functions_say_who_may_call_them, public_headers_are_short, the_version_is_the_same_everywhere,
    changed_messages_have_a_new_version,
    lines_fit_and_nothing_is_left_to_do, comments_begin_with_a_noun_or_a_verb, files_open_with_what_they_decide,
    the_wall_clock_decides_nothing, tools_stay_in_the_locale_of_c, files_are_locked_by_one_function,
    the_file_model_needs_only_memory_and_computing,
    core_needs_only_memory_and_computing, library_leaves_its_host_alone,
    static_thread_locals_have_one_model,
    library_has_no_mutable_globals, library_shows_what_px_api_marks,
    internal_functions_have_the_prefix, peerd_has_no_second_library, the_module_of_loops_loads_with_glibc_2_28,
]


def main():
    project = Project(pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2]).resolve())
    print('1..%d' % len(CHECKS))
    n_failed = 0
    for number, check in enumerate(CHECKS, 1):
        faults = list(check(project))
        n_failed += bool(faults)
        print('%s %d - %s' % ('not ok' if faults else 'ok', number, check.__name__))
        for fault in faults:
            print('# ' + fault)
    return 1 if n_failed else 0


sys.exit(main())
