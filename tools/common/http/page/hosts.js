/* Hosts, those that are gone, and what has failed. */
import { byHost, byId, bytes, colourClass, count, duration, hostOf, keep, kindName, make, makeKind, setClass, setText, showCut } from './tools.js';

/* ---- failures ----------------------------------------------------------------------------------- */

function createFailure ()
{
    const item = make ('li'), box = make ('details'), summary = make ('summary'), what = make ('span', 'what');
    what.append (make ('span', 'name'), make ('span'));
    summary.append (what, make ('span', 'muted'));
    box.append (summary, make ('pre'));
    item.append (box);
    return item;
}

function updateFailure (item, failure, data, clock)
{
    const [what, when] = item.querySelector ('summary').children;
    const tries = failure.attempts > 1 ? `${count (failure.attempts)} attempts, ` : '';
    setText (what.firstElementChild, kindName (data, failure.kind));
    setText (what.lastElementChild, failure.message.split ('\n', 1)[0]);
    setText (when, `${tries}on ${failure.peer}, ${duration (Math.max (1000, clock - failure.at_ms))} ago`);
    setText (item.querySelector ('pre'), `${failure.message}${failure.job ? `\njob ${failure.job}` : ''}`);
}

export function drawFailures (data, clock)
{
    keep (byId ('failures'), data.failures, (one) => `${one.at_ms} ${one.peer} ${one.kind}`, createFailure,
          (item, one) => updateFailure (item, one, data, clock));
    byId ('failures-empty').hidden = data.failures.length > 0;
    showCut ('failures-cut', data.failures_cut, 'failures are');
}

/* ---- hosts -------------------------------------------------------------------------------------- */

function makeMeter ()
{
    const meter = make ('div', 'meter');
    meter.append (make ('i'));
    return meter;
}

function createHost ()
{
    const item = make ('li'), who = make ('div', 'who'), slots = make ('div'), memory = make ('div');
    who.append (make ('span', 'name'), ' ', make ('span', 'state'), make ('span', 'note'));
    slots.append (make ('span'), makeMeter ());
    memory.append (make ('span'), makeMeter ());
    item.append (make ('div', 'host'), who, slots, memory, make ('div', 'runs'), make ('div', 'age muted'));
    return item;
}

function setMeter (box, text, part)
{
    setText (box.firstElementChild, text);
    box.lastElementChild.hidden = !text;
    box.lastElementChild.firstElementChild.style.transform = `scaleX(${Math.min (1, Math.max (0, part || 0))})`;
}

function stateOf (host, isSilent, silentMs)
{
    const words = {paused: 'paused by its owner', leaving: 'leaving', 'short of files': 'has no free file descriptors'};
    if (host.state === 'unreached')
        return 'no answer';
    return isSilent ? `no answer for ${duration (silentMs)}` : (!host.guest && words[host.state]) || host.slow || '';
}

function updateHost (item, host, data, clock)
{
    const silentMs = clock - host.heard_ms, isSilent = !(silentMs <= data.silent_ms);
    const [machine, who, slots, memory, runs, age] = item.children;
    const {total_bytes: total = 0, available_bytes: free = 0, jobs_bytes: jobs = 0} = host.memory ?? {};
    const note = host.guest || /^nothing waits/.test (host.why) ? '' : host.why; /* a guest's job says it */
    setClass (item, [isSilent && 'silent', host.follows && 'follows'].filter (Boolean).join (' '));
    setText (machine, host.follows ? '' : hostOf (host));
    setText (who.children[0], host.name);
    setText (who.children[1], stateOf (host, isSilent, silentMs));
    setText (who.children[2], [host.address.replace ('tcp://', ''), host.guest && `here for a job of ${host.user || 'its own'}`,
                                host.older && `release ${host.version} tells less`, note].filter (Boolean).join (' · '));
    setMeter (slots, host.slots ? `${count (host.slots_used)} of ${count (host.slots)}` : '', host.slots_used / host.slots);
    setMeter (memory, total && !host.follows ? `${bytes (total - free)} of ${bytes (total)}` : '', (total - free) / total);
    memory.title = jobs ? `jobs use ${bytes (jobs)}` : '';
    keep (runs, isSilent ? [] : host.runs, ([kind]) => kind, ([kind]) => makeKind (data, kind), (label, [kind, n]) => {
        setClass (label.firstElementChild, `swatch ${colourClass (kind)}`);
        setText (label.lastElementChild, n > 1 ? `${count (n)} × ${kindName (data, kind)}` : kindName (data, kind));
    });
    setText (age, 'age_ms' in host ? duration (Math.max (1000, host.age_ms)) : '');
}

function drawGone (data)
{
    const n = data.gone.length;
    byId ('gone-box').hidden = !n;
    setText (byId ('gone-title'), `${count (n)} ${n === 1 ? 'peer was' : 'peers were'} here in the last day`);
    keep (byId ('gone'), data.gone, (one) => `${one.name} ${one.address}`, () => make ('li'), (item, one) => {
        const how = one.left ? 'left' : 'fell silent', starts = one.restarts ? `, started ${count (one.restarts)} times anew` : '';
        setText (item, `${one.name} (${one.address}) ${how} ${duration (Math.max (1000, one.heard_ms_ago))} ago${starts}`);
    });
}

export function drawHosts (data, clock)
{
    const unreached = data.unreached.map ((peer) => ({...peer, state: 'unreached'}));
    const peers = [...data.hosts.toSorted (byHost), ...unreached];
    peers.forEach ((peer, i) => { peer.follows = Boolean (peer.machine) && peer.machine === peers[i - 1]?.machine; });
    keep (byId ('hosts'), peers, (peer) => `${peer.name} ${peer.address}`, createHost, (item, peer) => updateHost (item, peer, data, clock));
    showCut ('hosts-cut', data.hosts_cut, 'peers are');
    drawGone (data);
}
