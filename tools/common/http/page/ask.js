/* The token, and the dialog that wants it. The token stays in this tab (sessionStorage). A link may bring it in its
 * fragment, which browsers do not send: http://host:8080/#token=... */
import { byId, setText } from './tools.js';

const KEY = 'peerexec-token';
export const WRONG_TOKEN = 'That is the wrong token. Use the one in the token file of this peerd.';

export const hasToken = () => Boolean (sessionStorage.getItem (KEY));
export const forgetToken = () => sessionStorage.removeItem (KEY);

function decode (text)
{
    try {
        return decodeURIComponent (text);
    } catch {
        return text;
    }
}

/* Return true if the address has a token. It also ends a dialog that asks for one. */
export function takeTokenOfLink ()
{
    const found = /^#token=(.+)$/.exec (location.hash);
    if (!found)
        return false;
    sessionStorage.setItem (KEY, decode (found[1]));
    history.replaceState (null, '', location.pathname);
    if (!byId ('ask-token').hidden)
        byId ('ask').close ();
    return true;
}

/* fetch () throws if a header is not Latin-1. Blanks replace such letters: no token has any, so the peer refuses it. */
export function withToken ()
{
    return hasToken () ? {Authorization: `Bearer ${sessionStorage.getItem (KEY).replace (/[^!-~]/g, ' ')}`} : {};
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
    byId ('ask-token').hidden = hasToken ();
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
        byId ('ask-token').hidden = hasToken ();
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
        if (answer.status === 401) {
            forgetToken ();
            return WRONG_TOKEN;
        }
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
    forgetToken ();
    ask (`The ${what} needs the token`, `The ${what} of a task can contain secrets.`, {yes: `Show the ${what}`, no: 'Not now'},
         async () => {
             const wrong = await again ();
             if (wrong)
                 forgetToken ();
             return wrong;
         });
}

/* Ask for the token of a server that is open to other hosts. `again` returns whether the peer answers with that token.
 * Resolves when the dialog is closed. */
export async function askToRead (again)
{
    const dialog = byId ('ask');
    forgetToken ();
    ask ('This page needs the token', 'This dashboard is reachable from other hosts, so access requires the token.',
         {yes: 'Show the cluster', no: 'Not now'}, async () => {
             if (await again ())
                 return '';
             forgetToken ();
             return WRONG_TOKEN;
         });
    await new Promise ((done) => { dialog.addEventListener ('close', done, {once: true}); });
}
