"""A model of the conflict rules of remote commands (listing_set.c, refresh.c, appends.c and live.c in
src/commands/worker/model). Each outcome of two or three commands, of which any may be remote, must be an outcome of
some interleaving of the same commands run in place.

A program is a string of steps on the files a and b, such as 'wa rb':

    r  read     e  test for existence     w  overwrite     m  mkdir     d  rmdir     L, U  take and release one lock
    p  append   t  append, and tell the position            s  size   W  wait until the file exists
    l  list the directory of both files                     o  create a file that stays open, as `> a` does
    g  list the directory for a known pattern that matches only this file
    n  take the next run number: list the directory, and make a, or else b, as `mkdir -p` does

An outcome is the final files, and all that each command has seen."""

import collections
import functools
import itertools

import pytest

Fact = collections.namedtuple(
    'Fact', 'value since until needed looks is_read follows_write is_guarded is_outdated is_pinned',
    defaults=(0, 0, False, False, False, False, False))
# `facts` and `writes` have an item for each file; `writes` has None, or the new value in a tuple.
# `tails` has the blind appends, `listings` the binding ones, and `published` the live files as the command left them.
Command = collections.namedtuple(
    'Command', 'is_remote at seen facts writes replies clock has_locked is_guarded reserved has_seen_reserved '
    'tails listings has_finished published consulted',
    defaults=(0, (), (None, None), (None, None), 0, 0, False, False, (), False, ('', ''), (), False, (None, None), ()))
World = collections.namedtuple('World', 'files holder commands')
DIRECTORY, RESERVED, DONE = 'directory', 'reserved', 99


def put(items, index, item):
    return (*items[:index], item, *items[index + 1:])


class Model:
    """`without` names a rule to leave out. With `is_ordered`, the commands run as with -j 1. With `is_live`, both
    files are live."""

    def __init__(self, programs, without=None, is_ordered=False, is_live=False):
        self.is_live = is_live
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
            if self.is_live and any((*command.writes, *command.tails)):
                yield from self.publish(world, i)
        if command.at == len(self.programs[i]):
            yield from self.commit(world, i) if command.is_remote else [self.end(world, i, world.files)]
            return
        kind, *name = self.programs[i][command.at]
        command = command._replace(at=command.at + 1)
        if kind == 'g':
            yield self.list(world, i, command, kind, name)
        elif name:
            step = self.remotely if command.is_remote else self.in_place
            yield from step(world, i, command, kind, 'ab'.index(name[0]))
        elif kind in 'ln':
            yield self.list(world, i, command, kind)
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
        mark = f'{i}.{command.at}'
        if kind in 'wo':
            return command, (mark,)
        if kind in 'pt':
            seen = (len(value or ''),) if kind == 't' else ()
            return command._replace(seen=command.seen + seen), ((value or '') + mark,)
        sight = value if kind == 'r' and value != RESERVED else DIRECTORY if kind == 'r' else \
            len(value or '') if kind == 's' else bool(value)
        new = (DIRECTORY,) if kind == 'm' and not value else (None,) if kind == 'd' and value else None
        return command._replace(seen=(*command.seen, sight)), new

    def in_place(self, world, i, command, kind, f):
        if kind != 'W' or world.files[f]:
            command, new = self.effect(i, command, kind, world.files[f])
            yield self.change(world._replace(files=put(world.files, f, new[0]) if new else world.files), i, command)

    def list(self, world, i, command, kind, matching='ab'):
        """A listing is fetched anew. The names that the command has changed itself are not validated with it."""
        names = tuple(bool(value) for value in world.files)
        if command.is_remote:
            command = command._replace(replies=command.replies + 1, clock=command.replies + 1)
            names = tuple(bool(own[0] if own else name or tail)
                          for own, name, tail in zip(command.writes, names, command.tails))
            rules = {'listings': command.has_finished, 'locked listings': command.has_locked, 'numbers': kind == 'n'}
            if self.is_ordered or any(holds for rule, holds in rules.items() if rule != self.without):
                counted = 'ab' if self.without == 'patterns' else \
                    '' if self.without == 'matches' and kind == 'g' else matching
                shown = tuple(None if own or tail or f not in counted else name
                              for f, own, name, tail in zip('ab', command.writes, names, command.tails))
                command = command._replace(listings=(*command.listings, shown))
        command = command._replace(seen=(*command.seen, tuple(name for f, name in zip('ab', names) if f in matching)))
        if kind == 'n' and command.is_remote:
            command = command._replace(writes=put(command.writes, int(names[0]), (DIRECTORY,)), has_finished=True)
        elif kind == 'n':
            world = world._replace(files=put(world.files, int(names[0]), DIRECTORY))
        return self.change(world, i, command)

    # ---- the rules

    def has_writes(self, command):
        return any((*command.writes, *command.tails, *command.published))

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
                   'locks': fact.is_guarded and self.has_writes(command)}
        return any(holds for rule, holds in reasons.items() if rule != self.without)

    def is_renewable(self, command, fact):
        is_due = fact.needed > fact.until
        is_excusable = not is_due and not fact.is_guarded if fact.is_read else not is_due or not self.is_ordered
        is_polled = fact.looks >= (1 if self.without == 'polling' else 2)
        return not fact.is_pinned and (not fact.looks or not self.is_binding(command, fact) or
                                       (is_excusable and is_polled))

    def remotely(self, world, i, command, kind, f):
        command = command._replace(has_finished=command.has_finished or kind in 'pt')
        if command.published[f] and not command.writes[f] and kind not in 'wo':
            yield from self.use_published(world, i, command, kind, f)
        elif not command.writes[f] and (kind == 'p' or (kind == 't' and not self.is_exact(world, i))):
            yield self.append(world, i, command, kind, f)
        else:
            after = self.use(world, i, command, kind, f)
            if kind != 'W' or after.commands[i].seen[-1]:
                yield after
            else:  # it looks again; the count of looks is bounded, so that the search ends
                waiting = after.commands[i]
                facts = put(waiting.facts, f, waiting.facts[f]._replace(looks=min(waiting.facts[f].looks, 2)))
                if waiting.replies < 6:
                    yield self.change(world, i, waiting._replace(at=command.at - 1, seen=command.seen, facts=facts))

    def is_exact(self, world, i):
        return self.without != 'offsets' and (world.holder == i or self.is_ordered)

    def append(self, world, i, command, kind, f):
        fact = command.facts[f]
        before = ((fact.value if fact else world.files[f]) or '') + command.tails[f]
        command, (after,) = self.effect(i, command, kind, before)
        return self.change(world, i, command._replace(
            tails=put(command.tails, f, command.tails[f] + after[len(before):]),
            facts=put(command.facts, f, fact._replace(is_pinned=True) if fact and fact.looks else None)))

    def use_published(self, world, i, command, kind, f):
        """A command that reads a published file fails, and has no outcome, if the file has changed."""
        left, = command.published[f]
        if kind != 'p' and self.without != 'live':
            if world.files[f] != left:
                return
            command = command._replace(consulted=tuple({*command.consulted, f}))
        command, new = self.effect(i, command, kind, left + command.tails[f])
        tails = put(command.tails, f, new[0][len(left):]) if new else command.tails
        yield self.change(world, i, command._replace(tails=tails))

    def use(self, world, i, command, kind, f):
        fact, own, tail = command.facts[f], command.writes[f], command.tails[f]
        if kind not in 'wo' and not own:
            if not fact or (fact.is_outdated and self.is_renewable(command, fact)) or (kind == 'm' and not fact.looks):
                command = self.fetch(world, i, command, [f])
                fact = command.facts[f]
            clock = max(command.clock, fact.since)
            if fact.value == RESERVED and self.without != 'reservations':
                command = command._replace(has_seen_reserved=True)
            fact = fact._replace(
                needed=clock, looks=fact.looks + 1, is_read=fact.is_read or (kind in 'rs' and bool(fact.value)),
                follows_write=self.has_writes(command) or command.has_seen_reserved, is_guarded=command.is_guarded)
            command = command._replace(clock=clock)
            if tail:
                fact = None if self.without == 'sizes' else fact._replace(is_pinned=True)
        value = own[0] if own else command.facts[f] and command.facts[f].value
        command, new = self.effect(i, command, kind, (value or '') + tail if tail else value)
        if new:
            command = command._replace(tails=put(command.tails, f, ''),
                                       has_finished=command.has_finished or kind != 'o')
            is_shared = kind == 'm' and self.without == 'mkdir'
            fact = fact._replace(is_pinned=True) if fact and fact.looks and not is_shared else None
            reserves = kind == 'm' and not is_shared and not self.is_ordered
            command = command._replace(
                writes=put(command.writes, f, new), is_guarded=command.is_guarded or kind == 'm',
                reserved=(*command.reserved, f) if reserves else tuple(set(command.reserved) - {f}))
        return self.change(world, i, command._replace(facts=put(command.facts, f, fact)))

    def may_commit(self, world, i):
        command = world.commands[i]
        is_strict = self.is_ordered or (command.has_locked and self.without != 'locks')
        holds = all(world.files[f] == (DIRECTORY if fact.value == RESERVED else fact.value)
                    for f, fact in enumerate(command.facts)
                    if fact and fact.looks and (is_strict or fact.is_pinned or self.is_binding(command, fact)))
        holds &= all(shown in (None, bool(value)) for listing in command.listings
                     for shown, value in zip(listing, world.files))
        holds &= all((world.files[f],) == command.published[f] for f in command.consulted)
        is_free = world.holder is None or not command.has_locked or self.without == 'retake'
        return holds and is_free and not self.is_ahead(world, i)

    def applied(self, files, command):
        return tuple(new[0] if new else (old or '') + tail if tail else old
                     for old, new, tail in zip(files, command.writes, command.tails))

    def publish(self, world, i):
        command = world.commands[i]
        if not self.may_commit(world, i):
            return
        changed = [bool(new or tail) for new, tail in zip(command.writes, command.tails)]
        own = self.applied([left[0] if left else value for left, value in zip(command.published, world.files)], command)
        yield self.change(world._replace(files=self.applied(world.files, command)), i, command._replace(
            writes=(None, None), tails=('', ''), listings=(),
            consulted=tuple(f for f in command.consulted if not changed[f]),
            facts=tuple(None if is_changed else fact for is_changed, fact in zip(changed, command.facts)),
            published=tuple((value,) if is_changed else left
                            for is_changed, value, left in zip(changed, own, command.published))))

    def commit(self, world, i):
        """Yield the world after the commit. After a conflict, or if its host is lost, the command runs in place. A
        retry after a publication is left out: it finds the live files as they are, as after a crash under xargs."""
        if self.may_commit(world, i):
            yield self.end(world, i, self.applied(world.files, world.commands[i]))
        if not any(world.commands[i].published):
            yield self.change(world, i, Command(False))


@functools.lru_cache
def interleavings(programs, files, is_ordered):
    return Model(programs, is_ordered=is_ordered).outcomes(files, [False] * len(programs))


def impossible(programs, without=None, is_ordered=False, is_live=False):
    """Return an outcome that no interleaving has, or None."""
    has_directories = any('m' in program for program in programs)
    for files in [(None, 'old')] if has_directories else [(None, None), ('old', 'old')]:
        for remote in itertools.product((True, False), repeat=len(programs)):
            found = Model(programs, without, is_ordered, is_live).outcomes(files, remote)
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
          ('polling', ('wa eb eb', 'wb ea')),
          ('offsets', ('L ta U', 'L ta U')),
          ('sizes', ('pa sa', 'pa sa')),
          ('listings', ('wa l', 'wb l')),  # the last one to finish counts the parts
          ('matches', ('wa ga gb', 'wb gb ga')),  # and also lists its own files
          ('locked listings', ('L l wa U', 'L l wb U'))]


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


@pytest.mark.parametrize('is_live', [False, True])
def test_all_pairs_with_appends_sizes_and_listings(is_live):
    programs = [' '.join(steps) for steps in itertools.product(('pa', 'sa', 'wb', 'l'), repeat=2)]
    for pair in itertools.combinations_with_replacement(programs, 2):
        assert not impossible(pair, is_live=is_live), pair


@pytest.mark.parametrize('programs', [('Wa rb', 'wb wa'), ('pb Wa', 'pb wa'), ('Wa l', 'wb wa'), ('Wa sb', 'pb pa')])
def test_a_command_that_waits_for_a_file_sees_what_came_before_it(programs):
    assert Model(programs).outcomes((None, None), (True, True))
    assert not impossible(programs)


@pytest.mark.parametrize('programs', [('wa rb ra', 'ra wa wb'), ('pa rb sa', 'sa pa wb'), ('wb wa rb', 'wb ea')])
def test_a_command_reads_no_stale_live_file(programs):
    assert impossible(programs, without='live', is_live=True)
    assert not impossible(programs, is_live=True)


@pytest.mark.parametrize('remote', [(True, True), (True, False)])
def test_two_commands_never_take_one_run_number(remote):
    def shares_a_number(without):
        return any(first == second for _, (first, second) in Model(('n', 'n'), without).outcomes((None, None), remote))
    assert shares_a_number(without='numbers') and not shares_a_number(without=None)


def test_all_pairs_with_patterns():
    listings = 'ga', 'gb', 'ga gb', 'l ga'
    for first, second in itertools.product(listings, repeat=2):
        pair = f'wa {first}', f'wb {second}'
        assert not impossible(pair), pair
        assert not impossible(pair, is_ordered=True), pair


@pytest.mark.parametrize('without, may_commit', [(None, True), ('patterns', False)])
def test_a_name_that_matches_no_pattern_is_no_conflict(without, may_commit):
    model, world = Model(('wa ga',), without), World((None, None), None, (Command(True),))
    for _ in range(2):
        *_, world = model.moves(world, 0)
    assert model.may_commit(world._replace(files=(None, 'new')), 0) == may_commit


def test_an_open_output_is_a_known_limit():
    """`ls > a` and `ls > b` may each list only their own output. The alternative is to restart nearly all commands."""
    assert impossible(('oa l', 'ob l'))
    assert not impossible(('oa l', 'ob l'), is_ordered=True)


def test_the_position_after_an_append_without_a_lock_is_a_known_limit():
    """The kernel does not report lseek (SEEK_CUR), so every append would have to conflict."""
    assert impossible(('ta', 'ta'))
    assert not impossible(('ta', 'ta'), is_ordered=True)


def test_polling_is_the_known_limit():
    """A command that writes, and then waits for a file, must see it. But no rule can tell waiting from deciding."""
    assert impossible(('wa eb eb eb', 'wb ea'))
