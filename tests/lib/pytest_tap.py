"""A pytest plugin that writes TAP to standard output, one line for each test.

An expected failure is "not ok" with the directive "todo"; tests/run.py counts it apart from passes and skips."""

import tap_format


class TapReporter:
    def __init__(self):
        self.n = 0
        self.seconds = 0  # of the current test, with its fixtures
        self.passed = None  # the report of the current test, which can still fail in its teardown

    def write(self, report):
        name, details = report.nodeid.replace('#', ''), []
        if report.failed:
            details = [report.longreprtext, *(f'-- {title}\n{text}' for title, text in report.sections)]
        elif hasattr(report, 'wasxfail'):
            name += f' # todo {report.wasxfail}'
        elif report.skipped:
            name += f' # SKIP {report.longrepr[2].removeprefix("Skipped: ")}'
        self.n += 1
        has_failed = report.failed or (report.skipped and hasattr(report, 'wasxfail'))
        print(tap_format.line(self.n, not has_failed, name, details, self.seconds), end='', flush=True)

    def pytest_collectreport(self, report):
        if not report.passed:
            self.write(report)

    def pytest_runtest_logreport(self, report):
        self.seconds = report.duration + (0 if report.when == 'setup' else self.seconds)
        if not report.passed:
            self.write(report)
        elif report.when == 'teardown' and self.passed:
            self.write(self.passed)
        self.passed = report if report.passed and report.when == 'call' else None

    def pytest_sessionfinish(self, session):
        print(f'1..{self.n}', flush=True)
        if self.n and not session.testscollected and not session.testsfailed:
            session.exitstatus = 0  # a whole module was skipped
