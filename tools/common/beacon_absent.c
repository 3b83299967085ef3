/* In place of the beacon, where peerd was built without CZMQ. */
#include "common/beacon.h"

#include "cli/say.h"

bool beacon_can_say (const char *address)
{
    return true;
}

struct beacon *beacon_start (px_peer *peer, int port)
{
    say ("peerd: --beacon has no effect, since this peerd was built without CZMQ: use --join or a "
         "cluster file");
    return NULL;
}

void beacon_stop (struct beacon **beacon_p)
{
}
