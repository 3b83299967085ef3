"""Splitting a pickle into blobs: the value survives, equal bytes share a blob, and changed ones never do."""

import io
import pathlib
import pickle
import random
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tools/python'))
from peerexecutor import blobs  # noqa: E402
from peerexecutor.pickles import dumps, loads, pickling  # noqa: E402

MIB = 1 << 20


class Buffer(bytearray):
    """Is pickled out of band, as an array is."""

    def __reduce_ex__(self, protocol):
        return Buffer, (pickle.PickleBuffer(self),)


class Blob:
    def __init__(self, data):
        self.data = data


class Memory:
    """A shelf that counts what is written."""
    least, sure = 1 << 16, MIB

    def __init__(self):
        self.n_written, self.forgotten, self.cache = 0, [], blobs.Blobs(self)

    def write(self, parts, size):
        self.n_written += size
        return Blob(b''.join(parts))

    def open(self, blob):
        return io.BytesIO(blob.data)

    def reuse(self, blob):
        pass

    def forget(self, blob):
        self.forgotten.append(len(blob.data))

    def room(self):
        return 1 << 30

    def send(self, value):
        """Check that the value arrives, and return the bytes that were new."""
        before = self.n_written
        small, taken = self.cache.split(dumps(value))
        assert len(taken) <= blobs.BLOBS_MAX + 2
        pickling.view = lambda index: memoryview(bytearray(taken[index].data))
        try:
            assert loads(memoryview(bytearray(small))) == value
        finally:
            pickling.view = None
        return len(small) + self.n_written - before


def draw(rng, depth=2):
    if depth and rng.random() < 0.7:
        return [draw(rng, depth - 1) for _ in range(rng.randrange(5))]
    size = max(rng.choice([0, 100, 1 << 16, 1 << 18, MIB]) + rng.randrange(-2, 3), 0)
    return rng.choice([Buffer, bytes, bytearray, bytes.hex, lambda data: list(data[:40_000])])(rng.randbytes(size))


@pytest.mark.parametrize('seed', range(20))
def test_any_value_arrives_whole(seed):
    rng, shelf = random.Random(seed), Memory()
    values = [draw(rng) for _ in range(3)]
    for number in range(6):
        shelf.send((rng.sample(values, 2), number))


@pytest.mark.parametrize('make', [
    lambda data: {'columns': [Buffer(data)]}, bytes, bytes.hex,
    lambda data: [Buffer(data[at:at + 10_000]) for at in range(0, len(data), 10_000)],
    lambda data: [Buffer(data[at:at + 70_000]) for at in range(0, len(data), 70_000)]])
def test_a_repeated_value_is_not_sent_again(make):
    shelf, value = Memory(), make(random.Random(1).randbytes(8 * MIB))
    sent = [shelf.send((value, number)) for number in range(4)]
    assert sum(sent[:2]) < 2.1 * sent[0] and max(sent[2:]) < 20_000, sent


def test_a_change_of_one_byte_is_noticed_anywhere():
    shelf, array = Memory(), Buffer(2 * MIB)
    shelf.send(array)
    for at in 0, 1, 12_345, blobs.CHUNK, len(array) - 1, 7:
        array[at] += 1
        assert shelf.send(array) > len(array)
        assert shelf.send(array) < 1000


def test_values_that_are_used_once_do_not_displace_a_reused_one(monkeypatch):
    monkeypatch.setattr(blobs, 'FRESH_MAX', 3 * MIB)
    rng, shelf, table = random.Random(1), Memory(), Buffer(5 * MIB)
    assert shelf.send(table) > 5 * MIB > 1000 > shelf.send(table)
    for _ in range(10):
        shelf.send(Buffer(rng.randbytes(MIB)))
    assert shelf.forgotten == [MIB] * 7 and shelf.send(table) < 1000
