"""No decision depends on the wording of a message. Each scenario also runs with programs whose texts are all changed.

The letters of every sentence in the installed binaries are rotated, each sentence by another amount, so that no text
matches another any more. A message keeps its shape, by which a test still sees which one was chosen."""

import functools
import json
import re
import string
import zlib

import pytest

import harness

PROGRAMS = ['bin/peerd', 'bin/peer-run', 'bin/peer-top', 'lib*/**/libpeerexec.so.*.*', 'lib*/**/px_command.so',
            'lib*/**/px_exec', 'lib*/**/px_program.so']
SENTENCE = re.compile(rb'(?:^| )(?:an?|and|are|cannot|do|does|for|has|in|is|its?|lacks?|no|not|of|on|or|that|the|'
                      rb'this|to|was|were|with) ')
# The messages of the dynamic linker and of shells, which have no error codes.
FOREIGN = [b'not found', b'cannot open shared object file: No such file', b'failed to map', b'out of memory',
           b'CPU ISA level is lower than required']
# Conversions of printf () stay. So does the last word, which the linker may share with a string that is no sentence.
KEPT = b'|'.join([rb'%[-+ #0-9.*]*[hlzjt]*[a-zA-Z%]', rb'\S*\s*$', *map(re.escape, FOREIGN)])
LETTERS = string.ascii_lowercase.encode()


def reword_sentence(sentence, seed):
    shift = 1 + seed % 25
    rotation = bytes.maketrans(LETTERS, LETTERS[shift:] + LETTERS[:shift])
    return re.sub(b'(' + KEPT + b')|[a-z]', lambda found: found[1] or found[0].translate(rotation), sentence)


@functools.cache
def reworded(name, content, rodata):
    begin, size = rodata

    def reword(found):
        seed = zlib.crc32(f'{name} {found.start()}'.encode())
        return reword_sentence(found[0], seed) if SENTENCE.search(found[0]) else found[0]

    texts = re.sub(rb'(?<=\0)[ -~]{6,}\n?(?=\0)', reword, content[begin:begin + size])
    return content[:begin] + texts + content[begin + size:]


def reword_programs(host):
    for pattern in PROGRAMS:
        path, = (host.root / 'usr/local').glob(pattern)
        sections = harness.run('readelf', '-SW', path, check=True).stdout
        rodata = tuple(int(number, 16) for number in re.search(r' \.rodata +\w+ +\w+ +(\w+) +(\w+)', sections).groups())
        host.replace_program(path, reworded(path.name, path.read_bytes(), rodata))


class Scene:
    def __init__(self, cluster, is_reworded):
        self.cluster, self.is_reworded = cluster, is_reworded
        cluster.fix('speculation', 'detection')
        if is_reworded:
            reword_programs(cluster.near)

    def add_worker(self, *options, **more):
        worker = self.cluster.add_worker(*options, **more)
        if self.is_reworded:
            reword_programs(worker)
            worker.restart()
        return worker

    def says(self, text, sentence):
        if not self.is_reworded:
            return sentence in text
        return sentence not in text and re.sub('[a-z]', 'x', sentence) in re.sub('[a-z]', 'x', text)


@pytest.fixture(params=[False, True], ids=['plain', 'reworded'])
def scene(request, cluster):
    return Scene(cluster, request.param)


def test_a_host_without_fuse_falls_back_to_copy_mode(scene, cluster):
    scene.add_worker(has_fuse=False)
    done = cluster.run('peer-run', '--not-here', '--', 'hostname; cat {}', ':::', 'read me.txt')
    assert (done.code, done.output) == (0, 'far1\na study\n'), done.errors
    assert scene.says(done.errors, 'far1 cannot mount your files with FUSE (allow /dev/fuse (Docker:'), done.errors


def test_a_host_that_lacks_something_is_named_with_the_cure(scene, cluster):
    scene.add_worker('--confine')
    job = cluster.start('peer-run', '-j', 1, '--', 'attend {}; hostname', ':::', *range(6))
    cluster.wait_for(lambda: scene.says(cluster.run('peer-top', '--once', '--json').output,
                                        'not used: 1 lacks a virtual root: allow user namespaces'))
    cluster.release_all()
    assert (cluster.finish(job).code, job.output) == (0, 'near\n' * 6), job.errors
    assert scene.says(job.errors, 'far1 was not used: it lacks a virtual root: allow user namespaces'), job.errors


def test_the_peer_of_the_submitting_host_is_left_out_on_purpose(scene, cluster):
    worker = scene.add_worker()
    done = cluster.run('peer-run', '--not-here', '--', 'true', ':::', 1, on=worker)
    assert done.code == 255, done.errors
    assert scene.says(done.errors, '--not-here was given, and no other host is reachable'), done.errors
    cluster.wait_for(lambda: scene.says(cluster.run('peer-top', '--once', '--json').output,
                                        '"no reachable peer can run this task"'))


@pytest.mark.parametrize('options, sentence', [
    (['--need', 'name=none'], 'with --need name=none: 1 of 1 other peers was not used: 1 does not match --need\n'),
    (['--memory', '9000G'], 'other peers was not used: 1 does not match\n')], ids=['typed', 'implied'])
def test_only_a_constraint_that_the_user_typed_is_called_need(scene, cluster, options, sentence):
    scene.add_worker()
    done = cluster.run('peer-run', '--not-here', *options, '--', 'true', ':::', 1)
    assert done.code == 255 and scene.says(done.errors, sentence), done.errors


def test_a_cluster_that_does_not_answer_is_reported(scene, cluster):
    cluster.add_worker().kill()
    done = cluster.run('peer-run', '--', 'hostname; true', ':::', 1)
    assert (done.code, done.output) == (0, 'near\n'), done.errors
    assert scene.says(done.errors, 'commands run locally until a peer answers: no peer of the cluster'), done.errors


REFUSING = r'''
#include <stdio.h>
#include <peerexec/peerexec.h>
#include <peerexec/reason.h>

static px_err leaf (px_task *task, const void *input, size_t size)
{
    return px_task_refuse (task, &(px_reason){PX_REASON_LACKS, "/data"});
}
PX_TASK (leaf)

static px_err root (px_task *task, const void *input, size_t size)
{
    px_branch one;
    PX_TRY (px_branch_open (task, "one", NULL, &one));
    PX_TRY (px_branch_add (one, leaf, NULL, 0));
    return px_branch_join (one);
}
PX_TASK (root)

static int run (px_peer *peer, int argc, char **argv)
{
    char line[200];
    px_job *job;
    px_reason reason = {0};
    px_outcome outcome;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.need = "name=far1";
    if (px_job_submit (peer, "refusing.root", NULL, 0, &options, &job) || px_job_wait (job, PX_FOREVER, &outcome))
        return 1;
    px_job_bystanders_print (job, line, sizeof line);
    const size_t n = px_job_reasons (job, &reason, 1);
    printf ("[%zu, %d, \"%s\", \"%s\"]\n", n, reason.code == PX_REASON_LACKS, reason.detail, line);
    px_job_free (&job);
    return 0;
}
PX_PROGRAM ("refusing", run)
'''


def test_an_application_gets_the_code_of_a_task_that_refuses(scene, cluster):
    scene.add_worker()
    cluster.put('refusing.c', REFUSING)
    done = cluster.run('sh', '-c', 'cc -o refusing refusing.c $(pkg-config --cflags --libs peerexec) && ./refusing')
    assert done.code == 5, done.errors  # no peer can run the job
    *reason, line = json.loads(done.output)
    assert reason == [1, 1, '/data'] and scene.says(line, '1 of 1 other peers was not used: 1 lacks /data')
