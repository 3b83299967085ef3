"""The dimensions of the matrix, and the case that a seed draws from them."""

import dataclasses
import random

# The options that each interface has.
INTERFACES = {
    'commands': {'cpus', 'memory', 'priority', 'once', 'not-here', 'wildcards'},
    'python': {'cpus', 'memory', 'priority', 'once', 'not-here', 'wildcards', 'memmap', 'lambda'},
    'c': {'cpus', 'memory', 'priority', 'once', 'not-here'},
    'cpp': {'cpus', 'memory', 'priority', 'not-here'},
    'make': {'memory', 'peer-sh'},  # the latter in place of peer-cc
    'detached': {'cpus', 'memory', 'priority'},
}
ACCIDENTS = 'calm', 'full-submitter', 'full-worker', 'ctrl-c', 'killed', 'partition'
# Features that are drawn independently of each other, with their probabilities.
HOSTS = {'ssh': 0.25, 'no-fuse': 0.3, 'shared-home': 0.25, 'delays': 0.4}
USER = {'settings': 0.5, 'dotfiles': 0.2, 'caches': 0.2, 'team': 0.6, 'outside': 0.3, 'rerun': 0.5}
OPTIONS = {'cpus': 0.15, 'memory': 0.15, 'priority': 0.3, 'once': 0.25, 'not-here': 0.4, 'second-user': 0.3}
# --transport zeromq for the user's program and the hosts of ssh, and for far1.
TRANSPORTS = {'zeromq': 0.2, 'zeromq-worker': 0.2}
# Tasks remove their files by a pattern; calls get a memmap whose file is reused; the function is a lambda, whose global
# variables come from an initializer or change between submissions. Only seeds beyond SEEDS draw these.
HABITS = {'wildcards': 0.4, 'memmap': 0.3, 'lambda': 0.4}
# These can keep tasks from remote hosts, and would then hide all other faults. So half of the seeds have none of them.
OBSTACLES = {'no-fuse', 'dotfiles', 'caches', 'outside'}
N_TASKS = 20
# The whole check plays these seeds, and cases that the seeds miss.
SEEDS = range(60)
# The gate plays these of them, which have each interface and each accident twice, and these pinned cases.
GATE_SEEDS = 7, 11, 15, 22, 23, 30, 32, 34, 50, 54, 55, 57
GATE_PINNED = ['python+memmap+full-submitter', 'python+lambda+partition+no-fuse+memory',
               'commands+other-packages+once+second-user']
PINNED = [
    *GATE_PINNED,
    '24+commands+killed+shared-home+settings+second-user',  # only a run that made a mark removed old ones
    '17986265124+commands+killed+no-fuse+shared-home+team',  # the same for a mark outside the home directory
    'python+once+not-here',  # the first commit created ~/.local, which the other workers had found missing
    '269+detached+full-submitter+rerun',  # a full home had no room to record results, so they were appended twice
    'detached+ssh+no-fuse+team',  # --attach kept a backup of its own marker file
    'commands+ssh+killed+not-here',  # remote peers must exit with their sessions
    '21655+python+killed+ssh+shared-home+team+not-here',  # calls outlived their program, and SIGPIPE left a marker
    '28990+make+partition+shared-home+no-fuse',  # peer-cc did not name a host that was silent
    'commands+dotfiles+caches+not-here',  # settings and ~/.cache kept all tasks local
    'python+dotfiles+caches+outside+not-here',
    'detached+dotfiles+caches',
    'commands+no-fuse+not-here+once+settings+dotfiles+caches',  # copy mode hid the files that no word names
    '3+commands+no-fuse+not-here+team+rerun',  # and could not keep the group of a replaced file
    'python+no-fuse+not-here+settings',
    'python+no-fuse+not-here+outside',
    'make+peer-sh+partition+team+rerun',
    'make+peer-sh+ctrl-c+settings+outside',
    'make+peer-sh+full-submitter+second-user',
    'commands+wildcards+not-here+team',
    'commands+wildcards+partition+shared-home+second-user',
    'python+wildcards+memmap+not-here',
    'python+wildcards+memmap+killed+ssh',
    'python+lambda+killed+not-here+second-user',
    'python+lambda+full-submitter+ssh+once',
    'commands+other-packages+killed+settings+dotfiles+caches',
    'commands+other-packages+not-here+shared-home+team',
    'python+other-packages+partition+ssh+outside',
    'python+other-packages+full-worker+memory',
    'make+peer-sh+other-packages+ssh+rerun',
    'c+outside',  # remote tasks missed the files of the submitting host
    'c+outside+once',
    'cpp+outside+not-here',
]


@dataclasses.dataclass(frozen=True)
class Case:
    """An interface and further words of the tables above. The seed determines all sizes and moments."""

    words: tuple
    seed: int = 0

    @classmethod
    def parse(cls, text):
        """Read what str () returns. The seed is optional."""
        words = text.split('+')
        seed = int(words.pop(0)) if words[0].isdigit() else 0
        if not words or words[0] not in INTERFACES:
            raise ValueError(f'"{text}" must begin with an interface: {", ".join(INTERFACES)}')
        known = [*ACCIDENTS, *HOSTS, *TRANSPORTS, *USER, *sorted(INTERFACES[words[0]]), 'second-user',
                 'other-packages']
        if unknown := [word for word in words[1:] if word not in known]:
            raise ValueError(f'{words[0]} does not have "{unknown[0]}"; choose from: {", ".join(known)}')
        if len({*words} & {*ACCIDENTS}) > 1:
            raise ValueError(f'"{text}" has more than one accident')
        if {'ssh', 'second-user'} <= {*words}:
            raise ValueError(f'"{text}": ssh has no second-user')
        return cls(tuple(words), seed)

    def __str__(self):
        return '+'.join([str(self.seed), *self.words])

    def has(self, *words):
        """Return the first of these words that the case has, or None."""
        return next((word for word in words if word in self.words), None)

    def choice(self, name, values):
        """Draw a detail. Each has its own generator, so a new detail does not change the others."""
        return random.Random(f'{self.seed} {name}').choice(values)

    @property
    def interface(self):
        return self.words[0]

    @property
    def accident(self):
        return self.has(*ACCIDENTS) or 'calm'

    @property
    def in_place(self):
        """The hosts whose tasks work directly on the user's files."""
        return {'near', 'far1'} if {'ssh', 'no-fuse', 'shared-home'} <= {*self.words} else {'near'}

    @property
    def slots(self):
        """The slots of each host for the user's tasks. The user submits on near."""
        return {'near': 0 if self.has('not-here', 'detached') else self.choice('slots', [1, 2]), 'far1': 2, 'far2': 1}


def draw(seed):
    """Any 36 consecutive seeds combine each interface with each accident."""
    rng = random.Random(seed)
    interface = list(INTERFACES)[seed % len(INTERFACES)]
    accident = ACCIDENTS[(seed + seed // len(INTERFACES)) % len(ACCIDENTS)]
    words = [word for word, probability in {**HOSTS, **USER, **OPTIONS}.items() if rng.random() < probability]
    options = INTERFACES[interface]
    if 'ssh' not in words:  # a cluster of logins has one user
        options = options | {'second-user'}
    words += [word for word, probability in TRANSPORTS.items() if rng.random() < probability]
    words += ['peer-sh'] * (interface == 'make' and seed not in SEEDS and rng.random() < 0.5)
    if seed not in SEEDS:
        words += [word for word, probability in HABITS.items() if rng.random() < probability and word in options]
        words += ['other-packages'] * (rng.random() < 0.3)  # the workers borrow the user's system software
    if seed // (len(INTERFACES) * len(ACCIDENTS)) % 2 == 0:
        words = [word for word in words if word not in OBSTACLES]
    return Case((interface, accident, *(word for word in words if word in options or word not in OPTIONS)), seed)
