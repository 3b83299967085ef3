"""Names in the documents exist: files, functions, tests, checkers of the simulator, mutants, constants and their
values, options and commands. What comments cite exists too: documents, and rules of the protocol. Numbers of
the manual are those of the code and of the measurements.

    documents.py SOURCE_ROOT BUILD_ROOT      writes TAP

Of most documents only what stands in `such quotes` is checked, and the names of tests and targets in commands; of
the documents about the source, every name."""

import json
import pathlib
import re
import shlex
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
import markdown_examples  # noqa: E402

FOLDERS = ('src', 'include', 'tools', 'bench', 'tests', 'examples', 'docs', 'packaging')
SOURCES = ('.c', '.h', '.hpp', '.py', '.sh', '.proto', '.build')
ABOUT_THE_SOURCE = ('src/README.md', 'docs/design/*.md', 'docs/protocol.md')
MS, SECOND, MIB, GIB, LIMITS = 10 ** 6, 10 ** 9, 1 << 20, 1 << 30, 'src/core/limits.h'
# page, its words with a place for the number, file and name of the constant, unit
CLAIMS = [
    ('README.md', 'declared dead after {} seconds', LIMITS, 'PXI_DETECT_NS', SECOND),
    ('README.md', 'at most {} MiB', LIMITS, 'PXI_SIZE_MAX_DEFAULT', MIB),
    ('docs/concepts/fault-tolerance.md', 'after {} s at most', LIMITS, 'PXI_DETECT_NS', SECOND),
    ('docs/concepts/fault-tolerance.md', 'is tried {} times', LIMITS, 'PXI_CRASHES_MAX', 1),
    ('docs/concepts/fault-tolerance.md', 'killed after {} s', 'src/agent/jobs.c', 'STOP_NS', SECOND),
    ('docs/concepts/fault-tolerance.md', 'waiting work within {} s', 'src/sim/sweep.c', 'IDLE_NS', SECOND),
    ('docs/guides/data.md', 'is limited to [{} MiB]', LIMITS, 'PXI_SIZE_MAX_DEFAULT', MIB),
    ('docs/reference/data.md', 'keeps up to {} GiB of resident results in memory', LIMITS, 'PXI_DATA_BYTES', GIB),
    ('docs/reference/data.md', 'at most {} results', LIMITS, 'PXI_DATA_MAX', 1),
    ('docs/reference/daemon.md', 'results of {} MiB at most', LIMITS, 'PXI_SIZE_MAX_DEFAULT', MIB),
    ('docs/protocol.md', 'all others up to {}', LIMITS, 'PXI_VIEW_MAX', 1),
    ('docs/guides/memoization.md', 'by default {} MiB', LIMITS, 'PXI_KNOWN_BYTES', MIB),
    ('docs/guides/memoization.md', 'by default {} GiB', 'src/api/peer.c', 'KEEP_SIZE', GIB),
    ('docs/reference/tasks.md', 'hangs for {} s', 'src/agent/recall.c', 'LATE_NS', SECOND),
    ('docs/reference/jobs.md', 'took {} ms or more', 'src/exec/keep.c', 'WORTH_NS', MS),
    ('docs/reference/jobs.md', 'up to {} KiB | in memory', LIMITS, 'PXI_OUTCOME_SMALL_BYTES', 1 << 10),
    ('docs/reference/jobs.md', 'on disk | {} GiB', LIMITS, 'PXI_OUTCOMES_BYTES', GIB),
    ('docs/reference/jobs.md', 'in memory | {} results', LIMITS, 'PXI_OUTCOMES_MAX', 1),
    ('docs/reference/jobs.md', 'keeps up to {} MiB', LIMITS, 'PXI_OUTCOMES_MEMORY_BYTES', MIB),
    ('docs/reference/tasks.md', 'up to {} names', 'src/base/best.h', 'PXI_BESTS_MAX', 1),
    ('docs/reference/tuning.md', 'begins at {}', 'src/api/peer.c', 'BRANCH_NUMBER', 1),
    ('docs/guides/long-jobs.md', 'together are limited to {} MiB', 'src/commands/protocol/detached.h',
     'DETACHED_SIZE_MAX', MIB),
    ('docs/reference/limits.md', 'other peers that one peer knows | {} |', LIMITS, 'PXI_VIEW_MAX', 1),
    ('docs/reference/limits.md', 'slots of one peer | {} |', LIMITS, 'PXI_SLOTS_MAX', 1),
    ('docs/reference/limits.md', 'devices of one peer | {} |', LIMITS, 'PXI_DEVICES_MAX', 1),
    ('docs/reference/limits.md', 'works on at once | {} |', LIMITS, 'PXI_JOBS_MAX', 1),
    ('docs/reference/limits.md', 'input of a task | {} MiB', LIMITS, 'PXI_SIZE_MAX_DEFAULT', MIB),
    ('docs/reference/limits.md', 'a subtask that crashes | {} |', LIMITS, 'PXI_CRASHES_MAX', 1),
    ('docs/reference/limits.md', 'replicas of a job | {} |', LIMITS, 'PXI_COPIES_MAX', 1),
    ('docs/reference/limits.md', 'for one job | {} results', LIMITS, 'PXI_FINISHED_MAX', 1),
    ('docs/reference/limits.md', 'of one peer own | {} |', LIMITS, 'PXI_DATA_MAX', 1),
    ('docs/reference/limits.md', 'declared dead. | {} s', LIMITS, 'PXI_DETECT_NS', SECOND),
    ('docs/reference/limits.md', 'results of detached commands | {} MiB', 'src/commands/protocol/detached.h',
     'DETACHED_SIZE_MAX', MIB),
]


class Project:
    def __init__(self, source, build):
        self.source = source
        self.documents = [source / 'README.md'] + sorted(path for folder in FOLDERS
                                                         for path in (source / folder).rglob('*.md'))
        self.sources = {path: path.read_text(encoding='utf-8') for folder in FOLDERS
                        for path in sorted((source / folder).rglob('*')) if path.suffix in SOURCES
                        and path.name != 'documents.py'}
        self.text = '\n'.join(self.sources.values())
        self.words = set(re.findall(r'\w+', self.text))
        tests = json.loads((build / 'meson-info/intro-tests.json').read_text())
        self.tests = {test['name'] for test in tests}
        self.tested_pages = {pathlib.Path(word).resolve() for test in tests for word in test['cmd']
                             if test['name'].startswith('cluster-manual-') and word.endswith('.md')}
        seeds = [test['cmd'][-1] for test in tests if test['name'].startswith('seeds')]
        ranges = [re.fullmatch(r'(\d+)\.\.(\d+)', word) for word in seeds]
        self.n_worlds = sum(int(found[2]) - int(found[1]) + 1 for found in ranges if found)
        self.is_plain = 'seeds 1..250' in self.tests  # builds with sanitizers play fewer
        self.suites = {suite.split(':')[-1] for test in tests for suite in test['suite']}
        targets = json.loads((build / 'meson-info/intro-targets.json').read_text())
        self.targets = {target['name'] for target in targets}
        self.built = {str(pathlib.Path(name).relative_to(build)) for target in targets for name in target['filename']
                      if name.startswith(str(build))}

    def quoted(self):
        """document, its text, and each `quote`"""
        for document in self.documents:
            text = re.sub(r'^```.*?^```', '', document.read_text(encoding='utf-8'), flags=re.S | re.M)
            for quote in re.findall(r'`([^`\n]+)`', text):
                yield document, quote

    def where(self, document):
        return str(document.relative_to(self.source))

    def read(self, *parts):
        return self.source.joinpath(*parts).read_text(encoding='utf-8')


def files_exist(project):
    for document, quote in project.quoted():
        for path in re.findall(r'(?<![\w./])(?:%s)/[\w./-]*\w' % '|'.join(FOLDERS), quote):
            if not (project.source / path).exists() and path not in project.built:
                yield f'{project.where(document)}: {path} is not there'


def links_lead_somewhere(project):
    """Also to a heading: page.md#what-it-says."""
    for document in project.documents:
        text = re.sub(r'^```.*?^```', '', document.read_text(encoding='utf-8'), flags=re.S | re.M)
        for path, heading in re.findall(r'\]\((?!https?:)([^)#\s]*)(?:#([^)\s]*))?\)', text):
            target = document.parent / path if path else document
            if not target.exists():
                yield f'{project.where(document)}: {path} is not there'
            elif heading and heading not in headings_of(target):
                yield f'{project.where(document)}: {path} has no heading #{heading}'


def headings_of(document):
    """As links name them."""
    found = re.findall(r'^#+ (.*)$', document.read_text(encoding='utf-8'), re.M)
    return {re.sub(r'[^\w -]', '', heading.lower()).replace(' ', '-') for heading in found}


def tests_exist(project):
    for document, quote in project.quoted():
        match = re.fullmatch(r'([a-z]+)\.([a-z0-9]+(?:_[a-z0-9]+){2,})', quote)
        if match and not re.search(r'Test \(%s, %s\b' % match.groups(), project.text):
            yield f'{project.where(document)}: no test {quote}'


def commands_exist(project):
    for document in project.documents:
        text = document.read_text(encoding='utf-8')
        for words in re.findall(r'meson test -C build([^`\n]*)', text):
            words = shlex.split(words)
            for word in words:
                suite = words[words.index(word) - 1] == '--suite' and word != words[0]
                if not word.startswith('-') and word not in (project.suites if suite else project.tests):
                    yield f'{project.where(document)}: no test "{word}"'
        for target in re.findall(r'ninja -C build ([a-z]+)', text):
            if target not in project.targets:
                yield f'{project.where(document)}: no target "{target}"'


def constants_exist(project):
    for document, quote in project.quoted():
        for name in re.findall(r'\b[A-Z][A-Z0-9]*_[A-Z0-9_]*[A-Z0-9]\b(?!=)', quote):
            if name not in project.words and f'_##{name}' not in project.text:
                yield f'{project.where(document)}: no {name}'


def constants_have_their_values(project):
    rows = re.findall(r'^\| `([^`]+)` \| `([^`]+)` \| `([^`]+)` \|$', project.read('tests/README.md'), re.M)
    if not rows:
        yield 'tests/README.md has no constants'
    for name, value, path in rows:
        if not re.search(r'(?<!\w)%s\b[ \\\n=(]+%s\b' % (re.escape(name), re.escape(value)), project.read(path)):
            yield f'tests/README.md: {name} is not {value} in {path}'


def named(project, kind):
    """Return the names that follow the word: `one`, `two` and `three`."""
    text = project.read('tests/README.md')
    for names in re.findall(r'\b%ss? ((?:`\w+`(?:,? and |, )?)+)' % kind, text):
        yield from re.findall(r'`(\w+)`', names)


def checkers_exist(project):
    files = ('check.c', 'custody.c', 'sweep.c', 'thrift.c', 'program.c', 'need.c', 'requests.c', 'verify.c', 'heirs.c',
             'journal.c', 'starts.c', 'files.c', 'data.c', 'resources.c', 'idle.c', 'mail.c', 'work.c')
    said = ''.join(project.read('src/sim', name) for name in files)
    for name in named(project, 'checker'):
        if f'"{name}: ' not in said:
            yield f'tests/README.md: no checker {name}'
    for name in sorted(set(re.findall(r'"([a-z]+): [^"]*"', said)) - set(named(project, 'checker'))):
        yield f'tests/README.md says nothing of the checker {name}'


def mutants_exist(project):
    mutants = set(re.findall(r'^ +X \((\w+), \d+,', project.read('tests/mutants/mutants.h'), re.M))
    for name in sorted(set(named(project, 'mutant')) ^ mutants):
        yield f'{name} is in one of tests/README.md and tests/mutants/mutants.h only'


def options_exist(project):
    known = {'suite', 'buildtype', *re.findall(r'"([a-z][a-z-]+)(?=")', project.text)}
    for used in set(re.findall(r'--([a-z][\w-]+)', project.text)):  # --task-files also has --task
        known.update(used[:end.start()] for end in re.finditer('-|$', used))
    for document, quote in project.quoted():
        for option in re.findall(r'(?<![\w-])--([a-z][a-z-]+)', quote):
            if option not in known:
                yield f'{project.where(document)}: no option --{option}'


def names_in_the_source_exist(project):
    """Also those without quotes, and files by their layer: core/place.c."""
    layers = '|'.join(sorted(path.name for path in (project.source / 'src').iterdir() if path.is_dir()))
    for document in (project.where(path) for pattern in ABOUT_THE_SOURCE for path in project.source.glob(pattern)):
        text = project.read(document)
        for path in re.findall(r'(?<![\w./])(?:%s)/[\w./-]*\w' % layers, text):
            if not (project.source / 'src' / path).exists():
                yield f'{document}: {path} is not there'
        for name in re.findall(r'\bpxi?_\w*\w', text):
            if name not in project.words:
                yield f'{document}: no {name}'


def comments_cite_what_is_there(project):
    rules = set(re.findall(r'^(\d+)\. \*\*', project.read('docs/protocol.md'), re.M))
    for path, text in project.sources.items():
        text = re.sub(r'\s*\n\s*(?:\*|#|//)?\s*', ' ', text)  # a citation may go on in the next line
        for name in re.findall(r'(?<![\w./-])[\w./-]+\.md\b', text):
            if not (project.source / name).exists() and not (path.parent / name).exists():
                yield f'{project.where(path)} cites {name}, which is not there'
        for document, numbers in re.findall(r'(docs/protocol\.md, )?\b[Rr]ules? (\d+(?:(?:, | and | to )\d+)*)', text):
            if not document:
                yield f'{project.where(path)} cites rule {numbers}, and not whose: "docs/protocol.md, rule {numbers}"'
            elif not set(re.findall(r'\d+', numbers)) <= rules:
                yield f'{project.where(path)} cites rule {numbers} of docs/protocol.md, which has {len(rules)}'


def constant(project, path, name):
    """Return the value of a macro, enumerator or member. Times are in nanoseconds."""
    text = re.search(r'(?<!\w)%s(?: =|(?= )) *(?:\\\n)?([^,/;}\n]+)' % re.escape(name), project.read(path))[1]
    return eval(re.sub(r'UINT\d+_C', '', text), {'__builtins__': {}, 'PXI_MS': 10 ** 6, 'PXI_SECOND': 10 ** 9})


def numbers_are_those_of_the_code(project):
    for page, phrase, path, name, unit in CLAIMS:
        wanted = phrase.format(f'{constant(project, path, name) / unit:,g}')
        if wanted not in ' '.join(project.read(page).split()):
            yield f'{page} does not say "{wanted}", as {name} in {path} does'
    if f'in {project.n_worlds:,} worlds' not in ' '.join(project.read('tests/README.md').split()) and project.is_plain:
        yield f'tests/README.md does not say "in {project.n_worlds:,} worlds"'


def messages_are_those_of_the_code(project):
    """Each heading of the troubleshooting guide quotes a message. Its parts between "..." stand in one line of the
    product's source, once adjacent string literals are joined."""
    page = 'docs/guides/troubleshooting.md'
    product = '\n'.join(text for path, text in project.sources.items()
                        if project.where(path).startswith(('src/', 'tools/', 'include/')))
    code = re.sub(r'''"\s*(?:\\\n\s*|PRI\w+\s*)?"|'\n\s*f?\'''', '', product)
    headings = re.findall(r'^(?<!<!-- message of another program -->\n)### (.*)$', project.read(page), re.M)
    if not headings:
        yield f'{page} has no messages'
    for heading in headings:
        if not re.search('.*'.join(map(re.escape, heading.strip('`').split('...'))), code):
            yield f'{page}: the source has no message {heading}'


def examples_are_tested(project):
    """A test runs each page of the manual, and each code block is either run or marked with a reason. The commands
    of the README install packages, so tests/packages/readme.py runs them instead."""
    pages = set(project.source.glob('docs/**/*.md'))
    for page in pages - set(project.source.glob('docs/design/*')):
        steps = markdown_examples.read(page.read_text(encoding='utf-8'))
        yield from (f'{project.where(page)}:{step.line}: {step.text}' for step in steps if step.kind == 'error')
        if steps and page not in project.tested_pages:
            yield f'{project.where(page)} has examples: add it to manual_pages in tests/cluster/meson.build'
    for page in project.tested_pages - pages:
        yield f'tests/cluster/meson.build names {page}, which is not there'


def features_have_pages_and_tests(project):
    page = 'docs/concepts/features.md'
    rows = re.findall(r'^\| [a-z ]+ \|(.*)\|$', project.read(page), re.M)
    if not rows:
        yield f'{page} has no table'
    for cell in {cell.strip() for row in rows for cell in row.split('|')} - {'no'}:
        found = re.fullmatch(r'\[yes.*\]\(.+\) <!-- (?:(\w+)\.)?(\w+) -->', cell)
        if not found:
            yield f'{page}: {cell} needs a link, and a comment that names its test'
        elif (f'Test ({found[1]}, {found[2]})' if found[1] else f'def {found[2]}(') not in project.text:
            yield f'{page}: no test {found[2]}'


def directories_are_on_the_map(project):
    named = set(re.findall(r'^\| `([\w/-]+)/` \|.*\| `[\w/.-]+` \|$', project.read('src/README.md'), re.M))
    for directory in {path.parent for path in project.source.glob('src/**/*.c')}:
        if (name := str(directory.relative_to(project.source / 'src'))) not in named:
            yield f'src/README.md names no entry file for {name}/'


def releases_have_notes(project):
    """The version of the source has a heading in the release notes, and so has each one that an upgrade concerns."""
    versions = {re.search(r"^ +version: '(.*)'", project.read('meson.build'), re.M)[1],
                *re.findall(r'(?<![\d.])\d+\.\d+\.\d+(?!\.?\d)', project.read('docs/reference/compatibility.md'))}
    for version in versions - set(re.findall(r'^## (\S+)', project.read('docs/release-notes.md'), re.M)):
        yield f'docs/release-notes.md has no heading for {version}'


CHECKS = [files_exist, links_lead_somewhere, tests_exist, constants_exist, constants_have_their_values, checkers_exist,
          mutants_exist, options_exist, names_in_the_source_exist, comments_cite_what_is_there, commands_exist,
          numbers_are_those_of_the_code, messages_are_those_of_the_code, examples_are_tested,
          features_have_pages_and_tests, directories_are_on_the_map, releases_have_notes]


def main():
    project = Project(*(pathlib.Path(word).resolve() for word in sys.argv[1:3]))
    print(f'1..{len(CHECKS)}')
    n_failed = 0
    for number, check in enumerate(CHECKS, 1):
        faults = sorted(set(check(project)))
        n_failed += bool(faults)
        print(f'{"not ok" if faults else "ok"} {number} - {check.__name__}')
        for fault in faults:
            print(f'# {fault}')
    return 1 if n_failed else 0


if __name__ == '__main__':
    sys.exit(main())
