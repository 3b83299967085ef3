/* The slot time of users, on all hosts together. */
import { byId, count, duration, keep, make, setText } from './tools.js';

function createUser ()
{
    const item = make ('li');
    item.append (make ('span', 'user'), make ('span'), make ('span'), make ('span'));
    return item;
}

function updateUser (item, user, totalMs)
{
    const [name, running, suspended, time] = item.children;
    setText (name, user.user || '(not named)');
    setText (running, `${count (user.running)} running`);
    setText (suspended, user.suspended ? `${count (user.suspended)} suspended` : '');
    setText (time, `${duration (user.slot_ms)} of slot time (${Math.round (100 * user.slot_ms / (totalMs || 1))} %)`);
}

export function drawUsers (data)
{
    const totalMs = data.users.reduce ((sum, user) => sum + user.slot_ms, 0);
    byId ('users-box').hidden = !data.users.length;
    keep (byId ('users'), data.users, (user) => user.user, createUser, (item, user) => updateUser (item, user, totalMs));
}
