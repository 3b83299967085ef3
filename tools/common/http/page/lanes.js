/* A row for each slot and a bar for each task over the last minutes. The bars of a host are one canvas: thousands of
 * elements that move each second would cost the browser too much. Arrow keys go from bar to bar. */
import { N_COLOURS, byHost, byId, colourClass, count, duration, keep, kindName, make, makeKind, setClass, setText, showCut } from './tools.js';

const GAP = 3;
const shown = new Map (); /* canvas -> what it shows */
let data, clock, chosen;

const rowHeight = (nLanes) => nLanes <= 8 ? 12 : nLanes <= 32 ? 8 : 5;

/* ---- drawing ------------------------------------------------------------------------------------ */

function readColours ()
{
    const style = getComputedStyle (document.documentElement);
    const read = (name) => style.getPropertyValue (name).trim ();
    return {kinds: Array.from ({length: N_COLOURS}, (_, i) => read (`--kind-${i}`)), none: read ('--kind-none'),
            track: read ('--track'), surface: read ('--surface'), text: read ('--text')};
}

const xOf = (view, ms) => (1 - (clock - ms) / data.window_ms) * view.width;

/* Between two tasks there is always a line, and no task is too short to be seen. */
function drawBar (context, view, bar, y, colours)
{
    const [kind, , begin, end] = bar;
    const x = Math.max (0, xOf (view, begin)), right = xOf (view, end || view.end);
    const width = Math.max (1, right - x - (right - x > 3 ? 1 : 0));
    if (right < 0)
        return;
    context.fillStyle = kind < 0 ? colours.none : colours.kinds[kind % N_COLOURS];
    context.fillRect (x, y, width, view.height);
    if (kind >= 0 && Math.floor (kind / N_COLOURS) % 2) {
        context.fillStyle = colours.surface;
        for (let at = x + 3; at < x + width - 1; at += 5)
            context.fillRect (at, y, 1.5, view.height);
    }
    if (chosen && chosen.canvas === view.canvas && chosen.begin === begin && view.lane === chosen.lane) {
        context.strokeStyle = colours.text;
        context.lineWidth = 2;
        context.strokeRect (x + 1, y + 1, Math.max (1, width - 2), view.height - 2);
    }
}

function draw (canvas, host, lanes, height, colours)
{
    const scale = devicePixelRatio || 1, width = canvas.clientWidth, whole = lanes.length * (height + GAP) - GAP;
    if (!width)
        return;
    if (canvas.width !== Math.round (width * scale) || canvas.height !== Math.round (whole * scale)) {
        canvas.width = Math.round (width * scale);
        canvas.height = Math.round (whole * scale);
        canvas.style.height = `${whole}px`;
    }
    const context = canvas.getContext ('2d');
    context.setTransform (scale, 0, 0, scale, 0, 0);
    context.clearRect (0, 0, width, whole);
    const end = clock - host.heard_ms > data.silent_ms ? host.heard_ms : clock;
    lanes.forEach ((lane, i) => {
        const view = {canvas, width, height, lane: i, end};
        context.fillStyle = colours.track;
        context.fillRect (0, i * (height + GAP), width, height);
        for (const bar of lane.bars)
            drawBar (context, view, bar, i * (height + GAP), colours);
    });
}

/* ---- what a bar was ----------------------------------------------------------------------------- */

function describe (host, lane, bar)
{
    const [kind, job, begin, end, n] = bar;
    const end_ms = end || Math.min (clock, Math.max (host.heard_ms, begin));
    const many = n > 1 ? `${count (n)} tasks in ` : '';
    const when = end ? `, ended ${duration (clock - end)} ago` : ', runs';
    const of = data.jobs[job] ? `\njob of ${data.jobs[job].submitter || data.jobs[job].host || '?'}` : '';
    return `${kindName (data, kind)}\n${many}${duration (end_ms - begin)}${when}\n${host.name}, slot ${lane.slot + 1}${of}`;
}

function showTip (text, x, y)
{
    const tip = byId ('tip');
    tip.hidden = !text;
    setText (tip, text);
    const left = Math.min (x + 12, innerWidth - tip.offsetWidth - 8), above = y - tip.offsetHeight - 12;
    tip.style.left = `${Math.max (8, left)}px`;
    tip.style.top = `${above > 0 ? above : y + 16}px`;
}

function pointAt (event)
{
    const {host, lanes, height} = shown.get (event.currentTarget);
    const lane = lanes[Math.floor (event.offsetY / (height + GAP))];
    const at = clock - (1 - event.offsetX / event.currentTarget.clientWidth) * data.window_ms;
    const slack = data.window_ms / event.currentTarget.clientWidth;
    const bar = lane?.bars.find (([, , begin, end]) => at >= begin - slack && at <= (end || clock) + slack);
    showTip (bar ? describe (host, lane, bar) : '', event.clientX, event.clientY);
}

/* Arrow keys: left and right along a slot, up and down to other slots. */
function moveTo (event)
{
    const steps = {ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1]}[event.key];
    const canvas = event.currentTarget, {host, lanes, height} = shown.get (canvas);
    if (event.key === 'Escape')
        leave ();
    if (!steps)
        return;
    event.preventDefault ();
    const isNew = chosen?.canvas !== canvas;
    const at = isNew ? 0 : Math.min (lanes.length - 1, Math.max (0, chosen.lane + steps[1])), bars = lanes[at].bars;
    if (!bars.length) {
        chosen = {canvas, lane: at, begin: -1};
        showTip (`${host.name}, slot ${lanes[at].slot + 1}: idle`, canvas.getBoundingClientRect ().left, canvas.getBoundingClientRect ().top);
        return;
    }
    let i = isNew ? bars.length - 1 : bars.findIndex (([, , begin]) => begin >= chosen.begin);
    i = Math.min (bars.length - 1, Math.max (0, (i < 0 ? bars.length - 1 : i) + (isNew ? 0 : steps[0])));
    chosen = {canvas, lane: at, begin: bars[i][2]};
    const place = canvas.getBoundingClientRect ();
    showTip (describe (host, lanes[at], bars[i]), place.left + Math.max (0, xOf ({width: place.width}, bars[i][2])),
             place.top + at * (height + GAP));
    drawLanes (data, clock);
}

function leave ()
{
    chosen = undefined;
    showTip ('', 0, 0);
}

/* ---- all ---------------------------------------------------------------------------------------- */

function createHost ()
{
    const row = make ('div', 'lane-host'), who = make ('div', 'who'), canvas = make ('canvas');
    who.append (make ('span'), make ('span', 'muted'));
    canvas.tabIndex = 0;
    canvas.setAttribute ('role', 'img');
    canvas.addEventListener ('pointermove', pointAt);
    canvas.addEventListener ('pointerleave', leave);
    canvas.addEventListener ('blur', leave);
    canvas.addEventListener ('keydown', moveTo);
    row.append (who, canvas);
    return row;
}

function updateHost (row, {host, lanes}, colours)
{
    const height = rowHeight (lanes.length);
    const isSilent = clock - host.heard_ms > data.silent_ms, [name, used] = row.firstElementChild.children;
    const canvas = row.lastElementChild, runs = host.runs.map (([kind, n]) => `${n} × ${kindName (data, kind)}`).join (', ');
    setClass (row, isSilent ? 'lane-host silent' : 'lane-host');
    setText (name, host.name);
    name.title = host.name;
    setText (used, isSilent ? 'silent' : `${host.slots_used}/${host.slots}`);
    canvas.setAttribute ('aria-label', `${host.name}: ${host.slots_used} of ${host.slots} slots used. ${runs}. Arrow keys tell of each task.`);
    shown.set (canvas, {host, lanes, height});
    draw (canvas, host, lanes, height, colours);
}

/* The kinds that took most of the time come first in memory, but stand in their own order: so none changes its place. */
function drawLegend ()
{
    const times = new Map ();
    for (const lane of data.lanes)
        for (const [kind, , begin, end] of lane.bars)
            times.set (kind, (times.get (kind) ?? 0) + (end || clock) - begin);
    const kinds = [...times].sort ((a, b) => b[1] - a[1]).slice (0, 12).map (([kind]) => kind).sort ((a, b) => a - b);
    keep (byId ('legend'), kinds, (kind) => kindName (data, kind), (kind) => {
        const item = make ('li');
        item.append (makeKind (data, kind));
        return item;
    }, (item, kind) => setClass (item.querySelector ('.swatch'), `swatch ${colourClass (kind)}`));
}

export function drawLanes (newData, newClock)
{
    data = newData;
    clock = newClock;
    const ofPeer = new Map ();
    for (const lane of data.lanes) {
        const host = data.hosts[lane.host];
        if (host && !ofPeer.has (host))
            ofPeer.set (host, {host, lanes: []});
        ofPeer.get (host)?.lanes.push (lane);
    }
    const colours = readColours ();
    drawLegend ();
    keep (byId ('lanes'), [...ofPeer.values ()].sort ((a, b) => byHost (a.host, b.host)), ({host}) => host.address, createHost,
          (row, item) => updateHost (row, item, colours));
    showCut ('lanes-cut', data.lanes_cut, 'slots are');
}
