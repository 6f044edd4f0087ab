"""What begins and ends with each test of a lab: its check, calls, faults, clients and reset.

A lab has one `Lifetime`. The pytest plugin calls `begin_test`, `judge_test` and `end_test` on it,
and knows nothing else of the lab. Without pytest, the lab's whole life is one test.
"""

import asyncio
import contextlib
import time
from collections import deque
from collections.abc import Callable, Coroutine, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from hvlab._plugin.names import REFUSED
from hvlab._plugin.notes import warn
from hvlab._shared import LOSS_TAG, in_thread
from hvlab.errors import Inconclusive, LabError, Refused, Unreachable, is_expected
from hvlab.faults import Fault, HeldFaults
from hvlab.io.refusals import RefusalReader
from hvlab.lab._baseline import (
    Baseline,
    Beginning,
    Commands,
    find_beginning,
    read_present,
    return_to_baseline,
    take_baseline,
)
from hvlab.lab._check import Check
from hvlab.lab._connection import Connection
from hvlab.lab._gaps import Gaps, inconclusive
from hvlab.lab._unawaited import UnawaitedCalls
from hvlab.named_clients import LabClients

__tracebackhide__ = is_expected

TRANSCRIPTS_MAX = 3
PENDING_TIMEOUT_S = 60.0
"""How long the next test waits for a call of the last one. A request waits for at most 30 s."""

POLL_INTERVAL_S = 0.05

OPEN: list["Lifetime"] = []
"""The lifetimes of this process's running labs."""

FAILURE_LISTENERS: list[Callable[["Lifetime"], None]] = []
"""The last of them is called before a lab stops because the code that uses it has failed."""


class Lifetime:
    """All methods that are not async block."""

    def __init__(
        self, connection: Connection, check: Check, gaps: Gaps, *, is_of_plugin: bool
    ) -> None:
        self.connection = connection
        self.check = check
        self.gaps = gaps
        self.is_of_plugin = is_of_plugin
        """The fixture `lab` or `cluster` has started it, and prepares it for each test."""

        self.calls = UnawaitedCalls()
        self.migrations: set[int] = set()
        """The attempts that a call has started, and whose end it has not seen."""

        self.clients = LabClients()
        self.faults = HeldFaults()
        self.injected: list[Fault] = []
        """The handles of the faults that need no process."""

        self.transcripts: deque[tuple[str, bytearray]] = deque(maxlen=TRANSCRIPTS_MAX)
        """The latest scripts with what they wrote, for the report of a failed test."""

        self.client_results: list[Mapping[str, Any]] = []
        self.beginning = Beginning()
        self.reset_error = ""
        """Why the lab could not be prepared for the present test."""

        self._baseline: Baseline | None = None
        self._refusals = RefusalReader()
        self._loss = ""
        """The first request since the last verdict that the lab has dropped."""

        self._has_judged_a_test = False
        self._is_used = False
        self._healed_ids: list[int] = []
        """The faults that ended with the last test. The cluster may not have settled since."""

        self._calls_before_test: int | None = None

    # ---- After a set-up whose lab is to be kept

    async def require_keepable(self) -> None:
        """What lives in this process, or in the lab's list of faults, would not be in a copy."""
        if self._baseline is not None:
            raise Refused("call reset_between_tests() in the fixture, after set_up has ended")
        if faults := (await self.connection.run("fault", "list"))["faults"]:
            raise Refused(
                f"set_up has left the fault {faults[0]['fault']} active, which a kept lab cannot "
                "have: heal it, or inject it in the fixture after set_up has ended"
            )

    def end_set_up(self) -> None:
        """Raise the verdicts on the set-up, and end its clients and its checker."""
        self.connection.finish_commands(PENDING_TIMEOUT_S)
        self._judge(needs_evidence=False, keeps_shared=False)
        self.clients.end()
        self.check.abandon()
        self.check.process = None
        self.faults.all.clear()
        self.injected.clear()
        self.client_results.clear()

    async def begin_after_set_up(self) -> None:
        """To a test, the restart of the nodes from a kept lab is no failure of theirs."""
        self.beginning = await read_present(self.connection.api)

    # ---- Before a test

    async def take_baseline(self, *, has_real_time: bool) -> None:
        """Let each test start from the present state, the first as well as the later ones."""
        connection = self.connection
        site = connection.find_site()
        await in_thread(lambda: self.check.conclude(needs_evidence=False))
        try:
            commands = Commands(connection.run, connection.api)
            self._baseline = await take_baseline(commands, site, has_real_time=has_real_time)
            await self._mark_beginning(self._baseline)
        finally:
            await in_thread(self.check.begin)

    def count_calls_from_here(self) -> None:
        self._calls_before_test = self.calls.count

    @property
    def is_called(self) -> bool:
        """Whether the present test has opened the lab, or has called it."""
        return self._calls_before_test != self.calls.count

    @property
    def needs_recovery(self) -> bool:
        has_leftovers = self.has_pending_calls or bool(set(self.clients.all) - self.clients.shared)
        return self._is_used and (self._baseline is not None or has_leftovers)

    def begin_test(self) -> None:
        """Let the lab recover from the last test. If it cannot, `reset_error` says why."""
        self.clients.end_test()  # not earlier: a fixture's teardown may still use its client
        healed_ids = self._healed_ids
        self._healed_ids = []
        self._is_used = False
        self.faults.forget(healed_ids)
        with contextlib.suppress(Refused, Unreachable):  # the last test has stopped the lab
            self._heal(healed_ids)
        self.reset_error = ""
        if self._baseline is not None or self.has_pending_calls:
            self.check.conclude(needs_evidence=False)  # what follows belongs to no test
            try:
                _run_apart(self._restore())
            except LabError as error:
                self.reset_error = f"{self.connection.name} was not reset: {error}"
                return
        self.check.begin()

    @property
    def has_pending_calls(self) -> bool:
        """Whether a call that was cancelled, or has timed out, may still change the cluster."""
        return bool(self.migrations) or self.connection.has_running_commands

    async def _restore(self) -> None:
        connection = self.connection
        connection.finish_commands(PENDING_TIMEOUT_S)
        if self._baseline is None:
            await self._withdraw_migrations()
            return
        commands = Commands(connection.run, connection.api)
        await return_to_baseline(commands, connection.find_site(), self._baseline)
        self.migrations.clear()  # the reset has cancelled them, or has waited for them
        self.injected.clear()
        await self._mark_beginning(self._baseline)

    async def _mark_beginning(self, baseline: Baseline) -> None:
        self.beginning = await find_beginning(self.connection.api, baseline)
        self.client_results.clear()

    async def _withdraw_migrations(self) -> None:
        api = self.connection.api
        deadline = time.monotonic() + PENDING_TIMEOUT_S
        while self.migrations:
            attempt = self.migrations.pop()
            with contextlib.suppress(Refused):  # it has committed, or has ended
                await api.post(f"/attempts/{attempt}/cancel", {})
            while (await api.get(f"/attempts/{attempt}"))["ended_at"] is None:
                if time.monotonic() > deadline:
                    raise Inconclusive(f"migration {attempt} of an earlier test does not end")
                await asyncio.sleep(POLL_INTERVAL_S)

    # ---- Verdicts

    def judge_test(self) -> bool:
        """Raise the verdicts on a test that has passed. Return whether its held faults healed.

        The lab lives on, and so do the faults of fixtures with a wider scope.
        """
        self._has_judged_a_test = True
        return self._judge(needs_evidence=True, keeps_shared=True)

    def judge_rest(self) -> None:
        """Raise the verdicts on what no test has covered, because the lab is about to end."""
        self._judge(needs_evidence=not self._has_judged_a_test, keeps_shared=False)

    def _judge(self, *, needs_evidence: bool, keeps_shared: bool) -> bool:
        loss = self._take_loss()
        gaps = self.gaps.take()
        self.calls.conclude()
        self.check.conclude(needs_evidence=needs_evidence)
        is_healed = self.faults.conclude(
            lambda: self.connection.find_site().ask("fault", "list"), keeps_shared=keeps_shared
        )
        if loss:
            raise Inconclusive(loss)
        if gaps:
            raise inconclusive(gaps)
        return is_healed

    def end_failed_check(self) -> tuple[Sequence[str], Sequence[str]]:
        """Return the violations and the missed time bounds of a test that has not passed."""
        self._has_judged_a_test = True
        self._take_loss()  # or the next test of a shared lab would be blamed
        self.gaps.take()
        return self.check.stop()

    def add_violations(self, error: Exception) -> None:
        """End the check of a test that has failed, and note the violations, which may say why."""
        violations, overdue = self.end_failed_check()
        for text in (*violations, *overdue):
            error.add_note(f"Violated: {text}")

    def note_refusals(self) -> None:
        """Pass the connections that the lab has refused since the last call on to the user."""
        if not self.connection.is_external and self.connection.url:
            for tag, line in self._refusals.read(self.connection.logs):
                warn(REFUSED, line)
                if tag == LOSS_TAG:
                    self._loss = self._loss or line

    def _take_loss(self) -> str:
        self.note_refusals()
        loss = self._loss
        self._loss = ""
        return loss

    # ---- After a test

    def end_test(self) -> None:
        """Keep a test's armed faults from the next test, and check what happens until then."""
        self._is_used = True
        self._healed_ids = self.faults.end_test()
        self.transcripts.clear()
        with contextlib.suppress(LabError):  # the next test tries again, and gets the error
            self.check.begin()

    def clean_up_test(self, members: set[str]) -> bool:
        """Heal all of a test's faults. Return whether the lab is fit for another test.

        `members` are the nodes that it had before the test.
        """
        self.clients.end_test()
        if self.faults.active or self.has_pending_calls:
            return False
        try:
            # A quarantine outlasts its cause.
            is_fit = not self.heal_own_faults() or members <= self.connection.read_members()
        except LabError:
            return False
        self.faults.all.clear()
        self.transcripts.clear()
        return is_fit

    def heal_own_faults(self) -> bool:
        """Heal them, and wait until the cluster has settled. Return whether there were any."""
        for held in reversed(self.faults.active):
            held._release()
        own = (*self.faults.all, *(fault for fault in self.injected if not fault._is_released))
        had_faults = bool(own or self.injected)
        self.injected.clear()
        self.faults.awaiting_hit.clear()
        self._heal([fault.id for fault in own if fault.id])
        return had_faults

    def _heal(self, ids: list[int]) -> None:
        """Heal those faults that have not ended, and wait until the cluster has settled."""
        if ids:
            self.connection.find_site().ask("fault", "heal", *(f"--id={each}" for each in ids))

    def abandon(self) -> None:
        """End the armed faults, the clients and the checker, without verdicts."""
        self.calls.forget()
        self.faults.abandon()
        self.clients.end()
        self.check.abandon()


def _run_apart(work: Coroutine[Any, Any, None]) -> None:
    """Run `work` in an event loop of its own, because that of this thread belongs to the tests."""
    with ThreadPoolExecutor(1) as thread:
        thread.submit(asyncio.run, work).result()
