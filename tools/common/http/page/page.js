/* The page asks its peer for the state of the cluster, which answers as soon as there is a newer one. Between two answers
 * the page's own clock goes on, so a host that has fallen silent turns grey in time. */
import { WRONG_TOKEN, askToOpen, askToRead, forgetToken, hasToken, takeTokenOfLink, withToken } from './ask.js';
import { drawFailures } from './failures.js';
import { drawHosts } from './hosts.js';
import { drawJobs } from './jobs.js';
import { drawLanes } from './lanes.js';
import { assignColours, byId, count, duration, plural, setText } from './tools.js';
import { drawUsers } from './users.js';

const PATIENCE_MS = 5000; /* with the peer */
const PAUSE_MS = 1000;    /* before the next try */
let data, receivedAt = 0, isRefused = false;
let isLinkUnchecked = false, isLinkWrong = false; /* of the token in the address */

/* ---- drawing ------------------------------------------------------------------------------------ */

function summarize ()
{
    const hosts = new Set (data.hosts.map ((peer) => peer.machine)).size;
    const peers = data.hosts.length + data.hosts_cut + data.unreached.length;
    const queued = data.jobs.reduce ((sum, job) => sum + (job.description?.queued ?? 0), 0);
    return [plural (hosts, 'host'), peers !== hosts && plural (peers, 'peer'),
            `${count (data.slots_used)} of ${count (data.slots)} slots used`,
            plural (data.jobs.length + data.jobs_cut, 'job'), queued && `${plural (queued, 'task')} queued`].filter (Boolean).join (' · ');
}

function drawState (lateMs)
{
    const isLost = !data || lateMs > PATIENCE_MS;
    const silence = `The peer at ${location.host} has not answered for ${duration (lateMs)}. The dashboard shows its last report, and keeps retrying.`;
    const problem = isLinkWrong ? WRONG_TOKEN
        : isRefused ? 'This page needs the token of the peer. Reload the page to type it in.'
        : data?.problem || (isLost && receivedAt ? silence : '');
    byId ('live').dataset.state = isLost ? receivedAt ? 'lost' : 'waits' : 'live';
    setText (byId ('live'), isLost ? receivedAt ? 'no answer' : 'connecting' : 'live');
    setText (byId ('problem'), problem);
    byId ('problem').hidden = !problem;
    document.body.classList.toggle ('stale', isLost && receivedAt > 0);
}

function draw ()
{
    const lateMs = performance.now () - receivedAt;
    drawState (lateMs);
    if (!data || document.hidden)
        return;
    /* If the peer itself does not answer, nothing is known of the others: their clock stops. */
    const clock = data.now_ms + Math.min (lateMs, data.silent_ms - 1000);
    setText (byId ('summary'), summarize ());
    byId ('reveal').hidden = !data.redacted;
    drawFailures (data, clock);
    drawLanes (data, clock);
    drawJobs (data);
    drawUsers (data);
    drawHosts (data, clock);
}

/* ---- asking ------------------------------------------------------------------------------------- */

function judgeLink (isWrong)
{
    isLinkUnchecked = false;
    isLinkWrong = isWrong;
    if (isWrong)
        forgetToken ();
}

/* Return whether there was an answer. */
async function look ()
{
    const isCheck = isLinkUnchecked;
    const answer = await fetch (`/api/v1/cluster?after=${data?.number ?? 0}`,
                                {headers: withToken (), signal: AbortSignal.timeout (PATIENCE_MS * 2)});
    const state = answer.ok ? await answer.json () : null;
    isRefused = answer.status === 401;
    if (isCheck && (state || isRefused))
        judgeLink (isRefused || state.redacted);
    if (!state)
        return false;
    data = state;
    isLinkWrong &&= data.redacted;
    data.all = [...data.jobs, ...data.finished];
    assignColours (data);
    receivedAt = performance.now ();
    draw ();
    return true;
}

const pause = (ms) => new Promise ((done) => { setTimeout (done, ms); });

/* Nobody is asked while nobody sees it, or after the user has declined to give a token that is needed. */
async function run ()
{
    for (let hasDeclined = false; ; ) {
        const isWanted = !document.hidden && (!hasDeclined || hasToken ());
        const isFine = isWanted && await look ().catch (() => false);
        if (isWanted && isRefused && !isLinkUnchecked)
            await askToRead (() => look ().catch (() => false));
        hasDeclined = isRefused;
        await pause (isFine ? 50 : PAUSE_MS);
    }
}

isLinkUnchecked = takeTokenOfLink ();
addEventListener ('hashchange', () => { isLinkUnchecked = takeTokenOfLink () || isLinkUnchecked; });
document.addEventListener ('visibilitychange', draw);
addEventListener ('resize', draw);
byId ('find').addEventListener ('input', draw);
byId ('reveal').addEventListener ('click', () => askToOpen (
    async () => await look ().catch (() => false) && !data.redacted ? '' : WRONG_TOKEN, 'full text'));
byId ('explain').addEventListener ('click', () => byId ('words').showModal ());
addEventListener ('keydown', (event) => {
    if (event.key === '?' && !event.target.closest ('input, dialog'))
        byId ('words').showModal ();
});
setInterval (draw, 500);
run ();
