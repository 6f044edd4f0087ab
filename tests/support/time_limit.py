"""A plugin that fails a test which does not end, and kills the processes that it has started.

The limit applies to each phase: a file's collection, and a test's setup, call and teardown.
pytest-timeout would leave the processes, and the test would then wait for them while it unwinds.
"""

import contextlib
import faulthandler
import os
import signal
import sys
import time

import pytest

from lab.process import procfs
from lab.process.watchdog import TAGS_VARIABLE
from tests.support import scheduling, tiers

BASIC_LIMIT_S = 240.0
LIMIT_S = 900.0
"""For extended tests, and for those at low priority, which can take many times as long as usual."""

REPEATS = 5
"""How often the alarm is raised again. The test may catch it, or hang while it cleans up."""


class TimeLimit:
    def __init__(self, config):
        self._config = config
        self._stderr = os.dup(sys.__stderr__.fileno())  # tests' own output is captured
        self._watchdog_tag = os.environ[TAGS_VARIABLE].split()[-1]
        self._start_ticks = 0

    def pytest_unconfigure(self):
        os.close(self._stderr)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_make_collect_report(self, collector):
        if not isinstance(collector, pytest.Module):
            return (yield)
        self._start_ticks = ticks_since_boot()
        with self._limited(collector, BASIC_LIMIT_S):
            return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_setup(self, item):
        self._start_ticks = ticks_since_boot()
        return (yield from self._run_phase(item))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item):
        return (yield from self._run_phase(item))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item):
        return (yield from self._run_phase(item))

    def _run_phase(self, item):
        is_basic = tiers.tier_of(item) is tiers.Tier.BASIC
        is_short = is_basic and not scheduling.is_in_background(self._config)
        with self._limited(item, BASIC_LIMIT_S if is_short else LIMIT_S) as alarms:
            result = yield
        if alarms:  # the test, or an event loop's callback, has swallowed the exception
            pytest.fail(alarms[0])
        return result

    @contextlib.contextmanager
    def _limited(self, node, default_s):
        """Yield a list that gets the message of each alarm."""
        alarms = []
        limit_s = self._config.getoption("time_limit")
        if limit_s is None:
            limit_s = default_s
        if not limit_s or self._config.getoption("usepdb"):
            yield alarms
            return

        def on_alarm(_signal, _frame):
            faulthandler.dump_traceback(sys.__stderr__)
            killed = self._kill_processes()
            alarms.append(
                f"{node.nodeid} exceeded its time limit of {limit_s:g} s; killed: {killed}"
            )
            pytest.fail(alarms[-1])

        interval_s = max(1.0, limit_s / 10)
        signal.signal(signal.SIGALRM, on_alarm)
        signal.setitimer(signal.ITIMER_REAL, limit_s, interval_s)
        # Code that no signal interrupts ends the worker, and its watchdog ends the processes.
        last_s = limit_s + REPEATS * interval_s
        faulthandler.dump_traceback_later(last_s, exit=True, file=self._stderr)
        try:
            yield alarms
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            faulthandler.cancel_dump_traceback_later()

    def _kill_processes(self):
        """Kill what this worker has started since the test began, and return the names.

        A lab's programs are no descendants, but have the tag of the worker's watchdog.
        """
        tagged = procfs.with_variable(TAGS_VARIABLE, lambda tags: self._watchdog_tag in tags)
        descendants = procfs.descendants(procfs.stat(os.getpid()).process)
        names = []
        for process in {*tagged, *descendants}:
            if process.start_time >= self._start_ticks:
                names.append(procfs.command_name(process.pid))
                procfs.send_signal(process, signal.SIGKILL)
        return sorted(names)


def ticks_since_boot():
    """Return the present in the unit of a process's start time."""
    return int(time.clock_gettime(time.CLOCK_BOOTTIME) * os.sysconf("SC_CLK_TCK"))
