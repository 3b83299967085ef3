"""Shows the hosts and the progress of an executor in a notebook, and keeps them up to date."""

import html
import os
import sys
import time
from typing import Any, Callable, NamedTuple, Optional

from .cluster import ask_peers, find_page
from .dispatcher import Dispatcher
from .loop import start_thread

UPDATE_S = 0.5
HEADINGS = 'Host', 'Slots', 'Calls finished', 'Note'


class View(NamedTuple):
    """Names and notes come from users and from other hosts, so all text is escaped."""
    title: str
    n_done: int
    n_known: int
    counts: str
    rows: list[tuple[str, ...]]
    page: Optional[str]

    def as_text(self) -> str:
        rows = [HEADINGS, *self.rows] if self.rows else []
        widths = [max(map(len, column)) for column in zip(*rows)]
        lines = ['  '.join(map(str.ljust, row, widths)).rstrip() for row in rows]
        return '\n'.join(filter(None, [self.title, self.counts, *lines, self.page]))

    def as_html(self) -> str:
        def row(tag: str, cells: tuple[str, ...]) -> str:
            return '<tr>%s</tr>' % ''.join(f'<{tag} style="text-align: left">{html.escape(cell)}</{tag}>'
                                           for cell in cells)
        page = html.escape(self.page or '')
        return ''.join([
            f'<div class="tex2jax_ignore mathjax_ignore"><b>{html.escape(self.title)}</b><br>',
            f'<progress value="{self.n_done}" max="{max(self.n_known, 1)}"></progress> {html.escape(self.counts)}',
            f'<table>{row("th", HEADINGS)}{"".join(row("td", cells) for cells in self.rows)}</table>' * bool(self.rows),
            f'Dashboard: <a href="{page}">{page}</a>' * bool(page), '</div>'])

    def as_bundle(self) -> dict[str, str]:
        return {'text/plain': self.as_text(), 'text/html': self.as_html()}


def plural(n: int, noun: str) -> str:
    return f'{n:,} {noun}{"s" * (n != 1)}'


class Display:
    """Reads the counters of the event loop without a lock: a view may be off by a call until the next one."""

    def __init__(self, dispatcher: Dispatcher, program: str, options: list[str]) -> None:
        self.dispatcher, self.program, self.options = dispatcher, program, options
        self.peers: list[dict[str, Any]] = []
        self.id = ''  # of all its outputs in the notebook

    def ask(self) -> None:
        if not self.dispatcher.has_ended:
            self.peers = ask_peers(self.program, self.options)

    def look(self) -> View:
        dispatcher = self.dispatcher
        has_ended, runner, progress = dispatcher.has_ended, dispatcher.lanes.runner, dispatcher.lanes.progress
        n_done, n_known = progress.n_done, max(progress.n_begun, progress.n_expected)
        state = 'shut down' if has_ended else 'interrupted' if runner.exit_code is not None else \
            f'{plural(runner.slots, "slot")} on {plural(runner.n_hosts, "host")}' if runner.slots else 'no hosts yet'
        finished, notes = dict(runner.n_finished), dispatcher.scheduler.hosts.barred
        slots = {str(peer['name']): str(peer.get('slots', '')) for peer in self.peers}
        daemons = [str(peer['name']) for peer in self.peers if not peer.get('guest')]
        own = f'-{runner.process.pid}-'  # in the name of the peer that has the slots of this host
        rows: list[tuple[str, ...]] = [
            ('this host' if own in f'{name}-' and name not in daemons else name,
             slots.get(name, str(runner.slots) * (runner.n_hosts == 1 and name in finished and not daemons)),
             f'{finished.get(name, 0):,}', notes.get(name, '')) for name in sorted({*daemons, *finished, *notes})]
        counts = f'{n_done:,} of {plural(n_known, "call")} finished' + \
            f', {progress.n_failed:,} failed' * bool(progress.n_failed)
        return View(' '.join(filter(None, ['PeerExecutor', dispatcher.name])) + f': {state}', n_done, n_known, counts,
                    rows, find_page(self.peers))

    def show(self) -> None:
        """Only the front end of a kernel can replace an output."""
        self.ask()
        view, display = self.look(), sys.modules['IPython.display'].display
        if not hasattr(sys.modules['IPython'].get_ipython(), 'kernel'):
            return display(view.as_bundle(), raw=True)
        is_first, self.id = not self.id, self.id or os.urandom(16).hex()
        display(view.as_bundle(), raw=True, display_id=self.id)
        if is_first:
            start_thread(self.follow, view, display)

    def follow(self, shown: View, display: Callable[..., object]) -> None:
        has_ended, n_hosts = False, self.dispatcher.lanes.runner.n_hosts
        while not has_ended:
            time.sleep(UPDATE_S)
            has_ended, n_before, n_hosts = self.dispatcher.has_ended, n_hosts, self.dispatcher.lanes.runner.n_hosts
            if n_hosts != n_before:
                self.ask()
            if (view := self.look()) != shown:
                display((shown := view).as_bundle(), raw=True, display_id=self.id, update=True)
