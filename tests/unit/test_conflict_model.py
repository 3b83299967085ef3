"""A model of the conflict rules of remote commands (src/commands/worker/root/refresh.c). Each outcome of two or three
commands, of which any may be remote, must be an outcome of some interleaving of the same commands run in place.

A program is a string of steps on the files a and b, such as 'wa rb':

    r  read     e  test for existence     w  overwrite     m  mkdir     d  rmdir     L, U  take and release one lock

An outcome is the final files, and all that each command has seen."""

import collections
import functools
import itertools

import pytest

Fact = collections.namedtuple(
    'Fact', 'value since until needed looks is_read follows_write is_guarded is_outdated is_pinned',
    defaults=(0, 0, False, False, False, False, False))
# `facts` and `writes` have an item for each file; `writes` has None, or the new value in a tuple.
Command = collections.namedtuple(
    'Command', 'is_remote at seen facts writes replies clock has_locked is_guarded reserved has_seen_reserved',
    defaults=(0, (), (None, None), (None, None), 0, 0, False, False, (), False))
World = collections.namedtuple('World', 'files holder commands')
DIRECTORY, RESERVED, DONE = 'directory', 'reserved', 99


def put(items, index, item):
    return (*items[:index], item, *items[index + 1:])


class Model:
    """`without` names a rule to leave out. With `is_ordered`, the commands run as with -j 1."""

    def __init__(self, programs, without=None, is_ordered=False):
        self.programs, self.without, self.is_ordered = [program.split() for program in programs], without, is_ordered

    def outcomes(self, files, remote):
        first = World(files, None, tuple(Command(is_remote) for is_remote in remote))
        known, todo, found = {first}, [first], set()
        while todo:
            world = todo.pop()
            if all(command.at == DONE for command in world.commands):
                found.add((world.files, tuple(command.seen for command in world.commands)))
            for i in range(len(remote)):
                fresh = set(self.moves(world, i)) - known
                known |= fresh
                todo += fresh
        return found

    def is_ahead(self, world, i):
        return self.is_ordered and any(earlier.at != DONE for earlier in world.commands[:i])

    def moves(self, world, i):
        command = world.commands[i]
        if command.at == DONE or (self.is_ahead(world, i) and not command.is_remote):
            return
        if command.is_remote:
            yield self.change(world, i, self.check(world, i, command))
            if not command.at and not command.replies:
                yield self.change(world, i, self.fetch(world, i, command, range(2)))
        if command.at == len(self.programs[i]):
            yield from self.commit(world, i) if command.is_remote else [self.end(world, i, world.files)]
            return
        kind, *name = self.programs[i][command.at]
        command = command._replace(at=command.at + 1)
        if name:
            yield (self.remotely if command.is_remote else self.in_place)(world, i, command, kind, 'ab'.index(name[0]))
        elif kind == 'U' or self.is_ahead(world, i):
            yield self.change(world._replace(holder=None if world.holder == i else world.holder), i,
                              command._replace(has_locked=True))
        elif world.holder is None:
            command = self.check(world, i, command)._replace(has_locked=True, is_guarded=True)
            facts = tuple(fact if fact and fact.looks else None for fact in command.facts)
            yield self.change(world._replace(holder=i), i, command._replace(facts=facts))

    def change(self, world, i, command):
        return world._replace(commands=put(world.commands, i, command))

    def end(self, world, i, files):
        return self.change(world._replace(files=files), i, Command(False, DONE, world.commands[i].seen))

    def effect(self, i, command, kind, value):
        """Return the command after a step on a file with this value, and None or the new value in a tuple."""
        if kind == 'w':
            return command, (f'{i}.{command.at}',)
        sight = value if kind == 'r' and value != RESERVED else DIRECTORY if kind == 'r' else bool(value)
        new = (DIRECTORY,) if kind == 'm' and not value else (None,) if kind == 'd' and value else None
        return command._replace(seen=(*command.seen, sight)), new

    def in_place(self, world, i, command, kind, f):
        command, new = self.effect(i, command, kind, world.files[f])
        return self.change(world._replace(files=put(world.files, f, new[0]) if new else world.files), i, command)

    # ---- the rules

    def served(self, world, i, f):
        is_reserved = any(f in other.reserved for k, other in enumerate(world.commands) if k != i)
        return world.files[f] or (RESERVED if is_reserved else None)

    def fetch(self, world, i, command, files):
        n, facts = command.replies + 1, command.facts
        for f in files:
            facts = put(facts, f, Fact(self.served(world, i, f), n, 0 if self.is_ahead(world, i) else n))
        return command._replace(facts=facts, replies=n)

    def check(self, world, i, command):
        """A heartbeat or a refresh."""
        def checked(f, fact):
            if not fact or fact.is_outdated or fact.value != self.served(world, i, f):
                return fact and fact._replace(is_outdated=True)
            return fact if self.is_ahead(world, i) else fact._replace(until=command.replies)
        return command._replace(facts=tuple(checked(f, fact) for f, fact in enumerate(command.facts)))

    def is_binding(self, command, fact):
        reasons = {'order': fact.needed > fact.until, 'writes': fact.follows_write,
                   'locks': fact.is_guarded and any(command.writes)}
        return any(holds for rule, holds in reasons.items() if rule != self.without)

    def is_renewable(self, command, fact):
        is_due = fact.needed > fact.until
        is_excusable = not is_due and not fact.is_guarded if fact.is_read else not is_due or not self.is_ordered
        is_polled = fact.looks >= (1 if self.without == 'polling' else 2)
        return not fact.is_pinned and (not fact.looks or not self.is_binding(command, fact) or
                                       (is_excusable and is_polled))

    def remotely(self, world, i, command, kind, f):
        fact, own = command.facts[f], command.writes[f]
        if kind != 'w' and not own:
            if not fact or (fact.is_outdated and self.is_renewable(command, fact)) or (kind == 'm' and not fact.looks):
                command = self.fetch(world, i, command, [f])
                fact = command.facts[f]
            clock = max(command.clock, fact.since)
            if fact.value == RESERVED and self.without != 'reservations':
                command = command._replace(has_seen_reserved=True)
            fact = fact._replace(
                needed=clock, looks=fact.looks + 1, is_read=fact.is_read or (kind == 'r' and bool(fact.value)),
                follows_write=any(command.writes) or command.has_seen_reserved, is_guarded=command.is_guarded)
            command = command._replace(clock=clock)
        command, new = self.effect(i, command, kind, own[0] if own else fact and fact.value)
        if new:
            is_shared = kind == 'm' and self.without == 'mkdir'
            fact = fact._replace(is_pinned=True) if fact and fact.looks and not is_shared else None
            reserves = kind == 'm' and not is_shared and not self.is_ordered
            command = command._replace(
                writes=put(command.writes, f, new), is_guarded=command.is_guarded or kind == 'm',
                reserved=(*command.reserved, f) if reserves else tuple(set(command.reserved) - {f}))
        return self.change(world, i, command._replace(facts=put(command.facts, f, fact)))

    def commit(self, world, i):
        """Yield the world after the commit. After a conflict, or if its host is lost, the command runs in place."""
        command = world.commands[i]
        is_strict = self.is_ordered or (command.has_locked and self.without != 'locks')
        holds = all(world.files[f] == (DIRECTORY if fact.value == RESERVED else fact.value)
                    for f, fact in enumerate(command.facts)
                    if fact and fact.looks and (is_strict or fact.is_pinned or self.is_binding(command, fact)))
        is_free = world.holder is None or not command.has_locked or self.without == 'retake'
        if holds and is_free and not self.is_ahead(world, i):
            yield self.end(world, i, tuple(new[0] if new else old for old, new in zip(world.files, command.writes)))
        yield self.change(world, i, Command(False))


@functools.lru_cache
def interleavings(programs, files, is_ordered):
    return Model(programs, is_ordered=is_ordered).outcomes(files, [False] * len(programs))


def impossible(programs, without=None, is_ordered=False):
    """Return an outcome that no interleaving has, or None."""
    has_directories = any('m' in program for program in programs)
    for files in [(None, 'old')] if has_directories else [(None, None), ('old', 'old')]:
        for remote in itertools.product((True, False), repeat=len(programs)):
            found = Model(programs, without, is_ordered).outcomes(files, remote)
            for outcome in found - interleavings(programs, files, is_ordered):
                return files, remote, outcome
    return None


# For each rule, programs that need it.
NEEDED = [('order', ('wa wb', 'ra rb ra')),  # a new marker beside old data
          ('writes', ('wa eb', 'wb ea')),  # the last one to finish merges all parts
          ('locks', ('L ra wb U', 'L rb wa U')),
          ('locks', ('L ra wb U L ra U', 'L rb wa U')),
          ('retake', ('L rb wb U', 'L rb wb U')),
          ('mkdir', ('ma', 'ma')),  # a claim on a piece of work
          ('reservations', ('wb ma', 'ma rb')),
          ('polling', ('wa eb eb', 'wb ea'))]


@pytest.mark.parametrize('rule, programs', NEEDED)
def test_a_rule_is_needed_and_enough(rule, programs):
    assert impossible(programs, without=rule)
    assert not impossible(programs)
    assert not impossible(programs, is_ordered=True)


@pytest.mark.parametrize('is_ordered', [False, True])
def test_all_pairs_of_short_programs(is_ordered):
    programs = [' '.join(steps) for steps in itertools.product(('ra', 'rb', 'wa', 'wb'), repeat=2)]
    for pair in itertools.product(programs, repeat=2):
        assert not impossible(pair, is_ordered=is_ordered), pair


@pytest.mark.parametrize('programs', [
    ('wa', 'ra wb', 'rb ra'), ('wa eb', 'wb ea', 'ea eb'), ('ra wa', 'ra wa', 'ra wa'), ('wa wb wa', 'ra rb ra rb'),
    ('ra ra wb', 'rb wa'), ('L ra U', 'L ra wa U', 'L wa wb U'), ('ma eb', 'wb ma'), ('ma da', 'ma', 'ea'),
    ('ma rb wb da', 'ma rb'), ('ma', 'ma wb', 'rb ea')])
def test_longer_programs(programs):
    assert not impossible(programs)


def test_polling_is_the_known_limit():
    """A command that writes, and then waits for a file, must see it. But no rule can tell waiting from deciding."""
    assert impossible(('wa eb eb eb', 'wb ea'))
