"""A headless Chromium, driven by its own protocol over a pipe: one page at a time, with a profile of its own."""
import base64
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time

import harness
from harness import TIMEOUT_S, start

# The browser wants its pipe at descriptors 3 and 4.
AT_3_AND_4 = ('import os, sys; os.dup2(int(sys.argv[1]), 3); os.dup2(int(sys.argv[2]), 4); '
              'os.execvp(sys.argv[3], sys.argv[3:])')


def find():
    return shutil.which('chromium') or shutil.which('chromium-browser') or shutil.which('google-chrome')


class Browser:
    def __init__(self, host=None):
        self.folder = tempfile.mkdtemp(prefix='px-browser-')
        theirs, self.out = os.pipe()
        self.back, ours = os.pipe()
        arguments = ['--headless=new', '--remote-debugging-pipe', f'--user-data-dir={self.folder}', '--no-first-run',
                     '--disable-gpu', '--disable-extensions', '--disable-background-networking', '--disable-sync',
                     '--disable-component-update', '--disable-dev-shm-usage', '--disable-quic', '--hide-scrollbars',
                     *(['--no-sandbox'] if os.geteuid() == 0 else []), 'about:blank']
        self.process = start(sys.executable, '-c', AT_3_AND_4, theirs, ours, find(), *arguments, host=host,
                             pass_fds=(theirs, ours), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                             start_new_session=True, env={**harness.ENVIRONMENT, 'HOME': self.folder})
        os.close(theirs)
        os.close(ours)
        self.buffer, self.n, self.session, self.said = b'', 0, None, []
        target = self.call('Target.createTarget', url='about:blank')['targetId']
        self.session = self.call('Target.attachToTarget', targetId=target, flatten=True)['sessionId']
        self.call('Page.enable')
        self.call('Runtime.enable')

    def read(self):
        while b'\0' not in self.buffer:
            part = os.read(self.back, 1 << 16)
            if not part:
                raise TimeoutError('the browser has ended')
            self.buffer += part
        message, self.buffer = self.buffer.split(b'\0', 1)
        return json.loads(message)

    def call(self, method, **parameters):
        self.n += 1
        message = {'id': self.n, 'method': method, 'params': parameters}
        if self.session:
            message['sessionId'] = self.session
        os.write(self.out, json.dumps(message).encode() + b'\0')
        while True:
            answer = self.read()
            if answer.get('method') in ('Runtime.exceptionThrown', 'Runtime.consoleAPICalled'):
                self.said.append(answer['params'])
            if answer.get('id') == self.n:
                if 'error' in answer:
                    raise RuntimeError(f'{method}: {answer["error"]}')
                return answer['result']

    def open(self, url):
        self.call('Page.navigate', url=url)

    def value(self, expression):
        """Return the value of a JavaScript expression in the page."""
        found = self.call('Runtime.evaluate', expression=expression, returnByValue=True, awaitPromise=True)
        if 'exceptionDetails' in found:
            raise RuntimeError(f'{expression}: {found["exceptionDetails"]}')
        return found['result'].get('value')

    def wait(self, expression, timeout_s=TIMEOUT_S):
        """Until the expression is true; how long that took."""
        begin = time.monotonic()
        harness.wait_for(lambda: self.value(expression), timeout_s)
        return time.monotonic() - begin

    def look(self, width=1180, height=900, dark=False):
        """As a window of this size shows it."""
        self.call('Emulation.setDeviceMetricsOverride', width=width, height=height, deviceScaleFactor=1,
                  mobile=width < 600)
        self.call('Emulation.setEmulatedMedia',
                  features=[{'name': 'prefers-color-scheme', 'value': 'dark' if dark else 'light'}])

    def picture(self, path, whole=True):
        data = self.call('Page.captureScreenshot', format='png', captureBeyondViewport=whole)['data']
        with open(path, 'wb') as file:
            file.write(base64.b64decode(data))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            os.killpg(self.process.pid, 15)
            self.process.wait(timeout=10)
        except (ProcessLookupError, subprocess.TimeoutExpired):
            pass
        harness.signal_all(harness.descendants_of(self.process.pid), 9)
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        os.close(self.out)
        os.close(self.back)
        shutil.rmtree(self.folder, ignore_errors=True)
