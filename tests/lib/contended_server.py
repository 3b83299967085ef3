"""A server that slows down with more than a few clients at once.

    contended_server.py ADDRESS PORT CLIENTS SECONDS

Any line is a request, which takes SECONDS with up to CLIENTS clients. The request `peak` returns the most clients that
there were at once since the last such request, and `peak NAME` counts only the requests NAME."""

import asyncio
import collections
import sys

STEPS = 4
address, port, clients, seconds = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), float(sys.argv[4])
active, peaks = collections.Counter(), collections.Counter()


async def serve(reader, writer):
    words = (await reader.readline()).split()
    if words[:1] == [b'peak']:
        writer.write(b'%d\n' % peaks.pop(b''.join(words[1:]), 0))
    elif words:
        for name in b'', words[0]:
            active[name] += 1
            peaks[name] = max(peaks[name], active[name])
        for _ in range(STEPS):
            await asyncio.sleep(seconds / STEPS * max(1, active[b''] / clients) ** 2.5)
        active.subtract([b'', words[0]])
        writer.write(b'done\n')
    writer.close()


async def main():
    server = await asyncio.start_server(serve, address, port)
    print(server.sockets[0].getsockname()[1], flush=True)
    await server.serve_forever()

asyncio.run(main())
