/* Running and finished jobs: their progress, what their tasks use, and why they are not faster. */
import { byId, bytes, colourClass, count, duration, joined, keep, kindName, make, makeLabel, plural, setClass, setLabel, setText, showCut,
         titleOf } from './tools.js';
import { WRONG_TOKEN, askToCancel, askToOpen, withToken } from './ask.js';

const KINDS_SHOWN = 8;
const JOBS_WHOLE_MAX = 12; /* of more jobs, only those that the user has opened show their details */

const whose = (job) => job.user ? [job.user, job.from].filter (Boolean).join (' on ') : job.submitter;
const hasEnded = (job) => 'ended_ms' in job;

/* A job has no description until the peer of its root task has reported. */
function updateProgress (row, job)
{
    const [meter, numbers] = row.children, {done = job.done, total, running, queued, failed} = job.description ?? {};
    const percent = total ? Math.floor (100 * done / total) : null;
    setClass (meter, total ? 'meter' : 'meter unknown');
    setClass (meter.firstElementChild, colourClass (job));
    meter.firstElementChild.style.transform = `scaleX(${total ? done / total : 0})`;
    meter.ariaLabel = titleOf (job);
    meter.ariaValueNow = percent;
    setText (numbers, joined (total ? `${count (done)} of ${count (total)} (${percent} %)` : `${count (done)} done`,
                              !total && !hasEnded (job) && 'total unknown', running && `${count (running)} running`,
                              queued && `${count (queued)} queued`, failed && `${count (failed)} failed`));
}

/* Return the table of a job: its measured tasks, or else its kinds of subtask. */
function tableOf (job, data)
{
    const {reported, heaviest = [], latest = []} = job.description ?? {}, known = (n, format) => n ? format (n) : '–';
    const tasks = [...new Map ([...heaviest, ...latest].map ((task) => [task.number, task])).values ()];
    if (reported)
        return [['Largest and latest', 'Peer', 'Elapsed', 'CPU time', 'Peak memory'], ...tasks.map ((task) =>
            [`#${task.number}`, task.peer, known (task.run_ms, duration), known (task.cpu_ms, duration), known (task.memory_bytes, bytes)])];
    const kinds = (job.kinds ?? []).filter ((kind) => kindName (data, kind.kind)).slice (0, KINDS_SHOWN);
    return [['Task', 'Done', 'Running', 'Failed', 'Mean time'], ...kinds.map ((kind) =>
        [kindName (data, kind.kind), count (kind.done), count (kind.running), count (kind.failed), known (kind.mean_us / 1000, duration)])];
}

/* The first row has the headings. */
function fillTable (table, rows)
{
    keep (table, rows.entries (), ([i]) => i, () => make ('tr'), (row, [i, cells]) =>
        keep (row, cells.entries (), ([k]) => k, () => make (i ? 'td' : 'th'), (cell, [, text]) => setText (cell, text)));
}

function updateTasks (box, job, data)
{
    const {measured, cpu_ms: cpu, cpu_max_ms: most, memory_max_bytes: memory} = job.description ?? {}, rows = tableOf (job, data);
    box.hidden = rows.length < 2;
    setText (box.firstElementChild, joined (cpu && `CPU time per task ${duration (cpu / measured)}, at most ${duration (most)}`,
                                            memory && `peak memory ${bytes (memory)}`) || 'Tasks');
    fillTable (box.lastElementChild, rows);
}

/* Fetch the inputs of a job's running tasks. Return what is wrong, or ''. */
async function loadInputs (item)
{
    item.isLoading = true;
    const answer = await fetch (`/api/v1/jobs/${item.job.id}/running`, {headers: withToken ()}).catch (() => null);
    const description = answer?.ok ? await answer.json ().catch (() => ({})) : {};
    item.detailed = answer?.status === 401 ? undefined : description.longest ?? item.detailed ?? [];
    item.isLoading = false;
    updateLongest (item);
    return item.detailed ? '' : WRONG_TOKEN;
}

const nameOf = (task) => task.number ? `#${task.number}` : '?';
const detailsOf = (item, task) => item.detailed?.find ((one) => one.number === task.number && one.peer === task.peer);

function updateLongest (item)
{
    const box = item.querySelector ('.longest'), [table, button] = box.children;
    const tasks = item.job.description?.longest ?? [];
    box.hidden = !tasks.length;
    button.hidden = Boolean (item.detailed);
    fillTable (table, [['Longest running', 'Peer', 'Elapsed', 'Input'], ...tasks.map ((task) =>
        [joined (nameOf (task), task.straggler && 'straggler'), task.peer, duration (task.run_ms),
         detailsOf (item, task)?.input ?? ''])]);
    for (const [i, task] of tasks.entries ())
        setClass (table.rows[i + 1], task.straggler ? 'straggler' : '');
}

/* Once the user has asked for inputs, fetch those of later tasks too, at most once for each state of the cluster. */
function followInputs (item, data)
{
    const isMissing = item.job.description?.longest?.some ((task) => !detailsOf (item, task));
    if (!item.detailed || !isMissing || item.isLoading || item.loadedAt === data.number)
        return;
    item.loadedAt = data.number;
    loadInputs (item);
}

/* Return "anna (20, master of 2 calls), bert (15), 9 more hosts (45)", as --px-report does. */
function hostsOf (loop)
{
    const rest = (key) => loop.hosts.reduce ((left, host) => left - host[key], loop[key]);
    const more = loop.hosts_cut ? [{peer: plural (loop.hosts_cut, 'more host'), items: rest ('items'), calls: rest ('calls')}] : [];
    return [...loop.hosts, ...more].map (({peer, items, calls}) =>
        `${peer} (${count (items)}${calls ? `, master of ${plural (calls, 'call')}` : ''})`).join (', ');
}

function updateLoops (box, job)
{
    const {loops = [], loops_cut: cut} = job.description ?? {}, [summary, table] = box.children;
    box.hidden = !loops.length;
    setText (summary, joined ('Parallel loops', cut && `${count (cut)} more not shown`));
    fillTable (table, [['Loop', 'Calls', 'Items', 'Items by host'], ...loops.map ((loop) =>
        [loop.point, count (loop.calls), count (loop.items), hostsOf (loop)])]);
    for (const [i, loop] of loops.entries ())
        table.rows[i + 1].style.setProperty ('--depth', loop.depth);
}

function expectedEnd (job, data)
{
    if (hasEnded (job))
        return job.state;
    if (data.hosts.find ((host) => host.name === job.host)?.state === 'silent')
        return 'its host is unresponsive';
    if (job.state !== 'running')
        return job.state === 'lost' ? 'lost: no peer can continue it' : 'waiting';
    const longest = job.description?.longest?.[0];
    if (!job.left_ms || !job.description?.total)
        return longest?.straggler ? `${longest.number ? nameOf (longest) : 'a task'} is a straggler` : '';
    return job.left_ms < 1000 ? 'almost done' : `about ${duration (job.left_ms)} left`;
}

function createJob (job)
{
    const item = make ('li'), head = make ('div', 'job-head'), cancel = make ('button', '', 'Cancel');
    cancel.type = 'button';
    cancel.addEventListener ('click', () => askToCancel (item.job, titleOf (item.job), whose (item.job)));
    const opener = make ('button', 'opener', 'Details');
    opener.type = 'button';
    opener.ariaExpanded = false;
    opener.addEventListener ('click', () => { opener.ariaExpanded = item.classList.toggle ('opened'); });
    head.append (makeLabel ('h3'), make ('span', 'muted'), make ('span', 'end'), cancel, opener);
    const progress = make ('div', 'progress'), meter = make ('span'), tasks = make ('details', 'tasks'),
          loops = make ('details', 'tasks loops');
    meter.append (make ('i'));
    meter.setAttribute ('role', 'progressbar');
    progress.append (meter, make ('span', 'numbers'));
    tasks.append (make ('summary'), make ('table'));
    loops.append (make ('summary'), make ('table'));
    loops.open = !hasEnded (job);
    const longest = make ('div', 'tasks longest'), inputs = make ('button', '', 'Show the inputs');
    inputs.addEventListener ('click', async () => await loadInputs (item) && askToOpen (() => loadInputs (item), 'input'));
    longest.append (make ('table'), inputs);
    item.append (head, progress, make ('p', 'why'), tasks, loops, longest);
    return item;
}

function updateJob (item, job, data)
{
    const [head, progress, why, tasks, loops] = item.children, [title, about, end, cancel] = head.children;
    const ago = (ms) => `${duration (Math.max (ms, 1000))} ago`;
    item.job = job;
    item.dataset.state = job.state === 'done' && job.description?.failed ? 'partly failed' : job.state;
    setLabel (title, job);
    title.title = joined (job.id, job.submitter);
    setText (about, joined (whose (job) && `by ${whose (job)}`, job.age_ms && `submitted ${ago (job.age_ms)}`,
                            job.peers > 1 && plural (job.peers, 'peer'), job.run_ms && `took ${duration (job.run_ms)}`,
                            hasEnded (job) && `ended ${ago (data.now_ms - job.ended_ms)}`));
    setText (end, expectedEnd (job, data));
    cancel.hidden = job.state === 'lost' || hasEnded (job);
    cancel.ariaLabel = `Cancel ${titleOf (job)} of ${whose (job) || 'somebody'}`;
    updateProgress (progress, job);
    updateTasks (tasks, job, data);
    updateLoops (loops, job);
    updateLongest (item);
    followInputs (item, data);
    setText (why, joined (hasEnded (job) ? job.description?.why : job.why, job.bystanders, job.description?.unused));
    why.hidden = !why.textContent;
}

function matches (job, data, words)
{
    const hosts = (job.hosts ?? []).flatMap ((i) => [data.hosts[i]?.name, data.hosts[i]?.host]);
    const text = [titleOf (job), job.name, job.id, job.submitter, job.user, job.from, job.host, job.state, ...hosts,
                  ...(job.kinds ?? []).map ((kind) => kindName (data, kind.kind))].join (' ').toLowerCase ();
    return words.every ((word) => text.includes (word));
}

export function drawJobs (data)
{
    const words = byId ('find').value.toLowerCase ().split (/\s+/).filter (Boolean);
    const jobs = data.jobs.filter ((job) => matches (job, data, words));
    const finished = data.finished.filter ((job) => matches (job, data, words));
    for (const [id, list] of Object.entries ({jobs, finished}))
        keep (byId (id), list, (job) => job.id, createJob, (item, job) => updateJob (item, job, data));
    byId ('finished-box').hidden = !finished.length;
    setClass (byId ('jobs'), jobs.length > JOBS_WHOLE_MAX ? 'plain scrolls brief' : 'plain scrolls');
    setText (byId ('jobs-count'), words.length ? `${count (jobs.length)} of ${count (data.jobs.length)}` : '');
    byId ('jobs-empty').hidden = data.jobs.length > 0;
    showCut ('jobs-cut', data.jobs_cut, 'jobs are');
}
