/* A row for each slot and a bar for each task over the last minutes. The bars of a host are one canvas: thousands of
 * elements that move each second would cost the browser too much. Arrow keys go from bar to bar. */
import { N_COLOURS, byHost, byId, colourOf, count, duration, joined, keep, kindName, make, makeLabel, setClass, setLabel, setText, showCut,
         titleOf } from './tools.js';

const GAP = 3;
const shown = new Map (); /* canvas -> what it shows */
const SPANS_S = [10, 15, 20, 30, 40, 50, 75, 100, 150, 200, 300]; /* each divides into the five parts of the axis */
let data, clock, chosen, spanMs;

const rowHeight = (nLanes) => nLanes <= 8 ? 12 : nLanes <= 32 ? 8 : 5;

/* ---- drawing ------------------------------------------------------------------------------------ */

function readColours ()
{
    const style = getComputedStyle (document.documentElement);
    const read = (name) => style.getPropertyValue (name).trim ();
    return {kinds: Array.from ({length: N_COLOURS}, (_, i) => read (`--kind-${i}`)), none: read ('--kind-none'),
            track: read ('--track'), surface: read ('--surface'), text: read ('--text')};
}

const xOf = (view, ms) => (1 - (clock - ms) / spanMs) * view.width;

/* Between two tasks there is always a line, and no task is too short to be seen. */
function drawBar (context, view, bar, colour, y, colours)
{
    const [, , begin, end] = bar;
    const x = Math.max (0, xOf (view, begin)), right = xOf (view, end || view.end);
    const width = Math.max (1, right - x - (right - x > 3 ? 1 : 0));
    if (right < 0)
        return;
    context.fillStyle = colour < 0 ? colours.none : colours.kinds[colour % N_COLOURS];
    context.fillRect (x, y, width, view.height);
    if (colour >= N_COLOURS) {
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
        for (const [k, bar] of lane.bars.entries ())
            drawBar (context, view, bar, colourOf (data.all[lane.owners[k]]), i * (height + GAP), colours);
    });
}

/* ---- what a bar was ----------------------------------------------------------------------------- */

function describe (host, lane, bar)
{
    const [kind, , begin, end, n] = bar, job = data.all[lane.owners[lane.bars.indexOf (bar)]];
    const end_ms = end || Math.min (clock, Math.max (host.heard_ms, begin));
    const many = n > 1 ? `${count (n)} tasks in ` : '';
    const when = end ? `, ended ${duration (clock - end)} ago` : ', runs';
    return `${joined (titleOf (job), kindName (data, kind))}\n${many}${duration (end_ms - begin)}${when}\n${host.name}, slot ${lane.slot + 1}`;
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
    const at = clock - (1 - event.offsetX / event.currentTarget.clientWidth) * spanMs;
    const slack = spanMs / event.currentTarget.clientWidth;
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
    const canvas = row.lastElementChild;
    setClass (row, isSilent ? 'lane-host silent' : 'lane-host');
    setText (name, host.name);
    name.title = host.name;
    setText (used, isSilent ? 'silent' : `${host.slots_used}/${host.slots}`);
    canvas.setAttribute ('aria-label', `${host.name}: ${host.slots_used} of ${host.slots} slots used. Use the arrow keys to inspect each task.`);
    shown.set (canvas, {host, lanes, height});
    draw (canvas, host, lanes, height, colours);
}

/* The timeline reaches back to the start of the oldest running job, or without one to the oldest bar. */
function drawAxis ()
{
    const ages = data.jobs.filter ((job) => job.state === 'running').map ((job) => (job.age_ms ?? 0) + 1000);
    const neededMs = Math.max (0, ...ages.length ? ages : data.lanes.map (({bars}) => clock - (bars[0]?.[2] ?? clock)));
    const spanS = SPANS_S.find ((seconds) => seconds * 1000 >= neededMs) ?? SPANS_S.at (-1);
    const format = (seconds) => spanS === 300 ? `${seconds / 60} min` : `${seconds} s`;
    spanMs = spanS * 1000;
    setText (byId ('span'), `the last ${format (spanS)}`);
    keep (byId ('axis'), [5, 4, 3, 2, 1, 0], (i) => i, () => make ('span'), (tick, i) => setText (tick, i ? `−${format (spanS * i / 5)}` : 'now'));
}

/* List the jobs that fill most of the timeline. Runs of a periodic job share a name and a colour, and so an entry. */
function drawLegend ()
{
    const entries = new Map ();
    for (const lane of data.lanes)
        for (const [k, [, , begin, end]] of lane.bars.entries ()) {
            const job = data.all[lane.owners[k]], key = `${titleOf (job)} ${colourOf (job)}`;
            if (!end || end > clock - spanMs)
                entries.set (key, {key, job, ms: (entries.get (key)?.ms ?? 0) + (end || clock) - begin});
        }
    const largest = [...entries.values ()].sort ((a, b) => b.ms - a.ms).slice (0, 12).sort ((a, b) => a.key.localeCompare (b.key));
    keep (byId ('legend'), largest, ({key}) => key, () => makeLabel ('li'), (item, {job}) => setLabel (item, job));
}

export function drawLanes (newData, newClock)
{
    data = newData;
    clock = newClock;
    const ofPeer = new Map ();
    for (const lane of data.lanes) {
        const host = data.hosts[lane.host];
        if (host?.guest && host.state === 'paused') /* it only submits */
            continue;
        if (host && !ofPeer.has (host))
            ofPeer.set (host, {host, lanes: []});
        ofPeer.get (host)?.lanes.push (lane);
    }
    const colours = readColours ();
    drawAxis ();
    drawLegend ();
    keep (byId ('lanes'), [...ofPeer.values ()].sort ((a, b) => byHost (a.host, b.host)), ({host}) => host.address, createHost,
          (row, item) => updateHost (row, item, colours));
    showCut ('lanes-cut', data.lanes_cut, 'slots are');
}
