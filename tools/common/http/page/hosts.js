/* Hosts, and those that are gone. */
import { byHost, byId, bytes, count, duration, hostOf, joined, keep, make, setClass, setText, showCut } from './tools.js';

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
    item.append (make ('div', 'host'), who, slots, memory, make ('div', 'reserved'), make ('div', 'age muted'));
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
    const words = {paused: 'paused by its owner', leaving: 'leaving', 'short of files': 'has no free file descriptors',
                   'disk full': 'has a full disk'};
    if (host.state === 'unreached')
        return host.protocol ? 'runs another release' : 'no answer';
    return isSilent ? `no answer for ${duration (silentMs)}` : (!host.guest && words[host.state]) || host.slow || '';
}

function reservations ({cpus, memory_bytes: memory, gpus} = {})
{
    return joined (cpus?.reserved && `${count (cpus.reserved)} of ${count (cpus.total)} CPUs`,
                   memory?.reserved && `${bytes (memory.reserved)} of ${bytes (memory.total)}`,
                   gpus?.total && `${count (gpus.reserved)} of ${count (gpus.total)} GPUs`);
}

function updateHost (item, host, data, clock)
{
    const silentMs = clock - host.heard_ms, isSilent = !(silentMs <= data.silent_ms);
    const [machine, who, slots, memory, reserved, age] = item.children;
    const {total_bytes: total = 0, available_bytes: free = 0, jobs_bytes: jobs = 0} = host.memory ?? {};
    const note = host.guest || host.held_up === false ? '' : host.why; /* a guest's job says it */
    setClass (item, [isSilent && 'silent', host.follows && 'follows'].filter (Boolean).join (' '));
    setText (machine, host.follows ? '' : hostOf (host));
    setText (who.children[0], host.name);
    setText (who.children[1], stateOf (host, isSilent, silentMs));
    setText (who.children[2], [host.address.replace ('tcp://', ''), host.guest && `submits a job${host.user ? ` as ${host.user}` : ''}`,
                                note].filter (Boolean).join (' · '));
    setMeter (slots, host.slots && !(host.guest && host.state === 'paused') ? `${count (host.slots_used)} of ${count (host.slots)}` : '', host.slots_used / host.slots);
    setMeter (memory, total && !host.follows ? `${bytes (total - free)} of ${bytes (total)}` : '', (total - free) / total);
    memory.title = jobs ? `jobs use ${bytes (jobs)}` : '';
    setText (reserved, isSilent ? '' : reservations (host.resources));
    setText (age, 'age_ms' in host ? duration (Math.max (1000, host.age_ms)) : '');
}

function drawGone (data)
{
    const n = data.gone.length;
    byId ('gone-box').hidden = !n;
    setText (byId ('gone-title'), `${count (n)} ${n === 1 ? 'peer left or was' : 'peers left or were'} lost in the last day`);
    keep (byId ('gone'), data.gone, (one) => `${one.name} ${one.address}`, () => make ('li'), (item, one) => {
        const how = one.left ? 'left' : 'stopped responding', starts = one.restarts ? `, restarts: ${count (one.restarts)}` : '';
        setText (item, `${one.name} (${one.address}) ${how} ${duration (Math.max (1000, one.heard_ms_ago))} ago${starts}`);
    });
}

export function drawHosts (data, clock)
{
    const unreached = data.unreached.map ((peer) => ({...peer, state: 'unreached'}));
    const answering = data.hosts.filter ((host) => !unreached.some ((peer) => peer.protocol && peer.address === host.address));
    const peers = [...answering.toSorted (byHost), ...unreached];
    peers.forEach ((peer, i) => { peer.follows = Boolean (peer.machine) && peer.machine === peers[i - 1]?.machine; });
    keep (byId ('hosts'), peers, (peer) => `${peer.name} ${peer.address}`, createHost, (item, peer) => updateHost (item, peer, data, clock));
    showCut ('hosts-cut', data.hosts_cut, 'peers are');
    drawGone (data);
}
