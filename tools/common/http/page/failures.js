/* Recent failures. One that is opened fetches the end of its standard error, or its traceback. */
import { WRONG_TOKEN, askToOpen, withToken } from './ask.js';
import { byId, count, duration, keep, kindName, make, makeLabel, setLabel, setText, showCut } from './tools.js';

const keyOf = (failure) => `${failure.job} ${failure.id ?? failure.message}`;
const ONLY_LAST = 'Only the output of the last few failures of a job is kept.';

/* Replace a redacted failure by the whole one. Return false if the token is missing or wrong. */
async function reveal (item)
{
    const state = await fetch ('/api/v1/cluster', {headers: withToken ()}).then ((answer) => answer.json ()).catch (() => ({}));
    item.failure = state.failures?.find ((one) => keyOf (one) === keyOf (item.failure)) ?? item.failure;
    return state.redacted === false;
}

/* Show the output. Return why the token was refused, or ''. */
async function load (item)
{
    const output = item.querySelector ('pre');
    if (item.isRedacted && !await reveal (item)) {
        setText (output, 'The output needs the token.');
        return WRONG_TOKEN;
    }
    const {job, kind, number, message} = item.failure;
    const show = (text) => setText (output, [(kind >= 0 || !number) && message, text].filter (Boolean).join ('\n\n'));
    show (number ? 'Loading …' : item.hasOutput && ONLY_LAST);
    if (!number)
        return '';
    try {
        const answer = await fetch (`/api/v1/jobs/${job}/errors`, {headers: withToken ()}), body = await answer.json ();
        const error = body.errors?.find ((one) => one.number === number);
        if (answer.status === 401) {
            show ('The output needs the token.');
            return WRONG_TOKEN;
        }
        show (error ? error.detail?.trimEnd () || 'There is no output, or the cluster has no key.' : body.error ?? ONLY_LAST);
        output.scrollTop = output.scrollHeight;
    } catch {
        show ('The peer does not answer. Open the failure again.');
    }
    return '';
}

function createFailure ()
{
    const item = make ('li'), box = make ('details'), summary = make ('summary');
    summary.append (makeLabel ('span'), make ('span', 'what'), make ('span', 'muted'));
    box.append (summary, make ('pre'));
    box.addEventListener ('toggle', async () => {
        if (box.open && await load (item))
            askToOpen (() => load (item));
    });
    item.append (box);
    return item;
}

function updateFailure (item, failure, data, clock)
{
    const [name, what, when] = item.querySelector ('summary').children, kind = kindName (data, failure.kind);
    const tries = failure.attempts > 1 ? `${count (failure.attempts)} attempts, ` : '';
    item.failure = failure;
    item.isRedacted = data.redacted;
    item.hasOutput = !kind;
    setLabel (name, {id: failure.job}, kind || failure.job_name || 'commands');
    setText (what, failure.message.split ('\n', 1)[0]);
    setText (when, `${tries}${failure.peer && `on ${failure.peer}, `}${duration (Math.max (1000, clock - failure.at_ms))} ago`);
}

/* A failure that is open stays, even if newer ones have displaced it. */
export function drawFailures (data, clock)
{
    const open = [...byId ('failures').children].filter ((item) => item.firstElementChild.open).map ((item) => item.failure);
    const shown = new Map (data.failures.map ((failure) => [keyOf (failure), failure]));
    for (const failure of open.filter ((one) => !shown.has (keyOf (one))))
        shown.set (keyOf (failure), failure);
    keep (byId ('failures'), shown.values (), keyOf, createFailure, (item, one) => updateFailure (item, one, data, clock));
    byId ('failures-box').hidden = !shown.size;
    showCut ('failures-cut', data.failures_cut, 'failures are');
}
