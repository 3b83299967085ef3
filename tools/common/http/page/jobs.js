/* Jobs: how far each kind of task is, in the colours of the slots above, and why a job is not faster. */
import { COMMAND, byId, colourClass, count, duration, keep, kindName, make, setClass, setText, showCut } from './tools.js';
import { askToCancel } from './ask.js';

const KINDS_SHOWN = 8;
const JOBS_WHOLE_MAX = 12; /* more jobs have one kind of task each, and no reasons */

function createKind ()
{
    const row = make ('li'), meter = make ('span', 'meter');
    row.append (make ('span', 'kind'), meter, make ('span', 'numbers'));
    row.firstElementChild.append (make ('span', 'swatch'), make ('span'));
    meter.append (make ('i'));
    meter.setAttribute ('role', 'progressbar');
    return row;
}

function numbersOf (kind)
{
    const parts = [kind.known ? `${count (kind.done)} of ${count (kind.known)}` : count (kind.done)];
    if (kind.running)
        parts.push (`${count (kind.running)} run`);
    if (kind.mean_us)
        parts.push (`${duration (kind.mean_us / 1000)} each`);
    if (kind.failed)
        parts.push (`${count (kind.failed)} failed`);
    return parts.join (' · ');
}

function updateKind (row, kind, data)
{
    const [name, meter, numbers] = row.children, part = kind.known ? Math.min (1, kind.done / kind.known) : 0;
    setClass (name.firstElementChild, `swatch ${colourClass (kind.kind)}`);
    setText (name.lastElementChild, kindName (data, kind.kind));
    setClass (meter.firstElementChild, colourClass (kind.kind));
    meter.firstElementChild.style.transform = `scaleX(${part})`;
    meter.setAttribute ('aria-label', kindName (data, kind.kind));
    meter.setAttribute ('aria-valuenow', Math.round (100 * part));
    setText (numbers, numbersOf (kind));
}

function expectedEnd (job, data)
{
    if (data.hosts.find ((host) => host.name === job.host)?.state === 'silent')
        return 'its host is silent';
    if (job.state !== 'running')
        return job.state === 'lost' ? 'lost: no peer can go on with it' : 'waits for its start time';
    return !job.left_ms ? '' : job.left_ms < 1000 ? 'almost done' : `about ${duration (job.left_ms)} left`;
}

function createJob (job)
{
    const item = make ('li'), head = make ('div', 'job-head'), cancel = make ('button', '', 'Cancel');
    cancel.type = 'button';
    cancel.addEventListener ('click', () => askToCancel (item.job, titleOf (item.job), whose (item.job)));
    head.append (make ('h3'), make ('span', 'muted'), make ('span', 'end'), cancel);
    item.append (head, make ('ul', 'kinds plain'), make ('p', 'why'));
    item.querySelector ('.kinds').setAttribute ('aria-label', 'Progress by kind of task');
    return item;
}

/* Of a job of peer-run, only the commands count: its other tasks wait, or hold slots for them. */
const isHelper = (name = '') => name.startsWith ('command.') && name !== COMMAND;

const titleOf = (job) => isHelper (job.name) ? 'commands' : job.name || 'a job';

const whose = (job) => job.user ? [job.user, job.from].filter (Boolean).join (' on ') : job.submitter;

/* The root only waits for the others. A peer that tells no kinds still says how far the whole job is. */
function kindsOf (job, data)
{
    const known = job.kinds.filter ((kind) => (kind.known || kind.done || kind.running) && !isHelper (data.kinds[kind.kind]));
    const below = known.filter ((kind) => kind.known > 1 || kindName (data, kind.kind) !== job.name);
    if (known.length)
        return (below.length ? below : known).sort ((a, b) => a.kind - b.kind);
    return job.known && !isHelper (job.name) ? [{kind: data.kinds.indexOf (job.name), done: job.done, known: job.known}] : [];
}

function updateJob (item, job, data)
{
    const [title, about, end, cancel] = item.firstElementChild.children, [, kinds, why] = item.children;
    const all = kindsOf (job, data);
    item.job = job;
    setText (title, titleOf (job));
    setText (about, [whose (job) && `by ${whose (job)}`, job.user && job.submitter,
                     job.age_ms && `${duration (Math.max (job.age_ms, 1000))} ago`,
                     job.peers > 1 && `${count (job.peers)} peers work`].filter (Boolean).join (' · '));
    setText (end, expectedEnd (job, data));
    cancel.hidden = job.state === 'lost';
    cancel.setAttribute ('aria-label', `Cancel ${titleOf (job)} of ${whose (job) || 'somebody'}`);
    keep (kinds, all.slice (0, KINDS_SHOWN), (kind) => kind.kind, createKind, (row, kind) => updateKind (row, kind, data));
    const unknown = job.state === 'running' && !job.host && 'Its peer takes no connections, so only other hosts tell of this job.';
    const words = [job.why, job.bystanders, unknown, all.length > KINDS_SHOWN && `${all.length - KINDS_SHOWN} more kinds of task are not shown.`];
    setText (why, words.filter (Boolean).join (' — '));
    why.hidden = !why.textContent;
}

function matches (job, data, words)
{
    const text = [titleOf (job), job.name, job.id, job.submitter, job.user, job.from, job.state,
                  ...job.kinds.map ((kind) => kindName (data, kind.kind))].join (' ').toLowerCase ();
    return words.every ((word) => text.includes (word));
}

export function drawJobs (data)
{
    const words = byId ('find').value.toLowerCase ().split (/\s+/).filter (Boolean);
    const jobs = data.jobs.filter ((job) => matches (job, data, words));
    keep (byId ('jobs'), jobs, (job) => job.id, createJob, (item, job) => updateJob (item, job, data));
    setClass (byId ('jobs'), jobs.length > JOBS_WHOLE_MAX ? 'plain scrolls brief' : 'plain scrolls');
    setText (byId ('jobs-count'), words.length ? `${count (jobs.length)} of ${count (data.jobs.length)}` : '');
    byId ('jobs-empty').hidden = data.jobs.length > 0;
    showCut ('jobs-cut', data.jobs_cut, 'jobs are');
}
