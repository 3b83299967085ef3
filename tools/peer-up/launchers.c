#include "peer-up/launchers.h"

#include <string.h>

#include "peer-up/waits.h"

/* Overrides of the settings for interactive logins, as scp makes them. */
#define SESSION " -T -oRemoteCommand=none -oPermitLocalCommand=no"
#define FORWARDINGS " -a -x -oClearAllForwardings=yes"
#define HOST "\"$1\""

bool launcher_is_ssh (const char *command)
{
    const size_t size = strcspn (command, " ");
    return size >= 3 && strncmp (command + size - 3, "ssh", 3) == 0 &&
           (size == 3 || command[size - 4] == '/');
}

/* Return whether the user has written a forwarding into the command itself, which must then stay. */
static bool has_forwarding (const char *command)
{
    for (const char *at = command; (at = strstr (at, " -"));) {
        at += 2;
        at += strspn (at, "46CKkqTtvax"); /* flags without an argument */
        if (*at && strchr ("ADLRXY", *at))
            return true;
    }
    return strcasestr (command, "forward") != NULL;
}

char *launcher_make (const char *command)
{
    char *made = must_resize (NULL, 2 * strlen (command) + sizeof (SESSION FORWARDINGS " " HOST));
    char *to = made;
    const char *at = command;
    if (launcher_is_ssh (command)) {
        at += strcspn (command, " ");
        to = stpcpy (mempcpy (to, command, (size_t)(at - command)), SESSION);
        to = stpcpy (to, has_forwarding (command) ? "" : FORWARDINGS);
    }
    for (; *at; at++) {
        if (at[0] == '{' && at[1] == '}')
            to = stpcpy (to, HOST), at++;
        else
            *to++ = *at;
    }
    stpcpy (to, strstr (command, "{}") ? "" : " " HOST);
    return made;
}
