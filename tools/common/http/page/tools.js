/* Functions for all parts of the page. Text of users gets into the page as text only, never as HTML. */

export const byId = (id) => document.getElementById (id);

export function make (tag, className = '', text = '')
{
    const made = document.createElement (tag);
    made.className = className;
    made.textContent = text;
    return made;
}

/* Change only what differs: then nothing flickers, and what is marked stays marked. */
export function setText (element, text)
{
    if (element.textContent !== text)
        element.textContent = text;
}

export function setClass (element, name)
{
    if (element.className !== name)
        element.className = name;
}

/* Show one child for each item, in their order. Children of items that were there before stay the same elements, so they
 * keep the focus and stay open. `create` returns an element; `update` gets it with its item. */
export function keep (parent, items, keyOf, create, update)
{
    const before = new Map ([...parent.children].map ((child) => [child.dataset.key, child]));
    let place = parent.firstElementChild;
    for (const item of items) {
        const key = String (keyOf (item));
        const child = before.get (key) ?? create (item);
        before.delete (key);
        child.dataset.key = key;
        if (child === place)
            place = place.nextElementSibling;
        else
            parent.insertBefore (child, place);
        update (child, item);
    }
    for (const child of before.values ())
        child.remove ();
}

const collator = new Intl.Collator ('en', {numeric: true}); /* host-9 comes before host-10 */

/* A peer that has never answered has no known host. */
export const hostOf = (peer) => peer.host || peer.machine || '?';

/* Compare two peers so that those of one host stand together, with its guests last. */
export const byHost = (a, b) => collator.compare (hostOf (a), hostOf (b)) || collator.compare (a.machine, b.machine) ||
    Boolean (a.guest) - Boolean (b.guest) || collator.compare (a.name, b.name) || collator.compare (a.address, b.address);

export const plural = (n, word) => `${count (n)} ${word}${n === 1 ? '' : 's'}`;

/* Say that a list was cut. */
export function showCut (id, n, what)
{
    byId (id).hidden = !n;
    setText (byId (id), `${count (n)} more ${what} not shown.`);
}

export const count = (n) => Number (n || 0).toLocaleString ('en');

/* The rule is that of base/duration.h. */
export function duration (ms)
{
    const units = [['d', 86400000, 2], ['h', 3600000, 2], ['min', 60000, 2], ['s', 1000, 1], ['ms', 1, 1]];
    if (ms < 1)
        return ms ? `${Math.round (ms * 1000)} µs` : '0 s';
    const [name, size] = units.find (([, size, least]) => ms >= least * size);
    return `${ms < 10 * size ? Math.round (10 * ms / size) / 10 : Math.round (ms / size)} ${name}`;
}

export function bytes (n)
{
    const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
    let i = 0;
    for (; n >= 1000 && i < units.length - 1; i++)
        n /= 1024;
    return `${n >= 10 || i === 0 ? Math.round (n) : n.toFixed (1)} ${units[i]}`;
}

/* ---- names and colours of jobs: the same everywhere --------------------------------------------- */

export const N_COLOURS = 7; /* each also has a striped form */
const N_DISTINCT = 4; /* the first colours differ most, so they are used first */
let colours = new Map (); /* by job id */

export const titleOf = (job) => job?.description?.name || (job?.name?.startsWith ('command') ? 'commands' : job?.name) || 'other jobs';

/* A job keeps its colour while it is listed. It gets the one that its name hashes to, unless another job on the timeline
 * has that. Older jobs choose first, so that a reloaded page gives the same colours. */
export function assignColours (data)
{
    const beginOf = (job) => 'ended_ms' in job ? job.ended_ms - job.run_ms : data.now_ms - (job.age_ms ?? 0);
    const before = colours;
    colours = new Map (data.all.filter ((job) => before.has (job.id)).map ((job) => [job.id, before.get (job.id)]));
    for (const job of data.all.filter ((one) => !colours.has (one.id)).sort ((a, b) => beginOf (a) - beginOf (b))) {
        const competes = (other) => !(other.ended_ms < beginOf (job) - (titleOf (other) === titleOf (job) ? 0 : data.window_ms));
        const taken = new Set (data.all.filter (competes).map ((other) => colours.get (other.id)));
        const hash = [...titleOf (job)].reduce ((sum, letter) => (sum * 31 + letter.codePointAt (0)) % 65521, 0);
        const choices = Array.from ({length: 2 * N_COLOURS}, (_, i) => i < N_DISTINCT ? (hash + i) % N_DISTINCT : i);
        colours.set (job.id, choices.find ((colour) => !taken.has (colour)) ?? choices[0]);
    }
}

export const colourOf = (job) => colours.get (job?.id) ?? -1;

export function colourClass (job)
{
    const colour = colourOf (job);
    return colour < 0 ? '' : `k${colour % N_COLOURS}${colour >= N_COLOURS ? ' striped' : ''}`;
}

/* Commands and Python calls all run in the tasks of one module, whose names mean nothing to users. */
export const kindName = (data, kind) => data.kinds[kind]?.startsWith ('command.') ? '' : data.kinds[kind] ?? '';

export function makeLabel (tag)
{
    const made = make (tag, 'kind');
    made.append (make ('span'), make ('span'));
    return made;
}

export function setLabel (label, job, text = titleOf (job))
{
    setClass (label.firstElementChild, `swatch ${colourClass (job)}`);
    setText (label.lastElementChild, text);
}

export const joined = (...parts) => parts.filter (Boolean).join (' · ');
