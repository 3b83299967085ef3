/* The token, and the dialog that wants it. The token stays in this tab (sessionStorage). A link may bring it in its
 * fragment, which browsers do not send: http://host:8080/#token=... */
import { byId, setText } from './tools.js';

const KEY = 'peerexec-token';

export function takeTokenOfLink ()
{
    const found = /^#token=(.+)$/.exec (location.hash);
    if (!found)
        return;
    sessionStorage.setItem (KEY, decodeURIComponent (found[1]));
    history.replaceState (null, '', location.pathname);
}

export function withToken ()
{
    const token = sessionStorage.getItem (KEY);
    return token ? {Authorization: `Bearer ${token}`} : {};
}

/* Open the dialog. `act` returns what is wrong, or '' to close it. */
function ask (title, text, {yes, no}, act)
{
    const dialog = byId ('ask');
    setText (byId ('ask-title'), title);
    setText (byId ('ask-text'), text);
    setText (byId ('ask-yes'), yes);
    setText (byId ('ask-no'), no);
    setText (byId ('ask-error'), '');
    byId ('ask-token').hidden = Boolean (sessionStorage.getItem (KEY));
    byId ('ask-no').onclick = () => dialog.close ();
    dialog.querySelector ('form').onsubmit = async (event) => {
        event.preventDefault ();
        const token = byId ('token').value.trim ();
        if (token)
            sessionStorage.setItem (KEY, token);
        byId ('ask-yes').disabled = true;
        const wrong = await act ();
        byId ('ask-yes').disabled = false;
        byId ('token').value = '';
        setText (byId ('ask-error'), wrong);
        byId ('ask-token').hidden = Boolean (sessionStorage.getItem (KEY));
        if (!wrong)
            dialog.close ();
    };
    if (!dialog.open)
        dialog.showModal ();
}

async function cancel (job)
{
    try {
        const answer = await fetch (`/api/v1/jobs/${job.id}/cancel`, {method: 'POST', headers: withToken ()});
        if (answer.status === 401)
            sessionStorage.removeItem (KEY);
        return answer.ok ? '' : (await answer.json ()).error;
    } catch {
        return 'The peer does not answer. Try again.';
    }
}

export function askToCancel (job, title, whose)
{
    const of = whose ? `, submitted by ${whose}` : '';
    ask ('Cancel this job?', `${title}${of}. All hosts stop its tasks, and its submitter is notified.`,
         {yes: 'Cancel the job', no: 'Let it run'}, () => cancel (job));
}

/* Ask for the token to read the output or input of a task. `again` returns what is wrong, or ''. */
export function askToOpen (again, what = 'output')
{
    sessionStorage.removeItem (KEY);
    ask (`The ${what} needs the token`, `The ${what} of a task can contain secrets.`, {yes: `Show the ${what}`, no: 'Not now'},
         async () => {
             const wrong = await again ();
             if (wrong)
                 sessionStorage.removeItem (KEY);
             return wrong;
         });
}

/* Ask for the token of a server that is open to other hosts. `again` returns whether the peer answers with that token.
 * Resolves when the dialog is closed. */
export async function askToRead (again)
{
    const dialog = byId ('ask');
    sessionStorage.removeItem (KEY);
    ask ('This page needs the token', 'This dashboard is reachable from other hosts, so access requires the token.',
         {yes: 'Show the cluster', no: 'Not now'}, async () => {
             if (await again ())
                 return '';
             sessionStorage.removeItem (KEY);
             return 'That is not the token.';
         });
    await new Promise ((done) => { dialog.addEventListener ('close', done, {once: true}); });
}
